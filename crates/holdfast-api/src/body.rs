//! Reading a request's body strictly, with errors that name the field, its limit and its unit.
//!
//! A body is deserialised directly. If that fails, it is read again field by field to find the cause. An error never
//! repeats a string from the body, which may be a secret.

use std::borrow::Cow;
use std::fmt;

use serde::de::{DeserializeOwned, Deserializer, IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, de};
use serde_json::{Map, Value};

/// Longest name of an unknown field that an error repeats in full, in characters.
const FIELD_SHOWN_MAX: usize = 64;

/// The UTF-8 byte order mark, which some Windows editors write.
pub const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// A field that is not valid: which, and what its limit is.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{field}` {what}")]
pub struct InvalidArgument {
    /// The field's name, as the client wrote it.
    pub field: Cow<'static, str>,
    /// What is wrong, with the limit and its unit.
    pub what: String,
}

impl InvalidArgument {
    /// What is wrong with a field.
    pub fn new(field: impl Into<Cow<'static, str>>, what: impl ToString) -> Self {
        Self { field: field.into(), what: what.to_string() }
    }
}

/// A body that can be read with [`read_body`].
pub trait RequestBody: DeserializeOwned {
    /// Every field that it may have.
    const FIELDS: &'static [Field];
}

/// One field of a body.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Field {
    /// The JSON key.
    pub name: &'static str,
    /// Whether it may be omitted.
    pub presence: Presence,
    /// What it holds.
    pub kind: FieldKind,
}

/// Whether a field may be omitted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// It must be there.
    Required,
    /// It may be omitted. Null means the same, because many serialisers write every field.
    Optional,
}

/// What a field holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldKind {
    /// A string, with a description of the allowed values.
    Text(&'static str),
    /// A whole number of milliseconds.
    Millis {
        /// Smallest allowed.
        min: u64,
        /// Largest allowed.
        max: u64,
    },
    /// A JSON object, with a description of its size limit.
    Object(&'static str),
    /// A whole number.
    Count {
        /// Smallest allowed.
        min: u64,
        /// Largest allowed.
        max: u64,
    },
    /// One of the listed strings.
    Word(&'static [&'static str]),
    /// Any JSON, with a description of its size limit.
    Json(&'static str),
    /// A list of strings, with a description.
    Texts(&'static str),
    /// A list of JSON objects, with a description and their fields.
    Objects(&'static str, &'static [Field]),
    /// A JSON object, with a description and its fields.
    Nested(&'static str, &'static [Field]),
    /// A boolean.
    Flag,
}

impl FieldKind {
    fn fits(self, value: &Value) -> bool {
        match self {
            Self::Text(_) => value.is_string(),
            Self::Millis { .. } => Whole::deserialize(value).is_ok(),
            Self::Object(_) => value.is_object(),
            Self::Count { .. } => Whole::deserialize(value).is_ok(),
            Self::Json(_) => true,
            Self::Word(words) => value.as_str().is_some_and(|word| words.contains(&word)),
            Self::Texts(_) => value.as_array().is_some_and(|list| list.iter().all(Value::is_string)),
            Self::Objects(..) => value.is_array(),
            Self::Nested(..) => value.is_object(),
            Self::Flag => value.is_boolean(),
        }
    }
}

impl fmt::Display for FieldKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Text(which) => write!(f, "must be a string of {which}"),
            Self::Millis { min, max } => {
                write!(f, "must be a whole number between {min} and {max} milliseconds")
            }
            Self::Object(which) => write!(f, "must be a JSON object of {which}"),
            Self::Count { min, max } => write!(f, "must be a whole number between {min} and {max}"),
            Self::Json(which) => write!(f, "must be {which}"),
            Self::Word(words) => write!(f, "must be `{}`", words.join("` or `")),
            Self::Texts(which) => write!(f, "must be a list of {which}"),
            Self::Objects(which, _) => write!(f, "must be a list of {which}"),
            Self::Nested(which, _) => write!(f, "must be a JSON object of {which}"),
            Self::Flag => f.write_str("must be true or false"),
        }
    }
}

