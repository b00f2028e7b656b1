//! What operators look at: recent activity, the details of a lock, and events of the cluster itself.

use serde::{Deserialize, Serialize};

use crate::response::{Cluster, Lock, LockState, Mode, ReadyWarning};
use crate::watching::DoneRun;

/// Recent grants, waits and losses.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Activity {
    /// How far back the summary reaches: one hour at most.
    pub covers_ms: u64,
    /// The time that one entry of `grants` and `waits` stands for.
    pub step_ms: u64,
    /// Grants per step, the current step last.
    pub grants: Vec<u64>,
    /// New waits per step, the current step last.
    pub waits: Vec<u64>,
    /// The longest wait that ended with one of these grants.
    pub longest_wait_ms: u64,
    /// The last 50 locks at which a hold expired, newest first.
    pub losses: Vec<LostHold>,
    /// The number of locks on which a hold expired.
    pub losses_total: u64,
}

/// The last hold of a lock that has expired.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LostHold {
    /// The lock.
    pub name: String,
    /// The holder's label.
    pub owner: String,
    /// `expired` or `session_expired`.
    pub cause: String,
    /// How long ago it expired.
    pub age_ms: u64,
    /// How many holds of this lock expired.
    pub count: u64,
    /// Whether the lock is held now.
    pub state: LockState,
}

/// A lock with the options of its holders and waiters.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LockDetails {
    /// The lock.
    pub lock: Lock,
    /// One entry for each of `lock.holders`, in the same order.
    pub holder_options: Vec<AttemptOptions>,
    /// One entry for each of `lock.queue`, in the same order.
    pub waiter_options: Vec<AttemptOptions>,
    /// The completed run, while its period lasts.
    pub done: Option<DoneRun>,
}

/// What a holder or a waiter has asked for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct AttemptOptions {
    /// The time of the grant, or the start of the wait, by the leader's wall clock (RFC 3339).
    pub since: Option<String>,
    /// The lock mode: `exclusive` or `shared`.
    pub mode: Mode,
    /// Its permits, if the lock has a limit.
    pub permits: Option<u32>,
    /// The id of its session.
    pub session: Option<String>,
    /// The delay after its loss; 0 for none.
    pub delay_ms: u64,
    /// The minimum hold that the client sent, or 0 for none. The command line and the client libraries subtract a tolerance:
    /// they send 3240000 for an hourly job and 77760000 for a daily job.
    pub min_hold_ms: u64,
    /// The period that the client sent with `once`. The command line and the client libraries subtract a tolerance: they send
    /// 3240000 for an hourly job and 77760000 for a daily job.
    ///
    /// With `schedule`, it is the time from the call to the end of its period.
    pub period_ms: Option<u64>,
    /// How many other locks it takes in the same request.
    pub together_count: u64,
    /// The names of those that the caller may read.
    pub together_with: Vec<String>,
    /// Whether it has proclaimed another value, as the leader of an election.
    pub proclaimed: bool,
}

/// A change of the cluster that the responding node has seen. It has no id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterEvent {
    /// `leader`, `member`, `version`, `access` or `certificates`; more may be added.
    pub event: String,
    /// The node that it concerns.
    pub node_id: Option<u64>,
    /// What has changed.
    pub detail: String,
    /// How long ago the responding node saw it.
    pub age_ms: u64,
}

/// The state of the cluster and of the responding node. It is sent once a second, and has no id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StatusEvent {
    /// `status`.
    pub event: String,
    /// The same as `GET /v1/cluster`.
    pub cluster: Cluster,
    /// The node's warnings and failed checks, as in `GET /readyz?verbose`.
    pub warnings: Vec<ReadyWarning>,
    /// The revision of the access policy; 0 before the first.
    pub access_revision: u64,
    /// When the first of the node's certificates expires; null without certificates.
    pub certificates_expire_in_ms: Option<u64>,
    /// The origins under which a browser reaches the members.
    pub page_urls: Vec<String>,
}
