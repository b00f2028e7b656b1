//! The examples of the Rust client's page. All of them compile, and those that end by themselves run.
#![allow(dead_code, unused_variables, clippy::print_stdout, reason = "the examples are excerpts")]

use std::time::Duration;

use holdfast_client::{Client, Consistency, Page, WatchItem};
use holdfast_tests::Cluster;
use serde_json::json;

type Outcome<T> = Result<T, Box<dyn std::error::Error>>;

#[tokio::test]
async fn the_rust_examples_match_the_page_and_run() {
    let page = crate::text("docs/clients/rust.md");
    let blocks = page.split("```rust\n").skip(1).map(|rest| rest.split("```").next().unwrap());
    for line in blocks.flat_map(str::lines) {
        assert!(include_str!("rust_client.rs").contains(line), "this file lacks {line}");
    }
    let cluster = Cluster::start(1).await;
    let client = Client::builder().endpoints([cluster.client(1).url()]).build().unwrap();
    guard(&client).await.unwrap();
    session(&client).await.unwrap();
}

#[rustfmt::skip]
fn connect() -> Outcome<Client> {
    let client = Client::builder().endpoints(["http://n1:7101", "http://n2:7101", "http://n3:7101"]).build()?;
    Ok(client)
}

#[rustfmt::skip]
async fn guard(client: &Client) -> Outcome<()> {
    let mut guard = client.lock("reports/nightly").ttl(Duration::from_secs(10)).wait(Duration::from_secs(60)).acquire().await?;
    tokio::select! {
        () = job(guard.fence()) => {}
        Some(reason) = guard.lost() => return Err(format!("stopped: {reason}").into()),
    }
    guard.release().await?;
    Ok(())
}

#[rustfmt::skip]
async fn session(client: &Client) -> Outcome<()> {
    let mut session = client.session().ttl(Duration::from_secs(10)).owner("import").open().await?;
    let first = client.lock("part/1").session(&session).acquire().await?;
    let second = client.lock("part/2").session(&session).wait_forever().acquire().await?;
    session.end().await?; // Releases both.
    Ok(())
}

#[rustfmt::skip]
async fn election(client: &Client) -> Outcome<()> {
    let election = client.election("dispatch").owner("node-1").ttl(Duration::from_secs(10));
    let mut lead = election.campaign(json!({"url": "http://node-1/"})).await?; // Waits until it leads.
    lead.proclaim(&json!({"url": "http://node-1/", "draining": true})).await?;
    lead.hand_over("node-2").await?; // Or lead.resign().
    Ok(())
}

#[rustfmt::skip]
async fn watch(client: &Client) -> Outcome<()> {
    let list = client.list(&Page { prefix: Some("jobs/".into()), ..Page::default() }, Consistency::Linearizable).await?;
    let mut watch = client.watch("jobs/", Some(list.seq));
    loop {
        match watch.next().await? {
            WatchItem::Event { kind, event, .. } => println!("{kind} {} {}", event.name, event.owner),
            WatchItem::Reset(reset) => relist(reset.seq).await?, // Events were missed.
        }
    }
}

async fn job(fence: u64) {}

async fn relist(seq: u64) -> Outcome<()> {
    Ok(())
}
