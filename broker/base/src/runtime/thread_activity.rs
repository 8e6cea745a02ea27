//! The state and CPU time of a thread. The watchdog uses them to tell a blocked worker from one that only
//! waits for a CPU, on an overloaded machine or in a throttled cgroup.

use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

/// The position of `utime` among the fields of `stat` that follow the state. `stime` is the next.
const USER_TIME_FIELD: usize = 10;

/// A thread at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Activity {
    /// Whether it waits for a lock, a device or another event. A stopped thread does not.
    pub(super) is_waiting: bool,
    pub(super) cpu_time: Duration,
}

/// The `stat` file of a thread, which any other thread of the process can read.
#[derive(Debug)]
pub(super) struct ThreadStat(PathBuf);

impl ThreadStat {
    /// `None` on a system without Linux's `/proc`.
    pub(super) fn of_current_thread() -> Option<Self> {
        let thread = fs::read_link("/proc/thread-self").ok()?;
        Some(Self(Path::new("/proc").join(thread).join("stat")))
    }

    pub(super) fn read(&self) -> Option<Activity> {
        parse(&fs::read_to_string(&self.0).ok()?, rustix::param::clock_ticks_per_second())
    }
}

fn parse(stat: &str, ticks_per_second: u64) -> Option<Activity> {
    // The thread's name comes first, and may contain spaces and parentheses.
    let (_, after_name) = stat.rsplit_once(')')?;
    let mut fields = after_name.split_whitespace();

    let state = fields.next()?;
    let user_ticks: u64 = fields.nth(USER_TIME_FIELD)?.parse().ok()?;
    let system_ticks: u64 = fields.next()?.parse().ok()?;

    let cpu_ms = ((user_ticks + system_ticks) * 1000).checked_div(ticks_per_second)?;
    Some(Activity {
        is_waiting: matches!(state, "S" | "D"),
        cpu_time: Duration::from_millis(cpu_ms),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_sleeping_thread_is_waiting() {
        for (state, is_waiting) in [("R", false), ("T", false), ("S", true), ("D", true)] {
            let stat = format!("7 (a) b) {state} 1 7 7 0 -1 4194304 90 0 2 0 30 4 0 0 20 0");
            let cpu_time = Duration::from_millis(340);
            assert_eq!(parse(&stat, 100), Some(Activity { is_waiting, cpu_time }));
        }
        assert_eq!(parse("7 (a) R 1", 100), None);
    }

    #[cfg(target_os = "linux")]
    #[test]
    fn thread_that_reads_its_own_file_is_running() {
        let activity = ThreadStat::of_current_thread().unwrap().read().unwrap();
        assert!(!activity.is_waiting);
    }
}
