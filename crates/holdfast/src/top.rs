//! `holdfast top`: a live view of a cluster in the terminal.

mod gather;
mod input;
mod model;
mod numbers;
mod ranking;
mod screen;
mod view;

use std::io::IsTerminal;
use std::pin::pin;
use std::process::ExitCode;
use std::time::Duration;

use holdfast_client::{CallError, Client, Consistency, Page};
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::mpsc;

use self::gather::Gatherer;
use self::input::Action;
use self::model::{Model, Sample};
use self::screen::Screen;
use crate::args::TopArgs;
use crate::exit::Failure;
use crate::{api, output, runtime};

/// Size of a frame without a terminal.
const PLAIN: (u16, u16) = (120, 50);
/// A node that does not answer within this time is not waited for: the next one is asked, or it is shown as it is.
const PATIENCE: Duration = Duration::from_secs(3);
/// Events that may wait to be shown.
const EVENTS_MAX: usize = 1_000;

/// Shows the cluster until it is ended; or once, where there is no terminal.
pub(crate) fn run(mut args: TopArgs) -> Result<ExitCode, Failure> {
    args.client.timeout = args.client.timeout.min(PATIENCE);
    let client = api::client(&args.client)?;
    let is_terminal = std::io::stdout().is_terminal() && std::io::stdin().is_terminal();
    runtime::calling()?.block_on(async {
        // Without the right to read all locks, the view would look like that of an idle cluster.
        let one_lock = Page { limit: Some(1), ..Page::default() };
        let mut gatherer = Gatherer::new(client.clone());
        let (first, list) = tokio::join!(gatherer.look(), client.list(&one_lock, Consistency::Stale));
        if let Err(CallError::Refused(refusal)) = list {
            return Err(Failure::of_refusal(&refusal));
        }
        if let Err(why) = &first.cluster {
            return Err(Failure::unreachable(why));
        }
        match is_terminal && !args.once {
            true => live(client, gatherer, first, args.interval).await,
            false => once(gatherer, first, args.interval).await,
        }
    })
}

/// Two looks make rates.
async fn once(mut gatherer: Gatherer, first: Sample, interval: Duration) -> Result<ExitCode, Failure> {
    let mut model = Model::default();
    model.take_sample(first);
    tokio::time::sleep(interval).await;
    model.take_sample(gatherer.look().await);
    if let Err(why) = model.cluster() {
        return Err(Failure::unreachable(why));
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
enum Asked {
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

    async fn next(&mut self) -> Asked {
        tokio::select! {
            _ = self.terminate.recv() => Asked::End(libc::SIGTERM),
            _ = self.interrupt.recv() => Asked::End(libc::SIGINT),
            _ = self.hang_up.recv() => Asked::End(libc::SIGHUP),
            _ = self.stop.recv() => Asked::Stop,
        }
    }
}

async fn live(
    client: Client,
    gatherer: Gatherer,
    first: Sample,
    interval: Duration,
) -> Result<ExitCode, Failure> {
    let of_terminal = |error: std::io::Error| Failure::other(format!("cannot use the terminal: {error}"));
    let mut signals = Signals::take().map_err(of_terminal)?;
    let (tell_key, mut keys) = mpsc::channel(16);
    let (tell_event, mut events) = mpsc::channel(EVENTS_MAX);
    let (tell_look, mut looks) = mpsc::channel(1);
    let mut following = pin!(gather::follow(client, tell_event));
    let mut looking = pin!(look_on(gatherer, interval, tell_look));
    let mut model = Model::default();
    model.take_sample(first);
    let mut screen = Screen::enter().map_err(of_terminal)?;
    input::read(tell_key);
    let mut is_changed = true;
    loop {
        if is_changed {
            screen.draw(&model).map_err(of_terminal)?;
        }
        is_changed = true;
        tokio::select! {
            biased;
            asked = signals.next() => match asked {
                Asked::End(number) => return Ok(ExitCode::from(u8::try_from(128 + number).unwrap_or(1))),
                Asked::Stop => screen.suspend().map_err(of_terminal)?,
            },
            Some(action) = keys.recv() => match action {
                Action::Quit => return Ok(ExitCode::SUCCESS),
                Action::Suspend => screen.suspend().map_err(of_terminal)?,
                Action::Pause => model.is_paused = !model.is_paused,
                Action::SortBy(order) => model.order = order,
                Action::Select(by) => model.select(by),
                Action::Redraw => screen.draw_anew().map_err(of_terminal)?,
            },
            Some(sample) = looks.recv() => match model.is_paused {
                true => is_changed = false,
                false => model.take_sample(sample),
            },
            // It is drawn with the next look: a busy cluster has thousands in a second.
            Some((kind, event)) = events.recv() => {
                is_changed = false;
                if !model.is_paused {
                    model.take_event(&kind, &event);
                }
            }
            () = &mut following => {}
            () = &mut looking => {}
        }
    }
}

/// Looks again and again until nobody wants to see it.
async fn look_on(mut gatherer: Gatherer, interval: Duration, tell: mpsc::Sender<Sample>) {
    let mut ticks = tokio::time::interval(interval);
    ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    ticks.tick().await; // The first one is at once, and that look was made.
    loop {
        ticks.tick().await;
        if tell.send(gatherer.look().await).await.is_err() {
            return;
        }
    }
}
