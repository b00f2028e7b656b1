//! `holdfast acquire-many`, `renew-many` and `release-many`.

use std::time::Duration;

use clap::builder::FalseyValueParser;
use clap::{ArgMatches, Args};
use holdfast_client::{Acquire, Share};

use super::hold::own_token;
use super::options::WaitArgs;
use crate::api::{ClientArgs, OutputArgs, call_and_print, client, given, required_token};
use crate::output::exit::Failure;
use crate::output::{duration, print};

#[derive(Debug, Args)]
pub(crate) struct AcquireManyArgs {
    /// The locks' names, 1 to 64
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// How long the leases last without renewal, 100ms to 24h; default 30s
    #[arg(long, env = "HOLDFAST_TTL", value_name = "DURATION", value_parser = duration::parse_ttl)]
    ttl: Option<Duration>,
    #[command(flatten)]
    wait: WaitArgs,
    /// A public label, shown in listings; default `anonymous`
    #[arg(long, env = "HOLDFAST_OWNER", value_name = "LABEL")]
    owner: Option<String>,
    /// The attempt's secret token; random by default. The environment variable is ignored under `holdfast lock`
    #[arg(long, env = "HOLDFAST_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    token: Option<String>,
    /// Take shared locks instead of exclusive ones
    #[arg(long, env = "HOLDFAST_SHARED", value_parser = FalseyValueParser::new())]
    shared: bool,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RenewManyArgs {
    /// The locks to renew; default: all that the token holds
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// The secret token of the holds; use the environment variable to hide it from `ps`
    #[arg(long, env = "HOLDFAST_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    token: Option<String>,
    /// A new TTL; default: the current ones
    #[arg(long, env = "HOLDFAST_TTL", value_name = "DURATION", value_parser = duration::parse_ttl)]
    ttl: Option<Duration>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ReleaseManyArgs {
    /// The locks to release; default: all that the token holds or waits for
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// The secret token of the attempt; use the environment variable to hide it from `ps`
    #[arg(long, env = "HOLDFAST_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    token: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

pub(crate) fn acquire(args: AcquireManyArgs, matches: Option<&ArgMatches>) -> Result<(), Failure> {
    let acquire = Acquire {
        owner: given(args.owner),
        token: own_token(args.token, matches)?,
        ttl: args.ttl,
        wait: args.wait.wait(matches)?,
        ..Acquire::default()
    };
    let share = if args.shared { Share::Shared } else { Share::Exclusive };
    let locks: Vec<_> = args.names.iter().map(|name| (name.as_str(), share)).collect();
    call_and_print(client(&args.client)?.acquire_many(&locks, &acquire), &args.output, print::grant_many)
}

pub(crate) fn renew(args: RenewManyArgs) -> Result<(), Failure> {
    let (client, token) = (client(&args.client)?, required_token(args.token)?);
    let named = named(&args.names);
    call_and_print(client.renew_many(&token, named.as_deref(), args.ttl), &args.output, print::renewed_many)
}

pub(crate) fn release(args: ReleaseManyArgs) -> Result<(), Failure> {
    let (client, token) = (client(&args.client)?, required_token(args.token)?);
    let named = named(&args.names);
    call_and_print(client.release_many(&token, named.as_deref()), &args.output, print::released_many)
}

fn named(names: &[String]) -> Option<Vec<&str>> {
    (!names.is_empty()).then(|| names.iter().map(String::as_str).collect())
}
