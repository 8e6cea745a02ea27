//! A file of a replica is deleted, emptied, cut, flipped, unreadable or rolled back, and the broker must repair it.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Result, anyhow};
use client::cluster::Pool;
use protocol::{
    ErrorCode, Offset, TopicId, TopicPartition, api::scrub_replica::ScrubReplicaRequest,
};
use storage::{
    disk::{Disk, Mode},
    formats::{JOURNAL_FILES, PARTITION_METADATA},
};
use tokio::time::{sleep, timeout};

use super::{
    TEARDOWN_DELAY, kill::crash_during_disk_change, log_uniform, poll_until, random_duration,
    restart::stop_or_kill,
};
use crate::{
    convergence::topic_id,
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    property::{DAMAGE_REPAIRED, Violation},
    workload::{churn, tiered_topics::RECREATED},
    world::World,
};

/// The time limit for a repair once all faults are healed.
pub(crate) const REPAIR_TIME_MAX: Duration = Duration::from_secs(90);

const SCRUB_PAUSE: Duration = Duration::from_millis(500);

/// The topics that workloads delete and create again. Each has several replicas, so its logs may lose their ids.
const RECREATED_TOPICS: [&str; 2] = [churn::NAME, RECREATED];

/// How long a stopped broker waits for the recreation of a topic, and how often it is looked for.
const RECREATION_WAIT_MAX: Duration = Duration::from_secs(10);
const RECREATION_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A way to damage a file.
#[derive(Clone, Debug)]
pub(crate) enum Damage {
    Deleted,
    Emptied,
    Cut,
    Flipped,
    /// This bit is flipped.
    FlippedAt(usize),
    /// Reads of one sector fail.
    Unreadable,
    /// The file has this earlier content again.
    RolledBack(Vec<u8>),
}

/// Damages a file, and often others of its log, while the broker runs or is down. The fault lasts
/// until a scrub finds no damage.
pub(super) async fn inject(world: &World, target: &Machine) -> Result<()> {
    if !logs_of_recreated_topics(world, target).is_empty() && task_rng().gen_bool(0.5) {
        return damage_outdated_logs(world, target).await;
    }

    let Some(path) = pick_file(target) else { return Ok(()) };
    let damage = match task_rng().gen_range(0..6) {
        0 => Damage::Deleted,
        1 => Damage::Emptied,
        2 => Damage::Cut,
        3 => Damage::Flipped,
        4 if path.extension().is_some_and(|it| it != "v1") => Damage::Unreadable,
        _ => {
            let earlier = target.disk().look_at(&path).unwrap_or_default();
            sleep(log_uniform(Duration::from_millis(10), Duration::from_secs(10))).await;
            Damage::RolledBack(earlier)
        }
    };
    match task_rng().gen_range(0..4) {
        0 => target.kill(),
        1 if target.serves() => stop_or_kill(target).await,
        _ => {}
    }
    apply(world, target, &path, &damage)?;
    let neighbours = files_in(target, path.parent().unwrap_or(&path), |name| name.starts_with('0'));
    while task_rng().gen_bool(0.4)
        && let Some(path) = neighbours.choose(&mut task_rng())
    {
        apply(world, target, path, &Damage::Flipped)?;
    }
    // The broker may find the damage by itself, and may crash during the repair.
    sleep(TEARDOWN_DELAY + random_duration()).await;
    if target.is_running() && task_rng().gen_bool(0.3) {
        crash_during_disk_change(target, simdisk::Crash::Process).await;
    }
    wait_for_repair(world, target).await;
    Ok(())
}

