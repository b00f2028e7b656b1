//! `holdfast restore`: makes a data directory from a backup.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::ops::Range;
use std::path::{Path, PathBuf};

use clap::Args;
use clap::builder::FalseyValueParser;
use holdfast_server::backup::{
    RestoreError, RestoreOptions, Restored, RestoredHolds, restore as restore_directory,
};
use holdfast_server::first_members;
use serde_json::json;

use super::config_file::{ConfigArgs, StoppedNode};
use crate::api::OutputArgs;
use crate::output::exit::{Failure, note};
use crate::output::{self, print};
use crate::process::runtime;

/// Node ids fit into a JSON number.
const NODE_IDS: Range<u64> = 1..1 << 53;

/// The peer address of each member, by node id.
type Members = BTreeMap<u64, String>;

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// The backup file
    file: PathBuf,
    #[command(flatten)]
    config: ConfigArgs,
    /// The new node's data directory, which must be empty or missing [default: from --config]
    #[arg(long, env = "HOLDFAST_DATA_DIR", value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// The new node's id, 1 or higher [default: from --config]
    #[arg(long, env = "HOLDFAST_NODE_ID", value_name = "N", value_parser = clap::value_parser!(u64).range(NODE_IDS))]
    node_id: Option<u64>,
    /// The initial members of the new cluster, the same on each of them: 1=HOST:PEERPORT,2=HOST:PEERPORT,… [default: from
    /// --config; required unless the backup's cluster only ever had one node]
    #[arg(long, env = "HOLDFAST_INITIAL_CLUSTER", value_name = "LIST")]
    initial_cluster: Option<String>,
    /// Release all locks that are held in the backup; pass it on all initial members or on none
    #[arg(long, env = "HOLDFAST_DROP_HOLDS", value_parser = FalseyValueParser::new())]
    drop_holds: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// Makes the data directory of an initial member of a new cluster.
pub(crate) fn restore(args: RestoreArgs) -> Result<(), Failure> {
    let node = args.config.node(args.node_id, args.data_dir)?;
    let members = members(&node, args.initial_cluster.as_deref())?;
    let options = RestoreOptions {
        file: args.file,
        data_dir: node.data_dir.clone(),
        node_id: node.id,
        members: members.clone(),
        are_members_listed: args.initial_cluster.is_some() || node.file.initial_cluster.is_some(),
        holds: if args.drop_holds { RestoredHolds::Dropped } else { RestoredHolds::Kept },
    };
    let restored = runtime::single_threaded()?.block_on(restore_directory(options)).map_err(not_restored)?;
    if restored.access_revision > 0 {
        note(
            "the backup's access policy is in effect again, including any API keys and permissions that were removed \
             after the backup. Apply the current policy with `holdfast access apply` before clients connect",
        );
    }
    warn_of_counters(&restored.counters);
    if restored.will_forward {
        note(
            "warning: the Redis port will forward to the old Redis, as it did at the time of the backup. If there was a \
             take-over since, that Redis has stale locks and counters, and fences will go backwards. Restore a later backup, or SET \
             each counter there above the highest fence that your store has seen, before clients connect",
        );
    }
    if args.output.json {
        return output::line(&restored_json(&node.data_dir, &members, &restored).to_string());
    }
    output::line(&restored_text(&node.data_dir, &members, &restored))?;
    note(if members.len() == 1 {
        "this is a single-node cluster. Repeating this command on other machines creates separate clusters that grant the \
         same locks. For one cluster of several nodes, empty the new data directory and restore on each node with \
         --initial-cluster, or with a --config file that sets initial_cluster"
    } else {
        "restore the same backup with the same member list on each of these members, then start them"
    });
    Ok(())
}

