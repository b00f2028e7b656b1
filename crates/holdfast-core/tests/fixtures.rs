//! Released formats stay readable: a log, and a snapshot of the resulting table.
//!
//! `fixtures/format-1.log` is a sequence of batches, each behind its length (u32, little endian).
//! `fixtures/format-1.snapshot` is the stream of a snapshot. `fixtures/format-1.txt` tells what both mean.
//! `fixtures/format-2.log` continues that log at version 2. `format-2.outcomes` has its outcomes as a leader sends them to
//! a follower, and `format-2.snapshot` the resulting table. The files `format-3.*` continue in the same way.

#![allow(clippy::unwrap_used, reason = "what a test cannot go on without has to be there")]

use std::fmt::Write;

use holdfast_core::{
    AccessText, Acquire, AcquireMany, AcquireWithOptions, AttemptKey, AttemptRef, AttemptState, Batch,
    BatchEncoder, Caller, CallerName, ClusterId, ClusterTime, ClusterVersion, CommandOutput, EncodedOp,
    Fence, HoldOptions, Intervention, Item, LockList, LockName, LockTable, Metadata, Op, Origin, Owner,
    Ownership, PeriodStart, Permits, Prefix, Prefixes, Quota, Reason, RefusalReport, Rejection, SessionId,
    SessionKey, SessionRef, Share, SnapshotError, SnapshotReader, StorageId, Ttl, Usage, Wait,
};

const LOG: &[u8] = include_bytes!("fixtures/format-1.log");
const SNAPSHOT: &[u8] = include_bytes!("fixtures/format-1.snapshot");
const LOG_2: &[u8] = include_bytes!("fixtures/format-2.log");
const OUTCOMES_2: &[u8] = include_bytes!("fixtures/format-2.outcomes");
const SNAPSHOT_2: &[u8] = include_bytes!("fixtures/format-2.snapshot");
const LOG_3: &[u8] = include_bytes!("fixtures/format-3.log");
const OUTCOMES_3: &[u8] = include_bytes!("fixtures/format-3.outcomes");
const SNAPSHOT_3: &[u8] = include_bytes!("fixtures/format-3.snapshot");
const MEANING: &str = include_str!("fixtures/format-1.txt");
/// The expected digest of the table restored from the format 1 snapshot.
const DIGEST: u64 = 0x5b07_d542_c0f6_a2b2;

