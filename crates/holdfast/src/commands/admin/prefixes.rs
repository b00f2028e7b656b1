//! `holdfast prefixes`: shows and changes which lock names a cluster owns.

use std::time::{Duration, Instant};

use clap::builder::FalseyValueParser;
use clap::{Args, Subcommand, value_parser};
use holdfast_api::{ClusterPrefixes, SetPrefixesRequest, parse_prefix};
use holdfast_client::{Answer, CallError, Client};
use holdfast_core::{FENCES_ABOVE_MAX, Ownership, Prefix, Prefixes};

use crate::api::{ClientArgs, CredentialArgs, OutputArgs, client};
use crate::output::exit::{BUSY, CONFLICT, Failure, note};
use crate::output::{self, duration, print};
use crate::process::runtime;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How many foreign locks a message names.
const LOCKS_SHOWN_MAX: usize = 5;

#[derive(Debug, Subcommand)]
pub(crate) enum PrefixesCommand {
    /// Print the prefixes that the cluster owns, and the foreign locks that are still in use
    Show(CommonArgs),
    /// Replace all prefixes
    Set(SetPrefixesArgs),
    /// Assign a prefix to this cluster
    Add(AddPrefixArgs),
    /// Remove a prefix; once none of its locks is in use, print the fence for `prefixes add`
    Remove(RemovePrefixArgs),
}

#[derive(Debug, Args)]
pub(crate) struct CommonArgs {
    #[command(flatten)]
    client: ClientArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct SetPrefixesArgs {
    /// The prefixes that the cluster owns, such as jobs/; '*' is every name
    #[arg(required = true, value_name = "PREFIX", value_parser = prefix)]
    own: Vec<Prefix>,
    /// A sub-prefix to exclude; can be repeated
    #[arg(long, env = "HOLDFAST_EXCEPT", value_name = "PREFIX", value_parser = prefix)]
    except: Vec<Prefix>,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Debug, Args)]
pub(crate) struct AddPrefixArgs {
    /// The prefix, such as jobs/
    #[arg(value_parser = prefix)]
    prefix: Prefix,
    /// Issue only fences above this one. Pass the value that `prefixes remove` printed on the previous cluster
    #[arg(long, env = "HOLDFAST_FENCES_ABOVE", value_name = "FENCE", value_parser = value_parser!(u64).range(..=FENCES_ABOVE_MAX))]
    fences_above: Option<u64>,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Debug, Args)]
pub(crate) struct RemovePrefixArgs {
    /// The prefix, such as jobs/
    #[arg(value_parser = prefix)]
    prefix: Prefix,
    /// How long to wait for its holds, delays and periods to end; after that the exit status is 75
    #[arg(long, env = "HOLDFAST_WAIT", value_name = "DURATION", default_value = "0s", value_parser = duration::parse)]
    wait: Duration,
    /// Continue even if the prefix was already removed from this cluster
    #[arg(long, env = "HOLDFAST_AGAIN", value_parser = FalseyValueParser::new())]
    again: bool,
    #[command(flatten)]
    common: CommonArgs,
}

fn prefix(text: &str) -> Result<Prefix, String> {
    parse_prefix("it", text).map_err(|error| error.what.replace("has a prefix that ", "it "))
}

pub(crate) fn run(command: PrefixesCommand) -> Result<(), Failure> {
    runtime::for_client()?.block_on(async {
        match command {
            PrefixesCommand::Show(args) => {
                show(&or_failure(client(&args.client)?.prefixes("").await)?, &args)
            }
            PrefixesCommand::Set(args) => set(&args).await,
            PrefixesCommand::Add(args) => add(&args).await,
            PrefixesCommand::Remove(args) => remove(&args).await,
        }
    })
}

async fn set(args: &SetPrefixesArgs) -> Result<(), Failure> {
    let own = args.own.iter().map(|prefix| (prefix.clone(), Ownership::Own));
    let except = args.except.iter().map(|prefix| (prefix.clone(), Ownership::Foreign));
    let prefixes = Prefixes::new(own.chain(except)).map_err(invalid)?;
    let state = change(&client(&args.common.client)?, 0, |_| Ok(prefixes)).await?;
    show(&state, &args.common)?;
    match locks(&state).as_str() {
        "" => Ok(()),
        locks => Err(Failure::new(
            BUSY,
            format!(
                "the prefixes are set, but this cluster still has {locks}. Do not assign those names to another cluster yet. \
                 `holdfast prefixes remove PREFIX --again --wait 10m` waits for them, and prints the fence to continue from"
            ),
        )),
    }
}

async fn add(args: &AddPrefixArgs) -> Result<(), Failure> {
    let with_prefix = |current: Prefixes| current.with(&args.prefix, Ownership::Own).map_err(invalid);
    let fences_above = args.fences_above.unwrap_or(0);
    show(&change(&client(&args.common.client)?, fences_above, with_prefix).await?, &args.common)
}

