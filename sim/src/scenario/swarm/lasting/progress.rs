//! The check of progress. A partition that could work acknowledges a record with `acks=all`, serves it, and has all
//! its healthy replicas in the ISR. A group whose coordinator could work commits an offset.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{Admin, Offsets, Producer, ProducerOptions, ProducerRecord, cluster::Pool};
use futures_util::future::try_join_all;
use metadata::Partition;
use protocol::{BrokerId, Offset, PartitionIndex, TopicPartition};
use tokio::time::timeout;

use super::{OLD_TOPIC, TOPIC_PREFIX, faults::Outage};
use crate::{
    property::PROGRESS_UNDER_FAULT,
    scenario::{checks::eventually, transaction_fixture::OFFSETS},
    workload::transactions::readers::fetch,
    world::World,
};

/// The waits of the nodes that may follow each other, each with how often it may occur. A silent node costs a
/// connection attempt and a request, its session and perhaps several rounds of an election. The ISR shrinks after one
/// and a half times the lag.
const WAITS: [(&str, u64); 7] = [
    ("socket.connection.setup.timeout.ms", 1),
    ("request.timeout.ms", 1),
    ("broker.session.timeout.ms", 1),
    ("controller.quorum.election.timeout.ms", 4),
    ("replica.lag.time.max.ms", 2),
    ("replica.socket.timeout.ms", 1),
    ("replica.fetch.backoff.ms", 1),
];

/// The time limit of one attempt of a client. It exceeds the client's timeouts for a connection and a request.
const ATTEMPT_TIME_MAX: Duration = Duration::from_secs(10);

const DELIVERY_TIMEOUT: Duration = Duration::from_secs(5);
const ACK_TIMEOUT: Duration = Duration::from_secs(2);

const RECORD_BYTES: usize = 300;
const FETCH_BYTES_MAX: i32 = 1_000;

const GROUP: &str = "lasting";

/// The time within which whatever could work must work. Two attempts of a client may go to a silent node.
pub(super) fn time_max(world: &World) -> Duration {
    let waits_ms = WAITS.iter().map(|(key, times)| world.spec().number(key) * times).sum();
    Duration::from_millis(waits_ms) + 2 * ATTEMPT_TIME_MAX
}

/// Repeats a client's attempt until it succeeds, for at most [`time_max`]. `what` names it in the violation.
pub(super) async fn expect_success(
    world: &World,
    what: &str,
    attempt: impl AsyncFnMut() -> Result<()>,
) -> Result<()> {
    expect_in_time(PROGRESS_UNDER_FAULT, world, what, attempt).await
}

/// Like [`expect_success`], for any property.
pub(super) async fn expect_in_time(
    property: &'static str,
    world: &World,
    what: &str,
    mut attempt: impl AsyncFnMut() -> Result<()>,
) -> Result<()> {
    let time_max = time_max(world);
    let timed_attempt = async || -> Result<()> {
        let result = timeout(ATTEMPT_TIME_MAX, Box::pin(attempt())).await;
        let result = result.context("no response").and_then(|result| result);
        result.with_context(|| format!("{what} has failed for {time_max:?}"))
    };
    eventually(property, time_max, timed_attempt).await
}

/// Whether a partition must acknowledge writes without the impaired node. One that has a single other replica need not:
/// after that replica's crash, the election waits for the impaired one.
fn could_work(replicas: &[BrokerId], min_isr: usize, impaired: Option<BrokerId>) -> bool {
    let healthy = replicas.iter().filter(|replica| Some(**replica) != impaired).count();
    healthy == replicas.len() || healthy >= min_isr.max(2)
}

/// The clients of the check. They connect before the fault.
pub(super) struct Progress<'a> {
    world: &'a World,
    producer: Producer,
    pool: Pool,
    admin: Admin,
}

impl<'a> Progress<'a> {
    pub(super) async fn new(world: &'a World) -> Result<Self> {
        let cluster = world.client().await?;
        // A producer id may need the quorum.
        let options = ProducerOptions {
            idempotence: false,
            delivery_timeout: DELIVERY_TIMEOUT,
            block_max: DELIVERY_TIMEOUT,
            ack_timeout: ACK_TIMEOUT,
            ..ProducerOptions::default()
        };

        Ok(Self {
            world,
            producer: Producer::new(cluster.clone(), options),
            pool: Pool::new(cluster.clone()),
            admin: Admin::new(cluster),
        })
    }

