//! `holdfast cluster add`: a node that was started to join becomes a member by itself; this waits until it is one, and says
//! how far it is.

use std::time::{Duration, Instant};

use holdfast_client::api::{Cluster, Member};
use holdfast_client::{Answer, CallError, Client};

use crate::args::AddMemberArgs;
use crate::exit::{BUSY, Failure, note};
use crate::{api, output, runtime};

const LOOK_EVERY: Duration = Duration::from_millis(200);
/// Whoever waits longer is told what for.
const TELL_EVERY: Duration = Duration::from_secs(2);
/// A node with a vote has caught up if it is at most so many log entries behind.
const LAG_MAX: u64 = 100;
/// A node that is to vote gets its vote sooner after it has caught up.
const LEARNER_PATIENCE: Duration = Duration::from_secs(15);

/// How far a node is on its way.
#[derive(Debug, PartialEq, Eq)]
enum Stage {
    /// The cluster does not know it.
    Unknown,
    /// It has no vote yet, or it had one before and is behind.
    Behind { voter: bool, lag: Option<u64> },
    /// It has everything, and no vote.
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

    /// What is still to come.
    fn text(&self, id: u64, endpoints: &str) -> String {
        let lag = |lag: &Option<u64>| {
            lag.map_or_else(|| "it does not answer".into(), |lag| format!("{lag} log entries behind"))
        };
        match self {
            Self::Unknown => format!(
                "node {id} is no member yet. Start it, with an empty folder: holdfast serve --node-id {id} --join {endpoints} …"
            ),
            Self::Behind { voter: false, lag: behind } => {
                format!("node {id} is catching up: {}", lag(behind))
            }
            Self::Behind { voter: true, lag: behind } => {
                format!("node {id} has its vote, and is not up to date: {}", lag(behind))
            }
            Self::Learner => format!("node {id} has caught up, and has no vote yet"),
            Self::Voter => format!("node {id} is a voter"),
        }
    }
}

pub(crate) fn run(args: AddMemberArgs) -> Result<(), Failure> {
    let client = api::client(&args.client)?;
    let member = runtime::calling()?.block_on(wait(&client, &args))?;
    if args.output.json {
        let json = serde_json::to_vec(&member).map_err(|error| Failure::other(error.to_string()))?;
        return output::bytes_and_newline(&json);
    }
    output::line(&Stage::Voter.text(member.id, ""))
}

/// Until the node is a voter and up to date.
async fn wait(client: &Client, args: &AddMemberArgs) -> Result<Member, Failure> {
    let endpoints = args.client.connection.endpoints.join(",");
    let begun = Instant::now();
    let (mut told_at, mut told, mut learner_since) = (begun, String::new(), None);
    loop {
        let look: Result<Answer<Cluster>, CallError> = client.cluster().await;
        let cluster = look.map_err(|error| Failure::of_call(&error))?.value;
        let member = cluster.members.into_iter().find(|member| member.id == args.id);
        let stage = Stage::of(member.as_ref());
        match (&stage, member) {
            (Stage::Voter, Some(member)) => return Ok(member),
            (Stage::Learner, _) => {
                if learner_since.get_or_insert_with(Instant::now).elapsed() > LEARNER_PATIENCE {
                    let what = "If it was started with --learner, start it without that option";
                    return Err(Failure::other(format!("{}. {what}", stage.text(args.id, &endpoints))));
                }
            }
            _ => learner_since = None,
        }
        let text = || stage.text(args.id, &endpoints);
        if begun.elapsed() >= args.wait {
            return Err(Failure::new(BUSY, format!("{}. Waited for {:?}", text(), args.wait)));
        }
        if told_at.elapsed() >= TELL_EVERY && told != text() {
            (told_at, told) = (Instant::now(), text());
            note(&told);
        }
        tokio::time::sleep(LOOK_EVERY).await;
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
    fn a_node_has_arrived_once_it_votes_and_is_up_to_date() {
        assert_eq!(Stage::of(Some(&member(true, Some(100)))), Stage::Voter);
        assert_eq!(Stage::of(Some(&member(true, Some(101)))), Stage::Behind { voter: true, lag: Some(101) });
        assert_eq!(Stage::of(Some(&member(true, None))), Stage::Behind { voter: true, lag: None });
        assert_eq!(Stage::of(Some(&member(false, Some(0)))), Stage::Learner);
        assert_eq!(Stage::of(None), Stage::Unknown);
    }

    #[test]
    fn each_stage_says_what_is_missing() {
        let text = |stage: Stage| stage.text(4, "http://a:1");
        assert!(text(Stage::Unknown).contains("serve --node-id 4 --join http://a:1"));
        assert_eq!(
            text(Stage::Behind { voter: false, lag: Some(9_000) }),
            "node 4 is catching up: 9000 log entries behind"
        );
        assert!(text(Stage::Behind { voter: true, lag: None }).contains("does not answer"));
    }
}
