//! `deletion-completes`: deleted topics and the entries of the trash leave when they are due, and deleted records
//! leave the disks.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use anyhow::{Result, bail, ensure};
use client::{Admin, ConfigResource, admin::ConfigChange};
use metadata::config::DELETED_TOPIC_RETENTION_MS;
use protocol::{Offset, Timestamp, TopicPartition};
use storage::trash::TrashClass;
use tokio::time::timeout;

use crate::{
    convergence::topic_id,
    env::true_time,
    nemesis::offline_damage::batches,
    observer::trash::EntryName,
    property::DELETION_COMPLETES,
    scenario::{checks::eventually, recovery::release_deleted_topics},
    workload::{
        tiered_topics::{EXPIRING, REQUEST_TIMEOUT, delete_records},
        trash::purge,
    },
    world::World,
};

/// The value of `ottla.deleted.topic.retention.ms` with which everything is due.
const RETENTION_MS: i64 = 1;

/// The time limit for the controller and the brokers to act.
const TIME_MAX: Duration = Duration::from_secs(90);

/// Deletes all records of an idle topic that has been through the faults, and waits until no replica has their
/// segments. While producers write, the next roll would hide a segment that stays.
async fn wait_until_records_are_freed(world: &World) -> Result<()> {
    // A tiered log deletes its local segments by other rules.
    if world.is_blind || world.bucket.is_some() {
        return Ok(());
    }

    let mut partitions = world.view.partitions();
    partitions.retain(|(at, _)| at.topic.as_str() == EXPIRING);
    for (at, _) in partitions {
        let admin = Admin::new(world.client().await?);
        let end = world.observer.last_stable_offset(&at);
        let before = BTreeMap::from([(at.clone(), end)]);
        let result = timeout(REQUEST_TIMEOUT, delete_records(world, &admin, &before)).await;

        // Only an acknowledged request promises anything.
        if matches!(&result, Ok(Ok(errors)) if errors.is_empty()) {
            eventually(DELETION_COMPLETES, TIME_MAX, async || check_freed(world, &at, end)).await?;
        }
    }
    Ok(())
}

/// Checks that no ISR member has a segment whose batches all precede `start`.
fn check_freed(world: &World, at: &TopicPartition, start: Offset) -> Result<()> {
    for id in world.view.isr_of(at) {
        let mut last_batches = BTreeMap::new();
        for (base_offset, segment, _) in batches(world.machine(id), at) {
            last_batches.insert(segment, base_offset);
        }

        if let Some((segment, _)) = last_batches.iter().find(|(_, last)| **last < start) {
            bail!("node {id} still has {}, although the log starts at {start}", segment.display());
        }
    }
    Ok(())
}

/// Ends the retention of the deleted topics in a healed cluster, and waits until they and all due entries
/// are gone. A topic whose deletion time the majority's clock may not have reached is purged instead.
/// One of which a disaster recovery has kept logs waits for the operator, who discards them.
/// Deleted records must be gone first.
pub(super) async fn wait_until_empty(world: &World) -> Result<()> {
    Box::pin(wait_until_records_are_freed(world)).await?;

    let now = majority_time_min(world);
    if world.is_blind || check_empty(world, now).is_ok() {
        return Ok(());
    }

    let cluster = world.client().await?;
    let change = ConfigChange::set(DELETED_TOPIC_RETENTION_MS, RETENTION_MS.to_string());
    let changes = BTreeMap::from([(ConfigResource::EveryBroker, vec![change])]);
    let results = Admin::new(cluster.clone()).incremental_alter_configs(&changes, false).await?;
    results.into_values().collect::<Result<(), _>>()?;

    let is_empty = async || -> Result<()> {
        Box::pin(release_deleted_topics(world, &[])).await?;

        let image = world.view.image();
        let ahead = image.deleted_topics().restorable().filter(|topic| topic.deleted_at > now);
        let ahead: Vec<_> = ahead.map(|topic| topic.id).collect();
        if !ahead.is_empty() {
            purge(world, &cluster, ahead).await?;
        }
        check_empty(world, now)
    };
    eventually(DELETION_COMPLETES, TIME_MAX, is_empty).await
}

/// The time that more than half of the nodes have certainly reached.
fn majority_time_min(world: &World) -> Timestamp {
    let voters = world.machines().iter().filter(|node| world.observer.is_clock_voter(node.id()));
    let mut lags_ms: Vec<_> = voters.map(|node| node.clock().vote_lag_ms()).collect();
    lags_ms.sort_unstable();

    Timestamp(true_time().0 - lags_ms.get(lags_ms.len() / 2).copied().unwrap_or(0))
}

/// Checks that no topic can be undeleted, and that no entry is left that was due at `now`.
fn check_empty(world: &World, now: Timestamp) -> Result<()> {
    let image = world.view.image();
    let restorable = image.deleted_topics().restorable().next().map(|topic| topic.name.clone());
    ensure!(restorable.is_none(), "the deleted topic {restorable:?} does not expire");

    for machine in world.brokers() {
        let set_aside = machine.config().set_aside_retention;
        let is_due = |entry: &PathBuf| {
            let Some(name) = EntryName::of(entry) else { return false };

            // The leader of an undeleted topic may lack the records of an entry that was not restored.
            let exists =
                topic_id(machine, entry).is_some_and(|id| image.topics().by_id(id).is_some());
            let retention_ms = match name.class() {
                TrashClass::DeletedTopic if !exists => Some(RETENTION_MS),
                TrashClass::DeletedTopic | TrashClass::PossibleLastCopy => {
                    set_aside.and_then(|kept| i64::try_from(kept.as_millis()).ok())
                }
                TrashClass::ChangedRetention => {
                    Some(image.retention_trash_ms(&machine.config().static_overrides))
                }
                TrashClass::UntilCommand => None,
            };
            name.time.zip(retention_ms).is_some_and(|(time, ms)| now.0 - time.0 > ms)
        };

        if let Some(entry) = machine.trash().into_iter().find(is_due) {
            bail!("node {} still has {}", machine.id(), entry.display());
        }
    }
    Ok(())
}
