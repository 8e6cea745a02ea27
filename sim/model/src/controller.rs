//! The controller: the production metadata image and its decisions. Each is committed at once.

use std::{collections::BTreeSet, sync::Arc};

use metadata::{
    ClusterImage, DamagedLog, DecideContext, Decision, Feature, Partition, Settings,
    generation::LogReports, record::FenceReason,
};
use protocol::{
    BrokerEpoch, BrokerId, ErrorCode, Offset, PartitionIndex, Uuid,
    api::{
        alter_partition::{
            AlterPartitionPartition, AlterPartitionRequest, AlterPartitionTopic, BrokerState,
        },
        broker_heartbeat::BrokerHeartbeatRequest,
        broker_registration::{BrokerRegistrationRequest, Listener},
        create_topics::{
            CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
        },
    },
};
use replica::{CommittedIsr, IsrProposal};

use crate::{
    message::{BROKERS, Body, MIN_INSYNC_REPLICAS, Message, Metadata, TOPIC_ID},
    process::{Process, Shared},
};

const CLUSTER_ID: &str = "model";

/// The first version with broker epochs (KIP-903).
const ALTER_PARTITION_VERSION: i16 = 3;

#[derive(PartialEq, Eq, Hash)]
pub(crate) enum Event {
    Register { broker: BrokerId, previous_epoch: BrokerEpoch },
    CreateTopic,
    ExpireSession(BrokerId),
    Heartbeat(BrokerId),
    ElectPreferred,
    CompareLogs(Vec<Shared<Message>>),
    Receive(Shared<Message>),
}

#[derive(Clone, Debug)]
pub(crate) struct Controller {
    pub(crate) image: ClusterImage,
    /// `None` until the topic exists.
    pub(crate) published: Option<Shared<Metadata>>,
}

impl Process for Controller {
    type Event = Event;

    fn handle(&mut self, event: &Event) -> Option<Message> {
        let settings = &Settings::default();
        let context = &mut DecideContext {
            applied: 0,
            now: protocol::Timestamp(0),
            cluster_id: CLUSTER_ID,
            settings,
            new_id: &mut || TOPIC_ID,
        };
        match *event {
            Event::Register { broker, previous_epoch } => {
                return self.register(broker, previous_epoch, context);
            }
            Event::CreateTopic => _ = self.commit(self.image.create_topics(&topic(), context)),
            Event::ExpireSession(id) => {
                self.commit(self.image.fence_broker(
                    id,
                    self.epoch_of(id)?,
                    FenceReason::Silent,
                    settings,
                ));
            }
            Event::Heartbeat(broker_id) => {
                let request = BrokerHeartbeatRequest {
                    broker_id,
                    broker_epoch: self.epoch_of(broker_id)?,
                    current_metadata_offset: Offset(context.applied + 1),
                    ..BrokerHeartbeatRequest::default()
                };
                self.commit(self.image.heartbeat(&request, settings));
            }
            Event::ElectPreferred => {
                let full_dirs = BROKERS.map(|id| (id, Vec::new())).into();
                self.commit(self.image.balance_leaders(settings, &full_dirs));
            }
            Event::CompareLogs(ref messages) => {
                let mut reports = LogReports::default();
                for message in messages {
                    let Body::LogReport(log) = &message.body else {
                        unreachable!("it is a report")
                    };
                    reports.insert(message.requester, message.broker_epoch, vec![log.clone()]);
                }
                self.commit(self.image.elect_from_reports(&reports, &BTreeSet::new(), settings));
            }
            Event::Receive(ref message) => {
                if let Body::DamageReport(leader_epoch, ranges) = message.body.clone() {
                    let logs = [DamagedLog {
                        is_verified: false,
                        topic_id: TOPIC_ID,
                        partition: PartitionIndex(0),
                        ranges,
                        leader_epoch,
                    }];
                    let (id, epoch) = (message.requester, message.broker_epoch);
                    self.commit(self.image.record_damage(
                        id,
                        epoch,
                        &logs,
                        &Default::default(),
                        settings,
                    ));
                    return None;
                }
                let Body::AlterPartition(proposal) = &message.body else {
                    unreachable!("it is for a broker")
                };
                let result = self.alter_partition(message, proposal, settings)?;
                return Some(message.response(Body::PartitionAltered(proposal.clone(), result)));
            }
        }
        None
    }
}

