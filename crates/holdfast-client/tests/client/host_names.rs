//! Endpoints with host names, while DNS is slow, down or changing.

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use holdfast_client::{Acquire, CallError, Client, Consistency, Credentials, fresh_token};
use test_support::{PATIENCE, eventually, let_pass};
use tokio::net::{TcpSocket, TcpStream};

use crate::dns::{Dns, Health};
use crate::fake::{Fake, Reply, agree, problem};

/// Each test has its own network namespace, so the port is free.
const PORT: u16 = 7101;
/// The resolver's default timeout for one name server.
const DEFAULT_TIMEOUT_S: u32 = 5;
/// With this timeout, a lookup hangs for longer than any test runs.
const LONG_TIMEOUT_S: u32 = 30;
const HOUR: Duration = Duration::from_secs(3_600);

fn isolate(test: &str, timeout_s: u32) -> Option<Dns> {
    Dns::isolate(&format!("host_names::{test}"), timeout_s)
}

fn ip(number: u8) -> Ipv4Addr {
    Ipv4Addr::new(127, 0, 1, number)
}

fn name(number: u8) -> String {
    format!("n{number}.test")
}

fn client(nodes: u8) -> Client {
    let endpoints = (1..=nodes).map(|number| format!("{}:{PORT}", name(number)));
    Client::builder().endpoints(endpoints).build().unwrap()
}

async fn node(dns: &Dns, number: u8, ttl_ms: u64) -> Fake {
    dns.set(&name(number), &[ip(number)]);
    Fake::start_at((ip(number), PORT).into(), move |seen| agree(seen, ttl_ms)).await
}

/// A node of another cluster, which grants every acquire and knows none of our tokens.
async fn foreign_node(number: u8) -> Fake {
    Fake::start_at((ip(number), PORT).into(), |seen| match seen.action.as_str() {
        "acquire" => agree(seen, 30_000),
        _ => problem(409, "not_holder"),
    })
    .await
}

fn lookup_threads() -> usize {
    let threads = std::fs::read_dir("/proc/self/task").unwrap();
    let names = threads.filter_map(|thread| std::fs::read_to_string(thread.ok()?.path().join("comm")).ok());
    names.filter(|name| name.trim() == "holdfast-dns").count()
}

async fn until_resolved(dns: &Dns, nodes: u8) {
    let is_done = || (1..=nodes).all(|number| dns.responses(&name(number)) > 0) && lookup_threads() == 0;
    eventually(PATIENCE, "all names are resolved", async || is_done().then_some(())).await;
}

#[tokio::test]
async fn a_silent_first_name_server_uses_up_neither_the_timeout_nor_the_lease() {
    let test = "a_silent_first_name_server_uses_up_neither_the_timeout_nor_the_lease";
    let Some(dns) = isolate(test, DEFAULT_TIMEOUT_S) else { return };
    dns.set_health(Health::Slow);
    dns.set(&name(1), &[ip(1)]);
    let _nodes = [node(&dns, 2, 4_000).await, node(&dns, 3, 4_000).await];
    let lock = || client(3).lock("db").ttl(Duration::from_secs(4));
    let (immediate, waiting) = (lock(), lock().wait_forever());
    let (immediate, waiting) = tokio::join!(immediate.acquire(), waiting.acquire());
    for mut guard in [immediate.unwrap(), waiting.unwrap()] {
        guard.release().await.unwrap();
    }
}

#[tokio::test]
async fn an_acquire_does_not_wait_for_a_lost_query() {
    let Some(dns) = isolate("an_acquire_does_not_wait_for_a_lost_query", LONG_TIMEOUT_S) else { return };
    let _node = node(&dns, 1, 30_000).await;
    dns.set_health(Health::LosesOneQuery);
    client(1).acquire("db", &Acquire::default()).await.unwrap();
}

#[tokio::test]
async fn an_acquire_gets_past_a_silent_and_a_frozen_address_with_slow_dns() {
    let test = "an_acquire_gets_past_a_silent_and_a_frozen_address_with_slow_dns";
    let Some(dns) = isolate(test, 2) else { return };
    // The kernel drops connection attempts while the listener's queue is full.
    let silent = TcpSocket::new_v4().unwrap();
    silent.bind((ip(1), PORT).into()).unwrap();
    let _silent = (silent.listen(0).unwrap(), TcpStream::connect((ip(1), PORT)).await.unwrap());
    let frozen = Fake::start_at((ip(2), PORT).into(), |_| Reply::Hang).await;
    let _node = node(&dns, 3, 30_000).await;
    dns.set(&name(1), &[ip(1), ip(2), ip(3)]);
    dns.set_health(Health::Slow);
    let client = Client::builder().endpoints([format!("n1.test:{PORT}")]).timeout(PATIENCE).build().unwrap();
    client.acquire("db", &Acquire::default()).await.unwrap();
    assert!(!frozen.all().is_empty());
}

