//! Keeps the last valid state of a certificate folder.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant, SystemTime};

use crate::files::{CA_CRT, Files, FolderError, TLS_CRT};
use crate::identity::{Identity, RoleNames};
use crate::material::Material;

/// A client reads its folder again at a handshake if the last reading is older than this.
const CLIENT_RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// The certificates of one folder. Clones share them.
#[derive(Clone)]
pub struct Certificates(Arc<Shared>);

struct Shared {
    folder: PathBuf,
    /// Set if this is a node's folder.
    node: Option<RoleNames>,
    state: Mutex<State>,
}

struct State {
    material: Arc<Material>,
    read_at: Instant,
    error: Option<FolderError>,
}

/// When a certificate in use expires.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// `ca.crt` or `tls.crt`.
    pub file: &'static str,
    /// The end of its validity.
    pub at: SystemTime,
}

impl Certificates {
    /// Opens a client's folder. `ca.crt` alone is enough for a client that shows no certificate.
    ///
    /// # Errors
    /// A file is missing or damaged, the key does not match, or the certificate is not valid now.
    pub fn open(folder: &Path) -> Result<Self, FolderError> {
        Self::open_for(folder, None)
    }

    pub(crate) fn open_for(folder: &Path, node: Option<RoleNames>) -> Result<Self, FolderError> {
        let material = validate(Files::read(folder)?, node.as_ref())?;
        let state = Mutex::new(State { material, read_at: Instant::now(), error: None });
        Ok(Self(Arc::new(Shared { folder: folder.to_owned(), node, state })))
    }

    /// Reads the folder again, and returns whether it has changed. Later handshakes use the new files.
    ///
    /// # Errors
    /// The new files are not valid. The previous ones stay in use.
    pub fn reload(&self) -> Result<bool, FolderError> {
        let changed = self.read_if_changed();
        let mut state = self.state();
        state.read_at = Instant::now();
        state.error = changed.as_ref().err().cloned();
        let Some(material) = changed? else { return Ok(false) };
        state.material = material;
        Ok(true)
    }

    fn read_if_changed(&self) -> Result<Option<Arc<Material>>, FolderError> {
        let (files, current) = (Files::read(&self.0.folder)?, self.current());
        if files == current.files {
            return Ok(None);
        }
        if files.own.is_none() && current.own.is_some() {
            return Err(FolderError::new(
                self.0.folder.join(TLS_CRT),
                "does not exist any more",
                "Copy it again",
            ));
        }
        validate(files, self.0.node.as_ref()).map(Some)
    }

    /// Why the last [`Self::reload`] failed, if it did.
    pub fn reload_error(&self) -> Option<FolderError> {
        self.state().error.clone()
    }

    /// The folder, as it was named.
    pub fn folder(&self) -> &Path {
        &self.0.folder
    }

    /// Whose certificate `tls.crt` is, if there is one.
    pub fn identity(&self) -> Option<Identity> {
        self.current().own.as_ref().map(|own| own.identity.clone())
    }

    /// The DNS names in `tls.crt`.
    pub fn dns_names(&self) -> Vec<String> {
        self.current().own.as_ref().map(|own| own.dns_names.clone()).unwrap_or_default()
    }

    /// When the certificate in use and its CA expire.
    pub fn expiries(&self) -> Vec<Expiry> {
        let material = self.current();
        let own = material.own.iter().map(|own| Expiry { file: TLS_CRT, at: own.identity.expires });
        own.chain([Expiry { file: CA_CRT, at: material.ca_expires }]).collect()
    }

    pub(crate) fn current(&self) -> Arc<Material> {
        self.state().material.clone()
    }

    /// Reloads a client's folder if that is due. A node has a task for it, so that no handshake waits for a disk.
    pub(crate) fn reload_if_due(&self) {
        let is_due = self.0.node.is_none() && self.state().read_at.elapsed() >= CLIENT_RELOAD_INTERVAL;
        if is_due {
            let _ = self.reload(); // `reload_error` keeps the error.
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().expect("nothing panics with this lock held")
    }
}

fn validate(files: Files, node: Option<&RoleNames>) -> Result<Arc<Material>, FolderError> {
    let material = Material::parse(files, node.unwrap_or(&RoleNames::default()))?;
    // A client's chain is not checked here: its CA need not be that of the nodes.
    if node.is_some() {
        material.check_node()?;
    }
    Ok(Arc::new(material))
}

impl fmt::Debug for Certificates {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Certificates").field(&self.0.folder).finish()
    }
}
