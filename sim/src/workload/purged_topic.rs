//! A topic whose consumer deletes the records below its committed offset, as Kafka Streams does in a repartition topic.

use std::{collections::BTreeSet, time::Duration};

use anyhow::Result;
use client::{Admin, Cluster, OffsetAndMetadata, Offsets};
use futures_util::future::join;
use protocol::{GroupId, Offset, PartitionIndex, TopicPartition};
use tokio::time::{sleep, timeout};

use super::{
    Flush, StopSignal, create,
    source_changes::source_topic,
    tiered_topics::{REQUEST_TIMEOUT, delete_records, write},
};
use crate::{
    entity::{Rng, task_rng},
    world::World,
};

pub(crate) const GROUP_ID: &str = "purgers";

const NAME: &str = "repartition";

/// The topic's only partition.
pub(crate) fn partition() -> TopicPartition {
    TopicPartition { topic: NAME.into(), partition: PartitionIndex(0) }
}

/// The workload's clients.
pub(crate) struct PurgedTopic {
    world: World,
    cluster: Cluster,
    /// It never retries, because a repeated commit could arrive after a later one, unnoticed.
    committer: Admin,
}

impl PurgedTopic {
    pub(crate) async fn create(world: &World, flush: Flush) -> Result<Self> {
        let cluster = world.client().await?;
        create(&cluster, source_topic(world, NAME, 1, flush)).await?;

        let committer = Admin::new(world.client_without_retries().await?);
        Ok(Self { world: world.clone(), cluster, committer })
    }

    /// Writes, commits and purges until `stop` is signalled. Returns the offsets of the failed commits. Each may take
    /// effect late, and move the group back to purged records.
    pub(crate) async fn run(&self, pause_max: Duration, stop: &StopSignal) -> BTreeSet<Offset> {
        let writing = write(self.cluster.clone(), || vec![partition()], stop.clone());
        join(Box::pin(writing), Box::pin(self.purge(pause_max, stop))).await.1
    }

    async fn purge(&self, pause_max: Duration, stop: &StopSignal) -> BTreeSet<Offset> {
        let (admin, group_id) = (Admin::new(self.cluster.clone()), GroupId::from(GROUP_ID));
        let (mut committed, mut failed) = (Offset(0), BTreeSet::new());

        while !stop.is_stopped() {
            sleep(pause_max.mul_f64(task_rng().gen_range(0.1..1.0))).await;
            let consumed = self.world.observer.committed_end(&partition());
            if consumed <= committed {
                continue;
            }

            let offsets = Offsets::from([(partition(), OffsetAndMetadata::from(consumed))]);
            let commit = self.committer.alter_consumer_group_offsets(&group_id, &offsets);
            if !matches!(timeout(REQUEST_TIMEOUT, Box::pin(commit)).await, Ok(Ok(()))) {
                failed.insert(consumed);
                continue;
            }
            committed = consumed;

            // The next round makes up for a failure.
            let before = [(partition(), committed)].into();
            let deletion = Box::pin(delete_records(&self.world, &admin, &before));
            _ = timeout(REQUEST_TIMEOUT, deletion).await;
        }
        failed
    }
}
