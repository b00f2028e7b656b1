//! `holdfast certs …`: creates, renews and revokes certificates. It needs no cluster.

mod renewal;

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use clap::{Args, Subcommand};
use holdfast_tls::{
    Authority, CA_CRT, CA_KEY, Certificates, FolderError, InvalidSubject, REVOKED_CRL, Subject, TLS_CRT,
    Validity, rfc_3339_seconds,
};

use self::renewal::{Decision, Renewal, default_lifetime};
use crate::output::exit::{Failure, note};
use crate::output::{self, duration};

const CA_DAYS: u16 = 3_650;
const LIFETIME_MAX: Duration = Duration::from_secs(36_500 * 86_400);

#[derive(Debug, Subcommand)]
pub(crate) enum CertsCommand {
    /// Create a certificate authority (CA): the public ca.crt and revoked.crl, and the private ca.key
    Ca(SigningArgs),
    /// Create a certificate directory for a node
    Node {
        #[command(flatten)]
        directory: DirectoryArgs,
        /// DNS names and IP addresses by which clients reach the node; NAME and localhost are always included
        #[arg(long, value_name = "HOST,HOST,…", value_delimiter = ',')]
        host: Vec<String>,
    },
    /// Create a certificate directory for an application
    Client(DirectoryArgs),
    /// Create a certificate directory for an operator with full access, valid for 7 days by default
    Operator(DirectoryArgs),
    /// Replace the certificates that expire within 30 days, with the same names, and update each directory's revoked.crl
    Renew {
        /// A certificate directory, or the parent of several
        #[arg(value_name = "DIR", default_value = ".")]
        folder: PathBuf,
        /// Renew regardless of the expiry date, for example after replacing the CA
        #[arg(long)]
        all: bool,
        /// For a daily or hourly timer: renew at most 35 days before expiry. Client and operator certificates keep their
        /// lifetime, and are skipped if it is less than 2 days
        #[arg(long, conflicts_with = "all")]
        scheduled: bool,
        #[command(flatten)]
        signing: SigningArgs,
    },
    /// Add a certificate to the CA's revoked.crl, which you then copy into each node's directory
    Revoke {
        /// The certificate directory
        #[arg(value_name = "DIR")]
        folder: PathBuf,
        /// The directory with ca.crt and ca.key
        #[arg(long, env = "HOLDFAST_CA", value_name = "DIR", default_value = ".")]
        ca: PathBuf,
    },
}

#[derive(Debug, Args)]
pub(crate) struct DirectoryArgs {
    /// The name in the certificate
    name: String,
    /// The directory to write ca.crt, revoked.crl, tls.crt and tls.key to [default: NAME]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    #[command(flatten)]
    signing: SigningArgs,
}

#[derive(Debug, Args)]
pub(crate) struct SigningArgs {
    /// The directory with ca.crt and ca.key [default: the current directory]
    #[arg(long, env = "HOLDFAST_CA", value_name = "DIR")]
    ca: Option<PathBuf>,
    /// How long the certificate is valid [default: 3650d for a CA, 365d for a node or client, 7d for an operator]
    #[arg(long, value_name = "DURATION", value_parser = parse_lifetime)]
    valid_for: Option<Duration>,
}

impl SigningArgs {
    fn ca(&self) -> &Path {
        self.ca.as_deref().unwrap_or(Path::new("."))
    }
}

fn parse_lifetime(text: &str) -> Result<Duration, String> {
    let lifetime = duration::parse(text)?;
    let is_allowed = (Duration::from_secs(1)..=LIFETIME_MAX).contains(&lifetime);
    is_allowed.then_some(lifetime).ok_or_else(|| format!("must be 1s to 36500d, got {text}"))
}

pub(crate) fn run(command: CertsCommand) -> Result<(), Failure> {
    match command {
        CertsCommand::Ca(args) => create_ca(&args),
        CertsCommand::Node { directory, host } => {
            let hosts: Vec<_> = host.iter().map(String::as_str).filter(|host| !host.is_empty()).collect();
            create_directory(Subject::node(&directory.name, &hosts), &directory)
        }
        CertsCommand::Client(args) => create_directory(Subject::client(&args.name), &args),
        CertsCommand::Operator(args) => create_directory(Subject::operator(&args.name), &args),
        CertsCommand::Renew { folder: directory, all: true, signing, .. } => {
            renew(&directory, Renewal::All, &signing)
        }
        CertsCommand::Renew { folder: directory, scheduled: true, signing, .. } => {
            renew(&directory, Renewal::Scheduled, &signing)
        }
        CertsCommand::Renew { folder: directory, signing, .. } => {
            renew(&directory, Renewal::Expiring, &signing)
        }
        CertsCommand::Revoke { folder: directory, ca } => revoke(&directory, &ca),
    }
}

fn create_ca(args: &SigningArgs) -> Result<(), Failure> {
    let validity = args.valid_for.map_or_else(|| Validity::days(CA_DAYS), Validity::lasting);
    let ca = Authority::create(args.ca(), validity).map_err(failed)?;
    output::line(&format!(
        "{}: the CA, valid until {}\n{}: the CA's private key. It grants full access to the cluster, so keep it off the nodes and out of git",
        args.ca().join(CA_CRT).display(),
        rfc_3339_seconds(ca.expires()),
        args.ca().join(CA_KEY).display(),
    ))
}

