//! The swarm's last disaster: the cluster is lost, and a new one restores a topic from its bucket.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{Admin, NewTopic};
use protocol::{
    BrokerId, Offset, TopicPartition,
    api::manage_remote_logs::{ManageRemoteLogsRequest, OWN_OBJECTS},
};
use tiering::{
    Manifest, ObjectKey,
    restore::{Inventory, Survey, TopicPlan},
};
use tokio::time::sleep;

use super::Site;
use crate::{
    convergence,
    entity::{Rng, task_rng},
    format::CLUSTER_ID,
    history::History,
    nemesis::{self, schedule::FaultPlan},
    object_store::{Effect, Fault, Objects},
    property::{RESTORE_MATCHES, TIERING_SETTLES},
    scenario::{
        checks::{eventually, probed},
        group_fixture::require,
        partition_fixture::{reliable_options, send},
        three_brokers_and_controllers,
    },
    workload::{
        create, small_topic,
        tiered_topics::tiered_if_possible,
        transactions::{atomic_writes::AtomicWrites, producer::Protocols, readers::read_all},
    },
    world::World,
};

/// How long faults are injected into a restored cluster, and at most into its source.
const RESTORE_FAULT_TIME: Duration = Duration::from_secs(12);

/// The time limit for a restored topic to serve its records, or to be purged.
const RESTORE_TIME_MAX: Duration = Duration::from_secs(300);

/// The difference between the node ids of a restored cluster and those of its source.
const RESTORED_IDS: i32 = 20;

/// A restored cluster's deletions skip the trash, so that they take their objects with them.
const PURGES_AT_ONCE: &str = "ottla.deleted.topic.retention.ms=0";

/// A cluster is destroyed amid transactions and faults. A new one, with faults of its own, serves exactly the
/// committed records of the bucket. It deletes the old objects with its topic only if it owns them.
pub(super) async fn run(site: &Site) -> Result<()> {
    let world = &site.world;
    let (mut objects, partitions) = Box::pin(run_until_disaster(site)).await?;
    objects.retain(|key, _| {
        ObjectKey::parse(key).is_none_or(|it| it.directory.prefix == partitions[0].manifest.prefix)
    });
    let spec = three_brokers_and_controllers(1).with_tiering().with(PURGES_AT_ONCE);
    let restored = world.new_life("restored", RESTORED_IDS, spec)?;
    restored.bucket()?.preload(&objects);
    Box::pin(restore(&restored, &site.faults, &objects, &partitions)).await
}

/// A partition at the time of a disaster.
struct TieredPartition {
    name: TopicPartition,
    manifest: Manifest,
    committed: Vec<Offset>,
}

async fn run_until_disaster(site: &Site) -> Result<(Objects, Vec<TieredPartition>)> {
    // The swarm's history is complete.
    let world = &mut site.world.clone();
    world.history = History::default();
    let topic =
        small_topic("archive", 2, site.faults.flush).config("internal.segment.bytes", "1500");
    let plain = create(&site.cluster, tiered_if_possible(world, topic)).await?;
    let has_manifest = |at| world.observer.highest_manifest(at).is_some();
    world.wait_for("the first manifests", || plain.iter().all(has_manifest)).await?;
    let workload = AtomicWrites::of(plain, Protocols::Mixed);
    let writers = workload.start(world);
    let time = RESTORE_FAULT_TIME.mul_f64(task_rng().gen_range(0.3..1.0));
    site.faults.run(world, time).await?;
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

async fn restore(
    world: &World,
    faults: &FaultPlan,
    objects: &Objects,
    partitions: &[TieredPartition],
) -> Result<()> {
    world.start().await?;
    let (cluster, is_owned) = (world.client().await?, task_rng().gen_bool(0.5));
    let admin = Admin::new(cluster.clone());
    check_survey(world, partitions).await?;
    if task_rng().gen_bool(0.3) {
        // An operator gives up an attempt that has failed, or that is half done.
        let _fault = world.bucket()?.inject(Fault {
            probability: task_rng().gen_range(0.0..=1.0),
            ..Fault::new(Effect::ReadOnly)
        });
        create_restored(&admin, partitions, is_owned).await?;
        sleep(Duration::from_millis(task_rng().gen_range(0..3_000))).await;
        admin.delete_topics(&[partitions[0].name.topic.clone()]).await?;
    }
    let TopicPlan { name, owned, .. } = create_restored(&admin, partitions, is_owned).await?;
    let own_objects = async || {
        let topic_id = world.view.image().topics().get(name.as_str()).context("no topic")?.id;
        let request = ManageRemoteLogsRequest {
            action: OWN_OBJECTS,
            topic_id,
            prefixes: owned.clone(),
            ..Default::default()
        };
        let response = cluster.any().await?.call(&request).await?;
        ensure!(response.error_code.is_none() == is_owned, "{response:?}");
        Ok(())
    };
    let serve = async {
        faults.run(world, RESTORE_FAULT_TIME).await?;
        nemesis::heal(world).await?;
        convergence::wait_for_convergence(world).await?;
        if is_owned {
            world.observer.takeover_requested();
        }
        eventually(RESTORE_MATCHES, RESTORE_TIME_MAX, own_objects).await?;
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

/// Searches the bucket as `ottla restore` does, in short pages.
pub(super) async fn survey(world: &World) -> Result<Survey> {
    let (bucket, mut survey) = (world.bucket()?, Survey::of_cluster(CLUSTER_ID));
    let _short = bucket.inject(Fault::new(Effect::ShortPages));
    while let Some((prefix, after)) = survey.next_listing() {
        let listing = bucket.client(BrokerId(-1)).list(prefix, after).await?;
        survey.add(&listing);
    }
    Ok(survey)
}

async fn check_survey(world: &World, partitions: &[TieredPartition]) -> Result<()> {
    let survey = survey(world).await?;
    let expected = partitions.iter().map(|it| (it.manifest.directory(), it.manifest.id));
    require(
        survey.manifests().eq(expected),
        RESTORE_MATCHES,
        &format!("the search finds {survey:?}"),
    )
}

/// Creates the topic as `ottla restore` plans it.
async fn create_restored(
    admin: &Admin,
    partitions: &[TieredPartition],
    is_owned: bool,
) -> Result<TopicPlan> {
    let mut inventory = Inventory::default();
    partitions.iter().for_each(|partition| inventory.add_manifest(&partition.manifest));
    let plan = inventory.plan(is_owned, |_| true).topics.pop().context("the plan has no topic")?;
    let TopicPlan { name, configs, .. } = plan.clone();
    let topic = NewTopic::new(name).partitions(i32::try_from(plan.partitions.len())?);
    let topic = configs.into_iter().fold(topic, |topic, (key, value)| topic.config(key, value));
    admin.restore_topic(&topic, plan.restore_source()).await?;
    Ok(plan)
}
