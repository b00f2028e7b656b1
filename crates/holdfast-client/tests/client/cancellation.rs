//! Dropped futures, dropped guards, and runtimes that shut down.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use holdfast_client::{Acquire, AcquireError, Client, Clock, LossReason};
use serde_json::Value;
use tokio::runtime::{Builder, Runtime};

use crate::fake::{Fake, Reply, problem};
use crate::sessions::keep;
use crate::{LONG, SHORT, agreeing, client, hold};

/// Never responds to an acquire, and gives these replies to the first releases.
async fn withholding_grants(releases: Vec<Reply>) -> Fake {
    let mut releases = releases.into_iter();
    Fake::start(move |seen| match seen.action.as_str() {
        "acquire" | "campaign" => Reply::Hang,
        "release" => releases.next().unwrap_or_else(|| keep(seen, LONG)),
        _ => keep(seen, LONG),
    })
    .await
}

/// Drops `call` once its request has arrived, and returns the request's token.
async fn cancel(fake: &Fake, action: &str, call: impl Future) -> String {
    let before = fake.seen(action).len();
    tokio::select! {
        _ = call => panic!("the server does not respond"),
        () = fake.until_seen(action, before + 1) => fake.seen(action)[before].token().into(),
    }
}

async fn released_tokens(fake: &Fake, count: usize) -> Vec<String> {
    fake.until_seen("release", count).await;
    let mut tokens: Vec<String> = fake.seen("release").iter().map(|seen| seen.token().into()).collect();
    tokens.sort();
    tokens
}

#[tokio::test]
async fn every_cancelled_request_for_a_guard_releases_its_token_but_a_single_call_does_not() {
    let fake = withholding_grants(vec![]).await;
    let client = client(&[&fake]);
    let session = client.session().open().await.unwrap();
    cancel(&fake, "acquire", client.acquire("db", &Acquire::default())).await;
    let mut tokens = [
        cancel(&fake, "acquire", client.lock("db").acquire()).await,
        cancel(&fake, "acquire", client.lock("db").wait_forever().acquire()).await,
        cancel(&fake, "acquire", client.lock("db").session(&session).acquire()).await,
        cancel(&fake, "acquire", client.lock_many(["a", "b"]).acquire()).await,
        cancel(&fake, "campaign", client.election("db").campaign(Value::Null)).await,
    ];
    tokens.sort();
    assert_eq!(released_tokens(&fake, 5).await, tokens);
}

#[tokio::test]
async fn a_release_that_overtakes_its_acquire_is_sent_again() {
    let fake = withholding_grants(vec![problem(409, "not_holder"); 2]).await;
    let stopped = client(&[&fake]).lock("db").acquire_until(fake.until_seen("acquire", 1)).await;
    assert_eq!(stopped.unwrap_err(), AcquireError::Stopped);
    assert_eq!(released_tokens(&fake, 3).await, [fake.seen("acquire")[0].token(); 3]);
}

#[tokio::test]
async fn an_acquire_without_a_response_in_a_session_is_released_even_if_the_first_release_fails() {
    let fake = withholding_grants(vec![Reply::Body(200, "not JSON".into())]).await;
    let client = Client::builder().endpoints([fake.url()]).timeout(SHORT * 3).build().unwrap();
    let session = client.session().open().await.unwrap();
    let error = client.lock("db").session(&session).acquire().await.unwrap_err();
    assert!(matches!(error, AcquireError::Unreachable(_)), "{error}");
    assert_eq!(released_tokens(&fake, 2).await, [fake.seen("acquire")[0].token(); 2]);
}

#[tokio::test]
async fn only_a_guard_that_opts_in_releases_on_drop_even_outside_the_runtime() {
    let fake = agreeing(LONG).await;
    let client = client(&[&fake]);
    drop(hold(&client, LONG).await);
    let guard = hold(&client, LONG).await.release_on_drop();
    let (lost, token) = (guard.lost(), guard.token().clone());
    std::thread::spawn(move || drop(guard)).join().unwrap();
    assert_eq!(lost.await, Some(LossReason::Dropped));
    assert_eq!(released_tokens(&fake, 1).await, [token.expose()]);
}

#[test]
fn a_loss_is_reported_after_the_acquiring_runtime_has_shut_down() {
    let server = Runtime::new().unwrap();
    let fake = server.block_on(Fake::start(|seen| keep(seen, LONG)));
    let seconds = Arc::new(AtomicU64::new(0));
    let read = seconds.clone();
    let clock = Clock::from_fn(move || Duration::from_secs(read.load(Ordering::SeqCst)));
    let client = Client::builder().endpoints([fake.url()]).clock(clock).build().unwrap();

    let runtime = Runtime::new().unwrap();
    let guard = runtime.block_on(hold(&client, LONG));
    let dropped_late = runtime.block_on(hold(&client, LONG)).release_on_drop();
    let session = runtime.block_on(client.session().open()).unwrap();
    let member = runtime.block_on(client.lock("db").session(&session).acquire()).unwrap();
    let mut losses = Box::pin(async { tokio::join!(guard.lost(), session.lost(), member.lost()) });
    assert_eq!(runtime.block_on(async { (&mut losses).now_or_never() }), None);
    drop(runtime);
    drop(dropped_late);

    // The clock advances after the first poll, so only the futures' own timer can wake them.
    let without_timers = Builder::new_current_thread().build().unwrap();
    let advance = async { seconds.store(60, Ordering::SeqCst) };
    let (reasons, ()) = without_timers.block_on(async { tokio::join!(biased; losses, advance) });
    assert_eq!(reasons, (Some(LossReason::Deadline), Some(LossReason::Deadline), Some(LossReason::Session)));
}
