//! `holdfast healthcheck`: for containers, which have no curl.

use std::time::Duration;

use holdfast_client::Credentials;

use crate::args::HealthcheckArgs;
use crate::exit::Failure;
use crate::{api, runtime};

const TIMEOUT: Duration = Duration::from_secs(3);

/// Succeeds if the URL is answered with status 200 in time.
pub(crate) fn run(args: &HealthcheckArgs) -> Result<(), Failure> {
    let credentials = match api::credentials(&args.credentials) {
        Ok(credentials) => credentials,
        // A node that still serves with its old certificate must not fail a plain probe because a new file is broken.
        Err(_) if args.url.starts_with("http://") => Credentials::default(),
        Err(failure) => return Err(Failure::other(failure.message)),
    };
    match runtime::calling()?.block_on(credentials.probe(&args.url, TIMEOUT)).map_err(Failure::other)? {
        200 => Ok(()),
        status => Err(Failure::other(format!("{} is answered with status {status}", args.url))),
    }
}
