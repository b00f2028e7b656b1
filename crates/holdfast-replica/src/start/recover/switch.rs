//! Replaces a node's state atomically, with one rename as the commit point.
//!
//! The new state is staged in `recovered/`. The rename to `recovered.ready/` commits it. Its files then replace the old
//! ones, the identity file last. The rename to `recovered.done/` completes the switch. Every step is idempotent, so the
//! next open finishes an interrupted switch.

use std::fs::{self, File};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use crate::storage::disk::owner::{create_private_directory, give_to_owner_of};

const MAKING: &str = "recovered";
const READY: &str = "recovered.ready";
const DONE: &str = "recovered.done";

/// Creates an empty staging directory for the new state.
pub(super) fn begin(directory: &Path) -> io::Result<PathBuf> {
    let making = directory.join(MAKING);
    remove_directory(&making)?;
    create_private_directory(&making)?;
    Ok(making)
}

/// Commits the new state, which must be complete and durable.
pub(super) fn commit(directory: &Path) -> io::Result<()> {
    sync_directory(&directory.join(MAKING))?;
    fs::rename(directory.join(MAKING), directory.join(READY))?;
    sync_directory(directory)
}

/// Finishes a committed recovery and discards an uncommitted one. The data directory must be locked.
///
/// # Errors
/// If the disk fails. The call is safe to retry.
pub(crate) fn finish(directory: &Path) -> io::Result<()> {
    remove_directory(&directory.join(DONE))?;
    let ready = directory.join(READY);
    if ready.is_dir() {
        // The identity file is removed first and added last, so no node starts from a mixed state.
        let mut old = state_files(directory)?;
        old.sort_by_key(|name| !is_identity(name));
        for name in old {
            fs::remove_file(directory.join(name))?;
        }
        let mut new = state_files(&ready)?;
        new.sort_by_key(|name| is_identity(name));
        for name in new {
            link(&ready.join(&name), &directory.join(&name))?;
        }
        sync_directory(directory)?;
        fs::rename(&ready, directory.join(DONE))?;
        sync_directory(directory)?;
        remove_directory(&directory.join(DONE))?;
    }
    remove_directory(&directory.join(MAKING))
}

/// Whether a directory is missing, or is known to have neither state files nor a committed recovery.
pub fn has_no_state(directory: &Path) -> bool {
    match state_files(directory) {
        Ok(names) => names.is_empty() && !directory.join(READY).exists(),
        Err(error) => error.kind() == ErrorKind::NotFound,
    }
}

/// The names of the state files, without the node store and the lock file.
fn state_files(directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let Ok(name) = entry.file_name().into_string() else { continue };
        let is_state = is_identity(&name)
            || ["client-urls.", "lineage.", "log-", "refused.", "snap-"]
                .iter()
                .any(|kind| name.starts_with(kind));
        if is_state && entry.file_type()?.is_file() {
            names.push(name);
        }
    }
    names.sort_unstable();
    Ok(names)
}

fn is_identity(name: &str) -> bool {
    name.starts_with("identity.")
}

/// Hard-links a file, or copies it if the file system has no hard links.
fn link(from: &Path, to: &Path) -> io::Result<()> {
    match fs::hard_link(from, to) {
        Ok(()) => Ok(()),
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Err(error),
        Err(_) => {
            fs::copy(from, to)?;
            let copy = File::open(to)?;
            if let Some(directory) = to.parent() {
                give_to_owner_of(directory, &copy)?;
            }
            copy.sync_all()
        }
    }
}

fn remove_directory(directory: &Path) -> io::Result<()> {
    match fs::remove_dir_all(directory) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

fn sync_directory(directory: &Path) -> io::Result<()> {
    File::open(directory)?.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD: [(&str, &str); 4] =
        [("identity.hf", "old"), ("log-1.hf", "old"), ("log-2.hf", "old"), ("snap-1.hf", "old")];
    const NEW: [(&str, &str); 3] = [("identity.hf", "new"), ("log-1.hf", "new"), ("snap-7.hf", "new")];

    fn write(directory: &Path, files: &[(&str, &str)]) {
        fs::create_dir_all(directory).unwrap();
        files.iter().for_each(|(name, text)| fs::write(directory.join(name), text).unwrap());
    }

    fn state(directory: &Path) -> Vec<(String, String)> {
        let names = state_files(directory).unwrap();
        names
            .into_iter()
            .map(|name| (name.clone(), fs::read_to_string(directory.join(name)).unwrap()))
            .collect()
    }

    fn is(state: &[(String, String)], files: &[(&str, &str)]) -> bool {
        state.iter().map(|(name, text)| (&**name, &**text)).eq(files.iter().copied())
    }

    #[test]
    fn a_recovery_interrupted_before_the_rename_keeps_the_old_state() {
        let place = tempfile::tempdir().unwrap();
        write(place.path(), &OLD);
        write(&begin(place.path()).unwrap(), &NEW[1..]);
        finish(place.path()).unwrap();
        assert!(is(&state(place.path()), &OLD));
        assert!(!place.path().join(MAKING).exists());
    }

    /// Simulates a power cut after each removed old file and each added new file.
    #[test]
    fn a_recovery_interrupted_after_the_rename_has_the_new_state() {
        let (mut old, mut new) = (OLD.to_vec(), NEW.to_vec());
        old.sort_by_key(|(name, _)| !is_identity(name));
        new.sort_by_key(|(name, _)| is_identity(name));
        let cuts = (0..=old.len()).map(|gone| (gone, 0)).chain((1..=new.len()).map(|come| (old.len(), come)));
        for (gone, come) in cuts {
            let place = tempfile::tempdir().unwrap();
            write(place.path(), &[("other", "kept")]);
            write(place.path(), &old[gone..]);
            write(&begin(place.path()).unwrap(), &new);
            commit(place.path()).unwrap();
            for (name, _) in &new[..come] {
                link(&place.path().join(READY).join(name), &place.path().join(name)).unwrap();
            }
            finish(place.path()).unwrap();
            finish(place.path()).unwrap();
            assert!(is(&state(place.path()), &NEW), "{gone} gone, {come} come");
            assert!(place.path().join("other").exists() && !place.path().join(DONE).exists());
        }
    }

    #[test]
    fn leftovers_of_an_interrupted_recovery_are_removed() {
        let place = tempfile::tempdir().unwrap();
        write(place.path(), &NEW);
        write(&place.path().join(DONE), &NEW);
        finish(place.path()).unwrap();
        assert!(is(&state(place.path()), &NEW) && !place.path().join(DONE).exists());
    }
}
