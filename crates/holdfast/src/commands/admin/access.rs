//! `holdfast access`: manages and tests access policies, and creates API keys.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use clap::builder::FalseyValueParser;
use clap::{Args, Subcommand, ValueEnum};
use holdfast_access::{
    ApiKey, Baseline, Basis, Change, Decision, Permission, Policy, RequiredPermission, Rules, TEXT_LEN_MAX,
};
use holdfast_client::Answer;
use holdfast_client::api::{AccessApplied, AccessText, parse_lock_name};

use crate::api::{ClientArgs, OutputArgs, call_and_print, client};
use crate::output;
use crate::output::exit::{Failure, OTHER, note};
use crate::process::runtime;

const DEFAULTS_REMOVED: &str = "warning: enforcing this policy removes the default permissions. Applications and Prometheus \
     are denied whatever the policy does not grant them, and holders lose the locks that they can no longer renew. To keep \
     the defaults until the policy lists every client, apply it with `enforce = false` as its first line. See \
     docs/operate/security.md#apply-the-first-policy";
const DEFAULTS_RETURN: &str = "warning: with `enforce = false`, the default permissions apply again. Every client \
     certificate or key can acquire every lock, and everyone has full access to a node that accepts connections without TLS";

#[derive(Debug, Subcommand)]
pub(crate) enum AccessCommand {
    /// Print the cluster's access policy, and its revision on standard error
    Show(ShowAccessArgs),
    /// Print the permissions that a file would add and remove
    Diff(DiffAccessArgs),
    /// Replace the cluster's access policy with a file
    Apply(ApplyAccessArgs),
    /// Check whether a caller has a permission, and show the line that grants it; exit with 1 if none does
    Try(TryAccessArgs),
    /// Create an API key, and print it followed by its hash for the access policy
    Key(KeyArgs),
}

#[derive(Debug, Args)]
pub(crate) struct ShowAccessArgs {
    #[command(flatten)]
    client: ClientArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct DiffAccessArgs {
    /// The access policy; - for standard input
    file: PathBuf,
    /// Exit with status 1 if the permissions differ
    #[arg(long, env = "HOLDFAST_CHECK", value_parser = FalseyValueParser::new())]
    check: bool,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Debug, Args)]
pub(crate) struct ApplyAccessArgs {
    /// The access policy; - for standard input
    file: PathBuf,
    /// Apply it only if the cluster's policy has this revision, as `diff` printed it [default: the current one]
    #[arg(long, env = "HOLDFAST_REPLACES", value_name = "REVISION")]
    replaces: Option<u64>,
    #[command(flatten)]
    client: ClientArgs,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Debug, Args)]
