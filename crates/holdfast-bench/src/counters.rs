//! The counters of one measurement.

use std::sync::Mutex;
use std::sync::atomic::{AtomicU8, AtomicU64, Ordering};
use std::time::Duration;

use crate::failures::Failures;
use crate::latency::{Latencies, Latency};
use crate::target::TargetError;

/// The phase of a measurement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Phase {
    WarmUp,
    Measured,
    /// The clients finish their last operation.
    Over,
}

/// Shared by all clients of one measurement.
#[derive(Debug)]
pub(crate) struct Counters {
    phase: AtomicU8,
    /// One counter for each client.
    operations: Box<[AtomicU64]>,
    latencies: Mutex<Latencies>,
    failures: Mutex<Failures>,
}

impl Counters {
    pub(crate) fn new(clients: usize) -> Self {
        Self {
            phase: AtomicU8::new(Phase::WarmUp as u8),
            operations: (0..clients).map(|_| AtomicU64::new(0)).collect(),
            latencies: Mutex::new(Latencies::new()),
            failures: Mutex::new(Failures::default()),
        }
    }

    pub(crate) fn enter(&self, phase: Phase) {
        self.phase.store(phase as u8, Ordering::Relaxed);
    }

    fn is(&self, phase: Phase) -> bool {
        self.phase.load(Ordering::Relaxed) == phase as u8
    }

    pub(crate) fn is_over(&self) -> bool {
        self.is(Phase::Over)
    }

    /// Counts an operation, in the measured phase only.
    pub(crate) fn done(&self, client: usize) {
        if self.is(Phase::Measured) {
            self.operations[client].fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Ignores latencies outside the measured phase.
    pub(crate) fn record_latency(&self, latency: Duration) {
        if self.is(Phase::Measured) {
            self.latencies.lock().expect("the mutex is not poisoned").record(latency);
        }
    }

    /// Counts a failure, in every phase.
    pub(crate) fn failed(&self, error: &TargetError) {
        self.failures.lock().expect("the mutex is not poisoned").count_one(error);
    }

    /// The number of operations of each client.
    pub(crate) fn served(&self) -> impl Iterator<Item = u64> {
        self.operations.iter().map(|operations| operations.load(Ordering::Relaxed))
    }

    pub(crate) fn operations(&self) -> u64 {
        self.served().sum()
    }

    pub(crate) fn failures(&self) -> Failures {
        self.failures.lock().expect("the mutex is not poisoned").clone()
    }

    pub(crate) fn latency(&self) -> Option<Latency> {
        self.latencies.lock().expect("the mutex is not poisoned").summary()
    }
}
