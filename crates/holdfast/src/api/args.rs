//! The arguments that all client commands share.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use clap::builder::{ArgPredicate, FalseyValueParser};
use holdfast_client::api::LIST_LIMIT_MAX;

use crate::output::duration;

/// The cluster and the timeouts.
#[derive(Clone, Debug, Args)]
pub(crate) struct ClientArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    /// How long to keep retrying when no node returns a usable response
    #[arg(long, env = "HOLDFAST_TIMEOUT", value_name = "DURATION", default_value = "10s", value_parser = duration::parse)]
    pub(crate) timeout: Duration,
    /// How often a waiting request is sent again, keeping its place in the queue, 1s to 9m30s; set it below the idle timeout
    /// of your load balancer
    #[arg(long, env = "HOLDFAST_LONG_POLL", value_name = "DURATION", default_value = "25s", value_parser = duration::parse_long_poll)]
    pub(crate) long_poll: Duration,
}

/// The nodes and the credentials for them.
#[derive(Clone, Debug, Args)]
pub(crate) struct ConnectionArgs {
    /// The nodes as URLs or HOST:PORT, separated by commas; with --certs, HOST:PORT and the default use https://.
    /// With an API key, HOST:PORT does too unless it is on loopback
    #[arg(
        long,
        env = "HOLDFAST_ENDPOINTS",
        hide_env_values = true,
        value_name = "URL,URL,…",
        value_delimiter = ',',
        default_value = "http://127.0.0.1:7101",
        default_value_if("certs", ArgPredicate::IsPresent, "https://127.0.0.1:7101")
    )]
    pub(crate) endpoints: Vec<String>,
    #[command(flatten)]
    pub(crate) credentials: CredentialArgs,
}

/// There is no flag for the key itself, because `ps` would show it.
#[derive(Clone, Debug, Args)]
pub(crate) struct CredentialArgs {
    /// Directory with ca.crt and, for a client certificate, tls.crt and tls.key
    #[arg(long, env = "HOLDFAST_CERTS", value_name = "DIR")]
    pub(crate) certs: Option<PathBuf>,
    /// File with an API key or an identity token, read again when it changes; without it, the key in HOLDFAST_API_KEY is used
    #[arg(long, env = "HOLDFAST_API_KEY_FILE", value_name = "FILE", hide_env_values = true)]
    pub(crate) api_key_file: Option<PathBuf>,
}

/// How a response is printed.
#[derive(Clone, Debug, Args)]
pub(crate) struct OutputArgs {
    /// Print the API's JSON response unchanged, including error responses
    #[arg(long, env = "HOLDFAST_JSON", value_parser = FalseyValueParser::new())]
    pub(crate) json: bool,
}

/// How fresh a read must be.
#[derive(Debug, Args)]
pub(crate) struct ReadArgs {
    /// Read one node's local state, which may be stale; works without a quorum
    #[arg(long, env = "HOLDFAST_STALE", value_parser = FalseyValueParser::new())]
    pub(crate) stale: bool,
}

pub(crate) fn parse_list_limit(text: &str) -> Result<usize, String> {
    let limit = text.parse().ok().filter(|limit| (1..=LIST_LIMIT_MAX).contains(limit));
    limit.ok_or_else(|| format!("must be a whole number between 1 and {LIST_LIMIT_MAX}, got {text}"))
}
