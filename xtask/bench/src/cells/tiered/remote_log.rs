//! The objects of a remote log that is too long to produce. Its manifest and pages name every segment,
//! but only the first and the last exist: a consumer starts in one, and a replica after the other.

use super::log::LARGE_BATCH_BYTES;
use crate::prepared::Shape;
use anyhow::{Context, Result};
use bytes::Bytes;
use protocol::api::create_topics::RestoreSource;
use protocol::records::{BatchHeader, crc32c, set_base_offset, set_partition_leader_epoch};
use protocol::{BrokerEpoch, LeaderEpoch, Offset, ProducerId, TopicName, Uuid};
use tiering::{
    CHUNKS_PER_PART, Directory, Entry, EpochStart, Manifest, ObjectId, SegmentIndex,
    TopicDescription, log_prefix, seal,
};

const CLUSTER_ID: Uuid = Uuid([1; 16]);
const TOPIC_ID: Uuid = Uuid([2; 16]);
const EPOCH: LeaderEpoch = LeaderEpoch(0);

/// The default of `ottla.remote.page.segments`.
const PAGE_SEGMENTS: usize = 256;

/// A chunk has about the default `ottla.remote.chunk.bytes`.
const CHUNK_BATCHES: usize = 4;

/// A segment of 128 MB, which a prefetch does not pass.
pub(super) const SEGMENT_PARTS: usize = 8;

#[derive(Debug)]
pub(super) struct RemoteLog {
    manifest: Manifest,
    /// The keys and contents.
    pub(super) objects: Vec<(String, Bytes)>,
    next_sequence: u64,
}

impl RemoteLog {
    /// Builds the log of a topic with one partition. Each segment has `parts` objects of records.
    pub(super) fn build(topic: &TopicName, segments: u32, parts: usize) -> Result<Self> {
        let prefix = log_prefix(&CLUSTER_ID.to_string(), TOPIC_ID, 0);
        let directory = Directory { prefix: &prefix, partition: 0.into() };
        let manifest = Manifest::new(directory, Offset(0)..Offset(0));
        let mut log = Self { manifest, objects: Vec::new(), next_sequence: 0 };
        let mut segment = Entry::default();
        for number in 0..segments {
            segment = if number == 0 || number + 1 == segments {
                log.write_segment(parts)?
            } else {
                let end_offset =
                    segment.end_offset.plus(segment.end_offset.0 - segment.start_offset.0);
                Entry { id: log.next_id(), start_offset: segment.end_offset, end_offset, ..segment }
            };
            let epoch = EpochStart { epoch: EPOCH, start_offset: segment.start_offset };
            log.manifest.append(segment, segment.end_offset, &[epoch]);
            let id = log.next_id();
            if let Some(page) = log.manifest.next_page(PAGE_SEGMENTS, id) {
                log.objects.push((directory.page(page.segments[0].start_offset, id), seal(&page)));
                log.manifest.add_page(&page);
            }
        }
        log.manifest.id = log.next_id();
        log.manifest.written_at = segment.max_timestamp;
        log.manifest.topic = TopicDescription {
            id: TOPIC_ID,
            name: topic.clone(),
            partition_count: 1,
            replication_factor: 1,
            configs: Vec::new(),
        };
        log.objects.push((directory.manifest(log.manifest.id), seal(&log.manifest)));
        Ok(log)
    }

    /// The field of CreateTopics with which a topic continues this log.
    pub(super) fn source(&self) -> RestoreSource {
        RestoreSource {
            source_partitions: None,
            source: self.manifest.prefix.clone(),
            owned: Vec::new(),
            leader_epoch: LeaderEpoch(EPOCH.0 + 1),
            next_producer_id: ProducerId(0),
        }
    }

    fn next_id(&mut self) -> ObjectId {
        self.next_sequence += 1;
        ObjectId { leader_epoch: EPOCH, broker_epoch: BrokerEpoch(1), sequence: self.next_sequence }
    }

    /// Adds the objects of a segment that starts at the tiered offset.
    fn write_segment(&mut self, parts: usize) -> Result<Entry> {
        let (id, start_offset) = (self.next_id(), self.manifest.end_offset);
        let directory = self.manifest.directory();
        let (batch, records) = Shape { batch_bytes: LARGE_BATCH_BYTES, ..Shape::default() }.batch();
        let max_timestamp = BatchHeader::parse(&batch)?.max_timestamp;
        let (mut index, mut end_offset, mut size) = (SegmentIndex::new(id, &[]), start_offset, 0);
        for number in 0..parts {
            let mut part = batch.repeat(CHUNKS_PER_PART * CHUNK_BATCHES);
            for copy in part.chunks_mut(batch.len()) {
                set_base_offset(copy, end_offset);
                set_partition_leader_epoch(copy, EPOCH);
                end_offset = end_offset.plus(i64::try_from(records)?);
            }
            for chunk in part.chunks(CHUNK_BATCHES * batch.len()) {
                index.add_chunk(chunk).context("a chunk has no batch")?;
            }
            size += u64::try_from(part.len())?;
            self.objects.push((directory.part(start_offset, id, number), part.into()));
        }
        let (index, snapshot) = (seal(&index), empty_producer_snapshot());
        self.objects
            .push((directory.aux(start_offset, id), [&index[..], &snapshot].concat().into()));
        Ok(Entry {
            id,
            start_offset,
            end_offset,
            size,
            segment_count: 1,
            max_timestamp,
            retention_timestamp: max_timestamp,
            index_size: u64::try_from(index.len())?,
            snapshot_size: u64::try_from(snapshot.len())?,
        })
    }
}

/// Kafka's `.snapshot` file without producers: the version, the CRC and the count.
fn empty_producer_snapshot() -> Vec<u8> {
    let count = 0_i32.to_be_bytes();
    [&1_i16.to_be_bytes()[..], &crc32c(&count).to_be_bytes(), &count].concat()
}

#[cfg(test)]
mod tests {
    use super::RemoteLog;
    use bytes::Bytes;
    use protocol::Offset;
    use std::collections::BTreeMap;
    use tiering::{Location, Manifest, Page, SegmentIndex, unseal};

    #[test]
    fn manifest_leads_to_the_first_chunk_and_the_last_snapshot() {
        let log = RemoteLog::build(&"old".into(), 600, 1).unwrap();
        let objects: BTreeMap<String, Bytes> = log.objects.iter().cloned().collect();
        let directory = log.manifest.directory();
        let manifest: Manifest = unseal(&objects[&directory.manifest(log.manifest.id)]).unwrap();
        assert_eq!((manifest.pages.len(), manifest.segments.len()), (2, 88));

        let Some(Location::Page(summary)) = manifest.locations_from(Offset(0)).next() else {
            panic!("the first segment is not in a page");
        };
        let page: Page = unseal(&objects[&directory.page(Offset(0), summary.id)]).unwrap();
        let first = page.segments[0];
        assert_eq!(manifest.end_offset, Offset(600 * first.end_offset.0));
        let aux = &objects[&directory.aux(Offset(0), first.id)];
        let index = aux.slice(..usize::try_from(first.index_size).unwrap());
        let index: SegmentIndex = unseal(&index).unwrap();
        assert_eq!(index.chunks.last().unwrap().end_offset, first.end_offset);
        let (part, chunk) = (&objects[&directory.part(Offset(0), first.id, 0)], index.chunks[0]);
        chunk.verify(&part[..usize::try_from(chunk.size).unwrap()]).unwrap();

        let snapshot = manifest.tiered_start().snapshot.unwrap();
        assert_eq!(objects[&snapshot.key].len() as u64, snapshot.position + snapshot.size);
    }
}
