//! Clock, tasks, randomness and measurements.

pub(crate) mod directory_refusal;
pub mod env;
pub(crate) mod fsync_times;
pub mod histogram;
pub(crate) mod local_node;
pub mod metrics;
pub(crate) mod overload;
pub mod request_timing;
pub(crate) mod settings;
pub(crate) mod tasks;
pub(crate) mod watch;

pub use openraft_rt_tokio::TokioRuntime;
pub use overload::Overload;
pub use settings::{CALL_TIMEOUT, Housekeeping, Timing};
