//! `holdfast top`: a live view of a cluster in the terminal.

mod input;
mod metrics;
mod model;
mod sampler;
mod screen;
mod source;
mod view;

use std::io::IsTerminal;
use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;

use clap::Args;
use clap::builder::FalseyValueParser;
use holdfast_client::{CallError, Consistency, Page};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::{mpsc, watch};

use self::input::Action;
use self::model::{Model, Order, Sample};
use self::sampler::Sampler;
use self::screen::Screen;
use self::source::Source;
use crate::api::{self, ClientArgs, FilterArgs, ReadArgs};
use crate::output::exit::{Failure, UNREACHABLE};
use crate::output::{self, duration};
use crate::process::runtime;

/// Size of a frame without a terminal.
const PLAIN: (u16, u16) = (120, 50);
/// The timeout of a call, which keeps the view responsive.
const CALL_TIMEOUT: Duration = Duration::from_secs(3);
/// Events that may wait to be shown.
const EVENTS_MAX: usize = 1_000;

/// The range of the refresh interval.
const INTERVAL: std::ops::RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_secs(60);

#[derive(Debug, Args)]
pub(crate) struct TopArgs {
    /// The refresh interval, 100ms to 60s
    #[arg(long, env = "HOLDFAST_INTERVAL", value_name = "DURATION", default_value = "1s", value_parser = parse_interval)]
    interval: Duration,
    /// Take two samples, print one frame as plain text, and exit; the default without a terminal
    #[arg(long, env = "HOLDFAST_ONCE", value_parser = FalseyValueParser::new())]
    once: bool,
    /// Print the status of the cluster and the overview of its locks once, as JSON. Has no environment variable
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    filter: FilterArgs,
    #[command(flatten)]
    read: ReadArgs,
    #[command(flatten)]
    client: ClientArgs,
}

impl TopArgs {
    /// Whether the command shows the live view, which handles signals itself.
    pub(crate) fn is_live(&self) -> bool {
        !self.once && !self.json && std::io::stdout().is_terminal() && std::io::stdin().is_terminal()
    }
}

fn parse_interval(text: &str) -> Result<Duration, String> {
    let interval = duration::parse(text)?;
    match INTERVAL.contains(&interval) {
        true => Ok(interval),
        false => Err(format!("must be 100ms to 60s, got {text}")),
    }
}

/// Shows the live view until the user quits, or prints one frame if there is no terminal.
pub(crate) fn run(mut args: TopArgs) -> Result<ExitCode, Failure> {
    let is_live = args.is_live();
    args.client.timeout = args.client.timeout.min(CALL_TIMEOUT);
    let source = Source::new(args.client)?;
    let client = source.client();
    runtime::for_client()?.block_on(async {
        // Without permission to read all locks, the view would look like that of an idle cluster.
        let one_lock = Page { prefix: args.filter.prefix(), limit: Some(1), after: None };
        let sampler = Sampler::new(source, args.filter, api::consistency(&args.read));
        let (first, list) =
            tokio::join!(sampler.take(Order::default()), client.list(&one_lock, Consistency::Stale));
        if let Err(CallError::Refused(refusal)) = list {
            return Err(Failure::of_refusal(&refusal));
        }
        if let Err(why) = &first.cluster {
            return Err(Failure::new(UNREACHABLE, why));
        }
        if args.json {
            let overview = first.overview.map_err(Failure::unreachable)?;
            output::line(
                &serde_json::json!({"cluster": first.cluster.ok(), "overview": overview}).to_string(),
            )?;
            return Ok(ExitCode::SUCCESS);
        }
        match is_live {
            true => live(sampler, first, args.interval).await,
            false => once(sampler, first, args.interval).await,
        }
    })
}

/// Rates need two samples.
async fn once(sampler: Sampler, first: Sample, interval: Duration) -> Result<ExitCode, Failure> {
    let mut model = Model::default();
    model.take_sample(first);
    tokio::time::sleep(interval).await;
    model.take_sample(sampler.take(Order::default()).await);
    if let Err(why) = model.cluster() {
        return Err(Failure::new(UNREACHABLE, why));
    }
    output::line(&view::plain(&model, PLAIN.0, PLAIN.1))?;
    Ok(ExitCode::SUCCESS)
}

