//! Swarms with tiered storage. The existing swarms run on tiered topics, while the object store has faults too.
//! Probes read both tiers throughout, and tiering must settle at the end.

use std::{fs, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{Admin, NewTopic};
use protocol::{BrokerId, Offset, TopicPartition, api::create_topics::RestoreSource};
use tiering::{
    Manifest, ObjectKey,
    restore::{Inventory, TopicPlan},
};
use tokio::{select, time::sleep};

use super::{
    cluster::{self, eventually},
    divergence,
    group_fixture::require,
    operations::with_spare_nodes,
    partition_fixture::{reliable_options, send},
    recovery, share_swarms, three_brokers_and_controllers,
    transaction_fixture::create_internal_topics,
    transaction_swarms,
};
use crate::{
    cluster_spec::ClusterSpec,
    convergence,
    entity::{Rng, task_rng},
    nemesis::{CLUSTER_FAULTS, operations::Operations, schedule::FaultSchedule},
    object_store::Objects,
    property::{RESTORE_MATCHES, TIERING_SETTLES},
    workload::{
        Flush, StopSignal, create,
        probe::Probes,
        small_topic,
        tiered_topics::{TieredTopics, tiered_if_possible},
        transactions::{atomic_writes::AtomicWrites, producer::Protocols, readers::read_all},
    },
    world::World,
};

/// How long faults are injected.
const FAULT_TIME: Duration = Duration::from_secs(40);

/// How long faults are injected into a restored cluster, and at most into its source.
const RESTORE_FAULT_TIME: Duration = Duration::from_secs(12);

/// The time limit for a restored topic to serve its records, or to be purged.
const RESTORE_TIME_MAX: Duration = Duration::from_secs(300);

/// The difference between the node ids of a restored cluster and those of its source.
const RESTORED_IDS: i32 = 20;

/// Adds a bucket to a shape, and spare nodes for the operator.
pub(super) fn with_bucket_and_spares(spec: ClusterSpec) -> ClusterSpec {
    with_spare_nodes(spec).with_tiering()
}

/// A fetch returns one chunk at most, and the cluster swarm's final read has megabytes.
pub(super) fn with_larger_chunks() -> ClusterSpec {
    let chunk_bytes = task_rng().gen_range(2_048..8_192);
    with_bucket_and_spares(ClusterSpec::random())
        .with(format!("ottla.remote.chunk.bytes={chunk_bytes}"))
}

/// Runs a scenario while probes read its tiered topics, and then waits for tiering to settle.
pub(super) fn probed(
    world: &World,
    scenario: impl Future<Output = Result<()>>,
) -> impl Future<Output = Result<()>> {
    let (probes, scenario) = (Probes::start(world), Box::pin(scenario));
    async move {
        scenario.await?;
        drop(probes);
        convergence::wait_for_tiering(world).await
    }
}

fn some_operations() -> Operations {
    if task_rng().gen_bool(0.6) { Operations::random() } else { Operations::NONE }
}

/// No acknowledged record is lost, and consumers read all of them, although the disks keep few.
pub(super) async fn tiered_swarm_all_faults(world: World) -> Result<()> {
    probed(&world, cluster::swarm_with(world.clone(), &some_operations())).await
}

/// Transactions stay atomic for readers of the bucket, and on replicas that start at the tiered offset.
pub(super) async fn tiered_transaction_swarm(world: World) -> Result<()> {
    probed(&world, transaction_swarms::atomic_writes_with(world.clone(), &some_operations())).await
}

/// A share group gets every committed record from the bucket, and no aborted one.
pub(super) async fn tiered_share_swarm(world: World) -> Result<()> {
    probed(&world, share_swarms::share_swarm_with_transactions(world.clone())).await
}

/// Tiered records survive unclean elections in a row.
pub(super) async fn tiered_divergence_swarm(world: World) -> Result<()> {
    probed(&world, divergence::divergence_swarm(world.clone())).await
}

/// Tiered records survive `ottla recover`.
pub(super) async fn tiered_recovery_swarm(world: World) -> Result<()> {
    probed(&world, recovery::recovery_swarm(world.clone())).await
}

/// Retention, DeleteRecords, and the deletion of topics and remote logs remove the right objects, and all of them.
pub(super) async fn tiered_deletion_swarm(world: World) -> Result<()> {
    let flush = if task_rng().gen_bool(0.3) { Flush::BeforeAcknowledging } else { Flush::Sometime };
    let (faults, stop) = (FaultSchedule::random(CLUSTER_FAULTS, flush), StopSignal::default());
    let swarm = async {
        world.start().await?;
        let topics = TieredTopics::start(&world, flush, &stop).await?;
        some_operations().run_with_faults(&world, &faults, FAULT_TIME).await?;
        stop.stop();
        topics.finish().await?;
        convergence::wait_for_quiescence(&world).await
    };
    probed(&world, swarm).await
}

/// A cluster is destroyed amid transactions and faults. A new one, with faults of its own, serves exactly the
/// committed records of the bucket. It deletes the old objects with its topic only if it owns them.
pub(super) async fn tiered_restore_swarm(world: World) -> Result<()> {
    let (objects, partitions) = Box::pin(run_until_disaster(&world)).await?;
    let mut spec = three_brokers_and_controllers(1).with_tiering();
    spec.nodes.iter_mut().for_each(|node| node.id = BrokerId(node.id.0 + RESTORED_IDS));
    let directory = world.directory.join("restored");
    fs::create_dir(&directory)?;
    let restored = World::new(&directory, spec, world.trace.clone())?;
    restored.bucket()?.preload(&objects);
    select! {
        biased;
        violation = restored.observer.violated() => Err(violation.into()),
        result = Box::pin(restore(&restored, &objects, &partitions)) => result,
    }
}

/// A partition at the time of a disaster.
struct TieredPartition {
    name: TopicPartition,
    manifest: Manifest,
    committed: Vec<Offset>,
}

async fn run_until_disaster(world: &World) -> Result<(Objects, Vec<TieredPartition>)> {
    world.start().await?;
    let cluster = world.client().await?;
    create_internal_topics(world, &cluster, Flush::Sometime).await?;
    let topic = small_topic("orders", 2, Flush::Sometime).config("internal.segment.bytes", "1500");
    let plain = create(&cluster, tiered_if_possible(world, topic)).await?;
    let has_manifest = |at| world.observer.highest_manifest(at).is_some();
    world.wait_for("the first manifests", || plain.iter().all(has_manifest)).await?;
    let (compacted, retained, protocols) = (None, None, Protocols::Mixed);
    let workload =
        AtomicWrites { plain, compacted, retained, protocols, keyed_writes: Default::default() };
    let writers = workload.start(world);
    let time = RESTORE_FAULT_TIME.mul_f64(task_rng().gen_range(0.3..1.0));
    FaultSchedule::random(CLUSTER_FAULTS, Flush::Sometime).run(world, time).await?;
    world.lose_power();
    let describe = |name: &TopicPartition| {
        let manifest = world.observer.highest_manifest(name).context("the manifest is gone")?;
        Ok(TieredPartition {
            name: name.clone(),
            manifest,
            committed: world.observer.committed_remote_offsets(name),
        })
    };
    let left =
        (world.bucket()?.objects(), workload.plain.iter().map(describe).collect::<Result<_>>()?);
    writers.finish().await?;
    Ok(left)
}

async fn restore(world: &World, objects: &Objects, partitions: &[TieredPartition]) -> Result<()> {
    world.start().await?;
    let (cluster, is_owned) = (world.client().await?, task_rng().gen_bool(0.5));
    let admin = Admin::new(cluster.clone());
    create_restored(&admin, partitions, is_owned).await?;
    let serve = async {
        let faults = FaultSchedule::random(CLUSTER_FAULTS, Flush::Sometime);
        Operations::NONE.run_with_faults(world, &faults, RESTORE_FAULT_TIME).await?;
        convergence::wait_for_convergence(world).await?;
        for TieredPartition { name, manifest, committed } in partitions {
            let sent = send(&world.history, cluster.clone(), name, 0..30, reliable_options()).await;
            let added = sent.into_iter().map(|(_, offset)| offset?.context("a send has no offset"));
            let expected: Vec<_> =
                committed.iter().copied().map(Ok).chain(added).collect::<Result<_>>()?;
            let read: Vec<_> =
                read_all(&cluster, name).await?.iter().map(|record| record.offset).collect();
            let details = format!(
                "{name} is tiered up to {}: expected {expected:?}, but read {read:?}",
                manifest.end_offset
            );
            require(read == expected, RESTORE_MATCHES, &details)?;
        }
        convergence::wait_for_quiescence(world).await
    };
    probed(world, serve).await?;

    admin.delete_topics(&[partitions[0].name.topic.clone()]).await?;
    let (bucket, source) = (world.bucket()?, &partitions[0].manifest.prefix);
    let of_topics = |objects: &Objects| {
        let mut objects = objects.clone();
        objects.retain(|key, _| ObjectKey::parse(key).is_some());
        objects
    };
    let expected = if is_owned { Objects::new() } else { of_topics(objects) };
    let is_purged = async || {
        sleep(Duration::from_secs(1)).await;
        let found = of_topics(&bucket.objects());
        ensure!(
            found == expected,
            "{} objects remain, and not {} of {source}",
            found.len(),
            expected.len()
        );
        Ok(())
    };
    eventually(
        if is_owned { TIERING_SETTLES } else { RESTORE_MATCHES },
        RESTORE_TIME_MAX,
        is_purged,
    )
    .await
}

/// Creates the topic as `ottla restore` plans it.
async fn create_restored(
    admin: &Admin,
    partitions: &[TieredPartition],
    is_owned: bool,
) -> Result<()> {
    let mut inventory = Inventory::default();
    partitions.iter().for_each(|partition| inventory.add_manifest(&partition.manifest));
    let plan = inventory.plan(is_owned, |_| true).topics.pop().context("the plan has no topic")?;
    let TopicPlan { name, configs, source, owned, leader_epoch, next_producer_id, .. } = plan;
    let topic = NewTopic::new(name).partitions(i32::try_from(plan.partitions.len())?);
    let topic = configs.into_iter().fold(topic, |topic, (key, value)| topic.config(key, value));
    Ok(admin
        .restore_topic(&topic, RestoreSource { source, owned, leader_epoch, next_producer_id })
        .await?)
}
