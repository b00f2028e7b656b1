//! Two workers get the same event, which is then delivered once more.

use std::path::PathBuf;
use std::process::Command;

use holdfast_client::api::LockState;
use holdfast_client::{Client, Consistency};
use stage::{DemoError, Harness, OutputLine, TIMEOUT, Worker};
use tokio::task::block_in_place;

use crate::report::{APPLIED, BUSY, HOLDS, PAUSES, UNCHANGED};
use crate::stock::Stock;

const LOCK: &str = "stock-sync:warehouse-42";
/// The longest pause before a retry in the first chapter.
const RETRY_AT_MOST_MS: u64 = 2_000;
const RETRY_SOON: [&str; 2] = ["--retry-at-most", "2000ms"];
const DELIVERY: [&str; 6] = ["--event", "evt-1001", "--change", "bolts=40", "--change", "nuts=25"];
const PICKING: [&str; 4] = ["--event", "evt-1002", "--change", "bolts=-5"];
const COUNTING: [&str; 4] = ["--event", "evt-1003", "--change", "nuts=-1"];
/// `EX_TEMPFAIL`: whoever sent the event may send it again later.
const GAVE_UP: i32 = 75;

/// Runs the demo.
pub(crate) async fn run(harness: &mut Harness, endpoints: &[String]) -> Result<(), DemoError> {
    let client = harness.credentials.client(endpoints)?;
    let demo = Demo { client, endpoints: endpoints.join(","), db: harness.folder().join("stock.db") };
    if !demo.is_free().await? {
        return Err(DemoError::Other(format!("somebody holds {LOCK} already")));
    }
    two_get_the_same_event(harness, &demo).await?;
    the_event_comes_once_more(harness, &demo).await?;
    another_event_comes(harness, &demo).await?;
    one_is_never_free(harness, &demo).await
}

struct Demo {
    client: Client,
    endpoints: String,
    db: PathBuf,
}

type Rows<T> = Vec<(String, T)>;

impl Demo {
    fn worker(&self, harness: &mut Harness, name: &str, more: &[&str]) -> Result<Worker, DemoError> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args([
            "sync",
            "--endpoints",
            &self.endpoints,
            "--owner",
            name,
            "--lock",
            LOCK,
            "--ttl",
            "30s",
        ]);
        command.arg("--db").arg(&self.db).args(more);
        harness.start(name, command)
    }

    /// Pieces of each item, and who applied each event.
    fn stock(&self, harness: &Harness) -> Result<(Rows<i64>, Rows<String>), DemoError> {
        let read = || {
            let stock = Stock::open(&self.db)?;
            Ok::<_, rusqlite::Error>((stock.quantities()?, stock.applied()?))
        };
        let (quantities, applied) = block_in_place(read).map_err(DemoError::other)?;
        let pieces: Vec<_> = quantities.iter().map(|(item, pieces)| format!("{item} {pieces}")).collect();
        let events: Vec<_> = applied.iter().map(|(event, worker)| format!("{event} by {worker}")).collect();
        harness.transcript.print(format!("the stock: {}; applied: {}", pieces.join(", "), events.join(", ")));
        Ok((quantities, applied))
    }

    async fn is_free(&self) -> Result<bool, DemoError> {
        let lock = self.client.get(LOCK, Consistency::Linearizable).await;
        Ok(lock.map_err(DemoError::other)?.state == LockState::Free)
    }
}

