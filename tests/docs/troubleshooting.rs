//! Runs the commands of the troubleshooting page, and provokes the main errors that it quotes.

use holdfast_api::ErrorCode;
use holdfast_tests::{Cluster, LoopbackHost, PATIENCE, Setup, eventually};
use tempfile::TempDir;

use crate::terminal::{Terminal, shell};
use crate::{BASE_PORT, block_of, stdout, text};

const PAGE: &str = "docs/troubleshooting.md";
const SHOWN_FENCE: &str = "460331241442817";

/// A user's shell in an empty directory.
struct User {
    directory: TempDir,
    endpoint: String,
}

impl User {
    fn of(cluster: &Cluster) -> Self {
        Self { directory: TempDir::new().unwrap(), endpoint: cluster.node(1).addresses().client.to_string() }
    }

    /// Runs commands that must succeed, and returns their output.
    fn run(&self, lines: &str) -> String {
        let mut command = shell(&lines.replace(&format!("localhost:{BASE_PORT}"), &self.endpoint));
        command.current_dir(&self.directory).env("no_proxy", "*");
        command.env("HOLDFAST_ENDPOINTS", &self.endpoint).env("HOLDFAST_TIMEOUT", "60s");
        stdout(&command.output().unwrap())
    }

    fn error_of(&self, arguments: &str) -> String {
        self.run(&format!("! timeout 90 holdfast {arguments} 2>&1"))
    }

    fn gets(&self, quote: &str, arguments: &str) {
        assert_quoted(quote, &self.error_of(arguments));
    }

    /// For errors that the client retries until its timeout, which may expire before a busy node has responded.
    async fn gets_after_retries(&self, quote: &str, endpoint: &str) {
        let arguments = format!("get deploy --timeout 1s --endpoints {endpoint}");
        let error = eventually(PATIENCE, quote, async || {
            Some(self.error_of(&arguments)).filter(|error| !error.contains("node responded"))
        });
        assert_quoted(quote, &error.await);
    }
}

fn assert_quoted(quote: &str, output: &str) {
    assert!(text(PAGE).contains(&format!("`{quote}`")), "the page does not quote `{quote}`");
    assert!(output.contains(quote), "`{quote}` is not in: {output}");
}

#[test]
fn the_page_covers_every_error_code_and_readiness_check() {
    let (page, checks) = (text(PAGE), text("docs/operate/health.md"));
    let unready =
        checks.lines().filter_map(|row| Some(row.strip_prefix("| `")?.split_once("` | unready |")?.0));
    let mut quotes: Vec<_> = unready.map(|check| format!("`[-] {check}`")).collect();
    assert!(!quotes.is_empty(), "the table of checks has another format");
    quotes.extend(ErrorCode::ALL.iter().map(|code| format!("`{}`", code.as_str())));
    quotes.retain(|quote| !page.contains(quote));
    assert!(quotes.is_empty(), "the page has no entry for {quotes:?}");
}

#[tokio::test]
async fn the_commands_diagnose_and_release_a_stuck_lock() {
    let cluster = Cluster::start(1).await;
    let user = User::of(&cluster);
    let grant = user.run("holdfast acquire deploy --ttl 1h --json");
    let grant: serde_json::Value = serde_json::from_str(&grant).unwrap();
    user.gets("the lock is held by", "lock deploy --no-wait -- true");
    user.gets("wait_timeout", "acquire deploy --wait 100ms --json");
    user.gets("not_holder", "renew deploy --token a-token-that-was-never-used");
    user.run("holdfast lock nightly --once 24h -- true");
    user.gets("already_done", "acquire nightly --once 24h --json");
    assert_eq!(user.run("holdfast lock nightly -- echo ran"), "ran\n");

    let page = text(PAGE).replace(SHOWN_FENCE, &grant["fence"].to_string());
    Terminal::new(user.endpoint.clone()).play(&page).unwrap();
    let blocks = page.split("```sh\n").skip(1).map(|rest| rest.split_once("\n```").unwrap().0);
    // The TLS test runs the others.
    for block in blocks.filter(|block| !block.contains("--certs")) {
        user.run(block);
    }
    user.gets("lease_forced", &format!("renew deploy --token {}", grant["token"]));
    assert_quoted("forced", &user.run(&block_of(PAGE, "sh", "history deploy")));
}

