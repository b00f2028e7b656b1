//! The event stream, and the history of a lock.

use std::convert::Infallible;
use std::time::{Duration, UNIX_EPOCH};

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::{Stream, StreamExt, stream};
use holdfast_api::latest::{EventReset, InvalidArgument, LockEvent, PastHold, PastHolds, SLOTS_LISTED_MAX};
use holdfast_core::{ClusterTime, Event, EventKind, Fence};
use holdfast_replica::requests::{Consistency, WatchUpdate};
use holdfast_replica::start::NodeEventStream;
use serde::Serialize;
use tokio::time::{Instant, MissedTickBehavior};

use super::params::{BeforeFence, Include, OneLock, Page, Prefix, Since};
use super::{answers, cluster_events};
use crate::http::{ApiError, ApiResult, AppState, Call, Name, Query, is_from_browser, typed};
use crate::overview::Selection;

const EVENT_STREAM: &str = "text/event-stream";
/// How often a stream checks that this node follows the cluster, and sends its position.
const HEARTBEAT: Duration = Duration::from_secs(15);
/// The last millisecond of the year 9999.
const WALL_CLOCK_MAX_MS: u64 = 253_402_300_799_999;

/// Streams the events of locks as server-sent events.
///
/// The data of `reset` is an `EventReset`, and that of the events of locks a `LockEvent`. Ids are the same on all nodes.
#[utoipa::path(get, path = "/v1/events",
    params(Prefix, OneLock, Since, Include, ("Last-Event-ID" = Option<u64>, Header, nullable = false, format = "uint64",
        maximum = 18_446_744_073_709_551_615_usize, description = "The last id that was seen. It overrides `since`.")),
    responses((status = OK, description = "An endless stream.", body = String, content_type = "text/event-stream",
        headers(("holdfast-seq" = u64, description = "The stream begins after this event.")))))]
pub(super) async fn watch_events(
    State(app): AppState,
    call: Call,
    Query(Prefix { prefix }): Query<Prefix>,
    Query(OneLock { name }): Query<OneLock>,
    Query(Since { since }): Query<Since>,
    Query(Include { include }): Query<Include>,
    head: Parts,
) -> ApiResult<Response> {
    let since = last_event_id(&head.headers)?.or(since);
    let selection = Selection::new(prefix, name);
    app.begin_long_call(&call)?;
    let events = match app.replica.watch(selection.start(), since).await {
        Ok(events) if matches!(selection, Selection::Name(_)) => events.exact(),
        Ok(events) => events,
        Err(unanswered) => return Ok(unavailable(&head.headers, unanswered.into())),
    };
    let seq = events.seq();
    let begun = match include.age {
        true => Some(app.replica.read(Consistency::Linearizable, |_, now| now).await?),
        false => None,
    };
    let messages = match include.cluster {
        true => cluster_events::added_to(messages(events, begun), app.clone(), head).boxed(),
        false => messages(events, begun).boxed(),
    };
    // The first message makes proxies pass the response on, and gives the client a position to resume from.
    let messages = stream::iter([position(since.unwrap_or(seq))]).chain(messages);
    let body = Body::from_stream(app.while_allowed(call, messages).map(Ok::<_, Infallible>));
    Ok(([("holdfast-seq", seq)], typed(EVENT_STREAM, body)).into_response())
}

/// A browser's `EventSource` never reconnects after an error status. It gets an empty stream instead.
pub(super) fn unavailable(headers: &HeaderMap, error: ApiError) -> Response {
    if is_from_browser(headers) { typed(EVENT_STREAM, "retry: 1000\n\n") } else { error.into_response() }
}

/// Ends when this node no longer follows the cluster. The client then resumes at another node.
fn messages(events: NodeEventStream, begun: Option<ClusterTime>) -> impl Stream<Item = Bytes> {
    let mut heartbeat = tokio::time::interval_at(Instant::now() + HEARTBEAT, HEARTBEAT);
    heartbeat.set_missed_tick_behavior(MissedTickBehavior::Delay);
    stream::unfold((events, heartbeat), move |(mut events, mut heartbeat)| async move {
        let message = tokio::select! {
            biased;
            _ = heartbeat.tick() => events.check().await.ok().map(|()| position(events.seq()))?,
            update = events.next() => encode(&update.ok()?, begun),
        };
        Some((message, (events, heartbeat)))
    })
}

/// A message without data. Clients only record its id.
fn position(seq: u64) -> Bytes {
    format!(":\nid: {seq}\n\n").into()
}

fn last_event_id(headers: &HeaderMap) -> Result<Option<u64>, InvalidArgument> {
    let Some(value) = headers.get("last-event-id") else { return Ok(None) };
    let text = value.to_str().unwrap_or_default();
    let seq = text.parse().map_err(|_| {
        InvalidArgument::new("Last-Event-ID", "must be the number of an event, as `id` gives it")
    })?;
    Ok(Some(seq))
}

