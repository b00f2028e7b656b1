//! Extractors for the path, the query and headers. They reject with our errors.

use std::convert::Infallible;

use axum::extract::{FromRequestParts, Path};
use axum::http::Uri;
use axum::http::request::Parts;
use holdfast_api::InvalidArgument;
use holdfast_core::LockName;
use holdfast_service::{Selection, ServiceError};
use serde::de::DeserializeOwned;

use super::call::Call;
use super::error::{ApiError, ApiResult};

/// The lock or election name, from the path or the query parameter `name`.
pub(crate) struct Name(pub(crate) LockName);

impl<S: Sync> FromRequestParts<S> for Name {
    type Rejection = ApiError;

    async fn from_request_parts(_: &mut Parts, _: &S) -> ApiResult<Self> {
        Call::current().name.get().cloned().map(Self).ok_or_else(|| ServiceError::bug().into())
    }
}

/// The locks that the query parameters `prefix` and `name` select.
pub(crate) struct Selected(pub(crate) Selection);

impl<S: Sync> FromRequestParts<S> for Selected {
    type Rejection = ApiError;

    async fn from_request_parts(head: &mut Parts, _: &S) -> ApiResult<Self> {
        Ok(Self(selection_of(&head.uri)?))
    }
}

pub(super) fn selection_of(uri: &Uri) -> Result<Selection, InvalidArgument> {
    let value = |wanted: &str| {
        let mut pairs = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        pairs.find(|(key, _)| key == wanted).map(|(_, value)| value)
    };
    Selection::parse(&value("prefix").unwrap_or_default(), value("name").as_deref())
}

/// The `{id}` of the path. It is empty if it cannot be decoded, which the handler rejects like any other wrong id.
pub(crate) struct Id(pub(crate) String);

impl<S: Send + Sync> FromRequestParts<S> for Id {
    type Rejection = Infallible;

    async fn from_request_parts(head: &mut Parts, state: &S) -> Result<Self, Infallible> {
        Ok(Self(Path::from_request_parts(head, state).await.map(|Path(id)| id).unwrap_or_default()))
    }
}

/// The header `Holdfast-Elapsed-Ms`: how long ago the client's call began.
pub(crate) struct Elapsed(pub(crate) Option<u64>);

impl<S: Sync> FromRequestParts<S> for Elapsed {
    type Rejection = ApiError;

    async fn from_request_parts(head: &mut Parts, _: &S) -> ApiResult<Self> {
        let mut values = head.headers.get_all("holdfast-elapsed-ms").iter();
        let Some(value) = values.next() else { return Ok(Self(None)) };
        let is_digits = value.as_bytes().iter().all(u8::is_ascii_digit) && values.next().is_none();
        match value.to_str().ok().filter(|_| is_digits).and_then(|digits| digits.parse().ok()) {
            Some(elapsed_ms) => Ok(Self(Some(elapsed_ms))),
            None => Err(InvalidArgument::new(
                "Holdfast-Elapsed-Ms",
                "must be a whole number of milliseconds, such as 1500",
            )
            .into()),
        }
    }
}

/// Some of the query parameters. A handler may take several: the middleware has refused unknown parameters.
pub(crate) struct Query<T>(pub(crate) T);

impl<S: Sync, T: DeserializeOwned> FromRequestParts<S> for Query<T> {
    type Rejection = ApiError;

    async fn from_request_parts(head: &mut Parts, _: &S) -> ApiResult<Self> {
        let pairs = form_urlencoded::parse(head.uri.query().unwrap_or_default().as_bytes());
        serde_path_to_error::deserialize(serde_urlencoded::Deserializer::new(pairs))
            .map(Self)
            .map_err(|error| InvalidArgument::new(error.path().to_string(), error.inner()).into())
    }
}
