//! Revocation applies to open connections, and persists across renewals and a replacement of the CA.

use super::*;
use crate::revocation::RevocationList;

const REVOKED: &str = "is revoked by revoked.crl";

fn copy(from: &Path, to: &Path, name: &str) {
    fs::copy(from.join(name), to.join(name)).unwrap();
}

fn join(first: &Path, second: &Path, name: &str) -> Vec<u8> {
    [first, second].map(|directory| fs::read(directory.join(name)).unwrap()).concat()
}

/// A copy of a directory, which `holdfast certs` does not know of.
fn deployed(directory: &Path) -> TempDir {
    let copied = TempDir::new().unwrap();
    [CA_CRT, TLS_CRT, TLS_KEY, REVOKED_CRL].iter().for_each(|name| copy(directory, copied.path(), name));
    copied
}

/// Step 1 of "Replace the CA", without copying any list.
fn successor(old: &Ca, directory: &Path) -> Authority {
    Authority::create(directory, Validity::days(100)).unwrap();
    fs::write(directory.join(CA_CRT), join(directory, old.0.path(), CA_CRT)).unwrap();
    Authority::open(directory).unwrap()
}

fn list_lengths(directory: &Path) -> Vec<usize> {
    let mut lengths: Vec<_> =
        RevocationList::read(directory).unwrap().iter().map(|list| list.entries.len()).collect();
    lengths.sort_unstable();
    lengths
}

#[test]
fn revocation_expiry_and_a_removed_ca_fail_an_open_connections_check() {
    let (ca, other) = (Ca::new(), Ca::new());
    let (directory, olga) = (ca.node("n1"), ca.issue(Subject::operator("olga")));
    fs::write(directory.join(CA_CRT), join(&directory, other.0.path(), CA_CRT)).unwrap();
    let guest = other.issue(Subject::client("guest"));
    copy(&directory, &guest, CA_CRT);
    let n1 = node(&directory);
    let [revoked, removed, kept] =
        [&olga, &guest, &ca.issue(Subject::client("billing"))].map(|it| connect(it, &n1).unwrap());
    let now = SystemTime::now();
    assert_eq!([&revoked, &removed, &kept].map(|open| open.check(now)), [Ok(()), Ok(()), Ok(())]);

    ca.1.revoke(&olga).unwrap();
    [CA_CRT, REVOKED_CRL].iter().for_each(|name| copy(ca.0.path(), &directory, name));
    n1.certificates().reload().unwrap();
    for _ in 0..2 {
        assert_fails(revoked.check(now), "operator \"olga\", serial ");
        assert_fails(revoked.check(now), REVOKED);
        assert_fails(removed.check(now), "is not issued by a trusted CA (ca.crt), but by \"Holdfast CA");
        assert_eq!(kept.check(now + 49 * DAY), Ok(()));
    }
    assert_fails(kept.check(now + 51 * DAY), "expired at");
}

#[test]
fn an_older_missing_or_damaged_list_undoes_no_revocation() {
    let ca = Ca::new();
    let [first, second] = ["first", "second"].map(|name| ca.issue(Subject::client(name)));
    ca.1.revoke(&first).unwrap();
    let (older, directory) = (fs::read(ca.0.path().join(REVOKED_CRL)).unwrap(), ca.node("n1"));
    ca.1.revoke(&second).unwrap();
    copy(ca.0.path(), &directory, REVOKED_CRL);
    let (n1, list) = (node(&directory), directory.join(REVOKED_CRL));
    for (content, expected) in [
        (Some(&older[..]), "revoked.crl is older than the list in use: it omits 1 of"),
        (None, "revoked.crl is missing: it omits 2 of"),
        (Some(&older[..100]), "revoked.crl is damaged"),
        (Some(b""), "revoked.crl is empty"),
    ] {
        content.map_or_else(|| fs::remove_file(&list), |bytes| fs::write(&list, bytes)).unwrap();
        assert_fails(n1.certificates().reload(), expected);
        assert_fails(connect(&second, &n1), REVOKED);
        assert_eq!(n1.certificates().revoked_count(), 2);
    }
    copy(ca.0.path(), &directory, REVOKED_CRL);
    n1.certificates().reload().unwrap();
    fs::write(&list, older).unwrap();
    connect(&second, &node(&directory)).unwrap();
}

#[test]
fn a_renewed_certificate_is_used_although_it_comes_with_an_older_list() {
    let ca = Ca::new();
    let (directory, olga) = (deployed(&ca.node("n1")), ca.issue(Subject::operator("olga")));
    let (n1, renewed) = (node(directory.path()), deployed(&ca.node("renewed")));
    ca.1.revoke(&olga).unwrap();
    copy(ca.0.path(), directory.path(), REVOKED_CRL);
    n1.certificates().reload().unwrap();
    [TLS_CRT, TLS_KEY, REVOKED_CRL].iter().for_each(|name| copy(renewed.path(), directory.path(), name));
    assert_fails(n1.certificates().reload(), "is older");
    assert_eq!(n1.certificates().identity().unwrap().name, "renewed");
    assert_fails(connect(&olga, &n1), REVOKED);
}

#[test]
fn a_new_list_applies_despite_a_broken_key_or_a_revoked_node() {
    for (is_key_broken, expected) in [(true, "tls.key has no private key"), (false, "tls.crt is revoked")] {
        let ca = Ca::new();
        let (directory, olga) = (ca.node("n1"), ca.issue(Subject::operator("olga")));
        let (n1, stolen) = (node(&directory), deployed(&olga));
        ca.1.revoke(&olga).unwrap();
        match is_key_broken {
            true => fs::write(directory.join(TLS_KEY), "half").unwrap(),
            false => drop(ca.1.revoke(&directory).unwrap()),
        }
        copy(ca.0.path(), &directory, REVOKED_CRL);
        assert_fails(n1.certificates().reload(), expected);
        assert_fails(connect(stolen.path(), &n1), REVOKED);
    }
}

