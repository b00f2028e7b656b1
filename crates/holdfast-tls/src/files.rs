//! Reads the files of a certificate folder.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, CertificateRevocationListDer, PrivateKeyDer};
use x509_parser::certificate::X509Certificate;

/// The certificates of the trusted CAs.
pub const CA_CRT: &str = "ca.crt";
/// The CA's private key. Only the operator has it.
pub const CA_KEY: &str = "ca.key";
/// The certificate of a node or client, followed by intermediate CAs if there are any.
pub const TLS_CRT: &str = "tls.crt";
/// The private key of [`TLS_CRT`].
pub const TLS_KEY: &str = "tls.key";
/// The optional lists of revoked certificates.
pub const REVOKED_CRL: &str = "revoked.crl";

const FILE_MIB_MAX: u64 = 4;
const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";
/// The first byte of a file in the binary format DER.
const DER_SEQUENCE: u8 = 0x30;

/// What is wrong with a file of a certificate folder, and what to do. It never quotes the file's content.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{} {problem}. {remedy}", path.display())]
pub struct FolderError {
    path: PathBuf,
    problem: String,
    remedy: &'static str,
}

impl FolderError {
    pub(crate) fn new(path: impl Into<PathBuf>, problem: impl Into<String>, remedy: &'static str) -> Self {
        Self { path: path.into(), problem: problem.into(), remedy }
    }
}

/// The content of one file. It has no `Debug`, since it may be a key.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct PemFile {
    path: PathBuf,
    pub(crate) bytes: Vec<u8>,
}

impl PemFile {
    /// Reads a file that must exist.
    pub(crate) fn require(folder: &Path, name: &str, remedy: &'static str) -> Result<Self, FolderError> {
        Self::read(folder, name)?.ok_or_else(|| FolderError::new(folder.join(name), "does not exist", remedy))
    }

    /// Reads a file that may be missing.
    pub(crate) fn read(folder: &Path, name: &str) -> Result<Option<Self>, FolderError> {
        let (path, mut bytes, len_max) = (folder.join(name), Vec::new(), FILE_MIB_MAX << 20);
        match File::open(&path).and_then(|file| file.take(len_max + 1).read_to_end(&mut bytes)) {
            Ok(len) if len as u64 > len_max => Err(FolderError::new(
                path,
                format!("is larger than {FILE_MIB_MAX} MiB"),
                "Is it the right file?",
            )),
            Ok(_) => {
                Ok(Some(Self { path, bytes: bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(&bytes).to_vec() }))
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => {
                Err(FolderError::new(folder, "is not a folder", "Name the folder that has ca.crt in it"))
            }
            Err(error) => {
                let remedy = "Make it a file that the user of this program may read";
                Err(FolderError::new(path, format!("cannot be read: {error}"), remedy))
            }
        }
    }

    pub(crate) fn error(&self, problem: impl Into<String>, remedy: &'static str) -> FolderError {
        FolderError::new(&self.path, problem, remedy)
    }

    pub(crate) fn damaged(&self) -> FolderError {
        self.error("is damaged or incomplete", "Copy it again")
    }

    /// The certificates in the file: at least one.
    pub(crate) fn certificates(&self) -> Result<Vec<CertificateDer<'static>>, FolderError> {
        self.sections("certificate")
    }

    /// Parses one of [`Self::certificates`].
    pub(crate) fn parse<'a>(&self, der: &'a [u8]) -> Result<X509Certificate<'a>, FolderError> {
        x509_parser::parse_x509_certificate(der).map(|(_, parsed)| parsed).map_err(|_| self.damaged())
    }

    pub(crate) fn private_key(&self) -> Result<PrivateKeyDer<'static>, FolderError> {
        let text = String::from_utf8_lossy(&self.bytes);
        if text.contains("BEGIN ENCRYPTED") || text.contains(",ENCRYPTED") {
            return Err(self.error("is encrypted", "Remove its passphrase with `openssl pkey`"));
        }
        Ok(self.sections("private key")?.swap_remove(0))
    }

    /// The revocation lists in the file. CAs publish them as PEM or as DER.
    pub(crate) fn revocation_lists(&self) -> Result<Vec<CertificateRevocationListDer<'static>>, FolderError> {
        match self.bytes.first() {
            Some(&DER_SEQUENCE) => Ok(vec![self.bytes.clone().into()]),
            _ => self.sections("revocation list"),
        }
    }

    fn sections<T: PemObject>(&self, what: &str) -> Result<Vec<T>, FolderError> {
        let sections: Vec<T> =
            T::pem_slice_iter(&self.bytes).collect::<Result<_, _>>().map_err(|_| self.damaged())?;
        match self.bytes[..] {
            _ if !sections.is_empty() => Ok(sections),
            [] => Err(self.error("is empty", "Copy it again")),
            [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => Err(self.error("is saved as UTF-16", "Save it as UTF-8")),
            _ => Err(self.error(
                format!("has no {what} in PEM format"),
                "Copy it again, or convert it to PEM, the text that starts with a BEGIN line",
            )),
        }
    }
}

/// The files of a folder, as they were read at one time.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Files {
    pub(crate) ca: PemFile,
    /// The certificate and its key.
    pub(crate) own: Option<(PemFile, PemFile)>,
    pub(crate) revoked: Option<PemFile>,
}

impl Files {
    pub(crate) fn read(folder: &Path) -> Result<Self, FolderError> {
        let ca = PemFile::require(folder, CA_CRT, "Name a folder that `holdfast certs` has written")?;
        let missing =
            |name| FolderError::new(folder.join(name), "does not exist", "Copy tls.crt and tls.key together");
        let own = match (PemFile::read(folder, TLS_CRT)?, PemFile::read(folder, TLS_KEY)?) {
            (Some(certificate), Some(key)) => Some((certificate, key)),
            (None, None) => None,
            (Some(_), None) => return Err(missing(TLS_KEY)),
            (None, Some(_)) => return Err(missing(TLS_CRT)),
        };
        Ok(Self { ca, own, revoked: PemFile::read(folder, REVOKED_CRL)? })
    }
}
