//! A follower that keeps receiving entries, but is far behind.

use holdfast_core::{AttemptKey, Metadata, command};
use holdfast_replica::requests::Attempt;

use super::executor::{self, MS};
use super::faults::{Fault, Target};
use super::history::name;
use super::network::SlowLink;
use super::plan::Tuning;
use super::scenario::{NO_SNAPSHOTS, Scenario, attempt_of, key};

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

#[test]
fn a_holder_that_keeps_renewing_keeps_its_lease_while_the_quorum_needs_a_follower_that_is_catching_up() {
    const TTL_MS: u64 = 3_000;
    let mut scenario = Scenario::new(3, NO_SNAPSHOTS);
    let (leader, [slow, other]) = (scenario.leader(), scenario.followers().try_into().unwrap());
    scenario.inject(Fault::Isolate { who: Target::Node(slow), outgoing: true, incoming: true, ms: None });
    (0..900).for_each(|_| write(&mut scenario, 1, 2));
    let fence = scenario.hold(leader, 1, TTL_MS);
    let link = SlowLink { mbit_per_s: 1, ..SlowLink::default() };
    scenario.world.network.with(|links| links.slow.insert((leader, slow), link));
    scenario.inject(Fault::HealLinks);
    scenario.run_ms(500);
    scenario.inject(Fault::Crash { who: Target::Node(other), power: false, back_ms: 600_000 });

    let crashed = executor::now();
    let mut renewals = Vec::new();
    while applied(&scenario, slow) < applied(&scenario, leader) || renewals.len() < 10 {
        let renew = command::Renew { lock: name(0), key: key(1), ttl: None };
        renewals.push(scenario.call(leader, |replica| async move { replica.propose(renew).await.is_ok() }));
        scenario.run_ms(TTL_MS / 3);
    }
    let renewed =
        renewals.iter().filter(|reply| reply.now() == Some(true)).filter_map(|reply| reply.at()).min();
    assert_eq!(scenario.holder(), Some(fence));
    assert!(renewed.unwrap() > crashed + 2 * TTL_MS * MS, "the follower has caught up too soon");
    scenario.run_ms(TTL_MS + 1_000);
    assert_eq!(scenario.holder(), None);
    assert_eq!(scenario.end(), []);
}
