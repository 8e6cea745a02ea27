//! The metadata image: the cluster's state at one index of the metadata log.
//!
//! An image consists of areas (features, brokers, topics, configs), and only
//! [`ClusterImage::replay`] changes them. A clone copies one pointer per area. Changing a clone
//! copies that area's map of pointers and the affected topic or broker. Of the topics, configs and
//! ACLs, it copies only one chunk of the map. This is cheap enough to publish a new image after every
//! log entry.

use std::{collections::BTreeMap, sync::Arc};

use protocol::{BrokerId, ProducerId, TopicId, acl::Acl};

use crate::{
    MetadataRecord, MetadataVersion, RecordBatch,
    acl::Acls,
    quota::ClientQuotas,
    record::{
        AclRecord, ControllerRecord, FeatureLevelRecord, LastBrokerEpochRecord, LifeRecord,
        PartitionRecord, ProducerIdsRecord, RecoveryRecord, RemoteLogRecord, RemoteLogState,
        RemoveTopicRecord, TopicGrowthRecord, TopicRecord, TrashTopicRecord,
    },
    shared_map::SharedMap,
};

mod broker;
mod config;
mod credentials;
mod deleted_topic;
mod feature;
mod legacy;
mod mirror;
mod partition;
mod partition_counts;
mod remote_log;
mod restoration;
mod static_config;
mod topic;

pub use broker::{BrokerRegistration, Brokers};
pub use config::{ConfigResource, Configs, ResourceType};
pub use credentials::ScramLogin;
pub use deleted_topic::{DeletedTopic, DeletedTopics, TopicState};
pub use feature::Features;
pub use mirror::Mirrors;
pub use partition::Partition;
pub use partition_counts::PartitionCounts;
pub use remote_log::RemoteLogs;
pub use restoration::Restorations;
pub use topic::{Topic, Topics};

use crate::{history::History, loss_notice::LossNotices};

/// The cluster's metadata at one index of the metadata log.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterImage {
    features: Arc<Features>,
    brokers: Arc<Brokers>,
    controllers: Arc<BTreeMap<BrokerId, ControllerRecord>>,
    topics: Arc<Topics>,
    /// The values of the [`TopicGrowthRecord`]s.
    pub(crate) growth: Arc<SharedMap<TopicId, bool>>,
    deleted_topics: Arc<DeletedTopics>,
    restorations: Restorations,
    remote_logs: Arc<RemoteLogs>,
    mirrors: Arc<Mirrors>,
    credentials: credentials::Credentials,
    configs: Arc<Configs>,
    client_quotas: Arc<ClientQuotas>,
    acls: Arc<Acls>,
    recovery: Arc<RecoveryRecord>,
    life: Option<Arc<LifeRecord>>,
    pub(crate) loss_notices: LossNotices,
    pub(crate) history: History,
    /// The first unallocated producer id. A plain integer, because `ProducerId` defaults to "no id"
    /// instead of 0.
    next_producer_id: i64,
}

impl ClusterImage {
    /// The finalised features.
    #[must_use]
    pub fn features(&self) -> &Features {
        &self.features
    }

    /// The registered brokers.
    #[must_use]
    pub fn brokers(&self) -> &Brokers {
        &self.brokers
    }

    /// The topics and their partitions.
    #[must_use]
    pub fn topics(&self) -> &Topics {
        &self.topics
    }

    /// The deleted topics. Images share the pointer until one changes.
    #[must_use]
    pub fn deleted_topics(&self) -> &Arc<DeletedTopics> {
        &self.deleted_topics
    }

    /// The topics whose logs come from the trash, and the outcomes of their transactions.
    #[must_use]
    pub fn restorations(&self) -> &Restorations {
        &self.restorations
    }

    /// Whether the topic exists or can be undeleted. If not, all state that names it can be dropped.
    #[must_use]
    pub fn exists_or_is_restorable(&self, id: TopicId) -> bool {
        self.topics.by_id(id).is_some() || self.deleted_topics.is_restorable(id)
    }

    /// The remote logs of tiered storage. Images share the pointer until one changes.
    #[must_use]
    pub fn remote_logs(&self) -> &Arc<RemoteLogs> {
        &self.remote_logs
    }

    /// The mirrors and their topics. Images share the pointer until one changes.
    #[must_use]
    pub fn mirrors(&self) -> &Arc<Mirrors> {
        &self.mirrors
    }

    /// The dynamic configuration.
    #[must_use]
    pub fn configs(&self) -> &Configs {
        &self.configs
    }

