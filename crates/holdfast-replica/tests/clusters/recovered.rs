//! Recovering a node as a single-node cluster.

use std::fs;
use std::path::{Path, PathBuf};

use holdfast_core::VersionRange;
use holdfast_replica::backup::Recovery;
use holdfast_replica::leader::Joiner;
use holdfast_replica::start::StartMode;
use holdfast_replica::storage::node_store::{NodeStore as _, SledNodeStore};

use crate::locks::{hold, holder};
use crate::machines::{Machines, end, eventually, is_ready, stop};

/// Copies the log segments, overwriting existing files.
fn copy_log(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let name = entry.unwrap().file_name();
        if name.to_str().unwrap().starts_with("log-") {
            fs::copy(from.join(&name), to.join(&name)).unwrap();
        }
    }
}

fn snapshots(directory: &Path) -> Vec<PathBuf> {
    let files = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    files.filter(|file| file.file_name().unwrap().to_str().unwrap().starts_with("snap-")).collect()
}

/// A recovered node's log starts after its snapshot, so the snapshot is required.
async fn remove_snapshot_and_await_another(directory: &Path) {
    let removed = snapshots(directory);
    assert_eq!(removed.len(), 1);
    fs::remove_file(&removed[0]).unwrap();
    eventually("there is a snapshot again", async || {
        let files = snapshots(directory);
        files.iter().any(|file| file.extension().is_some_and(|extension| extension == "hf")).then_some(())
    })
    .await;
}

/// The new log must start after the old high-water mark, or the node would refuse to start.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_with_lost_entries_is_recovered_and_accepts_joiners() {
    let mut machines = Machines::of(2);
    let joiner = machines.members.pop().unwrap();
    let (directory, kept) = (machines.data_dir(1), machines.directory.path().join("kept"));
    let start = async || {
        let node = machines.start(1, VersionRange::SUPPORTED).await?;
        is_ready(&node).await;
        Ok::<_, holdfast_replica::start::OpenError>(node)
    };
    let node = start().await.unwrap();
    let fence = hold(&node, "db").await;
    end(node).await;
    copy_log(&directory, &kept);
    let kept_up_to = Recovery::inspect(&directory, 1).await.unwrap().findings().last_index;
    eventually("the node store has seen later entries", async || {
        let node = start().await.unwrap();
        for number in 0..50 {
            hold(&node, &format!("later {number}")).await;
        }
        end(node).await;
        let high_water_mark = SledNodeStore::open(&directory).unwrap().high_water_mark()?;
        assert_eq!(high_water_mark.is_only_voter, Some(true));
        (high_water_mark.point.index > kept_up_to).then_some(())
    })
    .await;
    copy_log(&kept, &directory);
    let refused = start().await.unwrap_err().to_string();
    assert!(
        refused.contains("the log has lost entries") && refused.contains("keep the data directory"),
        "{refused}"
    );

    let recovery = Recovery::inspect(&directory, 1).await.unwrap();
    assert_eq!(recovery.findings().last_index, kept_up_to);
    assert!(!recovery.findings().is_whole());
    let loss = recovery.findings().loss.as_ref().unwrap().fact();
    assert!(refused.contains(&loss), "{loss}");
    recovery.carry_out().await.unwrap();
    assert!(Recovery::inspect(&directory, 1).await.unwrap().findings().is_whole());
    let node = start().await.unwrap();
    remove_snapshot_and_await_another(&directory).await;
    end(node).await;
    let node = start().await.unwrap();
    assert_eq!(holder(&node, "db").await, Some(fence));

    machines.members.push(joiner);
    let other = machines.start_as(2, VersionRange::SUPPORTED, StartMode::Join).await.unwrap();
    node.join(Joiner { node: 2, addr: joiner.1.to_string(), storage: other.storage() }).await.unwrap();
    is_ready(&other).await;
    assert_eq!(holder(&other, "db").await, Some(fence));
    stop(vec![node, other]).await;
}
