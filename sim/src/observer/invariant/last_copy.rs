//! `last-copy-kept`: no node removes the last copy of a batch that was acknowledged with acks=all,
//! except by due retention, compaction, DeleteRecords, a purge, the recorded expiry of an entry of the
//! trash, or its eviction from a full disk. Faults may destroy copies; the product may not. Retention
//! is no reason to erase an entry that a changed setting has filled.
//!
//! Unlike `acked-durable`, this also holds after an unsafe election and without a fault budget. A copy
//! is an intact batch in a segment on any disk, whatever its directory and whether or not its node
//! runs, or in the highest manifest of a remote log. The disks are searched only for a batch whose
//! removal has no reason. `remote-log-complete` checks the deletion of objects, as long as the metadata
//! keeps their remote log, which it must for a topic in the trash.
//!
//! A coordinator responds once the high watermark has passed its records, so every committed batch of
//! `__consumer_offsets` and `_schemas` counts as acknowledged.
//!
//! Only the scenarios that report their DeleteRecords requests to the observer turn this check on.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
};

use broker::observer::{EraseCause, Event};
use metadata::{MetadataRecord, SCHEMAS_TOPIC, record::RemoteLogState};
use protocol::{
    BrokerId, LeaderEpoch, Offset, Timestamp,
    records::{BatchHeader, validate},
};
use replica::Acks;
use storage::trash::TrashClass;

use super::Entry;
use crate::{
    observer::{
        DiskFiles, Observer,
        model::{CheckResult, Model},
        partition::{Partition, PartitionId},
        replica::Role,
        trash::EntryName,
    },
    property::{Finding, LAST_COPY_KEPT},
};

/// The topics of the committed offsets and of the schemas.
pub(crate) const COORDINATOR_TOPICS: [&str; 2] = ["__consumer_offsets", SCHEMAS_TOPIC];

/// Bytes of a segment that a node has just removed.
#[derive(Debug)]
pub(crate) struct Removal {
    pub(crate) broker: BrokerId,
    pub(crate) path: PathBuf,
    pub(crate) bytes: Vec<u8>,
    /// Whether compaction or a repair has written a new segment beside it.
    pub(crate) is_swap: bool,
    /// Whether the process has found its disk full.
    pub(crate) was_full: bool,
}

/// Identifies a batch by its bytes, since an entry of the trash may not name its topic id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct BatchId {
    end: Offset,
    epoch: LeaderEpoch,
    crc: u32,
}

impl From<&BatchHeader> for BatchId {
    fn from(header: &BatchHeader) -> Self {
        Self { end: header.next_offset(), epoch: header.partition_leader_epoch, crc: header.crc }
    }
}

/// The acknowledged batches, and the disks that may have them.
#[derive(Debug, Default)]
pub(crate) struct LastCopies {
    pub(crate) is_watched: bool,
    pub(crate) disks: BTreeMap<BrokerId, DiskFiles>,
    /// `ottla.set.aside.retention.ms`; `None` for ever.
    pub(crate) set_aside_retention_ms: Option<i64>,
    /// The shortest `ottla.deleted.topic.retention.ms` so far.
    pub(crate) deleted_topic_retention_ms: Option<i64>,
    /// `ottla.retention.trash.ms`, which no run changes.
    pub(crate) retention_trash_ms: i64,
    /// The cause that a broker has announced for the erasure of each entry of its trash.
    pub(crate) erase_causes: BTreeMap<(BrokerId, PathBuf), EraseCause>,
    /// The partition of each batch that a leader has appended. Several may have the same bytes.
    partitions: BTreeMap<BatchId, BTreeSet<PartitionId>>,
    /// The end offset and the leader epoch of each acknowledged batch.
    acknowledged: BTreeSet<(PartitionId, Offset, LeaderEpoch)>,
}