/// Signals that end the view, or stop it for a while.
struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hang_up: Signal,
    stop: Signal,
}

/// What a signal asks for.
enum SignalAction {
    /// To end, with the signal's number.
    End(i32),
    Stop,
}

impl Signals {
    fn take() -> std::io::Result<Self> {
        Ok(Self {
            terminate: signal(SignalKind::terminate())?,
            interrupt: signal(SignalKind::interrupt())?,
            hang_up: signal(SignalKind::hangup())?,
            stop: signal(SignalKind::from_raw(libc::SIGTSTP))?,
        })
    }

    async fn next(&mut self) -> SignalAction {
        tokio::select! {
            _ = self.terminate.recv() => SignalAction::End(libc::SIGTERM),
            _ = self.interrupt.recv() => SignalAction::End(libc::SIGINT),
            _ = self.hang_up.recv() => SignalAction::End(libc::SIGHUP),
            _ = self.stop.recv() => SignalAction::Stop,
        }
    }
}

async fn live(sampler: Sampler, first: Sample, interval: Duration) -> Result<ExitCode, Failure> {
    let of_terminal = |error: std::io::Error| Failure::other(format!("cannot use the terminal: {error}"));
    let mut signals = Signals::take().map_err(of_terminal)?;
    let (key_sender, mut keys) = mpsc::channel(16);
    let (event_sender, mut events) = mpsc::channel(EVENTS_MAX);
    let (sample_sender, mut samples) = mpsc::channel(1);
    let mut following = pin!(sampler.follow(event_sender));
    let (order_sender, order) = watch::channel(Order::default());
    let mut sampling = pin!(sample_forever(&sampler, interval, order, sample_sender));
    let mut model = Model::default();
    model.take_sample(first);
    let mut screen = Screen::enter().map_err(of_terminal)?;
    input::read(key_sender);
    let mut is_changed = true;
    loop {
        if is_changed {
            screen.draw(&model).map_err(of_terminal)?;
        }
        is_changed = true;
        tokio::select! {
            biased;
            asked = signals.next() => match asked {
                SignalAction::End(number) => return Ok(ExitCode::from(u8::try_from(128 + number).unwrap_or(1))),
                SignalAction::Stop => screen.suspend().map_err(of_terminal)?,
            },
            Some(action) = keys.recv() => match action {
                Action::Quit => return Ok(ExitCode::SUCCESS),
                Action::Suspend => screen.suspend().map_err(of_terminal)?,
                Action::Pause => model.is_paused = !model.is_paused,
                Action::SortBy(order) => _ = order_sender.send_replace(order),
                Action::Select(by) => model.select(by),
                Action::Redraw => screen.invalidate().map_err(of_terminal)?,
            },
            Some(sample) = samples.recv() => match model.is_paused {
                true => is_changed = false,
                false => model.take_sample(sample),
            },
            // A busy cluster has thousands of events a second, so they are drawn with the next sample.
            Some((kind, event)) = events.recv() => {
                is_changed = false;
                if !model.is_paused {
                    model.take_event(&kind, &event);
                }
            }
            () = &mut following => {}
            () = &mut sampling => {}
        }
    }
}

/// Takes samples until the receiver is dropped, and one immediately for a new order.
async fn sample_forever(
    sampler: &Sampler,
    interval: Duration,
    mut order: watch::Receiver<Order>,
    sender: mpsc::Sender<Sample>,
) {
    let mut ticks = tokio::time::interval(interval);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    ticks.tick().await; // The first tick is immediate, and that sample was already taken.
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            Ok(()) = order.changed() => {}
        }
        let order = *order.borrow_and_update();
        if sender.send(sampler.take(order).await).await.is_err() {
            return;
        }
    }
}
