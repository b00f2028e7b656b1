//! Fills one cluster with locks, and measures it at one million and at ten million.

use std::cell::Cell;
use std::time::Duration;

use futures_util::future::try_join_all;
use holdfast_bench::holdfast::Holdfast;
use holdfast_bench::process::resident;
use holdfast_bench::{LockClient, Placement, Settings, Target};
use tokio::time::{Instant, sleep};

use super::args::ScaleArgs;
use super::fixture::{Fixture, IDLE_BEFORE_READING};
use super::{metrics, restart};
use crate::error::RunError;
use crate::host;
use crate::markdown::number;
use crate::progress::progress;
use crate::record::Record;

const SIZES: [usize; 2] = [1_000_000, 10_000_000];
/// Enough to fill the leader's batches.
const LOCKS_IN_FLIGHT: usize = 512;
/// The fill ends early if the machine has less memory left.
const AVAILABLE_BYTES_MIN: u64 = 3 << 30;
const TTL: Duration = Duration::from_secs(86_400);
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(200);

pub(super) async fn run(
    fixture: &mut Fixture,
    args: &ScaleArgs,
    record: &mut Record,
) -> Result<(), RunError> {
    let empty: Vec<u64> = fixture.cluster.pids().into_iter().map(resident).collect::<Result<_, _>>()?;
    let fill = Fill { per_call: args.locks_per_call.into(), ..Fill::default() };
    for size in SIZES.map(|size| fixture.count(size)) {
        let (start, before) = (Instant::now(), fill.granted.get());
        if let Err(error) = fill.up_to(fixture, size, start + args.fill_seconds).await {
            record.add_error(format!("the fill ended at {} of {size} locks: {error}", fill.granted.get()));
        }
        let per_second = (fill.granted.get() - before) as f64 / start.elapsed().as_secs_f64();
        sleep(IDLE_BEFORE_READING).await;
        fixture.cluster.check_alive()?;
        let leader = fixture.leader().await?;
        let held = metrics::value(&fixture.cluster.urls[leader], "holdfast_locks_held").await?;
        let row = format!("{} locks, {} a call", number(held), fill.per_call);
        let mut grown = 0;
        for (pid, empty) in fixture.cluster.pids().into_iter().zip(&empty) {
            grown = grown.max(resident(pid)?.saturating_sub(*empty));
        }
        record.add_growth(&row, "memory of each", format!("{} bytes", number(grown as f64 / held)));
        record.add_growth(&row, "added a second", number(per_second));
        record.add_growth(&row, "pairs:64", fixture.pairs().await?);
        measure_restarts(fixture, &row, record).await?;
    }
    Ok(())
}

/// Restarts a follower twice: with the log that it happens to have, and right after a snapshot.
async fn measure_restarts(fixture: &mut Fixture, row: &str, record: &mut Record) -> Result<(), RunError> {
    let follower = (fixture.leader().await? + 1) % fixture.cluster.urls.len();
    let log_bytes =
        metrics::value(&fixture.cluster.urls[follower], "holdfast_log_since_snapshot_bytes").await?;
    let seconds = restart::time(fixture, follower).await?;
    record.add_growth(
        row,
        "restart (log replayed)",
        format!("{seconds:.1} s ({} MB)", number(log_bytes / 1e6)),
    );
    restart::take_snapshot(fixture, follower).await?;
    let seconds = restart::time(fixture, follower).await?;
    record.add_growth(row, "restart after a snapshot", format!("{seconds:.1} s"));
    Ok(())
}

/// The state that the filling clients share.
#[derive(Default)]
struct Fill {
    per_call: usize,
    /// The number in the next lock's name. A failed call's names are not used again, because its outcome is unknown.
    next_name: Cell<usize>,
    /// Locks that are granted or in flight.
    requested: Cell<usize>,
    granted: Cell<usize>,
    failed_calls: Cell<usize>,
}

impl Fill {
    async fn up_to(&self, fixture: &Fixture, size: usize, deadline: Instant) -> Result<(), RunError> {
        self.requested.set(self.granted.get());
        let target = fixture.target(Placement::Leader).await?;
        let clients = (0..LOCKS_IN_FLIGHT / self.per_call).map(|number| self.client(&target, number, size));
        tokio::select! {
            filled = try_join_all(clients) => filled.map(drop),
            error = self.watch_limits(deadline) => error,
        }
    }

    /// Names have 64 bytes and owners 32, as in the task `memory`.
    async fn client(&self, target: &Holdfast, number: usize, size: usize) -> Result<(), RunError> {
        let settings = Settings { number, owner: format!("bench-{number:026}"), ttl: TTL };
        let mut client = target.connect(settings.clone()).await?;
        while let count @ 1.. = self.per_call.min(size - self.requested.get()) {
            self.requested.update(|requested| requested + count);
            let first = self.next_name.replace(self.next_name.get() + count);
            let names: Vec<String> = (first..first + count).map(|lock| format!("held.{lock:059}")).collect();
            let result = match &names[..] {
                [name] => client.acquire(name, Duration::ZERO).await,
                names => client.acquire_many(names).await,
            };
            let Err(error) = result else {
                self.granted.update(|granted| granted + count);
                continue;
            };
            self.requested.update(|requested| requested - count);
            if self.failed_calls.replace(self.failed_calls.get() + 1) == 0 {
                progress(&format!("first failure of the fill: {error}"));
            }
            sleep(PAUSE_AFTER_FAILURE).await;
            if let Ok(new) = target.connect(settings.clone()).await {
                client = new;
            }
        }
        Ok(())
    }

    /// Reports progress until time or memory runs out.
    async fn watch_limits(&self, deadline: Instant) -> Result<(), RunError> {
        while Instant::now() < deadline {
            sleep(CHECK_INTERVAL).await;
            let (granted, failed, available) =
                (self.granted.get(), self.failed_calls.get(), host::available_bytes()?);
            progress(&format!("{granted} locks, {failed} failed calls, {} MiB available", available >> 20));
            if available < AVAILABLE_BYTES_MIN {
                return Err("the machine is short of memory".into());
            }
        }
        Err("--fill-seconds has passed".into())
    }
}
