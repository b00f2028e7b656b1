//! Memory sizes in options, and the lock table's budget.

use super::ConfigError;

/// The memory that a node needs beside its lock tables.
const RESERVED_BYTES: u64 = 256 << 20;

/// The lock table's memory budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableBudget {
    /// The budget is derived from the cgroup's limit, or else from the machine's memory.
    Derived {
        /// The number of nodes in this process, which share the limit.
        nodes: u64,
    },
    /// The operator has set this many bytes.
    Fixed(u64),
    /// The node has no budget of its own.
    Off,
}

impl TableBudget {
    pub(super) fn parse(text: Option<&str>) -> Result<Self, ConfigError> {
        match text.map(str::trim) {
            None => Ok(Self::Derived { nodes: 1 }),
            Some("off") => Ok(Self::Off),
            Some(text) => parse_size(text).map(Self::Fixed).map_err(|what| {
                ConfigError::new("table_max_memory", format_args!("must be `off` or {what}"))
            }),
        }
    }

    /// Two tables must fit, because a follower loads the leader's snapshot before it drops its own table. The third
    /// share is for clients, log entries and snapshots in progress (docs/design/memory-budget.md).
    pub(crate) fn within(self, limit: Option<u64>) -> Option<u64> {
        match self {
            Self::Derived { nodes } => {
                let share = limit? / nodes;
                Some((share / 5).max(share.saturating_sub(RESERVED_BYTES) / 3))
            }
            Self::Fixed(bytes) => Some(bytes),
            Self::Off => None,
        }
    }
}

/// Parses a size such as `512MiB`. The error describes what was expected.
pub(super) fn parse_size(text: &str) -> Result<u64, String> {
    let bytes =
        [("KiB", 1 << 10), ("MiB", 1 << 20), ("GiB", 1 << 30)].into_iter().find_map(|(unit, factor)| {
            text.trim().strip_suffix(unit)?.trim_end().parse::<u64>().ok()?.checked_mul(factor)
        });
    bytes
        .filter(|bytes| *bytes > 0)
        .ok_or_else(|| format!("a whole number above 0 with KiB, MiB or GiB, like 512MiB, got `{text}`"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_default_budget_leaves_room_for_a_second_table() {
        let mib = |nodes, limit: u64| TableBudget::Derived { nodes }.within(Some(limit << 20)).unwrap() >> 20;
        assert_eq!([128, 512, 1_024, 2_048, 4_096].map(|limit| mib(1, limit)), [25, 102, 256, 597, 1_280]);
        assert_eq!(mib(3, 1_536), 102);
    }

    #[test]
    fn the_option_sets_the_budget_or_turns_it_off() {
        let bytes = |text| TableBudget::parse(Some(text)).map(|budget| budget.within(Some(1 << 20)));
        assert_eq!((bytes("2GiB"), bytes("off")), (Ok(Some(2 << 30)), Ok(None)));
        for text in ["0", "0MiB", "512", "1.5GiB", "none"] {
            assert!(bytes(text).unwrap_err().what.starts_with("must be `off` or a whole number"), "{text}");
        }
    }
}
