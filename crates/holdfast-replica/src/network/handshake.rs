//! The handshake: one message each way before the first frame.
//!
//! The layout never changes, so any two versions can report a mismatch. New fields go into the extensions.

use bytes::{Buf, BufMut, Bytes, BytesMut, TryGetError};
use holdfast_core::{ClusterVersion, VersionRange};
use tokio::io::{AsyncRead, AsyncReadExt};

use super::extensions::{self, Extensions};
use super::identity::{ClusterAncestry, Hello};
use super::limits::{HANDSHAKE_LEN_MAX, REFUSAL_TEXT_LEN_MAX, SOFTWARE_LEN_MAX};
use crate::runtime::env::NodeId;

/// The first bytes in both directions. The CRLF detects line-ending translation.
pub const MAGIC: [u8; 8] = *b"HFPEER\r\n";

const TYPE_REQUEST: u8 = 1;
const TYPE_REPLY: u8 = 2;
const CODE_ACCEPTED: u8 = 0;
const CHECKSUM_LEN: usize = 4;

/// Why a handshake message could not be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HandshakeError {
    /// The peer is using a different protocol.
    #[error("not the peer protocol: it begins with \"{}\"", .0.escape_ascii())]
    Magic([u8; 8]),
    /// The announced length is over the limit.
    #[error("the handshake is too long: {0} bytes")]
    TooLong(usize),
    /// The checksum does not match.
    #[error("checksum mismatch in the handshake")]
    Checksum,
    /// The message is truncated, has trailing bytes, or has an invalid field.
    #[error("a malformed handshake")]
    Malformed,
    /// The connection closed before the message was complete.
    #[error("the connection closed during the handshake: {0}")]
    Ended(String),
    /// The connection closed before any data arrived.
    #[error("closed without a handshake")]
    Empty,
}

impl From<TryGetError> for HandshakeError {
    fn from(_: TryGetError) -> Self {
        Self::Malformed
    }
}

/// The first handshake message, sent by the connecting node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HandshakeRequest {
    /// Number of the lane that the connection is for.
    pub lane: u8,
    /// The node that the sender wants to reach.
    pub to: NodeId,
    /// A counter of the connections that the sender has opened since its boot.
    pub connection: u64,
    /// The sender's identity.
    pub hello: Hello,
}

impl HandshakeRequest {
    /// The bytes on the wire.
    pub fn encode(&self) -> Bytes {
        envelope(|body| {
            body.put_u8(TYPE_REQUEST);
            body.put_u8(self.lane);
            body.put_u64_le(self.to);
            body.put_u64_le(self.connection);
            put_hello(body, &self.hello);
            extensions::put(body, &Extensions::of_hello(&self.hello));
        })
    }

    /// Reads the body of a handshake.
    pub fn decode(mut body: &[u8]) -> Result<Self, HandshakeError> {
        expect_type(&mut body, TYPE_REQUEST)?;
        let lane = body.try_get_u8()?;
        let to = body.try_get_u64_le()?;
        let connection = body.try_get_u64_le()?;
        let hello = take_hello(&mut body)?;
        let hello = extensions::take(body).ok_or(HandshakeError::Malformed)?.complete(hello);
        Ok(Self { lane, to, connection, hello })
    }
}

/// The listener's response to an [`HandshakeRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HandshakeResponse {
    /// Frames may follow.
    Accepted {
        /// The negotiated protocol version.
        version: ClusterVersion,
        /// The listener's identity.
        hello: Hello,
    },
    /// The connection is closed after this.
    Refused {
        /// A [`RefusalReason`](super::RefusalReason) as a number, possibly one of a later version.
        code: u8,
        /// A human-readable explanation.
        text: String,
        /// The listener's cluster, if it has one and sends it.
        ancestry: Option<ClusterAncestry>,
    },
}

impl HandshakeResponse {
    /// Encodes the reply. A message over [`REFUSAL_TEXT_LEN_MAX`] bytes is truncated.
    pub fn encode(&self) -> Bytes {
        envelope(|body| {
            body.put_u8(TYPE_REPLY);
            match self {
                Self::Accepted { version, hello } => {
                    body.put_u8(CODE_ACCEPTED);
                    body.put_u16_le(version.0);
                    put_hello(body, hello);
                    extensions::put(body, &Extensions::of_hello(hello));
                }
                Self::Refused { code, text, ancestry } => {
                    let text = &text[..text.floor_char_boundary(REFUSAL_TEXT_LEN_MAX)];
                    body.put_u8(*code);
                    body.put_u16_le(u16::try_from(text.len()).expect("the message was just truncated"));
                    body.put_slice(text.as_bytes());
                    extensions::put(body, &Extensions::of_ancestry(ancestry.as_ref()));
                }
            }
        })
    }

