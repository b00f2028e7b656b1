//! Query parameters. Each struct both parses and describes its parameters.

use holdfast_api::{LIST_LIMIT_DEFAULT, LIST_LIMIT_MAX, parse_session_id};
use holdfast_core::{LockName, SessionId, Ttl, Wait};
use holdfast_service::{Consistency, Include, ListOrder};
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use utoipa::IntoParams;
use utoipa::openapi::{KnownFormat, Object, ObjectBuilder, SchemaFormat, Type};

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Read {
    #[serde(default = "linearizable", deserialize_with = "consistency")]
    #[param(schema_with = consistencies, required = false)]
    pub(super) consistency: Consistency,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Page {
    /// The maximum number of entries, 1 to 1000. Default 100.
    #[serde(default = "default_limit", deserialize_with = "limit")]
    #[param(minimum = 1, maximum = 1000, default = 100)]
    pub(super) limit: usize,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[expect(dead_code, reason = "the extractor `Selected` parses it")]
pub(super) struct Prefix {
    /// Only locks whose names start with this, at most 512 bytes.
    #[param(required = false, max_length = 512, pattern = r"^[^\x00-\x1F\x7F]*$")]
    pub(super) prefix: String,
}

#[derive(IntoParams)]
#[into_params(parameter_in = Query)]
#[expect(dead_code, reason = "the extractor `Selected` parses it")]
pub(super) struct OneLock {
    /// Only this lock. It overrides `prefix`.
    #[param(min_length = 1, max_length = 512, pattern = r"^[^\x00-\x1F\x7F]*$")]
    pub(super) name: Option<String>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct AfterLock {
    /// Only locks after this name, at most 512 bytes: `next` of the previous page. Only the order `name` has pages.
    #[serde(default, deserialize_with = "name_or_empty")]
    #[param(max_length = 512, pattern = r"^[^\x00-\x1F\x7F]*$")]
    pub(super) after: String,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct RunRange {
    /// Only locks whose names start with this, at most 512 bytes.
    #[serde(default, deserialize_with = "name_or_empty")]
    #[param(max_length = 512, pattern = r"^[^\x00-\x1F\x7F]*$")]
    pub(super) prefix: String,
    /// Only locks after this name, at most 512 bytes: `next` of the previous page.
    #[serde(default, deserialize_with = "name_or_empty")]
    #[param(max_length = 512, pattern = r"^[^\x00-\x1F\x7F]*$")]
    pub(super) after: String,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct ForeignLocks {
    /// `foreign_locks` has only names that start with this, at most 512 bytes.
    #[serde(default, deserialize_with = "name_or_empty")]
    #[param(max_length = 512, pattern = r"^[^\x00-\x1F\x7F]*$")]
    pub(super) prefix: String,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct AfterSession {
    /// Only sessions after this id: `next` of the previous page.
    #[serde(default, deserialize_with = "session")]
    #[param(value_type = Option<String>, pattern = "^(0|[1-9][0-9]{0,18})?$")]
    pub(super) after: Option<SessionId>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct BeforeFence {
    #[serde(default, deserialize_with = "number")]
    #[param(schema_with = before_schema, required = false)]
    pub(super) before: Option<u64>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Since {
    #[serde(default, deserialize_with = "number")]
    #[param(schema_with = since_schema, required = false)]
    pub(super) since: Option<u64>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct LongPoll {
    #[serde(default, deserialize_with = "wait")]
    #[param(schema_with = wait_schema, required = false)]
    pub(super) wait_ms: Option<Wait>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct TerraformTtl {
    #[serde(default, deserialize_with = "ttl")]
    #[param(schema_with = ttl_schema, required = false)]
    pub(super) ttl_ms: Option<Ttl>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Force {
    /// The same as `force` in the body, for clients that cannot send a body with DELETE.
    #[serde(default, deserialize_with = "flag")]
    pub(super) force: bool,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Verbosity {
    /// Lists every check and warning. It needs no value.
    #[serde(default, deserialize_with = "bare_flag")]
    pub(super) verbose: bool,
    #[serde(default, deserialize_with = "format")]
    #[param(schema_with = formats, required = false)]
    pub(super) format: Option<Format>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Order {
    #[serde(default, deserialize_with = "order")]
    #[param(schema_with = orders, required = false)]
    pub(super) order: Option<ListOrder<'static>>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct IncludeParam {
    #[serde(default, deserialize_with = "additions")]
    #[param(schema_with = addition_lists, required = false)]
    pub(super) include: Include,
}

const ORDERS: [(&str, Option<ListOrder<'static>>); 3] =
    [("name", None), ("waiting", Some(ListOrder::Waiting)), ("held", Some(ListOrder::Held))];
const ADDITIONS: [(&str, Include); 4] = [
    ("age", Include { age: true, cluster: false }),
    ("cluster", Include { age: false, cluster: true }),
    ("age,cluster", Include { age: true, cluster: true }),
    ("cluster,age", Include { age: true, cluster: true }),
];

/// The format of a verbose readiness report.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Text,
    Json,
}

fn linearizable() -> Consistency {
    Consistency::Linearizable
}

fn default_limit() -> usize {
    LIST_LIMIT_DEFAULT
}

fn consistencies() -> Object {
    let description = "`linearizable` (default) sees every acknowledged write. `stale` reads this node's state and needs no quorum.";
    ObjectBuilder::new()
        .description(Some(description))
        .schema_type(Type::String)
        .enum_values(Some(["linearizable", "stale"]))
        .default(Some("linearizable".into()))
        .build()
}

fn orders() -> Object {
    let description = "`name` (default), or the 50 longest waits (`waiting`) or holds (`held`).";
    ObjectBuilder::new()
        .description(Some(description))
        .schema_type(Type::String)
        .enum_values(Some(ORDERS.map(|(word, _)| word)))
        .build()
}

fn addition_lists() -> Object {
    let description = "`cluster` adds each `ClusterEvent` and a `StatusEvent` once a second. `age` adds `age_ms` to the events of locks.";
    ObjectBuilder::new()
        .description(Some(description))
        .schema_type(Type::String)
        .enum_values(Some(ADDITIONS.map(|(word, _)| word)))
        .build()
}

fn formats() -> Object {
    let description =
        "`text` or `json`. Default: JSON if the `Accept` header lists it. `text` implies `verbose`.";
    ObjectBuilder::new()
        .description(Some(description))
        .schema_type(Type::String)
        .enum_values(Some(["text", "json"]))
        .build()
}

fn before_schema() -> Object {
    integer("Only holds with a lower fence: `next` of the previous page.", 0, None)
}

fn since_schema() -> Object {
    integer("Only events after this one: the `seq` of any response. Default: only new events.", 0, None)
}

fn wait_schema() -> Object {
    let max = Wait::MAX_MS.into();
    let text = format!("How long to wait for the lock to have an event after `since`, 0 to {max}.");
    integer(&text, 0, Some(max))
}

fn ttl_schema() -> Object {
    let (min, max) = (Ttl::MIN_MS.into(), Ttl::MAX_MS.into());
    let text =
        format!("The length of the lease, {min} to {max}. Terraform never renews it. Default: 12 hours.");
    integer(&text, min, Some(max))
}

/// Builds an integer schema explicitly, because a derived schema is signed and only accepts literals as limits.
fn integer(description: &str, min: u64, max: Option<u64>) -> Object {
    ObjectBuilder::new()
        .description(Some(description))
        .schema_type(Type::Integer)
        .format(Some(SchemaFormat::KnownFormat(KnownFormat::Int64)))
        .minimum(Some(min))
        .maximum(max)
        .build()
}

/// Parses one of a few words. Unlike serde's error, this one does not repeat the input, which may be a secret.
pub(super) fn one_of<'de, D: Deserializer<'de>, T: Copy>(
    input: D,
    words: &[(&str, T)],
) -> Result<T, D::Error> {
    let text = String::deserialize(input)?;
    words.iter().find(|(word, _)| *word == text).map(|(_, value)| *value).ok_or_else(|| {
        let words: Vec<_> = words.iter().map(|(word, _)| *word).filter(|word| !word.is_empty()).collect();
        Error::custom(format!("must be `{}`", words.join("` or `")))
    })
}

fn consistency<'de, D: Deserializer<'de>>(input: D) -> Result<Consistency, D::Error> {
    one_of(input, &[("linearizable", Consistency::Linearizable), ("stale", Consistency::Stale)])
}

fn format<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Format>, D::Error> {
    one_of(input, &[("text", Format::Text), ("json", Format::Json)]).map(Some)
}

fn order<'de, D: Deserializer<'de>>(input: D) -> Result<Option<ListOrder<'static>>, D::Error> {
    one_of(input, &ORDERS)
}

fn additions<'de, D: Deserializer<'de>>(input: D) -> Result<Include, D::Error> {
    one_of(input, &ADDITIONS)
}

pub(super) fn flag<'de, D: Deserializer<'de>>(input: D) -> Result<bool, D::Error> {
    one_of(input, &[("true", true), ("false", false)])
}

fn bare_flag<'de, D: Deserializer<'de>>(input: D) -> Result<bool, D::Error> {
    one_of(input, &[("", true), ("true", true), ("false", false)])
}

fn number<'de, D: Deserializer<'de>>(input: D) -> Result<Option<u64>, D::Error> {
    let text = String::deserialize(input)?;
    let number = text.parse().ok().filter(|_| !text.starts_with('+'));
    number.map(Some).ok_or_else(|| Error::custom("must be a whole number"))
}

fn limit<'de, D: Deserializer<'de>>(input: D) -> Result<usize, D::Error> {
    let limit = number(input).ok().flatten().and_then(|limit| usize::try_from(limit).ok());
    let invalid = || Error::custom(format!("must be a whole number between 1 and {LIST_LIMIT_MAX}"));
    limit.filter(|limit| (1..=LIST_LIMIT_MAX).contains(limit)).ok_or_else(invalid)
}

fn wait<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Wait>, D::Error> {
    number(input)?.map(Wait::from_ms).transpose().map_err(Error::custom)
}

fn ttl<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Ttl>, D::Error> {
    number(input)?.map(Ttl::from_ms).transpose().map_err(Error::custom)
}

fn name_or_empty<'de, D: Deserializer<'de>>(input: D) -> Result<String, D::Error> {
    let text = String::deserialize(input)?;
    if !text.is_empty() {
        LockName::new(&text).map_err(D::Error::custom)?;
    }
    Ok(text)
}

fn session<'de, D: Deserializer<'de>>(input: D) -> Result<Option<SessionId>, D::Error> {
    let text = String::deserialize(input)?;
    let invalid = || Error::custom("must be a session id");
    (!text.is_empty()).then(|| parse_session_id(&text).ok_or_else(invalid)).transpose()
}
