//! Records the ports of a development cluster in its data directory, because its nodes remember each other's addresses.

use std::io::ErrorKind;
use std::path::Path;

use crate::error::ServeError;

/// Stored next to the nodes' data directories.
const FILE: &str = "dev-cluster";

/// How a data directory's cluster was started. It can only be started again in the same way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PortLayout {
    pub(super) nodes: u16,
    /// The first node's client port. 0 picks random ports, so the cluster cannot be restarted.
    pub(super) base_port: u16,
}

impl PortLayout {
    /// Fails if the data directory has a cluster that would look for its nodes at other ports.
    ///
    /// # Errors
    /// The refusal says how the cluster can be started, if it can.
    pub(super) fn check(self, directory: &Path) -> Result<(), ServeError> {
        let stored = match Self::load(directory)? {
            Some(stored) if stored == self && self.base_port != 0 => return Ok(()),
            None if self.base_port != 0 || !directory.join("node-1").exists() => return Ok(()),
            stored => stored,
        };
        let advice = match stored {
            Some(Self { base_port: 0, .. }) => {
                "on random ports, so it cannot be restarted: use another data directory, and set --base-port if you want \
                 to restart the new cluster later"
                .into()
            }
            Some(Self { nodes, base_port }) => format!(
                "with --nodes {nodes} --base-port {base_port}: pass the same flags, or use another data directory"
            ),
            None => "on unknown ports: pass its original --base-port, or use another data directory".into(),
        };
        let what = format!("{} already contains a cluster that was started {advice}", directory.display());
        Err(ServeError::Refused(what))
    }

    /// Saves the port layout in the data directory.
    ///
    /// # Errors
    /// Fails if the directory cannot be created or written to.
    pub(super) fn save(self, directory: &Path) -> Result<(), ServeError> {
        let Self { nodes, base_port } = self;
        std::fs::create_dir_all(directory).map_err(ServeError::Directory)?;
        std::fs::write(directory.join(FILE), format!("{nodes} {base_port}\n")).map_err(ServeError::Directory)
    }

    fn load(directory: &Path) -> Result<Option<Self>, ServeError> {
        let text = match std::fs::read_to_string(directory.join(FILE)) {
            Ok(text) => text,
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            Err(error) => return Err(ServeError::Directory(error)),
        };
        let numbers = text.trim_end().split_once(' ');
        // A truncated file is ignored.
        Ok(numbers.and_then(|(nodes, port)| {
            Some(Self { nodes: nodes.parse().ok()?, base_port: port.parse().ok()? })
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(shape: PortLayout, directory: &Path) -> String {
        shape.check(directory).unwrap_err().to_string()
    }

    #[test]
    fn a_dev_cluster_restarts_only_with_its_original_nodes_and_ports() {
        let directory = tempfile::tempdir().unwrap();
        let first = PortLayout { nodes: 3, base_port: 7301 };
        first.check(directory.path()).unwrap();
        first.save(directory.path()).unwrap();
        first.check(directory.path()).unwrap();
        for other in [
            PortLayout { base_port: 0, ..first },
            PortLayout { base_port: 7401, ..first },
            PortLayout { nodes: 1, ..first },
        ] {
            assert!(refusal(other, directory.path()).contains("--nodes 3 --base-port 7301"), "{other:?}");
        }
    }

    #[test]
    fn a_cluster_on_free_ports_does_not_start_again() {
        let directory = tempfile::tempdir().unwrap();
        let free = PortLayout { nodes: 3, base_port: 0 };
        free.check(directory.path()).unwrap();
        free.save(directory.path()).unwrap();
        for again in [free, PortLayout { base_port: 7301, ..free }] {
            assert!(refusal(again, directory.path()).contains("use another data directory"), "{again:?}");
        }
    }

    #[test]
    fn free_ports_are_refused_for_a_node_of_unknown_ports() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir(directory.path().join("node-1")).unwrap();
        assert!(refusal(PortLayout { nodes: 3, base_port: 0 }, directory.path()).contains("--base-port"));
    }
}
