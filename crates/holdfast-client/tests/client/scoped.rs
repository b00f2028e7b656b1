//! A scoped job releases its lock however it ends, but never while its future is alive.

use std::future::pending;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures_util::FutureExt;
use holdfast_client::{AcquireError, Client, Clock, Hold, LockRequest, LossReason, RunError};
use tokio::sync::oneshot;

use crate::crashed_holder::free;
use crate::fake::{Fake, Reply, agree, problem};
use crate::{LONG, SHORT, agreeing, client, request};

type Outcome = Result<u64, &'static str>;

fn hourly(fake: &Fake) -> LockRequest {
    request(&client(&[fake]), LONG).once(Duration::from_secs(3600))
}

/// Whether each release so far has completed its run.
fn completions(fake: &Fake) -> Vec<bool> {
    fake.seen("release").iter().map(|seen| seen.body["done"] == true).collect()
}

async fn replying_to(action: &'static str, reply: Reply) -> Fake {
    Fake::start(move |seen| if seen.action == action { reply.clone() } else { agree(seen, 6_000) }).await
}

async fn succeed(hold: Hold) -> Outcome {
    Ok(hold.fence())
}

async fn explode(_: Hold) -> Outcome {
    panic!("the job panics")
}

#[tokio::test]
async fn success_error_and_panic_all_release_but_only_success_completes_the_run() {
    let fake = agreeing(LONG).await;
    let lock = hourly(&fake);
    assert_eq!(lock.run(succeed).await, Ok(Ok(7)));
    assert_eq!(lock.run(async |_| Outcome::Err("failed")).await, Ok(Err("failed")));
    assert!(tokio::spawn(async move { lock.run(explode).await }).await.unwrap_err().is_panic());
    assert_eq!(completions(&fake), [true, false, false]);
}

#[tokio::test]
async fn a_job_that_borrows_its_data_can_run_in_a_spawned_task() {
    let fake = agreeing(LONG).await;
    let client = client(&[&fake]);
    let task = tokio::spawn(async move {
        let mut fences = Vec::new();
        let job = async |hold: Hold| {
            fences.extend(hold.grants().iter().map(|grant| grant.fence));
            succeed(hold).await
        };
        client.lock_many(["a", "b"]).run(job).await.unwrap().unwrap();
        fences
    });
    assert_eq!(task.await.unwrap(), [7, 8]);
    assert_eq!(fake.seen("release")[0].path, "/v1/release");
}

#[tokio::test]
async fn a_cancelled_job_is_dropped_before_its_lock_is_released() {
    struct Probe(Hold, std::sync::mpsc::Sender<bool>);
    impl Drop for Probe {
        fn drop(&mut self) {
            self.1.send(self.0.is_held()).unwrap();
        }
    }
    let fake = agreeing(LONG).await;
    let ((start, started), (report, held_at_drop)) = (oneshot::channel(), std::sync::mpsc::channel());
    let job = async |hold| {
        let _probe = Probe(hold, report);
        start.send(()).unwrap();
        pending::<Outcome>().await
    };
    let lock = hourly(&fake);
    tokio::select! {
        result = lock.run(job) => panic!("{result:?}"),
        _ = started => {}
    }
    assert_eq!(held_at_drop.try_recv(), Ok(true));
    fake.until_seen("release", 1).await;
    assert_eq!(completions(&fake), [false]);
}

#[tokio::test]
async fn a_successful_run_is_completed_even_if_its_release_is_cancelled() {
    let fake = replying_to("release", Reply::Hang).await;
    let lock = hourly(&fake);
    tokio::select! {
        result = lock.run(succeed) => panic!("{result:?}"),
        () = fake.until_seen("release", 1) => {}
    }
    fake.until_seen("release", 2).await;
    assert_eq!(completions(&fake)[..2], [true, true]);
}

#[tokio::test]
async fn a_busy_lock_does_not_start_the_job() {
    // Another machine is quicker at both tries.
    let fake = Fake::start(|seen| if seen.action == "db" { free() } else { problem(409, "held") }).await;
    assert!(matches!(hourly(&fake).run(explode).await, Err(RunError::Acquire(AcquireError::Busy { .. }))));
}

#[tokio::test]
async fn a_loss_cancels_the_job() {
    let fake = replying_to("renew", problem(409, "lease_forced")).await;
    let result = hourly(&fake).run(|_| pending::<Outcome>()).await;
    assert_eq!(result, Err(RunError::Lost(LossReason::Forced)));
}

#[tokio::test]
async fn a_loss_that_only_the_release_reveals_is_reported() {
    let fake = replying_to("release", problem(409, "lease_forced")).await;
    assert_eq!(hourly(&fake).run(succeed).await, Err(RunError::Lost(LossReason::Forced)));
}

#[tokio::test]
async fn an_unconfirmed_release_does_not_discard_the_result() {
    let fake = replying_to("release", problem(503, "no_leader")).await;
    let client = Client::builder().endpoints([fake.url()]).timeout(SHORT * 3).build().unwrap();
    assert_eq!(client.lock("db").run(succeed).await, Ok(Ok(7)));
}

