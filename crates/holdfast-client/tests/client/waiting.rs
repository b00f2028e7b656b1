//! Waiting for a busy lock: the client honours the wait limit and keeps its place in the queue.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use holdfast_client::api::{Fenced, Token};
use holdfast_client::{Acquire, AcquireError, CallError, Client, Clock, Consistency, Wait};
use serde_json::json;

use crate::fake::{Fake, Reply, agree, grant};
use crate::{LONG, client, request};

#[tokio::test]
async fn a_wait_of_two_hours_spans_many_requests_with_one_token() {
    let ahead_s = Arc::new(AtomicU64::new(0));
    let (began, added) = (Instant::now(), ahead_s.clone());
    let clock =
        Clock::from_fn(move || began.elapsed() + Duration::from_secs(100 + added.load(Ordering::SeqCst)));
    let mut acquires = 0;
    let fake = Fake::start(move |seen| match seen.action.as_str() {
        "acquire" => {
            acquires += 1;
            if acquires == 3 { grant(seen, 7) } else { Reply::Hang }
        }
        _ => agree(seen, 6_000),
    })
    .await;
    let client = Client::builder().endpoints([fake.url()]).clock(clock).build().unwrap();
    let request = request(&client, LONG).wait(Duration::from_secs(7_200));
    let waiting = tokio::spawn(async move { request.acquire().await });
    for count in 1..3 {
        fake.until_seen("acquire", count).await;
        ahead_s.fetch_add(575, Ordering::SeqCst);
    }
    let mut guard = waiting.await.unwrap().unwrap();
    let seen = fake.seen("acquire");
    assert!(seen.iter().all(|seen| seen.wait_ms() == 35_000 && seen.token() == guard.token().expose()));
    guard.release().await.unwrap();
}

#[tokio::test]
async fn a_waiter_leaves_a_node_that_freezes_and_keeps_its_token() {
    let frozen = Fake::start(|_| Reply::Hang).await;
    let fake = Fake::start(|seen| grant(seen, 7)).await;
    let client = client(&[&frozen, &fake]);
    let began = Instant::now();
    let guard = request(&client, LONG).wait_forever().acquire().await.unwrap();
    assert!(began.elapsed() < Duration::from_secs(8), "{:?}", began.elapsed());
    assert_eq!(frozen.seen("acquire")[0].token(), guard.token().expose());
}

#[tokio::test]
async fn a_resent_acquire_ignores_the_response_to_the_older_request() {
    let frozen = Fake::start(|seen| match seen.action.as_str() {
        "acquire" => grant(seen, 7).later(Duration::from_millis(4_500)),
        _ => Reply::Hang,
    })
    .await;
    let fake = Fake::start(|seen| match seen.action.as_str() {
        "acquire" => grant(seen, 7).later(Duration::from_millis(1_500)),
        _ => agree(seen, 6_000),
    })
    .await;
    let client = client(&[&frozen, &fake]);
    let began = Instant::now();
    let _guard = request(&client, LONG).wait_forever().acquire().await.unwrap();
    assert!(began.elapsed() > Duration::from_millis(5_000), "{:?}", began.elapsed());
    assert_eq!((frozen.seen("acquire").len(), fake.seen("acquire").len()), (1, 1));
}

#[tokio::test]
async fn an_unlimited_wait_fails_when_the_cluster_is_unreachable() {
    let gone = Fake::start(|_| Reply::Hang).await.url();
    let client = Client::builder().endpoints([gone]).timeout(Duration::from_millis(300)).build().unwrap();
    let error = request(&client, LONG).wait_forever().acquire().await.unwrap_err();
    assert!(matches!(error, AcquireError::Unreachable(_)), "{error}");
}

