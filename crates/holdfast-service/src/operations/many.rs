//! Acquiring, renewing and releasing several locks in one request.

use std::sync::Arc;
use std::time::Duration;

use holdfast_api::{
    ErrorCode, GrantMany, GrantedLock, InvalidArgument, ReleasedLock, ReleasedMany, SLOTS_GRANTED_MAX, Token,
};
use holdfast_core::command::{ReleaseMany, RenewMany};
use holdfast_core::{
    AttemptRef, Item, LockList, LockListError, LockName, MANY_MAX, ManyGrant, Owner, Rejection, Share,
    TokenAttempts, Ttl, Wait,
};
use holdfast_replica::requests::{CallFailure, Consistency, ManyAttempt};
use holdfast_replica::runtime::Overload;

use super::locks::wait_timeout;
use crate::checks::AcquireResult;
use crate::context::RequestContext;
use crate::error::{ServiceError, ServiceResult};
use crate::operation::{Operation, Scope};
use crate::service::Service;
use crate::token_hashes::{attempt_key, many_key, token_or_new};

/// How long a call waits for a permit to search for the locks of its token.
const SEARCH_QUEUE_TIMEOUT: Duration = Duration::from_secs(2);

impl Service {
    /// Takes up to 64 locks atomically, or joins all their queues.
    pub async fn acquire_many<'a>(
        &'a self,
        context: &'a RequestContext,
        (locks, token, owner, ttl, wait): (Vec<(LockName, Share)>, Option<Token>, Owner, Ttl, Wait),
    ) -> ServiceResult<AcquireResult<'a, GrantMany>> {
        let names: Arc<[LockName]> = locks.iter().map(|(lock, _)| lock.clone()).collect();
        self.run_acquire(context, Operation::AcquireMany, Scope::Locks(names.clone()), || async move {
            let token = token_or_new(token)?;
            let items = locks.into_iter().map(|(lock, share)| Item { part: attempt_ref(lock, &token), share });
            let (key, items) = (many_key(&token), lock_list(items, "locks")?);
            let counters: Vec<_> =
                names.iter().map(|lock| self.lock_metrics.begin_acquire(lock.as_str())).collect();
            let attempt = ManyAttempt { key, items, owner, ttl, wait, caller: context.caller() };
            let started = self.replica.start_acquire_many(attempt).await;
            let timeout = move || {
                let detail =
                    "The locks did not all become free before the wait timed out. The attempt has left all queues.";
                let blocker = self.replica.blocker(&*names);
                wait_timeout(detail, blocker.map(|(lock, why)| Rejection::Of { lock, why: Box::new(why) }))
            };
            self.acquired(context, started, counters, |grant| grant_many(token, &grant), timeout)
        })
        .await
    }

    /// Renews all locks of a token, or the named ones.
    pub async fn renew_many(
        &self,
        context: &RequestContext,
        token: Token,
        ttl: Option<Ttl>,
        names: Option<Vec<LockName>>,
    ) -> ServiceResult<GrantMany> {
        self.run(context, Operation::RenewMany, Scope::Any, || async move {
            let has_names = names.is_some();
            let mut renewed = self.renew_attempts(context, &token, named(names, &token)?, ttl).await;
            if !has_names && renewed.as_ref().is_err_and(|error| error.code() == ErrorCode::NotHolder) {
                let TokenAttempts { holds, ended, .. } = self.search(&token).await?;
                if let Some(found) = to_lock_list([holds, ended].concat())? {
                    renewed = self.renew_attempts(context, &token, Some(found), ttl).await;
                }
            }
            Ok(grant_many(token, &renewed?))
        })
        .await
    }

    async fn renew_attempts(
        &self,
        context: &RequestContext,
        token: &Token,
        named: Option<LockList<AttemptRef>>,
        ttl: Option<Ttl>,
    ) -> ServiceResult<ManyGrant> {
        let key = many_key(token);
        let parts = match &named {
            Some(parts) => parts.iter().cloned().collect(),
            None => self.replica.parts_of_many(&key),
        };
        self.require_hold(context, parts.iter().map(|part| &part.lock))?;
        let margins: Vec<_> = parts.iter().map(|part| self.replica.lease_margin(part)).collect();
        let grant = self.replica.propose(RenewMany { key, named, ttl }).await?;
        for (part, margin) in parts.iter().zip(margins) {
            self.lock_metrics.renewed(part.lock.as_str(), margin);
        }
        Ok(grant)
    }

    /// Releases all locks of a token, or the named ones.
    pub async fn release_many(
        &self,
        context: &RequestContext,
        token: &Token,
        names: Option<Vec<LockName>>,
    ) -> ServiceResult<ReleasedMany> {
        self.run(context, Operation::ReleaseMany, Scope::Any, || async move {
            let (key, has_names) = (many_key(token), names.is_some());
            let mut released = self.replica.propose(ReleaseMany { key, named: named(names, token)? }).await;
            if !has_names && released == Err(CallFailure::Rejected(Rejection::NotHolder)) {
                let TokenAttempts { holds, waits, ended } = self.search(token).await?;
                if let Some(found) = to_lock_list([holds, waits, ended].concat())? {
                    released = self.replica.propose(ReleaseMany { key, named: Some(found) }).await;
                }
            }
            let fences = released?;
            let locks = fences.iter().map(|(lock, fence)| ReleasedLock {
                name: lock.to_string(),
                fence: fence.map(|fence| fence.0),
            });
            Ok(ReleasedMany { released: true, locks: locks.collect() })
        })
        .await
    }

    /// Finds the locks that a token has acquired one by one, on a blocking thread.
    async fn search(&self, token: &Token) -> ServiceResult<TokenAttempts> {
        let search = self.replica.read(Consistency::Linearizable, |table, _| table.token_search()).await?;
        let permit = tokio::time::timeout(SEARCH_QUEUE_TIMEOUT, self.token_searches.wait(&[])).await;
        let permit = permit.map_err(|_| self.replica.overloaded(Overload::TokenSearches))?;
        let token = token.clone();
        let found = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            search.run(|lock| attempt_key(lock, &token))
        });
        Ok(found.await?)
    }
}

