//! The command line of each system. Settings are the defaults unless a comment says otherwise.

use std::ffi::OsStr;
use std::fs::File;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::process::Process;
use crate::error::StartError;
use crate::options::Programs;
use crate::system::System;
use crate::zookeeper::java;

const NODES: usize = 3;
/// The name of the clients' certificate, and of its directory.
pub(super) const CLIENT: &str = "bench";

/// The processes and their client addresses.
pub(super) struct Launched {
    pub(super) processes: Vec<Process>,
    pub(super) urls: Vec<String>,
    pub(super) redis_urls: Vec<String>,
}

impl Launched {
    fn new(processes: Vec<Process>, scheme: &str, ports: &[u16]) -> Self {
        Self { processes, urls: urls(scheme, ports), redis_urls: Vec::new() }
    }
}

fn urls(scheme: &str, ports: &[u16]) -> Vec<String> {
    ports.iter().map(|port| format!("{scheme}127.0.0.1:{port}")).collect()
}

pub(super) fn all(system: System, programs: &Programs, data: &Path) -> Result<Launched, StartError> {
    match system {
        System::Holdfast
        | System::HoldfastTls
        | System::HoldfastRedis
        | System::FiveNodes
        | System::Link10ms
        | System::Link50ms
        | System::Fsync10ms => holdfast(system, programs, data),
        System::Etcd => etcd(programs, data),
        System::Zookeeper => zookeeper(programs, data),
        System::Redis => redis(programs, data, 1, &["--appendonly", "yes", "--appendfsync", "always"]),
        System::Redlock => redis(programs, data, NODES, &["--save", "", "--appendonly", "no"]),
    }
}

/// Returns the nodes' certificate directory.
fn issue_certificates(program: &Path, data: &Path) -> Result<PathBuf, StartError> {
    for args in [&["ca"][..], &["node", "node", "--host", "127.0.0.1"], &["client", CLIENT]] {
        let output = Command::new(program).arg("certs").args(args).current_dir(data).output();
        let issued = output.and_then(|output| match output.status.success() {
            true => Ok(()),
            false => Err(std::io::Error::other(String::from_utf8_lossy(&output.stderr))),
        });
        issued.map_err(StartError::io("issue certificates"))?;
    }
    Ok(data.join("node"))
}

fn holdfast(system: System, programs: &Programs, data: &Path) -> Result<Launched, StartError> {
    let program = &programs.holdfast;
    let certs = (system == System::HoldfastTls).then(|| issue_certificates(program, data)).transpose()?;
    let has_proxies = matches!(system, System::Link10ms | System::Link50ms);
    let [clients, peers, proxies, mut redis] =
        free_ports(if system == System::FiveNodes { 5 } else { NODES });
    if system != System::HoldfastRedis {
        redis.clear();
    }
    let advertised = if has_proxies { &proxies } else { &peers };
    let members: Vec<String> =
        (1..).zip(advertised).map(|(id, port)| format!("{id}=127.0.0.1:{port}")).collect();
    let mut processes = Vec::new();
    for (node, (client, peer)) in clients.iter().zip(&peers).enumerate() {
        let mut command = Command::new(program);
        command.arg("serve").args(["--node-id", &(node + 1).to_string()]);
        command.args(["--listen", &format!("127.0.0.1:{client}")]);
        command.args(["--peer-listen", &format!("127.0.0.1:{peer}")]);
        command.arg("--data-dir").arg(data.join(node.to_string()));
        command.args(["--initial-cluster", &members.join(","), "--log-level", "warn"]);
        if system == System::Fsync10ms {
            let control = data.join(format!("{node}.disk"));
            std::fs::write(&control, format!("{:04} 0", system.added_delay().as_millis()))
                .map_err(StartError::io("set the disk's delay"))?;
            command
                .env("LD_PRELOAD", &programs.disk_faults)
                .env("CHAOS_DISK", control)
                .env("CHAOS_DISK_DIRECTORY", data);
        }
        if let Some(port) = redis.get(node) {
            command.args(["--redis-listen", &format!("127.0.0.1:{port}")]);
        }
        if let Some(certs) = &certs {
            command.arg("--certs").arg(certs);
        }
        processes.push(start(command, data, node)?);
    }
    if has_proxies {
        for (proxy, peer) in proxies.iter().zip(&peers) {
            let mut command = Command::new(this_program()?);
            command.arg("delay").args([proxy, peer].map(|port| format!("127.0.0.1:{port}")));
            command.arg(system.added_delay().as_millis().to_string());
            processes.push(start(command, data, processes.len())?);
        }
    }
    let scheme = if certs.is_some() { "https://" } else { "http://" };
    Ok(Launched { redis_urls: urls("redis://", &redis), ..Launched::new(processes, scheme, &clients) })
}

