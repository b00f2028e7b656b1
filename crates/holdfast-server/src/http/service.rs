//! One request from its head to its answer: id, route, limits, handler, log line, spans and numbers.

use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use holdfast_api::{ErrorCode, InvalidArgument};
use holdfast_core::{LockName, Wait};
use holdfast_replica::runtime::request_timing::{self, Step, StepKind};
use holdfast_replica::start::NodeReplica;
use http_body::Body;
use hyper::HeaderMap;
use hyper::body::Incoming;
use hyper::header::{ALLOW, CONNECTION, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, StatusCode, Version};
use opentelemetry::Context;

use super::answer::{Answer, AnswerBody, without_body};
use super::elections;
use super::failure::Failure;
use super::handlers::{Asking, Handled, TellGrant};
use super::origin::{PageHosts, Side};
use super::percent::decode_segment;
use super::request_body::{check_announced_len, discard};
use super::request_id::{RequestIds, X_REQUEST_ID};
use super::request_log::{Answered, RequestLog};
use super::route::{self, Destination, Route};
use super::{
    backups, handlers, json, many, membership, readiness, session_handlers, steering, terraform, watching,
};
use crate::ailments::Ailments;
use crate::context::{Public, RequestContext};
use crate::long_calls::LongCalls;
use crate::metrics::{Asked, Cut, HttpMetrics, LockMetrics};
use crate::openapi;
use crate::scheduled::BackupNumbers;
use crate::socket::ConnectionState;
use crate::traces::{Traced, Traces};

/// What every connection of a node shares.
#[derive(Debug)]
pub(crate) struct Service {
    pub(super) replica: NodeReplica,
    pub(crate) metrics: Arc<HttpMetrics>,
    pub(crate) ailments: Ailments,
    pub(crate) long_calls: Arc<LongCalls>,
    pub(super) locks: Arc<LockMetrics>,
    pub(super) backups: Arc<BackupNumbers>,
    pub(super) version: &'static str,
    pub(super) description: Bytes,
    ids: RequestIds,
    page_hosts: PageHosts,
    log: RequestLog,
    /// None where no collector is given.
    traces: Option<Traces>,
    closing: AtomicBool,
}

/// A request while it is worked on.
#[derive(Debug)]
pub(super) struct Call {
    pub(super) head: Parts,
    connection: Arc<ConnectionState>,
}

/// How far a request has come.
pub(super) enum Stage<'a> {
    Answered(Answer),
    /// All that is left is to wait, perhaps for long, and nothing of the request itself is needed for it.
    Waits(BoxFuture<'a, Handled>),
}

/// What there is to tell of a request that was answered.
struct Told<'a> {
    method: &'a Method,
    route: Option<Route>,
    code: Option<ErrorCode>,
    took: Duration,
    steps: &'a [Step],
    public: Public,
    /// Of its trace; none where there are no traces.
    parent: Option<Context>,
}

impl Service {
    pub(crate) fn new(
        replica: NodeReplica,
        version: &'static str,
        id_prefix: u32,
        page_hosts: PageHosts,
        log: RequestLog,
        traces: Option<Traces>,
    ) -> Self {
        Self {
            locks: Arc::new(LockMetrics::new(replica.metric_prefixes().clone())),
            replica,
            backups: Arc::default(),
            metrics: Arc::default(),
            ailments: Ailments::default(),
            long_calls: Arc::default(),
            version,
            description: openapi::describe().into(),
            ids: RequestIds::new(id_prefix),
            page_hosts,
            log,
            traces,
            closing: AtomicBool::new(false),
        }
    }

