//! Waits for a command for as long as it makes progress. A command that has stopped making progress
//! is killed with all of its descendants. So no command fails because the machine is slow or busy.

mod output;
mod process_tree;

use anyhow::Result;
use output::Output;
use process_tree::ProcessTree;
use std::path::Path;
use std::process::ExitStatus;
use std::time::Duration;
use testkit::{Process, wait};

const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);

/// A command that uses less CPU time per sample is waiting. An idle JVM stays below this, and a
/// compiler of low priority on a busy machine above it.
const BUSY_CPU_TIME_MIN: Duration = Duration::from_millis(40);

/// How long a build or a computation may neither print nor compute.
const IDLE_MAX: Duration = Duration::from_secs(15 * 60);

/// The point at which a command counts as hung. Each new line of output restarts the count.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Limit {
    /// For builds and downloads, in which any computing is progress.
    Idle,
    /// Like `Idle`, with a limit on CPU time, for code that may loop forever.
    CpuTime(Duration),
    /// For tests of real nodes, which use CPU time even when they hang.
    Silence(Duration),
}

/// The times since the last new line of output.
#[derive(Debug, Default)]
struct Quiet {
    total: Duration,
    cpu_time: Duration,
    /// Since the command was last busy.
    idle: Duration,
}

impl Quiet {
    /// Samples are counted instead of reading a clock, so a suspended run does not look hung.
    fn add_sample(&mut self, cpu_time: Duration) {
        self.total += SAMPLE_INTERVAL;
        self.cpu_time += cpu_time;
        let is_busy = cpu_time >= BUSY_CPU_TIME_MIN;
        self.idle = if is_busy { Duration::ZERO } else { self.idle + SAMPLE_INTERVAL };
    }

    /// The reason why the command counts as hung.
    fn exceeds(&self, limit: Limit) -> Option<String> {
        match limit {
            Limit::Silence(max) => (self.total > max).then(|| format!("no new output for {max:?}")),
            Limit::CpuTime(max) if self.cpu_time > max => {
                Some(format!("no new output in {max:?} of CPU time"))
            }
            Limit::Idle | Limit::CpuTime(_) => (self.idle > IDLE_MAX)
                .then(|| format!("no new output and no CPU time for {IDLE_MAX:?}")),
        }
    }
}

/// Waits for a process that writes to `log`. Returns its status, or the reason why it was killed.
pub(crate) fn wait(
    process: &mut Process,
    log: &Path,
    limit: Limit,
) -> Result<Result<ExitStatus, String>> {
    let (mut output, mut tree) = (Output::follow(log)?, ProcessTree::new(process.id()));
    let mut quiet = Quiet::default();
    loop {
        if let Some(status) = wait::poll(SAMPLE_INTERVAL, || process.poll())? {
            return Ok(Ok(status));
        }
        quiet.add_sample(tree.sample());
        if output.shows_progress()? {
            quiet = Quiet::default();
        }
        if let Some(reason) = quiet.exceeds(limit) {
            return Ok(Err(format!("{reason}: killed {}", tree.kill().join(", "))));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR: Duration = Duration::from_secs(3600);

    fn is_hung(limit: Limit, time: Duration, cpu_percent: u32) -> bool {
        let mut quiet = Quiet::default();
        while quiet.total < time {
            quiet.add_sample(SAMPLE_INTERVAL * cpu_percent / 100);
        }
        quiet.exceeds(limit).is_some()
    }

    #[test]
    fn build_may_take_any_time_while_it_computes() {
        assert!(!is_hung(Limit::Idle, 24 * HOUR, 3));
        assert!(!is_hung(Limit::Idle, IDLE_MAX, 0));
        assert!(is_hung(Limit::Idle, HOUR, 1));
    }

    #[test]
    fn computation_of_low_priority_is_charged_only_its_cpu_time() {
        assert!(!is_hung(Limit::CpuTime(HOUR), 9 * HOUR, 10));
        assert!(is_hung(Limit::CpuTime(HOUR), 11 * HOUR, 10));
        assert!(is_hung(Limit::CpuTime(HOUR), HOUR, 0));
    }

    #[test]
    fn busy_nodes_do_not_keep_a_silent_test_alive() {
        assert!(!is_hung(Limit::Silence(HOUR), HOUR, 0));
        assert!(is_hung(Limit::Silence(HOUR), 2 * HOUR, 100));
    }
}
