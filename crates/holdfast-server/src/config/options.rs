//! The options of `holdfast serve` before validation, as read from flags, the environment or a file.

use std::path::PathBuf;

use serde::{Deserialize, Deserializer, Serialize};

use super::{given, given_path};

/// The options from one source. Missing values and empty strings count as unset.
///
/// The field names are the keys of the configuration file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct ServeOptions {
    /// Id of the node, from 1.
    pub node_id: Option<u64>,
    /// `HOST:PORT` for clients.
    pub listen: Option<String>,
    /// `HOST:PORT` for peers.
    pub peer_listen: Option<String>,
    /// Base URL that clients reach the node by.
    pub advertise: Option<String>,
    /// `HOST:PORT` that peers reach the node by.
    pub peer_advertise: Option<String>,
    /// The node's data directory.
    pub data_dir: Option<PathBuf>,
    /// The lock table's memory budget, such as `512MiB`, or `off`.
    #[serde(default, deserialize_with = "number_or_text")]
    pub table_max_memory: Option<String>,
    /// `ID=HOST:PORT,…`: the first members.
    #[serde(default, deserialize_with = "list_or_text")]
    pub initial_cluster: Option<String>,
    /// `URL,URL,…`: members of a cluster to join.
    #[serde(default, deserialize_with = "list_or_text")]
    pub join: Option<String>,
    /// Whether the node stays a learner.
    pub learner: Option<bool>,
    /// The leader transfers leadership to a voter with a higher priority.
    pub leader_priority: Option<i32>,
    /// This node keeps the cluster from being founded at, or raised to, a higher version.
    pub max_cluster_version: Option<u16>,
    /// Duration between two heartbeats of a leader.
    #[serde(default, deserialize_with = "number_or_text")]
    pub heartbeat_interval: Option<String>,
    /// How long a leader may be silent before a follower starts an election.
    #[serde(default, deserialize_with = "number_or_text")]
    pub election_timeout: Option<String>,
    /// The longest random delay before a failed election is retried. Default: twice `election_timeout`.
    #[serde(default, deserialize_with = "number_or_text")]
    pub election_timeout_max: Option<String>,
    /// `text` or `json`.
    pub log_format: Option<String>,
    /// A level, or a `tracing` filter.
    pub log_level: Option<String>,
    /// The threshold for logging slow requests.
    #[serde(default, deserialize_with = "number_or_text")]
    pub slow_request: Option<String>,
    /// `security` or `all`.
    pub audit: Option<String>,
    /// The file for audit lines.
    pub audit_file: Option<PathBuf>,
    /// `ISSUER NAME=VALUE …,…`: where the keys of issuers are.
    #[serde(default, deserialize_with = "list_or_text")]
    pub issuers: Option<String>,
    /// Base URL of a collector of traces.
    pub otlp_endpoint: Option<String>,
    /// The fraction of requests to trace, 0 to 1.
    #[serde(default, deserialize_with = "number_or_text")]
    pub trace_sample_ratio: Option<String>,
    /// `PREFIX,PREFIX,…`: the name prefixes by which metrics group locks.
    #[serde(default, deserialize_with = "list_or_text")]
    pub metrics_prefixes: Option<String>,
    /// The interval between scheduled backups.
    #[serde(default, deserialize_with = "number_or_text")]
    pub backup_every: Option<String>,
    /// The directory for scheduled backups.
    pub backup_dir: Option<PathBuf>,
    /// How many scheduled backups are kept.
    pub backup_keep: Option<u64>,
    /// Duration after which an idle connection of a client is closed.
    #[serde(default, deserialize_with = "number_or_text")]
    pub idle_timeout: Option<String>,
    /// `INDEX:CHECKSUM,…`: log entries to skip.
    #[serde(default, deserialize_with = "list_or_text")]
    pub skip_entries: Option<String>,
    /// `HOST,HOST,…`: the host names by which browsers may call the node.
    #[serde(default, deserialize_with = "list_or_text")]
    pub page_hosts: Option<String>,
    /// `URL,URL,…`: how browsers reach the members.
    #[serde(default, deserialize_with = "list_or_text")]
    pub page_urls: Option<String>,
    /// The node's certificate directory.
    pub certs: Option<PathBuf>,
    /// Whether the node may create a cluster beyond loopback without certificates.
    pub insecure: Option<bool>,
    /// `only` or `both`.
    pub tls: Option<String>,
    /// `PATTERN,PATTERN,…`: the certificate names that identify nodes.
    #[serde(default, deserialize_with = "list_or_text")]
    pub peer_names: Option<String>,
    /// `PATTERN,PATTERN,…`: the certificate names that identify operators.
    #[serde(default, deserialize_with = "list_or_text")]
    pub operator_names: Option<String>,
    /// `HOST:PORT` for probes and metrics over plain HTTP.
    pub health_listen: Option<String>,
    /// `HOST:PORT` for Redis clients.
    pub redis_listen: Option<String>,
    /// The URL of the old Redis.
    pub redis_upstream: Option<String>,
    /// The file with the password of the upstream Redis.
    pub redis_upstream_password_file: Option<PathBuf>,
    /// The file with the CAs used to verify the upstream Redis.
    pub redis_upstream_ca_file: Option<PathBuf>,
    /// `HOST:PORT` that clients reach the Redis port by.
    pub redis_advertise: Option<String>,
    /// `ADDRESS,NETWORK,…`: who may send a PROXY header to the Redis port and the Sentinel port.
    #[serde(default, deserialize_with = "list_or_text")]
    pub redis_trusted_proxies: Option<String>,
    /// `HOST:PORT` for clients of Redis Sentinel.
    pub sentinel_listen: Option<String>,
    /// `HOST:PORT` that clients reach the Sentinel port by.
    pub sentinel_advertise: Option<String>,
    /// The size limit of the key space, such as `512MiB`.
    #[serde(default, deserialize_with = "number_or_text")]
    pub redis_max_memory: Option<String>,
}