#[tokio::test]
async fn a_long_poll_repeats_with_the_same_token_and_closes_the_old_request() {
    let mut acquires = 0;
    let fake = Fake::start(move |seen| match seen.action.as_str() {
        "acquire" => {
            acquires += 1;
            if acquires == 5 { grant(seen, 7) } else { Reply::Hang }
        }
        _ => agree(seen, 6_000),
    })
    .await;
    let client = Client::builder().endpoints([fake.url()]).long_poll(Duration::from_secs(1)).build().unwrap();
    let mut guard = request(&client, LONG).wait_forever().acquire().await.unwrap();
    let seen = fake.seen("acquire");
    assert!(seen.iter().all(|seen| seen.token() == guard.token().expose()));
    assert!(seen.iter().all(|seen| seen.wait_ms() == 11_000));
    assert!(seen[4].at - seen[0].at >= Duration::from_secs(3), "one a second");
    assert!(fake.open_max() <= 4, "{} connections", fake.open_max());
    guard.release().await.unwrap();
}

#[tokio::test]
async fn every_call_meets_its_deadline_when_all_nodes_hang() {
    const LIMIT: Duration = Duration::from_secs(1);
    let frozen = [Fake::start(|_| Reply::Hang).await, Fake::start(|_| Reply::Hang).await];
    let client = Client::builder().endpoints(frozen.iter().map(Fake::url)).timeout(LIMIT).build().unwrap();
    let token = Token::new("0123456789abcdef").unwrap();
    let waits = [Wait::No, Wait::AtMost(LIMIT / 2), Wait::AtMost(LIMIT), Wait::AtMost(3 * LIMIT)];
    for wait in waits {
        let limit = if let Wait::AtMost(span) = wait { span.max(LIMIT) } else { LIMIT };
        let began = Instant::now();
        let error = client.acquire("db", &Acquire { wait, ..Acquire::default() }).await.unwrap_err();
        assert!(matches!(error, CallError::Unanswered(_)), "{error}");
        assert!(began.elapsed() < limit + LIMIT * 2, "{wait:?}: {:?}", began.elapsed());
    }
    let began = Instant::now();
    client.get("db", Consistency::Linearizable).await.unwrap_err();
    client.renew("db", &token, None).await.unwrap_err();
    client.get_after("db", None, LIMIT).await.unwrap_err();
    client.get_after("db", Some(4), LIMIT).await.unwrap_err();
    client.watch("", None).next().await.unwrap_err();
    client.backup().await.unwrap_err();
    assert!(began.elapsed() < 10 * LIMIT, "{:?}", began.elapsed());
}

/// The state of a lock that is held with fence 7.
fn held(seq: u64) -> Reply {
    let holder = json!({
        "owner": "outer", "fence": 7, "ttl_ms": 60_000, "expires_in_ms": 60_000, "held_ms": 1, "metadata": {},
    });
    let lock = json!({
        "name": "db", "state": "held", "holders": [holder], "queue": [], "queue_length": 0, "seq": seq,
    });
    Reply::Body(200, lock.to_string())
}

#[tokio::test]
async fn waiting_for_a_lock_that_the_parent_process_holds_is_a_deadlock() {
    let fake = Fake::start(|seen| if seen.action == "acquire" { Reply::Hang } else { held(4) }).await;
    let under = |fence| {
        let above = [Fenced { name: "db".into(), fence }];
        Client::builder().endpoints([fake.url()]).running_under(above).build().unwrap()
    };
    let error = request(&under(7), LONG).wait_forever().acquire().await.unwrap_err();
    assert_eq!(error, AcquireError::Deadlock { cycle: vec!["db".into()] });
    // An outer hold that has ended blocks nothing.
    let waiting = request(&under(6), LONG).wait_forever();
    let waiting = tokio::time::timeout(Duration::from_secs(1), waiting.acquire()).await;
    assert!(waiting.is_err(), "it waits: {waiting:?}");
}

#[tokio::test]
async fn a_long_poll_is_resent_until_the_lock_itself_changes() {
    let mut looks = 0;
    let fake = Fake::start(move |_| {
        looks += 1;
        match looks {
            1 => held(4),
            2 | 3 => held(9).later(Duration::from_secs(1)), // Elsewhere something happens.
            _ => held(10),
        }
    })
    .await;
    let client = Client::builder().endpoints([fake.url()]).long_poll(Duration::from_secs(1)).build().unwrap();
    let lock = client.get_after("db", None, Duration::from_secs(60)).await.unwrap();
    assert_eq!((lock.seq, fake.all().len()), (10, 4));
}
