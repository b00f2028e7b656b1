//! Certificate chains from an external CA: their expiry, and the error messages when they are rejected.

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CertifiedIssuer, CustomExtension,
    DnType, ExtendedKeyUsagePurpose, IsCa, KeyIdMethod, KeyPair, RevokedCertParams, SanType, SerialNumber,
};

use super::*;
use crate::files::PemFile;

type Issuer = CertifiedIssuer<'static, KeyPair>;

/// A root CA that `holdfast certs` has not made.
pub(super) struct Pki(TempDir, Issuer);

impl Pki {
    pub(super) fn new() -> Self {
        let root = Issuer::self_signed(ca_params("Root", -1, 3_650), KeyPair::generate().unwrap());
        Self(TempDir::new().unwrap(), root.unwrap())
    }

    fn intermediate(&self, params: CertificateParams) -> Issuer {
        Issuer::signed_by(params, KeyPair::generate().unwrap(), &self.1).unwrap()
    }

    /// A directory whose certificate is issued by the first intermediate CA, or else by the root.
    pub(super) fn directory(&self, name: &str, mut params: CertificateParams, above: &[&Issuer]) -> PathBuf {
        let (directory, key) = (self.0.path().join(name), KeyPair::generate().unwrap());
        params.distinguished_name.push(DnType::CommonName, name);
        let leaf = params.signed_by(&key, above.first().copied().unwrap_or(&self.1)).unwrap();
        let chain = leaf.pem() + &above.iter().map(|ca| ca.pem()).collect::<String>();
        fs::create_dir_all(&directory).unwrap();
        for (name, text) in [(CA_CRT, self.1.pem()), (TLS_CRT, chain), (TLS_KEY, key.serialize_pem())] {
            fs::write(directory.join(name), text).unwrap();
        }
        directory
    }

