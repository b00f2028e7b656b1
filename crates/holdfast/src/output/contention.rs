//! Formats contended locks for `list` and `top`.

use holdfast_api::{HostSummary, LockSummary, Overview};

use super::duration::text;
use super::print::with_caller;

/// The headings of [`cells`], except for the name column.
pub(crate) const HEADINGS: [&str; 5] = ["WAITING", "REFUSED", "NO PROGRESS", "HELD FOR", "HELD BY"];

/// The name of a lock, and one cell for each of [`HEADINGS`].
pub(crate) fn cells(lock: &LockSummary) -> [String; 6] {
    let held_for = lock.hold.as_ref().map_or_else(|| "-".into(), |hold| text(hold.held_ms));
    let refused = lock.refused.max(lock.refused_during_hold);
    [
        lock.name.clone(),
        lock.waiting.to_string(),
        refused.to_string(),
        if lock.no_progress_ms < 1_000 { "-".into() } else { text(lock.no_progress_ms) },
        held_for,
        holder(lock),
    ]
}

pub(crate) fn holder(lock: &LockSummary) -> String {
    if lock.blocked_by_key {
        return "a Redis key".into();
    }
    let Some(hold) = &lock.hold else {
        return lock.delay_ms.map_or_else(|| "-".into(), |ms| format!("delayed for {}", text(ms)));
    };
    // The summary names only the oldest holder, which need not be the overdue one.
    if lock.silent && lock.holders > 1 {
        return format!("{} holders, at least 1 overdue", lock.holders);
    }
    let owner = with_caller(&hold.owner, hold.caller.as_deref());
    let others = if lock.holders > 1 { format!(" and {} more", lock.holders - 1) } else { String::new() };
    format!("{owner}{others}{}", if lock.silent { ", overdue" } else { "" })
}

/// One line for all overdue and lost holds of a host.
pub(crate) fn host(host: &HostSummary) -> String {
    let overdue = host.expires_in_ms.map(|ms| format!("{} overdue, free within {}", host.overdue, text(ms)));
    let locks = if host.lost == 1 { "lock" } else { "locks" };
    let lost = host
        .lost_ms_ago
        .map(|ms| format!("last to lose {} {locks}, most recently {} ago", host.lost, text(ms)));
    format!("host {}: {}", host.host, overdue.into_iter().chain(lost).collect::<Vec<_>>().join("; "))
}

/// The summary below the first `shown` contended locks. Caveats come first, because a narrow screen truncates the line.
pub(crate) fn verdict(overview: &Overview, shown: usize) -> Option<String> {
    let totals = &overview.totals;
    let more = totals.contended.saturating_sub(shown as u64);
    let parts = [
        (more > 0).then(|| format!("… {more} more contended {}", if more == 1 { "lock" } else { "locks" })),
        overview.stale.then(|| "this is one node's state, which may be stale".into()),
        overview.restricted.then(|| "you have permission to read only some of these locks".into()),
        (!overview.complete)
            .then(|| format!("refusals by lock are complete for the last {} only", text(overview.covers_ms))),
        (totals.contended == 0).then(|| match (totals.standby, totals.refused) {
            (0, 0) if overview.complete => "no waiters, and no refusals in the last hour".into(),
            (0, _) => "no waiters, and no known refusals in the last 5 minutes".into(),
            (1, _) => "the only waiter is on standby, for an election or a --once job".into(),
            (standby, _) => format!("all {standby} waiters are on standby, for elections or --once jobs"),
        }),
    ];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    (!parts.is_empty()).then(|| parts.join("; "))
}
