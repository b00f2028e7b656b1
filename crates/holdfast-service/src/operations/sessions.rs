//! Sessions: one lease shared by many locks.

use holdfast_access::{Permission, RequiredPermission};
use holdfast_api::{
    Fenced, Session, SessionEnded, SessionInfo, SessionList, SessionRenewed, SessionSummary, Token,
    parse_session_id,
};
use holdfast_core::command::{EndSession, OpenSession, RenewSession};
use holdfast_core::{LockName, Owner, Rejection, SessionDetail, SessionGrant, SessionId, SessionPage, Ttl};
use holdfast_replica::requests::Consistency;

use crate::context::RequestContext;
use crate::error::ServiceResult;
use crate::operation::{Operation, Scope};
use crate::service::Service;
use crate::token_hashes::{session_key, session_ref, token_or_new};

/// How many sessions are looked at in one step of the search for those that a caller may see.
const SEARCH_STEP: usize = 256;

impl Service {
    /// Opens a session.
    pub async fn open_session(
        &self,
        context: &RequestContext,
        token: Option<Token>,
        owner: Owner,
        ttl: Ttl,
    ) -> ServiceResult<Session> {
        self.run(context, Operation::OpenSession, Scope::Any, || async move {
            let token = token_or_new(token)?;
            // Opening a session again renews it.
            self.authorize_renewal(context, &token).await?;
            let open = OpenSession { key: session_key(&token), owner, ttl, caller: context.caller() };
            let opened = self.replica.propose(open).await;
            let grant = opened.map_err(|failure| self.rejection_for(context, failure.into()))?;
            Ok(session(token, &grant))
        })
        .await
    }

    /// Resets a session's lease to its TTL.
    pub async fn renew_session(
        &self,
        context: &RequestContext,
        id: &str,
        token: Token,
    ) -> ServiceResult<SessionRenewed> {
        self.run(context, Operation::RenewSession, Scope::Any, || async move {
            self.authorize_renewal(context, &token).await?;
            let (grant, forced) =
                self.replica.propose(RenewSession { session: session_ref(id, &token)? }).await?;
            let forced = forced.iter().map(|(lock, fence)| Fenced { name: lock.to_string(), fence: fence.0 });
            Ok(SessionRenewed { session: session(token, &grant), forced: forced.collect() })
        })
        .await
    }

    /// A renewal extends all holds of the session, so it needs permission for each.
    async fn authorize_renewal(&self, context: &RequestContext, token: &Token) -> ServiceResult<()> {
        if self.replica.access().revision == 0 {
            return Ok(());
        }
        // A local read suffices, because local state is as recent as the access policy that this node enforces.
        let consistency =
            if self.replica.has_recovered() { Consistency::Stale } else { Consistency::Linearizable };
        let key = session_key(token);
        self.require_hold(
            context,
            &self.replica.read(consistency, |table, _| table.session_holds(&key)).await?,
        )
    }

    /// Ends a session with all its holds and waits, atomically.
    pub async fn end_session(
        &self,
        context: &RequestContext,
        id: String,
        token: &Token,
    ) -> ServiceResult<SessionEnded> {
        self.run(context, Operation::EndSession, Scope::Any, || async move {
            let released = self.replica.propose(EndSession { session: session_ref(&id, token)? }).await?;
            Ok(SessionEnded { id, ended: true, released })
        })
        .await
    }

