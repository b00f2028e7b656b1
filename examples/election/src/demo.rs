//! Three workers: the one that leads is killed, twice; then one is asked to stop.

use std::path::PathBuf;
use std::process::Command;
use std::time::{Duration, Instant};

use holdfast_client::api::Election;
use holdfast_client::{Client, Consistency};
use stage::{DemoError, Harness, OutputLine, TIMEOUT, Worker};
use tokio::task::block_in_place;

use crate::belief::{Belief, are_disjoint, merged};
use crate::decisions::{Decision, Decisions};
use crate::report::{BELIEVES, DECIDES, LEADS, RENEWED};

const ELECTION: &str = "leader:dispatch";
/// How much later than its TTL a lease may end, at most.
const SLACK: Duration = Duration::from_secs(1);
/// How long a hand-over may take where nobody has to wait for a lease to end.
const AT_ONCE: Duration = Duration::from_secs(1);
/// How often the cluster is asked how many wait.
const POLL_EVERY: Duration = Duration::from_millis(20);

/// Runs the demo.
pub(crate) async fn run(harness: &mut Harness, endpoints: &[String], ttl: Duration) -> Result<(), DemoError> {
    let client = harness.credentials.client(endpoints)?;
    let db = harness.folder().join("decisions.db");
    let demo = Demo { client, endpoints: endpoints.join(","), db, ttl };
    if demo.election().await?.leader.is_some() {
        return Err(DemoError::Other(format!("somebody leads in {ELECTION} already")));
    }

    harness.transcript.chapter("Three workers start. One leads, two wait.");
    let mut workers = Vec::new();
    for name in ["worker-1", "worker-2", "worker-3"] {
        workers.push(demo.worker(harness, name)?);
    }
    let mut leader = demo.next_leader(harness, &mut workers).await?;
    let mut leaders = vec![leader.term()?];
    demo.until_waiting(2).await?;

    for again in ["", ", too"] {
        harness
            .transcript
            .chapter(format!("{} is killed (SIGKILL) right after a renewal{again}.", leader.worker.name()));
        let next = demo.kill_the_leader(harness, &leader, &mut workers).await?;
        leader = next;
        leaders.push(leader.term()?);
    }

    harness.transcript.chapter("Another worker comes, and the one that leads is asked to stop (SIGTERM).");
    workers.push(demo.worker(harness, "worker-4")?);
    demo.until_waiting(1).await?;
    leader = demo.stop_the_leader(harness, leader, &mut workers).await?;
    leaders.push(leader.term()?);
    leader.worker.terminate()?;
    let ended = harness.end(&mut leader.worker).await?;

    harness.transcript.chapter("What was seen.");
    let nobody_leads = demo.election().await?.leader.is_none();
    harness.transcript.check("the last one exited with 0, and nobody leads", ended.success() && nobody_leads);
    demo.check_all(harness, &leaders)
}

struct Demo {
    client: Client,
    endpoints: String,
    db: PathBuf,
    ttl: Duration,
}

/// The leading worker, and the line in which it announced that.
struct Leader {
    worker: Worker,
    leads: OutputLine,
}

impl Leader {
    /// The decision that it may take.
    fn term(&self) -> Result<Decision, DemoError> {
        Ok(Decision { fence: self.leads.number("fence")?, leader: self.worker.name().into() })
    }
}

impl Demo {
    fn worker(&self, harness: &mut Harness, name: &str) -> Result<Worker, DemoError> {
        let mut command = Command::new(std::env::current_exe()?);
        command.args([
            "work",
            "--endpoints",
            &self.endpoints,
            "--owner",
            name,
            "--election",
            ELECTION,
            "--db",
        ]);
        command.arg(&self.db).args(["--ttl", &format!("{}ms", self.ttl.as_millis())]);
        harness.start(name, command)
    }

    async fn election(&self) -> Result<Election, DemoError> {
        let answer = self.client.get_election(ELECTION, Consistency::Linearizable).await;
        Ok(answer.map_err(DemoError::other)?.value)
    }