/// The fence is printed only when another cluster can take over safely, so a script cannot continue too early.
async fn remove(args: &RemovePrefixArgs) -> Result<(), Failure> {
    let (client, prefix, started) = (client(&args.common.client)?, &args.prefix, Instant::now());
    let without_prefix = |current: Prefixes| current.with(prefix, Ownership::Foreign).map_err(invalid);
    let give_up = |current: Prefixes| match without_prefix(current.clone())? {
        // At the wrong cluster, the fence would let a script hand over names that are in use.
        same if same == current && !args.again => Err(Failure::new(
            CONFLICT,
            format!(
                "this cluster does not own {prefix}. Check --endpoints (HOLDFAST_ENDPOINTS). If you already removed the \
                 prefix from this cluster, add --again"
            ),
        )),
        fewer => Ok(fewer),
    };
    change(&client, 0, give_up).await?;
    let mut has_told = false;
    loop {
        let state = or_failure(client.prefixes(prefix.as_str()).await)?;
        let current = prefixes_of(&state)?;
        if without_prefix(current.clone())? != current {
            return Err(Failure::other(format!(
                "{prefix} was added back to this cluster while this command was running"
            )));
        }
        if state.foreign_locks.is_empty() && state.hidden == 0 {
            note(&format!("{prefix} is removed from this cluster, and none of its locks is in use here"));
            return match args.common.output.json {
                true => output::bytes_and_newline(&state.json),
                false => output::line(&state.last_fence.to_string()),
            };
        }
        let in_use =
            format!("this cluster no longer grants locks under {prefix}, but still has {}", locks(&state));
        if started.elapsed() >= args.wait {
            let advice = format!(
                "Do not assign the prefix to another cluster yet. Retry with --again and a longer --wait, or revoke the holds \
                 with force-release or force-release-all. A completed run of --once cannot be revoked, and counts until its \
                 period ends. To clear it, so that the job can run again, use `{}`",
                clear_run_command(prefix, &client, &args.common.client.connection.credentials)
            );
            return Err(Failure::new(BUSY, format!("{in_use}. {advice}")));
        }
        if !std::mem::replace(&mut has_told, true) {
            note(&format!("{in_use}; waiting"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The command repeats the connection options, because without them it could reach the other cluster.
fn clear_run_command(prefix: &Prefix, client: &Client, credentials: &CredentialArgs) -> String {
    // `clear-run` does not accept a prefix that matches every name.
    let runs = match prefix.as_str() {
        "" => "NAME".into(),
        prefix => format!("--prefix {}", output::shell_word(prefix)),
    };
    let endpoints =
        client.endpoints().iter().map(|url| output::shell_word(url)).collect::<Vec<_>>().join(",");
    let mut words = vec![format!("holdfast clear-run {runs} --reason moved --endpoints {endpoints}")];
    for (flag, path) in [("--certs", &credentials.certs), ("--api-key-file", &credentials.api_key_file)] {
        words.extend(
            path.iter().map(|path| format!("{flag} {}", output::shell_word(&path.to_string_lossy()))),
        );
    }
    words.join(" ")
}

/// Replaces the current prefixes with what `edit` makes of them.
async fn change(
    client: &Client,
    fences_above: u64,
    edit: impl FnOnce(Prefixes) -> Result<Prefixes, Failure>,
) -> Result<Answer<ClusterPrefixes>, Failure> {
    let current = or_failure(client.prefixes("").await)?;
    let wanted = edit(prefixes_of(&current)?)?;
    let written = |ownership| wanted.listed(ownership).map(Prefix::to_string).collect();
    let (own, except) = (written(Ownership::Own), written(Ownership::Foreign));
    or_failure(
        client
            .set_prefixes(&SetPrefixesRequest { own, except, replaces: current.revision, fences_above })
            .await,
    )
}

fn show(state: &Answer<ClusterPrefixes>, args: &CommonArgs) -> Result<(), Failure> {
    if args.output.json {
        return output::bytes_and_newline(&state.json);
    }
    let or_none = |text: String| if text.is_empty() { "none".into() } else { text };
    output::line(&print::pairs(&[
        ("own", or_none(state.own.join(", "))),
        ("except", or_none(state.except.join(", "))),
        ("foreign locks", or_none(locks(state))),
        ("last fence", state.last_fence.to_string()),
        ("revision", state.revision.to_string()),
    ]))
}

fn locks(state: &ClusterPrefixes) -> String {
    let mut names: Vec<_> =
        state.foreign_locks.iter().take(LOCKS_SHOWN_MAX).map(|name| format!("{name:?}")).collect();
    if state.foreign_locks.len() > LOCKS_SHOWN_MAX || state.hidden > 0 {
        names.push("…".into());
    }
    names.join(", ")
}

fn or_failure<T>(result: Result<T, CallError>) -> Result<T, Failure> {
    result.map_err(|error| Failure::of_call(&error))
}

fn prefixes_of(state: &ClusterPrefixes) -> Result<Prefixes, Failure> {
    let advice = "Use the same version of holdfast as the nodes";
    state
        .prefixes()
        .map_err(|error| Failure::other(format!("cannot read the cluster's prefixes: {error}. {advice}")))
}

fn invalid(error: impl std::fmt::Display) -> Failure {
    Failure::usage(format!("the list of prefixes {error}"))
}
