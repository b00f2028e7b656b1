//! The result of a successful call.

use std::ops::Deref;

use bytes::Bytes;

use crate::time::clock::Moment;

/// A successful answer.
#[derive(Clone, Debug)]
pub struct Answer<T> {
    /// The parsed body.
    pub value: T,
    /// The body as the service sent it.
    pub json: Bytes,
    /// When the answered request was sent. A lease counts from this moment.
    pub sent: Moment,
}

impl<T> Deref for Answer<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.value
    }
}
