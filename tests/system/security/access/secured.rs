//! A cluster with certificates, and callers with any kind of credentials.

use std::path::PathBuf;

use holdfast_access::ApiKey;
use holdfast_tests::{Cluster, PATIENCE, Setup, eventually, new_token};
use holdfast_tls::{Authority, Certificates, Subject, Validity};
use reqwest::Response;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub(crate) struct Secured {
    pub(crate) cluster: Cluster,
    /// An operator, at node 1.
    pub(crate) olga: Caller,
    directory: TempDir,
}

impl Secured {
    /// Starts one node that enforces this access policy.
    pub(crate) async fn with_text(text: &str) -> Self {
        let secured = Self::start(Setup::nodes(1), &[]).await;
        secured.apply(text).await;
        secured
    }

    pub(crate) async fn start(mut setup: Setup, args: &[&str]) -> Self {
        let directory = TempDir::new().unwrap();
        let path = |name: &str| directory.path().join(name);
        setup.args.extend(
            ["--certs", path("node").to_str().unwrap()].iter().chain(args).map(|arg| (*arg).to_owned()),
        );
        let cluster = setup.make();
        let host = cluster.node(1).addresses().client.ip().to_string();
        let ca = Authority::create(&path("ca"), Validity::days(99)).unwrap();
        for subject in [Subject::node("node", &[&host]).unwrap(), Subject::operator("olga").unwrap()] {
            ca.issue(&subject, Validity::days(90), &path(subject.name())).unwrap();
        }
        cluster.start_all();
        let olga = Caller::new(&cluster, path("olga"));
        for id in cluster.ids() {
            let olga = olga.at(&cluster, id);
            eventually(PATIENCE, "the node is ready", async || {
                olga.send("GET", "/readyz", Value::Null)
                    .await
                    .ok()
                    .filter(|response| response.status() == 200)
            })
            .await;
        }
        Self { cluster, olga, directory }
    }

    /// Returns the certificate directory for `name`, issuing a client certificate if there is none yet.
    pub(crate) fn certs(&self, name: &str) -> PathBuf {
        let directory = self.directory.path().join(name);
        if !directory.exists() {
            let ca = Authority::open(&self.certs("ca")).unwrap();
            ca.issue(&Subject::client(name).unwrap(), Validity::days(90), &directory).unwrap();
        }
        directory
    }

    pub(crate) fn certificate(&self, name: &str) -> Caller {
        Caller::new(&self.cluster, self.certs(name))
    }

    /// A caller without credentials. It uses the CA's directory, which contains no client certificate.
    pub(crate) fn anonymous(&self) -> Caller {
        self.certificate("ca")
    }

    pub(crate) fn key(&self, name: &str) -> Caller {
        self.bearer(key(name).expose())
    }

    pub(crate) fn bearer(&self, secret: &str) -> Caller {
        self.anonymous().authorized(format!("Bearer {secret}"))
    }

    pub(crate) fn plain(&self) -> Caller {
        Caller { url: self.cluster.client(1).url().into(), ..self.anonymous() }
    }

    pub(crate) async fn apply(&self, text: &str) -> Value {
        let replaces = self.olga.get("/v1/access").await.ok()["revision"].clone();
        self.olga.call("PUT", "/v1/access", json!({"text": text, "replaces": replaces})).await.ok()
    }

    /// Sends the head of a plain request, and returns when the node has checked it and asks for the body.
    pub(crate) async fn begin(&self, route: &str, body: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.cluster.node(1).addresses().client).await.unwrap();
        let headers =
            "host: localhost\r\nconnection: close\r\nexpect: 100-continue\r\ncontent-type: application/json";
        let head = format!("{route} HTTP/1.1\r\n{headers}\r\ncontent-length: {}\r\n\r\n", body.len());
        stream.write_all(head.as_bytes()).await.unwrap();
        let mut status = [0; 12];
        stream.read_exact(&mut status).await.unwrap();
        assert_eq!(&status, b"HTTP/1.1 100");
        stream
    }

    pub(crate) async fn queue_becomes(&self, lock: &str, len: u64) {
        eventually(PATIENCE, "the queue has its length", async || {
            (self.olga.get(&format!("/v1/locks/{lock}")).await.ok()["queue_length"] == len).then_some(())
        })
        .await;
    }

    /// Waits for an audit line of node 1 with all these fields.
    pub(crate) async fn audited(&self, fields: Value) -> Value {
        eventually(PATIENCE, &format!("an audit line has {fields}"), async || {
            let log = self.cluster.node(1).log();
            let mut lines = log.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
            lines.find(|line| line["target"] == "audit" && has(line, &fields))
        })
        .await
    }
}