fn grant_many(token: Token, grant: &ManyGrant) -> GrantMany {
    let grants = grant.fences.iter().map(|(lock, fence)| GrantedLock {
        name: lock.to_string(),
        fence: fence.0,
        slots: grant.slots_of(*fence).listed(SLOTS_GRANTED_MAX),
    });
    GrantMany { token, ttl_ms: grant.ttl.ms(), expires_in_ms: grant.expires_in_ms, grants: grants.collect() }
}

/// The result of a search as the list of one command; none if it is empty.
fn to_lock_list(parts: Vec<AttemptRef>) -> ServiceResult<Option<LockList<AttemptRef>>> {
    if parts.len() > MANY_MAX {
        let why = format!(
            "is required: the token has {} locks, and the limit per request is {MANY_MAX}",
            parts.len()
        );
        return Err(InvalidArgument::new("names", why).into());
    }
    Ok(LockList::new(parts).ok())
}

fn named(names: Option<Vec<LockName>>, token: &Token) -> Result<Option<LockList<AttemptRef>>, ServiceError> {
    let parts = |names: Vec<_>| lock_list(names.into_iter().map(|name| attempt_ref(name, token)), "names");
    names.map(parts).transpose()
}

fn attempt_ref(lock: LockName, token: &Token) -> AttemptRef {
    AttemptRef { key: attempt_key(&lock, token), lock }
}

fn lock_list<T: holdfast_core::OfLock>(
    list: impl Iterator<Item = T>,
    field: &'static str,
) -> Result<LockList<T>, ServiceError> {
    Ok(LockList::new(list.collect()).map_err(|error| match error {
        LockListError::Twice(at) => {
            InvalidArgument::new(format!("{field}[{at}]"), "is a duplicate of an earlier lock")
        }
        LockListError::Len(_) => InvalidArgument::new(field, error),
    })?)
}
