//! Code shared by the client commands: common arguments, client setup and response printing.

mod args;
mod filter;

use std::time::Duration;

use holdfast_api::Token;
use holdfast_client::{Answer, CallError, Client, ClientBuilder, Consistency, Credentials, fresh_token};

pub(crate) use self::args::{
    ClientArgs, ConnectionArgs, CredentialArgs, OutputArgs, ReadArgs, parse_list_limit,
};
pub(crate) use self::filter::FilterArgs;
use crate::output;
use crate::output::exit::{Failure, UNREACHABLE, note};
use crate::output::outage;
use crate::process::runtime;

const ACCESS_CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// Makes the call, and prints the response or returns the failure.
pub(crate) fn call_and_print<T>(
    future: impl Future<Output = Result<Answer<T>, CallError>>,
    how: &OutputArgs,
    text: impl Fn(&T) -> String,
) -> Result<(), Failure> {
    call(future, how, text)?.map_err(|error| Failure::of_call(&error))
}

/// Like [`call_and_print`], for a read that has `--stale`.
pub(crate) fn read<T>(
    future: impl Future<Output = Result<Answer<T>, CallError>>,
    how: &OutputArgs,
    text: impl Fn(&T) -> String,
) -> Result<(), Failure> {
    let alternative = "Use --stale to read a node's local state without a leader";
    call(future, how, text)?.map_err(|error| match &error {
        CallError::Unanswered(unanswered) => {
            Failure::new(UNREACHABLE, outage::message(unanswered, Some(alternative)))
        }
        _ => Failure::of_call(&error),
    })
}

/// Warns that a table was read with `--stale`.
pub(crate) fn note_if_stale(read: &ReadArgs, how: &OutputArgs) {
    if read.stale && !how.json {
        note("this is one node's state, which may be stale");
    }
}

/// Makes the call and prints the response. The caller explains the inner error.
pub(crate) fn call<T>(
    future: impl Future<Output = Result<Answer<T>, CallError>>,
    how: &OutputArgs,
    text: impl Fn(&T) -> String,
) -> Result<Result<(), CallError>, Failure> {
    match runtime::for_client()?.block_on(future) {
        Ok(response) if how.json => output::bytes_and_newline(&response.json)?,
        Ok(response) => output::line(&text(&response.value))?,
        Err(error) => {
            if let (CallError::Refused(refusal), true) = (&error, how.json) {
                output::bytes_and_newline(&refusal.json)?;
            }
            return Ok(Err(error));
        }
    }
    Ok(Ok(()))
}

/// Builds a client from the command-line arguments.
pub(crate) fn client(args: &ClientArgs) -> Result<Client, Failure> {
    let builder = Client::builder().timeout(args.timeout).long_poll(args.long_poll);
    build(builder, &args.connection, credentials(&args.connection.credentials)?)
}

fn build(builder: ClientBuilder, args: &ConnectionArgs, credentials: Credentials) -> Result<Client, Failure> {
    let client = builder.endpoints(&args.endpoints).credentials(credentials).build();
    client.map_err(|error| Failure::usage(format!("--endpoints (HOLDFAST_ENDPOINTS): {error}")))
}

pub(crate) fn credentials(args: &CredentialArgs) -> Result<Credentials, Failure> {
    Credentials::from_paths_or_env(args.certs.as_deref(), args.api_key_file.as_deref())
        .map_err(|error| Failure::usage(error.to_string()))
}

/// The base URLs and credentials for a load generator. Fails if it may not hold `lock`, but not during an outage.
pub(crate) fn checked_connection(
    args: &ConnectionArgs,
    lock: &str,
) -> Result<(Vec<String>, Credentials), Failure> {
    let credentials = credentials(&args.credentials)?;
    let client = build(Client::builder().timeout(ACCESS_CHECK_TIMEOUT), args, credentials.clone())?;
    match runtime::for_client()?.block_on(client.look_up(lock, &fresh_token())) {
        Err(CallError::Refused(refusal)) if refusal.is_access_denied() => Err(Failure::of_refusal(&refusal)),
        _ => Ok((client.endpoints(), credentials)),
    }
}

/// An empty value counts as unset.
pub(crate) fn given(text: Option<String>) -> Option<String> {
    text.filter(|text| !text.is_empty())
}

pub(crate) fn token(text: String) -> Result<Token, Failure> {
    Token::new(text).map_err(|error| Failure::usage(format!("--token (HOLDFAST_TOKEN) {error}")))
}

pub(crate) fn required_token(text: Option<String>) -> Result<Token, Failure> {
    let missing =
        "a token is required: pass the one that acquire printed with --token, or set HOLDFAST_TOKEN";
    given(text).ok_or_else(|| Failure::usage(missing)).and_then(token)
}

pub(crate) fn consistency(read: &ReadArgs) -> Consistency {
    if read.stale { Consistency::Stale } else { Consistency::Linearizable }
}