#[tokio::test]
async fn wrong_addresses_cause_the_quoted_errors() {
    let cluster = Setup::nodes(1).with_redis().start().await;
    let (user, node) = (User::of(&cluster), cluster.node(1));
    user.gets("does not serve this API path", &format!("get deploy --endpoints {}/ui", user.endpoint));
    user.gets("does not speak TLS", &format!("get deploy --endpoints https://{}", user.endpoint));
    user.gets_after_retries("the server closed the connection", &node.addresses().peer.to_string()).await;
    user.gets_after_retries("the server does not speak HTTP", &node.redis_addr().to_string()).await;
    node.pause();
    user.gets("no node responded in time", "get deploy --timeout 1s");
    node.kill();
    user.gets_after_retries("Connection refused", &user.endpoint).await;
}

#[test]
fn wrong_credentials_cause_the_quoted_errors() {
    let cluster = Setup::nodes(1).make();
    let (user, node) = (User::of(&cluster), cluster.node(1));
    user.run(&format!(
        "holdfast certs ca; holdfast certs node n1 --host {}; holdfast certs client billing
         mkdir anonymous other-ca; cp ca.crt anonymous; cd other-ca; holdfast certs ca",
        node.addresses().client.ip()
    ));
    node.start_with_variable("HOLDFAST_CERTS", user.directory.path().join("n1").to_str().unwrap());
    user.run("holdfast get deploy --certs billing"); // Waits until the node is ready.
    assert!(user.run(&block_of(PAGE, "sh", "--certs billing")).contains("billing"));
    user.gets("tls_required", "cluster status");
    let on_a_node = block_of(PAGE, "sh", "sudo ").replace("sudo ", "").replace("/etc/holdfast/certs", "n1");
    assert!(user.run(&on_a_node).contains("leader"));
    user.gets(
        "no certificate directory is configured",
        &format!("whoami --endpoints https://{}", user.endpoint),
    );
    user.gets("is not issued by a trusted CA", "whoami --certs other-ca");
    user.gets("unauthenticated", "get deploy --certs anonymous");
    user.gets("forbidden", "cluster backup locks.hfbackup --certs billing");
}

#[tokio::test]
async fn a_missing_member_causes_the_quoted_errors() {
    let cluster = Setup::nodes(2).with_redis().make();
    let (user, node) = (User::of(&cluster), cluster.node(1));
    node.start();
    node.alive(PATIENCE).await;
    node.wait_for_log("does not respond at").await;
    user.gets_after_retries("the cluster has no leader", &user.endpoint).await;
    let checks = user.run(&block_of(PAGE, "sh", "readyz"));
    for quote in ["[-] leader", "[-] recovery", "does not respond at"] {
        assert_quoted(quote, &checks);
    }
    assert_quoted("LOADING", &format!("{:?}", node.redis().await.call(&["SET", "deploy", "a"]).await));
}

#[tokio::test]
async fn a_node_that_cannot_start_prints_the_quoted_errors() {
    let cluster = Cluster::start(1).await;
    let (user, node) = (User::of(&cluster), cluster.node(1));
    let free = LoopbackHost::choose().reserve(1)[0];
    let serve = format!("serve --peer-listen {}", free.peer);
    user.gets(
        "Address already in use",
        &format!("{serve} --listen {} --node-id 1 --data-dir new", user.endpoint),
    );

    user.run("holdfast cluster backup locks.hfbackup; echo 'join = \"n1:7101\"' >joined.toml");
    let restore = "restore locks.hfbackup --node-id 1";
    user.gets("is not empty", &format!("{restore} --data-dir '{}'", node.data_dir().display()));
    user.gets("cannot determine the members", &format!("{restore} --data-dir restored --config joined.toml"));

    let serve = format!("{serve} --listen {} --data-dir '{}'", free.client, node.data_dir().display());
    user.gets("is in use by another process", &format!("{serve} --node-id 1"));
    node.kill();
    user.gets("the data directory belongs to node", &format!("{serve} --node-id 2"));
    user.run("echo 'nodeid = 1' >holdfast.toml");
    user.gets("unknown field", &format!("{serve} --config holdfast.toml"));
    user.run("echo 'election_timeout = 500ms' >holdfast.toml");
    user.gets("TOML parse error", &format!("{serve} --config holdfast.toml"));
    std::fs::remove_file(node.data_dir().join("identity.hf")).unwrap();
    user.gets("identity.hf is missing", &format!("{serve} --node-id 1"));
}
