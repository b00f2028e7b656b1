//! Decoding arbitrary bytes from a peer or a file terminates and uses bounded memory.

#![allow(clippy::unwrap_used, reason = "what a test cannot go on without has to be there")]
#![allow(
    clippy::disallowed_macros,
    clippy::disallowed_types,
    reason = "an allocator counts outside the rules"
)]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

use holdfast_core::{
    Acquire, AcquireMany, AcquireWithOptions, AttemptKey, AttemptRef, Batch, BatchEncoder, ClusterId,
    ClusterTime, ClusterVersion, DecodeError, EncodedOp, Fence, HoldOptions, Item, LockList, LockName,
    LockTable, Metadata, Op, Origin, Owner, SessionId, SessionKey, SessionRef, Share, SnapshotError,
    SnapshotReader, StorageId, Ttl, Wait,
};
use proptest::prelude::*;

/// The system allocator, with this thread's live and peak bytes.
struct Counting;

thread_local! {
    static LIVE: Cell<usize> = const { Cell::new(0) };
    static PEAK: Cell<usize> = const { Cell::new(0) };
}

// SAFETY: every call is passed on to the system's allocator as it is.
unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let live = LIVE.get().wrapping_add(layout.size());
        LIVE.set(live);
        PEAK.set(PEAK.get().max(live));
        // SAFETY: the caller's promise is passed on.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        // Freeing another thread's allocation makes the count too small, never too large.
        LIVE.set(LIVE.get().saturating_sub(layout.size()));
        // SAFETY: the caller's promise is passed on.
        unsafe { System.dealloc(at, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

/// The memory budget: per byte of input, and for preallocation from a length prefix.
const PER_BYTE: usize = 200;
const IN_ADVANCE: usize = 3 << 20;

/// Runs the decoder and checks its peak allocation.
fn with_bounded_memory<T>(input_len: usize, decode: impl FnOnce() -> T) -> T {
    let before = LIVE.get();
    PEAK.set(before);
    let decoded = decode();
    let taken = PEAK.get().saturating_sub(before);
    assert!(taken <= IN_ADVANCE + input_len * PER_BYTE, "{taken} bytes taken for an input of {input_len}");
    decoded
}

/// An operation in any encoding, as a peer could send it.
fn encoded(bytes: &[u8]) -> EncodedOp {
    postcard::from_bytes(&postcard::to_vec(bytes).unwrap()).unwrap()
}

fn origin() -> Origin {
    Origin { node: 3, boot: 2, call: 77 }
}

fn attempt(name: &str, number: u8, wait_ms: u64) -> Op {
    Op::Acquire(Acquire {
        lock: LockName::new(name).unwrap(),
        key: AttemptKey([number; 16]),
        owner: Owner::new("worker").unwrap(),
        ttl: Ttl::default(),
        wait: Wait::from_ms(wait_ms).unwrap(),
        metadata: Metadata::new("{\"a\":1}").unwrap(),
        origin: origin(),
    })
}

fn parts(names: &[&str], number: u8) -> Vec<AttemptRef> {
    let part = |(name, n): (&&str, u8)| AttemptRef {
        lock: LockName::new(name).unwrap(),
        key: AttemptKey([number + n; 16]),
    };
    names.iter().zip(0..).map(part).collect()
}

fn many(names: &[&str], number: u8, wait_ms: u64) -> Op {
    let items = parts(names, number).into_iter().map(|part| Item { part, share: Share::Exclusive });
    Op::AcquireMany(AcquireMany {
        key: AttemptKey([number - 1; 16]),
        items: LockList::new(items.collect()).unwrap(),
        owner: Owner::new("worker").unwrap(),
        ttl: Ttl::default(),
        wait: Wait::from_ms(wait_ms).unwrap(),
        origin: origin(),
    })
}

fn one_of_each() -> Vec<Op> {
    let named = LockList::new(parts(&["first", "second"], 21)).unwrap();
    let (lock, key) = (LockName::new("db").unwrap(), AttemptKey([1; 16]));
    let session = SessionRef { id: SessionId(1), key: SessionKey([4; 16]) };
    let ended = SessionRef { id: SessionId(2), key: SessionKey([5; 16]) };
    let open = |session: SessionRef| Op::OpenSession {
        key: session.key,
        owner: Owner::new("worker").unwrap(),
        ttl: Ttl::default(),
    };
    let in_session = |name: &str, number| match attempt(name, number, 60_000) {
        Op::Acquire(acquire) => Op::AcquireInSession(acquire, Share::Exclusive, session),
        _ => unreachable!("an attempt is an acquire"),
    };
    let with_options = |name: &str, number, session| match attempt(name, number, 60_000) {
        Op::Acquire(acquire) => {
            let options = HoldOptions::new(200_000, 60_000, Some(70_000), Some(80_000)).unwrap();
            let share = Share::Shared;
            Op::AcquireWithOptions(Box::new(AcquireWithOptions { acquire, share, session, options }))
        }
        _ => unreachable!("an attempt is an acquire"),
    };
    let exclusive = |name: &str, number| match with_options(name, number, None) {
        Op::AcquireWithOptions(attempt) => {
            Box::new(AcquireWithOptions { share: Share::Exclusive, ..*attempt })
        }
        _ => unreachable!("the attempt has options"),
    };
    vec![
        open(session),
        open(ended),
        Op::RenewSession(session),
        Op::EndSession(ended),
        in_session("cache", 4),
        attempt("db", 1, 0),
        attempt("db", 2, 60_000),
        attempt("web", 3, 0),
        in_session("db", 5),
        Op::Renew { lock: lock.clone(), key, ttl: Some(Ttl::from_ms(86_400_000).unwrap()) },
        Op::Abandon { lock: lock.clone(), key: AttemptKey([9; 16]), origin: origin() },
        Op::Unclaim { lock: LockName::new("web").unwrap(), fence: Fence::MAX },
        Op::NodeHeartbeat { node: u64::MAX, boot: u32::MAX },
        Op::Register { node: 3, storage: StorageId(u128::MAX) },
        Op::InitClusterId { cluster: ClusterId(u128::MAX) },
        Op::Release { lock: LockName::new("web").unwrap(), key: AttemptKey([3; 16]) },
        Op::Proclaim { lock: lock.clone(), key, metadata: Metadata::new("[1]").unwrap() },
        Op::HandOver { lock: lock.clone(), key, to: Owner::new("ß").unwrap() },
        many(&["first", "second"], 21, 0),
        many(&["second", "db"], 31, 60_000),
        Op::RenewMany { key: AttemptKey([20; 16]), named: Some(named.clone()), ttl: None },
        Op::ReleaseMany { key: AttemptKey([40; 16]), named: Some(named) },
        with_options("run", 51, None),
        Op::ReleaseDone { lock: LockName::new("run").unwrap(), key: AttemptKey([51; 16]) },
        with_options("run", 52, Some(session)),
        with_options("db", 53, None),
        Op::RaiseVersion { to: ClusterVersion::EIGHTH },
        Op::Campaign(exclusive("job", 61)),
        Op::Campaign(exclusive("job", 62)),
        Op::ReleaseDone { lock: LockName::new("job").unwrap(), key: AttemptKey([61; 16]) },
        Op::Campaign(exclusive("db", 63)),
        Op::RaiseVersion { to: ClusterVersion::NINTH },
        Op::SetEpoch { unix_ms: 1 },
        Op::AcquireRun(exclusive("timed", 71), 0),
        Op::AcquireRun(exclusive("timed", 72), u64::MAX),
        Op::ReleaseDone { lock: LockName::new("timed").unwrap(), key: AttemptKey([71; 16]) },
    ]
}

fn batch_bytes() -> Vec<u8> {
    let mut encoder = BatchEncoder::new(ClusterTime(u64::MAX - 1));
    one_of_each().iter().for_each(|op| encoder.push(&EncodedOp::new(op)));
    encoder.finish()
}

fn snapshot_bytes() -> Vec<u8> {
    let mut table = LockTable::default();
    table.apply(&Batch { now: ClusterTime(5), ops: one_of_each() });
    let mut view = table.snapshot();
    std::iter::from_fn(|| view.next_piece()).flatten().collect()
}

fn read_snapshot(bytes: &[u8], piece_len: usize) -> Result<LockTable, SnapshotError> {
    let mut reader = SnapshotReader::default();
    bytes.chunks(piece_len).try_for_each(|piece| reader.push(piece))?;
    reader.finish()
}

/// Mutates a valid encoding: bytes are overwritten, inserted, removed or truncated.
fn damaged(whole: Vec<u8>) -> impl Strategy<Value = Vec<u8>> {
    let damage = (any::<prop::sample::Index>(), any::<u8>(), 0..4_u8);
    prop::collection::vec(damage, 1..4).prop_map(move |damages| {
        let mut bytes = whole.clone();
        for (at, byte, kind) in damages {
            let at = at.index(bytes.len().max(1)).min(bytes.len().saturating_sub(1));
            match kind {
                0 if !bytes.is_empty() => bytes[at] = byte,
                1 if !bytes.is_empty() => drop(bytes.remove(at)),
                2 => bytes.insert(at, byte),
                _ => bytes.truncate(at),
            }
        }
        bytes
    })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 5_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn decoding_arbitrary_bytes_as_a_batch_never_panics_and_uses_bounded_memory(mut bytes in prop::collection::vec(any::<u8>(), 0..400)) {
        drop(with_bounded_memory(bytes.len(), || Batch::decode(&bytes)));
        if let Some(format) = bytes.first_mut() {
            *format = Batch::FORMAT;
        }
        drop(with_bounded_memory(bytes.len(), || Batch::decode(&bytes)));
    }

    #[test]
    fn a_corrupted_batch_is_rejected_or_round_trips(bytes in damaged(batch_bytes())) {
        if let Ok(batch) = with_bounded_memory(bytes.len(), || Batch::decode(&bytes)) {
            let mut encoder = BatchEncoder::new(batch.now);
            batch.ops.iter().for_each(|op| encoder.push(&EncodedOp::new(op)));
            prop_assert_eq!(Batch::decode(&encoder.finish()), Ok(batch));
        }
    }

    #[test]
    fn decoding_arbitrary_bytes_as_an_operation_never_panics_and_uses_bounded_memory(bytes in prop::collection::vec(any::<u8>(), 0..200)) {
        drop(with_bounded_memory(bytes.len(), || encoded(&bytes).decode()));
    }

    /// Bytes that pass validation as one operation must decode to exactly that operation inside a batch.
    #[test]
    fn an_operation_that_decodes_alone_decodes_the_same_in_a_batch(
        op in prop::sample::select(one_of_each()),
        tail in prop::collection::vec(any::<u8>(), 0..4),
    ) {
        let mut bytes = postcard::to_vec(&op).unwrap();
        bytes.extend(&tail);
        let sent = encoded(&bytes);
        let mut encoder = BatchEncoder::new(ClusterTime(1));
        encoder.push(&sent);
        match sent.decode() {
            Ok(decoded) => prop_assert_eq!(Batch::decode(&encoder.finish()).unwrap().ops, [decoded]),
            Err(_) => prop_assert!(!tail.is_empty()),
        }
    }

    #[test]
    fn decoding_arbitrary_bytes_as_a_snapshot_never_panics_and_uses_bounded_memory(
        bytes in prop::collection::vec(any::<u8>(), 0..400),
        piece_len in 1..100_usize,
    ) {
        drop(with_bounded_memory(bytes.len(), || read_snapshot(&bytes, piece_len)));
    }

    #[test]
    fn a_corrupted_snapshot_is_rejected_or_gives_a_usable_table(bytes in damaged(snapshot_bytes()), piece_len in 1..100_usize) {
        if let Ok(mut table) = with_bounded_memory(bytes.len(), || read_snapshot(&bytes, piece_len)) {
            for now in [10, 1_000, 100_000, u64::MAX] {
                table.apply(&Batch { now: ClusterTime(now), ops: one_of_each() });
            }
            table.digest();
        }
    }

    /// A record with valid framing and arbitrary inner lengths.
    #[test]
    fn an_arbitrary_record_after_a_snapshot_header_never_causes_a_panic(body in prop::collection::vec(any::<u8>(), 1..300)) {
        let whole = snapshot_bytes();
        let header_len = u32::from_le_bytes(whole[..4].try_into().unwrap()) as usize + 4;
        let mut bytes = whole[..header_len].to_vec();
        bytes.extend((body.len() as u32).to_le_bytes());
        bytes.extend(&body);
        drop(with_bounded_memory(bytes.len(), || read_snapshot(&bytes, bytes.len())));
    }
}

/// The bytes of an acquire with these fields, whatever their limits.
fn acquire_bytes(lock: &str, owner: &str, ttl: u32, wait: u32, metadata: Option<&str>) -> Vec<u8> {
    postcard::to_vec(&(0_u8, lock, [7_u8; 16], owner, ttl, wait, metadata, (1_u64, 1_u32, 1_u32))).unwrap()
}

#[test]
fn an_operation_with_a_field_outside_its_limits_does_not_decode() {
    let (name, label) = ("x".repeat(513), "x".repeat(257));
    let json = format!("{{\"a\":\"{}\"}}", "x".repeat(1_100));
    assert!(encoded(&acquire_bytes("db", "me", 1_000, 0, None)).decode().is_ok());
    let outside = [
        acquire_bytes("", "me", 1_000, 0, None),
        acquire_bytes(&name, "me", 1_000, 0, None),
        acquire_bytes("d\nb", "me", 1_000, 0, None),
        acquire_bytes("db", "", 1_000, 0, None),
        acquire_bytes("db", &label, 1_000, 0, None),
        acquire_bytes("db", "m\u{7f}e", 1_000, 0, None),
        acquire_bytes("db", "me", 99, 0, None),
        acquire_bytes("db", "me", 86_400_001, 0, None),
        acquire_bytes("db", "me", 1_000, 600_001, None),
        acquire_bytes("db", "me", 1_000, 0, Some(&json)),
    ];
    for bytes in outside {
        assert_eq!(encoded(&bytes).decode(), Err(DecodeError::Malformed));
    }
}

#[test]
fn an_empty_object_decodes_as_no_metadata() {
    let with = encoded(&acquire_bytes("db", "me", 1_000, 0, Some("{}"))).decode();
    let without = encoded(&acquire_bytes("db", "me", 1_000, 0, None)).decode();
    assert_eq!(with, without);
}

#[test]
fn text_that_is_no_utf8_is_refused() {
    let mut bytes = acquire_bytes("db", "me", 1_000, 0, None);
    bytes[2] = 0xff; // The first byte of the name.
    assert_eq!(encoded(&bytes).decode(), Err(DecodeError::Malformed));
}

/// A length prefix of four gigabytes is rejected.
#[test]
fn a_record_of_an_impossible_length_is_rejected_immediately() {
    let mut reader = SnapshotReader::default();
    assert_eq!(reader.push(&[0xff, 0xff, 0xff, 0xff]), Err(SnapshotError::Malformed));
}
