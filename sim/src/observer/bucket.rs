//! The model of the bucket: its objects, and the highest manifest of each remote log.
//!
//! A manifest is checked when it becomes the highest, because a restore or a new leader may load it from then
//! on. Only the segments that its predecessor lacks are read. The others still exist, since every deletion is
//! checked too, also while the topic is in the trash.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use metadata::record::RemoteLogRecord;
use protocol::{
    BrokerId, Offset, PartitionIndex, Stored, Timestamp,
    records::{Batches, crc32c, validate},
};
use tiering::{Entry, Kind, Manifest, ObjectKey, Page, SegmentIndex, log_prefix, unseal};

use super::{
    invariant::remote_log,
    log::{BatchInfo, Log},
    model::{CheckResult, Model},
    partition::PartitionId,
};
use crate::property::{Finding, REMOTE_LOG_COMPLETE, TIERING_SETTLES, Violation, demand};

/// The objects, and the remote logs that they form.
#[derive(Debug, Default)]
pub(crate) struct Bucket {
    objects: BTreeMap<String, Bytes>,
    /// Every object of a partition that was ever written.
    written: BTreeMap<String, Bytes>,
    /// By prefix and partition.
    logs: BTreeMap<(String, PartitionIndex), RemoteLog>,
    /// The objects of another cluster.
    foreign: BTreeSet<String>,
    /// The objects that a broker sent after it had lost the partition, or the topic its remote log.
    sent_by_deposed: BTreeSet<String>,
}

/// A partition's highest manifest.
#[derive(Clone, Debug)]
pub(crate) struct RemoteLog {
    pub(crate) manifest: Manifest,
    /// Its segments, with those in pages, that end above the log start offset.
    pub(crate) segments: Vec<Entry>,
}

/// The contents of a remote segment.
pub(crate) struct Segment {
    pub(crate) index: SegmentIndex,
    pub(crate) batches: Vec<BatchInfo>,
}

impl RemoteLog {
    fn names(&self, key: &ObjectKey<'_>) -> bool {
        let is_named = |entry: &Entry| {
            entry.id == key.id && self.manifest.directory_of(entry) == key.directory
        };
        match key.kind {
            Kind::Manifest => {
                self.manifest.id == key.id && self.manifest.directory() == key.directory
            }
            Kind::Page => self.manifest.pages.iter().any(is_named),
            Kind::Data => {
                let at = self.segments.partition_point(|it| it.start_offset < key.start_offset);
                self.segments[at..].iter().take(2).any(is_named)
            }
        }
    }
}

impl Bucket {
    pub(crate) fn add_foreign(&mut self, objects: &BTreeMap<String, Bytes>) {
        self.foreign.extend(objects.keys().cloned());
        self.objects.extend(objects.clone());
    }

    fn object(&self, key: &str) -> Result<&Bytes, Finding> {
        self.objects.get(key).ok_or_else(|| incomplete(key, "it does not exist"))
    }

    fn remote_log(&self, key: &str) -> Result<RemoteLog, Finding> {
        let manifest: Manifest = decode(key, self.object(key)?)?;
        let mut segments = Vec::new();
        for entry in &manifest.pages {
            let key = manifest.directory_of(entry).page(entry.start_offset, entry.id);
            segments.extend(decode::<Page>(&key, self.object(&key)?)?.segments);
        }
        segments.extend(&manifest.segments);
        segments.retain(|entry| entry.end_offset > manifest.start_offset);
        Ok(RemoteLog { manifest, segments })
    }

    /// Reads and verifies all objects of a segment.
    pub(crate) fn segment(&self, manifest: &Manifest, entry: &Entry) -> Result<Segment, Finding> {
        let (directory, size) = (manifest.directory_of(entry), |bytes: &[u8]| bytes.len() as u64);
        let key = directory.aux(entry.start_offset, entry.id);
        let aux = self.object(&key)?;
        demand!(
            size(aux) == entry.index_size + entry.snapshot_size,
            REMOTE_LOG_COMPLETE,
            "{key} has {} bytes, but the manifest has {entry:?}",
            aux.len()
        );
        let at = |position| usize::try_from(position).expect("objects are small");
        let index: SegmentIndex = decode(&key, &aux.slice(..at(entry.index_size)))?;
        let mut batches = Vec::new();
        for (part, chunk) in index.chunks_from(Offset(0)) {
            let key = directory.part(entry.start_offset, entry.id, part);
            let bytes = self.object(&key)?.get(at(chunk.range().start)..at(chunk.range().end));
            let bytes = bytes.filter(|bytes| i64::from(crc32c(bytes)) == chunk.crc);
            for batch in Batches::new(bytes.ok_or_else(|| incomplete(&key, "a chunk is damaged"))?)
            {
                let header = batch.and_then(|(header, bytes)| validate(bytes).map(|_| header));
                batches.push(BatchInfo::from(&header.map_err(|error| incomplete(&key, error))?));
            }
        }
        Ok(Segment { index, batches })
    }

