//! ZooKeeper as a target, with one znode for a lock.
//!
//! Each client has a session of its own, which its library keeps alive; what it acquires ends with the session.

mod ensemble;
mod node;

pub(crate) use self::ensemble::{Ensemble, java, leads};
pub(crate) use self::node::ZookeeperNode;
