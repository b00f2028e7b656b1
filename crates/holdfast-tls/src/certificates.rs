//! Keeps the last valid state of a certificate directory.

use std::collections::BTreeSet;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant, SystemTime};

use rustls::CertificateError;

use crate::chain::Certificate;
use crate::expiry::Expiry;
use crate::explain::Rejection;
use crate::files::{CA_CRT, Files, FolderError, PemFile, REVOKED_CRL, TLS_CRT};
use crate::identity::{Identity, RoleNames, dns_names};
use crate::material::Material;
use crate::revocation::{RevocationList, Revocations};

/// A client reads its directory again before a request or a handshake, if the last reading is older than this.
const CLIENT_RELOAD_INTERVAL: Duration = Duration::from_millis(250);

/// The certificates of one directory. Clones share them.
#[derive(Clone)]
pub struct Certificates(Arc<Shared>);

struct Shared {
    directory: PathBuf,
    is_node: bool,
    roles: RoleNames,
    current: Mutex<Snapshot>,
    /// Held during a reload, so that an older reading never replaces a newer one.
    reloading: Mutex<Reloading>,
    error: Mutex<Option<FolderError>>,
}

/// The certificates and revocation lists in use at one point in time.
#[derive(Clone)]
pub(crate) struct Snapshot {
    /// Rises with each change.
    pub(crate) generation: u64,
    pub(crate) material: Arc<Material>,
    revocations: Arc<Revocations>,
}

struct Reloading {
    read_at: Instant,
    /// The last usable state of `revoked.crl`.
    revoked: Option<PemFile>,
    /// The subjects of CAs that were removed from `ca.crt`. Their revocation lists may be removed too.
    removed_cas: BTreeSet<Vec<u8>>,
}

impl Certificates {
    /// Opens a client's directory. `ca.crt` alone is enough for a client that shows no certificate.
    ///
    /// # Errors
    /// A file is missing or damaged, the key does not match, or the certificate is not valid now.
    pub fn open(directory: &Path) -> Result<Self, FolderError> {
        Self::open_for(directory, None)
    }

    /// `node` is set if this is a node's directory.
    pub(crate) fn open_for(directory: &Path, node: Option<RoleNames>) -> Result<Self, FolderError> {
        let (is_node, roles) = (node.is_some(), node.clone().unwrap_or_default());
        let material = validate(Files::read(directory)?, node.as_ref())?;
        let current = Mutex::new(Snapshot { generation: 0, material, revocations: Arc::default() });
        let reloading =
            Mutex::new(Reloading { read_at: Instant::now(), revoked: None, removed_cas: BTreeSet::new() });
        let directory = directory.to_owned();
        let certificates =
            Self(Arc::new(Shared { directory, is_node, roles, current, reloading, error: Mutex::default() }));
        certificates.reload()?;
        Ok(certificates)
    }

    /// Reads the directory again, and returns whether it has changed. Later handshakes use the new files.
    ///
    /// `revoked.crl` is loaded independently, so that an error in another file does not delay a revocation.
    ///
    /// # Errors
    /// Fails if a new file is invalid or `revoked.crl` has lost entries, in which case the previously loaded data stays
    /// in use. Also fails if a node's own certificate has been revoked.
    pub fn reload(&self) -> Result<bool, FolderError> {
        let mut reloading = lock(&self.0.reloading);
        let mut next = self.snapshot();
        let before = next.generation;
        let material = self.reload_material(&mut next, &mut reloading);
        let revocations = self.reload_revocations(&mut next, &mut reloading);
        let result = material.and(revocations).and_then(|()| self.check_own(&next));
        let has_changed = next.generation != before;
        (*lock(&self.0.current), *lock(&self.0.error)) = (next, result.clone().err());
        reloading.read_at = Instant::now();
        result.map(|()| has_changed)
    }

    fn reload_material(&self, next: &mut Snapshot, reloading: &mut Reloading) -> Result<(), FolderError> {
        let files = Files::read(&self.0.directory)?;
        if files == next.material.files {
            return Ok(());
        }
        if files.own.is_none() && next.material.own.is_some() {
            return Err(self.error(TLS_CRT, "no longer exists", "Copy it again"));
        }
        let material = validate(files, self.0.is_node.then_some(&self.0.roles))?;
        reloading.removed_cas.extend(next.material.cas.iter().map(|ca| ca.subject.clone()));
        reloading.removed_cas.retain(|name| material.cas.iter().all(|ca| ca.subject != *name));
        (next.material, next.generation) = (material, next.generation + 1);
        Ok(())
    }

