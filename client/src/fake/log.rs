//! The fake broker's partition log, with leader epochs and producer deduplication.

use std::collections::{BTreeMap, VecDeque};

use bytes::{Bytes, BytesMut};
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence,
    api::fetch::{EpochEndOffset, FetchPartition, PartitionData},
    records::{Batch, BatchHeader, set_base_offset, set_partition_leader_epoch, validate_produced},
};

#[derive(Debug, Default)]
pub(super) struct Log {
    /// The replica assignment from CreateTopics.
    pub(super) replicas: Vec<BrokerId>,
    pub(super) is_leaderless: bool,
    /// The number of leader changes. The first leader epoch is 3.
    pub(super) elections: i32,
    pub(super) start: i64,
    pub(super) end: i64,
    pub(super) batches: Vec<(i64, Bytes)>,
    /// The last five batches of each producer and epoch.
    recent_batches: BTreeMap<(ProducerId, ProducerEpoch), VecDeque<BatchMetadata>>,
}

/// A batch's base sequence, record count and base offset.
type BatchMetadata = (Sequence, i32, i64);

impl Log {
    pub(super) fn append(&mut self, batch: Bytes) -> Result<i64, ErrorCode> {
        let header = validate_produced(&batch).map_err(|error| error.error_code())?;
        if header.has_producer_id() {
            let recent_batches =
                self.recent_batches.entry((header.producer_id, header.producer_epoch)).or_default();
            let (first, count) = (header.base_sequence, header.record_count);
            if let Some((.., offset)) =
                recent_batches.iter().find(|(s, c, _)| (*s, *c) == (first, count))
            {
                return Ok(*offset);
            }
            let next =
                recent_batches.back().map_or(Sequence(0), |(base, count, _)| base.plus(*count));
            if first != next {
                return Err(ErrorCode::OutOfOrderSequenceNumber);
            }
            recent_batches.push_back((first, count, self.end));
            if recent_batches.len() > 5 {
                recent_batches.pop_front();
            }
        }
        let base = self.end;
        let mut bytes = BytesMut::from(&batch[..]);
        set_base_offset(&mut bytes, Offset(base));
        set_partition_leader_epoch(&mut bytes, self.leader_epoch());
        self.batches.push((base, bytes.freeze()));
        self.end += i64::from(header.last_offset_delta) + 1;
        Ok(base)
    }

    /// Reads whole batches within the byte limits, but at least one.
    pub(super) fn read(&self, requested: &FetchPartition, left: &mut usize) -> PartitionData {
        let offset = requested.fetch_offset.0;
        let mut data = PartitionData {
            partition_index: requested.partition,
            high_watermark: Offset(self.end),
            ..Default::default()
        };
        if let Err(error_code) = self.check_epoch(requested.current_leader_epoch) {
            data.error_code = error_code;
            return data;
        }
        if requested.last_fetched_epoch.0 >= 0 {
            let (epoch, end_offset) = self.epoch_end(requested.last_fetched_epoch);
            if epoch < requested.last_fetched_epoch || end_offset < requested.fetch_offset {
                data.diverging_epoch = EpochEndOffset { epoch, end_offset };
                return data;
            }
        }
        if offset < self.start || offset > self.end {
            data.error_code = ErrorCode::OffsetOutOfRange;
            return data;
        }
        if offset == self.end {
            return data;
        }
        let from = self.batches.partition_point(|(base, _)| *base <= offset).saturating_sub(1);
        let bytes_max = usize::try_from(requested.partition_max_bytes).unwrap();
        let mut bytes = BytesMut::new();
        for (_, batch) in &self.batches[from..] {
            if bytes.len() + batch.len() > bytes_max.min(*left) && !bytes.is_empty() {
                break;
            }
            bytes.extend_from_slice(batch);
        }
        *left = left.saturating_sub(bytes.len());
        data.records = Some(bytes.freeze());
        data
    }

    pub(super) fn leader_epoch(&self) -> LeaderEpoch {
        LeaderEpoch(3 + self.elections)
    }

    pub(super) fn check_epoch(&self, requested: LeaderEpoch) -> Result<(), ErrorCode> {
        match requested {
            LeaderEpoch(-1) => Ok(()),
            epoch if epoch < self.leader_epoch() => Err(ErrorCode::FencedLeaderEpoch),
            epoch if epoch > self.leader_epoch() => Err(ErrorCode::UnknownLeaderEpoch),
            _ => Ok(()),
        }
    }

    /// The leader epoch of the record at `offset`, or the current epoch at the log end.
    pub(super) fn epoch_at(&self, offset: i64) -> LeaderEpoch {
        let covering = self.batches.iter().rev().find(|(base, _)| *base <= offset);
        match covering {
            Some((_, bytes)) if offset < self.end => epoch_of(bytes),
            _ => self.leader_epoch(),
        }
    }

    /// The largest epoch up to `epoch` and its end offset, or -1 for both if there is none.
    pub(super) fn epoch_end(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        if epoch > self.leader_epoch() {
            return (LeaderEpoch(-1), Offset(-1));
        }
        let later = self.batches.iter().find(|(_, bytes)| epoch_of(bytes) > epoch);
        let end = Offset(later.map_or(self.end, |(base, _)| *base));
        if epoch == self.leader_epoch() {
            return (epoch, end);
        }
        let before = self.batches.iter().rev().find(|(base, _)| Offset(*base) < end);
        match before {
            Some((_, bytes)) => (epoch_of(bytes), end),
            None => (LeaderEpoch(-1), Offset(-1)),
        }
    }

    pub(super) fn offset_for_timestamp(&self, time: i64) -> Option<i64> {
        let records = self.batches.iter().flat_map(|(_, bytes)| {
            let batch = Batch::decode(bytes, 1 << 30).unwrap();
            batch.owned_records().map(Result::unwrap).collect::<Vec<_>>()
        });
        records.into_iter().find(|r| r.timestamp.0 >= time).map(|r| r.offset.0)
    }
}

fn epoch_of(batch: &[u8]) -> LeaderEpoch {
    BatchHeader::parse(batch).unwrap().partition_leader_epoch
}
