//! Benchmarks Holdfast, its peers and the machine's limits under the same load. `scripts/bench-peers` and
//! `scripts/bench-scale` run this program.

mod args;
mod cluster;
mod delay;
mod etcd;
mod failover;
mod goals;
mod host;
mod limits;
mod load;
mod markdown;
mod official;
mod outcome;
mod placement;
mod record;
mod redis;
mod rounds;
mod scale;
mod variant;
mod versions;
mod zookeeper;

use std::error::Error;
use std::io::Write;
use std::process::ExitCode;

use clap::Parser;
use holdfast_bench::table;
use tokio::runtime::{Builder, Runtime};
use tokio::signal::unix::{SignalKind, signal};

use crate::args::{Cli, Command, RunArgs, ScaleArgs};
use crate::cluster::System;
use crate::record::Record;
use crate::variant::{Variant, start_ready};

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
    let generator = || runtime(&mut Builder::new_current_thread());
    let server = || runtime(&mut Builder::new_multi_thread());
    match command {
        Command::Run(args) => generator().block_on(unless_interrupted(compare(args))),
        Command::Scale(args) => generator().block_on(unless_interrupted(scale(args))),
        Command::Tables(args) => {
            print(&markdown::render(&versions::publishable(Record::read(&args.file)?)?));
            Ok(())
        }
        Command::Delay(args) => Ok(delay::serve(&args)?),
        Command::Wait(args) => Ok(generator().block_on(scale::wait(&args))?),
        Command::Echo(args) => Ok(server().block_on(limits::echo(args))?),
        Command::OneNode(args) => Ok(server().block_on(limits::one_node(args))?),
        Command::Follower(args) => Ok(limits::follower(&args)?),
    }
}

fn runtime(builder: &mut Builder) -> Runtime {
    builder.enable_all().build().expect("a runtime needs a few file descriptors only")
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

async fn compare(args: RunArgs) -> Result<(), Box<dyn Error>> {
    let mut record = Record::create(&args.setup)?;
    let is_selected = |system| match &args.peers[..] {
        [] => !System::TOPOLOGIES.contains(&system),
        peers => peers.contains(&system),
    };
    let mut cases = Vec::new();
    for variant in Variant::ALL {
        if is_selected(variant.system()) && variant.has_program(&args.setup.programs) {
            let loads = if args.loads.is_empty() { variant.default_loads() } else { args.loads.clone() };
            cases
                .extend(loads.into_iter().filter(|&load| variant.supports(load)).map(|load| (variant, load)));
        }
    }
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
    if !record.lines.is_empty() {
        print(&table(record.lines.iter().map(|line| &line.report)));
    }
    print(&markdown::table("size", &record.growth));
    for outcome in goals::outcomes(record) {
        print(&outcome.to_string());
    }
    match record.errors.is_empty() {
        true => Ok(()),
        false => Err(format!("the results are incomplete:\n{}", record.errors.join("\n")).into()),
    }
}

/// A closed standard error does not end the run.
fn progress(text: &str) {
    let _ = writeln!(std::io::stderr(), "bench-peers: {text}");
}

fn print(text: &str) {
    // A closed pipe is no error.
    let _ = writeln!(std::io::stdout(), "{text}");
}
