//! The peer network: TCP connections with a handshake and multiplexed frames.
//!
//! [`TcpTransport`] makes calls and [`serve`] answers them. They share a [`Peering`]. `docs/internals/peer-protocol.md` describes
//! the wire format.
//!
//! This layer uses tokio's sockets, clock and tasks directly.

pub mod frame;
pub mod handshake;
pub mod limits;

pub(crate) mod compatibility;
pub(crate) mod messages;

mod accept;
mod address_book;
mod admission;
mod backoff;
mod codes;
mod dial;
mod driver;
mod extensions;
mod greeting;
mod identity;
mod inbound;
mod link;
mod listener;
mod peering;
mod plain_callers;
mod probe;
mod refusal;
mod registry;
mod stats;
mod stream;
mod throttle;
mod tls;
mod transport;

pub use address_book::AddressBook;
pub use admission::{Side, admit};
pub(crate) use greeting::greet;
pub use identity::{BootRecord, ClusterAncestry, Hello, OtherClusterFormed, PeerIdentity};
pub use listener::serve;
pub use peering::Peering;
pub use plain_callers::{PlainCaller, PlainCallers};
pub use probe::{ProbeResult, SignOfLife};
pub(crate) use probe::{ProbeTarget, probe_all, probe_directly};
pub use refusal::{PeerDirectory, Refusal, RefusalReason};
pub use stats::{Counter, LaneStats, PeerCounters, PeerStats};
pub use transport::TcpTransport;
