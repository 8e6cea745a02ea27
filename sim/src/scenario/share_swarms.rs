//! Swarm tests of a share group. Its consumers crash, pause and mishandle records under random faults.
//! After healing, the group must assign every partition and finish every record.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Result, ensure};
use client::Cluster;
use protocol::{ApiKey, TopicPartition};

use super::{
    cluster::{as_violation, eventually},
    share_fixture::{DRAIN_TIME_MAX, SHARE_STATE, check_deliveries, check_outcomes, with_shares},
    transaction_fixture::{OFFSETS, TRANSACTION_STATE, check_history, create_coordinator_topics},
    transaction_swarms::with_transactions,
};
use crate::{
    cluster_spec::ClusterSpec,
    convergence,
    entity::{Rng, task_rng},
    invariant::{self, AckGuarantee},
    nemesis::{CLUSTER_FAULTS, operations::Operations, schedule::FaultSchedule},
    property::{ACKED_RECORDS_PRESENT, GROUP_PROGRESS},
    workload::{
        Flush, StopSignal,
        consume::{ends, read_everything},
        coordinator_link::CoordinatorLink,
        create,
        produce::{Addressing, ProducerWorkload, Writer},
        queue::{GROUP, Queue, QueueSettings, check_drained, consumer, describe_members},
        small_topic,
        tiered_topics::tiered_if_possible,
        transactions::{
            application::Application, atomic_writes::AtomicWrites, producer::Protocols,
        },
    },
    world::World,
};

/// How long faults are injected. They are as dense as in the swarms of transactions.
const FAULT_TIME: Duration = Duration::from_secs(20);
const FAULT_GAP_MEAN_MAX: Duration = Duration::from_millis(1_500);

/// The APIs whose responses are lost, and whether their requests are also duplicated.
const SHARE_APIS: [(ApiKey, bool); 6] = [
    (ApiKey::ShareFetch, false),
    (ApiKey::ShareAcknowledge, false),
    (ApiKey::ShareGroupHeartbeat, true),
    (ApiKey::InitializeShareGroupState, true),
    (ApiKey::ReadShareGroupState, true),
    (ApiKey::WriteShareGroupState, true),
];

/// A writer whose delivery timeout outlasts any outage.
const LONG_TIMEOUT: Writer = Writer::SAFE.with_delivery_timeout(Duration::from_secs(600));

const WRITERS: &[Writer] =
    &[LONG_TIMEOUT, Writer { number: 2, addressing: Addressing::Keyed, ..LONG_TIMEOUT }];

/// A cluster shape picked by the seed, with fast failover and few coordinators.
pub(super) fn with_queue() -> ClusterSpec {
    with_shares(with_transactions(), task_rng().gen_range(1..=3))
        .with("share.coordinator.write.timeout.ms=2000")
}

/// No record is lost, has two holders, or is delivered after its accept.
pub(super) async fn share_swarm_all_faults(world: World) -> Result<()> {
    swarm_with(world, &Operations::NONE).await
}

/// Runs that swarm under random faults and these operations.
pub(super) async fn swarm_with(world: World, operations: &Operations) -> Result<()> {
    let swarm = Swarm::start(&world, QueueSettings::random()).await?;
    let (cluster, partitions) = (swarm.cluster.clone(), swarm.partitions.clone());
    let stop = StopSignal::default();
    let producers = ProducerWorkload::start(&world, &partitions, WRITERS, &stop);
    swarm.inject_faults(operations).await?;
    convergence::wait_for_convergence(&world).await?;
    stop.stop();
    let sends = producers.finish().await?;
    swarm.finish().await?;
    let logs = read_everything(&world.history, &cluster, &partitions).await?;
    let records = invariant::records::check(&sends, &logs, &AckGuarantee::Kept);
    as_violation(ACKED_RECORDS_PRESENT, records)
}

