//! Collapses bursts of per-partition log lines into one summary line.
//!
//! A full disk, a failover or a retention pass hits thousands of partitions, each on a task of its
//! own. No caller sees the whole event, so the lines are counted here, per log statement with a
//! `partition` field: the first few of a burst are written, and the rest become a summary.

use std::{collections::BTreeMap, time::Duration};

use metadata::PartitionSummary;

use super::line::LogLine;

/// How many lines of a burst are written in full.
const LINES_PER_BURST_MAX: usize = 3;

/// A burst ends after a whole tick without a line.
pub(super) const TICK: Duration = Duration::from_secs(1);

/// A burst that goes on is summarised after this many ticks.
const TICKS_PER_BURST_MAX: u32 = 30;

/// The bursts in progress.
#[derive(Debug, Default)]
pub(super) struct Bursts {
    /// By event name, which is the file and line of the log statement.
    bursts: BTreeMap<&'static str, Burst>,
}

#[derive(Debug, Default)]
struct Burst {
    written: usize,
    suppressed: PartitionSummary,
    last_suppressed: Option<LogLine>,
    ticks: u32,
    is_active: bool,
}

impl Bursts {
    /// Counts a line of a statement. Returns it unless it is left to the summary.
    pub(super) fn admit(&mut self, statement: &'static str, line: LogLine) -> Option<LogLine> {
        let Some(partition) = line.fields.get("partition") else { return Some(line) };
        let burst = self.bursts.entry(statement).or_default();
        burst.is_active = true;
        if burst.written < LINES_PER_BURST_MAX {
            burst.written += 1;
            return Some(line);
        }
        match line.fields.get("topic") {
            Some(topic) => burst.suppressed.add(format_args!("{topic}-{partition}")),
            None => burst.suppressed.add(partition),
        }
        burst.last_suppressed = Some(line);
        None
    }

    /// Lets one [`TICK`] pass. Returns the summaries of the bursts that have ended.
    pub(super) fn tick(&mut self) -> Vec<LogLine> {
        let has_ended = |_: &&str, burst: &mut Burst| {
            burst.ticks += 1;
            !std::mem::take(&mut burst.is_active) || burst.ticks >= TICKS_PER_BURST_MAX
        };
        self.bursts.extract_if(.., has_ended).filter_map(|(_, burst)| burst.summary()).collect()
    }

    /// Ends all bursts, and returns their summaries.
    pub(super) fn flush(&mut self) -> Vec<LogLine> {
        std::mem::take(&mut self.bursts).into_values().filter_map(Burst::summary).collect()
    }
}

impl Burst {
    /// The summary has the level and the logger of the lines that it replaces.
    fn summary(self) -> Option<LogLine> {
        let (mut line, partitions) = (self.last_suppressed?, self.suppressed);
        let count = partitions.count();
        line.fields.message += &format!(": {count} more times, for {partitions}; the last:");
        line.suppressed = Some(count);
        Some(line)
    }
}

#[cfg(test)]
mod tests {
    use tracing::Level;

    use super::*;

    fn failure(partition: u32) -> LogLine {
        let line = LogLine::new(Level::WARN, "a::b", "failed");
        line.with("topic", "t").with("partition", partition).with("errno", 28)
    }

    #[test]
    fn a_burst_is_a_few_lines_and_a_summary() {
        let mut bursts = Bursts::default();
        let written = (0..1000).filter_map(|index| bursts.admit("statement", failure(index)));
        assert_eq!(written.count(), LINES_PER_BURST_MAX);
        assert!(bursts.tick().is_empty());
        let summaries: Vec<_> = bursts.tick().iter().map(|line| line.text("T", false)).collect();
        let summary = "T  WARN a::b: failed: 997 more times, for t-3, t-4, t-5, t-6, t-7 and 992 \
                       more; the last: topic=\"t\" partition=999 errno=28";
        assert_eq!(summaries, [summary]);

        assert!(bursts.admit("statement", failure(0)).is_some());
        assert!(bursts.flush().is_empty());
    }

    #[test]
    fn a_burst_that_goes_on_is_summarised_periodically() {
        let mut bursts = Bursts::default();
        let mut summaries = Vec::new();
        for index in 0..2 * TICKS_PER_BURST_MAX {
            bursts.admit("statement", failure(index));
            summaries.extend(bursts.tick().iter().map(|line| line.suppressed));
        }
        assert_eq!(summaries, [Some(27), Some(27)]);
    }
}
