//! A private Redis server for one test.

use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use holdfast_tests::{LoopbackHost, Setup};
use test_support::{PATIENCE, eventually, require};

pub(crate) const PROGRAM: &str = "/opt/holdfast-redis/bin/redis-server";

pub(crate) struct RealRedis {
    pub(crate) address: SocketAddr,
    process: Child,
}

impl RealRedis {
    pub(crate) async fn start() -> Option<Self> {
        Self::start_with("").await
    }

    /// Starts a server with more options, separated by spaces.
    pub(crate) async fn start_with(options: &str) -> Option<Self> {
        require(Path::new(PROGRAM).exists(), PROGRAM).then_some(())?;
        let address = LoopbackHost::choose().reserve(1)[0].client;
        let mut command = Command::new(PROGRAM);
        command.args([
            "--bind",
            &address.ip().to_string(),
            "--port",
            &address.port().to_string(),
            "--save",
            "",
        ]);
        command.args(options.split_whitespace());
        let server = Self { address, process: command.stdout(Stdio::null()).spawn().unwrap() };
        eventually(PATIENCE, "Redis listens", async || TcpStream::connect(address).ok()).await;
        Some(server)
    }

    /// One node that forwards to this server.
    pub(crate) fn behind_a_node(&self) -> Setup {
        Setup { args: vec![format!("--redis-upstream=redis://{}", self.address)], ..Setup::nodes(1) }
            .with_redis()
    }
}

impl Drop for RealRedis {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
