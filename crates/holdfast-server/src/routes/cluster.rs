//! The cluster: its status, changes of members and leader, and backups.

use std::time::Duration;

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::response::Response;
use bytes::Bytes;
use futures_util::stream;
use holdfast_api::latest::{
    Cluster, ClusterHealth, InvalidArgument, JoinRequest, Joined, Member, MemberRemoved, PlainCaller,
    RemoveMemberRequest, TransferRequest, Transferred, Upgrade, VersionRange,
};
use holdfast_replica::backup::Backup;
use holdfast_replica::leader::{Joiner, Safety};
use holdfast_replica::requests::{HealthStatus, Role};
use tokio::sync::mpsc;
use tokio::time::Instant;

use super::params::Force;
use crate::http::{ApiResult, App, AppState, Call, Id, Query, Valid, ValidOrDefault, typed};

/// How many chunks of a backup are buffered for a slow client.
const BACKUP_CHUNKS_MAX: usize = 4;
/// A download is aborted if the client reads nothing for this long.
const BACKUP_STALL_TIMEOUT: Duration = Duration::from_secs(30);
/// A download is aborted after this time, because state that changes meanwhile is kept in memory twice.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// Shows the members and the health of the cluster, as this node sees them.
#[utoipa::path(get, path = "/v1/cluster",
    responses((status = OK, description = "The cluster.", body = Cluster)))]
pub(super) async fn get_cluster(State(app): AppState) -> Json<Cluster> {
    Json(cluster_status(&app).await)
}

pub(super) async fn cluster_status(app: &App) -> Cluster {
    let status = app.replica.cluster().await;
    let plain_callers = status.members.iter().flat_map(plain_callers).collect();
    let members = status
        .members
        .into_iter()
        .map(|member| Member {
            id: member.id,
            // A member that did not answer gets the role that the membership implies.
            role: role(member.role.unwrap_or(if member.voter { Role::Follower } else { Role::Learner }))
                .into(),
            voter: member.voter,
            peer_addr: member.peer_addr,
            client_url: member.client_url,
            version: member.version,
            speaks: member.supported_versions.map(version_range),
            applied_index: member.applied_index,
            lag: member.lag,
            last_seen_ms: member.last_seen_ms,
        })
        .collect();
    Cluster {
        cluster_id: status.cluster_id,
        node_id: status.node_id,
        leader_id: status.leader_id,
        term: status.term,
        cluster_version: status.version.0,
        upgrade: status.upgrade.map(|upgrade| Upgrade { to: upgrade.to.0, waits_for: upgrade.waits_for }),
        members,
        plain_callers,
        health: ClusterHealth { status: health(status.health.status).into(), reasons: status.health.reasons },
    }
}

fn plain_callers(member: &holdfast_replica::requests::Member) -> impl Iterator<Item = PlainCaller> {
    member.plain_callers.iter().map(|plain| PlainCaller {
        node_id: member.id,
        address: plain.address.to_string(),
        caller: plain.caller.clone(),
        last_seen_ms: plain.last_seen_ms,
    })
}

fn version_range(speaks: holdfast_core::VersionRange) -> VersionRange {
    VersionRange { oldest: speaks.oldest.0, newest: speaks.newest.0 }
}

fn health(status: HealthStatus) -> &'static str {
    match status {
        HealthStatus::Ok => "ok",
        HealthStatus::Degraded => "degraded",
        HealthStatus::Down => "down",
    }
}

fn role(role: Role) -> &'static str {
    match role {
        Role::Leader => "leader",
        Role::Follower => "follower",
        Role::Learner => "learner",
        Role::Candidate => "candidate",
    }
}

/// Adds a node as a learner; `holdfast serve --join` calls it.
#[utoipa::path(post, path = "/v1/cluster/members", request_body = JoinRequest,
    responses((status = OK, description = "The node is a learner.", body = Joined)))]
pub(super) async fn join_cluster(
    State(app): AppState,
    call: Call,
    Valid((node, addr, storage)): Valid<JoinRequest>,
) -> ApiResult<Json<Joined>> {
    call.audit_field("member", node);
    app.replica.join(Joiner { node, addr, storage }).await?;
    let cluster_id = app.replica.cluster_id().map(|id| id.to_string());
    Ok(Json(Joined { id: node, joined: true, cluster_id }))
}

