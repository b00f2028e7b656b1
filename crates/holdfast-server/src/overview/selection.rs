//! Which locks a list or a summary is about.

use holdfast_api::latest::InvalidArgument;

/// A contiguous range of lock names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Selection {
    Prefix(String),
    Name(String),
}

impl Selection {
    /// From the query parameters `prefix` and `name`.
    pub(crate) fn new(prefix: String, name: Option<String>) -> Result<Self, InvalidArgument> {
        match name {
            None => Ok(Self::Prefix(prefix)),
            Some(name) if prefix.is_empty() => Ok(Self::Name(name)),
            Some(_) => Err(InvalidArgument::new("name", "cannot be used together with prefix")),
        }
    }

    /// The lowest name of the range.
    pub(crate) fn start(&self) -> &str {
        let (Self::Prefix(start) | Self::Name(start)) = self;
        start
    }

    pub(crate) fn contains(&self, lock: &str) -> bool {
        match self {
            Self::Prefix(prefix) => lock.starts_with(prefix),
            Self::Name(name) => lock == name,
        }
    }
}
