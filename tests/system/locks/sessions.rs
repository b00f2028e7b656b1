//! Sessions on real processes.

use std::time::Duration;

use holdfast_tests::{Attempt, Cluster, PATIENCE, Response, RetryingClient, eventually, new_token};
use serde_json::{Value, json};

const LONG_MS: u64 = 600_000;

struct Session {
    id: String,
    token: String,
}

impl Session {
    async fn open(retrying: &RetryingClient, ttl_ms: u64) -> Self {
        let token = new_token();
        let body = json!({"token": token, "ttl_ms": ttl_ms});
        let opened = retrying.post("/v1/sessions", &body, Duration::ZERO).await.ok();
        Self { id: opened.body["id"].as_str().unwrap().to_owned(), token }
    }

    fn path(&self, action: &str) -> String {
        format!("/v1/sessions/{}{action}", self.id)
    }

    fn attempt(&self, lock: &str) -> Attempt {
        Attempt::at(lock).in_session(&self.id, &self.token)
    }

    async fn post(&self, retrying: &RetryingClient, action: &str) -> Response {
        retrying.post(&self.path(action), &json!({"token": self.token}), Duration::ZERO).await
    }

    async fn waits_for(&self, retrying: &RetryingClient, lock: &str) {
        eventually(PATIENCE, "the session waits", async || {
            (retrying.get(&self.path("")).await.ok().body["waits"] == json!([lock])).then_some(())
        })
        .await;
    }
}

fn is_free(lock: &Response) -> bool {
    lock.body["state"] == "free"
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_survives_a_failover_and_ends_atomically() {
    let cluster = Cluster::start(3).await;
    let session = Session::open(&cluster.retrying_client(0), LONG_MS).await;
    let mut fences = Vec::new();
    for node in 0..3 {
        let attempt = session.attempt(&format!("lock {node}"));
        fences.push(cluster.retrying_client(node).acquire(&attempt).await.ok().fence());
    }
    let busy = Attempt::at("busy").ttl_ms(LONG_MS);
    cluster.retrying_client(0).acquire(&busy).await.ok();
    let (retrying, waiting) = (cluster.retrying_client(1), session.attempt("busy").wait_ms(LONG_MS));
    let waits = tokio::spawn(async move { retrying.acquire(&waiting).await });
    session.waits_for(&cluster.retrying_client(2), "busy").await;

    let leader = cluster.leader().await;
    cluster.node(leader).kill();
    cluster.leader_among(&cluster.others(leader)).await;
    session.post(&cluster.retrying_client(1), "/renew").await.ok();
    for (node, fence) in fences.iter().enumerate() {
        let lock = cluster.retrying_client(node).lock(&format!("lock {node}")).await.ok();
        assert_eq!(lock.body["holders"][0]["fence"].as_u64(), Some(*fence));
        assert_eq!(lock.body["holders"][0]["session"], session.id);
    }
    session.waits_for(&cluster.retrying_client(2), "busy").await;

    let ended = session.post(&cluster.retrying_client(2), "/end").await.ok();
    assert_eq!(ended.body, json!({"id": session.id, "ended": true, "released": 3}));
    assert_eq!(waits.await.unwrap().code(), "session_expired");
    for node in 0..3 {
        assert!(is_free(&cluster.retrying_client(node).lock(&format!("lock {node}")).await.ok()));
    }
    assert_eq!(session.post(&cluster.retrying_client(0), "/end").await.ok().body["released"], 3);
    assert_eq!(session.post(&cluster.retrying_client(1), "/renew").await.code(), "session_expired");
    cluster.node(leader).start();
    cluster.equal_digests(&cluster.ids()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_keep_alive_renews_a_thousand_locks_until_it_stops() {
    const LOCKS: usize = 1_000;
    let cluster = Cluster::start(3).await;
    let session = Session::open(&cluster.retrying_client(0), 5_000).await;
    for batch in 0..10 {
        let mut acquires = tokio::task::JoinSet::new();
        for n in batch * LOCKS / 10..(batch + 1) * LOCKS / 10 {
            let (retrying, attempt) = (cluster.retrying_client(n), session.attempt(&format!("many/{n}")));
            acquires.spawn(async move { retrying.acquire(&attempt).await.ok().fence() });
        }
        acquires.join_all().await;
        session.post(&cluster.retrying_client(0), "/renew").await.ok();
    }
    let shown = cluster.retrying_client(1).get(&session.path("")).await.ok();
    assert_eq!(shown.body["holds"].as_array().map(Vec::len), Some(LOCKS));
    assert_eq!(cluster.retrying_client(2).list("many/").await.len(), LOCKS);
    // Another client gets one of the locks once the session expires.
    let next = Attempt::at("many/7").wait_ms(30_000);
    cluster.retrying_client(1).acquire(&next).await.ok();
    let held: Vec<Value> = cluster.retrying_client(2).list("many/").await;
    assert_eq!(held.iter().map(|lock| lock["name"].as_str()).collect::<Vec<_>>(), [Some("many/7")]);
    assert_eq!(cluster.retrying_client(0).get(&session.path("")).await.code(), "session_not_found");
    cluster.equal_digests(&cluster.ids()).await;
}
