//! Logs, metrics, alerts, traces and `holdfast top`.

mod health;
mod logs;
mod metrics;
mod missing_runs;
pub(crate) mod monitoring;
pub(crate) mod overview;
pub(crate) mod prometheus;
mod promql;
mod redis_clients;
mod terminal;
mod top;
mod traces;
