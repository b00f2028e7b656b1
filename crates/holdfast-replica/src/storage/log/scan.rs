//! Scans the records of a segment, and distinguishes a torn tail from damage.

use bytes::Bytes;

use super::record::{Frame, Framer, announced_len};

/// The unit of atomic disk writes.
const SECTOR: usize = 512;
/// A shorter run of zeros does not count as an unwritten sector.
const ZEROS_MIN: usize = 8;

/// The records of one segment, one after the other.
pub(super) struct Scan<'a> {
    pub(super) data: &'a Bytes,
    pub(super) framer: Framer,
    pub(super) at: usize,
    pub(super) next_seq: u64,
}

impl Scan<'_> {
    /// The next record and its offset; `None` at the end.
    pub(super) fn next(&mut self) -> Option<Result<(usize, Frame), String>> {
        if self.at == self.data.len() {
            return None;
        }
        Some(self.read().map(|frame| {
            let at = self.at;
            self.at += frame.len();
            self.next_seq += 1;
            (at, frame)
        }))
    }

    fn read(&self) -> Result<Frame, String> {
        let frame = self.framer.read(&self.data.slice(self.at..))?;
        if frame.seq != self.next_seq {
            return Err(format!("found record {} where record {} was expected", frame.seq, self.next_seq));
        }
        Ok(frame)
    }

    /// Whether the data at the current offset is an unacknowledged write that a crash has torn.
    ///
    /// A crash omits bytes but never changes them. So a last record is torn only if part of it is missing. If valid
    /// records follow, it is damage, with one exception: the sectors of a group commit reach the disk in any order.
    /// Then the gap has a zeroed sector, and no later record reports this one as durable.
    pub(super) fn is_torn_here(&self) -> bool {
        let mut later = LaterRecords { scan: self, at: self.at };
        let Some((first, frame)) = later.next() else { return self.is_incomplete_here() };
        let is_known_durable = |frame: &Frame| frame.durable_seq >= self.next_seq;
        has_unwritten_sector(self.data, self.at, first)
            && !is_known_durable(&frame)
            && !later.any(|(_, frame)| is_known_durable(&frame))
    }
}

impl Scan<'_> {
    /// Whether only preallocated zeros remain.
    pub(super) fn is_at_preallocated(&self) -> bool {
        self.data[self.at..].iter().all(|byte| *byte == 0)
    }

    /// Whether the record here is truncated, ends in zeros or has a zeroed sector.
    fn is_incomplete_here(&self) -> bool {
        let rest = &self.data[self.at..];
        // Zeros after the record may be preallocated space.
        let Some(record) = announced_len(rest).and_then(|len| rest.get(..len)) else { return true };
        record.ends_with(&[0]) || has_unwritten_sector(self.data, self.at, self.at + record.len())
    }
}

/// Valid records after an invalid one.
struct LaterRecords<'a> {
    scan: &'a Scan<'a>,
    at: usize,
}

impl Iterator for LaterRecords<'_> {
    type Item = (usize, Frame);

    fn next(&mut self) -> Option<(usize, Frame)> {
        loop {
            let (at, frame) = self.scan.framer.search(self.scan.data, self.at)?;
            self.at = at + frame.len();
            if frame.seq >= self.scan.next_seq {
                return Some((at, frame));
            }
        }
    }
}

/// Whether a sector between `from` and `to`, or the rest of the one in which `from` lies, is zero.
fn has_unwritten_sector(data: &[u8], from: usize, to: usize) -> bool {
    let mut at = from;
    while at < to {
        let end = (at / SECTOR + 1) * SECTOR;
        if end > to {
            return false;
        }
        if end - at >= ZEROS_MIN && data[at..end].iter().all(|byte| *byte == 0) {
            return true;
        }
        at = end;
    }
    false
}

#[cfg(test)]
mod tests {
    use bytes::{BufMut, BytesMut};

    use super::*;

    const SEAL_OF: u128 = 5;

    /// Records 1 to `count` of `body_len` bytes each. `durable` gives the durable sequence number stored in each record.
    fn records(count: u64, body_len: usize, durable: impl Fn(u64) -> u64) -> BytesMut {
        let mut out = BytesMut::new();
        for seq in 1..=count {
            Framer::new(SEAL_OF)
                .write(&mut out, 1, seq, durable(seq).min(seq - 1), |out| out.put_bytes(b'x', body_len));
        }
        out
    }

    /// Returns `Some(true)` if the data is intact, `Some(false)` if its tail is torn, and `None` if it is corrupt.
    fn verdict(data: BytesMut) -> Option<bool> {
        let data = data.freeze();
        let mut scan = Scan { data: &data, framer: Framer::new(SEAL_OF), at: 0, next_seq: 1 };
        loop {
            match scan.next() {
                None => return Some(true),
                Some(Ok(_)) => {}
                Some(Err(_)) => return scan.is_torn_here().then_some(false),
            }
        }
    }

    #[test]
    fn an_unbroken_segment_is_read_to_its_end() {
        assert_eq!(verdict(records(10, 100, |seq| seq - 1)), Some(true));
    }

    #[test]
    fn any_incomplete_last_record_is_torn() {
        let whole = records(3, 100, |seq| seq - 1);
        for cut in 1..124 {
            let mut torn = whole.clone();
            torn.truncate(whole.len() - cut);
            assert_eq!(verdict(torn), Some(false));
            let mut zeroed = whole.clone();
            let at = whole.len() - cut;
            zeroed[at..].fill(0);
            assert_eq!(verdict(zeroed), Some(false));
        }
    }

    #[test]
    fn a_flipped_bit_before_a_sound_record_is_damage() {
        for at in 0..2 * 124 {
            let mut bad = records(3, 100, |_| 0);
            bad[at] ^= 4;
            assert_eq!(verdict(bad), None, "byte {at}");
        }
    }

    #[test]
    fn a_flipped_bit_in_a_complete_last_record_is_damage() {
        // Skip the length field, where corruption can look like a truncated record.
        for at in (2 * 124..2 * 124 + 4).chain(2 * 124 + 8..3 * 124) {
            let mut bad = records(3, 100, |_| 0);
            bad[at] ^= 4;
            assert_eq!(verdict(bad), None, "byte {at}");
        }
    }

    #[test]
    fn a_missing_sector_in_a_group_that_was_never_acknowledged_is_torn() {
        let mut hole = records(10, 488, |_| 2);
        hole[1_024..1_536].fill(0);
        assert_eq!(verdict(hole), Some(false));
    }

    #[test]
    fn a_missing_sector_that_was_acknowledged_is_damage() {
        let mut hole = records(10, 488, |seq| if seq == 10 { 3 } else { 2 });
        hole[1_024..1_536].fill(0);
        assert_eq!(verdict(hole), None);
    }

    #[test]
    fn a_record_out_of_order_is_damage() {
        let mut data = records(2, 10, |seq| seq - 1);
        Framer::new(SEAL_OF).write(&mut data, 1, 4, 2, |_| {});
        assert_eq!(verdict(data), None);
    }
}