    /// The client quotas. Images share the pointer until a quota changes.
    #[must_use]
    pub fn client_quotas(&self) -> &Arc<ClientQuotas> {
        &self.client_quotas
    }

    /// The ACLs. Images share the pointer until one changes.
    #[must_use]
    pub fn acls(&self) -> &Arc<Acls> {
        &self.acls
    }

    /// The state of the last disaster recovery; the default if there was none.
    #[must_use]
    pub fn recovery(&self) -> &RecoveryRecord {
        &self.recovery
    }

    /// The cluster's life. `None` only in an empty image, and in one that awaits its migration.
    #[must_use]
    pub fn life(&self) -> Option<&LifeRecord> {
        self.life.as_deref()
    }

    /// The first unallocated producer id.
    #[must_use]
    pub fn next_producer_id(&self) -> ProducerId {
        ProducerId(self.next_producer_id)
    }

    /// The finalised `metadata.version`, which determines the record versions that are written.
    #[must_use]
    pub fn metadata_version(&self) -> MetadataVersion {
        self.features.metadata_version()
    }

    /// Applies a record of the metadata log. Any record that was decided on this image applies
    /// successfully.
    ///
    /// # Panics
    /// If the record is inconsistent with the image, which means a bug in a decision or a log from
    /// another cluster.
    pub fn replay(&mut self, record: &MetadataRecord) {
        self.history.count_record();
        self.notice_rollback(record);
        match record {
            MetadataRecord::RegisterBroker(record) => {
                self.brokers_mut().register(record);
                self.forget_controller(record.broker_id);
            }
            MetadataRecord::UnregisterBroker(record) => {
                self.brokers_mut().unregister(record);
                self.forget_controller(record.broker_id);
            }
            MetadataRecord::BrokerRegistrationChange(record) => self.brokers_mut().change(record),
            MetadataRecord::LastBrokerEpoch(record) => self.brokers_mut().restore_epoch(record),
            MetadataRecord::Controller(record) => self.set_controller(record),
            MetadataRecord::Topic(record) => self.add_topic(record),
            MetadataRecord::TopicGrowth(record) => self.set_growth(record),
            MetadataRecord::Partition(record) => self.add_partition(record),
            MetadataRecord::PartitionChange(record) => self.topics_mut().change_partition(record),
            MetadataRecord::RemoveTopic(record) => self.remove_topic(record),
            MetadataRecord::RemoteLog(record) => self.set_remote_log(record),
            MetadataRecord::Config(record) => Arc::make_mut(&mut self.configs).set(record),
            MetadataRecord::ClientQuota(record) => {
                Arc::make_mut(&mut self.client_quotas).replay(record)
            }
            MetadataRecord::Acl(record) => Arc::make_mut(&mut self.acls).insert(&record.0),
            MetadataRecord::RemoveAcl(record) => self.remove_acl(&record.0),
            MetadataRecord::FeatureLevel(record) => self.replay_feature_level(record),
            MetadataRecord::ProducerIds(record) => self.replay_producer_ids(record),
            MetadataRecord::ScramCredential(record) => self.credentials.set_scram(record),
            MetadataRecord::RemoveScramCredential(record) => self.credentials.remove_scram(record),
            MetadataRecord::DelegationToken(record) => self.credentials.set_token(record),
            MetadataRecord::RemoveDelegationToken(record) => self.credentials.remove_token(record),
            MetadataRecord::Recovery(record) => self.recovery = Arc::new(record.clone()),
            MetadataRecord::History(record) => self.history = record.into(),
            MetadataRecord::Life(record) => self.life = Some(Arc::new(record.clone())),
            MetadataRecord::Mirror(record) => self.mirrors_mut().set(record),
            MetadataRecord::RemoveMirror(record) => self.mirrors_mut().remove(record),
            MetadataRecord::MirrorTopic(record) => {
                let id = record.topic_id;
                assert!(self.topics.by_id(id).is_some(), "mirror topic {id} does not exist");
                self.mirrors_mut().set_topic(record);
            }
            MetadataRecord::MirrorAcl(record) => self.mirrors_mut().set_acl(record),
            MetadataRecord::MirrorPartition(record) => self.mirrors_mut().set_partition(record),
            MetadataRecord::MirrorDifferences(record) => self.mirrors_mut().set_differences(record),
            MetadataRecord::TrashTopic(record) => self.trash_topic(record),
            MetadataRecord::DeletedTopic(record) => self.set_deleted_topic(record.into()),
            MetadataRecord::PurgedTopic(record) => {
                self.set_deleted_topic(record.into());
                self.drop_state_of_lost_topic(record.topic_id);
            }
            MetadataRecord::ForgetTrash(record) => self.forget_trash(record.topic_id),
            MetadataRecord::RestoredTopic(record) => {
                let id = record.topic_id;
                assert!(self.topics.by_id(id).is_some(), "restored topic {id} does not exist");
                self.restorations.set_topic(record);
            }
            MetadataRecord::TxnOutcomes(record) => {
                let id = record.topic_id;
                assert!(self.exists_or_is_restorable(id), "outcomes of unknown topic {id}");
                self.restorations.add_outcomes(record);
            }
            MetadataRecord::LossNotice(record) => {
                let id = record.topic_id;
                assert!(self.topics.by_id(id).is_some(), "loss notice of unknown topic {id}");
                self.loss_notices.add(record);
            }
            MetadataRecord::RemoveLossNotice(record) => self.loss_notices.remove(record.topic_id),
            MetadataRecord::NoOp(_) => {}
        }
    }

