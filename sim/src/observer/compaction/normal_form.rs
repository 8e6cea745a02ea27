//! The normal form of a compacted log: the records that no cleaning may remove.
//!
//! It has the latest committed record of each key, and the records of open transactions. A replica may
//! have any other record too, unchanged. It may lack a tombstone, but then also the values before it.

use std::{collections::BTreeMap, ops::Range};

use bytes::Bytes;
use protocol::{
    LeaderEpoch, Offset, ProducerId,
    records::{Batch, BatchHeader, Record},
};

use crate::{
    observer::{
        log::{BatchInfo, Log},
        partition::Partition,
    },
    property::{COMPACTION_KEEPS_LATEST, Verdict, demand},
};

/// The maximum decompressed size of a batch. The records of a larger one stay unknown.
const BATCH_BYTES_MAX: usize = 16 << 20;

/// The offset of the oldest value that a replica has of each key.
pub(super) type OldestValues = BTreeMap<Bytes, Offset>;

/// A valid batch, as read from a disk.
#[derive(Clone, Debug)]
pub(crate) struct DecodedBatch {
    header: BatchHeader,
    /// Empty for a control batch.
    records: Vec<Record>,
    /// Whether it commits, if it is a transaction marker.
    commits: Option<bool>,
}

impl DecodedBatch {
    /// `None` if the batch or one of its records is invalid.
    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let batch = Batch::decode(&Bytes::copy_from_slice(bytes), BATCH_BYTES_MAX).ok()?;
        let header = *batch.header();

        if header.attributes.is_control() {
            let marker = storage::read_marker(&header, bytes).ok()?;
            let commits = marker.map(|marker| marker.committed);
            return Some(Self { header, records: Vec::new(), commits });
        }

        let records = batch.owned_records().collect::<Result<_, _>>().ok()?;
        Some(Self { header, records, commits: None })
    }

    fn id(&self) -> (Offset, LeaderEpoch) {
        (self.header.base_offset, self.header.partition_leader_epoch)
    }

    fn record_at(&self, offset: Offset) -> Option<&Record> {
        let index = self.records.binary_search_by_key(&offset, |record| record.offset).ok()?;
        self.records.get(index)
    }
}

/// A record of the normal form.
#[derive(Clone, Debug)]
struct Required {
    key: Bytes,
    epoch: LeaderEpoch,
    is_tombstone: bool,
    /// Whether its transaction is open.
    is_open: bool,
}

/// The normal form of one partition.
#[derive(Debug, Default)]
pub(super) struct NormalForm {
    /// The batches as their leaders appended them, by base offset and leader epoch.
    originals: BTreeMap<(Offset, LeaderEpoch), DecodedBatch>,
    /// The last committed batch that is applied.
    last: Option<BatchInfo>,
    records: Records,
}

/// The records that the applied batches require.
#[derive(Debug, Default)]
struct Records {
    required: BTreeMap<Offset, Required>,
    /// The offset of each key's latest record outside open transactions.
    latest: BTreeMap<Bytes, Offset>,
    /// The offsets of the records of each open transaction.
    open: BTreeMap<ProducerId, Vec<Offset>>,
}

impl NormalForm {
    /// Takes a batch for the original, unless that is known or compaction has removed any of its records.
    pub(super) fn learn(&mut self, batch: &DecodedBatch) {
        if batch.header.record_count - 1 == batch.header.last_offset_delta {
            self.originals.entry(batch.id()).or_insert_with(|| batch.clone());
        }
    }

