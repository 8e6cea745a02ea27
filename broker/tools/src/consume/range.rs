//! The range of records to read in each partition: start and end offsets.

use std::{collections::BTreeMap, ops, str::FromStr};

use clap::Args;
use client::{
    Cluster, Consumer, ConsumerRecord, Isolation, OffsetReset, OffsetSpec,
    env::{Clock as _, SystemClock},
};
use protocol::{Offset, Timestamp, TopicPartition};

use super::last_records;
use crate::{
    Error,
    offset_lookup::{OffsetLookup, Offsets},
    time::Time,
};

#[derive(Debug, Args)]
#[command(next_help_heading = "Record range")]
pub(super) struct Range {
    /// Start at the earliest record, instead of waiting for new ones.
    #[arg(long, conflicts_with_all = ["offset", "from_time"])]
    from_beginning: bool,
    /// Start at this offset: a number, beginning, end, or -5 for the last five of each partition.
    #[arg(long, conflicts_with = "from_time", allow_hyphen_values = true)]
    offset: Option<OffsetOption>,
    /// Start at the first record at or after this time: milliseconds since 1970, a date such as
    /// 2026-01-31 or 2026-01-31T12:30:00Z, or a time ago such as 90s, 10m, 2h or 1d.
    ///
    /// Timestamps may be out of order, so older records can follow. With a filter, they are left out.
    #[arg(long, value_name = "TIME")]
    from_time: Option<Time>,
    /// Stop before this offset, in the syntax of --offset.
    #[arg(long, value_name = "OFFSET", conflicts_with = "to_time", allow_hyphen_values = true)]
    to_offset: Option<OffsetOption>,
    /// Stop before the first record at or after this time.
    ///
    /// Timestamps may be out of order, so older records can follow. With a filter, each partition is
    /// read to its end, so that they are found.
    #[arg(long, value_name = "TIME")]
    to_time: Option<Time>,
    /// Stop at the end offsets that the partitions had at the start, without waiting for new
    /// records. That is before the first open transaction, which a warning names.
    #[arg(long, short = 'e')]
    exit: bool,
}

/// The value of `--offset` or `--to-offset`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OffsetOption {
    Beginning,
    End,
    At(Offset),
    /// This many records before the end.
    BeforeEnd(i64),
}

impl FromStr for OffsetOption {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, &'static str> {
        match (text, text.parse::<i64>()) {
            ("beginning" | "earliest", _) => Ok(Self::Beginning),
            ("end" | "latest", _) => Ok(Self::End),
            (_, Ok(offset)) if !text.starts_with('-') => Ok(Self::At(Offset(offset))),
            (_, Ok(offset)) => Ok(Self::BeforeEnd(offset.saturating_neg())),
            _ => {
                Err("expected a number, beginning, end, or -5 for the last five of each partition")
            }
        }
    }
}

impl Range {
    /// The `auto.offset.reset` policy of a group member.
    pub(super) fn offset_reset(&self) -> OffsetReset {
        if self.from_beginning { OffsetReset::Earliest } else { OffsetReset::Auto }
    }

    pub(super) fn is_from_beginning(&self) -> bool {
        self.from_beginning
    }

    /// Whether a flag sets the start, which is otherwise the end of each partition.
    pub(super) fn has_start(&self) -> bool {
        self.from_beginning
            || self.offset.is_some_and(|it| it != OffsetOption::End)
            || self.from_time.is_some()
    }

    /// The timestamps between `--from-time` and `--to-time`, if either is given.
    pub(super) fn times(&self, now: Timestamp) -> Option<ops::Range<i64>> {
        let [from, to] = [self.from_time, self.to_time].map(|time| Some(time?.at(now).0));
        from.or(to).map(|_| from.unwrap_or(i64::MIN)..to.unwrap_or(i64::MAX))
    }

    /// Whether the range has no end.
    pub(super) fn is_endless(&self) -> bool {
        !self.exit && self.to_offset.is_none() && self.to_time.is_none()
    }

    /// The offsets that a negative start and a negative end stand for.
    pub(super) async fn count_back(
        &self,
        cluster: &Cluster,
        lookup: &OffsetLookup,
        partitions: &[TopicPartition],
    ) -> Result<[Offsets; 2], Error> {
        let find = async |option| match option {
            Some(OffsetOption::BeforeEnd(count)) => {
                last_records::first_offsets(cluster, lookup, partitions, count).await
            }
            _ => Ok(Offsets::new()),
        };
        Ok([find(self.offset).await?, find(self.to_offset).await?])
    }

