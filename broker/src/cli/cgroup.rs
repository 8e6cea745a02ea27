//! The limits that a process's cgroup and its machine set.

use std::{fs, path::Path};

const CGROUPS: &str = "/sys/fs/cgroup";

/// The memory that this process may use, in bytes.
pub(super) fn own_memory() -> Option<u64> {
    Cgroup::read(&read_file("/proc/self/cgroup".as_ref()).unwrap_or_default(), read_file).memory()
}

pub(super) fn read_file(path: &Path) -> Option<String> {
    fs::read_to_string(path).ok()
}

fn total_memory(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    line.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1024)
}

/// The lowest limits of a process's cgroup and of its ancestors.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Cgroup {
    memory: Option<u64>,
    pub(super) millicores: Option<u64>,
    pub(super) threads: Option<u64>,
}

impl Cgroup {
    /// The lower of the cgroup's limit and the machine's memory.
    pub(super) fn memory(&self) -> Option<u64> {
        let machine = read_file("/proc/meminfo".as_ref()).and_then(|text| total_memory(&text));
        machine.into_iter().chain(self.memory).min()
    }

    /// `membership` is the text of `/proc/PID/cgroup`, for cgroups of version 1 or 2.
    pub(super) fn read(membership: &str, read: impl Fn(&Path) -> Option<String>) -> Self {
        let mut lowest = Self::default();
        for line in membership.lines() {
            let [_, hierarchy, path] = line.splitn(3, ':').collect::<Vec<_>>()[..] else {
                continue;
            };
            for group in Path::new(path.trim_start_matches('/')).ancestors() {
                let directory = Path::new(CGROUPS).join(hierarchy).join(group);
                // The values for "no limit", `max` and -1, do not parse.
                let word = |file: &str, index: usize| -> Option<u64> {
                    read(&directory.join(file))?.split_whitespace().nth(index)?.parse().ok()
                };
                let quota = word("cpu.max", 0).or_else(|| word("cpu.cfs_quota_us", 0));
                let period = word("cpu.max", 1).or_else(|| word("cpu.cfs_period_us", 0));
                let millicores = || quota?.checked_mul(1000)?.checked_div(period?);
                let lower = |known: &mut Option<u64>, limit: Option<u64>| {
                    *known = known.iter().copied().chain(limit).min();
                };
                lower(&mut lowest.memory, word("memory.max", 0));
                lower(&mut lowest.memory, word("memory.limit_in_bytes", 0));
                lower(&mut lowest.millicores, millicores());
                lower(&mut lowest.threads, word("pids.max", 0));
            }
        }
        lowest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cgroup(membership: &str, files: &[(&str, &str)]) -> Cgroup {
        Cgroup::read(membership, |path| {
            let file = files.iter().find(|(name, _)| Path::new(CGROUPS).join(name) == path);
            file.map(|(_, text)| format!("{text}\n"))
        })
    }

    #[test]
    fn lowest_limit_of_the_cgroup_and_its_ancestors_counts() {
        let files = [
            ("a/b/memory.max", "max"),
            ("a/memory.max", "1000"),
            ("memory.max", "2000"),
            ("a/b/cpu.max", "50000 100000"),
            ("a/cpu.max", "max 100000"),
            ("a/b/pids.max", "max"),
        ];
        let expected = Cgroup { memory: Some(1000), millicores: Some(500), threads: None };
        assert_eq!(cgroup("0::/a/b\n", &files), expected);
    }

    #[test]
    fn version_1_cgroup_is_found_at_the_root_of_a_container() {
        let files = [
            ("memory/memory.limit_in_bytes", "4096"),
            ("cpu,cpuacct/cpu.cfs_quota_us", "-1"),
            ("cpu,cpuacct/cpu.cfs_period_us", "100000"),
            ("pids/pids.max", "100"),
        ];
        let membership = "4:memory:/docker/1\n3:pids:/docker/1\n2:cpu,cpuacct:/docker/1\nbad\n";
        let expected = Cgroup { memory: Some(4096), millicores: None, threads: Some(100) };
        assert_eq!(cgroup(membership, &files), expected);
    }

    #[test]
    fn memory_of_the_machine_is_in_kibibytes() {
        assert_eq!(total_memory("MemTotal:  2 kB\nMemFree: 1 kB\n"), Some(2048));
    }
}
