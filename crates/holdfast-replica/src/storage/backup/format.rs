//! The layout of a backup file. Numbers are little-endian; sizes in bytes.
//!
//! | part | content |
//! | --- | --- |
//! | header | `HFBACKUP` (8); format version (4); length of the rest (4); CRC32C of these 16 and of the rest (4); the rest: the backup's random id (16), cluster (16), index (8) and term (8) of the last entry that it has, when it was taken in milliseconds since 1970 (8), last fence (8), node that took it (8), length of the program's version (1), that version |
//! | chunk, any number | length, at least 1 (4); CRC32C of the bytes (4); the bytes |
//! | trailer, 32 | 0xFFFFFFFF (4); `HFEND`, CR, LF, 26 (8); number of chunks (4); bytes in all chunks (8); CRC32C of the header's CRC and those of all chunks (4); CRC32C of the other 28 (4) |
//!
//! The chunks together are the stream of a snapshot of the table (`holdfast_core::SnapshotReader`), which has a version
//! of its own.

use std::io::{self, ErrorKind, Read};

use bytes::{Buf, BufMut, Bytes, BytesMut};
use holdfast_core::ClusterId;

use crate::runtime::env::NodeId;
use crate::storage::snapshot_files::format::{self as chunks, CHUNK_HEADER_LEN, TRAILER_LEN};

/// Version of the layout. Readers refuse others.
pub const BACKUP_FORMAT: u32 = 1;
const MAGIC: [u8; 8] = *b"HFBACKUP";
/// The length of the header's fixed part.
const FIXED_LEN: usize = 20;
const REST_LEN_MIN: usize = 73;
const REST_LEN_MAX: usize = REST_LEN_MIN + u8::MAX as usize;

/// The backup's header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupHeader {
    /// A random id.
    pub id: u128,
    /// The cluster that it was taken from.
    pub cluster: ClusterId,
    /// The index of the last log entry that the backup includes.
    pub applied_index: u64,
    /// Term of that entry.
    pub term: u64,
    /// When it was taken, by the clock of the node, in milliseconds since 1970.
    pub taken_unix_ms: u64,
    /// The last fence issued before the backup, or 0 if there was none.
    pub last_fence: u64,
    /// The node that took it.
    pub node: NodeId,
    /// The software version that wrote the backup.
    pub version: String,
}

pub(crate) struct HeaderBytes {
    pub(crate) bytes: Bytes,
    pub(crate) crc: u32,
}

impl BackupHeader {
    pub(crate) fn encode(&self) -> HeaderBytes {
        let version = &self.version[..self.version.floor_char_boundary(u8::MAX.into())];
        let mut rest = BytesMut::new();
        rest.put_u128_le(self.id);
        rest.put_u128_le(self.cluster.0);
        for number in [self.applied_index, self.term, self.taken_unix_ms, self.last_fence, self.node] {
            rest.put_u64_le(number);
        }
        rest.put_u8(u8::try_from(version.len()).expect("the version was just truncated"));
        rest.put_slice(version.as_bytes());
        let mut bytes = BytesMut::new();
        bytes.put_slice(&MAGIC);
        bytes.put_u32_le(BACKUP_FORMAT);
        bytes.put_u32_le(u32::try_from(rest.len()).expect("the header is short"));
        let crc = crc32c::crc32c_append(crc32c::crc32c(&bytes), &rest);
        bytes.put_u32_le(crc);
        bytes.unsplit(rest);
        HeaderBytes { bytes: bytes.freeze(), crc }
    }

    fn decode(mut rest: &[u8]) -> Option<Self> {
        let (id, cluster) = (rest.try_get_u128_le().ok()?, ClusterId(rest.try_get_u128_le().ok()?));
        let mut number = || rest.try_get_u64_le().ok();
        let (applied_index, term, taken_unix_ms) = (number()?, number()?, number()?);
        let (last_fence, node) = (number()?, number()?);
        let len = usize::from(rest.try_get_u8().ok()?);
        let version = String::from_utf8(rest.to_vec()).ok().filter(|version| version.len() == len)?;
        Some(Self { id, cluster, applied_index, term, taken_unix_ms, last_fence, node, version })
    }
}

