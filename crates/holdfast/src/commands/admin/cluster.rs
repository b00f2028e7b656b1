//! `holdfast cluster`: shows and changes the members and the leader.

use std::time::Duration;

use clap::builder::FalseyValueParser;
use clap::{Args, Subcommand};
use futures_util::future::{join, join_all};
use holdfast_client::api::Cluster;
use holdfast_client::{Answer, CallError, Client, Unanswered};

use super::add_member::{self, AddMemberArgs};
use super::backup::{self, BackupArgs};
use super::endpoint_clusters;
use crate::api::{self, ClientArgs, ConnectionArgs, OutputArgs};
use crate::commands::node::restore::{self, RestoreArgs};
use crate::output::exit::{Failure, OTHER, STATUS_STATUSES_HELP, STATUSES_HELP, UNREACHABLE, note};
use crate::output::{outage, print};
use crate::process::runtime;

/// Values of `health.status` in the API.
const OK: &str = "ok";
const DEGRADED: &str = "degraded";
const DOWN: &str = "down";
/// The timeout for each other node if the first one knows no leader.
const NODE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a successful removal waits for the status that its warning needs.
const COUNT_VOTERS_TIMEOUT: Duration = Duration::from_secs(5);

/// The interval of progress messages.
const REPORT_EVERY: Duration = Duration::from_secs(2);

#[derive(Debug, Subcommand)]
pub(crate) enum ClusterCommand {
    /// Show the members as seen by the responding node; exit with 69 if no leader is known
    #[command(after_help = STATUS_STATUSES_HELP)]
    Status(StatusArgs),
    /// Wait until a node that was started with `serve --join` is a voter and has caught up
    #[command(after_help = STATUSES_HELP)]
    Add(AddMemberArgs),
    /// Remove a member, whether or not it is running
    #[command(after_help = STATUSES_HELP)]
    Remove(RemoveMemberArgs),
    /// Transfer leadership to another node
    #[command(after_help = STATUSES_HELP)]
    Transfer(TransferArgs),
    /// Back up a running cluster to a file
    #[command(after_help = STATUSES_HELP)]
    Backup(BackupArgs),
    /// The same as `holdfast restore`
    #[command(after_help = STATUSES_HELP)]
    Restore(RestoreArgs),
}

