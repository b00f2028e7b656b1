//! Checks that no input within the limits makes another client lose its lease.

#![allow(clippy::print_stdout, reason = "the tables are the program's output")]

mod generator;
mod holder;
mod holders;
mod input;
mod leases;
mod scene;
mod search;

use std::collections::BTreeSet;

use clap::Parser;

use crate::search::MEASURES;

/// Ranks seeded inputs by their cost on a node in this process.
#[derive(Parser)]
struct Args {
    /// The seed of the first input.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// The number of inputs.
    #[arg(long, default_value_t = 600, value_parser = clap::value_parser!(u64).range(1..))]
    inputs: u64,
    /// Then measure renewals beside the worst ones, on three processes of the program in `HOLDFAST_BIN`.
    #[arg(long)]
    leases: bool,
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    let args = Args::parse();
    let mut found = search::run(args.from..args.from + args.inputs).await;
    let mut names = BTreeSet::new();
    found.retain(|cost| names.insert(generator::input(cost.seed).name));
    let mut worst_seeds = Vec::new();
    for (name, measure) in MEASURES {
        found.sort_by_key(|cost| std::cmp::Reverse(measure(cost)));
        println!("| {name} | seed | input |\n| --- | --- | --- |");
        for cost in found.iter().take(8) {
            println!("| {} | {} | {} |", measure(cost), cost.seed, generator::input(cost.seed).name);
        }
        println!();
        let new: Vec<_> =
            found.iter().map(|cost| cost.seed).filter(|seed| !worst_seeds.contains(seed)).take(2).collect();
        worst_seeds.extend(new);
    }
    if args.leases {
        leases::run(worst_seeds.into_iter().map(generator::input).collect()).await;
    }
}