/// The checksums of what was written or read so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sum(chunks::Sum);

impl Sum {
    /// The state after the header.
    pub(crate) fn behind(header_crc: u32) -> Self {
        let crc_of_crcs = crc32c::crc32c(&header_crc.to_le_bytes());
        Self(chunks::Sum { crc_of_crcs, ..chunks::Sum::default() })
    }

    /// Encodes a chunk of at most 1 MiB.
    pub(crate) fn chunk(&mut self, bytes: &[u8]) -> Bytes {
        self.0.add(bytes.len(), crc32c::crc32c(bytes));
        let mut chunk = BytesMut::with_capacity(CHUNK_HEADER_LEN + bytes.len());
        chunk.put_slice(&chunks::chunk_header(bytes));
        chunk.put_slice(bytes);
        chunk.freeze()
    }

    pub(crate) fn trailer(self) -> Bytes {
        self.0.trailer()
    }
}

/// Why a file is not a usable backup.
#[derive(Debug, thiserror::Error)]
pub enum BadBackup {
    /// It is not a backup.
    #[error("it is not a Holdfast backup: its header is not recognised")]
    Foreign,
    /// The backup has an unsupported format version.
    #[error(
        "it has backup format {0}, but this binary only reads format {BACKUP_FORMAT}: use the version that \
         wrote it"
    )]
    Format(u32),
    /// It is corrupt or truncated.
    #[error("it is damaged at offset {offset}: {what}")]
    Damaged {
        /// In bytes from the beginning of the file.
        offset: u64,
        /// A human-readable explanation.
        what: String,
    },
    /// It cannot be read.
    #[error("it cannot be read: {0}")]
    Io(#[from] io::Error),
}

/// A backup that was read to its end.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Summary {
    /// The backup's header.
    pub header: BackupHeader,
    /// Length of the file, in bytes.
    pub bytes: u64,
}

/// Verifies a backup and passes each chunk to `take`, whose errors are reported as damage.
pub(crate) fn read(
    source: &mut impl Read,
    mut take: impl FnMut(&[u8]) -> Result<(), String>,
) -> Result<Summary, BadBackup> {
    let mut source = Source { source, offset: 0 };
    let (header, crc) = read_header(&mut source)?;
    let mut sum = Sum::behind(crc);
    loop {
        let at = source.offset;
        let damaged = |what| BadBackup::Damaged { offset: at, what };
        let head = source.bytes(CHUNK_HEADER_LEN)?;
        let Some((len, crc)) = chunks::read_chunk_header(&head).map_err(damaged)? else {
            let mut trailer = head;
            trailer.extend(source.bytes(TRAILER_LEN - CHUNK_HEADER_LEN)?);
            if trailer[..] != sum.trailer()[..] {
                return Err(damaged("its trailer does not match its chunks".to_owned()));
            }
            break;
        };
        let bytes = source.bytes(len)?;
        if crc32c::crc32c(&bytes) != crc {
            return Err(damaged("chunk checksum mismatch".to_owned()));
        }
        sum.0.add(len, crc);
        take(&bytes).map_err(damaged)?;
    }
    let bytes = source.offset;
    if source.source.read(&mut [0])? != 0 {
        return Err(BadBackup::Damaged {
            offset: bytes,
            what: "there is unexpected data after its trailer".to_owned(),
        });
    }
    Ok(Summary { header, bytes })
}

fn read_header(source: &mut Source<'_, impl Read>) -> Result<(BackupHeader, u32), BadBackup> {
    let mut magic = Vec::new();
    source.source.by_ref().take(MAGIC.len() as u64).read_to_end(&mut magic)?;
    if magic != MAGIC {
        return Err(BadBackup::Foreign);
    }
    source.offset = MAGIC.len() as u64;
    let mut fixed = &*source.bytes(FIXED_LEN - MAGIC.len())?;
    let (version, rest_len, crc) = (fixed.get_u32_le(), fixed.get_u32_le() as usize, fixed.get_u32_le());
    if version != BACKUP_FORMAT {
        return Err(BadBackup::Format(version));
    }
    let damaged = |what: &str| BadBackup::Damaged { offset: 0, what: what.to_owned() };
    if !(REST_LEN_MIN..=REST_LEN_MAX).contains(&rest_len) {
        return Err(damaged("its header length is invalid"));
    }
    let rest = source.bytes(rest_len)?;
    let mut head = MAGIC.to_vec();
    head.put_u32_le(version);
    head.put_u32_le(u32::try_from(rest_len).expect("the header is short"));
    if crc32c::crc32c_append(crc32c::crc32c(&head), &rest) != crc {
        return Err(damaged("header checksum mismatch"));
    }
    let header = BackupHeader::decode(&rest).ok_or_else(|| damaged("its header is malformed"))?;
    Ok((header, crc))
}

