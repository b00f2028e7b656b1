//! Explains the result of a release: what to tell the user, and whether the job's exit status stands.

use holdfast_client::{LossReason, ReleaseError};

use super::release::{Release, Sent};
use super::signals::signal_status;
use crate::output::exit::LOST;

/// What the result of a release means for the user.
#[derive(Debug, Default)]
pub(super) struct ReleaseReport {
    pub(super) messages: Vec<String>,
    /// The exit status that replaces the job's own.
    pub(super) status: Option<u8>,
}

/// What the cluster's response shows about the hold.
enum Finding {
    /// The job ended while it held the lock.
    InTime,
    /// The job ended in time, but the release may have had no effect, for this reason.
    Unconfirmed(String),
    /// Some of the job may have run without the lock.
    Lost(LossReason),
}

impl ReleaseReport {
    pub(super) fn of(sent: &Sent) -> Self {
        let mut report = Self::default();
        if let (Release::Interrupted(signal), false) = (sent.release, sent.was_released_by_job) {
            report.status = Some(signal_status(signal));
            report.messages.push(format!(
                "signal {signal} arrived before the command exited, so the run is left incomplete and the job may run again"
            ));
        }
        match finding(sent) {
            Finding::InTime => {}
            Finding::Unconfirmed(problem) if sent.release == Release::Done => {
                report.messages.push(format!("{problem}. The command succeeded, but the job may run again"));
            }
            Finding::Unconfirmed(problem) => report.messages.push(problem),
            Finding::Lost(reason) => {
                report.status = Some(LOST);
                // The supervision has reported a loss that was known before the release.
                if sent.was_held {
                    report.messages.push(format!("the lock was lost while the command ran ({reason})"));
                }
            }
        }
        report
    }
}

fn finding(sent: &Sent) -> Finding {
    let completes_run = sent.release == Release::Done;
    let reason = match &sent.result {
        Some(Ok(())) => return Finding::InTime,
        Some(Err(ReleaseError::Lost(reason))) => *reason,
        Some(Err(error)) => {
            return Finding::Unconfirmed(format!("{error}; the lock stays held until its lease expires"));
        }
        None => {
            let problem =
                "the release was not confirmed in time; the lock may stay held until its lease expires";
            return Finding::Unconfirmed(problem.into());
        }
    };
    match reason {
        // The job has released the lock itself, and a renewal found that out after the job had ended.
        LossReason::Released if sent.was_held => Finding::InTime,
        // The command ended in time, so a late release only matters if it had a run to complete.
        LossReason::Deadline | LossReason::MaxHold if completes_run => {
            Finding::Unconfirmed("the release was not confirmed before the end of the lease".into())
        }
        LossReason::Deadline | LossReason::MaxHold => Finding::InTime,
        // A lease that was valid at the job's end has expired since. Any other loss may have happened during the retries.
        _ if completes_run && sent.was_held && (reason == LossReason::Expired || sent.was_slow) => {
            Finding::Unconfirmed(format!("the lock was lost before the release was confirmed ({reason})"))
        }
        _ => Finding::Lost(reason),
    }
}

#[cfg(test)]
mod tests {
    use LossReason::{Deadline, Expired, Forced, MaxHold, Released};
    use Release::{Done, Late, Plain};

    use super::*;

    const STOPPED: Release = Release::Interrupted(libc::SIGTERM);

    fn confirmed(release: Release) -> Sent {
        Sent { release, result: Some(Ok(())), was_held: true, was_slow: false, was_released_by_job: false }
    }

    fn lost(release: Release, reason: LossReason) -> Sent {
        Sent { result: Some(Err(ReleaseError::Lost(reason))), ..confirmed(release) }
    }

    fn garbled(release: Release) -> Sent {
        Sent { result: Some(Err(ReleaseError::Protocol("HTML".into()))), ..confirmed(release) }
    }

    #[test]
    fn each_result_of_a_release_has_its_status_and_messages() {
        const INCOMPLETE: &str = "the run is left incomplete and the job may run again";
        const MAY_REPEAT: &str = "The command succeeded, but the job may run again";
        const STAYS_HELD: &str = "held until its lease expires";
        const REVOKED: &str = "lost while the command ran (an operator revoked it)";
        let cases: [(Sent, Option<u8>, &[&str]); _] = [
            (confirmed(Plain), None, &[]),
            (confirmed(Done), None, &[]),
            (confirmed(STOPPED), Some(143), &[INCOMPLETE]),
            (confirmed(Release::Interrupted(libc::SIGHUP)), Some(129), &[INCOMPLETE]),
            (Sent { was_released_by_job: true, ..confirmed(STOPPED) }, None, &[]),
            (Sent { result: None, ..confirmed(Plain) }, None, &[STAYS_HELD]),
            (Sent { result: None, ..confirmed(Done) }, None, &[MAY_REPEAT]),
            (Sent { result: None, ..confirmed(STOPPED) }, Some(143), &[INCOMPLETE, STAYS_HELD]),
            (garbled(Plain), None, &[STAYS_HELD]),
            (garbled(Done), None, &[MAY_REPEAT]),
            (lost(Done, Released), None, &[]),
            (Sent { was_held: false, ..lost(Late, Released) }, Some(LOST), &[]),
            (lost(Plain, Deadline), None, &[]),
            (lost(STOPPED, MaxHold), Some(143), &[INCOMPLETE]),
            (lost(Done, Deadline), None, &[MAY_REPEAT]),
            (lost(Done, Expired), None, &[MAY_REPEAT]),
            (lost(Plain, Expired), Some(LOST), &["lost while the command ran (the lease expired)"]),
            (Sent { was_held: false, ..lost(Done, Expired) }, Some(LOST), &[]),
            (lost(Done, Forced), Some(LOST), &[REVOKED]),
            (Sent { was_slow: true, ..lost(Done, Forced) }, None, &[MAY_REPEAT]),
            (lost(STOPPED, Forced), Some(LOST), &[INCOMPLETE, REVOKED]),
        ];
        for (sent, status, endings) in cases {
            let report = ReleaseReport::of(&sent);
            assert_eq!(
                (report.status, report.messages.len()),
                (status, endings.len()),
                "{sent:?}: {report:?}"
            );
            for (message, ending) in report.messages.iter().zip(endings) {
                assert!(message.ends_with(ending), "{sent:?}: {message}");
            }
        }
    }
}
