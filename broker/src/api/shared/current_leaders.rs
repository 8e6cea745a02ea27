//! Leader hints in the responses of partition leaders (KIP-951). They save a client that reached the wrong
//! broker a Metadata request.

use std::collections::BTreeMap;

use ::metadata::{BrokerRegistration, ClusterImage, record::BrokerEndpoint};
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, PartitionIndex, TopicId, TopicName,
    api::{fetch, produce, share_acknowledge, share_fetch},
};

/// The responses carry the same hints in different wire types. `$topic` gives a topic's name and id, and
/// a partition has a hint for any of its `$error` fields.
macro_rules! add_to_response {
    (
        $function:ident, $api:ident::$response:ident, $hints:ident,
        |$it:ident| $topic:expr, $partitions:ident.$index:ident, [$($error:ident),+]
    ) => {
        /// Adds the current leader to each partition whose error redirects the client.
        pub(in crate::api) fn $function(
            image: &ClusterImage,
            listener: &str,
            response: &mut $api::$response,
        ) {
            let mut leaders = CurrentLeaders::new(image, listener);
            for $it in &mut response.responses {
                for partition in &mut $it.$partitions {
                    let hint = [$(partition.$error),+]
                        .into_iter()
                        .find_map(|error| leaders.leader_hint(error, $topic, partition.$index));
                    if let Some((leader_id, leader_epoch)) = hint {
                        partition.current_leader =
                            $hints::LeaderIdAndEpoch { leader_id, leader_epoch };
                    }
                }
            }
            let nodes = leaders.nodes().map(|(broker, endpoint)| $hints::NodeEndpoint {
                node_id: broker.id,
                host: endpoint.host.clone(),
                port: i32::from(endpoint.port),
                rack: broker.rack.clone(),
            });
            response.node_endpoints = nodes.collect();
        }
    };
}

add_to_response! {
    add_to_produce, produce::ProduceResponse, produce,
    |topic| (&topic.name, topic.topic_id), partition_responses.index, [error_code]
}
add_to_response! {
    add_to_fetch, fetch::FetchResponse, fetch,
    |topic| (&topic.topic, topic.topic_id), partitions.partition_index, [error_code]
}
add_to_response! {
    add_to_share_fetch, share_fetch::ShareFetchResponse, share_fetch,
    |topic| (&TopicName::default(), topic.topic_id), partitions.partition_index,
    [error_code, acknowledge_error_code]
}
add_to_response! {
    add_to_share_acknowledge, share_acknowledge::ShareAcknowledgeResponse, share_fetch,
    |topic| (&TopicName::default(), topic.topic_id), partitions.partition_index, [error_code]
}

/// Collects the leaders that one response refers to.
struct CurrentLeaders<'a> {
    image: &'a ClusterImage,
    listener: &'a str,
    hinted: BTreeMap<BrokerId, Node<'a>>,
}

/// A leader and its endpoint on the client's listener.
type Node<'a> = (&'a BrokerRegistration, &'a BrokerEndpoint);

impl<'a> CurrentLeaders<'a> {
    fn new(image: &'a ClusterImage, listener: &'a str) -> Self {
        Self { image, listener, hinted: BTreeMap::new() }
    }

    /// The leader hint for a partition, if `error` redirects the client and the leader has an
    /// endpoint on its listener. The topic is looked up by id, or by name if the id is zero.
    fn leader_hint(
        &mut self,
        error: ErrorCode,
        (name, id): (&TopicName, TopicId),
        index: PartitionIndex,
    ) -> Option<(BrokerId, LeaderEpoch)> {
        if !matches!(error, ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch) {
            return None;
        }
        let topics = self.image.topics();
        let topic = if id == TopicId::ZERO { topics.get(name.as_str()) } else { topics.by_id(id) };
        let partition = topic?.partition(index)?;
        let leader = self.image.brokers().get(partition.leader?)?;
        self.hinted.insert(leader.id, (leader, leader.endpoint(self.listener)?));
        Some((leader.id, partition.leader_epoch))
    }

    /// The endpoints of all leaders that were hinted.
    fn nodes(self) -> impl Iterator<Item = Node<'a>> {
        self.hinted.into_values()
    }
}

#[cfg(test)]
mod tests {
    use ::metadata::{
        MetadataRecord,
        record::{PartitionRecord, RegisterBrokerRecord, TopicRecord},
    };

    use super::*;

    /// An image with one partition, led in epoch 7 by broker 1, whose only listener is PLAINTEXT.
    fn image(id: TopicId) -> ClusterImage {
        let endpoint = BrokerEndpoint { name: "PLAINTEXT".to_owned(), ..Default::default() };
        let records = [
            MetadataRecord::RegisterBroker(RegisterBrokerRecord {
                broker_id: BrokerId(1),
                endpoints: vec![endpoint],
                ..Default::default()
            }),
            MetadataRecord::Topic(TopicRecord { name: "t".into(), topic_id: id }),
            MetadataRecord::Partition(PartitionRecord {
                topic_id: id,
                replicas: vec![BrokerId(1)],
                directories: vec![Default::default()],
                isr: vec![BrokerId(1)],
                leader: BrokerId(1),
                leader_epoch: LeaderEpoch(7),
                ..Default::default()
            }),
        ];
        let mut image = ClusterImage::default();
        records.iter().for_each(|record| image.replay(record));
        image
    }

    #[test]
    fn leader_is_hinted_only_for_redirecting_errors() {
        let id = protocol::Uuid([9; 16]);
        let (image, name, empty) = (image(id), TopicName::from("t"), TopicName::default());
        let mut leaders = CurrentLeaders::new(&image, "PLAINTEXT");
        let mut hint = |error, topic| leaders.leader_hint(error, topic, PartitionIndex(0));
        let leader = Some((BrokerId(1), LeaderEpoch(7)));
        assert_eq!(hint(ErrorCode::NotLeaderOrFollower, (&name, TopicId::ZERO)), leader);
        assert_eq!(hint(ErrorCode::FencedLeaderEpoch, (&empty, id)), leader);
        assert_eq!(hint(ErrorCode::None, (&empty, id)), None);
        assert_eq!(hint(ErrorCode::UnknownTopicId, (&empty, id)), None);
        assert_eq!(leaders.nodes().map(|(broker, _)| broker.id).collect::<Vec<_>>(), [BrokerId(1)]);
    }

    #[test]
    fn leader_without_the_clients_listener_is_not_hinted() {
        let id = protocol::Uuid([9; 16]);
        let image = image(id);
        let mut leaders = CurrentLeaders::new(&image, "OTHER");
        let topic = (&TopicName::default(), id);
        assert_eq!(
            leaders.leader_hint(ErrorCode::NotLeaderOrFollower, topic, PartitionIndex(0)),
            None
        );
        assert_eq!(leaders.nodes().count(), 0);
    }
}
