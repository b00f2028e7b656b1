//! Removing segments that are no longer needed.

use std::io;
use std::sync::{Arc, Mutex, MutexGuard};

use crate::runtime::env::{Disk, DiskLane, DiskOp};

/// Segments that wait for deletion, oldest first.
///
/// A gap between segments counts as damage, so each deletion is durable before the next. A failed one is retried first.
#[derive(Default)]
pub(super) struct Removal(Mutex<Vec<String>>);

impl Removal {
    /// Removes `files`, which are newer than all those before, on the bulk lane.
    pub(super) fn remove(self: &Arc<Self>, disk: &dyn Disk, files: Vec<String>) {
        if files.is_empty() {
            return;
        }
        let all = {
            let mut waiting = self.waiting();
            waiting.extend(files);
            waiting.clone()
        };
        let ops =
            all.iter().flat_map(|file| [DiskOp::Remove { file: file.clone() }, DiskOp::SyncDir]).collect();
        let removal = self.clone();
        disk.submit(DiskLane::Bulk, ops, Box::new(move |result| removal.over(&all, result)));
    }

    fn over(&self, files: &[String], result: io::Result<()>) {
        match result {
            Ok(()) => self.waiting().retain(|file| !files.contains(file)),
            Err(error) => {
                tracing::warn!(%error, "cannot remove purged log segments; will retry later")
            }
        }
    }

    fn waiting(&self) -> MutexGuard<'_, Vec<String>> {
        self.0.lock().expect("the mutex is not poisoned")
    }
}
