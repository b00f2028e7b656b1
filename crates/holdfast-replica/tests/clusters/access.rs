//! The access policy, callers and quotas in a running cluster.

use holdfast_core::{
    AccessText, AttemptKey, Caller, CallerName, ClusterVersion, Quota, QuotaKind, Rejection, VersionRange,
    Wait, command,
};
use holdfast_replica::requests::{Attempt, CallFailure, Consistency, RequestError, WaitOutcome};
use holdfast_replica::start::NodeReplica;

use crate::locks::{attempt, hold};
use crate::machines::{Machines, end, eventually, is_ready, stop};
use crate::mixed_versions::{OLD, three};

fn text(text: &str) -> AccessText {
    AccessText::new(text).unwrap()
}

/// Acquires as a caller that may have one hold. Returns the caller in the grant.
async fn acquire_as_billing(node: &NodeReplica, lock: &str, key: u8) -> Result<Option<String>, CallFailure> {
    let quota = Quota { holds: Some(1), ..Quota::default() };
    let caller = Some(Caller { name: CallerName::new("billing").unwrap(), quota });
    let (key, wait) = (AttemptKey([key; 16]), Wait::from_ms(60_000).unwrap());
    let (acquired, delivery) = node.acquire(Attempt { caller, key, wait, ..attempt(lock) }).await?;
    delivery.delivered();
    match acquired {
        WaitOutcome::Granted(grant) => Ok(grant.owner.caller().map(str::to_owned)),
        WaitOutcome::Ended(rejection) => Err(rejection.into()),
        WaitOutcome::WaitTimeout => panic!("its turn never came"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_policy_change_applies_immediately_and_reports_lagging_members() {
    let (machines, mut nodes) = three(VersionRange::SUPPORTED).await;
    assert!(nodes.iter().all(|node| node.status().cluster_version == VersionRange::SUPPORTED.newest));
    end(nodes.remove(2)).await;
    let applied = eventually("the living members confirm the text", async || {
        nodes[1].set_access(0, text("one")).await.ok().filter(|applied| applied.lagging == [3])
    })
    .await;
    assert!(nodes.iter().all(|node| node.access().revision == applied.revision));
    assert_eq!(
        nodes[0].set_access(0, text("two")).await,
        Err(Rejection::RevisionConflict { current: 1 }.into())
    );

    nodes.push(machines.start(3, VersionRange::SUPPORTED).await.unwrap());
    assert_eq!(nodes[2].access_changed(0).await.text, text("one"));
    machines.restart(&mut nodes, 1, VersionRange::SUPPORTED).await;
    nodes[1].recovered().await;
    assert_eq!(nodes[1].access().text, text("one"));
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn callers_are_left_out_at_version_1_and_counted_from_version_2_on() {
    let machines = Machines::of(1);
    let mut nodes = vec![machines.start(1, OLD).await.unwrap()];
    is_ready(&nodes[0]).await;
    assert_eq!(acquire_as_billing(&nodes[0], "early", 2).await, Ok(None));
    let pending = RequestError::UpgradePending { at: ClusterVersion::FIRST, needs: ClusterVersion::SECOND };
    assert_eq!(nodes[0].set_access(0, text("one")).await, Err(pending.into()));

    machines.restart(&mut nodes, 0, VersionRange::SUPPORTED).await;
    let node = &nodes[0];
    eventually("the cluster is upgraded", async || node.set_access(0, text("one")).await.ok()).await;
    assert_eq!(acquire_as_billing(node, "own", 3).await, Ok(Some("billing".into())));
    let full = Err(Rejection::QuotaFull { which: QuotaKind::Holds, limit: 1, used: 1 }.into());
    assert_eq!(acquire_as_billing(node, "free", 4).await, full);

    hold(node, "busy").await;
    let release = async {
        let waits = async || node.read(Consistency::Stale, |table, _| table.usage("billing").waits).await;
        eventually("billing waits", async || (waits().await == Ok(1)).then_some(())).await;
        let Attempt { lock, key, .. } = attempt("busy");
        node.propose(command::Release::new(lock, key)).await.unwrap();
    };
    assert_eq!(tokio::join!(acquire_as_billing(node, "busy", 5), release).0, full);
    stop(nodes).await;
}
