//! The sections of `INFO` that monitoring tools read. Their lines are separated by blanks.

use holdfast_service::redis::{KeySpaceUsage, RedisMetrics};

pub(super) fn totals(metrics: &RedisMetrics, connections: u64) -> String {
    let commands: u64 = metrics.commands().values().map(|(calls, _)| calls).sum();
    let errors: u64 = metrics.errors().map(|(_, count)| count).sum();
    format!(
        "total_connections_received:{connections} total_commands_processed:{commands} total_error_replies:{errors} evicted_keys:0"
    )
}

pub(super) fn commands(metrics: &RedisMetrics) -> String {
    let lines = metrics.commands().into_iter().map(|(name, (calls, took))| {
        let micros = took.as_micros();
        let average = micros as f64 / calls.max(1) as f64;
        format!("cmdstat_{name}:calls={calls},usec={micros},usec_per_call={average:.2} ")
    });
    lines.collect()
}

pub(super) fn errors(metrics: &RedisMetrics) -> String {
    let occurred = metrics.errors().filter(|(_, count)| *count > 0);
    occurred.map(|(word, count)| format!("errorstat_{word}:count={count} ")).collect()
}

/// As in Redis, an average TTL of 0 means that it is not known.
pub(super) fn databases(usage: &KeySpaceUsage) -> String {
    let used = usage.databases.iter().enumerate().filter(|(_, (keys, _))| *keys > 0);
    used.map(|(db, (keys, expiring))| format!("db{db}:keys={keys},expires={expiring},avg_ttl=0 ")).collect()
}
