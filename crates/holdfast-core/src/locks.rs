//! The state of the locks: holds, queues, cooldowns and tombstones.

pub(crate) mod boxed_extras;
pub(crate) mod cooldown;
pub(crate) mod dismissals;
pub(crate) mod hold;
pub(crate) mod holders;
pub(crate) mod lock;
pub(crate) mod many;
pub(crate) mod memory;
pub(crate) mod origins;
pub(crate) mod periods;
pub(crate) mod pools;
pub(crate) mod presence;
pub(crate) mod tombstone;
pub(crate) mod wait_index;
pub(crate) mod waiter;
