//! Tests of the share-partition and of the share coordinator's rules, and their fixture.

mod delivering;
mod random_operations;
mod storing;

use std::{ops::Range, time::Duration};

use protocol::{ErrorCode, MemberId, Offset, api::share_fetch::AcknowledgementBatch};

use super::{Acknowledgements, AcquireLimits, DeliveryConfig, LogBatch, SharePartition};

const LOCK_DURATION: Duration = Duration::from_secs(30);

/// A share-partition with its log and its clock.
#[derive(Debug)]
struct Queue {
    partition: SharePartition,
    log: Vec<LogBatch>,
    config: DeliveryConfig,
    now: Duration,
}

/// An acquired range: its first and last offset, and its delivery count.
type Acquired = (i64, i64, i16);

impl Queue {
    /// A log of `batches` batches with `size` records each.
    fn new(batches: i64, size: i64) -> Self {
        let config = DeliveryConfig {
            lock_duration: LOCK_DURATION,
            delivery_count_limit: 5,
            unfinished_max: 200,
            allows_renewal: true,
            has_dead_letter_topic: false,
            backoff: Duration::ZERO,
            backoff_max: Duration::from_mins(5),
        };
        let batch = |index| {
            let offsets = Offset(index * size)..Offset((index + 1) * size);
            LogBatch { offsets, is_deliverable: true }
        };
        let partition = SharePartition::load(Offset(0), &[], &config);
        Self { partition, log: (0..batches).map(batch).collect(), config, now: Duration::ZERO }
    }

    fn fetch_with(&mut self, member: &str, records_max: i64, is_exact: bool) -> Vec<Acquired> {
        let Some(read) = self.partition.next_read(records_max, &self.config) else {
            return Vec::new();
        };
        let batches = &self.log[self.log.partition_point(|it| it.offsets.end <= read.start)..];
        let limits =
            AcquireLimits { records_max, is_exact, batch_size: i64::MAX, has_other_records: false };
        let acquired = self.partition.acquire(
            &member.into(),
            read.start,
            batches,
            limits,
            &self.config,
            self.now,
        );
        acquired.iter().map(|it| (it.first_offset.0, it.last_offset.0, it.delivery_count)).collect()
    }

    fn fetch(&mut self, member: &str, records_max: i64) -> Vec<Acquired> {
        self.fetch_with(member, records_max, true)
    }

    fn acknowledge(
        &mut self,
        member: &str,
        ranges: &[(Range<i64>, &[i8])],
    ) -> Result<(), ErrorCode> {
        let batch = |(range, types): &(Range<i64>, &[i8])| AcknowledgementBatch {
            first_offset: Offset(range.start),
            last_offset: Offset(range.end - 1),
            acknowledge_types: types.to_vec(),
        };
        let parsed = Acknowledgements::parse(&ranges.iter().map(batch).collect::<Vec<_>>(), true);
        let member = MemberId::from(member);
        let result =
            parsed.and_then(|it| self.partition.acknowledge(&member, &it, &self.config, self.now));
        result.map_err(|refusal| refusal.error_code)
    }

    fn settle(&mut self, member: &str, range: Range<i64>, kind: i8) {
        self.acknowledge(member, &[(range, &[kind])]).unwrap();
    }

    fn advance(&mut self, time: Duration) -> i64 {
        self.now += time;
        self.partition.process_timeouts(&self.config, self.now)
    }

    /// A new leader loads the current version.
    fn fail_over(&mut self) {
        let (start_offset, batches) = self.partition.to_stored();
        self.partition = SharePartition::load(start_offset, &batches, &self.config);
    }
}
