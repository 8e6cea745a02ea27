//! CPU and memory use of processes and of the machine, from `/proc`.

use crate::linux;
use anyhow::{Context, Result};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// The user and system CPU time of a process, including threads that have exited.
pub(crate) fn cpu(pid: u32) -> Result<Duration> {
    sum_of_times(pid, OWN_TIMES)
}

/// Like [`cpu`], plus the time of the children that the process has waited for.
pub(crate) fn cpu_with_children(pid: u32) -> Result<Duration> {
    sum_of_times(pid, OWN_AND_CHILDREN_TIMES)
}

fn sum_of_times(pid: u32, count: usize) -> Result<Duration> {
    let text =
        std::fs::read_to_string(format!("/proc/{pid}/stat")).context("reading /proc/PID/stat")?;
    Ok(ticks_to_duration(ticks_in(&text, count).context("parsing /proc/PID/stat")?))
}

/// The CPU time of each live thread whose name passes `is_wanted`, by thread id. Unlike [`cpu`], it
/// has a resolution of nanoseconds.
pub(crate) fn thread_cpu(
    pid: u32,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<BTreeMap<u32, Duration>> {
    let threads = std::fs::read_dir(format!("/proc/{pid}/task")).context("listing threads")?;
    // A thread may exit between the listing and the reads.
    let read = |thread: std::fs::DirEntry| {
        let text = |file| std::fs::read_to_string(thread.path().join(file)).ok();
        text("comm").filter(|name| is_wanted(name))?;
        let nanos = text("schedstat")?.split(' ').next()?.parse().ok()?;
        Some((thread.file_name().to_str()?.parse().ok()?, Duration::from_nanos(nanos)))
    };
    Ok(threads.flatten().filter_map(read).collect())
}

/// The CPU time that threads used between two results of [`thread_cpu`].
pub(crate) fn thread_cpu_between(
    before: &BTreeMap<u32, Duration>,
    after: &BTreeMap<u32, Duration>,
) -> Duration {
    let used = |(id, cpu): (&u32, &Duration)| {
        cpu.saturating_sub(before.get(id).copied().unwrap_or_default())
    };
    after.iter().map(used).sum()
}

/// The number of cores that this process may run on, and their total idle time.
pub(crate) fn idle_cores() -> Result<(u32, Duration)> {
    let text = std::fs::read_to_string("/proc/stat").context("reading /proc/stat")?;
    let allowed = linux::allowed_cores().context("reading the CPU affinity")?;
    let idle = idle_ticks_in(&text).filter(|(core, _)| allowed.contains(core));
    Ok((allowed.len().try_into()?, ticks_to_duration(idle.map(|(_, ticks)| ticks).sum())))
}

/// Runs `work`, and returns the share of the cores' time that any process used meanwhile.
pub(crate) fn busy_share_during<T>(work: impl FnOnce() -> Result<T>) -> Result<(T, f64)> {
    let (cores, idle_before) = idle_cores()?;
    let started_at = Instant::now();
    let result = work()?;

    let idle = idle_cores()?.1.saturating_sub(idle_before);
    Ok((result, 1.0 - idle.div_duration_f64(started_at.elapsed() * cores)))
}

/// Each core's number, with the sum of its `idle` and `iowait` fields.
fn idle_ticks_in(stat: &str) -> impl Iterator<Item = (usize, u64)> {
    stat.lines().filter_map(|line| {
        let mut fields = line.split_whitespace();
        let core = fields.next()?.strip_prefix("cpu")?.parse().ok()?;
        let idle: Option<u64> = fields.skip(3).take(2).map(|field| field.parse::<u64>().ok()).sum();
        Some((core, idle?))
    })
}

fn ticks_to_duration(ticks: u64) -> Duration {
    let per_second = rustix::param::clock_ticks_per_second();
    Duration::from_nanos(ticks * (1_000_000_000 / per_second))
}

/// The number of fields between the program name and utime/stime (fields 14 and 15).
const FIELDS_BEFORE_TIMES: usize = 11;

/// The process's user and system times are followed by those of its children.
const OWN_TIMES: usize = 2;
const OWN_AND_CHILDREN_TIMES: usize = 4;

/// Sums the first `count` times. Field 2 is the program name in parentheses, which may contain any
/// character.
fn ticks_in(stat: &str, count: usize) -> Option<u64> {
    let after_name = &stat[stat.rfind(')')? + 1..];
    let mut fields = after_name.split_whitespace().skip(FIELDS_BEFORE_TIMES);
    (0..count).map(|_| fields.next()?.parse::<u64>().ok()).sum()
}

/// The memory of a process, in bytes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Memory {
    /// The resident set size, including the program's code.
    pub(crate) resident: u64,
    /// Heap and stacks.
    pub(crate) anonymous: u64,
}

