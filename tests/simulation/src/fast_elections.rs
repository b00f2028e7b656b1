//! How soon somebody else leads when the leader is gone.

use holdfast_replica::runtime::Timing;

use super::executor::{self, MS, Nanos};
use super::faults::{Fault, Who};
use super::stage::{AMPLE, Stage};

fn without_leader(stage: &mut Stage, fault: Fault) -> Nanos {
    let (old, struck_at) = (stage.leader(), executor::now());
    stage.strike(fault);
    stage.run_until("another leads", |stage| stage.world.leader().is_some_and(|leader| leader != old));
    executor::now() - struck_at
}

fn shortest_timeout() -> Nanos {
    Timing::default().election_min_ms * MS
}

#[test]
fn a_killed_leader_is_replaced_long_before_anybody_would_miss_it() {
    for nodes in [3, 5] {
        let mut stage = Stage::new(nodes, AMPLE);
        let killed = Fault::Crash { who: Who::Leader, power: false, back_ms: 100_000 };
        let took = without_leader(&mut stage, killed);
        assert!(took < shortest_timeout() / 2, "{nodes} nodes were without a leader for {} ms", took / MS);
        assert_eq!(stage.end(), []);
    }
}

#[test]
fn a_leader_that_falls_silent_is_replaced_soon_after_the_shortest_timeout() {
    let silences = [
        Fault::Pause { who: Who::Leader, ms: 20_000 },
        Fault::Crash { who: Who::Leader, power: true, back_ms: 100_000 },
    ];
    for silence in silences {
        let mut stage = Stage::new(3, AMPLE);
        let what = format!("{silence:?}");
        let took = without_leader(&mut stage, silence);
        assert!(took < shortest_timeout() + 150 * MS, "{what}: no leader for {} ms", took / MS);
        assert_eq!(stage.end(), []);
    }
}

#[test]
fn a_follower_that_alone_misses_the_leader_changes_nothing() {
    let mut stage = Stage::new(3, AMPLE);
    let (leader, lonely) = (stage.leader(), stage.followers()[0]);
    let term = stage.replica(leader).status().term;
    stage.strike(Fault::Isolate { who: Who::Node(lonely), outgoing: false, incoming: true, ms: None });
    stage.run_ms(3_000);
    stage.strike(Fault::Mend);
    stage.run_ms(1_000);
    assert_eq!((stage.leader(), stage.replica(leader).status().term), (leader, term));
    assert_eq!(stage.end(), []);
}
