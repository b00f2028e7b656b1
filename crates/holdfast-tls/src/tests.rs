//! Tests with real certificate directories and in-memory handshakes.

mod chains;
mod revocation;

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use rustls::{ClientConfig, ClientConnection, Connection, ServerConfig, ServerConnection};
use tempfile::TempDir;

use crate::material::PROVIDER;
use crate::*;

const DAY: Duration = Duration::from_secs(86_400);

struct Ca(TempDir, Authority);

impl Ca {
    fn new() -> Self {
        let directory = TempDir::new().unwrap();
        let authority = Authority::create(directory.path(), Validity::days(100)).unwrap();
        Self(directory, authority)
    }

    fn issue_for(&self, subject: Result<Subject, InvalidSubject>, validity: Validity) -> PathBuf {
        let subject = subject.unwrap();
        let directory = self.0.path().join(subject.name());
        self.1.issue(&subject, validity, &directory).unwrap();
        directory
    }

    fn issue(&self, subject: Result<Subject, InvalidSubject>) -> PathBuf {
        self.issue_for(subject, Validity::days(50))
    }

    fn node(&self, name: &str) -> PathBuf {
        self.issue(Subject::node(name, &["db.example", "10.0.0.1"]))
    }

    fn expired_node(&self) -> PathBuf {
        let now = SystemTime::now();
        self.issue_for(Subject::node("expired", &[]), Validity { from: now - 2 * DAY, until: now - DAY })
    }

    /// A certificate without a role URI, as another tool makes it.
    fn foreign(&self, host: &str) -> PathBuf {
        let read = |name| fs::read_to_string(self.0.path().join(name)).unwrap();
        let ca_key = rcgen::KeyPair::from_pem(&read(CA_KEY)).unwrap();
        let issuer = rcgen::Issuer::from_ca_cert_pem(&read(CA_CRT), ca_key).unwrap();
        let (key, directory) = (rcgen::KeyPair::generate().unwrap(), self.node(host));
        let certificate = rcgen::CertificateParams::new([host.to_owned()]).unwrap().signed_by(&key, &issuer);
        fs::write(directory.join(TLS_CRT), certificate.unwrap().pem()).unwrap();
        fs::write(directory.join(TLS_KEY), key.serialize_pem()).unwrap();
        directory
    }
}

fn node(directory: &Path) -> NodeTls {
    NodeTls::open(directory, TlsMode::Only, RoleNames::default()).unwrap()
}

fn client(directory: &Path) -> ClientConfig {
    Certificates::open(directory).unwrap().client_config()
}

/// Presents `certificate` and signs with `key`, without checking that they match.
fn unchecked(certificate: &Path, key: &Path) -> Arc<SingleCertAndKey> {
    let chain =
        CertificateDer::pem_file_iter(certificate.join(TLS_CRT)).unwrap().map(Result::unwrap).collect();
    let key =
        PROVIDER.key_provider.load_private_key(PrivateKeyDer::from_pem_file(key.join(TLS_KEY)).unwrap());
    Arc::new(CertifiedKey::new(chain, key.unwrap()).into())
}

/// The server's side of a completed handshake, or the explanation of the side that refused.
fn handshake(
    client: impl Into<Arc<ClientConfig>>,
    host: &'static str,
    server: Arc<ServerConfig>,
) -> Result<Connection, String> {
    raw_handshake(client, host, server)
        .map_err(|error| explain(&io::Error::other(io::Error::other(error))).unwrap())
}

fn raw_handshake(
    client: impl Into<Arc<ClientConfig>>,
    host: &'static str,
    server: Arc<ServerConfig>,
) -> Result<Connection, rustls::Error> {
    let mut client =
        Connection::from(ClientConnection::new(client.into(), host.try_into().unwrap()).unwrap());
    let mut server = Connection::from(ServerConnection::new(server).unwrap());
    while server.is_handshaking() {
        transfer(&mut client, &mut server)?;
        transfer(&mut server, &mut client)?;
    }
    Ok(server)
}

fn transfer(from: &mut Connection, to: &mut Connection) -> Result<(), rustls::Error> {
    let mut bytes = Vec::new();
    from.write_tls(&mut bytes).unwrap();
    let mut rest = &bytes[..];
    while !rest.is_empty() {
        to.read_tls(&mut rest).unwrap();
        to.process_new_packets()?;
    }
    Ok(())
}

