//! The entries for the segments that a lowered retention or a new compaction removes.
//!
//! Those leave a few at a time, for as long as a day. So an entry takes further segments while they
//! continue it, and its name has the time of the last ones. Its description follows the renames: after a
//! crash it may end too early, which a scan corrects. A scanned entry takes no more, because a restore
//! relies on what the scan has found.

use std::{ops::Range, path::Path, sync::Arc};

use protocol::{Offset, Timestamp, TopicId, TopicPartition, Uuid};

use super::{
    Certainty, LogExtent, NewEntry, TrashEntry, TrashReason, description::Description,
    name::EntryName,
};
use crate::{Error, LogDir};

/// Consecutive segments that are about to leave their log.
#[derive(Clone, Debug)]
pub(crate) struct Removed {
    pub(crate) partition: TopicPartition,
    pub(crate) topic_id: TopicId,
    pub(crate) reason: TrashReason,
    pub(crate) time: Timestamp,
    /// How long an entry takes further segments.
    pub(crate) trash_ms: i64,
    /// Ascending, and not empty.
    pub(crate) base_offsets: Vec<Offset>,
    /// The first record that a restore serves. The earlier ones of its segment were deleted before.
    pub(crate) first_offset: Offset,
    pub(crate) end_offset: Offset,
    /// The offset below which compaction has left gaps.
    pub(crate) cleaned_end: Offset,
}

/// An entry that is claimed for the segments of one job. All its methods block.
#[derive(Debug)]
pub(crate) struct GrowingEntry {
    entry: NewEntry,
    description: Description,
    /// `None` for a new entry.
    listed: Option<TrashEntry>,
    removed: Removed,
}

impl GrowingEntry {
    /// Claims the entry that the segments continue, or creates one. `None` if the disk is full.
    pub(crate) fn open(dir: &Arc<LogDir>, removed: &Removed) -> Result<Option<Self>, Error> {
        let entries = dir.trash_entries_of(removed.topic_id, removed.partition.partition)?;
        if let Some(latest) = entries.iter().rfind(|entry| entry.reason == removed.reason)
            && let Some(continued) = Self::reopen(dir, latest.id, removed)?
        {
            return Ok(Some(continued));
        }

        let start = removed.base_offsets[0];
        let description = Description {
            topic: removed.partition.topic.clone(),
            topic_id: removed.topic_id,
            has_extent: true,
            extent: LogExtent {
                log_start_offset: removed.first_offset,
                log_end_offset: start,
                ..LogExtent::default()
            },
            recovery_point: start,
            opened_at: removed.time,
            ..Description::default()
        };
        let Removed { partition, reason, time, .. } = removed;
        match NewEntry::with_description(dir, partition, *reason, *time, description.clone()) {
            Ok(entry) => {
                let description = Description { entry_id: entry.id(), ..description };
                Ok(Some(Self { entry, description, listed: None, removed: removed.clone() }))
            }
            Err(error) if error.is_resource_exhausted() => dir.ensure_online().map(|()| None),
            Err(error) => Err(error),
        }
    }

    fn reopen(dir: &Arc<LogDir>, id: Uuid, removed: &Removed) -> Result<Option<Self>, Error> {
        let Some(claim) = dir.trash().claim(id) else { return Ok(None) };
        let listed = dir.trash_entry(id)?.filter(|entry| entry.certainty == Certainty::Unverified);
        let Some(listed) = listed else { return Ok(None) };
        let Some(description) = Description::read(dir, &listed.path, id)? else { return Ok(None) };

        // Each compaction starts at the log's first segment, whose original the entry already has.
        let LogExtent { log_start_offset, log_end_offset, .. } = description.extent;
        let has_all = log_start_offset < removed.end_offset && removed.end_offset <= log_end_offset;
        let is_continued = removed.base_offsets.contains(&log_end_offset);
        let age_ms = removed.time.0.saturating_sub(description.opened_at.0);
        if !(has_all || is_continued) || age_ms >= removed.trash_ms {
            return Ok(None);
        }

        let (partition, reason) = (removed.partition.clone(), removed.reason);
        let name = EntryName { partition, id, reason, time: listed.time };
        let entry = NewEntry { dir: Arc::clone(dir), path: listed.path.clone(), name, claim };
        Ok(Some(Self { entry, description, listed: Some(listed), removed: removed.clone() }))
    }

    pub(crate) fn id(&self) -> Uuid {
        self.entry.id()
    }

    pub(crate) fn path(&self) -> &Path {
        self.entry.path()
    }

    /// The offsets of the segments that the entry lacks.
    pub(crate) fn missing(&self) -> Range<Offset> {
        self.description.extent.log_end_offset..self.removed.end_offset
    }

    /// Lists the entry, after the segments up to `end` have entered it with `bytes`.
    pub(crate) fn finish(mut self, end: Offset, bytes: u64) -> Result<(), Error> {
        let end = end.min(self.removed.end_offset);
        if end > self.description.extent.log_end_offset {
            self.describe_up_to(end)?;
        }
        let Some(mut listed) = self.listed.take() else { return self.entry.finish().map(drop) };

        if bytes > 0 && listed.time < Some(self.removed.time) {
            self.renew()?;
        }

        // A listing of the entry would make each job cost as much as all earlier ones.
        let NewEntry { path, name, claim, .. } = self.entry;
        listed.bytes += bytes;
        listed.extent = Some(self.description.extent);
        claim.publish(TrashEntry { path, time: name.time, ..listed });
        Ok(())
    }

    fn describe_up_to(&mut self, end: Offset) -> Result<(), Error> {
        let description = &mut self.description;
        description.extent.log_end_offset = end;
        description.extent.high_watermark = end;
        // Each segment is synced before it enters.
        description.recovery_point = end;
        description.cleaner_offset = self.removed.cleaned_end.min(end);

        // The renames come first, or a power loss could leave a description of segments that are gone.
        let NewEntry { dir, path, .. } = &self.entry;
        dir.sync_dir(path)?;
        description.replace(dir, path)
    }

    /// Gives the entry the time of its latest segments.
    fn renew(&mut self) -> Result<(), Error> {
        let NewEntry { dir, path, name, .. } = &mut self.entry;
        let renewed = EntryName { time: Some(self.removed.time), ..name.clone() };
        let trash = dir.create_trash()?;
        let to = trash.join(renewed.format());

        match dir.check(path, dir.disk().rename(path, &to)) {
            Err(error) if error.is_resource_exhausted() => return dir.ensure_online(),
            renamed => renamed?,
        }
        *path = to;
        *name = renewed;
        dir.sync_dir(&trash)
    }
}
