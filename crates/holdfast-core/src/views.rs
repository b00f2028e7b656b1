//! Read-only queries of the table.

pub(crate) mod activity;
pub(crate) mod attempts;
pub(crate) mod keys;
pub(crate) mod locks;
pub(crate) mod options;
pub(crate) mod ranking;
pub(crate) mod sessions;
pub(crate) mod token_search;
