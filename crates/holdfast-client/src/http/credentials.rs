//! Certificates and API keys.

use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant, SystemTime};

use holdfast_tls::Certificates;
use holdfast_tls::rustls::{self, ClientConfig};

/// The maximum length of a key. It also bounds the read if the wrong file is configured.
const KEY_LEN_MAX: usize = 8 * 1024;
const KEY_RELOAD_INTERVAL: Duration = Duration::from_millis(250);

/// The certificates and API key for a secured cluster. The default has neither.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Credentials {
    /// The CA to trust and, if the directory has one, the client's certificate. Without it, the system's CAs are trusted.
    pub certificates: Option<Certificates>,
    /// Sent with every request. If the client has a certificate too, the key decides who the caller is.
    pub api_key: Option<ApiKey>,
}

/// Why credentials cannot be used. The text names the file or variable, and never contains a key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct CredentialsError(String);

impl Credentials {
    /// Reads `HOLDFAST_CERTS`, and `HOLDFAST_API_KEY_FILE` or else `HOLDFAST_API_KEY`. An empty variable counts as unset.
    pub fn from_env() -> Result<Self, CredentialsError> {
        Self::from_paths_or_env(None, None)
    }

    /// Like [`Credentials::from_env`], but a path that is given overrides its variable.
    pub fn from_paths_or_env(
        certs: Option<&Path>,
        api_key_file: Option<&Path>,
    ) -> Result<Self, CredentialsError> {
        let variable = |name| std::env::var_os(name).filter(|value| !value.is_empty());
        let path = |given: Option<&Path>, name| {
            given.map(PathBuf::from).or_else(|| variable(name).map(PathBuf::from))
        };
        let certificates = path(certs, "HOLDFAST_CERTS").map(|directory| Certificates::open(&directory));
        let certificates = certificates.transpose().map_err(|error| CredentialsError(error.to_string()))?;
        let api_key = match (path(api_key_file, "HOLDFAST_API_KEY_FILE"), variable("HOLDFAST_API_KEY")) {
            (Some(file), _) => Some(ApiKey::from_file(&file)?),
            (None, Some(key)) => Some(ApiKey::parse(&key.to_string_lossy(), "HOLDFAST_API_KEY")?),
            (None, None) => None,
        };
        Ok(Self { certificates, api_key })
    }

    /// The TLS configuration for `https://` endpoints. It fails if it needs the system's CAs and there are none.
    pub fn tls_config(&self) -> Result<ClientConfig, rustls::Error> {
        match &self.certificates {
            Some(certificates) => Ok(certificates.client_config()),
            None => holdfast_tls::system_client_config(),
        }
    }
}

/// An API key, as `holdfast access key` prints it, or an identity token of an issuer such as Kubernetes. `Debug` does not show it.
#[derive(Clone)]
pub struct ApiKey {
    text: String,
    file: Option<Arc<KeyFile>>,
}

struct KeyFile {
    path: PathBuf,
    /// The time of the last read, the file's modification time at that read, and the last valid key.
    latest: Mutex<(Instant, Option<SystemTime>, String)>,
}

impl ApiKey {
    /// Checks the form of a key. Surrounding white space and a byte order mark are ignored.
    pub fn new(text: impl AsRef<str>) -> Result<Self, CredentialsError> {
        Self::parse(text.as_ref(), "the string")
    }

    /// Reads a file that contains only the key. If the file is later updated with another valid key, clients switch to
    /// the new key without a restart.
    pub fn from_file(path: &Path) -> Result<Self, CredentialsError> {
        let Self { text, .. } = Self::read(path)?;
        // A pipe can be read only once.
        let file = path.is_file().then(|| KeyFile {
            path: path.to_owned(),
            latest: Mutex::new((Instant::now(), None, text.clone())),
        });
        Ok(Self { text, file: file.map(Arc::new) })
    }

    fn read(path: &Path) -> Result<Self, CredentialsError> {
        let mut bytes = Vec::new();
        let name = path.to_string_lossy();
        match File::open(path).and_then(|file| file.take(2 * KEY_LEN_MAX as u64).read_to_end(&mut bytes)) {
            Ok(_) => match str::from_utf8(&bytes) {
                Ok(text) => Self::parse(text, &name),
                Err(_) => Err(CredentialsError(format!("the API key file {name} is not UTF-8. Save it as UTF-8"))),
            },
            Err(_) if name.contains("hfk_") || is_identity_token(&name) => Err(CredentialsError(
                "the name of the API key file looks like a key. Put the key into a file, or into HOLDFAST_API_KEY".into(),
            )),
            Err(error) => Err(CredentialsError(format!("cannot read the API key file {name}: {error}"))),
        }
    }

    /// The secret text.
    pub fn expose(&self) -> &str {
        &self.text
    }

    /// The key to send now.
    pub(crate) fn latest(&self) -> String {
        let Some(file) = &self.file else { return self.text.clone() };
        let modified = file.path.metadata().and_then(|metadata| metadata.modified()).ok();
        let (read_at, version, text) = &mut *file.latest.lock().expect("the mutex is not poisoned");
        // Also reload periodically, because two writes can have the same modification time.
        if modified != *version || read_at.elapsed() >= KEY_RELOAD_INTERVAL {
            (*read_at, *version) = (Instant::now(), modified);
            if let Ok(key) = Self::read(&file.path) {
                *text = key.text;
            }
        }
        text.clone()
    }

    fn parse(text: &str, source: &str) -> Result<Self, CredentialsError> {
        let key = text.trim_start_matches('\u{feff}').trim();
        let problem = match key {
            "" => "it is empty",
            _ if key.starts_with("sha256:") => "it is the hash of a key, which belongs in the access policy",
            _ if !key.starts_with("hfk_") && !is_identity_token(key) => "it does not begin with hfk_",
            _ if key.len() > KEY_LEN_MAX || !key.bytes().all(|byte| byte.is_ascii_graphic()) => {
                "it contains extra text besides the key"
            }
            _ => return Ok(Self { text: key.into(), file: None }),
        };
        Err(CredentialsError(format!(
            "{source} is not an API key: {problem}. Use only the key that `holdfast access key NAME` printed, or an identity token (JWT)"
        )))
    }
}

/// A JSON Web Token has three parts in Base64url, of which the first is a JSON object.
fn is_identity_token(text: &str) -> bool {
    let is_part = |part: &str| {
        !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    text.starts_with("eyJ") && text.split('.').count() == 3 && text.split('.').all(is_part)
}

impl fmt::Debug for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ApiKey(…)")
    }
}
