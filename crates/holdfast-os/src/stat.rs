//! What the operating system reports about a file and about this process.

/// Device and inode number.
pub type FileId = (u64, u64);

/// The id in the result of `stat` or `fstat`.
#[allow(clippy::unnecessary_cast, reason = "the device number is an `i32` on macOS")]
pub fn file_id(stat: &rustix::fs::Stat) -> FileId {
    (stat.st_dev as u64, stat.st_ino)
}

/// The resource usage of this process.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct ProcessStat {
    /// In user and in system mode.
    pub cpu_seconds: f64,
    /// Memory that is in RAM.
    pub resident_bytes: u64,
    /// Memory that is mapped.
    pub virtual_bytes: u64,
    /// How many threads run or wait.
    pub threads: u64,
    /// In seconds since 1970.
    pub started_at: Option<f64>,
}
