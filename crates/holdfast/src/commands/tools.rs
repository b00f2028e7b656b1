//! The commands that measure, test and document.

pub(crate) mod bench;
pub(crate) mod chaos;
pub(crate) mod check;
pub(crate) mod config_reference;
pub(crate) mod generated;
