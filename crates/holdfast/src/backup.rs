//! `holdfast cluster backup` and `holdfast restore`.

mod destination;
mod recover;

use holdfast_client::Client;
use holdfast_server::backup::{
    BadBackup, RestoreError, RestoreOptions, Restored, RestoredHolds, Summary, restore as restore_folder,
};
use holdfast_server::first_members;
use serde_json::json;

use self::destination::Destination;
pub(crate) use self::recover::recover;
use crate::args::{BackupArgs, RestoreArgs};
use crate::exit::{Failure, note};
use crate::{api, output, print, runtime};

/// How often a download is started before the backup fails.
const TRIES: usize = 3;

/// Writes a backup and prints a summary, on standard error if the backup goes to standard output.
pub(crate) fn backup(args: &BackupArgs) -> Result<(), Failure> {
    let client = api::client(&args.client)?;
    let mut destination = open(args)?;
    let is_stdout = destination.is_stdout();
    let summary = runtime::calling()?.block_on(async {
        for _ in 1..TRIES {
            let is_stream = matches!(destination, Destination::Stream { .. });
            match download(&client, destination).await? {
                Ok(summary) => return Ok(summary),
                // A download into a pipe cannot be restarted.
                Err(error) if is_stream => return Err(cut_short(args, &error)),
                Err(BadBackup::Io(error)) => return Err(not_written(args, &error)),
                Err(error) => note(&format!("what arrived is no whole backup: {error}; trying again")),
            }
            destination = open(args)?;
        }
        download(&client, destination).await?.map_err(|error| not_written(args, &error))
    })?;
    let text = match args.output.json {
        true => summary_json(args, &summary).to_string(),
        false => summary_text(args, &summary),
    };
    if is_stdout { output::line_on_stderr(&text) } else { output::line(&text) }
}

fn open(args: &BackupArgs) -> Result<Destination, Failure> {
    Destination::open(&args.file).map_err(|error| not_written(args, &error))
}

/// The inner error means that the downloaded bytes are no complete backup.
async fn download(
    client: &Client,
    mut destination: Destination,
) -> Result<Result<Summary, BadBackup>, Failure> {
    let mut stream = client.backup().await.map_err(|error| Failure::of_call(&error))?;
    while let Some(piece) = stream.chunk().await {
        if let Err(error) = destination.write(&piece) {
            return Ok(Err(error.into()));
        }
    }
    Ok(destination.finish())
}

fn not_written(args: &BackupArgs, error: &impl std::fmt::Display) -> Failure {
    let file = args.file.display();
    Failure::other(format!("no backup was written: {file}: {error}. What was there before is as it was"))
}

fn cut_short(args: &BackupArgs, error: &BadBackup) -> Failure {
    let file = args.file.display();
    Failure::other(format!(
        "what was written to {file} is no whole backup: {error}. Throw it away, and try again"
    ))
}

fn summary_json(args: &BackupArgs, Summary { header, bytes }: &Summary) -> serde_json::Value {
    json!({
        "file": args.file.to_string_lossy(),
        "bytes": bytes,
        "cluster_id": header.cluster.to_string(),
        "node_id": header.node,
        "applied_index": header.applied_index,
        "last_fence": header.last_fence,
        "taken_at_ms": header.taken_unix_ms,
        "version": header.version,
    })
}

fn summary_text(args: &BackupArgs, Summary { header, bytes }: &Summary) -> String {
    print::pairs(&[
        ("wrote", args.file.display().to_string()),
        ("bytes", bytes.to_string()),
        ("cluster", header.cluster.to_string()),
        ("taken by", format!("node {}", header.node)),
        ("applied", header.applied_index.to_string()),
        ("last fence", header.last_fence.to_string()),
    ])
}

/// Makes the data folder of an initial member of a new cluster.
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
    if args.output.json {
        return output::line(&restored_json(&args.data_dir, &restored).to_string());
    }
    output::line(&restored_text(&args.data_dir, &restored))?;
    if !is_alone {
        note("do the same on each of the first members, with the same file and list; then start them");
    }
    Ok(())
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
    })
}

fn restored_text(folder: &std::path::Path, restored: &Restored) -> String {
    print::pairs(&[
        ("made", folder.display().to_string()),
        ("new cluster", restored.cluster.to_string()),
        ("of cluster", restored.backup.cluster.to_string()),
        ("as of entry", restored.backup.applied_index.to_string()),
        ("fences above", restored.fences_above.to_string()),
        ("locks held", restored.locks_held.to_string()),
        ("waiters", restored.waiters.to_string()),
        ("sessions", restored.sessions.to_string()),
    ])
}
