//! The migration from Redis.

use holdfast_core::keys::{Change, Effect, Expiry, Found, KEY_BYTES_DEFAULT, Step, Verdict};
use holdfast_core::upstream::{Fingerprint, Phase, Server, Transition, UpstreamChange};
use holdfast_core::{
    ClusterId, ClusterVersion, CommandOutput, Holds, Intervention, LockTable, Op, Owner, Reason, Reseed,
};

use crate::key_client::{key, restored, set, string, take, write};
use crate::scenario::Scenario;

fn server() -> Server {
    Server { id: "run".into(), ..Server::default() }
}

fn import(name: &str) -> Transition {
    let step = Step { effect: Effect::Write(key(name), set("token")), has_looked: true };
    Transition::Import { steps: vec![step], bytes_max: KEY_BYTES_DEFAULT }
}

impl Scenario {
    fn is_committed(&mut self, replaces: u64, id: u64, transition: Transition) -> bool {
        let op = Op::ChangeUpstream(Box::new(UpstreamChange { replaces, id, transition }));
        matches!(self.leader_does(0, op), Ok(CommandOutput::Transacted(Verdict::Committed { .. })))
    }

    fn moves(&mut self, transition: Transition) -> bool {
        self.is_committed(self.table.upstream().revision, 1, transition)
    }

    fn forwarding_at(version: ClusterVersion) -> Self {
        let mut scenario = Self::default();
        scenario.table = LockTable::default().at_version(version);
        scenario.restore_as(1);
        assert!(scenario.moves(Transition::Forward(server())));
        scenario
    }

    fn restore_as(&mut self, cluster: u128) {
        self.table = restored(&self.table);
        let reseed = Reseed {
            cluster: ClusterId(cluster),
            since_unix_ms: 0,
            last_known_fence: None,
            holds: Holds::Kept,
        };
        self.table.reseed(&reseed).unwrap();
        self.leader_does(0, Op::AdvanceFences { unix_ms: 0 }).unwrap();
    }

    /// Each key is a lock with a TTL of a second.
    fn taken_over_with_record(names: &[&str]) -> Self {
        let mut scenario = Self::forwarding_at(ClusterVersion::FIFTH);
        assert!(scenario.moves(Transition::DrainWithRecord { patterns: vec!["*".into()], databases: None }));
        assert!(scenario.moves(Transition::Seal));
        for name in names {
            let effect = Effect::Write(key(name), Change::Set("token".into(), Expiry::AfterMs(1_000)));
            assert!(scenario.moves(Transition::ImportWithRecord {
                steps: vec![Step { effect, has_looked: true }],
                bytes_max: KEY_BYTES_DEFAULT,
                originals: vec![(key(name), Fingerprint { digest: [7; 16], expires_unix_ms: Some(1_000) })],
            }));
        }
        assert!(scenario.moves(Transition::TakeOver));
        scenario
    }

    fn has_changed(&self, name: &str) -> Option<bool> {
        self.table.originals().get(&key(name)).map(|original| original.is_changed)
    }

    fn taking_over() -> Self {
        let mut scenario = Self::at_version_4();
        assert!(scenario.moves(Transition::Forward(server())));
        assert!(scenario.moves(Transition::Drain(vec!["*".into()])));
        assert!(scenario.moves(Transition::Seal));
        scenario
    }
}

#[test]
fn a_cluster_that_has_keys_does_not_begin_to_forward() {
    let mut scenario = Scenario::at_version_4();
    scenario.commits(0, 1, take(key("db"), "a", 1_000));
    assert!(!scenario.moves(Transition::Forward(server())));
    assert!(scenario.moves(Transition::Decline));
    scenario.tick(1_000);
    assert!(!scenario.moves(Transition::Forward(server())), "nor when its keys have gone");
}

#[test]
fn a_redis_lock_drafted_before_a_hand_back_is_not_committed() {
    let mut scenario = Scenario::at_version_4();
    let late = scenario.drafts(1, take(key("db"), "a", 1_000));
    assert!(scenario.moves(Transition::HandBack(server())));
    scenario.table = restored(&scenario.table);
    assert!(!scenario.proposes(0, &late));
}

#[test]
fn an_imported_lock_key_becomes_a_redis_lock() {
    let mut scenario = Scenario::taking_over();
    assert!(scenario.moves(import("db")));
    assert!(scenario.moves(Transition::TakeOver));
    assert_eq!(scenario.found("db"), string("token"));
    assert_eq!(scenario.table.key_usage().redis_locks, 1);
}

