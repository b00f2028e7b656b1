//! A forwarded command that reaches its leader only after another leader has answered the retry.

use holdfast_core::{AttemptKey, Rejection, Wait, command};
use holdfast_replica::requests::{Attempt, CallFailure, Consistency, WaitOutcome};

use crate::in_memory::{Node, advance, cluster};
use crate::locks::{attempt, hold, holder};

/// Acquires the held lock `db` through a follower. The request to the first leader stays in the network.
async fn acquire_during_a_leader_change(nodes: &[Node], wait: Wait) -> Result<WaitOutcome, CallFailure> {
    nodes[0].port.delays_proposals.send_replace(true);
    let acquire = nodes[1].replica.acquire(Attempt { key: AttemptKey([2; 16]), wait, ..attempt("db") });
    let change_leader = async {
        advance(10).await;
        nodes[0].replica.transfer(Some(nodes[2].id)).await.unwrap();
    };
    let (outcome, delivery) = tokio::join!(acquire, change_leader).0?;
    delivery.delivered();
    Ok(outcome)
}

/// Makes the first leader lead again, and then delivers the old request.
async fn deliver_in_a_later_term(nodes: &[Node]) {
    nodes[2].replica.transfer(Some(nodes[0].id)).await.unwrap();
    advance(50).await;
    nodes[0].port.delays_proposals.send_replace(false);
    advance(50).await;
}

#[tokio::test(start_paused = true)]
async fn a_rejected_acquire_does_not_get_the_lock_later() {
    let nodes = cluster().await;
    hold(&nodes[0].replica, "db").await;
    let outcome = acquire_during_a_leader_change(&nodes, Wait::NONE).await;
    assert!(matches!(outcome, Err(CallFailure::Rejected(Rejection::Held { .. }))), "{outcome:?}");
    let Attempt { lock, key, .. } = attempt("db");
    nodes[2].replica.propose(command::Release::new(lock, key)).await.unwrap();

    deliver_in_a_later_term(&nodes).await;
    assert_eq!(holder(&nodes[0].replica, "db").await, None);
}

#[tokio::test(start_paused = true)]
async fn a_waiter_that_has_timed_out_is_not_queued_again() {
    let nodes = cluster().await;
    hold(&nodes[0].replica, "db").await;
    let outcome = acquire_during_a_leader_change(&nodes, Wait::from_ms(500).unwrap()).await;
    assert!(matches!(outcome, Ok(WaitOutcome::WaitTimeout)), "{outcome:?}");

    deliver_in_a_later_term(&nodes).await;
    let waiters = nodes[0].replica.read(Consistency::Linearizable, |table, _| table.counts().1).await;
    assert_eq!(waiters, Ok(0));
}
