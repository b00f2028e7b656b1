//! The leaders' decisions, in an SQLite file that checks the fence.
//!
//! A deposed leader may not know it yet. Once the store has seen the next leader's fence, it rejects all older ones.

use std::path::Path;
use std::time::Duration;

use rusqlite::{Connection, params};

/// SQLite lets one process write at a time.
const BUSY_TIMEOUT: Duration = Duration::from_secs(10);

const TABLES: &str = "
    CREATE TABLE IF NOT EXISTS decisions (number INTEGER PRIMARY KEY, fence INTEGER NOT NULL, leader TEXT NOT NULL);
    CREATE INDEX IF NOT EXISTS by_fence ON decisions (fence);";

/// One statement, so that no newer leader writes between the check and the insert.
const DECIDE: &str = "
    INSERT INTO decisions (fence, leader) SELECT ?1, ?2 WHERE NOT EXISTS (SELECT 1 FROM decisions WHERE fence > ?1)";

#[derive(Debug)]
pub(crate) struct Decisions(Connection);

impl Decisions {
    /// Opens the file, or creates it.
    pub(crate) fn open(file: &Path) -> rusqlite::Result<Self> {
        let connection = Connection::open(file)?;
        connection.busy_timeout(BUSY_TIMEOUT)?;
        connection.execute_batch(&format!("BEGIN IMMEDIATE; {TABLES} COMMIT;"))?;
        Ok(Self(connection))
    }

    /// Records a decision. Returns `false`, and changes nothing, if the store has seen a newer fence.
    pub(crate) fn decide(&mut self, fence: u64, leader: &str) -> rusqlite::Result<bool> {
        let fence = i64::try_from(fence).expect("a fence is below 2^53");
        Ok(self.0.execute(DECIDE, params![fence, leader])? == 1)
    }

    /// The leader of each decision, in order.
    pub(crate) fn leaders(&self) -> rusqlite::Result<Vec<String>> {
        self.0
            .prepare("SELECT leader FROM decisions ORDER BY number")?
            .query_map([], |row| row.get(0))?
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stale_fence_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("decisions.db");
        let (mut old, mut new) = (Decisions::open(&file).unwrap(), Decisions::open(&file).unwrap());
        assert!(old.decide(4, "old").unwrap());
        assert!(new.decide(6, "new").unwrap());
        assert!(!old.decide(4, "old").unwrap());
        assert!(new.decide(6, "new").unwrap());
        assert_eq!(new.leaders().unwrap(), ["old", "new", "new"]);
    }
}
