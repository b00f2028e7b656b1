//! A PostgreSQL server.

use std::ffi::OsStr;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use ::postgres::{Client, NoTls};
use tempfile::TempDir;

use crate::server::{self, Server};

/// Where Debian keeps the servers of all versions.
const DEBIAN_VERSIONS: &str = "/usr/lib/postgresql";

/// A PostgreSQL server that ends with its test.
pub struct PrivatePostgres {
    // Declared first, so that the server stops before its directory is removed.
    server: Server,
    directory: TempDir,
    programs: PathBuf,
}

impl PrivatePostgres {
    /// Starts a server. If PostgreSQL is not installed, reports a skip and returns `None`, or fails with `CI=true`.
    pub fn start() -> Option<Self> {
        let programs = installed();
        let programs = test_support::require(programs.is_some(), "PostgreSQL").then_some(programs?)?;
        let directory = server::directory("pg-");
        let data = directory.path().join("data");
        let mut initdb = server::unprivileged(&programs.join("initdb"));
        initdb.args(["--no-sync", "--auth=trust", "--username=tests", "--encoding=UTF8", "--locale=C"]);
        server::run(initdb.arg("-D").arg(&data));

        Some(Self { server: launch(&programs, directory.path()), directory, programs })
    }

    /// Restarts the server with this 64-bit id for its next transaction. Freeze all rows first, with `VACUUM FREEZE`.
    pub fn restart_at_transaction(&mut self, id: u64) {
        self.server.stop();
        let (epoch, xid) = ((id >> 32).to_string(), id & 0xFFFF_FFFF);
        let data = self.directory.path().join("data");
        let mut reset = server::unprivileged(&self.programs.join("pg_resetwal"));
        server::run(reset.args(["-e", &epoch, "-x", &xid.to_string(), "-u", &xid.to_string()]).arg(&data));
        // The server needs the segment of the commit log that covers the new id.
        let segment = data.join(format!("pg_xact/{:04X}", xid >> 20));
        server::run(server::unprivileged(Path::new("truncate")).arg("--size=256K").arg(segment));
        self.server = launch(&self.programs, self.directory.path());
    }

    /// The directory of the server's Unix socket.
    pub fn socket_directory(&self) -> &Path {
        self.directory.path()
    }

    /// A client program of the server's version, such as `psql` or `pg_dump`.
    pub fn program(&self, name: &str) -> Command {
        Command::new(self.programs.join(name))
    }

    /// Makes an empty database. Returns its URL.
    pub fn new_database(&self, name: &str) -> String {
        // PostgreSQL cuts names at 63 bytes, silently.
        let name = &name[..name.len().min(60)];
        let mut client = Client::connect(&url(self.directory.path(), "postgres"), NoTls).unwrap();
        client.batch_execute(&format!("CREATE DATABASE {name}")).unwrap();
        url(self.directory.path(), name)
    }
}

/// Starts the server of an initialised directory, and waits until it accepts connections.
fn launch(programs: &Path, directory: &Path) -> Server {
    let mut command = server::unprivileged(&programs.join("postgres"));
    command.arg("-D").arg(directory.join("data")).arg("-k").arg(directory);
    // Autovacuum would use transaction ids, which some tests count.
    command.args(["-c", "listen_addresses=", "-c", "fsync=off", "-c", "autovacuum=off"]);
    command.args(["-c", "max_prepared_transactions=1"]);
    let mut server = Server::start(&mut command, directory, libc::SIGINT);
    server.serves(|| Client::connect(&url(directory, "postgres"), NoTls).map(drop));
    server
}

/// The URL of a database behind the Unix socket in this directory.
pub(crate) fn url(socket_directory: &Path, database: &str) -> String {
    let host = socket_directory.to_str().unwrap().replace('/', "%2F");
    format!("postgres://tests@{host}/{database}")
}

/// The directory with the newest version's binaries.
fn installed() -> Option<PathBuf> {
    let versions = fs::read_dir(DEBIAN_VERSIONS).ok()?.filter_map(Result::ok);
    let programs = versions.map(|version| version.path().join("bin"));
    programs.filter(|bin| bin.join("postgres").is_file() && bin.join("initdb").is_file()).max_by_key(|bin| {
        let version = bin.parent().and_then(Path::file_name).and_then(OsStr::to_str);
        version.and_then(|version| version.parse::<u32>().ok())
    })
}
