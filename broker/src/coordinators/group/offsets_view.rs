//! The offsets view: committed offsets and groups, read from the view of a `__consumer_offsets`
//! partition.

use std::{collections::BTreeMap, sync::Arc};

use base::runtime::blocking;
use bytes::Bytes;
use coordinator::{GroupConfig, Groups, OffsetRecord, parked_topic_id};
use protocol::{
    GroupId, PartitionIndex, TopicName, TopicPartition, Versioned,
    group_record::{
        CoordinatorRecord, GroupMetadataKey, OffsetCommitKey, OffsetCommitValue, ParkedOffsetKey,
    },
    limit,
    variation::Limit,
};
use store::Error;

use crate::coordinators::runtime::View;

/// How many entries are read from the store at a time.
pub(super) const SCAN_MAX: Limit = limit!(1000, 1..=4);

/// The group records below a partition's high watermark, except those of open or aborted
/// transactions. It can be read without the shard's lock.
#[derive(Clone, Debug)]
pub(crate) struct OffsetsView(pub(super) Arc<View>);

impl OffsetsView {
    /// See [`View::report_failure`].
    pub(crate) fn report_failure(&self, error: &Error) {
        self.0.report_failure(error);
    }

    /// Reads a group's committed offsets on the blocking pool: those of `partitions`, or else all.
    pub(crate) async fn read(
        &self,
        group: GroupId,
        partitions: Option<Vec<TopicPartition>>,
    ) -> Result<BTreeMap<TopicPartition, OffsetCommitValue>, Error> {
        let view = self.clone();
        let reading = blocking::spawn(move || {
            let Some(partitions) = partitions else { return view.offsets(&group).collect() };
            let mut offsets = BTreeMap::new();
            for partition in partitions {
                // A client can send any name, and must not find parked offsets.
                if parked_topic_id(&partition.topic).is_none() {
                    offsets
                        .extend(view.offset(&group, &partition)?.map(|value| (partition, value)));
                }
            }
            Ok(offsets)
        });
        reading.await.expect("reading offsets does not panic")
    }

    /// A group's committed or parked offset for a partition.
    pub(crate) fn offset(
        &self,
        group: &GroupId,
        partition: &TopicPartition,
    ) -> Result<Option<OffsetCommitValue>, Error> {
        let key = offset_key(group, partition);
        let Some(value) = self.0.get(&key)? else { return Ok(None) };
        let record = CoordinatorRecord::from_bytes(key, Some(value)).ok();
        Ok(record.and_then(|record| OffsetRecord::of(&record)?.value))
    }

    /// A group's committed or parked offsets under one name.
    pub(super) fn topic_offsets(
        &self,
        group: &GroupId,
        name: &TopicName,
    ) -> impl Iterator<Item = Result<(PartitionIndex, OffsetCommitValue), Error>> {
        let first = TopicPartition { topic: name.clone(), partition: PartitionIndex(0) };
        let prefix = without_partition(&offset_key(group, &first));
        let until = prefix_end(prefix.clone());

        let offset_of = |record: CoordinatorRecord| {
            let OffsetRecord { partition, value, .. } = OffsetRecord::of(&record)?;
            Some((partition.partition, value?))
        };
        let records = self.records(&prefix, Some(&until), SCAN_MAX.get());
        records.filter_map(move |record| record.map(offset_of).transpose())
    }

    /// All committed offsets of a group.
    pub(crate) fn offsets(
        &self,
        group: &GroupId,
    ) -> impl Iterator<Item = Result<(TopicPartition, OffsetCommitValue), Error>> {
        self.offsets_after(group, None)
    }

    /// The committed offsets of a group after partition `last`, in key order.
    pub(super) fn offsets_after(
        &self,
        group: &GroupId,
        last: Option<&TopicPartition>,
    ) -> impl Iterator<Item = Result<(TopicPartition, OffsetCommitValue), Error>> {
        let prefix = offsets_prefix(group);
        let from = match last {
            None => prefix.clone(),
            Some(last) => [&offset_key(group, last)[..], &[0]].concat(),
        };
        self.records(&from, Some(&prefix_end(prefix)), SCAN_MAX.get()).filter_map(|record| {
            match record {
                Ok(CoordinatorRecord::OffsetCommit(
                    OffsetCommitKey { topic, partition, .. },
                    value,
                )) => Some(Ok((TopicPartition { topic, partition }, value?))),
                Ok(_) => None,
                Err(error) => Some(Err(error)),
            }
        })
    }