pub(crate) fn has(object: &Value, fields: &Value) -> bool {
    fields.as_object().unwrap().iter().all(|(name, value)| object[name] == *value)
}

/// Derives a deterministic API key from a name.
pub(crate) fn key(name: &str) -> ApiKey {
    ApiKey::from_random(std::array::from_fn(|index| name.as_bytes()[index % name.len()]))
}

/// An access policy section that matches this name's certificate and API key.
pub(crate) fn section(name: &str, permissions: &str) -> String {
    format!("[{name}]\ncertificates = ['{name}']\nkeys = ['{}']\n{permissions}\n", key(name).hash())
}

#[derive(Clone)]
pub(crate) struct Caller {
    pub(crate) url: String,
    http: reqwest::Client,
    authorization: Option<String>,
}

impl Caller {
    fn new(cluster: &Cluster, certs: PathBuf) -> Self {
        let tls = Certificates::open(&certs).unwrap().client_config();
        let http = reqwest::Client::builder()
            .no_proxy()
            .timeout(PATIENCE)
            .tls_backend_preconfigured(tls)
            .build()
            .unwrap();
        Self { url: String::new(), http, authorization: None }.at(cluster, 1)
    }

    pub(crate) fn at(&self, cluster: &Cluster, node: u64) -> Self {
        Self { url: format!("https://{}", cluster.node(node).addresses().client), ..self.clone() }
    }

    pub(crate) fn authorized(self, header: String) -> Self {
        Self { authorization: Some(header), ..self }
    }

    /// Sends one request, without a body if `body` is null, and returns once the response headers arrive.
    pub(crate) async fn send(&self, method: &str, path: &str, body: Value) -> reqwest::Result<Response> {
        let mut request = self.http.request(method.parse().unwrap(), format!("{}{path}", self.url));
        if let Some(header) = &self.authorization {
            request = request.header("authorization", header);
        }
        if body.is_null() { request } else { request.json(&body) }.send().await
    }

    /// Retries the request while the cluster has no leader, as every client must.
    pub(crate) async fn call(&self, method: &str, path: &str, body: Value) -> Reply {
        eventually(PATIENCE, path, async || {
            let reply = Reply::read(self.send(method, path, body.clone()).await.unwrap()).await;
            (reply.status < 503).then_some(reply)
        })
        .await
    }

    pub(crate) async fn get(&self, path: &str) -> Reply {
        self.call("GET", path, Value::Null).await
    }

    pub(crate) async fn post(&self, path: &str, body: Value) -> Reply {
        self.call("POST", path, body).await
    }

    pub(crate) async fn acquire(&self, lock: &str) -> Reply {
        self.post(&format!("/v1/locks/{lock}/acquire"), json!({"token": new_token(), "ttl_ms": 600_000}))
            .await
    }

    /// Sends a request that waits.
    pub(crate) fn spawn(
        &self,
        method: &'static str,
        path: &'static str,
        body: Value,
    ) -> tokio::task::JoinHandle<Reply> {
        let caller = self.clone();
        tokio::spawn(async move { Reply::read(caller.send(method, path, body).await.unwrap()).await })
    }
}

#[derive(Debug)]
pub(crate) struct Reply {
    pub(crate) status: u16,
    pub(crate) headers: reqwest::header::HeaderMap,
    pub(crate) text: String,
}

impl Reply {
    async fn read(response: Response) -> Self {
        Self {
            status: response.status().as_u16(),
            headers: response.headers().clone(),
            text: response.text().await.unwrap(),
        }
    }

    #[track_caller]
    pub(crate) fn ok(&self) -> Value {
        self.is(200, json!({}))
    }

    /// Asserts the status and these fields, and returns the body.
    #[track_caller]
    pub(crate) fn is(&self, status: u16, fields: Value) -> Value {
        let body = serde_json::from_str(&self.text).unwrap_or_default();
        assert!(self.status == status && has(&body, &fields), "expected {status} with {fields}: {self:?}");
        body
    }
}
