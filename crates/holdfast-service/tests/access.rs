//! Permissions, limits and the audit log, tested directly on one node's service, without HTTP or Redis.

#![allow(clippy::unwrap_used, reason = "a test that meets a surprise has failed")]

use holdfast_access::ApiKey;
use holdfast_api::{AcquireRequest, Acquisition, ErrorCode, Grant, Session, Validate};
use holdfast_core::{Fence, Intervention, LockName, Owner, Reason, Run, Ttl, WaitKind};
use holdfast_service::node::NodeOptions;
use holdfast_service::{
    AcquireResult, AuditConfig, AuditLog, Authorization, Client, Consistency, Operation, Protocol,
    RequestContext, Scope, Service, ServiceResult,
};
use serde_json::{Value, json};
use tempfile::TempDir;

struct Node {
    service: Service,
    directory: TempDir,
}

fn key(caller: &str) -> ApiKey {
    ApiKey::from_random([caller.as_bytes()[0]; 32])
}

fn lock(name: &str) -> LockName {
    LockName::new(name).unwrap()
}

fn request(body: Value) -> ServiceResult<Acquisition> {
    Ok(AcquireRequest::read(body.to_string().as_bytes())?)
}

impl Node {
    /// A node whose access policy has `root` and these callers. Their names begin with different letters.
    async fn start(callers: &[(&str, &str)]) -> Self {
        let (directory, peer_listener) =
            (TempDir::new().unwrap(), std::net::TcpListener::bind("127.0.0.1:0").unwrap());
        let audit =
            AuditLog::open(1, &AuditConfig { level: None, file: Some(directory.path().join("audit")) });
        let options = NodeOptions::for_tests(1, directory.path().join("data"), peer_listener);
        let node = Self { service: Service::open(options, audit.unwrap()).await.unwrap(), directory };
        node.service.ready().await;
        node.apply(0, callers).await;
        node
    }

    async fn apply(&self, replaces: u64, callers: &[(&str, &str)]) {
        let section = |(name, permissions): &(&str, &str)| {
            format!("[{name}]\nkeys = ['{}']\n{permissions}\n", key(name).hash())
        };
        let root = ("root", "admin = true\nhold = ['*']\noperate = ['*']");
        let text: String = callers.iter().chain([&root]).map(section).collect();
        self.service.apply_access(&self.context("root"), &text, replaces).await.unwrap();
    }

    fn context(&self, caller: &str) -> RequestContext {
        let authorization = Authorization::Key(key(caller).hash());
        let client = Client { protocol: Protocol::Http, address: None, certificate: None, authorization };
        self.service.context(client, format!("by-{caller}"), None)
    }

    async fn acquire(&self, caller: &str, name: &str, body: Value) -> Result<Grant, ErrorCode> {
        let (context, lock) = (self.context(caller), lock(name));
        let acquired = self.service.acquire(&context, &lock, WaitKind::Lock, request(body)).await;
        let AcquireResult::Granted(granted) = acquired.map_err(|error| error.code())? else {
            panic!("it is queued")
        };
        granted.delivery.delivered();
        Ok(granted.grant)
    }

    async fn session(&self, caller: &str, hold: Option<&str>) -> Session {
        let ttl = Ttl::from_ms(600_000).unwrap();
        let session =
            self.service.open_session(&self.context(caller), None, Owner::default(), ttl).await.unwrap();
        if let Some(name) = hold {
            let body = json!({"session": session.id, "session_token": session.token.expose()});
            self.acquire(caller, name, body).await.unwrap();
        }
        session
    }

    /// Stops the node. Returns the event, lock and answer of each audit line of a caller.
    async fn audited(self, caller: &str) -> Vec<Value> {
        self.service.shutdown().await;
        let text = std::fs::read_to_string(self.directory.path().join("audit")).unwrap();
        let lines = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let own = lines.filter(|line| line["caller"] == caller);
        own.map(|line| json!([line["event"], line["lock"], line["answer"]])).collect()
    }
}

#[tokio::test]
async fn an_operation_checks_permission_and_quota_and_audits_refusals() {
    let node = Node::start(&[("billing", "hold = ['a*']\nmost = { holds = 1 }")]).await;
    node.acquire("billing", "a1", json!({})).await.unwrap();
    assert_eq!(node.acquire("billing", "b", json!({})).await, Err(ErrorCode::Forbidden));
    assert_eq!(node.acquire("billing", "a2", json!({})).await, Err(ErrorCode::QuotaFull));
    assert_eq!(node.acquire("unknown", "a3", json!({})).await, Err(ErrorCode::Unauthenticated));
    assert_eq!(
        node.audited("billing").await,
        [json!(["refused", "b", "forbidden"]), json!(["refused", "a2", "quota_full"])]
    );
}

