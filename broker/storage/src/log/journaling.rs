//! A log's use of the [journal](crate::Journal): its markers, and the records that are durable above
//! the recovery point.
//!
//! A marker is an empty file in the partition directory, named by an id. Recovery replays only the
//! journal entries whose id has a marker. A round is one sync of the journal.
//!
//! The first append to a segment waits for a [`SyncJob`](super::SyncJob), which makes the segment's
//! name and its marker durable, and removes the previous segment's marker. Compaction and repairs
//! replace only segments that such a job has completed, so no entry ever counts for their results.

use std::{collections::VecDeque, path::Path};

use protocol::{Offset, bug, limit, records::BatchHeader, sometimes, variation::Limit};

use super::{Log, sync::sync_unless_missing};
use crate::{
    Error, LogDir,
    disk::Mode,
    journal::entry::{JournalEntry, journal_marker_name},
};

/// The journaled bytes of one log at which a sync is due. It bounds the sync that the first append
/// after a roll waits for.
const UNSYNCED_BYTES_MAX: Limit = limit!(16 << 20, 256..=4096);

/// The journal state of one log.
#[derive(Clone, Debug, Default)]
pub(super) struct Journaling {
    markers_created: u64,
    /// The markers that may exist.
    markers: Vec<Marker>,
    run: Option<Run>,
    /// All records below this offset are durable, in their segment or in the journal.
    durable_end: Offset,
    /// The bytes that were journaled since the last sync began.
    unsynced_bytes: usize,
}

/// A marker file, which validates the journal entries of one segment.
#[derive(Clone, Copy, Debug)]
struct Marker {
    id: u64,
    /// The segment's base offset.
    segment: Offset,
}

/// The appends at the end of the active segment that are all in the journal.
#[derive(Clone, Debug)]
struct Run {
    /// The id of its marker and its entries.
    id: u64,
    has_durable_marker: bool,
    /// The run's first offset. Its entries make records durable only once the recovery point has
    /// reached this offset.
    start: Offset,
    /// The end of the entries that the journal has synced.
    synced_end: Offset,
    /// The later entries, oldest round first. Only two rounds can be unfinished.
    pending: VecDeque<PendingRound>,
}

/// A log's entries that wait for one round of the journal.
#[derive(Clone, Copy, Debug)]
struct PendingRound {
    round: u64,
    /// The end offset of those entries.
    end: Offset,
}

impl Run {
    /// Gives up the entries so far. The records below `offset` then wait for a sync of the segment.
    fn restart_at(&mut self, offset: Offset) {
        self.start = offset;
        self.synced_end = offset;
        self.pending.clear();
    }
}

/// The markers that a sync creates and removes, after it has synced the segments.
#[derive(Debug, Default)]
pub(super) struct MarkerChanges {
    created: Option<u64>,
    removed: Vec<u64>,
}

impl MarkerChanges {
    pub(super) fn is_empty(&self) -> bool {
        self.created.is_none() && self.removed.is_empty()
    }

    /// Changes the partition directory `path`, which the caller then syncs. Blocks.
    pub(super) fn run(&self, dir: &LogDir, path: &Path) -> Result<(), Error> {
        for id in &self.removed {
            dir.remove_if_exists(&path.join(journal_marker_name(*id)))?;
        }

        let Some(id) = self.created else { return Ok(()) };
        let marker = path.join(journal_marker_name(id));
        dir.check(&marker, dir.disk().open(&marker, Mode::Write)).map(drop)
    }
}

impl Log {
    /// All records below this offset survive a power loss. Those above the recovery point do so
    /// through the journal.
    #[must_use]
    pub fn durable_end(&self) -> Offset {
        let journaled = self.journaling.as_ref().map(|journaling| journaling.durable_end);
        journaled.map_or(self.recovery_point, |end| end.max(self.recovery_point))
    }

    /// The number of offsets that only a [`SyncJob`](super::SyncJob) can make durable.
    #[must_use]
    pub fn offsets_awaiting_sync(&self) -> u64 {
        let end = self.run().map_or(self.log_end_offset, |run| run.start);
        u64::try_from(end.0 - self.recovery_point.0).unwrap_or(0)
    }

    /// Whether records wait for a [`JournalSync`](crate::JournalSync).
    #[must_use]
    pub fn awaits_journal(&self) -> bool {
        self.run().is_some_and(|run| !run.pending.is_empty())
    }

    /// Whether a sync is due for the amount of journaled records.
    #[must_use]
    pub fn is_journaled_sync_due(&self) -> bool {
        self.journaling
            .as_ref()
            .is_some_and(|journaling| journaling.unsynced_bytes >= UNSYNCED_BYTES_MAX.get())
    }

    /// Advances the durable end offset over the journal's finished rounds. The records of a failed
    /// round wait for a sync of the segment instead.
    pub fn update_durable_end(&mut self) {
        let Some(Journaling { run: Some(run), durable_end, .. }) = self.journaling.as_deref_mut()
        else {
            return;
        };

        let rounds = self.dir.journal().rounds();
        if run.pending.front().is_some_and(|oldest| oldest.round <= rounds.last_failed) {
            run.restart_at(self.log_end_offset);
        }
        while let Some(&PendingRound { round, end }) = run.pending.front()
            && round <= rounds.finished
        {
            run.synced_end = end;
            run.pending.pop_front();
        }

        // The entries count only if all records before the run are durable too.
        if run.start <= self.recovery_point {
            *durable_end = run.synced_end;
        }
    }

    fn run(&self) -> Option<&Run> {
        self.journaling.as_ref()?.run.as_ref()
    }

