//! A stream of events that resumes at another node after a failure.

use std::time::Duration;

use bytes::Bytes;
use holdfast_api::{EventReset, LockEvent};
use reqwest::Response;

use crate::client::Client;
use crate::http::request::Request;
use crate::http::sse::{Message, Parser};
use crate::http::transport::{next_chunk, number_header};
use crate::model::error::CallError;
use crate::time::backoff::{self, Backoff};

/// The service sends a keep-alive at least every 15 s.
const READ_TIMEOUT: Duration = Duration::from_secs(20);

/// An item of a [`Watch`].
#[derive(Clone, Debug, PartialEq)]
pub enum WatchItem {
    /// A lock has changed.
    Event {
        /// `queued`, `left`, `acquired`, `released`, `expired`, `forced`, `handed_over` or `changed`. More may be added.
        kind: String,
        /// The parsed event.
        event: Box<LockEvent>,
        /// The event as the service sent it.
        json: Bytes,
    },
    /// Events were missed. Read the current state again; the stream continues.
    Reset(EventReset),
}

/// A stream of events, from [`Client::watch`].
#[derive(Debug)]
pub struct Watch {
    client: Client,
    /// The query parameter that selects the locks, and its value.
    filter: (&'static str, String),
    seq: Option<u64>,
    has_connected: bool,
    /// The index of the endpoint, its response, and the bytes that are not parsed yet.
    connection: Option<(usize, Response, Parser)>,
}

impl Client {
    /// Follows the events of the locks with this prefix, after the event number `since` or from now on.
    ///
    /// The stream has no gaps, except where [`WatchItem::Reset`] reports one. List first, then watch from the list's `seq`.
    pub fn watch(&self, prefix: impl Into<String>, since: Option<u64>) -> Watch {
        Watch::new(self, ("prefix", prefix.into()), since)
    }

    /// Like [`Client::watch`] for a single lock, so it only needs permission to read that lock.
    pub fn watch_lock(&self, name: impl Into<String>, since: Option<u64>) -> Watch {
        Watch::new(self, ("name", name.into()), since)
    }
}

impl Watch {
    fn new(client: &Client, filter: (&'static str, String), seq: Option<u64>) -> Self {
        Self { client: client.clone(), filter, seq, has_connected: false, connection: None }
    }

    /// The number up to which all events were delivered, once it is known.
    pub fn seq(&self) -> Option<u64> {
        self.seq
    }

    /// Waits for the next item. It is cancel safe.
    ///
    /// It fails if no stream can be opened within the client's timeout or, once the watch has connected, within six times
    /// that timeout. The next call tries again.
    pub async fn next(&mut self) -> Result<WatchItem, CallError> {
        let mut backoff = Backoff::up_to(backoff::PAUSE_MAX);
        loop {
            let Some((at, response, parser)) = &mut self.connection else {
                let request = Request::get("/v1/events")
                    .query(self.filter.0, Some(&self.filter.1))
                    .query("since", self.seq);
                let policy = if self.has_connected {
                    self.client.policy_after_contact()
                } else {
                    self.client.policy()
                };
                let (at, response) = self.client.open_stream(&request, policy).await?;
                self.has_connected = true;
                self.seq = self.seq.or(number_header(&response, "holdfast-seq"));
                self.connection = Some((at, response, Parser::default()));
                continue;
            };
            while let Some(message) = parser.next() {
                self.seq = message.id.or(self.seq);
                if let Some(item) = item(message) {
                    return Ok(item);
                }
            }
            if let Some(chunk) = next_chunk(response, READ_TIMEOUT).await {
                parser.push(&chunk);
            } else {
                self.client.shared.endpoints.fail_over(*at);
                self.connection = None;
                tokio::time::sleep(backoff.pause()).await;
            }
        }
    }
}

/// Skips keep-alives, and messages of a newer service that are not about a lock.
fn item(Message { kind, data, .. }: Message) -> Option<WatchItem> {
    Some(match kind? {
        kind if kind == "reset" => WatchItem::Reset(serde_json::from_str(&data).ok()?),
        kind => WatchItem::Event { kind, event: serde_json::from_str(&data).ok()?, json: data.into() },
    })
}