impl ServeOptions {
    /// Reads a configuration file. Its keys may be written like the flags, with dashes.
    ///
    /// # Errors
    /// A message that includes the line and the key.
    pub fn from_toml(text: &str) -> Result<Self, String> {
        toml::from_str(&with_underscores(text)).map_err(|error| error.to_string())
    }

    /// Fills absent options from `fallback`.
    #[must_use]
    pub fn merge(self, fallback: Self) -> Self {
        Self {
            node_id: self.node_id.or(fallback.node_id),
            listen: given(self.listen).or(fallback.listen),
            peer_listen: given(self.peer_listen).or(fallback.peer_listen),
            advertise: given(self.advertise).or(fallback.advertise),
            peer_advertise: given(self.peer_advertise).or(fallback.peer_advertise),
            data_dir: given_path(self.data_dir).or(fallback.data_dir),
            table_max_memory: given(self.table_max_memory).or(fallback.table_max_memory),
            initial_cluster: self.initial_cluster.or(fallback.initial_cluster),
            join: given(self.join).or(fallback.join),
            learner: self.learner.or(fallback.learner),
            leader_priority: self.leader_priority.or(fallback.leader_priority),
            max_cluster_version: self.max_cluster_version.or(fallback.max_cluster_version),
            heartbeat_interval: given(self.heartbeat_interval).or(fallback.heartbeat_interval),
            election_timeout: given(self.election_timeout).or(fallback.election_timeout),
            election_timeout_max: given(self.election_timeout_max).or(fallback.election_timeout_max),
            log_format: given(self.log_format).or(fallback.log_format),
            log_level: given(self.log_level).or(fallback.log_level),
            slow_request: given(self.slow_request).or(fallback.slow_request),
            audit: given(self.audit).or(fallback.audit),
            audit_file: given_path(self.audit_file).or(fallback.audit_file),
            issuers: given(self.issuers).or(fallback.issuers),
            otlp_endpoint: given(self.otlp_endpoint).or(fallback.otlp_endpoint),
            trace_sample_ratio: given(self.trace_sample_ratio).or(fallback.trace_sample_ratio),
            metrics_prefixes: given(self.metrics_prefixes).or(fallback.metrics_prefixes),
            backup_every: given(self.backup_every).or(fallback.backup_every),
            backup_dir: given_path(self.backup_dir).or(fallback.backup_dir),
            backup_keep: self.backup_keep.or(fallback.backup_keep),
            idle_timeout: given(self.idle_timeout).or(fallback.idle_timeout),
            skip_entries: given(self.skip_entries).or(fallback.skip_entries),
            page_hosts: given(self.page_hosts).or(fallback.page_hosts),
            page_urls: given(self.page_urls).or(fallback.page_urls),
            certs: given_path(self.certs).or(fallback.certs),
            insecure: self.insecure.or(fallback.insecure),
            tls: given(self.tls).or(fallback.tls),
            peer_names: given(self.peer_names).or(fallback.peer_names),
            operator_names: given(self.operator_names).or(fallback.operator_names),
            health_listen: given(self.health_listen).or(fallback.health_listen),
            redis_upstream: given(self.redis_upstream).or(fallback.redis_upstream),
            redis_upstream_password_file: self
                .redis_upstream_password_file
                .or(fallback.redis_upstream_password_file),
            redis_upstream_ca_file: self.redis_upstream_ca_file.or(fallback.redis_upstream_ca_file),
            redis_listen: given(self.redis_listen).or(fallback.redis_listen),
            redis_advertise: given(self.redis_advertise).or(fallback.redis_advertise),
            redis_trusted_proxies: given(self.redis_trusted_proxies).or(fallback.redis_trusted_proxies),
            sentinel_listen: given(self.sentinel_listen).or(fallback.sentinel_listen),
            sentinel_advertise: given(self.sentinel_advertise).or(fallback.sentinel_advertise),
            redis_max_memory: given(self.redis_max_memory).or(fallback.redis_max_memory),
        }
    }
}