#[tokio::test]
async fn a_name_that_hangs_is_skipped_and_the_request_has_no_effect() {
    let test = "a_name_that_hangs_is_skipped_and_the_request_has_no_effect";
    let Some(dns) = isolate(test, LONG_TIMEOUT_S) else { return };
    let _node = node(&dns, 2, 30_000).await;
    dns.set_health(Health::Silent);
    let builder = Client::builder().endpoints([format!("n1.test:{PORT}, {}:{PORT}", ip(2))]);
    builder.clone().build().unwrap().acquire("db", &Acquire::default()).await.unwrap();

    let client = builder.timeout(Duration::from_millis(300)).build().unwrap();
    let acquired = client.acquire("db", &Acquire::default()).await.map(drop);
    let client = Client::builder().endpoints([format!("n1.test:{PORT}")]).timeout(Duration::from_millis(300));
    let released = client.build().unwrap().release("db", &fresh_token()).await.map(drop);
    for result in [acquired, released] {
        let Err(CallError::Unanswered(error)) = result else { panic!("{result:?}") };
        assert!(!error.may_have_happened && error.said[0].1.starts_with("cannot resolve"), "{error}");
    }
}

#[tokio::test]
async fn a_holder_survives_the_death_of_its_node_without_dns() {
    let test = "a_holder_survives_the_death_of_its_node_without_dns";
    let Some(dns) = isolate(test, LONG_TIMEOUT_S) else { return };
    let (first, second, third) =
        (node(&dns, 1, 5_000).await, node(&dns, 2, 5_000).await, node(&dns, 3, 5_000).await);
    let mut guard = client(3).lock("db").ttl(Duration::from_secs(5)).acquire().await.unwrap();
    until_resolved(&dns, 3).await;
    dns.set_health(Health::Failing);
    drop(first);
    second.until_seen("renew", 1).await;
    dns.set_health(Health::Silent);
    drop(second);
    third.until_seen("renew", 2).await;
    guard.release().await.unwrap();
}

#[tokio::test]
async fn an_acquire_uses_neither_a_remembered_address_nor_a_holders_connection_to_it() {
    let test = "an_acquire_uses_neither_a_remembered_address_nor_a_holders_connection_to_it";
    let Some(dns) = isolate(test, LONG_TIMEOUT_S) else { return };
    let old = node(&dns, 1, 30_000).await;
    assert_eq!(
        Credentials::default().probe(&format!("http://n1.test:{PORT}/readyz"), PATIENCE).await,
        Ok(200)
    );
    let endpoints = Client::builder().endpoints([format!("n1.test:{PORT}")]);
    let client = endpoints.timeout(Duration::from_secs(3)).build().unwrap();
    dns.set_health(Health::Failing);
    client.renew("db", &fresh_token(), None).await.unwrap();
    client.acquire("db", &Acquire::default()).await.unwrap_err();

    let new = node(&dns, 2, 30_000).await;
    dns.set(&name(1), &[ip(2)]);
    dns.set_health(Health::Up);
    client.acquire("db", &Acquire::default()).await.unwrap();
    assert_eq!((old.seen("acquire").len(), new.seen("acquire").len()), (0, 1));
}

#[tokio::test]
async fn a_late_result_is_not_used_by_a_later_acquire() {
    let Some(dns) = isolate("a_late_result_is_not_used_by_a_later_acquire", 2) else { return };
    let (old, new) = (node(&dns, 1, 30_000).await, node(&dns, 2, 30_000).await);
    dns.set_health(Health::Slow);
    client(1).acquire("db", &Acquire::default()).await.unwrap();
    let before = old.all().len();
    dns.set(&name(1), &[ip(2)]);
    until_resolved(&dns, 1).await;
    client(1).acquire("db", &Acquire::default()).await.unwrap();
    assert!(old.all().len() == before && !new.all().is_empty());
}

