//! Operators' slips. The cluster refuses each, or recovers by itself or with a restart.

use std::time::Duration;

use anyhow::{Result, ensure};
use client::{
    Admin, ConfigResource,
    admin::{ConfigChange, ReassignmentOptions},
};
use futures_util::future::try_join_all;
use protocol::BrokerId;
use tokio::time::{sleep, timeout};

use super::{kill, random_duration, restart};
use crate::{
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    world::World,
};

const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);

/// The brokers' controlled shutdowns find no successor, and soon no controller.
pub(super) async fn stop_all(world: &World) -> Result<()> {
    let reserved: Vec<_> =
        world.machines().iter().filter_map(|it| Some((it, it.try_reserve()?))).collect();
    try_join_all(reserved.iter().map(|(machine, _)| restart::inject(machine))).await.map(drop)
}

pub(super) async fn unregister(world: &World, target: &Machine) {
    let request = async {
        Ok(Admin::new(world.client_without_retries().await?).unregister_broker(target.id()).await?)
    };
    let _result: Result<Result<()>, _> = timeout(REQUEST_TIMEOUT, request).await;
    sleep(random_duration()).await;
    kill::inject(target).await;
}

pub(super) async fn mistype(world: &World) -> Result<()> {
    let Some((at, mut partition)) = world.view.partitions().choose(&mut task_rng()).cloned() else {
        return Ok(());
    };
    let settings = [("retention.ms", "1h"), ("min.insync.replicas", "0"), ("retention.byte", "1")];
    let setting = settings.get(task_rng().gen_range(0..2 * settings.len()));
    let is_accepted = async {
        let admin = Admin::new(world.client().await?);
        if let Some((key, value)) = setting {
            // The valid change must be refused with the other, or it deletes the records.
            let changes =
                vec![ConfigChange::set("retention.bytes", "1"), ConfigChange::set(*key, *value)];
            let changes = [(ConfigResource::Topic(at.topic.clone()), changes)].into();
            return Ok(admin
                .incremental_alter_configs(&changes, false)
                .await?
                .values()
                .any(Result::is_ok));
        }
        partition.replicas.push(if task_rng().gen_bool(0.5) {
            BrokerId(99)
        } else {
            partition.replicas[0]
        });
        let (targets, options) =
            ([(at.clone(), Some(partition.replicas))].into(), ReassignmentOptions::default());
        anyhow::Ok(admin.alter_partition_reassignments(&targets, options).await?[&at].is_ok())
    };
    let outcome = timeout(REQUEST_TIMEOUT, is_accepted).await;
    ensure!(!matches!(outcome, Ok(Ok(true))), "an invalid change of {at} is accepted: {setting:?}");
    Ok(())
}
