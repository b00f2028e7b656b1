//! Wraps every operation with authorization and auditing, and cancels waits that lose their permission.

mod authorize;
mod caller;
mod commands;
mod refusal;
mod token;

use std::sync::Arc;

use futures_util::future::BoxFuture;
use futures_util::{Stream, StreamExt};
use holdfast_replica::requests::Delivery;

pub(crate) use self::commands::CommandCheck;
use crate::context::RequestContext;
use crate::error::ServiceResult;
use crate::operation::{Effect, Operation, Scope};
use crate::overview::Selection;
use crate::service::Service;

/// The immediate result of an acquire.
pub enum AcquireResult<'a, G> {
    /// The caller holds the lock.
    Granted(UndeliveredGrant<G>),
    /// The caller has a place in the queue. A protocol can free its buffers before it awaits this.
    Queued(Queued<'a, G>),
}

/// A grant that has not been delivered to the client yet.
#[derive(Debug)]
pub struct UndeliveredGrant<G> {
    /// What the client is told.
    pub grant: G,
    /// The grant is given up if this is dropped before [`Delivery::delivered`].
    pub delivery: Delivery,
}

/// The wait for a lock. It fails if the caller loses its permission. Dropping it leaves the queue.
pub type Queued<'a, G> = BoxFuture<'a, ServiceResult<UndeliveredGrant<G>>>;

impl Service {
    /// Does the work of an operation if the caller may ask for it, and audits the result.
    pub(crate) async fn run<T, F: Future<Output = ServiceResult<T>>>(
        &self,
        context: &RequestContext,
        operation: Operation,
        scope: Scope<'_>,
        work: impl FnOnce() -> F,
    ) -> ServiceResult<T> {
        context.finish(self.checked(context, operation, &scope, work).await)
    }

    /// Like [`Service::run`]. A queued call is audited when its wait ends.
    pub(crate) async fn run_acquire<
        'a,
        G: Send + 'a,
        F: Future<Output = ServiceResult<AcquireResult<'a, G>>>,
    >(
        &'a self,
        context: &'a RequestContext,
        operation: Operation,
        scope: Scope<'a>,
        work: impl FnOnce() -> F,
    ) -> ServiceResult<AcquireResult<'a, G>> {
        match self.checked(context, operation, &scope, work).await {
            Ok(AcquireResult::Queued(wait)) => Ok(AcquireResult::Queued(Box::pin(async move {
                context.finish(self.until_revoked(context, operation, &scope, wait).await)
            }))),
            decided => context.finish(decided),
        }
    }

    async fn checked<T, F: Future<Output = ServiceResult<T>>>(
        &self,
        context: &RequestContext,
        operation: Operation,
        scope: &Scope<'_>,
        work: impl FnOnce() -> F,
    ) -> ServiceResult<T> {
        self.admit(context, operation, scope).await?;
        let result = work().await;
        if operation.effect() == Effect::Reads {
            // The node may have caught up for this read, and learned of a newer access policy.
            self.authorize(context, operation, scope)?;
        }
        result
    }

    /// Waits, but fails if the caller loses its permission or its identity token expires. A grant that arrives after
    /// that is released.
    pub(crate) async fn until_revoked<T>(
        &self,
        context: &RequestContext,
        operation: Operation,
        scope: &Scope<'_>,
        wait: BoxFuture<'_, ServiceResult<T>>,
    ) -> ServiceResult<T> {
        tokio::select! {
            biased;
            result = wait => self.authorize(context, operation, scope).and(token::time_left(context, operation)).and(result),
            error = self.revoked(context, operation, scope) => Err(error),
        }
    }

    /// Ends a stream of [`Operation::Watch`] when its caller loses the permission. Each item is checked too, because it can be
    /// ready before the notification of the new access policy.
    pub(crate) fn while_allowed<S: Stream<Item: Send> + Send + Unpin>(
        self: Arc<Self>,
        context: RequestContext,
        selection: Selection,
        stream: S,
    ) -> impl Stream<Item = S::Item> {
        futures_util::stream::unfold((self, context, selection, stream), |mut state| async move {
            let (service, context, selection, stream) = &mut state;
            let next = Box::pin(async { Ok(stream.next().await) });
            let item =
                service.until_revoked(context, Operation::Watch, &Scope::Selection(selection), next).await;
            let item = item.inspect_err(|error| context.audit_revocation(error)).ok()??;
            Some((item, state))
        })
    }
}
