//! The rules for the copy of one partition: where to fetch, which batches to keep, and when to copy again. No I/O.
//!
//! A copy is a *base*, which is read in one pass from the log start offset, followed by increments. An increment must
//! have a record at every offset. Otherwise the cleaner has overtaken the copy, and may have removed the tombstone of
//! a copied key or the marker of a copied transaction.
//!
//! A base may have holes. If one follows its first response, the cleaner may have run in between, so the base is read
//! a second time. A replica only loses records: if it still has as many, the copy equals its log at one moment.

use archive::{Blob, Index, NoteKind, Partition, Span};
use bytes::Bytes;
use protocol::{
    LeaderEpoch, Offset, bug, limit, records::BatchHeader, sometimes, variation::Limit,
};
use replica::copied_batches::{has_compacted_offsets, is_same_batch};

use super::{Fault, batches::Fetched};
use crate::cut::LogBounds;

/// The copy of a compacted partition may exceed twice the log's size by this much.
const SIZE_SLACK_BYTES: Limit<i64> = limit!(1 << 20, 256..=16_384);

/// How often a copy may start again on the way to one target.
const RESTARTS_MAX: u32 = 8;

/// The result of a response.
#[derive(Debug, PartialEq)]
pub(super) enum Outcome {
    /// The response has nothing for this partition.
    Silent,
    /// The next fetch differs, or none is needed.
    Advanced,
    /// The caller stores these bytes, and pushes the span with their blob before it passes another response.
    Append(Span, Bytes),
    /// The second read has ended. The caller counts the copy's records in the batches that end above `from`, and calls
    /// [`PartitionCopy::on_recount`].
    Recounted { from: Offset, record_count: i64 },
}

/// The progress of the second read of a base.
#[derive(Clone, Copy, Debug)]
struct Recount {
    next_offset: Offset,
    record_count: i64,
}

/// The copy of one partition.
#[derive(Debug)]
pub(super) struct PartitionCopy {
    /// Its `index` and `batch_bytes` are those of the last saved root. A negative epoch means that no run has seen the
    /// partition's bounds.
    record: Partition,
    /// `None` until it is needed.
    root: Option<Index>,
    is_root_changed: bool,
    is_trim_due: bool,
    target: LogBounds,
    /// Whether the leader of `record.leader_epoch` has shown in this run that its log continues the copy.
    is_confirmed: bool,
    /// Whether the pass that began the copy is still going on.
    is_base: bool,
    recount: Option<Recount>,
    restarts: u32,
    /// The reason why the copy may lack records that the log had when the target was read.
    overtaken: Option<&'static str>,
    events: Vec<(NoteKind, String)>,
}

impl PartitionCopy {
    pub(super) fn new(record: Partition) -> Self {
        let target = LogBounds {
            start_offset: record.start_offset,
            end_offset: record.end_offset,
            leader_epoch: record.leader_epoch,
        };
        Self {
            root: record.index.is_none().then(Index::default),
            record,
            is_root_changed: false,
            is_trim_due: false,
            target,
            is_confirmed: false,
            is_base: false,
            recount: None,
            restarts: 0,
            overtaken: None,
            events: Vec::new(),
        }
    }

    /// Sets the bounds to copy.
    pub(super) fn aim(&mut self, target: LogBounds) {
        (self.target, self.restarts, self.overtaken) = (target, 0, None);

        let (start, end) = (target.start_offset, target.end_offset);
        let copy_end = self.record.end_offset;
        if self.record.leader_epoch < LeaderEpoch(0) {
            self.clear(start);
        } else if end < copy_end {
            self.note_truncation(&format!("it ends at offset {end}, and the copy at {copy_end}"));
            self.clear(start);
        } else if start > self.record.start_offset {
            self.move_start(start);
        } else if self.last_batch().is_none() {
            // No batch can show that this is the same log, so nothing that it has is skipped.
            self.clear(start);
        }

        if self.last_batch().is_none() {
            self.record.leader_epoch = known(target.leader_epoch);
        }
    }

    /// Whether the copy has reached its target, and needs no fetch.
    pub(super) fn is_done(&self) -> bool {
        let (own, wanted) = (self.record.leader_epoch, known(self.target.leader_epoch));
        let is_current = own == wanted || self.is_confirmed && own > wanted;
        self.offsets_left() == 0
            && !self.record.is_unverified
            && (is_current || self.last_batch().is_none())
    }

