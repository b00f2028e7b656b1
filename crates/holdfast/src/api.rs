//! The commands that are one call of the API each.

use std::time::Duration;

use clap::ArgMatches;
use clap::parser::ValueSource;
use holdfast_api::latest::{ErrorCode, HeldBy, Token};
use holdfast_client::{
    Acquire, Answer, CallError, Client, ClientBuilder, Consistency, Credentials, Page, Refusal, Wait,
    fresh_token,
};
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::args::{
    AcquireArgs, ClientArgs, ConnectionArgs, CredentialArgs, GetArgs, LimitArgs, ListArgs, OutputArgs,
    ReadArgs, ReleaseArgs, RenewArgs,
};
use crate::exit::{Failure, already_done};
use crate::{duration, output, print, runtime, session};

const ACCESS_CHECK_TIMEOUT: Duration = Duration::from_secs(3);

pub(crate) fn acquire(args: AcquireArgs, matches: Option<&ArgMatches>) -> Result<(), Failure> {
    let is_token_inherited = is_token_inherited(matches);
    let any_limit = args.share.any_limit;
    let mut acquire = Acquire {
        owner: given(args.owner),
        token: own_token(args.token, matches)?,
        ttl: args.ttl,
        wait: args.wait.filter(|wait| !wait.is_zero()).map_or(Wait::No, Wait::AtMost),
        metadata: given(args.metadata).map(metadata).transpose()?.unwrap_or_default(),
        share: args.share.share(),
        session: session::named(args.session, args.session_token)?,
        terms: args.hold_options.options(),
    };
    let client = client(&args.client)?;
    let acquired = async {
        loop {
            let acquired = client.acquire(&args.name, &acquire).await;
            let share = match &acquired {
                Err(CallError::Refused(refusal)) if any_limit => acquire.share.under_limit_in_force(refusal),
                _ => None,
            };
            match share {
                Some(share) => acquire.share = share,
                None => return acquired,
            }
        }
    };
    let result = call(acquired, &args.output, print::grant)?;
    result.map_err(|error| not_acquired(&args.name, &error, is_token_inherited))
}

fn is_token_inherited(matches: Option<&ArgMatches>) -> bool {
    matches.is_some_and(|matches| matches.value_source("token") == Some(ValueSource::EnvVariable))
}

/// Ignores a token inherited from `holdfast lock`, because a token belongs to one attempt.
pub(crate) fn own_token(
    text: Option<String>,
    matches: Option<&ArgMatches>,
) -> Result<Option<Token>, Failure> {
    let is_for_another = is_token_inherited(matches) && std::env::var_os("HOLDFAST_LOCK").is_some();
    given(text).filter(|_| !is_for_another).map(token).transpose()
}

/// Explains a failed acquire, with the holder if there is one.
fn not_acquired(name: &str, error: &CallError, is_token_inherited: bool) -> Failure {
    let mut failure = Failure::of_call(error);
    let CallError::Refused(refusal) = error else { return failure };
    if let Some(holder) = refusal.field::<HeldBy>("holder") {
        let (held_by, left) = (print::held_by(&holder), duration::text(holder.expires_in_ms));
        failure.message = match refusal.latest_code() {
            Some(ErrorCode::WaitTimeout) => format!(
                "the wait for {name:?} ended without a grant: it is {held_by}. Try again, or give a longer --wait"
            ),
            _ => format!(
                "{name:?} is {held_by}, for {left} at most unless renewed. Wait for it with --wait 30s"
            ),
        };
    }
    if let Refusal { already_done: Some(done), .. } = &**refusal {
        failure.message =
            format!("{}; next in {}", already_done(name, done), duration::text_of(done.next_in));
    }
    if let Refusal { delay: Some(delay), .. } = &**refusal {
        let delay = duration::text_of(*delay);
        failure.message = format!(
            "{name:?} is granted to nobody for {delay}, after its holder was lost. Wait for it with --wait 30s"
        );
    }
    let is_used_up = matches!(
        refusal.latest_code(),
        Some(ErrorCode::LeaseExpired | ErrorCode::LeaseReleased | ErrorCode::LeaseForced)
    );
    if is_used_up && is_token_inherited {
        failure.message.push_str(". The token came from HOLDFAST_TOKEN; unset it");
    }
    failure
}

