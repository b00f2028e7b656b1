//! The table of all routes. The handlers are in one file per topic.

mod access;
mod cluster;
mod console;
mod elections;
mod events;
mod force;
mod health;
mod locks;
mod many;
mod openapi;
mod overview;
mod owners;
mod params;
mod prefixes;
mod report_params;
mod router;
mod runs;
mod schema_rules;
mod sessions;
mod terraform;
mod upstream;

use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::http::header::CONNECTION;
use axum::http::{HeaderMap, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use holdfast_api::ErrorCode::{self, *};
use holdfast_service::Operation;
use utoipa_axum::router::UtoipaMethodRouterExt;
use utoipa_axum::routes;

pub(crate) use self::health::problems;
use self::router::Entry;
use crate::http::{ApiError, App, JSON, typed};

// Groups of the error codes that a route can answer with.
const READ: &[ErrorCode] = &[NoLeader];
const WRITE: &[ErrorCode] = &[NoLeader, NoSpace, UpgradePending, UnknownOutcome];
const LEASE: &[ErrorCode] = &[LeaseExpired, LeaseReleased, LeaseForced, NotHolder];
const ACQUIRE: &[ErrorCode] =
    &[Held, WaitTimeout, QueueFull, Deadlock, TokenConflict, LimitConflict, WrongCluster];
const SESSION: &[ErrorCode] = &[SessionExpired, SessionNotFound, SessionNotYours];

/// Each entry registers a handler, the operation that it calls, and its OpenAPI description.
#[rustfmt::skip]
fn table() -> Vec<Entry> {
    vec![
        Entry::new(Operation::Acquire, routes!(locks::acquire), &[WRITE, LEASE, ACQUIRE, SESSION, &[SessionFull, AlreadyDone]]),
        Entry::new(Operation::Renew, routes!(locks::renew), &[WRITE, LEASE]),
        Entry::new(Operation::Release, routes!(locks::release), &[WRITE, LEASE, &[SessionExpired]]),
        Entry::new(Operation::LookUpAttempt, routes!(locks::look_up_attempt), &[READ]),
        Entry::new(Operation::CheckFence, routes!(locks::check_fence), &[READ]),
        Entry::new(Operation::GetLock, routes!(locks::get_lock), &[READ]),

        Entry::new(Operation::ListLocks, routes!(overview::list_locks), &[READ]),
        Entry::new(Operation::GetOverview, routes!(overview::get_overview), &[READ]),
        Entry::new(Operation::GetOverview, routes!(overview::get_redis_overview), &[READ]),
        Entry::new(Operation::ListHolds, routes!(owners::list_holds), &[READ]),
        Entry::new(Operation::GetActivity, routes!(overview::get_activity), &[READ]),
        Entry::new(Operation::GetLockDetails, routes!(overview::get_lock_details), &[READ]),

        Entry::new(Operation::AcquireMany, routes!(many::acquire_many), &[WRITE, LEASE, ACQUIRE, &[SessionExpired]]),
        Entry::new(Operation::RenewMany, routes!(many::renew_many), &[WRITE, LEASE]),
        Entry::new(Operation::ReleaseMany, routes!(many::release_many), &[WRITE, LEASE, &[SessionExpired]]),

        Entry::new(Operation::OpenSession, routes!(sessions::open_session), &[WRITE, &[TokenConflict, SessionExpired]]),
        Entry::new(Operation::RenewSession, routes!(sessions::renew_session), &[WRITE, SESSION]),
        Entry::new(Operation::EndSession, routes!(sessions::end_session), &[WRITE, SESSION]),
        Entry::new(Operation::GetSession, routes!(sessions::get_session), &[READ, &[SessionNotFound]]),
        Entry::new(Operation::ListSessions, routes!(sessions::list_sessions), &[READ]),

        Entry::new(Operation::Acquire, routes!(elections::campaign), &[WRITE, LEASE, ACQUIRE, SESSION, &[SessionFull, AlreadyDone]]),
        Entry::new(Operation::Renew, routes!(elections::renew_lead), &[WRITE, LEASE]),
        Entry::new(Operation::Proclaim, routes!(elections::proclaim), &[WRITE, LEASE]),
        Entry::new(Operation::Release, routes!(elections::resign), &[WRITE, LEASE, &[SessionExpired]]),
        Entry::new(Operation::HandOver, routes!(elections::hand_over), &[WRITE, LEASE, &[NoSuchCandidate, WrongCluster]]),
        Entry::new(Operation::GetElection, routes!(elections::get_election), &[READ]),

        Entry::new(Operation::Watch, routes!(events::watch_events), &[READ]),
        Entry::new(Operation::GetHistory, routes!(events::get_history), &[READ]),

        Entry::new(Operation::ExplainLock, routes!(locks::explain_lock), &[READ]),
        Entry::new(Operation::SetLimit, routes!(force::set_limit), &[WRITE, &[NoLimit]]),
        Entry::new(Operation::ForceRelease, routes!(force::force_release), &[WRITE, &[NotHolder]]),
        Entry::new(Operation::ForceLeave, routes!(force::force_leave), &[WRITE, &[NotHolder]]),
        Entry::new(Operation::ForceReleaseAll, routes!(owners::force_release_all), &[WRITE]),
        Entry::new(Operation::ForceEndSession, routes!(owners::force_end_session), &[WRITE, &[SessionNotFound, ChangeInProgress]]),

        Entry::new(Operation::ListRuns, routes!(runs::list_runs), &[READ]),
        Entry::new(Operation::ClearRun, routes!(runs::clear_run), &[WRITE, &[NotHolder]]),
        Entry::new(Operation::ClearRuns, routes!(runs::clear_runs), &[WRITE]),

        Entry::new(Operation::LockState, routes!(terraform::lock_terraform), &[WRITE, LEASE, &[TokenConflict, LimitConflict, WrongCluster]])
            .with_custom_method("LOCK", any(terraform::lock_terraform)).with_basic_authentication(),
        Entry::new(Operation::UnlockState, routes!(terraform::unlock_terraform), &[WRITE, LEASE])
            .with_custom_method("UNLOCK", any(terraform::unlock_terraform)).with_basic_authentication(),

        Entry::new(Operation::GetCluster, routes!(cluster::get_cluster), &[]),
        Entry::new(Operation::GetCluster, routes!(cluster::list_nodes), &[]),
        Entry::new(Operation::Join, routes!(cluster::join_cluster), &[WRITE, &[NotFound, Unsafe, ChangeInProgress]]),
        Entry::new(Operation::RemoveMember, routes!(cluster::remove_member), &[WRITE, &[NotFound, Unsafe, ChangeInProgress]]),
        Entry::new(Operation::Transfer, routes!(cluster::transfer_leadership), &[WRITE, &[NotFound, Unsafe]]),
        Entry::new(Operation::BackUp, routes!(cluster::back_up), &[READ, &[BackupInProgress]]),

        Entry::new(Operation::WhoAmI, routes!(access::whoami), &[]),
        Entry::new(Operation::GetAccess, routes!(access::get_access), &[READ]),
        Entry::new(Operation::ApplyAccess, routes!(access::apply_access), &[WRITE, &[RevisionConflict, Unsafe]])
            .with_body_limit(access::BODY_LEN_MAX),

        Entry::new(Operation::GetPrefixes, routes!(prefixes::get_prefixes), &[READ]),
        Entry::new(Operation::SetPrefixes, routes!(prefixes::set_prefixes), &[WRITE, &[RevisionConflict]]),

        Entry::new(Operation::GetRedisMove, routes!(upstream::get_redis_status), &[READ]),
        Entry::new(Operation::MoveRedis, routes!(upstream::take_over_redis), &[WRITE, &[Unsafe, ChangeInProgress]]),
        Entry::new(Operation::MoveRedis, routes!(upstream::hand_back_redis), &[WRITE, &[Unsafe, ChangeInProgress]]),
        Entry::new(Operation::MoveRedis, routes!(upstream::forget_redis_traffic), &[WRITE, &[ChangeInProgress]]),

        Entry::new(None, routes!(health::livez), &[]),
        // HAProxy's default health check uses OPTIONS.
        Entry::new(Operation::Readiness, routes!(health::readyz).map(|get| get.options(health::readyz)), &[READ, &[Unauthenticated, Forbidden]]),
        Entry::new(Operation::Metrics, routes!(health::metrics), &[]),
        Entry::new(Operation::Digest, routes!(health::digest), &[]),
        Entry::new(None, routes!(openapi), &[]),
    ]
}

/// The router of a running node.
pub(crate) fn router(app: &Arc<App>) -> Router {
    router::with_console(app, router::build(app, table()))
}

/// The router for the `health_listen` port.
pub(crate) fn health_router(app: &Arc<App>) -> Router {
    let mut table = table();
    table.retain(|entry| ["/livez", "/readyz", "/metrics"].contains(&entry.path.as_str()));
    router::build(app, table)
}

/// Returns the OpenAPI description of this API.
#[utoipa::path(get, path = "/openapi.json",
    responses((status = OK, description = "An OpenAPI 3.1 document.", body = Object)))]