struct Source<'a, R> {
    source: &'a mut R,
    offset: u64,
}

impl<R: Read> Source<'_, R> {
    fn bytes(&mut self, len: usize) -> Result<Vec<u8>, BadBackup> {
        let mut bytes = vec![0; len];
        self.source.read_exact(&mut bytes).map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof => {
                let what = "it ends before its trailer, so it is truncated".to_owned();
                BadBackup::Damaged { offset: self.offset, what }
            }
            _ => BadBackup::Io(error),
        })?;
        self.offset += len as u64;
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A backup file with a header, three chunks and a trailer.
    fn file() -> Vec<u8> {
        let header = BackupHeader {
            id: 7,
            cluster: ClusterId(0xfeed),
            applied_index: 42,
            term: 3,
            taken_unix_ms: 1_800_000_000_000,
            last_fence: 17,
            node: 2,
            version: "1.2.3".into(),
        };
        let HeaderBytes { bytes, crc } = header.encode();
        let mut sum = Sum::behind(crc);
        let mut file = bytes.to_vec();
        for chunk in [&b"one"[..], b"two", b"a longer one"] {
            file.extend(sum.chunk(chunk));
        }
        file.extend(sum.trailer());
        file
    }

    fn read_all(mut file: &[u8]) -> Result<(Summary, Vec<u8>), BadBackup> {
        let mut content = Vec::new();
        let summary = read(&mut file, |chunk| {
            content.extend_from_slice(chunk);
            Ok(())
        })?;
        Ok((summary, content))
    }

    #[test]
    fn a_backup_reads_back_as_it_was_written() {
        let (summary, content) = read_all(&file()).unwrap();
        assert_eq!(content, b"onetwoa longer one");
        assert_eq!((summary.bytes, summary.header.applied_index), (file().len() as u64, 42));
        assert_eq!((summary.header.version.as_str(), summary.header.last_fence), ("1.2.3", 17));
    }

    #[test]
    fn every_flipped_bit_is_found() {
        for at in 0..file().len() * 8 {
            let mut bad = file();
            bad[at / 8] ^= 1 << (at % 8);
            let error = read_all(&bad).expect_err("a bit is wrong");
            let is_format = (64..96).contains(&at) && matches!(error, BadBackup::Format(_));
            let is_magic = at < 64 && matches!(error, BadBackup::Foreign);
            assert!(is_format || is_magic || matches!(error, BadBackup::Damaged { .. }), "bit {at}: {error}");
        }
    }

    #[test]
    fn a_truncated_or_overlong_backup_is_refused() {
        for len in 0..file().len() {
            let error = read_all(&file()[..len]).expect_err("something is missing");
            assert!(matches!(error, BadBackup::Damaged { .. } | BadBackup::Foreign), "{len}: {error}");
        }
        assert!(read_all(&[file(), vec![0]].concat()).is_err());
    }

    #[test]
    fn chunks_of_another_backup_or_in_another_order_are_refused() {
        let whole = file();
        let first = whole.len() - TRAILER_LEN - 3 * CHUNK_HEADER_LEN - 18;
        let mut swapped = whole.clone();
        swapped[first..first + 22].rotate_left(11);
        assert!(read_all(&swapped).is_err());
        let mut without = whole.clone();
        without.drain(first..first + 11);
        assert!(read_all(&without).is_err());
    }

    #[test]
    fn an_unknown_backup_format_is_reported_with_its_number() {
        let mut other = file();
        other[8] = 9;
        assert!(read_all(&other).unwrap_err().to_string().contains("format 9"));
    }
}