    pub(super) fn list(&self, number: u64, directories: &[&Path]) -> String {
        let entry = |directory: &&Path| RevokedCertParams {
            serial_number: SerialNumber::from_slice(
                &PemFile::require(directory, TLS_CRT, "").unwrap().certificates().unwrap()[0].serial,
            ),
            revocation_time: day(0).into(),
            reason_code: None,
            invalidity_date: None,
        };
        let params = CertificateRevocationListParams {
            this_update: day(0).into(),
            next_update: day(1).into(),
            crl_number: number.into(),
            issuing_distribution_point: None,
            revoked_certs: directories.iter().map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        params.signed_by(&self.1).unwrap().pem().unwrap()
    }
}

fn day(from_now: i32) -> SystemTime {
    let span = DAY * from_now.unsigned_abs();
    if from_now < 0 { SystemTime::now() - span } else { SystemTime::now() + span }
}

fn valid(from: i32, until: i32, mut params: CertificateParams) -> CertificateParams {
    (params.not_before, params.not_after) = (day(from).into(), day(until).into());
    params
}

fn ca_params(name: &str, from: i32, until: i32) -> CertificateParams {
    let mut params = valid(from, until, CertificateParams::default());
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params
}

pub(super) fn client_params() -> CertificateParams {
    valid(-1, 365, CertificateParams::new(["localhost".to_owned()]).unwrap())
}

pub(super) fn node_params() -> CertificateParams {
    let mut params = client_params();
    params.subject_alt_names.push(SanType::URI("urn:holdfast:node".try_into().unwrap()));
    params
}

#[test]
fn an_expiring_intermediate_is_reported_and_ends_connections() {
    let pki = Pki::new();
    let issuing = pki.intermediate(ca_params("Issuing", -1, 10));
    let n1 = node(&pki.directory("n1", node_params(), &[&issuing]));
    let [own, root] = n1.certificates().expiries()[..] else { panic!("one for each file") };
    assert!(own.file == TLS_CRT && own.at <= day(10) && root.file == CA_CRT && root.at > day(3_000));
    let warnings = n1.certificates().expiry_warnings(day(0));
    assert!(
        matches!(&warnings[..], [only] if only.starts_with("an intermediate CA in tls.crt expires in 10 days"))
    );
    let open = connect(&pki.directory("billing", client_params(), &[&issuing]), &n1).unwrap();
    assert_fails(open.check(day(11)), "depends on the CA \"Issuing\", which expired at");
}

#[test]
fn an_unused_expired_intermediate_causes_no_warning_or_refusal() {
    let pki = Pki::new();
    let [current, former] =
        [(-1, 900), (-9, -1)].map(|(from, until)| pki.intermediate(ca_params("Issuing", from, until)));
    let directory = pki.directory("n1", node_params(), &[&current, &former]);
    let n1 = node(&directory);
    assert_eq!(n1.certificates().expiry_warnings(day(0)), [""; 0]);
    assert_eq!(connect(&directory, &n1).unwrap().check(day(1)), Ok(()));
}

#[test]
fn the_expiry_warning_comes_in_the_last_quarter_of_the_lifetime() {
    let pki = Pki::new();
    for (lifetime, quiet, warned, expected) in [
        (365, 334, 336, "tls.crt expires in 29 days"),
        (40, 29, 31, "tls.crt expires in 9 days"),
        (2, 1, 3, "tls.crt has expired"),
    ] {
        let n1 = node(&pki.directory("n1", valid(0, lifetime, node_params()), &[]));
        assert_eq!(n1.certificates().expiry_warnings(day(quiet)), [""; 0]);
        assert!(n1.certificates().expiry_warnings(day(warned))[0].starts_with(expected), "{lifetime}");
    }
}

#[test]
fn a_refusal_names_the_certificate_and_the_cause_without_debug_text() {
    let pki = Pki::new();
    let n1 = node(&pki.directory("n1", node_params(), &[]));
    let changed = |change: fn(&mut CertificateParams)| {
        let mut params = client_params();
        change(&mut params);
        params
    };
    let critical = changed(|params| {
        params.custom_extensions = vec![CustomExtension::from_oid_content(&[1, 2, 3, 4], vec![5, 0])];
        params.custom_extensions[0].set_criticality(true);
    });
    let for_servers =
        changed(|params| params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]);
    let [expired, future] =
        [(-9, -1), (1, 9)].map(|(from, until)| pki.intermediate(ca_params("Issuing", from, until)));
    let no_ca = pki.intermediate(client_params());
    for (params, above, expected) in [
        (valid(-9, -1, client_params()), vec![], ") expired at"),
        (valid(1, 9, client_params()), vec![], ") is not valid before"),
        (client_params(), vec![&expired], "depends on the CA \"Issuing\", which expired at"),
        (client_params(), vec![&future], "depends on the CA \"Issuing\", which is not valid before"),
        (client_params(), vec![&no_ca], "is issued by a certificate that is not a CA"),
        (ca_params("x", -1, 9), vec![], "is a CA certificate"),
        (for_servers, vec![], "is not valid for this purpose"),
        (critical, vec![], "has a critical extension"),
    ] {
        let (directory, mut config) = (pki.directory("billing", params, &above), probe_client_config());
        config.client_auth_cert_resolver = unchecked(&directory, &directory);
        let message = connect_with(config, &n1).unwrap_err();
        assert!(message.contains("\"billing\", serial ") && message.contains(expected), "{message}");
    }
    let (directory, mut config) = (pki.directory("billing", client_params(), &[]), probe_client_config());
    config.client_auth_cert_resolver = unchecked(&directory, n1.certificates().directory());
    assert_fails(connect_with(config, &n1), "does not match the key");
}

#[test]
fn a_client_names_its_own_expired_intermediate_when_the_node_refuses_it() {
    let pki = Pki::new();
    let expired = pki.intermediate(ca_params("Issuing", -9, -1));
    let handshake =
        Certificates::open(&pki.directory("billing", client_params(), &[&expired])).unwrap().handshake();
    let message =
        handshake.explain(&rustls::Error::AlertReceived(rustls::AlertDescription::CertificateExpired));
    assert_fails(Err::<(), _>(message.unwrap()), "it depends on the CA \"Issuing\", which expired at");
}
