//! etcd as a target, over gRPC, with transactions. Each client attaches its locks to one lease,
//! as etcd's sessions do. The lease is granted before the measurement, and a renewal is a keep-alive.

mod duplex;
mod members;
mod proto;
mod queue;
mod rpc;
mod session;
mod status;
mod transactions;

pub(crate) use self::members::{Members, leads};
pub(crate) use self::transactions::EtcdTransactions;
