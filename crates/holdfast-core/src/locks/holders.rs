//! The holders of a lock. A single holder is stored inline.

use std::ops::{Deref, DerefMut};

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::locks::hold::Hold;

/// A list that allocates only for two or more holds.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Holders {
    #[default]
    Nobody,
    One(Hold),
    /// Two or more holds.
    Several(Vec<Hold>),
}

impl Holders {
    pub(crate) fn push(&mut self, hold: Hold) {
        *self = match std::mem::take(self) {
            Self::Nobody => Self::One(hold),
            Self::One(first) => Self::Several(vec![first, hold]),
            Self::Several(mut holds) => {
                holds.reserve_exact(1); // No room is kept for more.
                holds.push(hold);
                Self::Several(holds)
            }
        }
    }

    /// Removes the first hold that matches.
    pub(crate) fn remove(&mut self, is_match: impl Fn(&Hold) -> bool) -> Option<Hold> {
        let at = self.iter().position(is_match)?;
        match std::mem::take(self) {
            Self::Nobody => None,
            Self::One(hold) => Some(hold),
            Self::Several(mut holds) => {
                let hold = holds.remove(at);
                if holds.len() < holds.capacity() / 2 {
                    holds.shrink_to_fit();
                }
                *self = holds.into();
                Some(hold)
            }
        }
    }
}

impl Deref for Holders {
    type Target = [Hold];

    fn deref(&self) -> &[Hold] {
        match self {
            Self::Nobody => &[],
            Self::One(hold) => std::slice::from_ref(hold),
            Self::Several(holds) => holds,
        }
    }
}

impl DerefMut for Holders {
    fn deref_mut(&mut self) -> &mut [Hold] {
        match self {
            Self::Nobody => &mut [],
            Self::One(hold) => std::slice::from_mut(hold),
            Self::Several(holds) => holds,
        }
    }
}

impl From<Vec<Hold>> for Holders {
    fn from(mut holds: Vec<Hold>) -> Self {
        match holds.len() {
            0 | 1 => holds.pop().map_or(Self::Nobody, Self::One),
            _ => Self::Several(holds),
        }
    }
}

/// Serializes as a list.
impl Serialize for Holders {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (**self).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Holders {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Vec::deserialize(deserializer).map(Self::from)
    }
}