    /// A client has connected; it counts until the value is dropped.
    pub(crate) fn connected(&self) -> impl Drop + use<'_> {
        self.metrics.connected()
    }

    /// What has come of the backups that the node takes by itself.
    pub(crate) fn backup_numbers(&self) -> Arc<BackupNumbers> {
        self.backups.clone()
    }

    /// The node's replica.
    pub(crate) fn replica(&self) -> &NodeReplica {
        &self.replica
    }

    /// From now on this node is not ready.
    pub(crate) fn close(&self) {
        self.closing.store(true, Ordering::Relaxed);
    }

    /// Whether it was told to close.
    pub(crate) fn is_closing(&self) -> bool {
        self.closing.load(Ordering::Relaxed)
    }

    /// Answers a request, whatever it is. Dropped before the end, it means that the client has hung up.
    ///
    /// The request is on the heap, since the future would have room for it, twice, for as long as it waits.
    pub(crate) async fn answer(
        self: Arc<Self>,
        request: Box<Request<Incoming>>,
        connection: Arc<ConnectionState>,
    ) -> Answer {
        let has_body = !request.body().is_end_stream();
        let in_flight = connection.begin();
        let begun = Instant::now();
        let destination = route::find(request.method(), request.uri().path());
        let route = match destination {
            Destination::Found(route, _) => Some(route),
            Destination::BelowLocks | Destination::Nowhere => None,
        };
        let observed = self.metrics.begin(route);
        let context = self.context(request.headers(), destination);
        let (method, version) = (request.method().clone(), request.version());
        let parent = self.traces.as_ref().map(|traces| traces.parent(request.headers()));
        let (head, body) = (*request).into_parts();
        // On the heap, since a request that only waits needs nothing of it any more.
        let call = Call { head, connection: connection.clone() };
        let dispatched = Box::pin(self.dispatch(call, connection.side(), body));
        // It stays where it is: whatever is around it only points to it.
        let work = pin!(contained(async move {
            match dispatched.await? {
                Stage::Answered(answer) => Ok(answer),
                Stage::Waits(wait) => Ok(wait.await?.into_answer()),
            }
        }));
        let waits = {
            let connection = connection.clone();
            move |step| connection.note_wait(step == StepKind::QueueWait)
        };
        let recorded = request_timing::record(move || begun.elapsed(), waits, work);
        let ((result, steps), mut public, spare_id) = context.scope(recorded).await;
        connection.note_wait(false);
        let code = result.as_ref().err().map(Failure::code);
        let took = begun.elapsed();
        observed.answered(code, took);
        connection.note_unread_body(has_body && code.is_some_and(leaves_body_unread));
        let mut answer = result.unwrap_or_else(|failure| failure.into_answer(&public.id));
        answer.headers_mut().insert(X_REQUEST_ID, public.id.clone());
        if connection.is_to_close() && version != Version::HTTP_2 {
            answer.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
        }
        // Whether the id is a secret, only a body could have said that was not read: others do not get to see it.
        if let Some(spare_id) = spare_id.filter(|_| has_body) {
            public = Public { id: spare_id, lock: None };
        }
        self.tell(Told { method: &method, route, code, took, steps: &steps, public, parent });
        answer.body_mut().note_in_flight(in_flight);
        if method == Method::HEAD { without_body(answer) } else { answer }
    }

    /// What is known of a request before anything is done for it.
    fn context(&self, headers: &HeaderMap, destination: Destination<'_>) -> RequestContext {
        // The name is decoded only where somebody is going to see it.
        let shows_names = self.traces.is_some() || tracing::enabled!(tracing::Level::DEBUG);
        let name = match destination {
            Destination::Found(route, name) if shows_names && route.template().contains("{name}") => {
                lock_name(name).ok().map(|name| name.as_str().to_owned())
            }
            _ => None,
        };
        let (id, spare_id) = match self.ids.given(headers) {
            Some(id) => (id, Some(self.ids.make())),
            None => (self.ids.make(), None),
        };
        RequestContext::new(self.replica.node_id(), Public { id, lock: name }, spare_id)
    }

    /// Tells of a request that was answered, in the log and in its trace.
    fn tell(&self, told: Told<'_>) {
        let Told { method, route, code, took, steps, public, parent } = told;
        let method = method.as_str();
        let route = route.map(Route::label);
        if let Some((traces, parent)) = self.traces.as_ref().zip(parent) {
            let lock = public.lock.clone();
            let request_id = public.id.to_str().unwrap_or_default();
            traces.answered(&Traced { method, route, lock, request_id, code, took, steps, parent });
        }
        let name = public.lock.clone();
        RequestContext::new(self.replica.node_id(), public, None).scope_sync(|| {
            let (route, name) = (route.unwrap_or("none"), name.as_deref());
            self.log.answered(&Answered { method, route, name, code, took, steps });
        });
    }

    async fn dispatch(&self, call: Call, side: Side, body: Incoming) -> Result<Stage<'_>, Failure> {
        self.page_hosts.check(&call.head, side)?;
        #[cfg(feature = "next-version")]
        if call.head.uri.path() == "/debug/mark" {
            return Ok(Stage::Answered(handlers::mark(self).await?.into_answer()));
        }
        let (route, name) = match route::find(&call.head.method, call.head.uri.path()) {
            Destination::Found(route, name) => (route, name),
            Destination::BelowLocks => return Err(bare_slash()),
            Destination::Nowhere => return Err(nowhere()),
        };
        match (&call.head.method, route.method()) {
            // Load balancers look after nodes with this method (HAProxy does by default), and go by the status.
            (&Method::OPTIONS, _) if route == Route::Readyz => {}
            (&Method::OPTIONS, _) => return Ok(Stage::Answered(options(route))),
            (asked, takes) if *asked == takes => {}
            (&Method::HEAD, Method::GET) => {}
            _ => return Err(Failure::method_not_allowed(route.allow())),
        }
        if let Err(failure) = check_announced_len(&call.head.headers) {
            if call.head.version == Version::HTTP_2 {
                discard(body).await;
            }
            return Err(failure);
        }
        self.handle(&call, route, name, body).await
    }

    async fn handle(
        &self,
        call: &Call,
        route: Route,
        name: &str,
        body: Incoming,
    ) -> Result<Stage<'_>, Failure> {
        let handled = match route {
            Route::Acquire => {
                let lock = lock_name(name)?;
                let asked = self.locks.asked(lock.as_str());
                let attempt = async { self.with_room(call, handlers::attempt(call, lock, body).await?) };
                let attempt = counted_if_refused(asked, attempt).await?;
                return Ok(self.wait(attempt, json::grant));
            }
            Route::Renew => handlers::renew(self, call, lock_name(name)?, body).await,
            Route::Release => handlers::release(self, call, lock_name(name)?, body).await,
            Route::SetLimit => handlers::set_limit(self, call, lock_name(name)?, body).await,
            Route::Get => handlers::get(self, call, lock_name(name)?).await,
            Route::List => handlers::list(self, call).await,
            Route::Cluster => handlers::cluster(self, call).await,
            Route::Livez => handlers::livez(call),
            Route::Readyz => readiness::readyz(self, call),
            Route::Metrics => handlers::metrics(self, call),
            Route::OpenApi => handlers::openapi(self, call),
            Route::Digest => handlers::digest(self, call).await,
            Route::Campaign => {
                let election = lock_name(name)?;
                let asked = self.locks.asked(election.as_str());
                let attempt = async { self.with_room(call, elections::attempt(call, election, body).await?) };
                let attempt = counted_if_refused(asked, attempt).await?;
                return Ok(self.wait(attempt, elections::leadership));
            }
            Route::RenewLead => elections::renew(self, call, lock_name(name)?, body).await,
            Route::Proclaim => elections::proclaim(self, call, lock_name(name)?, body).await,
            Route::Resign => elections::resign(self, call, lock_name(name)?, body).await,
            Route::HandOver => elections::hand_over(self, call, lock_name(name)?, body).await,
            Route::GetElection => elections::get(self, call, lock_name(name)?).await,
            Route::AcquireMany => return many::acquire(self, call, body).await,
            Route::RenewMany => many::renew(self, call, body).await,
            Route::ReleaseMany => many::release(self, call, body).await,
            Route::OpenSession => session_handlers::open(self, call, body).await,
            Route::RenewSession => session_handlers::renew(self, call, name, body).await,
            Route::EndSession => session_handlers::end(self, call, name, body).await,
            Route::GetSession => session_handlers::get(self, call, name).await,
            Route::ListSessions => session_handlers::list(self, call).await,
            Route::Events => watching::events(self, call).await,
            Route::LookUp => steering::look_up(self, call, lock_name(name)?, body).await,
            Route::CheckFence => steering::check(self, call, lock_name(name)?, body).await,
            Route::ForceRelease => steering::force_release(self, call, lock_name(name)?, body).await,
            Route::ForceLeave => steering::force_leave(self, call, lock_name(name)?, body).await,
            Route::History => watching::history(self, call, lock_name(name)?).await,
            Route::Why => watching::why(self, call, lock_name(name)?).await,
            // On the heap, since they are larger than all others: every request would have room for them.
            Route::Join => Box::pin(membership::join(self, call, body)).await,
            Route::RemoveMember => Box::pin(membership::remove(self, call, name, body)).await,
            Route::Transfer => Box::pin(membership::transfer(self, call, body)).await,
            Route::Backup => backups::backup(self, call).await,
            Route::TerraformLock => Box::pin(terraform::lock(self, call, lock_name(name)?, body)).await,
            Route::TerraformUnlock => Box::pin(terraform::unlock(self, call, lock_name(name)?, body)).await,
        };
        Ok(Stage::Answered(handled?.into_answer()))
    }

    /// The same attempt, unless it is to wait and there is no room for that.
    fn with_room(&self, call: &Call, asking: Asking) -> Result<Asking, Failure> {
        if asking.0.wait != Wait::NONE {
            self.begin_long_call(call)?;
        }
        Ok(asking)
    }

    /// To be asked before a call waits for long.
    pub(super) fn begin_long_call(&self, call: &Call) -> Result<(), Failure> {
        if call.connection.begin_long_call(&self.long_calls) {
            return Ok(());
        }
        self.metrics.cut(Cut::Room); // Its connection is closed behind the answer.
        let detail = format!(
            "This node has {} connections whose clients wait, and no room for more of them. Ask another node.",
            self.long_calls.max()
        );
        Err(Failure::new(ErrorCode::NoLeader, detail))
    }

    /// Takes a lock, or waits for it.
    fn wait<'a>(&'a self, (asked, attempt): (Asked<'a>, Asking), tell: TellGrant) -> Stage<'a> {
        Stage::Waits(Box::pin(counted(asked, handlers::take(self, attempt, tell))))
    }
}