/// A short history that covers every operation and every kind of state in format 1.
fn history() -> Vec<Batch> {
    let name = |text: &str| LockName::new(text).unwrap();
    let key = |n: u8| AttemptKey([n; 16]);
    let origin = |node: u64, call: u32| Origin { node, boot: 1, call };
    let acquire = |lock: &str, n: u8, owner: &str, ttl_ms: u64, wait_ms: u64, json: &str| {
        Op::Acquire(Acquire {
            lock: name(lock),
            key: key(n),
            owner: Owner::new(owner).unwrap(),
            ttl: Ttl::from_ms(ttl_ms).unwrap(),
            wait: Wait::from_ms(wait_ms).unwrap(),
            metadata: Metadata::new(json).unwrap(),
            origin: origin(u64::from(n % 3) + 1, n.into()),
        })
    };
    let parts = |locks: [&str; 2], n: u8| -> Vec<_> {
        locks.iter().zip(n..).map(|(lock, n)| AttemptRef { lock: name(lock), key: key(n) }).collect()
    };
    let acquire_many = |locks: [&str; 2], n: u8, owner: &str, wait_ms: u64| {
        let items = parts(locks, n).into_iter().map(|part| Item { part, share: Share::Shared });
        Op::AcquireMany(AcquireMany {
            key: key(n - 1),
            items: LockList::new(items.collect()).unwrap(),
            owner: Owner::new(owner).unwrap(),
            ttl: Ttl::from_ms(80_000_000).unwrap(),
            wait: Wait::from_ms(wait_ms).unwrap(),
            origin: origin(u64::from(n % 3) + 1, n.into()),
        })
    };
    let named = Some(LockList::new(parts(["many b", "many a"], 31)).unwrap());
    let session = |id: u64, n: u8| SessionRef { id: SessionId(id), key: SessionKey([n; 16]) };
    let open = |n: u8, owner: &str, ttl_ms: u64| Op::OpenSession {
        key: SessionKey([n; 16]),
        owner: Owner::new(owner).unwrap(),
        ttl: Ttl::from_ms(ttl_ms).unwrap(),
    };
    let in_session = |session: SessionRef, acquire: Op| match acquire {
        Op::Acquire(acquire) => Op::AcquireInSession(acquire, Share::Exclusive, session),
        other => panic!("no acquire: {other:?}"),
    };
    let by =
        |reason: &str| Intervention { by: Owner::new("uma").unwrap(), reason: Reason::new(reason).unwrap() };
    let with_options = |spans: (u64, u64, Option<u64>, Option<u64>), acquire: Op| match acquire {
        Op::Acquire(acquire) => {
            let options = HoldOptions::try_from(spans).unwrap();
            Op::AcquireWithOptions(Box::new(AcquireWithOptions {
                acquire,
                share: Share::Exclusive,
                session: None,
                options,
            }))
        }
        other => panic!("no acquire: {other:?}"),
    };
    let at = |now: u64, ops: Vec<Op>| Batch { now: ClusterTime(now), ops };
    vec![
        at(0, vec![Op::InitClusterId { cluster: ClusterId(0x0123_4567_89ab_cdef) }]),
        at(1, (1..=3).map(|n| Op::Register { node: n, storage: StorageId(u128::from(n) << 90) }).collect()),
        at(
            1_000,
            vec![
                acquire("invoices/2024/ä", 1, "alice", 60_000, 0, "{\"job\":\"nightly\"}"),
                acquire("invoices/2024/ä", 2, "bob", 30_000, 600_000, "{}"),
                acquire("invoices/2024/ä", 3, "carol", 30_000, 5_000, "{\"n\":[1,2]}"),
                acquire("warehouse", 4, "dave", 100, 0, "{}"),
                acquire("warehouse", 5, "erin", 86_400_000, 70_000, "{}"),
                acquire("warehouse", 10, "mallory", 200, 400_000, "{\"why\":\"☂\"}"),
                acquire("empty again", 6, "frank", 30_000, 0, "{}"),
                acquire("abandoned", 7, "grace", 30_000, 0, "{}"),
                acquire("stalled", 8, "heidi", 30_000, 0, "{}"),
                acquire("stalled", 11, "ivan", 30_000, 300_000, "{}"),
                acquire("taken back", 12, "judy", 30_000, 0, "{}"),
                acquire("taken back", 14, "kim", 30_000, 300_000, "{}"),
                acquire("taken back", 15, "leo", 30_000, 300_000, "{}"),
            ],
        ),
        at(1_100, Vec::new()),
        at(
            1_200,
            vec![
                Op::Renew {
                    lock: name("invoices/2024/ä"),
                    key: key(1),
                    ttl: Some(Ttl::from_ms(90_000).unwrap()),
                },
                Op::Release { lock: name("empty again"), key: key(6) },
                Op::Abandon { lock: name("abandoned"), key: key(7), origin: origin(2, 7) },
                Op::Release { lock: name("taken back"), key: key(12) },
                Op::Release { lock: name("invoices/2024/ä"), key: key(3) },
            ],
        ),
        at(1_300, vec![Op::Unclaim { lock: name("taken back"), fence: Fence(8) }]),
        at(
            4_000,
            vec![Op::NodeHeartbeat { node: 1, boot: 2 }, Op::Release { lock: name("stalled"), key: key(8) }],
        ),
        at(
            4_500,
            vec![
                Op::NodeHeartbeat { node: 2, boot: 1 },
                acquire_many(["many a", "many b"], 21, "mia", 0),
                acquire_many(["many b", "warehouse"], 31, "noah", 90_000),
                acquire_many(["many a", "many c"], 41, "olga", 0),
                Op::RenewMany { key: key(20), named: None, ttl: Some(Ttl::from_ms(86_400_000).unwrap()) },
                Op::RenewMany { key: key(30), named, ttl: None },
                Op::ReleaseMany {
                    key: key(40),
                    named: Some(LockList::new(parts(["many a", "many c"], 41)).unwrap()),
                },
            ],
        ),
        at(
            4_600,
            vec![
                acquire("led", 16, "mike", 30_000, 0, "null"),
                acquire("led", 19, "nina", 50_000, 300_000, "\"http://nina/\""),
                Op::HandOver { lock: name("led"), key: key(16), to: Owner::new("nina").unwrap() },
                Op::Proclaim {
                    lock: name("led"),
                    key: key(19),
                    metadata: Metadata::new("[\"http://nina/\",2]").unwrap(),
                },
            ],
        ),
        at(4_700, vec![open(1, "paul", 20_000), open(2, "quinn", 30_000)]),
        at(
            4_800,
            vec![
                in_session(session(22, 1), acquire("of a session", 51, "paul", 30_000, 0, "{}")),
                in_session(session(22, 1), acquire("taken back", 52, "paul", 30_000, 300_000, "{}")),
                in_session(session(23, 2), acquire("of an ended session", 53, "quinn", 30_000, 0, "{}")),
                Op::RenewSession(session(22, 1)),
                Op::EndSession(session(23, 2)),
            ],
        ),
        at(
            4_900,
            vec![
                Op::RecordWallClock { unix_ms: 1_800_000_000_000 },
                acquire("forced", 54, "rita", 30_000, 0, "{}"),
                acquire("forced", 55, "sam", 30_000, 300_000, "{}"),
                acquire("forced", 56, "tom", 30_000, 300_000, "{}"),
                Op::ForceLeave { lock: name("forced"), owner: Owner::new("sam").unwrap(), by: by("no need") },
                Op::ForceRelease { lock: name("forced"), fence: Fence(18), by: by("it hangs") },
            ],
        ),
        at(
            4_900,
            vec![
                with_options((300_000, 0, None, None), acquire("delayed", 61, "rose", 100, 0, "{}")),
                acquire("delayed", 62, "sam", 30_000, 400_000, "{}"),
                with_options(
                    (0, 60_000, Some(90_000), None),
                    acquire("bounded", 63, "tess", 80_000_000, 0, "{}"),
                ),
                with_options((0, 0, None, Some(86_000_000)), acquire("once", 64, "uma", 30_000, 0, "{}")),
                with_options(
                    (0, 0, None, Some(86_000_000)),
                    acquire("led", 65, "uma", 30_000, 300_000, "{}"),
                ),
                Op::ReleaseDone { lock: name("once"), key: key(64) },
                Op::Release { lock: name("bounded"), key: key(63) },
            ],
        ),
        at(
            5_000,
            vec![
                Op::RaiseVersion { to: ClusterVersion::FIRST },
                Op::AdvanceFences { unix_ms: 1_700_000_000_123 },
            ],
        ),
    ]
}