#[tokio::test]
async fn an_early_admission_opens_no_other_lock_and_counts_once_against_the_rate_limit() {
    let node = Node::start(&[("billing", "read = ['a']\nmost = { calls_per_s = 1 }")]).await;
    let (context, allowed) = (node.context("billing"), lock("a"));
    node.service.admit(&context, Operation::GetLock, &Scope::Lock(&allowed)).await.unwrap();
    node.service.get_lock(&context, &allowed, Consistency::Stale).await.unwrap();
    let other = node.service.get_lock(&context, &lock("b"), Consistency::Stale).await;
    assert_eq!(other.unwrap_err().code(), ErrorCode::Forbidden);
}

#[tokio::test]
async fn a_privileged_call_is_audited_once_also_if_it_is_dropped() {
    let node = Node::start(&[("oncall", "operate = ['a']")]).await;
    let (fence, name) = (Fence(node.acquire("root", "a", json!({})).await.unwrap().fence), lock("a"));
    let by = Intervention { by: Owner::default(), reason: Reason::new("stuck").unwrap() };
    node.service.force_release(&node.context("oncall"), &name, fence, by).await.unwrap();
    node.service.admit(&node.context("oncall"), Operation::SetLimit, &Scope::Lock(&name)).await.unwrap();
    assert_eq!(
        node.audited("oncall").await,
        [json!(["privileged", "a", "ok"]), json!(["privileged", "a", "disconnected"])]
    );
}

#[tokio::test]
async fn a_queued_acquire_ends_when_it_is_granted_or_loses_its_permission() {
    let node = Node::start(&[("billing", "hold = ['a']"), ("shop", "hold = ['a']")]).await;
    let (held, name) = (node.acquire("root", "a", json!({"ttl_ms": 600_000})).await.unwrap(), lock("a"));
    let (contexts, mut waits) = (["billing", "shop"].map(|caller| node.context(caller)), Vec::new());
    for context in &contexts {
        let acquired =
            node.service.acquire(context, &name, WaitKind::Lock, request(json!({"wait_ms": 600_000}))).await;
        let Ok(AcquireResult::Queued(wait)) = acquired else { panic!("it is not queued") };
        waits.push(wait);
    }
    node.apply(1, &[("billing", "read = ['a']"), ("shop", "hold = ['a']")]).await;
    assert_eq!(waits.remove(0).await.unwrap_err().code(), ErrorCode::Forbidden);
    node.service.release(&node.context("root"), &name, &held.token, Run::Incomplete).await.unwrap();
    assert!(waits.remove(0).await.unwrap().grant.fence > held.fence);
}

#[tokio::test]
async fn a_caller_sees_only_its_own_sessions_and_those_with_a_readable_lock() {
    let node = Node::start(&[("team", "hold = ['a/*']")]).await;
    let mut ids = Vec::new();
    for (caller, hold) in
        [("root", None), ("team", None), ("root", Some("b")), ("root", Some("a/1")), ("root", None)]
    {
        ids.push(node.session(caller, hold).await.id);
    }
    let list = async |caller, after: Option<&str>, limit| {
        let after = after.and_then(holdfast_api::parse_session_id);
        let page = node
            .service
            .list_sessions(&node.context(caller), after, limit, Consistency::Linearizable)
            .await
            .unwrap();
        (page.sessions.into_iter().map(|session| session.id).collect::<Vec<_>>(), page.next)
    };
    assert_eq!(list("root", None, 9).await, (ids.clone(), None));
    assert_eq!(list("team", None, 1).await, (vec![ids[1].clone()], Some(ids[1].clone())));
    assert_eq!(list("team", Some(&ids[1]), 1).await, (vec![ids[3].clone()], None));
    for (id, is_seen) in ids.iter().zip([false, true, false, true, false]) {
        let found = node.service.get_session(&node.context("team"), id, Consistency::Linearizable).await;
        assert_eq!(found.err().map(|error| error.code()), (!is_seen).then_some(ErrorCode::SessionNotFound));
    }
}
