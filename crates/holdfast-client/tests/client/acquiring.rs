//! Acquiring a lock: what counts as a grant, and how an attempt starts over.

use std::time::Duration;

use holdfast_client::api::ErrorCode;
use holdfast_client::{Acquire, AcquireError, CallError, LossReason, Wait, fresh_token};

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
    for code in ["lease_expired", "lease_released"] {
        for wait in [Wait::No, Wait::Forever] {
            let fake = Fake::start(move |_| problem(409, code)).await;
            let acquire = Acquire { token: Some(fresh_token()), wait, ..Acquire::default() };
            let error = client(&[&fake]).acquire("db", &acquire).await.unwrap_err();
            assert!(matches!(error, CallError::Refused(_)));
            assert_eq!(fake.all().len(), 1);
        }
    }
}

#[tokio::test]
async fn a_supplied_token_queues_again_when_its_request_times_out_early() {
    for wait in [Wait::AtMost(Duration::from_secs(300)), Wait::Forever] {
        let mut timeouts = 0..2;
        let fake = Fake::start(move |seen| match timeouts.next() {
            Some(_) => problem(409, "wait_timeout"),
            None => grant(seen, 7),
        })
        .await;
        let token = fresh_token();
        let acquire = Acquire { token: Some(token.clone()), wait, ..Acquire::default() };
        client(&[&fake]).acquire("db", &acquire).await.unwrap();
        let seen = fake.seen("acquire");
        assert_eq!(seen.len(), 3);
        assert!(seen.iter().all(|seen| seen.token() == token.expose()));
    }
}

#[tokio::test]
async fn a_wait_that_ends_between_two_requests_is_a_timeout() {
    let fake =
        Fake::start(|seen| problem(409, if seen.wait_ms() > 0 { "wait_timeout" } else { "held" })).await;
    let wait = Wait::AtMost(Duration::from_millis(500));
    let acquire = Acquire { token: Some(fresh_token()), wait, ..Acquire::default() };
    let error = client(&[&fake]).acquire("db", &acquire).await.unwrap_err();
    assert!(matches!(&error, CallError::Refused(refusal) if refusal.is(ErrorCode::WaitTimeout)), "{error}");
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
