//! Waits for a benchmark to end, and shows its progress every second on a terminal.

use std::time::Duration;

use tokio::{
    select,
    time::{Instant, interval_at, sleep_until},
};

use super::{pacer::StopFlag, report::float};
use crate::{Context, progress::Progress};

/// The interval between progress updates.
const LINE_INTERVAL: Duration = Duration::from_secs(1);

/// After a stop signal, in-flight records are awaited for at most this long.
const STOP_GRACE: Duration = Duration::from_secs(5);

/// Runs a benchmark until it finishes or a signal stops it. `None` if it did not finish within the
/// grace period after the signal.
pub(super) async fn watch<T>(
    context: &mut Context,
    stop_flag: &StopFlag,
    mut line: impl FnMut() -> String,
    load: impl Future<Output = T>,
) -> Option<T> {
    if let Some(notice) = context.slow_build_notice {
        context.note(notice);
    }

    let mut load = std::pin::pin!(load);
    let start = Instant::now();
    let spinner = Progress::spinner("starting");
    let mut seconds = interval_at(start + LINE_INTERVAL, LINE_INTERVAL);
    let mut give_up_at = None;

    loop {
        select! {
            biased;
            result = &mut load => return Some(result),
            () = &mut context.stop, if give_up_at.is_none() => {
                stop_flag.stop();
                give_up_at = Some(Instant::now() + STOP_GRACE);
            }
            () = sleep_until(give_up_at.unwrap_or(start)), if give_up_at.is_some() => return None,
            now = seconds.tick() => {
                spinner.set_message(format!("{} s: {}", (now - start).as_secs(), line()));
            }
        }
    }
}

/// The records and bytes processed so far.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Volume {
    pub(super) records: u64,
    pub(super) bytes: u64,
}

impl Volume {
    /// The progress line: the rates since `second_ago`, and the total.
    pub(super) fn line(self, second_ago: Self) -> String {
        let records = self.records.saturating_sub(second_ago.records);
        let megabytes = float(self.bytes.saturating_sub(second_ago.bytes)) / 1e6;
        format!("{records} records/s, {megabytes:.3} MB/s, {} records", self.records)
    }
}

/// Returns a function that formats the progress line. It must be called once per second.
pub(super) fn each_second(volume: impl Fn() -> Volume) -> impl FnMut() -> String {
    let mut last = Volume::default();
    move || {
        let now = volume();
        now.line(std::mem::replace(&mut last, now))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_line_covers_the_last_second() {
        let mut volumes = [(1000, 1_000_000), (3500, 2_234_567)].into_iter();
        let next = std::cell::RefCell::new(&mut volumes);
        let volume = || {
            let (records, bytes) = next.borrow_mut().next().unwrap();
            Volume { records, bytes }
        };
        let mut line = each_second(volume);
        assert_eq!(line(), "1000 records/s, 1.000 MB/s, 1000 records");
        assert_eq!(line(), "2500 records/s, 1.235 MB/s, 3500 records");
    }
}
