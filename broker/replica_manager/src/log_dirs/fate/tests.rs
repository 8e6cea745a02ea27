use std::sync::Arc;

use metadata::{
    MetadataRecord, MetadataVersion,
    record::{
        FeatureLevelRecord, PartitionRecord, PurgedTopicRecord, RemoveTopicRecord,
        RestoredPartition, RestoredTopicRecord, TopicRecord, TrashTopicRecord,
    },
};
use protocol::{LeaderEpoch, PartitionEpoch, PartitionIndex, Timestamp, Uuid};

use super::*;

pub(in crate::log_dirs) const LOCAL: BrokerId = BrokerId(1);
pub(in crate::log_dirs) const OLD: TopicId = Uuid([1; 16]);
pub(in crate::log_dirs) const NEW: TopicId = Uuid([2; 16]);
pub(in crate::log_dirs) const DELETED_AT: Timestamp = Timestamp(1000);

pub(in crate::log_dirs) fn log(topic: &str) -> TopicPartition {
    TopicPartition { topic: topic.into(), partition: PartitionIndex(0) }
}

/// Builds an image whose topics have one partition each.
#[derive(Clone)]
pub(in crate::log_dirs) struct Cluster(ClusterImage);

impl Cluster {
    pub(in crate::log_dirs) fn new() -> Self {
        let (name, level) = (MetadataVersion::FEATURE.to_owned(), MetadataVersion::CURRENT.level());
        Self(ClusterImage::default()).with(FeatureLevelRecord::new(name, level))
    }

    fn with(mut self, record: impl Into<MetadataRecord>) -> Self {
        self.0.replay(&record.into());
        self
    }

    pub(in crate::log_dirs) fn create(self, name: &str, topic_id: TopicId, on: &[i32]) -> Self {
        self.create_with(name, topic_id, on, |_| {})
    }

    fn create_with(
        self,
        name: &str,
        topic_id: TopicId,
        on: &[i32],
        adjust: impl FnOnce(&mut PartitionRecord),
    ) -> Self {
        let replicas: Vec<_> = on.iter().copied().map(BrokerId).collect();
        let mut partition = PartitionRecord {
            topic_id,
            partition: PartitionIndex(0),
            directories: vec![Uuid::ZERO; replicas.len()],
            isr: replicas.clone(),
            leader: replicas[0],
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            replicas,
            ..PartitionRecord::default()
        };
        adjust(&mut partition);
        self.with(TopicRecord { name: name.into(), topic_id }).with(partition)
    }

    pub(in crate::log_dirs) fn delete(self, topic_id: TopicId) -> Self {
        let trashed = self.with(TrashTopicRecord { topic_id, deleted_at: DELETED_AT });
        trashed.with(RemoveTopicRecord { topic_id })
    }

    pub(in crate::log_dirs) fn purge(self, topic_id: TopicId) -> Self {
        self.with(PurgedTopicRecord { topic_id, ..PurgedTopicRecord::default() })
    }

    /// Undeletes a topic, or with an `entry_id` creates one from that entry.
    pub(in crate::log_dirs) fn restore(
        self,
        name: &str,
        topic_id: TopicId,
        entry_id: Uuid,
    ) -> Self {
        let partitions = vec![RestoredPartition { first_leader_epoch: LeaderEpoch(0), entry_id }];
        let restored = RestoredTopicRecord {
            topic_id,
            restored_at: DELETED_AT,
            partitions,
            ..Default::default()
        };
        self.create(name, topic_id, &[LOCAL.0]).with(restored)
    }

    pub(in crate::log_dirs) fn image(&self) -> Arc<ClusterImage> {
        Arc::new(self.0.clone())
    }

    fn assignments(&self) -> Assignments<'_> {
        Assignments { image: &self.0, broker: LOCAL }
    }

    /// The fate of the only log on the broker.
    fn fate(&self, name: &str, identity: Identity) -> Fate {
        self.assignments().fate(&log(name), identity, None, |_| false)
    }
}

