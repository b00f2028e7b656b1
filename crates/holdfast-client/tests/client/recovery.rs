//! A client outlives a `tracing` subscriber that panics, and leaves nothing behind when it is dropped.

use std::process::Command;
use std::time::Duration;

use holdfast_client::{LeaseState, LossReason};
use tracing::span::{Attributes, Id, Record};
use tracing::{Event, Metadata, Subscriber};

use crate::fake::{Fake, Reply, agree, problem};
use crate::sessions::keep;
use crate::{LONG, agreeing, client, hold, rerun};

#[test]
fn the_tests_that_need_their_own_process_pass() {
    rerun::assert_passes(Command::new("env"), &["recovery::", "--ignored", "--test-threads=1"], 4);
}

/// Panics at each of the client's events.
struct Panicking;

impl Subscriber for Panicking {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target().starts_with("holdfast_client")
    }

    fn event(&self, _: &Event<'_>) {
        // Unlike `panic!`, this skips the hook, whose backtrace could take longer than a lease.
        std::panic::resume_unwind(Box::new("the log is full"));
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(1)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}
    fn record_follows_from(&self, _: &Id, _: &Id) {}
    fn enter(&self, _: &Id) {}
    fn exit(&self, _: &Id) {}
}

#[tokio::test]
#[ignore = "tracing caches for the whole process which events are enabled"]
async fn renewals_continue_after_the_subscriber_panics() {
    let _subscriber = tracing::subscriber::set_default(Panicking);
    let mut failures = vec![problem(400, "invalid_argument"), problem(403, "forbidden")];
    let fake = Fake::start(move |seen| match seen.action.as_str() {
        "renew" => failures.pop().unwrap_or_else(|| agree(seen, 6_000)),
        _ => agree(seen, 6_000),
    })
    .await;
    let guard = hold(&client(&[&fake]), LONG).await;
    tokio::select! {
        () = fake.until_seen("renew", 3) => {}
        reason = guard.lost() => panic!("the lock was lost: {reason:?}"),
    }
}

#[tokio::test]
#[ignore = "tracing caches for the whole process which events are enabled"]
async fn a_background_release_is_retried_after_the_subscriber_panics() {
    let _subscriber = tracing::subscriber::set_default(Panicking);
    let fake = Fake::start(|seen| match seen.action.as_str() {
        "release" => Reply::Body(200, "not JSON".into()),
        _ => keep(seen, LONG),
    })
    .await;
    let client = client(&[&fake]);
    let session = client.session().open().await.unwrap();
    let guard = client.lock("db").session(&session).acquire().await.unwrap().release_on_drop();
    drop(guard);
    fake.until_seen("release", 2).await;
}

#[tokio::test]
#[ignore = "tracing caches for the whole process which events are enabled"]
async fn a_dropped_guard_reports_its_loss_even_if_the_subscriber_panics() {
    let _subscriber = tracing::subscriber::set_default(Panicking);
    let fake = agreeing(LONG).await;
    let guard = hold(&client(&[&fake]), LONG).await;
    let state = guard.watch();
    drop(guard);
    assert_eq!(*state.borrow(), LeaseState::Lost(LossReason::Dropped));
}

#[tokio::test]
#[ignore = "it counts the descriptors and threads of the whole process"]
async fn dropped_clients_leave_no_tasks_descriptors_or_threads() {
    let count = |directory| std::fs::read_dir(directory).map_or(0, Iterator::count);
    let tasks = || tokio::runtime::Handle::current().metrics().num_alive_tasks();
    let usage = || (tasks(), count("/proc/self/fd"), count("/proc/self/task"));
    let fake = agreeing(LONG).await;
    let before = usage();
    for _ in 0..20 {
        hold(&client(&[&fake]), LONG).await.release().await.unwrap();
    }
    let settled = tokio::time::timeout(Duration::from_secs(20), async {
        while usage() != before {
            tokio::task::yield_now().await;
        }
    });
    assert!(settled.await.is_ok(), "{before:?} became {:?}", usage());
}
