//! Loads the public keys of issuers from files or over HTTPS, and keeps the fetched ones in the data directory.

use std::collections::BTreeMap;
use std::error::Error;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use data_encoding::HEXLOWER;
use holdfast_access::IssuerKey;
use holdfast_service::node::{CheckKind, Warning};
use holdfast_service::{KeySource, Service};
use holdfast_tls::{Certificates, ca_file_client_config, service_client_config};
use http_body_util::{BodyExt, Empty, Limited};
use hyper::header::{ACCEPT, AUTHORIZATION, USER_AGENT};
use hyper::{Request, StatusCode, Uri};
use hyper_rustls::HttpsConnector;
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use serde_json::Value;
use sha2::{Digest, Sha256};
use tokio::io::AsyncReadExt;

use crate::config::{IssuerConfig, KeyLocation, parse_key_url};
use crate::resolver::Resolver;

const DOCUMENT_LEN_MAX: usize = 1 << 20;
const READ_INTERVAL: Duration = Duration::from_secs(1);
const FETCH_INTERVAL: Duration = Duration::from_secs(300);
static DISCOVERY: IssuerConfig = IssuerConfig { keys: None, ca: None, token: None };

/// Loads and caches the keys of all issuers.
#[derive(Debug)]
pub(crate) struct IssuerKeys {
    configs: BTreeMap<String, IssuerConfig>,
    certificates: Option<Certificates>,
    /// Caches each issuer's keys, so that they are available after a restart while the issuer is unreachable.
    directory: PathBuf,
}

impl IssuerKeys {
    pub(crate) fn new(
        configs: BTreeMap<String, IssuerConfig>,
        certificates: Option<Certificates>,
        data_dir: &Path,
    ) -> Self {
        Self { configs, certificates, directory: data_dir.join("issuer-keys") }
    }

    fn config(&self, issuer: &str) -> &IssuerConfig {
        self.configs.get(issuer).unwrap_or(&DISCOVERY)
    }

    /// Returns the cache file's path. It depends on the key location, so changing that location invalidates the cache.
    fn copy_of(&self, issuer: &str) -> PathBuf {
        let url = match &self.config(issuer).keys {
            Some(KeyLocation::Url(url)) => url.to_string(),
            Some(KeyLocation::File(path)) => path.display().to_string(),
            None => String::new(),
        };
        self.directory.join(HEXLOWER.encode(&Sha256::digest(format!("{issuer} {url}"))) + ".json")
    }

    async fn fetch(&self, issuer: &str, url: Option<&Uri>) -> Result<Vec<IssuerKey>, String> {
        let fetcher = Fetcher::new(self.config(issuer), self.certificates.clone()).await?;
        let url = match url {
            Some(url) => url.clone(),
            None => fetcher.discover(issuer).await?,
        };
        let document = fetcher.get(&url).await?;
        let keys = IssuerKey::parse_set(&document).map_err(|error| format!("{url} {error}"))?;
        let (directory, copy) = (self.directory.clone(), self.copy_of(issuer));
        // Write the cache in the background, so that a slow disk does not delay new keys.
        tokio::task::spawn_blocking(move || {
            if let Err(error) = write_copy(&directory, &copy, &document) {
                tracing::warn!(%error, file = %copy.display(), "cannot cache an issuer's keys on disk");
            }
        });
        Ok(keys)
    }
}

impl KeySource for IssuerKeys {
    async fn load(&self, issuer: &str) -> Result<Vec<IssuerKey>, String> {
        match &self.config(issuer).keys {
            Some(KeyLocation::File(path)) => IssuerKey::parse_set(&read(path).await?)
                .map_err(|error| format!("{} {error}", path.display())),
            Some(KeyLocation::Url(url)) => self.fetch(issuer, Some(url)).await,
            None => self.fetch(issuer, None).await,
        }
    }

    async fn remembered(&self, issuer: &str) -> Option<Vec<IssuerKey>> {
        IssuerKey::parse_set(&read(&self.copy_of(issuer)).await.ok()?).ok()
    }

    fn interval(&self, issuer: &str) -> Duration {
        match self.config(issuer).keys {
            Some(KeyLocation::File(_)) => READ_INTERVAL,
            Some(KeyLocation::Url(_)) | None => FETCH_INTERVAL,
        }
    }
}

