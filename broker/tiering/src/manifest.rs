//! The manifest of a partition: its log start offset, its leader epochs and its remote segments.
//!
//! Older segments move to immutable pages, and the manifest keeps one entry for each page. Its size, and so
//! the cost of a leader change, grows only with the number of pages.

use protocol::{
    LeaderEpoch, Offset, PartitionIndex, ProducerId, ProducerStateEntry, Timestamp, TopicId,
    TopicName, Uuid, bug,
};
use storage::EpochEnd;

use crate::{AbortedRange, BatchDigest, Directory, ObjectId, OtherHistory, TrashedRange};

protocol::stored! {
    /// The state of a partition's remote log.
    type 1, versions 0..=0;
    Manifest {
        id: ObjectId { 0.. },
        /// See [`log_prefix`](crate::log_prefix).
        prefix: String { 0.. },
        partition: PartitionIndex { 0.. },
        written_at: Timestamp { 0.. },
        topic: TopicDescription { 0.. },
        /// The partition's log start offset. It may lie within the first entry.
        start_offset: Offset { 0.. },
        /// The tiered offset: the entries cover all offsets from `start_offset` up to this one.
        end_offset: Offset { 0.. },
        /// The offset after the last batch. It is below `end_offset` if a former compaction left a gap.
        batches_end: Offset { 0.. },
        /// The leader's log end offset when tiering began. Up to here, a replica may have deleted records
        /// under its own retention, without a copy.
        untiered_end: Offset { 0.. },
        /// The leader epochs of the records, ascending. The last one stays when its records expire.
        epochs: Vec<EpochStart> { 0.. },
        /// The highest producer id in any segment so far; -1 if there was none.
        producer_id_max: ProducerId { 0.. },
        /// The remote logs that a restore has inherited objects from, oldest first.
        origins: Vec<Origin> { 0.. },
        /// The pages, ascending. They precede `segments`.
        pages: Vec<Entry> { 0.. },
        /// The latest segments, ascending. The last segment is never in a page.
        segments: Vec<Entry> { 0.. },
        /// The transactions that a restore has aborted, because their ends were not tiered. No index lists them.
        cut_transactions: Vec<AbortedRange> { 0.., tag 0 },
        /// The life of the cluster that wrote it; zero below `metadata.version` 7.
        life: Uuid { 0.., tag 1 },
        /// The last batch that was copied; null below `metadata.version` 7.
        last_batch: Option<BatchDigest> { 0.., tag 2 },
        /// The histories that rollbacks have left in the bucket, oldest first.
        other_histories: Vec<OtherHistory> { 0.., tag 3 },
        /// The tiered offset at which a leader last restarted its log; 0 if none has, or below `metadata.version` 7.
        restarted_at: Offset { 0.., tag 4 },
        /// With the next two fields, the writer's position in the metadata log; zero below `metadata.version` 7.
        metadata_index: i64 { 0.., tag 5 },
        history_epoch: Uuid { 0.., tag 6 },
        history_length: i64 { 0.., tag 7 },
        /// The records that a lowered retention has removed, oldest first; empty below `metadata.version` 8.
        trash: Vec<TrashedRange> { 0.., tag 8 },
    }

    /// Segments that have left the manifest. The first ones may have expired since.
    type 2, versions 0..=0;
    Page {
        id: ObjectId { 0.. },
        segments: Vec<Entry> { 0.. },
    }
}

protocol::wire_struct! {
    /// The facts that a restore needs to create the topic.
    TopicDescription {
        id: TopicId { 0.. },
        name: TopicName { 0.. },
        partition_count: i32 { 0.. },
        replication_factor: i16 { 0.. },
        /// The overrides to create it with, ascending by name.
        configs: Vec<ConfigEntry> { 0.. },
    }
}

protocol::wire_struct! {
    /// One topic config.
    ConfigEntry {
        name: String { 0.. },
        value: String { 0.. },
    }
}

protocol::wire_struct! {
    /// A leader epoch and the offset of its first record.
    #[derive(Copy)]
    EpochStart {
        epoch: LeaderEpoch { 0.. },
        start_offset: Offset { 0.. },
    }
}

