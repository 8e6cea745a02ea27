//! Replays `__consumer_offsets`, and writes its committed offsets as the log of a new topic.
//!
//! Members are not imported: every group starts empty. The retention of its offsets restarts,
//! since an old commit of a group that was active until the import would otherwise expire at once.

use std::collections::BTreeMap;

use protocol::{
    GenerationId, GroupEpoch, GroupId, LeaderEpoch, Offset, PartitionIndex, ProducerId, Timestamp,
    TopicPartition,
    group_record::{
        ConsumerGroupMetadataKey, ConsumerGroupMetadataValue, CoordinatorRecord, GroupMetadataKey,
        GroupMetadataValue, OffsetCommitKey, OffsetCommitValue,
    },
    records::{BatchBuilder, BatchOptions},
};

use crate::scan::LogEntry;

/// The size at which a batch ends, well below `max.message.bytes`.
const BATCH_BYTES_MAX: usize = 64 << 10;

/// The record types up to this one are offset commits and the records that declare a group.
const CONSUMER_GROUP_METADATA: u8 = 3;

type Key = (GroupId, TopicPartition);

/// The offsets of each group that has any.
pub(crate) type Groups = BTreeMap<GroupId, Group>;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Group {
    /// The epoch of a KIP-848 group.
    consumer_epoch: Option<GroupEpoch>,
    /// The protocol type of a classic group.
    protocol_type: Option<String>,
    pub(crate) offsets: BTreeMap<TopicPartition, OffsetCommitValue>,
}

/// The state of one partition of `__consumer_offsets`.
#[derive(Debug, Default)]
pub(crate) struct OffsetsLog {
    groups: Groups,
    /// The commits of each open transaction. A later write to a key takes precedence.
    pending: BTreeMap<ProducerId, BTreeMap<Key, (Offset, OffsetCommitValue)>>,
}

impl OffsetsLog {
    pub(crate) fn apply(&mut self, entry: LogEntry) -> Result<(), String> {
        let (record, producer) = match entry {
            LogEntry::Record(record, producer) => (record, producer),
            LogEntry::Marker { producer, committed } => {
                let commits = self.pending.remove(&producer).filter(|_| committed);
                for (key, (position, value)) in commits.into_iter().flatten() {
                    self.set(key, Some(value), position);
                }
                return Ok(());
            }
        };
        let key = record.key.unwrap_or_default();
        if !matches!(key[..], [0, 0..=CONSUMER_GROUP_METADATA, ..]) {
            return Ok(());
        }
        match CoordinatorRecord::from_bytes(key, record.value).map_err(|error| error.to_string())? {
            CoordinatorRecord::OffsetCommit(OffsetCommitKey { group, topic, partition }, value) => {
                let key = (group, TopicPartition { topic, partition });
                match (producer, value) {
                    (Some(producer), Some(value)) => {
                        self.pending
                            .entry(producer)
                            .or_default()
                            .insert(key, (record.offset, value));
                    }
                    (_, value) => self.set(key, value, record.offset),
                }
            }
            CoordinatorRecord::GroupMetadata(key, value) => {
                self.update(key.group, |it| it.protocol_type = value.map(|it| it.protocol_type));
            }
            CoordinatorRecord::ConsumerGroupMetadata(key, value) => {
                self.update(key.group_id, |it| it.consumer_epoch = value.map(|it| it.epoch));
            }
            _ => {}
        }
        Ok(())
    }

    /// Applies the write whose record is at `position`.
    fn set(&mut self, key: Key, value: Option<OffsetCommitValue>, position: Offset) {
        for commits in self.pending.values_mut() {
            if commits.get(&key).is_some_and(|(pending_at, _)| *pending_at < position) {
                commits.remove(&key);
            }
        }
        let (group, partition) = key;
        self.update(group, |group| match value {
            Some(value) => drop(group.offsets.insert(partition, value)),
            None => drop(group.offsets.remove(&partition)),
        });
    }

    /// Changes a group, and forgets it if nothing is left of it.
    fn update(&mut self, id: GroupId, change: impl FnOnce(&mut Group)) {
        let mut group = self.groups.remove(&id).unwrap_or_default();
        change(&mut group);
        if group != Group::default() {
            self.groups.insert(id, group);
        }
    }

