//! Strings and counters.

use bytes::Bytes;
use holdfast_core::keys::{Blob, Change, Expiry, Found, Key, Refusal, Value};

use super::context::{
    CommandContext, CommandResult, add, bulk, bulk_or_null, counter, flag, index_range, integer, is, refused,
};
use super::expiry::Unit;
use crate::protocol::errors::{self, fixed};
use crate::protocol::reply::Reply;

/// What `GET` shows for a lock that is held over HTTP. `IFEQ` does not match even this text.
const LOCKED_VALUE: &str = "holdfast: this lock is in use over HTTP";

fn string(found: &Found) -> Result<Option<Blob>, Reply> {
    match found {
        Found::Absent => Ok(None),
        Found::Locked => Ok(Some(LOCKED_VALUE.into())),
        Found::Value(Value::String(value)) => Ok(Some(value.clone())),
        Found::Value(_) => Err(errors::WRONG_TYPE),
    }
}

fn has_value(found: &Found, expected: &[u8]) -> Result<bool, Reply> {
    Ok(*found != Found::Locked && string(found)?.as_deref() == Some(expected))
}

#[derive(Default)]
struct SetOptions<'a> {
    if_absent: bool,
    if_present: bool,
    if_equal: Option<&'a Bytes>,
    if_different: Option<&'a Bytes>,
    returns_former: bool,
    keeps_ttl: bool,
    ttl: Option<(Unit, &'a Bytes)>,
}

impl<'a> SetOptions<'a> {
    fn parse(arguments: &'a [Bytes]) -> Result<Self, Reply> {
        let (mut options, mut arguments) = (Self::default(), arguments.iter());
        while let Some(option) = arguments.next() {
            let mut value = || arguments.next().ok_or(errors::SYNTAX);
            let tests_presence = options.if_absent || options.if_present;
            if is(option, "nx") && !options.if_present {
                options.if_absent = true;
            } else if is(option, "xx") && !options.if_absent {
                options.if_present = true;
            } else if is(option, "ifeq") && !tests_presence && options.if_different.is_none() {
                options.if_equal = Some(value()?);
            } else if is(option, "ifne") && !tests_presence && options.if_equal.is_none() {
                options.if_different = Some(value()?);
            } else if is(option, "get") {
                options.returns_former = true;
            } else if is(option, "keepttl") && options.ttl.is_none() {
                options.keeps_ttl = true;
            } else if let Some(unit) = Unit::of_option(option)
                && !options.keeps_ttl
                && options.ttl.is_none_or(|(former, _)| former == unit)
            {
                options.ttl = Some((unit, value()?));
            } else {
                return Err(errors::SYNTAX);
            }
        }
        Ok(options)
    }

    /// A plain `SET` reads nothing, so it never conflicts.
    fn read(&self, call: &mut CommandContext<'_>, key: &Key) -> Found {
        if self.if_absent || self.returns_former || self.if_equal.or(self.if_different).is_some() {
            call.draft.get(key)
        } else if self.if_present {
            call.draft.peek(key)
        } else {
            Found::Absent
        }
    }

    fn allow(&self, found: &Found) -> Result<bool, Reply> {
        if (self.if_absent && *found != Found::Absent)
            || (self.if_present && !matches!(found, Found::Value(_)))
        {
            return Ok(false);
        }
        match (self.if_equal, self.if_different) {
            (Some(expected), _) => has_value(found, expected),
            (_, Some(unwanted)) => Ok(!has_value(found, unwanted)?),
            (None, None) => Ok(true),
        }
    }
}

/// Sets the first argument's key, and answers as `SET` does.
fn set_with(call: &mut CommandContext<'_>, value: &[u8], options: &SetOptions<'_>) -> CommandResult {
    let key = call.key()?;
    let expiry = match options.ttl {
        Some((unit, amount)) => unit.expiry_of_set(call, amount)?,
        None => Some(if options.keeps_ttl { Expiry::Keep } else { Expiry::Never }),
    };
    let found = options.read(call, &key);
    let former = if options.returns_former { Some(bulk_or_null(string(&found)?.as_ref())) } else { None };
    if !options.allow(&found)? {
        return Ok(former.unwrap_or(Reply::Null));
    }
    call.write(&key, expiry.map_or(Change::Delete, |expiry| Change::Set(value.into(), expiry)))?;
    Ok(former.unwrap_or(Reply::OK))
}

pub(crate) fn set(call: &mut CommandContext<'_>) -> CommandResult {
    let parts = call.parts;
    set_with(call, &parts[2], &SetOptions::parse(&parts[3..])?)
}

pub(crate) fn setnx(call: &mut CommandContext<'_>) -> CommandResult {
    let parts = call.parts;
    Ok(flag(
        set_with(call, &parts[2], &SetOptions { if_absent: true, ..SetOptions::default() })? == Reply::OK,
    ))
}

pub(crate) fn setex(call: &mut CommandContext<'_>) -> CommandResult {
    set_for(call, Unit::Seconds)
}