    /// The batches of a remote log that was checked.
    pub(crate) fn batches<'a>(&'a self, log: &'a RemoteLog) -> impl Iterator<Item = BatchInfo> {
        let segments = log.segments.iter().filter_map(|it| self.segment(&log.manifest, it).ok());
        segments.flat_map(|it| it.batches).filter(|batch| batch.end > log.manifest.start_offset)
    }
}

impl Model {
    /// The record of a tiered partition's remote log, and its highest manifest.
    pub(crate) fn remote_log(
        &self,
        id: PartitionId,
    ) -> Option<(&RemoteLogRecord, Option<&RemoteLog>)> {
        let logs = self.quorum.image.remote_logs();
        let record = logs.active(id.topic).or_else(|| logs.trashed(id.topic))?;
        Some((record, self.bucket.logs.get(&(self.prefix_of(record), id.partition))))
    }

    fn prefix_of(&self, record: &RemoteLogRecord) -> String {
        log_prefix(self.cluster_id(), record.topic_id, record.generation)
    }

    /// The remote logs whose objects must stay: those of existing topics, and of those in the trash.
    fn kept_logs(&self) -> impl Iterator<Item = &RemoteLogRecord> {
        let logs = self.quorum.image.remote_logs();
        logs.all_active().chain(logs.all_trashed()).map(|record| &**record)
    }

    /// The partition of an object, unless its remote log is deleted.
    fn partition_of(&self, key: &ObjectKey<'_>) -> Option<PartitionId> {
        let record =
            self.kept_logs().find(|record| self.prefix_of(record) == key.directory.prefix)?;
        Some(PartitionId { topic: record.topic_id, partition: key.directory.partition })
    }

    /// The partition whose highest manifest names an object.
    pub(super) fn user_of(&self, key: &ObjectKey<'_>) -> Option<PartitionId> {
        let mut ids = self
            .kept_logs()
            .map(|it| PartitionId { topic: it.topic_id, partition: key.directory.partition });
        ids.find(|id| {
            self.remote_log(*id).and_then(|(_, log)| log).is_some_and(|log| log.names(key))
        })
    }

    pub(crate) fn object_sent(&mut self, key: &str) {
        let Some(parsed) = ObjectKey::parse(key) else { return };
        let partition = self.partition_of(&parsed).and_then(|id| self.partitions.get(&id));
        let existing = partition.filter(|partition| partition.decided.is_some());
        if existing.is_none_or(|partition| partition.leader_epoch() > parsed.id.leader_epoch) {
            self.bucket.sent_by_deposed.insert(key.to_owned());
        }
    }

    /// Checks and records a write. `now` is the time on a clock without skew.
    pub(crate) fn object_written(
        &mut self,
        key: &str,
        bytes: &Bytes,
        now: Timestamp,
    ) -> CheckResult {
        let Some(parsed) = ObjectKey::parse(key) else { return Ok(()) };
        let id = self.partition_of(&parsed);
        let before = self.bucket.written.insert(key.to_owned(), bytes.clone());
        if before.is_some_and(|before| before != bytes) {
            return Err(self.violation(incomplete(key, "it is written with two contents"), id));
        }
        self.bucket.objects.insert(key.to_owned(), bytes.clone());
        let Some(id) = id.filter(|_| parsed.kind == Kind::Manifest) else { return Ok(()) };
        let name = (parsed.directory.prefix.to_owned(), id.partition);
        if self.bucket.logs.get(&name).is_some_and(|log| log.manifest.id >= parsed.id) {
            return Ok(());
        }
        let log =
            self.bucket.remote_log(key).map_err(|finding| self.violation(finding, Some(id)))?;
        self.set_remote_log(id, log, now)
    }

    /// Applies the log start offsets that the controller records for a full store, like those of new manifests.
    pub(crate) fn apply_recorded_starts(&mut self, now: fn() -> Timestamp) -> CheckResult {
        let is_behind = |id: &PartitionId, log: &RemoteLog| {
            self.quorum.image.recorded_log_start((id.topic, id.partition))
                > Some(log.manifest.start_offset)
        };
        let behind = self.partitions.keys().filter_map(|id| {
            Some((*id, self.remote_log(*id)?.1.filter(|log| is_behind(id, log))?.clone()))
        });
        Vec::from_iter(behind)
            .into_iter()
            .try_for_each(|(id, log)| self.set_remote_log(id, log, now()))
    }

