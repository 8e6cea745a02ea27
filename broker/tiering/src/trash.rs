//! The trash of a remote log: the segments that a lowered retention has removed. The log start offset has
//! passed them, but the manifest still lists them, so that sweeps spare their objects.

use protocol::{Offset, Timestamp, Uuid};

use crate::{Entry, Kind, Location, Manifest, ObjectKey, Page};

/// The most ranges in a manifest. Beyond that, the oldest leaves early.
const RANGES_MAX: usize = 100;

/// A range with this many segments outside of pages takes no more.
const SEGMENTS_PER_RANGE_MAX: usize = 1000;

protocol::wire_struct! {
    /// Consecutive records that are one entry of the trash.
    TrashedRange {
        id: Uuid { 0.. },
        start_offset: Offset { 0.. },
        end_offset: Offset { 0.. },
        /// The start of the first segment, which may precede `start_offset`.
        segments_start: Offset { 0.. },
        /// The size of the batches.
        size: u64 { 0.. },
        /// When it got its first records.
        opened_at: Timestamp { 0.. },
        /// When it got its last records. It expires from this time.
        trashed_at: Timestamp { 0.. },
        /// As in a manifest. The first and the last page may have other segments too.
        pages: Vec<Entry> { 0.. },
        segments: Vec<Entry> { 0.. },
    }
}

/// The terms on which segments enter the trash.
#[derive(Clone, Copy, Debug)]
pub struct Trashing {
    /// A random id, in case they start a range.
    pub id: Uuid,
    /// The cluster's time.
    pub now: Timestamp,
    /// How long a range takes further segments.
    pub trash_ms: i64,
}

impl TrashedRange {
    fn can_take(&self, next: &Self, trash_ms: i64) -> bool {
        self.end_offset == next.start_offset
            && next.opened_at.0.saturating_sub(self.opened_at.0) < trash_ms
            && self.segments.len() < SEGMENTS_PER_RANGE_MAX
            && (self.segments.is_empty() || next.pages.is_empty())
    }

    fn take(&mut self, next: Self) {
        self.end_offset = next.end_offset;
        self.size = self.size.saturating_add(next.size);
        self.trashed_at = self.trashed_at.max(next.trashed_at);
        self.pages.extend(next.pages);
        self.pages.dedup_by_key(|page| page.id);
        self.segments.extend(next.segments);
    }
}

impl Manifest {
    /// Adds the copied records before `offset` to the trash. Call it before the log start offset moves there.
    pub fn trash_before(&mut self, offset: Offset, first_page: Option<&Page>, terms: Trashing) {
        let end_offset = offset.min(self.end_offset);
        let removed =
            || self.live_entries(first_page).take_while(|entry| entry.start_offset < end_offset);
        let Some(first) = removed().next().filter(|_| self.start_offset < end_offset) else {
            return;
        };

        let mut range = TrashedRange {
            id: terms.id,
            start_offset: self.start_offset,
            end_offset,
            segments_start: first.start_offset,
            size: removed().fold(0, |sum: u64, entry| sum.saturating_add(entry.size)),
            opened_at: terms.now,
            trashed_at: terms.now,
            ..TrashedRange::default()
        };
        for location in self.locations_from(self.start_offset) {
            match location {
                Location::Page(page) if page.start_offset < end_offset => range.pages.push(page),
                Location::Segment(segment) if segment.start_offset < end_offset => {
                    range.segments.push(segment);
                }
                _ => break,
            }
        }

        match self.trash.last_mut().filter(|last| last.can_take(&range, terms.trash_ms)) {
            Some(last) => last.take(range),
            None => self.trash.push(range),
        }
        if self.trash.len() > RANGES_MAX {
            self.trash.remove(0);
        }
    }

    /// Whether an object belongs to a range in the trash.
    #[must_use]
    pub fn is_in_trash(&self, key: &ObjectKey<'_>) -> bool {
        self.trash.iter().any(|range| match key.kind {
            Kind::Manifest => false,
            Kind::Page => range.pages.iter().any(|page| page.id == key.id),
            Kind::Data => (range.segments_start..range.end_offset).contains(&key.start_offset),
        })
    }

    /// A manifest by which the records of a range are read. It is never stored.
    #[must_use]
    pub fn of_trashed(&self, range: &TrashedRange) -> Self {
        Self {
            prefix: self.prefix.clone(),
            partition: self.partition,
            origins: self.origins.clone(),
            start_offset: range.start_offset,
            end_offset: range.end_offset,
            pages: range.pages.clone(),
            segments: range.segments.clone(),
            ..Self::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Verdict,
        test_data::{id, manifest, paged},
    };

    fn lower(manifest: &mut Manifest, offset: i64, first_page: Option<&Page>, now: i64) {
        let terms = Trashing { id: Uuid([1; 16]), now: Timestamp(now), trash_ms: 1000 };
        manifest.trash_before(Offset(offset), first_page, terms);
        manifest.advance_start(Offset(offset), None);
    }

    #[test]
    fn sweep_spares_the_trash_until_its_range_has_left() {
        let mut manifest = manifest(4);
        manifest.advance_start(Offset(15), None);
        lower(&mut manifest, 30, None, 0);

        let verdicts = |manifest: &Manifest| {
            [(0, 0), (10, 1), (20, 2), (30, 3)].map(|(start, sequence)| {
                manifest.verdict(&manifest.directory().aux(Offset(start), id(5, sequence)))
            })
        };
        let (obsolete, spared) = (Verdict::Obsolete, Verdict::Foreign);
        assert_eq!(verdicts(&manifest), [obsolete, spared, spared, Verdict::InUse]);

        manifest.trash.clear();
        assert_eq!(verdicts(&manifest), [obsolete, obsolete, obsolete, Verdict::InUse]);
    }

    #[test]
    fn steps_of_one_day_share_a_range_that_reads_like_the_former_log() {
        let (mut manifest, pages) = paged(9, 4);
        let before = manifest.clone();
        lower(&mut manifest, 20, Some(&pages[0]), 0);
        lower(&mut manifest, 40, Some(&pages[0]), 10);
        lower(&mut manifest, 95, Some(&pages[1]), 999);

        let [range] = &manifest.trash[..] else { panic!("{:?}", manifest.trash) };
        assert_eq!((range.end_offset, range.size), (Offset(90), 900));
        assert_eq!(range.trashed_at, Timestamp(999));

        let trashed = manifest.of_trashed(range);
        assert!(trashed.locations_from(Offset(0)).eq(before.locations_from(Offset(0))));
    }

    #[test]
    fn later_day_starts_another_range() {
        let mut manifest = manifest(4);
        lower(&mut manifest, 10, None, 0);
        lower(&mut manifest, 20, None, 1000);
        assert_eq!(manifest.trash.len(), 2);
    }
}
