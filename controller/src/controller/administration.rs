//! The admin APIs, which brokers forward to the active controller.

use std::{collections::BTreeMap, time::Duration};

use protocol::{
    ErrorCode, LeaderEpoch, Offset, Timestamp,
    api::{
        alter_configs::{AlterConfigsRequest, AlterConfigsResponse},
        create_partitions::{CreatePartitionsRequest, CreatePartitionsResponse},
        create_topics::{CreateTopicsRequest, CreateTopicsResponse},
        delete_topics::{DeleteTopicsRequest, DeleteTopicsResponse},
        describe_quorum::{
            DescribeQuorumListener, DescribeQuorumNode, DescribeQuorumPartition,
            DescribeQuorumPartitionResult, DescribeQuorumRequest, DescribeQuorumResponse,
            DescribeQuorumTopicResult, METADATA_TOPIC, QuorumReplica,
        },
        incremental_alter_configs::{
            IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
        },
        unregister_broker::{UnregisterBrokerRequest, UnregisterBrokerResponse},
    },
};

use tokio::time::Instant;

use super::Controller;
use crate::{QuorumInfo, QuorumVoter, VoterKey};

impl Controller {
    /// Creates topics.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn create_topics(
        &self,
        request: CreateTopicsRequest,
    ) -> Result<CreateTopicsResponse, ErrorCode> {
        self.decide(move |image, context| image.create_topics(&request, context)).await
    }

    /// Deletes topics.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn delete_topics(
        &self,
        request: DeleteTopicsRequest,
    ) -> Result<DeleteTopicsResponse, ErrorCode> {
        self.decide(move |image, context| image.delete_topics(&request, context)).await
    }

    /// Adds partitions to topics.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn create_partitions(
        &self,
        request: CreatePartitionsRequest,
    ) -> Result<CreatePartitionsResponse, ErrorCode> {
        self.decide(move |image, _| image.create_partitions(&request)).await
    }

    /// Changes dynamic configuration.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn incremental_alter_configs(
        &self,
        request: IncrementalAlterConfigsRequest,
    ) -> Result<IncrementalAlterConfigsResponse, ErrorCode> {
        self.decide(move |image, context| {
            image.incremental_alter_configs(&request, context.settings)
        })
        .await
    }

    /// Replaces dynamic configuration.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn alter_configs(
        &self,
        request: AlterConfigsRequest,
    ) -> Result<AlterConfigsResponse, ErrorCode> {
        self.decide(move |image, context| image.alter_configs(&request, context.settings)).await
    }

    /// Permanently removes a broker.
    ///
    /// # Errors
    /// NOT_CONTROLLER.
    pub async fn unregister_broker(
        &self,
        request: UnregisterBrokerRequest,
    ) -> Result<UnregisterBrokerResponse, ErrorCode> {
        let id = request.broker_id;
        let result = self
            .decide(move |image, context| image.unregister_broker(id, context.settings))
            .await?;
        Ok(match result {
            Ok(()) => UnregisterBrokerResponse::default(),
            Err(refusal) => UnregisterBrokerResponse {
                error_code: refusal.error,
                error_message: Some(refusal.message),
                ..UnregisterBrokerResponse::default()
            },
        })
    }

    /// Describes the quorum from the leader's point of view. `now` is the wall-clock time.
    ///
    /// # Errors
    /// NOT_CONTROLLER: only the active controller tracks the other voters' progress.
    pub fn describe_quorum(
        &self,
        request: &DescribeQuorumRequest,
        now: Timestamp,
    ) -> Result<DescribeQuorumResponse, ErrorCode> {
        let info = self.quorum.info();
        // Check the lease after reading `info`, so that the values read are known to be current.
        let term = self.quorum.lease_term().ok_or(ErrorCode::NotController)?;
        // As in Kafka, the request must name only partition 0 of the metadata topic.
        let is_about_metadata = matches!(&request.topics[..], [topic]
            if topic.topic_name.as_str() == METADATA_TOPIC
                && matches!(&topic.partitions[..], [partition] if partition.partition_index.0 == 0));
        let topics = request.topics.iter().map(|topic| {
            let partition = |requested: &DescribeQuorumPartition| {
                let partition_index = requested.partition_index;
                if is_about_metadata {
                    let observers = self.observers(&info, term, now);
                    return DescribeQuorumPartitionResult { observers, ..describe(&info, now) };
                }
                let error_code = ErrorCode::UnknownTopicOrPartition;
                DescribeQuorumPartitionResult { partition_index, error_code, ..Default::default() }
            };
            DescribeQuorumTopicResult {
                topic_name: topic.topic_name.clone(),
                partitions: topic.partitions.iter().map(partition).collect(),
            }
        });
        Ok(DescribeQuorumResponse {
            topics: topics.collect(),
            nodes: nodes(&info, &self.voter_changes.listener_name),
            ..Default::default()
        })
    }

    /// The non-voting controllers, then the other brokers with their progress at their last
    /// heartbeat.
    fn observers(&self, info: &QuorumInfo, term: u64, now: Timestamp) -> Vec<QuorumReplica> {
        let instant_now = Instant::now();
        let to_timestamp = |instant: Instant| before(now, instant_now - instant);
        let is_controller =
            |id| info.voters.keys().chain(info.observers.keys()).any(|key| key.node_id == id);
        let mut sessions = self.sessions.lock();
        sessions.update_term(Some(term), &self.image(), instant_now);
        let observers = sessions.heartbeats().filter(|(id, ..)| !is_controller(*id));
        let brokers = observers.map(|(id, last_heartbeat, progress)| QuorumReplica {
            replica_id: id,
            log_end_offset: Offset(progress.applied_index + 1),
            last_fetch_timestamp: to_timestamp(last_heartbeat),
            last_caught_up_timestamp: progress.caught_up_at.map(to_timestamp).unwrap_or_default(),
            ..QuorumReplica::default()
        });
        info.observers.iter().map(|member| replica(info, now, member)).chain(brokers).collect()
    }
}

