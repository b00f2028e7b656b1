//! The workloads of simulated clients.

/// How a client takes the locks that it wants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Workload {
    /// One at a time.
    SingleLock,
    /// Several, kept by one session.
    InSessions,
    /// Several with one call.
    ManyAtOnce,
    /// The client holds one lock while it waits for the next.
    Nested,
}

impl Workload {
    pub(crate) fn draw(mut below: impl FnMut(u64) -> u64) -> Self {
        match below(9) {
            0 | 1 => Self::InSessions,
            2 | 3 => Self::ManyAtOnce,
            4 | 5 => Self::Nested,
            _ => Self::SingleLock,
        }
    }
}
