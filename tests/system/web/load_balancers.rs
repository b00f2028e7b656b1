//! Load balancers in front of a cluster, configured as in docs/operate/load-balancer.md.

use std::fs::{self, File};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use holdfast_tests::{Attempt, Client, Cluster, LoopbackHost, PATIENCE, Setup, eventually};
use tempfile::TempDir;
use test_support::require_program;

/// The required number of consecutive successes, which is enough to reach each node several times.
const CALLS: usize = 30;

/// The page's code blocks in this language.
pub(super) fn blocks(language: &str) -> Vec<String> {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/operate/load-balancer.md");
    let page = fs::read_to_string(page).unwrap();
    let start = format!("```{language}\n");
    let blocks = page.split(&start).skip(1).filter_map(|rest| rest.split("\n```").next());
    blocks.map(|block| format!("{block}\n")).collect()
}

/// Two ready nodes, and one whose peers never start.
struct Nodes {
    cluster: Cluster,
    unready: Cluster,
}

impl Nodes {
    async fn start() -> Self {
        let cluster = Cluster::start(2).await;
        let unready = Setup::nodes(2).make();
        unready.node(1).start();
        unready.node(1).alive(PATIENCE).await;
        Self { cluster, unready }
    }

    fn addresses(&self) -> Servers {
        [self.unready.node(1), self.cluster.node(1), self.cluster.node(2)].map(|node| node.addresses().client)
    }
}

/// The client addresses of the three nodes behind a load balancer.
type Servers = [SocketAddr; 3];

/// Substitutes the nodes' addresses and the listen address `at` into the documented configuration.
fn fill_in(lines: &str, nodes: &Servers, at: SocketAddr) -> String {
    let filled = nodes.iter().zip(1..).fold(lines.to_owned(), |lines, (node, id)| {
        let shown = format!("10.0.0.{id}:7101");
        assert!(lines.contains(&shown), "{lines}");
        lines.replace(&shown, &node.to_string())
    });
    filled.replace("bind :7100", &format!("bind {at}")).replace("listen 7100;", &format!("listen {at};"))
}

/// A load balancer process with its own directory, killed on drop.
pub(super) struct Balancer {
    process: Child,
    pub(super) client: Client,
    directory: TempDir,
}

impl Balancer {
    fn start(mut command: Command, directory: TempDir, at: SocketAddr) -> Self {
        let log = File::create(directory.path().join("log")).unwrap();
        command.current_dir(directory.path());
        command.stdin(Stdio::null()).stdout(log.try_clone().unwrap()).stderr(log);
        Self { process: command.spawn().unwrap(), client: Client::new(format!("http://{at}")), directory }
    }

    /// Whether an acquire and a release succeed through the load balancer, for a lock name that contains a slash.
    async fn serves(&self) -> bool {
        // Use a short TTL, because the release may go to the node that is not ready.
        let attempt = Attempt::at("jobs/nightly").ttl_ms(1_000);
        let acquired = self.client.acquire(&attempt).await;
        acquired.is_ok_and(|response| response.is_ok())
            && self.client.release(&attempt).await.is_ok_and(|response| response.is_ok())
    }

    /// Waits for enough consecutive successes, and for one request that waits longer than a health check interval.
    async fn passes_over_the_node_that_is_not_ready(&self) {
        eventually(PATIENCE, "all calls are served", async || {
            for _ in 0..CALLS {
                if !self.serves().await {
                    return None;
                }
            }
            Some(())
        })
        .await;
        let (holder, waiter) = (Attempt::at("db").ttl_ms(3_000), Attempt::at("db").wait_ms(30_000));
        self.client.acquire(&holder).await.unwrap().ok();
        let waited = self.client.acquire(&waiter).await.unwrap().ok();
        assert!(waited.took > Duration::from_secs(2), "{:?}", waited.took);
        self.client.release(&waiter).await.unwrap().ok();
    }
}

impl Drop for Balancer {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
        if std::thread::panicking() {
            eprintln!("{}", fs::read_to_string(self.directory.path().join("log")).unwrap_or_default());
        }
    }
}

fn place() -> (TempDir, SocketAddr) {
    (TempDir::with_prefix("holdfast-balancer-").unwrap(), LoopbackHost::choose().reserve(1)[0].client)
}

pub(super) fn haproxy(program: &Path, lines: &str, nodes: &Servers) -> Balancer {
    let (directory, at) = place();
    fs::write(directory.path().join("haproxy.cfg"), fill_in(lines, nodes, at)).unwrap();
    let mut command = Command::new(program);
    command.args(["-db", "-f", "haproxy.cfg"]);
    Balancer::start(command, directory, at)
}

pub(super) fn nginx(program: &Path, lines: &[String], nodes: &Servers) -> Balancer {
    let (directory, at) = place();
    let [lines, limits] = lines else { panic!("the page has two files for nginx") };
    let lines = fill_in(lines, nodes, at);
    // Run as a single process that is easy to kill, with all its files in the temporary directory.
    let temporary =
        ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|of| format!("{of}_temp_path {of};\n"));
    let config = format!(
        "daemon off;\nmaster_process off;\npid pid;\nerror_log stderr;\n{limits}http {{\naccess_log off;\n{}{lines}}}\n",
        temporary.concat()
    );
    fs::write(directory.path().join("nginx.conf"), config).unwrap();
    let mut command = Command::new(program);
    command.arg("-p").arg(directory.path()).args(["-c", "nginx.conf", "-e", "stderr"]);
    Balancer::start(command, directory, at)
}

fn traefik(program: &Path, lines: &[String], nodes: &Servers) -> Balancer {
    let (directory, at) = place();
    let [process, routes] = lines else { panic!("the page has two files for Traefik") };
    let process = process.replace(":7100", &at.to_string()).replace("/etc/traefik/", "");
    let process = process + "global: {checkNewVersion: false}\n"; // It asks its makers otherwise.
    fs::write(directory.path().join("traefik.yml"), process).unwrap();
    fs::write(directory.path().join("holdfast.yml"), fill_in(routes, nodes, at)).unwrap();
    let mut command = Command::new(program);
    command.arg("--configFile=traefik.yml");
    Balancer::start(command, directory, at)
}

#[tokio::test(flavor = "multi_thread")]
async fn load_balancers_skip_a_node_that_is_not_ready() {
    let running = Nodes::start().await;
    let nodes = running.addresses();
    if let Some(program) = require_program("haproxy") {
        let lines = &blocks("haproxy")[0];
        haproxy(&program, lines, &nodes).passes_over_the_node_that_is_not_ready().await;
        // A typical configuration, with the default health check method and no retries.
        let usual = lines.replace("httpchk GET", "httpchk OPTIONS").replace("retry-on", "# retry-on");
        assert_ne!(*lines, usual);
        haproxy(&program, &usual, &nodes).passes_over_the_node_that_is_not_ready().await;
    }
    if let Some(program) = require_program("nginx") {
        nginx(&program, &blocks("nginx"), &nodes).passes_over_the_node_that_is_not_ready().await;
    }
    if let Some(program) = require_program("traefik") {
        traefik(&program, &blocks("yaml"), &nodes).passes_over_the_node_that_is_not_ready().await;
    }
}