    /// Reads the body of a handshake.
    pub fn decode(mut body: &[u8]) -> Result<Self, HandshakeError> {
        expect_type(&mut body, TYPE_REPLY)?;
        match body.try_get_u8()? {
            CODE_ACCEPTED => {
                let version = ClusterVersion(body.try_get_u16_le()?);
                let hello = take_hello(&mut body)?;
                Ok(Self::Accepted {
                    version,
                    hello: extensions::take(body).ok_or(HandshakeError::Malformed)?.complete(hello),
                })
            }
            code => {
                let len = usize::from(body.try_get_u16_le()?);
                let text = take_text(&mut body, len, REFUSAL_TEXT_LEN_MAX)?;
                Ok(Self::Refused {
                    code,
                    text,
                    ancestry: extensions::take(body).ok_or(HandshakeError::Malformed)?.ancestry(),
                })
            }
        }
    }
}

/// Reads exactly one handshake message and returns its body. Stops after a wrong magic.
pub async fn read_handshake(stream: &mut (impl AsyncRead + Unpin)) -> Result<Vec<u8>, HandshakeError> {
    let mut magic = [0; MAGIC.len()];
    let first = stream.read(&mut magic).await.map_err(ended)?;
    if first == 0 {
        return Err(HandshakeError::Empty);
    }
    stream.read_exact(&mut magic[first..]).await.map_err(ended)?;
    if magic != MAGIC {
        return Err(HandshakeError::Magic(magic));
    }
    let len = stream.read_u16_le().await.map_err(ended)?;
    if usize::from(len) > HANDSHAKE_LEN_MAX {
        return Err(HandshakeError::TooLong(usize::from(len)));
    }
    let mut body = vec![0; usize::from(len)];
    stream.read_exact(&mut body).await.map_err(ended)?;
    let checksum = stream.read_u32_le().await.map_err(ended)?;
    if checksum != handshake_checksum(len, &body) {
        return Err(HandshakeError::Checksum);
    }
    Ok(body)
}

fn ended(error: std::io::Error) -> HandshakeError {
    HandshakeError::Ended(error.to_string())
}

fn envelope(fill: impl FnOnce(&mut BytesMut)) -> Bytes {
    let mut body = BytesMut::new();
    fill(&mut body);
    let len =
        u16::try_from(body.len()).expect("strings are truncated, and all other fields have a fixed length");
    let mut message = BytesMut::with_capacity(MAGIC.len() + 2 + body.len() + CHECKSUM_LEN);
    message.put_slice(&MAGIC);
    message.put_u16_le(len);
    message.put_slice(&body);
    message.put_u32_le(handshake_checksum(len, &body));
    message.freeze()
}

fn handshake_checksum(len: u16, body: &[u8]) -> u32 {
    let of_magic = crc32c::crc32c(&MAGIC);
    crc32c::crc32c_append(crc32c::crc32c_append(of_magic, &len.to_le_bytes()), body)
}

fn expect_type(body: &mut &[u8], expected: u8) -> Result<(), HandshakeError> {
    if body.try_get_u8()? == expected { Ok(()) } else { Err(HandshakeError::Malformed) }
}

fn put_hello(body: &mut BytesMut, hello: &Hello) {
    body.put_u8(u8::from(hello.cluster.is_some()));
    body.put_u128_le(hello.cluster.unwrap_or(0));
    body.put_u64_le(hello.node);
    body.put_u128_le(hello.storage);
    body.put_u64_le(hello.boot);
    for version in [hello.supported_versions.oldest, hello.supported_versions.newest, hello.version] {
        body.put_u16_le(version.0);
    }
    let software = &hello.software[..hello.software.floor_char_boundary(SOFTWARE_LEN_MAX)];
    body.put_u8(u8::try_from(software.len()).expect("the version was just truncated"));
    body.put_slice(software.as_bytes());
}

fn take_hello(body: &mut &[u8]) -> Result<Hello, HandshakeError> {
    let has_cluster = body.try_get_u8()?;
    let cluster = body.try_get_u128_le()?;
    let cluster = match has_cluster {
        0 => None,
        1 => Some(cluster),
        _ => return Err(HandshakeError::Malformed),
    };
    let node = body.try_get_u64_le()?;
    let storage = body.try_get_u128_le()?;
    let boot = body.try_get_u64_le()?;
    let mut version = || body.try_get_u16_le().map(ClusterVersion);
    let supported_versions = VersionRange { oldest: version()?, newest: version()? };
    let version = version()?;
    let len = usize::from(body.try_get_u8()?);
    let software = take_text(body, len, SOFTWARE_LEN_MAX)?;
    Ok(Hello { cluster, node, storage, boot, supported_versions, version, software, ..Hello::default() })
}

fn take_text(body: &mut &[u8], len: usize, len_max: usize) -> Result<String, HandshakeError> {
    if len > len_max {
        return Err(HandshakeError::Malformed);
    }
    let bytes = body.split_off(..len).ok_or(HandshakeError::Malformed)?;
    String::from_utf8(bytes.to_vec()).map_err(|_| HandshakeError::Malformed)
}
