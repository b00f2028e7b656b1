//! The event stream, and the history of a lock.

use std::io::Write;
use std::time::SystemTime;

use axum::Json;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt;
use holdfast_api::{ErrorCode, InvalidArgument, PastHolds, ReadyWarning, StatusEvent};
use holdfast_core::Fence;
use holdfast_service::{Sample, Update};
use serde::Serialize;

use super::params::{BeforeFence, IncludeParam, OneLock, Page, Prefix, Read, Since};
use crate::http::{
    ApiError, ApiResult, App, AppState, Call, Name, Query, Selected, is_from_browser, one_chunk_at_a_time,
    typed,
};

const EVENT_STREAM: &str = "text/event-stream";

/// Streams the events of locks as server-sent events.
///
/// The data of `reset` is an `EventReset`, and that of the events of locks a `LockEvent`. Ids are the same on all nodes.
#[utoipa::path(get, path = "/v1/events",
    params(Prefix, OneLock, Since, IncludeParam, ("Last-Event-ID" = Option<u64>, Header, nullable = false,
        description = "The last event id received. Overrides `since`.")),
    responses((status = OK, description = "An endless stream.", body = String, content_type = "text/event-stream",
        headers(("holdfast-seq" = u64, description = "The stream begins after this event.")))))]
pub(super) async fn watch_events(
    State(app): AppState,
    call: Call,
    Selected(selection): Selected,
    Query(Since { since }): Query<Since>,
    Query(IncludeParam { include }): Query<IncludeParam>,
    head: Parts,
) -> ApiResult<Response> {
    let since = last_event_id(&head.headers)?.or(since);
    app.begin_wait(&call)?;
    let (seq, updates) = match app.service.watch(&call.context, &selection, since, include).await {
        Err(error) if error.code() == ErrorCode::NoLeader => {
            return Ok(unavailable(&head.headers, error.into()));
        }
        watched => watched?,
    };
    // The head keeps the connection's read buffer alive, and only the status needs it.
    let head = include.cluster.then_some(head);
    let messages = updates.map(move |update| {
        let status = |sample| head.as_ref().map(|head| status(&app, head, sample));
        encode(update, status)
    });
    Ok(([("holdfast-seq", seq)], typed(EVENT_STREAM, one_chunk_at_a_time(messages))).into_response())
}

/// A browser's `EventSource` never reconnects after an error status. It gets an empty stream instead.
pub(super) fn unavailable(headers: &HeaderMap, error: ApiError) -> Response {
    if is_from_browser(headers) { typed(EVENT_STREAM, "retry: 1000\n\n") } else { error.into_response() }
}

fn last_event_id(headers: &HeaderMap) -> Result<Option<u64>, InvalidArgument> {
    let Some(value) = headers.get("last-event-id") else { return Ok(None) };
    let text = value.to_str().unwrap_or_default();
    let seq = text
        .parse()
        .map_err(|_| InvalidArgument::new("Last-Event-ID", "must be the numeric `id` of an event"))?;
    Ok(Some(seq))
}

/// Writes an update as server-sent events.
fn encode(update: Update, status: impl FnOnce(Sample) -> Option<StatusEvent>) -> Vec<u8> {
    let mut text = Vec::new();
    match update {
        // A message without data. Clients only record its id.
        Update::Position(seq) => text.extend(format!(":\nid: {seq}\n\n").bytes()),
        Update::Events(events) => {
            events.iter().for_each(|event| write_event(&mut text, &event.event, Some(event.seq), event))
        }
        Update::Reset(reset) => write_event(&mut text, &reset.event, Some(reset.seq), &reset),
        // Cluster events have no id, so they do not advance the client's position.
        Update::Cluster(events, sample) => {
            events.iter().for_each(|event| write_event(&mut text, &event.event, None, event));
            status(*sample).iter().for_each(|status| write_event(&mut text, &status.event, None, status));
        }
    }
    text
}

fn write_event(text: &mut Vec<u8>, kind: &str, seq: Option<u64>, data: &impl Serialize) {
    let head = match seq {
        Some(seq) => write!(text, "event: {kind}\nid: {seq}\ndata: "),
        None => write!(text, "event: {kind}\ndata: "),
    };
    head.expect("memory takes all bytes");
    serde_json::to_writer(&mut *text, data).expect("events have text keys only, and memory takes all bytes");
    text.extend_from_slice(b"\n\n");
}

fn status(app: &App, head: &Parts, sample: Sample) -> StatusEvent {
    let left = |at: SystemTime| at.duration_since(SystemTime::now()).unwrap_or_default().as_millis() as u64;
    let warnings = app.health.latest_problems().into_iter();
    StatusEvent {
        event: "status".into(),
        cluster: sample.cluster,
        warnings: warnings
            .map(|(check, detail)| ReadyWarning { name: check.subject().into(), detail })
            .collect(),
        access_revision: sample.access_revision,
        certificates_expire_in_ms: sample.certificates.into_values().min().map(left),
        page_urls: app.page_origins(head).iter().map(ToString::to_string).collect(),
    }
}

/// Lists the past holds of a lock, newest first.
#[utoipa::path(get, path = "/v1/locks/{name}/history", params(Page, BeforeFence, Read),
    responses((status = OK, description = "One page of past holds.", body = PastHolds)))]
pub(super) async fn get_history(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Query(Page { limit }): Query<Page>,
    Query(BeforeFence { before }): Query<BeforeFence>,
    Query(Read { consistency }): Query<Read>,
) -> ApiResult<Json<PastHolds>> {
    Ok(Json(app.service.get_history(&call.context, &lock, before.map(Fence), limit, consistency).await?))
}

#[cfg(test)]
mod tests {
    use holdfast_api::EventReset;

    use super::*;

    #[test]
    fn an_event_is_encoded_as_event_id_and_data_lines_and_a_blank_line() {
        let reset = Update::Reset(EventReset { event: "reset".into(), seq: 7, reason: "too old".into() });
        let text = "event: reset\nid: 7\ndata: {\"event\":\"reset\",\"seq\":7,\"reason\":\"too old\"}\n\n";
        assert_eq!(encode(reset, |_| None), text.as_bytes());
    }
}
