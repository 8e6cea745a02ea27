//! The rule by which an upload of offsets or schemas replaces another: only a state that descends from it may.
//!
//! An internal topic can lose records while the metadata survives, and disks can be rolled back. The keys then still
//! ascend, so each upload says which part of its topic's log it has. After a rollback the leader epochs repeat too,
//! and only the content of a batch tells two histories apart.

use protocol::{LeaderEpoch, Offset, Stored, Uuid, records::BatchHeader};
use storage::EpochEnd;

use crate::ObjectId;

protocol::wire_struct! {
    /// The writer of an upload, and the state that it has. The uploads of release 0.3.0 have the default.
    #[derive(Eq)]
    Descent {
        /// Zero below `metadata.version` 7.
        life: Uuid { 0.. },
        /// The leader epoch of the last record that the upload reflects; -1 if it is unknown.
        last_epoch: LeaderEpoch { 0.., default LeaderEpoch(-1) },
        /// The offset after that record.
        end_offset: Offset { 0.. },
        /// The CRC of that record's batch; -1 if it is unknown.
        last_crc: i64 { 0.., default -1 },
        /// The uploads of the same directory that stay, because this one contradicts them.
        kept: Vec<ObjectId> { 0.. },
        /// With the next two fields, the writer's position in the metadata log.
        metadata_index: i64 { 0.. },
        history_epoch: Uuid { 0.. },
        history_length: i64 { 0.. },
    }
}

/// An object of an [`UploadDirectory`](crate::UploadDirectory).
pub trait Upload: Stored {
    /// Its writer and its state.
    fn descent(&self) -> &Descent;
}

/// The relation of a leader's log to the upload of another leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Ancestry {
    /// The log has every record that the upload reflects.
    Included,
    /// It lacks some of them.
    Lost,
    /// The upload does not say, or compaction has changed its last batch. Only its content can show a loss.
    Unknown,
}

impl Descent {
    /// Places the upload in its topic's log. `batch` is the first one that a read of the last record returns.
    #[must_use]
    pub fn up_to(
        self,
        last_epoch: LeaderEpoch,
        end_offset: Offset,
        batch: Option<BatchHeader>,
    ) -> Self {
        let last_crc = original_crc(batch, end_offset).unwrap_or(-1);
        Self { last_epoch, end_offset, last_crc, ..self }
    }

    /// Compares the upload with the log of the leader in `leader_epoch`. `found` is that log's end of `last_epoch`, and
    /// `batch` is the first one that it returns for the offset of the upload's last record.
    #[must_use]
    pub fn ancestry(
        &self,
        leader_epoch: LeaderEpoch,
        found: EpochEnd,
        batch: Option<BatchHeader>,
    ) -> Ancestry {
        if self.last_epoch.0 < 0 {
            return Ancestry::Unknown;
        }

        // Only a history that was rolled back has records of this leader's epoch from another writer.
        let is_earlier = self.last_epoch < leader_epoch;
        if !is_earlier || found.epoch != self.last_epoch || found.end_offset < self.end_offset {
            return Ancestry::Lost;
        }

        // A log that was rolled back may have reached the same position with other records.
        match original_crc(batch, self.end_offset).filter(|_| self.last_crc >= 0) {
            Some(crc) if crc == self.last_crc => Ancestry::Included,
            Some(_) => Ancestry::Lost,
            None => Ancestry::Unknown,
        }
    }
}

/// The CRC of the batch with the record before `end_offset`, unless compaction has removed or rewritten it. Each replica
/// compacts at its own time, so only the original batch is the same on all of them.
fn original_crc(batch: Option<BatchHeader>, end_offset: Offset) -> Option<i64> {
    let batch = batch?;
    let has_record = batch.base_offset < end_offset && end_offset <= batch.next_offset();
    let is_original =
        batch.record_count > batch.last_offset_delta && !batch.attributes.has_delete_horizon();
    (has_record && is_original).then_some(i64::from(batch.crc))
}

#[cfg(test)]
mod tests {
    use protocol::{
        Timestamp,
        records::{BatchBuilder, BatchOptions},
    };

    use super::*;

    /// A batch of epoch 3 with a record for each key.
    fn batch(base_offset: i64, keys: &[&str]) -> BatchHeader {
        let mut builder = BatchBuilder::new();
        for key in keys {
            builder.append(Timestamp(1), Some(key.as_bytes()), None, &[]);
        }
        let options = BatchOptions {
            base_offset: Offset(base_offset),
            partition_leader_epoch: LeaderEpoch(3),
            ..BatchOptions::default()
        };
        BatchHeader::parse(&builder.finish(&options)).unwrap()
    }

    fn last_batch() -> BatchHeader {
        batch(8, &["audit", "billing"])
    }

    /// An upload up to offset 10 of epoch 3.
    fn descent(written: Option<BatchHeader>) -> Descent {
        Descent::default().up_to(LeaderEpoch(3), Offset(10), written)
    }

    /// The ancestry in a log whose epochs include the upload.
    fn by_content(written: Option<BatchHeader>, read: Option<BatchHeader>) -> Ancestry {
        let found = EpochEnd { epoch: LeaderEpoch(3), end_offset: Offset(25) };
        descent(written).ancestry(LeaderEpoch(5), found, read)
    }

    /// The ancestry in a log that has the upload's last batch.
    fn ancestry(leader_epoch: i32, found_epoch: i32, found_end: i64) -> Ancestry {
        let found = EpochEnd { epoch: LeaderEpoch(found_epoch), end_offset: Offset(found_end) };
        descent(Some(last_batch())).ancestry(LeaderEpoch(leader_epoch), found, Some(last_batch()))
    }

    #[test]
    fn log_includes_an_upload_only_with_all_records_of_its_epoch() {
        assert_eq!(ancestry(4, 3, 10), Ancestry::Included);
        assert_eq!(ancestry(9, 3, 25), Ancestry::Included);
        assert_eq!(ancestry(4, 3, 9), Ancestry::Lost);
        assert_eq!(ancestry(4, 2, 25), Ancestry::Lost);
        assert_eq!(ancestry(4, -1, -1), Ancestry::Lost);
    }

    #[test]
    fn repeated_epoch_does_not_include_an_upload() {
        assert_eq!(ancestry(3, 3, 25), Ancestry::Lost);
    }

    #[test]
    fn other_records_at_the_same_epoch_and_offset_do_not_include_an_upload() {
        for other in [batch(8, &["audit", "search"]), batch(9, &["billing", "search"])] {
            assert_eq!(by_content(Some(last_batch()), Some(other)), Ancestry::Lost);
        }
    }

    #[test]
    fn compacted_batch_proves_nothing_on_either_side() {
        let thinned = BatchHeader { record_count: 1, crc: 7, ..last_batch() };
        let attributes = last_batch().attributes.with_delete_horizon(true);
        let expiring = BatchHeader { attributes, crc: 7, ..last_batch() };
        let next = batch(10, &["search"]);

        for compacted in [Some(thinned), Some(expiring), Some(next), None] {
            assert_eq!(by_content(Some(last_batch()), compacted), Ancestry::Unknown);
            assert_eq!(by_content(compacted, Some(last_batch())), Ancestry::Unknown);
        }
    }

    #[test]
    fn released_upload_has_no_known_ancestry() {
        let found = EpochEnd { epoch: LeaderEpoch(-1), end_offset: Offset(-1) };
        assert_eq!(Descent::default().ancestry(LeaderEpoch(4), found, None), Ancestry::Unknown);
    }
}