    /// The committed offsets of all groups, in key order.
    pub(super) fn all_offsets(
        &self,
    ) -> impl Iterator<Item = Result<(OffsetCommitKey, OffsetCommitValue), Error>> {
        self.records(&[], Some(&offsets_end()), SCAN_MAX.get()).filter_map(|record| match record {
            Ok(CoordinatorRecord::OffsetCommit(key, value)) => Some(Ok((key, value?))),
            Ok(_) => None,
            Err(error) => Some(Err(error)),
        })
    }

    /// Loads all groups. It reads one offset per group, and one per group and deleted topic, so the
    /// time does not depend on the number of offsets.
    pub(super) fn groups(&self, config: GroupConfig) -> Result<Groups, Error> {
        let mut groups = Groups::new(config);
        let offsets_end = offsets_end();
        let mut from = Vec::new();
        while let Some(record) = self.records(&from, Some(&offsets_end), 1).next() {
            let record = record?;
            let CoordinatorRecord::OffsetCommit(key, _) = &record else { break };
            from = prefix_end(offsets_prefix(&key.group));
            groups.replay(&record);
        }

        let parked_start = record_key(&ParkedOffsetKey::default()).slice(..size_of::<i16>());
        for record in self.records(&offsets_end, Some(&parked_start), SCAN_MAX.get()) {
            groups.replay(&record?);
        }

        let (mut from, parked_end) = (parked_start.to_vec(), prefix_end(parked_start.to_vec()));
        while let Some(record) = self.records(&from, Some(&parked_end), 1).next() {
            let record = record?;
            from = prefix_end(without_partition(&record.to_bytes().0));
            groups.replay(&record);
        }
        Ok(groups)
    }

    /// The records in a key range. As in Kafka, records of an unknown type or version are skipped.
    fn records<'a>(
        &'a self,
        from: &[u8],
        until: Option<&[u8]>,
        page_size: usize,
    ) -> impl Iterator<Item = Result<CoordinatorRecord, Error>> + use<'a> {
        self.0.scan(from, until, page_size).filter_map(|entry| {
            entry
                .map(|(key, value)| CoordinatorRecord::from_bytes(key, Some(value)).ok())
                .transpose()
        })
    }
}

fn record_key<K: Versioned>(key: &K) -> Bytes {
    key.to_bytes(*K::VERSIONS.end())
}

/// A key starts with its record type, and offset commits sort before all other types.
fn offsets_end() -> Bytes {
    record_key(&GroupMetadataKey::default()).slice(..size_of::<i16>())
}

fn offset_key(group: &GroupId, partition: &TopicPartition) -> Bytes {
    let record =
        OffsetRecord { group_id: group.clone(), partition: partition.clone(), value: None };
    CoordinatorRecord::from(record).to_bytes().0
}

/// The common prefix of an offset's key and those of the topic's other partitions.
fn without_partition(key: &[u8]) -> Vec<u8> {
    key[..key.len() - size_of::<i32>()].to_vec()
}

/// The common prefix of the keys of a group's offsets.
fn offsets_prefix(group: &GroupId) -> Vec<u8> {
    let key = record_key(&OffsetCommitKey { group: group.clone(), ..OffsetCommitKey::default() });
    let (empty_topic_bytes, partition_bytes) = (size_of::<i16>(), size_of::<i32>());
    key[..key.len() - empty_topic_bytes - partition_bytes].to_vec()
}

/// The first key after all keys with this prefix.
pub(super) fn prefix_end(mut prefix: Vec<u8>) -> Vec<u8> {
    while prefix.pop_if(|last| *last == u8::MAX).is_some() {}
    *prefix.last_mut().expect("a key starts with its type, which is below 0xff") += 1;
    prefix
}

#[cfg(test)]
mod tests;