    /// The start position in each partition.
    pub(super) async fn start_positions(
        &self,
        lookup: &OffsetLookup,
        partitions: &[TopicPartition],
        counted: Offsets,
        now: Timestamp,
    ) -> Result<BTreeMap<TopicPartition, OffsetSpec>, Error> {
        let spec = match (self.from_time, self.offset) {
            (Some(time), _) => OffsetSpec::Time(time.at(now)),
            (None, Some(OffsetOption::At(offset))) => {
                // An offset beyond a partition's end is clamped to that end. The last stable
                // offset is not the end: records before the requested offset would follow it.
                let admin = lookup.admin.clone();
                let lookup = OffsetLookup { admin, isolation: Isolation::ReadUncommitted };
                let ends = lookup.available_end_offsets(partitions).await?;
                let begin =
                    |at: &TopicPartition| ends.get(at).map_or(offset, |end| offset.min(*end));
                return Ok(partitions
                    .iter()
                    .map(|at| (at.clone(), OffsetSpec::At(begin(at))))
                    .collect());
            }
            (None, Some(OffsetOption::BeforeEnd(_))) => {
                return Ok(counted
                    .into_iter()
                    .map(|(at, offset)| (at, OffsetSpec::At(offset)))
                    .collect());
            }
            (None, Some(OffsetOption::Beginning)) => OffsetSpec::Beginning,
            (None, None) if self.from_beginning => OffsetSpec::Beginning,
            (None, Some(OffsetOption::End) | None) => OffsetSpec::End,
        };
        Ok(partitions.iter().map(|partition| (partition.clone(), spec)).collect())
    }

    /// The end of the range in each partition.
    pub(super) async fn ends(
        &self,
        lookup: &OffsetLookup,
        partitions: &[TopicPartition],
        counted: Offsets,
        now: Timestamp,
        is_search: bool,
    ) -> Result<Ends, Error> {
        let mut ends = match self.to_offset {
            None => Offsets::new(),
            Some(OffsetOption::At(offset)) => {
                partitions.iter().map(|partition| (partition.clone(), offset)).collect()
            }
            Some(OffsetOption::Beginning) => {
                lookup.offsets(partitions, OffsetSpec::Beginning).await?
            }
            Some(OffsetOption::End) => lookup.offsets(partitions, OffsetSpec::End).await?,
            Some(OffsetOption::BeforeEnd(_)) => counted,
        };
        if self.exit {
            for (partition, log_end) in lookup.offsets(partitions, OffsetSpec::End).await? {
                let end = ends.entry(partition).or_insert(log_end);
                *end = log_end.min(*end);
            }
        }
        let open = partitions.iter().map(|at| (at.clone(), ends.get(at).copied())).collect();
        let time = self.to_time.map(|time| time.at(now));
        Ok(Ends { open, time, is_search, offsets_left: None })
    }
}

/// The end offsets of the partitions that are still being read.
#[derive(Debug, Default)]
pub(super) struct Ends {
    /// `None` if a partition has no end offset, or none yet.
    open: BTreeMap<TopicPartition, Option<Offset>>,
    /// The `--to-time` value, until it is resolved to offsets. It may be in the future.
    time: Option<Timestamp>,
    /// A search reads past records that are too new, because older ones may follow them.
    is_search: bool,
    offsets_left: Option<u64>,
}

impl Ends {
    /// Whether a record is before its partition's end. The first record at or after the end time
    /// becomes that end.
    pub(super) fn includes(&mut self, record: &ConsumerRecord) -> bool {
        let Some(end) = self.open.get_mut(&record.partition) else { return false };
        if !self.is_search && self.time.is_some_and(|time| record.timestamp >= time) {
            *end = Some(end.map_or(record.offset, |end| end.min(record.offset)));
        }
        end.is_none_or(|end| record.offset < end)
    }

    /// The offsets that an open transaction withholds from a range with an end. The read stops before them, or waits.
    pub(super) async fn held_back(
        &self,
        lookup: &OffsetLookup,
    ) -> Result<Vec<(TopicPartition, ops::Range<Offset>)>, Error> {
        let is_endless = self.time.is_none() && self.open.values().all(Option::is_none);
        if is_endless || lookup.isolation == Isolation::ReadUncommitted {
            return Ok(Vec::new());
        }

        // In the other order, a record appended between the two lookups would seem to be withheld.
        let partitions: Vec<_> = self.open.keys().cloned().collect();
        let uncommitted =
            OffsetLookup { admin: lookup.admin.clone(), isolation: Isolation::ReadUncommitted };
        let high_watermarks = uncommitted.available_end_offsets(&partitions).await?;
        let available: Vec<_> = high_watermarks.keys().cloned().collect();
        let stable_ends = lookup.available_end_offsets(&available).await?;

        let withheld = |(partition, stable_end): (TopicPartition, Offset)| {
            let offsets = stable_end..*high_watermarks.get(&partition)?;
            let is_reached = self.open.get(&partition)?.is_none_or(|end| end >= stable_end);
            (is_reached && !offsets.is_empty()).then_some((partition, offsets))
        };
        Ok(stable_ends.into_iter().filter_map(withheld).collect())
    }

