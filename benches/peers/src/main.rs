//! Benchmarks Holdfast and its peers under the same load. `scripts/bench` runs this program.

mod args;
mod builds;
mod chart;
mod clients;
mod cluster;
mod delay;
mod error;
mod etcd;
mod failover;
mod fault;
mod host;
mod load;
mod markdown;
mod official;
mod options;
mod placement;
mod progress;
mod record;
mod redis;
mod rounds;
mod scale;
mod system;
mod variant;
mod versions;
mod zookeeper;

use std::error::Error;
use std::io::Write;
use std::process::ExitCode;

use clap::Parser;
use tokio::runtime::Builder;
use tokio::signal::unix::{SignalKind, signal};

use crate::args::{Cli, Command, RunArgs};
use crate::clients::start_ready;
use crate::record::Record;
use crate::scale::ScaleArgs;
use crate::system::System;
use crate::variant::Variant;

fn main() -> ExitCode {
    match run(Cli::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let _ = writeln!(std::io::stderr(), "bench-peers: {error}");
            ExitCode::FAILURE
        }
    }
}

fn run(command: Command) -> Result<(), Box<dyn Error>> {
    // The load generator has one thread, for every variant: the nodes on the same machine need the rest.
    let runtime = Builder::new_current_thread().enable_all().build()?;
    match command {
        Command::Run(args) => runtime.block_on(unless_interrupted(peers(args))),
        Command::Compare(args) => runtime
            .block_on(unless_interrupted(async { builds::compare(&args).await.map(|table| print(&table)) })),
        Command::Scale(args) => runtime.block_on(unless_interrupted(scale(args))),
        Command::Tables(args) => {
            print(&markdown::render(&versions::publishable(Record::read(&args.file)?)?));
            Ok(())
        }
        Command::Chart(args) => {
            print(&chart::render(&versions::publishable(Record::read(&args.file)?)?));
            Ok(())
        }
        Command::Delay(args) => Ok(delay::serve(&args)?),
        Command::Wait(args) => Ok(runtime.block_on(scale::wait(&args))?),
    }
}

/// A signal drops `work`, which kills its child processes.
async fn unless_interrupted(
    work: impl Future<Output = Result<(), Box<dyn Error>>>,
) -> Result<(), Box<dyn Error>> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    tokio::select! {
        done = work => done,
        _ = terminate.recv() => Err("stopped".into()),
        _ = interrupt.recv() => Err("interrupted".into()),
    }
}

async fn peers(args: RunArgs) -> Result<(), Box<dyn Error>> {
    let mut record = Record::create(&args.setup)?;
    let is_selected = |system| match &args.peers[..] {
        [] => !System::TOPOLOGIES.contains(&system),
        peers => peers.contains(&system),
    };
    let can_run =
        |variant: &Variant| is_selected(variant.system()) && variant.has_program(&args.setup.programs);
    let variants = Variant::ALL.into_iter().filter(can_run);
    let cases: Vec<_> = variants.flat_map(|variant| variant.cases(&args.loads)).collect();
    let mut zookeeper = rounds::run(&cases, &args.setup, &args.schedule, &mut record).await;
    for system in [System::Holdfast, System::HoldfastTls, System::Etcd, System::Zookeeper] {
        let rounds =
            if system == System::Holdfast { args.failover_rounds } else { args.peer_failover_rounds };
        if rounds == 0 || !is_selected(system) {
            continue;
        }
        let measured = async {
            let cluster = match zookeeper.take_if(|cluster| cluster.system == system) {
                Some(warm) => warm,
                None => start_ready(system, &args.setup).await?,
            };
            failover::run(cluster, rounds, &mut record).await
        };
        if let Err(error) = measured.await {
            record.add_error(format!("failover of {}: {error}", system.title()));
        }
    }
    report(&record)
}

async fn scale(args: ScaleArgs) -> Result<(), Box<dyn Error>> {
    let mut record = Record::create(&args.setup)?;
    for &task in &args.tasks {
        if let Err(error) = scale::run(task, &args, &mut record).await {
            record.add_error(format!("{task:?}: {error}"));
        }
    }
    report(&record)
}

/// Prints all results. Fails if some are missing.
fn report(record: &Record) -> Result<(), Box<dyn Error>> {
    print(&markdown::render(record));
    match record.errors.is_empty() {
        true => Ok(()),
        false => Err(format!("the results are incomplete:\n{}", record.errors.join("\n")).into()),
    }
}

fn print(text: &str) {
    // A closed pipe is no error.
    let _ = writeln!(std::io::stdout(), "{text}");
}