/// Keeps a broker down until a new topic has the name of one of its logs. That log then loses its topic id, so only
/// its other files tell it from the new topic's.
async fn damage_outdated_logs(world: &World, target: &Machine) -> Result<()> {
    target.kill();
    sleep(TEARDOWN_DELAY).await;

    let outdated = || {
        let mut logs = logs_of_recreated_topics(world, target);
        logs.retain(|(log, current)| topic_id(target, log).is_some_and(|id| id != *current));
        logs
    };
    poll_until(RECREATION_WAIT_MAX, RECREATION_POLL_INTERVAL, || !outdated().is_empty()).await;

    // Another fault may have started the broker.
    if !target.is_running() {
        for (log, _) in outdated() {
            let damage = if task_rng().gen_bool(0.5) { Damage::Deleted } else { Damage::Emptied };
            apply(world, target, &log.join(PARTITION_METADATA), &damage)?;
        }
        target.start();
    }

    wait_for_repair(world, target).await;
    Ok(())
}

/// A broker's logs with the name of one of the [`RECREATED_TOPICS`], each with the id of the topic that has it now.
fn logs_of_recreated_topics(world: &World, target: &Machine) -> Vec<(PathBuf, TopicId)> {
    let image = world.view.image();
    let mut logs = Vec::new();
    for topic in RECREATED_TOPICS.into_iter().filter_map(|name| image.topics().get(name)) {
        for (partition, _) in topic.partitions().filter(|(_, state)| state.replicas.len() > 1) {
            let at = TopicPartition { topic: topic.name.clone(), partition };
            logs.extend(target.log_of(&at).map(|log| (log, topic.id)));
        }
    }
    logs
}

/// A partition's directory, a file in it, or a checkpoint or the journal of its log directory. Each kind
/// of file is equally likely, and the latest file of a kind is the likeliest.
fn pick_file(target: &Machine) -> Option<PathBuf> {
    let mut rng = task_rng();
    let is_partition =
        |log: &PathBuf| log.to_string_lossy().ends_with(|c: char| c.is_ascii_digit());
    let logs: Vec<_> = target.logs().into_iter().filter(is_partition).collect();
    let log = logs.choose(&mut rng)?;
    let files = match rng.gen_range(0..10) {
        0 => files_in(target, log.parent()?, |name| {
            name.contains("checkpoint") || JOURNAL_FILES.contains(&name)
        }),
        1 if rng.gen_bool(0.5) => return Some(log.clone()),
        1..5 => files_in(target, log, |name| name.ends_with(".log")),
        _ => {
            let all = files_in(target, log, |name| !name.ends_with(".log"));
            let mut kinds: Vec<_> = all.iter().map(|path| path.extension()).collect();
            kinds.sort();
            kinds.dedup();
            let kind = *kinds.choose(&mut rng)?;
            all.iter().filter(|path| path.extension() == kind).cloned().collect()
        }
    };
    if rng.gen_bool(0.4) { files.last() } else { files.choose(&mut rng) }.cloned()
}

/// The selected files of a directory, in the order of their names.
pub(crate) fn files_in(
    machine: &Machine,
    directory: &Path,
    is_selected: impl Fn(&str) -> bool,
) -> Vec<PathBuf> {
    let select = |names: &mut dyn DoubleEndedIterator<Item = &str>| {
        names.filter(|name| is_selected(name)).map(|name| directory.join(name)).collect()
    };
    machine.disk().look_at_names(directory, select).unwrap_or_default()
}

