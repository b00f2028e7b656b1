//! How long watches and observers retry during an outage.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_client::api::ErrorCode;
use holdfast_client::{CallError, Client, Clock};
use serde_json::json;

use crate::fake::{Fake, Reply, problem};

/// A client with the default timeout of 10 s, whose clock advances by 20 s with each request.
async fn replying(replies: &[&Reply]) -> (Fake, Client) {
    let seconds = Arc::new(AtomicU64::new(0));
    let (advanced, mut replies) = (seconds.clone(), replies.iter().copied().cloned().collect::<Vec<_>>());
    let fake = Fake::start(move |_| {
        advanced.fetch_add(20, Ordering::SeqCst);
        replies.remove(0)
    })
    .await;
    let clock = Clock::from_fn(move || Duration::from_secs(seconds.load(Ordering::SeqCst)));
    let client = Client::builder().endpoints([fake.url()]).clock(clock).build().unwrap();
    (fake, client)
}

/// A stream that ends after one item.
fn stream() -> Reply {
    Reply::Body(200, format!("event: reset\nid: 4\ndata: {}\n\n", json!({"seq": 4, "reason": "too old"})))
}

fn election(fence: u64) -> Reply {
    let leader = json!({"owner": "a", "fence": fence, "value": null, "expires_in_ms": 900});
    let election = json!({"name": "db", "leader": leader, "candidates": [], "candidate_count": 0, "seq": 4});
    Reply::Body(200, election.to_string())
}

#[tokio::test]
async fn a_watch_that_has_connected_retries_for_six_timeouts() {
    let (down, up, refused) = (&problem(503, "no_leader"), &stream(), &problem(400, "invalid_argument"));
    let (fake, client) = replying(&[down, up, down, down, up, down, down, down, refused]).await;
    let mut watch = client.watch("", None);
    assert!(
        matches!(watch.next().await, Err(CallError::Unanswered(_))),
        "the first connection has one timeout"
    );
    watch.next().await.unwrap();
    watch.next().await.expect("the outage lasted 40 s");
    assert!(matches!(watch.next().await, Err(CallError::Unanswered(_))), "the outage lasted a minute");
    assert!(watch.next().await.unwrap_err().is_refused_with(ErrorCode::InvalidArgument));
    assert_eq!(fake.all().len(), 9);
}

#[tokio::test]
async fn an_observer_that_has_had_a_result_retries_for_six_timeouts() {
    let (down, refused) = (&problem(503, "no_leader"), &problem(400, "invalid_argument"));
    let (fake, client) =
        replying(&[down, &election(1), down, down, &election(2), down, down, down, refused, down]).await;
    let election = client.election("db");
    let mut observer = election.observe();
    assert!(matches!(observer.next().await, Err(CallError::Unanswered(_))), "the first read has one timeout");
    assert_eq!(observer.next().await.unwrap().unwrap().fence, 1);
    assert_eq!(observer.next().await.expect("the outage lasted 40 s").unwrap().fence, 2);
    assert!(matches!(observer.next().await, Err(CallError::Unanswered(_))), "the outage lasted a minute");
    assert!(observer.next().await.unwrap_err().is_refused_with(ErrorCode::InvalidArgument));
    assert!(matches!(election.leader().await, Err(CallError::Unanswered(_))), "a plain read has one timeout");
    assert_eq!(fake.all().len(), 10);
}
