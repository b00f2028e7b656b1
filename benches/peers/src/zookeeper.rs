//! ZooKeeper as a target, in the two ways in which it is used for locks.
//!
//! Each client has a session of its own, which its library keeps alive; what it acquires ends with the session.

mod ensemble;
mod node;
mod recipe;

pub(crate) use self::ensemble::{Ensemble, java, leads};
pub(crate) use self::node::ZookeeperNode;
pub(crate) use self::recipe::ZookeeperRecipe;