/// Reads a body.
///
/// # Errors
/// Anything but one JSON object with known fields, each at most once and of its kind. The field is `body` where the
/// body as a whole is wrong.
pub fn read_body<T: RequestBody>(bytes: &[u8]) -> Result<T, InvalidArgument> {
    let bytes = bytes.strip_prefix(BYTE_ORDER_MARK).unwrap_or(bytes);
    if !begins_an_object(bytes) {
        return Err(no_object(bytes));
    }
    serde_json::from_slice(bytes).map_err(|_| explain(bytes, T::FIELDS))
}

/// Derived deserialisation would also take a list, with the fields in order.
fn begins_an_object(bytes: &[u8]) -> bool {
    bytes.trim_ascii_start().first() == Some(&b'{')
}

fn no_object(bytes: &[u8]) -> InvalidArgument {
    if bytes.trim_ascii().is_empty() {
        return InvalidArgument::new("body", "is empty; it must be a JSON object");
    }
    match serde_json::from_slice::<IgnoredAny>(bytes) {
        Ok(_) => InvalidArgument::new("body", "must be a JSON object"),
        Err(error) => no_json(&error),
    }
}

fn no_json(error: &serde_json::Error) -> InvalidArgument {
    InvalidArgument::new("body", format_args!("is not valid JSON: {error}"))
}

fn explain(bytes: &[u8], fields: &[Field]) -> InvalidArgument {
    match serde_json::from_slice::<Pairs>(bytes) {
        Ok(Pairs(pairs)) => find_invalid_field(&pairs, fields).unwrap_or_else(|| {
            let is_nested = |field: &&Field| match field.kind {
                FieldKind::Objects(..) => true,
                FieldKind::Nested(..) => pairs.iter().any(|(name, _)| name == field.name),
                _ => false,
            };
            match fields.iter().find(is_nested) {
                Some(field) => InvalidArgument::new(field.name, "contains a duplicate field"),
                None => InvalidArgument::new("body", "does not match the schema of this request"),
            }
        }),
        Err(error) => no_json(&error),
    }
}

fn find_invalid_field(pairs: &[(String, Value)], fields: &[Field]) -> Option<InvalidArgument> {
    for (at, (name, value)) in pairs.iter().enumerate() {
        let Some(field) = fields.iter().find(|field| field.name == name) else {
            return Some(unknown(name, fields));
        };
        if pairs[..at].iter().any(|(earlier, _)| earlier == name) {
            return Some(InvalidArgument::new(field.name, "is specified more than once"));
        }
        if value.is_null() && !matches!(field.kind, FieldKind::Json(_)) {
            continue; // As if it were left out.
        }
        if !field.kind.fits(value) {
            let what = match (field.kind, value) {
                (FieldKind::Word(_), Value::String(_)) => field.kind.to_string(),
                (FieldKind::Texts(_), Value::Array(_)) => {
                    format!("{}, but an item is not a string", field.kind)
                }
                _ => format!("{}, got {}", field.kind, shown(field.kind, value)),
            };
            return Some(InvalidArgument::new(field.name, what));
        }
        if let FieldKind::Objects(_, fields) = field.kind {
            let objects = value.as_array().into_iter().flatten().enumerate();
            let culprits = objects.map(|(at, object)| find_in_list(field.name, at, object, fields));
            if let Some(culprit) = culprits.flatten().next() {
                return Some(culprit);
            }
        }
        if let FieldKind::Nested(_, fields) = field.kind
            && let Some(culprit) = find_nested(field.name, value, fields)
        {
            return Some(culprit);
        }
    }
    let is_given = |field: &Field| {
        let mut values = pairs.iter().filter(|(name, _)| name == field.name).map(|(_, value)| value);
        values.any(|value| !value.is_null() || matches!(field.kind, FieldKind::Json(_)))
    };
    let missing = fields.iter().find(|field| field.presence == Presence::Required && !is_given(field));
    missing.map(|field| InvalidArgument::new(field.name, format_args!("is missing; it {}", field.kind)))
}

/// Finds the invalid field of an object in a list, and names it by its path: `locks[3].name`.
fn find_in_list(list: &str, at: usize, object: &Value, fields: &[Field]) -> Option<InvalidArgument> {
    let here = format!("{list}[{at}]");
    match object.is_object() {
        true => find_nested(&here, object, fields),
        false => Some(InvalidArgument::new(here, "must be a JSON object")),
    }
}

