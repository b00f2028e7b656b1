//! `INFO`, `ROLE`, `CONFIG` and similar commands. Every available node reports itself as a standalone master.

use std::fmt::Write;

use bytes::Bytes;
use holdfast_redis::{Reply, errors, glob_matches, parse_integer};
use holdfast_service::redis::MASTER_NAMES;

use super::info_statistics;
use super::state::{ConnectionState, Use, text, word};

/// The settings that clients ask for.
const SETTINGS: [(&str, &str); 6] = [
    ("databases", "16"),
    ("timeout", "0"),
    ("maxmemory-policy", "noeviction"),
    ("notify-keyspace-events", ""),
    ("appendonly", "no"),
    ("save", ""),
];

impl ConnectionState<'_> {
    pub(super) async fn describe_server(&mut self, command: &str, args: &[Bytes]) -> Result<Reply, Reply> {
        match command {
            "info" => Ok(self.info(&args[1..]).await),
            "role" if self.is_sentinel() => {
                Ok(Reply::Array(vec![text("sentinel"), Reply::Array(MASTER_NAMES.map(text).into())]))
            }
            "role" => Ok(self.role().await),
            "config" => self.config(args),
            "command" => Ok(match args.get(1).map(|subcommand| word(subcommand)).as_deref() {
                Some("count") => Reply::Integer(0),
                Some("docs") => Reply::Map(Vec::new()),
                _ => Reply::Array(Vec::new()),
            }),
            // An acknowledged write is already on a quorum of disks, so there is nothing to wait for.
            "wait" => integers(&args[1..]).map(|()| Reply::Integer(0)),
            "waitaof" => {
                integers(&args[1..]).map(|()| Reply::Array(vec![Reply::Integer(0), Reply::Integer(0)]))
            }
            "cluster" => Err(Reply::error("ERR This instance has cluster support disabled")),
            "function"
                if self.redis.allows_flush() && args.get(1).is_some_and(|arg| word(arg) == "flush") =>
            {
                Ok(Reply::OK)
            }
            _ => Err(errors::unknown_command(&args[0], &args[1..])),
        }
    }

    pub(super) fn mode(&self) -> &'static str {
        if self.is_sentinel() { "sentinel" } else { "standalone" }
    }

    fn config(&self, args: &[Bytes]) -> Result<Reply, Reply> {
        match (word(&args[1]).as_str(), &args[2..]) {
            ("get", []) => Err(errors::wrong_arity("config|get")),
            ("get", patterns) => {
                let is_asked = |name: &str| {
                    patterns
                        .iter()
                        .any(|pattern| glob_matches(&pattern.to_ascii_lowercase(), name.as_bytes()))
                };
                let max_memory = self.redis.key_bytes_max().to_string();
                let max_clients = self.port.connections_max().to_string();
                let limits = [("maxmemory", &max_memory[..]), ("maxclients", &max_clients[..])];
                let asked = SETTINGS.into_iter().chain(limits).filter(|(name, _)| is_asked(name));
                Ok(Reply::Map(asked.map(|(name, value)| (text(name), text(value))).collect()))
            }
            // Test suites set options that do not apply to Holdfast, so a development cluster ignores them.
            ("set" | "resetstat", _) if self.redis.allows_flush() => Ok(Reply::OK),
            _ => Err(errors::unknown_subcommand("CONFIG", &args[1])),
        }
    }

    /// An unavailable node reports itself as a replica that has lost its master.
    async fn role(&self) -> Reply {
        Reply::Array(match self.port.is_serving().await {
            true => vec![text("master"), Reply::Integer(0), Reply::Array(Vec::new())],
            false => vec![text("slave"), text("?"), Reply::Integer(0), text("connect"), Reply::Integer(-1)],
        })
    }

    async fn info(&mut self, asked: &[Bytes]) -> Reply {
        let asked: Vec<_> = asked.iter().map(|section| word(section)).collect();
        let wants_all = asked.is_empty()
            || asked.iter().any(|word| matches!(&word[..], "all" | "default" | "everything"));
        let mut info = String::new();
        for (title, lines) in self.sections().await {
            if wants_all || asked.contains(&title.to_ascii_lowercase()) {
                let gap = if info.is_empty() { "" } else { "\r\n" };
                let _ = write!(info, "{gap}# {title}\r\n");
                info.extend(lines.split_whitespace().flat_map(|line| [line, "\r\n"]));
            }
        }
        Reply::Verbatim(info.into())
    }

    /// Each section's title, and its lines separated by blanks.
    async fn sections(&mut self) -> Vec<(&'static str, String)> {
        let version = self.port.upstream.redis_version();
        let server = format!("redis_version:{version} redis_mode:{} arch_bits:{}", self.mode(), usize::BITS);
        if self.is_sentinel() {
            return vec![
                ("Server", server),
                ("Sentinel", format!("sentinel_masters:{}", MASTER_NAMES.len())),
            ];
        }
        let own = format!(
            "uptime_in_seconds:{} server_name:holdfast holdfast_version:{} holdfast_node_id:{}",
            self.port.started.elapsed().as_secs(),
            env!("CARGO_PKG_VERSION"),
            self.redis.node_id(),
        );
        let clients = format!(
            "connected_clients:{} maxclients:{} blocked_clients:{}",
            self.port.clients.count(),
            self.port.connections_max(),
            self.redis.metrics().blocked_clients(),
        );
        let role = if self.port.is_serving().await {
            "master"
        } else {
            self.stackexchange = self.stackexchange.and(Some(Use::Avoided));
            "slave master_link_status:down"
        };
        let usage = self.redis.key_space_usage(&self.caller).await;
        let memory = format!(
            "used_memory:{0} used_memory_dataset:{0} maxmemory:{1} maxmemory_policy:noeviction",
            usage.bytes,
            self.redis.key_bytes_max()
        );
        let metrics = self.redis.metrics();
        vec![
            ("Server", format!("{server} {own}")),
            ("Clients", clients),
            ("Memory", memory),
            ("Persistence", "loading:0 async_loading:0 aof_enabled:0".into()),
            ("Stats", info_statistics::totals(metrics, self.port.clients.received())),
            ("Replication", format!("role:{role} connected_slaves:0")),
            ("Commandstats", info_statistics::commands(metrics)),
            ("Errorstats", info_statistics::errors(metrics)),
            ("Cluster", "cluster_enabled:0".into()),
            ("Keyspace", info_statistics::databases(&usage)),
        ]
    }
}

fn integers(args: &[Bytes]) -> Result<(), Reply> {
    args.iter().try_for_each(|arg| parse_integer(arg).map(drop).ok_or(errors::NOT_AN_INTEGER))
}
