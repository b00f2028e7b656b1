//! The cluster id and the registration of data directories.

use holdfast_core::{ClusterId, CommandOutput, Op, Rejection, StorageId};

use crate::action::{ALICE, BOB, acquire, release};
use crate::scenario::Scenario;

fn register(node: u64, storage: u128) -> Op {
    Op::Register { node, storage: StorageId(storage) }
}

#[test]
fn a_cluster_keeps_the_identity_that_it_was_given_first() {
    let mut scenario = Scenario::default();
    assert_eq!(scenario.table.cluster(), None);
    for id in [7, 8, 7] {
        assert_eq!(
            scenario.leader_does(0, Op::InitClusterId { cluster: ClusterId(id) }),
            Ok(CommandOutput::Done)
        );
        assert_eq!(scenario.table.cluster(), Some(ClusterId(7)));
    }
}

#[test]
fn a_node_id_belongs_to_the_first_data_directory_that_registers_it() {
    let mut scenario = Scenario::default();
    assert_eq!(scenario.leader_does(0, register(4, 11)), Ok(CommandOutput::Done));
    assert_eq!(scenario.leader_does(0, register(4, 11)), Ok(CommandOutput::Done));
    assert_eq!(scenario.leader_does(0, register(4, 12)), Err(Rejection::ForeignStorage));
    assert_eq!(scenario.leader_does(0, register(5, 12)), Ok(CommandOutput::Done));
    assert_eq!(scenario.table.storage_of(4), Some(StorageId(11)));
    assert_eq!(scenario.table.storage_of(6), None);
}

/// A node registers its data directory at its first start. That does not mark its waiters as present.
#[test]
fn registering_a_data_directory_is_no_heartbeat() {
    let mut scenario = Scenario::default();
    scenario.grants(0, acquire(ALICE, "db"));
    scenario.queues(0, acquire(BOB, "db").wait_ms(60_000));
    scenario.kill(2);
    scenario.tick(3_000);
    scenario.leader_does(3_000, register(2, 11)).unwrap();
    scenario.releases(3_000, release(ALICE, "db"));
    assert_eq!(scenario.holder("db"), None);
}
