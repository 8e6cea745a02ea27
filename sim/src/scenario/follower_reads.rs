//! Scenarios of consumers that read from the follower in their rack (KIP-392).

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{Consumer, ConsumerOptions, ConsumerRecord, OffsetReset, OffsetSpec};
use protocol::{BrokerId, Offset};
use tokio::time::{Instant, sleep};

use super::partition_fixture::PartitionFixture;
use crate::{cluster_spec::ClusterSpec, machine::Machine, workload::Flush, world::World};

const POLL_TIMEOUT: Duration = Duration::from_millis(200);

/// The limit for a consumer to find its replica, including a request timeout and its pauses.
const READ_TIMEOUT: Duration = Duration::from_secs(120);

/// Three brokers, each in its own rack, with the rack-aware selector.
pub(super) fn three_racks() -> ClusterSpec {
    ClusterSpec::separate(1, 3)
        .in_racks()
        .with("replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
        .with("replica.lag.time.max.ms=5000")
        .with("auto.leader.rebalance.enable=false")
}

/// A consumer reads each record once and in order, from its rack whenever that replica is in the
/// ISR. Its follower crashes, then it is cut off from the cluster, and then the leader crashes.
pub(super) async fn consumer_reads_from_its_rack_through_failovers(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let partition = fixture.partition.clone();
    let nearby = world.followers(&partition).await?.remove(0);
    let mut reader = Reader::new(&fixture, &nearby).await?;
    fixture.write(10).await?;
    reader.read_all(&fixture, Some(nearby.id())).await.context("at the start")?;

    nearby.kill();
    fixture.write(10).await?;
    reader.read_all(&fixture, None).await.context("without the follower")?;
    nearby.start();
    world.wait_for_isr_size(&partition, 3).await?;
    reader.read_all(&fixture, Some(nearby.id())).await.context("after the follower's return")?;

    let isolation = world.isolate_from_nodes(&nearby);
    world.wait_for_isr_size(&partition, 2).await?;
    fixture.cluster = world.client_of(&world.leader(&partition).await?).await?;
    fixture.write(10).await?;
    reader.read_all(&fixture, None).await.context("with the follower cut off")?;
    drop(isolation);
    world.wait_for_isr_size(&partition, 3).await?;
    world.wait_for_metadata_propagation().await?;
    fixture.cluster = world.client().await?;

    let leader = world.leader(&partition).await?;
    leader.kill();
    let is_nearby_leader =
        world.wait_for_new_leader(&partition, leader.id()).await?.id() == nearby.id();
    leader.start();
    fixture.write(10).await?;
    let expected = (!is_nearby_leader).then(|| nearby.id());
    reader.read_all(&fixture, expected).await.context("after the election")?;
    world.wait_for_isr_size(&partition, 3).await?;

    let log = fixture.final_log().await?;
    let contents = |records: &[ConsumerRecord]| -> Vec<_> {
        records.iter().map(|record| (record.offset, record.value.clone())).collect()
    };
    ensure!(contents(&reader.records) == contents(&log), "the records read differ from the log");
    fixture.expect_acked_records_in(&log)
}

/// While one ISR member is paused, the other follower has records above the high watermark. Its
/// consumer receives them only once they are committed.
pub(super) async fn follower_serves_only_committed_records(world: World) -> Result<()> {
    let mut fixture = PartitionFixture::start(world.clone(), Flush::Sometime).await?;
    let mut followers = world.followers(&fixture.partition).await?;
    let (nearby, other) = (followers.remove(0), followers.remove(0));
    let mut reader = Reader::new(&fixture, &nearby).await?;
    fixture.write(10).await?;
    reader.read_all(&fixture, Some(nearby.id())).await?;

    other.pause();
    let uncommitted = fixture.write_with_acks_1(5).await;
    ensure!(!uncommitted.is_empty(), "the leader acknowledged nothing");
    // The observer checks each read against the high watermark.
    for _ in 0..5 {
        reader.poll().await?;
        sleep(POLL_TIMEOUT).await;
    }
    other.resume();
    fixture.write(1).await?;
    reader.read_all(&fixture, Some(nearby.id())).await?;
    fixture.expect_acked_records_in(&reader.records)?;
    fixture.expect_acked_records().await
}

/// A consumer in a broker's rack, which fails if it is ever told to reset its position.
struct Reader {
    consumer: Consumer,
    records: Vec<ConsumerRecord>,
}

impl Reader {
    async fn new(fixture: &PartitionFixture, nearby: &Machine) -> Result<Self> {
        let rack = nearby.spec().rack.context("the broker has no rack")?;
        let options = ConsumerOptions {
            offset_reset: OffsetReset::None,
            ..ConsumerOptions::kafka_defaults()
        };
        let mut consumer = Consumer::new(fixture.world.client().await?, options).with_rack(rack);
        consumer.assign([fixture.partition.clone()]);
        consumer.seek(&fixture.partition, OffsetSpec::At(Offset(0)))?;
        Ok(Self { consumer, records: Vec::new() })
    }

    async fn poll(&mut self) -> Result<()> {
        self.records.extend(self.consumer.poll(POLL_TIMEOUT).await?);
        Ok(())
    }

    /// Polls until all acknowledged records are read, and `follower` is the read replica.
    async fn read_all(
        &mut self,
        fixture: &PartitionFixture,
        follower: Option<BrokerId>,
    ) -> Result<()> {
        let deadline = Instant::now() + READ_TIMEOUT;
        loop {
            self.poll().await?;
            let end = self.records.last().map_or(Offset(0), |last| last.offset.plus(1));
            let replica = self.consumer.read_replica(&fixture.partition);
            if end >= fixture.end() && replica == follower {
                return Ok(());
            }
            ensure!(
                Instant::now() < deadline,
                "read up to offset {end} of {} from {replica:?}, expected {follower:?}",
                fixture.end()
            );
        }
    }
}
