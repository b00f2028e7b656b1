//! A name server in private mount and network namespaces, which the nodes query through the system's resolver.

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::process::Command;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tempfile::TempDir;
use test_support::{let_pass, require, require_program};
use tokio::net::UdpSocket;

/// Every packet to this address is dropped. The resolver sorts it before the nodes' addresses.
pub(super) const SILENT: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
const DNS_PORT: u16 = 53;
const HEADER_LEN: usize = 12;
const TYPE_A: [u8; 2] = [0, 1];

#[derive(Default)]
struct Zone {
    records: BTreeMap<String, Vec<Ipv4Addr>>,
    delay: Duration,
    is_down: bool,
    ignored_name: Option<String>,
}

pub(super) struct NameServer {
    zone: Arc<Mutex<Zone>>,
    _files: TempDir,
}

impl NameServer {
    /// Moves the calling thread into new namespaces, and serves DNS there. `resolv_conf` is put before this server's line.
    ///
    /// Only that thread and its child processes see the namespaces, so the test needs a single-threaded runtime.
    pub(super) async fn start(resolv_conf: &str) -> Option<Self> {
        let (ip, iptables) = (require_program("ip")?, require_program("iptables")?);
        // SAFETY: The call takes no pointers, and affects only this thread.
        let is_private = unsafe { libc::unshare(libc::CLONE_NEWNS | libc::CLONE_NEWNET) } == 0;
        require(is_private, "root").then_some(())?;
        run(Command::new("mount").args(["--make-rprivate", "/"]));
        run(Command::new(ip).args(["link", "set", "lo", "up"]));
        run(Command::new(iptables).args(["-w", "-A", "INPUT", "-d", &SILENT.to_string(), "-j", "DROP"]));
        let files = TempDir::new().unwrap();
        let resolv_conf = format!("{resolv_conf}\nnameserver 127.0.0.1\nsearch .\n");
        for (name, content) in [("resolv.conf", &*resolv_conf), ("nsswitch.conf", "hosts: files dns\n")] {
            fs::write(files.path().join(name), content).unwrap();
            run(Command::new("mount").arg("--bind").arg(files.path().join(name)).arg(format!("/etc/{name}")));
        }
        let zone = Arc::<Mutex<Zone>>::default();
        let socket = UdpSocket::bind((Ipv4Addr::LOCALHOST, DNS_PORT)).await.unwrap();
        tokio::spawn(serve(Arc::new(socket), zone.clone()));
        Some(Self { zone, _files: files })
    }

    pub(super) fn set(&self, name: &str, addresses: &[Ipv4Addr]) {
        self.zone.lock().unwrap().records.insert(name.to_owned(), addresses.to_vec());
    }

    pub(super) fn remove(&self, name: &str) {
        self.zone.lock().unwrap().records.remove(name);
    }

    /// Responds to each later query after this delay.
    pub(super) fn respond_after(&self, delay: Duration) {
        let mut zone = self.zone.lock().unwrap();
        (zone.delay, zone.is_down) = (delay, false);
    }

    /// Ignores later queries for this name only.
    pub(super) fn ignore(&self, name: &str) {
        self.zone.lock().unwrap().ignored_name = Some(name.to_owned());
    }

    /// Ignores all later queries.
    pub(super) fn stop_responding(&self) {
        self.zone.lock().unwrap().is_down = true;
    }
}

fn run(command: &mut Command) {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
}

async fn serve(socket: Arc<UdpSocket>, zone: Arc<Mutex<Zone>>) {
    let mut query = [0; 512];
    loop {
        let (len, client) = socket.recv_from(&mut query).await.unwrap();
        let zone = zone.lock().unwrap();
        if let Some(response) = respond(&zone, &query[..len]) {
            let (socket, delay) = (socket.clone(), zone.delay);
            tokio::spawn(async move {
                let_pass(delay).await;
                socket.send_to(&response, client).await
            });
        }
    }
}

/// Builds the response to a query with one question (RFC 1035, section 4).
fn respond(zone: &Zone, query: &[u8]) -> Option<Vec<u8>> {
    let (mut labels, mut at) = (Vec::new(), HEADER_LEN);
    while query[at] != 0 {
        let end = at + 1 + usize::from(query[at]);
        labels.push(String::from_utf8_lossy(&query[at + 1..end]));
        at = end;
    }
    let name = labels.join(".");
    if zone.is_down || zone.ignored_name.as_ref() == Some(&name) {
        return None;
    }
    let record = zone.records.get(&name);
    let addresses = record.filter(|_| query[at + 1..at + 3] == TYPE_A).cloned().unwrap_or_default();
    let code = if record.is_some() { 0 } else { 3 }; // 3 is NXDOMAIN.
    let count = u8::try_from(addresses.len()).unwrap();
    let mut response = vec![query[0], query[1], 0x85, 0x80 | code, 0, 1, 0, count, 0, 0, 0, 0];
    response.extend(&query[HEADER_LEN..at + 5]);
    for address in addresses {
        // A pointer to the question's name, type A, class IN, a TTL of 0, and the length of the address.
        response.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4]);
        response.extend(address.octets());
    }
    Some(response)
}
