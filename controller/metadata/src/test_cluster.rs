//! A test harness that drives an image in place of the controller. Every record is encoded and
//! decoded before it is replayed.

use std::collections::BTreeSet;

use protocol::{
    BrokerEpoch, BrokerId, DirectoryId, ErrorCode, Offset, PartitionIndex, Stored, Timestamp,
    TopicId, Uuid,
    api::{
        alter_partition::{
            AlterPartitionPartition, AlterPartitionPartitionResult, AlterPartitionRequest,
            AlterPartitionTopic, BrokerState,
        },
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
        },
        broker_heartbeat::{BrokerHeartbeatRequest, BrokerHeartbeatResponse},
        broker_registration::{BrokerRegistrationRequest, Listener},
        create_topics::{
            CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreatableTopicResult,
            CreateTopicsRequest, RestoreSource,
        },
        elect_leaders::{ELECTION_UNCLEAN, ElectLeadersRequest},
    },
};

use crate::{
    ClusterImage, DecideContext, Decision, DiskUsage, Feature, FullLogDirs, MetadataRecord,
    MetadataVersion, Partition, RecordBatch, Refusal, Settings,
    generation::LogReports,
    record::{FeatureLevelRecord, FenceReason},
};

pub(crate) const CLUSTER_ID: &str = "test-cluster";

#[derive(Debug)]
pub(crate) struct TestCluster {
    pub(crate) image: ClusterImage,
    pub(crate) settings: Settings,
    /// The index of the last entry.
    pub(crate) applied: i64,
    /// The time that decisions record.
    pub(crate) now: Timestamp,
    last_id: u8,
    incarnations: u64,
}

impl TestCluster {
    /// Brokers 1 to `brokers`, registered and unfenced.
    pub(crate) fn with_brokers(brokers: i32) -> Self {
        let mut cluster = Self::empty();
        for id in 1..=brokers {
            cluster.join(id);
        }
        cluster
    }

    pub(crate) fn empty() -> Self {
        let mut cluster = Self {
            image: ClusterImage::default(),
            settings: Settings::default(),
            applied: 0,
            now: Timestamp(1_000_000),
            last_id: 0,
            incarnations: 0,
        };
        cluster.commit(ClusterImage::bootstrap_records());
        cluster
    }

    /// Writes a level of `metadata.version` unchecked, as an older release may have.
    pub(crate) fn set_level(&mut self, level: i16) {
        let name = MetadataVersion::FEATURE.to_owned();
        self.commit(vec![FeatureLevelRecord::new(name, level).into()]);
    }

    /// Holds an unclean election for every offline partition. No replica has reported its log.
    pub(crate) fn elect_uncleanly(&mut self) {
        let request = ElectLeadersRequest {
            election_type: ELECTION_UNCLEAN,
            topic_partitions: None,
            ..ElectLeadersRequest::default()
        };
        self.decide(|image, context| {
            image.elect_leaders(&request, &LogReports::default(), context.settings)
        });
    }

    pub(crate) fn enable_tiering(&mut self) {
        let key = "remote.log.storage.system.enable".to_owned();
        self.settings.static_config.insert(key, "true".to_owned());
    }

