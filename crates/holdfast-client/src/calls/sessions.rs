//! Requests for sessions.

use std::time::Duration;

use holdfast_api::{
    OpenSessionRequest, Session, SessionEnded, SessionInfo, SessionList, SessionRenewed, SessionTokenRequest,
    Token,
};

use crate::client::Client;
use crate::http::request::{Request, session_path};
use crate::http::retry::RetryPolicy;
use crate::model::error::CallError;
use crate::model::options::{Consistency, SessionPage, SessionRef};
use crate::model::response::Answer;
use crate::time::clock::whole_ms;

impl Client {
    /// Opens a session, or renews the one that this token has opened. `session_expired` means that it has ended.
    pub async fn open_session(
        &self,
        token: &Token,
        owner: Option<String>,
        ttl: Option<Duration>,
    ) -> Result<Answer<Session>, CallError> {
        let owner = self.owner_or_default(owner, Some(token));
        let body =
            OpenSessionRequest { owner, token: Some(token.expose().into()), ttl_ms: ttl.map(whole_ms) };
        let response = self.call::<Session>(Request::post("/v1/sessions", &body)).await?;
        if response.token == *token { Ok(response) } else { Err(wrong_session()) }
    }

    /// Restarts a session's lease. `session_expired` and `session_not_found` mean that all its locks are lost. The response
    /// lists the locks that an operator has force-released.
    pub async fn renew_session(&self, session: &SessionRef) -> Result<Answer<SessionRenewed>, CallError> {
        self.renew_session_with(session, self.policy()).await
    }

    pub(crate) async fn renew_session_with(
        &self,
        session: &SessionRef,
        policy: RetryPolicy,
    ) -> Result<Answer<SessionRenewed>, CallError> {
        let response = self.call_with::<SessionRenewed>(request(session, "/renew"), policy).await?;
        if response.session.id == session.id && response.session.token == session.token {
            Ok(response)
        } else {
            Err(wrong_session())
        }
    }

    /// Ends a session with all its holds and waits. `session_expired` and `session_not_found` mean that it was lost before.
    pub async fn end_session(&self, session: &SessionRef) -> Result<Answer<SessionEnded>, CallError> {
        self.call(request(session, "/end")).await
    }

    /// Reads a live session with its holds and waits, or fails with `session_not_found`.
    pub async fn get_session(
        &self,
        id: &str,
        consistency: Consistency,
    ) -> Result<Answer<SessionInfo>, CallError> {
        self.call(Request::get(session_path(id, "")).consistency(consistency)).await
    }

    /// Lists the live sessions, oldest first.
    pub async fn list_sessions(
        &self,
        page: &SessionPage,
        consistency: Consistency,
    ) -> Result<Answer<SessionList>, CallError> {
        let request = Request::get("/v1/sessions").query("after", page.after.as_ref());
        self.call(request.query("limit", page.limit).consistency(consistency)).await
    }
}

fn request(session: &SessionRef, action: &str) -> Request {
    let body = SessionTokenRequest { token: session.token.expose().into() };
    Request::post(session_path(&session.id, action), &body)
}

fn wrong_session() -> CallError {
    CallError::Protocol("the response is for a different session".into())
}
