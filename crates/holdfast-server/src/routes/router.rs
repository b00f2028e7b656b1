//! Builds the axum router from the table of routes, with our responses for unknown paths and methods.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::http::header::ALLOW;
use axum::http::request::Parts;
use axum::http::{Method, StatusCode, Uri};
use axum::response::IntoResponse;
use axum::routing::{MethodRouter, any};
use holdfast_api::{BODY_LEN_MAX, ErrorCode};
use holdfast_service::{Operation, Requires};
use tower::ServiceExt;
use utoipa::openapi::path::{self, ParameterIn};
use utoipa::openapi::{RefOr, Schema};
use utoipa_axum::router::UtoipaMethodRouter;

use super::console;
use crate::http::{ApiError, App, Parameters, Route, RouteLayer, Schemes};

/// Where other services have their health checks.
const HEALTH_PATHS: [&str; 7] = ["health", "healthz", "healthcheck", "live", "ping", "ready", "readyz"];

/// One method of one path.
pub(super) struct Entry {
    pub(super) method: &'static str,
    pub(super) path: String,
    pub(super) description: path::Operation,
    pub(super) schemas: Vec<(String, RefOr<Schema>)>,
    /// Its error codes, without those that every route has.
    pub(super) errors: Vec<ErrorCode>,
    pub(super) has_custom_method: bool,
    /// None if the handler does not call the service.
    operation: Option<Operation>,
    pub(super) schemes: Schemes,
    body_len_max: usize,
    handler: MethodRouter<Arc<App>>,
}

impl Entry {
    pub(super) fn new(
        operation: impl Into<Option<Operation>>,
        (schemas, mut paths, handler): UtoipaMethodRouter<Arc<App>>,
        errors: &[&[ErrorCode]],
    ) -> Self {
        let (path, item) = paths.paths.pop_first().expect("a handler has a path");
        let (method, description) =
            [("GET", item.get), ("POST", item.post), ("PUT", item.put), ("DELETE", item.delete)]
                .into_iter()
                .find_map(|(method, operation)| Some((method, operation?)))
                .expect("a handler has one of these methods");
        Self {
            method,
            path,
            description,
            schemas,
            errors: errors.concat(),
            has_custom_method: false,
            operation: operation.into(),
            schemes: Schemes::Bearer,
            body_len_max: BODY_LEN_MAX,
            handler,
        }
    }

    /// Replaces the method with one that neither axum nor OpenAPI 3.1 knows.
    pub(super) fn with_custom_method(self, method: &'static str, handler: MethodRouter<Arc<App>>) -> Self {
        Self { method, handler, has_custom_method: true, ..self }
    }

    /// Also accepts the API key as a `Basic` password. Most routes do not, because browsers resend it automatically.
    pub(super) fn with_basic_authentication(self) -> Self {
        Self { schemes: Schemes::BearerOrBasic, ..self }
    }

    pub(super) fn with_body_limit(self, body_len_max: usize) -> Self {
        Self { body_len_max, ..self }
    }

    pub(super) fn requires(&self) -> Requires {
        self.operation.map_or(Requires::Nothing, Operation::requires)
    }

    fn route(&self, label: String) -> Route {
        let declared = self.description.parameters.iter().flatten();
        let query = declared.filter_map(|parameter| match parameter {
            RefOr::T(it) => (it.parameter_in == ParameterIn::Query).then(|| it.name.clone()),
            RefOr::Ref(_) => unreachable!("routes declare their parameters inline"),
        });
        let name = self.path.contains("{name}").then(|| "name".to_owned());
        Route {
            label: Some(label.into()),
            operation: self.operation,
            schemes: self.schemes,
            body_len_max: self.body_len_max,
            is_console_file: false,
            parameters: Some(Parameters::new(&self.path, query.chain(name).collect())),
        }
    }
}

pub(super) fn build(app: &Arc<App>, table: Vec<Entry>) -> Router {
    let mut by_path = BTreeMap::<_, Vec<_>>::new();
    for entry in table {
        by_path.entry(entry.path.clone()).or_default().push(entry);
    }
    let served: Arc<[String]> = by_path.keys().cloned().collect();
    let fallback = |uri: Uri| async move { unknown_path(uri.path(), &served) };
    let mut router = Router::new().fallback(fallback).layer(RouteLayer::new(app, Route::fallback(None)));
    for (path, entries) in by_path {
        let methods = method_router(app, entries);
        // Also route paths with an empty parameter, so that the error can identify that parameter.
        let empty = path.replace("{name}", "").replace("{id}", "");
        if empty != path {
            router = router.route(&empty, methods.clone());
        }
        router = router.route(&path, methods);
    }
    // Builds the handlers' services now. Otherwise axum does it for each request.
    router.with_state(())
}

