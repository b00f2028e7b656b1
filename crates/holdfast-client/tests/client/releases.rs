//! Releases and their retries.

use std::time::{Duration, Instant};

use holdfast_client::{Client, LeaseState, LossReason, ReleaseError};

use crate::fake::{Fake, Reply, agree, problem};
use crate::{LONG, SHORT, client, hold};

#[tokio::test]
async fn a_release_after_the_lease_expired_sends_one_request_and_reports_the_loss() {
    let fake = Fake::start(|seen| match seen.action.as_str() {
        "renew" => Reply::Hang,
        "release" => problem(409, "lease_expired"),
        _ => agree(seen, 400),
    })
    .await;
    let mut guard = hold(&client(&[&fake]), SHORT).await;
    guard.lost().await;
    let began = Instant::now();
    assert_eq!(guard.release().await, Err(ReleaseError::Lost(LossReason::Deadline)));
    assert!(began.elapsed() < Duration::from_secs(1));
    assert_eq!(fake.seen("release").len(), 1);
}

#[tokio::test]
async fn a_failed_release_stops_the_renewals_and_can_be_retried() {
    let ttl = Duration::from_secs(2);
    let fake = Fake::start(|seen| match seen.action.as_str() {
        "release" => problem(503, "no_leader"),
        _ => agree(seen, 2_000),
    })
    .await;
    let client =
        Client::builder().endpoints([fake.url()]).timeout(Duration::from_millis(200)).build().unwrap();
    let mut guard = hold(&client, ttl).await;
    assert!(matches!(guard.release().await, Err(ReleaseError::Unanswered(_))));
    assert!(guard.is_held(), "the service may still keep the lock for us");
    let lost = guard.lost();
    fake.now(|seen| agree(seen, 2_000));
    guard.release().await.unwrap();
    assert_eq!(lost.await, None);
    assert_eq!(guard.state(), LeaseState::Released);
    assert!(fake.seen("renew").is_empty());
}

#[tokio::test]
async fn a_cancelled_release_keeps_the_token_and_the_deadline() {
    let fake =
        Fake::start(|seen| if seen.action == "release" { Reply::Hang } else { agree(seen, 400) }).await;
    let mut guard = hold(&client(&[&fake]), SHORT).await;
    tokio::select! {
        _ = guard.release() => panic!("nobody answers"),
        () = fake.until_seen("release", 1) => {}
    }
    assert_eq!(guard.lost().await, Some(LossReason::Deadline), "without renewals the lease runs out");
    fake.now(|seen| agree(seen, 400));
    assert_eq!(guard.release().await, Err(ReleaseError::Lost(LossReason::Deadline)));
    assert_eq!(fake.seen("release")[1].token(), guard.token().expose());
}

#[tokio::test]
async fn releasing_twice_sends_one_request() {
    let fake = Fake::start(|seen| agree(seen, 6_000)).await;
    let mut guard = hold(&client(&[&fake]), LONG).await;
    guard.release().await.unwrap();
    guard.release().await.unwrap();
    assert_eq!(fake.seen("release").len(), 1);
    assert!(!guard.is_held());
}
