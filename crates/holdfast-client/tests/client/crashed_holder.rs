//! The wait of a scheduled job for a holder that may have crashed. The conformance kit has further cases.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use holdfast_client::{AcquireError, Client, Clock, LockRequest};
use serde_json::{Value, json};

use crate::fake::{Fake, Reply, Seen, agree, problem};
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

#[tokio::test]
async fn a_job_waits_for_the_lease_and_the_delay_unless_it_is_to_be_skipped() {
    type Options = fn(LockRequest) -> LockRequest;
    let cases: [(Options, Reply, &[u64]); 10] = [
        (|lock| lock.once(HOUR), held(&holder(7, 58_000), None), &[0, 35_000]),
        (|lock| lock.once(HOUR).strict(), held(&holder(7, 1_000), None), &[0, 3_000]),
        (|lock| lock.once(HOUR).delay(LONG), held(&holder(7, 1_000), None), &[0, 9_000]),
        (|lock| lock.once(HOUR).delay(LONG), held(&Value::Null, Some(4_000)), &[0, 6_000]),
        (|lock| lock.once(HOUR).delay(LONG), held(&holder(7, 52_001), None), &[0]),
        (|lock| lock.once(HOUR), held(&holder(0, 1_000), None), &[0]),
        (|lock| lock.once(HOUR).wait(Duration::ZERO), held(&holder(7, 1_000), None), &[0]),
        (|lock| lock.wait(Duration::ZERO).once(HOUR), held(&holder(7, 1_000), None), &[0]),
        (|lock| lock.once(HOUR).min_hold(LONG), held(&holder(7, 1_000), None), &[0]),
        (|lock| lock, held(&holder(7, 1_000), None), &[0]),
    ];
    for (number, (options, busy, waits)) in cases.into_iter().enumerate() {
        let fake =
            Fake::start(move |seen| if seen.wait_ms() == 0 { busy.clone() } else { agree(seen, 0) }).await;
        let result = options(request(&client_with_clock(&fake).0, LONG)).acquire().await;
        assert_eq!(
            fake.seen("acquire").iter().map(Seen::wait_ms).collect::<Vec<_>>(),
            waits,
            "case {number}"
        );
        assert_eq!(result.is_ok(), waits.len() == 2, "case {number}");
    }
}

#[tokio::test]
async fn a_job_whose_wait_is_rejected_is_busy() {
    for code in ["deadlock", "queue_full", "quota_full", "session_full"] {
        let fake = Fake::replying([held(&holder(7, 50_000), None), problem(409, code)]).await;
        let error = request(&client(&[&fake]), LONG).once(HOUR).acquire().await.unwrap_err();
        assert!(matches!(error, AcquireError::Busy { holder: Some(_), .. }), "{code}: {error}");
        assert_eq!(fake.seen("acquire").len(), 2, "{code}");
    }
}

#[tokio::test]
async fn a_job_waits_only_once_and_counts_from_the_start_of_its_call() {
    let fake = Fake::replying([Reply::Hang]).await;
    let (client, now_ms) = client_with_clock(&fake);
    let lock = request(&client, LONG).once(HOUR);
    now_ms.store(90_000, Ordering::SeqCst);
    fake.now(move |seen| {
        now_ms.fetch_add(seen.wait_ms().max(300), Ordering::SeqCst);
        if seen.wait_ms() == 0 { held(&holder(7, 1_000), None) } else { problem(409, "wait_timeout") }
    });
    let error = lock.acquire().await.unwrap_err();
    assert!(matches!(error, AcquireError::Busy { .. }), "{error}");
    let elapsed: Vec<_> = fake.seen("acquire").iter().map(|seen| seen.elapsed_ms).collect();
    assert_eq!(elapsed, [Some(0), Some(300)]);
}

#[tokio::test]
async fn a_job_does_not_wait_for_a_guard_of_its_own_client() {
    let fake = crate::agreeing(LONG).await;
    let client = client(&[&fake]);
    let guard = hold(&client, HOUR).await;
    let busy = held(&holder(guard.fence(), 1_000), None);
    fake.now(move |seen| if seen.wait_ms() == 0 { busy.clone() } else { agree(seen, 0) });
    let job = request(&client, LONG).once(HOUR);
    assert!(matches!(job.acquire().await, Err(AcquireError::Busy { .. })));
    drop(guard);
    assert!(
        job.acquire().await.is_ok(),
        "the lease of a dropped guard expires like that of a crashed holder"
    );
}
