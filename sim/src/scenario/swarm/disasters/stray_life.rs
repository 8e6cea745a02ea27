//! A cluster is lost, and an empty one with its id runs on its bucket, with a topic of the same name. The observer checks
//! that it changes none of the old objects. A restore must find both lives, and take everything from the one that the
//! operator names.

use anyhow::{Context, Result, ensure};
use metadata::SCHEMAS_TOPIC;
use protocol::Stored;
use tiering::{
    UploadKind,
    restore::{Inventory, Life, Lives, Survey},
    unseal,
};
use tokio::time::sleep;

use super::{FIRST_IDS, STRAY_IDS, Site, any_shape, tiered_cluster::TieredCluster};
use crate::{
    object_store::{LANDING_TIME_MAX, Objects},
    property::RESTORE_MATCHES,
    scenario::{checks::as_violation, partition_fixture::TOPIC, swarm::restore::survey},
    world::World,
};

pub(super) async fn run(site: &Site) -> Result<()> {
    let (mut objects, mut worlds) = (Objects::new(), Vec::new());
    for life in [("lost life", FIRST_IDS), ("stray life", STRAY_IDS)] {
        let cluster = Box::pin(TieredCluster::start(site, life, any_shape(), &objects)).await?;
        let world = cluster.world.clone();

        cluster.finish().await?;
        sleep(LANDING_TIME_MAX).await;
        objects = world.bucket()?.objects();
        worlds.push(world);
    }

    let found = survey(&worlds[1]).await?;
    let lives = read_lives(&found, &objects)?;
    for world in &worlds {
        as_violation(RESTORE_MATCHES, check_plan(world, &lives, found.clone(), &objects))?;
    }
    Ok(())
}

fn read<T: Stored>(objects: &Objects, key: &str) -> Result<T> {
    let object = objects.get(key).with_context(|| format!("{key} is listed, but missing"))?;
    unseal(object).map_err(|error| anyhow::anyhow!("{key}: {error}"))
}

/// Tells the lives apart as `ottla restore` does.
fn read_lives(found: &Survey, objects: &Objects) -> Result<Vec<Life>> {
    let mut lives = Lives::default();
    for (directory, id) in found.manifests() {
        lives.add_manifest(&read(objects, &directory.manifest(id))?);
    }
    for (topic_id, key) in found.uploads_of(UploadKind::Schemas) {
        lives.add_schemas(topic_id, &read(objects, &key)?);
    }
    for key in found.heartbeats() {
        lives.add_heartbeat(&read(objects, key)?);
    }
    Ok(lives.into_list())
}

/// Checks the plan of `ottla restore --life`, with the life of `world`.
fn check_plan(world: &World, lives: &[Life], mut found: Survey, objects: &Objects) -> Result<()> {
    let image = world.view.image();
    let (named, others): (Vec<&Life>, Vec<&Life>) =
        lives.iter().partition(|life| life.is_named(image.life_id()));
    ensure!(named.len() == 1 && others.len() == 1, "two lives have written, but not {lives:?}");
    found.remove_topics(&others[0].topic_ids);

    let mut inventory = Inventory::default();
    for (directory, id) in found.manifests() {
        inventory.add_manifest(&read(objects, &directory.manifest(id))?);
    }
    for key in found.uploads() {
        inventory.add_offsets(read(objects, &key)?);
    }
    let plan = inventory.plan(false, |_| true);

    let id_of = |name: &str| image.topics().get(name).map(|topic| topic.id);
    let topics: Vec<_> = plan.topics.iter().map(|topic| Some(topic.old_id)).collect();
    ensure!(topics == [id_of(TOPIC)], "the plan has another life's topic: {plan:?}");

    let registries: Vec<_> =
        found.uploads_of(UploadKind::Schemas).map(|(id, _)| Some(id)).collect();
    ensure!(registries == [id_of(SCHEMAS_TOPIC)], "the schemas are those of {registries:?}");

    // A group's name ends with the id of one of its cluster's brokers.
    let is_own =
        |group: &str| world.brokers().any(|broker| group.ends_with(&format!("_{}", broker.id())));
    ensure!(
        !plan.groups.is_empty() && plan.groups.keys().all(|group| is_own(group.as_str())),
        "the plan does not have the groups of its own life: {plan:?}"
    );
    Ok(())
}
