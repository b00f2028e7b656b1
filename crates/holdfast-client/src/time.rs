//! The clock, and the arithmetic of leases, retries and schedules.

pub(crate) mod backoff;
pub(crate) mod clock;
pub(crate) mod margin;
pub(crate) mod schedule;
