//! Redis port statistics for operators. Responses never include the values of keys.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The keys and the clients of the Redis ports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RedisOverview {
    /// The total size of the keys, as counted towards `redis_max_memory`.
    pub bytes: u64,
    /// The selected keys that the caller may read, of all databases.
    pub totals: KeyTotals,
    /// The next segments of their names, up to `/` or `:`. The 50 with the most bytes.
    pub prefixes: Vec<KeyTotals>,
    /// The reachable members that have a Redis port.
    pub nodes: Vec<RedisPortStatus>,
    /// The 100 owners with the most connections. Empty if `restricted`.
    pub clients: Vec<RedisClients>,
    /// How many owners have connections; 0 if `restricted`.
    #[serde(default)]
    pub clients_total: u64,
    /// True if the caller may not read all names.
    pub restricted: bool,
}

/// Sums over the keys with one prefix.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct KeyTotals {
    /// The prefix.
    pub prefix: String,
    /// How many keys there are.
    pub keys: u64,
    /// Those that were taken as locks.
    pub taken: u64,
    /// Those without a TTL.
    pub never_expiring: u64,
    /// The total size of the keys, as counted towards `redis_max_memory`.
    pub bytes: u64,
}

/// The Redis port of one member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RedisPortStatus {
    /// The node's id.
    pub id: u64,
    /// Its `redis_max_memory`.
    pub bytes_max: u64,
    /// The open connections of its Redis port and its Sentinel port.
    pub connections: u64,
    /// The commands since its start.
    pub commands: u64,
    /// The error replies since its start, by their first word.
    pub errors: BTreeMap<String, u64>,
}

/// The Redis connections of one owner.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RedisClients {
    /// The name from `CLIENT SETNAME`, or `redis@` and the IP address.
    pub owner: String,
    /// The client library reported by one of the connections; may be empty.
    pub library: String,
    /// How many are open.
    pub connections: u64,
    /// Those in a blocking pop.
    pub blocked: u64,
    /// Those with a subscription.
    pub subscribed: u64,
}

/// A client of the Redis port that waits for a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct RedisWaiter {
    /// Public label.
    pub owner: String,
    /// `polling`, `blocked` or `subscribed`.
    pub method: String,
    /// For how long it has waited.
    pub waiting_ms: u64,
}

/// A Redis key that was never taken as a lock, such as a counter.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PlainKey {
    /// What is left of its TTL; null if it has none.
    pub expires_in_ms: Option<u64>,
}