#[derive(Debug, Args)]
pub(crate) struct StatusArgs {
    /// Print only problems, on standard error; exit with 1 if there are any, or with 69 if no leader is known
    #[arg(long, env = "HOLDFAST_CHECK", value_parser = FalseyValueParser::new())]
    check: bool,
    /// Exit with 1 unless all members are ready
    #[arg(long, env = "HOLDFAST_READY", value_parser = FalseyValueParser::new())]
    ready: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RemoveMemberArgs {
    /// The member's id
    id: u64,
    /// Remove the member even if the cluster loses its quorum until other nodes return
    #[arg(long, env = "HOLDFAST_FORCE", value_parser = FalseyValueParser::new())]
    force: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct TransferArgs {
    /// The voter that becomes the leader [default: chosen automatically]
    #[arg(long, env = "HOLDFAST_TO", value_name = "ID")]
    to: Option<u64>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

pub(crate) fn run(command: ClusterCommand) -> Result<(), Failure> {
    match command {
        ClusterCommand::Status(args) => status(args),
        ClusterCommand::Add(args) => add_member::run(args),
        ClusterCommand::Remove(args) => remove(args),
        ClusterCommand::Transfer(args) => transfer(args),
        ClusterCommand::Backup(args) => backup::backup(&args),
        ClusterCommand::Restore(args) => restore::restore(args),
    }
}

fn status(args: StatusArgs) -> Result<(), Failure> {
    let clients = Clients::new(&args.client)?;
    let (mut seen, mut difference) = (None, None);
    let asked = async {
        let response;
        (response, difference) =
            join(clients.status(), endpoint_clusters::compare(&clients.each, args.client.timeout)).await;
        let response = response?;
        seen = Some(response.value.clone());
        Ok(response)
    };
    let printed = match args.check && !args.output.json {
        true => runtime::for_client()?.block_on(asked).map(drop).map_err(|error| Failure::of_call(&error)),
        false => api::call_and_print(asked, &args.output, print::cluster),
    };
    if let Some(difference) = &difference {
        note(&format!("warning: {difference}"));
    }
    printed?;
    let cluster = seen.expect("an answer was printed");
    health_result(&cluster, args.check)?;
    if args.check && difference.is_some() {
        return Err(Failure::already_written(OTHER));
    }
    if args.ready { readiness_result(&cluster) } else { Ok(()) }
}

fn readiness_result(cluster: &Cluster) -> Result<(), Failure> {
    // A rolling upgrade also asks older nodes, which list no unready members.
    let all_respond = cluster.members.iter().all(|member| member.applied_index.is_some());
    if all_respond && cluster.unready_ids.is_empty() {
        return Ok(());
    }
    Err(Failure::other(format!("not all members are ready: {}", cluster.health.reasons.join("; "))))
}

/// Maps the cluster's health to the exit status.
fn health_result(cluster: &Cluster, is_check: bool) -> Result<(), Failure> {
    let why = cluster.health.reasons.join("; ");
    if !has_leader(cluster) && cluster.health.status != DEGRADED {
        let message = format!("node {} has no working leader: {why}", cluster.node_id);
        return Err(Failure::new(UNREACHABLE, message));
    }
    match is_check && cluster.health.status != OK {
        true => Err(Failure::other(format!("the cluster is available but degraded: {why}"))),
        false => Ok(()),
    }
}

/// Whether the responding node can use the leader.
fn has_leader(cluster: &Cluster) -> bool {
    cluster.leader_id.is_some() && cluster.health.status != DOWN
}

/// One client for all nodes, and one for each.
struct Clients {
    all: Client,
    each: Vec<Client>,
}

impl Clients {
    fn new(args: &ClientArgs) -> Result<Self, Failure> {
        let of_one = |endpoint: &String| {
            api::client(&ClientArgs {
                connection: ConnectionArgs { endpoints: vec![endpoint.clone()], ..args.connection.clone() },
                timeout: args.timeout.min(NODE_TIMEOUT),
                ..args.clone()
            })
        };
        let all = api::client(args)?;
        let each = all.endpoints().iter().map(of_one).collect::<Result<_, _>>()?;
        Ok(Self { all, each })
    }

    /// Reads the status. A node that knows no leader may be partitioned, so then all others are asked too.
    async fn status(&self) -> Result<Answer<Cluster>, CallError> {
        let first = self.all.cluster().await?;
        if has_leader(&first.value) || self.each.len() < 2 {
            return Ok(first);
        }
        let others = join_all(self.each.iter().map(Client::cluster)).await.into_iter().flatten();
        Ok(others.into_iter().find(|other| has_leader(&other.value)).unwrap_or(first))
    }
}

fn remove(args: RemoveMemberArgs) -> Result<(), Failure> {
    let (client, id) = (api::client(&args.client)?, args.id);
    let call = async {
        match args.force {
            true => client.force_remove_member(id).await,
            false => client.remove_member(id).await,
        }
    };
    let call = with_progress(call, format!("waiting for the removal of node {id}"));
    let mut voters = None;
    let call = async {
        let removed = call.await?;
        voters = voters_without(&client, id).await;
        Ok(removed)
    };
    api::call(call, &args.output, print::member_removed)?.map_err(|error| match &error {
        CallError::Unanswered(unanswered)
            if unanswered.may_have_happened && outage::may_lack_quorum(unanswered) =>
        {
            unfinished(id, unanswered)
        }
        _ => with_quorum_advice(&error),
    })?;
    if voters == Some(2) {
        note(
            "warning: the cluster has only two voters, so it is unavailable if either one fails or restarts. Add a third \
             voter with holdfast serve --join",
        );
    }
    Ok(())
}

/// Counts the remaining voters, if the status is available. The responding node may still list the removed member.
async fn voters_without(client: &Client, removed: u64) -> Option<usize> {
    let status = tokio::time::timeout(COUNT_VOTERS_TIMEOUT, client.cluster()).await.ok()?.ok()?;
    Some(status.value.members.iter().filter(|member| member.voter && member.id != removed).count())
}

/// Explains that a removal that has started stays pending until enough voters respond.
fn unfinished(id: u64, unanswered: &Unanswered) -> Failure {
    let message = format!(
        "the removal of node {id} is not finished: {unanswered}. If the removal has started, it cannot be cancelled \
         and will complete once enough voters respond. Find the unreachable voters with holdfast cluster status, and \
         bring them back. If they are permanently lost, run holdfast recover on a surviving node"
    );
    Failure::new(UNREACHABLE, message)
}

fn transfer(args: TransferArgs) -> Result<(), Failure> {
    let client = api::client(&args.client)?;
    let call = with_progress(client.transfer(args.to), "waiting for the leadership transfer".into());
    api::call(call, &args.output, print::transferred)?.map_err(|error| match &error {
        // Only a leader with a majority begins a transfer.
        CallError::Unanswered(why) if why.said.iter().any(|(_, said)| said.contains("unknown_outcome")) => {
            let advice = "The transfer has started. Run holdfast cluster status to see the current leader";
            Failure::new(UNREACHABLE, format!("{why}. {advice}"))
        }
        _ => with_quorum_advice(&error),
    })
}

/// Adds advice for a lost quorum to a failure without a response.
fn with_quorum_advice(error: &CallError) -> Failure {
    let failure = Failure::of_call(error);
    if !matches!(error, CallError::Unanswered(unanswered) if outage::may_lack_quorum(unanswered)) {
        return failure;
    }
    let advice = "This needs a majority of the voters. Find the unreachable ones with holdfast cluster status, and bring them \
        back. If they are permanently lost, run holdfast recover on a surviving node";
    Failure::new(failure.status, format!("{} {advice}", failure.message))
}

/// Prints a progress message while the work is pending.
async fn with_progress<T>(work: impl Future<Output = T>, what: String) -> T {
    let mut work = std::pin::pin!(work);
    loop {
        match tokio::time::timeout(REPORT_EVERY, work.as_mut()).await {
            Ok(done) => return done,
            Err(_) => note(&what),
        }
    }
}

#[cfg(test)]
mod tests {
    use holdfast_client::api::ClusterHealth;

    use super::*;

    fn status_of(leader_id: Option<u64>, health: &str, is_check: bool) -> u8 {
        let health = ClusterHealth { status: health.into(), reasons: vec!["node 3 does not answer".into()] };
        let cluster = serde_json::json!({"cluster_id": null, "node_id": 1, "leader_id": leader_id, "term": 1, "members": []});
        let cluster = Cluster { health, ..serde_json::from_value(cluster).unwrap() };
        health_result(&cluster, is_check).err().map_or(0, |failure| failure.status)
    }

    #[test]
    fn status_fails_when_the_cluster_is_down_and_with_check_also_when_it_is_degraded() {
        for (leader_id, health, plain, checked) in [
            (Some(1), "ok", 0, 0),
            (Some(1), "degraded", 0, OTHER),
            (None, "degraded", 0, OTHER),
            (Some(1), "down", UNREACHABLE, UNREACHABLE),
            (None, "down", UNREACHABLE, UNREACHABLE),
        ] {
            assert_eq!(status_of(leader_id, health, false), plain, "{health}");
            assert_eq!(status_of(leader_id, health, true), checked, "{health} with --check");
        }
    }
}
