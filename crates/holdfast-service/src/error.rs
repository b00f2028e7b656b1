//! The error type of all operations: a code, and a message that says what happened and what to do.

use holdfast_api::{ErrorCode, HeldBy, InvalidArgument, Problem};
use holdfast_core::{HolderSummary, Rejection, format_ms};
use holdfast_replica::backup::BackupFailure;
use holdfast_replica::leader::{ChangeFailure, ChangeRefusal};
use holdfast_replica::requests::{CallFailure, RequestError};
use tokio::task::JoinError;

/// The result of an operation.
pub type ServiceResult<T> = Result<T, ServiceError>;

/// Why an operation was refused or has failed.
#[derive(Debug)]
pub struct ServiceError(pub Box<Problem>);

impl ServiceError {
    /// An error without further fields.
    pub fn new(code: ErrorCode, detail: impl Into<String>) -> Self {
        Self(Box::new(Problem::new(code, detail)))
    }

    /// Adds the fields that explain a rejection.
    pub(crate) fn with_fields_of(mut self, rejection: &Rejection) -> Self {
        let problem = &mut *self.0;
        match rejection {
            Rejection::Of { lock, why } => {
                problem.name = Some(lock.to_string());
                return self.with_fields_of(why);
            }
            Rejection::Held { holder, queue_length } => {
                (problem.holder, problem.queue_length) = (holder.as_ref().map(held_by), Some(*queue_length));
            }
            Rejection::Delayed { holder, queue_length, delay_ms } => {
                (problem.holder, problem.queue_length) = (holder.as_ref().map(held_by), Some(*queue_length));
                problem.delay_ms = Some(*delay_ms);
            }
            Rejection::AlreadyDone { owner, fence, next_in_ms, done_ms_ago } => {
                (problem.owner, problem.fence) = (Some(owner.to_string()), Some(fence.0));
                (problem.next_in_ms, problem.done_ms_ago) = (Some(*next_in_ms), Some(*done_ms_ago));
            }
            Rejection::LimitConflict { limit } => problem.limit = *limit,
            Rejection::QuotaFull { which, limit, used } => {
                (problem.which, problem.used) = (Some(which.as_str().into()), Some(*used));
                problem.limit = u32::try_from(*limit).ok();
            }
            Rejection::RevisionConflict { current } | Rejection::PrefixesChanged { current } => {
                problem.revision = Some(*current)
            }
            Rejection::WrongCluster { lock } => problem.name = Some(lock.to_string()),
            Rejection::Deadlock { cycle } => {
                problem.cycle = Some(cycle.iter().map(ToString::to_string).collect())
            }
            _ => {}
        }
        self
    }

    /// The error of a request whose work has panicked.
    pub fn bug() -> Self {
        Self::new(
            ErrorCode::Internal,
            "The request failed because of a bug in Holdfast. It may have been applied. Retry it with the \
             same token. For details, search the node's log for this request id.",
        )
    }

    /// The machine-readable error code.
    pub fn code(&self) -> ErrorCode {
        self.0.code
    }
}

fn code_of(failure: &CallFailure) -> ErrorCode {
    match failure {
        CallFailure::Rejected(rejection) => match innermost(rejection) {
            Rejection::Of { .. } => ErrorCode::Internal,
            Rejection::Deadlock { .. } => ErrorCode::Deadlock,
            Rejection::Held { .. } => ErrorCode::Held,
            Rejection::LeaseExpired => ErrorCode::LeaseExpired,
            Rejection::LeaseReleased | Rejection::HandedOver => ErrorCode::LeaseReleased,
            Rejection::LeaseForced => ErrorCode::LeaseForced,
            Rejection::NotHolder | Rejection::NoSuchWaiter => ErrorCode::NotHolder,
            Rejection::TokenConflict => ErrorCode::TokenConflict,
            Rejection::LimitConflict { .. } => ErrorCode::LimitConflict,
            Rejection::NoLimit => ErrorCode::NoLimit,
            Rejection::NoSuchCandidate => ErrorCode::NoSuchCandidate,
            Rejection::QueueFull => ErrorCode::QueueFull,
            Rejection::SessionExpired => ErrorCode::SessionExpired,
            Rejection::SessionNotFound => ErrorCode::SessionNotFound,
            Rejection::SessionNotYours => ErrorCode::SessionNotYours,
            Rejection::SessionFull => ErrorCode::SessionFull,
            Rejection::QuotaFull { .. } => ErrorCode::QuotaFull,
            Rejection::RevisionConflict { .. } | Rejection::PrefixesChanged { .. } => {
                ErrorCode::RevisionConflict
            }
            Rejection::WrongCluster { .. } => ErrorCode::WrongCluster,
            Rejection::Delayed { .. } => ErrorCode::Held,
            Rejection::AlreadyDone { .. } => ErrorCode::AlreadyDone,
            Rejection::FencesExhausted | Rejection::ForeignStorage => ErrorCode::Internal,
        },
        CallFailure::RequestError(request_error) => match request_error {
            RequestError::NoLeader(_) | RequestError::Closing | RequestError::Overloaded(_) => {
                ErrorCode::NoLeader
            }
            RequestError::UnknownOutcome(_) => ErrorCode::UnknownOutcome,
            RequestError::NoSpace(_) | RequestError::TableFull { .. } => ErrorCode::NoSpace,
            RequestError::UpgradePending { .. } => ErrorCode::UpgradePending,
        },
    }
}

