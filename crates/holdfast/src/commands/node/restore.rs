//! `holdfast restore`: makes a data directory from a backup.

use std::path::PathBuf;

use clap::Args;
use clap::builder::FalseyValueParser;
use holdfast_server::backup::{
    RestoreError, RestoreOptions, Restored, RestoredHolds, restore as restore_folder,
};
use holdfast_server::first_members;
use serde_json::json;

use crate::api::OutputArgs;
use crate::output::exit::{Failure, note};
use crate::output::{self, print};
use crate::process::runtime;

#[derive(Debug, Args)]
pub(crate) struct RestoreArgs {
    /// The backup
    file: PathBuf,
    /// The new node's data directory, which must be empty or missing
    #[arg(long, env = "HOLDFAST_DATA_DIR", value_name = "DIR")]
    data_dir: PathBuf,
    /// The new node's number within the new cluster, from 1
    #[arg(long, env = "HOLDFAST_NODE_ID", value_name = "N", value_parser = clap::value_parser!(u64).range(1..1 << 53))]
    node_id: u64,
    /// All first members of the new cluster, the same on each of them: 1=HOST:PEERPORT,2=HOST:PEERPORT,… [default: a
    /// cluster of one]
    #[arg(long, env = "HOLDFAST_INITIAL_CLUSTER", value_name = "LIST")]
    initial_cluster: Option<String>,
    /// Release all locks that are held in the backup; give it on all initial members or on none
    #[arg(long, env = "HOLDFAST_DROP_HOLDS", value_parser = FalseyValueParser::new())]
    drop_holds: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// Makes the data directory of an initial member of a new cluster.
pub(crate) fn restore(args: RestoreArgs) -> Result<(), Failure> {
    let members = first_members(args.node_id, args.initial_cluster.as_deref())
        .map_err(|error| Failure::usage(error.to_string()))?;
    let is_alone = args.initial_cluster.is_none();
    let options = RestoreOptions {
        file: args.file,
        data_dir: args.data_dir.clone(),
        node_id: args.node_id,
        members,
        holds: if args.drop_holds { RestoredHolds::Dropped } else { RestoredHolds::Kept },
    };
    let restored = runtime::single_threaded()?.block_on(restore_folder(options)).map_err(not_restored)?;
    if restored.access_revision > 0 {
        note(
            "the backup's access policy is in force again, with its API keys. A key or a right that was removed after the \
             backup works again: apply the current policy with `holdfast access apply` before clients connect",
        );
    }
    warn_of_counters(&restored.counters);
    if restored.will_forward {
        note(
            "warning: the Redis port will forward to the old Redis, as it did at the time of the backup. If there was a \
             take-over since, that Redis has stale locks and counters, and fences will fall: restore a later backup, or SET \
             each counter there above the highest fence that your store has seen, before clients connect",
        );
    }
    if args.output.json {
        return output::line(&restored_json(&args.data_dir, &restored).to_string());
    }
    output::line(&restored_text(&args.data_dir, &restored))?;
    if !is_alone {
        note("do the same on each of the first members, with the same file and list; then start them");
    }
    Ok(())
}

/// Only the cluster's own fences jump. A counter is an ordinary key.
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
        "warning: these Redis keys look like counters, and may have gone back to an older value: {named}. If a program draws \
         fences from one, SET it above the highest fence that your store has seen, before clients connect. They are all kept: \
         DEL one that is a lock. The fences of HOLDFAST.FENCE need no such step"
    ));
}

fn not_restored(error: RestoreError) -> Failure {
    match error {
        RestoreError::NotListed(_) | RestoreError::NotEmpty { .. } => Failure::usage(error.to_string()),
        _ => Failure::other(error.to_string()),
    }
}

fn restored_json(folder: &std::path::Path, restored: &Restored) -> serde_json::Value {
    json!({
        "data_dir": folder.to_string_lossy(),
        "cluster_id": restored.cluster.to_string(),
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

fn restored_text(folder: &std::path::Path, restored: &Restored) -> String {
    let access = match restored.access_revision {
        0 => "none: the backup is from before the first one".to_owned(),
        revision => format!("revision {revision}, with the API keys that it had then"),
    };
    print::pairs(&[
        ("made", folder.display().to_string()),
        ("new cluster", restored.cluster.to_string()),
        ("of cluster", restored.backup.cluster.to_string()),
        ("as of entry", restored.backup.applied_index.to_string()),
        ("fences above", restored.fences_above.to_string()),
        ("locks held", restored.locks_held.to_string()),
        ("waiters", restored.waiters.to_string()),
        ("sessions", restored.sessions.to_string()),
        ("access policy", access),
    ])
}
