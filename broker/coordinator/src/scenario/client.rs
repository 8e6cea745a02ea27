//! A passive classic protocol client, whose requests the test sends one by one.

use bytes::Bytes;
use protocol::{
    GenerationId, GroupInstanceId, MemberId, PartitionIndex, Versioned,
    api::join_group::JoinGroupRequestProtocol,
    consumer_protocol::{
        ConsumerProtocolAssignment, ConsumerProtocolSubscription, TopicPartitions,
    },
};

/// A client's settings, and its last member id and generation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Client {
    pub(crate) name: String,
    pub(crate) instance: Option<GroupInstanceId>,
    pub(crate) api_version: i16,
    pub(crate) protocols: Vec<JoinGroupRequestProtocol>,
    pub(crate) rebalance_timeout_ms: i32,
    pub(crate) member_id: MemberId,
    pub(crate) generation_id: GenerationId,
}

impl Client {
    /// A consumer of the topic `orders` that uses the latest API version.
    pub(crate) fn new(name: &str) -> Self {
        let (name, api_version) = (name.to_owned(), 9);
        Self {
            name,
            api_version,
            protocols: vec![subscription("range", "orders")],
            rebalance_timeout_ms: 60_000,
            ..Self::default()
        }
    }

    pub(crate) fn with_instance(mut self, instance: &str) -> Self {
        self.instance = Some(GroupInstanceId::from(instance));
        self
    }

    pub(crate) fn with_protocols(mut self, names: &[&str]) -> Self {
        self.protocols = names.iter().map(|name| subscription(name, "orders")).collect();
        self
    }

    /// Switches to the cooperative protocol, owning these partitions of `orders`.
    pub(crate) fn owning(mut self, partitions: &[i32]) -> Self {
        let subscription = ConsumerProtocolSubscription {
            topics: vec!["orders".into()],
            owned_partitions: orders_partitions(partitions),
            ..Default::default()
        };
        let name = "cooperative-sticky".to_owned();
        self.protocols =
            vec![JoinGroupRequestProtocol { name, metadata: subscription.to_bytes(3) }];
        self
    }

    pub(crate) fn with_version(mut self, api_version: i16) -> Self {
        self.api_version = api_version;
        self
    }
}

/// A protocol whose metadata is a consumer's subscription to one topic.
pub(crate) fn subscription(protocol_name: &str, topic: &str) -> JoinGroupRequestProtocol {
    let length = u8::try_from(topic.len()).unwrap();
    let mut metadata = vec![0, 0, 0, 0, 0, 1, 0, length];
    metadata.extend(topic.as_bytes());
    metadata.extend([0xff; 4]);
    JoinGroupRequestProtocol { name: protocol_name.to_owned(), metadata: Bytes::from(metadata) }
}

/// The encoded assignment of these partitions of `orders`.
pub(crate) fn assignment(partitions: &[i32]) -> Bytes {
    let assigned_partitions = orders_partitions(partitions);
    ConsumerProtocolAssignment { assigned_partitions, user_data: None }.to_bytes(3)
}

fn orders_partitions(partitions: &[i32]) -> Vec<TopicPartitions> {
    let partitions = partitions.iter().copied().map(PartitionIndex).collect();
    vec![TopicPartitions { topic: "orders".into(), partitions }]
}
