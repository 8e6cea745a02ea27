//! Swarm tests of transactions. Applications crash, pause and return as zombies under random
//! faults, while the requests of transactions are duplicated and their responses lost. After
//! healing, new transactions must commit and all earlier ones must end.

use std::time::Duration;

use anyhow::{Context, Result};
use client::Cluster;
use protocol::{ApiKey, TopicPartition};
use tokio::time::sleep;

use super::{
    cluster::as_violation,
    groups::with_short_sessions,
    transaction_fixture::{check_history, create_internal_topics, set_transaction_version},
};
use crate::{
    cluster_spec::ClusterSpec,
    convergence,
    entity::{self, Rng, seq::SliceRandom, task_rng},
    invariant,
    nemesis::{CLUSTER_FAULTS, operations::Operations, schedule::FaultSchedule},
    property::{COMPACTION_KEEPS_LATEST, GROUP_PROGRESS, TRANSACTIONS_COMPLETE},
    trace::now,
    workload::{
        Flush, StopSignal, create,
        members::RebalanceProtocol,
        small_topic,
        tiered_topics::tiered_if_possible,
        transactions::{
            atomic_writes::{AtomicWrites, SLOTS},
            pipeline::Pipeline,
            producer::Protocols,
            readers::{Readers, read_all},
        },
    },
    world::World,
};

/// How long faults are injected. They are denser than in the other swarms.
const FAULT_TIME: Duration = Duration::from_secs(20);
const FAULT_GAP_MEAN_MAX: Duration = Duration::from_millis(1_500);

/// How long the pipeline's input goes on after the faults end.
const COOLDOWN_TIME: Duration = Duration::from_secs(1);

/// The APIs whose requests are duplicated and whose responses are lost, with the highest
/// probability of each. A duplicate of InitProducerId fences a healthy producer.
const TRANSACTION_APIS: [(ApiKey, f64); 7] = [
    (ApiKey::InitProducerId, 0.1),
    (ApiKey::AddPartitionsToTxn, 0.05),
    (ApiKey::AddOffsetsToTxn, 0.05),
    (ApiKey::Produce, 0.05),
    (ApiKey::TxnOffsetCommit, 0.1),
    (ApiKey::EndTxn, 0.15),
    (ApiKey::WriteTxnMarkers, 0.15),
];

/// Makes idle transactional ids expire within a run.
const SHORT_ID_EXPIRATION: &str = "transactional.id.expiration.ms=1500";

/// A cluster shape picked by the seed, with fast failover, few coordinators and frequent sweeps. In
/// half of the seeds a producer id has only a few epochs.
pub(super) fn with_transactions() -> ClusterSpec {
    let mut rng = task_rng();
    let epoch_max = if rng.gen_bool(0.5) { rng.gen_range(1..12) } else { 32_766 };
    let sweep = rng.gen_range(100..1_000);
    with_short_sessions(ClusterSpec::random())
        .with(format!("broker.session.timeout.ms={}", rng.gen_range(2_000..4_000)))
        .with(format!("replica.lag.time.max.ms={}", rng.gen_range(1_000..3_000)))
        .with(format!("offsets.topic.num.partitions={}", rng.gen_range(1..=2)))
        .with(format!("transaction.state.log.num.partitions={}", rng.gen_range(1..=3)))
        .with(format!("transaction.abort.timed.out.transaction.cleanup.interval.ms={sweep}"))
        .with(format!("ottla.transaction.producer.epoch.max={epoch_max}"))
        .with("ottla.transaction.hanging.check.interval.ms=5000")
}

/// Like [`with_transactions`]. In a quarter of the seeds idle transactional ids expire.
pub(super) fn with_expiring_ids() -> ClusterSpec {
    let spec =
        with_transactions().with("transaction.remove.expired.transaction.cleanup.interval.ms=500");
    if task_rng().gen_bool(0.25) { spec.with(SHORT_ID_EXPIRATION) } else { spec }
}

