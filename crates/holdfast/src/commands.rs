//! The subcommands, each with its arguments.

pub(crate) mod admin;
pub(crate) mod locks;
pub(crate) mod node;
pub(crate) mod run;
pub(crate) mod tools;
pub(crate) mod top;
