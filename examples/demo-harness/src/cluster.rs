//! The cluster that a demo runs against.

use std::path::PathBuf;
use std::process::Command;

use clap::Args;

use crate::credentials::CredentialArgs;
use crate::error::DemoError;
use crate::harness::Harness;
use crate::worker::Worker;

/// Which cluster a demo runs against.
#[derive(Clone, Debug, Args)]
pub struct ClusterArgs {
    /// Base URLs of the nodes, separated by commas
    #[arg(
        long,
        env = "HOLDFAST_ENDPOINTS",
        value_name = "URL,URL,…",
        value_delimiter = ',',
        required_unless_present = "dev"
    )]
    endpoints: Vec<String>,
    #[command(flatten)]
    credentials: CredentialArgs,
    /// Start a cluster of three nodes on free ports, and stop it at the end
    #[arg(long)]
    dev: bool,
}

/// A running cluster: an existing one, or one that the demo started.
#[derive(Debug)]
pub struct Cluster {
    endpoints: Vec<String>,
    own: Option<Worker>,
}

impl Cluster {
    pub(crate) async fn open(harness: &mut Harness, args: &ClusterArgs) -> Result<Self, DemoError> {
        if args.dev {
            return Self::start(harness).await;
        }
        harness.credentials = args.credentials.clone();
        Ok(Self { endpoints: args.endpoints.clone(), own: None })
    }

    /// Starts three nodes on free ports, with their data in the harness's directory.
    ///
    /// # Errors
    /// The binary has not been built, or the cluster is not ready in time.
    pub async fn start(harness: &mut Harness) -> Result<Self, DemoError> {
        let mut command = Command::new(program()?);
        command.args(["--log-level", "error", "dev", "--nodes", "3", "--base-port", "0", "--data-dir"]);
        command.arg(harness.directory().join("cluster"));
        let worker = harness.start("cluster", command)?;
        harness.line(&worker, "ready").await?;
        let lines = harness.output().filter(|output| output.is_by(&worker));
        let endpoints = lines.flat_map(|output| urls(&output.text)).collect();
        Ok(Self { endpoints, own: Some(worker) })
    }

    /// Base URLs of its nodes.
    pub fn endpoints(&self) -> &[String] {
        &self.endpoints
    }

    /// Starts the command that an example's README shows for `holdfast dev`, against this cluster.
    ///
    /// # Errors
    /// The program cannot be started.
    ///
    /// # Panics
    /// If the README has no command with `--endpoints`.
    pub fn start_from_readme(
        &self,
        harness: &mut Harness,
        program: &str,
        readme: &str,
    ) -> Result<Worker, DemoError> {
        let (readme, endpoints) = (readme.replace("\\\n", " "), self.endpoints.join(","));
        let line =
            readme.lines().find(|line| line.contains(" --endpoints ")).expect("the README has a command");
        let words = line.split_whitespace().skip(1).take_while(|word| *word != "#");
        let mut command = Command::new(program);
        command.args(words.map(|word| if word.starts_with("http://") { endpoints.as_str() } else { word }));
        command.current_dir(harness.directory());
        harness.start("readme", command)
    }

    /// Stops the cluster if it was started here.
    ///
    /// # Errors
    /// The cluster has already exited, or does not exit in time.
    pub async fn close(self, harness: &mut Harness) -> Result<(), DemoError> {
        let Some(mut worker) = self.own else { return Ok(()) };
        worker.terminate()?;
        let status = harness.end(&mut worker).await?;
        harness.transcript.check(format!("the cluster shut down cleanly ({status})"), status.success());
        Ok(())
    }
}

fn urls(line: &str) -> Vec<String> {
    let words = line.split(|c: char| c.is_whitespace() || c == ',');
    words.filter(|word| word.starts_with("http://")).map(str::to_owned).collect()
}

/// Finds the `holdfast` binary: `HOLDFAST_BIN`, or the one next to the examples. Tests run from its
/// subdirectory `build/PACKAGE/HASH/out`.
fn program() -> Result<PathBuf, DemoError> {
    if let Some(program) = std::env::var_os("HOLDFAST_BIN") {
        return Ok(std::path::absolute(program)?);
    }
    let file = format!("holdfast{}", std::env::consts::EXE_SUFFIX);
    let running = std::env::current_exe()?;
    let is_test = running.parent().is_some_and(|directory| directory.ends_with("out"));
    let program =
        running.ancestors().nth(if is_test { 4 } else { 0 }).unwrap_or(&running).with_file_name(file);
    if program.is_file() { Ok(program) } else { Err(DemoError::NoProgram(program)) }
}
