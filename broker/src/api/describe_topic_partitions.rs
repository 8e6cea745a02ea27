//! DescribeTopicPartitions (KIP-966): one page of partitions with their eligible leader replicas,
//! from one cluster image.

use std::{collections::BTreeSet, sync::Arc};

use ::metadata::{ClusterImage, Partition, Topic, validate_topic_name};
use base::security::{Operation, Resource};
use protocol::{
    BrokerId, ErrorCode, PartitionIndex, TopicName,
    api::describe_topic_partitions::{
        Cursor, DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
        DescribeTopicPartitionsResponsePartition, DescribeTopicPartitionsResponseTopic,
    },
};

use crate::api::{
    Broker, RequestContext,
    metadata::{is_flagged_internal, is_internal},
};

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: DescribeTopicPartitionsRequest,
) -> DescribeTopicPartitionsResponse {
    // A topic that is left out of a listing is no denial.
    let check = match request.topics.is_empty() {
        true => RequestContext::may_see,
        false => RequestContext::allows,
    };
    let pager = Pager {
        image: &broker.image(),
        listener: &context.connection.listener,
        partitions_max: broker.config.described_partitions_max,
        may_describe: &|name| check(&context, &broker, Operation::Describe, Resource::Topic(name)),
        operations: &|name| context.authorized_operations(&broker, Resource::Topic(name)),
    };
    pager.page(request)
}

struct Pager<'a> {
    image: &'a ClusterImage,
    listener: &'a str,
    /// `max.request.partition.size.limit`.
    partitions_max: usize,
    may_describe: &'a dyn Fn(&TopicName) -> bool,
    /// The authorized operations on a topic (KIP-430).
    operations: &'a dyn Fn(&TopicName) -> i32,
}

impl Pager<'_> {
    fn page(&self, request: DescribeTopicPartitionsRequest) -> DescribeTopicPartitionsResponse {
        let mut response = DescribeTopicPartitionsResponse::default();
        let mut names: BTreeSet<_> = request.topics.into_iter().map(|topic| topic.name).collect();
        let is_for_all = names.is_empty();
        let is_invalid = |cursor: &Cursor| {
            cursor.partition_index.0 < 0 || !(is_for_all || names.contains(&cursor.topic_name))
        };
        if request.cursor.as_ref().is_some_and(is_invalid) {
            let refuse = |name| failure(name, ErrorCode::InvalidRequest);
            response.topics = names.into_iter().map(refuse).collect();
            return response;
        }
        if is_for_all {
            names.extend(self.image.topics().iter().map(|topic| topic.name.clone()));
        }
        let start = request.cursor.unwrap_or_default();
        let (allowed, denied): (Vec<_>, Vec<_>) =
            names.split_off(&start.topic_name).into_iter().partition(self.may_describe);
        let limit = usize::try_from(request.response_partition_limit).unwrap_or(0);
        let mut left = limit.min(self.partitions_max).max(1);
        for name in allowed {
            let first = if name == start.topic_name { start.partition_index.0 } else { 0 };
            let cursor = |index| Cursor { topic_name: name.clone(), partition_index: index };
            if left == 0 {
                response.next_cursor = Some(cursor(PartitionIndex(0)));
                break;
            }
            let Some(topic) = self.image.topics().get(name.as_str()) else {
                let error_code = match validate_topic_name(name.as_str()) {
                    Ok(_) => ErrorCode::UnknownTopicOrPartition,
                    Err(_) => ErrorCode::InvalidTopicException,
                };
                response.topics.push(DescribeTopicPartitionsResponseTopic {
                    topic_authorized_operations: (self.operations)(&name),
                    ..failure(name, error_code)
                });
                continue;
            };
            let mut rest = topic.partitions().skip_while(|(index, _)| index.0 < first);
            let described = self.topic(topic, rest.by_ref().take(left));
            left -= described.partitions.len();
            response.topics.push(described);
            if let Some((index, _)) = rest.next() {
                response.next_cursor = Some(cursor(index));
                break;
            }
        }
        // A client that lists all topics does not learn the names of the others.
        if !is_for_all {
            let deny = |name| failure(name, ErrorCode::TopicAuthorizationFailed);
            response.topics.extend(denied.into_iter().map(deny));
        }
        response
    }

    fn topic<'p>(
        &self,
        topic: &Topic,
        partitions: impl Iterator<Item = (PartitionIndex, &'p Partition)>,
    ) -> DescribeTopicPartitionsResponseTopic {
        DescribeTopicPartitionsResponseTopic {
            error_code: ErrorCode::None,
            name: Some(topic.name.clone()),
            topic_id: topic.id,
            is_internal: is_flagged_internal(self.image, &topic.name),
            partitions: partitions.map(|(index, of)| self.partition(topic, index, of)).collect(),
            topic_authorized_operations: (self.operations)(&topic.name),
        }
    }

    /// As in Kafka, a partition without a leader has the leader id -1 and no error.
    fn partition(
        &self,
        topic: &Topic,
        index: PartitionIndex,
        partition: &Partition,
    ) -> DescribeTopicPartitionsResponsePartition {
        let reachable = |id: &BrokerId| {
            let broker = self.image.brokers().get(*id);
            broker.filter(|broker| !broker.fenced && broker.endpoint(self.listener).is_some())
        };
        let is_offline = |id: &BrokerId| {
            let directory = partition.directory(*id).unwrap_or_default();
            reachable(id).is_none_or(|broker| !broker.has_online(directory))
        };
        DescribeTopicPartitionsResponsePartition {
            error_code: ErrorCode::None,
            partition_index: index,
            leader_id: self
                .image
                .serving_leader(topic.id, partition)
                .filter(|id| reachable(id).is_some())
                .unwrap_or_default(),
            leader_epoch: partition.leader_epoch,
            replica_nodes: partition.replicas.clone(),
            isr_nodes: partition.isr.clone(),
            eligible_leader_replicas: Some(partition.elr.clone()),
            last_known_elr: Some(partition.last_known_elr.clone()),
            offline_replicas: partition.replicas.iter().copied().filter(is_offline).collect(),
        }
    }
}

