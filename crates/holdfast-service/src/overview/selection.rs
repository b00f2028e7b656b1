//! Which locks a list or a summary is about.

use holdfast_access::Pattern;
use holdfast_api::{InvalidArgument, parse_lock_name};
use holdfast_core::{Criteria, Filter, NameRange};

/// A contiguous range of lock names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Selection {
    /// The names that start with this.
    Prefix(String),
    /// This name alone.
    Name(String),
}

impl Selection {
    /// `name` overrides `prefix`.
    ///
    /// # Errors
    /// No lock can have this name, or start with this prefix.
    pub fn parse(prefix: &str, name: Option<&str>) -> Result<Self, InvalidArgument> {
        Ok(match name {
            Some(name) => Self::Name(parse_lock_name("name", name)?.to_string()),
            None if prefix.is_empty() => Self::Prefix(String::new()),
            None => Self::Prefix(parse_lock_name("prefix", prefix)?.to_string()),
        })
    }

    /// The lowest name of the range.
    pub(crate) fn start(&self) -> &str {
        let (Self::Prefix(start) | Self::Name(start)) = self;
        start
    }

    pub(crate) fn range(&self) -> NameRange {
        match self.clone() {
            Self::Prefix(prefix) => NameRange::Prefix(prefix),
            Self::Name(name) => NameRange::Name(name),
        }
    }

    pub(crate) fn filter(&self, criteria: Criteria) -> Filter {
        Filter::new(vec![self.range()], criteria)
    }

    /// Returns the parts of the selection that the patterns match.
    pub(crate) fn within(&self, patterns: Vec<Pattern>) -> Vec<NameRange> {
        let ranges = patterns.into_iter().map(|pattern| match pattern {
            Pattern::Prefix(prefix) => NameRange::Prefix(prefix),
            Pattern::Exact(name) => NameRange::Name(name),
        });
        ranges.filter_map(|range| range.intersection(&self.range())).collect()
    }
}
