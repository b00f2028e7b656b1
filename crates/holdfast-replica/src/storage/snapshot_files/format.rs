//! The layout of a snapshot file. Numbers are little-endian; sizes in bytes.
//!
//! | part | content |
//! | --- | --- |
//! | header | `HFSNAP`, CR, LF (8); format version (4); length of the rest (4); its CRC32C together with the 16 before (4); the rest: index (8), length of the id (4), id, meta |
//! | chunk, any number | length (4), CRC32C of the bytes (4), the bytes |
//! | trailer, 32 | 0xFFFFFFFF (4); `HFEND`, CR, LF, 26 (8); number of chunks (4); bytes in all chunks (8); CRC32C of the CRCs of all chunks (4); CRC32C of the other 28 (4) |

use bytes::{Buf, BufMut, Bytes, BytesMut};

use crate::storage::log::LogPoint;

/// The maximum size of a chunk. Chunks are never empty.
pub const CHUNK_LEN_MAX: usize = 1 << 20;

pub(super) const NAME_PREFIX: &str = "snap-";
/// The length of the header's fixed part.
pub(super) const HEADER_LEN: usize = 20;
pub(crate) const CHUNK_HEADER_LEN: usize = 8;
pub(crate) const TRAILER_LEN: usize = 32;
/// The limit of the header's variable part.
pub(super) const HEADER_REST_MAX: usize = 16 << 20;

const MAGIC: [u8; 8] = *b"HFSNAP\r\n";
/// The only format version that this binary reads and writes.
pub(super) const VERSION: u32 = 1;
const NO_CHUNK: u32 = u32::MAX;
const END: [u8; 8] = *b"HFEND\r\n\x1a";

/// `snap-<index>-<hash of the id>.hf`
pub(super) fn file_name(point: &LogPoint) -> String {
    format!("{NAME_PREFIX}{:020}-{:08x}.hf", point.index, crc32c::crc32c(&point.id))
}

/// The index in the name, if it is the name of a snapshot.
pub(super) fn index_of_file(file: &str) -> Option<u64> {
    let (index, hash) = file.strip_prefix(NAME_PREFIX)?.strip_suffix(".hf")?.split_once('-')?;
    let is_hash = hash.len() == 8 && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
    (is_hash && index.len() == 20).then(|| index.parse().ok())?
}

pub(super) fn header(point: &LogPoint, meta: &[u8]) -> Bytes {
    let mut rest = BytesMut::new();
    rest.put_u64_le(point.index);
    rest.put_u32_le(u32::try_from(point.id.len()).expect("ids are short"));
    rest.put_slice(&point.id);
    rest.put_slice(meta);
    let mut out = BytesMut::new();
    out.put_slice(&MAGIC);
    out.put_u32_le(VERSION);
    out.put_u32_le(u32::try_from(rest.len()).expect("the caller keeps to HEADER_REST_MAX"));
    let crc = crc32c::crc32c_append(crc32c::crc32c(&out), &rest);
    out.put_u32_le(crc);
    out.unsplit(rest);
    out.freeze()
}

/// The fixed part of the header, the same in every version.
pub(super) struct FixedHeader {
    pub(super) version: u32,
    pub(super) rest_len: usize,
    crc_so_far: u32,
    crc: u32,
}

pub(super) fn read_header(mut header: &[u8]) -> Result<FixedHeader, String> {
    if header.len() < HEADER_LEN || header[..MAGIC.len()] != MAGIC {
        return Err("it does not have a snapshot header".to_owned());
    }
    let crc_so_far = crc32c::crc32c(&header[..16]);
    header.advance(MAGIC.len());
    let version = header.get_u32_le();
    let rest_len = header.get_u32_le() as usize;
    if rest_len > HEADER_REST_MAX {
        return Err("its header length is invalid".to_owned());
    }
    Ok(FixedHeader { version, rest_len, crc_so_far, crc: header.get_u32_le() })
}

impl FixedHeader {
    /// Verifies the header's checksum.
    pub(super) fn is_intact(&self, rest: &[u8]) -> bool {
        crc32c::crc32c_append(self.crc_so_far, rest) == self.crc
    }
}

/// Decodes the variable part of a verified header.
pub(super) fn read_header_rest(mut rest: Bytes) -> Option<(LogPoint, Bytes)> {
    let index = rest.try_get_u64_le().ok()?;
    let id_len = rest.try_get_u32_le().ok()? as usize;
    let id = (id_len <= rest.len()).then(|| rest.split_to(id_len))?;
    Some((LogPoint { index, id }, rest))
}

pub(crate) fn chunk_header(bytes: &[u8]) -> Bytes {
    let mut out = BytesMut::with_capacity(CHUNK_HEADER_LEN);
    out.put_u32_le(u32::try_from(bytes.len()).expect("a chunk is at most 1 MiB"));
    out.put_u32_le(crc32c::crc32c(bytes));
    out.freeze()
}

/// Length and checksum of a chunk, or `None` where the chunks end.
pub(crate) fn read_chunk_header(mut header: &[u8]) -> Result<Option<(usize, u32)>, String> {
    match (header.try_get_u32_le(), header.try_get_u32_le()) {
        (Ok(NO_CHUNK), _) => Ok(None),
        (Ok(len), Ok(crc)) if (1..=CHUNK_LEN_MAX).contains(&(len as usize)) => Ok(Some((len as usize, crc))),
        (Ok(_), Ok(_)) => Err("a chunk length is invalid".to_owned()),
        _ => Err("it ends before its trailer".to_owned()),
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Sum {
    pub(crate) chunks: u32,
    pub(crate) bytes: u64,
    pub(crate) crc_of_crcs: u32,
}

impl Sum {
    pub(crate) fn add(&mut self, len: usize, crc: u32) {
        self.chunks += 1;
        self.bytes += len as u64;
        self.crc_of_crcs = crc32c::crc32c_append(self.crc_of_crcs, &crc.to_le_bytes());
    }

    pub(crate) fn trailer(self) -> Bytes {
        let mut out = BytesMut::with_capacity(TRAILER_LEN);
        out.put_u32_le(NO_CHUNK);
        out.put_slice(&END);
        out.put_u32_le(self.chunks);
        out.put_u64_le(self.bytes);
        out.put_u32_le(self.crc_of_crcs);
        let crc = crc32c::crc32c(&out);
        out.put_u32_le(crc);
        out.freeze()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_snapshot_file_name_parses_to_an_index() {
        let point = LogPoint { index: 42, id: Bytes::from_static(b"3-1-42") };
        let name = file_name(&point);
        assert_eq!(index_of_file(&name), Some(42));
        for other in
            ["snap-42-00000000.hf", "log-00000000000000000042.hf", "snap-.hf", &format!("{name}.part")]
        {
            assert_eq!(index_of_file(other), None, "{other}");
        }
    }
}
