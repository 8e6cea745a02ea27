//! CPU and memory use of processes, from `/proc`.

use anyhow::{Context, Result};
use std::time::Duration;

/// The user and system CPU time of a process, including threads that have exited.
pub(crate) fn cpu(pid: u32) -> Result<Duration> {
    let text =
        std::fs::read_to_string(format!("/proc/{pid}/stat")).context("reading /proc/PID/stat")?;
    Ok(ticks_to_duration(ticks_in(&text, OWN).context("parsing /proc/PID/stat")?))
}

/// The CPU time of all child processes that have exited and been waited for.
pub(crate) fn cpu_of_exited_children() -> Result<Duration> {
    let text = std::fs::read_to_string("/proc/self/stat").context("reading /proc/self/stat")?;
    Ok(ticks_to_duration(ticks_in(&text, CHILDREN).context("parsing /proc/self/stat")?))
}

fn ticks_to_duration(ticks: u64) -> Duration {
    let per_second = rustix::param::clock_ticks_per_second();
    Duration::from_nanos(ticks * (1_000_000_000 / per_second))
}

/// The number of fields between the program name and utime/stime (fields 14 and 15), or
/// cutime/cstime (16 and 17).
const OWN: usize = 11;
const CHILDREN: usize = OWN + 2;

/// Sums a pair of user and system times. Field 2 is the program name in parentheses, which may
/// contain any character.
fn ticks_in(stat: &str, pair: usize) -> Option<u64> {
    let after_name = &stat[stat.rfind(')')? + 1..];
    let mut fields = after_name.split_whitespace().skip(pair);
    let user: u64 = fields.next()?.parse().ok()?;
    let system: u64 = fields.next()?.parse().ok()?;
    Some(user + system)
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
    use super::{CHILDREN, Memory, OWN, memory_in, ticks_in};

    #[test]
    fn cpu_time_is_parsed_after_any_program_name() {
        let stat = "42 (a) b (c) S 1 42 42 0 -1 4194560 100 0 0 0 250 150 7 8 20 0 3 0";
        assert_eq!(ticks_in(stat, OWN), Some(400));
        assert_eq!(ticks_in(stat, CHILDREN), Some(15));
        assert_eq!(ticks_in("42 (name) S 1", OWN), None);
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
        super::cpu(own).unwrap();
    }
}