fn failure(name: TopicName, error_code: ErrorCode) -> DescribeTopicPartitionsResponseTopic {
    DescribeTopicPartitionsResponseTopic {
        error_code,
        is_internal: is_internal(&name),
        name: Some(name),
        ..DescribeTopicPartitionsResponseTopic::default()
    }
}

#[cfg(test)]
mod tests {
    use ::metadata::record::{PartitionRecord, TopicRecord};
    use protocol::{Uuid, api::describe_topic_partitions::TopicRequest};

    use super::*;

    /// A page of the topics `a` (3 partitions), `b` (2) and `secret` (1), in a short notation.
    fn page(names: &[&str], limit: i32, cursor: Option<(&str, i32)>) -> String {
        let mut image = ClusterImage::default();
        for (id, name, count) in [(1, "a", 3), (2, "b", 2), (3, "secret", 1)] {
            let topic_id = Uuid([id; 16]);
            image.replay(&TopicRecord { name: name.into(), topic_id }.into());
            for partition in (0..count).map(PartitionIndex) {
                let (replicas, directories) = (vec![BrokerId(1)], vec![Uuid::ZERO]);
                let record = PartitionRecord { topic_id, partition, ..Default::default() };
                image.replay(&PartitionRecord { replicas, directories, ..record }.into());
            }
        }
        let pager = Pager {
            image: &image,
            listener: "PLAINTEXT",
            partitions_max: 4,
            may_describe: &|name| name.as_str() != "secret",
            operations: &|_| 0,
        };
        let response = pager.page(DescribeTopicPartitionsRequest {
            topics: names.iter().map(|name| TopicRequest { name: (*name).into() }).collect(),
            response_partition_limit: limit,
            cursor: cursor.map(|(name, index)| Cursor {
                topic_name: name.into(),
                partition_index: PartitionIndex(index),
            }),
        });
        let topics = response.topics.into_iter().map(|topic| {
            let indexes: Vec<_> = topic.partitions.iter().map(|it| it.partition_index.0).collect();
            match topic.error_code {
                ErrorCode::None => format!("{}{indexes:?}", topic.name.unwrap()),
                error => format!("{}:{error:?}", topic.name.unwrap()),
            }
        });
        let next =
            response.next_cursor.map(|at| format!("> {} {}", at.topic_name, at.partition_index));
        topics.chain(next).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn cursor_continues_where_the_lower_limit_ended_a_page() {
        assert_eq!(page(&[], 2000, None), "a[0, 1, 2] b[0] > b 1");
        assert_eq!(page(&[], 2000, Some(("b", 1))), "b[1]");
        assert_eq!(page(&["b", "a", "a"], 3, None), "a[0, 1, 2] > b 0");
        assert_eq!(page(&["a"], 3, None), "a[0, 1, 2]");
        assert_eq!(page(&["a"], -5, Some(("a", 1))), "a[1] > a 2");
        assert_eq!(page(&["a", "b"], 9, Some(("a", 7))), "a[] b[0, 1]");
    }

    #[test]
    fn named_topics_report_their_errors() {
        let expected = "b[0, 1] c:UnknownTopicOrPartition x y:InvalidTopicException secret:TopicAuthorizationFailed";
        assert_eq!(page(&["secret", "x y", "c", "b"], 9, None), expected);
        assert_eq!(page(&["a"], 9, Some(("b", 0))), "a:InvalidRequest");
        assert_eq!(page(&["a"], 9, Some(("a", -1))), "a:InvalidRequest");
    }
}
