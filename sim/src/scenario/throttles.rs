//! Scenarios of the replication throttles. Simulated time lets them check rates and latencies.

use std::time::Duration;

use anyhow::{Result, ensure};
use client::{
    Admin, ConfigResource, NewTopic, Producer, ProducerOptions, ProducerRecord,
    admin::ReassignmentOptions,
};
use protocol::{BrokerId, TopicPartition};
use tokio::time::{Instant, sleep};

use crate::{
    cluster_spec::ClusterSpec,
    convergence,
    entity::{Rng, task_rng},
    workload::create,
    world::World,
};

const RATE: u32 = 40_000;
const RECORD_BYTES: u32 = 4_000;

/// The records in each of the two partitions before a replica catches up.
const BACKLOG_RECORDS: u32 = 30;

/// The time for the backlog of both partitions at the throttled rate.
const BACKLOG_TIME: Duration =
    Duration::from_secs((2 * BACKLOG_RECORDS * RECORD_BYTES / RATE) as u64);

/// The broker whose replicas catch up.
const TARGET: BrokerId = BrokerId(4);

pub(super) fn four_brokers() -> ClusterSpec {
    ClusterSpec::separate(1, 4).with("auto.leader.rebalance.enable=false")
}

/// A restarted follower catches up on two partitions under one of the throttles of KIP-73: its own,
/// which two leaders share, or that of their common leader.
pub(super) async fn listed_replicas_catch_up_at_the_throttled_rate(world: World) -> Result<()> {
    let (side, replicas) = match task_rng().gen_bool(0.5) {
        true => ("leader", [[1, 2, 4], [1, 3, 4]]),
        false => ("follower", [[1, 2, 4], [2, 3, 4]]),
    };
    let fixture = Fixture::start(&world, replicas).await?;
    world.machine(TARGET).stop().await?;
    fixture.write_backlog().await?;
    let topic = ConfigResource::Topic(fixture.partitions[0].topic.clone());
    fixture.set(topic, &format!("{side}.replication.throttled.replicas"), "*").await?;
    let rate_key = format!("{side}.replication.throttled.rate");
    fixture.set(ConfigResource::EveryBroker, &rate_key, &RATE.to_string()).await?;

    let started_at = Instant::now();
    world.machine(TARGET).start();
    world.machine(TARGET).wait_until_serving().await?;
    let startup_time = started_at.elapsed();
    world.wait_for("the first replica to catch up", || fixture.caught_up() > 0).await?;
    // The partitions take turns, so neither is done much before the other.
    check_time(started_at.elapsed(), startup_time)?;
    world.wait_for("both replicas to catch up", || fixture.caught_up() == 2).await?;
    check_time(started_at.elapsed(), startup_time)?;
    convergence::wait_for_quiescence(&world).await
}

/// Two partitions move while they are written faster than the reassignment throttle's rate. The
/// backlog still shrinks at that rate, and no produce request waits for the throttle.
pub(super) async fn throttled_move_ends_under_load_without_delaying_producers(
    world: World,
) -> Result<()> {
    let fixture = Fixture::start(&world, [[1, 2, 3], [2, 3, 1]]).await?;
    fixture.write_backlog().await?;
    let key = "ottla.reassignment.throttle.bytes.per.second";
    fixture.set(ConfigResource::EveryBroker, key, &RATE.to_string()).await?;

    let targets = [[1, 2, 4], [2, 3, 4]].map(|target| Some(target.map(BrokerId).to_vec()));
    let targets = fixture.partitions.iter().cloned().zip(targets).collect();
    let started_at = Instant::now();
    let options = ReassignmentOptions::default();
    for (_, result) in fixture.admin.alter_partition_reassignments(&targets, options).await? {
        result?;
    }
    let (mut slowest, mut sent) = (Duration::ZERO, 0);
    while fixture.caught_up() < 2 {
        ensure!(started_at.elapsed() < 10 * BACKLOG_TIME, "the move does not end");
        let sent_at = Instant::now();
        fixture.write(sent % 2, 3 * RECORD_BYTES).await?;
        (slowest, sent) = (slowest.max(sent_at.elapsed()), sent + 1);
        sleep(Duration::from_millis(100)).await;
    }
    let elapsed = started_at.elapsed();
    check_time(elapsed, Duration::ZERO)?;
    let produce_rate = f64::from(u32::try_from(sent)? * 3 * RECORD_BYTES) / elapsed.as_secs_f64();
    ensure!(produce_rate > f64::from(RATE), "only {produce_rate} bytes per second were produced");
    ensure!(slowest < Duration::from_secs(1), "a produce request took {slowest:?}");
    convergence::wait_for_quiescence(&world).await
}

/// Checks that the backlog took about as long as the rate implies, apart from `overhead`.
fn check_time(elapsed: Duration, overhead: Duration) -> Result<()> {
    let expected = BACKLOG_TIME * 3 / 4..BACKLOG_TIME * 3 / 2 + overhead;
    ensure!(expected.contains(&elapsed), "the catch-up took {elapsed:?}, expected {expected:?}");
    Ok(())
}

/// A topic with two partitions, and its clients.
struct Fixture {
    world: World,
    admin: Admin,
    producer: Producer,
    partitions: Vec<TopicPartition>,
}

impl Fixture {
    async fn start(world: &World, replicas: [[i32; 3]; 2]) -> Result<Self> {
        world.start().await?;
        let cluster = world.client().await?;
        let assignments = replicas.map(|replicas| replicas.map(BrokerId).to_vec());
        let first =
            create(&cluster, NewTopic::new("moved").assignments(assignments)).await?.remove(0);
        let at = |index: i32| TopicPartition { partition: index.into(), ..first.clone() };
        let options = ProducerOptions { linger: Duration::ZERO, ..ProducerOptions::default() };
        world.wait_for_metadata_propagation().await?;
        Ok(Self {
            world: world.clone(),
            admin: Admin::new(cluster.clone()),
            producer: Producer::new(cluster, options),
            partitions: vec![at(0), at(1)],
        })
    }

    async fn write(&self, index: usize, bytes: u32) -> Result<()> {
        let TopicPartition { topic, partition } = self.partitions[index].clone();
        let value = vec![0_u8; usize::try_from(bytes)?];
        self.producer.send(ProducerRecord::new(topic, value).with_partition(partition)).await?;
        Ok(())
    }

    async fn write_backlog(&self) -> Result<()> {
        for _ in 0..BACKLOG_RECORDS {
            self.write(0, RECORD_BYTES).await?;
            self.write(1, RECORD_BYTES).await?;
        }
        Ok(())
    }

    async fn set(&self, resource: ConfigResource, key: &str, value: &str) -> Result<()> {
        self.world.set_config(&self.admin, resource, key, value).await
    }

    /// The number of partitions whose ISR has the target broker.
    fn caught_up(&self) -> usize {
        self.partitions.iter().filter(|at| self.world.view.isr_of(at).contains(&TARGET)).count()
    }
}
