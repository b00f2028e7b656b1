//! The examples of the Rust client's page. All of them compile, and those that end by themselves run.
//! The program with a scheduler is compiled and run by `tests/apalis`.
#![allow(dead_code, unused_variables, clippy::print_stdout, reason = "the examples are excerpts")]

use std::time::Duration;

use holdfast_client::{AcquireError, Client, ClientBuilder, Consistency, Hold, Page, RunError, WatchItem};
use holdfast_tests::{Cluster, PATIENCE, eventually};
use serde_json::json;

use self::first_program::write_report;

type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

#[tokio::test]
async fn the_rust_examples_match_the_page_and_run() {
    let page = crate::text("docs/clients/rust.md");
    let blocks = page.split("```rust\n").skip(1).map(|rest| rest.split("```").next().unwrap());
    let (with_apalis, others): (Vec<_>, Vec<_>) = blocks.partition(|block| block.contains("use apalis"));
    assert_eq!(with_apalis, [crate::text("tests/apalis/src/recipe.rs")]);
    for line in others.into_iter().flat_map(str::lines) {
        assert!(include_str!("rust_client.rs").contains(line), "this file lacks {line}");
    }
    let cluster = Cluster::start(1).await;
    let client = client_of(&cluster);
    blocking(&client).await.unwrap();
    inline_job(&client).await.unwrap();
    once(&client).await.unwrap();
    once(&client).await.unwrap();
    guard(&client).await.unwrap();
    release_on_drop(&client).await.unwrap();
    session(&client).await.unwrap();
}

#[tokio::test]
async fn a_stopped_rust_worker_has_released_its_lock_or_left_the_queue() {
    let cluster = Cluster::start(1).await;
    let client = client_of(&cluster);
    let lock = client.lock("worker").ttl(Duration::from_secs(3600)).wait_forever();
    let state = async || client.get("worker", Consistency::Linearizable).await.unwrap();
    let (start, started) = tokio::sync::oneshot::channel();
    let job = async |_| {
        start.send(()).unwrap();
        std::future::pending::<std::io::Result<()>>().await
    };
    assert!(lock.run_until(async { started.await.unwrap() }, job).await.unwrap().is_none());
    assert!(state().await.holders.is_empty());

    let guard = lock.acquire().await.unwrap();
    let queued =
        eventually(PATIENCE, "the worker waits", async || (state().await.queue_length == 1).then_some(()));
    assert!(lock.run_until(queued, |hold| write_report(hold.fence())).await.unwrap().is_none());
    assert_eq!(state().await.queue_length, 0);
}

#[tokio::test]
async fn nested_rust_jobs_detect_a_deadlock_with_default_owners() {
    let cluster = Cluster::start(1).await;
    let (client, both_hold) = (client_of(&cluster), tokio::sync::Barrier::new(2));
    let nest = async |outer: &str, inner: &str| {
        let job = async |_| {
            both_hold.wait().await;
            client.lock(inner).wait(Duration::from_secs(20)).run(|hold| write_report(hold.fence())).await
        };
        client.lock(outer).run(job).await.unwrap().err()
    };
    let (first, second) = tokio::join!(nest("a", "b"), nest("b", "a"));
    assert!(matches!(first.xor(second), Some(RunError::Acquire(AcquireError::Deadlock { .. }))));
}

#[tokio::test]
async fn cancelled_rust_jobs_leave_no_lock_behind() {
    let cluster = Cluster::start(1).await;
    let client = client_of(&cluster);
    let lock = |round: u64| client.lock(format!("cancelled/{round}")).ttl(Duration::from_secs(3600));
    for round in 0..100 {
        let job = |_| std::future::pending::<std::io::Result<()>>();
        tokio::time::timeout(Duration::from_millis(round % 20), lock(round).run(job)).await.unwrap_err();
    }
    for round in 0..100 {
        lock(round).wait(Duration::from_secs(20)).acquire().await.unwrap().release().await.unwrap();
    }
}

fn client_of(cluster: &Cluster) -> Client {
    ClientBuilder::from_env().unwrap().endpoints([cluster.client(1).url()]).build().unwrap()
}

mod first_program {
    use std::time::Duration;

    use holdfast_client::Client;

    #[tokio::main]
    async fn main() -> Result<(), Box<dyn std::error::Error>> {
        let client = Client::from_env()?;
        let lock = client.lock("reports/nightly").wait(Duration::from_secs(60));
        lock.run(|hold| write_report(hold.fence())).await??;
        Ok(())
    }

    pub(super) async fn write_report(fence: u64) -> std::io::Result<()> {
        println!("writing the report with fencing token {fence}");
        Ok(())
    }
}