/// Adds the console. For clients other than browsers, `/` remains an unknown path.
pub(super) fn with_console(app: &Arc<App>, mut router: Router) -> Router {
    for (path, file) in console::files() {
        let route = Route { is_console_file: true, ..Route::fallback(Some("/ui".into())) };
        let methods = file.fallback_service(other_methods(["GET"].into_iter()));
        router = router.route(path, methods.layer(RouteLayer::new(app, route)).with_state(app.clone()));
    }
    let root = any(|head: Parts| async move {
        match console::redirect(&head) {
            Some(redirect) => redirect,
            None => unknown_path("/", &[]).into_response(),
        }
    });
    router.route("/", root.layer(RouteLayer::new(app, Route::fallback(None))))
}

/// Routes the methods of one path.
fn method_router(app: &Arc<App>, mut entries: Vec<Entry>) -> MethodRouter {
    entries.sort_by_key(|entry| entry.method);
    let is_shared = entries.len() > 1;
    let label = |entry: &Entry| match is_shared && entry.method != "GET" {
        true => format!("{} {}", entry.method, entry.path),
        false => entry.path.clone(),
    };
    let fallback_route = Route::fallback(entries.first().map(label));
    let fallback: MethodRouter =
        other_methods(entries.iter().map(|entry| entry.method)).layer(RouteLayer::new(app, fallback_route));
    let (mut standard, mut custom) = (MethodRouter::new(), BTreeMap::<_, MethodRouter>::new());
    for entry in entries {
        let layer = RouteLayer::new(app, entry.route(label(&entry)));
        if entry.has_custom_method {
            custom.insert(entry.method, entry.handler.layer(layer).with_state(app.clone()));
        } else {
            standard = standard.merge(entry.handler.route_layer(layer).with_state(app.clone()));
        }
    }
    standard.merge(any(move |request: Request| {
        custom.get(request.method().as_str()).unwrap_or(&fallback).clone().oneshot(request)
    }))
}

/// Handles OPTIONS, and rejects unsupported methods.
fn other_methods(methods: impl Iterator<Item = &'static str>) -> MethodRouter {
    let methods = methods.map(|method| if method == "GET" { "GET, HEAD" } else { method });
    let allow = methods.chain(["OPTIONS"]).collect::<Vec<_>>().join(", ");
    any(|method: Method| async move {
        let response = match method {
            Method::OPTIONS => StatusCode::NO_CONTENT.into_response(),
            _ => ApiError::new(ErrorCode::MethodNotAllowed, format!("This path supports only: {allow}."))
                .into_response(),
        };
        ([(ALLOW, allow)], response)
    })
}

/// Rejects `path`, with advice based on the paths that this port serves.
fn unknown_path(path: &str, served: &[String]) -> ApiError {
    let parent =
        ["/v1/locks/", "/v1/elections/", "/v1/terraform/"].into_iter().find(|it| path.starts_with(it));
    let advice = match parent {
        Some(parent) => format!(
            "{}If the lock name contains a slash, percent-encode it as %2F.",
            actions_under(parent, served)
        ),
        None if HEALTH_PATHS.contains(&path.trim_start_matches("/v1").trim_matches('/')) => {
            "For a health check, use GET /readyz. GET /livez only checks that the process is running.".into()
        }
        None => "GET /openapi.json lists the available routes.".into(),
    };
    // Keep the opening words: the command line matches them.
    ApiError::new(ErrorCode::NotFound, format!("There is nothing at this path. {advice}"))
}

/// A sentence that lists what can follow a name, or an empty string if nothing can.
fn actions_under(parent: &str, served: &[String]) -> String {
    let start = format!("{parent}{{name}}/");
    let actions: Vec<_> = served.iter().filter_map(|path| path.strip_prefix(&start)).collect();
    match actions.is_empty() {
        true => String::new(),
        false => format!("The actions under {start} are: {}. ", actions.join(", ")),
    }
}
