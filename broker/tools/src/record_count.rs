//! Counts the records that a command destroys, and words the result.
//!
//! Counting is best effort, and never stops a command: a lower retention is also the remedy for a full
//! disk. A count is one of offsets, so it includes transaction markers and the gaps of compaction.

use std::{collections::BTreeMap, fmt, iter::Sum, ops::AddAssign, sync::Arc};

use client::metadata_cache::Topic;
use protocol::{
    Timestamp, TopicName, TopicPartition,
    api::list_offsets::{EARLIEST, EARLIEST_LOCAL, LATEST},
};
use serde::Serialize;

use crate::best_effort::{BestEffort, Known, Leaders};

/// A number of records. It prints as a noun phrase, such as `about 300 records`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub(crate) struct RecordCount {
    count: u64,
    precision: Precision,
    /// The partitions that `count` leaves out, because they are offline or did not respond.
    uncounted_partitions: usize,
}

/// A sum has the last of its terms' precisions, in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
enum Precision {
    #[default]
    Exact,
    About,
    AtMost,
}

/// A count for each topic.
pub(crate) type RecordCounts = BTreeMap<TopicName, RecordCount>;

impl RecordCount {
    /// A negative number counts as 0.
    pub(crate) fn exact(count: i64) -> Self {
        Self { count: count.max(0).cast_unsigned(), ..Self::default() }
    }

    /// The count of partitions about which nothing is known.
    pub(crate) fn unknown(partitions: usize) -> Self {
        Self { uncounted_partitions: partitions, ..Self::default() }
    }

    /// The same number as an upper bound.
    pub(crate) fn at_most(self) -> Self {
        self.with_precision(Precision::AtMost)
    }

    fn with_precision(self, precision: Precision) -> Self {
        if self.count == 0 { self } else { Self { precision, ..self } }
    }

    /// Whether it is certain that there are no records.
    pub(crate) fn is_zero(&self) -> bool {
        self.count == 0 && self.uncounted_partitions == 0
    }
}

impl AddAssign for RecordCount {
    fn add_assign(&mut self, other: Self) {
        self.count = self.count.saturating_add(other.count);
        self.precision = self.precision.max(other.precision);
        self.uncounted_partitions += other.uncounted_partitions;
    }
}

impl Sum for RecordCount {
    fn sum<I: Iterator<Item = Self>>(counts: I) -> Self {
        let mut total = Self::default();
        counts.for_each(|count| total += count);
        total
    }
}

impl fmt::Display for RecordCount {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let qualifier = match self.precision {
            Precision::Exact => "",
            Precision::About => "about ",
            Precision::AtMost => "up to ",
        };
        match (self.count, self.uncounted_partitions) {
            (0, 0) => return f.write_str("no records"),
            (0, _) => return f.write_str("an unknown number of records"),
            (1, _) => write!(f, "{qualifier}1 record")?,
            (count, _) => write!(f, "{qualifier}{count} records")?,
        }

        match self.uncounted_partitions {
            0 => Ok(()),
            1 => f.write_str(" (and those of 1 partition that could not be counted)"),
            more => write!(f, " (and those of {more} partitions that could not be counted)"),
        }
    }
}

/// Selects the oldest records of a partition: those that exceed any of the limits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Limits {
    /// Selects up to the first record at or after this time.
    pub(crate) keep_from: Option<Timestamp>,
    /// Selects all but the newest records of this total size.
    pub(crate) keep_bytes: Option<u64>,
    /// Selects the records that only the bucket has.
    pub(crate) keep_only_local: bool,
}

/// Counts all records of each topic, in both tiers.
pub(crate) async fn count_all(requests: &BestEffort, topics: &[Arc<Topic>]) -> RecordCounts {
    let leaders = Leaders::of(topics);
    let starts = requests.offsets(&leaders, EARLIEST).await;
    let ends = requests.offsets(&leaders, LATEST).await;

    sum_by_topic(topics, |at| Some(RecordCount::exact(ends.get(at)? - starts.get(at)?)))
}

/// Counts the records of each topic that exceed the limits.
pub(crate) async fn count_beyond(
    requests: &BestEffort,
    topics: &[Arc<Topic>],
    limits: Limits,
) -> RecordCounts {
    let leaders = Leaders::of(topics);
    let ends = requests.offsets(&leaders, LATEST).await;

    let (mut local_starts, mut sizes) = (Known::new(), Known::new());
    if limits.keep_only_local || limits.keep_bytes.is_some() {
        local_starts = requests.offsets(&leaders, EARLIEST_LOCAL).await;
    }
    if limits.keep_bytes.is_some() {
        sizes = requests.sizes(&leaders).await;
    }

    // Last, because these lookups may wait for the bucket.
    let starts = requests.offsets(&leaders, EARLIEST).await;
    let first_kept = match limits.keep_from {
        Some(time) => requests.offsets_or_missing(&leaders, time).await,
        None => Known::new(),
    };

    sum_by_topic(topics, |at| {
        let log = LogFacts {
            start: starts.get(at).copied().unwrap_or(0),
            end: *ends.get(at)?,
            local_start: local_starts.get(at).copied(),
            local_bytes: sizes.get(at).copied(),
            first_kept: first_kept.get(at).copied(),
        };

        // The start of a tiered partition is unknown while its bucket is unavailable.
        let records = log.count_beyond(limits)?;
        Some(if starts.contains_key(at) { records } else { records.at_most() })
    })
}