    /// Shows a session with its holds and waits. One that the caller may not see is not found.
    pub async fn get_session(
        &self,
        context: &RequestContext,
        id: &str,
        consistency: Consistency,
    ) -> ServiceResult<SessionInfo> {
        self.run(context, Operation::GetSession, Scope::Any, || async move {
            let id = parse_session_id(id).ok_or(Rejection::SessionNotFound)?;
            self.wait_to_read(|table| table.session_rows(id)).await?;
            let detail = self.replica.read(consistency, |table, now| table.session(id, now)).await?;
            let detail =
                detail.filter(|detail| self.may_see(context, detail)).ok_or(Rejection::SessionNotFound)?;
            let names = |names: &[LockName]| names.iter().map(LockName::to_string).collect();
            let (mut holds, mut waits) = (names(&detail.holds), names(&detail.waits));
            let hidden =
                self.retain_readable(context, &mut holds) + self.retain_readable(context, &mut waits);
            Ok(SessionInfo {
                id: detail.session.id.to_string(),
                owner: detail.session.owner.to_string(),
                ttl_ms: detail.session.ttl.ms(),
                expires_in_ms: detail.session.expires_in_ms,
                caller: detail.session.owner.caller().map(Into::into),
                hidden: (hidden > 0).then_some(hidden),
                holds,
                waits,
                seq: detail.seq,
                stale: consistency == Consistency::Stale,
            })
        })
        .await
    }

    /// Lists the open sessions that the caller may see, oldest first.
    pub async fn list_sessions(
        &self,
        context: &RequestContext,
        after: Option<SessionId>,
        limit: usize,
        consistency: Consistency,
    ) -> ServiceResult<SessionList> {
        self.run(context, Operation::ListSessions, Scope::Any, || async move {
            self.wait_to_read(|table| limit.min(table.sessions_len() as usize)).await?;
            let mut page =
                self.replica.read(consistency, |table, now| table.list_sessions(after, limit, now)).await?;
            if !self.may_read_all(context) {
                page = self.visible_sessions(context, page, limit).await?;
            }
            let summaries = page.sessions.iter().map(|session| SessionSummary {
                id: session.id.to_string(),
                owner: session.owner.to_string(),
                ttl_ms: session.ttl.ms(),
                expires_in_ms: session.expires_in_ms,
                caller: session.owner.caller().map(Into::into),
                held: session.held,
                waiting: session.waiting,
            });
            Ok(SessionList {
                sessions: summaries.collect(),
                next: page.next.map(|id| id.to_string()),
                seq: page.seq,
                stale: consistency == Consistency::Stale,
            })
        })
        .await
    }

    /// Leaves out what the caller may not see, and fills the page from the sessions after it. The state is locked for one
    /// session at a time, so grants go on during a long search.
    async fn visible_sessions(
        &self,
        context: &RequestContext,
        mut step: SessionPage,
        limit: usize,
    ) -> ServiceResult<SessionPage> {
        let mut page = SessionPage { sessions: Vec::new(), next: None, seq: step.seq };
        loop {
            for session in step.sessions {
                let detail = self
                    .replica
                    .read(Consistency::Stale, |table, now| table.session(session.id, now))
                    .await?;
                if !detail.is_some_and(|detail| self.may_see(context, &detail)) {
                    continue;
                }
                if page.sessions.len() == limit {
                    return Ok(SessionPage { next: page.sessions.last().map(|last| last.id), ..page });
                }
                page.sessions.push(session);
            }
            let after @ Some(_) = step.next else { return Ok(page) };
            tokio::task::yield_now().await;
            step = self
                .replica
                .read(Consistency::Stale, |table, now| table.list_sessions(after, SEARCH_STEP, now))
                .await?;
        }
    }

    /// A caller sees its own sessions, and those that hold or wait for a lock that it may read.
    pub(super) fn may_see(&self, context: &RequestContext, detail: &SessionDetail) -> bool {
        let is_own = context
            .caller()
            .is_some_and(|caller| detail.session.owner.caller() == Some(caller.name.as_str()));
        let is_readable =
            |lock: &LockName| self.may(context, RequiredPermission::Lock(Permission::Read, lock.as_str()));
        is_own || self.may_read_all(context) || detail.holds.iter().chain(&detail.waits).any(is_readable)
    }

    fn may_read_all(&self, context: &RequestContext) -> bool {
        self.may(context, RequiredPermission::Prefix(Permission::Read, ""))
    }
}

fn session(token: Token, grant: &SessionGrant) -> Session {
    Session {
        id: grant.id.to_string(),
        owner: grant.owner.to_string(),
        token,
        ttl_ms: grant.ttl.ms(),
        expires_in_ms: grant.expires_in_ms,
    }
}
