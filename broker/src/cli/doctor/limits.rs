//! Checks the limits on open files, memory, CPU time and threads.
//!
//! A service has other limits than the operator's shell, so those of the running node are preferred.

use std::{fs, path::Path};

use rustix::process::{Resource, getrlimit};

use base::config::BrokerConfig;

use super::finding::{Finding, Size};

/// The stores, the runtimes and the links between nodes need up to half of this many descriptors.
const OPEN_FILES_MIN: u64 = 512;

/// This many descriptors allow about 4,000 client connections.
const OPEN_FILES_ADVISED: u64 = 8192;

/// A node's stores and buffers outgrow less than this even under a light load.
const MEMORY_MIN: u64 = 128 << 20;

/// The budget for responses, which no key changes.
const RESPONSE_BYTES: u64 = 512 << 20;

/// The blocking pool grows to 512 threads while a disk is slow.
const THREADS_ADVISED: u64 = 1024;

const CGROUPS: &str = "/sys/fs/cgroup";

/// `pid` is the running node's, if it is known.
pub(super) fn check(config: &BrokerConfig, pid: Option<u32>) -> Vec<Finding> {
    let read = |path: &Path| fs::read_to_string(path).ok();
    let of_node = pid.and_then(|pid| {
        let read = |file| read(format!("/proc/{pid}/{file}").as_ref());
        Some((format!("process {pid}"), open_files_limit(&read("limits")?), read("cgroup")))
    });
    // A node raises its soft limit to the hard limit.
    let (subject, open_files, membership) = of_node.unwrap_or_else(|| {
        (String::new(), getrlimit(Resource::Nofile).maximum, read("/proc/self/cgroup".as_ref()))
    });
    let cgroup = Cgroup::read(&membership.unwrap_or_default(), read);
    let machine = read("/proc/meminfo".as_ref()).and_then(|text| total_memory(&text));
    let buffers = config.request_bytes_queued_max as u64 + RESPONSE_BYTES;
    let mut findings = vec![judge_open_files(&subject, open_files)];
    findings.extend(judge_memory(&subject, machine, cgroup.memory, buffers));
    findings.extend(cgroup.millicores.map(|limit| judge_cpu(&subject, limit)));
    findings.extend(cgroup.threads.map(|limit| judge_threads(&subject, limit)));
    findings
}

/// The soft limit in `/proc/PID/limits`. `None` if there is no limit.
fn open_files_limit(limits: &str) -> Option<u64> {
    let line = limits.lines().find_map(|line| line.strip_prefix("Max open files"))?;
    line.split_whitespace().next()?.parse().ok()
}

fn total_memory(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    line.split_whitespace().next()?.parse::<u64>().ok()?.checked_mul(1024)
}

/// The lowest limits of a process's cgroup and of its ancestors.
#[derive(Debug, Default, PartialEq, Eq)]
struct Cgroup {
    memory: Option<u64>,
    millicores: Option<u64>,
    threads: Option<u64>,
}

impl Cgroup {
    /// `membership` is the text of `/proc/PID/cgroup`, for cgroups of version 1 or 2.
    fn read(membership: &str, read: impl Fn(&Path) -> Option<String>) -> Self {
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

fn judge_open_files(subject: &str, limit: Option<u64>) -> Finding {
    let about = Finding::of("open-files", subject);
    let remedy = "raise the hard limit to 65536 or more: LimitNOFILE= in a systemd unit, \
                  --ulimit nofile= for a container, or /etc/security/limits.conf";
    match limit {
        None => about.ok("no limit"),
        Some(limit @ ..OPEN_FILES_MIN) => {
            about.failure(format_args!("the limit of {limit} is too low for a node"), remedy)
        }
        Some(limit @ ..OPEN_FILES_ADVISED) => about.warning(
            format_args!("the limit of {limit} allows fewer than {} connections", limit / 2),
            remedy,
        ),
        Some(limit) => about.ok(format_args!("the limit is {limit}")),
    }
}

/// `buffers` is the most that requests and responses occupy.
fn judge_memory(
    subject: &str,
    machine: Option<u64>,
    cgroup: Option<u64>,
    buffers: u64,
) -> Option<Finding> {
    let about = Finding::of("memory", subject);
    let (limit, source) = match (machine, cgroup) {
        (Some(machine), Some(cgroup)) if machine <= cgroup => (machine, "the machine has"),
        (_, Some(cgroup)) => (cgroup, "the cgroup allows"),
        (machine, None) => (machine?, "the machine has"),
    };
    let has = format!("{source} {}", Size(limit));
    Some(if limit < MEMORY_MIN {
        about.failure(has, format_args!("give the node at least {}", Size(buffers)))
    } else if limit < buffers {
        about.warning(
            format_args!("{has}, but requests and responses may occupy {}", Size(buffers)),
            "give the node more memory, or lower queued.max.request.bytes",
        )
    } else {
        about.ok(has)
    })
}

fn judge_cpu(subject: &str, millicores: u64) -> Finding {
    let about = Finding::of("cpu", subject);
    let has = format!("the cgroup allows {:.2} cores", millicores as f64 / 1000.0);
    match millicores {
        ..1000 => about.warning(
            format_args!("{has}, so a busy node is paused, and its heartbeats are late"),
            "raise the CPU limit to a core or more, or remove it",
        ),
        _ => about.ok(has),
    }
}

fn judge_threads(subject: &str, limit: u64) -> Finding {
    let about = Finding::of("threads", subject);
    let has = format!("the cgroup allows {limit}");
    match limit {
        ..THREADS_ADVISED => about.warning(
            format_args!("{has}, which a node can reach while a disk is slow"),
            format_args!("raise TasksMax= or the container's PID limit to {THREADS_ADVISED}"),
        ),
        _ => about.ok(has),
    }
}

#[cfg(test)]
mod tests {
    use super::{super::finding::Status::*, *};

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
    fn proc_files_are_parsed() {
        let limits = "Max processes  9  9  processes\nMax open files  1024  4096  files\n";
        assert_eq!(open_files_limit(limits), Some(1024));
        assert_eq!(total_memory("MemTotal:  2 kB\nMemFree: 1 kB\n"), Some(2048));
    }

    #[test]
    fn low_limits_warn_and_very_low_ones_fail() {
        let open_files = [Some(511), Some(1024), Some(8192), None];
        let statuses = open_files.map(|limit| judge_open_files("", limit).status);
        assert_eq!(statuses, [Failure, Warning, Ok, Ok]);
        let memory = |cgroup| judge_memory("", Some(8 << 30), Some(cgroup), 1 << 30).unwrap();
        let statuses = [64 << 20, 512 << 20, 1 << 30].map(|limit| memory(limit).status);
        assert_eq!(statuses, [Failure, Warning, Ok]);
        assert_eq!(memory(u64::MAX).message, "the machine has 8.0 GiB");
        assert_eq!([999, 1000].map(|limit| judge_cpu("", limit).status), [Warning, Ok]);
        assert_eq!([100, 1024].map(|limit| judge_threads("", limit).status), [Warning, Ok]);
    }
}
