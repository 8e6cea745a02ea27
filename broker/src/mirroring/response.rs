//! The rules for one partition's Fetch response from the source: whether it continues the local log, and which
//! batches to append. No I/O.
//!
//! A mirror never truncates committed records. If the source has lost records that the mirror has, the partition
//! stops. The evidence is found again on each retry and by each leader, so no failure has to be stored.

use std::ops::Range;

use bytes::Bytes;
use protocol::{
    LeaderEpoch, Offset,
    api::fetch::{EpochEndOffset, PartitionData},
    bug,
    records::BatchHeader,
    sometimes,
};
use replica::copied_batches::{
    self, GAP_OFFSETS_MAX, LEADING_GAP_OFFSETS_MAX, OFFSET_MAX, Unusable, fill_in_epochs,
    has_compacted_offsets, is_same_batch,
};
use replica_manager::partition::MirrorLog;

use super::{Problem, problem};

pub(super) const COPY_AGAIN: &str = "delete the topic in this cluster, and the mirror copies it again, without offsets that were committed only here; or keep \
    this copy with `ottla mirror failover NAME --topics TOPIC`";

/// The state of a partition's fetches from one leader of the source.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Cursor {
    /// The last local batch, until the source has returned the same one.
    unverified: Option<BatchHeader>,
    /// Whether the source compares the last leader epoch too (KIP-595), until the first append.
    checks_epoch: bool,
    /// The source's log start offset, as far as it is known.
    source_start: Offset,
}

/// The appends that a response calls for, in this order.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Appends {
    /// The offsets to cover with gap batches.
    pub(super) gap: Range<Offset>,
    pub(super) batches: Bytes,
    pub(super) headers: Vec<BatchHeader>,
    /// Whether the source's cleaner has overtaken the copy, and may have removed the tombstone of a copied key.
    pub(super) may_lack_tombstones: bool,
}

impl Cursor {
    pub(super) fn new(last_batch: Option<BatchHeader>, log: &MirrorLog) -> Self {
        if last_batch.is_some_and(|last| last.is_gap()) || bug!(MirrorIgnoresDivergence) {
            return Self::default();
        }
        // The last batch may be only in the bucket, or the source may have compacted it away.
        let checks_epoch = match last_batch {
            Some(_) => log.tombstone_retention_ms.is_some(),
            None => log.has_records,
        };
        Self { unverified: last_batch, checks_epoch, source_start: Offset(0) }
    }

    /// Whether the local log is known to be a prefix of the source's.
    pub(super) fn is_verified(&self) -> bool {
        self.unverified.is_none()
    }

    /// The offset and the last fetched epoch of the next fetch.
    pub(super) fn position(&self, log: &MirrorLog) -> (Offset, LeaderEpoch) {
        let next = log.end_offset.max(self.source_start);
        let epoch = if self.checks_epoch { log.last_epoch } else { LeaderEpoch(-1) };
        (self.unverified.map_or(next, |last| last.last_offset()), epoch)
    }

    /// Handles OFFSET_OUT_OF_RANGE, given the source's log start offset after it.
    pub(super) fn on_out_of_range(
        &mut self,
        log: &MirrorLog,
        start: Offset,
    ) -> Result<(), Problem> {
        let requested = self.position(log).0;
        if start == requested {
            return Err(problem(
                format!("the source cannot serve its first offset, {start}"),
                "check the source's log of this partition, and its tiered storage",
            ));
        }
        if start < requested && self.source_start <= log.end_offset {
            return Err(diverged(format!("offset {requested} is out of its range")));
        }
        // Neither log keeps a record that could be compared.
        *self = Self { source_start: start, ..Self::default() };
        Ok(())
    }

    /// Handles a response without an error.
    pub(super) fn on_response(
        &mut self,
        log: &MirrorLog,
        data: &PartitionData,
    ) -> Result<Appends, Problem> {
        let (requested, end) = (self.position(log).0, log.end_offset);
        if data.diverging_epoch != EpochEndOffset::default() {
            let offset = data.diverging_epoch.end_offset;
            return Err(diverged(format!("it has other records from offset {offset} on")));
        }
        if data.high_watermark < end && !bug!(MirrorIgnoresDivergence) {
            let committed = data.high_watermark;
            return Err(problem(
                format!(
                    "the source has committed only the offsets below {committed}, but the copy ends at {end}"
                ),
                "wait until the source's partition has its minimum ISR again; the copy is intact",
            ));
        }
        if data.preferred_read_replica.0 >= 0 {
            return Err(problem(
                "the source's leader sends the mirror to one of its followers",
                "have the source's replica.selector.class choose the leader for a client without a rack",
            ));
        }
        let mut batches = data.records.clone().unwrap_or_default();
        let mut headers = parse(&batches, requested)?;
        self.source_start = data.log_start_offset;
        if let Some(last) = self.unverified {
            match headers.first() {
                Some(first) if first.base_offset < end => {
                    compare(&last, first)?;
                    batches = batches.slice(headers.remove(0).size_in_bytes()..);
                }
                Some(_) => {}
                None if log.tombstone_retention_ms.is_some() && data.high_watermark == end => {}
                None => return Ok(Appends::default()),
            }
            self.unverified = None;
        }
        if requested > end && requested != self.source_start {
            // Another replica leads the source, and has more records than were about to be skipped.
            return Ok(Appends::default());
        }
        let first = headers.first().map(|first| first.base_offset);
        let gap = end..gap_end(log, first, requested, data.high_watermark)?;
        let may_lack_tombstones =
            gap.is_empty() && log.has_records && has_compacted_offsets(end, &headers);
        let batches = with_valid_epochs(log, batches, &mut headers)?;
        self.checks_epoch &= headers.is_empty();
        Ok(Appends { gap, batches, headers, may_lack_tombstones })
    }
}

