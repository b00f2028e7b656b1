//! Renews, releases and reads locks.

use std::time::Duration;

use holdfast_api::{
    AttemptRequest, AttemptStatus, CheckRequest, FenceCheck, Grant, GrantMany, Lock, LockList, PastHolds,
    ReleaseManyRequest, Released, ReleasedMany, RenewManyRequest, Token, Why,
};
use holdfast_core::Run;

use super::admission::DEADLINE_GRACE;
use super::target::Target;
use crate::client::Client;
use crate::http::request::{Request, lock_name, lock_path};
use crate::http::retry::RetryPolicy;
use crate::model::error::CallError;
use crate::model::options::{Consistency, Page};
use crate::model::response::Answer;
use crate::time::clock::whole_ms;

impl Client {
    /// Restarts a lease, with its current TTL or a new one.
    ///
    /// `lease_expired`, `lease_released`, `lease_forced` and `not_holder` mean that the lock is not held.
    pub async fn renew(
        &self,
        name: &str,
        token: &Token,
        ttl: Option<Duration>,
    ) -> Result<Answer<Grant>, CallError> {
        self.send_renewal(Target::One(lock_name(name)?).renew(token, ttl), token, self.policy()).await
    }

    /// Renews the named locks of a token, or all of them. If a named lock is not held, nothing is renewed.
    pub async fn renew_many(
        &self,
        token: &Token,
        names: Option<&[&str]>,
        ttl: Option<Duration>,
    ) -> Result<Answer<GrantMany>, CallError> {
        let (names, ttl_ms) = (lock_names(names)?, ttl.map(whole_ms));
        let body = RenewManyRequest { token: token.expose().into(), names, ttl_ms };
        self.send_renewal(Request::post("/v1/renew", &body), token, self.policy()).await
    }

    /// Releases a lock, or leaves its queue.
    ///
    /// `lease_expired`, `lease_forced` and `not_holder` mean that there was nothing to release.
    pub async fn release(&self, name: &str, token: &Token) -> Result<Answer<Released>, CallError> {
        self.call(Target::One(lock_name(name)?).release(token, Run::Incomplete)).await
    }

    /// Releases a lock and marks the run as completed. With `once`, no other run is granted in this period.
    pub async fn release_done(&self, name: &str, token: &Token) -> Result<Answer<Released>, CallError> {
        self.call(Target::One(lock_name(name)?).release(token, Run::Done)).await
    }

    /// Releases the named locks of a token, or all its holds and waits. If a named lock is not held, nothing is released.
    pub async fn release_many(
        &self,
        token: &Token,
        names: Option<&[&str]>,
    ) -> Result<Answer<ReleasedMany>, CallError> {
        let body = ReleaseManyRequest { token: token.expose().into(), names: lock_names(names)? };
        self.call(Request::post("/v1/release", &body)).await
    }

    /// Reads a lock. A name that was never used is a free lock.
    pub async fn get(&self, name: &str, consistency: Consistency) -> Result<Answer<Lock>, CallError> {
        self.call(Request::get(lock_path(&lock_name(name)?, "")).consistency(consistency)).await
    }

    /// Reads a lock once it has changed, or once `wait` is over. `since` is the `seq` of an earlier response; the default
    /// is now.
    pub async fn get_after(
        &self,
        name: &str,
        mut since: Option<u64>,
        wait: Duration,
    ) -> Result<Answer<Lock>, CallError> {
        let deadline_for =
            |wait: Duration| self.now().after(wait.max(self.shared.timeout)).after(DEADLINE_GRACE);
        let (end, deadline) = (self.now().after(wait), deadline_for(wait));
        // Several polls need the same `since`, or a change between two of them would be missed.
        if since.is_none() && wait > self.shared.long_poll {
            since = Some(self.get(name, Consistency::Linearizable).await?.seq);
        }
        loop {
            let sent = self.now();
            let poll = end.since(sent).min(self.shared.long_poll);
            let request = Request::get(lock_path(&lock_name(name)?, "")).query("since", since);
            let policy = RetryPolicy {
                first_timeout: poll + DEADLINE_GRACE,
                timeout_max: poll + RetryPolicy::TIMEOUT_MAX,
                ..RetryPolicy::until(deadline_for(poll).min(deadline))
            };
            match self.call_unlimited(request.query("wait_ms", Some(whole_ms(poll))), policy).await {
                Ok(_) if (sent.after(poll)..end).contains(&self.now()) => {}
                Err(CallError::Unanswered(_)) if self.now() < end => {}
                result => return result,
            }
        }
    }

    /// Lists the locks that have holders or waiters, sorted by name.
    pub async fn list(&self, page: &Page, consistency: Consistency) -> Result<Answer<LockList>, CallError> {
        let request = Request::get("/v1/locks")
            .query("prefix", page.prefix.as_ref())
            .query("after", page.after.as_ref());
        self.call(request.query("limit", page.limit).consistency(consistency)).await
    }

    /// Reads the state of an attempt whose response was lost.
    ///
    /// The cluster can still take back a grant that this read reports as held. Before you start work, renew the lock or retry
    /// the acquire with the same token.
    ///
    /// A request that is still in flight may take effect after the response `unknown`. To be sure, repeat the acquire with
    /// the same token.
    pub async fn look_up(&self, name: &str, token: &Token) -> Result<Answer<AttemptStatus>, CallError> {
        let body = AttemptRequest { token: token.expose().into() };
        self.call(Request::ask(lock_path(&lock_name(name)?, "/attempt"), &body)).await
    }

    /// Checks whether a fence belongs to a current hold. The response also has the lock's highest known fence.
    pub async fn check_fence(&self, name: &str, fence: u64) -> Result<Answer<FenceCheck>, CallError> {
        self.call(Request::ask(lock_path(&lock_name(name)?, "/check"), &CheckRequest { fence })).await
    }

    /// Lists the past holds of a lock, newest first. With `before`, only those with a lower fence.
    pub async fn history(
        &self,
        name: &str,
        limit: Option<usize>,
        before: Option<u64>,
    ) -> Result<Answer<PastHolds>, CallError> {
        let request = Request::get(lock_path(&lock_name(name)?, "/history"));
        self.call(request.query("limit", limit).query("before", before)).await
    }

    /// Explains why an acquire of this lock would have to wait.
    pub async fn why(&self, name: &str) -> Result<Answer<Why>, CallError> {
        self.call(Request::get(lock_path(&lock_name(name)?, "/why"))).await
    }
}

fn lock_names(names: Option<&[&str]>) -> Result<Option<Vec<String>>, CallError> {
    let checked = |name: &&str| lock_name(name).map(|name| name.as_str().to_owned());
    names.map(|names| names.iter().map(checked).collect()).transpose()
}