/// With `begun`, the time at which the stream began, the events have their age.
fn encode(update: &WatchUpdate, begun: Option<ClusterTime>) -> Bytes {
    let mut text = Vec::new();
    match update {
        WatchUpdate::Events { events, .. } => {
            for event in events {
                write_event(&mut text, event.kind(), event.seq, &lock_event(event, begun));
            }
        }
        WatchUpdate::Reset { seq, reason } => {
            let reset = EventReset { event: "reset".into(), seq: *seq, reason: (*reason).into() };
            write_event(&mut text, "reset", *seq, &reset);
        }
    }
    text.into()
}

fn write_event(text: &mut Vec<u8>, kind: &str, seq: u64, data: &impl Serialize) {
    text.extend_from_slice(format!("event: {kind}\nid: {seq}\ndata: ").as_bytes());
    serde_json::to_writer(&mut *text, data).expect("events have text keys only, and memory takes all bytes");
    text.extend_from_slice(b"\n\n");
}

fn lock_event(event: &Event, begun: Option<ClusterTime>) -> LockEvent {
    let (ttl_ms, held_ms, metadata) = match &event.what {
        EventKind::Acquired { ttl, metadata, .. } => (Some(ttl.ms()), None, Some(metadata)),
        EventKind::Ended { held_ms, .. } => (None, Some(*held_ms), None),
        EventKind::Changed { metadata, .. } => (None, None, Some(metadata)),
        EventKind::Queued | EventKind::Left(_) => (None, None, None),
    };
    LockEvent {
        event: event.kind().into(),
        seq: event.seq,
        age_ms: begun.map(|begun| begun.since(event.at)),
        name: event.lock.as_str().into(),
        owner: event.owner.as_str().into(),
        caller: event.owner.caller().map(Into::into),
        fence: event.fence().map(|fence| fence.0),
        cause: event.cause().map(|cause| cause.as_str().into()),
        mode: answers::mode(event.share),
        permits: answers::permits(event.share),
        slots: event.slots.listed(SLOTS_LISTED_MAX),
        ttl_ms,
        waited_ms: event.waited_ms(),
        held_ms,
        metadata: metadata.map(answers::metadata),
        by: event.by.as_ref().map(|by| by.by.as_str().into()),
        reason: event.by.as_ref().map(|by| by.reason.as_str().into()),
    }
}

/// Lists the past holds of a lock, newest first.
#[utoipa::path(get, path = "/v1/locks/{name}/history", params(Page, BeforeFence),
    responses((status = OK, description = "One page of past holds.", body = PastHolds)))]
pub(super) async fn get_history(
    State(app): AppState,
    Name(lock): Name,
    Query(Page { limit }): Query<Page>,
    Query(BeforeFence { before }): Query<BeforeFence>,
) -> ApiResult<Json<PastHolds>> {
    let history = app.replica.history(lock.clone()).await?;
    let mut holds = app.read_disk(move || history.page(before.map(Fence), limit + 1)).await?;
    let has_more = holds.len() > limit;
    holds.truncate(limit);
    let next = holds.last().filter(|_| has_more).map(|last| last.fence.0);
    let endings = holds.into_iter().map(past_hold).collect();
    Ok(Json(PastHolds { name: lock.to_string(), endings, next }))
}

fn past_hold(hold: holdfast_replica::apply::PastHold) -> PastHold {
    let (by, reason) = hold.by.map(|by| (by.by.to_string(), by.reason.as_str().to_owned())).unzip();
    PastHold {
        fence: hold.fence.0,
        owner: hold.owner.to_string(),
        mode: answers::mode(hold.share),
        permits: answers::permits(hold.share),
        slots: hold.slots.listed(SLOTS_LISTED_MAX),
        caller: hold.owner.caller().map(Into::into),
        held_ms: hold.held_ms,
        ended: hold.cause.as_str().into(),
        by,
        reason,
        at: hold.unix_ms.and_then(rfc_3339),
    }
}

pub(super) fn rfc_3339(unix_ms: u64) -> Option<String> {
    let at = UNIX_EPOCH.checked_add(Duration::from_millis(unix_ms.min(WALL_CLOCK_MAX_MS)))?;
    Some(humantime::format_rfc3339_millis(at).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_time_can_be_formatted_in_utc() {
        assert_eq!(rfc_3339(1_700_000_000_123).as_deref(), Some("2023-11-14T22:13:20.123Z"));
        assert!(rfc_3339(u64::MAX).is_some());
    }

    #[test]
    fn an_event_is_three_lines_and_an_empty_one() {
        let reset = WatchUpdate::Reset { seq: 7, reason: "too old" };
        let text = "event: reset\nid: 7\ndata: {\"event\":\"reset\",\"seq\":7,\"reason\":\"too old\"}\n\n";
        assert_eq!(encode(&reset, None), text);
    }
}
