//! State locking for the `http` backend of Terraform and OpenTofu.
//!
//! They send a `LockInfo` whose `ID` identifies the attempt. The `ID` is not secret: a blocked client sees it. They never renew.
//! Depending on its version, `force-unlock` sends no body or only the `ID`.

use axum::Json;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use holdfast_access::{Need, Right};
use holdfast_api::latest::{Acquisition, ErrorCode, Grant, InvalidArgument, Released, Token};
use holdfast_core::{
    Fence, HoldOptions, HolderView, Intervention, LockName, Metadata, Owner, Reason, Share, Ttl, Wait,
};
use holdfast_replica::requests::Consistency;
use serde_json::{Map, Value, json};

use super::keys::{KeyFn, attempt_key, hash, terraform_key};
use super::locks::acquire_as;
use super::params::TerraformTtl;
use crate::http::{ApiError, ApiResult, App, AppState, Call, JSON, JsonBytes, Name, Query};

/// Longer than nearly all runs. `force-unlock` frees the lock of a run that was killed.
const TTL_MS_DEFAULT: u64 = 12 * 3_600_000;
/// Separates these tokens from all other hashes.
const DOMAIN: &[u8] = b"holdfast terraform lock";
/// The fields that are emptied if a `LockInfo` is too long for the metadata.
const LONG_TEXTS: [&str; 2] = ["Info", "Path"];

/// Locks a Terraform or OpenTofu state.
#[utoipa::path(post, path = "/v1/terraform/{name}", params(TerraformTtl),
    request_body(content = ref("#/components/schemas/LockInfo"), content_type = "application/json"),
    responses((status = OK, description = "The grant.", body = Grant),
        (status = LOCKED, description = "The holder's `LockInfo`.", body = ref("#/components/schemas/LockInfo"))))]
pub(super) async fn lock_terraform(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    Query(TerraformTtl { ttl_ms }): Query<TerraformTtl>,
    JsonBytes(body): JsonBytes,
) -> ApiResult<Response> {
    let info = parse_info(&body)?;
    let request = Acquisition {
        token: Some(token_of(&info)?),
        owner: owner_of(&info)?,
        ttl: ttl_ms.unwrap_or_else(|| Ttl::from_ms(TTL_MS_DEFAULT).expect("it is within the limits")),
        wait: Wait::NONE,
        metadata: metadata_of(info)?,
        session: None,
        share: Share::Exclusive,
        options: HoldOptions::default(),
    };
    match acquire_as::<Grant>(app.clone(), &call, lock.clone(), key_functions(&call)[0], Ok(request)).await {
        Err(error) if error.code() == ErrorCode::Held => held(&app, lock).await,
        result => result,
    }
}

/// Unlocks a Terraform or OpenTofu state; without a body, by force.
#[utoipa::path(delete, path = "/v1/terraform/{name}",
    request_body(content = Option<Object>, description = "The `LockInfo` of the lock, or only its `ID`."),
    responses((status = OK, description = "The hold has ended.", body = Released)))]
pub(super) async fn unlock_terraform(
    State(app): AppState,
    call: Call,
    Name(lock): Name,
    JsonBytes(body): JsonBytes,
) -> ApiResult<Json<Released>> {
    let fence = if body.is_empty() {
        force_unlock(&app, &call, &lock).await?;
        None
    } else {
        unlock(&app, &call, &lock, &token_of(&parse_info(&body)?)?).await?.map(|fence| fence.0)
    };
    Ok(Json(Released { name: lock.to_string(), fence, released: true, effective_in_ms: None, done: false }))
}

/// The key that this caller locks with, then the other one: the access text may change during a run.
fn key_functions(call: &Call) -> [KeyFn; 2] {
    if call.caller().is_some() { [terraform_key, attempt_key] } else { [attempt_key, terraform_key] }
}

async fn unlock(app: &App, call: &Call, lock: &LockName, token: &Token) -> ApiResult<Option<Fence>> {
    authorize_unlock(app, call, lock).await?;
    let [first, second] = key_functions(call).map(|key_of| key_of(lock, token));
    match app.replica.release(lock.clone(), first).await.map_err(ApiError::from) {
        Err(error) if error.code() == ErrorCode::NotHolder => {
            Ok(app.replica.release(lock.clone(), second).await?)
        }
        released => released,
    }
}

/// The `ID` is public and proves nothing. The holder may unlock, and another caller needs `operate`.
async fn authorize_unlock(app: &App, call: &Call, lock: &LockName) -> ApiResult<()> {
    let [hold, operate] = [Right::Hold, Right::Operate].map(|right| Need::Lock(right, lock.as_str()));
    // A certificate that the text does not list may have the name of another caller's section.
    let caller = call.caller().filter(|_| app.may(call, Need::Known));
    match holders(app, lock).await?.iter().find_map(|holder| holder.owner.caller()) {
        Some(holder) if caller.is_some_and(|caller| caller.name.as_str() == holder) => Ok(()),
        Some(_) if app.may(call, hold) => app.require(call, operate),
        _ if app.may(call, hold) => Ok(()),
        _ => app.require(call, if app.may(call, operate) { operate } else { hold }),
    }
}

