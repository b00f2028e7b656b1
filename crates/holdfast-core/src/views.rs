//! Read-only queries of the table.

pub(crate) mod attempts;
pub(crate) mod locks;
pub(crate) mod sessions;
pub(crate) mod token_search;
