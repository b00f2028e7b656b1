//! Acquiring a lock: what counts as a grant, and how an attempt starts over.

use std::time::Duration;

use holdfast_client::{AcquireError, CallError, LossReason};

use crate::fake::{Fake, grant, problem, released};
use crate::{LONG, SHORT, client, request};

#[tokio::test]
async fn a_grant_that_arrives_after_its_ttl_is_reported_lost_and_released() {
    let fake = Fake::start(|seen| match seen.action.as_str() {
        "acquire" => grant(seen, 7).later(SHORT * 2),
        _ => released(7),
    })
    .await;
    let error = request(&client(&[&fake]), SHORT).acquire().await.unwrap_err();
    assert_eq!(error, AcquireError::Lost(LossReason::Deadline));
    assert_eq!(fake.seen("release")[0].token(), fake.seen("acquire")[0].token());
}

#[tokio::test]
async fn a_token_supplied_by_the_caller_is_never_replaced() {
    let fake = Fake::start(|_| problem(409, "lease_expired")).await;
    let acquire =
        holdfast_client::Acquire { token: Some(holdfast_client::fresh_token()), ..Default::default() };
    let error = client(&[&fake]).acquire("db", &acquire).await.unwrap_err();
    assert!(matches!(error, CallError::Refused(_)));
    assert_eq!(fake.all().len(), 1);
}

#[tokio::test]
async fn busy_and_wait_timeout_are_distinct_errors() {
    let fake = Fake::start(|_| problem(409, "held")).await;
    let error = request(&client(&[&fake]), LONG).acquire().await.unwrap_err();
    assert!(matches!(error, AcquireError::Busy { .. }), "{error}");
    let wait = Duration::from_millis(300);
    let fake = Fake::start(move |_| problem(409, "wait_timeout").later(wait)).await;
    let error = request(&client(&[&fake]), LONG).wait(wait).acquire().await.unwrap_err();
    assert_eq!(error, AcquireError::WaitTimeout);
}
