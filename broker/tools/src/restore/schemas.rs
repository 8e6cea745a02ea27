//! Restores the schema registry's topic from a snapshot, whether or not the new cluster's registry is on.

use client::{Cluster, Endpoint, Isolation, OffsetSpec, Producer, ProducerOptions, ProducerRecord};
use metadata::SCHEMAS_TOPIC;
use protocol::{ErrorCode, Offset, PartitionIndex, TopicPartition};
use registry::{RawRecord, Registry, limits::BODY_BYTES_MAX};

use super::RestoreTarget;
use crate::{Error, consume::read_range};

/// The client id that may write to the topic while the registry is on.
const ADMIN_CLIENT: &str = "__admin_client";

impl RestoreTarget {
    /// Appends the records that the topic lacks, with a margin of ids. Returns whether there were any.
    pub(super) async fn restore_schemas(
        &self,
        records: &[RawRecord],
        snapshot: &Registry,
        replication_factor: i16,
    ) -> Result<bool, Error> {
        let at = TopicPartition { topic: SCHEMAS_TOPIC.into(), partition: PartitionIndex(0) };
        let mut topic = client::NewTopic::new(SCHEMAS_TOPIC)
            .partitions(1)
            .replication_factor(replication_factor);
        topic.configs.extend(
            registry::topic_configs(replication_factor).map(|(key, value)| (key.to_owned(), value)),
        );
        for (_, created) in self.admin.create_topics(&[topic], false).await? {
            created
                .err()
                .filter(|it| it.code() != Some(ErrorCode::TopicAlreadyExists))
                .map_or(Ok(()), Err)?;
        }
        let end = self
            .offsets_once_led(std::slice::from_ref(&at), OffsetSpec::End)
            .await?
            .remove(&at)
            .unwrap_or_default();
        let mut existing = Vec::new();
        read_range(&self.cluster, Isolation::ReadUncommitted, &at, Offset(0)..end, |it| {
            existing.push((it.offset.0, (it.key.unwrap_or_default(), it.value)))
        })
        .await?;
        // The topic's id is random, and the same in a second run.
        let topic_id = self.cluster.wait_for_topic(&at.topic).await?.id;
        let takeover = topic_id.unwrap_or_default().to_string();

        // A second run must not bring back the schemas that were deleted since the first. Release 0.3.0 wrote no margin.
        let starts_with = |written: &[RawRecord]| {
            existing.iter().map(|(_, record)| record).take(written.len()).eq(written)
        };
        if starts_with(records)
            || starts_with(&Registry::default().with_margin(records.to_vec(), &takeover))
        {
            return Ok(false);
        }
        let current =
            Registry::from_records(existing.iter().map(|(offset, record)| (*offset, record)));
        snapshot.conflict_with(&current).map_or(Ok(()), |it| Err(conflict(&it)))?;
        let missing = snapshot.records_missing_from(&current);
        if missing.is_empty() {
            return Ok(false);
        }

        let missing = current.with_margin(missing, &takeover);
        let Some((first, rest)) = missing.split_first() else { return Ok(false) };
        let producer = self.admin_producer().await?;
        let record = |(key, value): &RawRecord| ProducerRecord {
            partition: Some(at.partition),
            key: Some(key.clone()),
            value: value.clone(),
            ..ProducerRecord::new(at.topic.clone(), "")
        };
        // The first record makes the registry read-only, so no registration can follow it.
        if producer.send(record(first)).await?.offset != Some(end) {
            return Err(Error::Cluster(format!(
                "the schemas are not restored: {SCHEMAS_TOPIC} has changed just now"
            ))
            .with_tip("run the command again; the registry is read-only until then"));
        }
        let mut deliveries = Vec::new();
        for it in rest {
            deliveries.push(producer.queue(record(it)).await?);
        }
        for it in deliveries {
            it.delivery().await?;
        }
        Ok(true)
    }

    async fn admin_producer(&self) -> Result<Producer, Error> {
        let mut options = self.cluster.options().clone();
        options.connection.client_id = Some(ADMIN_CLIENT.to_owned());
        let brokers: Vec<Endpoint> =
            self.cluster.brokers().into_iter().map(|it| it.endpoint).collect();
        let cluster = Cluster::connect(self.cluster.env().clone(), brokers, options).await?;
        Ok(Producer::new(
            cluster,
            ProducerOptions { request_bytes_max: BODY_BYTES_MAX, ..Default::default() },
        ))
    }
}

fn conflict(taken: &str) -> Error {
    Error::Cluster(format!("the schemas are not restored, and consumers may read restored records by the wrong ones: {} names another schema in this cluster", crate::printable(taken)))
        .with_tip(format!("if no record needs the new schemas, restart the brokers without ottla.registry.listener, delete {SCHEMAS_TOPIC}, and run the command again"))
}