fn written(batches: &[Batch]) -> Vec<u8> {
    let mut log = Vec::new();
    for batch in batches {
        let mut encoder = BatchEncoder::new(batch.now);
        batch.ops.iter().for_each(|op| encoder.push(&EncodedOp::new(op)));
        let bytes = encoder.finish();
        log.extend((bytes.len() as u32).to_le_bytes());
        log.extend(bytes);
    }
    log
}

fn read(mut log: &[u8]) -> Vec<Batch> {
    let mut batches = Vec::new();
    while let Some((len, rest)) = log.split_first_chunk::<4>() {
        let (bytes, tail) = rest.split_at(u32::from_le_bytes(*len) as usize);
        batches.push(Batch::decode(bytes).unwrap());
        log = tail;
    }
    batches
}

fn table_of(batches: &[Batch]) -> LockTable {
    let mut table = LockTable::default();
    batches.iter().for_each(|batch| drop(table.apply(batch)));
    table
}

fn snapshot_of(table: &LockTable) -> Vec<u8> {
    let mut view = table.snapshot();
    std::iter::from_fn(|| view.next_piece()).flatten().collect()
}

fn loaded(snapshot: &[u8]) -> LockTable {
    let mut reader = SnapshotReader::default();
    reader.push(snapshot).unwrap();
    reader.finish().unwrap()
}

fn restored() -> LockTable {
    loaded(SNAPSHOT)
}

