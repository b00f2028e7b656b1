//! `holdfast runs` and `holdfast clear-run`: find and clear completed `once` runs.

mod summary;

use clap::builder::{FalseyValueParser, NonEmptyStringValueParser};
use clap::{ArgGroup, Args};
use holdfast_api::{ClearRunsRequest, CompletedRun, LIST_LIMIT_MAX, RunCleared, RunList, RunsCleared};
use holdfast_client::{Answer, CallError, Client, Consistency};
use holdfast_core::covers_owner;
use serde_json::json;

use self::summary::{Summary, count};
use super::force::default_operator;
use crate::api::{self, ClientArgs, OutputArgs, client};
use crate::output::exit::{Failure, LOST, UNREACHABLE};
use crate::output::{self, outage};
use crate::process::runtime;

#[derive(Debug, Args)]
pub(crate) struct RunsArgs {
    /// Only names with this prefix; it overrides --prefix
    #[arg(value_name = "PREFIX")]
    leading_prefix: Option<String>,
    /// Only names with this prefix
    #[arg(long, env = "HOLDFAST_PREFIX", value_name = "TEXT")]
    prefix: Option<String>,
    /// Only runs that this owner completed; HOST also matches the owners HOST:PID. Has no environment variable
    #[arg(long, value_name = "LABEL", value_parser = NonEmptyStringValueParser::new())]
    owner: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

// The environment must not choose what is cleared: `holdfast lock` sets HOLDFAST_FENCE and HOLDFAST_OWNER for its command.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("runs").args(["name", "prefix", "owner"]).required(true).multiple(true)))]
pub(crate) struct ClearRunArgs {
    /// The lock's name
    #[arg(conflicts_with_all = ["prefix", "owner"])]
    name: Option<String>,
    /// Clear the run only if it has this fence; default: the current run. Has no environment variable
    #[arg(long, value_name = "N", conflicts_with_all = ["prefix", "owner"])]
    fence: Option<u64>,
    /// Clear the runs of all names with this prefix, which must not be empty. Has no environment variable
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    prefix: Option<String>,
    /// Clear the runs that this owner completed; HOST also matches the owners HOST:PID. Has no environment variable
    #[arg(long, value_name = "LABEL", value_parser = NonEmptyStringValueParser::new())]
    owner: Option<String>,
    /// Show the affected runs without clearing them
    #[arg(long, env = "HOLDFAST_DRY_RUN", value_parser = FalseyValueParser::new())]
    dry_run: bool,
    /// The reason, recorded in the node's log and audit log; required except with --dry-run
    #[arg(long, env = "HOLDFAST_REASON", value_name = "TEXT")]
    reason: Option<String>,
    /// The operator, recorded in the node's log; default: USER@HOST
    #[arg(long, env = "HOLDFAST_BY", value_name = "LABEL")]
    by: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

pub(crate) fn list(args: &RunsArgs) -> Result<(), Failure> {
    let prefix = args.leading_prefix.as_deref().or(args.prefix.as_deref());
    let summary = summarize(&args.client, prefix.unwrap_or_default(), args.owner.as_deref())?;
    output::line(&if args.output.json { summary.json() } else { summary.text() })
}

pub(crate) fn clear(args: &ClearRunArgs) -> Result<(), Failure> {
    if args.dry_run {
        return preview(args);
    }
    let missing = || Failure::usage("a reason is required: pass --reason TEXT, or preview with --dry-run");
    let reason = args.reason.as_deref().ok_or_else(missing)?;
    let by = args.by.clone().unwrap_or_else(default_operator);
    match &args.name {
        Some(name) => clear_one(args, name, &by, reason),
        None => clear_many(args, by, reason),
    }
}

fn preview(args: &ClearRunArgs) -> Result<(), Failure> {
    let summary = match &args.name {
        Some(name) => {
            let mut summary = Summary::under(name);
            summary.add(current_run(args, name)?);
            summary
        }
        None => summarize(&args.client, args.prefix.as_deref().unwrap_or_default(), args.owner.as_deref())?,
    };
    output::line(&if args.output.json { summary.json() } else { summary.text() + " would be cleared" })
}

fn clear_one(args: &ClearRunArgs, name: &str, by: &str, reason: &str) -> Result<(), Failure> {
    let fence = match args.fence {
        Some(fence) => fence,
        None => current_run(args, name)?.fence,
    };
    let client = client(&args.client)?;
    let text = |run: &RunCleared| {
        format!("cleared the completed run of {} with fence {}; the job can run again", run.name, run.fence)
    };
    api::call(client.clear_run(name, fence, Some(by), reason), &args.output, text)?
        .map_err(|error| Failure::of_call(&error))
}

/// Looks the run up with `why`, because a list would need permission for the whole prefix.
fn current_run(args: &ClearRunArgs, name: &str) -> Result<CompletedRun, Failure> {
    let why = runtime::for_client()?.block_on(client(&args.client)?.why(name));
    let done = why.map_err(|error| Failure::of_call(&error))?.value.done;
    let Some(done) = done.filter(|done| args.fence.is_none_or(|fence| fence == done.fence)) else {
        let which = args.fence.map(|fence| format!(" with fence {fence}")).unwrap_or_default();
        let message =
            format!("{name:?} has no completed run{which}. `holdfast runs` lists the runs that exist");
        return Err(Failure::new(LOST, message));
    };
    let (next_in_ms, done_ms_ago) = (done.next_in_ms, done.done_ms_ago);
    Ok(CompletedRun { name: name.into(), owner: done.owner, fence: done.fence, next_in_ms, done_ms_ago })
}

/// Chooses the maximum fence first, so that no step or retry can clear a run that starts later.
fn clear_many(args: &ClearRunArgs, by: String, reason: &str) -> Result<(), Failure> {
    let client = client(&args.client)?;
    let mut cleared = 0;
    let clearing = async {
        let first = page(&client, args.prefix.as_deref().unwrap_or_default(), None).await?;
        let mut request = ClearRunsRequest {
            max_fence: first.last_fence.max(1),
            reason: reason.into(),
            prefix: args.prefix.clone(),
            owner: args.owner.clone(),
            after: None,
            by: Some(by),
        };
        loop {
            let mut step = client.clear_runs(&request).await?;
            cleared += step.cleared;
            request.after = step.value.next.take();
            if request.after.is_none() {
                step.value.cleared = cleared;
                step.json = json!(step.value).to_string().into();
                return Ok(step);
            }
        }
    };
    let text = |all: &RunsCleared| format!("cleared {}", count(all.cleared));
    api::call(clearing, &args.output, text)?.map_err(|error| interrupted(&error, cleared))
}

fn summarize(args: &ClientArgs, prefix: &str, owner: Option<&str>) -> Result<Summary, Failure> {
    let (client, runtime) = (client(args)?, runtime::for_client()?);
    let (mut summary, mut after) = (Summary::under(prefix), None);
    let is_selected = |run: &CompletedRun| owner.is_none_or(|owner| covers_owner(owner, &run.owner));
    loop {
        let list =
            runtime.block_on(page(&client, prefix, after)).map_err(|error| Failure::of_call(&error))?.value;
        list.runs.into_iter().filter(is_selected).for_each(|run| summary.add(run));
        after = list.next;
        if after.is_none() {
            return Ok(summary);
        }
    }
}

async fn page(client: &Client, prefix: &str, after: Option<String>) -> Result<Answer<RunList>, CallError> {
    let query =
        [("prefix", Some(prefix.into())), ("after", after), ("limit", Some(LIST_LIMIT_MAX.to_string()))];
    client.read("/v1/runs", &query, Consistency::Linearizable).await
}

fn interrupted(error: &CallError, cleared: u64) -> Failure {
    let progress = format!("Earlier steps cleared {}; run the command again for the rest", count(cleared));
    match error {
        _ if cleared == 0 => Failure::of_call(error),
        CallError::Unanswered(unanswered) => {
            Failure::new(UNREACHABLE, outage::with_effect(unanswered, &progress, None))
        }
        _ => {
            let Failure { status, message } = Failure::of_call(error);
            Failure::new(status, format!("{message}. {progress}"))
        }
    }
}