    /// Decides, commits and replays.
    pub(crate) fn decide<R>(
        &mut self,
        decide: impl FnOnce(&ClusterImage, &mut DecideContext<'_>) -> Decision<R>,
    ) -> R {
        let mut new_id = || {
            self.last_id =
                self.last_id.checked_add(1).expect("a test creates fewer than 256 topics");
            Uuid([self.last_id; 16])
        };
        let mut context = DecideContext {
            applied: self.applied,
            now: self.now,
            cluster_id: CLUSTER_ID,
            settings: &self.settings,
            new_id: &mut new_id,
        };
        let decision = decide(&self.image, &mut context);
        self.commit(decision.records);
        decision.response
    }

    pub(crate) fn commit(&mut self, records: Vec<MetadataRecord>) {
        let batch = RecordBatch::pack(&records, self.image.metadata_version());
        let decoded = RecordBatch::from_bytes(batch.to_bytes()).unwrap().unpack().unwrap();
        assert_eq!(decoded, records);
        for record in &decoded {
            self.image.replay(record);
        }

        // As in the controller, an entry has the notices of its elections.
        for notice in self.image.raise_loss_notices(&decoded, self.now, self.applied) {
            self.image.replay(&notice);
        }
        self.applied += 1;
    }

    /// Registers a broker and unfences it.
    pub(crate) fn join(&mut self, id: i32) {
        assert_eq!(self.register(id, BrokerEpoch(-1)), Ok(()));
        self.unfence(id);
    }

    /// Starts or cleanly restarts a broker whose file has these values.
    pub(crate) fn join_with(&mut self, id: i32, file: &[(&str, &str)]) {
        let file = file.iter().map(|&(key, value)| (key.to_owned(), value.to_owned())).collect();
        let mut request = self.registration(id);
        for name in crate::config::shared_value_features(&file) {
            let feature =
                protocol::api::broker_registration::Feature { name, ..Default::default() };
            request.features.push(feature);
        }
        if let Some(broker) = self.image.brokers().get(BrokerId(id)) {
            request.previous_broker_epoch = broker.epoch;
        }

        let response =
            self.decide(|image, context| image.register_broker(&request, false, context));
        assert_eq!(response.error_code, ErrorCode::None);
        self.unfence(id);
    }

    /// Registers a new incarnation. `previous` is the epoch in its clean-shutdown marker.
    pub(crate) fn register(&mut self, id: i32, previous: BrokerEpoch) -> Result<(), ErrorCode> {
        let request =
            BrokerRegistrationRequest { previous_broker_epoch: previous, ..self.registration(id) };
        let response =
            self.decide(|image, context| image.register_broker(&request, false, context));
        if response.error_code.is_none() { Ok(()) } else { Err(response.error_code) }
    }

    /// Builds the registration request of a new incarnation.
    pub(crate) fn registration(&mut self, id: i32) -> BrokerRegistrationRequest {
        self.incarnations += 1;
        let mut incarnation = [0; 16];
        incarnation[..8].copy_from_slice(&self.incarnations.to_be_bytes());
        BrokerRegistrationRequest {
            broker_id: BrokerId(id),
            cluster_id: CLUSTER_ID.to_owned(),
            incarnation_id: Uuid(incarnation),
            listeners: vec![Listener {
                name: "PLAINTEXT".to_owned(),
                host: "127.0.0.1".to_owned(),
                port: 9092,
                security_protocol: 0,
            }],
            features: Feature::offered(),
            log_dirs: vec![directory(id, 1)],
            previous_broker_epoch: BrokerEpoch(-1),
            ..BrokerRegistrationRequest::default()
        }
    }

    pub(crate) fn unfence(&mut self, id: i32) {
        let response = self.heartbeat(id, |_| {});
        assert_eq!((response.error_code, response.is_fenced), (ErrorCode::None, false));
    }

    pub(crate) fn fence(&mut self, id: i32) {
        let epoch = self.epoch(id);
        self.decide(|image, context| {
            image.fence_broker(BrokerId(id), epoch, FenceReason::Silent, context.settings)
        });
    }

    pub(crate) fn unregister(&mut self, id: i32) {
        let response =
            self.decide(|image, context| image.unregister_broker(BrokerId(id), context.settings));
        assert_eq!(response, Ok(()));
        self.check();
    }

    /// Sends the heartbeat of a caught-up broker, after `change` has modified the request.
    pub(crate) fn heartbeat(
        &mut self,
        id: i32,
        change: impl FnOnce(&mut BrokerHeartbeatRequest),
    ) -> BrokerHeartbeatResponse {
        let mut request = BrokerHeartbeatRequest {
            broker_id: BrokerId(id),
            broker_epoch: self.epoch(id),
            current_metadata_offset: Offset(self.applied),
            ..BrokerHeartbeatRequest::default()
        };
        change(&mut request);
        self.decide(|image, context| image.heartbeat(&request, context.settings))
    }

    pub(crate) fn epoch(&self, id: i32) -> BrokerEpoch {
        self.image.brokers().get(BrokerId(id)).map(|broker| broker.epoch).unwrap_or_default()
    }

    pub(crate) fn create(&mut self, topic: CreatableTopic) -> CreatableTopicResult {
        let request = CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() };
        let response = self.decide(|image, context| image.create_topics(&request, context));
        response.topics.into_iter().next().unwrap()
    }

