//! A MariaDB server.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::server::{self, Server};

const SERVER: &str = "/usr/sbin/mariadbd";
const INSTALL: &str = "/usr/bin/mariadb-install-db";
const CLIENT: &str = "/usr/bin/mariadb";

/// A MariaDB server that ends with its test.
pub struct PrivateMariadb {
    // Declared first, so that the server stops before its directory is removed.
    server: Server,
    directory: TempDir,
}

impl PrivateMariadb {
    /// Starts a server. If MariaDB is not installed, reports a skip and returns `None`, or fails with `CI=true`.
    pub fn start() -> Option<Self> {
        let is_installed = [SERVER, INSTALL, CLIENT].iter().all(|program| Path::new(program).is_file());
        if !test_support::require(is_installed, "MariaDB") {
            return None;
        }
        let directory = server::directory("my-");
        let data = format!("--datadir={}", directory.path().join("data").display());
        let quick = "--innodb-flush-log-at-trx-commit=0";
        // A starting server deletes all temporary tables that it finds, also those of another server.
        let temporary = format!("--tmpdir={}", directory.path().display());
        let mut install = server::unprivileged(Path::new(INSTALL));
        install.args([
            "--no-defaults",
            &data,
            &temporary,
            quick,
            "--auth-root-authentication-method=normal",
            "--skip-test-db",
        ]);
        server::run(&mut install);

        let mut command = server::unprivileged(Path::new(SERVER));
        command.args(["--no-defaults", &data, &temporary, quick, "--skip-networking"]);
        command.arg(format!("--socket={}", socket(&directory).display()));
        command.arg(format!("--pid-file={}", directory.path().join("pid").display()));
        let server = Server::start(&mut command, directory.path(), libc::SIGTERM);
        let mut mariadb = Self { server, directory };
        let mut look = mariadb.client("mysql");
        look.args(["-e", "SELECT 1"]).stdout(Stdio::null()).stderr(Stdio::null());
        mariadb.server.serves(|| match look.status().unwrap().success() {
            true => Ok(()),
            false => Err("the client fails"),
        });
        Some(mariadb)
    }

    /// Makes an empty database.
    pub fn new_database(&self, name: &str) {
        server::run(self.client("mysql").args(["-e", &format!("CREATE DATABASE {name}")]));
    }

    /// The path of the server's Unix socket.
    pub fn socket(&self) -> PathBuf {
        socket(&self.directory)
    }

    /// The command line client, as root of the server.
    pub fn client(&self, database: &str) -> Command {
        let mut command = Command::new(CLIENT);
        command.args(["--no-defaults", "--user=root", "--default-character-set=utf8mb4"]);
        command.arg(format!("--socket={}", socket(&self.directory).display())).arg(database);
        command
    }
}

fn socket(directory: &TempDir) -> PathBuf {
    directory.path().join("socket")
}