/// Connects to a node with the client certificate in `directory`. Returns the accepted certificate, or the error message.
fn connect(directory: &Path, node: &NodeTls) -> Result<AcceptedCertificate, String> {
    connect_with(client(directory), node)
}

fn connect_with(client: ClientConfig, node: &NodeTls) -> Result<AcceptedCertificate, String> {
    let listener = node.client_handshake();
    match raw_handshake(client, "localhost", Arc::new(listener.server_config())) {
        Ok(_) => Ok(listener.take_accepted().unwrap()),
        Err(error) => Err(listener.explain(&error).unwrap()),
    }
}

#[track_caller]
fn assert_fails<T>(result: Result<T, impl ToString>, expected: &str) {
    let message = result.err().unwrap_or_else(|| panic!("no error {expected:?}")).to_string();
    assert!(message.contains(expected), "{expected:?} is not in {message:?}");
}

#[test]
fn the_client_port_learns_role_and_name_and_needs_no_certificate() {
    let ca = Ca::new();
    let n1 = node(&ca.node("n1"));
    for (directory, expected) in [
        (ca.issue(Subject::client("billing")), Some((Role::Client, "billing"))),
        (ca.issue(Subject::operator("olga")), Some((Role::Operator, "olga"))),
        (ca.node("n2"), Some((Role::Node, "n2"))),
        (ca.0.path().to_owned(), None),
    ] {
        let identity =
            n1.identity_of(&handshake(client(&directory), "localhost", n1.server_config()).unwrap());
        assert_eq!(identity.as_ref().map(|identity| (identity.role, identity.name.as_str())), expected);
    }
}

#[test]
fn a_client_checks_the_host_name_and_the_ca() {
    let ca = Ca::new();
    let server = node(&ca.node("n1")).server_config();
    for host in ["n1", "db.example", "10.0.0.1", "localhost", "127.0.0.1", "::1"] {
        handshake(client(ca.0.path()), host, server.clone()).unwrap();
    }
    assert_fails(
        handshake(client(ca.0.path()), "n2", server.clone()),
        "host n2, only for [db.example, 10.0.0.1, n1",
    );
    assert_fails(handshake(client(Ca::new().0.path()), "n1", server), "not issued by a trusted CA");
}

#[test]
fn both_sides_of_a_peer_connection_accept_only_a_valid_node() {
    let (ca, other) = (Ca::new(), Ca::new());
    let revoked = [ca.node("stolen"), ca.node("lost")];
    revoked.iter().for_each(|directory| drop(ca.1.revoke(directory).unwrap()));
    let (n1, n2) = (node(&ca.node("n1")), ca.node("n2"));
    handshake(node(&n2).peer_client_config(), "any.host", n1.peer_server_config()).unwrap();
    assert_fails(handshake(probe_client_config(), "n1", n1.peer_server_config()), "no certificate");
    let whole = |directory: &Path| unchecked(directory, directory);
    for (shown, expected) in [
        (whole(&ca.issue(Subject::client("node"))), "is not a node's"),
        (whole(&ca.issue(Subject::operator("olga"))), "is not a node's"),
        (whole(&ca.foreign("web.example")), "is not a node's"),
        (whole(&other.node("n2")), "not issued by a trusted CA"),
        (whole(&ca.expired_node()), "expired at"),
        (whole(&revoked[0]), "is revoked"),
        (whole(&revoked[1]), "is revoked"),
        (unchecked(&n2, &ca.node("other-key")), "certificate"),
    ] {
        let mut dialler = probe_client_config();
        dialler.client_auth_cert_resolver = shown.clone();
        assert_fails(handshake(dialler, "n1", n1.peer_server_config()), expected);
        let mut listener = ServerConfig::clone(&n1.peer_server_config());
        listener.cert_resolver = shown;
        assert_fails(handshake(n1.peer_client_config(), "n2", Arc::new(listener)), expected);
    }
}

