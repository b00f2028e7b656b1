//! Responses that `axum::Json` does not cover: grants, and other content types.

use std::convert::Infallible;
use std::pin::Pin;
use std::task::{Context, Poll};

use axum::body::Body;
use axum::http::header::{CONTENT_TYPE, HeaderValue};
use axum::response::Response;
use bytes::Bytes;
use holdfast_service::{AcquireResult, Delivery, ServiceResult, UndeliveredGrant};
use http_body::{Frame, SizeHint};
use serde::Serialize;

use super::call::Call;

pub(crate) const JSON: &str = "application/json";
/// The initial buffer size in bytes, which fits most grants.
const GRANT_LEN_USUAL: usize = 256;

/// A 200 response with this content type.
pub(crate) fn typed(content_type: &'static str, body: impl Into<Body>) -> Response {
    let mut response = Response::new(body.into());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// Runs an acquire. If it is queued, the connection is parked until the wait ends.
///
/// The caller boxes the acquire, so that its memory is freed before the wait.
pub(crate) async fn await_grant<'a, G>(
    call: &Call,
    acquire: Pin<Box<impl Future<Output = ServiceResult<AcquireResult<'a, G>>>>>,
) -> ServiceResult<UndeliveredGrant<G>> {
    let wait = match acquire.await? {
        AcquireResult::Granted(granted) => return Ok(granted),
        AcquireResult::Queued(wait) => wait,
    };
    call.connection.park(wait).await
}

/// A grant as JSON. The grant is given up if the response is dropped before the connection takes its bytes.
pub(crate) fn grant_response(grant: &impl Serialize, delivery: Delivery) -> Response {
    let mut json = Vec::with_capacity(GRANT_LEN_USUAL);
    serde_json::to_writer(&mut json, grant).expect("a grant has string keys only");
    typed(JSON, Body::new(GrantBody(Some((json.into(), delivery)))))
}

struct GrantBody(Option<(Bytes, Delivery)>);

impl http_body::Body for GrantBody {
    type Data = Bytes;
    type Error = Infallible;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Infallible>>> {
        Poll::Ready(self.0.take().map(|(json, delivery)| {
            delivery.delivered();
            Ok(Frame::data(json))
        }))
    }

    fn is_end_stream(&self) -> bool {
        self.0.is_none()
    }

    fn size_hint(&self) -> SizeHint {
        SizeHint::with_exact(self.0.as_ref().map_or(0, |(json, _)| json.len() as u64))
    }
}
