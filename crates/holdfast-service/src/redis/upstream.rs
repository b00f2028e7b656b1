//! Migration from an old Redis, called the upstream (docs/design/redis-migration.md).
//!
//! Clients cannot all change address at the same instant, and two independent stores could grant one lock twice. The
//! nodes therefore start as proxies for the upstream. Once all clients use them, a take-over pauses commands, copies
//! the matching keys into the cluster, and resumes on the copy. A hand-back does the reverse.
//!
//! Only one store may grant locks at a time. The migration phase is replicated state, and a node confirms with the
//! cluster that a forwarded reply is still valid before returning it to the client.
//!
//! This module depends on the code that serves keys, but not the other way round. Each submodule only imports the ones
//! listed after it: `switch`, `forward`, `node`, `server`.

mod forward;
mod node;
mod server;
mod switch;

pub use self::forward::{Mirror, Router};
pub use self::node::{Locality, Upstream, UpstreamMetrics};
pub use self::server::UpstreamConfig;
