//! Logs, metrics, alerts, traces and `holdfast top`.

mod logs;
mod metrics;
mod monitoring;
pub(crate) mod overview;
mod prometheus;
mod promql;
mod terminal;
mod top;
mod traces;