    /// Copies batches into the journal if possible. They must already be in the active segment, but
    /// the log end offset must not have moved to `end` yet.
    pub(super) fn journal_append(&mut self, batches: &[u8], headers: &[BatchHeader], end: Offset) {
        if self.run().is_none() {
            self.start_run(end);
            return;
        }
        self.update_durable_end();

        let active = self.active();
        let segment = active.base_offset;
        let position = active.size - batches.len() as u64;
        let durable_end = self.durable_end();
        let journaling = self.journaling.as_deref_mut().expect("a run exists");
        let run = journaling.run.as_mut().expect("a run exists");
        let entry = JournalEntry {
            id: run.id,
            topic: self.topic_partition.topic.as_str(),
            partition: self.topic_partition.partition,
            segment,
            position,
            durable_end,
            batches,
        };

        // Batches with an offset gap are not journaled: above the recovery point, recovery may take
        // the gap for a corrupt base offset.
        let offset_count: i64 =
            headers.iter().map(|header| header.next_offset().0 - header.base_offset.0).sum();
        let is_eligible =
            self.config.journal_seed.is_some() && self.log_end_offset.plus(offset_count) == end;
        let round = if is_eligible {
            self.dir.journal().append(&self.topic_partition, &entry, end)
        } else {
            None
        };
        let Some(round) = round else {
            run.restart_at(end);
            return;
        };

        journaling.unsynced_bytes += batches.len();
        match run.pending.back_mut() {
            Some(last) if last.round == round => last.end = end,
            _ => run.pending.push_back(PendingRound { round, end }),
        }
    }

    /// Starts a run, if the log uses the journal. Any sync that reaches `start` begins after this
    /// call, and so creates the run's marker.
    fn start_run(&mut self, start: Offset) {
        let Some(seed) = self.config.journal_seed else { return };
        if !self.dir.journal().is_enabled() {
            return;
        }

        let segment = self.active().base_offset;
        let journaling = self.journaling.get_or_insert_default();
        let id = seed.wrapping_add(journaling.markers_created);
        journaling.markers_created += 1;
        journaling.markers.push(Marker { id, segment });

        let pending = VecDeque::new();
        journaling.run =
            Some(Run { id, has_durable_marker: false, start, synced_end: start, pending });
    }

    /// Ends the run, when its segment is closed. The next sync removes its marker.
    pub(super) fn end_run(&mut self) {
        if let Some(journaling) = &mut self.journaling {
            journaling.run = None;
        }
    }

    /// Plans a sync's changes: it creates the current run's marker, and removes all others.
    pub(super) fn begin_marker_changes(&mut self) -> MarkerChanges {
        let Some(journaling) = &mut self.journaling else { return MarkerChanges::default() };
        journaling.unsynced_bytes = 0;

        let run = journaling.run.as_ref();
        let ids = journaling.markers.iter().map(|marker| marker.id);
        MarkerChanges {
            created: run.filter(|run| !run.has_durable_marker).map(|run| run.id),
            removed: ids.filter(|id| run.is_none_or(|run| run.id != *id)).collect(),
        }
    }

    /// Applies a sync that has moved the recovery point.
    pub(super) fn finish_marker_changes(&mut self, changes: &MarkerChanges) {
        let Some(journaling) = &mut self.journaling else { return };
        journaling.markers.retain(|marker| !changes.removed.contains(&marker.id));
        if let Some(run) = &mut journaling.run {
            run.has_durable_marker |= changes.created == Some(run.id);
        }

        self.dir.journal().release(&self.topic_partition, self.recovery_point);
        self.update_durable_end();
    }

    /// Syncs the segments that have entries, so that the log is complete without the journal. Blocks.
    pub(super) fn drain_journal(&self) -> Result<(), Error> {
        let Some(journaling) = &self.journaling else { return Ok(()) };
        for marker in &journaling.markers {
            if let Some(segment) = self.segments.get(&marker.segment) {
                // A repair or the truncation replaces a file that is missing.
                sync_unless_missing(&segment.log)?;
            }
        }

        self.dir.journal().release_all(&self.topic_partition);
        Ok(())
    }

    /// Invalidates all entries, durably, before a truncation to `end`. Blocks.
    pub(super) fn leave_journal(&mut self, end: Offset) -> Result<(), Error> {
        // The records that the truncation keeps may so far be durable only in the journal.
        self.drain_journal()?;

        // Without a run, all markers are removed. Recovery could otherwise replay truncated records.
        self.sync_journaled_epochs()?;
        self.end_run();
        let changes = self.begin_marker_changes();
        if !changes.is_empty() && !bug!(TruncationKeepsJournalEntries) {
            sometimes!("a journaled log is truncated");
            changes.run(&self.dir, &self.path)?;
            self.dir.sync_dir(&self.path)?;
        }

        self.forget_markers(end);
        Ok(())
    }

    /// Makes the `recent-epochs-*` file durable before the current run's marker is removed. Without
    /// the journal, recovery truncates a last batch whose epoch that file lacks. Blocks.
    pub(super) fn sync_journaled_epochs(&mut self) -> Result<(), Error> {
        if self.run().is_some() { self.sync_dir_entries() } else { Ok(()) }
    }

    /// Records that the partition directory has no marker, and no durable record from `end` on.
    pub(super) fn forget_markers(&mut self, end: Offset) {
        if let Some(journaling) = &mut self.journaling {
            journaling.run = None;
            journaling.durable_end = journaling.durable_end.min(end);
            journaling.markers.clear();
        }
    }
}
