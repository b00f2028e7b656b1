//! Finds out whether the holder of a scheduled job is alive, before the job is skipped.
//!
//! A scheduler may retry a crashed job while the dead process still holds the lease, and skipping would lose that run. The
//! caller therefore reads the lock until the holder has renewed or is gone. It never decides by its own clock, because a lease
//! stands still while the cluster has no leader. A holder renews early, so that the other machines do not wait long.

use std::collections::HashMap;
use std::time::Duration;

use holdfast_api::{ErrorCode, Holder, Lock};

use crate::client::Client;
use crate::model::error::{CallError, Refusal};
use crate::model::options::Consistency;

/// The time for the cluster to expire the lease and grant the lock.
const MARGIN: Duration = Duration::from_secs(2);
const WAIT_MAX: Duration = Duration::from_secs(60);
const READ_PAUSE_MIN: Duration = Duration::from_millis(100);
const READ_PAUSE_MAX: Duration = Duration::from_secs(2);
const RENEWAL_PAUSE_MIN: Duration = Duration::from_millis(250);

/// Waits until it is known whether the holders that caused this refusal are alive. Returns whether to try once more.
///
/// The API does not report the lock delay of a holder, so `own_delay` stands in for it.
pub(super) async fn outwait(
    client: &Client,
    name: &str,
    refusal: &Refusal,
    own_delay: Duration,
) -> Result<bool, CallError> {
    let is_short = |lease_ms| is_worth_waiting(Duration::from_millis(lease_ms).saturating_add(own_delay));
    let may_have_crashed = refusal.holder.as_ref().is_none_or(|holder| {
        // The fence 0 stands for a Redis key, which is not a job.
        holder.fence != 0
            && !client.guarded_fences().contains(&holder.fence)
            && !client.running_under().iter().any(|outer| outer.name == name && outer.fence == holder.fence)
            && is_short(holder.expires_in_ms)
    });
    if !refusal.is(ErrorCode::Held) || !may_have_crashed || !refusal.delay.is_none_or(is_worth_waiting) {
        return Ok(false);
    }

    let began = client.now();
    let mut lock = read(client, name).await?;
    let others = lock.holders.iter().filter(|holder| is_short(holder.expires_in_ms));
    let fences = others.map(|holder| holder.fence).chain(refusal.holder.iter().map(|holder| holder.fence));
    let mut watched: HashMap<_, _> = fences.map(|fence| (fence, Observed::Nothing)).collect();
    loop {
        let (mut present, mut alive) = (0, 0);
        for holder in &lock.holders {
            if let Some(observed) = watched.get_mut(&holder.fence) {
                *observed = observed.after(holder);
                present += 1;
                alive += usize::from(*observed == Observed::Renewal);
            }
        }
        if alive == present && lock.delay_ms.is_none() {
            return Ok(present == 0 || present < watched.len() || refusal.delay.is_some());
        }
        tokio::time::sleep((client.now().since(began) / 4).clamp(READ_PAUSE_MIN, READ_PAUSE_MAX)).await;
        lock = read(client, name).await?;
    }
}

/// Whether a call waits for a lease and a lock delay that together block the lock for this long.
pub(super) fn is_worth_waiting(blocked: Duration) -> bool {
    blocked.saturating_add(MARGIN) <= WAIT_MAX
}

/// The time from one early renewal to the next, for a lock that has been held for this long.
pub(super) fn renewal_pause(held: Duration) -> Duration {
    (held / 4).max(RENEWAL_PAUSE_MIN)
}

/// What the reads so far have shown of one holder.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Observed {
    Nothing,
    /// Its lease ends this many milliseconds after its grant.
    LeaseEnd(u64),
    Renewal,
}

impl Observed {
    fn after(self, holder: &Holder) -> Self {
        let end_ms = holder.held_ms.saturating_add(holder.expires_in_ms);
        match self {
            // The sum also grows while an expired hold waits for its removal.
            _ if holder.expires_in_ms == 0 => self,
            Self::LeaseEnd(earlier_ms) if end_ms > earlier_ms => Self::Renewal,
            Self::Nothing | Self::LeaseEnd(_) => Self::LeaseEnd(end_ms),
            Self::Renewal => self,
        }
    }
}

/// Reads the lock, and retries for as long as the caller is rate-limited.
async fn read(client: &Client, name: &str) -> Result<Lock, CallError> {
    loop {
        match client.get(name, Consistency::Linearizable).await {
            Err(error) if error.is_refused_with(ErrorCode::RateLimited) => {
                tokio::time::sleep(READ_PAUSE_MAX).await;
            }
            result => return result.map(|lock| lock.value),
        }
    }
}
