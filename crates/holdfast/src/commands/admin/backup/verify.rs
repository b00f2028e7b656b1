//! `holdfast verify-backup`: checks a backup without a cluster or a data directory.

use std::fs::File;
use std::io::{self, BufReader};
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use clap::Args;
use holdfast_server::backup::{BackupContents, BadBackup, Summary, verify};

use super::summary_json;
use crate::api::OutputArgs;
use crate::output::exit::Failure;
use crate::output::{self, print};

/// The end of the year 9999. A later time cannot be formatted.
const UNIX_MS_MAX: u64 = 253_402_300_799_000;

#[derive(Debug, Args)]
pub(crate) struct VerifyBackupArgs {
    /// The backup file, or - for standard input
    file: PathBuf,
    #[command(flatten)]
    output: OutputArgs,
}

pub(crate) fn run(args: &VerifyBackupArgs) -> Result<(), Failure> {
    let contents = load(&args.file)
        .map_err(|error| Failure::other(format!("{} failed verification: {error}", args.file.display())))?;
    let format = if args.output.json { json } else { text };
    output::line(&format(&args.file, &contents))
}

fn load(file: &Path) -> Result<BackupContents, BadBackup> {
    if file == "-" { verify(io::stdin().lock()) } else { verify(BufReader::new(File::open(file)?)) }
}

fn json(file: &Path, contents: &BackupContents) -> String {
    let mut json = summary_json(file, &contents.summary);
    json["cluster_version"] = contents.cluster_version.0.into();
    json["locks_held"] = contents.locks_held.into();
    json["waiters"] = contents.waiters.into();
    json["sessions"] = contents.sessions.into();
    json["completed_runs"] = contents.completed_runs.into();
    json["redis_keys"] = contents.redis_keys.into();
    json["access_revision"] = contents.access_revision.into();
    json.to_string()
}

fn text(file: &Path, contents: &BackupContents) -> String {
    let Summary { header, bytes } = &contents.summary;
    let taken_at = UNIX_EPOCH + Duration::from_millis(header.taken_unix_ms.min(UNIX_MS_MAX));
    let access = match contents.access_revision {
        0 => "none".to_owned(),
        revision => format!("revision {revision}"),
    };
    print::pairs(&[
        ("verified", file.display().to_string()),
        ("bytes", bytes.to_string()),
        ("cluster", header.cluster.to_string()),
        ("cluster version", contents.cluster_version.to_string()),
        ("taken by", format!("node {}, Holdfast {}", header.node, header.version)),
        ("taken at", holdfast_tls::rfc_3339_seconds(taken_at)),
        ("applied", header.applied_index.to_string()),
        ("last fence", header.last_fence.to_string()),
        ("locks held", contents.locks_held.to_string()),
        ("waiters", contents.waiters.to_string()),
        ("sessions", contents.sessions.to_string()),
        ("completed runs", contents.completed_runs.to_string()),
        ("Redis keys", contents.redis_keys.to_string()),
        ("access policy", access),
    ])
}
