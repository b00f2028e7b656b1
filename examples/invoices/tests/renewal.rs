//! A run that takes longer than its lease.

#![allow(clippy::unwrap_used, reason = "a test may")]

use std::process::Command;

use demo_harness::{Cluster, DemoError, Harness, Worker};

fn instance(harness: &mut Harness, cluster: &Cluster, name: &str) -> Worker {
    let mut command = Command::new(env!("CARGO_BIN_EXE_invoices"));
    command.args(["run-once", "--endpoints", &cluster.endpoints().join(","), "--month", "2026-11"]);
    command.args(["--owner", name, "--ttl", "1s", "--customers", "6", "--work", "500ms", "--db"]);
    command.arg(harness.directory().join("invoices.db"));
    harness.start(name, command).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_that_takes_longer_than_its_lease_keeps_its_lock() -> Result<(), DemoError> {
    let mut harness = Harness::open()?;
    let cluster = Cluster::start(&mut harness).await?;
    let mut long = instance(&mut harness, &cluster, "long");
    let fence = harness.line(&long, "acquired").await?.number("fence")?;
    // Four invoices take 2 s, which is twice the TTL.
    harness.line(&long, "wrote the invoice for customer 4 ").await?;
    let mut late = instance(&mut harness, &cluster, "late");
    assert_eq!(harness.line(&late, "skipping").await?.number("held by long with fence")?, fence);
    assert!(harness.end(&mut late).await?.success());
    harness.line(&long, "finished invoicing: 6 written, 0 already existed").await?;
    assert!(harness.end(&mut long).await?.success());
    cluster.close(&mut harness).await
}
