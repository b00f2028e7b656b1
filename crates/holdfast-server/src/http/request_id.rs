//! Every request has an id: the client's own, or one that this node makes.

use std::sync::atomic::{AtomicU64, Ordering};

use hyper::HeaderMap;
use hyper::header::{HeaderName, HeaderValue};

/// The request and response header that carries the id.
pub(crate) const X_REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");
/// Longest id that is taken from a client, in characters.
pub(crate) const REQUEST_ID_LEN_MAX: usize = 128;

/// Generates request ids from a counter and a random prefix chosen at startup.
#[derive(Debug)]
pub(crate) struct RequestIds {
    prefix: u32,
    next: AtomicU64,
}

impl RequestIds {
    pub(crate) fn new(prefix: u32) -> Self {
        Self { prefix, next: AtomicU64::new(1) }
    }

    /// The client's id, if it gives one that is printable ASCII and not too long.
    pub(crate) fn given(&self, headers: &HeaderMap) -> Option<String> {
        let id = headers.get(X_REQUEST_ID).filter(|id| is_acceptable(id))?;
        id.to_str().ok().map(str::to_owned)
    }

    /// Makes an id of the form `PREFIX-COUNT`, both hexadecimal.
    pub(crate) fn make(&self) -> String {
        let count = self.next.fetch_add(1, Ordering::Relaxed);
        format!("{:08x}-{count:x}", self.prefix)
    }
}

fn is_acceptable(id: &HeaderValue) -> bool {
    let bytes = id.as_bytes();
    !bytes.is_empty()
        && bytes.len() <= REQUEST_ID_LEN_MAX
        && bytes.iter().all(|byte| (b' '..=b'~').contains(byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn with(id: &[u8]) -> HeaderMap {
        HeaderMap::from_iter([(X_REQUEST_ID, HeaderValue::from_bytes(id).unwrap())])
    }

    #[test]
    fn a_printable_id_of_the_client_is_kept() {
        let ids = RequestIds::new(7);
        assert_eq!(ids.given(&with(b"job 17/a")).unwrap(), "job 17/a");
        assert_eq!(ids.given(&with(&[b'x'; 128])).unwrap().as_bytes(), [b'x'; 128]);
    }

    #[test]
    fn an_empty_overlong_or_unprintable_request_id_is_ignored() {
        let ids = RequestIds::new(7);
        for id in [&b""[..], &[b'x'; 129], b"a\tb", "é".as_bytes()] {
            assert_eq!(ids.given(&with(id)), None);
        }
        assert_eq!(ids.given(&HeaderMap::new()), None);
    }

    #[test]
    fn generated_request_ids_are_sequential() {
        let ids = RequestIds::new(0xab);
        assert_eq!(ids.make(), "000000ab-1");
        ids.next.store(0xf, Ordering::Relaxed);
        assert_eq!([ids.make(), ids.make()], ["000000ab-f", "000000ab-10"]);
        ids.next.store(u64::MAX, Ordering::Relaxed);
        assert_eq!(ids.make(), "000000ab-ffffffffffffffff");
    }
}
