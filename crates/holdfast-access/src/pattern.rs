//! The locks, or the values of a claim, that a rule is about.

use std::fmt;

/// The longest lock name, in bytes.
const NAME_LEN_MAX: usize = 512;

/// One lock, or all locks whose names start with a prefix. Names are compared byte by byte.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pattern {
    /// Written as the prefix and `*`.
    Prefix(String),
    /// Written as the name.
    Exact(String),
}

impl Pattern {
    /// All locks.
    pub(crate) const ALL: Self = Self::Prefix(String::new());

    /// Reads the written form. The error says what is wrong with it.
    pub(crate) fn parse(text: &str) -> Result<Self, &'static str> {
        let prefix = text.strip_suffix('*');
        let name = prefix.unwrap_or(text);
        if text.is_empty() {
            Err("is empty")
        } else if name.contains('*') {
            Err("has a * that is not at the end")
        } else if name.len() > NAME_LEN_MAX {
            Err("is longer than 512 bytes")
        } else if name.contains(char::is_control) {
            Err("has a control character")
        } else if prefix.is_some() {
            Ok(Self::Prefix(name.into()))
        } else {
            Ok(Self::Exact(name.into()))
        }
    }

    pub(crate) fn matches(&self, lock: &str) -> bool {
        match self {
            Self::Prefix(prefix) => lock.starts_with(prefix),
            Self::Exact(name) => lock == name,
        }
    }

    /// Whether it matches every name that starts with `prefix`.
    pub(crate) fn covers(&self, prefix: &str) -> bool {
        matches!(self, Self::Prefix(own) if prefix.starts_with(own))
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Prefix(prefix) => write!(f, "{prefix}*"),
            Self::Exact(name) => f.write_str(name),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_explicit_star_makes_a_prefix() {
        let (one, prefix) = (Pattern::parse("jobs").unwrap(), Pattern::parse("jobs/*").unwrap());
        assert!(one.matches("jobs") && !one.matches("jobs/1") && !one.matches("Jobs") && !one.covers("jobs"));
        assert!(prefix.matches("jobs/a/b") && !prefix.matches("jobs") && !prefix.matches("jobs-old/1"));
        assert!(prefix.covers("jobs/") && prefix.covers("jobs/a") && !prefix.covers("jobs"));
    }
}
