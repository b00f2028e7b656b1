//! `cjson.encode` and `cjson.decode`, with the default settings that they have in Redis.

use mlua::{IntoLua, Lua, LuaString, Table, Value};
use serde_json::Value as Json;

use crate::fence::ONLY_RETURNED;
use crate::sandbox::MEMORY_BYTES_MAX;

/// A table may contain itself. The parser has the same limit.
const DEPTH_MAX: usize = 128;
/// Arrays longer than this must be at least half full.
const SPARSE_LEN_MAX: usize = 10;
/// The significant digits of a number.
const DIGITS: usize = 14;

/// The result, or nil, a message and whether the cause is a limit that Redis does not have. `library.lua` throws the
/// message.
type Returned = mlua::Result<(Value, Option<String>, bool)>;

pub(crate) fn decode(lua: &Lua, text: LuaString) -> Returned {
    match serde_json::from_slice(&text.as_bytes()) {
        Ok(json) => Ok((to_lua(lua, json)?, None, false)),
        Err(error) => {
            // Redis accepts any bytes in a string, and deeper nesting.
            let is_our_limit = error.to_string().starts_with("recursion limit")
                || serde_json::from_str::<Json>(&text.to_string_lossy()).is_ok();
            Ok((Value::Nil, Some(format!("Cannot parse JSON: {error}")), is_our_limit))
        }
    }
}

fn to_lua(lua: &Lua, json: Json) -> mlua::Result<Value> {
    match json {
        Json::Null => Ok(Value::NULL),
        Json::Bool(truth) => truth.into_lua(lua),
        Json::Number(number) => number.as_f64().into_lua(lua),
        Json::String(text) => text.into_lua(lua),
        Json::Array(items) => {
            let table = lua.create_table_with_capacity(items.len(), 0)?;
            for item in items {
                table.raw_push(to_lua(lua, item)?)?;
            }
            Ok(Value::Table(table))
        }
        Json::Object(fields) => {
            let table = lua.create_table()?;
            for (name, value) in fields {
                table.raw_set(name, to_lua(lua, value)?)?;
            }
            Ok(Value::Table(table))
        }
    }
}

pub(crate) fn encode(lua: &Lua, value: Value) -> Returned {
    let mut encoder = Encoder::default();
    match encoder.value(&value, 0) {
        Ok(()) => Ok((Value::String(lua.create_string(encoder.out)?), None, false)),
        Err(why) => Ok((Value::Nil, Some(format!("Cannot serialise {why}")), encoder.has_exceeded_limit)),
    }
}

/// Strings of Lua are bytes, and scripts compare encoded texts, so this writes exactly what Redis writes.
#[derive(Default)]
struct Encoder {
    out: Vec<u8>,
    has_exceeded_limit: bool,
}

impl Encoder {
    fn value(&mut self, value: &Value, depth: usize) -> Result<(), String> {
        match value {
            _ if self.out.len() > MEMORY_BYTES_MAX => return Err(self.exceed(MEMORY_BYTES_MAX, "bytes")),
            Value::Nil | Value::LightUserData(_) => self.out.extend(b"null"),
            Value::Boolean(truth) => self.out.extend(truth.to_string().bytes()),
            Value::Integer(number) => self.out.extend(format_number(*number as f64)?.bytes()),
            Value::Number(number) => self.out.extend(format_number(*number)?.bytes()),
            Value::String(text) => self.string(&text.as_bytes()),
            Value::Table(_) if depth == DEPTH_MAX => return Err(self.exceed(DEPTH_MAX, "levels")),
            Value::Table(table) => match array_len(table)? {
                0 => self.object(table, depth + 1)?,
                len => self.array(table, len, depth + 1)?,
            },
            Value::UserData(_) => return Err(format!("a fence: {ONLY_RETURNED}")),
            other => return Err(format!("{}: type not supported", other.type_name())),
        }
        Ok(())
    }

    fn exceed(&mut self, limit: usize, unit: &str) -> String {
        self.has_exceeded_limit = true;
        format!("more than {limit} {unit}")
    }

    fn array(&mut self, table: &Table, len: usize, depth: usize) -> Result<(), String> {
        for index in 1..=len {
            self.out.push(if index == 1 { b'[' } else { b',' });
            self.value(&table.raw_get(index).unwrap_or(Value::Nil), depth)?;
        }
        self.out.push(b']');
        Ok(())
    }

    fn object(&mut self, table: &Table, depth: usize) -> Result<(), String> {
        self.out.push(b'{');
        for (at, (name, value)) in table.pairs::<Value, Value>().flatten().enumerate() {
            self.out.extend((at > 0).then_some(b','));
            match name {
                Value::String(text) => self.string(&text.as_bytes()),
                Value::Integer(number) => self.string(format_number(number as f64)?.as_bytes()),
                Value::Number(number) => self.string(format_number(number)?.as_bytes()),
                other => return Err(format!("{}: table key must be a number or string", other.type_name())),
            }
            self.out.push(b':');
            self.value(&value, depth)?;
        }
        self.out.push(b'}');
        Ok(())
    }

    fn string(&mut self, text: &[u8]) {
        self.out.push(b'"');
        for byte in text {
            match byte {
                b'"' | b'\\' | b'/' => self.out.extend([b'\\', *byte]),
                b'\t' | b'\n' | b'\r' => self.out.extend(byte.escape_ascii()),
                0x08 => self.out.extend(br"\b"),
                0x0c => self.out.extend(br"\f"),
                _ if byte.is_ascii_control() => self.out.extend(format!(r"\u{byte:04x}").bytes()),
                _ => self.out.push(*byte),
            }
        }
        self.out.push(b'"');
    }
}

/// The highest index of a table that has only indexes. 0 for any other table.
fn array_len(table: &Table) -> Result<usize, String> {
    let mut len = 0;
    let mut filled = 0;
    for (key, _) in table.pairs::<Value, Value>().flatten() {
        let Some(index @ 1..) = key.as_usize() else { return Ok(0) };
        len = index.max(len);
        filled += 1;
    }
    if len > SPARSE_LEN_MAX.max(2 * filled) {
        return Err("table: excessively sparse array".into());
    }
    Ok(len)
}

/// C's `%.14g`.
fn format_number(number: f64) -> Result<String, String> {
    let scientific = format!("{number:.*e}", DIGITS - 1);
    let (significand, exponent) = scientific.split_once('e').ok_or("number: must not be NaN or Inf")?;
    let exponent: i32 = exponent.parse().expect("an exponent is a small integer");
    if (-4..DIGITS as i32).contains(&exponent) {
        return Ok(scientific.parse().unwrap_or(number).to_string());
    }
    Ok(format!("{}e{exponent:+03}", significand.trim_end_matches('0').trim_end_matches('.')))
}
