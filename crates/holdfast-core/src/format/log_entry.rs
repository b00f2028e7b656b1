//! The encoding of a batch of commands in the replicated log.

use serde::{Deserialize, Serialize};

use crate::commands::op::{Batch, Op};
use crate::time::units::ClusterTime;
use crate::transactions::key::Blob;

/// The number of the last variant of [`Op`] in the encoding.
const LAST_KIND: u32 = 34;

/// An encoded command. The receiving node encodes it once, and the leader copies the bytes into the log.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct EncodedOp(Blob);

impl EncodedOp {
    /// Encodes an operation.
    pub fn new(op: &Op) -> Self {
        Self(Blob::new(&op.encode()))
    }

    /// Size in bytes.
    pub fn size(&self) -> usize {
        self.0.len()
    }

    /// Decodes the command. The leader validates forwarded commands this way.
    pub fn decode(&self) -> Result<Op, DecodeError> {
        match postcard::take_from_bytes(&self.0) {
            // Trailing bytes would be decoded as the next command of the batch.
            Ok((op, [])) => Ok(op),
            _ => Err(DecodeError::of(&self.0)),
        }
    }
}

/// Why a log entry cannot be decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The entry has a format that this binary does not support.
    #[error("the log entry has format {0}, but this binary only supports formats up to {known}", known = Batch::FORMAT)]
    Format(u8),
    /// The entry contains a command that only a newer binary supports.
    #[error("the log entry has a command of kind {0}, but this binary only supports kinds up to {LAST_KIND}")]
    Kind(u32),
    /// The bytes are not a valid encoding.
    #[error("the log entry is malformed")]
    Malformed,
}

impl DecodeError {
    /// Classifies a command that cannot be decoded, by its leading variant number.
    fn of(op: &[u8]) -> Self {
        match postcard::take_from_bytes::<u32>(op) {
            Ok((kind, _)) if kind > LAST_KIND => Self::Kind(kind),
            _ => Self::Malformed,
        }
    }
}

impl Batch {
    /// First byte of the encoding.
    pub const FORMAT: u8 = 1;
    const HEADER_LEN: usize = 9;

    /// Reads what a [`BatchEncoder`] wrote.
    pub fn decode(bytes: &[u8]) -> Result<Self, DecodeError> {
        let (format, rest) = bytes.split_first().ok_or(DecodeError::Malformed)?;
        if *format != Self::FORMAT {
            return Err(DecodeError::Format(*format));
        }
        let (now, mut rest) = rest.split_first_chunk::<8>().ok_or(DecodeError::Malformed)?;
        let mut ops = Vec::new();
        while !rest.is_empty() {
            let (op, tail) = postcard::take_from_bytes(rest).map_err(|_| DecodeError::of(rest))?;
            ops.push(op);
            rest = tail;
        }
        Ok(Self { now: ClusterTime(u64::from_le_bytes(*now)), ops })
    }
}

/// Builds the encoding of a batch from operations that are encoded already.
#[derive(Debug)]
pub struct BatchEncoder {
    bytes: Vec<u8>,
    len: usize,
}

impl BatchEncoder {
    /// An empty batch: a tick.
    pub fn new(now: ClusterTime) -> Self {
        let mut bytes = Vec::with_capacity(Batch::HEADER_LEN);
        bytes.push(Batch::FORMAT);
        bytes.extend_from_slice(&now.0.to_le_bytes());
        Self { bytes, len: 0 }
    }

    /// Appends an operation.
    pub fn push(&mut self, op: &EncodedOp) {
        self.bytes.extend_from_slice(&op.0);
        self.len += 1;
    }

    /// The number of commands in the batch.
    pub fn len(&self) -> usize {
        self.len
    }

    /// Whether the batch has no commands and only advances time.
    pub fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Its size so far, in bytes.
    pub fn size(&self) -> usize {
        self.bytes.len()
    }

    /// The bytes for the log.
    pub fn finish(self) -> Vec<u8> {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Acquire, AttemptKey, Fence, LockName, Metadata, Origin, Owner, Ttl, Wait};

    fn renew(name: &str) -> Op {
        Op::Renew { lock: LockName::new(name).unwrap(), key: AttemptKey([7; 16]), ttl: None }
    }

    #[test]
    fn a_batch_reads_back_as_it_was_written() {
        let ops = vec![renew("a"), Op::NodeHeartbeat { node: 3, boot: 2 }, renew("b")];
        let mut encoder = BatchEncoder::new(ClusterTime(42));
        for op in &ops {
            encoder.push(&EncodedOp::new(op));
        }
        let bytes = encoder.finish();
        assert_eq!(Batch::decode(&bytes), Ok(Batch { now: ClusterTime(42), ops }));
    }

    #[test]
    fn an_unknown_format_and_a_truncated_entry_are_different_errors() {
        let mut encoder = BatchEncoder::new(ClusterTime(1));
        encoder.push(&EncodedOp::new(&renew("a")));
        let mut bytes = encoder.finish();
        assert_eq!(Batch::decode(&bytes[..bytes.len() - 1]), Err(DecodeError::Malformed));
        assert_eq!(Batch::decode(&bytes[..4]), Err(DecodeError::Malformed));
        bytes[0] = 9;
        assert_eq!(Batch::decode(&bytes), Err(DecodeError::Format(9)));
    }

    #[test]
    fn a_command_of_a_later_version_is_reported_as_unknown_and_not_as_corruption() {
        let mut bytes = BatchEncoder::new(ClusterTime(1)).finish();
        bytes.extend(postcard::to_vec(&(LAST_KIND + 1, "whatever it says")).unwrap());
        assert_eq!(Batch::decode(&bytes), Err(DecodeError::Kind(LAST_KIND + 1)));
        let last = postcard::to_vec(&LAST_KIND).unwrap();
        let is_known = EncodedOp(Blob::new(&last)).decode();
        assert_ne!(is_known, Err(DecodeError::Kind(LAST_KIND)));
    }

    /// Released nodes read a forwarded command as a `Vec<u8>`.
    #[test]
    fn a_forwarded_command_is_encoded_like_a_list_of_bytes() {
        let bytes = Vec::from_iter(0..=u8::MAX);
        let op = EncodedOp(Blob::new(&bytes));
        let released = postcard::to_vec(&bytes).unwrap();
        assert_eq!(postcard::to_vec(&op).unwrap(), released);
        assert_eq!(postcard::from_bytes(&released), Ok(op));
    }

    /// Logs in the first format must stay readable.
    #[test]
    fn the_first_format_has_not_changed() {
        let mut encoder = BatchEncoder::new(ClusterTime(0x0102));
        encoder.push(&EncodedOp::new(&Op::Acquire(Acquire {
            lock: LockName::new("db").unwrap(),
            key: AttemptKey([1; 16]),
            owner: Owner::new("me").unwrap(),
            ttl: Ttl::from_ms(1_000).unwrap(),
            wait: Wait::NONE,
            metadata: Metadata::default(),
            origin: Origin { node: 1, boot: 2, call: 3 },
        })));
        encoder.push(&EncodedOp::new(&Op::Unclaim { lock: LockName::new("db").unwrap(), fence: Fence(5) }));
        let mut expected = vec![1, 2, 1, 0, 0, 0, 0, 0, 0];
        expected.extend([0, 2, b'd', b'b']);
        expected.extend([1; 16]);
        expected.extend([2, b'm', b'e', 0xe8, 0x07, 0, 0, 1, 2, 3]);
        expected.extend([4, 2, b'd', b'b', 5]);
        assert_eq!(encoder.finish(), expected);
    }
}
