//! What the calls do that are about many locks at once.

use holdfast_api::{AcquireManyRequest, ErrorCode, ReleaseManyRequest, RenewManyRequest, Token};
use holdfast_core::{Item, LockList, LockListError, LockName, Place, Rejection, Wait};
use holdfast_replica::requests::{Acquired, CallFailure, ManyAttempt};
use hyper::body::Incoming;

use super::answer::Reply;
use super::failure::Failure;
use super::handlers::{Handled, new_token, no_query};
use super::json;
use super::request_body::read;
use super::service::{Call, Service, Stage};
use crate::attempt::{attempt_key, many_key};

pub(super) async fn acquire<'a>(
    service: &'a Service,
    call: &Call,
    body: Incoming,
) -> Result<Stage<'a>, Failure> {
    no_query(call)?;
    let request: AcquireManyRequest = read(&call.head.headers, body).await?;
    let wait = request.wait()?;
    if wait != Wait::NONE {
        service.begin_long_call(call)?;
    }
    let token = match request.token()? {
        Some(token) => token,
        None => new_token()?,
    };
    let item = |(lock, share)| Item { place: place(lock, &token), share };
    let attempt = ManyAttempt {
        key: many_key(&token),
        items: several(request.locks()?.into_iter().map(item), "locks")?,
        owner: request.owner()?,
        ttl: request.ttl()?,
        wait,
    };
    let names: Vec<_> = attempt.items.iter().map(|item| item.place.lock.clone()).collect();
    let asked: Vec<_> = names.iter().map(|lock| service.locks.asked(lock.as_str())).collect();
    Ok(Stage::Waits(Box::pin(async move {
        let handled = take(service, &token, attempt, &names).await;
        let code = handled.as_ref().err().map(Failure::code);
        asked.into_iter().for_each(|asked| asked.answered(code));
        handled
    })))
}

async fn take(service: &Service, token: &Token, attempt: ManyAttempt, names: &[LockName]) -> Handled {
    let (acquired, delivery) = service.replica.acquire_many(attempt).await?;
    match acquired {
        Acquired::Granted(grant) => Ok(Reply::json(json::grant_many(token, &grant)).telling(delivery)),
        Acquired::WaitTimeout => {
            delivery.delivered();
            let detail =
                "The locks did not all become free within the wait. The attempt has left all queues.";
            Err(match service.replica.blocker(names) {
                Some((lock, why)) => {
                    Failure::wait_timeout(detail, Rejection::Of { lock, why: Box::new(why) })
                }
                None => Failure::new(ErrorCode::WaitTimeout, detail),
            })
        }
        Acquired::Ended(rejection) => {
            delivery.delivered();
            Err(rejection.into())
        }
    }
}

pub(super) async fn renew(service: &Service, call: &Call, body: Incoming) -> Handled {
    no_query(call)?;
    let request: RenewManyRequest = read(&call.head.headers, body).await?;
    let (token, ttl) = (request.token()?, request.ttl()?);
    let (key, named) = (many_key(&token), named(request.names()?, &token)?);
    let places = match &named {
        Some(places) => places.iter().cloned().collect(),
        None => service.replica.places_of_many(&key),
    };
    let margins: Vec<_> = places.iter().map(|place| service.replica.lease_margin(place)).collect();
    let has_names = named.is_some();
    let renewed = service.replica.renew_many(key, named, ttl).await;
    let grant = renewed.map_err(|failure| unnamed(failure, has_names))?;
    for (place, margin) in places.iter().zip(margins) {
        service.locks.renewed(place.lock.as_str(), margin);
    }
    Ok(Reply::json(json::grant_many(&token, &grant)))
}

pub(super) async fn release(service: &Service, call: &Call, body: Incoming) -> Handled {
    no_query(call)?;
    let request: ReleaseManyRequest = read(&call.head.headers, body).await?;
    let token = request.token()?;
    let named = named(request.names()?, &token)?;
    let has_names = named.is_some();
    let released = service.replica.release_many(many_key(&token), named).await;
    let fences = released.map_err(|failure| unnamed(failure, has_names))?;
    Ok(Reply::json(json::released_many(&fences)))
}

/// What a token is told that names no locks and has taken none together. It may hold some all the same: one that is taken alone
/// is known by its name and the token, and by neither without the other.
fn unnamed(failure: CallFailure, has_names: bool) -> Failure {
    match failure {
        CallFailure::Rejected(Rejection::NotHolder) if !has_names => Failure::new(
            ErrorCode::NotHolder,
            "This token has taken no locks together. Name those that it has taken one by one in `names`.",
        ),
        other => other.into(),
    }
}

fn named(names: Option<Vec<LockName>>, token: &Token) -> Result<Option<LockList<Place>>, Failure> {
    let places = |names: Vec<_>| several(names.into_iter().map(|name| place(name, token)), "names");
    names.map(places).transpose()
}

fn place(lock: LockName, token: &Token) -> Place {
    Place { key: attempt_key(&lock, token), lock }
}

fn several<T: holdfast_core::OfLock>(
    list: impl Iterator<Item = T>,
    field: &'static str,
) -> Result<LockList<T>, Failure> {
    Ok(LockList::new(list.collect()).map_err(|error| match error {
        LockListError::Twice(at) => {
            holdfast_api::InvalidArgument::new(format!("{field}[{at}]"), "names a lock that was named before")
        }
        LockListError::Len(_) => holdfast_api::InvalidArgument::new(field, error),
    })?)
}