/// Checks that a history has these fixtures. Returns its table twice: from a replay, and from the snapshot.
fn checked_tables(history: &[Batch; 2], log: &[u8], outcomes: &[u8], snapshot: &[u8]) -> [LockTable; 2] {
    let mut replayed = LockTable::default();
    let applied = history.each_ref().map(|batch| replayed.apply(batch).outcomes);
    assert_eq!(written(history), log);
    assert_eq!(read(log), history);
    assert_eq!(postcard::to_vec(&applied).unwrap(), outcomes);
    let tables = [replayed, loaded(snapshot)];
    tables.iter().for_each(|table| assert_eq!(snapshot_of(table), snapshot));
    tables
}

/// Describes the table as text that does not depend on any encoding.
fn meaning(table: &LockTable) -> String {
    let mut text = String::new();
    let cluster = table.cluster().unwrap();
    writeln!(
        text,
        "cluster {cluster}, time {}, last fence {}, last event {}",
        table.now().0,
        table.last_fence(),
        table.seq()
    )
    .unwrap();
    for node in 1..=3 {
        writeln!(text, "node {node} uses folder {}", table.storage_of(node).unwrap()).unwrap();
    }
    for lock in table.list("", None, 100, table.now()).locks {
        writeln!(text, "lock {}", lock.name).unwrap();
        if let Some(delay_ms) = lock.delay_ms {
            writeln!(text, "  granted to nobody for {delay_ms} ms").unwrap();
        }
        for holder in lock.holders {
            let (owner, fence, ttl, json) =
                (holder.owner, holder.fence, holder.ttl.ms(), holder.metadata.as_json());
            let (held, left) = (holder.held_ms, holder.expires_in_ms);
            writeln!(
                text,
                "  held by {owner} {json}: fence {fence}, since {held} ms, {left} of {ttl} ms left"
            )
            .unwrap();
            if let Some(left) = holder.max_left_ms {
                let releasing = if holder.is_releasing { ", and is given back" } else { "" };
                writeln!(text, "    {left} ms left at most{releasing}").unwrap();
            }
        }
        for waiter in lock.queue {
            writeln!(text, "  {} waits since {} ms", waiter.owner, waiter.waiting_ms).unwrap();
        }
    }
    for event in table.event_history().after(0).unwrap() {
        let by = event.by.as_ref().map(|by| format!(", by {}: {}", by.by, by.reason.as_str()));
        let (seq, at, lock, owner, what) = (event.seq, event.at.0, &event.lock, &event.owner, &event.what);
        writeln!(text, "event {seq} at {at} ms, {lock}: {owner} {what:?}{}", by.unwrap_or_default()).unwrap();
    }
    writeln!(text, "the wall clock shows {:?}", table.wall_clock(table.now())).unwrap();
    for session in table.list_sessions(None, 100, table.now()).sessions {
        let (owner, left, ttl) = (session.owner, session.expires_in_ms, session.ttl.ms());
        let (id, held, waiting) = (session.id, session.held, session.waiting);
        writeln!(text, "session {id} of {owner}: holds {held}, waits for {waiting}, {left} of {ttl} ms left")
            .unwrap();
    }
    let attempts = |op| match op {
        Op::Acquire(attempt) | Op::AcquireInSession(attempt, ..) => {
            vec![(attempt.lock, attempt.key, attempt.owner)]
        }
        Op::AcquireWithOptions(attempt) => {
            vec![(attempt.acquire.lock, attempt.acquire.key, attempt.acquire.owner)]
        }
        Op::AcquireMany(attempt) => {
            let part = |item: &Item| (item.part.lock.clone(), item.part.key, attempt.owner.clone());
            attempt.items.iter().map(part).collect()
        }
        _ => vec![],
    };
    let attempts = history().into_iter().flat_map(|batch| batch.ops).flat_map(attempts);
    for (lock, key, owner) in attempts {
        let attempt_state = match table.attempt_state(&lock, &key) {
            AttemptState::Held(grant) => format!("holds it with fence {}", grant.fence),
            AttemptState::Queued => "waits".to_owned(),
            AttemptState::Ended(cause) => format!("has ended: {cause:?}"),
            AttemptState::Unknown => "is unknown".to_owned(),
        };
        writeln!(text, "the attempt of {owner} at {lock} {attempt_state}").unwrap();
        if let Some(done) = table.dismissal(&lock, &AttemptKey([0; 16]), PeriodStart::Grant) {
            writeln!(text, "  {done}").unwrap();
        }
    }
    text
}

