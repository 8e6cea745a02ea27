//! The mirrors, their topics, and the ACLs that they have created.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use protocol::{
    PartitionIndex, TopicId, Uuid,
    acl::Acl,
    api::describe_mirrors::{MirrorDifference, MirrorFindings},
};

use crate::{
    MetadataRecord,
    record::{
        AclRecord, MirrorAclRecord, MirrorDifferencesRecord, MirrorPartitionRecord, MirrorRecord,
        MirrorTopicRecord, RemoveMirrorRecord,
    },
};

/// The mirrors by name, and their topics by id.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Mirrors {
    pub(super) by_name: BTreeMap<String, Arc<MirrorRecord>>,
    topics: Arc<BTreeMap<TopicId, Arc<MirrorTopicRecord>>>,
    pub(super) partitions: Arc<BTreeMap<(TopicId, PartitionIndex), MirrorPartitionRecord>>,
    /// By mirror id. No set is empty, and the cluster has each of the ACLs.
    acls: BTreeMap<Uuid, Arc<BTreeSet<Acl>>>,
    /// By mirror id.
    pub(super) differences: BTreeMap<Uuid, Arc<MirrorDifferencesRecord>>,
}

impl Mirrors {
    /// The mirror with this name.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Arc<MirrorRecord>> {
        self.by_name.get(name)
    }

    /// All mirrors, sorted by name.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = &Arc<MirrorRecord>> {
        self.by_name.values()
    }

    /// Whether there is no mirror. The stopped topics of deleted mirrors may remain.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.by_name.is_empty()
    }

    /// The state of a topic that a mirror has created, also if it is stopped.
    #[must_use]
    pub fn topic(&self, topic_id: TopicId) -> Option<&Arc<MirrorTopicRecord>> {
        self.topics.get(&topic_id)
    }

    /// The topics of all mirrors and restores, including deleted mirrors, sorted by id.
    pub fn topics(&self) -> impl ExactSizeIterator<Item = &Arc<MirrorTopicRecord>> {
        self.topics.values()
    }

    /// The read-only and the stopped topics of one mirror, sorted by id.
    pub fn topics_of(&self, mirror_id: Uuid) -> impl Iterator<Item = &Arc<MirrorTopicRecord>> {
        self.topics().filter(move |topic| topic.mirror_id == mirror_id)
    }

    /// Whether only a mirror or a restore writes to the topic.
    #[must_use]
    pub fn is_read_only(&self, topic_id: TopicId) -> bool {
        self.topic(topic_id).is_some_and(|topic| !topic.is_stopped)
    }

    /// Whether a backup is being restored into the topic.
    #[must_use]
    pub fn is_restoring(&self, topic_id: TopicId) -> bool {
        self.topic(topic_id).is_some_and(|topic| topic.is_restoring())
    }

    /// The mirror that copies a read-only topic. A topic that is being restored has none.
    #[must_use]
    pub fn copier_of(&self, topic_id: TopicId) -> Option<&Arc<MirrorRecord>> {
        self.get(&self.topic(topic_id).filter(|topic| !topic.is_stopped)?.mirror)
    }

    /// The stored findings about a partition.
    #[must_use]
    pub fn findings(&self, key: (TopicId, PartitionIndex)) -> MirrorFindings {
        self.partitions.get(&key).map(|it| it.findings.clone()).unwrap_or_default()
    }

    /// The blocking differences of a mirror's last comparison. `None` if no comparison is stored.
    #[must_use]
    pub fn differences(&self, mirror_id: Uuid) -> Option<&[MirrorDifference]> {
        self.differences.get(&mirror_id).map(|record| record.differences.as_slice())
    }

    /// The ACLs that a mirror has created, in order. An ACL that an administrator created first, or
    /// has deleted since, is not among them.
    pub fn copied_acls(&self, mirror_id: Uuid) -> impl Iterator<Item = &Acl> {
        self.acls.get(&mirror_id).into_iter().flat_map(|acls| acls.iter())
    }

    /// The ids of the mirrors that have copied an ACL.
    pub(crate) fn copiers_of(&self, acl: &Acl) -> impl Iterator<Item = Uuid> {
        self.acls.iter().filter(|(_, acls)| acls.contains(acl)).map(|(id, _)| *id)
    }

    /// The part of a snapshot that has the mirrors. It must follow the topics and the ACLs.
    pub(super) fn to_records(&self) -> impl Iterator<Item = MetadataRecord> {
        let mirrors = self.iter().map(|mirror| MirrorRecord::clone(mirror).into());
        let topics = self.topics().map(|topic| MirrorTopicRecord::clone(topic).into());
        let acls = self.acls.iter().flat_map(|(&mirror_id, acls)| {
            acls.iter().map(move |acl| {
                MirrorAclRecord { mirror_id, acl: AclRecord(acl.clone()), is_copied: true }.into()
            })
        });
        let partitions = self.partitions.values().map(|it| it.clone().into());
        let differences =
            self.differences.values().map(|record| MirrorDifferencesRecord::clone(record).into());
        mirrors.chain(topics).chain(partitions).chain(acls).chain(differences)
    }

    pub(super) fn set(&mut self, record: &MirrorRecord) {
        self.by_name.insert(record.name.clone(), Arc::new(record.clone()));
    }

    pub(super) fn remove(&mut self, RemoveMirrorRecord { name }: &RemoveMirrorRecord) {
        let mirror = self.by_name.remove(name).expect("the removed mirror exists");
        let are_stopped = self.topics_of(mirror.id).all(|topic| topic.is_stopped);
        assert!(are_stopped, "removed mirror {name} has a read-only topic");
        self.differences.remove(&mirror.id);
        // Its ACLs now belong to the cluster, so no other mirror removes them either.
        for acl in self.acls.remove(&mirror.id).unwrap_or_default().iter() {
            self.forget_acl(acl, |_| true);
        }
    }

    pub(super) fn set_topic(&mut self, record: &MirrorTopicRecord) {
        Arc::make_mut(&mut self.topics).insert(record.topic_id, Arc::new(record.clone()));
    }

    pub(super) fn remove_topic(&mut self, topic_id: TopicId) {
        Arc::make_mut(&mut self.topics).remove(&topic_id);
        Arc::make_mut(&mut self.partitions).retain(|(id, _), _| *id != topic_id);
    }

    pub(super) fn set_partition(&mut self, record: &MirrorPartitionRecord) {
        Arc::make_mut(&mut self.partitions)
            .insert((record.topic_id, record.partition), record.clone());
    }

    pub(super) fn set_differences(&mut self, record: &MirrorDifferencesRecord) {
        self.differences.insert(record.mirror_id, Arc::new(record.clone()));
    }

    pub(super) fn set_acl(&mut self, record: &MirrorAclRecord) {
        if record.is_copied {
            let acls = self.acls.entry(record.mirror_id).or_default();
            Arc::make_mut(acls).insert(record.acl.0.clone());
        } else {
            self.forget_acl(&record.acl.0, |id| id == record.mirror_id);
        }
    }

    /// Removes an ACL from the copied ones of the selected mirrors.
    pub(super) fn forget_acl(&mut self, acl: &Acl, is_selected: impl Fn(Uuid) -> bool) {
        self.acls.retain(|id, acls| {
            if is_selected(*id) && acls.contains(acl) {
                Arc::make_mut(acls).remove(acl);
            }
            !acls.is_empty()
        });
    }
}
