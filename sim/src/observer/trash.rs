//! The entries of a broker's trash, and the model of deleted topics that may come back.
//!
//! A deleted partition keeps its replicas and its committed log. So an undelete must bring back every
//! committed record, unless a broker has announced that it erased its log, or a fault has destroyed it.

use std::{collections::BTreeMap, path::Path};

use broker::observer::{EraseCause, ReplicaId};
use metadata::ClusterImage;
use protocol::{Offset, Timestamp, TopicId, TopicPartition};
use storage::trash::TrashClass;

use super::{Observer, log::Log, model::Model, partition::PartitionId};
use crate::property::{LSO_ADVANCES, Violation};

/// The facts in the name of an entry's directory, `TOPIC-N.ID-REASON-TIME-CRC-trash`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct EntryName<'a> {
    pub(crate) reason: &'a str,
    /// When it entered the trash.
    pub(crate) time: Option<Timestamp>,
}

impl<'a> EntryName<'a> {
    /// `None` if the directory is not an entry.
    pub(crate) fn of(directory: &'a Path) -> Option<Self> {
        let name = directory.file_name()?.to_str()?;
        let mut fields = name.strip_suffix("-trash")?.rsplit('-');
        let time = fields.nth(1)?.parse().ok().map(Timestamp);
        Some(Self { reason: fields.next()?, time })
    }

    /// Whether a disaster recovery keeps the log.
    pub(crate) fn is_kept(self) -> bool {
        self.reason == "kept_by_recovery"
    }

    /// Whether it has the records that a follower has truncated.
    pub(crate) fn is_truncated_tail(self) -> bool {
        self.reason == "lossy_truncation"
    }

    /// Whether it has the originals of compacted segments.
    pub(crate) fn has_originals(self) -> bool {
        self.reason == "newly_compacted"
    }

    pub(crate) fn class(self) -> TrashClass {
        match self.reason {
            "topic_deleted" | "topic_replaced" => TrashClass::DeletedTopic,
            "retention_lowered" | "newly_compacted" => TrashClass::ChangedRetention,
            "lossy_truncation" | "torn_tail" | "replica_removed" | "damage_discarded" => {
                TrashClass::PossibleLastCopy
            }
            _ => TrashClass::UntilCommand,
        }
    }
}

impl Model {
    /// Notes the topics that an image has purged or renamed, and the retention of deleted ones.
    pub(super) fn follow_trash(&mut self, image: &ClusterImage) {
        let retention_ms = image.deleted_topic_retention_ms(&self.static_config);
        let shortest = self.last_copies.deleted_topic_retention_ms.get_or_insert(retention_ms);
        *shortest = retention_ms.min(*shortest);
        self.last_copies.retention_trash_ms = image.retention_trash_ms(&self.static_config);

        // One entry may delete and undelete a topic.
        for restored in image.restorations().iter() {
            self.topic_deleted(restored.topic_id);
        }

        for (id, topic) in &mut self.topics {
            topic.is_purged |= !image.exists_or_is_restorable(*id);
        }
    }

    /// Stops following a topic's transactions. An undelete ends them without their coordinator.
    pub(super) fn topic_deleted(&mut self, id: TopicId) {
        let Some(topic) = self.topics.get_mut(&id).filter(|topic| !topic.was_deleted) else {
            return;
        };
        topic.was_deleted = true;

        for known in self.partitions.keys().filter(|known| known.topic == id) {
            let name = TopicPartition { topic: topic.name.clone(), partition: known.partition };
            self.transactions.forget(&name);
        }
    }

    /// The name under which the model follows a partition's transactions. `None` once its topic has been
    /// deleted, since that name may be another topic's.
    pub(crate) fn transactional_name(&self, id: PartitionId) -> Option<TopicPartition> {
        self.topics.get(&id.topic).filter(|topic| !topic.was_deleted)?;
        self.name(id)
    }