#[test]
fn a_log_of_the_first_format_keeps_its_meaning() {
    let table = table_of(&read(LOG));
    assert_eq!(meaning(&table), MEANING);
    assert_eq!(table.digest(), DIGEST);
}

#[test]
fn a_snapshot_of_the_first_format_keeps_its_meaning() {
    let table = restored();
    assert_eq!(meaning(&table), MEANING);
    assert_eq!(table.digest(), DIGEST);
}

/// State that no listing shows affects later entries, so these are compared too.
#[test]
fn a_restored_snapshot_and_a_replayed_log_behave_the_same_afterwards() {
    let (mut replayed, mut restored) = (table_of(&read(LOG)), restored());
    // Steps past the deadline of every wait, then past the end of the last lease, which lasts a day.
    for now in (5_500..700_000).step_by(500).chain([86_500_000]) {
        let ops = vec![Op::NodeHeartbeat { node: 3, boot: 1 }];
        let batch = Batch { now: ClusterTime(now), ops };
        assert_eq!(restored.apply(&batch).events, replayed.apply(&batch).events);
    }
    assert_eq!(restored.digest(), replayed.digest());
    assert!(!restored.is_busy());
}

/// Any change of the written bytes needs a new format number.
#[test]
fn format_1_is_written_byte_for_byte_as_in_its_fixtures() {
    assert_eq!(written(&history()), LOG);
    assert_eq!(snapshot_of(&table_of(&history())), SNAPSHOT);
}

/// Every command, outcome, cause and record that version 2 adds.
fn history_2() -> Batch {
    let name = |text: &str| LockName::new(text).unwrap();
    let (owner, ttl) = (Owner::new("vera").unwrap(), Ttl::default());
    let quota = Quota { holds: Some(1), waits: Some(2), sessions: None };
    let billing = |op| Op::AsCaller {
        caller: Caller { name: CallerName::new("billing").unwrap(), quota },
        op: Box::new(op),
    };
    let acquire = |lock: &str, n: u8| {
        billing(Op::Acquire(Acquire {
            lock: name(lock),
            key: AttemptKey([n; 16]),
            owner: owner.clone(),
            ttl,
            wait: Wait::from_ms(9_000).unwrap(),
            metadata: Metadata::NONE,
            origin: Origin { node: 2, boot: 1, call: n.into() },
        }))
    };
    let access = |text| Op::SetAccess { replaces: 0, text: AccessText::new(text).unwrap() };
    let by = Intervention { by: Owner::new("uma").unwrap(), reason: Reason::new("it hangs").unwrap() };
    let ops = vec![
        Op::RaiseVersion { to: ClusterVersion::SECOND },
        access("[billing]\n"),
        access("too late"),
        acquire("abandoned", 7),
        acquire("over the quota", 71),
        acquire("warehouse", 72),
        acquire("of a session", 73),
        billing(Op::OpenSession { key: SessionKey([3; 16]), owner: owner.clone(), ttl }),
        Op::ForceRelease { lock: name("of a session"), fence: Fence(16), by },
        Op::RenewSession(SessionRef { id: SessionId(22), key: SessionKey([1; 16]) }),
    ];
    Batch { now: ClusterTime(5_100), ops }
}

#[test]
fn format_2_is_written_byte_for_byte_as_in_its_fixtures() {
    let mut table = restored();
    let outcomes = table.apply(&history_2()).outcomes;
    assert_eq!(written(&[history_2()]), LOG_2);
    assert_eq!(postcard::to_vec(&outcomes).unwrap(), OUTCOMES_2);
    assert_eq!(snapshot_of(&table), SNAPSHOT_2);
}

#[test]
fn a_log_and_a_snapshot_of_the_second_format_keep_their_meaning() {
    let mut reader = SnapshotReader::default();
    reader.push(SNAPSHOT_2).unwrap();
    for mut table in [reader.finish().unwrap(), table_of(&read(&[LOG, LOG_2].concat()))] {
        assert_eq!(snapshot_of(&table), SNAPSHOT_2);
        assert_eq!((table.access().revision, table.access().text.as_str()), (1, "[billing]\n"));
        assert_eq!(table.usage("billing"), Usage { holds: 1, waits: 1, sessions: 1, key_bytes: 0 });
        assert!(meaning(&table).contains("of a session: vera Left(QuotaFull)"));
        let renewal = Batch { now: table.now(), ops: history_2().ops.pop().into_iter().collect() };
        let outcome = table.apply(&renewal).outcomes.remove(0);
        assert!(
            matches!(outcome, Ok(CommandOutput::SessionWithForced(_, forced)) if forced[0].1 == Fence(16))
        );
    }
}