impl Model {
    /// Records a batch that an event appends or acknowledges.
    pub(crate) fn track_copies(&mut self, id: PartitionId, broker: BrokerId, event: &Event<'_>) {
        let copies = &mut self.last_copies;
        let replica = || self.partitions.get(&id)?.replicas.get(&broker);
        let is_coordinator_topic = || {
            let topic = self.topics.get(&id.topic);
            topic.is_some_and(|topic| COORDINATOR_TOPICS.contains(&topic.name.as_str()))
        };

        match *event {
            _ if !copies.is_watched => {}
            Event::Appended { header, as_leader: true, .. } if !header.attributes.is_control() => {
                copies.partitions.entry(header.into()).or_default().insert(id);
            }
            Event::Acknowledged { end, acks: Acks::All, .. } => {
                // A retried batch may be from an earlier epoch than its acknowledgement.
                let batch = replica().and_then(|replica| replica.log.before(end));
                copies.acknowledged.extend(batch.map(|batch| (id, batch.end, batch.epoch)));
            }
            Event::HighWatermark { high_watermark, as_leader: true, .. }
                if is_coordinator_topic() =>
            {
                let Some(leader) = replica() else { return };
                let uncommitted = leader.log.beyond(leader.high_watermark);
                let committed = uncommitted.take_while(|batch| batch.end <= high_watermark);
                copies.acknowledged.extend(committed.map(|batch| (id, batch.end, batch.epoch)));
            }
            _ => {}
        }
    }

    /// Checks a removal. `now` is the true time.
    pub(crate) fn records_removed(&mut self, removal: &Removal, now: Timestamp) -> CheckResult {
        let now = self.majority_time(now);
        let mut needed = BTreeMap::new();
        let mut compacted = BTreeSet::new();
        let entry = removal.path.parent().and_then(EntryName::of);
        let is_original = entry.is_some_and(EntryName::has_originals);

        for header in intact_batches(&removal.bytes) {
            let batch = BatchId::from(&header);
            let Some(owners) = self.last_copies.partitions.get(&batch) else { continue };

            if removal.is_swap && owners.iter().any(|id| self.is_compacted(*id)) {
                compacted.insert(batch);
            } else if owners.iter().all(|id| self.must_keep(*id, &header, removal, now)) {
                needed.insert(batch, (header, owners.first().copied()));
            } else if is_original {
                // The swap has moved it to the trash, so only now does it count as compacted.
                compacted.insert(batch);
            }
        }

        // Once a cleaner has rewritten or dropped a batch, no replica needs to keep the original.
        if !compacted.is_empty()
            && let Some(disk) = self.last_copies.disks.get(&removal.broker)
        {
            let segments: Vec<_> = if is_original {
                disk.all_segments().iter().map(|path| disk.content(path)).collect()
            } else {
                disk.swapped_segments(&removal.path).collect()
            };
            for segment in segments {
                for kept in intact_batches(&segment) {
                    compacted.remove(&BatchId::from(&kept));
                }
            }
        }
        for batch in &compacted {
            self.last_copies.partitions.remove(batch);
        }

        let Some((_, (_, id))) = needed.first_key_value() else { return Ok(()) };
        let name = id.and_then(|id| self.name(id)).map(|name| name.to_string()).unwrap_or_default();
        self.search_disks(&name, &mut needed);

        let Some((_, (first, id))) = needed.first_key_value() else { return Ok(()) };
        let details = format!(
            "node {} removes {}, and with it the last copy of {} acknowledged batches, from offset \
             {} of epoch {} on",
            removal.broker,
            removal.path.display(),
            needed.len(),
            first.base_offset,
            first.partition_leader_epoch
        );
        Err(self.violation(Finding { property: LAST_COPY_KEPT, details }, *id))
    }

