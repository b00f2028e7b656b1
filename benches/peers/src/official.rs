//! Drives the load generators in `benches/official-clients`, which use the libraries that the peers' makers recommend.
//!
//! Such a generator reads a line `ADDRESS,… PREFIX CLIENTS LOCKS WARM_UP_MS MEASURED_MS` for each measurement, and gives
//! its clients the addresses in turn. It prints `started` and `stopped` around the measured phase, then each client's
//! acquire latencies in µs as JSON, then `closed`.

use std::process::Stdio;
use std::time::Instant;

use holdfast_bench::process::{Cpu, cpu_us};
use holdfast_bench::{Failures, Latency, Measurement, Plan, Served, Workload};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

use crate::error::RunError;

/// A generator's process. Dropping it kills the process.
#[derive(Debug)]
pub(crate) struct OfficialClient {
    child: Child,
    output: Lines<BufReader<ChildStdout>>,
    measurements: u32,
}

impl OfficialClient {
    pub(crate) fn start(command: std::process::Command) -> std::io::Result<Self> {
        let mut child =
            Command::from(command).stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
        let output = BufReader::new(child.stdout.take().expect("it is piped")).lines();
        Ok(Self { child, output, measurements: 0 })
    }

    pub(crate) async fn measure(
        &mut self,
        addresses: &[String],
        plan: Plan,
        servers: &[u32],
    ) -> Result<Measurement, RunError> {
        self.measurements += 1;
        let locks = if plan.workload == Workload::Hot { 1 } else { plan.clients };
        let (warm_up_ms, measured_ms) = (plan.warm_up.as_millis(), plan.measured.as_millis());
        let line = format!(
            "{} official.{}. {} {locks} {warm_up_ms} {measured_ms}\n",
            addresses.join(","),
            self.measurements,
            plan.clients
        );
        self.child.stdin.as_mut().expect("it is piped").write_all(line.as_bytes()).await?;
        self.expect_line("started").await?;
        let (start, cpu_before) = (Instant::now(), self.cpu(servers)?);
        self.expect_line("stopped").await?;
        let (elapsed, cpu) = (start.elapsed(), self.cpu(servers)?.since(cpu_before));
        let latencies_us: Vec<Vec<u64>> = serde_json::from_str(&self.line().await?)?;
        self.expect_line("closed").await?;
        let counts = || latencies_us.iter().map(|client| client.len() as u64);
        Ok(Measurement {
            operations: counts().sum(),
            elapsed,
            latency: Latency::of(latencies_us.concat()),
            served: Served { least: counts().min().unwrap_or(0), most: counts().max().unwrap_or(0) },
            failures: Failures::default(),
            cpu,
        })
    }

    fn cpu(&self, servers: &[u32]) -> Result<Cpu, RunError> {
        let pid = self.child.id().expect("it was not waited for");
        Ok(Cpu { generator_us: cpu_us(pid)?, ..Cpu::taken(servers)? })
    }

    async fn line(&mut self) -> Result<String, RunError> {
        Ok(self.output.next_line().await?.ok_or("the client's process has exited")?)
    }

    async fn expect_line(&mut self, expected: &str) -> Result<(), RunError> {
        match self.line().await? {
            line if line == expected => Ok(()),
            line => Err(format!("the client printed `{line}` instead of `{expected}`").into()),
        }
    }
}
