//! Decides when to send a batch, and which commands it contains.
//!
//! A log entry costs almost the same for one command as for many. So a batch goes through the following steps, and
//! commands that arrive meanwhile join it:
//!
//! 1. **Linger** for up to 1 ms, while every command in it will only join a lock's queue.
//! 2. **Wait for a [slow disk](slow_disk),** at the leader, so that busy clients share one fsync.
//! 3. **Wait for a [slot](in_flight),** because only a few batches may be in flight.
//! 4. **Yield** to other tasks up to four times, for as long as that brings more commands.
//! 5. **Close** the batch at 512 commands or 256 KiB.
//!
//! A lone caller skips steps 2 and 4, and a full batch skips steps 1 and 2.

mod in_flight;
mod slow_disk;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::keys::TRANSACTION_BYTES_MAX;
use openraft_rt::Instant as _;

use self::in_flight::BatchSlots;
pub(crate) use self::in_flight::Slot;
pub(crate) use self::slow_disk::SlowDisk;
use crate::network::limits::body_len_max;
use crate::propose::queue::{Mode, Pending};
use crate::runtime::env::{PeerLane, Runtime};

pub(super) const BATCH_LEN_MAX: usize = 512;
const BATCH_BYTES_MAX: usize = 256 * 1024;
// A batch closes only after the command that fills it, and is forwarded or replicated in one message. The factor leaves
// room for the headers.
const _: () = {
    let largest = 2 * BATCH_BYTES_MAX + TRANSACTION_BYTES_MAX;
    assert!(largest < body_len_max(PeerLane::Forward) && largest < body_len_max(PeerLane::Consensus));
};
/// On a contended lock, this delay lets the previous holder's next acquire share an entry with the current holder's
/// release.
const LINGER: Duration = Duration::from_millis(1);
const YIELDS_MAX: usize = 4;

/// Where a batch goes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Destination {
    /// This node's own log, if it is the leader.
    Log,
    Leader,
}

pub(super) struct BatchPolicy<R: Runtime> {
    log_slots: BatchSlots<R>,
    forward_slots: BatchSlots<R>,
    slow_disk: Arc<SlowDisk>,
    /// Whether the last batch had several non-lingering commands.
    last_had_several: bool,
    last_submit: R::Instant,
    /// Whether the next batch has begun to wait for a slow disk.
    waits_for_disk: bool,
}

impl<R: Runtime> BatchPolicy<R> {
    pub(super) fn new(slow_disk: Arc<SlowDisk>) -> Self {
        Self {
            log_slots: BatchSlots::for_log(),
            forward_slots: BatchSlots::for_forwarding(),
            slow_disk,
            last_had_several: false,
            last_submit: R::Instant::now(),
            waits_for_disk: false,
        }
    }

    /// Step 1: returns the deadline for waiting for more commands. Its first `checked` commands are known to linger.
    pub(super) fn lingers_until(backlog: &VecDeque<Pending<R>>, checked: usize) -> Option<R::Instant> {
        let first = backlog.front()?;
        (backlog.len() < BATCH_LEN_MAX && backlog.range(checked..).all(may_linger) && may_linger(first))
            .then(|| first.since + LINGER)
    }

    /// Steps 2 and 3: waits for at most `timeout`. Returns whether a batch of `len` commands may be sent.
    pub(super) async fn wait_for_turn(&mut self, to: Destination, len: usize, timeout: Duration) -> bool {
        if to == Destination::Log {
            let pause = self.slow_disk_pause(len);
            self.waits_for_disk = pause.is_some();
            if let Some(pause) = pause {
                R::sleep(pause.min(timeout)).await;
                return false;
            }
        }
        self.slots(to).wait_for_room(timeout).await
    }

    /// Step 4: how often the driver may yield.
    pub(super) fn yields_max(&mut self, to: Destination) -> usize {
        if self.slots(to).in_flight() > 0 || self.last_had_several { YIELDS_MAX } else { 0 }
    }

    /// Step 5: takes a batch from the front of the backlog.
    pub(super) fn take_batch(&mut self, backlog: &mut VecDeque<Pending<R>>) -> Vec<Pending<R>> {
        let mut bytes = 0;
        let mut len = 0;
        for pending in backlog.iter() {
            if len == BATCH_LEN_MAX || bytes >= BATCH_BYTES_MAX {
                break;
            }
            bytes += pending.op.size();
            len += 1;
        }
        let batch: Vec<_> = backlog.drain(..len).collect();
        self.last_had_several = batch.iter().filter(|pending| !may_linger(pending)).count() > 1;
        batch
    }

    /// Takes the slot that [`Self::wait_for_turn`] has found, for a batch that is about to be sent.
    pub(super) fn take_slot(&mut self, to: Destination) -> Slot<R> {
        if to == Destination::Log {
            self.last_submit = R::Instant::now();
        }
        self.slots(to).take()
    }

    fn slow_disk_pause(&self, len: usize) -> Option<Duration> {
        let due = self.last_submit + self.slow_disk.batch_interval()?;
        let has_others = self.waits_for_disk || self.log_slots.in_flight() > 0 || self.last_had_several;
        let pause = due.saturating_duration_since(R::Instant::now());
        (has_others && len < BATCH_LEN_MAX && !pause.is_zero()).then_some(pause)
    }

    fn slots(&mut self, to: Destination) -> &mut BatchSlots<R> {
        match to {
            Destination::Log => &mut self.log_slots,
            Destination::Leader => &mut self.forward_slots,
        }
    }
}

fn may_linger<R: Runtime>(pending: &Pending<R>) -> bool {
    matches!(pending.mode, Mode::Linger | Mode::Forwarded { may_linger: true, .. })
}
