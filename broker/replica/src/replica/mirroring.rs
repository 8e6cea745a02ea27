//! The replica of a mirror topic: its leader appends another cluster's batches unchanged, and
//! follows that cluster's log start offset. Once the mirror has stopped, it aborts the copied
//! transactions that are open, and then accepts producers.
//!
//! The batches keep the source's leader epochs. An epoch and an offset identify a record there, and
//! so also here: the replicas find their divergence as in any other partition (KIP-101).

use protocol::{LeaderEpoch, Offset, bug};
use storage::EpochEnd;

use super::{Operation, Replica};
use crate::{ActiveProducer, LogView};

/// The log of a mirror topic's leader.
#[derive(Clone, Debug, Default)]
pub struct MirrorLog {
    pub leader_epoch: LeaderEpoch,
    pub first_local_epoch: LeaderEpoch,
    /// The start of the local log.
    pub start_offset: Offset,
    pub end_offset: Offset,
    /// Whether the partition has a record, in either tier.
    pub has_records: bool,
    /// `None` while it may be below that of the previous leader (KIP-207).
    pub high_watermark: Option<Offset>,
    /// The end of the copied records; `None` if retention has deleted the first local record.
    pub copied_end: Option<Offset>,
    /// The leader epoch of the last batch, even if it is deleted; 0 if there was none.
    pub last_epoch: LeaderEpoch,
    /// `delete.retention.ms`, if the topic is compacted.
    pub tombstone_retention_ms: Option<i64>,
    pub open_transactions: usize,
    pub has_min_isr: bool,
}

impl Replica {
    /// Whether the topic is a mirror that has not stopped. No local leader epoch may then enter the
    /// leader epoch cache: it would make an empty log look newer than a complete one.
    pub fn is_read_only(&self) -> bool {
        self.mirror().is_some_and(|mirror| !mirror.record().is_stopped)
    }

    /// Whether this replica still copies in that leader epoch, and ends at `end`.
    pub fn is_copying_at(&self, leader_epoch: LeaderEpoch, end: Offset) -> bool {
        self.admit(Operation::AppendMirrored).is_ok()
            && self.leader_epoch == leader_epoch
            && self.log.log_end_offset == end
    }

    /// The oldest copied transaction that is open, if the mirror has stopped. Its coordinator is in
    /// the source, and no marker of it will arrive.
    pub fn transaction_to_abort(&self) -> Option<ActiveProducer> {
        let is_stopped = self.mirror()?.record().is_stopped;
        if !is_stopped || bug!(FailoverKeepsTransactionsOpen) {
            return None;
        }
        self.producers.mirrored_transactions().next()
    }

    /// The first offsets of the copied transactions that are open.
    #[must_use]
    pub fn mirrored_transaction_starts(&self) -> Vec<Offset> {
        self.producers
            .mirrored_transactions()
            .filter_map(|producer| producer.transaction_first_offset)
            .collect()
    }

    /// Records the source's log start offset.
    pub fn source_start_moved(&mut self, leader_epoch: LeaderEpoch, start: Offset) {
        let end = self.log.log_end_offset;
        if self.is_copying_at(leader_epoch, end)
            && let Some(mirror) = &mut self.mirror
        {
            // The offsets beyond the log end go to local records after a failover.
            mirror.set_source_start(leader_epoch, start.min(end));
        }
    }

    /// The end of the committed records that the source has deleted, if any are left.
    pub(super) fn due_source_start(&self) -> Option<Offset> {
        // A gap batch also shows that the source has deleted the offsets before its end.
        let reported = self.mirror()?.source_start(self.leader_epoch);
        let gap_end = self.producers.unstable_until_deleted().map(|offsets| offsets.end);
        let source_start = reported.max(gap_end)?.min(self.high_watermark);

        let own_start = self.log_start_offset().min(self.log.log_start_offset);
        (source_start > own_start).then_some(source_start)
    }

    /// `None` unless this replica leads, and its topic is or was a mirror.
    pub fn mirror_log(&self, log: &LogView<'_>) -> Option<MirrorLog> {
        let first_local_epoch = self.mirror()?.record().first_local_epoch;
        let leader = self.leader().ok()?;
        let start_offset = self.log.log_start_offset;
        let end_offset = self.log.log_end_offset;

        // The copied records end where the first local epoch starts. If that is the log's start,
        // retention may have moved it, unless it is offset 0.
        let last_copied_epoch = LeaderEpoch(first_local_epoch.0 - 1);
        let copied_end = match log.epochs.end_offset_for(last_copied_epoch, end_offset) {
            Some(EpochEnd { end_offset: end, .. }) if end > start_offset || end == Offset(0) => {
                Some(end)
            }
            Some(_) => None,
            None => Some(end_offset),
        };

        Some(MirrorLog {
            leader_epoch: self.leader_epoch,
            first_local_epoch,
            start_offset,
            end_offset,
            has_records: self.log_start_offset() < end_offset,
            high_watermark: (!self.is_high_watermark_behind()).then_some(self.high_watermark),
            copied_end,
            last_epoch: log.last_epoch.unwrap_or(LeaderEpoch(0)),
            tombstone_retention_ms: log.tombstone_retention_ms,
            open_transactions: self.producers.mirrored_transactions().count(),
            has_min_isr: leader.has_min_isr(self.min_insync_replicas()),
        })
    }
}
