//! Linearizable reads under network and disk faults.

use holdfast_replica::requests::Consistency;

use crate::in_memory::{Node, advance, cluster};
use crate::locks::{hold, holder};

#[tokio::test(start_paused = true)]
async fn replies_sent_before_a_read_began_do_not_confirm_the_leader() {
    let nodes = cluster().await;
    let (leader, followers) = (&nodes[0].replica, &nodes[1..]);
    for node in followers {
        node.port.delays_replies.send_replace(true);
    }
    let read = async {
        advance(20).await;
        // From here on the followers could have another leader.
        for node in followers {
            node.port.drops_requests.send_replace(true);
        }
        leader.read(Consistency::Linearizable, |_, _| ()).await
    };
    // The first reply commits the entry, so the leader sends the second follower an empty append that ends at it, too.
    let deliver_replies = async {
        for node in followers {
            advance(40).await;
            node.port.delays_replies.send_replace(false);
        }
    };
    let (_, read, ()) = tokio::join!(hold(leader, "db"), read, deliver_replies);
    assert!(read.is_err(), "no follower has heard from the leader since the read began");
}

/// Writes enough for several snapshots and purges.
async fn fill_log(leader: &Node) {
    for number in 0..60 {
        hold(&leader.replica, &format!("lock-{number}")).await;
        advance(200).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_follower_whose_disk_is_full_serves_linearizable_reads() {
    let nodes = cluster().await;
    let (leader, follower) = (&nodes[0].replica, &nodes[1].replica);
    nodes[1].disk.set_capacity(Some(0));
    fill_log(&nodes[0]).await;
    for lock in ["a", "b"] {
        assert_eq!(holder(follower, lock).await, None);
        let fence = hold(leader, lock).await;
        assert_eq!(holder(follower, lock).await, Some(fence));
    }
    leader.set_access(0, holdfast_core::AccessText::new("[a]").unwrap()).await.unwrap();
    holder(follower, "a").await;
    assert_eq!(follower.access().revision, 1, "its rights are as current as its reads");
    assert!(follower.status().applied_index < leader.status().snapshot_index);
    nodes[1].disk.set_capacity(None);
    advance(12_000).await;
    assert_eq!(follower.status().locks_held, 62);
}

#[tokio::test(start_paused = true)]
async fn a_follower_catches_up_from_snapshot_and_log_without_a_blocking_file_call() {
    let nodes = cluster().await;
    nodes[1].port.drops_requests.send_replace(true);
    fill_log(&nodes[0]).await;
    nodes[1].port.drops_requests.send_replace(false);
    advance(12_000).await;
    for node in &nodes {
        let status = node.replica.status();
        assert_eq!((status.not_ready, status.locks_held), (None, 60));
    }
}