pub(crate) fn memory(pid: u32) -> Result<Memory> {
    let text = std::fs::read_to_string(format!("/proc/{pid}/status"))
        .context("reading /proc/PID/status")?;
    memory_in(&text).context("parsing /proc/PID/status")
}

/// The largest resident set size so far, in bytes. `None` once the process has exited.
pub(crate) fn peak_memory(pid: u32) -> Option<u64> {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    Some(kilobytes_in(&status, "VmHWM")? * 1024)
}

fn memory_in(status: &str) -> Option<Memory> {
    Some(Memory {
        resident: kilobytes_in(status, "VmRSS")? * 1024,
        anonymous: kilobytes_in(status, "RssAnon")? * 1024,
    })
}

/// Parses a line such as `VmRSS:     1234 kB`, from `/proc/PID/status` or `/proc/meminfo`.
pub(crate) fn kilobytes_in(text: &str, name: &str) -> Option<u64> {
    let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'))?;
    value.trim().trim_end_matches(" kB").parse().ok()
}

#[cfg(test)]
mod tests {
    use super::{Memory, idle_ticks_in, memory_in, thread_cpu_between, ticks_in};
    use std::time::Duration;

    #[test]
    fn idle_time_is_parsed_for_each_core() {
        let stat = "cpu  9 9 9 90 9 0\ncpu0 1 2 3 40 5 0\ncpu1 1 2 3 50 4 0\nintr 7 7 7 7 7 7\n";
        assert_eq!(idle_ticks_in(stat).collect::<Vec<_>>(), [(0, 45), (1, 54)]);
    }

    #[test]
    fn exited_thread_does_not_lower_the_used_time() {
        let threads = |times: [(u32, u64); 2]| times.map(|(id, s)| (id, Duration::from_secs(s)));
        let (before, after) = (threads([(1, 10), (2, 50)]), threads([(1, 12), (3, 1)]));
        assert_eq!(thread_cpu_between(&before.into(), &after.into()), Duration::from_secs(3));
    }

    #[test]
    fn cpu_time_is_parsed_after_any_program_name() {
        let stat = "42 (a) b (c) S 1 42 42 0 -1 4194560 100 0 0 0 250 150 7 8 20 0 3 0";
        assert_eq!(ticks_in(stat, 2), Some(400));
        assert_eq!(ticks_in(stat, 4), Some(415));
        assert_eq!(ticks_in("42 (name) S 1", 2), None);
    }

    #[test]
    fn memory_fields_are_parsed_by_name() {
        let status = "Name:\tottla\nVmRSS:\t   20480 kB\nRssAnon:\t    8192 kB\n";
        let expected = Memory { resident: 20_971_520, anonymous: 8_388_608 };
        assert_eq!(memory_in(status), Some(expected));
        assert_eq!(memory_in("Name:\tottla\n"), None);
    }

    #[test]
    fn own_process_usage_is_readable() {
        let own = std::process::id();
        assert!(super::memory(own).unwrap().resident > 0);
        assert!(super::peak_memory(own).unwrap() > 0);
        super::cpu(own).unwrap();
    }
}
