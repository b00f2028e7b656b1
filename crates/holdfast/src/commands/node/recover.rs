//! `holdfast recover`: turns one node's data directory into a single-node cluster.

use std::path::PathBuf;

use clap::Args;
use clap::builder::FalseyValueParser;
use holdfast_server::backup::{Findings, Recovered, Recovery, SignOfLife};
use serde_json::json;

use super::config_file::ConfigArgs;
use super::restore::{members_json, members_text, warn_of_counters};
use crate::api::OutputArgs;
use crate::output::exit::{Failure, USAGE, note};
use crate::output::{self, duration, print};
use crate::process::runtime;

#[derive(Debug, Args)]
pub(crate) struct RecoverArgs {
    #[command(flatten)]
    config: ConfigArgs,
    /// The node's data directory [default: from --config]
    #[arg(long, env = "HOLDFAST_DATA_DIR", value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// The node's id [default: from --config]
    #[arg(long, env = "HOLDFAST_NODE_ID", value_name = "N")]
    node_id: Option<u64>,
    /// Confirm the recovery. Without this, nothing is changed, and the exit status is 64
    #[arg(long, env = "HOLDFAST_YES", value_parser = FalseyValueParser::new())]
    yes: bool,
    #[command(flatten)]
    output: OutputArgs,
}

/// Inspects the directory, and recovers it if that is confirmed.
pub(crate) fn recover(args: &RecoverArgs) -> Result<(), Failure> {
    let node = args.config.node(args.node_id, args.data_dir.clone())?;
    let runtime = runtime::single_threaded()?;
    let failed = |error: holdfast_server::backup::RecoverError| Failure::other(error.to_string());
    let recovery = runtime.block_on(Recovery::inspect(&node.data_dir, node.id)).map_err(failed)?;
    let findings = recovery.findings().clone();
    warn_of_unchecked_voters(&findings);
    let mut recovered = None;
    if args.yes && !findings.is_whole() {
        recovered = Some(runtime.block_on(recovery.carry_out()).map_err(failed)?);
    }
    if !findings.is_whole() {
        warn_of_counters(&findings.counters);
    }
    if args.output.json {
        output::line(&findings_json(&findings, recovered.as_ref()).to_string())?;
    } else {
        output::line(&findings_text(&findings, recovered.as_ref()))?;
    }
    if args.yes {
        if recovered.is_none() {
            note("nothing was changed: there is nothing to recover");
        }
        return Ok(());
    }
    Err(Failure::new(USAGE, format!("nothing was changed. {}", next_step(&findings))))
}

fn warn_of_unchecked_voters(findings: &Findings) {
    for unchecked in &findings.unchecked {
        note(&format!(
            "warning: node {} could not be checked, because {}. Make sure that it is stopped, or both clusters will \
             grant the same locks",
            unchecked.peer.node, unchecked.error
        ));
    }
}

/// The advice after a dry run.
fn next_step(findings: &Findings) -> String {
    if let Some(objection) = findings.objection() {
        return objection;
    }
    match (findings.is_whole(), findings.voters == [findings.node_id]) {
        (true, _) => "Start the node normally",
        (false, true) => {
            "To continue without the missing entries, pass --yes. Check first whether a backup has newer data"
        }
        (false, false) => {
            "If the other voters are permanently lost and you are sure that they are stopped, pass --yes. Check first \
             whether their data directories or a backup have newer data"
        }
    }
    .to_owned()
}