    pub(super) fn offsets_left(&self) -> i64 {
        self.target.end_offset.0.saturating_sub(self.record.end_offset.0).max(0)
    }

    /// A leader with a lower epoch than this is deposed.
    pub(super) fn target_epoch(&self) -> LeaderEpoch {
        self.target.leader_epoch
    }

    /// The offset to fetch from the leader of `epoch`.
    pub(super) fn position(&self, epoch: LeaderEpoch) -> Offset {
        match self.batch_to_confirm(epoch) {
            Some(last) => last.last_offset(),
            None if self.is_recounting() => self.current_recount().next_offset,
            None => self.record.end_offset,
        }
    }

    /// Handles the response to a fetch at [`Self::position`].
    pub(super) fn on_batches(
        &mut self,
        epoch: LeaderEpoch,
        records: &Bytes,
    ) -> Result<Outcome, Fault> {
        let end = self.target.end_offset.max(self.record.end_offset);
        let mut fetched = Fetched::select(records, self.position(epoch)..end)?;
        if fetched.is_silent() {
            return Ok(Outcome::Silent);
        }

        if let Some(last) = self.batch_to_confirm(epoch) {
            let is_new_leader = known(epoch) != self.record.leader_epoch;
            match fetched.headers.first().filter(|first| first.base_offset < last.next_offset()) {
                // Nothing is left to compare, and the cleaner has reached the end of the copy.
                None => return self.restart("the cleaner has removed the last copied batch"),
                Some(first) if !is_same_batch(&last, first) => {
                    let offset = last.last_offset();
                    self.note_truncation(&format!("it has another batch at offset {offset}"));
                    return self.restart("the log was truncated");
                }
                // Each replica is compacted on its own.
                Some(_) if is_new_leader && self.record.is_unverified => {
                    return self
                        .restart("the leader has changed during the copy of compacted records");
                }
                Some(_) => {}
            }

            self.is_base &= !is_new_leader;
            (self.record.leader_epoch, self.is_confirmed) = (known(epoch), true);
            fetched.remove_first();
            if fetched.is_silent() || self.offsets_left() == 0 {
                return Ok(Outcome::Advanced);
            }
        } else if self.is_recounting() {
            return Ok(self.count(&fetched));
        }

        self.append(epoch, fetched)
    }

    /// Handles OFFSET_OUT_OF_RANGE, given the log start offset after it.
    pub(super) fn on_out_of_range(
        &mut self,
        epoch: LeaderEpoch,
        start: Offset,
    ) -> Result<Outcome, Fault> {
        let position = self.position(epoch);
        if start > position {
            sometimes!("a log start offset overtakes a backup");
            self.overtaken =
                Some("the log start offset has passed records before they were copied");
            self.move_start(start);
            return Ok(Outcome::Advanced);
        }

        let detail = format!("offset {position} is out of its range");
        if self.last_batch().is_none() || start == position {
            return Err(Fault::Transient(format!("the log cannot be read: {detail}")));
        }
        self.note_truncation(&detail);
        self.restart("the log was truncated")
    }

    /// Ends the second read of a base.
    pub(super) fn on_recount(&mut self, is_unchanged: bool) -> Result<Outcome, Fault> {
        if !is_unchanged {
            sometimes!("the cleaner changes a log during its backup");
            return self.restart("the cleaner has removed records during the copy");
        }
        (self.record.is_unverified, self.recount) = (false, None);
        Ok(Outcome::Advanced)
    }

    /// Whether [`Self::limit_size`] can drop the copy at any size of the log.
    pub(super) fn is_large(&self) -> bool {
        self.batch_bytes() > SIZE_SLACK_BYTES.get()
    }

    /// Copies a compacted partition again if most of the copy is superseded.
    pub(super) fn limit_size(&mut self, log_bytes: Option<i64>) {
        let log_bytes = log_bytes.unwrap_or(self.record.base_bytes);
        if self.batch_bytes() > log_bytes.saturating_mul(2).saturating_add(SIZE_SLACK_BYTES.get()) {
            sometimes!("a backup copies a compacted partition again, for its size");
            self.clear(self.target.start_offset);
        }
    }

