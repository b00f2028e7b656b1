//! Redis' protocol and commands, as functions of a view of the key space. No clock, no IO.
//!
//! A [`Parser`] reads a command, [`lookup`] finds it in the table, and [`execute`] runs it on a draft.

mod commands;
mod environment;
mod execute;
mod protocol;
mod scripts;
mod table;

pub use crate::commands::lists::{BlockingPop, blocking_timeout};
pub use crate::commands::server::CHANNEL_LEN_MAX;
pub use crate::environment::{Access, Environment, Permissions, Subscribers};
pub use crate::execute::{execute, execute_stateless};
pub use crate::protocol::error_kind::{ErrorKind, ErrorReply};
pub use crate::protocol::errors;
pub use crate::protocol::glob::{glob_matches, glob_matches_within};
pub use crate::protocol::numbers::{format_double, parse_integer};
pub use crate::protocol::parser::{
    COMMAND_BYTES_MAX, COMMAND_PARTS_MAX, LARGE_SCRIPT_BYTES_MAX, LARGE_SCRIPT_PARTS_MAX, ParseError, Parser,
};
pub use crate::protocol::reply::{Protocol, REPLY_BYTES_MAX, Reply};
pub use crate::protocol::reply_parser::{ReplyError, ReplyParser};
pub use crate::scripts::{Eval, ScriptHost, Source};
pub use crate::table::{Command, Kind, UNKNOWN_COMMAND, find, lookup};

/// The Redis version reported to clients. They use `DELEX` and `IFEQ` from this version on.
pub const REDIS_VERSION: &str = "8.4.0";
