//! Decides how long a scheduled job waits for a holder that may have crashed.
//!
//! A scheduler may retry a crashed job while the dead process still holds the lease. Skipping would lose that run. The lease of a
//! dead holder ends at a known time, so one wait tells it from a live holder.

use std::time::Duration;

use holdfast_api::ErrorCode;

use crate::client::Client;
use crate::model::error::Refusal;

/// The time for the cluster to expire the lease and grant the lock.
const MARGIN: Duration = Duration::from_secs(2);
const WAIT_MAX: Duration = Duration::from_secs(60);

/// The wait that outlasts the holder if it has crashed, or `None` if the job is to be skipped.
///
/// The API does not report the lock delay of a holder, so `own_delay` stands in for it.
pub(super) fn wait_for(client: &Client, refusal: &Refusal, own_delay: Option<Duration>) -> Option<Duration> {
    let holder_gone_in = match &refusal.holder {
        _ if !refusal.is(ErrorCode::Held) => return None,
        // The fence 0 stands for a Redis key, which is not a job.
        Some(holder) if holder.fence == 0 || client.guarded_fences().contains(&holder.fence) => return None,
        Some(holder) => {
            Duration::from_millis(holder.expires_in_ms).saturating_add(own_delay.unwrap_or_default())
        }
        None => Duration::ZERO,
    };
    let wait = holder_gone_in.max(refusal.delay.unwrap_or_default()).saturating_add(MARGIN);
    (wait <= WAIT_MAX).then_some(wait)
}

/// Whether the cluster has not let the attempt wait.
pub(super) fn is_wait_rejected(refusal: &Refusal) -> bool {
    matches!(
        refusal.code,
        Some(ErrorCode::Deadlock | ErrorCode::QueueFull | ErrorCode::QuotaFull | ErrorCode::SessionFull)
    )
}