pub(crate) struct TryAccessArgs {
    /// The name of a section or of a client certificate, or `anybody`
    caller: String,
    /// The permission to check
    right: TriedPermission,
    /// The lock, for read, hold and operate
    #[arg(required_if_eq_any = [("right", "read"), ("right", "hold"), ("right", "operate")])]
    lock: Option<String>,
    /// Test this policy file without contacting a cluster
    #[arg(long, env = "HOLDFAST_FILE", value_name = "FILE")]
    file: Option<PathBuf>,
    #[command(flatten)]
    client: ClientArgs,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum TriedPermission {
    Read,
    Hold,
    Operate,
    Admin,
    Metrics,
}

#[derive(Debug, Args)]
pub(crate) struct KeyArgs {
    /// The caller that will use the key
    name: String,
}

pub(crate) fn run(command: AccessCommand) -> Result<(), Failure> {
    match command {
        AccessCommand::Show(args) => show(&args),
        AccessCommand::Diff(args) => diff(&args),
        AccessCommand::Apply(args) => apply(&args),
        AccessCommand::Try(args) => try_permission(&args),
        AccessCommand::Key(args) => key(&args),
    }
}

fn show(args: &ShowAccessArgs) -> Result<(), Failure> {
    let current = fetch(&args.client)?;
    if args.output.json {
        return output::bytes_and_newline(&current.json);
    }
    if current.revision == 0 {
        return output::line_on_stderr("revision 0: no access policy has been applied yet");
    }
    output::line_on_stderr(&format!("revision {}", current.revision))?;
    output::line(&current.text)
}

fn diff(args: &DiffAccessArgs) -> Result<(), Failure> {
    let (_, policy) = read(&args.file)?;
    let current = fetch(&args.client)?;
    let old = policy_of(&current)?;
    let changes = holdfast_access::diff(old.as_ref(), &policy);
    if changes.is_empty() {
        return output::line_on_stderr(&format!("the same permissions as revision {}", current.revision));
    }
    output::line_on_stderr(&format!("compared with revision {}", current.revision))?;
    let defaults = changed_defaults(&args.client, old.as_ref(), &policy);
    output::line(&(lines(&defaults) + &lines(&changes)))?;
    warn_of_defaults(&defaults);
    if args.check { Err(Failure::already_written(OTHER)) } else { Ok(()) }
}

fn apply(args: &ApplyAccessArgs) -> Result<(), Failure> {
    let (text, policy) = read(&args.file)?;
    let current = fetch(&args.client)?;
    // The cluster treats the request that created the current revision as a retry, and only asks the members to confirm it
    // again.
    let is_unchanged = current.revision > 0 && current.text == text;
    let replaces =
        if is_unchanged { current.revision - 1 } else { args.replaces.unwrap_or(current.revision) };
    // A policy that this program cannot read must stay replaceable.
    let old = policy_of(&current).ok();
    let defaults =
        old.as_ref().map(|old| changed_defaults(&args.client, old.as_ref(), &policy)).unwrap_or_default();
    let changes = lines(&defaults) + &lines(&holdfast_access::diff(old.flatten().as_ref(), &policy));
    let client = client(&args.client)?;
    call_and_print(client.apply_access(&text, replaces), &args.output, |applied: &AccessApplied| {
        let mut report = match is_unchanged {
            true => format!("revision {} already has this policy", applied.revision),
            false => format!("{changes}revision {} replaces revision {replaces}", applied.revision),
        };
        for node in &applied.not_confirmed {
            report += &format!(
                "\nnode {node} has not confirmed the change, and will use the old policy until it catches up"
            );
        }
        report
    })?;
    // The policy is applied, so a failed write to standard error must not change the exit status.
    if args.output.json && !defaults.is_empty() {
        let _ = output::line_on_stderr(lines(&defaults).trim_end());
    }
    warn_of_defaults(&defaults);
    Ok(())
}

/// The default permissions that `new` removes or brings back.
fn changed_defaults(args: &ClientArgs, old: Option<&Policy>, new: &Policy) -> Vec<Change> {
    if old.is_some_and(Policy::is_enforced) == new.is_enforced() {
        return Vec::new();
    }
    // A node reveals its baseline only while it enforces no policy. `Proven` has the defaults that every node has.
    let who = || runtime::for_client().ok()?.block_on(client(args).ok()?.whoami()).ok();
    let baseline = if who().is_some_and(|who| !who.enforced) { Baseline::Open } else { Baseline::Proven };
    holdfast_access::diff_defaults(baseline, old, new)
}

fn warn_of_defaults(changes: &[Change]) {
    match changes.first() {
        Some(Change::Removed(_)) => note(DEFAULTS_REMOVED),
        Some(Change::Added(_)) => note(DEFAULTS_RETURN),
        None => {}
    }
}

fn try_permission(args: &TryAccessArgs) -> Result<(), Failure> {
    let required = required_by(args)?;
    let (text, policy) = match &args.file {
        Some(file) => read(file)?,
        None => {
            let current = fetch(&args.client)?.value;
            let none =
                || Failure::usage("the cluster has no access policy yet. Pass --file to test a policy file");
            let policy = policy_of(&current)?.ok_or_else(none)?;
            (current.text, policy)
        }
    };
    let rules = Rules { baseline: Baseline::Proven, policy: Some(policy) };
    if let Decision::Allowed(Basis::Line(line)) = rules.assume(&args.caller).decide(required) {
        return output::line(&format!(
            "yes: line {line}: {}",
            text.lines().nth(line - 1).unwrap_or_default().trim()
        ));
    }
    let remark = if rules.enforces_text() { "" } else { ", but it has enforce = false" };
    output::line(&format!("no: the policy does not grant this permission to {:?}{remark}", args.caller))?;
    Err(Failure::already_written(OTHER))
}

fn required_by(args: &TryAccessArgs) -> Result<RequiredPermission<'_>, Failure> {
    let permission = match args.right {
        TriedPermission::Admin => return Ok(RequiredPermission::Admin),
        TriedPermission::Metrics => return Ok(RequiredPermission::Metrics),
        TriedPermission::Read => Permission::Read,
        TriedPermission::Hold => Permission::Hold,
        TriedPermission::Operate => Permission::Operate,
    };
    let lock = args.lock.as_deref().unwrap_or_default();
    parse_lock_name("LOCK", lock).map_err(|error| Failure::usage(error.to_string()))?;
    Ok(RequiredPermission::Lock(permission, lock))
}