/// A table that silently lost its access policy would be open to everybody.
#[test]
fn a_snapshot_of_the_second_format_without_its_last_records_is_refused() {
    for missing in 1..100 {
        let mut reader = SnapshotReader::default();
        reader.push(&SNAPSHOT_2[..SNAPSHOT_2.len() - missing]).unwrap();
        assert_eq!(reader.finish().err(), Some(SnapshotError::Incomplete));
    }
}

/// Covers version 3: slots (of an older hold, with a gap, and of a multi-lock attempt), counted refusals, and the forced
/// end of a session.
fn history_3() -> Batch {
    let (lock, owner) = (LockName::new("gpus").unwrap(), Owner::new("walt").unwrap());
    let (ttl, wait) = (Ttl::default(), Wait::from_ms(0).unwrap());
    let key = |n: u8| AttemptKey([n; 16]);
    let origin = |n: u8| Origin { node: 2, boot: 1, call: n.into() };
    let share = |taken| Share::Permits(Permits::new(8, taken).unwrap());
    let acquire = |n, taken| {
        let (lock, owner, metadata) = (lock.clone(), owner.clone(), Metadata::NONE);
        Op::AcquireShare(
            Acquire { lock, key: key(n), owner, ttl, wait, metadata, origin: origin(n) },
            share(taken),
        )
    };
    let items = vec![Item { part: AttemptRef { lock: lock.clone(), key: key(85) }, share: share(1) }];
    let items = LockList::new(items).unwrap();
    let by = Intervention { by: Owner::new("uma").unwrap(), reason: Reason::new("it is dead").unwrap() };
    let ops = vec![
        acquire(81, 1),
        acquire(82, 1),
        Op::RaiseVersion { to: ClusterVersion::THIRD },
        Op::Release { lock: lock.clone(), key: key(81) },
        acquire(83, 3),
        Op::AcquireMany(AcquireMany {
            key: key(84),
            items,
            owner: owner.clone(),
            ttl,
            wait,
            origin: origin(84),
        }),
        Op::CountRefusals(RefusalReport {
            node: 2,
            id: 9,
            locks: vec![(lock.clone(), owner.clone(), 3)],
            unnamed: 4,
        }),
        Op::ForceEndSession { id: SessionId(22), last_ticket: Some(99), by },
    ];
    Batch { now: ClusterTime(5_200), ops }
}

#[test]
fn format_3_is_written_byte_for_byte_as_in_its_fixtures() {
    let mut table = table_of(&read(&[LOG, LOG_2].concat()));
    let outcomes = table.apply(&history_3()).outcomes;
    let slots: Vec<_> = outcomes.iter().flatten().map(CommandOutput::slots).collect();
    assert_eq!(written(&[history_3()]), LOG_3);
    assert_eq!(postcard::to_vec(&(outcomes, slots)).unwrap(), OUTCOMES_3);
    assert_eq!(snapshot_of(&table), SNAPSHOT_3);
}

#[test]
fn a_log_and_a_snapshot_of_the_third_format_keep_their_slots() {
    let mut reader = SnapshotReader::default();
    reader.push(SNAPSHOT_3).unwrap();
    let gpus = LockName::new("gpus").unwrap();
    for table in [reader.finish().unwrap(), table_of(&read(&[LOG, LOG_2, LOG_3].concat()))] {
        assert_eq!(snapshot_of(&table), SNAPSHOT_3);
        let holders = table.view(&gpus, table.now()).holders;
        let held: Vec<_> = holders.iter().map(|holder| holder.slots.listed(8)).collect();
        assert_eq!(held, [&[1][..], &[0, 2, 3], &[4]]);
        let events: Vec<_> =
            table.event_history().of_lock(&gpus).map(|event| event.slots.listed(8)).collect();
        assert_eq!(events, [&[4][..], &[0, 2, 3], &[0], &[], &[]]);
    }
}

