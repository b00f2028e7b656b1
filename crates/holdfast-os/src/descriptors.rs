//! The limit of open files.

use std::io;

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// `OPEN_MAX` of macOS, which reports no hard limit but refuses an unlimited soft one.
const WITHOUT_HARD_LIMIT: u64 = 10_240;

/// How many descriptors the operating system allows this process; none if unlimited.
pub fn descriptors_max() -> Option<u64> {
    getrlimit(Resource::Nofile).current
}

/// Raises the soft limit of open files to the hard one, and returns it.
///
/// Most programs are started with a soft limit of 1,024 or less, for the sake of those that call `select`.
///
/// # Errors
/// Returns the OS error and leaves the limit unchanged.
pub fn raise_descriptor_limit() -> io::Result<u64> {
    let limit = raised(getrlimit(Resource::Nofile));
    setrlimit(Resource::Nofile, limit)?;
    Ok(limit.current.unwrap_or(u64::MAX))
}

fn raised(limit: Rlimit) -> Rlimit {
    Rlimit { current: limit.maximum.or(limit.current.map(|soft| soft.max(WITHOUT_HARD_LIMIT))), ..limit }
}

/// Counts the entries of the directory that lists the descriptors.
///
/// Excludes the descriptor used for the listing. `EMFILE` means that the count has reached the limit.
pub(crate) fn count_in(directory: &str) -> Option<u64> {
    match std::fs::read_dir(directory) {
        Ok(open) => Some((open.count() as u64).saturating_sub(1)),
        Err(error) if error.raw_os_error() == Some(libc::EMFILE) => descriptors_max(),
        Err(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_soft_limit_rises_also_without_a_hard_one_and_never_falls() {
        let soft = |current, maximum| raised(Rlimit { current, maximum }).current;
        assert_eq!(soft(Some(1_024), Some(4_096)), Some(4_096));
        assert_eq!(soft(Some(256), None), Some(10_240));
        assert_eq!(soft(Some(50_000), None), Some(50_000));
        assert_eq!(soft(None, None), None);
    }
}