/// Removes a member, running or not.
#[utoipa::path(delete, path = "/v1/cluster/members/{id}", request_body = Option<RemoveMemberRequest>,
    params(("id" = u64, Path, minimum = 1, maximum = 9_007_199_254_740_991_u64, description = "The node's id."), Force),
    responses((status = OK, description = "The node is removed.", body = MemberRemoved)))]
pub(super) async fn remove_member(
    State(app): AppState,
    call: Call,
    Id(id): Id,
    Query(query): Query<Force>,
    ValidOrDefault(force): ValidOrDefault<RemoveMemberRequest>,
) -> ApiResult<Json<MemberRemoved>> {
    let safety = if force || query.force { Safety::Forced } else { Safety::Checked };
    let node = member_id(&id)?;
    tracing::warn!(node, ?safety, "an operator removes a member");
    call.audit_field("member", node);
    app.replica.remove(node, safety).await?;
    Ok(Json(MemberRemoved { id: node, removed: true }))
}

fn member_id(text: &str) -> Result<u64, InvalidArgument> {
    let is_whole = text.bytes().all(|byte| byte.is_ascii_digit()) && !text.starts_with('0');
    let id = text.parse().ok().filter(|id| is_whole && *id < 1 << 53);
    id.ok_or_else(|| InvalidArgument::new("id", "must be the id of a member: a whole number from 1"))
}

/// Makes another node the leader, and answers when it serves.
#[utoipa::path(post, path = "/v1/cluster/transfer", request_body = Option<TransferRequest>,
    responses((status = OK, description = "The new leader.", body = Transferred)))]
pub(super) async fn transfer_leadership(
    State(app): AppState,
    call: Call,
    ValidOrDefault(to): ValidOrDefault<TransferRequest>,
) -> ApiResult<Json<Transferred>> {
    call.audit_field("member", to);
    Ok(Json(Transferred { leader_id: app.replica.transfer(to).await? }))
}

/// Downloads a consistent backup for `holdfast restore`.
#[utoipa::path(get, path = "/v1/cluster/backup",
    responses((status = OK, description = "The file.", body = String, content_type = "application/octet-stream")))]
pub(super) async fn back_up(State(app): AppState) -> ApiResult<Response> {
    let (sender, chunks) = mpsc::channel(BACKUP_CHUNKS_MAX);
    tokio::spawn(send_backup(app.replica.backup().await?, sender));
    Ok(typed("application/octet-stream", backup_body(chunks)))
}

/// Sends all chunks and then `None`. It ends early if the client disconnects or is too slow.
async fn send_backup(mut backup: Backup, sender: mpsc::Sender<Option<Bytes>>) {
    let deadline = Instant::now() + BACKUP_TIMEOUT;
    while let Ok((chunk, rest)) = tokio::task::spawn_blocking(move || (backup.next_piece(), backup)).await {
        let (is_last, stalled_at) = (chunk.is_none(), Instant::now() + BACKUP_STALL_TIMEOUT);
        match tokio::time::timeout_at(deadline.min(stalled_at), sender.send(chunk)).await {
            Ok(Ok(())) if !is_last => backup = rest,
            Ok(_) => return,
            Err(_) => return tracing::warn!("a backup was given up: its client was too slow"),
        }
    }
}

/// Fails if the channel closes before `None`, so that the client sees a broken download and not a short file.
fn backup_body(mut chunks: mpsc::Receiver<Option<Bytes>>) -> Body {
    Body::from_stream(stream::poll_fn(move |cx| {
        chunks.poll_recv(cx).map(|chunk| chunk.ok_or("the backup was aborted").transpose())
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_backup_without_its_end_marker_is_a_broken_download() {
        for (last, is_complete) in [(None, true), (Some(Bytes::from("a")), false)] {
            let (sender, chunks) = mpsc::channel(1);
            sender.send(last).await.unwrap();
            drop(sender);
            assert_eq!(axum::body::to_bytes(backup_body(chunks), 9).await.is_ok(), is_complete);
        }
    }
}
