//! Holdfast, its peers and the machine's limits under the same load, in turns. `scripts/bench-peers` finds the peers'
//! programs and runs this.

mod args;
mod contest;
mod contestant;
mod etcd;
mod failover;
mod goals;
mod host;
mod limits;
mod load;
mod markdown;
mod outcome;
mod picture;
mod place;
mod record;
mod redis;
mod scale;
mod stand;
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
use crate::record::Record;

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
    // The load generator has one thread, for every contestant: the nodes on the same machine need the rest.
    let generator = || runtime(&mut Builder::new_current_thread());
    let server = || runtime(&mut Builder::new_multi_thread());
    match command {
        Command::Run(args) => generator().block_on(unless_interrupted(compare(args))),
        Command::Scale(args) => generator().block_on(unless_interrupted(scale(args))),
        Command::Tables(args) => {
            print(&markdown::render(&versions::publishable(Record::read(&args.file)?)?));
            Ok(())
        }
        Command::Picture(args) => {
            let picture = picture::draw(&versions::publishable(Record::read(&args.file)?)?);
            print(&picture.ok_or("nobody was measured with pairs in this run")?);
            Ok(())
        }
        Command::Wait(args) => Ok(generator().block_on(scale::wait(&args))?),
        Command::Echo(args) => Ok(server().block_on(limits::echo(args))?),
        Command::OneNode(args) => Ok(server().block_on(limits::one_node(args))?),
        Command::Second(args) => Ok(limits::second_node(&args)?),
    }
}

fn runtime(builder: &mut Builder) -> Runtime {
    builder.enable_all().build().expect("a runtime needs a few file descriptors only")
}

/// Whoever drops the work stops the processes that it has started.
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
    let record = contest::run(&args).await?;
    print(&table(record.lines.iter().map(|line| &line.report)));
    print("");
    for outcome in goals::outcomes(&record) {
        print(&outcome.to_string());
    }
    Ok(())
}

async fn scale(args: ScaleArgs) -> Result<(), Box<dyn Error>> {
    let mut record = Record { about: args.about, ..Record::default() };
    for task in args.tasks {
        let outcomes = scale::run(task, &args.programs, &args.folder, args.divisor as usize).await?;
        outcomes.iter().for_each(|outcome| print(&outcome.to_string()));
        record.outcomes.extend(outcomes);
        if let Some(path) = &args.save {
            record.save(path)?;
        }
    }
    Ok(())
}

/// A word for whoever waits. If nobody takes it, the measurement goes on.
fn say(text: &str) {
    let _ = writeln!(std::io::stderr(), "bench-peers: {text}");
}

fn print(text: &str) {
    // Whoever closed the pipe has read enough.
    let _ = writeln!(std::io::stdout(), "{text}");
}