async fn openapi() -> Response {
    static JSON_TEXT: LazyLock<String> = LazyLock::new(|| openapi::describe(&table()).to_string());
    typed(JSON, JSON_TEXT.as_str())
}

/// The router of a node that is still opening its data directory. It closes each connection after one response.
pub(crate) fn startup_router() -> Router {
    Router::new().fallback(|uri: Uri, headers: HeaderMap| async move {
        let detail = "This node is still opening its data directory. Try another node. If this persists, check the node's \
                      log for a full or slow disk.";
        let mut error = ApiError::new(NoLeader, detail);
        error.0.request_id = Some("opening".into());
        let response = match uri.path() {
            "/livez" => health::livez().await.into_response(),
            "/v1/events" => events::unavailable(&headers, error),
            _ => error.into_response(),
        };
        ([(CONNECTION, "close")], response)
    })
}

#[cfg(test)]
mod tests {
    use axum::http::Request;
    use tower::ServiceExt;

    use super::*;

    #[tokio::test]
    async fn a_node_that_is_opening_its_data_directory_is_live_but_not_ready() {
        for (path, status) in [("/livez", 200), ("/readyz", 503), ("/v1/locks/a", 503)] {
            let request = Request::get(path).body(String::new()).unwrap();
            assert_eq!(startup_router().oneshot(request).await.unwrap().status(), status, "{path}");
        }
    }
}