/// What an acquire asks for, which is counted at once if there is something wrong with it.
async fn counted_if_refused<'a>(
    asked: Asked<'a>,
    attempt: impl Future<Output = Result<Asking, Failure>>,
) -> Result<(Asked<'a>, Asking), Failure> {
    match attempt.await {
        Ok(attempt) => Ok((asked, attempt)),
        Err(failure) => {
            asked.answered(Some(failure.code()));
            Err(failure)
        }
    }
}

/// An acquire, counted by what comes of it.
fn counted(asked: Asked<'_>, acquire: impl Future<Output = Handled>) -> impl Future<Output = Handled> {
    acquire.inspect(|handled| asked.answered(handled.as_ref().err().map(Failure::code)))
}

/// A panic is this one request's failure. Nothing of it is used afterwards: what is shared is the replica's, which has
/// no state that a cancelled or panicked call could leave half changed.
fn contained(
    work: impl Future<Output = Result<Answer, Failure>>,
) -> impl Future<Output = Result<Answer, Failure>> {
    AssertUnwindSafe(work).catch_unwind().map(|done| done.unwrap_or_else(|_| Err(Failure::bug())))
}

/// Whether a request is refused with this code before all of its body was read.
fn leaves_body_unread(code: ErrorCode) -> bool {
    use ErrorCode::{ForeignOrigin, InvalidArgument, MethodNotAllowed, NotFound, RequestTimeout, TooLarge};
    matches!(code, ForeignOrigin | InvalidArgument | MethodNotAllowed | NotFound | RequestTimeout | TooLarge)
}

