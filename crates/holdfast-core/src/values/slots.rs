//! The numbers of a hold's permits.

use std::fmt;
use std::ops::Range;

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use triomphe::ThinArc;

use crate::values::share::LIMIT_MAX;

/// The slot numbers of a hold's permits, in ascending order. Empty for holds without permits, and below cluster version 3.
///
/// The numbers are stored as ranges, so a million consecutive slots cost no more than one.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Slots(Option<ThinArc<(), Range<u32>>>);

impl Slots {
    /// No slots.
    pub const NONE: Self = Self(None);

    /// `ranges` are ascending, not empty and not adjacent.
    pub(crate) fn from_ranges(ranges: Vec<Range<u32>>) -> Self {
        Self((!ranges.is_empty()).then(|| ThinArc::from_header_and_iter((), ranges.into_iter())))
    }

    pub(crate) fn ranges(&self) -> &[Range<u32>] {
        self.0.as_ref().map_or(&[], |ranges| &ranges.slice)
    }

    /// The numbers, ascending.
    pub fn iter(&self) -> impl Iterator<Item = u32> {
        self.ranges().iter().cloned().flatten()
    }

    /// How many numbers there are.
    pub fn len(&self) -> usize {
        self.ranges().iter().map(ExactSizeIterator::len).sum()
    }

    /// Whether there are no numbers.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// The numbers as a list, or an empty list if there are more than `at_most`.
    pub fn listed(&self, at_most: usize) -> Vec<u32> {
        if self.len() <= at_most { self.iter().collect() } else { Vec::new() }
    }
}

/// Collects ascending numbers.
impl FromIterator<u32> for Slots {
    fn from_iter<I: IntoIterator<Item = u32>>(numbers: I) -> Self {
        let mut ranges: Vec<Range<u32>> = Vec::new();
        for number in numbers {
            match ranges.last_mut() {
                Some(last) if last.end == number => last.end += 1,
                _ => ranges.push(number..number + 1),
            }
        }
        Self::from_ranges(ranges)
    }
}

impl fmt::Debug for Slots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.ranges().fmt(f)
    }
}

/// Serializes as a list of ranges.
impl Serialize for Slots {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.ranges().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Slots {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let ranges = Vec::<Range<u32>>::deserialize(deserializer)?;
        let is_valid = ranges.iter().all(|range| !range.is_empty() && range.end <= LIMIT_MAX)
            && ranges.is_sorted_by(|one, next| one.end < next.start);
        if is_valid { Ok(Self::from_ranges(ranges)) } else { Err(de::Error::custom("invalid slots")) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_ascending_ranges_below_the_highest_limit_are_decoded() {
        let decode =
            |ranges: &[(u32, u32)]| postcard::from_bytes::<Slots>(&postcard::to_vec(ranges).unwrap());
        assert_eq!(decode(&[(0, 2), (3, 4)]), Ok([0, 1, 3].into_iter().collect()));
        assert_eq!(decode(&[]), Ok(Slots::NONE));
        for ranges in [&[(1, 1)][..], &[(2, 1)], &[(0, 2), (2, 3)], &[(3, 4), (0, 1)], &[(0, LIMIT_MAX + 1)]]
        {
            assert!(decode(ranges).is_err(), "{ranges:?}");
        }
    }
}