/// Finds the invalid field of a nested object, and names it by its path: `once.period_ms`.
fn find_nested(outer: &str, object: &Value, fields: &[Field]) -> Option<InvalidArgument> {
    let pairs: Vec<_> =
        object.as_object()?.iter().map(|(name, value)| (name.clone(), value.clone())).collect();
    let inside = find_invalid_field(&pairs, fields)?;
    Some(InvalidArgument::new(format!("{outer}.{}", inside.field), inside.what))
}

fn unknown(name: &str, fields: &[Field]) -> InvalidArgument {
    let known: Vec<_> = fields.iter().map(|field| field.name).collect();
    let shown: String = name.chars().take(FIELD_SHOWN_MAX).collect();
    InvalidArgument::new(
        shown,
        format_args!("is not a field of this request, which accepts {}", known.join(", ")),
    )
}

/// Describes a value for an error. Strings, and numbers in place of strings, are not shown.
fn shown(kind: FieldKind, value: &Value) -> String {
    match value {
        Value::Null => "null".into(),
        Value::Number(_) if matches!(kind, FieldKind::Text(_)) => "a number".into(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::String(_) => "a string".into(),
        Value::Array(_) => "a list".into(),
        Value::Object(_) => "an object".into(),
    }
}

/// The fields of an object, in order, repeated ones included.
struct Pairs(Vec<(String, Value)>);

impl<'de> Deserialize<'de> for Pairs {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct PairsVisitor;
        impl<'de> Visitor<'de> for PairsVisitor {
            type Value = Pairs;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an object")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<Pairs, A::Error> {
                let mut pairs = Vec::new();
                while let Some(pair) = map.next_entry()? {
                    pairs.push(pair);
                }
                Ok(Pairs(pairs))
            }
        }
        deserializer.deserialize_map(PairsVisitor)
    }
}

/// A whole number that is not negative. `1000.0` and `1e3` are whole numbers, as JSON Schema has it.
struct Whole(u64);

impl<'de> Deserialize<'de> for Whole {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct WholeVisitor;
        impl Visitor<'_> for WholeVisitor {
            type Value = Whole;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a whole number")
            }

            fn visit_u64<E: de::Error>(self, value: u64) -> Result<Whole, E> {
                Ok(Whole(value))
            }

            #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "checked before")]
            fn visit_f64<E: de::Error>(self, value: f64) -> Result<Whole, E> {
                let exact = value.fract() == 0.0 && (0.0..9_007_199_254_740_992.0).contains(&value);
                if exact { Ok(Whole(value as u64)) } else { Err(E::custom("not a whole number")) }
            }
        }
        deserializer.deserialize_u64(WholeVisitor)
    }
}

/// The type of a field. Some accept more forms than their `Deserialize` does.
pub(crate) trait FieldValue: DeserializeOwned {
    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Self::deserialize(deserializer)
    }
}

impl FieldValue for u64 {
    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Whole::deserialize(deserializer).map(|Whole(number)| number)
    }
}

impl FieldValue for Option<u64> {
    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Option::<Whole>::deserialize(deserializer)?.map(|Whole(number)| number))
    }
}

/// Null is false.
impl FieldValue for bool {
    fn read<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Option::deserialize(deserializer)?.unwrap_or_default())
    }
}

impl FieldValue for String {}
impl FieldValue for Value {}
impl FieldValue for Option<String> {}
impl FieldValue for Vec<String> {}
impl FieldValue for Option<Vec<String>> {}
impl FieldValue for Option<Map<String, Value>> {}