/// Strips the lock's name from a rejection of a call about many locks.
fn innermost(rejection: &Rejection) -> &Rejection {
    match rejection {
        Rejection::Of { why, .. } => why,
        other => other,
    }
}

/// What the client should do. Empty if the code says enough.
fn advice(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::Held => "Try again later, or set wait_ms to wait in the queue.",
        ErrorCode::LeaseExpired => {
            "Another client may hold the lock by now. Acquire it again with a new token."
        }
        ErrorCode::LeaseReleased | ErrorCode::LeaseForced => "To hold the lock again, use a new token.",
        ErrorCode::NotHolder => {
            "Check the token. The cluster also forgets attempts some time after they end."
        }
        ErrorCode::TokenConflict => {
            "Retry with the same owner, ttl_ms or session, metadata or value, mode, limit, permits, \
             delay_ms, min_hold_ms, max_hold_ms and once or schedule, or use a new token."
        }
        ErrorCode::NoSuchCandidate => "The current leader remains in place.",
        ErrorCode::AlreadyDone => "Do not repeat the completed run.",
        ErrorCode::Deadlock => {
            "Nothing was changed. Release any of these locks that you hold and acquire them again, in a single \
             request if possible."
        }
        ErrorCode::NoLimit => "The limit is set by the first acquire that specifies one.",
        ErrorCode::SessionExpired => {
            "It no longer holds or waits for any locks. Open a new session with a new token."
        }
        ErrorCode::SessionNotFound => "Either the session was never opened, or the cluster has forgotten it.",
        ErrorCode::SessionNotYours => "Use the token that opened the session.",
        ErrorCode::SessionFull => {
            "A session can hold or wait for at most 10000 locks. Release some, or open another session."
        }
        ErrorCode::QuotaFull => {
            "Release what you no longer need, or ask for a higher quota in the access policy."
        }
        ErrorCode::RevisionConflict => {
            "Nothing was changed. Compare with the current revision and apply again."
        }
        ErrorCode::WrongCluster => {
            "Nothing was granted. Check the client's endpoints, and use the cluster that owns the name: \
             `holdfast prefixes show` lists a cluster's prefixes."
        }
        ErrorCode::Unsafe => "Nothing was changed.",
        ErrorCode::ChangeInProgress => "Nothing was changed; try again when that change has finished.",
        ErrorCode::QueueFull | ErrorCode::NoSpace => "Nothing was changed; try again later.",
        ErrorCode::UpgradePending => {
            "Nothing was changed. A member still runs an older version, or holds the cluster version back: \
             GET /v1/cluster shows which one."
        }
        ErrorCode::NoLeader => "Nothing was changed; it is safe to retry.",
        ErrorCode::UnknownOutcome => "The request may have been applied. Retry it with the same token.",
        _ => "",
    }
}

/// The state machine's own message has exact milliseconds, which its format fixtures compare.
fn describe(failure: &CallFailure) -> String {
    let CallFailure::Rejected(Rejection::AlreadyDone { owner, fence, next_in_ms, done_ms_ago }) = failure
    else {
        return failure.to_string();
    };
    let ago = format_ms(*done_ms_ago);
    let due =
        if *next_in_ms == 0 { "already due".into() } else { format!("due in {}", format_ms(*next_in_ms)) };
    format!("the job was already done {ago} ago by {owner:?} with fence {fence}; the next run is {due}")
}

