//! Filters that select the locks of a scan.

use crate::values::host::covers_owner;
use crate::values::owner::Owner;

/// A contiguous range of lock names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NameRange {
    /// The names that start with this.
    Prefix(String),
    /// This name alone.
    Name(String),
}

impl NameRange {
    /// All names.
    pub const ALL: Self = Self::Prefix(String::new());

    pub(crate) fn start(&self) -> &str {
        let (Self::Prefix(start) | Self::Name(start)) = self;
        start
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        match self {
            Self::Prefix(prefix) => name.starts_with(prefix),
            Self::Name(own) => name == own,
        }
    }

    fn includes(&self, other: &Self) -> bool {
        self == other || matches!(self, Self::Prefix(_)) && self.contains(other.start())
    }

    /// The names that are in both. Two ranges overlap only if one includes the other.
    pub fn intersection(&self, other: &Self) -> Option<Self> {
        match self.includes(other) {
            true => Some(other.clone()),
            false => other.includes(self).then(|| self.clone()),
        }
    }
}

/// Conditions that a lock must meet in addition to its name range. The default matches all locks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Criteria {
    /// A case-insensitive substring of the name, or of the label of a holder, a waiter, or the owner that was
    /// last refused or last lost the lock.
    pub search: Option<String>,
    /// A holder with this label. `HOST` also matches `HOST:PID`.
    pub owner: Option<Owner>,
    /// A present waiter, in the queue or at a Redis port.
    pub is_waited_for: bool,
    /// A hold whose renewal is overdue.
    pub is_overdue: bool,
    /// A hold without a TTL.
    pub never_expires: bool,
    /// See [`crate::ContentionStats::is_stuck`].
    pub is_stuck: bool,
}

/// Ranges of names, and criteria.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Filter {
    /// Sorted and disjoint.
    pub(crate) ranges: Vec<NameRange>,
    /// The criteria, with the search term in lower case.
    pub(crate) criteria: Criteria,
}

impl Filter {
    /// The locks in any of the ranges that meet the criteria.
    pub fn new(mut ranges: Vec<NameRange>, criteria: Criteria) -> Self {
        ranges.sort_by_key(|range| (range.start().to_owned(), matches!(range, NameRange::Name(_))));
        ranges.dedup_by(|later, earlier| earlier.includes(later));
        let search = criteria.search.map(|text| text.to_lowercase());
        Self { ranges, criteria: Criteria { search, ..criteria } }
    }

    pub(crate) fn has_all_names(&self) -> bool {
        self.ranges == [NameRange::ALL]
    }

    pub(crate) fn has_criteria(&self) -> bool {
        self.criteria != Criteria::default()
    }

    /// Whether a string contains the search, if there is one.
    pub(crate) fn finds(&self, text: &str) -> bool {
        let Some(search) = self.criteria.search.as_deref().filter(|search| !search.is_empty()) else {
            return true;
        };
        match text.is_ascii() {
            true => {
                text.as_bytes().windows(search.len()).any(|part| part.eq_ignore_ascii_case(search.as_bytes()))
            }
            false => text.to_lowercase().contains(search),
        }
    }

    /// Whether the owner matches the owner filter, if there is one.
    pub(crate) fn is_owner(&self, owner: &Owner) -> bool {
        self.criteria.owner.as_ref().is_none_or(|wanted| covers_owner(wanted.as_str(), owner.as_str()))
    }

    /// Whether activity by this owner on this lock matches the filter.
    pub(crate) fn accepts(&self, name: &str, owner: &Owner) -> bool {
        self.ranges.iter().any(|range| range.contains(name))
            && self.is_owner(owner)
            && (self.finds(name) || self.finds(owner.as_str()))
    }
}
