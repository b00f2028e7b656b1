//! Maintains one revocation list per trusted CA, including during a CA rotation.
//!
//! Many directories contain copies of the lists, and operators may overwrite a newer copy with an older one. Each
//! command therefore merges the copies that it reads, so that none of their revocations is lost.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rcgen::{CertificateRevocationListParams, KeyIdMethod, RevokedCertParams, SerialNumber};
use x509_parser::extensions::ParsedExtension;

use super::authority::{Authority, cannot_sign};
use super::subject::BACKDATING;
use super::write::write_files;
use crate::chain::Certificate;
use crate::files::{CA_CRT, CA_KEY, FolderError, PemFile, REVOKED_CRL};
use crate::pem;
use crate::revocation::{PEM_LABEL, RevocationList};

/// The newest lists that a CA can find.
pub(super) struct Lists<'a> {
    ca: &'a Authority,
    /// This CA's predecessors and successors: CAs in the parent directory or a subdirectory, where either CA trusts the other.
    related: Vec<Authority>,
    lists: Vec<RevocationList>,
}

impl<'a> Lists<'a> {
    /// Reads the lists of the CA, of the related CAs and of these certificate directories.
    pub(super) fn gather(ca: &'a Authority, directories: &[PathBuf]) -> Result<Self, FolderError> {
        let near = subdirectories(&ca.directory)
            .chain([ca.directory.join("..")])
            .filter(|near| near.join(CA_KEY).exists());
        let is_related = |other: &Authority| {
            other.certificate != ca.certificate
                && (ca.trusted.contains(&other.certificate) || other.trusted.contains(&ca.certificate))
        };
        let related = near.filter_map(|near| Authority::open(&near).ok()).filter(is_related).collect();
        let mut this = Self { ca, related, lists: Vec::new() };
        let of_cas: Result<Vec<_>, _> =
            this.signers().map(|signer| RevocationList::read(&signer.directory)).collect();
        of_cas?.into_iter().flatten().for_each(|list| this.insert(list));
        for directory in directories {
            // A damaged copy is replaced, and so is one that no known CA has signed.
            let cas = [this.trusted(), cas_in(directory)].concat();
            for list in RevocationList::read(directory).unwrap_or_default() {
                if !this.lists.contains(&list) && cas.iter().any(|ca| list.is_of(ca)) {
                    this.insert(list);
                }
            }
        }
        // A CA whose key usage forbids lists can still issue certificates.
        let _ = this.add(&[]);
        Ok(this)
    }

    /// Also reads the lists of all directories in the CA's directory.
    pub(super) fn gather_all(ca: &'a Authority, directory: &Path) -> Result<Self, FolderError> {
        Self::gather(ca, &subdirectories(&ca.directory).chain([directory.to_owned()]).collect::<Vec<_>>())
    }

    /// Revokes certificates, and leaves each CA whose key is here with exactly one list.
    ///
    /// A certificate goes into the list of its issuer. Without that key it goes into the list of this CA.
    pub(super) fn add(&mut self, revoked: &[Certificate]) -> Result<(), FolderError> {
        let signer_of = |certificate: &Certificate| {
            self.signers().find(|signer| signer.certificate.has_signed(certificate)).unwrap_or(self.ca)
        };
        let mut lists = self.lists.clone();
        for signer in self.signers() {
            let old: Vec<_> = lists.extract_if(.., |list| list.is_of(&signer.certificate)).collect();
            let mut entries: BTreeMap<_, _> = old.iter().flat_map(|list| list.entries.clone()).collect();
            for certificate in revoked.iter().filter(|of| signer_of(of).certificate == signer.certificate) {
                entries.entry(certificate.serial.clone()).or_insert_with(SystemTime::now);
            }
            lists.push(match &old[..] {
                [only] if only.entries == entries => only.clone(),
                _ => sign(signer, old.iter().map(|list| list.version.0).max(), entries)?,
            });
        }
        self.lists = lists;
        Ok(())
    }

    pub(super) fn revokes(&self, certificate: &Certificate) -> bool {
        self.lists.iter().any(|list| list.revokes(certificate))
    }

