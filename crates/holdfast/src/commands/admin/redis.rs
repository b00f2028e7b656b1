//! `holdfast redis`: migrates a running application from Redis, or rolls back.

use std::time::{Duration, Instant};

use clap::builder::FalseyValueParser;
use clap::{Args, Subcommand, ValueEnum};
use holdfast_api::{
    ErrorCode, HandBackRequest, MissingKeys, RedisStatus, RedisStore, RedisSwitched, TakeOverRequest,
    Validate,
};
use holdfast_client::{Answer, CallError, Client};

use crate::api::{self, ClientArgs, OutputArgs, call_and_print, client};
use crate::output::exit::{Failure, UNREACHABLE, note};
use crate::output::{count, duration, print};
use crate::process::runtime;

const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Subcommand)]
pub(crate) enum RedisCommand {
    /// Show the migration state, the forwarded traffic, and any problems that block a take-over
    Status(CommonArgs),
    /// Copy locks and counters from the old Redis, and stop forwarding to it
    TakeOver(TakeOverArgs),
    /// Write what the cluster has changed to the old Redis, and forward to it again
    HandBack(HandBackArgs),
    /// Clear the record of forwarded keys and commands, for example after changing your application
    Forget(CommonArgs),
}

#[derive(Debug, Args)]
pub(crate) struct CommonArgs {
    #[command(flatten)]
    client: ClientArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct TakeOverArgs {
    /// The keys to migrate, such as 'lock:*'; can be repeated
    #[arg(long = "match", env = "HOLDFAST_MATCH", value_name = "PATTERN", required = true)]
    patterns: Vec<String>,
    /// Only move keys of this database, 0 to 15; can be repeated [default: all]
    #[arg(long = "db", env = "HOLDFAST_DB", value_name = "NUMBER", value_delimiter = ',', value_parser = clap::value_parser!(u8).range(0..16))]
    databases: Vec<u8>,
    /// Run the checks, and show which keys would move and how long the pause would be
    #[arg(long, env = "HOLDFAST_DRY_RUN", value_parser = FalseyValueParser::new())]
    dry_run: bool,
    /// How long to watch for clients that still use the old address, 0s to 1m
    #[arg(long, env = "HOLDFAST_OBSERVE", value_name = "DURATION", default_value = "2s", value_parser = duration::parse)]
    observe: Duration,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Debug, Args)]
