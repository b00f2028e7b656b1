//! Sets.

use holdfast_core::keys::{Blob, Change, Found, Value};
use imbl::OrdSet;
use triomphe::Arc;

use super::context::{CommandContext, CommandResult, bulk, flag};
use crate::protocol::errors;
use crate::protocol::reply::Reply;

fn set(found: Found) -> Result<Arc<OrdSet<Blob>>, Reply> {
    match found {
        Found::Absent | Found::Locked => Ok(Arc::default()),
        Found::Value(Value::Set(set)) => Ok(set),
        Found::Value(_) => Err(errors::WRONG_TYPE),
    }
}

pub(crate) fn sadd(call: &mut CommandContext<'_>) -> CommandResult {
    let (key, mut added) = (call.key()?, 0);
    for member in &call.parts[2..] {
        if !set(call.draft.peek(&key))?.contains(&member[..]) {
            call.write(&key, Change::SetAdd(Blob::new(member)))?;
            added += 1;
        }
    }
    Ok(Reply::Integer(added))
}

pub(crate) fn srem(call: &mut CommandContext<'_>) -> CommandResult {
    let (key, mut removed) = (call.key()?, 0);
    for member in &call.parts[2..] {
        if set(call.draft.peek(&key))?.contains(&member[..]) {
            call.write(&key, Change::SetRemove(Blob::new(member)))?;
            removed += 1;
        }
    }
    Ok(Reply::Integer(removed))
}

pub(crate) fn sismember(call: &mut CommandContext<'_>) -> CommandResult {
    Ok(flag(set(call.draft.get(&call.key()?))?.contains(&call.parts[2][..])))
}

pub(crate) fn scard(call: &mut CommandContext<'_>) -> CommandResult {
    match call.draft.get(&call.key()?) {
        // A key that exists is never empty.
        Found::Locked => Ok(Reply::Integer(1)),
        found => Ok(Reply::count(set(found)?.len())),
    }
}

pub(crate) fn smembers(call: &mut CommandContext<'_>) -> CommandResult {
    let set = set(call.draft.get(&call.key()?))?;
    call.spend_on_elements(set.len())?;
    Ok(Reply::Set(set.iter().map(bulk).collect()))
}