    /// Removes the batches that have a copy. The directories with `name` in their path are read first.
    fn search_disks<T>(&self, name: &str, needed: &mut BTreeMap<BatchId, T>) {
        let mut segments = Vec::new();
        for disk in self.last_copies.disks.values() {
            segments.extend(disk.all_segments().into_iter().map(|path| (disk, path)));
        }
        segments.sort_by_cached_key(|(_, path)| !path.to_string_lossy().contains(name));

        for (disk, path) in segments {
            if needed.is_empty() {
                return;
            }
            for copy in intact_batches(&disk.content(&path)) {
                needed.remove(&BatchId::from(&copy));
            }
        }
    }

    /// Whether a batch may be removed only if another disk or directory has it.
    fn must_keep(
        &self,
        id: PartitionId,
        batch: &BatchHeader,
        removal: &Removal,
        now: Timestamp,
    ) -> bool {
        let key = (id, batch.next_offset(), batch.partition_leader_epoch);
        let (Some(partition), Some(topic)) = (self.partitions.get(&id), self.topics.get(&id.topic))
        else {
            return false;
        };

        let is_deleted = topic.is_purged || batch.base_offset < partition.deletion_requested;
        if is_deleted || !self.last_copies.acknowledged.contains(&key) {
            return false;
        }

        let entry = removal.path.parent().and_then(EntryName::of);
        let is_excused = self.is_tiered(id, batch)
            || match entry {
                Some(entry) => self.may_erase(entry, removal, now),
                None => {
                    was_unsynced_in_a_power_loss(partition, removal.broker, batch)
                        || was_safe_on_the_isr(partition, removal.broker, batch)
                }
            };
        let outlasts_retention =
            entry.is_some_and(|entry| entry.class() == TrashClass::ChangedRetention);
        !is_excused && (outlasts_retention || !self.is_due_for_retention(id, batch, now))
    }

    /// Whether an entry may leave the trash, whatever it holds.
    fn may_erase(&self, entry: EntryName<'_>, removal: &Removal, now: Timestamp) -> bool {
        let copies = &self.last_copies;
        let directory = removal.path.parent().map(PathBuf::from).unwrap_or_default();
        let cause = copies.erase_causes.get(&(removal.broker, directory)).copied();

        let is_due = |retention_ms: Option<i64>| {
            entry.time.zip(retention_ms).is_some_and(|(time, ms)| now.0 - time.0 >= ms)
        };
        let has_reason = match entry.class() {
            // An entry that an undelete has left behind expires like a possible last copy.
            TrashClass::DeletedTopic => {
                is_due(copies.deleted_topic_retention_ms)
                    || is_due(copies.set_aside_retention_ms) && cause == Some(EraseCause::Expired)
                    || removal.was_full
                    || cause == Some(EraseCause::EntryLimit)
            }
            TrashClass::ChangedRetention => {
                is_due(Some(copies.retention_trash_ms))
                    || removal.was_full && cause == Some(EraseCause::DiskFull)
            }
            TrashClass::PossibleLastCopy => {
                is_due(copies.set_aside_retention_ms)
                    || removal.was_full && cause == Some(EraseCause::DiskFull)
            }
            TrashClass::UntilCommand => false,
        };
        has_reason || cause == Some(EraseCause::Command)
    }

    /// Whether a manifest has had the batch. The checks of the bucket keep it there until it is due.
    fn is_tiered(&self, id: PartitionId, batch: &BatchHeader) -> bool {
        let last = batch.last_offset();
        let manifest = self.remote_log(id).and_then(|(_, log)| log).map(|log| &log.manifest);
        let covering = manifest.filter(|it| (it.start_offset..it.end_offset).contains(&last));
        let epoch = covering.and_then(|manifest| manifest.epoch_for_offset(last));

        last < self.partitions[&id].tiered_end_max
            && epoch.is_none_or(|epoch| epoch == batch.partition_leader_epoch)
    }