    fn set_remote_log(
        &mut self,
        id: PartitionId,
        mut log: RemoteLog,
        now: Timestamp,
    ) -> CheckResult {
        if let Some(start) = self.quorum.image.recorded_log_start((id.topic, id.partition)) {
            log.manifest.advance_start(start, None);
            log.segments.retain(|entry| entry.end_offset > start);
        }
        remote_log::check_manifest(self, id, &log, self.majority_time(now))
            .map_err(|finding| self.violation(finding, Some(id)))?;
        let partition = self.partitions.entry(id).or_default();
        partition.tiered_end_max = partition.tiered_end_max.max(log.manifest.end_offset);
        partition.log_start_max = partition.log_start_max.max(log.manifest.start_offset);
        self.bucket.logs.insert((log.manifest.prefix.clone(), id.partition), log);
        self.check_local_starts(id)
    }

    /// Checks and records a deletion.
    pub(crate) fn object_deleted(&mut self, key: &str) -> CheckResult {
        self.bucket.objects.remove(key);
        match ObjectKey::parse(key).and_then(|key| self.user_of(&key)) {
            Some(id) => {
                Err(self.violation(incomplete(key, "it is deleted while in use"), Some(id)))
            }
            None => Ok(()),
        }
    }

    /// Checks that the bucket has the records that replicas lack.
    pub(crate) fn check_local_starts(&self, id: PartitionId) -> CheckResult {
        remote_log::check_local_starts(self, id)
            .map_err(|finding| self.violation(finding, Some(id)))
    }

    /// Extends the committed log when a leader takes over after an unsafe election or a restore. The remote log
    /// may have records of another cluster, or of a leader that committed them after it was deposed. The leader
    /// may have committed records that an interim leader lacked, and copies them without any follower's fetch.
    pub(crate) fn adopt_remote_log(&mut self, id: PartitionId, leader: BrokerId) {
        let Some((_, Some(log))) = self.remote_log(id) else { return };
        let (batches, end): (Vec<_>, _) =
            (self.bucket.batches(log).collect(), log.manifest.end_offset);
        let partition = self.partitions.entry(id).or_default();
        let (end_before, committed) = (partition.committed.end(), &mut partition.committed);
        let known = batches.iter().take_while(|batch| committed.has(batch)).count();
        let is_whole = known == batches.len() && end_before >= end;
        match (known, batches.get(known)) {
            _ if is_whole => {}
            (1.., Some(next)) => committed.truncate(next.base),
            (_, next) => *committed = Log::empty_at(next.map_or(end, |next| next.base)),
        }
        batches[known..].iter().for_each(|batch| committed.append(*batch));
        partition.commit(leader, partition.replicas[&leader].high_watermark);
        if is_whole && partition.committed.end() == end_before {
            return;
        }
        // The model has not seen the transactions of adopted batches.
        let Some(name) = self.transactional_name(id) else { return };
        if batches.iter().any(BatchInfo::is_transactional) {
            self.transactions.committed_records_lost();
        } else {
            self.transactions.committed_records_lost_in(&name);
        }
    }

    /// Checks that a highest manifest names every object. The sweep may have preceded a deposed leader's writes,
    /// unless the orphan grace `outlasts_faults`.
    pub(crate) fn check_no_orphans(&self, outlasts_faults: bool) -> CheckResult {
        let Bucket { objects, foreign, sent_by_deposed, .. } = &self.bucket;
        let is_excused =
            |key| foreign.contains(key) || !outlasts_faults && sent_by_deposed.contains(key);
        // A topic in the trash has no leader that could sweep its orphans.
        let is_trashed =
            |id: PartitionId| self.quorum.image.deleted_topics().is_restorable(id.topic);
        let is_in_trash = |key: &ObjectKey<'_>| {
            self.bucket.logs.values().any(|RemoteLog { manifest, .. }| {
                manifest.owned_directories().any(|directory| directory == key.directory)
                    && manifest.is_in_trash(key)
            })
        };
        let is_unused = |key: &str| {
            ObjectKey::parse(key).is_some_and(|key| {
                self.user_of(&key).is_none()
                    && !is_in_trash(&key)
                    && !self.partition_of(&key).is_some_and(is_trashed)
            })
        };
        objects.keys().find(|key| !is_excused(*key) && is_unused(key)).map_or(Ok(()), |key| {
            let details = format!("no manifest names {key}, but it is not deleted");
            Err(Violation { property: TIERING_SETTLES, partition: None, details })
        })
    }
}

fn decode<T: Stored>(key: &str, bytes: &Bytes) -> Result<T, Finding> {
    unseal(bytes).map_err(|error| incomplete(key, error))
}

fn incomplete(key: &str, reason: impl std::fmt::Display) -> Finding {
    Finding { property: REMOTE_LOG_COMPLETE, details: format!("object {key}: {reason}") }
}
