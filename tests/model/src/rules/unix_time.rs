//! The Unix time of the key space in the model.

use holdfast_core::{CommandOutput, Outcome};

use crate::rules::Model;

/// A wall clock reading is only recorded if it differs from the expected time by more than this.
const DRIFT_MS: u64 = 1_000;
/// If Unix time is ahead, it starts running at half speed this long after the correction.
const SLOWS_AFTER_MS: u64 = 600;

#[derive(Default)]
pub(super) struct UnixTime {
    /// The cluster time and the Unix time of the last recorded wall clock.
    wall_clock: Option<(u64, u64)>,
    last_correction: Option<Correction>,
}

/// The epoch is the Unix time of cluster time 0.
#[derive(Clone, Copy)]
struct Correction {
    at: u64,
    former_epoch: u64,
    epoch: u64,
}

impl Model {
    pub(crate) fn epoch_at(&self, now: u64) -> Option<u64> {
        let Some(Correction { at, former_epoch, epoch }) = self.unix_time.last_correction else {
            let (at, unix_ms) = self.unix_time.wall_clock.filter(|_| self.version.0 < 4)?;
            return Some(unix_ms.saturating_sub(at));
        };
        let slow_ms = now.saturating_sub(at + SLOWS_AFTER_MS);
        Some(epoch.max(former_epoch.saturating_sub(slow_ms / 2)))
    }

    /// The Unix time of call times, which follows each correction immediately.
    pub(crate) fn unix_ms_at(&self, now: u64) -> Option<u64> {
        Some(self.unix_time.last_correction?.epoch + now)
    }

    /// Below version 4, the first transaction makes the recorded wall clock final.
    pub(super) fn fix_epoch(&mut self) {
        let first = self.epoch_at(self.now).map(|epoch| Correction { at: self.now, former_epoch: 0, epoch });
        self.unix_time.last_correction = self.unix_time.last_correction.or(first);
    }

    pub(super) fn set_epoch(&mut self, epoch: u64) -> Outcome {
        let former_epoch = self.epoch_at(self.now).unwrap_or(0);
        self.unix_time.last_correction = Some(Correction { at: self.now, former_epoch, epoch });
        Ok(CommandOutput::Done)
    }

    pub(super) fn record_wall_clock(&mut self, unix_ms: u64) -> Outcome {
        let expected = self.unix_time.wall_clock.map(|(at, then)| then + self.now - at);
        if expected.is_none_or(|expected| expected.abs_diff(unix_ms) > DRIFT_MS) {
            self.unix_time.wall_clock = Some((self.now, unix_ms));
        }
        Ok(CommandOutput::Done)
    }
}
