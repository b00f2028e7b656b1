//! Routes a connection's commands to the active store. Start reading at `router`.
//!
//! The connection's own state stays at the node, so a switch closes no connection.

mod authentication;
mod blocking;
mod gate;
mod mirror;
mod relay;
mod router;
mod script_text;
mod trial;

pub use self::mirror::Mirror;
pub use self::router::Router;
