//! The arguments, results and errors of calls. No IO.

pub(crate) mod error;
pub(crate) mod options;
pub(crate) mod outer_holds;
pub(crate) mod owner;
pub(crate) mod response;
