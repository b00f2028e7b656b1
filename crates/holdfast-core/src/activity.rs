//! What has happened in the last hour, in bounded memory: counts over time, and counts by lock.
//!
//! No rule reads it. It is replicated from version 3 on, so every node gives the same answer, also after a restart.

pub(crate) mod by_lock;
pub(crate) mod recent;
pub(crate) mod series;
