//! The lock that Terraform and OpenTofu ask for where they keep their state behind plain HTTP.
//!
//! They say who they are with a description of their own (`LockInfo`), whose `ID` is the attempt's secret and no secret: it is
//! shown to whoever finds the lock held. They never renew. `force-unlock` sends no body in some versions, and the `ID` alone in
//! others.

use holdfast_api::{ErrorCode, InvalidArgument, Token};
use holdfast_core::{
    HoldOptions, HolderView, Intervention, LockName, Metadata, Owner, Reason, Share, Ttl, Wait,
};
use holdfast_replica::requests::{Attempt, Consistency};
use hyper::body::Incoming;
use serde_json::{Map, Value, json};
use sha2::{Digest, Sha256};

use super::answer::Reply;
use super::failure::Failure;
use super::handlers::{Handled, no_query, query, take};
use super::json as answers;
use super::request_body::{read_object, read_object_if_any};
use super::service::{Call, Service};
use crate::attempt::attempt_key;

/// Longer than nearly all runs: nobody renews, and whoever is killed leaves a lock that `force-unlock` frees.
const TTL_MS_DEFAULT: u64 = 12 * 3_600_000;
/// So that no other attempt has the same token.
const DOMAIN: &[u8] = b"holdfast terraform lock";
/// What is left out of a description that is too long to be kept.
const LONG_TEXTS: [&str; 2] = ["Info", "Path"];

/// `LOCK`: takes the lock, or says who has it.
pub(super) async fn lock(service: &Service, call: &Call, lock: LockName, body: Incoming) -> Handled {
    let ttl = match query(call, &["ttl_ms"])?.seq("ttl_ms")? {
        Some(ms) => Ttl::from_ms(ms).map_err(|error| InvalidArgument::new("ttl_ms", error))?,
        None => Ttl::from_ms(TTL_MS_DEFAULT).expect("it is within the limits"),
    };
    let info = read_object(&call.head.headers, body).await?;
    let token = token_of(&info)?;
    let attempt = Attempt {
        key: attempt_key(&lock, &token),
        lock: lock.clone(),
        owner: owner_of(&info)?,
        ttl,
        wait: Wait::NONE,
        metadata: metadata_of(info)?,
        session: None,
        share: Share::Exclusive,
        terms: HoldOptions::default(),
    };
    let asked = service.locks.asked(lock.as_str());
    let taken = take(service, (attempt, token), answers::grant).await;
    asked.answered(taken.as_ref().err().map(Failure::code));
    match taken {
        Err(failure) if failure.code() == ErrorCode::Held => Err(held(service, lock).await?),
        taken => taken,
    }
}

/// `UNLOCK`: gives the lock back. Without a body it ends whatever hold there is.
pub(super) async fn unlock(service: &Service, call: &Call, lock: LockName, body: Incoming) -> Handled {
    no_query(call)?;
    let Some(info) = read_object_if_any(&call.head.headers, body).await? else {
        return force(service, lock).await;
    };
    let key = attempt_key(&lock, &token_of(&info)?);
    let released = service.replica.release(lock.clone(), key).await?;
    Ok(Reply::json(answers::bytes(
        &json!({"name": lock.as_str(), "fence": released.map(|fence| fence.0), "released": true}),
    )))
}

async fn force(service: &Service, lock: LockName) -> Handled {
    let by = Intervention {
        by: Owner::new("force-unlock").expect("a short label"),
        reason: Reason::new("an UNLOCK without a body, as force-unlock of Terraform and OpenTofu sends it")
            .expect("a short text"),
    };
    for holder in holders(service, &lock).await? {
        let (fence, owner) = (holder.fence.0, holder.owner.as_str());
        tracing::warn!(
            lock = lock.as_str(),
            fence,
            owner,
            "a hold is ended by force: an UNLOCK without a body"
        );
        // It may have ended meanwhile.
        match service
            .replica
            .force_release(lock.clone(), holder.fence, by.clone())
            .await
            .map_err(Failure::from)
        {
            Err(failure) if failure.code() != ErrorCode::NotHolder => return Err(failure),
            _ => {}
        }
    }
    Ok(Reply::json(answers::bytes(&json!({"name": lock.as_str(), "fence": null, "released": true}))))
}

/// The holder's own description, which Terraform shows to its user.
async fn held(service: &Service, lock: LockName) -> Result<Failure, Failure> {
    let holder = holders(service, &lock).await?.into_iter().next();
    let info = match &holder {
        Some(holder) if is_info(&holder.metadata) => holder.metadata.as_json().to_owned(),
        holder => strange_info(holder.as_ref()).to_string(),
    };
    Ok(Failure::locked(info))
}

async fn holders(service: &Service, lock: &LockName) -> Result<Vec<HolderView>, Failure> {
    let look = |table: &holdfast_core::LockTable, now| table.view(lock, now).holders;
    Ok(service.replica.read(Consistency::Linearizable, look).await?)
}

fn is_info(metadata: &Metadata) -> bool {
    serde_json::from_str::<Map<String, Value>>(metadata.as_json()).is_ok_and(|info| info.contains_key("ID"))
}

/// For a lock that somebody else has taken in another way, or that is kept free for a moment.
fn strange_info(holder: Option<&HolderView>) -> Value {
    let (id, who, info) = match holder {
        Some(holder) => {
            let info = format!("held through Holdfast with fence {}, not by Terraform", holder.fence.0);
            (holder.fence.0.to_string(), holder.owner.as_str(), info)
        }
        None => ("none".into(), "nobody", "the lock has just become free, or is in a delay".to_owned()),
    };
    json!({"ID": id, "Operation": "", "Info": info, "Who": who, "Version": "", "Created": "0001-01-01T00:00:00Z", "Path": ""})
}

/// The same for all calls with the same `ID`.
fn token_of(info: &Map<String, Value>) -> Result<Token, InvalidArgument> {
    let id = info.get("ID").and_then(Value::as_str).filter(|id| !id.is_empty());
    let id =
        id.ok_or_else(|| InvalidArgument::new("ID", "is missing; it must be the text that names this lock"))?;
    let hash = Sha256::new().chain_update(DOMAIN).chain_update(id.as_bytes()).finalize();
    let mut half = [0; 16];
    half.copy_from_slice(&hash[..16]);
    Ok(Token::from_random(half))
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