    fn is_due_for_retention(&self, id: PartitionId, batch: &BatchHeader, now: Timestamp) -> bool {
        let (partition, topic) = (&self.partitions[&id], &self.topics[&id.topic]);

        // The model has no sizes of compacted batches.
        let is_excess = |bytes: u64| {
            topic.is_compacted || partition.batches.size_from(batch.next_offset()) >= bytes
        };
        let is_expired = |ms: i64| now.0.saturating_sub(batch.max_timestamp.0) >= ms;

        // `safe-retention` has checked the start of a remote log.
        batch.next_offset() <= partition.log_start_max
            || topic.retention.ms.is_some_and(is_expired)
            || topic.retention.bytes.is_some_and(is_excess)
    }
}

impl Observer {
    /// Whether the committed log of a topic lacks an acknowledged batch, since an election has lost it.
    pub(crate) fn has_lost_acknowledged(&self, topic: &str) -> bool {
        let model = self.model();
        model.last_copies.acknowledged.iter().any(|(id, end, epoch)| {
            let is_of_topic = model.name(*id).is_some_and(|name| name.topic.as_str() == topic);
            let kept = model.partitions.get(id).and_then(|known| known.committed.before(*end));
            is_of_topic && kept.is_none_or(|kept| (kept.end, kept.epoch) != (*end, *epoch))
        })
    }
}

/// Checks that an entry starts no purge of the objects of a topic that stays in the trash.
pub(crate) fn check_remote_logs(entry: &Entry<'_>) -> Result<(), (Finding, Option<PartitionId>)> {
    let mut trashed = BTreeSet::new();
    for record in entry.records {
        match record {
            MetadataRecord::TrashTopic(record) => _ = trashed.insert(record.topic_id),
            MetadataRecord::RemoteLog(log) if log.state == RemoteLogState::Deleting => {
                let id = log.topic_id;
                let was_trashed = trashed.contains(&id)
                    || entry.model.quorum.image.deleted_topics().is_restorable(id);
                if was_trashed && entry.image.deleted_topics().is_restorable(id) {
                    let details = format!("the objects of topic {id} are purged before the topic");
                    return Err((Finding { property: LAST_COPY_KEPT, details }, None));
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// Whether recovery drops a batch that the power loss could as well have destroyed.
fn was_unsynced_in_a_power_loss(
    partition: &Partition,
    broker: BrokerId,
    batch: &BatchHeader,
) -> bool {
    let replica = partition.replicas.get(&broker);
    replica.is_some_and(|replica| replica.power_lost && batch.next_offset() > replica.synced_end)
}

/// Whether a replica outside the ISR and the ELR drops a batch that was committed in the leader epoch
/// on which it acts. It cannot know of a fault that has destroyed the other copies since.
fn was_safe_on_the_isr(partition: &Partition, broker: BrokerId, batch: &BatchHeader) -> bool {
    let acts_in = match partition.replicas.get(&broker).map(|replica| &replica.role) {
        Some(Role::Follower { leader_epoch, .. }) => Some(*leader_epoch),
        _ => partition.removed.get(&broker).copied(),
    };
    let Some(acts_in) = acts_in else { return false };

    let (end, epoch) = (batch.next_offset(), batch.partition_leader_epoch);
    let is_committed = partition.committed.before(end).is_some_and(|known| known.epoch == epoch);
    let was_committed = if is_committed {
        partition.losses.pending_since().is_none_or(|since| since > acts_in)
    } else {
        partition.lost_in.get(&(end, epoch)).is_some_and(|lost_in| *lost_in > acts_in)
    };

    was_committed && !partition.may_elect(broker) && end > partition.local_start_max
}

/// The headers of the batches with a valid CRC, also of those after damaged bytes.
fn intact_batches(mut bytes: &[u8]) -> impl Iterator<Item = BatchHeader> {
    std::iter::from_fn(move || {
        while !bytes.is_empty() {
            let header = BatchHeader::parse(bytes).ok();
            let batch = header.and_then(|header| bytes.get(..header.size_in_bytes()));
            if let Some(batch) = batch.filter(|batch| validate(batch).is_ok()) {
                bytes = &bytes[batch.len()..];
                return header;
            }
            bytes = &bytes[1..];
        }
        None
    })
}
