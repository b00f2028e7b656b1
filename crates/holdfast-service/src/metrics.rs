//! The service's Prometheus metrics. No label ever carries the name of a lock.

mod access;
mod backups;
mod locks;
mod redis;
mod writer;

use prometheus_client::registry::Registry;

pub(crate) use self::access::{AccessMetrics, CALLER_SERIES_MAX, IssuerStatus, Refusals};
pub(crate) use self::backups::BackupMetrics;
pub(crate) use self::locks::{AcquireCounter, LockMetrics, LockScrape};
pub use self::redis::RedisMetrics;
pub(crate) use self::redis::RedisScrape;
pub use self::writer::MetricWriter;

/// The values of one scrape.
#[derive(Debug)]
pub struct ServiceMetrics {
    pub(crate) locks: LockScrape,
    pub(crate) backups: BackupMetrics,
    pub(crate) access: AccessMetrics,
    pub(crate) redis: RedisScrape,
}

impl ServiceMetrics {
    /// Registers these metrics for the scrape.
    pub fn register(self, registry: &mut Registry) {
        registry.register_collector(Box::new(self.locks));
        registry.register_collector(Box::new(self.backups));
        registry.register_collector(Box::new(self.access));
        registry.register_collector(Box::new(self.redis));
    }
}