    /// Records that a broker is about to erase an entry.
    pub(super) fn erasing(&mut self, replica: ReplicaId, entry: &Path, cause: EraseCause) {
        self.last_copies.erase_causes.insert((replica.broker, entry.to_owned()), cause);

        let is_whole_log =
            EntryName::of(entry).is_some_and(|name| name.class() == TrashClass::DeletedTopic);
        let id = PartitionId { topic: replica.topic, partition: replica.partition };
        let Some(partition) = self.partitions.get_mut(&id).filter(|_| is_whole_log) else { return };
        if partition.replicas.get(&replica.broker).is_some_and(|known| !known.is_open) {
            partition.erased.insert(replica.broker);
            partition.losses.stopped_uncleanly(replica.broker, true);
        }
    }
}

/// The first offset of the oldest transaction that has no marker in a log.
fn first_unstable_offset(log: &Log) -> Option<Offset> {
    let mut open = BTreeMap::new();
    for batch in log.batches().filter(|batch| batch.is_transactional()) {
        if batch.is_control() {
            open.remove(&batch.producer);
        } else {
            open.entry(batch.producer).or_insert(batch.base);
        }
    }
    open.into_values().min()
}

impl Observer {
    /// Checks that no transaction is open in the committed log of an undeleted topic. Its leader ends
    /// them some time after its election, when their coordinators may long have completed them.
    pub(crate) fn check_restored_transactions_ended(&self) -> Result<(), Violation> {
        let model = self.model();
        let restorations = model.quorum.image.restorations();
        for (id, partition) in &model.partitions {
            if restorations.topic(id.topic).is_some()
                && let Some(offset) = first_unstable_offset(&partition.committed)
            {
                let details = format!("a restored transaction stays open from offset {offset}");
                return Err(Violation {
                    property: LSO_ADVANCES,
                    partition: model.name(*id),
                    details,
                });
            }
        }
        Ok(())
    }

    /// The largest timestamp of the committed batch with this offset.
    pub(crate) fn committed_timestamp(&self, id: PartitionId, offset: Offset) -> Option<Timestamp> {
        let model = self.model();
        Some(model.partitions.get(&id)?.committed.before(offset.plus(1))?.max_timestamp)
    }

    /// Whether an unsafe election has lost committed records of a partition, as `losses` permits.
    pub(crate) fn has_lost_records(&self, id: PartitionId) -> bool {
        self.model().partitions.get(&id).is_some_and(|partition| !partition.lost_in.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use protocol::{
        ProducerId,
        records::{Attributes, BatchHeader},
    };

    use super::*;
    use crate::observer::log::{BatchInfo, header};

    #[test]
    fn transaction_is_open_until_its_own_producers_marker() {
        let mut log = Log::default();
        let steps = [
            (7, false, Some(0)),
            (8, false, Some(0)),
            (7, false, Some(0)),
            (7, true, Some(1)),
            (8, true, None),
        ];
        for (base, (producer, is_marker, expected)) in (0..).zip(steps) {
            let attributes = Attributes::default().with_transactional(true).with_control(is_marker);
            let producer_id = ProducerId(producer);
            let batch = BatchHeader { attributes, producer_id, ..header(base, base + 1, 0) };
            log.append(BatchInfo::from(&batch));
            assert_eq!(first_unstable_offset(&log), expected.map(Offset));
        }
    }

    #[test]
    fn entry_name_has_the_reason_and_the_time() {
        let name = |text: &'static str| EntryName::of(Path::new(text));
        let deleted = name("/data/trash/a-b-3.01-topic_deleted-1000-0badf00d-trash").unwrap();
        assert_eq!(
            (deleted.class(), deleted.time),
            (TrashClass::DeletedTopic, Some(Timestamp(1000)))
        );

        let orphan = name("/data/a-3.01-orphaned_move-none-0badf00d-trash").unwrap();
        assert_eq!((orphan.class(), orphan.time), (TrashClass::UntilCommand, None));
        assert_eq!([name("/data/trash"), name("/data/a-trash-3")], [None, None]);
    }

    #[test]
    fn kept_log_stays_until_a_command() {
        let directory = Path::new("/data/trash/a-3.01-kept_by_recovery-none-0badf00d-trash");
        let kept = EntryName::of(directory).unwrap();
        assert_eq!((kept.class(), kept.is_kept()), (TrashClass::UntilCommand, true));
    }
}
