//! The commands that show one lock: `get`, `attempt`, `check-fence`, `history` and `why`.

use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args};
use holdfast_api::{AttemptState, AttemptStatus, FenceCheck, PastHold, PastHolds, Why};

use crate::api::{
    ClientArgs, OutputArgs, ReadArgs, call_and_print, client, consistency, note_if_stale, parse_list_limit,
    read, required_token,
};
use crate::output::exit::{Failure, LOST, note};
use crate::output::{duration, print};

#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// The lock's name
    pub(crate) name: String,
    /// Wait up to this long for the lock to change; the environment variable only applies with --since
    #[arg(long, env = "HOLDFAST_WAIT", value_name = "DURATION", value_parser = duration::parse)]
    wait: Option<Duration>,
    /// With --wait: wait for a change after this event number, the `seq` of an earlier response; default: now
    #[arg(long, env = "HOLDFAST_SINCE", value_name = "SEQ", requires = "wait")]
    pub(crate) since: Option<u64>,
    #[command(flatten)]
    pub(crate) read: ReadArgs,
    #[command(flatten)]
    pub(crate) output: OutputArgs,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

impl GetArgs {
    /// How long to wait for a change. Without `--since`, a `HOLDFAST_WAIT` is meant for taking locks.
    pub(crate) fn wait(&self, matches: Option<&ArgMatches>) -> Result<Option<Duration>, Failure> {
        let is_flag =
            matches.and_then(|matches| matches.value_source("wait")) == Some(ValueSource::CommandLine);
        let wait = self.wait.filter(|_| is_flag || self.since.is_some());
        if wait.is_some() && self.read.stale {
            return Err(Failure::usage(
                "--stale cannot be used with --wait or --since: leave one of them out",
            ));
        }
        Ok(wait)
    }
}

#[derive(Debug, Args)]
pub(crate) struct AttemptArgs {
    /// The lock's name
    name: String,
    /// The secret token of the attempt; use the environment variable to hide it from `ps`
    #[arg(long, env = "HOLDFAST_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    token: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct CheckFenceArgs {
    /// The lock's name
    name: String,
    /// The fencing token to check
    fence: u64,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct HistoryArgs {
    /// The lock's name
    name: String,
    /// The page size, 1 to 1000; default 100
    #[arg(long, env = "HOLDFAST_LIMIT", value_name = "N", value_parser = parse_list_limit)]
    limit: Option<usize>,
    /// Only holds whose fence is below this one
    #[arg(long, env = "HOLDFAST_BEFORE", value_name = "FENCE")]
    before: Option<u64>,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct WhyArgs {
    /// The lock's name
    name: String,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

pub(crate) fn get(args: GetArgs, matches: Option<&ArgMatches>) -> Result<(), Failure> {
    let client = client(&args.client)?;
    match args.wait(matches)? {
        Some(wait) => {
            call_and_print(client.get_after(&args.name, args.since, wait), &args.output, print::lock)
        }
        None => read(client.get(&args.name, consistency(&args.read)), &args.output, print::lock),
    }
}

pub(crate) fn attempt(args: AttemptArgs) -> Result<(), Failure> {
    let (client, token) = (client(&args.client)?, required_token(args.token)?);
    let mut is_held = false;
    let look_up = async {
        client
            .look_up(&args.name, &token)
            .await
            .inspect(|status| is_held = status.value.state == AttemptState::Held)
    };
    call_and_print(look_up, &args.output, attempt_text)?;
    if is_held {
        note(
            "the cluster can still take back a grant whose response was lost. Before you start work, renew the lock or \
             retry the acquire with the same token",
        );
    }
    Ok(())
}

fn attempt_text(status: &AttemptStatus) -> String {
    let AttemptStatus { name, state, place, fence, expires_in_ms, slots, ending, ended_ms_ago } = status;
    let fence = fence.map(|fence| format!(", fence {fence}{}", print::in_slots(slots))).unwrap_or_default();
    let span = |ms: &Option<u64>| duration::text(ms.unwrap_or_default());
    match state {
        AttemptState::Queued => {
            format!("waiting for {name}, at position {} in the queue", place.unwrap_or_default())
        }
        AttemptState::Held => format!("holds {name}{fence}, {} left", span(expires_in_ms)),
        AttemptState::Ended => {
            let how = ending.as_deref().unwrap_or("unknown reason");
            format!("the attempt on {name} has ended: {how}{fence}, {} ago", span(ended_ms_ago))
        }
        AttemptState::Unknown => {
            format!(
                "no record of this attempt on {name}: the request never arrived, or its record has been discarded"
            )
        }
    }
}

/// Succeeds only with the current fence.
pub(crate) fn check_fence(args: CheckFenceArgs) -> Result<(), Failure> {
    let client = client(&args.client)?;
    let mut is_current = false;
    let check = async {
        let response = client.check_fence(&args.name, args.fence).await?;
        is_current = response.current;
        Ok(response)
    };
    call_and_print(check, &args.output, fence_text)?;
    if is_current { Ok(()) } else { Err(Failure::new(LOST, "no current hold has this fence")) }
}

fn fence_text(check: &FenceCheck) -> String {
    let FenceCheck { name, fence, current, highest } = check;
    let is = if *current { "is" } else { "is not" };
    let highest = match highest {
        0 => String::new(),
        highest => format!("; the highest known fence is {highest}"),
    };
    format!("fence {fence} {is} current for {name}{highest}")
}

pub(crate) fn history(args: HistoryArgs) -> Result<(), Failure> {
    let client = client(&args.client)?;
    if !args.read.stale {
        return read(client.history(&args.name, args.limit, args.before), &args.output, history_text);
    }
    let query = [
        ("name", Some(args.name)),
        ("limit", args.limit.map(|limit| limit.to_string())),
        ("before", args.before.map(|fence| fence.to_string())),
    ];
    call_and_print(
        client.read::<PastHolds>("/v1/locks/-/history", &query, consistency(&args.read)),
        &args.output,
        history_text,
    )?;
    note_if_stale(&args.read, &args.output);
    Ok(())
}

fn history_text(page: &PastHolds) -> String {
    if page.endings.is_empty() {
        let since = page.searched_since.as_ref().map(|time| format!("; this node searched back to {time}"));
        return format!("no past holds of {} found{}", page.name, since.unwrap_or_default());
    }
    let mut rows = vec![print::row(["FENCE", "OWNER", "HELD FOR", "ENDED", "ENDED AT"])];
    rows.extend(page.endings.iter().map(|hold: &PastHold| {
        let by = print::by_whom(hold.by.as_deref(), hold.reason.as_deref());
        let ended = format!("{}{}{by}", hold.ended, print::run_result(hold.done));
        let (fence, held) = (hold.fence.to_string(), duration::text(hold.held_ms));
        print::row([
            &fence,
            &(print::with_caller(&hold.owner, hold.caller.as_deref()) + &print::in_slots(&hold.slots)),
            &held,
            &ended,
            hold.at.as_deref().unwrap_or("-"),
        ])
    }));
    let more = page.next.map(|next| format!("\nfor more, pass --before {next}")).unwrap_or_default();
    print::table(&rows) + &more
}

pub(crate) fn why(args: WhyArgs) -> Result<(), Failure> {
    let client = client(&args.client)?;
    if !args.read.stale {
        return read(client.why(&args.name), &args.output, print::why);
    }
    let query = [("name", Some(args.name))];
    call_and_print(
        client.read::<Why>("/v1/locks/-/why", &query, consistency(&args.read)),
        &args.output,
        print::why,
    )
}
