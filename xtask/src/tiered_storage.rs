//! Tests of tiered storage on real nodes with MinIO: a short one with the `ottla` commands, and
//! [`long_retention`] with real clients, faults and a restore.

mod clients;
pub(crate) mod long_retention;
mod site;
pub(crate) mod stores;

use crate::step::{Outcome, StepContext};
use anyhow::{Context, Result, ensure};
use site::{Site, TOPIC};

/// Settings with which segments are copied and deleted within a second, and manifests have pages.
pub(crate) const FAST_TIERING_SETTINGS: [&str; 7] = [
    "log.retention.check.interval.ms=500",
    "remote.log.manager.task.interval.ms=200",
    "remote.log.manager.task.retry.backoff.ms=200",
    "remote.log.manager.task.retry.backoff.max.ms=1000",
    "ottla.remote.offsets.interval.ms=500",
    "ottla.remote.orphan.grace.ms=5000",
    "ottla.remote.page.segments=8",
];

/// Lines of 1000 bytes that fill two segments.
const LINES: usize = 2500;

/// One node copies records to the bucket, serves them from there, and deletes them with their topic.
pub(crate) fn round_trip(context: &mut StepContext<'_>) -> Result<Outcome> {
    let site = match Site::start(context, "s3", 1) {
        Ok(site) => site,
        Err(error) => return Outcome::skip_if_missing(error),
    };
    let directory = site.directory.clone();
    let objects =
        copy_read_and_delete(site).with_context(|| format!("see {}", directory.display()))?;
    Ok(Outcome::Passed(format!("{LINES} records, {objects} objects")))
}

/// Returns the number of objects before the deletion.
fn copy_read_and_delete(mut site: Site) -> Result<usize> {
    site.check_doctor()?;
    site.create_topic("--partitions 1 --config local.retention.bytes=1")?;
    let lines: String = (0..LINES).map(|line| format!("{line:01000}\n")).collect();
    site.cli().run_with_input(&format!("produce {TOPIC}"), &lines)?;
    site.wait_for_tiers("the copied segments have left the disk", |it| {
        it.is_copied() && it.local_start_offset == it.tiered_offset
    })?;

    let (objects, reads) = (site.store.object_keys()?.len(), site.store_requests("GET"));
    let consumed = site.cli().run(&format!("consume {TOPIC} --from-beginning --exit"))?;
    ensure!(consumed == lines, "the {} consumed records differ", consumed.lines().count());
    ensure!(objects > 0 && site.store_requests("GET") > reads, "the bucket was not read");

    site.delete_topic()?;
    site.check_secrecy()?;
    site.cluster.stop()?;
    Ok(objects)
}
