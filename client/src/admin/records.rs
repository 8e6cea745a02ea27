//! Deletes records from the start of partitions (DeleteRecords).

use std::collections::BTreeMap;

use protocol::{
    BrokerId, Offset, TopicPartition,
    api::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic},
};

use super::{Admin, ResourceResult, operation_timeout_ms};
use crate::{cluster::Pool, error::Error};

impl Admin {
    /// Deletes the records before the given offset in each partition, or all committed records for
    /// [`HIGH_WATERMARK`](protocol::api::delete_records::HIGH_WATERMARK). Returns each partition's
    /// new log start offset.
    ///
    /// ```no_run
    /// use std::collections::BTreeMap;
    ///
    /// use client::protocol::{Offset, PartitionIndex, TopicPartition};
    ///
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let first = TopicPartition { topic: "positions".into(), partition: PartitionIndex(0) };
    /// for (partition, deleted) in admin.delete_records(&BTreeMap::from([(first, Offset(1000))])).await? {
    ///     println!("{partition} begins at {}", deleted?);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If a partition does not exist or its leader does not respond. Other errors are reported per
    /// partition, such as an offset above the high watermark or a compact-only topic.
    pub async fn delete_records(
        &self,
        before: &BTreeMap<TopicPartition, Offset>,
    ) -> Result<BTreeMap<TopicPartition, Result<Offset, Error>>, Error> {
        let pool = Pool::new(self.cluster.clone());
        let send = |remaining| self.send_delete_records(&pool, before, remaining);
        self.call_per_resource(before.keys().cloned(), ToString::to_string, send).await
    }

    async fn send_delete_records(
        &self,
        pool: &Pool,
        before: &BTreeMap<TopicPartition, Offset>,
        partitions: Vec<TopicPartition>,
    ) -> Result<Vec<ResourceResult<TopicPartition, Offset>>, Error> {
        let mut by_leader: BTreeMap<BrokerId, Vec<DeleteRecordsTopic>> = BTreeMap::new();
        for partition in partitions {
            let leader = self.cluster.leader_without_creating(&partition).await?;
            by_leader.entry(leader.id).or_default().push(DeleteRecordsTopic {
                partitions: vec![DeleteRecordsPartition {
                    partition_index: partition.partition,
                    offset: before[&partition],
                }],
                name: partition.topic,
            });
        }
        let mut results = Vec::new();
        for (leader, topics) in by_leader {
            let request = DeleteRecordsRequest { topics, timeout_ms: operation_timeout_ms() };
            let response = pool.connection(leader).await?.call(&request).await?;
            for topic in response.topics {
                for result in topic.partitions {
                    let (topic, partition) = (topic.name.clone(), result.partition_index);
                    let resource = TopicPartition { topic, partition };
                    let checked = Error::check(result.error_code, &resource, None);
                    if checked.is_err_and(|error| error.indicates_stale_metadata()) {
                        self.cluster.invalidate(&resource.topic);
                    }
                    results.push(ResourceResult {
                        resource,
                        code: result.error_code,
                        message: None,
                        value: result.low_watermark,
                    });
                }
            }
        }
        Ok(results)
    }
}