#[test]
fn patterns_give_roles_only_to_certificates_that_declare_none() {
    let ca = Ca::new();
    let patterns = |text: &str| vec![text.parse().unwrap()];
    let roles = RoleNames { peers: patterns("*.nodes.example"), operators: patterns("olga.example") };
    let n1 = NodeTls::open(&ca.foreign("a.nodes.example"), TlsMode::Only, roles).unwrap();
    for (directory, role) in [
        (ca.foreign("b.nodes.example"), Role::Node),
        (ca.foreign("olga.example"), Role::Operator),
        (ca.foreign("web.example"), Role::Client),
        (ca.issue(Subject::client("c.nodes.example")), Role::Client),
    ] {
        let connection = handshake(client(&directory), "a.nodes.example", n1.server_config()).unwrap();
        assert_eq!(n1.identity_of(&connection).unwrap().role, role, "{directory:?}");
    }
}

#[test]
fn a_star_stays_within_one_label_or_segment() {
    for (pattern, name, expected) in [
        ("*.nodes.example", "N1.Nodes.example", true),
        ("*.nodes.example", "a.b.nodes.example", false),
        ("*.nodes.example", ".nodes.example", false),
        ("*.nodes.example", "spiffe://web/a.nodes.example", false),
        ("spiffe://prod/holdfast/*", "spiffe://prod/holdfast/n.1", true),
        ("spiffe://prod/holdfast/*", "spiffe://prod/holdfast/n1/job", false),
        ("n1", "n10", false),
    ] {
        assert_eq!(pattern.parse::<NamePattern>().unwrap().matches(name), expected, "{pattern} {name}");
    }
    ["", "*", "*.*.example"].iter().for_each(|text| assert_fails(text.parse::<NamePattern>(), "at most one"));
}

#[test]
fn a_broken_file_is_named_and_changes_nothing() {
    let (ca, other) = (Ca::new(), Ca::new());
    let read = |directory: &Path, name| fs::read(directory.join(name)).unwrap();
    let (directory, n2) = (ca.node("n1"), ca.node("n2"));
    let n1 = node(&directory);
    for (file, content, expected) in [
        (TLS_CRT, Vec::new(), "tls.crt is empty"),
        (TLS_CRT, read(&n2, TLS_CRT)[..200].to_vec(), "tls.crt is damaged"),
        (TLS_CRT, read(&n2, TLS_KEY), "tls.crt has no certificate"),
        (TLS_CRT, b"\xff\xfe-\0".to_vec(), "UTF-16"),
        (CA_CRT, [&read(&n2, CA_CRT)[..], b"\xff\xfe-\0-\0-\0"].concat(), "ca.crt is saved as UTF-16"),
        (CA_CRT, [&read(&n2, CA_CRT)[..], b"\x30\x82\x01"].concat(), "ca.crt has binary data"),
        (CA_CRT, [&read(&n2, CA_CRT)[40..], &read(&n2, CA_CRT)].concat(), "ca.crt is damaged"),
        (TLS_CRT, read(&ca.expired_node(), TLS_CRT), "tls.crt expired at"),
        (TLS_KEY, read(&n2, TLS_KEY), "tls.key does not match tls.crt"),
        (TLS_KEY, b"-----BEGIN ENCRYPTED PRIVATE KEY-----".to_vec(), "tls.key is encrypted"),
        (CA_CRT, read(other.0.path(), CA_CRT), "tls.crt is not issued by a trusted CA"),
        (REVOKED_CRL, b"0000".to_vec(), "revoked.crl has no revocation list"),
    ] {
        ca.node("n1");
        assert_eq!((n1.certificates().reload(), n1.certificates().reload_error()), (Ok(true), None));
        assert_eq!(n1.certificates().reload(), Ok(false));
        fs::write(directory.join(file), content).unwrap();
        assert_fails(n1.certificates().reload(), expected);
        assert!(n1.certificates().reload_error().is_some());
        handshake(client(&n2), "n1", n1.server_config()).unwrap();
    }
}

#[test]
fn a_node_rejects_a_directory_without_a_node_certificate() {
    let ca = Ca::new();
    let open = |directory: &Path| NodeTls::open(directory, TlsMode::Both, RoleNames::default());
    assert_fails(open(&ca.issue(Subject::client("billing"))), "of the client \"billing\", not of a node");
    assert_fails(open(ca.0.path()), "has no tls.crt");
    assert_fails(open(&ca.0.path().join(CA_CRT)), "is not a directory");
    assert_fails(open(&ca.0.path().join("nowhere")), "nowhere/ca.crt does not exist");
}

