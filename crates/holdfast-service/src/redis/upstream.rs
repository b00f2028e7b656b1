//! The move from an old Redis, called the upstream (docs/decisions/0036-move-from-redis.md).
//!
//! This module uses the code that serves keys, and that code does not know it. Each folder imports only those after it:
//! `switch`, `forward`, `node`, `server`.

mod forward;
mod node;
mod server;
mod switch;

pub use self::forward::{Mirror, Router};
pub use self::node::{Upstream, UpstreamMetrics};
pub use self::server::UpstreamConfig;