/// The timestamp `ago` before `now`.
fn before(now: Timestamp, ago: Duration) -> Timestamp {
    Timestamp(now.0.saturating_sub(i64::try_from(ago.as_millis()).unwrap_or(i64::MAX)))
}

fn replica(
    info: &QuorumInfo,
    now: Timestamp,
    (key, member): (&VoterKey, &QuorumVoter),
) -> QuorumReplica {
    let leader_end = info.leader.and_then(|leader| info.member(&leader)?.log_end);
    let fetched = member.silent_for.map(|silence| before(now, silence));
    let (last_fetch_timestamp, last_caught_up_timestamp) = match fetched {
        _ if info.leader == Some(*key) => (None, Some(now)),
        // The last caught-up time of a lagging member is not tracked.
        fetched => (fetched, fetched.filter(|_| member.log_end >= leader_end)),
    };
    QuorumReplica {
        replica_id: key.node_id,
        replica_directory_id: key.directory_id,
        log_end_offset: Offset(member.log_end.unwrap_or(-1)),
        last_fetch_timestamp: last_fetch_timestamp.unwrap_or_default(),
        last_caught_up_timestamp: last_caught_up_timestamp.unwrap_or_default(),
    }
}

fn describe(info: &QuorumInfo, now: Timestamp) -> DescribeQuorumPartitionResult {
    DescribeQuorumPartitionResult {
        leader_id: info.leader.map(|leader| leader.node_id).unwrap_or_default(),
        leader_epoch: LeaderEpoch(i32::try_from(info.term).unwrap_or(i32::MAX)),
        high_watermark: Offset(info.high_watermark),
        current_voters: info.voters.iter().map(|voter| replica(info, now, voter)).collect(),
        ..DescribeQuorumPartitionResult::default()
    }
}

/// The controllers' endpoints. Of several members with one node id, a voter comes first, and then
/// the observer that has responded last.
fn nodes(info: &QuorumInfo, listener_name: &str) -> Vec<DescribeQuorumNode> {
    let mut observers: Vec<_> = info.observers.iter().collect();
    observers.sort_by_key(|(_, observer)| observer.silent_for.unwrap_or(Duration::MAX));
    let mut endpoints = BTreeMap::new();
    for (key, member) in info.voters.iter().chain(observers) {
        endpoints.entry(key.node_id).or_insert(&member.endpoint);
    }
    let nodes = endpoints.into_iter().map(|(node_id, at)| {
        let (name, host) = (listener_name.to_owned(), at.host.clone());
        let listeners = vec![DescribeQuorumListener { name, host, port: at.port }];
        DescribeQuorumNode { node_id, listeners }
    });
    nodes.collect()
}