    /// The distance to the ends at the last [`Self::are_reached`]. `None` while an end is unknown.
    pub(super) fn offsets_left(&self) -> Option<u64> {
        self.offsets_left
    }

    /// Whether all partitions have been read to their end. Finished partitions are unassigned.
    pub(super) async fn are_reached(
        &mut self,
        consumer: &mut Consumer,
        lookup: &OffsetLookup,
    ) -> Result<bool, Error> {
        if let Some(time) = self.time
            && time <= SystemClock.now()
        {
            let partitions: Vec<_> = self.open.keys().cloned().collect();
            let ends = match self.is_search {
                true => lookup.offsets(&partitions, OffsetSpec::End).await?,
                false => lookup.offsets_for_time(&partitions, time).await?,
            };
            for (partition, at) in ends {
                let end = self.open.entry(partition).or_default();
                *end = Some(end.map_or(at, |end| end.min(at)));
            }
            self.time = None;
        }
        let mut reached = Vec::new();
        self.offsets_left = Some(0);
        for (partition, end) in &self.open {
            let Some(end) = end else {
                self.offsets_left = None;
                continue;
            };
            let position = consumer.position(partition).await?;
            if position >= *end {
                reached.push(partition.clone());
            } else if let Some(left) = &mut self.offsets_left {
                *left = left.saturating_add(end.0.abs_diff(position.0));
            }
        }
        if !reached.is_empty() {
            self.open.retain(|partition, _| !reached.contains(partition));
            consumer.assign(self.open.keys().cloned());
        }
        Ok(self.open.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use protocol::{LeaderEpoch, PartitionIndex, records::TimestampType};

    use super::*;

    #[test]
    fn parses_absolute_relative_and_named_offsets() {
        let read = |text: &str| text.parse::<OffsetOption>();
        assert_eq!(read("7"), Ok(OffsetOption::At(Offset(7))));
        assert_eq!(read("-7"), Ok(OffsetOption::BeforeEnd(7)));
        assert_eq!(read("-0"), Ok(OffsetOption::BeforeEnd(0)));
        assert_eq!(read("end"), Ok(OffsetOption::End));
        assert_eq!(read("earliest"), Ok(OffsetOption::Beginning));
        assert_eq!(read("-9223372036854775808"), Ok(OffsetOption::BeforeEnd(i64::MAX)));
        for text in ["", "-", "five", "1.5", "9223372036854775808"] {
            assert!(read(text).is_err(), "{text}");
        }
    }

    fn partition() -> TopicPartition {
        TopicPartition { topic: "orders".into(), partition: PartitionIndex(0) }
    }

    fn record(offset: i64, timestamp: i64) -> ConsumerRecord {
        ConsumerRecord {
            partition: partition(),
            offset: Offset(offset),
            leader_epoch: LeaderEpoch(0),
            timestamp: Timestamp(timestamp),
            timestamp_type: TimestampType::CreateTime,
            key: None,
            value: None,
            headers: Vec::new(),
        }
    }

    #[test]
    fn records_at_or_after_the_end_are_excluded() {
        let mut ends = Ends { open: [(partition(), Some(Offset(5)))].into(), ..Ends::default() };
        assert!(ends.includes(&record(4, 0)));
        assert!(!ends.includes(&record(5, 0)));
        let mut reached = Ends::default();
        assert!(!reached.includes(&record(0, 0)));
    }

    #[test]
    fn first_record_at_the_end_time_ends_the_range() {
        let mut ends = Ends {
            open: [(partition(), None)].into(),
            time: Some(Timestamp(100)),
            ..Ends::default()
        };
        assert!(ends.includes(&record(0, 99)));
        assert!(!ends.includes(&record(1, 100)));
        assert!(
            !ends.includes(&record(2, 50)),
            "an older record after the end offset must be excluded"
        );
        assert_eq!(ends.open[&partition()], Some(Offset(1)));
    }
}
