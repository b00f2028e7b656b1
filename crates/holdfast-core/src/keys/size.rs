//! Measures a draft's effects. Only drafts check these limits, so changing them needs no new cluster version.

use crate::transactions::effect::{Change, Effect};
use crate::transactions::limits::{EFFECTS_MAX, TRANSACTION_BYTES_MAX};

/// The fixed overhead of each read or effect, counted towards [`TRANSACTION_BYTES_MAX`].
pub(super) const ITEM_BYTES: usize = 24;

/// Only the bytes of element removals count, and not their number. Otherwise a script that cleans up after many
/// clients could never succeed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Size {
    effects: usize,
    bytes: usize,
}

impl Size {
    pub(super) fn with(mut self, effect: &Effect) -> Self {
        self.effects += usize::from(!effect.is_removal());
        self.bytes += size_of_effect(effect);
        self
    }

    /// Whether the effects fit in one transaction together with `read_bytes` of reads.
    pub(super) fn fits(self, read_bytes: usize) -> bool {
        self.effects <= EFFECTS_MAX && read_bytes + self.bytes <= TRANSACTION_BYTES_MAX
    }
}

pub(super) fn size_of_effect(effect: &Effect) -> usize {
    let name = effect.key().map_or(0, |key| key.name().len());
    let source = if let Effect::Write(_, Change::CopyOf(source)) = effect { source.name().len() } else { 0 };
    ITEM_BYTES + name + source + effect.blobs().map(|blob| blob.len()).sum::<usize>()
}
