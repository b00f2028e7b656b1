//! Routes that list or revoke all holds of an owner, and force-close a session.

use axum::Json;
use axum::extract::State;
use holdfast_api::{ForceEndSessionRequest, ForceReleaseAllRequest, OwnerHolds, OwnerReleased, SessionEnded};
use holdfast_service::Selection;

use super::params::{Page, Prefix, Read};
use super::report_params::OfOwner;
use crate::http::{ApiResult, AppState, Call, Id, Query, Selected, Valid};

/// Lists what an owner holds and waits for.
#[utoipa::path(get, path = "/v1/holds", params(OfOwner, Prefix, Page, Read),
    responses((status = OK, description = "The owner's first holds and waits, with totals.", body = OwnerHolds)))]
pub(super) async fn list_holds(
    State(app): AppState,
    call: Call,
    Selected(selection): Selected,
    Query(of_owner): Query<OfOwner>,
    Query(Page { limit }): Query<Page>,
    Query(Read { consistency }): Query<Read>,
) -> ApiResult<Json<OwnerHolds>> {
    Ok(Json(app.service.list_holds(&call.context, &selection, of_owner.owner()?, limit, consistency).await?))
}

/// Ends all holds and waits of an owner.
#[utoipa::path(post, path = "/v1/holds/force-release", request_body = ForceReleaseAllRequest,
    responses((status = OK, description = "Counts of ended, remaining and skipped holds and waits.", body = OwnerReleased)))]
pub(super) async fn force_release_all(
    State(app): AppState,
    call: Call,
    Valid((owner, max_fence, prefix, by)): Valid<ForceReleaseAllRequest>,
) -> ApiResult<Json<OwnerReleased>> {
    let selection = Selection::Prefix(prefix);
    Ok(Json(app.service.force_release_all(&call.context, &selection, owner, max_fence, by).await?))
}

/// Ends a session with all its holds and waits, without its token.
#[utoipa::path(post, path = "/v1/sessions/{id}/force-end", request_body = ForceEndSessionRequest,
    params(("id" = String, Path, min_length = 1, description = "The id of the session.")),
    responses((status = OK, description = "The session has ended.", body = SessionEnded)))]
pub(super) async fn force_end_session(
    State(app): AppState,
    call: Call,
    Id(id): Id,
    Valid(by): Valid<ForceEndSessionRequest>,
) -> ApiResult<Json<SessionEnded>> {
    Ok(Json(app.service.force_end_session(&call.context, id, by).await?))
}