pub(crate) fn psetex(call: &mut CommandContext<'_>) -> CommandResult {
    set_for(call, Unit::Milliseconds)
}

fn set_for(call: &mut CommandContext<'_>, unit: Unit) -> CommandResult {
    let parts = call.parts;
    set_with(call, &parts[3], &SetOptions { ttl: Some((unit, &parts[2])), ..SetOptions::default() })
}

pub(crate) fn getset(call: &mut CommandContext<'_>) -> CommandResult {
    let parts = call.parts;
    set_with(call, &parts[2], &SetOptions { returns_former: true, ..SetOptions::default() })
}

pub(crate) fn get(call: &mut CommandContext<'_>) -> CommandResult {
    Ok(bulk_or_null(string(&call.draft.get(&call.key()?))?.as_ref()))
}

pub(crate) fn getdel(call: &mut CommandContext<'_>) -> CommandResult {
    let key = call.key()?;
    let Some(value) = string(&call.draft.peek(&key))? else { return Ok(Reply::Null) };
    call.write(&key, Change::Delete)?;
    Ok(bulk(&value))
}

pub(crate) fn strlen(call: &mut CommandContext<'_>) -> CommandResult {
    let value = string(&call.draft.get(&call.key()?))?;
    Ok(Reply::count(value.map_or(0, |value| value.len())))
}

pub(crate) fn getrange(call: &mut CommandContext<'_>) -> CommandResult {
    let (first, last) = (integer(&call.parts[2])?, integer(&call.parts[3])?);
    let value = string(&call.draft.get(&call.key()?))?;
    let value = value.as_deref().filter(|_| !(last < first && first < 0)).unwrap_or_default();
    // Unlike in a list, a last index before the front means the first byte.
    let last = last.max(-(value.len() as i64));
    Ok(Reply::bulk(value[index_range(first, last, value.len())].to_vec()))
}

pub(crate) fn delex(call: &mut CommandContext<'_>) -> CommandResult {
    let key = call.key()?;
    let is_allowed = match &call.parts[2..] {
        [] => matches!(call.draft.peek(&key), Found::Value(_)),
        [condition, expected] => match call.draft.get(&key) {
            Found::Absent | Found::Locked => false,
            Found::Value(Value::String(value)) if is(condition, "ifeq") => *value == **expected,
            Found::Value(Value::String(value)) if is(condition, "ifne") => *value != **expected,
            Found::Value(Value::String(_)) => return Err(fixed("ERR Invalid condition. Use IFEQ or IFNE")),
            Found::Value(_) => {
                return Err(fixed("ERR Key should be of string type if conditions are specified"));
            }
        },
        _ => return Err(errors::wrong_arity(call.name)),
    };
    if is_allowed {
        call.write(&key, Change::Delete)?;
    }
    Ok(flag(is_allowed))
}

pub(crate) fn mget(call: &mut CommandContext<'_>) -> CommandResult {
    let parts = call.parts;
    let value = |name: &Bytes| {
        let found = call.draft.get(&call.key_named(name)?);
        Ok(bulk_or_null(string(&found).unwrap_or_default().as_ref()))
    };
    parts[1..].iter().map(value).collect::<Result<_, _>>().map(Reply::Array)
}

pub(crate) fn mset(call: &mut CommandContext<'_>) -> CommandResult {
    for [name, value] in call.pairs(1)? {
        call.write(&call.key_named(name)?, Change::Set(Blob::new(value), Expiry::Never))?;
    }
    Ok(Reply::OK)
}

pub(crate) fn msetnx(call: &mut CommandContext<'_>) -> CommandResult {
    for [name, _] in call.pairs(1)? {
        if call.draft.get(&call.key_named(name)?) != Found::Absent {
            return Ok(flag(false));
        }
    }
    mset(call).map(|_| flag(true))
}

pub(crate) fn incr(call: &mut CommandContext<'_>) -> CommandResult {
    count(call, 1)
}

pub(crate) fn decr(call: &mut CommandContext<'_>) -> CommandResult {
    count(call, -1)
}

pub(crate) fn incrby(call: &mut CommandContext<'_>) -> CommandResult {
    count(call, integer(&call.parts[2])?)
}

pub(crate) fn decrby(call: &mut CommandContext<'_>) -> CommandResult {
    count(call, integer(&call.parts[2])?.checked_neg().ok_or(fixed("ERR decrement would overflow"))?)
}

fn count(call: &mut CommandContext<'_>, increment: i64) -> CommandResult {
    let key = call.key()?;
    let former = match call.draft.peek(&key) {
        Found::Locked => return Err(refused(Refusal::Locked)),
        found => string(&found)?.map_or(Ok(0), |text| integer(&text))?,
    };
    let sum = add(former, increment)?;
    call.write(&key, Change::SetCounter(counter(sum)))?;
    Ok(Reply::Integer(sum))
}
