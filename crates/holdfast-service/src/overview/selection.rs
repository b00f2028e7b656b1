//! Which locks a list or a summary is about.

use holdfast_api::latest::{InvalidArgument, parse_lock_name};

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

    pub(crate) fn contains(&self, lock: &str) -> bool {
        match self {
            Self::Prefix(prefix) => lock.starts_with(prefix),
            Self::Name(name) => lock == name,
        }
    }
}
