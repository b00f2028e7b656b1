//! Lists.

use std::time::Duration;

use bytes::Bytes;
use holdfast_core::keys::{Blob, Change, End, Found, Value};
use holdfast_core::work;
use imbl::Vector;
use triomphe::Arc;

use super::context::{CommandContext, CommandResult, bulk, bulk_or_null, index_range, integer, is};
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

pub(crate) fn lpush(call: &mut CommandContext<'_>) -> CommandResult {
    push(call, End::Front)
}

pub(crate) fn rpush(call: &mut CommandContext<'_>) -> CommandResult {
    push(call, End::Back)
}

fn push(call: &mut CommandContext<'_>, end: End) -> CommandResult {
    let key = call.key()?;
    for element in &call.parts[2..] {
        call.write(&key, Change::ListPush(end, Blob::new(element)))?;
    }
    Ok(Reply::count(list(call.draft.peek(&key))?.len()))
}

pub(crate) fn lpop(call: &mut CommandContext<'_>) -> CommandResult {
    pop(call, End::Front)
}

pub(crate) fn rpop(call: &mut CommandContext<'_>) -> CommandResult {
    pop(call, End::Back)
}

fn pop(call: &mut CommandContext<'_>, end: End) -> CommandResult {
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
        call.write(&key, Change::ListPop(end, popped as u32))?;
    }
    Ok(match count {
        None => bulk_or_null(starting_at(end, &list).next()),
        Some(_) if list.is_empty() => Reply::NullArray,
        Some(_) => Reply::Array(starting_at(end, &list).take(popped).map(bulk).collect()),
    })
}

fn starting_at(end: End, list: &Vector<Blob>) -> impl Iterator<Item = &Blob> {
    let mut elements = list.iter();
    std::iter::from_fn(move || if end == End::Front { elements.next() } else { elements.next_back() })
}

pub(crate) fn rpoplpush(call: &mut CommandContext<'_>) -> CommandResult {
    let source = call.key()?;
    let destination = call.key_named(&call.parts[2])?;
    let Some(element) = list(call.draft.peek(&source))?.back().cloned() else { return Ok(Reply::Null) };
    // The push comes first, so that a list of one element keeps its TTL when it is its own destination.
    call.write(&destination, Change::ListPush(End::Front, element.clone()))?;
    call.write(&source, Change::ListPop(End::Back, 1))?;
    Ok(bulk(&element))
}

pub(crate) fn brpoplpush(call: &mut CommandContext<'_>) -> CommandResult {
    blocking_timeout(call.parts)?;
    rpoplpush(call)
}

pub(crate) fn blpop(call: &mut CommandContext<'_>) -> CommandResult {
    pop_from_first_filled(call, End::Front)
}

pub(crate) fn brpop(call: &mut CommandContext<'_>) -> CommandResult {
    pop_from_first_filled(call, End::Back)
}

fn pop_from_first_filled(call: &mut CommandContext<'_>, end: End) -> CommandResult {
    blocking_timeout(call.parts)?;
    for name in &call.parts[1..call.parts.len() - 1] {
        let key = call.key_named(name)?;
        if let Some(element) = starting_at(end, &*list(call.draft.peek(&key))?).next() {
            call.write(&key, Change::ListPop(end, 1))?;
            return Ok(Reply::Array(vec![Reply::Bulk(name.clone()), bulk(element)]));
        }
    }
    Ok(Reply::NullArray)
}

/// The parts of `BLPOP`, `BRPOP` or `BRPOPLPUSH`.
#[derive(Clone, Copy, Debug)]
pub struct BlockingPop<'a>(pub &'a [Bytes]);

impl<'a> BlockingPop<'a> {
    /// The names of the lists that it waits for.
    pub fn sources(self) -> &'a [Bytes] {
        let trailing = if is(&self.0[0], "brpoplpush") { 2 } else { 1 };
        &self.0[1..self.0.len() - trailing]
    }

    /// The same command for only one of these lists.
    pub fn only(self, source: &[u8]) -> Vec<Bytes> {
        [&self.0[..1], &[Bytes::copy_from_slice(source)], &self.0[1 + self.sources().len()..]].concat()
    }
}

/// Parses the timeout of a blocking pop. `None` means forever.
pub fn blocking_timeout(parts: &[Bytes]) -> Result<Option<Duration>, Reply> {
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

pub(crate) fn lrem(call: &mut CommandContext<'_>) -> CommandResult {
    let (key, limit, element) = (call.key()?, integer(&call.parts[2])?, Blob::new(&call.parts[3]));
    if limit == i64::MIN {
        let max = i64::MAX;
        return Err(Reply::error(format!("ERR value is out of range, value must between -{max} and {max}")));
    }
    let from = if limit < 0 { End::Back } else { End::Front };
    let mut count = 0;
    for other in starting_at(from, &*list(call.draft.peek(&key))?) {
        call.spend(work::VISIT + work::of_bytes(element.len().min(other.len())) / 32)?;
        count += i64::from(*other == element);
        if limit != 0 && count == limit.abs() {
            break;
        }
    }
    if count > 0 {
        call.write(&key, Change::ListRemove { from, count: count as u32, element })?;
    }
    Ok(Reply::Integer(count))
}

pub(crate) fn ltrim(call: &mut CommandContext<'_>) -> CommandResult {
    let (key, first, last) = (call.key()?, integer(&call.parts[2])?, integer(&call.parts[3])?);
    let len = list(call.draft.peek(&key))?.len();
    // Even a trim that removes nothing is a change for `WATCH`.
    if len > 0 {
        let kept = index_range(first, last, len);
        call.write(&key, Change::ListTrim { start: kept.start as u32, end: kept.end as u32 })?;
    }
    Ok(Reply::OK)
}

pub(crate) fn lindex(call: &mut CommandContext<'_>) -> CommandResult {
    let list = list(call.draft.get(&call.key()?))?;
    if list.is_empty() {
        return Ok(Reply::Null);
    }
    let index = integer(&call.parts[2])?;
    Ok(bulk_or_null(index_range(index, index, list.len()).next().and_then(|index| list.get(index))))
}

pub(crate) fn llen(call: &mut CommandContext<'_>) -> CommandResult {
    Ok(Reply::count(list(call.draft.get(&call.key()?))?.len()))
}

pub(crate) fn lrange(call: &mut CommandContext<'_>) -> CommandResult {
    let (first, last) = (integer(&call.parts[2])?, integer(&call.parts[3])?);
    let list = list(call.draft.get(&call.key()?))?;
    let indexes = index_range(first, last, list.len());
    call.spend_on_elements(indexes.len())?;
    Ok(Reply::Array(indexes.map(|index| bulk(&list[index])).collect()))
}