/// Reads a list option from an array, or from a comma-separated string like that of its flag.
fn list_or_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(
        untagged,
        expecting = "expected an array of strings, or one string with commas between the items"
    )]
    enum List {
        Array(Vec<String>),
        Text(String),
    }
    Ok(Some(match List::deserialize(deserializer)? {
        List::Array(items) => items.join(","),
        List::Text(text) => text,
    }))
}

/// Passes a bare number on to the option's own parser, which can say that a unit is missing.
fn number_or_text<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<String>, D::Error> {
    #[derive(Deserialize)]
    #[serde(untagged, expecting = "expected a string")]
    enum Quantity {
        Number(f64),
        Text(String),
    }
    Ok(Some(match Quantity::deserialize(deserializer)? {
        Quantity::Number(number) => number.to_string(),
        Quantity::Text(text) => text,
    }))
}

/// Replaces dashes in keys with underscores. Positions stay the same, for error messages.
fn with_underscores(text: &str) -> String {
    let keys = text.parse::<toml::Table>().unwrap_or_default(); // The caller reports syntax errors.
    let lines = text.split_inclusive('\n').map(|line| {
        let key = keys.keys().find(|key| key.contains('-') && line.trim_start().starts_with(*key));
        key.map_or_else(|| line.to_owned(), |key| line.replacen(key, &key.replace('-', "_"), 1))
    });
    lines.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_in_the_file_may_be_written_like_the_flags() {
        let file = ServeOptions::from_toml("node-id = 3\n  data-dir = \"/x-y = z\"\n# a-b = 1\n").unwrap();
        assert_eq!((file.node_id, file.data_dir), (Some(3), Some("/x-y = z".into())));
    }

    #[test]
    fn every_list_may_be_an_array() {
        let keys = "initial_cluster join issuers metrics_prefixes skip_entries page-hosts page_urls peer_names \
                    operator_names redis_trusted_proxies";
        for key in keys.split(' ') {
            let parse = |value| ServeOptions::from_toml(&format!("{key} = {value}"));
            assert_eq!(parse("[\n  'a',\n  'b',\n]").unwrap(), parse("'a,b'").unwrap());
            assert!(parse("[1, 2]").unwrap_err().contains("expected an array of strings"));
        }
    }

    #[test]
    fn a_number_without_a_unit_and_an_empty_cluster_are_rejected_by_name() {
        let error = |line| {
            ServeOptions::from_toml(&format!("node_id = 1\ndata_dir = 'd'\n{line}"))
                .unwrap()
                .resolve()
                .unwrap_err()
        };
        assert!(error("election_timeout = 500").to_string().contains("election_timeout) `500` has no unit"));
        assert!(error("redis_max_memory = 512").what.contains("with KiB, MiB or GiB"));
        assert_eq!(error("initial_cluster = []").key, "initial_cluster");
    }

    #[test]
    fn an_unknown_key_in_the_file_is_refused_by_name() {
        let error = ServeOptions::from_toml("node_id = 1\nlisten_on = \"x\"\n").unwrap_err();
        assert!(error.contains("listen_on") && error.contains("line 2"), "{error}");
    }
}
