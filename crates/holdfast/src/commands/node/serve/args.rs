//! Arguments of `holdfast serve`.

use std::path::PathBuf;

use clap::Args;
use clap::builder::FalseyValueParser;

// The headings in `--help`. The common options have none, so they come first.
const NETWORK: &str = "Network options";
const SECURITY: &str = "Security options";
const BACKUP: &str = "Backup options";
const MONITORING: &str = "Monitoring options";
const REDIS: &str = "Redis options";
const MIGRATION: &str = "Redis migration options";
const RAFT: &str = "Advanced Raft options";

const CLUSTER_EXAMPLE: &str = r"A three-node cluster, with one command on each machine:
  holdfast serve --node-id 1 --data-dir /var/lib/holdfast --certs n1 \
    --listen 10.0.0.1:7101 --peer-listen 10.0.0.1:7201 \
    --initial-cluster 1=10.0.0.1:7201,2=10.0.0.2:7201,3=10.0.0.3:7201
  holdfast serve --node-id 2 --data-dir /var/lib/holdfast --certs n2 \
    --listen 10.0.0.2:7101 --peer-listen 10.0.0.2:7201 \
    --initial-cluster 1=10.0.0.1:7201,2=10.0.0.2:7201,3=10.0.0.3:7201
  holdfast serve --node-id 3 --data-dir /var/lib/holdfast --certs n3 \
    --listen 10.0.0.3:7101 --peer-listen 10.0.0.3:7201 \
    --initial-cluster 1=10.0.0.1:7201,2=10.0.0.2:7201,3=10.0.0.3:7201";

