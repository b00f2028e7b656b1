//! The client library against a server that follows a script.

#![allow(clippy::unwrap_used, reason = "a test may")]

mod access;
mod acquiring;
mod calls;
mod cancellation;
mod certificate_cases;
mod certificates;
mod conformance;
mod crashed_holder;
mod descriptor_limit;
mod dns;
mod elections;
mod environment;
mod fake;
mod guards;
mod hold_options;
mod host_names;
mod losses;
mod many;
mod recovery;
mod releases;
mod rerun;
mod schedule;
mod scoped;
mod send;
mod sessions;
mod waiting;
mod watching;

use std::time::Duration;

use holdfast_client::{Client, Guard, LockRequest};

/// The TTL for tests that wait for a lease to expire.
const SHORT: Duration = Duration::from_millis(400);
/// The TTL for tests whose lease must not expire, even on a busy machine.
const LONG: Duration = Duration::from_secs(6);

fn client(fakes: &[&fake::Fake]) -> Client {
    Client::builder().endpoints(fakes.iter().map(|fake| fake.url())).build().unwrap()
}

fn request(client: &Client, ttl: Duration) -> LockRequest {
    client.lock("db").ttl(ttl).owner("tester")
}

async fn hold(client: &Client, ttl: Duration) -> Guard {
    request(client, ttl).acquire().await.unwrap()
}

/// A fake that accepts every request with this TTL.
async fn agreeing(ttl: Duration) -> fake::Fake {
    let ttl_ms = u64::try_from(ttl.as_millis()).unwrap();
    fake::Fake::start(move |seen| fake::agree(seen, ttl_ms)).await
}