fn diverged(detail: String) -> Problem {
    sometimes!("a mirror's source has diverged");
    let cause = format!(
        "the source's log does not continue the copy: {detail}; the source has lost records, as in an unclean \
         election, or its topic was created again"
    );
    problem(cause, COPY_AGAIN)
}

/// The headers of the complete batches. Those before one in an old format are returned first.
fn parse(batches: &[u8], offset: Offset) -> Result<Vec<BatchHeader>, Problem> {
    copied_batches::parse(batches).map_err(|unusable| match unusable {
        Unusable::OffsetTooHigh => invalid(format!("an offset exceeds {OFFSET_MAX}")),
        Unusable::OldFormat(magic) => problem(
            format!("the source has records in message format v{magic} at offset {offset}"),
            "Ottla stores only format v2: delete those records in the source with DeleteRecords, or copy the \
             topic with MirrorMaker 2",
        ),
        Unusable::Malformed(error) => invalid(format!("offset {offset}: {error}")),
    })
}

pub(super) fn invalid(detail: String) -> Problem {
    problem(
        format!("the source has returned an invalid batch: {detail}"),
        "check the source's log of this partition, and move its leadership to an intact replica",
    )
}

/// Checks that two batches are the same, except for the records that compaction has removed from either.
fn compare(own: &BatchHeader, theirs: &BatchHeader) -> Result<(), Problem> {
    match is_same_batch(own, theirs) {
        true => Ok(()),
        false => Err(diverged(format!("it has another batch at offset {}", own.last_offset()))),
    }
}

/// The end of the offsets to skip. The source's log start offset may lie inside its `first` batch.
fn gap_end(
    log: &MirrorLog,
    first: Option<Offset>,
    requested: Offset,
    source_end: Offset,
) -> Result<Offset, Problem> {
    let end = log.end_offset;
    let gap_end = match first {
        Some(first) if end == log.start_offset && first.0 - end.0 > LEADING_GAP_OFFSETS_MAX => {
            first
        }
        Some(first) => first.min(requested),
        None if source_end == requested => requested,
        None => end,
    };
    if gap_end.0 - end.0 > GAP_OFFSETS_MAX || gap_end > OFFSET_MAX {
        return Err(problem(
            format!(
                "the source starts at offset {gap_end}, more than {GAP_OFFSETS_MAX} after the copy's end"
            ),
            "copy the topic with MirrorMaker 2",
        ));
    }
    Ok(gap_end.max(end))
}

/// Checks that the leader epochs rise and stay below the local ones, and fills in the missing ones.
fn with_valid_epochs(
    log: &MirrorLog,
    batches: Bytes,
    headers: &mut [BatchHeader],
) -> Result<Bytes, Problem> {
    let mut previous = log.last_epoch;
    for header in headers.iter().filter(|header| header.partition_leader_epoch >= LeaderEpoch(0)) {
        let (epoch, offset) = (header.partition_leader_epoch, header.base_offset);
        if epoch < previous {
            let detail =
                format!("its leader epoch falls from {previous} to {epoch} at offset {offset}");
            return Err(diverged(detail));
        } else if epoch >= log.first_local_epoch {
            sometimes!("a mirror waits for higher leader epochs");
            return Err(problem(
                format!("the source's leader epoch {epoch} has overtaken those of this cluster"),
                "wait: the mirror raises them at its next refresh of the source's metadata",
            ));
        }
        previous = epoch;
    }

    let size: usize = headers.iter().map(BatchHeader::size_in_bytes).sum();
    let patched = fill_in_epochs(&batches, headers, log.last_epoch);
    Ok(patched.map_or(batches, Bytes::from).slice(..size))
}

#[cfg(test)]
mod tests;
