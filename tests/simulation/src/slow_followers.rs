//! A follower that keeps receiving entries, but is behind what the leader wants to purge.

use holdfast_core::{AttemptKey, Metadata};
use holdfast_replica::requests::Attempt;

use super::executor::{self, MS};
use super::faults::{Fault, Target};
use super::history::name;
use super::network::SlowLink;
use super::plan::Tuning;
use super::scenario::{Scenario, attempt_of};

const KEPT_BYTES: u64 = 10_000;
const TUNING: Tuning = Tuning {
    snapshot_log_bytes: KEPT_BYTES,
    log_kept_bytes: KEPT_BYTES,
    segment_bytes: KEPT_BYTES,
    housekeeping_ms: 100,
};

/// Writes an entry of about 1 kB. Only the first request for a lock is granted, and stays in the table.
fn write(scenario: &mut Scenario, lock: u8, client: u8) {
    let metadata = Metadata::new(&format!("\"{}\"", "x".repeat(1_000))).unwrap();
    let mut key = AttemptKey([client; 16]);
    key.0[15] = lock;
    let attempt = Attempt { lock: name(lock.into()), key, metadata, ..attempt_of(client, 600_000, 0) };
    scenario.ask(scenario.leader(), |replica| async move {
        if let Ok((_, delivery)) = replica.acquire(attempt).await {
            delivery.delivered();
        }
    });
}

fn applied(scenario: &Scenario, node: u64) -> u64 {
    scenario.replica(node).status().applied_index
}

#[test]
fn a_follower_whose_link_carries_little_more_than_the_writes_stops_needing_snapshots() {
    let mut scenario = Scenario::new(3, TUNING);
    let (leader, slow) = (scenario.leader(), scenario.followers()[0]);
    scenario.inject(Fault::Isolate { who: Target::Node(slow), outgoing: true, incoming: true, ms: None });
    (0..150).for_each(|lock| write(&mut scenario, lock, 1));
    let link = SlowLink { mbit_per_s: 1, ..SlowLink::default() };
    scenario.world.network.with(|links| links.slow.insert((leader, slow), link));
    scenario.inject(Fault::HealLinks);

    // About 75 kB of writes per second, beside a link of 125 kB.
    let (begun, mut writes, mut last_behind) = (executor::now(), 0_u64, 0);
    while writes < 1_500 {
        write(&mut scenario, 0, 2);
        writes += 1;
        scenario.run_ms((15 * writes).saturating_sub((executor::now() - begun) / MS));
        if applied(&scenario, leader) > applied(&scenario, slow) + 30 {
            last_behind = writes;
        }
    }
    assert!((1..1_200).contains(&last_behind), "it was last behind after {last_behind} writes");
    assert_eq!(scenario.end(), []);
}
