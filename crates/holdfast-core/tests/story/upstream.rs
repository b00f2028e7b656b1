//! The move from Redis.

use holdfast_core::keys::{Effect, Found, KEY_BYTES_DEFAULT, Step, Verdict};
use holdfast_core::upstream::{Phase, Server, Transition, UpstreamChange};
use holdfast_core::{Answer, Op};

use crate::key_client::{key, restored, set, string, take};
use crate::story::Story;

fn server() -> Server {
    Server { id: "run".into(), ..Server::default() }
}

fn import(name: &str) -> Transition {
    let step = Step { effect: Effect::Write(key(name), set("token")), has_looked: true };
    Transition::Import { steps: vec![step], bytes_max: KEY_BYTES_DEFAULT }
}

impl Story {
    fn is_committed(&mut self, replaces: u64, id: u64, transition: Transition) -> bool {
        let op = Op::ChangeUpstream(Box::new(UpstreamChange { replaces, id, transition }));
        matches!(self.leader_does(0, op), Ok(Answer::Transacted(Verdict::Committed { .. })))
    }

    fn moves(&mut self, transition: Transition) -> bool {
        self.is_committed(self.table.upstream().revision, 1, transition)
    }

    fn taking_over() -> Self {
        let mut story = Self::at_version_4();
        assert!(story.moves(Transition::Forward(server())));
        assert!(story.moves(Transition::Drain(vec!["*".into()])));
        assert!(story.moves(Transition::Seal));
        story
    }
}

#[test]
fn a_cluster_that_has_keys_does_not_begin_to_forward() {
    let mut story = Story::at_version_4();
    story.commits(0, 1, take(key("db"), "a", 1_000));
    assert!(!story.moves(Transition::Forward(server())));
    assert!(story.moves(Transition::Decline));
    story.tick(1_000);
    assert!(!story.moves(Transition::Forward(server())), "nor when its keys have gone");
}

#[test]
fn a_take_that_was_drafted_before_a_hand_back_is_not_committed() {
    let mut story = Story::at_version_4();
    let late = story.drafts(1, take(key("db"), "a", 1_000));
    assert!(story.moves(Transition::HandBack(server())));
    story.table = restored(&story.table);
    assert!(!story.proposes(0, &late));
}

#[test]
fn an_imported_lock_is_a_take() {
    let mut story = Story::taking_over();
    assert!(story.moves(import("db")));
    assert!(story.moves(Transition::TakeOver));
    assert_eq!(story.found("db"), string("token"));
    assert_eq!(story.table.key_usage().takes, 1);
}

#[test]
fn a_take_over_cannot_go_on_after_its_pause_has_ended() {
    let mut story = Story::taking_over();
    assert!(story.moves(import("db")));
    let revision = story.table.upstream().revision;
    assert!(story.moves(Transition::Abort));
    assert!(!story.moves(Transition::Drain(vec!["*".into()])), "the copies must go first");
    assert!(story.moves(Transition::DropKeys));
    assert!(story.moves(Transition::Drain(vec!["*".into()])));
    assert!(story.moves(Transition::Seal));

    assert!(!story.is_committed(revision, 2, Transition::TakeOver));
    assert_eq!(story.table.upstream().phase, Phase::TakingOver);
    assert_eq!(story.found("db"), Found::Absent);
}

#[test]
fn a_repeated_transition_succeeds_again_and_counts_once() {
    let mut story = Story::taking_over();
    let revision = story.table.upstream().revision;
    assert!(story.is_committed(revision, 2, import("db")));
    assert!(story.is_committed(revision, 2, import("db")));
    assert_eq!(story.table.upstream().revision, revision + 1);
}
