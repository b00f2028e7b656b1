//! The HTTP API as clients see it, on a real node over real sockets.

#![allow(clippy::unwrap_used, reason = "a test that meets a surprise has failed")]

mod browser;
mod client;
mod console;
mod elections;
mod errors;
mod hold_options;
mod http2;
mod lock_metrics;
mod malformed;
mod many;
mod names;
mod operations;
mod origins;
mod secrets;
mod sessions;
mod several_nodes;
mod sharing;
mod slots;
mod stopping;
mod streams;
mod terraform;
mod waiting;
