//! Estimates the memory of holds, waiters, cooldowns and sessions, including their index entries.
//!
//! An estimate depends only on its record, so that every replica counts the same total. It therefore assumes the worst
//! case, in which the record shares neither its lock nor its strings with another one. `tests/memory.rs` compares the
//! estimates with the allocations.

use crate::locks::cooldown::Cooldown;
use crate::locks::hold::Hold;
use crate::locks::waiter::Waiter;
use crate::values::memory::string_bytes;
use crate::values::owner::Owner;
use crate::values::text::{LockName, Metadata};

const HOLD_BYTES: u64 = 224;
/// For a hold with metadata, options or permits.
const HOLD_EXTRAS_BYTES: u64 = 144;
const SLOTS_BYTES: u64 = 224;
const METADATA_BYTES: u64 = 32;
const WAITER_BYTES: u64 = 560;
const COOLDOWN_BYTES: u64 = 352;
/// For a record in [`crate::locks::periods::RunRecords`].
const RUN_RECORD_BYTES: u64 = 256;
/// Includes the first node of the session's index of holds.
const SESSION_BYTES: u64 = 576;

/// The memory of the records whose size varies. Derived: not part of a snapshot.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RecordBytes {
    pub(crate) holds: u64,
    pub(crate) waiters: u64,
    pub(crate) sessions: u64,
    pub(crate) completed_runs: u64,
    pub(crate) lock_delays: u64,
}

impl RecordBytes {
    pub(crate) fn add_cooldown(&mut self, name: &LockName, cooldown: &Cooldown) {
        self.completed_runs +=
            cooldown.done.as_ref().map_or(0, |done| completed_run_bytes(name, &done.owner));
        self.lock_delays += cooldown.delayed_until.map_or(0, |_| lock_delay_bytes(name));
    }
}

/// The estimate changes only when the hold's metadata does.
pub(crate) fn hold_bytes(name: &LockName, hold: &Hold) -> u64 {
    let metadata = metadata_bytes(&hold.extras.metadata)
        + hold.extras.requested_metadata.as_ref().map_or(0, metadata_bytes);
    let slots = hold.share.limit().map_or(0, |_| SLOTS_BYTES);
    let has_extras = metadata + slots > 0 || hold.extras.options.is_some();
    let extras = if has_extras { HOLD_EXTRAS_BYTES + metadata + slots } else { 0 };
    HOLD_BYTES + name_bytes(name) + hold.owner.memory() + extras
}

pub(crate) fn waiter_bytes(name: &LockName, waiter: &Waiter) -> u64 {
    WAITER_BYTES + name_bytes(name) + waiter.owner.memory() + metadata_bytes(&waiter.metadata)
}

pub(crate) fn completed_run_bytes(name: &LockName, owner: &Owner) -> u64 {
    COOLDOWN_BYTES + name_bytes(name) + owner.memory()
}

pub(crate) fn run_record_bytes(name: &LockName, owner: &Owner) -> u64 {
    RUN_RECORD_BYTES + name_bytes(name) + owner.memory()
}

pub(crate) fn lock_delay_bytes(name: &LockName) -> u64 {
    COOLDOWN_BYTES + name_bytes(name)
}

pub(crate) fn session_bytes(owner: &Owner) -> u64 {
    SESSION_BYTES + owner.memory()
}

fn name_bytes(name: &LockName) -> u64 {
    string_bytes(name.as_str().len())
}

fn metadata_bytes(metadata: &Metadata) -> u64 {
    if *metadata == Metadata::NONE { 0 } else { METADATA_BYTES + string_bytes(metadata.as_json().len()) }
}