protocol::wire_struct! {
    /// A remote log that holds the objects up to a leader epoch. A restored log's epochs start above it.
    Origin {
        prefix: String { 0.. },
        last_epoch: LeaderEpoch { 0.. },
        /// Whether this log may delete those objects.
        is_owned: bool { 0.. },
    }
}

protocol::wire_struct! {
    /// A segment, or the summary of a page's segments.
    #[derive(Copy)]
    Entry {
        id: ObjectId { 0.. },
        start_offset: Offset { 0.. },
        end_offset: Offset { 0.. },
        /// The size of the batches.
        size: u64 { 0.. },
        segment_count: u64 { 0.. },
        /// The largest record timestamp; -1 if there is none.
        max_timestamp: Timestamp { 0.. },
        /// The time from which `retention.ms` counts.
        retention_timestamp: Timestamp { 0.. },
        /// For a segment: the size of the index, with which its `.aux` object starts.
        index_size: u64 { 0.. },
        /// For a segment: the size of the producer snapshot at its end, which follows the index.
        snapshot_size: u64 { 0.. },
    }
}

/// The entry that covers an offset.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Location {
    /// This segment.
    Segment(Entry),
    /// A segment in this page.
    Page(Entry),
}

/// The entries that end above `offset`.
pub(crate) fn entries_from(entries: &[Entry], offset: Offset) -> &[Entry] {
    &entries[entries.partition_point(|entry| entry.end_offset <= offset)..]
}

impl Page {
    /// The segments that end above `offset`.
    #[must_use]
    pub fn segments_from(&self, offset: Offset) -> &[Entry] {
        entries_from(&self.segments, offset)
    }

    fn summary(&self) -> Option<Entry> {
        let merge = |sum: Entry, next: Entry| Entry {
            end_offset: next.end_offset,
            size: sum.size.saturating_add(next.size),
            segment_count: sum.segment_count.saturating_add(next.segment_count),
            max_timestamp: sum.max_timestamp.max(next.max_timestamp),
            retention_timestamp: sum.retention_timestamp.max(next.retention_timestamp),
            ..sum
        };
        let sum = self.segments.iter().copied().reduce(merge)?;
        Some(Entry { id: self.id, index_size: 0, snapshot_size: 0, ..sum })
    }
}

impl Manifest {
    /// The first manifest of a partition whose local log has these offsets.
    #[must_use]
    pub fn new(directory: Directory<'_>, local: std::ops::Range<Offset>) -> Self {
        Self {
            prefix: directory.prefix.to_owned(),
            partition: directory.partition,
            start_offset: local.start,
            end_offset: local.start,
            batches_end: local.start,
            untiered_end: local.end,
            producer_id_max: ProducerId(-1),
            ..Self::default()
        }
    }

    /// Continues this log under another prefix, after a restore. The objects stay where they are, and only
    /// those under an `owned` prefix will be deleted.
    #[must_use]
    pub fn inherited_by(mut self, prefix: &str, owned: &[String]) -> Self {
        let source = std::mem::replace(&mut self.prefix, prefix.to_owned());
        self.origins.push(Origin {
            prefix: source,
            last_epoch: self.id.leader_epoch,
            is_owned: false,
        });
        self.set_owned(owned);
        self.untiered_end = Offset(0);
        self.trash.clear();
        self
    }

    /// Sets the origins whose objects this log may delete. Returns whether that is a change.
    pub fn set_owned(&mut self, owned: &[String]) -> bool {
        let before = self.origins.clone();
        self.origins.iter_mut().for_each(|origin| origin.is_owned = owned.contains(&origin.prefix));
        self.origins != before
    }

