//! Commands for keys of any type.

use bytes::Bytes;
use holdfast_core::keys::{Change, Found, Key, Value};

use super::context::{Answer, CommandContext, integer, is};
use crate::environment::Access;
use crate::protocol::errors::{self, fixed};
use crate::protocol::glob::glob_matches;
use crate::protocol::reply::Reply;

const SCAN_COUNT_DEFAULT: usize = 100;
const SCAN_COUNT_MAX: usize = 1_000;
/// A page has so few keys that their number times the pattern's length stays below this.
const SCAN_MATCHING_MAX: usize = 32 * 1_024;

pub(crate) fn del(call: &mut CommandContext<'_>) -> Answer {
    let mut deleted = 0;
    for name in &call.parts[1..] {
        let key = call.key_named(name)?;
        if let Found::Value(_) = call.draft.peek(&key) {
            call.write(&key, Change::Delete)?;
            deleted += 1;
        }
    }
    Ok(Reply::Integer(deleted))
}

pub(crate) fn exists(call: &mut CommandContext<'_>) -> Answer {
    let mut found = 0;
    for name in &call.parts[1..] {
        found += i64::from(call.draft.get(&call.key_named(name)?) != Found::Absent);
    }
    Ok(Reply::Integer(found))
}

pub(crate) fn type_of(call: &mut CommandContext<'_>) -> Answer {
    Ok(Reply::status(type_name(&call.draft.get(&call.key()?))))
}

fn type_name(found: &Found) -> &'static str {
    match found {
        Found::Absent => "none",
        Found::Locked | Found::Value(Value::String(_)) => "string",
        Found::Value(Value::Hash(_)) => "hash",
        Found::Value(Value::Set(_)) => "set",
        Found::Value(Value::SortedSet(_)) => "zset",
        Found::Value(Value::List(_)) => "list",
    }
}

pub(crate) fn scan(call: &mut CommandContext<'_>) -> Answer {
    let cursor = str::from_utf8(&call.parts[1]).ok().and_then(|cursor| cursor.parse().ok());
    let cursor = cursor.ok_or(fixed("ERR invalid cursor"))?;
    let (mut count, mut pattern, mut wanted_type) = (SCAN_COUNT_DEFAULT, &b"*"[..], None);
    for option in call.parts[2..].chunks(2) {
        match option {
            [name, value] if is(name, "count") => {
                count =
                    usize::try_from(integer(value)?).ok().filter(|count| *count > 0).ok_or(errors::SYNTAX)?;
            }
            [name, value] if is(name, "match") => pattern = value,
            [name, value] if is(name, "type") => wanted_type = Some(value),
            _ => return Err(errors::SYNTAX),
        }
    }
    let count = count.min(SCAN_COUNT_MAX).min(SCAN_MATCHING_MAX / pattern.len().max(1));
    let page = call.draft.scan(call.environment.db, cursor, count.max(1));
    let is_listed = |(key, found): &&(Key, Found)| {
        wanted_type.is_none_or(|wanted| is(wanted, type_name(found)))
            && glob_matches(pattern, key.name())
            && (call.environment.rights)(Access::List, key.name())
    };
    let names =
        page.keys.iter().filter(is_listed).map(|(key, _)| Reply::Bulk(Bytes::copy_from_slice(key.name())));
    Ok(Reply::Array(vec![Reply::bulk(page.next.to_string()), Reply::Array(names.collect())]))
}
