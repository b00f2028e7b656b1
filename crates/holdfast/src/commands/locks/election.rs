//! `holdfast election`: leader election commands.

use clap::{ArgMatches, Args, Subcommand};
use serde_json::Value;

use super::hold::ReleaseArgs;
use super::inspect::GetArgs;
use crate::api::{ClientArgs, OutputArgs, call_and_print, client, consistency, read, required_token};
use crate::output::exit::Failure;
use crate::output::print;

#[derive(Debug, Subcommand)]
pub(crate) enum ElectionCommand {
    /// Show the leader, its value and the candidates
    #[command(mut_arg("wait", |wait| wait.help("Wait up to this long for a change. HOLDFAST_WAIT only applies with --since. Cannot be used with --stale")))]
    #[command(mut_arg("name", |name| name.help("The election's name")))]
    Get(GetArgs),
    /// Change the leader's value
    Proclaim(ProclaimArgs),
    /// Give up leadership, or stop campaigning
    #[command(mut_arg("name", |name| name.help("The election's name")))]
    #[command(mut_arg("done", |done| done.help("Has no effect; accepted for compatibility")))]
    Resign(ReleaseArgs),
    /// Pass leadership directly to a waiting candidate
    HandOver(HandOverArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ProclaimArgs {
    /// The election's name
    name: String,
    /// The leader's new public value: any JSON of at most 1024 bytes
    #[arg(long, env = "HOLDFAST_VALUE", value_name = "JSON", allow_negative_numbers = true)]
    value: String,
    /// The leader's token; use the environment variable to hide it from `ps`
    #[arg(long, env = "HOLDFAST_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    token: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct HandOverArgs {
    /// The election's name
    name: String,
    /// The owner label of the candidate
    #[arg(long, env = "HOLDFAST_TO", value_name = "LABEL")]
    to: String,
    /// The leader's token; use the environment variable to hide it from `ps`
    #[arg(long, env = "HOLDFAST_TOKEN", value_name = "TOKEN", hide_env_values = true)]
    token: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    client: ClientArgs,
}

pub(crate) fn run(command: ElectionCommand, matches: Option<&ArgMatches>) -> Result<(), Failure> {
    match command {
        ElectionCommand::Get(args) => {
            get(&args, matches.and_then(|matches| matches.subcommand_matches("get")))
        }
        ElectionCommand::Proclaim(args) => proclaim(args),
        ElectionCommand::Resign(args) => resign(args),
        ElectionCommand::HandOver(args) => hand_over(args),
    }
}

fn get(args: &GetArgs, matches: Option<&ArgMatches>) -> Result<(), Failure> {
    let client = client(&args.client)?;
    let election = client.get_election(&args.name, consistency(&args.read));
    let Some(wait) = args.wait(matches)? else {
        return read(election, &args.output, print::election);
    };
    let after_change = async {
        client.get_after(&args.name, args.since, wait).await?;
        election.await
    };
    call_and_print(after_change, &args.output, print::election)
}

fn proclaim(args: ProclaimArgs) -> Result<(), Failure> {
    let (client, token, value) = (client(&args.client)?, required_token(args.token)?, value(&args.value)?);
    call_and_print(client.proclaim(&args.name, &token, &value), &args.output, print::proclaimed)
}

fn resign(args: ReleaseArgs) -> Result<(), Failure> {
    let (client, token) = (client(&args.client)?, required_token(args.token)?);
    call_and_print(client.resign(&args.name, &token), &args.output, print::resigned)
}

fn hand_over(args: HandOverArgs) -> Result<(), Failure> {
    let (client, token) = (client(&args.client)?, required_token(args.token)?);
    call_and_print(client.hand_over(&args.name, &token, &args.to), &args.output, print::handed_over)
}

/// Parses a leader's value.
pub(crate) fn value(text: &str) -> Result<Value, Failure> {
    serde_json::from_str(text).map_err(|_| {
        Failure::usage(r#"--value (HOLDFAST_VALUE) must be JSON like {"url": "http://node-1"} or "node-1""#)
    })
}
