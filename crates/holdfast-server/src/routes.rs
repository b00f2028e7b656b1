//! The table of all routes. The handlers are in one file per topic.

mod answers;
mod cluster;
mod elections;
mod events;
mod health;
mod keys;
mod locks;
mod many;
mod openapi;
mod operating;
mod params;
mod router;
mod schema_rules;
mod sessions;
mod terraform;

use std::sync::{Arc, LazyLock};

use axum::Router;
use axum::http::header::CONNECTION;
use axum::http::{HeaderMap, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use holdfast_api::ErrorCode::{self, *};
use utoipa_axum::router::UtoipaMethodRouterExt;
use utoipa_axum::routes;

pub(crate) use self::health::problems;
use self::router::Entry;
use crate::http::{ApiError, App, JSON, typed};

// Groups of the error codes that a route can answer with.
const READ: &[ErrorCode] = &[NoLeader];
const WRITE: &[ErrorCode] = &[
    NoLeader,
    NoSpace,
    UpgradePending,
    UnknownOutcome,
    Unauthenticated,
    Forbidden,
    QuotaFull,
    RateLimited,
    RevisionConflict,
];
const LEASE: &[ErrorCode] = &[LeaseExpired, LeaseReleased, LeaseForced, NotHolder];
const ACQUIRE: &[ErrorCode] = &[Held, WaitTimeout, QueueFull, Deadlock, TokenConflict, LimitConflict];
const SESSION: &[ErrorCode] = &[SessionExpired, SessionNotFound, SessionNotYours];

/// Each entry registers a handler and its OpenAPI description.
#[rustfmt::skip]
fn table() -> Vec<Entry> {
    vec![
        Entry::new(routes!(locks::acquire), &[WRITE, LEASE, ACQUIRE, SESSION, &[SessionFull, AlreadyDone]]),
        Entry::new(routes!(locks::renew), &[WRITE, LEASE]),
        Entry::new(routes!(locks::release), &[WRITE, LEASE, &[SessionExpired]]),
        Entry::new(routes!(locks::look_up_attempt), &[READ]),
        Entry::new(routes!(locks::check_fence), &[READ]),
        Entry::new(routes!(locks::get_lock), &[READ]),
        Entry::new(routes!(locks::list_locks), &[READ]),

        Entry::new(routes!(many::acquire_many), &[WRITE, LEASE, ACQUIRE, &[SessionExpired]]),
        Entry::new(routes!(many::renew_many), &[WRITE, LEASE]),
        Entry::new(routes!(many::release_many), &[WRITE, LEASE, &[SessionExpired]]),

        Entry::new(routes!(sessions::open_session), &[WRITE, &[TokenConflict, SessionExpired]]),
        Entry::new(routes!(sessions::renew_session), &[WRITE, SESSION]),
        Entry::new(routes!(sessions::end_session), &[WRITE, SESSION]),
        Entry::new(routes!(sessions::get_session), &[READ, &[SessionNotFound]]),
        Entry::new(routes!(sessions::list_sessions), &[READ]),

        Entry::new(routes!(elections::campaign), &[WRITE, LEASE, ACQUIRE, SESSION, &[SessionFull, AlreadyDone]]),
        Entry::new(routes!(elections::renew_lead), &[WRITE, LEASE]),
        Entry::new(routes!(elections::proclaim), &[WRITE, LEASE]),
        Entry::new(routes!(elections::resign), &[WRITE, LEASE, &[SessionExpired]]),
        Entry::new(routes!(elections::hand_over), &[WRITE, LEASE, &[NoSuchCandidate]]),
        Entry::new(routes!(elections::get_election), &[READ]),

        Entry::new(routes!(events::watch_events), &[READ]),
        Entry::new(routes!(events::get_history), &[READ]),

        Entry::new(routes!(operating::explain_lock), &[READ]),
        Entry::new(routes!(operating::set_limit), &[WRITE, &[NoLimit]]),
        Entry::new(routes!(operating::force_release), &[WRITE, &[NotHolder]]),
        Entry::new(routes!(operating::force_leave), &[WRITE, &[NotHolder]]),

        Entry::new(routes!(terraform::lock_terraform), &[WRITE, LEASE, &[TokenConflict, LimitConflict]])
            .with_custom_method("LOCK", any(terraform::lock_terraform)),
        Entry::new(routes!(terraform::unlock_terraform), &[WRITE, LEASE])
            .with_custom_method("UNLOCK", any(terraform::unlock_terraform)),

        Entry::new(routes!(cluster::get_cluster), &[]),
        Entry::new(routes!(cluster::join_cluster), &[WRITE, &[NotFound, Unsafe, ChangeInProgress]]),
        Entry::new(routes!(cluster::remove_member), &[WRITE, &[NotFound, Unsafe, ChangeInProgress]]),
        Entry::new(routes!(cluster::transfer_leadership), &[WRITE, &[NotFound, Unsafe]]),
        Entry::new(routes!(cluster::back_up), &[READ, &[BackupInProgress]]),

        Entry::new(routes!(health::livez), &[]),
        // HAProxy's default health check uses OPTIONS.
        Entry::new(routes!(health::readyz).map(|get| get.options(health::readyz)), &[READ]),
        Entry::new(routes!(health::metrics), &[]),
        Entry::new(routes!(health::digest), &[]),
        Entry::new(routes!(openapi), &[]),
    ]
}

/// The router of a running node.
pub(crate) fn router(app: &Arc<App>) -> Router {
    router::build(app, table())
}

/// The router of the port that `health_listen` names.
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

/// The router of a node that is still opening its data folder. It closes each connection after one answer.
pub(crate) fn startup_router() -> Router {
    Router::new().fallback(|uri: Uri, headers: HeaderMap| async move {
        let detail = "This node is still opening its data folder: its disk may be full or slow, which its log says. Ask \
                      another node.";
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
    async fn a_node_that_opens_its_folder_is_alive_and_serves_nobody() {
        for (path, status) in [("/livez", 200), ("/readyz", 503), ("/v1/locks/a", 503)] {
            let request = Request::get(path).body(String::new()).unwrap();
            assert_eq!(startup_router().oneshot(request).await.unwrap().status(), status, "{path}");
        }
    }
}
