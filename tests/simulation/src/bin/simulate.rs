//! Runs seeds of the simulation: see `scripts/simulate --help`.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a program for a terminal")]

use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use holdfast_simulation::coverage::{ALL, Coverage, STORAGE_ONLY};
use holdfast_simulation::{Plan, Profile, Reduction, Report, Totals, plant, shrink, simulate};

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// The time limit for shrinking a failing run.
const SHRINKING: Duration = Duration::from_secs(90);
/// The number of trace lines that a failure report shows.
const LINES_SHOWN: usize = 250;

struct Options {
    first: u64,
    count: Option<u64>,
    minutes: Option<f64>,
    jobs: usize,
    profile: Profile,
    reduction: Reduction,
    bug: Option<String>,
    shows_trace: bool,
    must_see: bool,
}

fn main() -> ExitCode {
    show_logs_if_asked();
    let options = match parse() {
        Ok(options) => options,
        Err(why) => {
            eprintln!("simulate: {why} (see scripts/simulate --help)");
            return ExitCode::from(64);
        }
    };
    let begun = Instant::now();
    println!("starting at seed {}, profile {}, {} at a time", options.first, options.profile, options.jobs);
    let tally = run_seeds(&options, begun);
    if tally.totals.runs == 0 && tally.failed.is_none() {
        eprintln!("simulate: no seed was run. Pass values above 0 for --count, --minutes and --jobs");
        return ExitCode::from(64);
    }
    show_tally(&tally, begun.elapsed());
    if let Some((seed, report)) = tally.failed {
        fail(&options, seed, &report);
        return ExitCode::FAILURE;
    }
    let unseen: Vec<_> = ALL.iter().filter(|what| !tally.coverage.contains_key(*what)).collect();
    if options.must_see && !unseen.is_empty() {
        eprintln!("FAILED: the profile {} never reached these situations: {unseen:?}", options.profile);
        return ExitCode::FAILURE;
    }
    ExitCode::SUCCESS
}

#[derive(Default)]
struct Tally {
    totals: Totals,
    coverage: Coverage,
    failed: Option<(u64, Report)>,
}

/// Planted bugs are thread-local, so each thread must call this.
fn plant_if_asked(options: &Options) {
    if let Some(bug) = &options.bug {
        plant(bug); // The name was validated earlier.
    }
}

fn run_seeds(options: &Options, begun: Instant) -> Tally {
    let (next, is_over) = (AtomicU64::new(0), AtomicBool::new(false));
    let tally = Mutex::new(Tally::default());
    let limit = options.minutes.map(|minutes| Duration::from_secs_f64(minutes * 60.0));
    let is_done = |number: u64| {
        let has_run_all = options.count.is_some_and(|count| number >= count);
        let is_late = limit.is_some_and(|limit| begun.elapsed() >= limit);
        has_run_all || is_late || is_over.load(Ordering::Relaxed)
    };
    let work = || {
        plant_if_asked(options);
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if is_done(number) {
                return;
            }
            let seed = options.first + number;
            let report = simulate(&Plan::of(seed, options.profile).reduced(&options.reduction));
            if options.shows_trace {
                print!("{}", report.trace.lines);
                println!("trace hash {:016x}, {:?}", report.trace.hash, report.totals);
            }
            let mut tally = tally.lock().expect("counting does not panic");
            tally.totals += report.totals;
            for (what, times) in &report.coverage {
                *tally.coverage.entry(what).or_default() += times;
            }
            if !report.violations.is_empty() {
                is_over.store(true, Ordering::Relaxed);
                tally.failed.get_or_insert((seed, report));
            }
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..options.jobs {
            scope.spawn(work);
        }
    });
    tally.into_inner().expect("counting does not panic")
}

fn show_tally(tally: &Tally, took: Duration) {
    let Totals { runs, simulated_ms, nodes, calls, unknown, grants, faults, entries, polls } = tally.totals;
    let each = |total: u64| total as f64 / (runs.max(1)) as f64;
    println!(
        "{runs} seeds in {:.1} s ({:.0} an hour); each on average: {:.1} simulated s, {:.1} nodes, {:.0} calls ({:.0} of \
         unknown outcome), {:.0} grants, {:.1} faults, {:.0} log entries, {:.0} steps",
        took.as_secs_f64(),
        runs as f64 * 3_600.0 / took.as_secs_f64(),
        each(simulated_ms) / 1_000.0,
        each(nodes),
        each(calls),
        each(unknown),
        each(grants),
        each(faults),
        each(entries),
        each(polls),
    );
    for what in ALL.into_iter().chain(STORAGE_ONLY) {
        println!("  {:>8} {what}", tally.coverage.get(what).copied().unwrap_or(0));
    }
}