    /// The directories in which this log may delete objects, oldest first.
    pub fn owned_directories(&self) -> impl Iterator<Item = Directory<'_>> {
        let owned =
            self.origins.iter().filter(|origin| origin.is_owned).map(|origin| &origin.prefix);
        owned.chain([&self.prefix]).map(|prefix| Directory { prefix, partition: self.partition })
    }

    /// Aborts the transactions that are open at the tiered offset. Even a committed one may have had further records.
    pub fn cut_open_transactions(&mut self, producers: &[ProducerStateEntry]) {
        for &ProducerStateEntry { producer_id, current_txn_first_offset, .. } in producers {
            let first_offset = current_txn_first_offset.filter(|_| !self.is_cut(producer_id));
            self.cut_transactions.extend(first_offset.map(|first_offset| AbortedRange {
                producer_id,
                first_offset,
                last_offset: self.end_offset,
            }));
        }
    }

    /// Whether a restore has aborted the transaction that a producer has open at the tiered offset.
    #[must_use]
    pub fn is_cut(&self, producer_id: ProducerId) -> bool {
        self.cut_transactions
            .iter()
            .any(|it| (it.producer_id, it.last_offset) == (producer_id, self.end_offset))
    }

    /// The directory that this log writes to.
    #[must_use]
    pub fn directory(&self) -> Directory<'_> {
        Directory { prefix: &self.prefix, partition: self.partition }
    }

    /// The directory that this manifest was read from or written to. `None` for a new one.
    #[must_use]
    pub fn stored_in(&self) -> Option<Directory<'_>> {
        (self.id != ObjectId::default())
            .then(|| self.directory_of(&Entry { id: self.id, ..Entry::default() }))
    }

    /// The directory that holds an entry's objects.
    #[must_use]
    pub fn directory_of(&self, entry: &Entry) -> Directory<'_> {
        let origin = self.origins.iter().find(|it| entry.id.leader_epoch <= it.last_epoch);
        Directory {
            prefix: origin.map_or(&self.prefix, |it| &it.prefix),
            partition: self.partition,
        }
    }

    /// The pages and then the segments that end above `offset` and above the log start offset.
    pub fn locations_from(&self, offset: Offset) -> impl Iterator<Item = Location> {
        let offset = offset.max(self.start_offset);
        let pages = entries_from(&self.pages, offset).iter().copied().map(Location::Page);
        pages.chain(entries_from(&self.segments, offset).iter().copied().map(Location::Segment))
    }

    /// The entries that have not expired, ascending. `first_page` stands in for the first page's summary,
    /// which also counts the segments that have.
    pub fn live_entries<'a>(
        &'a self,
        first_page: Option<&'a Page>,
    ) -> impl Iterator<Item = &'a Entry> + Clone {
        let first_page =
            first_page.filter(|page| self.pages.first().is_some_and(|it| it.id == page.id));
        let unpacked = first_page.map_or(&[][..], |page| page.segments_from(self.start_offset));
        unpacked
            .iter()
            .chain(&self.pages[usize::from(first_page.is_some())..])
            .chain(&self.segments)
    }

    /// Adds the segment that starts at the tiered offset.
    ///
    /// # Panics
    /// If it leaves a gap, or does not extend the log.
    pub fn append(&mut self, segment: Entry, batches_end: Offset, epochs: &[EpochStart]) {
        assert!(
            segment.start_offset <= self.end_offset && self.end_offset < segment.end_offset,
            "a segment must continue the remote log"
        );
        self.end_offset = segment.end_offset;
        self.batches_end = self.batches_end.max(batches_end);
        self.segments.push(segment);
        for start in epochs {
            if self.epochs.last().is_none_or(|last| last.epoch < start.epoch) {
                self.epochs.push(*start);
            }
        }
    }

    /// Moves the log start offset forward, and drops the entries below it. `epoch_before` is the leader epoch
    /// of the record before `offset`, which is needed if that record was never copied.
    pub fn advance_start(&mut self, offset: Offset, epoch_before: Option<LeaderEpoch>) {
        self.start_offset = self.start_offset.max(offset);
        if offset > self.end_offset {
            (self.end_offset, self.batches_end) = (offset, offset);
            let last =
                epoch_before.map(|epoch| EpochStart { epoch, start_offset: offset.plus(-1) });
            self.epochs = last.into_iter().collect();
        }
        self.cut_transactions.retain(|it| it.last_offset >= offset);
        self.pages.retain(|entry| entry.end_offset > offset);
        self.segments.retain(|entry| entry.end_offset > offset);
        let started = self.epochs.partition_point(|it| it.start_offset <= offset);
        self.epochs.drain(..started.saturating_sub(1));
    }

    /// The page that the oldest segments should move to, if more than `page_segments` are in the manifest.
    #[must_use]
    pub fn next_page(&self, page_segments: usize, id: ObjectId) -> Option<Page> {
        let segments = self.segments.get(..=page_segments)?[..page_segments].to_vec();
        Some(Page { id, segments })
    }

    /// Replaces the segments of a page from [`Manifest::next_page`] with its summary, once it is stored.
    pub fn add_page(&mut self, page: &Page) {
        self.segments.drain(..page.segments.len());
        self.pages.extend(page.summary());
    }

    /// The leader epoch of the record at `offset`, which must be below the tiered offset.
    #[must_use]
    pub fn epoch_for_offset(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epochs.iter().rfind(|it| it.start_offset <= offset).map(|it| it.epoch)
    }

    /// The largest epoch up to `requested` and its end offset, for an epoch that is older than every one in
    /// the local log, which starts at `local_start`.
    #[must_use]
    pub fn epoch_end_offset(&self, requested: LeaderEpoch, local_start: Offset) -> EpochEnd {
        if bug!(EpochEndIgnoresRemoteEpochs) {
            return EpochEnd { epoch: requested, end_offset: local_start };
        }
        let known = self.epochs.partition_point(|it| it.epoch <= requested);
        let epoch = self.epochs[..known].last().map_or(requested, |it| it.epoch);
        let end = self.epochs.get(known).map_or(local_start, |next| next.start_offset);
        EpochEnd { epoch, end_offset: end.min(local_start).max(self.start_offset) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_data::{id, manifest, paged};

    #[test]
    fn pages_take_the_oldest_segments_and_leave_the_last() {
        let (manifest, pages) = paged(9, 4);
        assert_eq!((pages.len(), manifest.segments.len()), (2, 1));
        let summary = manifest.pages[1];
        assert_eq!((summary.start_offset, summary.end_offset), (Offset(40), Offset(80)));
        assert_eq!((summary.size, summary.segment_count), (400, 4));
        assert_eq!(summary.max_timestamp, Timestamp(8000));
        let first = |offset| manifest.locations_from(Offset(offset)).next();
        assert_eq!(first(40), Some(Location::Page(summary)));
        assert_eq!(first(80), Some(Location::Segment(manifest.segments[0])));
        assert_eq!(first(90), None);
    }

    #[test]
    fn start_offset_hides_the_expired_segments_of_the_first_page() {
        let (mut manifest, pages) = paged(9, 4);
        manifest.advance_start(Offset(55), None);
        let starts: Vec<_> =
            manifest.live_entries(Some(&pages[1])).map(|it| it.start_offset.0).collect();
        assert_eq!(starts, [50, 60, 70, 80]);
        assert_eq!(manifest.live_entries(Some(&pages[0])).count(), 2, "another page is ignored");
    }

    #[test]
    fn start_offset_beyond_the_tiered_offset_empties_the_log() {
        let mut manifest = manifest(3);
        manifest.advance_start(Offset(44), Some(LeaderEpoch(7)));
        assert_eq!((manifest.start_offset, manifest.end_offset), (Offset(44), Offset(44)));
        assert!(manifest.segments.is_empty());
        assert_eq!(manifest.epoch_for_offset(Offset(43)), Some(LeaderEpoch(7)));
    }

    #[test]
    fn remote_epochs_end_where_the_next_starts() {
        // The segments have the epochs 0, 2 and 4.
        let mut manifest = manifest(3);
        manifest.advance_start(Offset(12), None);
        let end = |epoch| {
            let end = manifest.epoch_end_offset(LeaderEpoch(epoch), Offset(30));
            (end.epoch.0, end.end_offset.0)
        };
        assert_eq!([0, 2, 3, 4, 5].map(end), [(0, 12), (2, 20), (2, 20), (4, 30), (4, 30)]);
    }

    #[test]
    fn inherited_objects_stay_under_their_prefix() {
        let mut second = manifest(2).inherited_by("new/t", &[]);
        second.id = id(9, 0);
        let third = second.inherited_by("newest/t", &["new/t".to_owned()]);
        let prefix =
            |epoch| third.directory_of(&Entry { id: id(epoch, 1), ..Entry::default() }).prefix;
        assert_eq!([5, 6, 9, 10].map(prefix), ["old/t", "new/t", "new/t", "newest/t"]);
        assert_eq!(third.origins.iter().map(|it| it.is_owned).collect::<Vec<_>>(), [false, true]);
    }
}
