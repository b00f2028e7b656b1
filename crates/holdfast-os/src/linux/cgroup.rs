//! The memory limits of this process's cgroups. These functions read files, so they block.

use std::fs;
use std::path::Path;

/// cgroup v1 reports "unlimited" as a number near 2^63.
const UNLIMITED: u64 = 1 << 60;

/// The smallest memory limit of the cgroups that this process can see, in bytes; none if unlimited.
pub fn memory_max() -> Option<u64> {
    [V1_MAX, V2_MAX].iter().filter_map(|limit| limit.smallest(read_file)).min()
}

/// The memory limit under cgroup v1, including that of a parent which the container cannot see, as in an ECS task.
pub fn memory_hierarchical_max() -> Option<u64> {
    V1_HIERARCHICAL.smallest(read_file)
}

/// The memory use above which cgroup v2 throttles this process, in bytes; none if unlimited.
pub fn memory_high() -> Option<u64> {
    V2_HIGH.smallest(read_file)
}

const V1_MAX: Limit = Limit { controller: "memory", file: "memory.limit_in_bytes", label: "" };
const V1_HIERARCHICAL: Limit =
    Limit { controller: "memory", file: "memory.stat", label: "hierarchical_memory_limit " };
const V2_MAX: Limit = Limit { controller: "", file: "memory.max", label: "" };
const V2_HIGH: Limit = Limit { controller: "", file: "memory.high", label: "" };

/// Where the kernel reports a limit.
struct Limit {
    /// The name in `/proc/self/cgroup` and under `/sys/fs/cgroup`, which is empty for cgroup v2.
    controller: &'static str,
    file: &'static str,
    /// The text before the number.
    label: &'static str,
}

impl Limit {
    /// Reads this process's cgroup and all of its parents. A container may have its own cgroup mounted as the root.
    fn smallest(&self, read: impl Fn(&Path) -> Option<String>) -> Option<u64> {
        let groups = read(Path::new("/proc/self/cgroup"))?;
        let group = groups.lines().find_map(|line| {
            let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
            controllers.split(',').any(|controller| controller == self.controller).then_some(group)
        })?;
        let root = Path::new("/sys/fs/cgroup").join(self.controller);
        let limits = Path::new(group.trim_start_matches('/')).ancestors().filter_map(|group| {
            let text = read(&root.join(group).join(self.file))?;
            text.lines().find_map(|line| line.strip_prefix(self.label))?.trim().parse::<u64>().ok()
        });
        limits.min().filter(|limit| *limit < UNLIMITED)
    }
}

fn read_file(path: &Path) -> Option<String> {
    fs::read_to_string(path).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn limits(files: &[(&str, &str)]) -> [Option<u64>; 4] {
        let read = |path: &Path| {
            files.iter().find(|(name, _)| Path::new(name) == path).map(|(_, text)| format!("{text}\n"))
        };
        [V1_MAX, V1_HIERARCHICAL, V2_MAX, V2_HIGH].map(|limit| limit.smallest(read))
    }

    #[test]
    fn the_limit_of_an_ecs_task_is_found_in_the_statistics() {
        let files = [
            ("/proc/self/cgroup", "4:memory:/ecs/task/container"),
            ("/sys/fs/cgroup/memory/memory.limit_in_bytes", "9223372036854771712"),
            (
                "/sys/fs/cgroup/memory/memory.stat",
                "rss 7\nhierarchical_memory_limit 512\nhierarchical_memsw_limit 9",
            ),
        ];
        assert_eq!(limits(&files), [None, Some(512), None, None]);
    }

    #[test]
    fn the_smallest_limit_of_a_group_and_its_parents_applies() {
        let files = [
            ("/proc/self/cgroup", "8:pids:/other\n7:cpu,memory:/a:b\n0::/slice/unit"),
            ("/sys/fs/cgroup/memory/a:b/memory.limit_in_bytes", "100"),
            ("/sys/fs/cgroup/slice/memory.max", "300"),
            ("/sys/fs/cgroup/slice/memory.high", "200"),
            ("/sys/fs/cgroup/slice/unit/memory.max", "400"),
            ("/sys/fs/cgroup/slice/unit/memory.high", "max"),
        ];
        assert_eq!(limits(&files), [Some(100), None, Some(300), Some(200)]);
    }
}
