//! Describes a topic's partitions with their eligible leader replicas (DescribeTopicPartitions).

use protocol::{
    TopicName,
    api::describe_topic_partitions::{
        DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponsePartition,
        DescribeTopicPartitionsResponseTopic, TopicRequest,
    },
};

use super::{Admin, missing_from_response};
use crate::error::Error;

impl Admin {
    /// Describes all partitions of a topic, in as many requests as the broker's page size needs.
    /// For a broker without DescribeTopicPartitions it uses Metadata, and the ELR fields are `None`.
    ///
    /// # Errors
    /// If the topic does not exist, or no broker responds.
    pub async fn describe_topic_partitions(
        &self,
        name: &TopicName,
    ) -> Result<DescribeTopicPartitionsResponseTopic, Error> {
        let subject = format!("topic {name}");
        let topics = vec![TopicRequest { name: name.clone() }];
        let mut request = DescribeTopicPartitionsRequest { topics, ..Default::default() };
        let mut partitions = Vec::new();
        loop {
            let mut response = match self.cluster.retry(|| self.call(&request)).await {
                Err(Error::UnsupportedVersion { .. }) => return self.without_elr(name).await,
                response => response?,
            };
            let mut topic = response.topics.pop().ok_or_else(|| missing_from_response(&subject))?;
            Error::check(topic.error_code, &subject, None)?;
            partitions.append(&mut topic.partitions);
            let Some(next) = response.next_cursor else {
                return Ok(DescribeTopicPartitionsResponseTopic { partitions, ..topic });
            };
            // A cursor that does not advance would never end the loop.
            if request.cursor.is_some_and(|last| last.partition_index >= next.partition_index) {
                return Err(missing_from_response(&subject));
            }
            request.cursor = Some(next);
        }
    }

    async fn without_elr(
        &self,
        name: &TopicName,
    ) -> Result<DescribeTopicPartitionsResponseTopic, Error> {
        let topic = self.describe_topic(name).await?;
        let partitions = topic.partitions.iter().map(|(index, partition)| {
            DescribeTopicPartitionsResponsePartition {
                partition_index: *index,
                leader_id: partition.leader.unwrap_or_default(),
                leader_epoch: partition.leader_epoch,
                replica_nodes: partition.replicas.clone(),
                isr_nodes: partition.isr.clone(),
                offline_replicas: partition.offline_replicas.clone(),
                ..Default::default()
            }
        });
        Ok(DescribeTopicPartitionsResponseTopic {
            name: Some(topic.name.clone()),
            topic_id: topic.id.unwrap_or_default(),
            is_internal: topic.is_internal,
            partitions: partitions.collect(),
            ..Default::default()
        })
    }
}
