//! Tests the fence guards in `guards/` on real databases and on an object store.

#![allow(clippy::unwrap_used, clippy::print_stdout, reason = "the test runner shows what a failed test said")]

mod cached_checks;
mod in_the_row;
mod installation;
mod mariadb;
mod object_store;
mod objects;
mod postgresql;
mod programs;
mod protected_tables;
mod protecting_again;
mod races;
mod readers;
mod recipes;
mod sqlite;
mod store;
mod transaction_guard;
