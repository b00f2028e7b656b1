//! Operator requests: forced releases, clearing completed runs, and limit changes.

use holdfast_api::{
    ClearRunRequest, ClearRunsRequest, ForceEndSessionRequest, ForceLeaveRequest, ForceLeft,
    ForceReleaseAllRequest, ForceReleaseRequest, ForceReleased, LimitSet, OwnerReleased, RunCleared,
    RunsCleared, SessionEnded, SetLimitRequest,
};

use crate::client::Client;
use crate::http::request::{Request, lock_name, lock_path, session_path};
use crate::model::error::CallError;
use crate::model::response::Answer;

impl Client {
    /// Revokes the hold with this fence, or fails with `not_holder`. Events and the history show `by` and `reason`.
    pub async fn force_release(
        &self,
        name: &str,
        fence: u64,
        by: Option<&str>,
        reason: &str,
    ) -> Result<Answer<ForceReleased>, CallError> {
        let body = ForceReleaseRequest { fence, reason: reason.into(), by: by.map(Into::into) };
        self.call(Request::post(lock_path(&lock_name(name)?, "/force-release"), &body)).await
    }

    /// Removes all waiters of an owner from a queue. `not_holder` means that there are none.
    pub async fn force_leave(
        &self,
        name: &str,
        owner: &str,
        by: Option<&str>,
        reason: &str,
    ) -> Result<Answer<ForceLeft>, CallError> {
        let body = ForceLeaveRequest { owner: owner.into(), reason: reason.into(), by: by.map(Into::into) };
        self.call(Request::post(lock_path(&lock_name(name)?, "/force-leave"), &body)).await
    }

    /// Removes an owner's waiters and revokes its holds up to a fence. Call it again while the response reports any as
    /// `remaining`.
    pub async fn force_release_all(
        &self,
        request: &ForceReleaseAllRequest,
    ) -> Result<Answer<OwnerReleased>, CallError> {
        self.slow_call(Request::post("/v1/holds/force-release", request)).await
    }

    /// Ends a session with all its holds and waits, without its token.
    pub async fn force_end_session(
        &self,
        id: &str,
        by: Option<&str>,
        reason: &str,
    ) -> Result<Answer<SessionEnded>, CallError> {
        let body = ForceEndSessionRequest { reason: reason.into(), by: by.map(Into::into) };
        self.slow_call(Request::post(session_path(id, "/force-end"), &body)).await
    }

    /// Clears the completed `once` run with this fence, or fails with `not_holder`.
    pub async fn clear_run(
        &self,
        name: &str,
        fence: u64,
        by: Option<&str>,
        reason: &str,
    ) -> Result<Answer<RunCleared>, CallError> {
        let body = ClearRunRequest { fence, reason: reason.into(), by: by.map(Into::into) };
        self.slow_call(Request::post(lock_path(&lock_name(name)?, "/clear-run"), &body)).await
    }

    /// Clears up to 1,000 completed runs. While the response has a `next`, call it again with that value as `after`.
    pub async fn clear_runs(&self, request: &ClearRunsRequest) -> Result<Answer<RunsCleared>, CallError> {
        self.slow_call(Request::post("/v1/runs/clear", request)).await
    }

    /// Changes a lock's number of permits. `no_limit` means that no client holds or waits for any.
    pub async fn set_limit(&self, name: &str, limit: u32) -> Result<Answer<LimitSet>, CallError> {
        let body = SetLimitRequest { limit: limit.into() };
        self.call(Request::post(lock_path(&lock_name(name)?, "/limit"), &body)).await
    }
}