#[tokio::test]
async fn another_cluster_at_a_remembered_address_does_not_end_a_hold() {
    let test = "another_cluster_at_a_remembered_address_does_not_end_a_hold";
    let Some(dns) = isolate(test, LONG_TIMEOUT_S) else { return };
    dns.set(&name(2), &[ip(2)]);
    let (first, foreign, third) =
        (node(&dns, 1, 30_000).await, foreign_node(2).await, node(&dns, 3, 30_000).await);
    let mut guard = client(3).lock("db").ttl(HOUR).acquire().await.unwrap();
    until_resolved(&dns, 3).await;
    dns.set_health(Health::Failing);
    drop(first);
    guard.release().await.unwrap();
    assert!(!foreign.all().is_empty() && !third.seen("release").is_empty());
}

#[tokio::test]
async fn a_renewal_gets_past_several_foreign_addresses_without_dns() {
    let test = "a_renewal_gets_past_several_foreign_addresses_without_dns";
    let Some(dns) = isolate(test, LONG_TIMEOUT_S) else { return };
    let _nodes = [foreign_node(1).await, foreign_node(2).await, node(&dns, 3, 30_000).await];
    dns.set(&name(1), &[ip(1)]);
    dns.set(&name(2), &[ip(2)]);
    dns.set(&name(4), &[ip(1), ip(2), ip(3)]);
    client(4).acquire("db", &Acquire::default()).await.unwrap();
    until_resolved(&dns, 4).await;
    dns.set_health(Health::Failing);
    client(3).renew("db", &fresh_token(), None).await.unwrap();
    let one_name = Client::builder().endpoints([format!("n4.test:{PORT}")]).build().unwrap();
    one_name.renew("db", &fresh_token(), None).await.unwrap();
}

#[tokio::test]
async fn a_rejection_at_a_remembered_address_counts_once_slow_dns_confirms_the_address() {
    let test = "a_rejection_at_a_remembered_address_counts_once_slow_dns_confirms_the_address";
    let Some(dns) = isolate(test, 1) else { return };
    let _nodes = [foreign_node(1).await, node(&dns, 2, 30_000).await];
    dns.set(&name(1), &[ip(1)]);
    let client =
        || Client::builder().endpoints([format!("n1.test:{PORT}")]).timeout(PATIENCE).build().unwrap();
    client().acquire("db", &Acquire::default()).await.unwrap();
    dns.set_health(Health::Slow);
    let error = client().renew("db", &fresh_token(), None).await.unwrap_err();
    assert!(matches!(error, CallError::Refused(_)), "{error}");

    until_resolved(&dns, 1).await;
    dns.set(&name(1), &[ip(2)]);
    client().renew("db", &fresh_token(), None).await.unwrap();
}

#[tokio::test]
async fn open_connections_keep_working_without_dns() {
    let Some(dns) = isolate("open_connections_keep_working_without_dns", LONG_TIMEOUT_S) else { return };
    let node = node(&dns, 1, 30_000).await;
    let (client, options) = (client(1), Acquire::default());
    client.acquire("db", &options).await.unwrap();
    until_resolved(&dns, 1).await;
    dns.set_health(Health::Silent);
    let concurrent = (0..5).map(|_| client.acquire("db", &options));
    futures_util::future::try_join_all(concurrent).await.unwrap();

    node.now(|seen| if seen.action == "acquire" { Reply::Hang } else { agree(seen, 30_000) });
    let waiting = client.lock("db").wait_forever();
    tokio::select! {
        result = waiting.acquire() => panic!("{result:?}"),
        () = node.until_seen("readyz", 1) => {}
    }
}

#[test]
fn hanging_lookups_neither_pile_up_nor_delay_the_shutdown_of_a_runtime() {
    let test = "hanging_lookups_neither_pile_up_nor_delay_the_shutdown_of_a_runtime";
    let Some(dns) = isolate(test, LONG_TIMEOUT_S) else { return };
    dns.set_health(Health::Silent);
    let began = Instant::now();
    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let calls = (0..20).map(|_| async {
            let url = format!("http://n1.test:{PORT}/readyz");
            let error = Credentials::default().probe(&url, Duration::from_millis(100)).await.unwrap_err();
            assert!(error.contains("cannot resolve"), "{error}");
            client(3).get("db", Consistency::Stale).await
        });
        tokio::select! {
            results = futures_util::future::join_all(calls) => panic!("{results:?}"),
            () = let_pass(Duration::from_millis(2_500)) => assert!((3..=6).contains(&lookup_threads())),
        }
    });
    assert!(began.elapsed() < Duration::from_secs(LONG_TIMEOUT_S.into()));
}