/// Transactions across partitions are atomic, also in topics with compaction or retention.
pub(super) async fn transaction_swarm_all_faults(world: World) -> Result<()> {
    atomic_writes_with(world, &Operations::NONE).await
}

/// Runs that swarm under random faults and these operations.
pub(super) async fn atomic_writes_with(world: World, operations: &Operations) -> Result<()> {
    let swarm = Swarm::start(&world).await?;
    let workload = AtomicWrites {
        plain: swarm.create("orders", task_rng().gen_range(2..=3), &[]).await?,
        compacted: swarm
            .maybe_create(
                0.6,
                "prices",
                &[
                    ("cleanup.policy", "compact"),
                    ("min.cleanable.dirty.ratio", "0.01"),
                    ("delete.retention.ms", "500"),
                ],
            )
            .await?,
        retained: swarm.maybe_create(0.3, "events", &[("retention.bytes", "2000")]).await?,
        protocols: swarm.protocols,
        keyed_writes: Default::default(),
    };
    let unrecorded: Vec<_> = workload.compacted.iter().chain(&workload.retained).cloned().collect();
    let readers = Readers::start(&world, &swarm.cluster, &workload.plain, &unrecorded);
    let writers = workload.start(&world);

    swarm.inject_faults(operations).await?;
    writers.heal();
    as_violation(TRANSACTIONS_COMPLETE, wait_for_commits_of_all_writers(&world).await)?;
    writers.finish().await?;
    drop(readers);

    convergence::wait_for_transactions(&world, &swarm.cluster).await?;
    check_history(&world, &swarm.cluster, &workload.plain).await?;
    if let Some(at) = &workload.compacted {
        let (writes, read) = (workload.take_keyed_writes(), read_all(&swarm.cluster, at).await?);
        let is_committed = |offset| world.observer.transactions(|all| all.is_committed(at, offset));
        let result = invariant::transactions::check_compacted(&writes, &read, is_committed);
        as_violation(COMPACTION_KEEPS_LATEST, result)?;
    }
    Ok(())
}

/// The output of a consume-transform-produce loop equals its input exactly once.
pub(super) async fn pipeline_swarm_all_faults(world: World) -> Result<()> {
    use RebalanceProtocol::{Assigned, Changing, Cooperative, Eager};

    let swarm = Swarm::start(&world).await?;
    let rebalancing =
        [Eager, Cooperative, Assigned, Assigned, Changing].choose(&mut task_rng()).copied();
    // An id that has expired fences no zombie, so processes must not share one.
    let ids_expire = world.spec().settings.iter().any(|setting| setting == SHORT_ID_EXPIRATION);
    let pipeline = Pipeline {
        input: swarm.create("input", task_rng().gen_range(2..=3), &[]).await?,
        output: swarm.create("output", 2, &[]).await?,
        protocols: swarm.protocols,
        rebalancing: rebalancing.expect("the list is not empty"),
        has_id_per_process: ids_expire || task_rng().gen_bool(0.3),
    };
    let readers = Readers::start(&world, &swarm.cluster, &pipeline.output, &[]);
    let stop_input = StopSignal::default();
    let input = pipeline.start_input(&world.history, &swarm.cluster, &stop_input);
    let members = pipeline.start(&world);

    swarm.inject_faults(&Operations::NONE).await?;
    members.heal();
    sleep(COOLDOWN_TIME).await;
    stop_input.stop();
    input.await.context("the input was cancelled")?.context("writing the input")?;
    let consumption = pipeline.wait_for_consumption(&swarm.cluster).await;
    members.finish().await?;
    drop(readers);

    convergence::wait_for_transactions(&world, &swarm.cluster).await?;
    pipeline.record_final_offsets(&world.history, &swarm.cluster).await?;
    check_history(&world, &swarm.cluster, &[pipeline.input, pipeline.output].concat()).await?;
    as_violation(GROUP_PROGRESS, consumption)
}

