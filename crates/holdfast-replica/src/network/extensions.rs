//! Handshake extensions: tagged, length-prefixed fields. Unknown tags are skipped.

use bytes::{Buf, BufMut, BytesMut};

use super::identity::{ClusterAncestry, Hello};
use crate::network::identity::BootRecord;
use crate::network::limits::{ANCESTORS_MAX, BOOTS_MAX};

/// Ancestor cluster ids, 16 bytes each.
const ANCESTORS: u8 = 1;
/// Recent boots, each with an 8-byte number and an 8-byte mark.
const BOOTS: u8 = 2;
/// The last log index, 8 bytes.
const LAST_INDEX: u8 = 3;
/// The cluster id, 16 bytes. Only sent in refusals.
const CLUSTER: u8 = 4;

#[derive(Debug, Default)]
pub(super) struct Extensions {
    ancestors: Vec<u128>,
    boots: Vec<BootRecord>,
    last_index: Option<u64>,
    cluster: Option<u128>,
}

impl Extensions {
    pub(super) fn of_hello(hello: &Hello) -> Self {
        Self {
            ancestors: hello.ancestors.clone(),
            boots: hello.boots.clone(),
            last_index: hello.last_index,
            cluster: None,
        }
    }

    pub(super) fn of_ancestry(ancestry: Option<&ClusterAncestry>) -> Self {
        let ancestors = ancestry.map(|ancestry| ancestry.ancestors.clone()).unwrap_or_default();
        Self { ancestors, cluster: ancestry.map(|ancestry| ancestry.cluster), ..Self::default() }
    }

    pub(super) fn complete(self, hello: Hello) -> Hello {
        let Self { ancestors, boots, last_index, .. } = self;
        Hello { ancestors, boots, last_index, ..hello }
    }

    pub(super) fn ancestry(self) -> Option<ClusterAncestry> {
        let ancestors = self.ancestors;
        self.cluster.map(|cluster| ClusterAncestry { cluster, ancestors })
    }
}

/// Appends the total length, then each field.
pub(super) fn put(body: &mut BytesMut, extensions: &Extensions) {
    let mut all = BytesMut::new();
    let mut field = |number: u8, bytes: &[u8]| {
        if !bytes.is_empty() {
            all.put_u8(number);
            all.put_u16_le(u16::try_from(bytes.len()).expect("extensions are short"));
            all.put_slice(bytes);
        }
    };
    let ancestors = extensions.ancestors.iter().take(ANCESTORS_MAX);
    field(ANCESTORS, &ancestors.flat_map(|id| id.to_le_bytes()).collect::<Vec<_>>());
    let boots = extensions.boots.iter().rev().take(BOOTS_MAX).rev();
    let pair = |record: &BootRecord| [record.boot.to_le_bytes(), record.mark.to_le_bytes()].concat();
    field(BOOTS, &boots.flat_map(pair).collect::<Vec<_>>());
    field(LAST_INDEX, extensions.last_index.map(u64::to_le_bytes).as_ref().map_or(&[][..], |bytes| bytes));
    field(CLUSTER, extensions.cluster.map(u128::to_le_bytes).as_ref().map_or(&[][..], |bytes| bytes));
    body.put_u16_le(u16::try_from(all.len()).expect("extensions are short"));
    body.put_slice(&all);
}

/// Returns `None` if the declared length does not match the rest of the message.
pub(super) fn take(mut body: &[u8]) -> Option<Extensions> {
    if usize::from(body.try_get_u16_le().ok()?) != body.len() {
        return None;
    }
    let mut extensions = Extensions::default();
    // Trailing bytes that are not a field are ignored.
    while let Some((number, mut bytes)) = take_field(&mut body) {
        match number {
            ANCESTORS => {
                while let Ok(id) = bytes.try_get_u128_le() {
                    extensions.ancestors.push(id);
                }
            }
            BOOTS => {
                while let (Ok(boot), Ok(mark)) = (bytes.try_get_u64_le(), bytes.try_get_u64_le()) {
                    extensions.boots.push(BootRecord { boot, mark });
                }
            }
            LAST_INDEX => extensions.last_index = bytes.try_get_u64_le().ok(),
            CLUSTER => extensions.cluster = bytes.try_get_u128_le().ok(),
            _ => {}
        }
    }
    Some(extensions)
}

fn take_field<'a>(body: &mut &'a [u8]) -> Option<(u8, &'a [u8])> {
    let number = body.try_get_u8().ok()?;
    let len = usize::from(body.try_get_u16_le().ok()?);
    Some((number, body.split_off(..len)?))
}
