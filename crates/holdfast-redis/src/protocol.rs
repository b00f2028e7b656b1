//! RESP, the wire format: commands in, replies out, and the numbers and patterns inside arguments.

pub(crate) mod error_kind;
pub mod errors;
pub(crate) mod glob;
mod inline;
pub(crate) mod numbers;
pub(crate) mod parser;
pub(crate) mod reply;
pub(crate) mod reply_parser;
