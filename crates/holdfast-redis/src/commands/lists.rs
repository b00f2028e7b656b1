//! Lists.

use std::time::Duration;

use bytes::Bytes;
use holdfast_core::keys::{Blob, Change, End, Found, Value};
use imbl::Vector;
use triomphe::Arc;

use super::context::{Answer, CommandContext, bulk, bulk_or_null, index_range, integer};
use crate::protocol::errors::{self, fixed};
use crate::protocol::numbers::{parse_double, parse_integer};
use crate::protocol::reply::Reply;

/// A list has far fewer elements than a `u32` counts, so its indexes are cast freely.
fn list(found: Found) -> Result<Arc<Vector<Blob>>, Reply> {
    match found {
        Found::Absent | Found::Locked => Ok(Arc::default()),
        Found::Value(Value::List(list)) => Ok(list),
        Found::Value(_) => Err(errors::WRONG_TYPE),
    }
}

pub(crate) fn lpush(call: &mut CommandContext<'_>) -> Answer {
    push(call, End::Front)
}

pub(crate) fn rpush(call: &mut CommandContext<'_>) -> Answer {
    push(call, End::Back)
}

fn push(call: &mut CommandContext<'_>, end: End) -> Answer {
    let key = call.key()?;
    for element in &call.parts[2..] {
        call.write(&key, Change::ListPush(end, Blob::new(element)))?;
    }
    Ok(Reply::count(list(call.draft.peek(&key))?.len()))
}

pub(crate) fn lpop(call: &mut CommandContext<'_>) -> Answer {
    let count = match &call.parts[2..] {
        [] => None,
        [count] => {
            let count = parse_integer(count).and_then(|count| usize::try_from(count).ok());
            Some(count.ok_or(fixed("ERR value is out of range, must be positive"))?)
        }
        _ => return Err(errors::wrong_arity(call.name)),
    };
    let key = call.key()?;
    let list = list(call.draft.peek(&key))?;
    let popped = count.unwrap_or(1).min(list.len());
    if popped > 0 {
        call.write(&key, Change::ListPop(End::Front, popped as u32))?;
    }
    Ok(match count {
        None => bulk_or_null(list.front()),
        Some(_) if list.is_empty() => Reply::NullArray,
        Some(_) => Reply::Array(list.iter().take(popped).map(bulk).collect()),
    })
}

pub(crate) fn blpop(call: &mut CommandContext<'_>) -> Answer {
    blpop_timeout(call.parts)?;
    for name in &call.parts[1..call.parts.len() - 1] {
        let key = call.key_named(name)?;
        if let Some(first) = list(call.draft.peek(&key))?.front() {
            call.write(&key, Change::ListPop(End::Front, 1))?;
            return Ok(Reply::Array(vec![Reply::Bulk(name.clone()), bulk(first)]));
        }
    }
    Ok(Reply::NullArray)
}

/// How long a `BLPOP` waits; none for ever.
pub fn blpop_timeout(parts: &[Bytes]) -> Result<Option<Duration>, Reply> {
    let seconds = parts.last().and_then(|seconds| parse_double(seconds));
    let ms = (seconds.ok_or(fixed("ERR timeout is not a float or out of range"))? * 1_000.0).ceil();
    if ms >= i64::MAX as f64 {
        return Err(fixed("ERR timeout is out of range"));
    }
    if ms < 0.0 {
        return Err(fixed("ERR timeout is negative"));
    }
    Ok((ms > 0.0).then(|| Duration::from_millis(ms as u64)))
}

pub(crate) fn lrem(call: &mut CommandContext<'_>) -> Answer {
    let (key, limit, element) = (call.key()?, integer(&call.parts[2])?, Blob::new(&call.parts[3]));
    if limit == i64::MIN {
        let max = i64::MAX;
        return Err(Reply::error(format!("ERR value is out of range, value must between -{max} and {max}")));
    }
    let equal = list(call.draft.peek(&key))?.iter().filter(|other| **other == element).count() as i64;
    let count = if limit == 0 { equal } else { equal.min(limit.abs()) };
    if count > 0 {
        let from = if limit < 0 { End::Back } else { End::Front };
        call.write(&key, Change::ListRemove { from, count: count as u32, element })?;
    }
    Ok(Reply::Integer(count))
}

pub(crate) fn ltrim(call: &mut CommandContext<'_>) -> Answer {
    let (key, first, last) = (call.key()?, integer(&call.parts[2])?, integer(&call.parts[3])?);
    let len = list(call.draft.peek(&key))?.len();
    // Even a trim that removes nothing is a change for `WATCH`.
    if len > 0 {
        let kept = index_range(first, last, len);
        call.write(&key, Change::ListTrim { start: kept.start as u32, end: kept.end as u32 })?;
    }
    Ok(Reply::OK)
}

pub(crate) fn lindex(call: &mut CommandContext<'_>) -> Answer {
    let list = list(call.draft.get(&call.key()?))?;
    if list.is_empty() {
        return Ok(Reply::Null);
    }
    let index = integer(&call.parts[2])?;
    Ok(bulk_or_null(index_range(index, index, list.len()).next().and_then(|index| list.get(index))))
}

pub(crate) fn llen(call: &mut CommandContext<'_>) -> Answer {
    Ok(Reply::count(list(call.draft.get(&call.key()?))?.len()))
}

pub(crate) fn lrange(call: &mut CommandContext<'_>) -> Answer {
    let (first, last) = (integer(&call.parts[2])?, integer(&call.parts[3])?);
    let list = list(call.draft.get(&call.key()?))?;
    Ok(Reply::Array(index_range(first, last, list.len()).map(|index| bulk(&list[index])).collect()))
}
