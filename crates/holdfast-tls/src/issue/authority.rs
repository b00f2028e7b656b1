//! The CA: issues and revokes certificates.

use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, IsCa, Issuer, KeyIdMethod, KeyPair,
    KeyUsagePurpose, PublicKeyData, RevokedCertParams, SerialNumber,
};
use rustls::pki_types::CertificateDer;

use super::subject::{Subject, Validity};
use super::write::write_files;
use crate::files::{CA_CRT, CA_KEY, FolderError, PemFile, REVOKED_CRL, TLS_CRT, TLS_KEY};
use crate::identity::system_time;

/// Earlier certificates of a folder. Copies of them stay valid until they expire, so a revocation includes them.
const REPLACED_CRT: &str = "replaced.crt";
const FIND_CA: &str = "Run `holdfast certs ca` first, or name the CA's folder with --ca";

/// A folder with `ca.crt` and `ca.key`.
pub struct Authority {
    folder: PathBuf,
    /// `ca.crt`. It has several CAs while one replaces another.
    trusted: PemFile,
    /// The CA that `ca.key` belongs to.
    certificate: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
    expires: SystemTime,
}

/// A certificate that a CA in `ca.crt` has issued.
#[derive(Clone, Debug)]
pub struct Issued {
    /// Its owner.
    pub subject: Subject,
    /// When it expires.
    pub expires: SystemTime,
    /// Whether the CA's `revoked.crl` lists it.
    pub is_revoked: bool,
    serial: SerialNumber,
    issuer: CertificateDer<'static>,
}

impl Authority {
    /// Makes a new CA in a folder.
    ///
    /// # Errors
    /// The folder has a CA already, or cannot be written.
    pub fn create(folder: &Path, validity: Validity) -> Result<Self, FolderError> {
        if let Some(path) = [CA_KEY, CA_CRT].iter().map(|name| folder.join(name)).find(|path| path.exists()) {
            return Err(FolderError::new(
                path,
                "exists already",
                "Use that CA, or make a new one in another folder",
            ));
        }
        let key = new_key();
        // Verifiers find a CA by its name, so two CAs in one ca.crt need different names.
        let id = CertificateParams::default().key_identifier(&key);
        let id: String = id.iter().take(4).map(|byte| format!("{byte:02x}")).collect();
        let mut params = validity.params(&format!("Holdfast CA {id}"));
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key).map_err(|error| cannot_sign(folder, &error))?;
        write_files(
            folder,
            &[(CA_KEY, key.serialize_pem().as_bytes()), (CA_CRT, certificate.pem().as_bytes())],
        )?;
        Self::open(folder)
    }

    /// Opens the CA in a folder.
    ///
    /// # Errors
    /// A file is missing or damaged, the key belongs to no CA in `ca.crt`, or the CA has expired.
    pub fn open(folder: &Path) -> Result<Self, FolderError> {
        let key_file = PemFile::require(folder, CA_KEY, FIND_CA)?;
        let trusted = PemFile::require(folder, CA_CRT, FIND_CA)?;
        let key = KeyPair::try_from(&key_file.private_key()?).map_err(|_| key_file.damaged())?;
        let has_key = |der: &CertificateDer<'_>| {
            trusted.parse(der).is_ok_and(|ca| *ca.public_key().subject_public_key.data == *key.der_bytes())
        };
        let certificate = trusted.certificates()?.into_iter().find(has_key);
        let certificate = certificate
            .ok_or_else(|| key_file.error("does not match ca.crt", "Copy both files from the same folder"))?;
        let expires = system_time(trusted.parse(&certificate)?.validity().not_after);
        if expires < SystemTime::now() {
            return Err(
                trusted.error("has expired", "Make a new CA with `holdfast certs ca` in another folder")
            );
        }
        let issuer = Issuer::from_ca_cert_der(&certificate, key).map_err(|_| trusted.damaged())?;
        Ok(Self { folder: folder.to_owned(), trusted, certificate, issuer, expires })
    }

    /// When the CA expires.
    pub fn expires(&self) -> SystemTime {
        self.expires
    }

    /// Writes a certificate folder with a new key. It replaces the files that are there.
    ///
    /// # Errors
    /// The folder cannot be written.
    pub fn issue(&self, subject: &Subject, validity: Validity, folder: &Path) -> Result<(), FolderError> {
        let key = new_key();
        let signed = subject.params(validity).signed_by(&key, &self.issuer);
        let certificate = signed.map_err(|error| cannot_sign(&self.folder, &error))?.pem();
        let (key, revoked) = (key.serialize_pem(), PemFile::read(&self.folder, REVOKED_CRL)?);
        let mut files = vec![
            (CA_CRT, &self.trusted.bytes[..]),
            (TLS_KEY, key.as_bytes()),
            (TLS_CRT, certificate.as_bytes()),
        ];
        files.extend(revoked.as_ref().map(|list| (REVOKED_CRL, &list.bytes[..])));
        let replaced = Self::valid_certificates(folder).into_iter().map(|(pem, _)| pem).collect::<String>();
        files.extend((!replaced.is_empty()).then_some((REPLACED_CRT, replaced.as_bytes())));
        write_files(folder, &files)
    }

    /// The folder's current and replaced certificates that have not expired, each as PEM with its serial number.
    fn valid_certificates(folder: &Path) -> Vec<(String, SerialNumber)> {
        let text = [REPLACED_CRT, TLS_CRT]
            .map(|name| std::fs::read_to_string(folder.join(name)).unwrap_or_default())
            .concat();
        let valid = |block: &str| {
            let (_, pem) = x509_parser::pem::parse_x509_pem(block.trim().as_bytes()).ok()?;
            let leaf = pem.parse_x509().ok().filter(|leaf| !leaf.is_ca())?;
            let is_valid = system_time(leaf.validity().not_after) > SystemTime::now();
            is_valid.then(|| (format!("{}\n", block.trim()), SerialNumber::from_slice(leaf.raw_serial())))
        };
        text.split_inclusive("-----END CERTIFICATE-----").filter_map(valid).collect()
    }

    /// Reads the certificate in a folder. It may have expired.
    ///
    /// # Errors
    /// There is none, it has no role, or no CA in `ca.crt` has signed it.
    pub fn inspect(&self, folder: &Path) -> Result<Issued, FolderError> {
        let file = PemFile::require(folder, TLS_CRT, "Name a folder that `holdfast certs` has written")?;
        let chain = file.certificates()?;
        let leaf = file.parse(&chain[0])?;
        let has_signed = |der: &CertificateDer<'_>| {
            self.trusted.parse(der).is_ok_and(|ca| leaf.verify_signature(Some(ca.public_key())).is_ok())
        };
        let issuer =
            self.trusted.certificates()?.into_iter().find(has_signed).ok_or_else(|| other_ca(folder))?;
        let subject = Subject::of(&leaf)
            .ok_or_else(|| file.error("was not made by `holdfast certs`", "Use the tool that made it"))?;
        let serial = SerialNumber::from_slice(leaf.raw_serial());
        let is_revoked = self.revoked()?.iter().any(|entry| entry.serial_number == serial);
        Ok(Issued { subject, expires: system_time(leaf.validity().not_after), is_revoked, serial, issuer })
    }

    /// Adds the certificate in a folder, and those that it has replaced, to the CA's `revoked.crl`, and returns its owner.
    ///
    /// # Errors
    /// This CA has not issued it, or the list cannot be written.
    pub fn revoke(&self, folder: &Path) -> Result<Subject, FolderError> {
        let issued = self.inspect(folder)?;
        if issued.issuer != self.certificate {
            return Err(other_ca(folder));
        }
        let (mut revoked_certs, now) = (self.revoked()?, SystemTime::now());
        for serial in
            Self::valid_certificates(folder).into_iter().map(|(_, serial)| serial).chain([issued.serial])
        {
            if revoked_certs.iter().all(|entry| entry.serial_number != serial) {
                revoked_certs.push(revocation(serial, now));
            }
        }
        let params = CertificateRevocationListParams {
            this_update: now.into(),
            next_update: self.expires.into(),
            crl_number: (revoked_certs.len() as u64).into(),
            issuing_distribution_point: None,
            revoked_certs,
            key_identifier_method: KeyIdMethod::Sha256,
        };
        let list = params.signed_by(&self.issuer).and_then(|list| list.pem());
        let list = list.map_err(|error| cannot_sign(&self.folder, &error))?;
        write_files(&self.folder, &[(REVOKED_CRL, list.as_bytes())])?;
        Ok(issued.subject)
    }

    fn revoked(&self) -> Result<Vec<RevokedCertParams>, FolderError> {
        let Some(file) = PemFile::read(&self.folder, REVOKED_CRL)? else { return Ok(Vec::new()) };
        let mut revoked = Vec::new();
        for der in file.revocation_lists()? {
            let (_, list) = x509_parser::parse_x509_crl(&der).map_err(|_| file.damaged())?;
            revoked.extend(list.iter_revoked_certificates().map(|entry| {
                revocation(SerialNumber::from_slice(entry.raw_serial()), system_time(entry.revocation_date))
            }));
        }
        Ok(revoked)
    }
}

