//! Counts and rankings over all locks, and the state of each node.

use serde::{Deserialize, Serialize};

use crate::overview::LostHold;
use crate::response::ReadyWarning;

/// Counts and rankings over all selected locks that the caller may read.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Overview {
    /// Sums over all of them.
    pub totals: LockTotals,
    /// The sessions that hold or wait for them. Without a prefix, also the sessions that have no lock.
    pub sessions: u64,
    /// The first 50 contended locks: the stuck ones first, by their time without progress.
    pub contended: Vec<LockSummary>,
    /// The first locks in the order that was asked for.
    pub locks: Vec<LockSummary>,
    /// With `order=name`: pass this as `after` to get the next page.
    pub next: Option<String>,
    /// The next segments of the names, up to `/` or `:`. The 50 with the most contended locks, then with the most locks.
    pub prefixes: Vec<PrefixTotals>,
    /// How many such segments there are.
    pub prefixes_total: u64,
    /// The last 50 locks at which a hold expired, newest first.
    pub losses: Vec<LostHold>,
    /// The number of locks on which a hold expired.
    pub losses_total: u64,
    /// The 50 hosts with the most overdue holds, and then with the most lost ones.
    #[serde(default)]
    pub hosts: Vec<HostSummary>,
    /// How many such hosts there are.
    #[serde(default)]
    pub hosts_total: u64,
    /// The last 60 steps.
    pub timeline: Timeline,
    /// False if refusals or losses of the last hour are missing from the locks and the prefixes.
    pub complete: bool,
    /// How far back the counts are complete: one hour at most.
    pub covers_ms: u64,
    /// True if the caller may read only some of the selected locks.
    pub restricted: bool,
    /// How old the response is. A node shares a slow scan among the requests that follow it.
    pub age_ms: u64,
    /// The number of the last event that this response reflects.
    pub seq: u64,
    /// True for a stale read, which may be out of date.
    pub stale: bool,
}

/// Sums over some locks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LockTotals {
    /// Locks that are in use, or had a refusal, a wait or a loss in the last hour.
    pub locks: u64,
    /// Locks that are held.
    pub held: u64,
    /// Locks that are contended.
    pub contended: u64,
    /// Locks that are stuck.
    #[serde(default)]
    pub stuck: u64,
    /// Holds whose renewal is overdue.
    #[serde(default)]
    pub overdue: u64,
    /// Holds without a TTL.
    #[serde(default)]
    pub never_expiring: u64,
    /// Waiters, in the queues and at the Redis ports.
    pub waiting: u64,
    /// The waiters on standby: candidates of an election, and `once` waiters behind a `once` holder that is within its period.
    /// No waiter is on standby while a holder is overdue.
    pub standby: u64,
    /// Attempts in the last hour that found the lock busy and either did not wait or gave up.
    pub refused: u64,
    /// Holds that expired in the last hour.
    pub lost: u64,
}

/// The overdue and the lost holds of one host.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HostSummary {
    /// The `HOST` of the owners `HOST:PID`, or else the whole label.
    pub host: String,
    /// Its holds whose renewal is overdue.
    pub overdue: u64,
    /// When the last of those expires.
    pub expires_in_ms: Option<u64>,
    /// The first lock with one of those holds, by name.
    pub first_overdue_lock: Option<String>,
    /// The locks whose last loss in the last hour was a hold of this host.
    pub lost: u64,
    /// The time since the latest of those losses.
    pub lost_ms_ago: Option<u64>,
    /// The first of those locks, by name.
    pub first_lost_lock: Option<String>,
    /// The first of all these locks, by name.
    pub first_lock: String,
}

/// Sums over the locks with one prefix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PrefixTotals {
    /// The prefix.
    pub prefix: String,
    /// The sums.
    pub totals: LockTotals,
}

