//! What goes back to the client: a body that is there already, and whoever wants to know that it was taken; or a stream
//! whose pieces are still to come.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::Bytes;
use holdfast_replica::requests::Delivery;
use http_body::{Body, Frame, SizeHint};
use hyper::Response;
use hyper::header::{CACHE_CONTROL, CONTENT_LENGTH, CONTENT_TYPE, HeaderName, HeaderValue};
use tokio::sync::mpsc;

use super::failure::JSON;
use crate::socket::InFlight;

/// A response of this service.
pub(crate) type Answer = Response<AnswerBody>;

/// The body of a response.
///
/// A grant in it counts as delivered once the connection has taken the bytes. Dropped before (the client has hung up),
/// it gives the grant up.
#[derive(Debug, Default)]
pub(crate) struct AnswerBody {
    data: Option<Bytes>,
    delivery: Option<Delivery>,
    /// What comes after the data, if anything does.
    rest: Option<Box<Rest>>,
}

/// The pieces of a stream.
#[derive(Debug)]
struct Rest {
    pieces: mpsc::Receiver<Bytes>,
    end: StreamEnd,
    /// The request is in flight as long as the stream is.
    in_flight: Option<InFlight>,
}

/// When a stream is over.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StreamEnd {
    /// Whenever its sender is dropped.
    Any,
    /// After an empty piece. Without it something is missing, and the connection is broken off, so that the client can tell.
    Marked,
}

/// A stream whose end is missing.
#[derive(Debug, thiserror::Error)]
#[error("the rest of the answer cannot be sent")]
pub(crate) struct BrokenOff;

impl AnswerBody {
    /// Keeps the request in flight until a stream has come to its end.
    pub(crate) fn note_in_flight(&mut self, in_flight: InFlight) {
        if let Some(rest) = &mut self.rest {
            rest.in_flight = Some(in_flight);
        }
    }
}

impl Body for AnswerBody {
    type Data = Bytes;
    type Error = BrokenOff;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BrokenOff>>> {
        let Some(data) = self.data.take() else {
            let Some(rest) = &mut self.rest else { return Poll::Ready(None) };
            return rest.pieces.poll_recv(cx).map(|piece| match (piece, rest.end) {
                (Some(piece), StreamEnd::Marked) if piece.is_empty() => {
                    rest.end = StreamEnd::Any;
                    rest.pieces.close();
                    None
                }
                (Some(piece), _) => Some(Ok(Frame::data(piece))),
                (None, StreamEnd::Marked) => Some(Err(BrokenOff)),
                (None, StreamEnd::Any) => None,
            });
        };
        if let Some(delivery) = self.delivery.take() {
            delivery.delivered();
        }
        Poll::Ready(Some(Ok(Frame::data(data))))
    }

    fn is_end_stream(&self) -> bool {
        self.data.is_none() && self.rest.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        if self.rest.is_some() {
            return SizeHint::default();
        }
        SizeHint::with_exact(self.data.as_ref().map_or(0, Bytes::len) as u64)
    }
}

/// A success, before it becomes a response.
#[derive(Debug)]
pub(crate) struct Reply {
    content_type: &'static str,
    body: Bytes,
    delivery: Option<Delivery>,
    pieces: Option<(mpsc::Receiver<Bytes>, StreamEnd)>,
    header: Option<(HeaderName, HeaderValue)>,
}

impl Reply {
    /// JSON.
    pub(crate) fn json(body: impl Into<Bytes>) -> Self {
        Self::new(JSON, body)
    }

    /// Anything else.
    pub(crate) fn new(content_type: &'static str, body: impl Into<Bytes>) -> Self {
        Self { content_type, body: body.into(), delivery: None, pieces: None, header: None }
    }

    /// A stream that begins with `body` and goes on with the pieces.
    pub(crate) fn stream(
        content_type: &'static str,
        body: impl Into<Bytes>,
        pieces: mpsc::Receiver<Bytes>,
        end: StreamEnd,
    ) -> Self {
        Self { pieces: Some((pieces, end)), ..Self::new(content_type, body) }
    }

    /// One more header beside those that every answer has.
    pub(crate) fn with_header(self, name: HeaderName, value: HeaderValue) -> Self {
        Self { header: Some((name, value)), ..self }
    }

    /// Tells of it when the answer has been taken.
    pub(crate) fn telling(mut self, delivery: Delivery) -> Self {
        self.delivery = Some(delivery);
        self
    }

    pub(crate) fn into_answer(self) -> Answer {
        let rest = self.pieces.map(|(pieces, end)| Box::new(Rest { pieces, end, in_flight: None }));
        let mut answer = Response::new(AnswerBody { data: Some(self.body), delivery: self.delivery, rest });
        let headers = answer.headers_mut();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static(self.content_type));
        headers.insert(CACHE_CONTROL, HeaderValue::from_static("no-store"));
        headers.extend(self.header);
        answer
    }
}

/// The same answer without its body, as HEAD wants it.
pub(crate) fn without_body(answer: Answer) -> Answer {
    let (mut head, body) = answer.into_parts();
    if let Some(len) = body.size_hint().exact() {
        head.headers.insert(CONTENT_LENGTH, HeaderValue::from(len));
    }
    Response::from_parts(head, AnswerBody::default())
}

/// A body of a problem.
pub(crate) fn body_of(data: Vec<u8>) -> AnswerBody {
    AnswerBody { data: Some(data.into()), ..AnswerBody::default() }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    async fn read(end: StreamEnd, pieces: &[&'static [u8]]) -> Result<Bytes, BrokenOff> {
        let (sender, receiver) = mpsc::channel(pieces.len().max(1));
        for piece in pieces {
            sender.send(Bytes::from_static(piece)).await.unwrap();
        }
        drop(sender);
        let answer = Reply::stream("text/plain", "a", receiver, end).into_answer();
        Ok(answer.into_body().collect().await?.to_bytes())
    }

    #[tokio::test]
    async fn a_stream_that_has_to_end_with_a_mark_is_broken_off_without_it() {
        assert_eq!(read(StreamEnd::Marked, &[b"b", b""]).await.unwrap(), "ab");
        assert!(read(StreamEnd::Marked, &[b"b"]).await.is_err());
        assert!(read(StreamEnd::Marked, &[]).await.is_err());
        assert_eq!(read(StreamEnd::Any, &[b"b"]).await.unwrap(), "ab");
    }
}
