//! The five types of values.

use std::cmp::Ordering;
use std::ops::Range;

use imbl::{OrdMap, OrdSet, Vector};
use serde::{Deserialize, Serialize};
use triomphe::Arc;

use crate::comparison::{Difference, compare, compare_fields};
use crate::transactions::key::Blob;
use crate::transactions::ranked::Ranked;

/// The value of a key. A clone shares its memory. A collection is never empty.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "ValueFormat", into = "ValueFormat")]
pub enum Value {
    /// Bytes.
    String(Blob),
    /// Values by field.
    Hash(Arc<OrdMap<Blob, Blob>>),
    /// Members.
    Set(Arc<OrdSet<Blob>>),
    /// Members with scores.
    SortedSet(Arc<SortedSet>),
    /// Elements, the front first.
    List(Arc<Vector<Blob>>),
}

impl Value {
    /// The number of elements; 1 for a string.
    pub(crate) fn elements(&self) -> usize {
        match self {
            Self::String(_) => 1,
            Self::Hash(hash) => hash.len(),
            Self::Set(set) => set.len(),
            Self::SortedSet(set) => set.len(),
            Self::List(list) => list.len(),
        }
    }
}

/// The score of a member: any number, or an infinity.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "f64")]
pub struct Score(f64);

impl Score {
    /// None for NaN. Negative zero becomes zero.
    pub fn new(score: f64) -> Option<Self> {
        (!score.is_nan()).then_some(Self(if score == 0.0 { 0.0 } else { score }))
    }

    /// The number.
    pub fn get(self) -> f64 {
        self.0
    }
}

impl TryFrom<f64> for Score {
    type Error = &'static str;

    fn try_from(score: f64) -> Result<Self, Self::Error> {
        Self::new(score).ok_or("a score is not a number")
    }
}

impl Eq for Score {}

impl Ord for Score {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.total_cmp(&other.0)
    }
}

impl PartialOrd for Score {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Members in the order of their scores, then of their bytes.
#[derive(Clone, Debug, Default)]
pub struct SortedSet {
    scores: OrdMap<Blob, Score>,
    order: Ranked<(Score, Blob)>,
}

impl PartialEq for SortedSet {
    fn eq(&self, other: &Self) -> bool {
        self.scores == other.scores
    }
}

impl Eq for SortedSet {}

impl SortedSet {
    /// The number of members.
    pub fn len(&self) -> usize {
        self.scores.len()
    }

    /// Whether it has no members.
    pub fn is_empty(&self) -> bool {
        self.scores.is_empty()
    }

    /// The score of a member.
    pub fn score(&self, member: &[u8]) -> Option<Score> {
        self.scores.get(member).copied()
    }

    /// All members, the lowest first.
    pub fn iter(&self) -> impl DoubleEndedIterator<Item = (Score, &Blob)> {
        self.range(0..self.len())
    }

    /// The members of these ranks, the lowest first.
    pub fn range(&self, ranks: Range<usize>) -> impl DoubleEndedIterator<Item = (Score, &Blob)> {
        self.order.range(ranks).map(|(score, member)| (*score, member))
    }

    /// Counts the members that satisfy `is_before`, in logarithmic time. These members must form a prefix of the set.
    pub fn rank(&self, is_before: impl Fn(Score, &[u8]) -> bool) -> usize {
        self.order.rank(|(score, member)| is_before(*score, member))
    }

    /// Returns whether the member is new.
    pub(crate) fn insert(&mut self, member: &Blob, score: Score) -> bool {
        let is_new = !self.remove(member);
        self.scores.insert(member.clone(), score);
        self.order.insert((score, member.clone()));
        is_new
    }

    /// Returns whether it was a member.
    pub(crate) fn remove(&mut self, member: &Blob) -> bool {
        let Some(score) = self.scores.remove(member) else { return false };
        self.order.remove(&(score, member.clone()));
        true
    }

    /// Unlike `==`, this also compares the derived order. The shape of its tree may differ.
    pub(crate) fn compare_with(&self, rebuilt: &Self) -> Result<(), Difference> {
        let members = |set: &Self| Vec::from_iter(set.order.range(0..usize::MAX).cloned());
        compare("order", &members(self), &members(rebuilt))?;
        compare_fields! { self, rebuilt;
            equal: scores;
            custom: order;
        }
    }
}

/// The encoding of a value in snapshots. The order of the variants is fixed.
#[derive(Serialize, Deserialize)]
enum ValueFormat {
    String(Blob),
    Hash(Vec<(Blob, Blob)>),
    Set(Vec<Blob>),
    SortedSet(Vec<(Score, Blob)>),
    List(Vec<Blob>),
}

impl From<Value> for ValueFormat {
    fn from(value: Value) -> Self {
        match value {
            Value::String(bytes) => Self::String(bytes),
            Value::Hash(hash) => {
                Self::Hash(hash.iter().map(|(field, value)| (field.clone(), value.clone())).collect())
            }
            Value::Set(set) => Self::Set(set.iter().cloned().collect()),
            Value::SortedSet(set) => Self::SortedSet(set.order.range(0..set.len()).cloned().collect()),
            Value::List(list) => Self::List(list.iter().cloned().collect()),
        }
    }
}

impl From<ValueFormat> for Value {
    fn from(format: ValueFormat) -> Self {
        match format {
            ValueFormat::String(bytes) => Self::String(bytes),
            ValueFormat::Hash(pairs) => Self::Hash(Arc::new(pairs.into_iter().collect())),
            ValueFormat::Set(members) => Self::Set(Arc::new(members.into_iter().collect())),
            ValueFormat::SortedSet(members) => {
                let mut set = SortedSet::default();
                for (score, member) in members {
                    set.insert(&member, score);
                }
                Self::SortedSet(Arc::new(set))
            }
            ValueFormat::List(elements) => Self::List(Arc::new(elements.into_iter().collect())),
        }
    }
}