    /// Returns a snapshot: records that rebuild this image when replayed on an empty one.
    #[must_use]
    pub fn to_records(&self) -> Vec<MetadataRecord> {
        let mut records = Vec::new();
        records.extend(self.features.to_records().map(MetadataRecord::from));
        records.extend(self.generation().is_recovered().then(|| self.recovery().clone().into()));
        records.extend(self.life().cloned().map(MetadataRecord::from));
        records.extend(self.credentials.to_records());
        records.extend(self.brokers.iter().map(|broker| broker.to_record().into()));
        records.push(LastBrokerEpochRecord { broker_epoch: self.brokers.last_epoch() }.into());
        records.extend(self.controller_records().cloned().map(MetadataRecord::from));
        for topic in self.topics.iter() {
            records.push(topic.to_record().into());
            records.extend(topic.partition_records().map(MetadataRecord::from));
        }
        records.extend(self.deleted_topics.to_records());
        for (&topic_id, &grows) in self.growth.iter() {
            records.push(TopicGrowthRecord { topic_id, grows }.into());
        }
        records.extend(self.restorations.to_records());
        records.extend(self.loss_notices.iter().cloned().map(MetadataRecord::from));
        records.extend(self.remote_logs.to_records());
        records.extend(self.configs.to_records().map(MetadataRecord::from));
        records.extend(self.client_quotas.to_records().map(MetadataRecord::from));
        records.extend(self.acl_records());
        records.extend(self.mirrors.to_records());
        records.push(
            ProducerIdsRecord { next_producer_id: self.next_producer_id(), ..Default::default() }
                .into(),
        );
        // Last, because any later record would add to its length.
        records.extend(self.history.to_record().map(MetadataRecord::from));
        records
    }

    /// The part of a snapshot that has the ACLs.
    pub fn acl_records(&self) -> impl Iterator<Item = MetadataRecord> {
        self.acls.iter().map(|acl| AclRecord(acl.clone()).into())
    }