#[test]
fn a_list_from_a_diverged_copy_of_the_ca_only_adds_entries() {
    let (ca, laptop) = (Ca::new(), TempDir::new().unwrap());
    [CA_CRT, CA_KEY].iter().for_each(|name| copy(ca.0.path(), laptop.path(), name));
    let [a, b, c] = ["a", "b", "c"].map(|name| deployed(&ca.issue(Subject::client(name))));
    ca.1.revoke(a.path()).unwrap();
    let directory = ca.node("n1");
    let n1 = node(&directory);
    [&b, &c].iter().for_each(|it| drop(Authority::open(laptop.path()).unwrap().revoke(it.path()).unwrap()));
    copy(laptop.path(), &directory, REVOKED_CRL);
    assert_fails(n1.certificates().reload(), "it omits 1 of");
    [&a, &b, &c].iter().for_each(|it| assert_fails(connect(it.path(), &n1), REVOKED));
}

#[test]
fn a_newer_list_of_another_tools_ca_may_drop_entries() {
    let pki = chains::Pki::new();
    let (directory, billing) =
        (pki.directory("n1", chains::node_params(), &[]), pki.directory("b", chains::client_params(), &[]));
    fs::write(directory.join(REVOKED_CRL), pki.list(2, &[&billing])).unwrap();
    let n1 = node(&directory);
    fs::write(directory.join(REVOKED_CRL), pki.list(1, &[])).unwrap();
    assert_fails(n1.certificates().reload(), "is older");
    assert_fails(connect(&billing, &n1), REVOKED);
    fs::write(directory.join(REVOKED_CRL), pki.list(3, &[])).unwrap();
    n1.certificates().reload().unwrap();
    connect(&billing, &n1).unwrap();
}

#[test]
fn a_ca_change_keeps_one_list_for_each_ca_and_all_revocations() {
    let old = Ca::new();
    assert_eq!(list_lengths(&old.node("n1")), [0]);
    let [left, late, other] = ["left", "late", "other"].map(|name| old.issue(Subject::client(name)));
    let stolen = [&left, &late, &other].map(|directory| deployed(directory));
    old.1.revoke(&left).unwrap();
    let (new_directory, directory) = (old.0.path().join("new"), old.0.path().join("n1"));
    let new = successor(&old, &new_directory);
    old.1.revoke(&late).unwrap();
    assert!(new.is_revoked(stolen[1].path()).unwrap());
    new.issue(&Subject::client("other").unwrap(), Validity::days(9), &other).unwrap();
    new.issue(&Subject::node("n1", &[]).unwrap(), Validity::days(9), &directory).unwrap();
    assert_eq!(list_lengths(&directory), [0, 2]);
    new.revoke(&other).unwrap();
    assert_eq!((list_lengths(&new_directory), list_lengths(old.0.path())), (vec![1, 3], vec![1, 3]));

    copy(&new_directory, &directory, REVOKED_CRL);
    let n1 = node(&directory);
    for client in stolen.iter().map(TempDir::path).chain([other.as_path()]) {
        copy(&new_directory, client, CA_CRT);
        assert_fails(connect(client, &n1), REVOKED);
    }

    let new_only = crate::pem::encode("CERTIFICATE", &n1.certificates().material().cas[0].der);
    fs::write(new_directory.join(CA_CRT), new_only).unwrap();
    let new = Authority::open(&new_directory).unwrap();
    new.issue(&Subject::node("n1", &[]).unwrap(), Validity::days(9), &directory).unwrap();
    assert_eq!((list_lengths(&directory), n1.certificates().reload()), (vec![1], Ok(true)));
    assert!(new.is_revoked(&left).unwrap());
}

#[test]
fn a_new_ca_revokes_old_certificates_without_the_old_key() {
    let (old, elsewhere) = (Ca::new(), TempDir::new().unwrap());
    let (new, olga) = (successor(&old, elsewhere.path()), old.issue(Subject::operator("olga")));
    assert_eq!(new.cas_without_list().unwrap().len(), 1);
    let (stolen, directory) = (deployed(&olga), old.node("n1"));
    new.issue(&Subject::operator("olga").unwrap(), Validity::days(7), &olga).unwrap();
    assert_eq!(new.cas_without_list().unwrap().len(), 0);
    new.revoke(&olga).unwrap();
    [CA_CRT, REVOKED_CRL].iter().for_each(|name| copy(elsewhere.path(), &directory, name));
    assert_fails(connect(stolen.path(), &node(&directory)), REVOKED);
}

#[test]
fn a_revocation_includes_the_certificates_that_renewals_have_replaced() {
    let ca = Ca::new();
    let renew = || ca.issue(Subject::operator("olga"));
    let leaked = deployed(&renew());
    let directory = [renew(), renew()][1].clone();
    assert!(!ca.1.inspect(leaked.path()).unwrap().is_revoked);
    ca.1.revoke(&directory).unwrap();
    assert!(ca.1.inspect(leaked.path()).unwrap().is_revoked && ca.1.inspect(&directory).unwrap().is_revoked);
}

#[test]
fn a_deleted_revocation_list_is_rebuilt_from_the_copies_in_issued_directories() {
    let ca = Ca::new();
    let [first, second] = ["first", "second"].map(|name| ca.issue(Subject::client(name)));
    ca.1.revoke(&first).unwrap();
    fs::remove_file(ca.0.path().join(REVOKED_CRL)).unwrap();
    ca.1.revoke(&second).unwrap();
    assert_eq!((list_lengths(ca.0.path()), ca.1.revoked_count()), (vec![2], Ok(2)));
}