fn members(node: &StoppedNode, list: Option<&str>) -> Result<Members, Failure> {
    let StoppedNode { id, file, .. } = node;
    if !NODE_IDS.contains(id) {
        return Err(Failure::usage(format!("node_id must be between 1 and {}, got {id}", NODE_IDS.end - 1)));
    }
    let list = list.or(file.initial_cluster.as_deref());
    if list.is_none() && file.join.as_ref().is_some_and(|urls| !urls.is_empty()) {
        return Err(Failure::usage(
            "cannot determine the members of the new cluster, because the configuration file sets join instead of \
             initial_cluster. Pass the same --initial-cluster on every node that you restore. Nothing was written",
        ));
    }
    let own_addr = file.peer_advertise.iter().chain(&file.peer_listen).find(|addr| is_connectable(addr));
    let alone = own_addr.map(|addr| format!("{id}={addr}"));
    first_members(*id, list.or(alone.as_deref())).map_err(|error| Failure::usage(error.to_string()))
}

/// Peers cannot connect to a wildcard address or to port 0.
fn is_connectable(addr: &str) -> bool {
    let is_wildcard = addr.parse::<SocketAddr>().is_ok_and(|addr| addr.ip().is_unspecified());
    !addr.is_empty() && !addr.ends_with(":0") && !is_wildcard
}

/// Formats the members like the value of `--initial-cluster`.
pub(super) fn members_text(members: &Members) -> String {
    let list = members.iter().map(|(id, addr)| format!("{id}={addr}")).collect::<Vec<_>>().join(",");
    if members.len() == 1 { format!("{list} (a single-node cluster)") } else { list }
}

pub(super) fn members_json(members: &Members) -> serde_json::Value {
    members.iter().map(|(id, addr)| json!({ "node_id": id, "peer_addr": addr })).collect()
}

/// Warns about Redis counters: a restore raises the cluster's fence counter, but not ordinary keys.
pub(super) fn warn_of_counters(names: &[String]) {
    const NAMED_MAX: usize = 5;
    if names.is_empty() {
        return;
    }
    let mut named = names[..names.len().min(NAMED_MAX)].join(", ");
    if names.len() > NAMED_MAX {
        named = format!("{named} and {} more", names.len() - NAMED_MAX);
    }
    note(&format!(
        "warning: these Redis keys look like counters, and may have gone back to an older value: {named}. If your \
         application uses one for fencing tokens, SET it above the highest fence that your store has seen, before \
         clients connect. All of these keys were kept, so DEL any that is actually a lock. Fences from HOLDFAST.FENCE \
         are not affected"
    ));
}

fn not_restored(error: RestoreError) -> Failure {
    match error {
        RestoreError::NotListed(_) | RestoreError::MembersUnknown { .. } | RestoreError::NotEmpty { .. } => {
            Failure::usage(error.to_string())
        }
        _ => Failure::other(error.to_string()),
    }
}

fn restored_json(directory: &Path, members: &Members, restored: &Restored) -> serde_json::Value {
    json!({
        "data_dir": directory.to_string_lossy(),
        "cluster_id": restored.cluster.to_string(),
        "members": members_json(members),
        "from_cluster_id": restored.backup.cluster.to_string(),
        "applied_index": restored.backup.applied_index,
        "taken_at_ms": restored.backup.taken_unix_ms,
        "fences_above": restored.fences_above.0,
        "locks_held": restored.locks_held,
        "waiters": restored.waiters,
        "sessions": restored.sessions,
        "access_revision": restored.access_revision,
        "forwards_to_redis": restored.will_forward,
    })
}

fn restored_text(directory: &Path, members: &Members, restored: &Restored) -> String {
    let access = match restored.access_revision {
        0 => "none in the backup".to_owned(),
        revision => format!("revision {revision}, with the API keys that it had then"),
    };
    print::pairs(&[
        ("made", directory.display().to_string()),
        ("new cluster", restored.cluster.to_string()),
        ("members", members_text(members)),
        ("of cluster", restored.backup.cluster.to_string()),
        ("as of entry", restored.backup.applied_index.to_string()),
        ("fences above", restored.fences_above.to_string()),
        ("locks held", restored.locks_held.to_string()),
        ("waiters", restored.waiters.to_string()),
        ("sessions", restored.sessions.to_string()),
        ("access policy", access),
    ])
}
