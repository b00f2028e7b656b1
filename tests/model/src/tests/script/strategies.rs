//! Generates random scripts.

use holdfast_core::{Caller, CallerName, ClusterVersion, Origin, Quota, VersionRange};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::{Config, RngAlgorithm, TestRng, TestRunner};

use super::retry::retries;
use super::sequences::sequences;
use super::transactions::transactions;
use super::{
    Action, CALLERS, LOCKS, ManyTarget, PEOPLE, Script, SessionUse, Step, TTLS, Target, VALUES, WAITS, When,
};

/// Mostly first boots and few call numbers, so that origins collide.
fn origins() -> impl Strategy<Value = Origin> {
    let boots = prop_oneof![6 => Just(1_u32), 3 => Just(2), 1 => Just(3)];
    (1..=3_u64, boots, 1..=2_u32).prop_map(|(node, boot, call)| Origin { node, boot, call })
}

fn targets() -> impl Strategy<Value = Target> {
    (0..LOCKS.len(), 0..PEOPLE.len()).prop_map(|(lock, person)| Target { lock, person })
}

fn many_targets() -> impl Strategy<Value = ManyTarget> {
    let locks = Just((0..LOCKS.len()).collect::<Vec<_>>()).prop_shuffle();
    let some = prop_oneof![1 => Just(1_usize), 6 => Just(2), 2 => Just(3)];
    (locks, some, 0..PEOPLE.len()).prop_map(|(mut locks, some, person)| {
        locks.truncate(some);
        ManyTarget { locks, person }
    })
}

/// Mostly a person's own session, sometimes with another person's token.
fn session_use() -> impl Strategy<Value = SessionUse> {
    prop_oneof![
        9 => (0..2_usize).prop_map(|person| SessionUse { of: person, by: person }),
        1 => (0..2_usize, 0..2_usize).prop_map(|(of, by)| SessionUse { of, by }),
    ]
}

fn actions() -> impl Strategy<Value = Action> {
    let conflict = prop_oneof![12 => Just(0_usize), 1 => 1..=5_usize];
    let origin = prop_oneof![3 => Just(None), 1 => origins().prop_map(Some)];
    let back = prop_oneof![3 => Just(0_u64), 1 => 1..=4_u64];
    let forced_back = prop_oneof![3 => Just(0_u64), 1 => 1..=4_u64];
    let conflict_many = prop_oneof![20 => Just(0_usize), 1 => 1..=4_usize];
    prop_oneof![
        16 => (targets(), proptest::option::weighted(0.4, session_use()), proptest::bool::weighted(0.4), 0..WAITS.len(), origins(), conflict)
            .prop_map(|(who, session, with_options, wait, origin, conflict)| Action::Acquire { who, session, with_options, wait, origin, conflict }),
        8 => retries().prop_map(Action::Retry),
        4 => (0..2_usize, proptest::bool::weighted(0.1))
            .prop_map(|(person, conflict)| Action::OpenSession { person, conflict }),
        2 => session_use().prop_map(Action::RenewSession),
        2 => session_use().prop_map(Action::EndSession),
        3 => (targets(), proptest::option::of(0..TTLS.len())).prop_map(|(who, ttl)| Action::Renew { who, ttl }),
        8 => (targets(), any::<bool>()).prop_map(|(who, done)| Action::Release { who, done }),
        2 => (targets(), origin).prop_map(|(who, origin)| Action::Abandon { who, origin }),
        3 => (0..LOCKS.len(), back).prop_map(|(lock, back)| Action::Unclaim { lock, back }),
        4 => origins().prop_map(|origin| Action::NodeHeartbeat { node: origin.node, boot: origin.boot }),
        1 => (1..=3_u64, 1..=2_u128).prop_map(|(node, storage)| Action::Register { node, storage }),
        1 => (1..=2_u128).prop_map(|cluster| Action::InitClusterId { cluster }),
        1 => (0..LOCKS.len(), 1..=5_u64).prop_map(|(lock, limit)| Action::SetLimit { lock, limit }),
        2 => (targets(), 0..VALUES.len()).prop_map(|(who, value)| Action::Proclaim { who, value }),
        3 => (targets(), 0..=PEOPLE.len()).prop_map(|(who, to)| Action::HandOver { who, to }),
        6 => (many_targets(), 0..WAITS.len(), origins(), conflict_many)
            .prop_map(|(targets, wait, origin, conflict)| Action::AcquireMany { targets, wait, origin, conflict }),
        2 => (many_targets(), any::<bool>(), proptest::option::of(0..TTLS.len()))
            .prop_map(|(targets, named, ttl)| Action::RenewMany { targets, named, ttl }),
        3 => (many_targets(), any::<bool>()).prop_map(|(targets, named)| Action::ReleaseMany { targets, named }),
        2 => (0..LOCKS.len(), forced_back).prop_map(|(lock, back)| Action::ForceRelease { lock, back }),
        2 => (targets(), 0..2_usize).prop_map(|(who, reason)| Action::ForceLeave { who, reason }),
        2 => (0..LOCKS.len(), prop_oneof![Just(0), 0..3_u64]).prop_map(|(lock, back)| Action::ClearRun { lock, back }),
        10 => transactions().prop_map(Action::Transact),
        1 => (0..PEOPLE.len()).prop_map(|person| Action::Unreserve { person }),
        1 => (session_use(), proptest::option::of(0..3_u64))
            .prop_map(|(session, unseen)| Action::ForceEndSession { session, unseen }),
        1 => any::<u32>().prop_map(|ms| Action::RecordWallClock { unix_ms: ms.into() }),
        2 => (0..3_u64, 0..2_usize).prop_map(|(replaces, text)| Action::SetAccess { replaces, text }),
        1 => (0..=LOCKS.len() + 1, prop_oneof![Just(0), 0..3_u64], 0..9_u64)
            .prop_map(|(foreign, age, fences_above)| Action::SetPrefixes { foreign, age, fences_above }),
        6 => (0..1_000_usize, transactions()).prop_map(|(choice, import)| Action::Migrate { choice, import }),
        3 => (0..4_000_u64).prop_map(|unix_ms| Action::SetEpoch { unix_ms }),
        2 => prop_oneof![Just(3), 0..=VersionRange::SUPPORTED.newest.0].prop_map(|to| Action::RaiseVersion { to }),
    ]
}