pub(crate) struct HandBackArgs {
    /// Accept a Redis server at a new address; if the cluster is forwarding, locks on the previous server are lost
    #[arg(long, env = "HOLDFAST_NEW_REDIS", value_parser = FalseyValueParser::new())]
    new_redis: bool,
    /// Run the checks, and show which keys would be written and deleted
    #[arg(long, env = "HOLDFAST_DRY_RUN", value_parser = FalseyValueParser::new())]
    dry_run: bool,
    /// What to do with keys that have disappeared from the old Redis since the take-over [default: refuse]
    #[arg(long, env = "HOLDFAST_MISSING", value_name = "ACTION")]
    missing: Option<Missing>,
    /// Keep the higher number where both stores changed one, and overwrite or delete keys at Redis even if no record shows which store changed them
    #[arg(long, env = "HOLDFAST_OVERWRITE", value_parser = FalseyValueParser::new())]
    overwrite: bool,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Missing {
    /// Write them again, because Redis lost or evicted them
    Write,
    /// Leave them deleted, because clients deleted them
    Drop,
}

pub(crate) fn run(command: RedisCommand) -> Result<(), Failure> {
    match command {
        RedisCommand::Status(args) => {
            call_and_print(client(&args.client)?.redis_status(), &args.output, status)
        }
        RedisCommand::Forget(args) => {
            call_and_print(client(&args.client)?.forget_redis_traffic(), &args.output, status)
        }
        RedisCommand::TakeOver(TakeOverArgs { patterns, databases, dry_run, observe, common }) => {
            let databases = (!databases.is_empty()).then_some(databases).into();
            let request = TakeOverRequest {
                patterns,
                databases,
                dry_run,
                observe_ms: Some(observe.as_millis() as u64),
            };
            let request = request.validate().map_err(|error| {
                let flag = if error.field == "patterns" { "--match" } else { "--observe" };
                Failure::usage(format!("{flag} {}", error.what))
            })?;
            let text = if dry_run { checked } else { switched };
            switch(&common, async |client| client.take_over_redis(&request).await, text)
        }
        RedisCommand::HandBack(HandBackArgs { new_redis, dry_run, missing, overwrite, common }) => {
            let missing = missing.map(|missing| match missing {
                Missing::Write => MissingKeys::Write,
                Missing::Drop => MissingKeys::Drop,
            });
            let request = HandBackRequest { new_redis, dry_run, missing, overwrite };
            let text = match (dry_run, new_redis) {
                (true, _) => checked,
                (false, true) => switched_to_new_redis,
                (false, false) => switched,
            };
            switch(&common, async |client| client.hand_back_redis(&request).await, text)
        }
    }
}

fn switch(
    args: &CommonArgs,
    call: impl AsyncFnOnce(&Client) -> Result<Answer<RedisSwitched>, CallError>,
    text: fn(&RedisSwitched) -> String,
) -> Result<(), Failure> {
    let client = client(&args.client)?;
    let result = runtime::for_client()?.block_on(async {
        // The switch has a long timeout, so a short call finds a node that answers.
        client.redis_status().await.map_err(|error| Failure::of_call(&error))?;
        tokio::select! {
            result = call(&client) => Ok(result),
            failure = show_progress(&client, args.client.timeout) => Err(failure),
        }
    })?;
    api::call(std::future::ready(result), &args.output, text)?.map_err(|error| match &error {
        // After the advice, the code would read like a warning against it.
        CallError::Refused(refusal) if refusal.code == Some(ErrorCode::Unsafe) => {
            Failure::other(refusal.detail.clone())
        }
        _ => Failure::of_call(&error),
    })
}

/// Resolves when no node has worked on the switch for `timeout`.
async fn show_progress(client: &Client, timeout: Duration) -> Failure {
    let mut shown = String::new();
    let mut last_seen = Instant::now();
    while last_seen.elapsed() < timeout {
        tokio::time::sleep(PROGRESS_INTERVAL).await;
        let Some(progress) = client.redis_status().await.ok().and_then(|status| status.progress.clone())
        else {
            continue;
        };
        last_seen = Instant::now();
        if progress != shown {
            note(&progress);
            shown = progress;
        }
    }
    let message = "no node reported progress before the timeout. If Redis traffic is paused, it resumes automatically. Check \
        `holdfast redis status`, then retry the command";
    Failure::new(UNREACHABLE, message.to_owned())
}

fn checked(result: &RedisSwitched) -> String {
    if result.was_done {
        return switched(result);
    }
    let pause = duration::text(result.pause_ms);
    format!(
        "all checks passed: {} would move, with a pause of about {pause}{}",
        count(moved(result), "key"),
        details(result)
    )
}

fn switched(result: &RedisSwitched) -> String {
    summary(result, print::redis_store(result.store))
}

fn switched_to_new_redis(result: &RedisSwitched) -> String {
    summary(result, "forwarding to the new Redis")
}

fn summary(result: &RedisSwitched, store: &str) -> String {
    if result.was_done {
        return format!("nothing to do: already {store}");
    }
    format!(
        "moved {} with a pause of {}; now {store}{}",
        count(moved(result), "key"),
        duration::text(result.pause_ms),
        details(result)
    )
}

/// How many keys are written.
fn moved(result: &RedisSwitched) -> u64 {
    let written =
        result.groups.iter().filter(|group| matches!(group.action.as_str(), "copy" | "create" | "overwrite"));
    written.map(|group| group.count).sum()
}

/// The paragraphs after the first line.
fn details(result: &RedisSwitched) -> String {
    let mut rows = vec![print::row(["ACTION", "DATABASE", "TTL", "KEYS", "EXAMPLES"])];
    for group in &result.groups {
        let ttl = if group.has_ttl { "with" } else { "without" };
        rows.push(print::row([
            &group.action,
            &group.database.to_string(),
            ttl,
            &group.count.to_string(),
            &group.examples.join(" "),
        ]));
    }
    let table = (!result.groups.is_empty()).then(|| print::table(&rows));
    let notes = result.notes.iter().map(|note| format!("note: {note}"));
    table.into_iter().chain(notes).map(|paragraph| format!("\n\n{paragraph}")).collect()
}

fn status(status: &RedisStatus) -> String {
    let mut pairs = vec![("state", print::redis_store(status.store).into())];
    pairs.extend(status.progress.clone().map(|progress| ("progress", progress)));
    if status.store == RedisStore::Cluster {
        pairs.push(("taken over", status.patterns.join(" ")));
    } else {
        pairs.push(("keys seen", status.keys.join(" ")));
    }
    pairs.push(("databases", Vec::from_iter(status.databases.iter().map(u32::to_string)).join(" ")));
    pairs.extend(status.notes.iter().map(|note| ("note", note.clone())));
    pairs.extend(status.problems.iter().map(|problem| ("problem", problem.clone())));
    if status.problems.is_empty() {
        pairs.push(("problems", "none".into()));
    }
    let mut rows = vec![print::row(["NODE", "OLD REDIS", "VERSION", "COMMANDS PASSED ON"])];
    for node in &status.nodes {
        let upstream = node.upstream.as_deref().unwrap_or("-");
        let version = node.upstream_version.as_deref().unwrap_or("-");
        rows.push(print::row([&node.id.to_string(), upstream, version, &node.forwarded.to_string()]));
    }
    format!("{}\n\n{}", print::pairs(&pairs), print::table(&rows))
}
