//! The cluster: its status, changes of members and leader, and backups.

use axum::Json;
use axum::body::Body;
use axum::extract::State;
use axum::response::Response;
use holdfast_api::{
    Cluster, InvalidArgument, JoinRequest, Joined, MemberRemoved, NodeList, RemoveMemberRequest,
    TransferRequest, Transferred,
};
use holdfast_service::node::ForceMode;

use super::params::Force;
use crate::http::{ApiResult, AppState, Call, Id, Query, Valid, ValidOrDefault, typed};

/// Shows the members and the health of the cluster, as this node sees them.
#[utoipa::path(get, path = "/v1/cluster",
    responses((status = OK, description = "The cluster.", body = Cluster)))]
pub(super) async fn get_cluster(State(app): AppState, call: Call) -> ApiResult<Json<Cluster>> {
    Ok(Json(app.service.get_cluster(&call.context).await?))
}

/// Shows the disk, fsync time, certificates, last backup and warnings of each member.
#[utoipa::path(get, path = "/v1/cluster/nodes",
    responses((status = OK, description = "The members' reports, about two seconds old.", body = NodeList)))]
pub(super) async fn list_nodes(State(app): AppState, call: Call) -> ApiResult<Json<NodeList>> {
    Ok(Json(app.service.list_nodes(&call.context).await?))
}

/// Adds a node as a learner; `holdfast serve --join` calls it.
#[utoipa::path(post, path = "/v1/cluster/members", request_body = JoinRequest,
    responses((status = OK, description = "The node is a learner.", body = Joined)))]
pub(super) async fn join_cluster(
    State(app): AppState,
    call: Call,
    Valid((node, addr, storage)): Valid<JoinRequest>,
) -> ApiResult<Json<Joined>> {
    Ok(Json(app.service.join(&call.context, node, addr, storage).await?))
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
    let mode = if force || query.force { ForceMode::Forced } else { ForceMode::Checked };
    Ok(Json(app.service.remove_member(&call.context, member_id(&id)?, mode).await?))
}

fn member_id(text: &str) -> Result<u64, InvalidArgument> {
    let is_whole = text.bytes().all(|byte| byte.is_ascii_digit()) && !text.starts_with('0');
    let id = text.parse().ok().filter(|id| is_whole && *id < 1 << 53);
    id.ok_or_else(|| InvalidArgument::new("id", "must be the id of a member: a whole number from 1"))
}

/// Transfers leadership to another node, and waits until that node is ready.
#[utoipa::path(post, path = "/v1/cluster/transfer", request_body = Option<TransferRequest>,
    responses((status = OK, description = "The new leader.", body = Transferred)))]
pub(super) async fn transfer_leadership(
    State(app): AppState,
    call: Call,
    ValidOrDefault(to): ValidOrDefault<TransferRequest>,
) -> ApiResult<Json<Transferred>> {
    Ok(Json(app.service.transfer(&call.context, to).await?))
}

/// Downloads a consistent backup for `holdfast restore`.
#[utoipa::path(get, path = "/v1/cluster/backup",
    responses((status = OK, description = "The file.", body = String, content_type = "application/octet-stream")))]
pub(super) async fn back_up(State(app): AppState, call: Call) -> ApiResult<Response> {
    Ok(typed("application/octet-stream", Body::from_stream(app.service.back_up(&call.context).await?)))
}
