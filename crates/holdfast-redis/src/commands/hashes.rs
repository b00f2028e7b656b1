//! Hashes.

use holdfast_core::keys::{Blob, Change, Found, Value};
use imbl::OrdMap;
use triomphe::Arc;

use super::context::{CommandContext, CommandResult, add, bulk, bulk_or_null, counter, flag, integer};
use crate::protocol::errors::{self, fixed};
use crate::protocol::numbers::parse_integer;
use crate::protocol::reply::Reply;

type Hash = Arc<OrdMap<Blob, Blob>>;

fn hash(found: Found) -> Result<Hash, Reply> {
    match found {
        Found::Absent => Ok(Arc::default()),
        // Redisson's read-write lock reads only this field, and treats a hash without it as a free lock.
        Found::Locked => Ok(Arc::new(OrdMap::unit("mode".into(), "write".into()))),
        Found::Value(Value::Hash(hash)) => Ok(hash),
        Found::Value(_) => Err(errors::WRONG_TYPE),
    }
}

fn read_hash(call: &mut CommandContext<'_>) -> Result<Hash, Reply> {
    hash(call.draft.get(&call.key()?))
}

pub(crate) fn hset(call: &mut CommandContext<'_>) -> CommandResult {
    let (key, pairs) = (call.key()?, call.pairs(2)?);
    let former_len = hash(call.draft.peek(&key))?.len();
    for [field, value] in pairs {
        call.write(&key, Change::HashSet(Blob::new(field), Blob::new(value)))?;
    }
    Ok(Reply::count(hash(call.draft.peek(&key))?.len() - former_len))
}

pub(crate) fn hsetnx(call: &mut CommandContext<'_>) -> CommandResult {
    let key = call.key()?;
    let field = Blob::new(&call.parts[2]);
    let found = call.draft.get(&key);
    let is_new = found != Found::Locked && !hash(found)?.contains_key(&field);
    if is_new {
        call.write(&key, Change::HashSet(field, Blob::new(&call.parts[3])))?;
    }
    Ok(flag(is_new))
}

pub(crate) fn hincrby(call: &mut CommandContext<'_>) -> CommandResult {
    let (key, field, increment) = (call.key()?, Blob::new(&call.parts[2]), integer(&call.parts[3])?);
    let former = hash(call.draft.peek(&key))?.get(&field).map_or(Some(0), |text| parse_integer(text));
    let sum = add(former.ok_or(fixed("ERR hash value is not an integer"))?, increment)?;
    call.write(&key, Change::HashSet(field, counter(sum)))?;
    Ok(Reply::Integer(sum))
}

pub(crate) fn hdel(call: &mut CommandContext<'_>) -> CommandResult {
    let (key, mut deleted) = (call.key()?, 0);
    for field in &call.parts[2..] {
        if hash(call.draft.peek(&key))?.contains_key(&field[..]) {
            call.write(&key, Change::HashDelete(Blob::new(field)))?;
            deleted += 1;
        }
    }
    Ok(Reply::Integer(deleted))
}

pub(crate) fn hget(call: &mut CommandContext<'_>) -> CommandResult {
    Ok(bulk_or_null(read_hash(call)?.get(&call.parts[2][..])))
}

pub(crate) fn hexists(call: &mut CommandContext<'_>) -> CommandResult {
    Ok(flag(read_hash(call)?.contains_key(&call.parts[2][..])))
}

pub(crate) fn hlen(call: &mut CommandContext<'_>) -> CommandResult {
    Ok(Reply::count(read_hash(call)?.len()))
}

pub(crate) fn hkeys(call: &mut CommandContext<'_>) -> CommandResult {
    let hash = read_hash(call)?;
    call.spend_on_elements(hash.len())?;
    Ok(Reply::Array(hash.keys().map(bulk).collect()))
}

pub(crate) fn hgetall(call: &mut CommandContext<'_>) -> CommandResult {
    let hash = read_hash(call)?;
    call.spend_on_elements(2 * hash.len())?;
    Ok(Reply::Map(hash.iter().map(|(field, value)| (bulk(field), bulk(value))).collect()))
}
