//! Arguments of the commands that run nodes.

use std::path::PathBuf;

use clap::Args;
use clap::builder::FalseyValueParser;

/// All of it may also stand in the configuration file, with underscores instead of dashes.
#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    /// A TOML file with any of these options; flags and environment go before it
    #[arg(long, env = "HOLDFAST_CONFIG", value_name = "FILE")]
    pub(crate) config: Option<PathBuf>,
    /// The node's number within the cluster, from 1 [default: none, required]
    ///
    /// It stays the node's for ever: a number is not given to another folder.
    #[arg(long, env = "HOLDFAST_NODE_ID", value_name = "N")]
    pub(crate) node_id: Option<u64>,
    /// HOST:PORT to serve clients on [default: localhost:7101]
    ///
    /// `localhost` is this machine alone and `[::]` all addresses, both over IPv4 and IPv6. Port 0 takes any.
    #[arg(long, env = "HOLDFAST_LISTEN", value_name = "ADDR")]
    pub(crate) listen: Option<String>,
    /// HOST:PORT to serve peers on [default: 127.0.0.1:7201]
    ///
    /// Not for clients: keep it within the cluster's network.
    #[arg(long, env = "HOLDFAST_PEER_LISTEN", value_name = "ADDR")]
    pub(crate) peer_listen: Option<String>,
    /// Base URL that clients reach the node by, without a path [default: what --listen says]
    #[arg(long, env = "HOLDFAST_ADVERTISE", value_name = "URL")]
    pub(crate) advertise: Option<String>,
    /// HOST:PORT that peers reach the node by [default: what --initial-cluster says, or --peer-listen]
    #[arg(long, env = "HOLDFAST_PEER_ADVERTISE", value_name = "HOST:PORT")]
    pub(crate) peer_advertise: Option<String>,
    /// The node's own folder [default: none, required]
    ///
    /// It is made if it is not there. A second process on it is refused.
    #[arg(long, env = "HOLDFAST_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// The first members, the same on each of them: 1=HOST:PEERPORT,2=HOST:PEERPORT,… [default: a cluster of one]
    ///
    /// The first start needs all of them. With existing data it is an address book: a member that does not answer at its
    /// stored address is tried at this one.
    #[arg(long, env = "HOLDFAST_INITIAL_CLUSTER", value_name = "LIST")]
    pub(crate) initial_cluster: Option<String>,
    /// Join the cluster that these are members of: base URLs, separated by commas
    ///
    /// Ignored with existing data. Not together with --initial-cluster.
    #[arg(long, env = "HOLDFAST_JOIN", value_name = "URL,URL,…")]
    pub(crate) join: Option<String>,
    /// Stay a learner: have all the data and no vote
    #[arg(long, env = "HOLDFAST_LEARNER", value_parser = FalseyValueParser::new())]
    pub(crate) learner: bool,
    /// How often a leader is heard of [default: 60ms]
    ///
    /// From 10ms to 10s.
    #[arg(long, env = "HOLDFAST_HEARTBEAT_INTERVAL", value_name = "DURATION")]
    pub(crate) heartbeat_interval: Option<String>,
    /// The shortest silence of a leader after which an election is called [default: 300ms]
    ///
    /// At least 3 heartbeat intervals.
    #[arg(long, env = "HOLDFAST_ELECTION_TIMEOUT", value_name = "DURATION")]
    pub(crate) election_timeout: Option<String>,
    /// The longest time until followers who did not agree on a successor try again [default: twice the shortest]
    ///
    /// At most 120s. Each follower picks a time in between.
    #[arg(long, env = "HOLDFAST_ELECTION_TIMEOUT_MAX", value_name = "DURATION")]
    pub(crate) election_timeout_max: Option<String>,
    /// A request whose work takes so long, without its waits, is a line in the log; 0s: none is [default: 1s]
    #[arg(long, env = "HOLDFAST_SLOW_REQUEST", value_name = "DURATION")]
    pub(crate) slow_request: Option<String>,
    /// What is audited: security (refusals, calls that need operate or admin, new access texts), or all (also grants and
    /// endings) [default: security, once the node has certificates, an access text or an audit file]
    #[arg(long, env = "HOLDFAST_AUDIT", value_name = "WHAT")]
    pub(crate) audit: Option<String>,
    /// Append the audit lines to this file [default: standard error]
    #[arg(long, env = "HOLDFAST_AUDIT_FILE", value_name = "FILE")]
    pub(crate) audit_file: Option<PathBuf>,
    /// Send traces over OTLP (HTTP, protobuf) to this collector, like http://127.0.0.1:4318; also taken from
    /// OTEL_EXPORTER_OTLP_ENDPOINT [default: no traces]
    #[arg(long, env = "HOLDFAST_OTLP_ENDPOINT", value_name = "URL")]
    pub(crate) otlp_endpoint: Option<String>,
    /// The part of the requests that is traced, unless their client has decided, 0 to 1 [default: 1]
    #[arg(long, env = "HOLDFAST_TRACE_SAMPLE_RATIO", value_name = "RATIO")]
    pub(crate) trace_sample_ratio: Option<String>,
    /// Prefixes of lock names, each of which is a group of its own in the metrics: jobs/,invoices/,…
    ///
    /// At most 32 different ones, of 1 to 128 bytes without control characters. Blanks around them do not count. Not `other`: that
    /// is the group of all other locks.
    #[arg(long, env = "HOLDFAST_METRICS_PREFIXES", value_name = "LIST")]
    pub(crate) metrics_prefixes: Option<String>,
    /// How often the node takes a backup by itself
    ///
    /// From 1s to 8784h. Needs --backup-dir.
    #[arg(long, env = "HOLDFAST_BACKUP_EVERY", value_name = "DURATION")]
    pub(crate) backup_every: Option<String>,
    /// Where it puts those backups
    ///
    /// It is made if it is not there. Nodes may share it.
    #[arg(long, env = "HOLDFAST_BACKUP_DIR", value_name = "DIR")]
    pub(crate) backup_dir: Option<PathBuf>,
    /// How many of its own backups the node keeps there [default: 24]
    ///
    /// From 1 to 10000.
    #[arg(long, env = "HOLDFAST_BACKUP_KEEP", value_name = "N")]
    pub(crate) backup_keep: Option<u64>,
    /// How long a client's connection may be idle before the node closes it [default: 11m]
    ///
    /// From 10s to 24h. Longer than a load balancer in front of the node keeps idle connections: else it sends requests into
    /// connections that have just been closed.
    #[arg(long, env = "HOLDFAST_IDLE_TIMEOUT", value_name = "DURATION")]
    pub(crate) idle_timeout: Option<String>,
    /// Log entries to skip because applying them panics, as the stopped node printed them; the same on every node
    #[arg(long, env = "HOLDFAST_SKIP_ENTRIES", value_name = "INDEX:CHECKSUM,…")]
    pub(crate) skip_entries: Option<String>,
    /// Names of hosts under which pages in a browser may ask the node: locks.example,…
    ///
    /// Addresses, localhost and the host of --advertise always may. A proxy on the node's machine may need its name here, too.
    #[arg(long, env = "HOLDFAST_PAGE_HOSTS", value_name = "HOST,HOST,…")]
    pub(crate) page_hosts: Option<String>,
    /// The URLs by which browsers reach the members [default: their --advertise URLs]
    ///
    /// The web page moves to the next of them when its node dies.
    #[arg(long, env = "HOLDFAST_PAGE_URLS", value_name = "URL,URL,…")]
    pub(crate) page_urls: Option<String>,
    /// The node's certificate folder: ca.crt, tls.crt, tls.key, optionally revoked.crl [default: no TLS]
    ///
    /// `holdfast certs node` makes it. The node reads it again every 2 s and on SIGHUP.
    #[arg(long, env = "HOLDFAST_CERTS", value_name = "DIR")]
    pub(crate) certs: Option<PathBuf>,
    /// `only` refuses plain connections; `both` takes them too, while a cluster switches [default: only, with --certs]
    #[arg(long, env = "HOLDFAST_TLS", value_name = "MODE")]
    pub(crate) tls: Option<String>,
    /// With a CA of your own: names that make a certificate a node's, like `*.nodes.example`
    #[arg(long, env = "HOLDFAST_PEER_NAMES", value_name = "LIST")]
    pub(crate) peer_names: Option<String>,
    /// With a CA of your own: names that make a certificate an operator's
    #[arg(long, env = "HOLDFAST_OPERATOR_NAMES", value_name = "LIST")]
    pub(crate) operator_names: Option<String>,
    /// HOST:PORT to serve /livez, /readyz and /metrics on, in plain HTTP and without credentials
    #[arg(long, env = "HOLDFAST_HEALTH_LISTEN", value_name = "ADDR")]
    pub(crate) health_listen: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct DevArgs {
    /// How many nodes
    #[arg(long, env = "HOLDFAST_NODES", value_name = "N", default_value_t = 3)]
    pub(crate) nodes: u16,
    /// Client port of the first node; the others follow, peer ports are 100 above. 0 takes free ports
    #[arg(long, env = "HOLDFAST_BASE_PORT", value_name = "PORT", default_value_t = 7101)]
    pub(crate) base_port: u16,
    /// Take only TLS, with a throw-away CA, and print the two variables that clients need
    #[arg(long, env = "HOLDFAST_SECURE", value_parser = FalseyValueParser::new())]
    pub(crate) secure: bool,
    /// Where the nodes keep their data [default: a temporary folder, removed at the end]
    #[arg(long, env = "HOLDFAST_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Prefixes of lock names, each of which is a group of its own in the metrics: jobs/,invoices/,…
    #[arg(long, env = "HOLDFAST_METRICS_PREFIXES", value_name = "LIST")]
    pub(crate) metrics_prefixes: Option<String>,
}