/// An ECDSA P-256 key: browsers accept no Ed25519.
fn new_key() -> KeyPair {
    KeyPair::generate().expect("the system gives random numbers")
}

fn revocation(serial_number: SerialNumber, at: SystemTime) -> RevokedCertParams {
    RevokedCertParams { serial_number, revocation_time: at.into(), reason_code: None, invalidity_date: None }
}

fn other_ca(folder: &Path) -> FolderError {
    FolderError::new(folder.join(TLS_CRT), "is issued by another CA", "Name that CA's folder with --ca")
}

fn cannot_sign(folder: &Path, error: &rcgen::Error) -> FolderError {
    FolderError::new(
        folder.join(CA_KEY),
        format!("cannot sign: {error}"),
        "Use a CA from `holdfast certs ca`",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_revocation_includes_the_certificates_that_renewals_have_replaced() {
        let root = tempfile::tempdir().unwrap();
        let ca = Authority::create(root.path(), Validity::days(10)).unwrap();
        let (folder, leaked) = (root.path().join("olga"), tempfile::tempdir().unwrap());
        let renew = || ca.issue(&Subject::operator("olga").unwrap(), Validity::days(7), &folder).unwrap();
        renew();
        std::fs::copy(folder.join(TLS_CRT), leaked.path().join(TLS_CRT)).unwrap();
        renew();
        renew();
        assert!(!ca.inspect(leaked.path()).unwrap().is_revoked);
        ca.revoke(&folder).unwrap();
        assert!(ca.inspect(leaked.path()).unwrap().is_revoked && ca.inspect(&folder).unwrap().is_revoked);
    }
}