    /// Creates a topic whose partitions are on these replicas.
    pub(crate) fn create_on(&mut self, name: &str, replicas: &[&[i32]]) -> TopicId {
        self.create_with(name, replicas, &[])
    }

    pub(crate) fn create_with(
        &mut self,
        name: &str,
        replicas: &[&[i32]],
        configs: &[(&str, &str)],
    ) -> TopicId {
        let result = self.create(assigned(name, replicas, configs));
        assert_eq!(result.error_code, ErrorCode::None, "{result:?}");
        result.topic_id
    }

    /// Sets the target of a topic's partition 0, or cancels its reassignment.
    pub(crate) fn reassign(&mut self, topic: &str, target: Option<&[i32]>) -> Result<(), Refusal> {
        let request = reassignment(topic, &[target]);
        let (usage, full) = (DiskUsage::default(), FullLogDirs::new());
        let response = self.decide(|image, context| {
            image.alter_partition_reassignments(&request, &usage, &full, context.settings)
        });
        let (error, message) = match response.responses.first() {
            Some(topic) => (topic.partitions[0].error_code, &topic.partitions[0].error_message),
            None => (response.error_code, &response.error_message),
        };
        message.as_ref().map_or(Ok(()), |message| Err(Refusal::new(error, message)))
    }

    /// The leader of a topic's partition 0 proposes an ISR.
    pub(crate) fn propose_isr(
        &mut self,
        topic: &str,
        isr: &[i32],
    ) -> AlterPartitionPartitionResult {
        let partition = self.partition(topic, 0);
        let leader = partition.leader.expect("the partition has a leader");
        let state =
            |id: &i32| BrokerState { broker_id: BrokerId(*id), broker_epoch: self.epoch(*id) };
        let proposal = AlterPartitionPartition {
            leader_epoch: partition.leader_epoch,
            partition_epoch: partition.partition_epoch,
            partition_index: PartitionIndex(0),
            new_isr_with_epochs: isr.iter().map(state).collect(),
            ..AlterPartitionPartition::default()
        };
        let topic_id = self.image.topics().get(topic).expect("the topic exists").id;
        let request = AlterPartitionRequest {
            broker_id: leader,
            broker_epoch: self.epoch(leader.0),
            topics: vec![AlterPartitionTopic { topic_id, partitions: vec![proposal] }],
        };
        let mut response =
            self.decide(|image, context| image.alter_partition(&request, 3, context.settings));
        response.topics.remove(0).partitions.remove(0)
    }

    pub(crate) fn partition(&self, topic: &str, index: i32) -> &Partition {
        let topic = self.image.topics().get(topic).expect("the topic exists");
        topic.partition(PartitionIndex(index)).expect("the partition exists")
    }

