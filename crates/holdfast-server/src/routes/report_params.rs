//! The query parameters that search and sort locks.

use holdfast_api::InvalidArgument;
use holdfast_core::{Criteria, LockName, MINUTE_MS, Order, Owner};
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use utoipa::IntoParams;
use utoipa::openapi::{Object, ObjectBuilder, Type};

use super::params::{flag, one_of};

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Search {
    /// Case-insensitive search in lock names and in the labels of holders, waiters, and the last rejected or expired owner. At
    /// most 512 bytes.
    #[serde(default, deserialize_with = "text")]
    #[param(value_type = Option<String>, max_length = 512, pattern = r"^[^\x00-\x1F\x7F]*$")]
    search: Option<String>,
    /// Only locks that this owner holds. `HOST` also matches `HOST:PID`.
    #[serde(default, deserialize_with = "owner")]
    #[param(value_type = Option<String>, min_length = 1, max_length = 256, pattern = r"^[^\x00-\x1F\x7F]*$")]
    owner: Option<Owner>,
    /// Only locks that have waiters.
    #[serde(default, deserialize_with = "flag")]
    waiting: bool,
    /// Only locks that are stuck.
    #[serde(default, deserialize_with = "flag")]
    stuck: bool,
    /// Only locks with a hold whose renewal is overdue.
    #[serde(default, deserialize_with = "flag")]
    overdue: bool,
    /// Only locks that were taken at the Redis port without a TTL.
    #[serde(default, deserialize_with = "flag")]
    never_expires: bool,
}

impl From<Search> for Criteria {
    fn from(Search { search, owner, waiting, stuck, overdue, never_expires }: Search) -> Self {
        Self { search, owner, is_waited_for: waiting, is_stuck: stuck, is_overdue: overdue, never_expires }
    }
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct OfOwner {
    /// The owner. `HOST` also matches `HOST:PID`.
    #[serde(default, deserialize_with = "owner")]
    #[param(value_type = String, required = true, min_length = 1, max_length = 256, pattern = r"^[^\x00-\x1F\x7F]*$")]
    owner: Option<Owner>,
}

impl OfOwner {
    /// Returns the required owner. The check is here because serde's error for a missing parameter has no field path.
    pub(super) fn owner(self) -> Result<Owner, InvalidArgument> {
        self.owner.ok_or_else(|| InvalidArgument::new("owner", "is missing; add ?owner=LABEL to the URL"))
    }
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Sort {
    #[serde(default, deserialize_with = "order")]
    #[param(schema_with = orders, required = false)]
    pub(super) order: Order,
    /// Reverses the sort order.
    #[serde(default, deserialize_with = "flag")]
    pub(super) reverse: bool,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct Step {
    #[serde(default = "minute", deserialize_with = "step")]
    #[param(schema_with = steps, required = false)]
    pub(super) step_ms: u64,
}

const STEPS: [(&str, u64); 3] = [("10000", 10_000), ("30000", 30_000), ("60000", MINUTE_MS)];

fn minute() -> u64 {
    MINUTE_MS
}

fn steps() -> Object {
    let description =
        "The step of `timeline`; default 60000. Always one minute with a search or a long prefix.";
    ObjectBuilder::new()
        .description(Some(description))
        .schema_type(Type::Integer)
        .enum_values(Some(STEPS.map(|(_, ms)| ms)))
        .build()
}

fn step<'de, D: Deserializer<'de>>(input: D) -> Result<u64, D::Error> {
    one_of(input, &STEPS)
}

const ORDERS: [(&str, Order); 8] = [
    ("contention", Order::Contention),
    ("name", Order::Name),
    ("waiting", Order::Waiters),
    ("refused", Order::Refused),
    ("waited", Order::Waited),
    ("lost", Order::Lost),
    ("held", Order::Held),
    ("expiry", Order::Expiry),
];

fn orders() -> Object {
    let description = "The order of `locks`: the longest without progress first (default), by name, the most waiters, refusals, time \
                       waited or losses first, the oldest hold first, or the earliest expiry first.";
    ObjectBuilder::new()
        .description(Some(description))
        .schema_type(Type::String)
        .enum_values(Some(ORDERS.map(|(word, _)| word)))
        .build()
}

fn order<'de, D: Deserializer<'de>>(input: D) -> Result<Order, D::Error> {
    one_of(input, &ORDERS)
}

fn text<'de, D: Deserializer<'de>>(input: D) -> Result<Option<String>, D::Error> {
    let text = String::deserialize(input)?;
    let checked = (!text.is_empty()).then(|| LockName::new(&text).map(|_| text.clone()));
    checked.transpose().map_err(Error::custom)
}

fn owner<'de, D: Deserializer<'de>>(input: D) -> Result<Option<Owner>, D::Error> {
    Owner::new(&String::deserialize(input)?).map(Some).map_err(Error::custom)
}
