//! Why a data directory can never take part in its cluster again, and what the operator should do.

/// The refusal file stores the message, so this opening is part of that file's format.
const DIVERGED: &str = "this node has diverged from its cluster: ";

/// Each variant has the cause, as one sentence.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum DirectoryRefusal {
    /// A member has refused the directory, and the node exits.
    ///
    /// The directory may still be the only good one, because copies that were started by mistake look newer.
    #[error(
        "{0}. Keep this data directory for now. First find and stop any copies of the nodes, such as booted disk snapshots. \
         If no working node has the data, run `holdfast recover` on the newest directory. Only when the cluster works without this one, \
         empty it and replace the node. See docs/operate/disk-rollbacks.md#recover-from-a-refused-data-directory"
    )]
    ByMember(String),
    /// The leader is missing entries that this node has committed. The node keeps running, only to report that.
    #[error(
        "{DIVERGED}{0}. Disks were rolled back to a snapshot, or copies of the nodes are running. The node has stopped serving \
         and voting. Stop the clients and any copies, keep all data directories, and follow the rollback runbook: \
         docs/operate/disk-rollbacks.md#recover-from-a-disk-rollback"
    )]
    Diverged(String),
}

impl DirectoryRefusal {
    /// Parses a message from a peer or from the refusal file. It drops the advice, which may come from an older version.
    pub(crate) fn parse(message: &str) -> Self {
        let cause = message.split_once(". ").map_or(message, |(cause, _)| cause);
        match cause.strip_prefix(DIVERGED) {
            Some(cause) => Self::Diverged(cause.into()),
            None => Self::ByMember(cause.into()),
        }
    }

    pub(crate) fn is_divergence(&self) -> bool {
        matches!(self, Self::Diverged(_))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_is_parsed_back() {
        for refusal in [DirectoryRefusal::ByMember("a: b".into()), DirectoryRefusal::Diverged("a: b".into())]
        {
            assert_eq!(DirectoryRefusal::parse(&refusal.to_string()), refusal);
        }
    }

    #[test]
    fn the_advice_of_an_older_version_is_replaced_and_emptying_comes_last() {
        let old = "node 1's data directory is an older copy. Stop the node that has this one, and delete the data directory";
        let message = DirectoryRefusal::parse(old).to_string();
        let steps = ["older copy", "stop any copies", "holdfast recover", "empty it"];
        assert!(steps.map(|step| message.find(step).unwrap()).is_sorted(), "{message}");
    }
}