    /// A group that would not be in this partition if the topic had `count` partitions.
    pub(crate) fn misplaced_group(&self, index: PartitionIndex, count: i32) -> Option<&GroupId> {
        self.groups.keys().find(|group| partition_for(group, count) != index)
    }

    /// Adds this partition's groups. A group is in two partitions if partitions were added to the
    /// topic; its later commits win.
    pub(crate) fn merge_into(self, groups: &mut Groups) {
        for (id, Group { consumer_epoch, protocol_type, offsets }) in self.groups {
            let merged = groups.entry(id).or_default();
            merged.consumer_epoch = merged.consumer_epoch.max(consumer_epoch);
            merged.protocol_type = merged.protocol_type.take().max(protocol_type);
            for (partition, value) in offsets {
                let known = merged.offsets.get(&partition);
                if known.is_none_or(|known| known.commit_timestamp < value.commit_timestamp) {
                    merged.offsets.insert(partition, value);
                }
            }
        }
    }
}

/// The partition that coordinates a group: Java's `String.hashCode`, as Kafka and the broker use it.
fn partition_for(group: &GroupId, count: i32) -> PartitionIndex {
    let hash = |hash: i32, unit: u16| hash.wrapping_mul(31).wrapping_add(unit.into());
    PartitionIndex(group.as_str().encode_utf16().fold(0, hash).checked_abs().unwrap_or(0) % count)
}

/// The only segment of a partition of the new topic.
#[derive(Debug, Default)]
pub(crate) struct OffsetsSegment {
    pub(crate) bytes: Vec<u8>,
    pub(crate) records: i64,
    batch: BatchBuilder,
}

impl OffsetsSegment {
    fn append(&mut self, record: &CoordinatorRecord, now: Timestamp) {
        let (key, value) = record.to_bytes();
        self.batch.append(now, Some(&key), value.as_deref(), &[]);
        if self.batch.size_in_bytes() >= BATCH_BYTES_MAX {
            self.finish_batch();
        }
    }

    fn finish_batch(&mut self) {
        let batch = std::mem::take(&mut self.batch);
        if !batch.is_empty() {
            let (base_offset, partition_leader_epoch) = (Offset(self.records), LeaderEpoch(0));
            self.records += i64::from(batch.record_count());
            let options =
                BatchOptions { base_offset, partition_leader_epoch, ..Default::default() };
            self.bytes.extend_from_slice(&batch.finish(&options));
        }
    }
}

