//! The wait of a scheduled job for a holder that may have crashed. The conformance kit has further cases.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_client::{AcquireError, Client, Clock, LockRequest};
use serde_json::{Value, json};

use crate::fake::{Fake, Reply, Seen, agree};
use crate::{LONG, client, hold, request};

const HOUR: Duration = Duration::from_secs(3_600);

fn holder(fence: u64, expires_in_ms: u64) -> Value {
    json!({"owner": "tester", "fence": fence, "expires_in_ms": expires_in_ms})
}

fn held(holder: &Value, delay_ms: Option<u64>) -> Reply {
    Reply::Body(409, json!({"code": "held", "holder": holder, "delay_ms": delay_ms}).to_string())
}

/// A client whose clock moves only with the returned milliseconds.
fn client_with_clock(fake: &Fake) -> (Client, Arc<AtomicU64>) {
    let now_ms = Arc::new(AtomicU64::new(0));
    let read = now_ms.clone();
    let clock = Clock::from_fn(move || Duration::from_millis(read.load(Ordering::SeqCst)));
    (Client::builder().endpoints([fake.url()]).clock(clock).build().unwrap(), now_ms)
}

/// Responds to the first acquire with `busy`, shows a free lock, and grants everything else.
fn free_after(busy: Reply) -> impl FnMut(&Seen) -> Reply + Send {
    let mut busy = Some(busy);
    move |seen| match seen.action.as_str() {
        "db" => free(),
        _ => busy.take().unwrap_or_else(|| agree(seen, 0)),
    }
}

pub(crate) fn free() -> Reply {
    let lock =
        json!({"name": "db", "state": "free", "holders": [], "queue": [], "queue_length": 0, "seq": 1});
    Reply::Body(200, lock.to_string())
}

#[tokio::test]
async fn a_job_outwaits_the_lease_and_the_delay_unless_it_is_to_be_skipped() {
    type Options = fn(LockRequest) -> LockRequest;
    let cases: [(Options, Reply, bool); 12] = [
        (|lock| lock.once(HOUR), held(&holder(7, 58_000), None), true),
        (|lock| lock.once(HOUR).strict(), held(&holder(7, 1_000), None), true),
        (|lock| lock.schedule("@hourly UTC"), held(&holder(7, 1_000), None), true),
        (|lock| lock.once(HOUR).delay(LONG), held(&holder(7, 52_000), None), true),
        (|lock| lock.once(HOUR).delay(LONG), held(&Value::Null, Some(58_000)), true),
        (|lock| lock.once(HOUR).delay(LONG), held(&holder(7, 52_001), None), false),
        (|lock| lock.once(HOUR), held(&Value::Null, Some(58_001)), false),
        (|lock| lock.once(HOUR), held(&holder(0, 1_000), None), false),
        (|lock| lock.once(HOUR).wait(Duration::ZERO), held(&holder(7, 1_000), None), false),
        (|lock| lock.wait(Duration::ZERO).once(HOUR), held(&holder(7, 1_000), None), false),
        (|lock| lock.once(HOUR).min_hold(LONG), held(&holder(7, 1_000), None), false),
        (|lock| lock, held(&holder(7, 1_000), None), false),
    ];
    for (number, (options, busy, runs)) in cases.into_iter().enumerate() {
        let fake = Fake::start(free_after(busy)).await;
        let result = options(request(&client(&[&fake]), LONG)).acquire().await;
        assert_eq!((result.is_ok(), fake.seen("db").len()), (runs, usize::from(runs)), "case {number}");
        assert!(fake.seen("acquire").iter().all(|seen| seen.wait_ms() == 0), "case {number}");
    }
}

#[tokio::test]
async fn a_job_tries_only_once_more_and_counts_from_the_start_of_its_call() {
    let fake = Fake::replying([Reply::Hang]).await;
    let (client, now_ms) = client_with_clock(&fake);
    let lock = request(&client, LONG).once(HOUR);
    now_ms.store(90_000, Ordering::SeqCst);
    fake.now(move |seen| {
        now_ms.fetch_add(300, Ordering::SeqCst);
        if seen.action == "db" { free() } else { held(&holder(7, 1_000), None) }
    });
    let error = lock.acquire().await.unwrap_err();
    assert!(matches!(error, AcquireError::Busy { .. }), "{error}");
    let elapsed: Vec<_> = fake.seen("acquire").iter().map(|seen| seen.elapsed_ms).collect();
    assert_eq!(elapsed, [Some(0), Some(600)]);
}

#[tokio::test]
async fn a_job_keeps_waiting_if_a_read_is_rate_limited_beyond_its_timeout() {
    let limited = Reply::Body(429, json!({"code": "rate_limited", "retry_after_ms": 60_000}).to_string());
    let mut replies = vec![free(), limited, held(&holder(7, 1_000), None)];
    let fake = Fake::start(move |seen| replies.pop().unwrap_or_else(|| agree(seen, 0))).await;
    assert!(request(&client(&[&fake]), LONG).once(HOUR).acquire().await.is_ok());
}

#[tokio::test]
async fn a_job_does_not_wait_for_a_guard_of_its_own_client() {
    let fake = crate::agreeing(LONG).await;
    let client = client(&[&fake]);
    let guard = hold(&client, HOUR).await;
    let busy = held(&holder(guard.fence(), 1_000), None);
    let job = request(&client, LONG).once(HOUR);
    fake.now(free_after(busy.clone()));
    assert!(matches!(job.acquire().await, Err(AcquireError::Busy { .. })));
    drop(guard);
    fake.now(free_after(busy));
    assert!(
        job.acquire().await.is_ok(),
        "the lease of a dropped guard expires like that of a crashed holder"
    );
}