impl Controller {
    pub(crate) fn new() -> Self {
        let mut controller = Self { image: ClusterImage::default(), published: None };
        controller.commit(Decision { records: ClusterImage::bootstrap_records(), response: () });
        controller
    }

    pub(crate) fn partition(&self) -> &Partition {
        self.image.topics().partition(TOPIC_ID, PartitionIndex(0)).expect("the topic exists")
    }

    fn epoch_of(&self, id: BrokerId) -> Option<BrokerEpoch> {
        self.image.brokers().get(id).map(|broker| broker.epoch)
    }

    fn commit<R>(&mut self, decision: Decision<R>) -> R {
        decision.records.iter().for_each(|record| self.image.replay(record));
        self.published = self.image.topics().by_id(TOPIC_ID).map(|_| Shared::new(self.metadata()));
        decision.response
    }

    fn metadata(&self) -> Metadata {
        let partition = self.partition();
        let active = self.image.brokers().iter().filter(|broker| broker.is_active());
        let earlier = self
            .published
            .as_ref()
            .filter(|it| it.partition.leader_epoch == partition.leader_epoch);
        let elected_in = earlier.map_or(partition.partition_epoch, |it| it.elected_in);
        Metadata {
            partition: partition.clone(),
            elected_in,
            active: Arc::new(active.map(|broker| (broker.id, broker.epoch)).collect()),
        }
    }

    fn register(
        &mut self,
        broker_id: BrokerId,
        previous_broker_epoch: BrokerEpoch,
        context: &DecideContext<'_>,
    ) -> Option<Message> {
        let brokers = self.image.brokers();
        let request = BrokerRegistrationRequest {
            broker_id,
            cluster_id: CLUSTER_ID.to_owned(),
            incarnation_id: Uuid(i128::from(brokers.last_epoch().0).to_be_bytes()),
            listeners: vec![Listener::default()],
            features: Feature::offered(),
            log_dirs: vec![Uuid(i128::from(broker_id.0).to_le_bytes())],
            previous_broker_epoch,
            ..BrokerRegistrationRequest::default()
        };
        let response = self.commit(self.image.register_broker(
            &request,
            brokers.is_active(broker_id),
            context,
        ));
        let registered = Message {
            requester: broker_id,
            broker_epoch: response.broker_epoch,
            body: Body::Registered,
        };
        response.error_code.is_none().then_some(registered)
    }

    /// `None` if the whole request is refused, which the leader retries.
    fn alter_partition(
        &mut self,
        message: &Message,
        proposal: &IsrProposal,
        settings: &Settings,
    ) -> Option<Result<CommittedIsr, ErrorCode>> {
        let member = |(&broker_id, &broker_epoch)| BrokerState { broker_id, broker_epoch };
        let partition = AlterPartitionPartition {
            partition_index: PartitionIndex(0),
            leader_epoch: proposal.leader_epoch,
            partition_epoch: proposal.partition_epoch,
            new_isr_with_epochs: proposal.isr.iter().map(member).collect(),
            ..AlterPartitionPartition::default()
        };
        let request = AlterPartitionRequest {
            broker_id: message.requester,
            broker_epoch: message.broker_epoch,
            topics: vec![AlterPartitionTopic { topic_id: TOPIC_ID, partitions: vec![partition] }],
        };
        let mut response =
            self.commit(self.image.alter_partition(&request, ALTER_PARTITION_VERSION, settings));
        let result = response.topics.pop()?.partitions.pop()?;
        let committed = CommittedIsr {
            leader_epoch: result.leader_epoch,
            partition_epoch: result.partition_epoch,
            isr: result.isr,
        };
        Some(if result.error_code.is_none() { Ok(committed) } else { Err(result.error_code) })
    }
}

fn topic() -> CreateTopicsRequest {
    let topic = CreatableTopic {
        name: "model".into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: vec![CreatableReplicaAssignment {
            partition_index: PartitionIndex(0),
            broker_ids: BROKERS.to_vec(),
        }],
        configs: vec![CreatableTopicConfig {
            name: "min.insync.replicas".to_owned(),
            value: Some(MIN_INSYNC_REPLICAS.to_string()),
        }],
        ..CreatableTopic::default()
    };
    CreateTopicsRequest { topics: vec![topic], ..CreateTopicsRequest::default() }
}