/// Whether an optional field is omitted when a body is written.
pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::request::{AcquireRequest, ReleaseRequest, RenewRequest};

    const TOKEN: &str = "0123456789abcdef";

    fn acquire_error(body: &str) -> String {
        read_body::<AcquireRequest>(body.as_bytes()).unwrap_err().to_string()
    }

    #[test]
    fn an_invalid_duration_is_rejected_with_its_field_limits_and_unit() {
        for value in ["-1", "-20", "0.0004", "1e30", "\"\"", "true", "[]", "99999999999999999999999"] {
            let error = acquire_error(&format!("{{\"ttl_ms\":{value}}}"));
            for part in ["`ttl_ms`", "100", "86400000", "milliseconds"] {
                assert!(error.contains(part), "{value}: {error}");
            }
        }
    }

    #[test]
    fn a_whole_number_may_be_written_in_any_way() {
        for text in ["1000", "1000.0", "1e3"] {
            let request: AcquireRequest = read_body(format!("{{\"ttl_ms\":{text}}}").as_bytes()).unwrap();
            assert_eq!(request.ttl_ms, Some(1000), "{text}");
        }
    }

    #[test]
    fn a_field_of_the_wrong_type_is_reported_by_name() {
        assert!(acquire_error("{\"owner\":5}").starts_with("`owner` must be a string of 1 to 256 bytes"));
        assert!(acquire_error("{\"metadata\":[]}").starts_with("`metadata` must be a JSON object"));
        assert!(acquire_error("{\"wait_ms\":\"5s\"}").starts_with("`wait_ms` must be a whole number"));
    }

    #[test]
    fn an_error_does_not_blame_a_type_that_is_correct() {
        assert_eq!(acquire_error(r#"{"mode":"read"}"#), "`mode` must be `exclusive` or `shared`");
        assert_eq!(acquire_error(r#"{"mode":1}"#), "`mode` must be `exclusive` or `shared`, got 1");
        let error = read_body::<crate::many::RenewManyRequest>(br#"{"names":["a",1]}"#).unwrap_err();
        assert!(error.what.ends_with("an item is not a string"), "{error}");
    }

    #[test]
    fn a_null_field_is_treated_as_omitted() {
        let nulls: Vec<_> =
            AcquireRequest::FIELDS.iter().map(|field| format!("\"{}\":null", field.name)).collect();
        let request: AcquireRequest = read_body(format!("{{{}}}", nulls.join(",")).as_bytes()).unwrap();
        assert_eq!(request, AcquireRequest::default());
        let release = format!("{{\"token\":\"{TOKEN}\",\"done\":null}}");
        assert!(!read_body::<ReleaseRequest>(release.as_bytes()).unwrap().done);
        let error = read_body::<RenewRequest>(b"{\"token\":null,\"ttl_ms\":null}").unwrap_err().to_string();
        assert!(error.starts_with("`token` is missing"), "{error}");
        assert!(acquire_error("{\"owner\":null,\"ttl_ms\":true}").starts_with("`ttl_ms` must"));
        assert!(acquire_error("{\"ttl\":null}").starts_with("`ttl` is not a field"));
    }

    #[test]
    fn a_leading_byte_order_mark_is_ignored() {
        let request: AcquireRequest = read_body("\u{feff}{\"owner\":\"a\"}".as_bytes()).unwrap();
        assert_eq!(request.owner.as_deref(), Some("a"));
        assert!(acquire_error("\u{feff}\u{feff}{}").starts_with("`body` "));
    }

    #[test]
    fn unknown_and_repeated_fields_are_refused_by_name() {
        assert!(acquire_error("{\"ttl\":5}").starts_with("`ttl` is not a field of this request"));
        assert!(
            acquire_error("{\"owner\":\"a\",\"owner\":\"a\"}")
                .starts_with("`owner` is specified more than once")
        );
        assert!(acquire_error(&format!("{{\"{}\":5}}", "x".repeat(5_000))).len() < 300);
    }

    #[test]
    fn a_missing_field_is_named_with_its_rule() {
        let error = read_body::<RenewRequest>(b"{}").unwrap_err().to_string();
        assert!(error.starts_with("`token` is missing; it must be a string of 16 to 128"), "{error}");
    }

    #[test]
    fn a_body_that_is_no_json_object_is_refused() {
        for body in
            ["", "{", "[]", "5", "null", "\"x\"", "{}x", "{} {}", "{\"owner\":}", "{'owner':1}", "{,}"]
        {
            assert!(acquire_error(body).starts_with("`body` "), "{body}: {}", acquire_error(body));
        }
    }

    #[test]
    fn errors_never_echo_a_string_from_the_request() {
        let bodies = [
            format!("{{\"ttl_ms\":\"{TOKEN}\"}}"),
            format!("{{\"token\":[\"{TOKEN}\"]}}"),
            format!("{{\"token\":\"{TOKEN}\",\"owner\":1}}"),
            format!("{{\"token\":\"{TOKEN}"),
            format!("{{\"token\":{TOKEN}}}"),
            format!("\"{TOKEN}\""),
        ];
        for body in bodies {
            assert!(!acquire_error(&body).contains(TOKEN), "{body}: {}", acquire_error(&body));
        }
    }
}
