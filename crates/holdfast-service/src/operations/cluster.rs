//! The cluster: its status, changes of members and leader, and backups.

use std::io;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use holdfast_api::{Cluster, Joined, MemberRemoved, Transferred};
use holdfast_core::StorageId;
use holdfast_replica::backup::Backup;
use holdfast_replica::leader::{ForceMode, Joiner};
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::backups::BackupStats;
use crate::context::RequestContext;
use crate::error::ServiceResult;
use crate::operation::{Operation, Scope};
use crate::overview::cluster_status;
use crate::service::Service;

/// How many chunks of a backup are buffered for a slow client.
const BACKUP_CHUNKS_MAX: usize = 4;
/// A download is aborted if the client reads nothing for this long.
const BACKUP_STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// A download is aborted after this time, because state that changes meanwhile is kept in memory twice.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(15 * 60);

impl Service {
    /// Shows the members and the health of the cluster, as this node sees them.
    pub async fn get_cluster(&self, context: &RequestContext) -> ServiceResult<Cluster> {
        self.run(context, Operation::GetCluster, Scope::Any, || async move {
            Ok(cluster_status(self.replica.cluster().await))
        })
        .await
    }

    /// Adds a node as a learner.
    pub async fn join(
        &self,
        context: &RequestContext,
        node: u64,
        addr: String,
        storage: StorageId,
    ) -> ServiceResult<Joined> {
        self.run(context, Operation::Join, Scope::Any, || async move {
            context.audit_field("member", node);
            self.replica.join(Joiner { node, addr, storage }).await?;
            let cluster_id = self.replica.cluster_id().map(|id| id.to_string());
            Ok(Joined { id: node, joined: true, cluster_id })
        })
        .await
    }

    /// Removes a member, running or not.
    pub async fn remove_member(
        &self,
        context: &RequestContext,
        node: u64,
        mode: ForceMode,
    ) -> ServiceResult<MemberRemoved> {
        self.run(context, Operation::RemoveMember, Scope::Any, || async move {
            tracing::warn!(node, safety = ?mode, "an operator is removing a member");
            context.audit_field("member", node);
            self.replica.remove(node, mode).await?;
            Ok(MemberRemoved { id: node, removed: true })
        })
        .await
    }

    /// Transfers leadership, and returns when the new leader is ready.
    pub async fn transfer(&self, context: &RequestContext, to: Option<u64>) -> ServiceResult<Transferred> {
        self.run(context, Operation::Transfer, Scope::Any, || async move {
            context.audit_field("member", to);
            Ok(Transferred { leader_id: self.replica.transfer(to).await? })
        })
        .await
    }

    /// Takes a consistent backup. The stream ends with an error if the backup is given up.
    pub async fn back_up(
        &self,
        context: &RequestContext,
    ) -> ServiceResult<BoxStream<'static, io::Result<Bytes>>> {
        self.run(context, Operation::BackUp, Scope::Any, || async move {
            let (sender, chunks) = mpsc::channel(BACKUP_CHUNKS_MAX);
            tokio::spawn(send_backup(self.replica.backup().await?, sender, self.backups.clone()));
            Ok(download(chunks))
        })
        .await
    }
}

/// Sends all chunks and then `None`. It ends early if the client disconnects or is too slow.
async fn send_backup(mut backup: Backup, sender: mpsc::Sender<Option<Bytes>>, stats: Arc<BackupStats>) {
    let deadline = Instant::now() + BACKUP_TIMEOUT;
    while let Ok((chunk, rest)) = tokio::task::spawn_blocking(move || (backup.next_piece(), backup)).await {
        let (is_last, stalled_at) = (chunk.is_none(), Instant::now() + BACKUP_STALL_TIMEOUT);
        match tokio::time::timeout_at(deadline.min(stalled_at), sender.send(chunk)).await {
            Ok(Ok(())) if !is_last => backup = rest,
            Ok(Ok(())) => return stats.update(|summary| summary.newest = Some(SystemTime::now())),
            Ok(Err(_)) => return,
            Err(_) => return tracing::warn!("a backup download was aborted: the client was too slow"),
        }
    }
}

/// Fails if the channel closes before `None`, so that the client sees a broken download and not a short file.
fn download(mut chunks: mpsc::Receiver<Option<Bytes>>) -> BoxStream<'static, io::Result<Bytes>> {
    let aborted = || io::Error::other("the backup was aborted");
    Box::pin(stream::poll_fn(move |cx| {
        chunks.poll_recv(cx).map(|chunk| chunk.ok_or_else(aborted).transpose())
    }))
}

#[cfg(test)]
mod tests {
    use futures_util::TryStreamExt;

    use super::*;

    #[tokio::test]
    async fn a_backup_without_its_end_marker_is_a_broken_download() {
        for (last, is_complete) in [(None, true), (Some(Bytes::from("a")), false)] {
            let (sender, chunks) = mpsc::channel(1);
            sender.send(last).await.unwrap();
            drop(sender);
            assert_eq!(download(chunks).try_collect::<Vec<_>>().await.is_ok(), is_complete);
        }
    }
}
