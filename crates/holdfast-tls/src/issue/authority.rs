//! The CA: issues and revokes certificates.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, KeyUsagePurpose, PublicKeyData};

use super::lists::Lists;
use super::subject::{BACKDATING, Subject, Validity};
use super::write::write_files;
use crate::chain::Certificate;
use crate::files::{CA_CRT, CA_KEY, FolderError, PemFile, REVOKED_CRL, TLS_CRT, TLS_KEY};
use crate::pem;
use crate::revocation::{self, OWN_CA_PREFIX, RevocationList};

/// Earlier certificates of a directory. Copies of them stay valid until they expire, so a revocation includes them.
const REPLACED_CRT: &str = "replaced.crt";
const FIND_CA: &str = "Run `holdfast certs ca` first, or specify the CA's directory with --ca";

/// A directory with `ca.crt` and `ca.key`.
pub struct Authority {
    pub(super) directory: PathBuf,
    /// The CAs in `ca.crt`. There are several during a CA rotation.
    pub(super) trusted: Vec<Certificate>,
    /// The CA that `ca.key` belongs to.
    pub(super) certificate: Certificate,
    pub(super) issuer: Issuer<'static, KeyPair>,
}

/// A certificate that a CA in `ca.crt` has issued.
#[derive(Clone, Debug)]
pub struct Issued {
    /// The certificate's subject.
    pub subject: Subject,
    /// When the certificate expires.
    pub expires: SystemTime,
    /// See [`Authority::is_revoked`].
    pub is_revoked: bool,
    certificate: Certificate,
}

impl Issued {
    /// The lifetime that was requested for it, as in [`Validity::lasting`].
    pub fn lifetime(&self) -> Duration {
        self.expires.duration_since(self.certificate.from + BACKDATING).unwrap_or_default()
    }
}

impl Authority {
    /// Makes a new CA in a directory, with an empty revocation list.
    ///
    /// # Errors
    /// The directory has a CA already, or cannot be written.
    pub fn create(directory: &Path, validity: Validity) -> Result<Self, FolderError> {
        if let Some(path) =
            [CA_KEY, CA_CRT].iter().map(|name| directory.join(name)).find(|path| path.exists())
        {
            return Err(FolderError::new(
                path,
                "already exists",
                "Use that CA, or create a new one in another directory",
            ));
        }
        let key = new_key();
        // Verifiers find a CA by its name, so two CAs in one ca.crt need different names.
        let id = CertificateParams::default().key_identifier(&key);
        let id = data_encoding::HEXLOWER.encode(&id[..4]);
        let mut params = validity.params(&format!("{OWN_CA_PREFIX}{id}"));
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        let certificate = params.self_signed(&key).map_err(|error| cannot_sign(directory, &error))?;
        write_files(
            directory,
            &[(CA_KEY, key.serialize_pem().as_bytes()), (CA_CRT, certificate.pem().as_bytes())],
        )?;
        let ca = Self::open(directory)?;
        Lists::gather(&ca, &[])?.save()?;
        Ok(ca)
    }

    /// Opens the CA in a directory.
    ///
    /// # Errors
    /// A file is missing or damaged, the key belongs to no CA in `ca.crt`, or the CA has expired.
    pub fn open(directory: &Path) -> Result<Self, FolderError> {
        let key_file = PemFile::require(directory, CA_KEY, FIND_CA)?;
        let file = PemFile::require(directory, CA_CRT, FIND_CA)?;
        let key = KeyPair::try_from(&key_file.private_key()?).map_err(|_| key_file.damaged())?;
        let trusted = file.certificates()?;
        let has_key = |ca: &&Certificate| *ca.x509().public_key().subject_public_key.data == *key.der_bytes();
        let certificate = trusted.iter().filter(has_key).max_by_key(|ca| ca.until).cloned();
        let certificate = certificate.ok_or_else(|| {
            key_file.error("does not match ca.crt", "Copy both files from the same directory")
        })?;
        if certificate.until < SystemTime::now() {
            return Err(
                file.error("has expired", "Create a new CA with `holdfast certs ca` in another directory")
            );
        }
        let issuer = Issuer::from_ca_cert_der(&certificate.der, key).map_err(|_| file.damaged())?;
        Ok(Self { directory: directory.to_owned(), trusted, certificate, issuer })
    }

    /// When the CA expires.
    pub fn expires(&self) -> SystemTime {
        self.certificate.until
    }

    /// Writes a certificate directory with a new key. It replaces the files that are there.
    ///
    /// # Errors
    /// A revocation list is damaged, or the directory cannot be written.
    pub fn issue(&self, subject: &Subject, validity: Validity, directory: &Path) -> Result<(), FolderError> {
        let key = new_key();
        let signed = subject.params(validity).signed_by(&key, &self.issuer);
        let certificate = signed.map_err(|error| cannot_sign(&self.directory, &error))?.pem();
        let lists = Lists::gather(self, &[directory.to_owned()])?;
        // A CA's directory may be read-only. Its lists are gathered again the next time.
        let _ = lists.save();
        let files = [
            (CA_CRT, encode(&self.trusted)),
            (REVOKED_CRL, lists.encode(&[])),
            (TLS_KEY, key.serialize_pem()),
            (TLS_CRT, certificate),
            (REPLACED_CRT, encode(&valid_certificates(directory)?)),
        ];
        let files =
            files.iter().filter(|(_, text)| !text.is_empty()).map(|(name, text)| (*name, text.as_bytes()));
        write_files(directory, &files.collect::<Vec<_>>())
    }

