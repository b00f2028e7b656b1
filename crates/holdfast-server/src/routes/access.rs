//! The access text, and what a caller may do.

use axum::Json;
use axum::extract::State;
use holdfast_access::{Baseline, Need, Pattern, Policy, Right, Rules, TEXT_LEN_MAX};
use holdfast_api::latest::{
    AccessApplied, AccessText, ApplyAccessRequest, ErrorCode, InvalidArgument, WhoAmI,
};
use holdfast_core::Rejection;
use holdfast_replica::requests::Consistency;

use crate::http::{ApiError, ApiResult, AppState, Call, Valid};

/// The limit for the body that carries a text. JSON may write one byte of the text as six.
pub(super) const BODY_LEN_MAX: usize = 6 * TEXT_LEN_MAX + 1024;

/// Shows the caller's name and rights.
#[utoipa::path(get, path = "/v1/whoami",
    responses((status = OK, description = "The caller and its rights.", body = WhoAmI)))]
pub(super) async fn whoami(State(app): AppState, call: Call) -> Json<WhoAmI> {
    let revision = app.access.current();
    let (rules, principal) = (&revision.rules, revision.rules.identify(call.credentials()));
    let patterns = |right| principal.patterns(right).iter().map(Pattern::to_string).collect();
    Json(WhoAmI {
        caller: principal.name().map(Into::into),
        proof: principal.name().map_or("none", |_| call.proof()).into(),
        enforced: rules.enforces_text() || rules.baseline != Baseline::Open,
        revision: revision.number,
        known: principal.may(Need::Known),
        read: patterns(Right::Read),
        hold: patterns(Right::Hold),
        operate: patterns(Right::Operate),
        admin: principal.may(Need::Admin),
        metrics: principal.may(Need::Metrics),
    })
}

/// Shows the access text and its revision.
#[utoipa::path(get, path = "/v1/access",
    responses((status = OK, description = "The access text.", body = AccessText)))]
pub(super) async fn get_access(State(app): AppState) -> ApiResult<Json<AccessText>> {
    let access = app.replica.read(Consistency::Linearizable, |table, _| table.access().clone()).await?;
    Ok(Json(AccessText { revision: access.revision, text: access.text.as_str().into() }))
}

/// Replaces the access text, and waits until the members use it.
#[utoipa::path(put, path = "/v1/access", request_body = ApplyAccessRequest,
    responses((status = OK, description = "The text is committed.", body = AccessApplied)))]
pub(super) async fn apply_access(
    State(app): AppState,
    call: Call,
    Valid((text, replaces)): Valid<ApplyAccessRequest>,
) -> ApiResult<Json<AccessApplied>> {
    call.audit_field("replaces", replaces);
    let policy = holdfast_access::parse(&text)
        .map_err(|error| InvalidArgument::new("text", format_args!("is wrong in {error}")))?;
    if !app.access.has_certificates() {
        refuse_lock_out(&call, policy)?;
    }
    let text = holdfast_core::AccessText::new(&text).map_err(|error| InvalidArgument::new("text", error))?;
    // The text that is replaced must allow this. Otherwise an admin could undo its removal with a request that it began before.
    let current = app.replica.read(Consistency::Linearizable, |table, _| table.access().revision).await?;
    app.require(&call, Need::Admin)?;
    if replaces > current {
        return Err(Rejection::RevisionConflict { current }.into());
    }
    let applied = app.replica.set_access(replaces, text).await?;
    call.audit_field("revision", applied.revision);
    Ok(Json(AccessApplied { revision: applied.revision, replaced: replaces, not_confirmed: applied.lagging }))
}

/// Without certificates no operator can repair a text. So the caller must prove that it stays an admin.
fn refuse_lock_out(call: &Call, policy: Policy) -> ApiResult<()> {
    let rules = Rules { baseline: Baseline::Open, policy: Some(policy) };
    if rules.identify(call.credentials()).may(Need::Admin) {
        return Ok(());
    }
    let detail = "This text would lock you out: the node has no certificates, so no operator could change it again. Nothing \
                  was done. Apply it with a key whose section has `admin = true` in the new text.";
    Err(ApiError::new(ErrorCode::Unsafe, detail))
}
