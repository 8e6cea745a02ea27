//! The fake broker's ApiVersions and Metadata APIs.

use protocol::{
    BrokerId, ErrorCode, TopicName, TopicPartition, Uuid,
    api::{
        api_versions::{ApiVersion, ApiVersionsRequest, ApiVersionsResponse, FinalizedFeatureKey},
        metadata::{
            MetadataRequest, MetadataResponse, MetadataResponseBroker, MetadataResponsePartition,
            MetadataResponseTopic,
        },
    },
};

use super::FakeBroker;

impl FakeBroker {
    pub(super) fn versions(&self, _: ApiVersionsRequest) -> ApiVersionsResponse {
        let state = self.state();
        let keys = (0..=3).chain(8..=16).chain([
            18, 19, 20, 22, 23, 24, 25, 26, 28, 32, 37, 42, 43, 44, 47, 55, 57, 60, 61, 66, 68, 69,
        ]);
        let keys = keys.map(|api_key| ApiVersion {
            api_key,
            min_version: 0,
            max_version: state.versions_max.get(&api_key).copied().unwrap_or(99),
        });
        let feature = state.transactions.level.map(|level| FinalizedFeatureKey {
            name: "transaction.version".to_owned(),
            max_version_level: level,
            min_version_level: level,
        });
        ApiVersionsResponse {
            api_keys: keys.collect(),
            finalized_features: Vec::from_iter(feature),
            ..Default::default()
        }
    }

    pub(super) fn metadata(&self, request: MetadataRequest) -> MetadataResponse {
        let state = self.state();
        let names = match request.topics {
            None => state.topics.keys().cloned().collect::<Vec<_>>(),
            Some(topics) => topics.into_iter().filter_map(|topic| topic.name).collect(),
        };
        let topic = |name: TopicName| {
            let Some(id) = state.topics.get(&name) else {
                let error_code = ErrorCode::UnknownTopicOrPartition;
                return MetadataResponseTopic {
                    error_code,
                    name: Some(name),
                    ..Default::default()
                };
            };
            let of_topic = state.logs.keys().filter(|at| at.topic == name);
            let partition = |at: &TopicPartition| MetadataResponsePartition {
                partition_index: at.partition,
                leader_id: BrokerId(if state.logs[at].is_leaderless { -1 } else { 1 }),
                leader_epoch: state.logs[at].leader_epoch(),
                replica_nodes: state.logs[at].replicas.clone(),
                ..Default::default()
            };
            let partitions = of_topic.map(partition).collect();
            let topic_id = if state.reports_stale_topic_ids { Uuid([0xff; 16]) } else { *id };
            MetadataResponseTopic { name: Some(name), topic_id, partitions, ..Default::default() }
        };
        let broker = MetadataResponseBroker {
            node_id: BrokerId(1),
            host: "fake".to_owned(),
            port: 9092,
            ..Default::default()
        };
        let second = MetadataResponseBroker { node_id: BrokerId(2), ..broker.clone() };
        MetadataResponse {
            brokers: [broker]
                .into_iter()
                .chain(state.has_second_broker.then_some(second))
                .collect(),
            cluster_id: Some("fake".to_owned()),
            controller_id: BrokerId(1),
            topics: names.into_iter().map(topic).collect(),
            ..Default::default()
        }
    }
}
