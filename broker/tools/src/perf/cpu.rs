//! CPU time, which is more meaningful than wall-clock time on a shared machine.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// The CPU time used by this process.
pub(super) fn process_time() -> Duration {
    time(ClockId::ProcessCPUTime)
}

/// The CPU time used by this thread.
pub(super) fn thread_time() -> Duration {
    time(ClockId::ThreadCPUTime)
}

fn time(clock: ClockId) -> Duration {
    let time = clock_gettime(clock);
    Duration::try_from(time).expect("CPU time is never negative")
}
