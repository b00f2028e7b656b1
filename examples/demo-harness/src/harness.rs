//! Starts the workers of a demo and collects their output.

use std::path::Path;
use std::process::{Command, ExitStatus};
use std::time::{Duration, Instant};

use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, AsyncRead, BufReader};
use tokio::sync::mpsc;

use crate::credentials::CredentialArgs;
use crate::error::DemoError;
use crate::transcript::Transcript;
use crate::worker::{Pipes, Worker};

/// The timeout of every wait.
pub const TIMEOUT: Duration = Duration::from_secs(30);
/// The capacity of the output channel. A worker blocks when it is full.
const CHANNEL_CAPACITY: usize = 1024;
/// Lines with this prefix are recorded for the checks, but not printed.
const HIDDEN_PREFIX: &str = "(";

/// A line from a worker's standard output or standard error.
#[derive(Clone, Debug)]
pub struct OutputLine {
    worker: usize,
    name: String,
    /// When it was read.
    pub at: Instant,
    /// The line.
    pub text: String,
}

impl OutputLine {
    /// Whether `worker` printed this line.
    pub fn is_by(&self, worker: &Worker) -> bool {
        self.worker == worker.id
    }

    /// Parses the number after the first `label` in the line, as in `fence 7`.
    ///
    /// # Errors
    /// No number follows `label`.
    pub fn number(&self, label: &str) -> Result<u64, DemoError> {
        let behind = self.text.split_once(label).map(|(_, behind)| behind.trim_start());
        let digits = behind.map(|text| text.split(|c: char| !c.is_ascii_digit()).next().unwrap_or_default());
        let number = digits.and_then(|digits| digits.parse().ok());
        number.ok_or_else(|| DemoError::Other(format!("no number after \"{label}\" in \"{}\"", self.text)))
    }
}

#[derive(Debug)]
enum OutputEvent {
    Line(OutputLine),
    /// This worker's output has ended.
    Closed(usize),
}

/// The workers' output, the transcript and a directory for the demo's files.
#[derive(Debug)]
pub struct Harness {
    /// What the demo prints.
    pub transcript: Transcript,
    /// The credentials of the demo and its workers.
    pub credentials: CredentialArgs,
    started: usize,
    output: Vec<OutputLine>,
    closed: Vec<usize>,
    sender: mpsc::Sender<OutputEvent>,
    receiver: mpsc::Receiver<OutputEvent>,
    directory: TempDir,
}

impl Harness {
    /// Creates a harness with a temporary directory, which is removed on drop.
    ///
    /// # Errors
    /// The directory cannot be created.
    pub fn open() -> Result<Self, DemoError> {
        let (sender, receiver) = mpsc::channel(CHANNEL_CAPACITY);
        let directory = tempfile::Builder::new().prefix("holdfast-demo-").tempdir()?;
        let (output, closed, credentials) = Default::default();
        Ok(Self {
            transcript: Transcript::begin(),
            credentials,
            started: 0,
            output,
            closed,
            sender,
            receiver,
            directory,
        })
    }

    /// The demo's temporary directory.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Starts a worker and collects its standard output and standard error.
    ///
    /// # Errors
    /// The program cannot be started.
    pub fn start(&mut self, name: &str, mut command: Command) -> Result<Worker, DemoError> {
        self.credentials.pass_to(&mut command);
        let id = self.started;
        let (worker, pipes) = Worker::start(id, name, command)?;
        self.started += 1;
        tokio::spawn(listen(id, name.into(), pipes, self.sender.clone()));
        Ok(worker)
    }

    /// The first line of this worker that begins with `words`; it may have been printed before.
    ///
    /// # Errors
    /// The worker exits without printing the line, or the wait times out.
    pub async fn line(&mut self, worker: &Worker, words: &str) -> Result<OutputLine, DemoError> {
        self.first_of(&[worker], words).await
    }

    /// The first line of any of these workers that begins with `words`; it may have been printed before.
    ///
    /// # Errors
    /// All workers exit without printing the line, or the wait times out.
    pub async fn first_of(&mut self, among: &[&Worker], words: &str) -> Result<OutputLine, DemoError> {
        let deadline = Instant::now() + TIMEOUT;
        let is_match = |output: &OutputLine| {
            among.iter().any(|worker| output.is_by(worker)) && output.text.starts_with(words)
        };
        loop {
            if let Some(output) = self.output.iter().find(|output| is_match(output)) {
                return Ok(output.clone());
            }
            if among.iter().all(|worker| self.closed.contains(&worker.id)) {
                return Err(DemoError::MissingLine { names: names(among), words: words.into() });
            }
            self.listen_until(deadline, || (names(among), format!("print \"{words}\""))).await?;
        }
    }

    /// Waits for the end of a worker's output, and returns its exit status.
    ///
    /// # Errors
    /// The worker does not exit in time.
    pub async fn end(&mut self, worker: &mut Worker) -> Result<ExitStatus, DemoError> {
        let deadline = Instant::now() + TIMEOUT;
        while !self.closed.contains(&worker.id) {
            self.listen_until(deadline, || (worker.name().into(), "exit".into())).await?;
        }
        worker.ended(deadline.saturating_duration_since(Instant::now())).await
    }

    /// All lines so far, in order.
    pub fn output(&self) -> impl Iterator<Item = &OutputLine> {
        self.output.iter()
    }

    async fn listen_until(
        &mut self,
        deadline: Instant,
        missing: impl Fn() -> (String, String),
    ) -> Result<(), DemoError> {
        let event = tokio::time::timeout_at(deadline.into(), self.receiver.recv()).await.map_err(|_| {
            let (name, what) = missing();
            DemoError::Timeout { name, what, timeout: TIMEOUT }
        })?;
        match event.expect("the harness keeps a sender") {
            OutputEvent::Line(output) => {
                if !output.text.starts_with(HIDDEN_PREFIX) {
                    self.transcript.line(&output.name, &output.text);
                }
                self.output.push(output);
            }
            OutputEvent::Closed(worker) => self.closed.push(worker),
        }
        Ok(())
    }
}

fn names(workers: &[&Worker]) -> String {
    workers.iter().map(|worker| worker.name()).collect::<Vec<_>>().join(", ")
}

/// Forwards a worker's output until it ends or the harness is dropped.
async fn listen(worker: usize, name: String, pipes: Pipes, sender: mpsc::Sender<OutputEvent>) {
    tokio::join!(
        forward_lines(worker, &name, pipes.stdout, &sender),
        forward_lines(worker, &name, pipes.stderr, &sender)
    );
    // The harness may have been dropped.
    let _ = sender.send(OutputEvent::Closed(worker)).await;
}

async fn forward_lines(
    worker: usize,
    name: &str,
    stream: impl AsyncRead + Unpin,
    sender: &mpsc::Sender<OutputEvent>,
) {
    let mut lines = BufReader::new(stream).lines();
    while let Ok(Some(text)) = lines.next_line().await {
        let output = OutputLine { worker, name: name.into(), at: Instant::now(), text };
        if sender.send(OutputEvent::Line(output)).await.is_err() {
            return;
        }
    }
}