    /// Returns when so many workers stand in the queue.
    async fn until_waiting(&self, count: u64) -> Result<(), DemoError> {
        let deadline = Instant::now() + TIMEOUT;
        while self.election().await?.candidate_count != count {
            if Instant::now() >= deadline {
                let (name, what) = ("the queue".into(), format!("have {count} workers"));
                return Err(DemoError::Timeout { name, what, timeout: TIMEOUT });
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
        Ok(())
    }

    /// Waits until a worker leads and has made a decision, and removes it from the list.
    async fn next_leader(
        &self,
        harness: &mut Harness,
        workers: &mut Vec<Worker>,
    ) -> Result<Leader, DemoError> {
        let leads = harness.first_of(&workers.iter().collect::<Vec<_>>(), LEADS).await?;
        let at = workers.iter().position(|worker| leads.is_by(worker)).expect("one of them said so");
        let worker = workers.remove(at);
        harness.line(&worker, DECIDES).await?;
        Ok(Leader { worker, leads })
    }

    async fn kill_the_leader(
        &self,
        harness: &mut Harness,
        leader: &Leader,
        workers: &mut Vec<Worker>,
    ) -> Result<Leader, DemoError> {
        // A lease that was renewed: what is left of it when its holder dies is not the whole TTL.
        harness.line(&leader.worker, RENEWED).await?;
        let killed = Instant::now();
        leader.worker.kill()?;
        let next = self.next_leader(harness, workers).await?;
        let took = next.leads.at.saturating_duration_since(killed);
        let limit = self.ttl + SLACK;
        let (name, took_s, limit_s) = (next.worker.name(), took.as_secs_f64(), limit.as_secs_f64());
        let claim = format!("{name} leads {took_s:.2} s after the kill; at most {limit_s:.1} s are promised");
        harness.transcript.check(claim, took <= limit);
        Ok(next)
    }

    async fn stop_the_leader(
        &self,
        harness: &mut Harness,
        mut leader: Leader,
        workers: &mut Vec<Worker>,
    ) -> Result<Leader, DemoError> {
        let asked = Instant::now();
        leader.worker.terminate()?;
        let next = self.next_leader(harness, workers).await?;
        let ended = harness.end(&mut leader.worker).await?;
        let took = next.leads.at.saturating_duration_since(asked);
        let claim = format!(
            "{} leads {:.2} s later: nobody waits for a lease",
            next.worker.name(),
            took.as_secs_f64()
        );
        harness.transcript.check(claim, ended.success() && took <= AT_ONCE);
        Ok(next)
    }

    /// Checks the whole run: `leaders` are those that led, one after the other.
    fn check_all(&self, harness: &mut Harness, leaders: &[Decision]) -> Result<(), DemoError> {
        let beliefs = merged(reported_beliefs(harness)?);
        let decisions = block_in_place(|| Decisions::open(&self.db)?.all()).map_err(DemoError::other)?;
        let fences: Vec<u64> = leaders.iter().map(|term| term.fence).collect();
        for Belief { fence, from_ms, until_ms } in &beliefs {
            let from_ms = from_ms - beliefs[0].from_ms;
            let until_ms = until_ms - beliefs[0].from_ms;
            let text = format!("fence {fence} could be believed in from {from_ms} ms until {until_ms} ms");
            harness.transcript.print(text);
        }
        let transcript = &mut harness.transcript;
        transcript.check(
            format!("the fences rise: {fences:?}"),
            fences.is_sorted_by(|earlier, later| earlier < later),
        );
        transcript.check("never did two workers believe that they lead", {
            beliefs.len() == leaders.len() && are_disjoint(&beliefs)
        });
        let mut deciders = decisions.clone();
        deciders.dedup();
        transcript
            .check(format!("the {} decisions came from these leaders, in this order", decisions.len()), {
                deciders == leaders
            });
        Ok(())
    }
}

fn reported_beliefs(harness: &Harness) -> Result<Vec<Belief>, DemoError> {
    let asides = harness.output().filter(|output| output.text.starts_with(BELIEVES));
    asides
        .map(|output| {
            let (fence, from_ms) = (output.number("fence")?, output.number("from")?);
            Ok(Belief { fence, from_ms, until_ms: output.number("until")? })
        })
        .collect()
}
