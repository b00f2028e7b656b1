//! Two name servers for the system's real resolver, in a test's own mount and network namespaces.

use std::collections::HashMap;
use std::net::{Ipv4Addr, UdpSocket};
use std::process::Command;
use std::sync::{Arc, Mutex};

use test_support::{require, require_program};

use crate::rerun;

const IS_ISOLATED: &str = "DNS_TEST_IS_ISOLATED";
const NAME_SERVERS: [&str; 2] = ["127.0.53.1", "127.0.53.2"];
const SETUP: &str = r#"ip=$1 directory=$2 && shift 2 && "$ip" link set lo up &&
    mount --bind "$directory/resolv.conf" /etc/resolv.conf &&
    mount --bind "$directory/nsswitch.conf" /etc/nsswitch.conf && exec "$@""#;

/// How the name servers behave.
#[derive(Clone, Copy, Default)]
pub(crate) enum Health {
    #[default]
    Up,
    /// The first name server is silent, so each lookup takes the resolver's timeout.
    Slow,
    /// Both name servers are silent, so lookups hang.
    Silent,
    /// One query for IPv4 addresses is lost, and then the name servers are up.
    LosesOneQuery,
    /// Both name servers return an error.
    Failing,
}

#[derive(Default)]
struct Zone {
    health: Health,
    records: HashMap<String, Vec<Ipv4Addr>>,
    resolved: Vec<String>,
}

pub(crate) struct Dns(Arc<Mutex<Zone>>);

impl Dns {
    /// Runs the named test again in new namespaces, and returns `None` when it has passed there. Inside the namespaces,
    /// it starts the name servers. The resolver waits `timeout_s` for each of them.
    pub(crate) fn isolate(test: &str, timeout_s: u32) -> Option<Self> {
        if std::env::var_os(IS_ISOLATED).is_some() {
            return Some(Self::start());
        }
        let (unshare, ip) = (require_program("unshare")?, require_program("ip")?);
        let mut wrapper = Command::new(&unshare);
        let may_unshare = Command::new(unshare).args(["--mount", "--net", "true"]).output().unwrap();
        require(may_unshare.status.success(), "root, for mount and network namespaces").then_some(())?;
        let directory = tempfile::tempdir().unwrap();
        let [first, second] = NAME_SERVERS;
        let resolv_conf = format!("nameserver {first}\nnameserver {second}\noptions timeout:{timeout_s}\n");
        std::fs::write(directory.path().join("resolv.conf"), resolv_conf).unwrap();
        std::fs::write(directory.path().join("nsswitch.conf"), "hosts: files dns\n").unwrap();
        wrapper.args(["--mount", "--net", "sh", "-c", SETUP, "sh"]).arg(ip).arg(directory.path());
        wrapper.env(IS_ISOLATED, "1");
        rerun::assert_passes(wrapper, &["--exact", test], 1);
        None
    }

    fn start() -> Self {
        let zone = Arc::<Mutex<Zone>>::default();
        for address in NAME_SERVERS {
            let (socket, zone) = (UdpSocket::bind((address, 53)).unwrap(), zone.clone());
            std::thread::spawn(move || {
                let mut query = [0; 512];
                while let Ok((len, client)) = socket.recv_from(&mut query) {
                    if let Some(response) = zone.lock().unwrap().respond(&query[..len], address) {
                        socket.send_to(&response, client).unwrap();
                    }
                }
            });
        }
        Self(zone)
    }

    pub(crate) fn set_health(&self, health: Health) {
        self.0.lock().unwrap().health = health;
    }

    pub(crate) fn set(&self, name: &str, addresses: &[Ipv4Addr]) {
        self.0.lock().unwrap().records.insert(name.into(), addresses.into());
    }

    /// How often the name's addresses have been returned.
    pub(crate) fn responses(&self, name: &str) -> usize {
        self.0.lock().unwrap().resolved.iter().filter(|resolved| *resolved == name).count()
    }
}

impl Zone {
    /// The formats are in section 4.1 of RFC 1035.
    fn respond(&mut self, query: &[u8], server: &str) -> Option<Vec<u8>> {
        const SERVER_FAILURE: u8 = 2;
        const NO_SUCH_NAME: u8 = 3;
        let (mut labels, mut at) = (Vec::new(), 12);
        while query[at] != 0 {
            let end = at + 1 + usize::from(query[at]);
            labels.push(String::from_utf8_lossy(&query[at + 1..end]));
            at = end;
        }
        let (name, wants_ipv4) = (labels.join("."), query[at + 1..at + 3] == [0, 1]);
        let (code, addresses) = match (self.health, self.records.get(&name)) {
            (Health::Silent, _) => return None,
            (Health::Slow, _) if server == NAME_SERVERS[0] => return None,
            (Health::LosesOneQuery, _) if wants_ipv4 => {
                self.health = Health::Up;
                return None;
            }
            (Health::Failing, _) => (SERVER_FAILURE, &[][..]),
            (_, None) => (NO_SUCH_NAME, &[][..]),
            (_, Some(addresses)) => (0, if wants_ipv4 { &addresses[..] } else { &[] }),
        };
        let count = u8::try_from(addresses.len()).unwrap();
        let mut response = vec![query[0], query[1], 0x81, 0x80 | code, 0, 1, 0, count, 0, 0, 0, 0];
        response.extend(&query[12..at + 5]);
        for address in addresses {
            response.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4]);
            response.extend(address.octets());
        }
        self.resolved.extend((count > 0).then_some(name));
        Some(response)
    }
}
