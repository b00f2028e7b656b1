//! `holdfast usage`: pages through all locks and sessions to find the application that has the most.

mod report;
mod summary;

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use holdfast_api::{LIST_LIMIT_MAX, LockList, SessionList};
use holdfast_client::{CallError, Client, Consistency};

use self::summary::Summary;
use crate::api::{ClientArgs, OutputArgs, client};
use crate::output;
use crate::output::exit::{Failure, note};
use crate::output::progress::Progress;
use crate::process::runtime;

#[derive(Debug, Args)]
pub(crate) struct UsageArgs {
    /// Only names with this prefix, and no sessions; it overrides --prefix
    #[arg(value_name = "PREFIX")]
    leading_prefix: Option<String>,
    /// Only names with this prefix, and no sessions
    #[arg(long, env = "HOLDFAST_PREFIX", value_name = "TEXT")]
    prefix: Option<String>,
    /// Only this owner; HOST also matches the owners HOST:PID, and lists each of them. Has no environment variable
    #[arg(long, value_name = "LABEL", value_parser = NonEmptyStringValueParser::new())]
    owner: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

pub(crate) fn run(args: &UsageArgs) -> Result<(), Failure> {
    let prefix = args.leading_prefix.as_deref().or(args.prefix.as_deref()).unwrap_or_default();
    let (client, runtime) = (client(&args.client)?, runtime::for_client()?);
    let mut summary = Summary { parent: prefix.into(), owner: args.owner.clone(), ..Summary::default() };
    runtime.block_on(count_locks(&client, &mut summary)).map_err(|error| Failure::of_call(&error))?;
    if summary.includes_sessions() {
        runtime.block_on(count_sessions(&client, &mut summary)).map_err(|error| Failure::of_call(&error))?;
    }
    output::line(&if args.output.json { report::json(&summary) } else { report::text(&summary) })?;
    if summary.unlisted_waits > 0 {
        note(&format!(
            "the owner is unknown for {} of the waits, because a lock lists only its first 100 waiters",
            summary.unlisted_waits
        ));
    }
    if summary.is_truncated() {
        note(
            "there are too many groups to keep, so small ones are missing and a group's counts can be too low",
        );
    }
    Ok(())
}

async fn count_locks(client: &Client, summary: &mut Summary) -> Result<(), CallError> {
    let (mut progress, mut read, mut after) = (Progress::default(), 0, None);
    loop {
        progress.show(&format!("reading locks: {read}"));
        let query = [
            ("prefix", Some(summary.parent.clone())),
            ("after", after),
            ("limit", Some(LIST_LIMIT_MAX.to_string())),
        ];
        let page: LockList = client.read("/v1/locks", &query, Consistency::Linearizable).await?.value;
        read += page.locks.len();
        for lock in &page.locks {
            summary.add_lock(lock);
        }
        after = page.next;
        if after.is_none() {
            return Ok(());
        }
    }
}

async fn count_sessions(client: &Client, summary: &mut Summary) -> Result<(), CallError> {
    let (mut progress, mut read, mut after) = (Progress::default(), 0, None);
    loop {
        progress.show(&format!("reading sessions: {read}"));
        let query = [("after", after), ("limit", Some(LIST_LIMIT_MAX.to_string()))];
        let page: SessionList = client.read("/v1/sessions", &query, Consistency::Linearizable).await?.value;
        read += page.sessions.len();
        for session in page.sessions {
            summary.add_session(&session.owner, session.id);
        }
        after = page.next;
        if after.is_none() {
            return Ok(());
        }
    }
}