fn lock_name(raw: &str) -> Result<LockName, InvalidArgument> {
    let text = decode_segment(raw).map_err(|error| InvalidArgument::new("name", error))?;
    LockName::new(&text).map_err(|error| {
        let rule = "a lock's name has 1 to 512 bytes of UTF-8 without control characters";
        InvalidArgument::new("name", format_args!("{error}; {rule}"))
    })
}

fn options(route: Route) -> Answer {
    let mut answer = Response::new(AnswerBody::default());
    *answer.status_mut() = StatusCode::NO_CONTENT;
    answer.headers_mut().insert(ALLOW, HeaderValue::from_static(route.allow()));
    answer
}

fn nowhere() -> Failure {
    Failure::new(ErrorCode::NotFound, "There is nothing at this path; GET /openapi.json tells what there is.")
}

fn bare_slash() -> Failure {
    Failure::new(
        ErrorCode::NotFound,
        "There is nothing at this path. If the name of the lock contains a slash, percent-encode it as %2F.",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_panic_becomes_a_problem_and_not_a_cut_connection() {
        let failure = contained(async { panic!("a bug") }).await.unwrap_err();
        assert_eq!(failure.code(), ErrorCode::Internal);
        let answer = failure.into_answer(&HeaderValue::from_static("7"));
        assert_eq!(answer.status(), StatusCode::INTERNAL_SERVER_ERROR);
    }
}