#[test]
fn a_snapshot_with_a_shared_or_missing_slot_is_refused() {
    // The three holds of `gpus`, each as a list of (start, end).
    let slots = [3, 1, 1, 2, 2, 0, 1, 2, 4, 1, 4, 5];
    let at = SNAPSHOT_3.windows(slots.len()).position(|window| window == slots).unwrap();
    for last_hold in [[3, 4], [4, 6]] {
        let mut snapshot = SNAPSHOT_3.to_vec();
        snapshot[at + 10..at + 12].copy_from_slice(&last_hold);
        let mut reader = SnapshotReader::default();
        reader.push(&snapshot).unwrap();
        assert_eq!(reader.finish().err(), Some(SnapshotError::Malformed));
    }
}

/// Every command, outcome, cause and record of owned prefixes.
fn history_of_prefixes() -> Batch {
    let acquire = |n: u8| {
        Op::Acquire(Acquire {
            lock: LockName::new("eu/pay/1").unwrap(),
            key: AttemptKey([n; 16]),
            owner: Owner::default(),
            ttl: Ttl::default(),
            wait: Wait::from_ms(9_000).unwrap(),
            metadata: Metadata::NONE,
            origin: Origin { node: 1, boot: 1, call: n.into() },
        })
    };
    let entries = [("eu/", Ownership::Own), ("eu/pay/", Ownership::Foreign)];
    let prefixes = Prefixes::new(entries.map(|(text, of)| (Prefix::parse(text).unwrap(), of))).unwrap();
    let set = |replaces| Op::SetPrefixes { replaces, prefixes: prefixes.clone(), fences_above: Fence(700) };
    let raise = Op::RaiseVersion { to: ClusterVersion::THIRD };
    Batch { now: ClusterTime(10), ops: vec![raise, acquire(1), acquire(2), set(0), set(5), acquire(3)] }
}

#[test]
fn owned_prefixes_match_their_fixtures_and_keep_their_meaning() {
    let log = include_bytes!("fixtures/format-3-prefixes.log");
    let snapshot = include_bytes!("fixtures/format-3-prefixes.snapshot");
    let mut replayed = LockTable::default();
    let outcomes = postcard::to_vec(&replayed.apply(&history_of_prefixes()).outcomes).unwrap();
    assert_eq!(read(log), [history_of_prefixes()]);
    assert_eq!(outcomes, include_bytes!("fixtures/format-3-prefixes.outcomes"));
    for table in [replayed, loaded(snapshot)] {
        assert_eq!(snapshot_of(&table), snapshot);
        let owned = ["eu/jobs", "eu/pay/1", "us"].map(|name| table.prefixes().prefixes.owns(name));
        assert_eq!((owned, table.last_fence()), ([true, false, false], 700));
    }
}

/// Covers version 7: clears the completed run of the first history, first with the wrong fence.
fn history_7() -> Batch {
    let clear = |fence| Op::ClearRun { lock: LockName::new("once").unwrap(), fence: Fence(fence) };
    let raise = Op::RaiseVersion { to: ClusterVersion::SEVENTH };
    Batch { now: ClusterTime(5_300), ops: vec![raise, clear(22), clear(23)] }
}

#[test]
fn a_cleared_run_matches_its_fixtures_and_stays_cleared() {
    let log = include_bytes!("fixtures/format-7.log");
    let snapshot = include_bytes!("fixtures/format-7.snapshot");
    let mut replayed = restored();
    let outcomes = postcard::to_vec(&replayed.apply(&history_7()).outcomes).unwrap();
    assert_eq!(read(log), [history_7()]);
    assert_eq!(outcomes, include_bytes!("fixtures/format-7.outcomes"));
    for table in [replayed, loaded(snapshot)] {
        assert_eq!(snapshot_of(&table), snapshot);
        assert_eq!(table.done_run(&LockName::new("once").unwrap(), table.now()), None);
    }
}

fn attempt_of_host(lock: &str, n: u8, min_hold_ms: u64, period_ms: Option<u64>) -> Box<AcquireWithOptions> {
    let acquire = Acquire {
        lock: LockName::new(lock).unwrap(),
        key: AttemptKey([n; 16]),
        owner: Owner::new(&format!("host-{n}")).unwrap(),
        ttl: Ttl::default(),
        wait: Wait::from_ms(9_000).unwrap(),
        metadata: Metadata::NONE,
        origin: Origin { node: 1, boot: 1, call: n.into() },
    };
    let options = HoldOptions::new(0, min_hold_ms, None, period_ms).unwrap();
    Box::new(AcquireWithOptions { acquire, share: Share::Exclusive, session: None, options })
}