#[test]
fn deleted_topics_log_is_erased_only_on_evidence_of_a_purge() {
    let own = Identity::Topic(OLD);
    let alive = Cluster::new().create("t", OLD, &[1]);
    assert_eq!(alive.fate("t", own), Fate::Stays);

    let deleted = alive.delete(OLD);
    assert_eq!(deleted.fate("t", own), Fate::Trashed(TrashReason::TopicDeleted));
    let recreated = deleted.clone().create("t", NEW, &[1]);
    assert_eq!(recreated.fate("t", own), Fate::Trashed(TrashReason::TopicDeleted));
    let replaced = deleted.clone().restore("t", NEW, Uuid::ZERO);
    assert_eq!(replaced.fate("t", own), Fate::Trashed(TrashReason::TopicReplaced));
    assert_eq!(deleted.purge(OLD).fate("t", own), Fate::Erased);

    let unrecorded = Cluster::new();
    assert_eq!(unrecorded.fate("t", own), Fate::Trashed(TrashReason::Stray));
    assert_eq!(unrecorded.assignments().fate(&log("t"), own, Some(OLD), |_| false), Fate::Erased);
    let taken = unrecorded.create("t", NEW, &[1]);
    assert_eq!(taken.fate("t", own), Fate::Trashed(TrashReason::WrongTopicId));
}

#[test]
fn log_without_an_id_never_joins_a_topic_by_its_name() {
    let replicated = Cluster::new().create("t", NEW, &[1, 2]);
    assert_eq!(replicated.fate("t", Identity::Unknown), Fate::Trashed(TrashReason::WrongTopicId));
    assert_eq!(replicated.fate("t", Identity::Blank), Fate::Stays);

    let elsewhere = Cluster::new().create("t", NEW, &[2]);
    assert_eq!(elsewhere.fate("t", Identity::Unknown), Fate::Trashed(TrashReason::Stray));
}

#[test]
fn removed_replica_is_kept_after_a_lossy_election() {
    let own = Identity::Topic(OLD);
    assert_eq!(Cluster::new().create("t", OLD, &[2]).fate("t", own), Fate::Erased);

    let lossy = Cluster::new().create_with("t", OLD, &[2], |partition| {
        (partition.leader_epoch, partition.lossy_epoch) = (LeaderEpoch(3), LeaderEpoch(3));
    });
    assert_eq!(lossy.fate("t", own), Fate::Trashed(TrashReason::ReplicaRemoved));
}

#[test]
fn live_topics_log_under_another_name_returns_or_is_kept() {
    let own = Identity::Topic(OLD);
    let here = Cluster::new().create("t", OLD, &[1]);
    assert_eq!(here.fate("T", own), Fate::Trashed(TrashReason::TopicDeleted));
    assert!(here.assignments().restores((OLD, PartitionIndex(0))));

    let copy = here.assignments().fate(&log("copy"), own, None, |name| *name == log("t"));
    assert_eq!(copy, Fate::Trashed(TrashReason::Duplicate));
    let elsewhere = Cluster::new().create("t", OLD, &[2]);
    assert_eq!(elsewhere.fate("copy", own), Fate::Trashed(TrashReason::Stray));
}

#[test]
fn open_log_is_dropped_for_the_reason_in_the_image() {
    let reason = |cluster: &Cluster| cluster.assignments().drop_reason(&log("t"), OLD);
    let deleted = Cluster::new().create("t", OLD, &[1]).delete(OLD);
    assert!(matches!(reason(&deleted), DropReason::TopicDeleted));
    assert!(matches!(reason(&deleted.clone().purge(OLD)), DropReason::TopicPurged));
    assert!(matches!(reason(&deleted.clone().restore("t", NEW, Uuid::ZERO)), DropReason::Replaced));
    assert!(matches!(reason(&deleted.restore("u", OLD, Uuid::ZERO)), DropReason::TopicDeleted));
    assert!(matches!(reason(&Cluster::new().create("t", OLD, &[2])), DropReason::Unassigned(_)));
}

#[test]
fn replica_that_a_reassignment_adds_copies_its_leader() {
    let adding = Cluster::new().create_with("t", OLD, &[2, 1], |partition| {
        (partition.isr, partition.adding_replicas) = (vec![BrokerId(2)], vec![LOCAL]);
    });
    assert!(!adding.assignments().restores((OLD, PartitionIndex(0))));
}
