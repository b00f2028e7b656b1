//! `holdfast watch`: the events of locks.

use clap::Args;
use holdfast_api::LockEvent;
use holdfast_client::{Watch, WatchItem};

use crate::api::{ClientArgs, OutputArgs, client};
use crate::output::exit::Failure;
use crate::output::{self, duration, print};
use crate::process::runtime;

#[derive(Debug, Args)]
pub(crate) struct WatchArgs {
    /// Only locks with this prefix
    #[arg(default_value = "")]
    prefix: String,
    /// The same as PREFIX. Has no environment variable
    #[arg(long = "prefix", value_name = "TEXT", conflicts_with = "prefix")]
    named_prefix: Option<String>,
    /// Start after this event number, the `seq` of another response; default: now
    #[arg(long, env = "HOLDFAST_SINCE", value_name = "SEQ")]
    since: Option<u64>,
    /// Treat the prefix as an exact lock name, which only requires read permission for that lock
    #[arg(long, env = "HOLDFAST_EXACT", value_parser = clap::builder::FalseyValueParser::new())]
    exact: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

/// Prints one line for each event, until it is interrupted.
pub(crate) fn watch(args: WatchArgs) -> Result<(), Failure> {
    let client = client(&args.client)?;
    let prefix = args.named_prefix.unwrap_or(args.prefix);
    let watch =
        if args.exact { client.watch_lock(prefix, args.since) } else { client.watch(prefix, args.since) };
    runtime::for_client()?.block_on(follow(watch, args.output.json))
}

async fn follow(mut watch: Watch, is_json: bool) -> Result<(), Failure> {
    loop {
        let watched = watch.next().await.map_err(|error| Failure::of_call(&error))?;
        let line = match (&watched, is_json) {
            (WatchItem::Event { json, .. }, true) => String::from_utf8_lossy(json).into_owned(),
            (WatchItem::Reset(reset), true) => {
                serde_json::to_string(reset).expect("a reset has text keys only")
            }
            (WatchItem::Event { kind, event, .. }, false) => event_line(kind, event),
            (WatchItem::Reset(reset), false) => {
                format!("{}  reset: {}. Read the current state again", reset.seq, reset.reason)
            }
        };
        if !output::line_unless_closed(&line)? {
            return Ok(());
        }
    }
}

fn event_line(kind: &str, event: &LockEvent) -> String {
    let LockEvent { seq, name, owner, fence, cause, held_ms, by, reason, .. } = event;
    let owner = print::with_caller(owner, event.caller.as_deref());
    let fence =
        fence.map(|fence| format!(", fence {fence}{}", print::in_slots(&event.slots))).unwrap_or_default();
    let held = held_ms.map(|ms| format!(", held for {}", duration::text(ms))).unwrap_or_default();
    let cause = cause.as_deref().filter(|cause| *cause != kind);
    let cause = cause.map(|cause| format!(", {cause}")).unwrap_or_default();
    format!(
        "{seq}  {kind}  {name}  {owner}{fence}{held}{cause}{}{}",
        print::run_result(event.done),
        print::by_whom(by.as_deref(), reason.as_deref())
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_end_of_a_once_hold_says_whether_its_run_was_completed() {
        for (done, result) in [(Some(true), ", run completed"), (Some(false), ", run incomplete"), (None, "")]
        {
            let event = json!({"event": "released", "seq": 7, "name": "job", "owner": "a", "cause": "released", "done": done});
            let line = event_line("released", &serde_json::from_value(event).unwrap());
            assert_eq!(line, format!("7  released  job  a{result}"));
        }
    }
}
