//! `holdfast cluster backup`.

mod destination;
pub(crate) mod verify;

use std::path::{Path, PathBuf};

use clap::Args;
use holdfast_client::Client;
use holdfast_server::backup::{BadBackup, Summary};
use serde_json::json;

use self::destination::Destination;
use crate::api::{self, ClientArgs, OutputArgs};
use crate::output::exit::{Failure, note};
use crate::output::{self, print};
use crate::process::runtime;

/// The maximum number of download attempts.
const TRIES: usize = 3;

#[derive(Debug, Args)]
pub(crate) struct BackupArgs {
    /// The output file, or - for standard output. An existing file is replaced once the backup is complete. To check
    /// an existing backup instead, use `holdfast verify-backup`
    file: PathBuf,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

/// Writes a backup and prints a summary, on standard error if the backup goes to standard output.
pub(crate) fn backup(args: &BackupArgs) -> Result<(), Failure> {
    let client = api::client(&args.client)?;
    let mut destination = open(args)?;
    let is_stdout = destination.is_stdout();
    let summary = runtime::for_client()?.block_on(async {
        for _ in 1..TRIES {
            let is_stream = matches!(destination, Destination::Stream { .. });
            match download(&client, destination).await? {
                Ok(summary) => return Ok(summary),
                // A download into a pipe cannot be restarted.
                Err(error) if is_stream => return Err(cut_short(args, &error)),
                Err(BadBackup::Io(error)) => return Err(not_written(args, &error)),
                Err(error) => note(&format!("the download is not a complete backup: {error}; trying again")),
            }
            destination = open(args)?;
        }
        download(&client, destination).await?.map_err(|error| not_written(args, &error))
    })?;
    let text = match args.output.json {
        true => summary_json(&args.file, &summary).to_string(),
        false => summary_text(args, &summary),
    };
    if is_stdout { output::line_on_stderr(&text) } else { output::line(&text) }
}

fn open(args: &BackupArgs) -> Result<Destination, Failure> {
    Destination::open(&args.file).map_err(|error| not_written(args, &error))
}

/// The inner error means that the downloaded bytes are not a complete backup.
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
    Failure::other(format!("no backup was written: {file}: {error}. An existing file is unchanged"))
}

fn cut_short(args: &BackupArgs, error: &BadBackup) -> Failure {
    let file = args.file.display();
    Failure::other(format!(
        "the data written to {file} is not a complete backup: {error}. Delete it, and try again"
    ))
}

fn summary_json(file: &Path, Summary { header, bytes }: &Summary) -> serde_json::Value {
    json!({
        "file": file.to_string_lossy(),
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
