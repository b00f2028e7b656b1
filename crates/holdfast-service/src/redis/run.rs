//! Executes Redis commands, scripts and transactions, and commits their effects.
//!
//! Redis clients expect every command to be atomic. Running commands inside the Raft state machine would provide that,
//! but one slow script would then delay every lease renewal on every node. Instead, the node that receives a command
//! runs it on a *draft*, a private copy of the key space that records reads and writes. The replica commits the writes
//! only if the keys that were read are unchanged, and otherwise runs the command again. This is optimistic concurrency
//! control: the log contains effects, never commands or scripts.
//!
//! # The path of a command
//!
//! 1. `batch` (for a pipeline) or `transaction` (for `EXEC`) checks the caller, resolves scripts, and builds a [`job`].
//! 2. `schedule` runs the job with a small work budget. Most jobs finish within it and commit directly.
//! 3. A job that exceeds the budget is rolled back. `heavy` runs it again, throttled, with the full budget.
//! 4. Jobs that contend for one key, such as a counter, share a log entry through `group_commit`.
//! 5. After the commit, fencing tokens are filled into the replies that need them, and `acquires` counts the locks that
//!    were acquired or found held.
//!
//! Within each run, `threads` picks the thread, and `execute` and `command` run the commands. `absent` and `checks`
//! then inspect the result, and may roll it back.
//!
//! # Invariants
//!
//! - A job may run several times, so its writes and published messages must go through the draft. Rate limiting and
//!   auditing count a command once.
//! - A result is only returned after the replica has committed or validated the draft.
//! - `LOADING` means that the command had no effect, because clients retry it. If the command may have committed, the
//!   error must say that the outcome is unknown.
//! - Once a client is known to have disconnected, no new lock is proposed for it, but its releases still run.

mod acquires;
pub(super) mod batch;
mod checks;
mod command;
mod execute;
pub(super) mod group_commit;
pub(super) mod heavy;
pub(super) mod job;
mod schedule;
mod threads;
mod transaction;
pub(super) mod upstream_cache;
pub(super) mod usage;