/// The logs of a topic with `count` partitions. Only their timestamps depend on `now`.
pub(crate) fn to_segments(groups: &Groups, count: i32, now: Timestamp) -> Vec<OffsetsSegment> {
    let mut segments: Vec<_> = (0..count).map(|_| OffsetsSegment::default()).collect();
    for (id, group) in groups {
        let index = usize::try_from(partition_for(id, count).0).expect("the hash is positive");
        let segment = &mut segments[index];
        if let Some(epoch) = group.consumer_epoch {
            let value = ConsumerGroupMetadataValue { epoch, ..Default::default() };
            let key = ConsumerGroupMetadataKey { group_id: id.clone() };
            segment.append(&CoordinatorRecord::ConsumerGroupMetadata(key, Some(value)), now);
        } else if let Some(protocol_type) = group.protocol_type.clone() {
            let value = GroupMetadataValue {
                protocol_type,
                generation: GenerationId(0),
                protocol: None,
                leader: None,
                current_state_timestamp: now,
                members: Vec::new(),
            };
            let key = GroupMetadataKey { group: id.clone() };
            segment.append(&CoordinatorRecord::GroupMetadata(key, Some(value)), now);
        }
        for (partition, value) in &group.offsets {
            let TopicPartition { topic, partition } = partition.clone();
            let key = OffsetCommitKey { group: id.clone(), topic, partition };
            let (commit_timestamp, expire_timestamp) = (now, Timestamp(-1));
            let value = OffsetCommitValue { commit_timestamp, expire_timestamp, ..value.clone() };
            segment.append(&CoordinatorRecord::OffsetCommit(key, Some(value)), now);
        }
    }
    segments.iter_mut().for_each(OffsetsSegment::finish_batch);
    segments
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use protocol::records::{Batch, Batches, Record};

    use super::*;
    use crate::fixture::partition;

    enum Step {
        /// A commit of an offset, or a tombstone, with the producer of its transaction.
        Write(Option<i64>, Option<i64>),
        Marker(i64, bool),
    }
    use Step::{Marker, Write};

    fn record(position: i64, key: Bytes, value: Option<Bytes>) -> Record {
        let (offset, timestamp) = (Offset(position), Timestamp(0));
        Record { offset, timestamp, key: Some(key), value, headers: Vec::new() }
    }

    fn replay(steps: &[Step]) -> OffsetsLog {
        let mut log = OffsetsLog::default();
        for (step, position) in steps.iter().zip(0..) {
            let entry = match *step {
                Marker(id, committed) => LogEntry::Marker { producer: ProducerId(id), committed },
                Write(offset, producer) => {
                    let TopicPartition { topic, partition } = partition();
                    let key = OffsetCommitKey { group: "g".into(), topic, partition };
                    let value = |at| OffsetCommitValue { offset: Offset(at), ..Default::default() };
                    let (key, value) =
                        CoordinatorRecord::OffsetCommit(key, offset.map(value)).to_bytes();
                    LogEntry::Record(record(position, key, value), producer.map(ProducerId))
                }
            };
            log.apply(entry).unwrap();
        }
        log
    }

    fn committed(steps: &[Step]) -> Option<i64> {
        let groups = replay(steps).groups;
        groups.values().next().map(|group| group.offsets[&partition()].offset.0)
    }

    #[test]
    fn last_committed_write_wins() {
        let (plain, in_transaction) =
            (|at| Write(Some(at), None), |at, id| Write(Some(at), Some(id)));
        assert_eq!(committed(&[plain(9), plain(2)]), Some(2));
        assert_eq!(committed(&[plain(1), Write(None, None)]), None);
        assert_eq!(committed(&[plain(1), in_transaction(2, 7), Marker(7, true)]), Some(2));
        assert_eq!(committed(&[plain(1), in_transaction(2, 7), Marker(7, false)]), Some(1));
        assert_eq!(committed(&[in_transaction(2, 7), plain(3), Marker(7, true)]), Some(3));
        assert_eq!(committed(&[in_transaction(2, 7), Write(None, None), Marker(7, true)]), None);
        for [first, second] in [[7, 8], [8, 7]] {
            let steps = [
                in_transaction(2, 7),
                in_transaction(3, 8),
                Marker(first, true),
                Marker(second, true),
            ];
            assert_eq!(committed(&steps), Some(3));
        }
    }

    #[test]
    fn unknown_record_type_is_skipped_but_an_unknown_commit_is_not() {
        let mut log = OffsetsLog::default();
        let entry = |key| LogEntry::Record(record(0, Bytes::from_static(key), None), None);
        assert_eq!(log.apply(entry(&[0, 17, 1, 2, 3])), Ok(()));
        assert!(log.apply(entry(&[0, 1, 1])).is_err());
    }

    #[test]
    fn groups_are_placed_as_in_kafka() {
        // "polygenelubricants" hashes to the lowest integer, which has no absolute value.
        for (group, index) in [("g", 3), ("test", 48), ("polygenelubricants", 0)] {
            assert_eq!(partition_for(&group.into(), 50), PartitionIndex(index));
        }
        let log = replay(&[Write(Some(1), None)]);
        assert!(log.misplaced_group(PartitionIndex(3), 50).is_none());
        assert!(log.misplaced_group(PartitionIndex(3), 49).is_some());
    }

    #[test]
    fn new_log_has_the_offsets_with_a_new_commit_time() {
        let mut groups = Groups::new();
        replay(&[Write(Some(5), None)]).merge_into(&mut groups);
        let segments = to_segments(&groups, 2, Timestamp(777));
        assert_eq!(Vec::from_iter(segments.iter().map(|it| it.records)), [0, 1]);
        let (_, bytes) = Batches::new(&segments[1].bytes).next().unwrap().unwrap();
        let batch = Batch::decode(&Bytes::copy_from_slice(bytes), 1000).unwrap();
        let mut log = OffsetsLog::default();
        batch
            .owned_records()
            .for_each(|it| log.apply(LogEntry::Record(it.unwrap(), None)).unwrap());
        let value = &log.groups[&GroupId::from("g")].offsets[&partition()];
        assert_eq!((value.offset, value.commit_timestamp), (Offset(5), Timestamp(777)));
    }
}