async fn two_get_the_same_event(harness: &mut Harness, demo: &Demo) -> Result<(), DemoError> {
    harness.transcript.chapter("Two workers get the same event at the same moment.");
    // Whichever gets the lock stops in the middle of its work until the other one has asked for it.
    let flags = [&DELIVERY[..], &RETRY_SOON, &["--pause-in-work"]].concat();
    let mut one = demo.worker(harness, "worker-1", &flags)?;
    let mut two = demo.worker(harness, "worker-2", &flags)?;
    let holds = harness.first_of(&[&one, &two], HOLDS).await?;
    let (first, second) = if holds.is_by(&one) { (&mut one, &mut two) } else { (&mut two, &mut one) };
    harness.line(first, PAUSES).await?;
    first.stopped(TIMEOUT).await?;
    let busy = harness.line(second, BUSY).await?;
    harness.transcript.print(format!("{} goes on", first.name()));
    first.resume()?;
    harness.line(first, APPLIED).await?;
    let first_ended = harness.end(first).await?;

    let holds_later = harness.line(second, HOLDS).await?;
    harness.line(second, PAUSES).await?;
    second.stopped(TIMEOUT).await?;
    second.resume()?;
    harness.line(second, UNCHANGED).await?;
    let second_ended = harness.end(second).await?;
    let (quantities, applied) = demo.stock(harness)?;
    let first = first.name();

    let pause = busy.number("retry 1 of 5 in")?;
    let transcript = &mut harness.transcript;
    transcript.check(format!("the second worker knew who works, and planned a retry after {pause} ms"), {
        busy.text.contains(&format!("held by {first} with")) && is_planned_pause(pause)
    });
    transcript.check("its retry got the lock, with a higher fence", fence(&holds_later)? > fence(&holds)?);
    transcript.check("the event was applied once, by the first worker", {
        applied == [("evt-1001".into(), first.into())]
    });
    transcript.check("the stock has each of its changes once", {
        quantities == [("bolts".into(), 40), ("nuts".into(), 25)]
    });
    transcript.check("both workers exited with 0", first_ended.success() && second_ended.success());
    Ok(())
}

/// At least half of the longest pause, and at most all of it: much more is left of the lease.
fn is_planned_pause(pause_ms: u64) -> bool {
    (RETRY_AT_MOST_MS / 2..=RETRY_AT_MOST_MS).contains(&pause_ms)
}

fn fence(holds: &OutputLine) -> Result<u64, DemoError> {
    holds.number("fence")
}

async fn the_event_comes_once_more(harness: &mut Harness, demo: &Demo) -> Result<(), DemoError> {
    harness
        .transcript
        .chapter("Nobody holds the lock any more, and the queue delivers the same event once more.");
    let mut worker = demo.worker(harness, "worker-1", &DELIVERY)?;
    harness.line(&worker, UNCHANGED).await?;
    let ended = harness.end(&mut worker).await?;
    let (quantities, applied) = demo.stock(harness)?;
    let is_free = demo.is_free().await?;
    harness.transcript.check("it changed nothing: only the store could know", {
        ended.success() && applied.len() == 1 && quantities == [("bolts".into(), 40), ("nuts".into(), 25)]
    });
    harness.transcript.check("the lock is free", is_free);
    Ok(())
}

async fn another_event_comes(harness: &mut Harness, demo: &Demo) -> Result<(), DemoError> {
    harness.transcript.chapter("Another event comes.");
    let mut worker = demo.worker(harness, "worker-2", &PICKING)?;
    harness.line(&worker, APPLIED).await?;
    let ended = harness.end(&mut worker).await?;
    let (quantities, applied) = demo.stock(harness)?;
    harness.transcript.check("it was applied", {
        ended.success() && applied.len() == 2 && quantities == [("bolts".into(), 35), ("nuts".into(), 25)]
    });
    Ok(())
}

async fn one_is_never_free(harness: &mut Harness, demo: &Demo) -> Result<(), DemoError> {
    harness.transcript.chapter("A worker finds the lock held at each of its two retries.");
    let mut slow = demo.worker(harness, "worker-1", &[&COUNTING[..], &["--pause-in-work"]].concat())?;
    harness.line(&slow, PAUSES).await?;
    slow.stopped(TIMEOUT).await?;
    let flags = [&COUNTING[..], &["--retries", "2", "--retry-at-most", "100ms"]].concat();
    let mut other = demo.worker(harness, "worker-2", &flags)?;
    let gave_up = harness.end(&mut other).await?;
    let tries =
        harness.output().filter(|output| output.is_by(&other) && output.text.starts_with(BUSY)).count();
    slow.resume()?;
    harness.line(&slow, APPLIED).await?;
    let ended = harness.end(&mut slow).await?;
    let (quantities, _) = demo.stock(harness)?;
    harness.transcript.check(format!("it gave up after both retries, with status {GAVE_UP}"), {
        tries == 2 && gave_up.code() == Some(GAVE_UP)
    });
    harness.transcript.check("the other one did the work", {
        ended.success() && quantities == [("bolts".into(), 35), ("nuts".into(), 24)]
    });
    Ok(())
}