    /// Checks a replica's batches in `offsets`, where its log is the committed one. `values` has those of
    /// the preceding offsets, and receives the new ones.
    pub(super) fn check(
        &mut self,
        partition: &Partition,
        offsets: Range<Offset>,
        batches: &[DecodedBatch],
        values: &mut OldestValues,
    ) -> Verdict {
        if offsets.is_empty() {
            return Ok(());
        }
        self.follow(&partition.committed);

        let mut present = Vec::new();
        for batch in batches {
            let original = self.originals.get(&batch.id());
            for record in batch.records.iter().filter(|record| offsets.contains(&record.offset)) {
                demand!(
                    original.is_none_or(|batch| batch.record_at(record.offset) == Some(record)),
                    COMPACTION_KEEPS_LATEST,
                    "has {record:?}, but the leader appended {:?}",
                    original.and_then(|batch| batch.record_at(record.offset))
                );

                present.push(record.offset);
                if let Some(key) = record.key.as_ref().filter(|_| record.value.is_some()) {
                    values.entry(key.clone()).or_insert(record.offset);
                }
            }
        }

        for (offset, required) in self.records.required.range(offsets) {
            if present.binary_search(offset).is_ok() {
                continue;
            }

            let Required { key, is_tombstone, is_open, .. } = required;
            let revived = values.get(key).filter(|value| *value < offset);
            let may_be_removed = *is_tombstone && !*is_open && revived.is_none();
            demand!(
                may_be_removed || self.depends_on_lost_batch(partition, required),
                COMPACTION_KEEPS_LATEST,
                "lacks the {} of key {key:?} at offset {offset}, which no committed record \
                 supersedes; its oldest value before that is at {revived:?}",
                if *is_tombstone { "tombstone" } else { "value" }
            );
        }
        Ok(())
    }

    /// The offset of each key's committed value below `end`. `None` if a batch is unknown.
    pub(super) fn values_at(
        &self,
        committed: &Log,
        end: Offset,
    ) -> Option<BTreeMap<Bytes, Offset>> {
        let mut records = Records::default();
        for batch in committed.batches().take_while(|batch| batch.end <= end) {
            records.apply(self.originals.get(&(batch.base, batch.epoch))?);
        }

        let Records { required, mut latest, .. } = records;
        latest
            .retain(|_, offset| required.get(&*offset).is_some_and(|record| !record.is_tombstone));
        Some(latest)
    }

    /// Applies the batches that were committed since the last call.
    fn follow(&mut self, committed: &Log) {
        if self.last.take_if(|last| !committed.has(last)).is_some() {
            self.records = Records::default();
        }

        for batch in committed.beyond(self.last.map_or(Offset(0), |last| last.end)) {
            match self.originals.get(&(batch.base, batch.epoch)) {
                Some(original) => self.records.apply(original),
                // An unknown batch may supersede any earlier record.
                None => self.records = Records::default(),
            }
            self.last = Some(*batch);
        }
    }

    /// Whether a cleaner may have removed a record because of a batch that an unsafe election has left out
    /// of the committed log: one with the same key, or a marker.
    fn depends_on_lost_batch(&self, partition: &Partition, required: &Required) -> bool {
        let void_before = partition.losses.void_before;
        let is_lost = |header: &BatchHeader| {
            let committed = partition.committed.before(header.next_offset());
            header.partition_leader_epoch < void_before
                && committed.is_none_or(|batch| batch.epoch != header.partition_leader_epoch)
        };
        let affects_key = |batch: &DecodedBatch| {
            batch.commits.is_some()
                || batch.records.iter().any(|record| record.key.as_ref() == Some(&required.key))
        };

        required.epoch < void_before
            && self.originals.values().any(|batch| affects_key(batch) && is_lost(&batch.header))
    }
}

impl Records {
    fn apply(&mut self, batch: &DecodedBatch) {
        let DecodedBatch { header, records, commits } = batch;
        if let Some(commits) = *commits {
            for offset in self.open.remove(&header.producer_id).unwrap_or_default() {
                if commits {
                    self.commit(offset);
                } else {
                    self.required.remove(&offset);
                }
            }
        }

        // The cleaner drops records without a key.
        for record in records {
            let Some(key) = record.key.clone() else { continue };
            let (epoch, is_tombstone) = (header.partition_leader_epoch, record.value.is_none());
            self.required
                .insert(record.offset, Required { key, epoch, is_tombstone, is_open: true });

            if header.attributes.is_transactional() {
                self.open.entry(header.producer_id).or_default().push(record.offset);
            } else {
                self.commit(record.offset);
            }
        }
    }

    /// Lets a record supersede its key's earlier one. Offsets decide that, and not the order of the markers.
    fn commit(&mut self, offset: Offset) {
        let Some(record) = self.required.get_mut(&offset) else { return };
        record.is_open = false;

        let latest = self.latest.entry(record.key.clone()).or_insert(offset);
        if *latest != offset {
            self.required.remove(&offset.min(*latest));
            *latest = offset.max(*latest);
        }
    }
}