#[rustfmt::skip]
async fn blocking(client: &Client) -> Outcome<()> {
    let mut guard = client.lock("exports/daily").acquire().await?;
    let task = tokio::task::spawn_blocking(move || {
        for batch in 0..100 {
            if !guard.is_held() {
                break;
            }
            export_batch(batch, guard.fence());
        }
        tokio::runtime::Handle::current().block_on(guard.release())
    });
    task.await??; // Fails if the lock was lost.
    Ok(())
}

#[rustfmt::skip]
async fn inline_job(client: &Client) -> Outcome<()> {
    let job = async |hold: Hold| {
        write_report(hold.fence()).await?;
        send_report(hold.fence()).await?;
        Ok::<_, std::io::Error>(())
    };
    client.lock("reports/nightly").run(job).await??;
    Ok(())
}

#[rustfmt::skip]
async fn shutdown(client: &Client) -> Outcome<()> {
    use tokio::signal::unix::{SignalKind, signal};

    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut terminate = signal(SignalKind::terminate())?;
    let mut stop = std::pin::pin!(async {
        tokio::select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
    });
    let lock = client.lock("reports/queue").wait_forever();
    let mut ticks = tokio::time::interval(Duration::from_secs(5));
    while let Some(result) = lock.run_until(&mut stop, |hold| write_report(hold.fence())).await? {
        result?;
        tokio::select! {
            () = &mut stop => break,
            _ = ticks.tick() => {}
        }
    }
    Ok(())
}

#[rustfmt::skip]
fn connect() -> Outcome<()> {
    let client = ClientBuilder::from_env()?
        .endpoints(["http://n1:7101", "http://n2:7101", "http://n3:7101"])
        .timeout(Duration::from_secs(5))
        .build()?;
    Ok(())
}

#[rustfmt::skip]
async fn once(client: &Client) -> Outcome<()> {
    let daily = client.lock("reports/daily").schedule("0 4 * * * Europe/Berlin");
    match daily.run(|hold| write_report(hold.fence())).await {
        Err(RunError::Acquire(AcquireError::Busy { .. } | AcquireError::AlreadyDone(_))) => println!("skipped"),
        result => result??,
    }
    Ok(())
}

#[rustfmt::skip]
async fn guard(client: &Client) -> Outcome<()> {
    let mut guard = client.lock("reports/nightly").acquire().await?;
    let result = tokio::select! {
        biased;
        Some(reason) = guard.lost() => Err(std::io::Error::other(reason)),
        result = write_report(guard.fence()) => result,
    };
    guard.release().await?;
    result?;
    Ok(())
}

#[rustfmt::skip]
async fn release_on_drop(client: &Client) -> Outcome<()> {
    let guard = client.lock("cache/rebuild").acquire().await?.release_on_drop();
    write_report(guard.fence()).await?; // An early return releases the lock too.
    Ok(())
}

#[rustfmt::skip]
async fn session(client: &Client) -> Outcome<()> {
    let mut session = client.session().ttl(Duration::from_secs(10)).open().await?;
    let first = client.lock("part/1").session(&session).acquire().await?;
    let second = client.lock("part/2").session(&session).wait_forever().acquire().await?;
    session.end().await?; // Releases both locks.
    Ok(())
}

#[rustfmt::skip]
async fn election(client: &Client) -> Outcome<()> {
    let election = client.election("dispatch").owner("node-1").ttl(Duration::from_secs(10));
    let mut lead = election.campaign(json!({"url": "http://node-1/"})).await?;
    tokio::select! {
        biased;
        Some(reason) = lead.lost() => return Err(reason.into()),
        () = dispatch(lead.fence()) => {}
    }
    lead.proclaim(&json!({"url": "http://node-1/", "draining": true})).await?;
    lead.hand_over("node-2").await?; // Or lead.resign().
    Ok(())
}

#[rustfmt::skip]
async fn watch(client: &Client) -> Outcome<()> {
    let page = Page { prefix: Some("jobs/".into()), ..Page::default() };
    let list = client.list(&page, Consistency::Linearizable).await?;
    let mut watch = client.watch("jobs/", Some(list.seq));
    loop {
        match watch.next().await? {
            WatchItem::Event { kind, event, .. } => println!("{kind} {} {}", event.name, event.owner),
            WatchItem::Reset(reset) => relist(reset.seq).await?, // Events were missed.
        }
    }
}

async fn send_report(fence: u64) -> std::io::Result<()> {
    Ok(())
}

fn export_batch(batch: u32, fence: u64) {}

async fn dispatch(fence: u64) {}

async fn relist(seq: u64) -> Outcome<()> {
    Ok(())
}