/// Usage and contention statistics for one lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LockSummary {
    /// Its name.
    pub name: String,
    /// The number of holders.
    pub holders: u64,
    /// The oldest hold. With an `owner` filter, that owner's oldest hold.
    pub hold: Option<HoldSummary>,
    /// The time until the first overdue hold expires, or the first of all holds if none is overdue. Null if no hold expires.
    #[serde(default)]
    pub expires_in_ms: Option<u64>,
    /// Whether it is known to be an election.
    pub election: bool,
    /// Whether it was taken at the Redis port.
    #[serde(default)]
    pub redis: bool,
    /// Whether a Redis key blocks the lock without holding it.
    #[serde(default)]
    pub blocked_by_key: bool,
    /// How long clients have been trying to acquire the lock since its last grant, excluding standby waiters.
    #[serde(default)]
    pub no_progress_ms: u64,
    /// Whether that time has reached 10 s, or one minute if there are no waiters.
    #[serde(default)]
    pub stuck: bool,
    /// Whether the renewal of a hold is overdue. A Redis client that has never renewed is not expected to.
    pub silent: bool,
    /// The total number of permits.
    pub limit: Option<u32>,
    /// How many permits are held.
    pub permits_out: Option<u64>,
    /// The remaining delay after a lost hold, during which the lock is not granted.
    pub delay_ms: Option<u64>,
    /// Whether a client is waiting, was refused in the last 5 minutes, or was refused during the current hold. Waiters on
    /// standby do not count, and neither do the refusals of an election whose leader renews.
    pub contended: bool,
    /// The number of waiters, including Redis clients.
    pub waiting: u64,
    /// How long the first of them has waited.
    pub longest_wait_ms: u64,
    /// The sum of the current waits, and of those that ended with a grant in the last hour.
    pub waited_ms: u64,
    /// Refusals in the last hour.
    pub refused: u64,
    /// Refusals since the oldest current hold began, however long ago.
    pub refused_during_hold: u64,
    /// Who was refused last.
    pub last_refused_owner: Option<String>,
    /// The time since the last rejected attempt.
    pub last_refused_ms_ago: Option<u64>,
    /// Holds that expired in the last hour.
    pub lost: u64,
}

/// One hold of a lock.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct HoldSummary {
    /// Public label.
    pub owner: String,
    /// The caller's name, if authenticated.
    pub caller: Option<String>,
    /// The fencing token of the hold.
    pub fence: u64,
    /// The time since the grant.
    pub held_ms: u64,
    /// The length of the lease; null if the hold does not expire.
    pub ttl_ms: Option<u64>,
    /// The time left on the lease.
    pub expires_in_ms: Option<u64>,
    /// The id of the session that the hold belongs to, if any.
    pub session: Option<String>,
}

/// Counts over time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Timeline {
    /// The length of a step.
    pub step_ms: u64,
    /// How far back the grant counts are complete: one hour at most.
    pub covers_ms: u64,
    /// The current step is the last.
    pub steps: Vec<TimelineStep>,
}

/// What has happened in one step.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct TimelineStep {
    /// Holds that began.
    pub grants: u64,
    /// Attempts that were refused.
    pub refusals: u64,
    /// Holds that expired.
    pub losses: u64,
    /// The waits that ended with a grant.
    pub waited: Durations,
    /// The holds that ended.
    pub held: Durations,
}

/// A summary of durations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Durations {
    /// How many there were.
    pub count: u64,
    /// Their sum.
    pub total_ms: u64,
    /// The longest.
    pub longest_ms: u64,
}

/// What the members report about their machines.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeList {
    /// Sorted by id. Omits members that are unreachable, have just started or run a version before 0.3.
    pub nodes: Vec<NodeReport>,
}

/// What one member reports about its machine.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeReport {
    /// The node's id.
    pub id: u64,
    /// Free bytes on the file system of its data directory.
    pub disk_free_bytes: u64,
    /// The size of that file system.
    pub disk_total_bytes: u64,
    /// The recent fsync time of its log, in microseconds.
    pub fsync_us: u64,
    /// When the first of its certificates expires; null without certificates.
    pub certificates_expire_in_ms: Option<u64>,
    /// The age of its last scheduled backup, or of the last one that was downloaded from it since its start.
    pub last_backup_ms_ago: Option<u64>,
    /// The interval of its scheduled backups; null without a schedule.
    pub backup_every_ms: Option<u64>,
    /// Its warnings and failed checks, as in `GET /readyz?verbose`, and `backups` if its last scheduled backup has failed.
    pub warnings: Vec<ReadyWarning>,
}
