//! Scenario tests of the state machine: commands at given times, and their expected results.

#![allow(clippy::unwrap_used, reason = "what a scenario cannot go on without has to be there")]

mod abandoned;
mod action;
mod callers;
mod campaigns;
mod completed_runs;
mod deadlocks;
mod elections;
mod event_history;
mod event_log;
mod events;
mod fences;
mod forced;
mod grant_order;
mod identity;
mod key_client;
mod key_quotas;
mod keys;
mod keys_and_locks;
mod leases;
mod long_spans;
mod many;
mod many_action;
mod mass_expiry;
mod names_and_limits;
mod once;
mod options;
mod overview;
mod periods;
mod prefixes;
mod presence;
mod queue;
mod reseed;
mod scenario;
mod sessions;
mod sessions_combined;
mod sharing;
mod slots;
mod slow_runs;
mod snapshot;
mod token_search;
mod tokens;
mod unix_time;
mod upstream;
mod versions;
