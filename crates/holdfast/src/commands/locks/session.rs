//! `holdfast session`: the calls of the API that are about sessions.

use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Subcommand};
use holdfast_client::api::{Fenced, Token};
use holdfast_client::{SessionPage, SessionRef, fresh_token};

use super::force::InterventionArgs;
use crate::api::{
    ClientArgs, OutputArgs, ReadArgs, call_and_print, client, consistency, given, parse_list_limit, read,
};
use crate::output::exit::{Failure, STATUSES_HELP, note};
use crate::output::{duration, print};

#[derive(Debug, Subcommand)]
pub(crate) enum SessionCommand {
    /// Open a session and print its id and token
    #[command(after_help = STATUSES_HELP)]
    Open(OpenSessionArgs),
    /// Renew a session with everything that it holds, and name its force-released locks on stderr
    #[command(after_help = STATUSES_HELP)]
    Renew(KnownSessionArgs),
    /// End a session with all its holds and waits
    #[command(after_help = STATUSES_HELP)]
    End(KnownSessionArgs),
    /// End another client's session with all its holds and waits
    #[command(after_help = STATUSES_HELP)]
    ForceEnd(ForceEndArgs),
    /// Show a session, what it holds and what it waits for
    #[command(after_help = STATUSES_HELP)]
    Get(GetSessionArgs),
    /// List the live sessions
    #[command(after_help = STATUSES_HELP)]
    List(ListSessionsArgs),
}

#[derive(Debug, Args)]
pub(crate) struct OpenSessionArgs {
    /// How long the session lasts without renewal, 100ms to 24h; default 30s
    #[arg(long, env = "HOLDFAST_TTL", value_name = "DURATION", value_parser = duration::parse_ttl)]
    ttl: Option<Duration>,
    /// A public label, shown in listings; default `anonymous`
    #[arg(long, env = "HOLDFAST_OWNER", value_name = "LABEL")]
    owner: Option<String>,
    #[command(flatten)]
    token: SessionTokenArgs,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

/// The secret of a session.
#[derive(Debug, Args)]
pub(crate) struct SessionTokenArgs {
    /// The session's secret token; use the environment variable to hide it from `ps`. `open` generates one by default, but
    /// with the token of an open session it returns that session. It ignores the variable if HOLDFAST_SESSION is set too
    #[arg(
        long,
        visible_alias = "token",
        env = "HOLDFAST_SESSION_TOKEN",
        value_name = "TOKEN",
        hide_env_values = true
    )]
    session_token: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct KnownSessionArgs {
    /// The session's id
    #[arg(env = "HOLDFAST_SESSION")]
    id: String,
    #[command(flatten)]
    token: SessionTokenArgs,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ForceEndArgs {
    /// The session's id
    id: String,
    #[command(flatten)]
    intervention: InterventionArgs,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct GetSessionArgs {
    /// The session's id
    #[arg(env = "HOLDFAST_SESSION")]
    id: String,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ListSessionsArgs {
    /// Only sessions after the one with this id
    #[arg(long, env = "HOLDFAST_AFTER", value_name = "ID")]
    after: Option<String>,
    /// The page size, 1 to 1000; default 100
    #[arg(long, env = "HOLDFAST_LIMIT", value_name = "N", value_parser = parse_list_limit)]
    limit: Option<usize>,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

pub(crate) fn run(command: SessionCommand, matches: Option<&ArgMatches>) -> Result<(), Failure> {
    match command {
        SessionCommand::Open(args) => {
            open(args, matches.and_then(|matches| matches.subcommand_matches("open")))
        }
        SessionCommand::Renew(args) => renew(args),
        SessionCommand::End(args) => end(args),
        SessionCommand::ForceEnd(args) => force_end(&args),
        SessionCommand::Get(args) => get(&args),
        SessionCommand::List(args) => list(args),
    }
}

fn open(args: OpenSessionArgs, matches: Option<&ArgMatches>) -> Result<(), Failure> {
    let client = client(&args.client)?;
    let token =
        token(args.token.session_token.filter(|_| !is_callers_token(matches)))?.unwrap_or_else(fresh_token);
    call_and_print(client.open_session(&token, given(args.owner), args.ttl), &args.output, print::session)
}

/// Whether the token belongs to a session that a calling script has opened and exported.
fn is_callers_token(matches: Option<&ArgMatches>) -> bool {
    matches.is_some_and(|matches| matches.value_source("session_token") == Some(ValueSource::EnvVariable))
        && std::env::var_os("HOLDFAST_SESSION").is_some_and(|id| !id.is_empty())
}

fn renew(args: KnownSessionArgs) -> Result<(), Failure> {
    let (client, session) = (client(&args.client)?, known(args.id, args.token)?);
    let renewal = async {
        let response = client.renew_session(&session).await?;
        // This is not a failure, because a renewal loop must keep the session's other locks.
        for Fenced { name, fence } in &response.forced {
            note(&format!(
                "an operator force-released {name:?} (fence {fence}). Stop the work that this lock protects"
            ));
        }
        Ok(response)
    };
    call_and_print(renewal, &args.output, |renewed| print::renewed_session(&renewed.session))
}

fn end(args: KnownSessionArgs) -> Result<(), Failure> {
    let (client, session) = (client(&args.client)?, known(args.id, args.token)?);
    call_and_print(client.end_session(&session), &args.output, print::ended_session)
}

fn force_end(args: &ForceEndArgs) -> Result<(), Failure> {
    let (client, by) = (client(&args.client)?, args.intervention.by());
    let call = client.force_end_session(&args.id, Some(&by), &args.intervention.reason);
    call_and_print(call, &args.output, print::ended_session)
}

fn get(args: &GetSessionArgs) -> Result<(), Failure> {
    let client = client(&args.client)?;
    read(client.get_session(&args.id, consistency(&args.read)), &args.output, print::session_info)
}

fn list(args: ListSessionsArgs) -> Result<(), Failure> {
    let client = client(&args.client)?;
    let page = SessionPage { after: given(args.after), limit: args.limit };
    read(client.list_sessions(&page, consistency(&args.read)), &args.output, print::sessions)
}

/// The session of an acquire, if one is given.
pub(crate) fn named(id: Option<String>, token: Option<String>) -> Result<Option<SessionRef>, Failure> {
    let Some(id) = given(id) else { return Ok(None) };
    known(id, SessionTokenArgs { session_token: token }).map(Some)
}

fn known(id: String, args: SessionTokenArgs) -> Result<SessionRef, Failure> {
    let missing = "the session's token is required: pass the one that `session open` printed with --session-token, or set \
        HOLDFAST_SESSION_TOKEN";
    let token = token(args.session_token)?.ok_or_else(|| Failure::usage(missing))?;
    Ok(SessionRef { id, token })
}

fn token(text: Option<String>) -> Result<Option<Token>, Failure> {
    let token = given(text).map(Token::new).transpose();
    token.map_err(|error| Failure::usage(format!("--session-token (HOLDFAST_SESSION_TOKEN) {error}")))
}
