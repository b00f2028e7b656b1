//! The result of a successful call.

use std::ops::Deref;

use bytes::Bytes;
use serde::de::DeserializeOwned;

use super::error::CallError;
use crate::time::clock::Moment;

/// A successful response.
#[derive(Clone, Debug)]
pub struct Answer<T> {
    /// The parsed body.
    pub value: T,
    /// The body as the service sent it.
    pub json: Bytes,
    /// When the answered request was sent. A lease counts from this moment.
    pub sent: Moment,
}

impl<T> Answer<T> {
    /// Parses the body as another type, for example to read a field that a newer service sends.
    pub fn parse<U: DeserializeOwned>(&self) -> Result<U, CallError> {
        serde_json::from_slice(&self.json).map_err(|error| CallError::Protocol(error.to_string()))
    }
}

impl<T> Deref for Answer<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}