    /// Waits until everything has worked once that the outage leaves able to.
    pub(super) async fn expect(&self, outage: &Outage) -> Result<()> {
        let is_promised = |topic: &str| {
            topic == OLD_TOPIC
                || topic.starts_with(TOPIC_PREFIX) && outage.promise.covers_new_topics()
        };
        let mut partitions = self.world.view.partitions();
        partitions.retain(|(at, _)| is_promised(at.topic.as_str()));
        try_join_all(partitions.iter().map(|(at, _)| self.expect_partition(at, outage))).await?;

        if outage.promise.covers_groups() {
            let commit = async || self.try_commit(outage).await;
            Box::pin(expect_success(self.world, "an offset commit", commit)).await?;
        }
        Ok(())
    }

    async fn expect_partition(&self, at: &TopicPartition, outage: &Outage) -> Result<()> {
        let attempt = async || self.try_partition(at, outage).await;
        expect_success(self.world, &at.to_string(), attempt).await
    }

    async fn try_partition(&self, at: &TopicPartition, outage: &Outage) -> Result<()> {
        // A late request may have deleted or moved it.
        let Some(state) = self.state_if_able(at, outage) else { return Ok(()) };

        let offset = self.write(at).await.with_context(|| format!("writing to {state:?}"))?;
        self.read(at, offset, outage).await?;

        let isr = outage.state_of(self.world, at).context("it is deleted")?.isr;
        let lagging = state.original_replicas().find(|id| outage.spares(*id) && !isr.contains(id));
        ensure!(lagging.is_none(), "the healthy replica {lagging:?} is not in the ISR {isr:?}");
        Ok(())
    }

    /// Writes one record with `acks=all`, and returns its offset.
    pub(super) async fn write(&self, at: &TopicPartition) -> Result<Offset> {
        let record = ProducerRecord::new(at.topic.clone(), vec![b'.'; RECORD_BYTES]);
        let delivery = self.producer.send(record.with_partition(at.partition)).await?;
        delivery.offset.context("the record has no offset")
    }

    /// Requires the current leader to serve a record at this offset.
    pub(super) async fn read(
        &self,
        at: &TopicPartition,
        offset: Offset,
        outage: &Outage,
    ) -> Result<()> {
        let state = outage.state_of(self.world, at).context("it is deleted")?;
        let leader = state.leader.context("it has no leader")?;

        let response = fetch(&self.pool, leader, at, offset, FETCH_BYTES_MAX).await;
        let response = response.with_context(|| format!("node {leader} answers no fetch"))?;
        let error_code = response.error_code;
        let has_records = response.records.is_some_and(|records| !records.is_empty());
        ensure!(has_records, "node {leader} does not serve offset {offset}: {error_code:?}");
        Ok(())
    }

    /// Only a controller that has a quorum responds.
    pub(super) async fn try_describe_quorum(&self) -> Result<()> {
        self.admin.describe_quorum().await?;
        Ok(())
    }

    pub(super) async fn try_commit(&self, outage: &Outage) -> Result<()> {
        let mut partitions = self.world.view.partitions();
        partitions.retain(|(at, _)| at.topic.as_str() == OFFSETS.name);
        let is_able = partitions.iter().all(|(at, _)| self.state_if_able(at, outage).is_some());
        if partitions.is_empty() || !is_able {
            return Ok(());
        }

        let at = TopicPartition { topic: OLD_TOPIC.into(), partition: PartitionIndex(0) };
        let offsets = Offsets::from([(at, Offset(1).into())]);
        self.admin.alter_consumer_group_offsets(&GROUP.into(), &offsets).await?;
        Ok(())
    }

    /// The state of a partition, if it exists and [`could_work`].
    fn state_if_able(&self, at: &TopicPartition, outage: &Outage) -> Option<Partition> {
        let state = outage.state_of(self.world, at)?;

        let replicas: Vec<_> = state.original_replicas().collect();
        let min_isr = state.effective_min_insync_replicas(&self.world.topic_config(&at.topic));
        could_work(&replicas, min_isr, outage.impaired).then_some(state)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const REPLICAS: [BrokerId; 3] = [BrokerId(1), BrokerId(2), BrokerId(3)];

    #[test]
    fn partition_without_an_impaired_replica_must_work() {
        assert!(could_work(&REPLICAS, 3, None));
        assert!(could_work(&REPLICAS[..1], 1, Some(BrokerId(3))));
    }

    #[test]
    fn partition_with_an_impaired_replica_needs_its_minimum_isr_and_two_others() {
        let impaired = Some(BrokerId(1));

        assert!(could_work(&REPLICAS, 2, impaired));
        assert!(!could_work(&REPLICAS, 3, impaired));
        assert!(!could_work(&REPLICAS[..2], 1, impaired));
        assert!(!could_work(&REPLICAS[..1], 1, impaired));
    }
}
