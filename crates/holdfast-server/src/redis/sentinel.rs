//! The `SENTINEL` command. It reports the leader as the master, and the other members as replicas.

use bytes::Bytes;
use holdfast_redis::{ErrorKind, Reply, errors};
use holdfast_service::redis::{MASTER_NAMES, MemberPort, host_and_port};

use super::state::{ConnectionState, text, word};

const NO_LEADER: &str = "this node has no working leader. Ask another Sentinel";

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

impl ConnectionState<'_> {
    pub(super) async fn sentinel(&self, args: &[Bytes]) -> Result<Reply, Reply> {
        match (word(&args[1]).as_str(), &args[2..]) {
            ("get-master-addr-by-name", [name]) if master_name(name).is_err() => Ok(Reply::NullArray),
            ("get-master-addr-by-name", [_]) => {
                let master =
                    self.redis.master().await.ok_or_else(|| Reply::failure(ErrorKind::Loading, NO_LEADER))?;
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
            ("replicas" | "slaves", [name]) => {
                master_name(name)?;
                self.redis.find_members().await;
                let Some(master) = self.redis.master().await else { return Ok(Reply::Array(Vec::new())) };
                let replicas = self.redis.replicas_of(&master);
                Ok(Reply::Array(replicas.iter().map(|replica| replica_entry(replica, &master)).collect()))
            }
            ("sentinels", [name]) => {
                master_name(name)?;
                self.redis.find_members().await;
                Ok(Reply::Array(self.redis.other_sentinels().iter().map(sentinel_entry).collect()))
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

    /// Fails a client's handshake while there is no master. Lettuce tries the next Sentinel only if connecting fails.
    pub(super) async fn check_first_command(&mut self, name: &str) -> Result<(), Reply> {
        if matches!(name, "hello" | "auth" | "ping") && self.redis.master().await.is_none() {
            self.must_close = true;
            return Err(Reply::failure(ErrorKind::Loading, NO_LEADER));
        }
        Ok(())
    }

    /// Describes the master. If there is none, reports this node as down, so that clients try the next Sentinel.
    fn master_entry(&self, name: &str, master: Option<&str>) -> Reply {
        let (host, port) =
            host_and_port(master.or(self.redis.addresses().redis.as_deref()).unwrap_or_default());
        let others = self.redis.other_sentinels().len();
        let sentinels = others + 1;
        let replicas = master.map_or(0, |master| self.redis.replicas_of(master).len());
        entry(&[
            ("name", name),
            ("ip", host),
            ("port", port),
            ("runid", &run_id(0)),
            ("flags", if master.is_some() { "master" } else { "s_down,o_down,master" }),
            ("role-reported", "master"),
            ("config-epoch", "0"),
            ("num-slaves", &replicas.to_string()),
            ("num-other-sentinels", &others.to_string()),
            ("quorum", &(sentinels / 2 + 1).to_string()),
        ])
    }
}

fn master_name(given: &[u8]) -> Result<&'static str, Reply> {
    let name = MASTER_NAMES.into_iter().find(|name| name.as_bytes() == given);
    name.ok_or(Reply::error("ERR No such master with that name"))
}

/// StackExchange.Redis needs the replica list to fail over from a frozen master, and ignores the flags. `disconnected` stops
/// other clients from reading from replicas: Predis would reject a replica that reports itself as a master.
fn replica_entry(replica: &MemberPort, master: &str) -> Reply {
    let (host, port) = host_and_port(&replica.address);
    let (master_host, master_port) = host_and_port(master);
    entry(&[
        ("name", &replica.address),
        ("ip", host),
        ("port", port),
        ("runid", &run_id(replica.node_id)),
        ("flags", if replica.is_up { "slave,disconnected" } else { "s_down,slave,disconnected" }),
        ("master-link-status", if replica.is_up { "ok" } else { "err" }),
        ("master-host", master_host),
        ("master-port", master_port),
    ])
}

fn sentinel_entry(sentinel: &MemberPort) -> Reply {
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