/// Covers version 8: a slow run dismisses a standby, one campaign has an unclaimed grant, and another is queued.
fn history_8() -> [Batch; 2] {
    let run = |n| Op::AcquireWithOptions(attempt_of_host("job", n, 0, Some(100)));
    let campaign = |n| Op::Campaign(attempt_of_host("led", n, 0, None));
    let raise = Op::RaiseVersion { to: ClusterVersion::EIGHTH };
    let complete = Op::ReleaseDone { lock: LockName::new("job").unwrap(), key: AttemptKey([1; 16]) };
    let resign = Op::Release { lock: LockName::new("led").unwrap(), key: AttemptKey([3; 16]) };
    [
        Batch {
            now: ClusterTime(10),
            ops: vec![raise, run(1), run(2), campaign(3), campaign(4), campaign(5)],
        },
        Batch { now: ClusterTime(500), ops: vec![complete, resign, run(2)] },
    ]
}

#[test]
fn dismissals_and_campaigns_match_their_fixtures_and_keep_their_meaning() {
    let log = include_bytes!("fixtures/format-8.log");
    let outcomes = include_bytes!("fixtures/format-8.outcomes");
    let snapshot = include_bytes!("fixtures/format-8.snapshot");
    for table in checked_tables(&history_8(), log, outcomes, snapshot) {
        let dismissal =
            table.dismissal(&LockName::new("job").unwrap(), &AttemptKey([2; 16]), PeriodStart::Grant);
        assert!(matches!(dismissal, Some(Rejection::AlreadyDone { fence: Fence(1), next_in_ms: 0, .. })));
    }
}

/// Covers version 9. Host 1 fails at `job`. Host 2 takes over, dismisses host 3, and is still in its minimum hold. Host 4 fails at
/// `other`.
fn history_9() -> [Batch; 2] {
    let name = |lock: &str| LockName::new(lock).unwrap();
    let run = |lock, n: u8, min_hold_ms| {
        Op::AcquireRun(attempt_of_host(lock, n, min_hold_ms, Some(1_000)), n.into())
    };
    let start = [Op::RaiseVersion { to: ClusterVersion::NINTH }, Op::SetEpoch { unix_ms: 1_800_000_000_000 }];
    let runs = [run("job", 1, 0), run("job", 2, 5_000), run("job", 3, 0), run("other", 4, 0)];
    let fail = |lock, n| Op::Release { lock: name(lock), key: AttemptKey([n; 16]) };
    let complete = Op::ReleaseDone { lock: name("job"), key: AttemptKey([2; 16]) };
    [
        Batch { now: ClusterTime(10), ops: start.into_iter().chain(runs).collect() },
        Batch {
            now: ClusterTime(500),
            ops: vec![fail("job", 1), complete, fail("other", 4), run("job", 3, 0)],
        },
    ]
}

#[test]
fn call_times_match_their_fixtures_and_keep_their_meaning() {
    let log = include_bytes!("fixtures/format-9.log");
    let outcomes = include_bytes!("fixtures/format-9.outcomes");
    let snapshot = include_bytes!("fixtures/format-9.snapshot");
    let job = LockName::new("job").unwrap();
    for table in checked_tables(&history_9(), log, outcomes, snapshot) {
        // The period began with the first call, at 9 ms.
        assert_eq!(table.done_run(&job, table.now()).unwrap().next_in_ms, 509);
        let dismissal = table.dismissal(&job, &AttemptKey([3; 16]), PeriodStart::FirstCall);
        assert!(matches!(dismissal, Some(Rejection::AlreadyDone { next_in_ms: 509, .. })));
        assert_eq!(
            table.incomplete_runs("", None).map(|(lock, ..)| lock.as_str()).collect::<Vec<_>>(),
            ["other"]
        );
        let runs: Vec<_> = table.event_history().of_lock(&job).filter_map(|event| event.run).collect();
        assert_eq!(runs, [holdfast_core::Run::Incomplete]);
    }
}
