//! An overview of the Redis keys and clients. It never includes a key's value.

use holdfast_access::{Permission, RequiredPermission};
use holdfast_api::{KeyTotals, RedisOverview};
use holdfast_core::{LockTable, NameRange};
use holdfast_replica::requests::Consistency;

use crate::context::RequestContext;
use crate::error::ServiceResult;
use crate::operation::{Operation, Scope};
use crate::overview::Selection;
use crate::service::Service;

const CLIENTS_LISTED_MAX: usize = 100;

impl Service {
    /// Counts the selected keys that the caller may read, and the clients and errors of all Redis ports.
    pub async fn get_redis_overview(
        &self,
        context: &RequestContext,
        selection: &Selection,
        consistency: Consistency,
    ) -> ServiceResult<RedisOverview> {
        self.run(context, Operation::GetOverview, Scope::Selection(selection), || async move {
            let read = |table: &LockTable, now| (table.scan(now), table.key_usage().bytes);
            let (scan, bytes) = self.replica.read(consistency, read).await?;
            let query =
                (self.ranges_with(context, Permission::Read, selection), selection.start().to_owned());
            let count = move |(ranges, parent): &(Vec<NameRange>, String)| scan.key_prefixes(ranges, parent);
            let keys = self.overview.key_scans.shared(query, count).await?;
            let (nodes, clients) = self.redis_clients.ports(&self.replica).await;
            let restricted = !self.may(context, RequiredPermission::Prefix(Permission::Read, ""));
            let clients = if restricted { Vec::new() } else { clients };
            Ok(RedisOverview {
                bytes,
                totals: totals(selection.start(), keys.totals),
                prefixes: keys.largest.iter().map(|(prefix, sums)| totals(prefix, *sums)).collect(),
                nodes,
                clients_total: clients.len() as u64,
                clients: clients.into_iter().take(CLIENTS_LISTED_MAX).collect(),
                restricted,
            })
        })
        .await
    }
}

fn totals(prefix: &str, sums: holdfast_core::KeyTotals) -> KeyTotals {
    let holdfast_core::KeyTotals { keys, taken, never_expiring, bytes } = sums;
    KeyTotals { prefix: prefix.into(), keys, taken, never_expiring, bytes }
}