/// Waits until each writer has committed a transaction that begins from now on.
pub(super) async fn wait_for_commits_of_all_writers(world: &World) -> Result<()> {
    let since = now();
    let has_committed = |slot| {
        world.history.transactions(|log| {
            let mut recent = log.committed().take_while(|(attempt, _)| attempt.began_at >= since);
            recent.any(|(_, session)| {
                session.transactional_id == AtomicWrites::transactional_id(slot)
            })
        })
    };
    world.wait_for("a commit of every writer", || (0..SLOTS).all(has_committed)).await
}

/// A running cluster, and the choices that both swarms make.
struct Swarm {
    world: World,
    cluster: Cluster,
    faults: FaultSchedule,
    protocols: Protocols,
    /// Whether `transaction.version` goes from 1 to 2 during the faults.
    upgrades: bool,
}

impl Swarm {
    async fn start(world: &World) -> Result<Self> {
        let flush =
            if task_rng().gen_bool(0.2) { Flush::BeforeAcknowledging } else { Flush::Sometime };
        let mut faults = FaultSchedule::random(CLUSTER_FAULTS, flush);
        faults.gap_mean = faults.gap_mean.min(FAULT_GAP_MEAN_MAX);
        let (protocols, starts_at_v1, upgrades) = match task_rng().gen_range(0..10) {
            0..4 => (Protocols::Newest, false, false),
            4 => (Protocols::OnlyV1, false, false),
            5 => (Protocols::Newest, true, false),
            6..8 => (Protocols::Mixed, false, false),
            _ => (Protocols::Newest, true, true),
        };
        tracing::debug!(target: "sim", ?protocols, starts_at_v1, upgrades, "{:?}", world.spec());
        world.start().await?;
        let cluster = world.client().await?;
        if starts_at_v1 {
            set_transaction_version(&cluster, 1).await?;
        }
        create_internal_topics(world, &cluster, flush).await?;
        Ok(Self { world: world.clone(), cluster, faults, protocols, upgrades })
    }

    /// Creates a topic whose segments are so small that many transactions span several.
    async fn create(
        &self,
        name: &str,
        partitions: i32,
        configs: &[(&str, &str)],
    ) -> Result<Vec<TopicPartition>> {
        let topic = small_topic(name, partitions, self.faults.flush)
            .config("internal.segment.bytes", task_rng().gen_range(1_500..6_000).to_string());
        let topic = if configs.is_empty() { tiered_if_possible(&self.world, topic) } else { topic };
        create(
            &self.cluster,
            configs.iter().fold(topic, |topic, (key, value)| topic.config(*key, *value)),
        )
        .await
    }

    /// Creates a topic of one partition, with this probability.
    async fn maybe_create(
        &self,
        probability: f64,
        name: &str,
        configs: &[(&str, &str)],
    ) -> Result<Option<TopicPartition>> {
        match task_rng().gen_bool(probability) {
            true => Ok(self.create(name, 1, configs).await?.pop()),
            false => Ok(None),
        }
    }

    /// Injects the faults, and then heals them.
    async fn inject_faults(&self, operations: &Operations) -> Result<()> {
        let Self { world, faults, .. } = self;
        for (api, probability_max) in TRANSACTION_APIS {
            if task_rng().gen_bool(0.6) {
                world.network.duplicate_requests(api, task_rng().gen_range(0.0..probability_max));
            }
            if task_rng().gen_bool(0.3) {
                world.network.lose_responses(api, task_rng().gen_range(0.0..probability_max / 2.0));
            }
        }
        let upgrade = self.upgrades.then(|| {
            let cluster = self.cluster.clone();
            entity::spawn(async move {
                sleep(FAULT_TIME.mul_f64(task_rng().gen_range(0.1..0.7))).await;
                set_transaction_version(&cluster, 2).await
            })
        });
        operations.run_with_faults(world, faults, FAULT_TIME).await?;
        if let Some(upgrade) = upgrade {
            upgrade.await.context("the upgrade was cancelled")??;
        }
        Ok(())
    }
}
