//! Loading the segment timestamps for retention and `min.compaction.lag.ms` outside the partition
//! lock. A closed segment's timestamp is read from its files once, and then cached.

use std::sync::Arc;

use super::Log;
use crate::{Error, LogDir, segment::Segment};

/// A job that loads the ages of segments that have none cached.
#[derive(Debug)]
#[must_use = "nothing is loaded before this is run and passed to `Log::finish_age_lookup`"]
pub struct AgeLookup {
    dir: Arc<LogDir>,
    segments: Vec<Segment>,
}

impl AgeLookup {
    /// `None` if the ages of all these segments are cached.
    pub(super) fn for_segments<'a>(
        dir: &Arc<LogDir>,
        segments: impl Iterator<Item = &'a Segment>,
    ) -> Option<Self> {
        let unknown = segments.filter(|segment| !segment.has_cached_retention_timestamp());
        let segments: Vec<Segment> = unknown.cloned().collect();
        if segments.is_empty() {
            return None;
        }
        Some(Self { dir: Arc::clone(dir), segments })
    }

    /// Reads the timestamps. Blocks; needs no lock.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn run(&self) -> Result<(), Error> {
        // Each copy of a segment caches its timestamp, for `finish_age_lookup` to adopt.
        for segment in &self.segments {
            segment.retention_timestamp(&self.dir)?;
        }
        Ok(())
    }
}

impl Log {
    /// Caches the timestamps. The log must not have been truncated or compacted since the lookup began.
    pub fn finish_age_lookup(&mut self, lookup: &AgeLookup) {
        for loaded in &lookup.segments {
            if let Some(segment) = self.segments.get(&loaded.base_offset) {
                segment.adopt_timestamps(loaded);
            }
        }
    }
}
