//! One kept-alive HTTP/1.1 connection, one request at a time.
//!
//! It is minimal on purpose: the load generator shares its cores with the nodes that it measures.

use std::io::Write;
use std::ops::Range;
use std::time::Duration;

use holdfast_api::Problem;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::endpoint::{Endpoint, Stream, explain};
use crate::target::TargetError;

/// A node sends about a dozen headers.
const HEADERS_MAX: usize = 32;
/// The size of one read. Most responses are shorter.
const READ_LEN: usize = 4_096;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
const OK: u16 = 200;

/// Dropping it closes the connection, even with a request in flight.
pub(crate) struct Connection {
    stream: Box<dyn Stream>,
    endpoint: Endpoint,
    outgoing: Vec<u8>,
    incoming: Vec<u8>,
}

/// A complete response.
#[derive(Debug, PartialEq, Eq)]
struct Response {
    status: u16,
    /// The position of the body in the read buffer.
    body: Range<usize>,
}

impl Connection {
    pub(crate) async fn open(endpoint: &Endpoint) -> Result<Self, TargetError> {
        let stream = endpoint.connect(CONNECT_TIMEOUT).await?;
        Ok(Self { stream, endpoint: endpoint.clone(), outgoing: Vec::new(), incoming: Vec::new() })
    }

    /// Sends a GET for the concatenated `path` and reads the response, which must be a success.
    pub(crate) async fn get(&mut self, path: &[&str]) -> Result<&[u8], TargetError> {
        self.exchange("GET", path, &[]).await
    }

    /// Sends a POST of JSON and reads the response, which must be a success.
    pub(crate) async fn post(&mut self, path: &[&str], body: &[u8]) -> Result<&[u8], TargetError> {
        self.exchange("POST", path, body).await
    }

    async fn exchange(&mut self, method: &str, path: &[&str], body: &[u8]) -> Result<&[u8], TargetError> {
        self.outgoing.clear();
        for piece in [method, " "].iter().chain(path) {
            self.outgoing.extend_from_slice(piece.as_bytes());
        }
        write!(
            self.outgoing,
            " HTTP/1.1\r\nhost: {}\r\ncontent-type: application/json\r\ncontent-length: {}\r\n",
            self.endpoint.address,
            body.len()
        )
        .expect("writing to a vector cannot fail");
        if let Some(key) = &self.endpoint.api_key {
            write!(self.outgoing, "authorization: Bearer {}\r\n", key.expose())
                .expect("writing to a vector cannot fail");
        }
        self.outgoing.extend_from_slice(b"\r\n");
        self.outgoing.extend_from_slice(body);
        self.stream.write_all(&self.outgoing).await.map_err(|error| broken(&explain(&error)))?;
        self.stream.flush().await.map_err(|error| broken(&explain(&error)))?;
        let response = self.response().await?;
        let body = &self.incoming[response.body];
        if response.status == OK { Ok(body) } else { Err(refused(response.status, body)) }
    }

    async fn response(&mut self) -> Result<Response, TargetError> {
        self.incoming.clear();
        loop {
            self.incoming.reserve(READ_LEN);
            match self.stream.read_buf(&mut self.incoming).await {
                Ok(0) => return Err(broken("the node closed the connection")),
                Ok(_) => {}
                Err(error) => return Err(broken(&explain(&error))),
            }
            if let Some(response) = parse(&self.incoming)? {
                return Ok(response);
            }
        }
    }
}

/// Returns `None` while the response is incomplete.
fn parse(bytes: &[u8]) -> Result<Option<Response>, TargetError> {
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut head = httparse::Response::new(&mut headers);
    let parsed = head.parse(bytes).map_err(|error| broken(&format!("invalid HTTP response: {error}")))?;
    let httparse::Status::Complete(head_len) = parsed else { return Ok(None) };
    let length = head.headers.iter().find(|header| header.name.eq_ignore_ascii_case("content-length"));
    let length = length.and_then(|header| std::str::from_utf8(header.value).ok()?.parse::<usize>().ok());
    let length =
        length.ok_or_else(|| broken("missing Content-Length header; check whether a proxy removed it"))?;
    let body = head_len..head_len + length;
    let status = head.code.expect("a whole head has a status");
    Ok((body.end <= bytes.len()).then_some(Response { status, body }))
}

fn refused(status: u16, body: &[u8]) -> TargetError {
    match serde_json::from_slice::<Problem>(body) {
        Ok(problem) => TargetError::Coded { code: problem.code.as_str().into(), detail: problem.detail },
        Err(_) => TargetError::Refused(format!("{status}: {}", String::from_utf8_lossy(body).trim_end())),
    }
}

fn broken(why: &str) -> TargetError {
    TargetError::Broken(why.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_is_complete_with_its_body() {
        let whole = b"HTTP/1.1 409 Conflict\r\nContent-Length: 2\r\ndate: x\r\n\r\n{}";
        for end in 0..whole.len() {
            assert_eq!(parse(&whole[..end]), Ok(None), "after {end} bytes");
        }
        let body = whole.len() - 2..whole.len();
        assert_eq!(parse(whole), Ok(Some(Response { status: 409, body })));
    }

    #[test]
    fn a_response_without_content_length_is_refused() {
        parse(b"HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\n").unwrap_err();
        parse(b"SSH-2.0-x\r\n\r\n").unwrap_err();
    }
}