/// Adds up the counts of each topic's partitions. `count` returns `None` for an unknown one.
fn sum_by_topic(
    topics: &[Arc<Topic>],
    count: impl Fn(&TopicPartition) -> Option<RecordCount>,
) -> RecordCounts {
    let mut counts = RecordCounts::new();
    for topic in topics {
        let partitions = topic.partitions.keys().map(|&partition| {
            let at = TopicPartition { topic: topic.name.clone(), partition };
            count(&at).unwrap_or_else(|| RecordCount::unknown(1))
        });
        counts.insert(topic.name.clone(), partitions.sum());
    }
    counts
}

/// One partition, as its leader has reported it.
#[derive(Clone, Copy)]
struct LogFacts {
    start: i64,
    end: i64,
    local_start: Option<i64>,
    local_bytes: Option<i64>,
    /// The first offset at or after [`Limits::keep_from`]; negative if there is none.
    first_kept: Option<i64>,
}

impl LogFacts {
    /// `None` if a fact is missing that the limits need.
    fn count_beyond(&self, limits: Limits) -> Option<RecordCount> {
        if self.end <= self.start {
            return Some(RecordCount::default());
        }

        let mut new_start = self.start;
        if limits.keep_from.is_some() {
            let first_kept = self.first_kept?;
            new_start = new_start.max(if first_kept < 0 { self.end } else { first_kept });
        }
        if limits.keep_only_local {
            new_start = new_start.max(self.local_start?);
        }

        let mut precision = Precision::Exact;
        if let Some(bytes) = limits.keep_bytes {
            let by_size = self.end - self.records_that_fit(bytes)?;
            if by_size > new_start {
                (new_start, precision) = (by_size, Precision::About);
            }
        }

        Some(RecordCount::exact(new_start.min(self.end) - self.start).with_precision(precision))
    }

    /// Estimates how many records fit into `bytes`, from the average size of the local ones.
    fn records_that_fit(&self, bytes: u64) -> Option<i64> {
        let local_records = self.end - self.local_start.unwrap_or(self.start);
        let local_bytes = self.local_bytes.filter(|size| *size > 0 && local_records > 0)?;
        let fitting = i128::from(bytes) * i128::from(local_records) / i128::from(local_bytes);
        Some(i64::try_from(fitting).unwrap_or(i64::MAX))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// 100 records, of which the last 50 are local and take 100 bytes each.
    const LOG: LogFacts = LogFacts {
        start: 10,
        end: 110,
        local_start: Some(60),
        local_bytes: Some(5000),
        first_kept: Some(40),
    };

    const BY_TIME: Limits =
        Limits { keep_from: Some(Timestamp(1)), keep_bytes: None, keep_only_local: false };

    fn beyond(log: LogFacts, limits: Limits) -> String {
        log.count_beyond(limits).unwrap_or_else(|| RecordCount::unknown(1)).to_string()
    }

    #[test]
    fn strictest_limit_decides() {
        assert_eq!(beyond(LOG, Limits::default()), "no records");
        assert_eq!(beyond(LOG, BY_TIME), "30 records");
        assert_eq!(beyond(LOG, Limits { keep_only_local: true, ..BY_TIME }), "50 records");
        assert_eq!(beyond(LOG, Limits { keep_bytes: Some(9000), ..BY_TIME }), "30 records");
        assert_eq!(beyond(LOG, Limits { keep_bytes: Some(2000), ..BY_TIME }), "about 80 records");
        assert_eq!(beyond(LOG, Limits { keep_bytes: Some(u64::MAX), ..BY_TIME }), "30 records");
    }

    #[test]
    fn log_without_a_recent_record_differs_from_a_failed_lookup() {
        assert_eq!(beyond(LogFacts { first_kept: Some(-1), ..LOG }, BY_TIME), "100 records");

        let failed = LogFacts { first_kept: None, ..LOG };
        assert_eq!(beyond(failed, BY_TIME), "an unknown number of records");
        assert_eq!(beyond(LogFacts { end: 10, ..failed }, BY_TIME), "no records");
    }

    #[test]
    fn sum_keeps_the_doubts_of_its_terms() {
        let sum = |counts: &[RecordCount]| counts.iter().copied().sum::<RecordCount>().to_string();
        let one = RecordCount::exact(1);

        assert_eq!(sum(&[one, RecordCount::default().at_most()]), "1 record");
        assert_eq!(sum(&[one, one.at_most()]), "up to 2 records");
        assert_eq!(
            sum(&[one, RecordCount::unknown(2)]),
            "1 record (and those of 2 partitions that could not be counted)"
        );
    }
}