fn whens() -> impl Strategy<Value = When> {
    prop_oneof![
        4 => Just(When::After(0)),
        4 => (1..=120_u64).prop_map(When::After),
        3 => Just(When::After(500)),
        2 => (1_999..=2_001_u64).prop_map(When::After),
        1 => (74_999..=75_001_u64).prop_map(When::After),
        6 => (-1..=1_i64).prop_map(When::Deadline),
        1 => (1..=2_000_u64).prop_map(When::Before),
    ]
}

fn callers() -> impl Strategy<Value = Caller> {
    let limits = || proptest::option::of(0..4_u64);
    (0..CALLERS.len(), limits(), limits(), limits()).prop_map(|(name, holds, waits, sessions)| Caller {
        name: CallerName::new(CALLERS[name]).unwrap(),
        quota: Quota { holds, waits, sessions },
    })
}

/// How long ago a call began.
pub(super) fn durations() -> impl Strategy<Value = u64> {
    prop_oneof![3 => Just(0), 4 => 0..3_000_u64, 1 => Just(u64::MAX)]
}

fn steps() -> impl Strategy<Value = Step> {
    let actions = prop_oneof![
        2 => actions(),
        2 => (durations(), actions()).prop_map(|(elapsed_ms, action)| Action::Timed(elapsed_ms, Box::new(action))),
        1 => actions().prop_map(|action| Action::AsCampaign(Box::new(action))),
    ];
    let actions = (actions, proptest::option::of(callers())).prop_map(|(action, caller)| match caller {
        Some(caller) => Action::AsCaller(caller, Box::new(action)),
        None => action,
    });
    (whens(), prop::collection::vec(actions, 0..4)).prop_map(|(when, actions)| Step { when, actions })
}

/// A sequence of related steps, with a random action added to a few of them.
fn interleaved_sequences() -> impl Strategy<Value = Vec<Step>> {
    let others = prop::collection::vec((any::<prop::sample::Index>(), actions()), 0..4);
    (sequences(), others).prop_map(|(mut steps, others)| {
        for (step, action) in others {
            step.get_mut(&mut steps).actions.push(action);
        }
        steps
    })
}

/// Mostly the newest version, which is the one that clusters run. The other scripts cover old rules and upgrades.
fn versions() -> impl Strategy<Value = ClusterVersion> {
    let VersionRange { oldest, newest } = VersionRange::SUPPORTED;
    prop_oneof![6 => Just(newest), 1 => Just(oldest), 1 => (oldest.0..newest.0).prop_map(ClusterVersion)]
}

pub(crate) fn scripts() -> impl Strategy<Value = Script> {
    let parts = prop_oneof![9 => steps().prop_map(|step| vec![step]), 1 => interleaved_sequences()];
    let steps = prop::collection::vec(parts, 1..32).prop_map(|parts| parts.concat());
    (versions(), steps, 0..40_usize).prop_map(|(version, steps, snapshot_after)| Script {
        version,
        steps,
        snapshot_after,
    })
}

/// The same endless sequence of scripts in every run.
pub(crate) fn seeded_scripts() -> impl Iterator<Item = Script> {
    let mut runner =
        TestRunner::new_with_rng(Config::default(), TestRng::deterministic_rng(RngAlgorithm::XorShift));
    let scripts = scripts();
    std::iter::repeat_with(move || scripts.new_tree(&mut runner).unwrap().current())
}