/// Under `read_committed`, the group gets every committed record and no aborted one.
pub(super) async fn share_swarm_with_transactions(world: World) -> Result<()> {
    let settings = QueueSettings { isolation: "read_committed", ..QueueSettings::random() };
    let swarm = Swarm::start(&world, settings).await?;
    let (cluster, partitions) = (swarm.cluster.clone(), swarm.partitions.clone());
    let workload = AtomicWrites {
        plain: partitions.clone(),
        compacted: None,
        retained: None,
        protocols: Protocols::Newest,
        keyed_writes: Default::default(),
    };
    let writers = workload.start(&world);
    swarm.inject_faults(&Operations::NONE).await?;
    writers.finish().await?;
    convergence::wait_for_transactions(&world, &cluster).await?;
    swarm.finish().await?;
    check_history(&world, &cluster, &partitions).await.map(drop)
}

/// A running cluster, and the consumers of its queue.
struct Swarm {
    cluster: Cluster,
    faults: FaultSchedule,
    partitions: Vec<TopicPartition>,
    queue: Queue,
    consumers: Application,
    consumer_count: u32,
}

impl Swarm {
    async fn start(world: &World, settings: QueueSettings) -> Result<Self> {
        let flush =
            if task_rng().gen_bool(0.2) { Flush::BeforeAcknowledging } else { Flush::Sometime };
        let mut faults = FaultSchedule::random(CLUSTER_FAULTS, flush);
        faults.gap_mean = faults.gap_mean.min(FAULT_GAP_MEAN_MAX);
        tracing::debug!(target: "sim", "{:?}", world.spec());
        world.start().await?;
        let cluster = world.client().await?;
        let topics = [OFFSETS, SHARE_STATE, TRANSACTION_STATE];
        create_coordinator_topics(world, &cluster, flush, &topics).await?;
        let topic = small_topic("orders", task_rng().gen_range(1..=3), flush);
        let partitions = create(&cluster, tiered_if_possible(world, topic)).await?;
        Queue::create_dead_letter_topic(&cluster, flush).await?;
        let queue = Queue::new(world, &cluster, &partitions[0].topic, settings).await?;
        let consumer_count = task_rng().gen_range(2..=5);
        let consumers = consumer::start(&queue, consumer_count);
        Ok(Self { cluster, faults, partitions, queue, consumers, consumer_count })
    }

    /// Injects the faults, and then heals them.
    async fn inject_faults(&self, operations: &Operations) -> Result<()> {
        let world = &self.queue.world;
        for (api, is_duplicated) in SHARE_APIS {
            if is_duplicated && task_rng().gen_bool(0.5) {
                world.network.duplicate_requests(api, task_rng().gen_range(0.0..0.1));
            }
            if task_rng().gen_bool(0.3) {
                world.network.lose_responses(api, task_rng().gen_range(0.0..0.05));
            }
        }
        operations.run_with_faults(world, &self.faults, FAULT_TIME).await?;
        self.consumers.heal();
        Ok(())
    }

    /// Waits until the group has finished all records, and checks its history. The producers must
    /// have stopped.
    async fn finish(self) -> Result<()> {
        let Self { cluster, partitions, queue, consumers, consumer_count, .. } = self;
        let ends = ends(&cluster, &partitions).await?;
        let mut link = CoordinatorLink::new(&cluster, GROUP);
        let drained = eventually(GROUP_PROGRESS, DRAIN_TIME_MAX, async || {
            let members = describe_members(&mut link).await?;
            let topics = members.iter().flat_map(|it| &it.assignment.topic_partitions);
            let assigned: BTreeSet<_> = topics.flat_map(|topic| &topic.partitions).collect();
            ensure!(
                (members.len(), assigned.len()) == (consumer_count as usize, partitions.len()),
                "{consumer_count} live consumers should have all partitions, not {members:?}"
            );
            check_drained(&mut link, &ends).await
        });
        let drained = drained.await;
        consumers.finish().await?;
        // A violation among the deliveries may be the cause of a lag.
        check_deliveries(&queue)?;
        drained?;
        convergence::wait_for_quiescence(&queue.world).await?;
        check_outcomes(&queue, &cluster, &ends).await
    }
}