fn etcd(programs: &Programs, data: &Path) -> Result<Launched, StartError> {
    let [clients, peers] = free_ports(NODES);
    let url = |port: u16| format!("http://127.0.0.1:{port}");
    let members: Vec<String> =
        peers.iter().enumerate().map(|(node, &port)| format!("m{node}={}", url(port))).collect();
    let mut processes = Vec::new();
    for (node, (&client, &peer)) in clients.iter().zip(&peers).enumerate() {
        let (client, peer) = (url(client), url(peer));
        let mut command = Command::new(&programs.etcd);
        command.args(["--name", &format!("m{node}")]).arg("--data-dir").arg(data.join(node.to_string()));
        command.args(["--listen-client-urls", &client, "--advertise-client-urls", &client]);
        command.args(["--listen-peer-urls", &peer, "--initial-advertise-peer-urls", &peer]);
        command.args(["--initial-cluster", &members.join(","), "--initial-cluster-state", "new"]);
        processes.push(start(command, data, node)?);
    }
    Ok(Launched::new(processes, "http://", &clients))
}

fn zookeeper(programs: &Programs, data: &Path) -> Result<Launched, StartError> {
    let [clients, peers, elections] = free_ports(NODES);
    let servers: String = (1..)
        .zip(peers.iter().zip(&elections))
        .map(|(id, (peer, election))| format!("server.{id}=127.0.0.1:{peer}:{election}\n"))
        .collect();
    let mut processes = Vec::new();
    for (node, client) in clients.iter().enumerate() {
        let directory = data.join(node.to_string());
        let config = data.join(format!("{node}.cfg"));
        // The times are those of the sample configuration. The limit of 60 connections per address is off, because
        // all clients are local. The admin server is off, because its port is fixed.
        let text = format!(
            "tickTime=2000\ninitLimit=10\nsyncLimit=5\ndataDir={}\nclientPort={client}\n\
             clientPortAddress=127.0.0.1\nmaxClientCnxns=0\nadmin.enableServer=false\n{servers}",
            directory.display()
        );
        std::fs::create_dir(&directory).map_err(StartError::io("create a directory for ZooKeeper"))?;
        std::fs::write(directory.join("myid"), (node + 1).to_string())
            .and_then(|()| std::fs::write(&config, text))
            .map_err(StartError::io("write ZooKeeper's configuration"))?;
        let mut command = java(&programs.zookeeper, "org.apache.zookeeper.server.quorum.QuorumPeerMain");
        command.arg(config);
        processes.push(start(command, data, node)?);
    }
    Ok(Launched::new(processes, "", &clients))
}

fn redis(programs: &Programs, data: &Path, count: usize, options: &[&str]) -> Result<Launched, StartError> {
    let [ports] = free_ports(count);
    let mut processes = Vec::new();
    for (node, port) in ports.iter().enumerate() {
        let directory = data.join(node.to_string());
        std::fs::create_dir(&directory).map_err(StartError::io("create a directory for Redis"))?;
        let mut command = Command::new(&programs.redis);
        command.args(["--bind", "127.0.0.1", "--port", &port.to_string()]);
        command.arg("--dir").arg(directory).args(options);
        processes.push(start(command, data, node)?);
    }
    Ok(Launched::new(processes, "redis://", &ports))
}

/// Sends the process's output to a log file beside its data.
fn start(mut command: Command, data: &Path, node: usize) -> Result<Process, StartError> {
    let log = File::create(data.join(format!("{node}.log"))).map_err(StartError::io("create a log file"))?;
    let copy = log.try_clone().map_err(StartError::io("share a log file"))?;
    command.stdin(Stdio::null()).stdout(log).stderr(copy);
    // Nodes must not inherit options from the user's environment.
    for (name, _) in std::env::vars_os().filter(|(name, _)| is_holdfast_option(name)) {
        command.env_remove(name);
    }
    Process::start(command)
}

fn is_holdfast_option(variable: &OsStr) -> bool {
    variable.to_string_lossy().starts_with("HOLDFAST_")
}

fn this_program() -> Result<PathBuf, StartError> {
    std::env::current_exe().map_err(StartError::io("find this program"))
}

/// `N` lists with a free port for each node.
fn free_ports<const N: usize>(nodes: usize) -> [Vec<u16>; N] {
    std::array::from_fn(|_| {
        (0..nodes).map(|_| test_support::reserve_port(Ipv4Addr::LOCALHOST).port()).collect()
    })
}