    /// Reads the certificate in a directory. It may have expired.
    ///
    /// # Errors
    /// There is none, it has no role, or no CA in `ca.crt` has signed it.
    pub fn inspect(&self, directory: &Path) -> Result<Issued, FolderError> {
        let (file, certificate) = leaf(directory)?;
        if !self.trusted.iter().any(|ca| ca.has_signed(&certificate)) {
            return Err(other_ca(directory));
        }
        let subject = Subject::of(&certificate.x509()).ok_or_else(|| {
            file.error("was not created by `holdfast certs`", "Use the tool that created it")
        })?;
        Ok(Issued {
            subject,
            expires: certificate.until,
            is_revoked: self.is_revoked(directory)?,
            certificate,
        })
    }

    /// Whether the certificate in a directory is revoked, by the CA's lists or by those in that directory.
    ///
    /// # Errors
    /// There is no certificate, or a list of the CA is damaged.
    pub fn is_revoked(&self, directory: &Path) -> Result<bool, FolderError> {
        Ok(Lists::gather(self, &[directory.to_owned()])?.revokes(&leaf(directory)?.1))
    }

    /// Adds the certificate in a directory, and those that it has replaced, to the CA's `revoked.crl`, and returns its owner.
    ///
    /// # Errors
    /// No CA in `ca.crt` has issued it, or the list cannot be written.
    pub fn revoke(&self, directory: &Path) -> Result<Subject, FolderError> {
        let issued = self.inspect(directory)?;
        let mut revoked = valid_certificates(directory)?;
        revoked.push(issued.certificate);
        let mut lists = Lists::gather_all(self, directory)?;
        lists.add(&revoked)?;
        lists.save()?;
        // A copy of the list here stops a later CA from renewing this certificate. Ignore errors: the directory may be read-only.
        let _ = lists.copy_to(directory);
        Ok(issued.subject)
    }

    /// Brings the `revoked.crl` of these certificate directories up to date, so that copying one undoes no revocation.
    /// Directories that do not trust this CA stay as they are.
    ///
    /// # Errors
    /// A list of the CA is damaged, or a directory cannot be written.
    pub fn update_lists(&self, directories: &[PathBuf]) -> Result<(), FolderError> {
        let lists = Lists::gather(self, directories)?;
        let _ = lists.save(); // As in `issue`.
        directories.iter().map(|directory| lists.copy_to(directory)).fold(Ok(()), Result::and)
    }

    /// How many certificates the CA's `revoked.crl` revokes.
    ///
    /// # Errors
    /// It is damaged.
    pub fn revoked_count(&self) -> Result<usize, FolderError> {
        Ok(revocation::count(RevocationList::read(&self.directory)?.iter()))
    }

    /// The names of the CAs from `holdfast certs ca` that `ca.crt` has, and whose lists were not found.
    ///
    /// # Errors
    /// A list of the CA is damaged.
    pub fn cas_without_list(&self) -> Result<Vec<String>, FolderError> {
        let lists = Lists::gather(self, &[])?;
        let names = self.trusted.iter().filter(|ca| !lists.has_list_of(ca)).map(Certificate::name);
        Ok(names.filter(|name| name.starts_with(OWN_CA_PREFIX)).collect())
    }
}

fn leaf(directory: &Path) -> Result<(PemFile, Certificate), FolderError> {
    let file = PemFile::require(directory, TLS_CRT, "Specify a directory created by `holdfast certs`")?;
    let leaf = file.certificates()?.swap_remove(0);
    Ok((file, leaf))
}

/// The directory's current and replaced certificates that have not expired.
fn valid_certificates(directory: &Path) -> Result<Vec<Certificate>, FolderError> {
    let replaced = PemFile::read(directory, REPLACED_CRT)?.map(|file| file.certificates()).transpose()?;
    let all = replaced.into_iter().flatten().chain(leaf(directory).ok().map(|(_, leaf)| leaf));
    Ok(all
        .filter(|certificate| certificate.until > SystemTime::now() && !certificate.x509().is_ca())
        .collect())
}

fn encode(certificates: &[Certificate]) -> String {
    certificates.iter().map(|certificate| pem::encode("CERTIFICATE", &certificate.der)).collect()
}

/// An ECDSA P-384 key: browsers accept no Ed25519.
fn new_key() -> KeyPair {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P384_SHA384).expect("the system gives random numbers")
}

fn other_ca(directory: &Path) -> FolderError {
    FolderError::new(
        directory.join(TLS_CRT),
        "is issued by another CA",
        "Specify that CA's directory with --ca",
    )
}

pub(super) fn cannot_sign(directory: &Path, error: &rcgen::Error) -> FolderError {
    FolderError::new(
        directory.join(CA_KEY),
        format!("cannot sign: {error}"),
        "Use a CA from `holdfast certs ca`",
    )
}