    fn reload_revocations(&self, next: &mut Snapshot, reloading: &mut Reloading) -> Result<(), FolderError> {
        let file = PemFile::read(&self.0.directory, REVOKED_CRL)?;
        if file != reloading.revoked {
            let lists = file.as_ref().map(RevocationList::all_in).transpose()?.unwrap_or_default();
            let cas = &next.material.cas;
            let is_forged = |list: &RevocationList| {
                cas.iter().any(|ca| ca.subject == list.issuer) && !cas.iter().any(|ca| list.is_of(ca))
            };
            if lists.iter().any(is_forged) {
                return Err(self.error(
                    REVOKED_CRL,
                    "is not signed by the CA that it names",
                    "Copy it again",
                ));
            }
            next.revocations = Arc::new(next.revocations.followed_by(lists));
            (reloading.revoked, next.generation) = (file, next.generation + 1);
        }
        let state = if reloading.revoked.is_some() { "is older than the list in use" } else { "is missing" };
        match next.revocations.missing(&reloading.removed_cas) {
            0 => Ok(()),
            count => Err(self.error(
                REVOKED_CRL,
                format!("{state}: it omits {count} of the revoked certificates, which are still rejected"),
                "Copy the list from the CA's directory. Otherwise they will be accepted again after a restart",
            )),
        }
    }

    fn check_own(&self, next: &Snapshot) -> Result<(), FolderError> {
        let Some(own) = next.material.own.as_ref().filter(|_| self.0.is_node) else { return Ok(()) };
        next.check_not_revoked(&own.chain)
            .map_err(|rejection| self.error(TLS_CRT, rejection.problem, rejection.remedy))
    }

    fn error(&self, file: &str, problem: impl Into<String>, remedy: &'static str) -> FolderError {
        FolderError::new(self.0.directory.join(file), problem, remedy)
    }

    /// Reloads a client's directory if that is due. A node has a task for it, so that no handshake waits for a disk.
    pub fn reload_if_due(&self) {
        let is_due =
            |reloading: MutexGuard<'_, Reloading>| reloading.read_at.elapsed() >= CLIENT_RELOAD_INTERVAL;
        if !self.0.is_node && self.0.reloading.try_lock().is_ok_and(is_due) {
            let _ = self.reload(); // `reload_error` keeps the error.
        }
    }

    /// Why the last [`Self::reload`] failed, if it did.
    pub fn reload_error(&self) -> Option<FolderError> {
        lock(&self.0.error).clone()
    }

    /// A counter that increases whenever changed files are loaded.
    pub fn generation(&self) -> u64 {
        lock(&self.0.current).generation
    }

    /// The directory path, as it was passed in.
    pub fn directory(&self) -> &Path {
        &self.0.directory
    }

    /// The identity in `tls.crt`, if the directory has that file.
    pub fn identity(&self) -> Option<Identity> {
        self.material().own.as_ref().map(|own| own.identity.clone())
    }

    /// The DNS names in `tls.crt`.
    pub fn dns_names(&self) -> Vec<String> {
        self.material().own.as_ref().map(|own| dns_names(&own.chain[0].x509())).unwrap_or_default()
    }

    /// For `tls.crt` and for `ca.crt`: the certificate of the chain in use that expires first.
    pub fn expiries(&self) -> Vec<Expiry> {
        let material = self.material();
        let first = |file| {
            material.expiries.iter().filter(|expiry| expiry.file == file).min_by_key(|expiry| expiry.at)
        };
        [TLS_CRT, CA_CRT].into_iter().filter_map(first).copied().collect()
    }

    /// A sentence for each certificate of the chain in use that expires soon, measured by its lifetime.
    pub fn expiry_warnings(&self, now: SystemTime) -> Vec<String> {
        self.material().expiries.iter().filter_map(|expiry| expiry.warning(now)).collect()
    }

    /// How many certificates are refused as revoked.
    pub fn revoked_count(&self) -> usize {
        self.snapshot().revocations.count()
    }

    pub(crate) fn roles(&self) -> &RoleNames {
        &self.0.roles
    }

    pub(crate) fn material(&self) -> Arc<Material> {
        lock(&self.0.current).material.clone()
    }

    pub(crate) fn snapshot(&self) -> Snapshot {
        lock(&self.0.current).clone()
    }
}

impl Snapshot {
    pub(crate) fn check_not_revoked(&self, chain: &[Certificate]) -> Result<(), Rejection> {
        match chain.iter().position(|certificate| self.revocations.revokes(certificate)) {
            Some(at) => Err(Rejection::about(CertificateError::Revoked, (at > 0).then(|| &chain[at]))),
            None => Ok(()),
        }
    }
}

/// Parses the files, and verifies a node's chain. A client's chain is not verified, because it may use a different CA.
fn validate(files: Files, node: Option<&RoleNames>) -> Result<Arc<Material>, FolderError> {
    let material = Material::parse(files, node.unwrap_or(&RoleNames::default()))?;
    if node.is_some() {
        material.check_node()?;
    }
    Ok(Arc::new(material))
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("the mutex is not poisoned")
}

impl fmt::Debug for Certificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Certificates").field(&self.0.directory).finish()
    }
}
