//! Offset commits and registrations in a run without the fault budget. Each has a group or a subject of its own, which no
//! client deletes.
//!
//! The observer checks that no node deletes the last copy of one, on the disks or in the bucket. At the end all must be
//! served, unless an election has lost records of their topic.

use std::time::Duration;

use anyhow::{Result, ensure};
use client::{Admin, Offsets};
use futures_util::future::{join, try_join};
use metadata::SCHEMAS_TOPIC;
use protocol::{GroupId, Offset};
use tokio::time::timeout;

use super::{Part, Stage, disasters::schema_ids::SchemaIds};
use crate::{
    entity::Entity,
    property::COMMITTED_OFFSET_DURABLE,
    scenario::{checks::eventually, partition_fixture::sleep_up_to, transaction_fixture::OFFSETS},
    workload::{create, small_topic},
};

/// The time after which a client gives a request up, and leaves it in doubt.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(3);

/// The longest pause between two requests of a client, in milliseconds.
const PAUSE_MS_MAX: u64 = 1_500;

/// The time limit for the coordinators of a healed cluster to load their offsets.
const LOAD_TIME_MAX: Duration = Duration::from_secs(60);

pub(super) async fn run(part: &Part<'_>) -> Result<()> {
    let (world, admin) = (&part.world, Admin::new(part.cluster.clone()));
    let at = create(&part.cluster, small_topic("consumed", 1, part.faults.flush)).await?.remove(0);
    let offsets = Offsets::from([(at.clone(), Offset(1).into())]);
    let mut schemas = SchemaIds::default();
    schemas.register(world).await?;

    part.wait_for(Stage::Faults).await;
    let commits = Entity::named("offsets").run(async {
        let (groups, ()) = join(commit(part, &admin, &offsets), part.wait_for(Stage::Healed)).await;
        anyhow::Ok(groups)
    });
    let registrations = Entity::named("schemas").run(register(part, &mut schemas));
    let (groups, ()) = try_join(Box::pin(commits), Box::pin(registrations)).await?;

    part.wait_for(Stage::Quiet).await;
    if !world.observer.has_lost_acknowledged(SCHEMAS_TOPIC) {
        schemas.expect_all(world).await?;
    }
    if world.observer.has_lost_acknowledged(OFFSETS.name) {
        return Ok(());
    }

    let has_all = async || -> Result<()> {
        for group in &groups {
            let found = admin.list_consumer_group_offsets(&group.as_str().into()).await?;
            ensure!(found.contains_key(&at), "{group} has lost its offset, but the log has not");
        }
        Ok(())
    };
    eventually(COMMITTED_OFFSET_DURABLE, LOAD_TIME_MAX, has_all).await
}

/// Returns the groups whose commit was acknowledged.
async fn commit(part: &Part<'_>, admin: &Admin, offsets: &Offsets) -> Vec<String> {
    let mut groups = Vec::new();
    for number in (0_u32..).take_while(|_| !part.stop.is_stopped()) {
        let group = format!("group_{number:05}");
        let id = GroupId::from(group.as_str());
        let request = admin.alter_consumer_group_offsets(&id, offsets);

        if matches!(timeout(REQUEST_TIME_MAX, Box::pin(request)).await, Ok(Ok(()))) {
            part.world.observer.keep_uploads_of(&group);
            groups.push(group);
        }
        sleep_up_to(PAUSE_MS_MAX).await;
    }
    groups
}

async fn register(part: &Part<'_>, schemas: &mut SchemaIds) -> Result<()> {
    let world = &part.world;
    while !part.stop.is_stopped() {
        let outcome = timeout(REQUEST_TIME_MAX, Box::pin(schemas.try_to_register(world))).await;

        // Even a registry that has lost a schema does not give out its id again.
        if let Ok(Err(error)) = outcome {
            return Err(error);
        }
        sleep_up_to(PAUSE_MS_MAX).await;
    }
    Ok(())
}