fn findings_json(findings: &Findings, recovered: Option<&Recovered>) -> serde_json::Value {
    json!({
        "recovered": recovered.is_some(),
        "node_id": findings.node_id,
        "from_cluster_id": findings.cluster_id,
        "voters": findings.voters,
        "last_index": findings.last_index,
        "committed_index": findings.committed_index,
        "as_of_ms": findings.as_of_unix_ms,
        "last_fence": findings.last_fence,
        "locks_held": findings.locks_held,
        "waiters": findings.waiters,
        "sessions": findings.sessions,
        "loss": findings.loss.as_ref().map(ToString::to_string),
        "answering": findings.responding.iter().map(|signs| json!({
            "node_id": signs.peer.node,
            "peer_addr": signs.peer.addr,
            "sign": match signs.sign {
                SignOfLife::Responds => "answers",
                SignOfLife::OtherDirectory => "other_folder",
                SignOfLife::Silent => "silent",
            },
        })).collect::<Vec<_>>(),
        "unchecked": findings.unchecked.iter().map(|unchecked| json!({
            "node_id": unchecked.peer.node,
            "peer_addr": unchecked.peer.addr,
            "error": unchecked.error.to_string(),
        })).collect::<Vec<_>>(),
        "cluster_id": recovered.map(|recovered| recovered.cluster.to_string()),
        "members": recovered.map(|recovered| members_json(&recovered.members)),
        "fences_above": recovered.map(|recovered| recovered.fences_above.0),
    })
}

fn findings_text(findings: &Findings, recovered: Option<&Recovered>) -> String {
    let Findings { node_id, last_index, committed_index, last_fence, .. } = findings;
    let is_lost = |id: &&u64| {
        *id != node_id
            && findings.responding.iter().all(|signs| signs.peer.node != **id)
            && findings.unchecked.iter().all(|unchecked| unchecked.peer.node != **id)
    };
    let unchecked: Vec<_> =
        findings.unchecked.iter().map(|node| format!("node {}", node.peer.node)).collect();
    let lost: Vec<_> = findings.voters.iter().filter(is_lost).map(|id| format!("node {id}")).collect();
    let responding: Vec<_> = findings.responding.iter().map(ToString::to_string).collect();
    let members = match recovered {
        Some(recovered) => members_text(&recovered.members),
        None if findings.is_whole() => String::new(),
        None => format!("only node {node_id}, after a recovery"),
    };
    let table = print::pairs(&[
        ("of cluster", findings.cluster_id.clone()),
        (
            "node",
            format!("{node_id}{}", if findings.is_voter { "" } else { ", a learner: it may be far behind" }),
        ),
        ("lost", lost.join(", ")),
        ("not lost", responding.join("; ")),
        ("not checked", unchecked.join(", ")),
        ("last entry", format!("{last_index}; known to be committed: {committed_index}")),
        ("as of", findings.as_of_unix_ms.map(ago).unwrap_or_default()),
        ("last fence", last_fence.to_string()),
        ("locks held", findings.locks_held.to_string()),
        ("waiters", findings.waiters.to_string()),
        ("sessions", findings.sessions.to_string()),
        ("new cluster", recovered.map(|recovered| recovered.cluster.to_string()).unwrap_or_default()),
        ("members", members),
        ("fences above", recovered.map(|recovered| recovered.fences_above.to_string()).unwrap_or_default()),
    ]);
    format!("{table}\n\n{}", what_is_missing(findings))
}

fn what_is_missing(findings: &Findings) -> String {
    let Findings { last_index, committed_index, .. } = findings;
    if findings.is_whole() {
        return "Nothing is missing: the node is the only voter. It can start normally, without a recovery."
            .into();
    }
    let mut sentences = Vec::new();
    let missing = "grants, renewals, releases and queue positions. Clients whose grant was lost get a not_holder error.";
    if let Some(loss) = &findings.loss {
        sentences.push(format!(
            "This data directory is incomplete: {}. Anything in the lost entries is missing: {missing}",
            loss.fact()
        ));
    }
    if findings.voters != [findings.node_id] {
        sentences.push(format!(
            "Anything that the lost voters committed after entry {last_index} is missing: {missing}"
        ));
    }
    if committed_index < last_index {
        sentences.push(format!(
            "The entries after {committed_index} may not have been committed. They are kept, and the holds that they granted \
             get a new fence at their next renewal."
        ));
    }
    sentences.join(" ")
}

fn ago(unix_ms: u64) -> String {
    let since_epoch = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    let now_ms = u64::try_from(since_epoch.as_millis()).unwrap_or(u64::MAX);
    format!("{} ago", duration::text(now_ms.saturating_sub(unix_ms)))
}
