//! A loss is reported once and on time, and is final.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use holdfast_client::{Client, Clock, LeaseState, LossReason};

use crate::fake::{Fake, Reply, agree, problem};
use crate::{SHORT, agreeing, client, hold};

#[tokio::test]
async fn any_failure_of_renewals_reports_the_loss_before_the_lease_ends() {
    let kinds = [
        problem(503, "no_leader"),
        problem(504, "unknown_outcome"),
        Reply::Hang,
        Reply::HangUp,
        Reply::Body(200, r#"{"surprise":true}"#.into()),
        Reply::Body(200, "<html>Welcome</html>".into()),
        Reply::Body(502, "<html>Bad gateway</html>".into()),
        problem(400, "invalid_argument"),
    ];
    const TTL: Duration = Duration::from_secs(3_600);
    for kind in kinds {
        let (fake, seconds) = (agreeing(TTL).await, Arc::new(AtomicU64::new(0)));
        let clock = Clock::from_fn({
            let (started, seconds) = (Instant::now(), seconds.clone());
            move || started.elapsed() + Duration::from_secs(seconds.load(Ordering::SeqCst))
        });
        let guard = hold(&Client::builder().endpoints([fake.url()]).clock(clock).build().unwrap(), TTL).await;
        let response = kind.clone();
        fake.now(move |_| response.clone());
        seconds.store(TTL.as_secs() / 2, Ordering::SeqCst);
        fake.until_seen("renew", 2).await;
        assert!(guard.is_held(), "{kind:?}");
        seconds.store(TTL.as_secs() - 1, Ordering::SeqCst);
        assert!(!guard.is_held(), "{kind:?}");
        assert_eq!(guard.lost().await, Some(LossReason::Deadline), "{kind:?}");
    }
}

#[tokio::test]
async fn the_loss_is_reported_in_time_when_no_node_responds() {
    let fake = agreeing(SHORT).await;
    let client = client(&[&fake]);
    let guard = hold(&client, SHORT).await;
    fake.until_seen("renew", 1).await;
    let last_good = fake.all().last().unwrap().at;
    drop(fake);
    assert_eq!(guard.lost().await, Some(LossReason::Deadline));
    assert!(last_good.elapsed() < SHORT + SHORT / 3, "{:?}", last_good.elapsed());
}

#[tokio::test]
async fn a_loss_is_reported_once_and_is_final() {
    let fake = Fake::start(|seen| if seen.action == "renew" { Reply::Hang } else { agree(seen, 400) }).await;
    let client = client(&[&fake]);
    let mut guard = hold(&client, SHORT).await;
    let mut standing = guard.watch();
    assert_eq!(guard.lost().await, Some(LossReason::Deadline));
    standing.mark_unchanged();
    fake.now(|seen| agree(seen, 400));
    assert!(guard.release().await.is_err());
    assert!(!standing.has_changed().unwrap());
    assert_eq!(guard.state(), LeaseState::Lost(LossReason::Deadline));
    assert_eq!(guard.lost().await, Some(LossReason::Deadline));
}
