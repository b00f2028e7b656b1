//! Identifiers and validated values.

pub(crate) mod access;
pub(crate) mod caller;
pub(crate) mod host;
pub(crate) mod ids;
pub(crate) mod lock_list;
pub(crate) mod memory;
pub(crate) mod owner;
pub(crate) mod owner_pool;
pub(crate) mod prefixes;
pub(crate) mod run;
pub(crate) mod share;
pub(crate) mod slots;
pub(crate) mod text;
pub(crate) mod version;
pub mod work;
