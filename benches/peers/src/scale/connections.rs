//! What connections cost: the handshakes of clients whose node has died, and the memory of idle ones.

use std::time::Duration;

use futures_util::{StreamExt, TryStreamExt, stream};
use holdfast_bench::holdfast::Holdfast;
use holdfast_bench::{LockClient, Placement, Settings, Target, TargetError};
use tokio::time::Instant;

use super::fixture::{FILLING_CLIENTS, Fixture, IDLE_BEFORE_READING};
use crate::error::RunError;
use crate::markdown::number;
use crate::record::Record;

const CLIENTS: usize = 10_000;

pub(super) async fn run(fixture: &Fixture, record: &mut Record) -> Result<(), RunError> {
    let (count, credentials) = (fixture.count(CLIENTS), fixture.cluster.credentials());
    let connect = async |number| {
        // Each client has a TLS configuration of its own, so none resumes another's session.
        let node = Holdfast::open_with(&fixture.cluster.urls[..1], Placement::All, &credentials).await?;
        let settings = Settings { number, owner: "idle".into(), ttl: Duration::from_secs(3_600) };
        let mut client = node.connect(settings).await?;
        client.acquire(&format!("idle.{number}"), Duration::ZERO).await?;
        Ok::<_, TargetError>(client)
    };
    let (before, begin) = (fixture.resident()?, Instant::now());
    let clients: Vec<_> =
        stream::iter(0..count).map(connect).buffer_unordered(FILLING_CLIENTS).try_collect().await?;
    let seconds = begin.elapsed().as_secs_f64();
    tokio::time::sleep(IDLE_BEFORE_READING).await;
    let grown = fixture.resident()?.saturating_sub(before);
    drop(clients);
    let row = format!("{} idle clients{}", number(count as f64), fixture.with_tls());
    record.add_growth(&row, "memory of each", format!("{:.1} KiB", grown as f64 / count as f64 / 1_024.0));
    record.add_growth(&row, "added a second", number(count as f64 / seconds));
    Ok(())
}
