//! The caller context and the errors of key space requests.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use holdfast_core::keys::{KEY_BYTES_DEFAULT, Refusal};
use holdfast_core::{Caller, Growth, Owner};

use crate::propose::error::{CallFailure, RequestError};
use crate::requests::replica::Replica;
use crate::runtime::env::{NodeId, Runtime};
use crate::runtime::settings::CALL_TIMEOUT;

/// The bit position of the node id in a cluster-wide connection id. The boot number uses the 8 bits below it.
const NODE_SHIFT: u32 = 44;

/// The caller and the limits of a key space request.
#[derive(Clone, Debug)]
pub struct KeyCall {
    /// The owner label for any Redis locks that the request acquires.
    pub owner: Owner,
    /// The number of the client's connection at this node.
    pub connection: u64,
    /// The authenticated caller, if there is one.
    pub caller: Option<Caller>,
    /// The maximum total size of all keys, in bytes.
    pub bytes_max: u64,
    /// The caller's quota for key storage.
    pub key_quota: Option<KeyQuota>,
    /// The request's timeout.
    pub timeout: Duration,
    /// Setting this cancels the request, unless its transaction has already been sent.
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
            key_quota: None,
            timeout: CALL_TIMEOUT,
            is_withdrawn: None,
        }
    }

    /// The name of the authenticated caller.
    pub fn caller_name(&self) -> Option<&str> {
        self.caller.as_ref().map(|caller| caller.name.as_str())
    }
}

/// A caller's quota for key storage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyQuota {
    /// The access policy specifies this many bytes.
    Explicit(u64),
    /// Half of the key space's limit or of the memory budget, whichever is smaller.
    Default,
}

impl KeyQuota {
    /// The limit that a transaction carries in its log entry.
    ///
    /// The budget limits only new state. It can fall far below what a caller already uses, and that caller must still be
    /// able to renew and release its locks.
    pub(super) fn bytes(self, key_space_bytes: u64, budget_bytes: Option<u64>, growth: Growth) -> u64 {
        match (self, budget_bytes) {
            (Self::Explicit(bytes), _) => bytes,
            (Self::Default, Some(budget)) if growth == Growth::NewState => key_space_bytes.min(budget) / 2,
            (Self::Default, _) => key_space_bytes / 2,
        }
    }
}

/// Why a key space request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransactFailure {
    /// The draft exceeds a limit, and had no effect.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// The state machine rejected the whole draft, or it got no outcome.
    #[error(transparent)]
    Failed(#[from] CallFailure),
}

impl TransactFailure {
    /// Whether the draft was rejected because of a limit, in which case a smaller draft may succeed.
    pub fn is_refusal(&self) -> bool {
        matches!(
            self,
            Self::Refused(_)
                | Self::Failed(
                    CallFailure::Rejected(_)
                        | CallFailure::RequestError(
                            RequestError::NoSpace(_) | RequestError::TableFull { .. }
                        )
                )
        )
    }
}

impl From<RequestError> for TransactFailure {
    fn from(request_error: RequestError) -> Self {
        Self::Failed(request_error.into())
    }
}

impl<R: Runtime> Replica<R> {
    /// Whether a connection id from [`holdfast_core::keys::Draft::taker`] belongs to this node. Only the low bits of
    /// ids are compared.
    pub fn is_local_connection(&self, connection: u64) -> bool {
        connection >> NODE_SHIFT == cluster_connection(self.0.node.id, 0, 0) >> NODE_SHIFT
    }

    /// Converts a local connection number to the cluster-wide id that [`holdfast_core::keys::Draft::taker`] returns.
    pub fn taker_connection(&self, connection: u64) -> u64 {
        cluster_connection(self.0.node.id, self.0.node.boot, connection)
    }
}

pub(super) fn cluster_connection(node: NodeId, boot: u32, connection: u64) -> u64 {
    const BOOT_SHIFT: u32 = NODE_SHIFT - 8;
    node << NODE_SHIFT | u64::from(boot & 0xff) << BOOT_SHIFT | connection & ((1 << BOOT_SHIFT) - 1)
}
