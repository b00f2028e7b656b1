//! Arguments of the terminal view.

use std::time::Duration;

use clap::Args;
use clap::builder::FalseyValueParser;

use super::ClientArgs;
use crate::duration;

/// The range of the refresh interval.
const INTERVAL: std::ops::RangeInclusive<Duration> = Duration::from_millis(100)..=Duration::from_secs(60);

#[derive(Debug, Args)]
pub(crate) struct TopArgs {
    /// The refresh interval, 100ms to 60s
    #[arg(long, env = "HOLDFAST_INTERVAL", value_name = "DURATION", default_value = "1s", value_parser = parse_interval)]
    pub(crate) interval: Duration,
    /// Take two samples, print one frame as plain text, and exit; the default without a terminal
    #[arg(long, env = "HOLDFAST_ONCE", value_parser = FalseyValueParser::new())]
    pub(crate) once: bool,
    #[command(flatten)]
    pub(crate) client: ClientArgs,
}

fn parse_interval(text: &str) -> Result<Duration, String> {
    let interval = duration::parse(text)?;
    match INTERVAL.contains(&interval) {
        true => Ok(interval),
        false => Err(format!("must be 100ms to 60s, got {text}")),
    }
}