pub(crate) fn renew(args: RenewArgs) -> Result<(), Failure> {
    let (client, token) = (client(&args.client)?, required_token(args.token)?);
    answer(client.renew(&args.name, &token, args.ttl), &args.output, print::renewed)
}

pub(crate) fn release(args: ReleaseArgs) -> Result<(), Failure> {
    let (client, token) = (client(&args.client)?, required_token(args.token)?);
    match args.done {
        true => answer(client.release_done(&args.name, &token), &args.output, print::released_done),
        false => answer(client.release(&args.name, &token), &args.output, print::released),
    }
}

pub(crate) fn get(args: GetArgs) -> Result<(), Failure> {
    let client = client(&args.client)?;
    match args.wait {
        Some(wait) => answer(client.get_after(&args.name, args.since, wait), &args.output, print::lock),
        None => answer(client.get(&args.name, consistency(&args.read)), &args.output, print::lock),
    }
}

pub(crate) fn limit(args: LimitArgs) -> Result<(), Failure> {
    let client = client(&args.client)?;
    answer(client.set_limit(&args.name, args.limit), &args.output, print::limit)
}

pub(crate) fn list(args: ListArgs) -> Result<(), Failure> {
    let client = client(&args.client)?;
    let page = Page { prefix: given(args.prefix), after: given(args.after), limit: args.limit };
    answer(client.list(&page, consistency(&args.read)), &args.output, print::list)
}

/// Makes the call, and prints the answer or returns the failure.
pub(crate) fn answer<T, U: DeserializeOwned>(
    future: impl Future<Output = Result<Answer<T>, CallError>>,
    how: &OutputArgs,
    text: impl Fn(&U) -> String,
) -> Result<(), Failure> {
    call(future, how, text)?.map_err(|error| Failure::of_call(&error))
}

/// Makes the call and prints the answer. The caller explains the inner error.
pub(crate) fn call<T, U: DeserializeOwned>(
    future: impl Future<Output = Result<Answer<T>, CallError>>,
    how: &OutputArgs,
    text: impl Fn(&U) -> String,
) -> Result<Result<(), CallError>, Failure> {
    match runtime::calling()?.block_on(future) {
        Ok(answer) if how.json => output::bytes_and_newline(&answer.json)?,
        Ok(answer) => output::line(&text(&answer.parse().map_err(|error| Failure::of_call(&error))?))?,
        Err(error) => {
            if let (CallError::Refused(refusal), true) = (&error, how.json) {
                output::bytes_and_newline(&refusal.json)?;
            }
            return Ok(Err(error));
        }
    }
    Ok(Ok(()))
}

/// The client that the arguments ask for.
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

/// Loads the credentials of a load generator, and fails if they may not hold `lock`. An outage is no failure here.
pub(crate) fn checked_credentials(args: &ConnectionArgs, lock: &str) -> Result<Credentials, Failure> {
    let credentials = credentials(&args.credentials)?;
    let client = build(Client::builder().timeout(ACCESS_CHECK_TIMEOUT), args, credentials.clone())?;
    match runtime::calling()?.block_on(client.look_up(lock, &fresh_token())) {
        Err(CallError::Refused(refusal)) if refusal.is_access_denied() => Err(Failure::of_refusal(&refusal)),
        _ => Ok(credentials),
    }
}

/// An empty value counts as unset.
pub(crate) fn given(text: Option<String>) -> Option<String> {
    text.filter(|text| !text.is_empty())
}

fn token(text: String) -> Result<Token, Failure> {
    Token::new(text).map_err(|error| Failure::usage(format!("--token (HOLDFAST_TOKEN) {error}")))
}

pub(crate) fn required_token(text: Option<String>) -> Result<Token, Failure> {
    let missing = "a token is needed, as acquire has printed it: give --token, or set HOLDFAST_TOKEN";
    given(text).ok_or_else(|| Failure::usage(missing)).and_then(token)
}

fn metadata(text: String) -> Result<Map<String, Value>, Failure> {
    serde_json::from_str(&text).map_err(|_| {
        Failure::usage(r#"--metadata (HOLDFAST_METADATA) must be a JSON object like {"ticket": 7}"#)
    })
}

pub(crate) fn consistency(read: &ReadArgs) -> Consistency {
    if read.stale { Consistency::Stale } else { Consistency::Linearizable }
}
