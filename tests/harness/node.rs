//! One `holdfast serve` process.

use std::fs::{self, File, OpenOptions};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;
use test_support::{PATIENCE, eventually};

use crate::binary::holdfast;
use crate::client::Client;
use crate::ports::Addresses;
use crate::redis::RedisConnection;
use crate::signal::{self, Signal};

/// Lines of a node's log that are shown when a test fails.
const LOG_LINES_SHOWN: usize = 150;

/// A node's arguments and data directory, and its process if it is running.
#[derive(Debug)]
pub struct Node {
    id: u64,
    addresses: Addresses,
    data_dir: PathBuf,
    log_file: PathBuf,
    args: Vec<String>,
    /// The Redis port and the Sentinel port.
    redis: Option<(SocketAddr, SocketAddr)>,
    client: Client,
    child: Mutex<Option<Child>>,
}

impl Node {
    /// A node that does not run yet. Its log goes to `log_file`.
    pub fn new(
        id: u64,
        addresses: Addresses,
        data_dir: PathBuf,
        log_file: PathBuf,
        args: Vec<String>,
    ) -> Self {
        let client = Client::new(format!("http://{}", addresses.client));
        Self { id, addresses, data_dir, log_file, args, redis: None, client, child: Mutex::new(None) }
    }

    /// The same node with a Redis port and a Sentinel port.
    #[must_use]
    pub fn with_redis(mut self, redis: SocketAddr, sentinel: SocketAddr) -> Self {
        self.redis = Some((redis, sentinel));
        self
    }

    /// The address of the node's Redis port.
    ///
    /// # Panics
    /// If it has none.
    pub fn redis_addr(&self) -> SocketAddr {
        self.redis.expect("the node was set up with Redis").0
    }

    /// The address of the node's Sentinel port.
    ///
    /// # Panics
    /// If it has none.
    pub fn sentinel_addr(&self) -> SocketAddr {
        self.redis.expect("the node was set up with Redis").1
    }

    /// A new connection to its Redis port.
    pub async fn redis(&self) -> RedisConnection {
        RedisConnection::open(self.redis_addr()).await
    }

    /// The node's id.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// The node's listen addresses.
    pub fn addresses(&self) -> Addresses {
        self.addresses
    }

    /// The node's data directory.
    pub fn data_dir(&self) -> &Path {
        &self.data_dir
    }

    /// A client for this node.
    pub fn client(&self) -> Client {
        self.client.clone()
    }

    /// Returns an unstarted node with the same id, addresses and log file, but this data directory and these arguments.
    #[must_use]
    pub fn again(&self, data_dir: PathBuf, args: Vec<String>) -> Self {
        let mut node = Self::new(self.id, self.addresses, data_dir, self.log_file.clone(), args);
        node.redis = self.redis;
        node
    }

    /// Returns an unstarted node with the same id, data directory and log file, but these addresses and arguments.
    #[must_use]
    pub fn moved(&self, addresses: Addresses, args: Vec<String>) -> Self {
        Self::new(self.id, addresses, self.data_dir.clone(), self.log_file.clone(), args)
    }

    /// The node's process id.
    ///
    /// # Panics
    /// If it does not run.
    pub fn pid(&self) -> u32 {
        self.child().as_ref().expect("the node runs").id()
    }

    /// Whether the process has been started and has not exited.
    pub fn is_running(&self) -> bool {
        self.exit_status().is_none() && self.child().is_some()
    }

    /// Starts the process, and does not wait for anything.
    ///
    /// # Panics
    /// If it cannot be started, or runs already.
    pub fn start(&self) {
        self.start_with(&holdfast());
    }

    /// Starts the node with a different binary.
    ///
    /// # Panics
    /// If it cannot be started, or runs already.
    pub fn start_with(&self, program: &Path) {
        self.spawn(&mut Command::new(program));
    }

    /// Starts the node with an extra environment variable.
    ///
    /// # Panics
    /// If it cannot be started, or runs already.
    pub fn start_with_variable(&self, name: &str, value: &str) {
        self.spawn(Command::new(holdfast()).env(name, value));
    }

