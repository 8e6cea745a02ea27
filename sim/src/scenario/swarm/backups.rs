//! The swarm's backups. They are taken under faults, beside transactions, a pipeline, eager compaction and a purged
//! topic. In the end the cluster is destroyed, and one of them is restored into a new one, under the same faults.

use std::time::Duration;

use anyhow::{Context, Result};
use futures_util::future::join3;

use super::{Feature, Part, Site, Stage};
use crate::{
    entity::{Rng, task_rng},
    property::BACKUP_IS_WHOLE,
    scenario::{
        backup_checks::{check_and_restore, create_settings},
        checks::as_violation,
        three_brokers_and_controllers,
    },
    workload::{Flush, backups::Backups, purged_topic::PurgedTopic, registry},
};

/// Takes backups until the faults end, and then one that must be complete and consistent.
pub(super) async fn take(part: &Part<'_>) -> Result<()> {
    let backups = part.backups.context("no backups")?;
    Box::pin(create_settings(&part.world, &part.cluster)).await?;
    let topic = PurgedTopic::create(&part.world, part.faults.flush).await?;
    let purge_pause_max = Duration::from_millis(task_rng().gen_range(200..2_000));

    part.wait_for(Stage::Faults).await;
    let (failed_commits, (), ()) = join3(
        topic.run(purge_pause_max, part.stop),
        Box::pin(backups.run(part.stop)),
        part.wait_for(Stage::Healed),
    )
    .await;
    *backups.failed_commits.lock() = failed_commits;

    part.wait_for(Stage::Quiet).await;
    as_violation(BACKUP_IS_WHOLE, backups.take_whole().await)
}

pub(super) async fn restore(site: &Site, backups: &Backups) -> Result<()> {
    let mut spec = three_brokers_and_controllers(1);
    if site.plan.has(Feature::Security) {
        spec = spec.with_security();
    }
    if site.plan.has(Feature::Registry) {
        spec = spec.with(registry::LISTENER);
    }

    // The new cluster's internal topics do not sync every record.
    let mut faults = site.faults.clone();
    faults.flush = Flush::Sometime;

    // The restored dynamic configs are valid beside the source's static ones.
    Box::pin(check_and_restore(backups, spec.with_drawn_settings(""), Some(faults))).await
}
