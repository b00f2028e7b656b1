//! The owner of a hold, a wait or a session.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

use arcstr::ArcStr;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::values::caller::CallerName;
use crate::values::memory::string_bytes;
use crate::values::text::{Checked, NameError, check_text};

/// Delimits the caller's name after the label. Labels and names cannot contain control characters.
const SEPARATOR: char = '\u{1f}';

/// The public label of a holder: 1 to 256 bytes of UTF-8 without control characters. It gives no permissions.
///
/// The table attaches the authenticated name of the [caller](Self::caller), if there is one. Both share one string, so an owner
/// without a caller pays nothing for it. Comparisons, `Display` and JSON use the label alone: a client that gets
/// credentials between two calls still repeats the same attempt.
#[derive(Clone)]
pub struct Owner(pub(super) ArcStr);

impl Owner {
    /// The maximum length, in bytes.
    pub const LEN_MAX: usize = 256;
    /// The default label.
    pub const ANONYMOUS: &'static str = "anonymous";
    /// The owner shown for a plain Redis key that blocks a lock.
    pub(crate) const PLAIN_KEY: Self = Self(arcstr::literal!("a Redis key"));

    /// Checks the limits.
    pub fn new(text: &str) -> Result<Self, NameError> {
        check_text(text, Self::LEN_MAX)?;
        Ok(Self(text.into()))
    }

    /// The label.
    pub fn as_str(&self) -> &str {
        split(&self.0).map_or(&self.0, |(label, _)| label)
    }

    /// The authenticated name of the caller that started the attempt or opened the session.
    pub fn caller(&self) -> Option<&str> {
        split(&self.0).map(|(_, caller)| caller)
    }

    /// The same label with this caller. Commands name their caller in [`crate::Op::AsCaller`] instead.
    #[must_use]
    pub fn with_caller(&self, caller: &CallerName) -> Self {
        let mut text = String::with_capacity(self.0.len() + caller.as_str().len() + 2);
        for part in [self.as_str(), caller.as_str()] {
            text.push_str(part);
            text.push(SEPARATOR);
        }
        Self(text.into())
    }

    /// The memory of the label and the caller, if no other record shares them.
    pub(crate) fn memory(&self) -> u64 {
        string_bytes(self.0.len())
    }

    fn decode(text: &str) -> Result<Self, NameError> {
        let Some((label, caller)) = split(text) else { return Self::new(text) };
        check_text(label, Self::LEN_MAX)?;
        check_text(caller, CallerName::LEN_MAX)?;
        Ok(Self(text.into()))
    }
}

/// The label and the caller. Without a caller, only the last byte is read.
fn split(text: &str) -> Option<(&str, &str)> {
    text.strip_suffix(SEPARATOR)?.rsplit_once(SEPARATOR)
}

impl Serialize for Owner {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let text = if serializer.is_human_readable() { self.as_str() } else { &self.0 };
        serializer.serialize_str(text)
    }
}

/// Only the binary formats carry a caller, so a client cannot claim one in JSON.
impl<'de> Deserialize<'de> for Owner {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let parse = if deserializer.is_human_readable() { Self::new } else { Self::decode };
        deserializer.deserialize_str(Checked(parse))
    }
}

impl Default for Owner {
    fn default() -> Self {
        Self(Self::ANONYMOUS.into())
    }
}

impl PartialEq for Owner {
    fn eq(&self, other: &Self) -> bool {
        self.as_str() == other.as_str()
    }
}

impl Eq for Owner {}

impl Ord for Owner {
    fn cmp(&self, other: &Self) -> Ordering {
        self.as_str().cmp(other.as_str())
    }
}

impl PartialOrd for Owner {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Hash for Owner {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.as_str().hash(state);
    }
}

impl fmt::Debug for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), f)?;
        self.caller().map_or(Ok(()), |caller| write!(f, " (caller {caller:?})"))
    }
}

impl fmt::Display for Owner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

#[cfg(test)]
mod tests {
    use serde::de::value::{Error, StrDeserializer};

    use super::*;

    #[test]
    fn only_the_binary_encoding_of_an_owner_can_carry_a_caller() {
        let binary = |text: &str| postcard::from_bytes::<Owner>(&postcard::to_vec(text).unwrap());
        let text = "job\u{1f}billing\u{1f}";
        let owner = binary(text).unwrap();
        assert_eq!((owner.as_str(), owner.caller()), ("job", Some("billing")));
        assert_eq!(Owner::new(text), Err(NameError::Control(0x1f)));
        assert!(Owner::deserialize(StrDeserializer::<Error>::new(text)).is_err());
        for malformed in ["a|", "a|b", "a||", "|b|", "a|b|c|"] {
            assert!(binary(&malformed.replace('|', "\u{1f}")).is_err(), "{malformed}");
        }
    }
}