fn fail(options: &Options, seed: u64, report: &Report) {
    eprintln!("\nFAILED: seed {seed}");
    for violation in &report.violations {
        eprintln!("  {violation}");
    }
    eprintln!("shrinking the failing run for up to {} s", SHRINKING.as_secs());
    let plan = Plan::of(seed, options.profile).reduced(&options.reduction);
    let Some(shrunk) = shrink(&plan, SHRINKING) else {
        eprintln!(
            "the failure did not reproduce: the simulation is not deterministic, which is a separate bug"
        );
        return;
    };
    eprintln!("the smallest failing run of {} tries:", shrunk.tries);
    show_lead_up(&shrunk.report);
    for violation in &shrunk.report.violations {
        eprintln!("  VIOLATION {violation}");
    }
    let bug = options.bug.as_ref().map_or(String::new(), |bug| format!(" --bug {bug}"));
    let (profile, reduction) = (options.profile, merged(&options.reduction, shrunk.reduction));
    eprintln!(
        "\nfailing seed: {seed}\nreproduce with:\n  scripts/simulate --profile {profile} --seed {seed} --count 1{reduction}{bug} --trace"
    );
}

/// Shows the trace before the earliest violation whose time is known, or else the end of the trace.
fn show_lead_up(report: &Report) {
    let earliest = report.violations.iter().filter_map(|violation| violation.at).min();
    let lines: Vec<&str> = report.trace.lines_until(earliest.unwrap_or(u64::MAX)).collect();
    let earlier = lines.len().saturating_sub(LINES_SHOWN);
    let later = report.trace.lines.lines().count() - lines.len();
    eprintln!("  ({earlier} earlier and {later} later lines are not shown)");
    for line in &lines[earlier..] {
        eprintln!("  {line}");
    }
}

/// Combines the reduction from the command line with the one that shrinking found.
fn merged(given: &Reduction, found: Reduction) -> Reduction {
    Reduction {
        steps: found.steps.or_else(|| given.steps.clone()),
        clients: found.clients.or(given.clients),
        locks: found.locks.or(given.locks),
        faults_ms: found.faults_ms.or(given.faults_ms),
    }
}

fn parse() -> Result<Options, String> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let mut options = Options {
        first: now.as_secs() << 16,
        count: None,
        minutes: None,
        jobs: std::thread::available_parallelism().map_or(1, usize::from),
        profile: Profile::Mixed,
        reduction: Reduction::default(),
        bug: None,
        shows_trace: false,
        must_see: false,
    };
    let mut arguments = std::env::args().skip(1);
    while let Some(flag) = arguments.next() {
        let mut value = || arguments.next().ok_or(format!("{flag} requires a value"));
        match flag.as_str() {
            "--seed" => options.first = number(&flag, &value()?)?,
            "--count" => options.count = Some(number(&flag, &value()?)?),
            "--minutes" => options.minutes = Some(number(&flag, &value()?)?),
            "--jobs" => options.jobs = number(&flag, &value()?)?,
            "--profile" => {
                let name = value()?;
                options.profile = Profile::named(&name).ok_or(format!("unknown profile {name}"))?;
            }
            "--steps" => {
                let steps = value()?;
                let list = steps.split(',').filter(|step| *step != "none");
                options.reduction.steps =
                    Some(list.map(|step| number(&flag, step)).collect::<Result<_, _>>()?);
            }
            "--clients" => options.reduction.clients = Some(number(&flag, &value()?)?),
            "--locks" => options.reduction.locks = Some(number(&flag, &value()?)?),
            "--faults-ms" => options.reduction.faults_ms = Some(number(&flag, &value()?)?),
            "--bug" => options.bug = Some(value()?),
            "--trace" => options.shows_trace = true,
            "--must-see" => options.must_see = true,
            _ => return Err(format!("unknown flag {flag}")),
        }
    }
    if let Some(bug) = options.bug.as_deref().filter(|bug| !plant(bug)) {
        return Err(format!("unknown bug {bug}, or this binary was built without --features planted-bugs"));
    }
    if options.count.is_none() && options.minutes.is_none() {
        options.count = Some(100);
    }
    Ok(options)
}

fn number<T: std::str::FromStr>(flag: &str, text: &str) -> Result<T, String> {
    text.parse().map_err(|_| format!("{flag} needs a whole number in its range, got {text}"))
}

/// `RUST_LOG` enables the replicas' logs, which are verbose.
fn show_logs_if_asked() {
    if let Ok(filter) = std::env::var("RUST_LOG") {
        tracing_subscriber::fmt().without_time().with_env_filter(filter).with_ansi(false).init();
    }
}