#[test]
fn an_aborted_take_over_cannot_complete_later() {
    let mut scenario = Scenario::taking_over();
    assert!(scenario.moves(import("db")));
    let revision = scenario.table.upstream().revision;
    assert!(scenario.moves(Transition::Abort));
    assert!(!scenario.moves(Transition::Drain(vec!["*".into()])), "the copies must go first");
    assert!(scenario.moves(Transition::DropKeys));
    assert!(scenario.moves(Transition::Drain(vec!["*".into()])));
    assert!(scenario.moves(Transition::Seal));

    assert!(!scenario.is_committed(revision, 2, Transition::TakeOver));
    assert_eq!(scenario.table.upstream().phase, Phase::TakingOver);
    assert_eq!(scenario.found("db"), Found::Absent);
}

#[test]
fn a_repeated_transition_succeeds_again_and_counts_once() {
    let mut scenario = Scenario::taking_over();
    let revision = scenario.table.upstream().revision;
    assert!(scenario.is_committed(revision, 2, import("db")));
    assert!(scenario.is_committed(revision, 2, import("db")));
    assert_eq!(scenario.table.upstream().revision, revision + 1);
}

#[test]
fn the_take_over_record_tracks_writes_and_deletions_but_not_expiries_or_new_keys() {
    let mut scenario = Scenario::taken_over_with_record(&["renewed", "released", "expired"]);
    scenario.writes(0, 1, "renewed", Change::Expire(Expiry::AfterMs(2_000)));
    scenario.writes(0, 1, "released", Change::Delete);
    scenario.writes(0, 1, "new", set("token"));
    scenario.restore_as(2);
    scenario.tick(5_000);
    assert_eq!(scenario.found("expired"), Found::Absent);
    assert_eq!(
        ["renewed", "released", "expired", "new"].map(|name| scenario.has_changed(name)),
        [Some(true), Some(true), Some(false), None]
    );
}

#[test]
fn a_restore_that_drops_holds_does_not_mark_copied_keys_as_changed() {
    let mut scenario = Scenario::taken_over_with_record(&["order"]);
    let by = Intervention { by: Owner::default(), reason: Reason::new("restore").unwrap() };
    let reseed =
        Reseed { cluster: ClusterId(2), since_unix_ms: 0, last_known_fence: None, holds: Holds::Ended(by) };
    scenario.table.reseed(&reseed).unwrap();
    assert_eq!((scenario.table.key_usage().keys, scenario.has_changed("order")), (0, Some(false)));
}

#[test]
fn the_take_over_record_survives_an_aborted_hand_back_and_ends_with_a_finished_one() {
    let mut scenario = Scenario::taken_over_with_record(&["db"]);
    for (end, has_record) in [(Transition::Abort, true), (Transition::Forward(server()), false)] {
        assert!(scenario.moves(Transition::HandBack(server())));
        assert!(scenario.moves(end));
        assert_eq!(scenario.table.upstream().extras.record.is_some(), has_record);
        assert_eq!(scenario.has_changed("db").is_some(), has_record);
    }
}

#[test]
fn a_restored_cluster_knows_that_it_has_inherited_forwarding_until_an_operator_confirms_it() {
    assert!(!Scenario::taking_over().table.has_inherited_forwarding());
    assert!(!Scenario::forwarding_at(ClusterVersion::FIFTH).table.has_inherited_forwarding());
    for version in [ClusterVersion::FOURTH, ClusterVersion::FIFTH] {
        let mut scenario = Scenario::forwarding_at(version);
        scenario.restore_as(2);
        scenario.table = scenario.table.at_version(ClusterVersion::FIFTH);
        assert!(scenario.moves(Transition::Forward(server())));
        assert!(scenario.table.has_inherited_forwarding());
        assert!(scenario.moves(Transition::Forget));
        assert!(!scenario.table.has_inherited_forwarding());
    }
}

#[test]
fn a_draft_lists_the_absent_keys_of_its_current_command_only() {
    let mut draft = Scenario::taken_over_with_record(&["present"]).draft();
    draft.get(&key("earlier"));
    draft.get(&key("again"));
    draft.begin_command();
    let start = draft.checkpoint();
    draft.peek(&key("again"));
    write(&mut draft, "present", Change::Delete).unwrap();
    write(&mut draft, "blind", set("token")).unwrap();
    assert_eq!(Vec::from_iter(draft.absent_keys(start)), [&key("again"), &key("blind")]);
}
