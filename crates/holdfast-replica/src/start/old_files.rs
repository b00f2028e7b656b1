//! Takes other users' access away from files that a release older than 0.15.0 created, because they are still written.

use std::fs::{self, DirEntry, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::Path;

const OTHERS: u32 = 0o007;

/// Changes only the node's own files and its node store, and only if other users can enter the data directory.
/// A failure is logged: the file may belong to another member of the group, or the file system may have no modes.
pub(super) fn close_to_others(directory: &Path) {
    let (Ok(found), Ok(entries)) = (fs::metadata(directory), fs::read_dir(directory)) else { return };
    if found.mode() & OTHERS == 0 {
        return;
    }
    let failures: Vec<_> = entries.flatten().filter_map(|entry| close(&entry, found.uid()).err()).collect();
    if let Some(error) = failures.first() {
        tracing::warn!(
            directory = %directory.display(),
            %error,
            "other users may be able to read the data files: run `chmod o-rwx` on the data directory"
        );
    }
}

fn close(entry: &DirEntry, directory_owner: u32) -> io::Result<()> {
    let (name, found) = (entry.file_name(), entry.metadata()?);
    let name = name.to_string_lossy();
    // The witness has no names or values, and is replaced every second.
    let is_data = found.is_file() && name.ends_with(".hf") && name != "witness.hf";
    let is_store = found.is_dir() && (name == "node-store" || name.starts_with("node-store.damaged-"));
    if !(is_data || is_store) || found.mode() & OTHERS == 0 {
        return Ok(());
    }
    if found.uid() == 0 && directory_owner != 0 {
        return Err(io::Error::other(format!(
            "{name} belongs to root, so the service user needs that access"
        )));
    }
    // Through a descriptor, because `chmod` would follow a symbolic link that has just replaced the file.
    let file = File::options().read(true).custom_flags(libc::O_NOFOLLOW).open(entry.path())?;
    file.set_permissions(Permissions::from_mode(file.metadata()?.mode() & !OTHERS))
}
