//! Reads the files of a certificate directory.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use rustls::pki_types::PrivateKeyDer;

use crate::chain::Certificate;
use crate::pem::{self, PemError};

/// The certificates of the trusted CAs.
pub const CA_CRT: &str = "ca.crt";
/// The CA's private key. Only the operator has it.
pub const CA_KEY: &str = "ca.key";
/// The certificate of a node or client, followed by intermediate CAs if there are any.
pub const TLS_CRT: &str = "tls.crt";
/// The private key of [`TLS_CRT`].
pub const TLS_KEY: &str = "tls.key";
/// The lists of revoked certificates, one for each CA. The file is optional.
pub const REVOKED_CRL: &str = "revoked.crl";

const FILE_MIB_MAX: u64 = 4;
const CONVERT: &str = "Copy it again, or convert it to PEM, the text that starts with a BEGIN line";

/// What is wrong with a file of a certificate directory, and what to do. It never quotes the file's content.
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
    pub(crate) fn require(directory: &Path, name: &str, remedy: &'static str) -> Result<Self, FolderError> {
        Self::read(directory, name)?
            .ok_or_else(|| FolderError::new(directory.join(name), "does not exist", remedy))
    }

    /// Reads a file that may be missing.
    pub(crate) fn read(directory: &Path, name: &str) -> Result<Option<Self>, FolderError> {
        let (path, mut bytes, len_max) = (directory.join(name), Vec::new(), FILE_MIB_MAX << 20);
        match File::open(&path).and_then(|file| file.take(len_max + 1).read_to_end(&mut bytes)) {
            Ok(len) if len as u64 > len_max => Err(FolderError::new(
                path,
                format!("is larger than {FILE_MIB_MAX} MiB"),
                "Is it the right file?",
            )),
            Ok(_) => Ok(Some(Self { path, bytes })),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) if error.kind() == io::ErrorKind::NotADirectory => Err(FolderError::new(
                directory,
                "is not a directory",
                "Specify the directory that contains ca.crt",
            )),
            Err(error) => {
                let remedy = "Check that it is a file and that this user has permission to read it";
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
    pub(crate) fn certificates(&self) -> Result<Vec<Certificate>, FolderError> {
        let labels = ["CERTIFICATE", "X509 CERTIFICATE", "TRUSTED CERTIFICATE"];
        let blocks = self.blocks(&self.bytes, "certificate", &labels)?;
        blocks.iter().map(|(_, der)| Certificate::parse(der).ok_or_else(|| self.damaged())).collect()
    }

    /// The first private key in the file.
    pub(crate) fn private_key(&self) -> Result<PrivateKeyDer<'static>, FolderError> {
        let text = String::from_utf8_lossy(&self.bytes);
        if text.contains("BEGIN ENCRYPTED") || text.contains(",ENCRYPTED") {
            return Err(self.error("is encrypted", "Remove its passphrase with `openssl pkey`"));
        }
        let labels = ["PRIVATE KEY", "EC PRIVATE KEY", "RSA PRIVATE KEY"];
        Ok(match self.blocks(&self.bytes, "private key", &labels)?.swap_remove(0) {
            ("EC PRIVATE KEY", der) => PrivateKeyDer::Sec1(der.into()),
            ("RSA PRIVATE KEY", der) => PrivateKeyDer::Pkcs1(der.into()),
            (_, der) => PrivateKeyDer::Pkcs8(der.into()),
        })
    }

    /// Parses the PEM blocks with these labels from `bytes`, which is the file or a suffix of it. Fails if there are none.
    pub(crate) fn blocks(
        &self,
        bytes: &[u8],
        what: &str,
        labels: &[&'static str],
    ) -> Result<Vec<(&'static str, Vec<u8>)>, FolderError> {
        match pem::blocks(bytes, labels) {
            Ok(blocks) if !blocks.is_empty() => Ok(blocks),
            Ok(_) if bytes.is_empty() => Err(self.error("is empty", "Copy it again")),
            Ok(_) => Err(self.error(format!("has no {what} in PEM format"), CONVERT)),
            Err(PemError::Der) => Err(self.error("has binary data (DER) where PEM is expected", CONVERT)),
            Err(PemError::Utf16) => Err(self.error("is saved as UTF-16", "Save it as UTF-8")),
            Err(PemError::Damaged) => Err(self.damaged()),
        }
    }
}

/// The certificates and the key of a directory, as they were read at one time.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Files {
    pub(crate) ca: PemFile,
    /// The certificate and its key.
    pub(crate) own: Option<(PemFile, PemFile)>,
}

impl Files {
    pub(crate) fn read(directory: &Path) -> Result<Self, FolderError> {
        let ca = PemFile::require(directory, CA_CRT, "Specify a directory created by `holdfast certs`")?;
        let missing = |name| {
            FolderError::new(directory.join(name), "does not exist", "Copy tls.crt and tls.key together")
        };
        let own = match (PemFile::read(directory, TLS_CRT)?, PemFile::read(directory, TLS_KEY)?) {
            (Some(certificate), Some(key)) => Some((certificate, key)),
            (None, None) => None,
            (Some(_), None) => return Err(missing(TLS_KEY)),
            (None, Some(_)) => return Err(missing(TLS_CRT)),
        };
        Ok(Self { ca, own })
    }
}
