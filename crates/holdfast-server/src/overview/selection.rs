//! Which locks a list or a summary is about.

/// A contiguous range of lock names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Selection {
    Prefix(String),
    Name(String),
}

impl Selection {
    /// From the query parameters. `name` overrides `prefix`, as it does in the check of rights.
    pub(crate) fn new(prefix: String, name: Option<String>) -> Self {
        name.map_or(Self::Prefix(prefix), Self::Name)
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
