//! Chooses this node's memory budget from the limits of its process, and explains the choice in the log.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::format_bytes;
use holdfast_service::Service;

use crate::config::TableBudget;

/// This node's own budget for the lock table.
pub(super) struct NodeBudget {
    pub(super) bytes: Option<u64>,
    /// The budget and its source.
    description: String,
    warnings: Vec<String>,
}

impl NodeBudget {
    /// Reads the current limits from `/proc` and `/sys`.
    pub(super) fn read(setting: TableBudget) -> Self {
        let limits = [
            (holdfast_os::memory_max(), "the cgroup's memory limit"),
            (holdfast_os::memory_hierarchical_max(), "the cgroup's hierarchical_memory_limit"),
            (holdfast_os::physical_memory(), "the machine's memory"),
        ];
        let known = limits.into_iter().filter_map(|(bytes, source)| Some((bytes?, source)));
        Self::within(setting, known.min_by_key(|(bytes, _)| *bytes), holdfast_os::memory_high())
    }

    fn within(setting: TableBudget, limit: Option<(u64, &str)>, high: Option<u64>) -> Self {
        let bytes = setting.within(limit.map(|(bytes, _)| bytes));
        let source = match (setting, limit) {
            (TableBudget::Fixed(_) | TableBudget::Off, _) => "set by table_max_memory".into(),
            (TableBudget::Derived { .. }, Some((limit, name))) => {
                format!("derived from {name} of {}", format_bytes(limit))
            }
            (TableBudget::Derived { .. }, None) => "because the memory limit is unknown".into(),
        };
        let size = bytes.map_or_else(|| "off".into(), format_bytes);
        let warning = |(limit, name): (u64, &str), effect: &str| {
            // A follower that catches up from a snapshot holds two tables.
            bytes.filter(|bytes| *bytes >= limit / 2)?;
            let advised_mib = TableBudget::Derived { nodes: 1 }.within(Some(limit))? >> 20;
            Some(format!(
                "the lock table's memory budget of {size} does not fit under {name} of {}. A node can need more than \
                 twice its budget, so it may be {effect} before the table is full. Give the node more memory, or set \
                 table_max_memory to {advised_mib}MiB",
                format_bytes(limit)
            ))
        };
        let killed = limit.and_then(|limit| warning(limit, "killed"));
        let throttled =
            high.and_then(|high| warning((high, "the cgroup's memory.high (MemoryHigh=)"), "throttled"));
        Self {
            bytes,
            description: format!("the lock table's memory budget is {size}, {source}"),
            warnings: killed.into_iter().chain(throttled).collect(),
        }
    }

    pub(super) fn log_changes(&self, node_id: u64, previous: Option<&Self>) {
        if previous.is_none_or(|previous| previous.description != self.description) {
            tracing::info!(node_id, "{}", self.description);
        }
        for warning in &self.warnings {
            if previous.is_none_or(|previous| !previous.warnings.contains(warning)) {
                tracing::warn!(node_id, "{warning}");
            }
        }
    }

    /// Updates the budget when the memory limit of the running node changes.
    pub(super) async fn follow(mut self, service: Arc<Service>, setting: TableBudget) -> Infallible {
        loop {
            tokio::time::sleep(Duration::from_secs(1)).await;
            if let Ok(current) = tokio::task::spawn_blocking(move || Self::read(setting)).await {
                current.log_changes(service.node_id(), Some(&self));
                service.set_table_bytes_max(current.bytes);
                self = current;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DERIVED: TableBudget = TableBudget::Derived { nodes: 1 };
    const LIMIT: Option<(u64, &str)> = Some((1 << 30, "the limit"));

    #[test]
    fn every_machine_has_a_default_budget() {
        assert!(NodeBudget::read(DERIVED).bytes.is_some());
    }

    #[test]
    fn memory_high_causes_a_warning_but_does_not_lower_the_budget() {
        let budget = NodeBudget::within(DERIVED, LIMIT, Some(400 << 20));
        assert!(budget.description.ends_with("is 256.0 MiB, derived from the limit of 1.0 GiB"));
        assert!(
            matches!(&budget.warnings[..], [only] if only.contains("memory.high") && only.ends_with(" 80MiB"))
        );
        assert!(NodeBudget::within(DERIVED, LIMIT, Some(900 << 20)).warnings.is_empty());
    }

    #[test]
    fn a_configured_budget_gets_a_warning_unless_two_tables_fit() {
        let warnings = |setting| NodeBudget::within(setting, LIMIT, None).warnings.len();
        assert_eq!([300, 512, 2_048].map(|mib| warnings(TableBudget::Fixed(mib << 20))), [0, 1, 1]);
        assert_eq!(warnings(TableBudget::Off), 0);
    }
}
