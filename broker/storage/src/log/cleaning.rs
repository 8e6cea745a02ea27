//! What the cleaner needs of a log: to know what it may clean, and to have the result put in place.

use protocol::{Offset, Timestamp, bug};

use super::{Log, swap};
use crate::{CleanedSegment, Error, LogToClean, cleaner::SourceSegment, segment::Segment};

impl Log {
    /// Tells what there is to clean; `None` if nothing is, or if the log isn't compacted.
    ///
    /// Records from `last_stable_offset` on are left alone, and replace none before it: they may yet be
    /// truncated or aborted. So are the active segment, and records younger than
    /// `min.compaction.lag.ms`.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn to_clean(
        &self,
        now: Timestamp,
        last_stable_offset: Offset,
    ) -> Result<Option<LogToClean>, Error> {
        if !self.config.compact {
            return Ok(None);
        }
        let first_dirty_offset = self.first_dirty_offset();
        let stable_end = if bug!(S8) { self.log_end_offset } else { last_stable_offset };
        let mut segments = Vec::new();
        for segment in self.segments.range(..self.active().base_offset).map(|(_, segment)| segment)
        {
            let end_offset = self.end_of(segment.base_offset);
            // Recovery doesn't expect a change in what it has to check.
            let is_durable = segment.is_synced() && segment.indexes_synced;
            let is_dirty = end_offset > first_dirty_offset;
            if end_offset > stable_end.min(self.synced_end)
                || !is_durable
                || (is_dirty && self.is_too_young(segment, now)?)
            {
                break;
            }
            segments.push(SourceSegment {
                base_offset: segment.base_offset,
                end_offset,
                log: segment.log.clone(),
                size: segment.size,
            });
        }
        segments.retain(|segment| segment.size > 0);
        if segments.last().is_none_or(|last| last.end_offset <= first_dirty_offset) {
            return Ok(None);
        }
        Ok(Some(LogToClean {
            dir: self.dir.clone(),
            path: self.path.clone(),
            config: self.config.clone(),
            now,
            first_dirty_offset,
            segments: segments.into(),
            epochs: self.epochs.clone(),
            truncations: self.truncations(),
            keeps_tombstones: false,
        }))
    }

    /// Where the part begins that no round of cleaning has seen. A checkpoint that can't be true says
    /// nothing.
    fn first_dirty_offset(&self) -> Offset {
        let known = self.dir.cleaner_offset(&self.topic_partition);
        let possible = self.log_start_offset..=self.log_end_offset;
        known.filter(|offset| possible.contains(offset)).unwrap_or(self.log_start_offset)
    }

    fn is_too_young(&self, segment: &Segment, now: Timestamp) -> Result<bool, Error> {
        let lag_ms = self.config.min_compaction_lag_ms;
        Ok(lag_ms > 0 && segment.retention_timestamp()?.0 > now.0.saturating_sub(lag_ms))
    }

    /// Puts a cleaned segment in the place of its originals, durably. Who has located batches in those
    /// and not read them yet still can. Returns false, and changes nothing, if the log has been
    /// truncated since, the originals have been deleted or cleaned, or the log is no longer to be compacted.
    ///
    /// Drop the segment outside of the partition's lock: that is when the originals' bytes are freed.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`]. A replacement that fails halfway takes the log
    /// directory offline: recovery finishes it.
    pub fn replace_segments(&mut self, cleaned: &CleanedSegment) -> Result<bool, Error> {
        let CleanedSegment { base_offset, end_offset, size, .. } = *cleaned;
        if cleaned.truncations.happened() || !self.config.compact || !self.has_originals(cleaned) {
            return Ok(false);
        }
        self.dir.before_write()?;
        let originals = || self.segments.range(base_offset..end_offset);
        for (_, original) in originals() {
            original.open_files()?;
        }
        let replaced: Vec<Offset> = originals().map(|(base_offset, _)| *base_offset).collect();
        if let Err(error) = swap::begin(&self.dir, &self.path, base_offset)
            .and_then(|()| swap::finish(&self.dir, &self.path, base_offset, &replaced))
        {
            self.dir.fail(&self.path, &error);
            return Err(error);
        }

        let mut created = Timestamp::default();
        for original in replaced.iter().filter_map(|base_offset| self.segments.remove(base_offset))
        {
            created = original.created;
        }
        let segment = Segment::closed(&self.dir, &self.path, base_offset, size, created);
        self.segments.insert(base_offset, segment);
        self.remove_snapshots(|log, at| {
            (base_offset..end_offset).contains(&at) && !log.segments.contains_key(&at)
        })?;
        if let Some(clean_end) = cleaned.clean_end {
            self.dir.set_cleaner_offset(&self.topic_partition, clean_end);
        }
        Ok(true)
    }
    /// Whether the segments are still those that a cleaned one was made of. Another cleaner may have been
    /// quicker, and have put more than they held into one file of the same name.
    fn has_originals(&self, cleaned: &CleanedSegment) -> bool {
        let now = self.segments.range(cleaned.base_offset..cleaned.end_offset);
        let now = now.map(|(at, segment)| (*at, segment.size)).filter(|(_, size)| *size > 0);
        now.eq(cleaned.originals.iter().map(|original| (original.base_offset, original.size)))
    }
}
