//! The options for a secured cluster.

use std::path::PathBuf;
use std::process::Command;

use clap::Args;
use holdfast_client::{Client, ClientBuilder, Credentials};

use crate::error::DemoError;

/// The same options as the `holdfast` program has.
#[derive(Clone, Debug, Default, Args)]
pub struct CredentialArgs {
    /// Directory with ca.crt and, for a client certificate, tls.crt and tls.key
    #[arg(long, env = "HOLDFAST_CERTS", value_name = "DIR")]
    certs: Option<PathBuf>,
    /// File with an API key; without it, the key in HOLDFAST_API_KEY is used
    #[arg(long, env = "HOLDFAST_API_KEY_FILE", value_name = "FILE")]
    api_key_file: Option<PathBuf>,
}

impl CredentialArgs {
    /// A client with these credentials.
    pub fn client(&self, endpoints: &[String]) -> Result<Client, DemoError> {
        let credentials = Credentials::from_paths_or_env(self.certs.as_deref(), self.api_key_file.as_deref());
        let builder = ClientBuilder::from_env()
            .map_err(DemoError::other)?
            .endpoints(endpoints)
            .credentials(credentials.map_err(DemoError::other)?);
        builder.build().map_err(|error| DemoError::Other(format!("--endpoints: {error}")))
    }

    pub(crate) fn pass_to(&self, command: &mut Command) {
        command.envs(self.certs.iter().map(|path| ("HOLDFAST_CERTS", path)));
        command.envs(self.api_key_file.iter().map(|path| ("HOLDFAST_API_KEY_FILE", path)));
    }
}