    /// Starts the node with this command's binary and environment.
    ///
    /// # Panics
    /// If it cannot be started, or runs already.
    pub fn spawn(&self, command: &mut Command) {
        let mut child = self.child();
        assert!(child.is_none(), "node {} runs already", self.id);
        command.arg("serve");
        command.args(["--node-id", &self.id.to_string()]);
        command.args(["--listen", &self.addresses.client.to_string()]);
        command.args(["--peer-listen", &self.addresses.peer.to_string()]);
        command.arg("--data-dir").arg(&self.data_dir);
        if let Some((redis, sentinel)) = self.redis {
            command.args(["--redis-listen", &redis.to_string(), "--sentinel-listen", &sentinel.to_string()]);
        }
        command.args(&self.args);
        command.stdin(Stdio::null()).stdout(self.log_to()).stderr(self.log_to());
        *child = Some(command.spawn().expect("the program can be started"));
    }

    fn log_to(&self) -> File {
        let opened = OpenOptions::new().create(true).append(true).open(&self.log_file);
        opened.expect("the folder of the test can be written to")
    }

    /// Kills the process to simulate a crash.
    pub fn kill(&self) {
        let mut child = self.child();
        if let Some(mut child) = child.take() {
            child.kill().expect("the process has not been waited for");
            child.wait().expect("the process is ours");
        }
    }

    /// Sends a signal to the process.
    ///
    /// # Panics
    /// If it does not run.
    pub fn signal(&self, signal: Signal) {
        signal::send(self.child().as_ref().expect("the node runs"), signal);
    }

    /// Pauses the process, and waits until all its threads have stopped.
    pub fn pause(&self) {
        self.signal(Signal::Stop);
    }

    /// Resumes the process.
    pub fn resume(&self) {
        self.signal(Signal::Continue);
    }

    /// Waits until the process has ended by itself.
    pub async fn exited(&self, within: Duration) -> ExitStatus {
        let what = format!("node {} ends", self.id);
        let status = eventually(within, &what, async || self.exit_status()).await;
        *self.child() = None;
        status
    }

    /// Sends SIGTERM and waits for the process to exit.
    pub async fn terminate(&self) -> ExitStatus {
        self.signal(Signal::Term);
        self.exited(PATIENCE).await
    }

    /// Waits until the node is ready, which requires a leader with a quorum.
    ///
    /// # Panics
    /// If the process exits first.
    pub async fn ready(&self, within: Duration) {
        let what = format!("node {} is ready", self.id);
        eventually(within, &what, async || {
            assert!(self.is_running(), "node {} has ended:\n{}", self.id, self.log());
            self.is_ready().await.then_some(())
        })
        .await;
    }

    /// Waits until the node has opened its data directory and responds to requests.
    pub async fn alive(&self, within: Duration) {
        let what = format!("node {} answers", self.id);
        let is_open = async || {
            self.client.get("/readyz").await.ok().filter(|response| response.body["request_id"] != "opening")
        };
        eventually(within, &what, is_open).await;
    }

    /// Whether the node reports that it is ready.
    pub async fn is_ready(&self) -> bool {
        self.client.get("/readyz").await.is_ok_and(|response| response.is_ok())
    }

    /// Waits until the node's log has these words.
    ///
    /// # Panics
    /// If it does not within [`PATIENCE`].
    pub async fn wait_for_log(&self, words: &str) {
        eventually(PATIENCE, &format!("node {} says {words:?}", self.id), async || {
            self.log().contains(words).then_some(())
        })
        .await;
    }

    /// The node's log output, across all restarts.
    pub fn log(&self) -> String {
        fs::read(&self.log_file).map_or(String::new(), |bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    fn exit_status(&self) -> Option<ExitStatus> {
        self.child().as_mut()?.try_wait().expect("the process is ours")
    }

    fn child(&self) -> MutexGuard<'_, Option<Child>> {
        self.child.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    fn show_log(&self) {
        let log = self.log();
        let lines: Vec<_> = log.lines().collect();
        let shown = &lines[lines.len().saturating_sub(LOG_LINES_SHOWN)..];
        eprintln!("--- last {} of {} lines of node {}", shown.len(), lines.len(), self.id);
        for line in shown {
            eprintln!("{line}");
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            self.show_log();
        }
    }
}
