//! Replaces each file atomically.

use std::fs;
use std::io::{self, Write};
use std::path::Path;

use tempfile::NamedTempFile;

use crate::files::{CA_KEY, FolderError, TLS_KEY};

/// Writes all files first and renames them afterwards, so a full disk does not separate a key from its certificate.
pub(super) fn write_files(directory: &Path, files: &[(&str, &[u8])]) -> Result<(), FolderError> {
    let write = || -> io::Result<()> {
        fs::create_dir_all(directory)?;
        let staged = files.iter().map(|(name, bytes)| Ok((name, stage(directory, name, bytes)?)));
        for (name, file) in staged.collect::<io::Result<Vec<_>>>()? {
            file.persist(directory.join(name))?;
        }
        Ok(())
    };
    write().map_err(|error| {
        FolderError::new(directory, format!("cannot be written: {error}"), "Choose a writable directory")
    })
}

fn stage(directory: &Path, name: &str, bytes: &[u8]) -> io::Result<NamedTempFile> {
    let mut file = NamedTempFile::new_in(directory)?;
    file.write_all(bytes)?;
    let mode = if name == TLS_KEY || name == CA_KEY { 0o600 } else { 0o644 };
    #[cfg(unix)]
    set_access(file.as_file(), &directory.join(name), mode)?;
    file.as_file().sync_all()?;
    Ok(file)
}

/// A replaced file keeps its owner and mode: a node must still read a key that root has renewed.
#[cfg(unix)]
fn set_access(file: &fs::File, replaced: &Path, mode_if_new: u32) -> io::Result<()> {
    use std::os::unix::fs::{MetadataExt, PermissionsExt, fchown};

    let Ok(old) = fs::metadata(replaced) else {
        return file.set_permissions(fs::Permissions::from_mode(mode_if_new));
    };
    fchown(file, Some(old.uid()), Some(old.gid()))?;
    file.set_permissions(old.permissions())
}
