//! The codec, and what the commands do beyond Redis. `tests/system/redis/oracle.rs` compares the rest with Redis.
#![allow(clippy::unwrap_used, reason = "a helper of a test fails the test")]

mod commands;
mod formats;
mod parser;
mod reply_parser;