    pub(super) fn has_list_of(&self, ca: &Certificate) -> bool {
        self.lists.iter().any(|list| list.issuer == ca.subject)
    }

    /// Writes `revoked.crl` in the directories of the CA and of the related CAs.
    pub(super) fn save(&self) -> Result<(), FolderError> {
        self.signers().try_for_each(|signer| write_if_changed(&signer.directory, &self.encode(&[])))
    }

    /// Writes `revoked.crl` in a certificate directory that trusts one of the CAs.
    pub(super) fn copy_to(&self, directory: &Path) -> Result<(), FolderError> {
        let cas = cas_in(directory);
        match self.trusted().iter().any(|ca| cas.contains(ca)) {
            true => write_if_changed(directory, &self.encode(&cas)),
            false => Ok(()),
        }
    }

    /// The lists as PEM, without those of CAs from `holdfast certs ca` that are neither trusted nor in `also_trusted`.
    pub(super) fn encode(&self, also_trusted: &[Certificate]) -> String {
        let trusted = [&self.trusted(), also_trusted].concat();
        let is_needed = |list: &&RevocationList| {
            !list.is_from_holdfast || trusted.iter().any(|ca| ca.subject == list.issuer)
        };
        let mut lists: Vec<_> = self.lists.iter().filter(is_needed).collect();
        // The text must not depend on which CA writes it.
        lists.sort_by_key(|list| (&list.issuer, list.version));
        lists.into_iter().map(|list| pem::encode(PEM_LABEL, &list.der)).collect()
    }

    fn insert(&mut self, list: RevocationList) {
        if !self.lists.iter().any(|known| known.supersedes(&list)) {
            self.lists.retain(|known| !list.supersedes(known));
            self.lists.push(list);
        }
    }

    fn signers(&self) -> impl Iterator<Item = &Authority> {
        [self.ca].into_iter().chain(&self.related)
    }

    fn trusted(&self) -> Vec<Certificate> {
        self.signers().flat_map(|signer| signer.trusted.clone()).collect()
    }
}

fn sign(
    ca: &Authority,
    last_number: Option<u128>,
    entries: BTreeMap<Vec<u8>, SystemTime>,
) -> Result<RevocationList, FolderError> {
    let number = last_number.map_or(0, |number| number.saturating_add(1));
    let revoked_certs = entries.into_iter().map(|(serial, at)| RevokedCertParams {
        serial_number: SerialNumber::from_slice(&serial),
        revocation_time: at.into(),
        reason_code: None,
        invalidity_date: None,
    });
    let key_id =
        ca.certificate.x509().iter_extensions().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(id) => Some(KeyIdMethod::PreSpecified(id.0.to_vec())),
            _ => None,
        });
    let params = CertificateRevocationListParams {
        // Backdate the list, because OpenSSL would reject it as not yet valid on a machine whose clock is behind.
        this_update: (SystemTime::now() - BACKDATING).into(),
        next_update: ca.expires().into(),
        crl_number: SerialNumber::from_slice(&number.to_be_bytes()),
        issuing_distribution_point: None,
        revoked_certs: revoked_certs.collect(),
        key_identifier_method: key_id.unwrap_or(KeyIdMethod::Sha256),
    };
    let list = params.signed_by(&ca.issuer).map_err(|error| cannot_sign(&ca.directory, &error))?;
    Ok(RevocationList::parse(list.der()).expect("rcgen writes valid lists"))
}

fn write_if_changed(directory: &Path, text: &str) -> Result<(), FolderError> {
    match fs::read(directory.join(REVOKED_CRL)).unwrap_or_default() == text.as_bytes() || text.is_empty() {
        true => Ok(()),
        false => write_files(directory, &[(REVOKED_CRL, text.as_bytes())]),
    }
}

fn cas_in(directory: &Path) -> Vec<Certificate> {
    PemFile::read(directory, CA_CRT)
        .ok()
        .flatten()
        .and_then(|file| file.certificates().ok())
        .unwrap_or_default()
}

fn subdirectories(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        .filter(|path| path.is_dir())
}
