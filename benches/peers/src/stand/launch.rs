//! How each system is started: as it comes, with the defaults that make it durable, unless a comment says otherwise.

use std::ffi::OsStr;
use std::fs::File;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::{Process, Programs, StandError, System};

const NODES: usize = 3;
/// The name of the clients' certificate, and of its folder.
pub(super) const CLIENT: &str = "bench";

/// The processes, and where clients find them.
pub(super) type Launched = (Vec<Process>, Vec<String>);

pub(super) fn all(system: System, programs: &Programs, data: &Path) -> Result<Launched, StandError> {
    match system {
        System::Holdfast => holdfast(&programs.holdfast, data, None),
        System::HoldfastTls => {
            holdfast(&programs.holdfast, data, Some(&issue_certificates(&programs.holdfast, data)?))
        }
        System::Baseline => {
            holdfast(programs.baseline.as_ref().expect("it takes part only if given"), data, None)
        }
        System::Etcd => etcd(programs, data),
        System::Zookeeper => zookeeper(programs, data),
        System::Redis => redis(programs, data, 1, &["--appendonly", "yes", "--appendfsync", "always"]),
        System::Redlock => redis(programs, data, NODES, &["--save", "", "--appendonly", "no"]),
        System::OneNode => limit("one-node", data, 1),
        System::TwoNodes => limit("one-node", data, 2),
        System::Echo => limit("echo", data, 1),
        System::Disk => Ok((Vec::new(), Vec::new())),
    }
}

/// Returns the nodes' certificate folder.
fn issue_certificates(program: &Path, data: &Path) -> Result<PathBuf, StandError> {
    for args in [&["ca"][..], &["node", "node", "--host", "127.0.0.1"], &["client", CLIENT]] {
        let output = Command::new(program).arg("certs").args(args).current_dir(data).output();
        let issued = output.and_then(|output| match output.status.success() {
            true => Ok(()),
            false => Err(std::io::Error::other(String::from_utf8_lossy(&output.stderr))),
        });
        issued.map_err(StandError::io("issue certificates"))?;
    }
    Ok(data.join("node"))
}

fn holdfast(program: &Path, data: &Path, certs: Option<&Path>) -> Result<Launched, StandError> {
    let (clients, peers) = (free_ports()?, free_ports()?);
    let members: Vec<String> = (1..).zip(peers).map(|(id, port)| format!("{id}=127.0.0.1:{port}")).collect();
    let mut processes = Vec::new();
    for (node, (client, peer)) in clients.iter().zip(peers).enumerate() {
        let mut command = Command::new(program);
        command.arg("serve").args(["--node-id", &(node + 1).to_string()]);
        command.args(["--listen", &format!("127.0.0.1:{client}")]);
        command.args(["--peer-listen", &format!("127.0.0.1:{peer}")]);
        command.arg("--data-dir").arg(data.join(node.to_string()));
        command.args(["--initial-cluster", &members.join(","), "--log-level", "warn"]);
        if let Some(certs) = certs {
            command.arg("--certs").arg(certs);
        }
        processes.push(start(command, data, node)?);
    }
    let scheme = if certs.is_some() { "https" } else { "http" };
    Ok((processes, clients.map(|port| format!("{scheme}://127.0.0.1:{port}")).into()))
}

fn etcd(programs: &Programs, data: &Path) -> Result<Launched, StandError> {
    let (clients, peers) = (free_ports()?, free_ports()?);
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
    Ok((processes, clients.map(url).into()))
}

fn zookeeper(programs: &Programs, data: &Path) -> Result<Launched, StandError> {
    let (clients, peers, elections) = (free_ports()?, free_ports()?, free_ports()?);
    let servers: String = (1..)
        .zip(peers.iter().zip(&elections))
        .map(|(id, (peer, election))| format!("server.{id}=127.0.0.1:{peer}:{election}\n"))
        .collect();
    let mut processes = Vec::new();
    for (node, client) in clients.iter().enumerate() {
        let folder = data.join(node.to_string());
        let config = data.join(format!("{node}.cfg"));
        // Times as in the package's example. All clients have one address here, so that they may be more than 60;
        // the administrator's web server has a fixed port.
        let text = format!(
            "tickTime=2000\ninitLimit=10\nsyncLimit=5\ndataDir={}\nclientPort={client}\n\
             maxClientCnxns=0\nadmin.enableServer=false\n{servers}",
            folder.display()
        );
        std::fs::create_dir(&folder).map_err(StandError::io("make a folder for ZooKeeper"))?;
        std::fs::write(folder.join("myid"), (node + 1).to_string())
            .and_then(|()| std::fs::write(&config, text))
            .map_err(StandError::io("write ZooKeeper's configuration"))?;
        let mut command = Command::new("java");
        command.args(["-cp", &programs.zookeeper, "org.apache.zookeeper.server.quorum.QuorumPeerMain"]);
        command.arg(config);
        processes.push(start(command, data, node)?);
    }
    Ok((processes, clients.map(|port| format!("127.0.0.1:{port}")).into()))
}

fn redis(programs: &Programs, data: &Path, count: usize, options: &[&str]) -> Result<Launched, StandError> {
    let ports = free_ports()?;
    let mut processes = Vec::new();
    for (node, port) in ports.iter().enumerate().take(count) {
        let folder = data.join(node.to_string());
        std::fs::create_dir(&folder).map_err(StandError::io("make a folder for Redis"))?;
        let mut command = Command::new(&programs.redis);
        command.args(["--bind", "127.0.0.1", "--port", &port.to_string()]);
        command.arg("--dir").arg(folder).args(options);
        processes.push(start(command, data, node)?);
    }
    Ok((processes, ports.iter().take(count).map(|port| format!("redis://127.0.0.1:{port}")).collect()))
}

/// This program itself.
fn limit(name: &str, data: &Path, nodes: usize) -> Result<Launched, StandError> {
    let [port, second, _] = free_ports()?.map(|port| format!("127.0.0.1:{port}"));
    let program = std::env::current_exe().map_err(StandError::io("find this program"))?;
    let node = |name: &str, listen: &str| {
        let mut command = Command::new(&program);
        command.args([name, "--listen", listen]).arg("--file").arg(data.join(name));
        command
    };
    let mut processes = Vec::new();
    let mut first = node(name, &port);
    if nodes == 2 {
        first.args(["--second", &second]);
        processes.push(start(node("second", &second), data, 1)?);
    }
    processes.push(start(first, data, 0)?);
    Ok((processes, vec![format!("http://{port}")]))
}

/// Whatever it says goes to a file beside its data.
fn start(mut command: Command, data: &Path, node: usize) -> Result<Process, StandError> {
    let log = File::create(data.join(format!("{node}.log"))).map_err(StandError::io("make a log file"))?;
    let copy = log.try_clone().map_err(StandError::io("share a log file"))?;
    command.stdin(Stdio::null()).stdout(log).stderr(copy);
    // What this program was told by its environment is not meant for a node.
    for (name, _) in std::env::vars_os().filter(|(name, _)| is_ours(name)) {
        command.env_remove(name);
    }
    Process::start(command)
}

fn is_ours(variable: &OsStr) -> bool {
    variable.to_string_lossy().starts_with("HOLDFAST_")
}

/// Three ports that were free a moment ago, all different.
fn free_ports() -> Result<[u16; NODES], StandError> {
    let bind = || TcpListener::bind(("127.0.0.1", 0)).map_err(StandError::io("find a free port"));
    let listeners = [bind()?, bind()?, bind()?];
    Ok(listeners.map(|listener| listener.local_addr().expect("it is bound").port()))
}
