//! `holdfast cluster add`: waits until a joining node is a voter, and reports its progress.

use std::time::{Duration, Instant};

use clap::Args;
use holdfast_client::api::{Cluster, Member};
use holdfast_client::{Answer, CallError, Client};

use crate::api::{self, ClientArgs, OutputArgs};
use crate::output::exit::{BUSY, Failure, note};
use crate::output::{self, duration};
use crate::process::runtime;

const POLL_EVERY: Duration = Duration::from_millis(200);
/// The shortest interval between two progress messages.
const REPORT_EVERY: Duration = Duration::from_secs(2);
/// A node counts as caught up if it is at most this many log entries behind.
const LAG_MAX: u64 = 100;
/// A learner that has caught up is normally promoted within this time.
const PROMOTION_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, Args)]
pub(crate) struct AddMemberArgs {
    /// The new node's id (its --node-id)
    id: u64,
    /// How long to wait for the node
    #[arg(long, env = "HOLDFAST_WAIT", value_name = "DURATION", default_value = "5m", value_parser = duration::parse)]
    wait: Duration,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

/// The progress of a joining node.
#[derive(Debug, PartialEq, Eq)]
enum Stage {
    /// The cluster does not know it.
    Unknown,
    /// It has no vote yet, or it had one before and is behind.
    Behind { voter: bool, lag: Option<u64> },
    /// It has caught up, but has no vote.
    Learner,
    /// It is a voter like the others.
    Voter,
}

impl Stage {
    fn of(member: Option<&Member>) -> Self {
        let Some(member) = member else { return Self::Unknown };
        match (member.voter, member.lag) {
            (true, Some(0..=LAG_MAX)) => Self::Voter,
            (false, Some(0..=LAG_MAX)) => Self::Learner,
            (voter, lag) => Self::Behind { voter, lag },
        }
    }

    /// The progress message.
    fn text(&self, id: u64, endpoints: &str) -> String {
        let lag = |lag: &Option<u64>| {
            lag.map_or_else(
                || "it is not responding or has diverged".into(),
                |lag| format!("{lag} log entries behind"),
            )
        };
        match self {
            Self::Unknown => format!(
                "node {id} is not a member yet. Start it with an empty data directory: holdfast serve --node-id {id} --join \
                 {endpoints} …"
            ),
            Self::Behind { voter: false, lag: behind } => {
                format!("node {id} is catching up: {}", lag(behind))
            }
            Self::Behind { voter: true, lag: behind } => {
                format!("node {id} is a voter, but is not up to date: {}", lag(behind))
            }
            Self::Learner => format!("node {id} has caught up, but is not a voter yet"),
            Self::Voter => format!("node {id} is a voter"),
        }
    }
}

pub(crate) fn run(args: AddMemberArgs) -> Result<(), Failure> {
    let client = api::client(&args.client)?;
    let member = runtime::for_client()?.block_on(wait(&client, &args))?;
    if args.output.json {
        let json = serde_json::to_vec(&member).map_err(|error| Failure::other(error.to_string()))?;
        return output::bytes_and_newline(&json);
    }
    output::line(&Stage::Voter.text(member.id, ""))
}

/// Waits until the node is a voter and has caught up.
async fn wait(client: &Client, args: &AddMemberArgs) -> Result<Member, Failure> {
    let endpoints = client.endpoints().join(",");
    let begun = Instant::now();
    let (mut reported_at, mut reported, mut learner_since) = (begun, String::new(), None);
    loop {
        let status: Result<Answer<Cluster>, CallError> = client.cluster().await;
        let cluster = status.map_err(|error| Failure::of_call(&error))?.value;
        let member = cluster.members.into_iter().find(|member| member.id == args.id);
        let stage = Stage::of(member.as_ref());
        match (&stage, member) {
            (Stage::Voter, Some(member)) => return Ok(member),
            (Stage::Learner, _) => {
                if learner_since.get_or_insert_with(Instant::now).elapsed() > PROMOTION_TIMEOUT {
                    let what = "If it was started with --learner, start it without that option";
                    return Err(Failure::other(format!("{}. {what}", stage.text(args.id, &endpoints))));
                }
            }
            _ => learner_since = None,
        }
        let text = || stage.text(args.id, &endpoints);
        if begun.elapsed() >= args.wait {
            return Err(Failure::new(
                BUSY,
                format!("{}. Waited for {}", text(), duration::text_of(args.wait)),
            ));
        }
        if reported_at.elapsed() >= REPORT_EVERY && reported != text() {
            (reported_at, reported) = (Instant::now(), text());
            note(&reported);
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(voter: bool, lag: Option<u64>) -> Member {
        Member {
            id: 4,
            role: "follower".into(),
            voter,
            peer_addr: "h:1".into(),
            client_url: None,
            version: None,
            speaks: None,
            applied_index: None,
            lag,
            last_seen_ms: None,
        }
    }

    #[test]
    fn a_join_is_complete_once_the_node_is_a_voter_and_up_to_date() {
        assert_eq!(Stage::of(Some(&member(true, Some(100)))), Stage::Voter);
        assert_eq!(Stage::of(Some(&member(true, Some(101)))), Stage::Behind { voter: true, lag: Some(101) });
        assert_eq!(Stage::of(Some(&member(true, None))), Stage::Behind { voter: true, lag: None });
        assert_eq!(Stage::of(Some(&member(false, Some(0)))), Stage::Learner);
        assert_eq!(Stage::of(None), Stage::Unknown);
    }

    #[test]
    fn each_stage_of_a_join_names_its_obstacle() {
        let text = |stage: Stage| stage.text(4, "http://a:1");
        assert!(text(Stage::Unknown).contains("serve --node-id 4 --join http://a:1"));
        assert_eq!(
            text(Stage::Behind { voter: false, lag: Some(9_000) }),
            "node 4 is catching up: 9000 log entries behind"
        );
        assert!(text(Stage::Behind { voter: true, lag: None }).contains("is not responding"));
    }
}