#[tokio::test]
async fn a_job_that_passes_its_deadline_is_neither_completed_nor_resumed() {
    let fake = agreeing(LONG).await;
    let seconds = Arc::new(AtomicU64::new(0));
    let read = seconds.clone();
    let clock = Clock::from_fn(move || Duration::from_secs(read.load(Ordering::SeqCst)));
    let client = Client::builder().endpoints([fake.url()]).clock(clock).build().unwrap();
    let lock = request(&client, LONG).once(Duration::from_secs(3600));
    let finishes_late = async |_| Outcome::Ok(seconds.fetch_add(60, Ordering::SeqCst));
    assert_eq!(lock.run(finishes_late).await, Err(RunError::Lost(LossReason::Deadline)));
    assert_eq!(completions(&fake), [false]);

    let resumes_late = async |hold| {
        seconds.fetch_add(60, Ordering::SeqCst);
        tokio::task::yield_now().await;
        explode(hold).await
    };
    assert_eq!(lock.delay(LONG).run(resumes_late).await, Err(RunError::Lost(LossReason::Deadline)));
    assert_eq!(completions(&fake), [false], "a release would skip the delay");
}

#[tokio::test]
async fn work_that_outlives_its_job_is_told_to_stop() {
    let fake = agreeing(LONG).await;
    let lock = hourly(&fake);
    let of_failed_job = lock.run(async |hold| Err::<(), Hold>(hold)).await.unwrap().unwrap_err();
    assert_eq!(of_failed_job.lost().await, LossReason::Released);

    let (send, receive) = oneshot::channel();
    let job = async |hold: Hold| {
        send.send(hold).unwrap();
        pending::<Outcome>().await
    };
    let of_cancelled_job = tokio::select! {
        outcome = lock.run(job) => panic!("{outcome:?}"),
        hold = receive => hold.unwrap(),
    };
    assert_eq!(of_cancelled_job.lost().await, LossReason::Dropped);
}

#[tokio::test]
async fn a_hold_ends_before_its_release_is_sent_and_stays_released() {
    let fake = replying_to("release", Reply::Hang).await;
    let (lock, (send, receive)) = (hourly(&fake), oneshot::channel());
    let job = async |hold: Hold| {
        let watcher = tokio::spawn(hold.lost());
        tokio::task::yield_now().await;
        send.send((hold, watcher)).map_err(drop)
    };
    let watch = async {
        fake.until_seen("release", 1).await;
        let (hold, watcher) = receive.await.unwrap();
        assert!(!hold.is_held() && hold.deadline().is_none());
        assert_eq!(watcher.await.unwrap(), LossReason::Released);
        hold
    };
    let hold = tokio::select! {
        result = lock.run(job) => panic!("{result:?}"),
        hold = watch => hold,
    };
    assert_eq!(hold.lost().now_or_never(), Some(LossReason::Released));
}

#[tokio::test]
async fn a_stop_cancels_the_job_and_awaits_a_release_that_does_not_complete_the_run() {
    let fake = agreeing(LONG).await;
    let (send, receive) = oneshot::channel::<Hold>();
    let job = async |hold| {
        send.send(hold).unwrap();
        pending::<Outcome>().await
    };
    let mut hold = None;
    let stop = async { hold = receive.await.ok() };
    assert_eq!(hourly(&fake).run_until(stop, job).await, Ok(None));
    assert_eq!(completions(&fake), [false]);
    assert_eq!(hold.unwrap().lost().await, LossReason::Released);
}

#[tokio::test]
async fn a_stop_ends_the_wait_and_leaves_the_queue() {
    let fake = replying_to("acquire", Reply::Hang).await;
    let lock = hourly(&fake).wait_forever();
    assert_eq!(lock.run_until(fake.until_seen("acquire", 1), explode).await, Ok(None));
    assert_eq!(fake.seen("release")[0].token(), fake.seen("acquire")[0].token());
}

#[tokio::test]
async fn a_stop_between_two_jobs_keeps_the_result_and_starts_no_further_job() {
    let fake = agreeing(LONG).await;
    let (lock, mut stop) = (hourly(&fake), pin!(fake.until_seen("release", 1)));
    assert_eq!(lock.run_until(&mut stop, succeed).await, Ok(Some(Ok(7))));
    assert_eq!(lock.run_until(&mut stop, explode).await, Ok(None));
    assert_eq!((fake.seen("acquire").len(), completions(&fake)), (1, vec![true]));
}

/// After an error, a loop may poll its `stop` future again, which would panic.
#[tokio::test]
async fn a_stop_is_reported_even_if_the_release_reveals_a_loss() {
    let fake = replying_to("release", problem(409, "lease_forced")).await;
    let (start, started) = oneshot::channel();
    let job = async |_| {
        start.send(()).unwrap();
        pending::<Outcome>().await
    };
    assert_eq!(hourly(&fake).run_until(started.map(drop), job).await, Ok(None));
}