    /// The reason why a copy that is done differs from the log at the time of its target.
    pub(super) fn tail_defect(&self) -> Option<String> {
        let LogBounds { end_offset, leader_epoch, .. } = self.target;
        if leader_epoch >= LeaderEpoch(0) && self.last_epoch() > leader_epoch {
            return Some("a later leader has replaced records of the cut".to_owned());
        }
        if bug!(BackupTrustsTails) {
            return None;
        }

        if let Some(reason) = self.overtaken {
            return Some(reason.to_owned());
        }
        let copy_end = self.record.end_offset;
        (copy_end != end_offset)
            .then(|| format!("the copy ends at offset {copy_end}, and the cut at {end_offset}"))
    }

    /// The blob of the root, if the caller must read it before the first fetch.
    pub(super) fn root_to_load(&self) -> Option<&Blob> {
        let is_needed = self.is_trim_due || self.offsets_left() > 0 || self.record.is_unverified;
        (is_needed && self.root.is_none()).then_some(&self.record.index)
    }

    /// `None` means that the root is damaged.
    pub(super) fn on_root(&mut self, root: Option<Index>) {
        match root {
            Some(root) => self.root = Some(root),
            None => self.clear(self.target.start_offset),
        }
    }

    pub(super) fn root_spans(&self) -> Vec<Span> {
        self.root.as_ref().map_or_else(Vec::new, |root| root.spans.clone())
    }

    /// Completes an [`Outcome::Append`]. `store` writes a node of the tree.
    pub(super) fn push(&mut self, span: Span, store: impl FnMut(&Index) -> Blob) {
        self.root.as_mut().expect("the root is loaded before an append").push(span, store);
        self.is_root_changed = true;
    }

    /// Writes the root with `store` if it has changed, and returns whether it did.
    pub(super) fn save_root(&mut self, store: impl FnOnce(&Index) -> Blob) -> bool {
        let Some(root) = &mut self.root else { return false };
        let span_count = root.spans.len();
        root.trim(self.record.start_offset);
        self.is_trim_due = false;
        if !std::mem::take(&mut self.is_root_changed) && root.spans.len() == span_count {
            return false;
        }

        self.record.batch_bytes = root.batch_bytes();
        self.record.index = if root.spans.is_empty() { Blob::default() } else { store(root) };
        true
    }

    /// The copy for a manifest, after [`Self::save_root`].
    pub(super) fn to_record(&self) -> Partition {
        let mut record = self.record.clone();
        if let Some(last) = self.last_batch() {
            record.leader_epoch = record.leader_epoch.max(last.partition_leader_epoch);
        }
        record
    }

    /// Returns to an earlier copy, if an unfinished one is shorter or may revive deleted keys.
    pub(super) fn fall_back_to(&mut self, earlier: &Partition) {
        if !earlier.is_unverified
            && (self.record.is_unverified || self.record.end_offset < earlier.end_offset)
        {
            let events = std::mem::take(&mut self.events);
            *self = Self { events, ..Self::new(earlier.clone()) };
        } else if self.record.is_unverified {
            self.clear(self.record.start_offset);
        }
    }

    /// The kinds and details of the notes since the last call.
    pub(super) fn take_events(&mut self) -> Vec<(NoteKind, String)> {
        std::mem::take(&mut self.events)
    }

    fn append(&mut self, epoch: LeaderEpoch, mut fetched: Fetched) -> Result<Outcome, Fault> {
        let (end, previous) = (self.record.end_offset, self.last_batch());
        let first_offset = fetched.headers.first().map_or(end, |first| first.base_offset);
        let batches_end = fetched.headers.last().map_or(end, BatchHeader::next_offset);
        let new_end = match fetched.is_exhaustive {
            true => batches_end.max(self.target.end_offset),
            false => batches_end,
        };

        // Only a copy's first batch may start below its position, at a log start offset within that batch.
        if previous.is_some() && first_offset < end {
            return self.restart("the log has records where the copy has a hole");
        }
        fetched.check_epochs(self.last_epoch())?;

        if new_end > batches_end || has_compacted_offsets(first_offset.min(end), &fetched.headers) {
            let reason = "the cleaner has removed records before they were copied";
            if previous.is_some() && !self.is_base && !self.record.is_unverified {
                sometimes!("the cleaner overtakes a backup");
                return self.restart(reason);
            }
            self.overtaken = Some(reason);
            self.record.is_unverified |= previous.is_some();
        }

        let batch_bytes = i64::try_from(fetched.bytes.len()).expect("a response is small");
        self.is_base |= previous.is_none();
        if self.is_base || self.record.is_unverified {
            self.record.base_bytes += batch_bytes;
        }
        (self.record.end_offset, self.record.leader_epoch) = (new_end, known(epoch));
        (self.is_confirmed, self.recount) = (true, None);
        self.is_base &= self.offsets_left() > 0;
        if fetched.headers.is_empty() {
            return Ok(Outcome::Advanced);
        }

        self.record.last_header = fetched.last_header();
        let span = Span {
            level: 0,
            start_offset: previous.map_or(first_offset, |last| last.next_offset()),
            end_offset: batches_end,
            batch_bytes,
            record_count: fetched.record_count(),
            blob: Blob::default(),
        };
        Ok(Outcome::Append(span, fetched.bytes))
    }