impl From<CallFailure> for ServiceError {
    fn from(failure: CallFailure) -> Self {
        let code = code_of(&failure);
        let mut error = Self::new(code, sentence(&describe(&failure), advice(code)));
        match failure {
            CallFailure::Rejected(rejection) => error.with_fields_of(&rejection),
            // Keep the code, which released clients retry on, but replace its misleading title.
            CallFailure::RequestError(RequestError::Overloaded(_)) => {
                error.0.title = "The node is overloaded".into();
                error
            }
            CallFailure::RequestError(_) => error,
        }
    }
}

impl From<BackupFailure> for ServiceError {
    fn from(failure: BackupFailure) -> Self {
        let advice = "Wait until a backup has finished, or use another node.";
        match failure {
            BackupFailure::RequestError(request_error) => request_error.into(),
            BackupFailure::Busy => {
                Self::new(ErrorCode::BackupInProgress, sentence(&failure.to_string(), advice))
            }
        }
    }
}

impl From<JoinError> for ServiceError {
    fn from(_panic: JoinError) -> Self {
        Self::bug()
    }
}

impl From<ChangeFailure> for ServiceError {
    fn from(failure: ChangeFailure) -> Self {
        let code = match failure {
            ChangeFailure::RequestError(request_error) => return request_error.into(),
            ChangeFailure::Refused(ChangeRefusal::Unsafe(_)) => ErrorCode::Unsafe,
            ChangeFailure::Refused(ChangeRefusal::InProgress) => ErrorCode::ChangeInProgress,
            ChangeFailure::Refused(ChangeRefusal::NoSuchMember(_)) => ErrorCode::NotFound,
            ChangeFailure::Refused(ChangeRefusal::Invalid(_)) => ErrorCode::InvalidArgument,
        };
        Self::new(code, sentence(&failure.to_string(), advice(code)))
    }
}

impl From<RequestError> for ServiceError {
    fn from(request_error: RequestError) -> Self {
        CallFailure::from(request_error).into()
    }
}

impl From<Rejection> for ServiceError {
    fn from(rejection: Rejection) -> Self {
        CallFailure::from(rejection).into()
    }
}

impl From<InvalidArgument> for ServiceError {
    fn from(error: InvalidArgument) -> Self {
        Self::new(ErrorCode::InvalidArgument, error.to_string())
    }
}

fn held_by(holder: &HolderSummary) -> HeldBy {
    HeldBy {
        owner: holder.owner.as_str().into(),
        caller: holder.owner.caller().map(Into::into),
        fence: holder.fence.0,
        expires_in_ms: holder.expires_in_ms,
    }
}

/// Capitalises `text`, adds a full stop, and appends `next`.
fn sentence(text: &str, next: &str) -> String {
    let mut letters = text.chars();
    let first = letters.next().map(|c| c.to_ascii_uppercase());
    let mut sentence: String = first.into_iter().chain(letters).chain(['.']).collect();
    if !next.is_empty() {
        sentence.push(' ');
        sentence.push_str(next);
    }
    sentence
}

#[cfg(test)]
mod tests {
    use holdfast_replica::runtime::Overload;

    use super::*;

    #[test]
    fn an_overloaded_node_does_not_say_that_it_knows_no_leader() {
        let ServiceError(problem) = RequestError::Overloaded(Overload::LargeReads).into();
        assert_eq!((problem.code, problem.title.as_str()), (ErrorCode::NoLeader, "The node is overloaded"));
        assert!(!problem.detail.contains("leader"), "{}", problem.detail);
    }

    #[test]
    fn a_lost_majority_never_looks_like_a_lost_lock() {
        for request_error in [
            RequestError::NoLeader("none".into()),
            RequestError::Closing,
            RequestError::UnknownOutcome("cut".into()),
            RequestError::NoSpace("full".into()),
        ] {
            assert!(ServiceError::from(request_error).code().status() >= 503);
        }
    }

    #[test]
    fn a_detail_says_what_happened_and_what_to_do() {
        let failure = ServiceError::from(Rejection::LeaseExpired);
        assert_eq!(
            failure.0.detail,
            "The lease for this token has expired. Another client may hold the lock by now. Acquire it \
             again with a new token."
        );
    }
}
