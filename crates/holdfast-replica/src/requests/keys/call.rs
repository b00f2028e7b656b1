//! Who makes a call to the key space, and why one fails.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use holdfast_core::keys::{KEY_BYTES_DEFAULT, Refusal};
use holdfast_core::{Caller, Owner};

use crate::propose::error::{CallFailure, Unanswered};
use crate::requests::replica::Replica;
use crate::runtime::env::{NodeId, Runtime};
use crate::runtime::settings::CALL_TIMEOUT;

/// The position of the node's id in a connection of the cluster. The boot count takes the 8 bits below.
const NODE_SHIFT: u32 = 44;

/// Who makes a call to the key space.
#[derive(Clone, Debug)]
pub struct KeyCall {
    /// The public label of its takes.
    pub owner: Owner,
    /// The number of the client's connection at this node.
    pub connection: u64,
    /// The authenticated caller, if there is one.
    pub caller: Option<Caller>,
    /// The limit of all keys together, in bytes.
    pub bytes_max: u64,
    /// The caller's quota of bytes of keys.
    pub key_bytes_max: Option<u64>,
    /// The call is answered within this time.
    pub timeout: Duration,
    /// Once this is true, the call fails as not done if its transaction has not left this node.
    pub is_withdrawn: Option<Arc<AtomicBool>>,
}

impl KeyCall {
    /// A call without a caller, with the default limit and timeout.
    pub fn new(owner: Owner, connection: u64) -> Self {
        Self {
            owner,
            connection,
            caller: None,
            bytes_max: KEY_BYTES_DEFAULT,
            key_bytes_max: None,
            timeout: CALL_TIMEOUT,
            is_withdrawn: None,
        }
    }

    /// The name of the authenticated caller.
    pub fn caller_name(&self) -> Option<&str> {
        self.caller.as_ref().map(|caller| caller.name.as_str())
    }
}

/// Why a call to the key space has no result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransactFailure {
    /// The draft as a whole is beyond a limit. Nothing was done.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The rules rejected the whole draft, or it got no outcome.
    #[error(transparent)]
    Failed(#[from] CallFailure),
}

impl TransactFailure {
    /// Whether a limit has refused what the draft does. A draft that does less may succeed.
    pub fn is_refusal(&self) -> bool {
        matches!(
            self,
            Self::Refused(_)
                | Self::Failed(CallFailure::Rejected(_) | CallFailure::Unanswered(Unanswered::NoSpace(_)))
        )
    }
}

impl From<Unanswered> for TransactFailure {
    fn from(unanswered: Unanswered) -> Self {
        Self::Failed(unanswered.into())
    }
}

impl<R: Runtime> Replica<R> {
    /// Whether a connection that [`holdfast_core::keys::Draft::taker`] has named is one of this node. Only the low bits of ids are compared.
    pub fn is_local_connection(&self, connection: u64) -> bool {
        connection >> NODE_SHIFT == cluster_connection(self.0.node.id, 0, 0) >> NODE_SHIFT
    }

    /// The number by which [`holdfast_core::keys::Draft::taker`] names a connection of this node.
    pub fn taker_connection(&self, connection: u64) -> u64 {
        cluster_connection(self.0.node.id, self.0.node.boot, connection)
    }
}

pub(super) fn cluster_connection(node: NodeId, boot: u32, connection: u64) -> u64 {
    const BOOT_SHIFT: u32 = NODE_SHIFT - 8;
    node << NODE_SHIFT | u64::from(boot & 0xff) << BOOT_SHIFT | connection & ((1 << BOOT_SHIFT) - 1)
}
