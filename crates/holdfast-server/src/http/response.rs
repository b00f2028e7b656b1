//! Responses that `axum::Json` does not cover: grants, and answers that are waited for.

use std::convert::Infallible;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll};

use axum::body::Body;
use axum::http::header::{CONTENT_TYPE, HeaderValue};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use holdfast_replica::requests::Delivery;
use http_body::{Frame, SizeHint};
use serde::Serialize;

pub(crate) const JSON: &str = "application/json";
/// Most grants are shorter, in bytes.
const GRANT_LEN_USUAL: usize = 256;

/// A 200 response with this content type.
pub(crate) fn typed(content_type: &'static str, body: impl Into<Body>) -> Response {
    let mut response = Response::new(body.into());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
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

/// A response that may take minutes. The handler returns it and the middleware awaits it, so the handler's future and the
/// request's buffers are freed during the wait.
///
/// It travels as a response extension, which must be `Clone` and `Sync`.
#[derive(Clone)]
pub(crate) struct Deferred(Arc<Mutex<BoxFuture<'static, Response>>>);

impl Deferred {
    pub(crate) fn response(wait: impl Future<Output: IntoResponse> + Send + 'static) -> Response {
        let mut response = Response::default();
        response
            .extensions_mut()
            .insert(Self(Arc::new(Mutex::new(wait.map(IntoResponse::into_response).boxed()))));
        response
    }

    pub(super) fn take(response: &mut Response) -> Option<BoxFuture<'static, Response>> {
        let Self(wait) = response.extensions_mut().remove()?;
        Some(
            Arc::into_inner(wait)
                .and_then(|wait| wait.into_inner().ok())
                .expect("it is never cloned or locked"),
        )
    }
}
