//! Divides the width of a table between lock names and owners, and shortens owners that do not fit.

use holdfast_api::LockSummary;
use ratatui_core::text::Span;

use crate::output::contention;

const NAME_WIDTH_MIN: u16 = 8;
/// The longest heading of a column of lock names.
const NAME_HEADING_WIDTH: u16 = 14;
const OWNER_WIDTH_MIN: u16 = 20;

/// The widths of the two columns whose content has no fixed length.
#[derive(Clone, Copy, Debug)]
pub(super) struct NameAndOwner {
    pub(super) name: u16,
    pub(super) owner: u16,
}

impl NameAndOwner {
    /// Divides `width` cells for these names and owners. If both need more, each column gets half.
    pub(super) fn share(width: u16, rows: &[(impl AsRef<str>, impl AsRef<str>)]) -> Self {
        let names = widest(rows.iter().map(|(name, _)| name)).max(NAME_HEADING_WIDTH);
        let owners = widest(rows.iter().map(|(_, owner)| owner));
        let owner = owners.min(width.saturating_sub(names).max(width / 2)).max(OWNER_WIDTH_MIN);
        Self { name: width.saturating_sub(owner).max(NAME_WIDTH_MIN), owner }
    }

    /// The owner of a lock with its details, such as the caller. The details are cut off before the owner is.
    pub(super) fn holder_cell(self, lock: &LockSummary) -> String {
        match &lock.hold {
            Some(hold) if width_of(&hold.owner) >= self.owner => self.owner_cell(&hold.owner),
            _ => contention::holder(lock),
        }
    }

    /// Shortens an owner in the middle, because the pods of one deployment differ only at the end.
    pub(super) fn owner_cell(self, owner: &str) -> String {
        if width_of(owner) <= self.owner {
            return owner.to_owned();
        }
        let start: String = fitting(owner.chars(), self.owner / 3).into_iter().collect();
        let end = fitting(owner.chars().rev(), self.owner - width_of(&start) - 1);
        format!("{start}…{}", end.into_iter().rev().collect::<String>())
    }
}

/// The number of cells that the widest of these strings needs.
pub(super) fn widest(strings: impl Iterator<Item = impl AsRef<str>>) -> u16 {
    strings.map(|string| width_of(string.as_ref())).max().unwrap_or(0)
}

/// The first characters that fit into `width` cells.
fn fitting(characters: impl Iterator<Item = char>, width: u16) -> Vec<char> {
    let mut used = 0;
    let fits = |character: &char| {
        used += width_of(character.encode_utf8(&mut [0; 4]));
        used <= width
    };
    characters.take_while(fits).collect()
}

fn width_of(string: &str) -> u16 {
    u16::try_from(Span::raw(string).width()).unwrap_or(u16::MAX)
}