fn key(args: &KeyArgs) -> Result<(), Failure> {
    holdfast_access::check_caller_name(&args.name).map_err(Failure::usage)?;
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes)
        .map_err(|error| Failure::other(format!("cannot get random numbers: {error}")))?;
    let key = ApiKey::from_random(bytes);
    output::line(&format!("{}\n{}", key.expose(), key.hash()))?;
    output::line_on_stderr(&format!(
        "The first line is the key. It will not be shown again, so save it in a file for --api-key-file.\n\
         The second line is its hash: add it to `keys` in the section [{}] of the access policy.\n\
         If the cluster has no policy yet, start the file with the line `enforce = false`. Otherwise, applying it denies\n\
         every client that it does not list. See docs/operate/security.md#apply-the-first-policy",
        args.name
    ))
}

fn fetch(args: &ClientArgs) -> Result<Answer<AccessText>, Failure> {
    runtime::for_client()?.block_on(client(args)?.access_text()).map_err(|error| Failure::of_call(&error))
}

/// Returns `None` if no policy has been applied yet.
fn policy_of(current: &AccessText) -> Result<Option<Policy>, Failure> {
    let parsed = (current.revision > 0).then(|| holdfast_access::parse(&current.text)).transpose();
    parsed.map_err(|error| {
        Failure::other(format!(
            "cannot read the cluster's access policy: {error}. Use the same version of holdfast as the nodes"
        ))
    })
}

fn lines(changes: &[Change]) -> String {
    changes.iter().map(|change| format!("{change}\n")).collect()
}

/// Reads and checks an access policy.
fn read(path: &Path) -> Result<(String, Policy), Failure> {
    let wrong = |problem: String| Failure::usage(format!("{}: {problem}", path.display()));
    let bytes = read_limited(path).map_err(|error| wrong(format!("cannot be read: {error}")))?;
    // A failed step of a pipeline must not take all permissions away.
    if bytes.trim_ascii().is_empty() {
        return Err(wrong("is empty. To allow nothing, write a policy that has only [anybody]".into()));
    }
    if bytes.len() > TEXT_LEN_MAX {
        return Err(wrong(format!("is too long; at most {TEXT_LEN_MAX} bytes (64 KiB) are allowed")));
    }
    let text = str::from_utf8(&bytes).map_err(|error| {
        let line = bytes[..error.valid_up_to()].split(|byte| *byte == b'\n').count();
        wrong(format!("line {line} is not UTF-8. Save the file as UTF-8"))
    })?;
    let policy = holdfast_access::parse(text).map_err(|error| wrong(error.to_string()))?;
    Ok((text.into(), policy))
}

/// Reads at most one byte more than a policy may have.
fn read_limited(path: &Path) -> io::Result<Vec<u8>> {
    let source: Box<dyn Read> = if path == "-" { Box::new(io::stdin()) } else { Box::new(File::open(path)?) };
    let mut bytes = Vec::new();
    source.take(TEXT_LEN_MAX as u64 + 1).read_to_end(&mut bytes)?;
    Ok(bytes)
}