#[test]
fn two_cas_saved_on_windows_are_both_trusted_after_a_reload() {
    let (old, new) = (Ca::new(), Ca::new());
    let (n1, n2) = (node(&old.node("n1")), node(&new.node("n2")));
    let dialler = n1.peer_client_config();
    assert!(handshake(dialler.clone(), "n2", n2.peer_server_config()).is_err());
    let both = [&old, &new].map(|ca| fs::read_to_string(ca.0.path().join(CA_CRT)).unwrap()).join("\n");
    for certificates in [n1.certificates(), n2.certificates()] {
        fs::write(certificates.directory().join(CA_CRT), format!("\u{feff}{}", both.replace('\n', "\r\n")))
            .unwrap();
        certificates.reload().unwrap();
    }
    handshake(dialler, "n2", n2.peer_server_config()).unwrap();
}

#[test]
fn a_client_picks_up_a_replaced_certificate_automatically() {
    let ca = Ca::new();
    let (n1, directory) = (node(&ca.node("n1")), ca.issue(Subject::client("before")));
    let (config, start) = (Arc::new(client(&directory)), std::time::Instant::now());
    ca.1.issue(&Subject::client("after").unwrap(), Validity::days(1), &directory).unwrap();
    while n1.identity_of(&handshake(config.clone(), "n1", n1.server_config()).unwrap()).unwrap().name
        != "after"
    {
        assert!(start.elapsed() < Duration::from_secs(30));
    }
}

#[test]
fn a_ca_inspects_only_its_own_certificates_and_is_never_overwritten() {
    let ca = Ca::new();
    let subject = Subject::node("n1", &["*.Example.org", "[fd00::1]", " 10.0.0.1"]);
    assert_eq!(Ok(ca.1.inspect(&ca.issue(subject.clone())).unwrap().subject), subject);
    assert_fails(Ca::new().1.inspect(&ca.node("n1")), "another CA");
    assert_fails(Authority::create(ca.0.path(), Validity::days(1)), "ca.key already exists");
    ["", "../up", "a:b", "é", &"a".repeat(65)]
        .iter()
        .for_each(|name| assert_fails(Subject::client(name), "1 to 64"));
    ["", "n1:7101", "https://n1"]
        .iter()
        .for_each(|host| assert_fails(Subject::node("n1", &[host]), "the host"));
}

#[test]
fn mutated_files_never_panic_and_never_change_the_identity() {
    let (ca, mut random) = (Ca::new(), StdRng::seed_from_u64(1));
    ca.1.revoke(&ca.node("stolen")).unwrap();
    let directory = ca.node("n1");
    let certificates = node(&directory).certificates().clone();
    let identity = certificates.identity();
    for name in [CA_CRT, TLS_CRT, TLS_KEY, REVOKED_CRL].repeat(100) {
        let original = fs::read(directory.join(name)).unwrap();
        let mut mutated = original.clone();
        mutated[random.random_range(0..original.len())] = random.random_range(b'+'..=b'z');
        fs::write(directory.join(name), mutated).unwrap();
        let _ = certificates.reload();
        assert_eq!(certificates.identity(), identity);
        fs::write(directory.join(name), original).unwrap();
    }
}

#[test]
fn pem_blocks_survive_any_joining_and_a_cut_never_drops_one_silently() {
    let mut random = StdRng::seed_from_u64(1);
    let glues = ["", "\n", "\r\n", "\r", " ", "\u{feff}", "\n# a note\n"];
    for _ in 0..500 {
        let ders: Vec<Vec<u8>> = (0..random.random_range(1..4))
            .map(|_| (0..random.random_range(1..99)).map(|_| random.random()).collect())
            .collect();
        let mut glue = || glues[random.random_range(0..glues.len())];
        let text: String = ders
            .iter()
            .map(|der| {
                crate::pem::encode("X", der)
                    .trim()
                    .replace('\n', &glue().replace(|c: char| !c.is_whitespace(), ""))
                    + glue()
            })
            .collect();
        let read = |bytes| {
            crate::pem::blocks(bytes, &["X"])
                .map(|all| all.into_iter().map(|(_, der)| der).collect::<Vec<_>>())
        };
        assert_eq!(read(text.as_bytes()), Ok(ders.clone()), "{text}");
        let cut = &text.as_bytes()[..random.random_range(0..text.len())];
        let begun = String::from_utf8_lossy(cut).matches("-----BEGIN").count();
        assert!(read(cut).is_err() || read(cut).unwrap() == ders[..begun], "{cut:?}");
    }
}
