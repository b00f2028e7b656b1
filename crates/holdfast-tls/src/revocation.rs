//! Revocation lists, and which certificates they revoke together.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::SystemTime;

use x509_parser::error::X509Error;
use x509_parser::extensions::ParsedExtension;

use crate::chain::{Certificate, short_name};
use crate::files::{FolderError, PemFile, REVOKED_CRL};
use crate::identity::system_time;
use crate::pem;

/// How the name of each CA from `holdfast certs ca` begins.
pub(crate) const OWN_CA_PREFIX: &str = "Holdfast CA ";
pub(crate) const PEM_LABEL: &str = "X509 CRL";
/// A serial number of at least this many bytes is assumed to be random, and therefore unique across all CAs.
const UNIQUE_SERIAL_LEN: usize = 16;

/// One version of a CA's certificate revocation list (CRL).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RevocationList {
    pub(crate) der: Vec<u8>,
    /// The name of the CA, as DER.
    pub(crate) issuer: Vec<u8>,
    /// Tells two CAs of one name apart.
    key_id: Option<Vec<u8>>,
    /// The list's number and date. Both rise with each new list.
    pub(crate) version: (u128, SystemTime),
    /// Each serial number with the time of its revocation.
    pub(crate) entries: BTreeMap<Vec<u8>, SystemTime>,
    /// `holdfast certs` never removes an entry. Other CAs remove those that have expired or were only on hold.
    pub(crate) is_from_holdfast: bool,
}

impl RevocationList {
    /// The lists in a directory's `revoked.crl`, if it has one.
    pub(crate) fn read(directory: &Path) -> Result<Vec<Self>, FolderError> {
        PemFile::read(directory, REVOKED_CRL)?.as_ref().map_or(Ok(Vec::new()), Self::all_in)
    }

    /// CAs publish their lists as PEM or as DER.
    pub(crate) fn all_in(file: &PemFile) -> Result<Vec<Self>, FolderError> {
        let (mut lists, mut rest) = (Vec::new(), &file.bytes[..]);
        while pem::starts_der(rest) {
            let list = Self::parse(rest).ok_or_else(|| file.damaged())?;
            rest = &rest[list.der.len()..];
            lists.push(list);
        }
        if lists.is_empty() || !rest.trim_ascii().is_empty() {
            for (_, der) in file.blocks(rest, "revocation list", &[PEM_LABEL])? {
                lists.push(Self::parse(&der).ok_or_else(|| file.damaged())?);
            }
        }
        Ok(lists)
    }

    pub(crate) fn parse(der: &[u8]) -> Option<Self> {
        let (rest, list) = x509_parser::parse_x509_crl(der).ok()?;
        let key_id = list.extensions().iter().find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(id) => Some(id.key_identifier.as_ref()?.0.to_vec()),
            _ => None,
        });
        let number = list.crl_number().and_then(|number| number.try_into().ok()).unwrap_or_default();
        let entries = list
            .iter_revoked_certificates()
            .map(|entry| (entry.serial().to_bytes_be(), system_time(entry.revocation_date)));
        Some(Self {
            der: der[..der.len() - rest.len()].to_vec(),
            issuer: list.issuer().as_raw().to_vec(),
            key_id,
            version: (number, system_time(list.last_update())),
            entries: entries.collect(),
            is_from_holdfast: short_name(list.issuer()).starts_with(OWN_CA_PREFIX),
        })
    }

    /// Whether this CA is the list's issuer. Returns false if the signature is known to be wrong.
    pub(crate) fn is_of(&self, ca: &Certificate) -> bool {
        let is_forged = || {
            let (_, list) = x509_parser::parse_x509_crl(&self.der).expect("the CRL was parsed before");
            list.verify_signature(ca.x509().public_key()) == Err(X509Error::SignatureVerificationError)
        };
        self.issuer == ca.subject && !is_forged()
    }

    /// Whether the other list adds nothing to this one.
    pub(crate) fn supersedes(&self, other: &Self) -> bool {
        let has_all = || other.entries.keys().all(|serial| self.entries.contains_key(serial));
        (&self.issuer, &self.key_id) == (&other.issuer, &other.key_id)
            && (self.version > other.version && !self.is_from_holdfast
                || self.version >= other.version && has_all())
    }

    pub(crate) fn revokes(&self, certificate: &Certificate) -> bool {
        self.has(&certificate.issuer, &certificate.serial)
    }

    /// A unique serial number counts in the list of any CA. So a new CA can revoke what its predecessor has issued.
    fn has(&self, issuer: &[u8], serial: &[u8]) -> bool {
        self.entries.contains_key(serial) && (serial.len() >= UNIQUE_SERIAL_LEN || self.issuer == issuer)
    }
}

/// The lists that this process has loaded. An older or missing file never undoes a revocation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Revocations {
    /// The lists in the latest usable file.
    current: Vec<RevocationList>,
    /// Earlier lists that no current one supersedes.
    kept: Vec<RevocationList>,
}

impl Revocations {
    /// The revocations after the file has changed to these lists.
    pub(crate) fn followed_by(&self, current: Vec<RevocationList>) -> Self {
        let mut kept: Vec<RevocationList> = Vec::new();
        for old in self.lists() {
            if !current.iter().chain(&kept).any(|list| list.supersedes(old)) {
                kept.push(old.clone());
            }
        }
        Self { current, kept }
    }

    pub(crate) fn revokes(&self, certificate: &Certificate) -> bool {
        self.lists().any(|list| list.revokes(certificate))
    }

    /// How many certificates are revoked.
    pub(crate) fn count(&self) -> usize {
        count(self.lists())
    }

    /// How many revoked certificates are missing from the file, excluding those issued by `removed_cas`.
    pub(crate) fn missing(&self, removed_cas: &BTreeSet<Vec<u8>>) -> usize {
        let lists = self.kept.iter().filter(|list| !removed_cas.contains(&list.issuer));
        let entries = lists.flat_map(|list| list.entries.keys().map(move |serial| (&list.issuer, serial)));
        let missing =
            entries.filter(|(issuer, serial)| !self.current.iter().any(|list| list.has(issuer, serial)));
        missing.map(|(_, serial)| serial).collect::<BTreeSet<_>>().len()
    }

    fn lists(&self) -> impl Iterator<Item = &RevocationList> {
        self.current.iter().chain(&self.kept)
    }
}

/// How many certificates these lists revoke together.
pub(crate) fn count<'a>(lists: impl Iterator<Item = &'a RevocationList>) -> usize {
    let entries = lists.flat_map(|list| {
        list.entries
            .keys()
            .map(move |serial| (serial, (serial.len() < UNIQUE_SERIAL_LEN).then_some(&list.issuer)))
    });
    entries.collect::<BTreeSet<_>>().len()
}
