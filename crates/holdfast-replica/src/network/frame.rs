//! The framing of requests and responses after the handshake.
//!
//! The header has its own checksum, so a corrupt length is detected before the body is read.

use bytes::{Buf, BufMut, Bytes, BytesMut};

/// Length of the header in bytes.
pub const HEADER_LEN: usize = 22;

/// Length of the part of the header that its checksum covers.
const CHECKED_LEN: usize = 14;

/// Bodies up to this length are copied out of the read buffer, so that a small one does not keep all of it alive.
const COPY_LEN_MAX: usize = 16 * 1024;

const FLAG_RESPONSE: u8 = 1;
const FLAG_FAILURE: u8 = 2;

/// The type of a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameRole {
    /// A request.
    Request,
    /// The response to the request with the same id.
    Response,
    /// Reports that the request with the same id was not handled, or that its response could not be sent.
    Failure,
}

impl FrameRole {
    fn flags(self) -> u8 {
        match self {
            Self::Request => 0,
            Self::Response => FLAG_RESPONSE,
            Self::Failure => FLAG_RESPONSE | FLAG_FAILURE,
        }
    }

    fn from_flags(flags: u8) -> Option<Self> {
        [Self::Request, Self::Response, Self::Failure].into_iter().find(|role| role.flags() == flags)
    }
}

/// One request or response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Frame {
    /// The request id, chosen by the caller and unique within the connection.
    pub id: u64,
    /// A [`CallKind`](crate::runtime::env::CallKind) as a number. A response has the same kind as its request.
    pub kind: u8,
    /// Whether this is a request, a response or a failure.
    pub role: FrameRole,
    /// The payload, which this layer does not interpret.
    pub body: Bytes,
}

/// A framing error. The connection must be closed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum FrameError {
    /// The announced body is longer than the lane allows.
    #[error("a frame announces a body of {len} bytes, over the limit of {max}")]
    TooLong {
        /// Announced length.
        len: usize,
        /// The lane's limit.
        max: usize,
    },
    /// The header's checksum does not match.
    #[error("checksum mismatch in a frame header")]
    Header,
    /// The body's checksum does not match.
    #[error("checksum mismatch in a frame body")]
    Body,
    /// Unknown flags.
    #[error("a frame has the unknown flags {0:#04x}")]
    Flags(u8),
    /// A request arrived where a response was expected, or vice versa.
    #[error("a frame was sent in the wrong direction")]
    Direction,
}

/// Appends the frame's bytes to `out`.
///
/// The caller has checked the body against the lane's limit.
pub fn encode(frame: &Frame, out: &mut BytesMut) {
    let len = u32::try_from(frame.body.len()).expect("bodies are checked against limits far below 4 GiB");
    out.reserve(HEADER_LEN + frame.body.len());
    let start = out.len();
    out.put_u32_le(len);
    out.put_u64_le(frame.id);
    out.put_u8(frame.kind);
    out.put_u8(frame.role.flags());
    let header_crc = crc32c::crc32c(&out[start..]);
    out.put_u32_le(header_crc);
    out.put_u32_le(crc32c::crc32c_append(header_crc, &frame.body));
    out.put_slice(&frame.body);
}

/// Removes the first frame from `buf`. Returns `None` if the frame is incomplete.
///
/// This never reserves memory, so a peer cannot cause an allocation just by announcing a length.
pub fn decode(buf: &mut BytesMut, body_len_max: usize) -> Result<Option<Frame>, FrameError> {
    let Some((len_bytes, _)) = buf.split_first_chunk::<4>() else { return Ok(None) };
    let len = u32::from_le_bytes(*len_bytes) as usize;
    if len > body_len_max {
        return Err(FrameError::TooLong { len, max: body_len_max });
    }
    if buf.len() < HEADER_LEN {
        return Ok(None);
    }
    let mut header = &buf[..HEADER_LEN];
    let computed = crc32c::crc32c(&header[..CHECKED_LEN]);
    header.advance(4);
    let (id, kind, flags) = (header.get_u64_le(), header.get_u8(), header.get_u8());
    let (header_crc, body_crc) = (header.get_u32_le(), header.get_u32_le());
    if computed != header_crc {
        return Err(FrameError::Header);
    }
    let role = FrameRole::from_flags(flags).ok_or(FrameError::Flags(flags))?;
    if buf.len() < HEADER_LEN + len {
        return Ok(None);
    }
    if crc32c::crc32c_append(header_crc, &buf[HEADER_LEN..HEADER_LEN + len]) != body_crc {
        return Err(FrameError::Body);
    }
    buf.advance(HEADER_LEN);
    Ok(Some(Frame { id, kind, role, body: take_body(buf, len) }))
}

fn take_body(buf: &mut BytesMut, len: usize) -> Bytes {
    if len > COPY_LEN_MAX {
        return buf.split_to(len).freeze();
    }
    let body = Bytes::copy_from_slice(&buf[..len]);
    buf.advance(len);
    body
}