fn create_directory(subject: Result<Subject, InvalidSubject>, args: &DirectoryArgs) -> Result<(), Failure> {
    let subject = subject.map_err(|error| Failure::usage(error.to_string()))?;
    let ca = Authority::open(args.signing.ca()).map_err(failed)?;
    let directory = args.out.as_deref().unwrap_or(Path::new(&args.name));
    let is_same = |old: &Subject| (old.role(), old.name()) == (subject.role(), subject.name());
    let is_taken =
        directory.join(TLS_CRT).exists() && !ca.inspect(directory).is_ok_and(|old| is_same(&old.subject));
    if is_taken || directory.join(CA_KEY).exists() {
        return Err(Failure::other(format!(
            "{} already has a CA, or a certificate with a different name, role or CA. Choose another directory with --out",
            directory.display()
        )));
    }
    issue(&ca, &subject, directory, args.signing.valid_for.unwrap_or(default_lifetime(subject.role())))?;
    note_missing_lists(&ca)
}

fn issue(ca: &Authority, subject: &Subject, directory: &Path, lifetime: Duration) -> Result<(), Failure> {
    let validity = Validity::lasting(lifetime);
    ca.issue(subject, validity, directory).map_err(failed)?;
    if ca.expires() < validity.until {
        note(&format!(
            "the CA expires at {}, earlier than this certificate. Replace the CA before then",
            rfc_3339_seconds(ca.expires())
        ));
    }
    let hosts = match subject.hosts() {
        [] => String::new(),
        hosts => format!(", for {}", hosts.join(", ")),
    };
    let (role, name, until) = (subject.role(), subject.name(), rfc_3339_seconds(validity.until));
    output::line(&format!("{}: {role} {name}, valid until {until}{hosts}", directory.display()))
}

/// Renews the certificates that are due. A directory that cannot be renewed does not stop the others.
fn renew(parent: &Path, renewal: Renewal, args: &SigningArgs) -> Result<(), Failure> {
    let has_the_ca = args.ca.is_none() && parent.join(CA_KEY).exists();
    let ca_directory = if has_the_ca { parent } else { args.ca() };
    let ca = Authority::open(ca_directory).map_err(failed)?;
    let directories = certificate_directories(parent)?;
    // Directories that are not renewed are copied again too, so all get the newest lists.
    let lists = ca.update_lists(&directories).map_err(failed);
    let failures = directories
        .iter()
        .filter_map(|directory| renew_directory(&ca, ca_directory, directory, renewal, args).err());
    let failed_count = failures.inspect(Failure::print).count();
    note_missing_lists(&ca)?;
    match failed_count {
        0 => lists,
        count => {
            let all = output::count(directories.len(), "certificate");
            Err(Failure::other(format!("{count} of {all} could not be renewed")))
        }
    }
}

fn renew_directory(
    ca: &Authority,
    ca_directory: &Path,
    directory: &Path,
    renewal: Renewal,
    args: &SigningArgs,
) -> Result<(), Failure> {
    if ca.is_revoked(directory).map_err(failed)? {
        return output::line(&format!("{}: unchanged, revoked", directory.display()));
    }
    let old = ca.inspect(directory).map_err(failed)?;
    let remaining = old.expires.duration_since(SystemTime::now()).unwrap_or_default();
    let state = if remaining.is_zero() { "expired at" } else { "valid until" };
    let expiry = format!("{state} {}", rfc_3339_seconds(old.expires));
    match renewal.decide(old.subject.role(), old.lifetime(), remaining, args.valid_for) {
        Decision::RenewFor(lifetime) => issue(ca, &old.subject, directory, lifetime.min(LIFETIME_MAX)),
        Decision::NotDue => {
            warn_if_unusable(directory, ca_directory);
            output::line(&format!("{}: unchanged, {expiry}", directory.display()))
        }
        Decision::ShortLived => output::line(&format!(
            "{}: skipped because it was issued for less than 2 days, {expiry}. Issue it again if it is still needed",
            directory.display()
        )),
    }
}

/// This is not a failure, because setup scripts would then keep a node down over a directory that it may not need.
fn warn_if_unusable(directory: &Path, ca_directory: &Path) {
    if let Err(error) = Certificates::open(directory) {
        note(&format!(
            "warning: {error}. To issue a new certificate and key instead, run `holdfast certs renew {} --all --ca {}`",
            output::shell_word(&directory.to_string_lossy()),
            output::shell_word(&ca_directory.to_string_lossy())
        ));
    }
}

/// Finds the certificate directories among `parent` and its immediate subdirectories.
fn certificate_directories(parent: &Path) -> Result<Vec<PathBuf>, Failure> {
    let shown = parent.display();
    let entries =
        fs::read_dir(parent).map_err(|error| Failure::other(format!("cannot read {shown}: {error}")))?;
    let all = entries.flatten().map(|entry| entry.path()).chain([parent.to_owned()]);
    let mut directories: Vec<_> = all.filter(|directory| directory.join(TLS_CRT).exists()).collect();
    directories.sort();
    match directories.is_empty() {
        true => Err(Failure::other(format!("no {TLS_CRT} found in {shown} or its immediate subdirectories"))),
        false => Ok(directories),
    }
}

fn revoke(directory: &Path, ca_directory: &Path) -> Result<(), Failure> {
    let ca = Authority::open(ca_directory).map_err(failed)?;
    let subject = ca.revoke(directory).map_err(failed)?;
    output::line(&format!(
        "{}: revokes the {} {}. Copy this file into the certificate directory of each node. Revoked certificates: {}",
        ca_directory.join(REVOKED_CRL).display(),
        subject.role(),
        subject.name(),
        ca.revoked_count().map_err(failed)?,
    ))?;
    note_missing_lists(&ca)
}

fn note_missing_lists(ca: &Authority) -> Result<(), Failure> {
    for name in ca.cas_without_list().map_err(failed)? {
        note(&format!(
            "{CA_CRT} also trusts {name:?}, whose revocations are not known here. If that CA has a {REVOKED_CRL}, append \
             it to this CA's list"
        ));
    }
    Ok(())
}

fn failed(error: FolderError) -> Failure {
    Failure::other(error.to_string())
}