/// Each option can also be set in the configuration file, with underscores instead of dashes.
#[derive(Debug, Args)]
#[command(after_help = CLUSTER_EXAMPLE)]
pub(crate) struct ServeArgs {
    /// A TOML file with these options; flags and variables override it
    #[arg(long, env = "HOLDFAST_CONFIG", value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// The node's id, 1 or higher [default: none, required]
    ///
    /// Never reuse it for another data directory.
    #[arg(long, env = "HOLDFAST_NODE_ID", value_name = "N")]
    pub(crate) node_id: Option<u64>,
    /// The data directory [default: none, required]
    ///
    /// The node creates and locks it.
    #[arg(long, env = "HOLDFAST_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// The lock table's memory budget, in KiB, MiB or GiB, or `off` [default: from the memory limit]
    ///
    /// New locks are rejected while the table is over the smallest budget among the voters.
    #[arg(long, env = "HOLDFAST_TABLE_MAX_MEMORY", value_name = "SIZE")]
    pub(crate) table_max_memory: Option<String>,
    /// HOST:PORT for clients [default: localhost:7101]
    ///
    /// `localhost` and `[::]` (all addresses) cover IPv4 and IPv6. Port 0 picks a free port.
    #[arg(long, env = "HOLDFAST_LISTEN", value_name = "ADDR")]
    pub(crate) listen: Option<String>,
    /// HOST:PORT for peers [default: 127.0.0.1:7201]
    ///
    /// Only the other nodes should reach it.
    #[arg(long, env = "HOLDFAST_PEER_LISTEN", value_name = "ADDR")]
    pub(crate) peer_listen: Option<String>,
    /// The initial members, identical on every node: 1=HOST:PEERPORT,2=HOST:PEERPORT,… [default: a single node, on loopback only]
    ///
    /// All of them must be running to form the cluster. After that, the list only provides fallback addresses.
    #[arg(long, env = "HOLDFAST_INITIAL_CLUSTER", value_name = "LIST")]
    pub(crate) initial_cluster: Option<String>,
    /// Join an existing cluster through these members' client URLs
    ///
    /// Ignored if the node already has data. Cannot be used with --initial-cluster.
    #[arg(long, env = "HOLDFAST_JOIN", value_name = "URL,URL,…")]
    pub(crate) join: Option<String>,
    /// The node's certificate directory: ca.crt, tls.crt, tls.key, optionally revoked.crl [default: no TLS]
    ///
    /// Create it with `holdfast certs node`. The node reloads it every 0.4 s and on SIGHUP.
    #[arg(long, env = "HOLDFAST_CERTS", value_name = "DIR")]
    pub(crate) certs: Option<PathBuf>,
    /// The node's URL for clients, without a path [default: from --listen]
    #[arg(long, env = "HOLDFAST_ADVERTISE", value_name = "URL", help_heading = NETWORK)]
    pub(crate) advertise: Option<String>,
    /// The node's address for peers [default: from --initial-cluster, or --peer-listen]
    #[arg(long, env = "HOLDFAST_PEER_ADVERTISE", value_name = "HOST:PORT", help_heading = NETWORK)]
    pub(crate) peer_advertise: Option<String>,
    /// Close client connections that are idle for this long, 10s to 24h [default: 11m]
    ///
    /// Set it above the load balancer's idle timeout.
    #[arg(long, env = "HOLDFAST_IDLE_TIMEOUT", value_name = "DURATION", help_heading = NETWORK)]
    pub(crate) idle_timeout: Option<String>,
    /// The host names that browsers and local proxies may use to reach the node
    ///
    /// IP addresses, localhost and the host of --advertise are always allowed.
    #[arg(long, env = "HOLDFAST_PAGE_HOSTS", value_name = "HOST,HOST,…", help_heading = NETWORK)]
    pub(crate) page_hosts: Option<String>,
    /// The members' URLs to which the console fails over [default: their --advertise URLs]
    #[arg(long, env = "HOLDFAST_PAGE_URLS", value_name = "URL,URL,…", help_heading = NETWORK)]
    pub(crate) page_urls: Option<String>,
    /// Allow the node to create a cluster without certificates, although it listens beyond loopback
    ///
    /// Anyone who can reach the cluster then has full access. It has no effect with --certs. Set it through the environment
    /// variable, because older releases reject the flag and the key.
    #[arg(long, env = "HOLDFAST_INSECURE", value_parser = FalseyValueParser::new(), help_heading = SECURITY)]
    pub(crate) insecure: bool,
    /// `only` rejects plaintext connections; `both` accepts them while you migrate to TLS [default: only, with --certs]
    #[arg(long, env = "HOLDFAST_TLS", value_name = "MODE", help_heading = SECURITY)]
    pub(crate) tls: Option<String>,
    /// The names of node certificates from your own CA, like `*.nodes.example`
    #[arg(long, env = "HOLDFAST_PEER_NAMES", value_name = "LIST", help_heading = SECURITY)]
    pub(crate) peer_names: Option<String>,
    /// The names of operator certificates from your own CA
    #[arg(long, env = "HOLDFAST_OPERATOR_NAMES", value_name = "LIST", help_heading = SECURITY)]
    pub(crate) operator_names: Option<String>,
    /// Where to find the signing keys for identity tokens: a comma-separated list of issuers, each followed by any of
    /// keys=FILE, keys=URL, ca=FILE and token=FILE [default: each issuer's public discovery document]
    #[arg(long, env = "HOLDFAST_ISSUERS", value_name = "LIST", help_heading = SECURITY)]
    pub(crate) issuers: Option<String>,
    /// What to audit: security (denied requests, requests that need operate or admin, policy changes), or all (also the
    /// start and end of each hold) [default: security, once the node has certificates, an access policy or an audit file]
    #[arg(long, env = "HOLDFAST_AUDIT", value_name = "WHAT", help_heading = SECURITY)]
    pub(crate) audit: Option<String>,
    /// Append the audit lines to this file [default: standard error]
    #[arg(long, env = "HOLDFAST_AUDIT_FILE", value_name = "FILE", help_heading = SECURITY)]
    pub(crate) audit_file: Option<PathBuf>,
    /// The time between scheduled backups, 1s to 8784h
    ///
    /// Requires --backup-dir.
    #[arg(long, env = "HOLDFAST_BACKUP_EVERY", value_name = "DURATION", help_heading = BACKUP)]
    pub(crate) backup_every: Option<String>,
    /// The directory for scheduled backups
    ///
    /// The node creates it. Nodes may share it.
    #[arg(long, env = "HOLDFAST_BACKUP_DIR", value_name = "DIR", help_heading = BACKUP)]
    pub(crate) backup_dir: Option<PathBuf>,
    /// How many of its backups the node keeps, 1 to 10000 [default: 24]
    #[arg(long, env = "HOLDFAST_BACKUP_KEEP", value_name = "N", help_heading = BACKUP)]
    pub(crate) backup_keep: Option<u64>,
    /// HOST:PORT to serve /livez, /readyz and /metrics on, in plain HTTP and without credentials
    #[arg(long, env = "HOLDFAST_HEALTH_LISTEN", value_name = "ADDR", help_heading = MONITORING)]
    pub(crate) health_listen: Option<String>,
    /// Group the lock metrics by these name prefixes: jobs/,invoices/,…
    ///
    /// Up to 32 prefixes, each 1 to 128 bytes without control characters. White space is trimmed, and `other` is reserved.
    #[arg(long, env = "HOLDFAST_METRICS_PREFIXES", value_name = "LIST", help_heading = MONITORING)]
    pub(crate) metrics_prefixes: Option<String>,
    /// Log requests that take this long, not counting waits; 0s turns it off [default: 1s]
    #[arg(long, env = "HOLDFAST_SLOW_REQUEST", value_name = "DURATION", help_heading = MONITORING)]
    pub(crate) slow_request: Option<String>,
    /// Send traces over OTLP (HTTP, protobuf) to this collector, like http://127.0.0.1:4318; also taken from
    /// OTEL_EXPORTER_OTLP_ENDPOINT [default: no traces]
    #[arg(long, env = "HOLDFAST_OTLP_ENDPOINT", value_name = "URL", help_heading = MONITORING)]
    pub(crate) otlp_endpoint: Option<String>,
    /// The fraction of requests to trace, 0 to 1, unless the client decides [default: 1]
    #[arg(long, env = "HOLDFAST_TRACE_SAMPLE_RATIO", value_name = "RATIO", help_heading = MONITORING)]
    pub(crate) trace_sample_ratio: Option<String>,
    /// HOST:PORT for Redis clients
    ///
    /// Uses the same TLS settings and access policy as --listen.
    #[arg(long, env = "HOLDFAST_REDIS_LISTEN", value_name = "ADDR", help_heading = REDIS)]
    pub(crate) redis_listen: Option<String>,
    /// The Redis address to advertise to Sentinel clients [default: from --redis-listen and --advertise]
    #[arg(long, env = "HOLDFAST_REDIS_ADVERTISE", value_name = "HOST:PORT", help_heading = REDIS)]
    pub(crate) redis_advertise: Option<String>,
    /// The memory limit for all Redis keys combined, in KiB, MiB or GiB [default: 512MiB]
    ///
    /// Above the limit, commands that add data are rejected. Keys are never evicted. Use the same value on all nodes.
    #[arg(long, env = "HOLDFAST_REDIS_MAX_MEMORY", value_name = "SIZE", help_heading = REDIS)]
    pub(crate) redis_max_memory: Option<String>,
    /// The load balancers trusted to report client addresses with the PROXY protocol, like 10.0.0.9,10.1.0.0/16
    ///
    /// It applies to the Redis port and the Sentinel port.
    #[arg(long, env = "HOLDFAST_REDIS_TRUSTED_PROXIES", value_name = "LIST", help_heading = REDIS)]
    pub(crate) redis_trusted_proxies: Option<String>,
    /// HOST:PORT for clients of Redis Sentinel
    ///
    /// Requires --redis-listen. The master's name is `holdfast` or `mymaster`.
    #[arg(long, env = "HOLDFAST_SENTINEL_LISTEN", value_name = "ADDR", help_heading = REDIS)]
    pub(crate) sentinel_listen: Option<String>,
    /// The Sentinel address to advertise to Sentinel clients [default: from --sentinel-listen and --advertise]
    #[arg(long, env = "HOLDFAST_SENTINEL_ADVERTISE", value_name = "HOST:PORT", help_heading = REDIS)]
    pub(crate) sentinel_advertise: Option<String>,
    /// The Redis server to migrate from, as `redis://HOST:PORT` or `rediss://USER@HOST:PORT`
    ///
    /// The Redis port forwards to it until `holdfast redis take-over`. Use the same value on all nodes.
    /// For Sentinel, use `redis+sentinel://HOST:PORT,HOST:PORT/MASTER`.
    #[arg(long, env = "HOLDFAST_REDIS_UPSTREAM", value_name = "URL", hide_env_values = true, help_heading = MIGRATION)]
    pub(crate) redis_upstream: Vec<String>,
    /// File with the password of the old Redis, read for each connection
    #[arg(long, env = "HOLDFAST_REDIS_UPSTREAM_PASSWORD_FILE", value_name = "FILE", help_heading = MIGRATION)]
    pub(crate) redis_upstream_password_file: Option<PathBuf>,
    /// File with the CA of the old Redis, if the operating system does not trust it
    #[arg(long, env = "HOLDFAST_REDIS_UPSTREAM_CA_FILE", value_name = "FILE", help_heading = MIGRATION)]
    pub(crate) redis_upstream_ca_file: Option<PathBuf>,
    /// Replicate all data, but never vote
    #[arg(long, env = "HOLDFAST_LEARNER", value_parser = FalseyValueParser::new(), help_heading = RAFT)]
    pub(crate) learner: bool,
    /// The leader transfers leadership to a healthy voter with a higher priority; negative values are allowed [default: 0]
    #[arg(long, env = "HOLDFAST_LEADER_PRIORITY", value_name = "N", allow_negative_numbers = true, help_heading = RAFT)]
    pub(crate) leader_priority: Option<i32>,
    /// Do not raise the cluster version above N, so that you can still downgrade. Set it through the
    /// environment variable, because older releases reject the flag and the key
    #[arg(long, env = "HOLDFAST_MAX_CLUSTER_VERSION", value_name = "N", help_heading = RAFT)]
    pub(crate) max_cluster_version: Option<u16>,
    /// The time between a leader's heartbeats, 10ms to 10s [default: 60ms]
    #[arg(long, env = "HOLDFAST_HEARTBEAT_INTERVAL", value_name = "DURATION", help_heading = RAFT)]
    pub(crate) heartbeat_interval: Option<String>,
    /// Start an election if the leader is silent for this long, at least 3 heartbeats [default: 300ms]
    #[arg(long, env = "HOLDFAST_ELECTION_TIMEOUT", value_name = "DURATION", help_heading = RAFT)]
    pub(crate) election_timeout: Option<String>,
    /// The longest random delay before a failed election is retried, at most 120s [default: twice --election-timeout]
    #[arg(long, env = "HOLDFAST_ELECTION_TIMEOUT_MAX", value_name = "DURATION", help_heading = RAFT)]
    pub(crate) election_timeout_max: Option<String>,
    /// Skip Raft log entries that cause a panic; copy the value from the error message, and set it on every node
    #[arg(long, env = "HOLDFAST_SKIP_ENTRIES", value_name = "INDEX:CHECKSUM,…", help_heading = RAFT)]
    pub(crate) skip_entries: Option<String>,
}
