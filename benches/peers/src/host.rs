//! Reads the machine's CPU steal and available memory.

use std::io;

/// The machine's CPU time since boot, in clock ticks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CpuTime {
    all: u64,
    /// The time that the hypervisor gave to other guests.
    stolen: u64,
}

impl CpuTime {
    pub(crate) fn now() -> io::Result<Self> {
        let stat = std::fs::read_to_string("/proc/stat")?;
        Self::read(&stat).ok_or_else(|| io::Error::other("/proc/stat does not begin with CPU times"))
    }

    /// Parses `user nice system idle iowait irq softirq steal`. Later fields are already included in these; see
    /// proc_stat(5).
    fn read(stat: &str) -> Option<Self> {
        let times = stat.lines().next()?.strip_prefix("cpu ")?.split_whitespace().take(8);
        let times: Vec<u64> = times.map(|time| time.parse().ok()).collect::<Option<_>>()?;
        Some(Self { all: times.iter().sum(), stolen: *times.get(7)? })
    }

    /// The fraction of CPU time that was stolen since `before`, from 0 to 1.
    pub(crate) fn stolen_since(self, before: Self) -> f64 {
        (self.stolen - before.stolen) as f64 / (self.all - before.all).max(1) as f64
    }
}

/// The memory that programs can still get.
pub(crate) fn available_bytes() -> io::Result<u64> {
    let text = std::fs::read_to_string("/proc/meminfo")?;
    let kib = |line: &str| line.strip_prefix("MemAvailable:")?.split_whitespace().next()?.parse::<u64>().ok();
    Ok(1_024
        * text.lines().find_map(kib).ok_or_else(|| io::Error::other("/proc/meminfo lacks MemAvailable"))?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cpu_steal_is_read_from_proc_stat() {
        let read = |line: &str| CpuTime::read(&format!("{line}\ncpu0 1 2 3 4 5 6 7 8 9 10\n"));
        let before = read("cpu  100 0 50 800 10 0 20 20 7 0").unwrap();
        let after = read("cpu  130 0 70 820 10 0 20 30 9 0").unwrap();
        assert!((after.stolen_since(before) - 0.125).abs() < 1e-9);
        assert_eq!(after.stolen_since(after), 0.0);
        assert_eq!(read("cpu  100 0 50 800 10 0 20"), None);
        assert_eq!(read("intr 1"), None);
    }
}