    /// Asserts the invariants of every image: unique broker epochs, and a consistent leader, ISR
    /// and ELR.
    pub(crate) fn check(&self) {
        let brokers = self.image.brokers();
        let epochs: BTreeSet<_> = brokers.iter().map(|broker| broker.epoch).collect();
        assert_eq!(epochs.len(), brokers.len(), "broker epochs are unique");
        assert!(epochs.last().is_none_or(|last| *last <= brokers.last_epoch()));

        let mut counts = crate::PartitionCounts::default();
        for (_, partition) in self.image.topics().iter().flat_map(crate::Topic::partitions) {
            counts.add(partition);
        }
        assert_eq!(*self.image.topics().counts(), counts);

        for topic in self.image.topics().iter() {
            assert_eq!(self.image.topics().by_id(topic.id), Some(topic));
            for (index, partition) in topic.partitions() {
                let context = format!("{}-{index}: {partition:?}", topic.name);
                for id in &partition.isr {
                    assert!(
                        partition.replicas.contains(id),
                        "ISR member is not a replica: {context}"
                    );
                    assert!(brokers.is_active(*id), "ISR member is not active: {context}");
                }
                for id in &partition.elr {
                    assert!(!partition.isr.contains(id), "ELR and ISR overlap: {context}");
                    assert!(
                        partition.replicas.contains(id),
                        "ELR member is not a replica: {context}"
                    );
                }
                match partition.leader {
                    Some(leader) => assert!(
                        partition.isr.contains(&leader),
                        "leader is not in the ISR: {context}"
                    ),
                    None => assert!(
                        partition.isr.is_empty(),
                        "non-empty ISR without a leader: {context}"
                    ),
                }
            }
        }
    }
}

/// A request with these targets for a topic's partitions, from 0 on.
pub(crate) fn reassignment(
    topic: &str,
    targets: &[Option<&[i32]>],
) -> AlterPartitionReassignmentsRequest {
    let partitions = (0..).zip(targets).map(|(index, target)| ReassignablePartition {
        partition_index: PartitionIndex(index),
        replicas: target.map(brokers),
    });
    let topic = ReassignableTopic { name: topic.into(), partitions: partitions.collect() };
    AlterPartitionReassignmentsRequest { topics: vec![topic], ..Default::default() }
}

/// A topic with this manual replica assignment.
pub(crate) fn assigned(
    name: &str,
    replicas: &[&[i32]],
    configs: &[(&str, &str)],
) -> CreatableTopic {
    let assignment = |(index, ids): (i32, &&[i32])| CreatableReplicaAssignment {
        partition_index: PartitionIndex(index),
        broker_ids: brokers(ids),
    };
    CreatableTopic {
        assignments: (0..).zip(replicas).map(assignment).collect(),
        ..topic(name, -1, -1, configs)
    }
}

/// A topic with one partition on brokers 1 and 2, which is restored at leader epoch 7.
pub(crate) fn restored(name: &str, source: &str, owned: &[&str]) -> CreatableTopic {
    let restore = RestoreSource {
        source: source.to_owned(),
        owned: owned.iter().map(|prefix| (*prefix).to_owned()).collect(),
        leader_epoch: protocol::LeaderEpoch(7),
        ..RestoreSource::default()
    };
    CreatableTopic { restore, ..assigned(name, &[&[1, 2]], &[("remote.storage.enable", "true")]) }
}

pub(crate) fn topic(
    name: &str,
    num_partitions: i32,
    replication_factor: i16,
    configs: &[(&str, &str)],
) -> CreatableTopic {
    let config = |(name, value): &(&str, &str)| CreatableTopicConfig {
        name: (*name).to_owned(),
        value: Some((*value).to_owned()),
    };
    CreatableTopic {
        name: name.into(),
        num_partitions,
        replication_factor,
        configs: configs.iter().map(config).collect(),
        ..CreatableTopic::default()
    }
}

pub(crate) fn brokers(ids: &[i32]) -> Vec<BrokerId> {
    ids.iter().copied().map(BrokerId).collect()
}

/// The reports of brokers 1 to `count` when none of their log directories is full.
pub(crate) fn no_full_dirs(count: i32) -> FullLogDirs {
    (1..=count).map(|id| (BrokerId(id), Vec::new())).collect()
}

/// The id of a broker's numbered log directory.
pub(crate) fn directory(broker: i32, number: u8) -> DirectoryId {
    let mut id = [number; 16];
    id[..4].copy_from_slice(&broker.to_be_bytes());
    Uuid(id)
}