    /// A 64-bit hash of the image, for comparing nodes that have applied the same entries.
    #[must_use]
    pub fn digest(&self) -> u64 {
        // FNV-1a, because std's hashers may differ between builds.
        let batch = RecordBatch::pack(&self.to_records(), self.metadata_version());
        let bytes = batch.records.iter().flatten();
        bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
            (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
        })
    }

    fn replay_feature_level(&mut self, record: &FeatureLevelRecord) {
        let before = self.metadata_version();
        Arc::make_mut(&mut self.features).set(record);
        self.conform_to_level();

        if before < MetadataVersion::CURRENT && self.metadata_version() == MetadataVersion::CURRENT
        {
            self.drop_implied_min_insync_replicas();
        }
        self.merge_static_values();
    }

    fn add_partition(&mut self, record: &PartitionRecord) {
        let mut partition = Partition::from(record);
        if self.metadata_version() >= MetadataVersion::PREVIOUS {
            partition.protect();
        } else {
            legacy::conform_new_partition(&mut partition, self.metadata_version());
        }

        self.topics_mut().add_partition(record.topic_id, record.partition, partition);
    }

    /// Makes `metadata.version` wait for a whole week again.
    pub(crate) fn cancel_upgrade(&mut self) {
        Arc::make_mut(&mut self.features).cancel_upgrade();
    }

    fn add_topic(&mut self, record: &TopicRecord) {
        if self.deleted_topics.by_id(record.topic_id).is_some() {
            Arc::make_mut(&mut self.deleted_topics).remove(record.topic_id);
        }
        self.topics_mut().add(record);
    }

    fn set_growth(&mut self, record: &TopicGrowthRecord) {
        let id = record.topic_id;
        assert!(self.exists_or_is_restorable(id), "growth of unknown topic {id}");
        Arc::make_mut(&mut self.growth).insert(id, record.grows);
    }

    fn trash_topic(&mut self, record: &TrashTopicRecord) {
        let id = record.topic_id;
        let topic = self.topics.by_id(id).unwrap_or_else(|| panic!("trashed unknown topic {id}"));
        let restored = self.restorations.topic(id);

        let state = TopicState {
            topic: Arc::clone(self.topics.shared().get(&topic.name).expect("it was just found")),
            configs: self.configs.of(&ConfigResource::topic(topic.name.as_str())).clone(),
            mirror: self.mirrors.topic(id).cloned(),
            former_names: restored.map(|topic| topic.former_names.clone()).unwrap_or_default(),
            next_producer_id: self.next_producer_id(),
        };
        let deleted = DeletedTopic::restorable(state, record.deleted_at);
        Arc::make_mut(&mut self.deleted_topics).set(deleted);
    }

    fn set_deleted_topic(&mut self, topic: DeletedTopic) {
        assert!(self.topics.by_id(topic.id).is_none(), "deleted topic {} exists", topic.id);
        Arc::make_mut(&mut self.deleted_topics).set(topic);
    }

    fn forget_trash(&mut self, id: TopicId) {
        assert!(!self.deleted_topics.is_restorable(id), "forgotten topic {id} is not purged");
        if self.deleted_topics.by_id(id).is_some() {
            Arc::make_mut(&mut self.deleted_topics).remove(id);
        }
        self.restorations.remove_topic(id);
        self.restorations.remove_outcomes(id);
    }

    fn set_remote_log(&mut self, record: &RemoteLogRecord) {
        let id = record.topic_id;
        let is_consistent = match record.state {
            RemoteLogState::Active => self.topics.by_id(id).is_some(),
            RemoteLogState::Trashed => self.deleted_topics.is_restorable(id),
            RemoteLogState::Deleting | RemoteLogState::Deleted => true,
        };
        assert!(is_consistent, "{:?} remote log of unknown topic {id}", record.state);

        let has_topic = self.exists_or_is_restorable(id);
        Arc::make_mut(&mut self.remote_logs).set(record, has_topic);
    }

    /// Drops the state that was kept for an undelete, which is no longer possible.
    fn drop_state_of_lost_topic(&mut self, id: TopicId) {
        self.restorations.remove_outcomes(id);
        if self.growth.get(&id).is_some() {
            Arc::make_mut(&mut self.growth).remove(&id);
        }
        if self.remote_logs.last(id).is_some() {
            Arc::make_mut(&mut self.remote_logs).drop_deleted(id, false);
        }
    }

    fn remove_topic(&mut self, record: &RemoveTopicRecord) {
        let id = record.topic_id;
        assert!(self.remote_logs.active(id).is_none(), "removed topic {id} has a remote log");
        let name = self.topics_mut().remove(record);
        // A topic created later under the same name starts from the defaults.
        let resource = ConfigResource::topic(name.as_str());
        if !self.configs.of(&resource).is_empty() {
            Arc::make_mut(&mut self.configs).remove_resource(&resource);
        }
        self.restorations.remove_topic(id);
        self.loss_notices.remove(id);
        if !self.deleted_topics.is_restorable(id) {
            self.drop_state_of_lost_topic(id);
        }
        if self.mirrors.topic(id).is_some() {
            self.mirrors_mut().remove_topic(id);
        }
    }

    fn remove_acl(&mut self, acl: &Acl) {
        Arc::make_mut(&mut self.acls).remove(acl);
        if self.mirrors.copiers_of(acl).next().is_some() {
            self.mirrors_mut().forget_acl(acl, |_| true);
        }
    }

    fn mirrors_mut(&mut self) -> &mut Mirrors {
        Arc::make_mut(&mut self.mirrors)
    }

    fn brokers_mut(&mut self) -> &mut Brokers {
        Arc::make_mut(&mut self.brokers)
    }

    fn topics_mut(&mut self) -> &mut Topics {
        Arc::make_mut(&mut self.topics)
    }

    fn replay_producer_ids(&mut self, record: &ProducerIdsRecord) {
        let (next, taken) = (self.next_producer_id, record.next_producer_id.0);
        // An id that is allocated twice would make two producers indistinguishable.
        assert!(
            taken >= next,
            "producer ids below {next} are already allocated, but the record sets the next id \
             to {taken}"
        );
        self.next_producer_id = taken;
    }
}

#[cfg(test)]
mod tests;
