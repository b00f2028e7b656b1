//! Tests how quickly a new leader is elected after the leader is lost.

use holdfast_replica::runtime::Timing;

use super::executor::{self, MS, Nanos};
use super::faults::{Fault, Target};
use super::scenario::{NO_SNAPSHOTS, Scenario};

fn without_leader(scenario: &mut Scenario, fault: Fault) -> Nanos {
    let (old, injected_at) = (scenario.leader(), executor::now());
    scenario.inject(fault);
    scenario
        .run_until("another leads", |scenario| scenario.world.leader().is_some_and(|leader| leader != old));
    executor::now() - injected_at
}

fn shortest_timeout() -> Nanos {
    Timing::default().election_min_ms * MS
}

#[test]
fn a_killed_leader_is_replaced_within_half_the_election_timeout() {
    for nodes in [3, 5] {
        let mut scenario = Scenario::new(nodes, NO_SNAPSHOTS);
        let killed = Fault::Crash { who: Target::Leader, power: false, back_ms: 100_000 };
        let took = without_leader(&mut scenario, killed);
        assert!(took < shortest_timeout() / 2, "{nodes} nodes were without a leader for {} ms", took / MS);
        assert_eq!(scenario.end(), []);
    }
}

#[test]
fn a_leader_that_falls_silent_is_replaced_soon_after_the_shortest_timeout() {
    let silences = [
        Fault::Pause { who: Target::Leader, ms: 20_000 },
        Fault::Crash { who: Target::Leader, power: true, back_ms: 100_000 },
    ];
    for silence in silences {
        let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
        let what = format!("{silence:?}");
        let took = without_leader(&mut scenario, silence);
        assert!(took < shortest_timeout() + 150 * MS, "{what}: no leader for {} ms", took / MS);
        assert_eq!(scenario.end(), []);
    }
}

#[test]
fn a_single_follower_that_cannot_hear_the_leader_causes_no_election() {
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    let (leader, lonely) = (scenario.leader(), scenario.followers()[0]);
    let term = scenario.replica(leader).status().term;
    scenario.inject(Fault::Isolate { who: Target::Node(lonely), outgoing: false, incoming: true, ms: None });
    scenario.run_ms(3_000);
    scenario.inject(Fault::HealLinks);
    scenario.run_ms(1_000);
    assert_eq!((scenario.leader(), scenario.replica(leader).status().term), (leader, term));
    assert_eq!(scenario.end(), []);
}
