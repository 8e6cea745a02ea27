//! Recovers logs on a copy of a disk that has lost its power, and reads them, all with the broker's code.

use std::{cell::Cell, ops::Range, sync::Arc};

use bytes::Bytes;
use protocol::{
    Offset, ProducerStateEntry, TopicPartition, Uuid,
    records::{BatchHeader, Batches},
};
use replica_manager::log_dirs::ProducerStateReplay;
use storage::{
    AbortedTxn, Fetched, FirstBatch, FoundLogs, Hole, LeaderEpochCache, Log, LogConfig, LogDir,
    SegmentSummary, disk::Disk,
};

use crate::{
    env::true_time,
    observer::{DiskFiles, partition::PartitionId},
    property::{Finding, NO_FALSE_DAMAGE, RECOVERED_LOG_VALID, Verdict, demand},
};

/// The size of one read.
const READ_BYTES: usize = 1 << 20;

/// The log directories of a fork, after the recovery of their journals and of interrupted moves.
pub(super) struct Fork {
    dirs: Vec<Arc<LogDir>>,
    /// Each log, with the index of its directory.
    logs: Vec<(usize, TopicPartition)>,
}

/// The state that a broker would serve from a recovered log.
#[derive(Debug, Default)]
pub(super) struct Recovered {
    /// The offsets that were read: up to the log's end, or to a torn write that other replicas would decide.
    pub(super) offsets: Range<Offset>,
    pub(super) batches: Vec<(BatchHeader, Bytes)>,
    pub(super) epochs: LeaderEpochCache,
    pub(super) segments: Vec<SegmentSummary>,
    /// `None` if the broker would replay them again first.
    pub(super) producers: Option<Vec<ProducerStateEntry>>,
    /// `None` if the broker would verify the transaction indexes first.
    pub(super) aborted: Option<Vec<AbortedTxn>>,
}

impl Fork {
    /// The seed decides which unsynced changes survive.
    pub(super) fn open(files: &DiskFiles, seed: u64) -> Result<Self, Finding> {
        let disk: Arc<dyn Disk> = Arc::new(files.after_power_loss(seed));
        let dirs = files.log_dirs().iter().map(|path| LogDir::open(Arc::clone(&disk), path));
        let dirs = dirs.collect::<Result<Vec<_>, _>>().map_err(failed)?;

        let next_id = Cell::new(1_u128);
        let unique = || Uuid(next_id.replace(next_id.get() + 1).to_be_bytes());
        let found = FoundLogs::recover(&dirs, true, &unique).map_err(failed)?;
        Ok(Self { dirs, logs: found.logs })
    }

    /// Opens a log, and reads it from `from` on. One that is missing is empty. `None` if several directories
    /// have it, among which only the controller's assignment decides.
    pub(super) fn recover(
        &self,
        id: PartitionId,
        config: LogConfig,
        from: Offset,
        was_full: bool,
    ) -> Result<Option<Recovered>, Finding> {
        // After an undelete, the broker may still use the topic's former name.
        let mut found = self.logs.iter().filter(|(dir, name)| {
            name.partition == id.partition
                && self.dirs[*dir].topic_id(name).is_ok_and(|topic| topic == Some(id.topic))
        });
        let Some((dir, name)) = found.next() else { return Ok(Some(Recovered::default())) };
        if found.next().is_some() {
            return Ok(None);
        }

        let mut replay = ProducerStateReplay::new(&config);
        let mut log = self.dirs[*dir]
            .open_log_unsynced(name, Some(id.topic), config, true_time(), &mut replay)
            .map_err(failed)?;
        check_damage(&log, was_full)?;

        if let Some(lookup) = log.age_lookup_for_tiering() {
            lookup.run().map_err(failed)?;
            log.finish_age_lookup(&lookup);
        }

        let first_segment = log.segment_base_offsets().next().unwrap_or(from);
        let start = from.max(log.log_start_offset()).max(first_segment);
        let offsets = start..log.undecided_from().unwrap_or_else(|| log.log_end_offset());
        let is_whole = log.undecided_from().is_none() && !log.has_incomplete_producer_state();

        Ok(Some(Recovered {
            batches: read(&log, &offsets).map_err(failed)?,
            epochs: log.epochs().clone(),
            segments: log.segment_summaries(),
            producers: is_whole.then(|| replay.states.entries().collect()),
            aborted: if is_whole { find_aborted(&log, &offsets).map_err(failed)? } else { None },
            offsets,
        }))
    }
}

/// A power loss may tear unsynced writes, but leaves nothing that a broker would report as damage.
fn check_damage(log: &Log, was_full: bool) -> Verdict {
    // A full disk may not record the new log start offset when the first segments are deleted.
    let is_expected = |hole: &Hole| {
        log.undecided_from().is_some_and(|from| hole.offsets.start >= from)
            || (was_full && hole.is_before_first_segment())
    };
    let hole = log.holes().find(|hole| !is_expected(hole));

    demand!(hole.is_none(), NO_FALSE_DAMAGE, "recovery finds damage: {hole:?}");
    demand!(
        log.lost_tail().is_none(),
        NO_FALSE_DAMAGE,
        "recovery misses the synced offsets {:?}",
        log.lost_tail()
    );
    Ok(())
}

/// Reads batches like a fetch, which verifies their CRCs, offsets and leader epochs.
fn read(log: &Log, offsets: &Range<Offset>) -> Result<Vec<(BatchHeader, Bytes)>, storage::Error> {
    let (mut batches, mut from) = (Vec::new(), offsets.start);
    while from < offsets.end {
        let slice = log.locate(from, READ_BYTES, offsets.end, FirstBatch::Whole)?;
        let Fetched::Bytes(bytes) = slice.fetch()? else {
            unreachable!("a whole first batch without zero copy is read into memory")
        };

        let mut next = slice.offsets().end;
        for (header, batch) in Batches::new(&bytes).map_while(Result::ok) {
            next = header.next_offset();
            batches.push((header, bytes.slice_ref(batch)));
        }
        if next <= from {
            break;
        }
        from = next;
    }
    Ok(batches)
}

fn find_aborted(
    log: &Log,
    offsets: &Range<Offset>,
) -> Result<Option<Vec<AbortedTxn>>, storage::Error> {
    if offsets.is_empty() {
        return Ok(None);
    }

    let lookup = log.locate_aborted(offsets);
    lookup.is_verified().then(|| lookup.find(offsets)).transpose()
}

fn failed(error: storage::Error) -> Finding {
    Finding { property: RECOVERED_LOG_VALID, details: format!("recovery or a read fails: {error}") }
}
