//! The certificates of `holdfast dev --secure`.

use std::net::IpAddr;
use std::path::{Path, PathBuf};

use holdfast_tls::{Authority, CA_KEY, FolderError, Subject, Validity};

/// The certificate directories of a development cluster. Their CA is in the directory above them.
#[derive(Debug)]
pub(super) struct DevCerts {
    /// The certificate directory that all nodes share.
    pub(super) node: PathBuf,
    pub(super) operator: PathBuf,
}

impl DevCerts {
    /// Issues new certificates. A data directory that is used again keeps its CA.
    pub(super) fn issue(data_dir: &Path, address: IpAddr) -> Result<Self, FolderError> {
        let directory = data_dir.join("certs");
        let directory = std::path::absolute(&directory).unwrap_or(directory);
        let ca = match directory.join(CA_KEY).exists() {
            true => Authority::open(&directory)?,
            false => Authority::create(&directory, Validity::days(3_650))?,
        };
        let certs = Self { node: directory.join("node"), operator: directory.join("operator") };
        let address = address.to_string();
        for (subject, directory) in
            [(Subject::node("node", &[&address]), &certs.node), (Subject::operator("dev"), &certs.operator)]
        {
            ca.issue(&subject.expect("the names are valid"), Validity::days(365), directory)?;
        }
        Ok(certs)
    }
}
