//! The limits that a process's cgroup and its machine set.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// The usual place of the hierarchies.
const CGROUPS: &str = "/sys/fs/cgroup";

/// The reader's mounts, through which it also sees the cgroup of another process.
const MOUNTINFO: &str = "/proc/self/mountinfo";

/// The memory that this process may use, in bytes.
pub(super) fn own_memory() -> Option<u64> {
    Cgroup::read(&read_file("/proc/self/cgroup".as_ref()).unwrap_or_default(), read_file).memory()
}

#[allow(clippy::disallowed_methods, reason = "the kernel's files are not simulated")]
pub(super) fn read_file(path: &Path) -> Option<String> {
    // The path of some other mount need not be UTF-8.
    let bytes = fs::read(path).ok()?;
    Some(String::from_utf8_lossy(&bytes).into_owned())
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
        let mountinfo = read(Path::new(MOUNTINFO)).unwrap_or_default();
        let mounts: Vec<_> = mountinfo.lines().filter_map(Mount::parse).collect();

        let mut lowest = Self::default();
        for line in membership.lines() {
            let [_, controllers, path] = line.splitn(3, ':').collect::<Vec<_>>()[..] else {
                continue;
            };
            for directory in visible_directories(&mounts, controllers, Path::new(path)) {
                lowest.lower_to(|file| read(&directory.join(file)));
            }
        }
        lowest
    }

    /// Includes the limits in the files of one cgroup.
    fn lower_to(&mut self, read: impl Fn(&str) -> Option<String>) {
        // The values for "no limit", `max` and -1, do not parse.
        let word = |file: &str, index: usize| -> Option<u64> {
            read(file)?.split_whitespace().nth(index)?.parse().ok()
        };
        let lower = |known: &mut Option<u64>, limit: Option<u64>| {
            *known = known.iter().copied().chain(limit).min();
        };

        // Above `memory.high`, the kernel stalls the process instead of killing it.
        for file in ["memory.max", "memory.high", "memory.limit_in_bytes"] {
            lower(&mut self.memory, word(file, 0));
        }
        lower(&mut self.memory, read("memory.stat").as_deref().and_then(hierarchical_limit));

        let quota = word("cpu.max", 0).or_else(|| word("cpu.cfs_quota_us", 0));
        let period = word("cpu.max", 1).or_else(|| word("cpu.cfs_period_us", 0));
        let millicores = || quota?.checked_mul(1000)?.checked_div(period?);
        lower(&mut self.millicores, millicores());
        lower(&mut self.threads, word("pids.max", 0));
    }
}

/// Version 1 shows the lowest limit of all ancestors, even of those that a container cannot see.
fn hierarchical_limit(stat: &str) -> Option<u64> {
    stat.lines().find_map(|line| line.strip_prefix("hierarchical_memory_limit "))?.parse().ok()
}

/// The directories of a cgroup and of its ancestors, in each mount that shows it.
fn visible_directories(mounts: &[Mount<'_>], controllers: &str, cgroup: &Path) -> Vec<PathBuf> {
    let mut directories = Vec::new();
    let mut add = |mount_point: &Path, relative: &Path| {
        directories.extend(relative.ancestors().map(|ancestor| mount_point.join(ancestor)));
    };

    let mut is_mounted = false;
    for mount in mounts.iter().filter(|mount| mount.is_of(controllers)) {
        if let Ok(relative) = cgroup.strip_prefix(&mount.root) {
            add(&mount.point, relative);
            is_mounted = true;
        }
    }

    // Some sandboxes have the files, but list no such mount.
    if !is_mounted {
        add(&Path::new(CGROUPS).join(controllers), cgroup.strip_prefix("/").unwrap_or(cgroup));
    }
    directories
}

/// A mount of a cgroup hierarchy.
struct Mount<'a> {
    /// The cgroup that appears at `point`. In a container, it is often the container's own.
    root: PathBuf,
    point: PathBuf,
    /// The options of a hierarchy of version 1, which include its controllers.
    version_1_options: Option<&'a str>,
}

impl<'a> Mount<'a> {
    /// Parses `ID PARENT DEVICE ROOT POINT ... - TYPE SOURCE OPTIONS`. `None` for another file system.
    fn parse(line: &'a str) -> Option<Self> {
        let (mount, file_system) = line.split_once(" - ")?;
        let version_1_options = match file_system.split(' ').next()? {
            "cgroup" => file_system.rsplit(' ').next(),
            "cgroup2" => None,
            _ => return None,
        };

        let mut paths = mount.split(' ').skip(3).map(unescaped);
        Some(Self { root: paths.next()?, point: paths.next()?, version_1_options })
    }

    /// `controllers` is from `/proc/PID/cgroup`, where it is empty for version 2.
    fn is_of(&self, controllers: &str) -> bool {
        let Some(options) = self.version_1_options else { return controllers.is_empty() };
        controllers.split(',').all(|name| options.split(',').any(|option| option == name))
    }
}

/// The kernel writes four characters of a mount's paths in octal. systemd's names have backslashes.
fn unescaped(path: &str) -> PathBuf {
    let path = path.replace(r"\040", " ").replace(r"\011", "\t").replace(r"\012", "\n");
    path.replace(r"\134", r"\").into()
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
    fn limit_of_an_invisible_ancestor_counts() {
        let files = [
            (MOUNTINFO, "9 1 0:9 /ecs/task/1 /sys/fs/cgroup/memory ro - cgroup cgroup rw,memory"),
            ("memory/memory.limit_in_bytes", "9223372036854771712"),
            ("memory/memory.stat", "rss 0\nhierarchical_memory_limit 4096\ntotal_rss 0"),
        ];
        assert_eq!(cgroup("4:memory:/ecs/task/1\n", &files).memory, Some(4096));
    }

    #[test]
    fn throttling_limit_counts() {
        let files = [("a/memory.max", "2000"), ("a/memory.high", "max"), ("memory.high", "1000")];
        assert_eq!(cgroup("0::/a\n", &files).memory, Some(1000));
    }

    #[test]
    fn hierarchies_are_found_wherever_they_are_mounted() {
        let mounts = r"1 0 8:1 / / rw - ext4 /dev/sda1 rw
2 1 0:2 /a\134x2db /my\040groups rw shared:4 - cgroup2 none rw
3 1 0:2 /other /others rw - cgroup2 none rw
4 1 0:3 / /cpu rw - cgroup cgroup rw,cpuacct,cpu
bad";
        let files = [
            (MOUNTINFO, mounts),
            ("/my groups/node/memory.max", "1000"),
            ("/others/memory.max", "1"),
            ("/cpu/node/cpu.cfs_quota_us", "50000"),
            ("/cpu/node/cpu.cfs_period_us", "100000"),
        ];
        let expected = Cgroup { memory: Some(1000), millicores: Some(500), threads: None };
        assert_eq!(cgroup("1:cpu,cpuacct:/node\n0::/a\\x2db/node\n", &files), expected);
    }

    #[test]
    fn memory_of_the_machine_is_in_kibibytes() {
        assert_eq!(total_memory("MemTotal:  2 kB\nMemFree: 1 kB\n"), Some(2048));
    }
}
