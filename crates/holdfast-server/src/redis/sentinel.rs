//! The answers of a Sentinel. The master is the leader's Redis port, and it has no replicas: a client would send its
//! reads there, and refuse a server that calls itself a master.

use bytes::Bytes;
use holdfast_redis::{Reply, errors};
use holdfast_service::redis::{MASTER_NAMES, OtherSentinel, host_and_port};

use super::session::{Session, text, word};

/// Whether the Sentinel port has this command.
pub(super) fn has_command(name: &str) -> bool {
    matches!(
        name,
        "sentinel"
            | "hello"
            | "auth"
            | "quit"
            | "reset"
            | "client"
            | "info"
            | "role"
            | "command"
            | "ping"
            | "echo"
    ) || name.ends_with("subscribe")
}

impl Session<'_> {
    pub(super) async fn sentinel(&self, args: &[Bytes]) -> Result<Reply, Reply> {
        match (word(&args[1]).as_str(), &args[2..]) {
            ("get-master-addr-by-name", [name]) if master_name(name).is_err() => Ok(Reply::NullArray),
            ("get-master-addr-by-name", [_]) => {
                let master = self.redis.master().await.ok_or(Reply::error(
                    "LOADING this node knows of no leader with a majority. Ask another Sentinel",
                ))?;
                let (host, port) = host_and_port(&master);
                Ok(Reply::Array(vec![text(host), text(port)]))
            }
            ("masters", []) => {
                let master = self.redis.master().await;
                Ok(Reply::Array(MASTER_NAMES.map(|name| self.master_entry(name, master.as_deref())).into()))
            }
            ("master", [name]) => {
                Ok(self.master_entry(master_name(name)?, self.redis.master().await.as_deref()))
            }
            ("replicas" | "slaves", [name]) => master_name(name).map(|_| Reply::Array(Vec::new())),
            ("sentinels", [name]) => {
                master_name(name)?;
                Ok(Reply::Array(self.redis.find_other_sentinels().await.iter().map(sentinel_entry).collect()))
            }
            ("myid", []) => Ok(text(run_id(self.redis.node_id()))),
            (
                name @ ("get-master-addr-by-name"
                | "masters"
                | "master"
                | "replicas"
                | "slaves"
                | "sentinels"),
                _,
            ) => Err(errors::wrong_arity(&format!("sentinel|{name}"))),
            _ => Err(errors::unknown_subcommand("SENTINEL", &args[1])),
        }
    }

    /// Without a master, the entry has this node and is marked as down. Clients then ask the next Sentinel.
    fn master_entry(&self, name: &str, master: Option<&str>) -> Reply {
        let (host, port) =
            host_and_port(master.or(self.redis.addresses().redis.as_deref()).unwrap_or_default());
        let others = self.redis.other_sentinels().len();
        let sentinels = others + 1;
        entry(&[
            ("name", name),
            ("ip", host),
            ("port", port),
            ("runid", &run_id(0)),
            ("flags", if master.is_some() { "master" } else { "s_down,o_down,master" }),
            ("role-reported", "master"),
            ("config-epoch", "0"),
            ("num-slaves", "0"),
            ("num-other-sentinels", &others.to_string()),
            ("quorum", &(sentinels / 2 + 1).to_string()),
        ])
    }
}

fn master_name(given: &[u8]) -> Result<&'static str, Reply> {
    let name = MASTER_NAMES.into_iter().find(|name| name.as_bytes() == given);
    name.ok_or(Reply::error("ERR No such master with that name"))
}

fn sentinel_entry(sentinel: &OtherSentinel) -> Reply {
    let ((host, port), id) = (host_and_port(&sentinel.address), run_id(sentinel.node_id));
    let flags = if sentinel.is_up { "sentinel" } else { "s_down,sentinel,disconnected" };
    entry(&[("name", &id), ("ip", host), ("port", port), ("runid", &id), ("flags", flags)])
}

fn entry(fields: &[(&str, &str)]) -> Reply {
    Reply::Map(fields.iter().map(|(name, value)| (text(*name), text(*value))).collect())
}

fn run_id(node_id: u64) -> String {
    format!("{node_id:040x}")
}