/// Warns about issuers whose keys this node has never loaded.
pub(crate) fn warning(service: &Service) -> Option<Warning> {
    const ADVICE: &str = "Check connectivity to the issuer, the system's CAs (the ca-certificates package) and the option `issuers`";
    let problems = service.issuer_problems().join("; ");
    (!problems.is_empty())
        .then(|| Warning { about: CheckKind::Issuers, detail: format!("{problems}. {ADVICE}") })
}

/// The client for one load. The CA and the token are read each time, because they rotate. It follows no redirects.
struct Fetcher {
    http: Client<HttpsConnector<HttpConnector<Resolver>>, Empty<Bytes>>,
    token: Option<String>,
}

impl Fetcher {
    async fn new(config: &IssuerConfig, certificates: Option<Certificates>) -> Result<Self, String> {
        let tls = match &config.ca {
            Some(path) => ca_file_client_config(&read(path).await?)
                .map_err(|error| format!("{} {error}", path.display()))?,
            // Loading the system's CA files blocks.
            None => tokio::task::spawn_blocking(move || service_client_config(certificates.as_ref()))
                .await
                .map_err(|error| error.to_string())?,
        };
        let token = match &config.token {
            Some(path) => {
                let text = String::from_utf8(read(path).await?)
                    .map_err(|_| format!("{} is not UTF-8. Save it as UTF-8", path.display()))?;
                Some(text.trim_start_matches('\u{feff}').trim().to_owned())
            }
            None => None,
        };
        let mut connector = HttpConnector::new_with_resolver(Resolver);
        connector.enforce_http(false);
        let http = Client::builder(TokioExecutor::new()).build(HttpsConnector::from((connector, tls)));
        Ok(Self { http, token })
    }

    /// The URL of the keys, by OpenID Connect Discovery.
    async fn discover(&self, issuer: &str) -> Result<Uri, String> {
        let url =
            parse_key_url(&format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/')))
                .map_err(|what| format!("the issuer {what}; specify its keys with the option `issuers`"))?;
        let document: Value = serde_json::from_slice(&self.get(&url).await?).unwrap_or_default();
        if document["issuer"] != issuer {
            return Err(format!(
                "{url} describes a different issuer, {:.200}",
                document["issuer"].to_string()
            ));
        }
        let keys = parse_key_url(document["jwks_uri"].as_str().unwrap_or_default());
        let is_as_safe = |keys: &Uri| keys.scheme_str() == Some("https") || keys.scheme() == url.scheme();
        keys.ok().filter(is_as_safe).ok_or_else(|| format!("`jwks_uri` in {url} is not an https:// URL"))
    }

    async fn get(&self, url: &Uri) -> Result<Bytes, String> {
        self.exchange(url).await.map_err(|error| {
            let causes = std::iter::successors(Some(&*error as &dyn Error), |&cause| cause.source());
            format!("{url}: {}", causes.map(ToString::to_string).collect::<Vec<_>>().join(": "))
        })
    }

    async fn exchange(&self, url: &Uri) -> Result<Bytes, Box<dyn Error + Send + Sync>> {
        let mut request = Request::get(url)
            .header(ACCEPT, "application/json, application/jwk-set+json")
            .header(USER_AGENT, concat!("holdfast/", env!("CARGO_PKG_VERSION")));
        if let Some(token) = &self.token {
            request = request.header(AUTHORIZATION, format!("Bearer {token}"));
        }
        let response = self.http.request(request.body(Empty::new())?).await?;
        match response.status() {
            StatusCode::OK => {
                Ok(Limited::new(response.into_body(), DOCUMENT_LEN_MAX).collect().await?.to_bytes())
            }
            status @ (StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => {
                Err(format!("status {status}; it needs a valid token= in the option `issuers`").into())
            }
            status => Err(format!("status {status}").into()),
        }
    }
}

async fn read(path: &Path) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let read = async {
        tokio::fs::File::open(path).await?.take(DOCUMENT_LEN_MAX as u64 + 1).read_to_end(&mut bytes).await
    };
    match read.await {
        Ok(len) if len > DOCUMENT_LEN_MAX => Err(format!("{} is larger than 1 MiB", path.display())),
        Ok(_) => Ok(bytes),
        Err(error) => Err(format!("cannot read {}: {error}", path.display())),
    }
}

fn write_copy(directory: &Path, path: &Path, document: &[u8]) -> io::Result<()> {
    if std::fs::read(path).is_ok_and(|known| known == document) {
        return Ok(());
    }
    if !directory.is_dir() {
        std::fs::create_dir(directory)?;
    }
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    file.write_all(document)?;
    file.as_file().sync_all()?;
    file.persist(path).map(drop).map_err(|failure| failure.error)
}
