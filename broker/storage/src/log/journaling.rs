//! A log's use of the [journal](crate::Journal): its markers, and the records that are durable above
//! the recovery point.
//!
//! The first append to a segment waits for a [`SyncJob`](super::SyncJob), which makes the segment's
//! name and its marker durable, and removes the previous segment's marker. Compaction and repairs
//! replace only segments that such a job has completed, so no entry ever counts for their results.

use std::{collections::VecDeque, path::Path};

use protocol::{Offset, bug, limit, records::BatchHeader, sometimes, variation::Limit};

use super::Log;
use crate::{
    Error, LogDir,
    disk::Mode,
    journal::entry::{JournalEntry, journal_marker_name},
};

/// The journaled bytes of one log at which a sync is due. It bounds the sync that the first append
/// after a roll waits for.
const UNSYNCED_BYTES_MAX: Limit = limit!(16 << 20, 256..=4096);

#[derive(Clone, Debug, Default)]
pub(super) struct Journaling {
    markers_created: u64,
    /// The markers that may exist, each with the base offset of its segment.
    markers: Vec<(u64, Offset)>,
    run: Option<Run>,
    /// All records below this offset are durable, in their segment or in the journal.
    durable_end: Offset,
    /// The bytes that were journaled since the last sync began.
    unsynced_bytes: usize,
}

/// The appends at the end of the active segment that are all in the journal.
#[derive(Clone, Debug)]
struct Run {
    id: u64,
    has_durable_marker: bool,
    /// The run counts once the recovery point has reached this offset.
    start: Offset,
    /// The end of the entries that the journal has synced.
    synced_end: Offset,
    /// The end offset of the entries in each later round. Only two rounds can be unfinished.
    pending: VecDeque<(u64, Offset)>,
}

impl Run {
    fn restart_at(&mut self, offset: Offset) {
        (self.start, self.synced_end) = (offset, offset);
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
        let journaled = self.journaling.as_ref().map(|it| it.durable_end);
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
        self.journaling.as_ref().is_some_and(|it| it.unsynced_bytes >= UNSYNCED_BYTES_MAX.get())
    }

    /// Takes in the journal's finished rounds. The records of a failed one await a sync instead.
    pub fn update_durable_end(&mut self) {
        let Some(Journaling { run: Some(run), durable_end, .. }) = self.journaling.as_deref_mut()
        else {
            return;
        };
        let rounds = self.dir.journal().rounds();
        if run.pending.front().is_some_and(|(round, _)| *round <= rounds.last_failed) {
            run.restart_at(self.log_end_offset);
        }
        while let Some(&(round, end)) = run.pending.front()
            && round <= rounds.finished
        {
            run.synced_end = end;
            run.pending.pop_front();
        }
        if run.start <= self.recovery_point {
            *durable_end = run.synced_end;
        }
    }

    fn run(&self) -> Option<&Run> {
        self.journaling.as_ref()?.run.as_ref()
    }

    /// Copies batches into the journal if possible. They are in the active segment, and the log end
    /// offset has yet to move to `end`.
    pub(super) fn journal_append(&mut self, batches: &[u8], headers: &[BatchHeader], end: Offset) {
        if self.run().is_none() {
            return self.start_run(end);
        }
        self.update_durable_end();
        let (active, durable_end) = (self.active(), self.durable_end());
        let (segment, position) = (active.base_offset, active.size - batches.len() as u64);
        let journaling = self.journaling.as_deref_mut().expect("a run exists");
        let (run, log) = (journaling.run.as_mut().expect("a run exists"), &self.topic_partition);
        let (id, topic, partition) = (run.id, log.topic.as_str(), log.partition);
        let entry = JournalEntry { id, topic, partition, segment, position, durable_end, batches };
        // Above the recovery point, recovery may take a gap for a corrupt base offset.
        let offsets: i64 = headers.iter().map(|it| it.next_offset().0 - it.base_offset.0).sum();
        let is_eligible =
            self.config.journal_seed.is_some() && self.log_end_offset.plus(offsets) == end;
        let Some(round) =
            is_eligible.then(|| self.dir.journal().append(log, &entry, end)).flatten()
        else {
            return run.restart_at(end);
        };
        journaling.unsynced_bytes += batches.len();
        match run.pending.back_mut() {
            Some(last) if last.0 == round => last.1 = end,
            _ => run.pending.push_back((round, end)),
        }
    }

    /// Any sync that reaches `start` begins after this call, and so creates the marker.
    fn start_run(&mut self, start: Offset) {
        let Some(seed) = self.config.journal_seed.filter(|_| self.dir.journal().is_enabled())
        else {
            return;
        };
        let segment = self.active().base_offset;
        let journaling = self.journaling.get_or_insert_default();
        let id = seed.wrapping_add(journaling.markers_created);
        journaling.markers_created += 1;
        journaling.markers.push((id, segment));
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

    pub(super) fn begin_marker_changes(&mut self) -> MarkerChanges {
        let Some(journaling) = &mut self.journaling else { return MarkerChanges::default() };
        journaling.unsynced_bytes = 0;
        let run = journaling.run.as_ref();
        let ids = journaling.markers.iter().map(|(id, _)| *id);
        MarkerChanges {
            created: run.filter(|run| !run.has_durable_marker).map(|run| run.id),
            removed: ids.filter(|id| run.is_none_or(|run| run.id != *id)).collect(),
        }
    }

    /// Applies a sync that has moved the recovery point.
    pub(super) fn finish_marker_changes(&mut self, changes: &MarkerChanges) {
        let Some(journaling) = &mut self.journaling else { return };
        journaling.markers.retain(|(id, _)| !changes.removed.contains(id));
        if let Some(run) = &mut journaling.run {
            run.has_durable_marker |= changes.created == Some(run.id);
        }
        self.dir.journal().release(&self.topic_partition, self.recovery_point);
        self.update_durable_end();
    }

    /// Syncs the segments that have entries, so that the log is complete without the journal. Blocks.
    pub(super) fn drain_journal(&self) -> Result<(), Error> {
        let Some(journaling) = &self.journaling else { return Ok(()) };
        for segment in journaling.markers.iter().filter_map(|(_, base)| self.segments.get(base)) {
            // A repair or the truncation replaces a file that is missing.
            segment
                .log
                .sync()
                .or_else(|error| if error.is_not_found() { Ok(()) } else { Err(error) })?;
        }
        self.dir.journal().release_all(&self.topic_partition);
        Ok(())
    }

    /// Invalidates all entries, durably, before a truncation to `end`. Blocks.
    pub(super) fn leave_journal(&mut self, end: Offset) -> Result<(), Error> {
        self.drain_journal()?;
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

    /// Records that the partition directory has no marker, and no durable record from `end` on.
    pub(super) fn forget_markers(&mut self, end: Offset) {
        if let Some(journaling) = &mut self.journaling {
            (journaling.run, journaling.durable_end) = (None, journaling.durable_end.min(end));
            journaling.markers.clear();
        }
    }
}