/// Damages a file durably, if it still exists. A directory is deleted, whatever the damage.
pub(crate) fn apply(world: &World, target: &Machine, path: &Path, damage: &Damage) -> Result<()> {
    let is_directory = target.disk().look_at_names(path, |_| ()).is_some();
    let length = target.disk().look_at(path).map(|bytes| bytes.len());
    let Some(length) = length.or_else(|| is_directory.then_some(0)) else { return Ok(()) };
    target.mark_disk_damaged();
    world.observer.set_under_repair(target.id(), true);
    let (files, at) = (target.files(), task_rng().gen_range(0..length.max(1)));
    let rewrite = |length: usize, bytes: &[u8]| {
        let file = files.open(path, Mode::Write)?;
        file.truncate(length as u64)?;
        file.write_all_at(bytes, 0)?;
        file.sync_data()
    };
    let name = match if is_directory { &Damage::Deleted } else { damage } {
        Damage::Deleted => {
            if is_directory {
                files.remove_dir_all(path)?
            } else {
                files.remove_file(path)?
            }
            files.sync_dir(path.parent().unwrap_or(path))?;
            "deleted".to_owned()
        }
        Damage::Emptied => rewrite(0, &[]).map(|()| "emptied".to_owned())?,
        Damage::Cut => rewrite(at, &[]).map(|()| format!("cut to {at} of {length} bytes"))?,
        Damage::Flipped | Damage::Unreadable if length == 0 => return Ok(()),
        Damage::Unreadable => files
            .make_unreadable(path, at)
            .map(|()| format!("unreadable at byte {at} of {length}"))?,
        Damage::FlippedAt(bit) => files
            .flip_bit(path, *bit)
            .map(|()| format!("flipped in bit {} of byte {}", bit % 8, bit / 8))?,
        Damage::Flipped => {
            let bit = task_rng().gen_range(0..8);
            files.flip_bit(path, 8 * at + bit)?;
            format!("flipped in bit {bit} of byte {at} of {length}")
        }
        Damage::RolledBack(earlier) => rewrite(0, earlier)
            .map(|()| format!("rolled back from {length} to {} bytes", earlier.len()))?,
    };
    world.trace.note(format_args!("node {}: {} is {name}", target.id(), path.display()));
    Ok(())
}

/// Waits until all brokers have repaired their damage.
///
/// # Errors
/// A [`Violation`].
pub(crate) async fn expect_repaired(world: &World) -> Result<()> {
    for machine in world.brokers() {
        if timeout(REPAIR_TIME_MAX, wait_for_repair(world, machine)).await.is_err()
            && !world.is_blind
            && let Err(error) = scrub(world, machine).await
        {
            let details = format!("node {}: {error:#}", machine.id());
            return Err(Violation { property: DAMAGE_REPAIRED, partition: None, details }.into());
        }
    }
    Ok(())
}

/// Scrubs a broker until it has no damage. Restarts it if it exits: a missing file may fail its log
/// directory.
pub(super) async fn wait_for_repair(world: &World, target: &Machine) {
    while world.observer.is_under_repair(target.id()) {
        if !target.is_running() {
            sleep(TEARDOWN_DELAY).await;
            target.start();
        }
        if target.serves() && scrub(world, target).await.is_ok() {
            world.trace.note(format_args!("node {}: repaired", target.id()));
            return world.observer.set_under_repair(target.id(), false);
        }
        sleep(SCRUB_PAUSE).await;
    }
}

/// Fails unless all replicas on the broker are intact and in sync.
pub(crate) async fn scrub(world: &World, target: &Machine) -> Result<()> {
    let connection = Pool::new(world.client().await?).connection(target.id()).await?;
    let (image, id, mut failure) = (world.view.image(), target.id(), None);
    for topic in image.topics().iter() {
        for (partition_index, state) in
            topic.partitions().filter(|(_, it)| it.replicas.contains(&id))
        {
            let name = format!("{}-{partition_index}", topic.name);
            let is_adding = state.adding_replicas.contains(&id);
            if !(state.isr.contains(&id) || is_adding)
                || state.damage.iter().any(|it| it.broker == id)
            {
                failure = Some(anyhow!("{name} is {state:?}"));
            }
            let mut request =
                ScrubReplicaRequest { topic_id: topic.id, partition_index, ..Default::default() };
            while request.offset >= Offset(0) {
                let response = connection.call(&request).await?;
                // The other errors are those of a replica that was just added or removed.
                if response.error_code == ErrorCode::KafkaStorageError
                    || !response.damaged_ranges.is_empty()
                {
                    failure = Some(anyhow!("the scrub of {name} returns {response:?}"));
                }
                request.offset = response.next_offset;
            }
        }
    }
    failure.map_or(Ok(()), Err)
}