    fn count(&mut self, fetched: &Fetched) -> Outcome {
        let end = self.record.end_offset;
        let next_offset = fetched.headers.last().map_or(end, BatchHeader::next_offset);
        let record_count = self.current_recount().record_count + fetched.record_count();
        if next_offset < end && !fetched.is_exhaustive {
            self.recount = Some(Recount { next_offset, record_count });
            return Outcome::Advanced;
        }

        self.recount = None;
        Outcome::Recounted { from: self.record.start_offset, record_count }
    }

    fn is_recounting(&self) -> bool {
        self.record.is_unverified && self.offsets_left() == 0
    }

    fn current_recount(&self) -> Recount {
        self.recount.unwrap_or(Recount { next_offset: self.record.start_offset, record_count: 0 })
    }

    /// The last batch, until the leader of `epoch` has returned the same one.
    fn batch_to_confirm(&self, epoch: LeaderEpoch) -> Option<BatchHeader> {
        self.last_batch().filter(|_| !self.is_confirmed || self.record.leader_epoch != known(epoch))
    }

    fn last_batch(&self) -> Option<BatchHeader> {
        BatchHeader::parse(&self.record.last_header).ok()
    }

    fn last_epoch(&self) -> LeaderEpoch {
        self.last_batch().map_or(LeaderEpoch(0), |last| last.partition_leader_epoch)
    }

    fn batch_bytes(&self) -> i64 {
        self.root.as_ref().map_or(self.record.batch_bytes, Index::batch_bytes)
    }

    fn move_start(&mut self, start: Offset) {
        let end = self.record.end_offset;
        if start > end {
            let last = start.plus(-1);
            let detail = format!("offsets {end} to {last} were deleted before they were copied");
            self.events.push((NoteKind::Expired, detail));
        }

        if self.last_batch().is_some_and(|last| last.next_offset() > start) {
            (self.record.start_offset, self.is_trim_due, self.recount) = (start, true, None);
        } else {
            self.clear(start);
        }
    }

    fn note_truncation(&mut self, detail: &str) {
        sometimes!("a backup notices a truncation");
        let detail = format!("the log does not continue the copy, and is copied again: {detail}");
        self.events.push((NoteKind::Truncated, detail));
    }

    fn restart(&mut self, reason: &'static str) -> Result<Outcome, Fault> {
        self.clear(self.target.start_offset);
        self.overtaken = Some(reason);

        self.restarts += 1;
        if self.restarts > RESTARTS_MAX {
            return Err(Fault::Changed(format!(
                "the copy has started {RESTARTS_MAX} times: {reason}"
            )));
        }
        Ok(Outcome::Advanced)
    }

    /// Drops all batches. Older backups keep theirs.
    fn clear(&mut self, start: Offset) {
        self.record = Partition {
            start_offset: start,
            end_offset: start,
            leader_epoch: known(self.target.leader_epoch),
            ..Partition::default()
        };
        (self.root, self.is_root_changed, self.is_trim_due) =
            (Some(Index::default()), false, false);
        (self.is_confirmed, self.is_base, self.recount) = (false, false, None);
    }
}

/// A source without leader epochs is always in epoch 0.
fn known(epoch: LeaderEpoch) -> LeaderEpoch {
    epoch.max(LeaderEpoch(0))
}

#[cfg(test)]
pub(super) mod tests;