fn parse_info(body: &[u8]) -> Result<Map<String, Value>, InvalidArgument> {
    serde_json::from_slice(body).map_err(|_| InvalidArgument::new("body", "must be a JSON object"))
}

async fn force_unlock(app: &App, call: &Call, lock: &LockName) -> ApiResult<()> {
    app.require(call, Need::Lock(Right::Operate, lock.as_str()))?;
    let by = Intervention {
        by: Owner::new("force-unlock").expect("a short label"),
        reason: Reason::new("an UNLOCK without a body, as force-unlock of Terraform and OpenTofu sends it")
            .expect("a short text"),
    };
    let by = call.intervention(by);
    for holder in holders(app, lock).await? {
        let (fence, owner) = (holder.fence.0, holder.owner.as_str());
        call.audit_field("fence", fence);
        tracing::warn!(
            lock = lock.as_str(),
            fence,
            owner,
            "a hold is ended by force: an UNLOCK without a body"
        );
        // It may have ended meanwhile.
        match app.replica.force_release(lock.clone(), holder.fence, by.clone()).await.map_err(ApiError::from)
        {
            Err(failure) if failure.code() != ErrorCode::NotHolder => return Err(failure),
            _ => {}
        }
    }
    Ok(())
}

/// The holder's own description, which Terraform shows to its user.
async fn held(app: &App, lock: LockName) -> ApiResult<Response> {
    let holder = holders(app, &lock).await?.into_iter().next();
    let info = match &holder {
        Some(holder) if is_info(&holder.metadata) => holder.metadata.as_json().to_owned(),
        holder => foreign_info(holder.as_ref()).to_string(),
    };
    Ok((StatusCode::LOCKED, ApiError::new(ErrorCode::Held, "").with_body(JSON, info)).into_response())
}

async fn holders(app: &App, lock: &LockName) -> Result<Vec<HolderView>, ApiError> {
    let look = |table: &holdfast_core::LockTable, now| table.view(lock, now).holders;
    Ok(app.replica.read(Consistency::Linearizable, look).await?)
}

fn is_info(metadata: &Metadata) -> bool {
    serde_json::from_str::<Map<String, Value>>(metadata.as_json()).is_ok_and(|info| info.contains_key("ID"))
}

/// A `LockInfo` for a lock that Terraform does not hold.
fn foreign_info(holder: Option<&HolderView>) -> Value {
    let (id, who, info) = match holder {
        Some(holder) => {
            let info = format!("held through Holdfast with fence {}, not by Terraform", holder.fence.0);
            (holder.fence.0.to_string(), holder.owner.as_str(), info)
        }
        None => ("none".into(), "nobody", "the lock has just become free, or is in a delay".to_owned()),
    };
    json!({"ID": id, "Operation": "", "Info": info, "Who": who, "Version": "", "Created": "0001-01-01T00:00:00Z", "Path": ""})
}

/// Derives the attempt's token from the `ID`.
fn token_of(info: &Map<String, Value>) -> Result<Token, InvalidArgument> {
    let id = info.get("ID").and_then(Value::as_str).filter(|id| !id.is_empty());
    let id =
        id.ok_or_else(|| InvalidArgument::new("ID", "is missing; it must be the text that names this lock"))?;
    Ok(Token::from_random(hash(&[DOMAIN, id.as_bytes()])))
}

fn owner_of(info: &Map<String, Value>) -> Result<Owner, InvalidArgument> {
    let who = info.get("Who").and_then(Value::as_str).filter(|who| !who.is_empty()).unwrap_or("terraform");
    Owner::new(who).map_err(|error| InvalidArgument::new("Who", error))
}

fn metadata_of(mut info: Map<String, Value>) -> Result<Metadata, InvalidArgument> {
    for text in LONG_TEXTS {
        if let Ok(metadata) = Metadata::new(&Value::Object(info.clone()).to_string()) {
            return Ok(metadata);
        }
        info.insert(text.into(), "".into());
    }
    Metadata::new(&Value::Object(info).to_string()).map_err(|error| InvalidArgument::new("body", error))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn info(path_len: usize) -> Map<String, Value> {
        let info = json!({"ID": "0b2c", "Who": "olga@laptop", "Info": "x", "Path": "p".repeat(path_len)});
        info.as_object().unwrap().clone()
    }

    #[test]
    fn a_description_that_is_too_long_is_kept_without_its_long_texts() {
        assert!(metadata_of(info(10)).unwrap().as_json().contains("pppppppppp"));
        let short = metadata_of(info(2_000)).unwrap();
        assert!(is_info(&short) && short.as_json().contains("olga@laptop"), "{short:?}");
    }

    #[test]
    fn an_id_of_any_form_makes_a_token_of_its_own() {
        let token = |id: &str| token_of(json!({ "ID": id }).as_object().unwrap());
        assert_eq!(token("a"), token("a"));
        assert_ne!(token("a"), token("b"));
        assert_eq!(token("").unwrap_err().field, "ID");
    }
}
