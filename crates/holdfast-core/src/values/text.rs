//! Lock names, reasons and metadata: text that users choose, within limits.

use std::fmt;
use std::sync::Arc;

use arcstr::ArcStr;
use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

/// Why a name, a label or metadata is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NameError {
    /// The string is empty.
    #[error("must not be empty")]
    Empty,
    /// Too many bytes.
    #[error("is {len} bytes long; at most {max} bytes are allowed")]
    TooLong {
        /// Bytes given.
        len: usize,
        /// Bytes allowed.
        max: usize,
    },
    /// A control character (U+0000 to U+001F, U+007F to U+009F).
    #[error("must not contain control characters (found U+{0:04X})")]
    Control(u32),
}

pub(crate) fn check_text(text: &str, max: usize) -> Result<(), NameError> {
    if text.is_empty() {
        return Err(NameError::Empty);
    }
    if text.len() > max {
        return Err(NameError::TooLong { len: text.len(), max });
    }
    // Having no early exit lets the compiler vectorize this loop.
    if text.bytes().fold(true, |is_printable, byte| is_printable & matches!(byte, b' '..=b'~')) {
        return Ok(());
    }
    match text.chars().find(|c| c.is_control()) {
        Some(c) => Err(NameError::Control(u32::from(c))),
        None => Ok(()),
    }
}

/// The name of a lock: 1 to 512 bytes of UTF-8 without control characters, compared byte by byte.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(transparent)]
pub struct LockName(ArcStr);

impl LockName {
    /// The maximum length, in bytes.
    pub const LEN_MAX: usize = 512;

    /// Checks the limits; the text is not normalised in any way.
    pub fn new(text: &str) -> Result<Self, NameError> {
        check_text(text, Self::LEN_MAX)?;
        Ok(Self(text.into()))
    }

    /// The original string.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for LockName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&*self.0, f)
    }
}

impl fmt::Display for LockName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::borrow::Borrow<str> for LockName {
    fn borrow(&self) -> &str {
        &self.0
    }
}

/// Why an operator did something: 1 to 512 bytes of UTF-8 without control characters.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Reason(ArcStr);

impl Reason {
    /// The maximum length, in bytes.
    pub const LEN_MAX: usize = 512;

    /// Checks the limits.
    pub fn new(text: &str) -> Result<Self, NameError> {
        check_text(text, Self::LEN_MAX)?;
        Ok(Self(text.into()))
    }

    /// The original string.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

/// A holder's metadata: compact JSON text, at most 1 KiB. Opaque to the state machine.
///
/// The empty object allocates nothing, and the type is one pointer wide.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Metadata(Option<Arc<Box<str>>>);

impl Metadata {
    /// The maximum length, in bytes.
    pub const LEN_MAX: usize = 1024;
    /// The empty object.
    pub const NONE: Self = Self(None);

    /// Takes compact JSON text.
    pub fn new(json: &str) -> Result<Self, NameError> {
        if json == "{}" {
            return Ok(Self::NONE);
        }
        if json.len() > Self::LEN_MAX {
            return Err(NameError::TooLong { len: json.len(), max: Self::LEN_MAX });
        }
        Ok(Self(Some(Arc::new(json.into()))))
    }

    /// The JSON text.
    pub fn as_json(&self) -> &str {
        self.0.as_deref().map_or("{}", |json| json)
    }
}

/// Validates a string while it is decoded, so that no peer or file can break its limits.
pub(crate) struct Checked<T>(pub(crate) fn(&str) -> Result<T, NameError>);

impl<T> Visitor<'_> for Checked<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a string of valid length")
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<T, E> {
        (self.0)(text).map_err(E::custom)
    }
}

/// Deserializes an optional string.
struct Optional<T>(Checked<T>);

impl<'de, T: Default> Visitor<'de> for Optional<T> {
    type Value = T;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(f)
    }

    fn visit_none<E: Error>(self) -> Result<T, E> {
        Ok(T::default())
    }

    fn visit_some<D: Deserializer<'de>>(self, deserializer: D) -> Result<T, D::Error> {
        deserializer.deserialize_str(self.0)
    }
}

impl<'de> Deserialize<'de> for LockName {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(Checked(Self::new))
    }
}

impl<'de> Deserialize<'de> for Reason {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_str(Checked(Self::new))
    }
}

impl<'de> Deserialize<'de> for Metadata {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_option(Optional(Checked(Self::new)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_may_contain_slashes_percent_signs_spaces_and_dots() {
        for text in ["/a", "a//b", "a%2Fb", "..", "a b", "ß", "a+b@c:d?e#f", &"x".repeat(512)] {
            assert_eq!(LockName::new(text).unwrap().as_str(), text);
        }
    }

    #[test]
    fn a_name_outside_the_limits_is_refused_with_the_limit() {
        assert_eq!(LockName::new(""), Err(NameError::Empty));
        assert_eq!(LockName::new(&"x".repeat(513)), Err(NameError::TooLong { len: 513, max: 512 }));
        assert_eq!(LockName::new("a\nb"), Err(NameError::Control(10)));
        assert_eq!(LockName::new("a\u{7f}b"), Err(NameError::Control(0x7f)));
        assert_eq!(LockName::new("a\u{85}b"), Err(NameError::Control(0x85)));
    }

    #[test]
    fn names_that_look_alike_stay_different() {
        let composed = LockName::new("é").unwrap();
        let decomposed = LockName::new("e\u{301}").unwrap();
        assert_ne!(composed, decomposed);
    }

    #[test]
    fn an_empty_object_is_no_metadata() {
        assert_eq!(Metadata::new("{}").unwrap(), Metadata::default());
        assert_eq!(Metadata::default().as_json(), "{}");
    }
}
