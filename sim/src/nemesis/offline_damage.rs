//! Slips and decay that hit one partition's files while brokers are stopped. Each record keeps an intact copy.

use std::{
    ops::Range,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::Result;
use futures_util::future::join_all;
use protocol::{LeaderEpoch, Offset, TopicPartition, records::Batches};
use storage::disk::{Disk, Mode};
use tokio::time::{sleep, timeout};

use super::{
    TEARDOWN_DELAY,
    file_damage::{Damage, apply, files_in, wait_for_repair},
    log_uniform, random_duration,
    restart::stop_or_kill,
};
use crate::{
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::Machine,
    world::World,
};

/// The bits of a batch's leader epoch, which its CRC does not cover.
pub(crate) const EPOCH_BITS: Range<usize> = 96..128;

/// The least significant bit of the big-endian epoch.
pub(crate) const LOWEST_EPOCH_BIT: usize = EPOCH_BITS.end - 8;

/// How often, and for how long, a fault looks for the first batch of a new leader epoch.
const NEW_EPOCH_POLL_INTERVAL: Duration = Duration::from_millis(5);
const NEW_EPOCH_WAIT_MAX: Duration = Duration::from_secs(2);

/// The range of the time between the crash of a peer and that of the replica whose new epochs are damaged.
const FAILOVER_WAIT_MIN: Duration = Duration::from_millis(200);
const FAILOVER_WAIT_MAX: Duration = Duration::from_secs(3);

type Files = Vec<(PathBuf, Vec<u8>)>;

/// Makes one or two slips on the target, and often on a second replica. The target stops last and starts first, so
/// that it would lead.
pub(crate) async fn slip(world: &World, target: &Machine) -> Result<()> {
    let Some((partition, peers)) = pick_partition(world, target) else { return Ok(()) };
    let stops_all = task_rng().gen_bool(0.7);
    let peers: Vec<_> = peers
        .into_iter()
        .filter(|_| stops_all)
        .filter_map(|it| Some((it, it.try_reserve()?)))
        .collect();
    let machines: Vec<_> = [target].into_iter().chain(peers.iter().map(|(it, _)| *it)).collect();
    let backups: Vec<_> =
        machines.iter().map(|it| it.log_of(&partition).map(|log| read_files(it, &log))).collect();
    sleep(log_uniform(Duration::from_millis(10), Duration::from_secs(3))).await;
    let is_clean = task_rng().gen_bool(0.6);
    for machine in machines.iter().rev() {
        if is_clean && machine.serves() { stop_or_kill(machine).await } else { machine.kill() }
    }
    sleep(TEARDOWN_DELAY).await;
    let victims = task_rng().gen_range(1..=2);
    for (machine, backup) in machines.iter().zip(backups).take(victims) {
        if world.observer.has_intact_copies_without(&[target.id(), machine.id()]) {
            for _ in 0..task_rng().gen_range(1..=2) {
                slip_once(world, machine, &partition, backup.as_ref())?;
            }
        }
    }
    restart(world, &machines).await;
    Ok(())
}

fn slip_once(
    world: &World,
    machine: &Machine,
    partition: &TopicPartition,
    backup: Option<&Files>,
) -> Result<()> {
    let Some(log) = machine.log_of(partition) else { return Ok(()) };
    let (segments, log_dir) =
        (files_in(machine, &log, |it| it.ends_with(".log")), log.parent().unwrap_or(&log));
    let Some(pivot) = segments.choose(&mut task_rng()).map(|it| it.with_extension("")) else {
        return Ok(());
    };
    let damage_all = |files: Vec<PathBuf>, damage| {
        files.iter().try_for_each(|it| apply(world, machine, it, &damage))
    };
    let is_segment = |name: &str| name.starts_with('0');
    let (kind, loses_evidence) = (task_rng().gen_range(0..5), task_rng().gen_bool(0.5));
    match kind {
        0 => damage_all(
            files_in(machine, &log, |it| {
                if is_segment(it) { log.join(it) < pivot } else { loses_evidence }
            }),
            Damage::Deleted,
        )?,
        1 => damage_all(
            files_in(machine, &log, |it| {
                if is_segment(it) { log.join(it) > pivot } else { loses_evidence }
            }),
            Damage::Deleted,
        )?,
        2 => backup.map_or(Ok(()), |files| replace(world, machine, &log, &log, files))?,
        3 => {
            let other = machine.config().log_dirs.iter().find(|it| *it != log_dir);
            let to = other.map_or_else(|| log.clone(), |it| it.join(partition.to_string()));
            replace(world, machine, &log, &to, &read_files(machine, &log))?;
        }
        _ => {
            if let Some((_, path, bytes)) = batches(machine, partition).pop() {
                apply(
                    world,
                    machine,
                    &path,
                    &Damage::FlippedAt(8 * bytes.start + task_rng().gen_range(EPOCH_BITS)),
                )?;
            }
        }
    }
    if loses_evidence {
        damage_all(
            files_in(machine, log_dir, |it| it.contains("checkpoint") && task_rng().gen_bool(0.5)),
            Damage::Emptied,
        )?;
    }
    Ok(())
}

/// Kills replicas, and flips bits in their batches.
pub(super) async fn decay(world: &World, target: &Machine) -> Result<()> {
    match task_rng().gen_range(0..4) {
        0 => flip_new_epoch(world, target).await,
        1 => decay_everywhere(world, target).await,
        _ => flip_epoch_starts(world, target).await,
    }
}

/// Kills a peer, and soon afterwards the target. Then flips a bit in the first batch of the last leader epoch in each
/// of the target's logs. A random batch is rarely such a boundary, which often no checkpoint has yet.
async fn flip_epoch_starts(world: &World, target: &Machine) -> Result<()> {
    let Some((_, peers)) = pick_partition(world, target) else { return Ok(()) };
    let Some(peer) = peers.choose(&mut task_rng()).copied() else { return Ok(()) };
    let Some(_hold) = peer.try_reserve() else { return Ok(()) };

    peer.kill();
    sleep(log_uniform(FAILOVER_WAIT_MIN, FAILOVER_WAIT_MAX)).await;
    target.kill();
    sleep(TEARDOWN_DELAY).await;

    if world.observer.has_intact_copies_without(&[target.id()]) {
        for (partition, state) in world.view.partitions() {
            // Only a committed batch is sure to have another copy.
            if is_replicated_on(&state, target)
                && let Some((offset, path, bytes)) = last_epoch_start(target, &partition)
                && offset < world.observer.committed_end(&partition)
            {
                // Only the lowest bits give a plausible epoch.
                let bits = if has_recent_epochs(target, &partition) && task_rng().gen_bool(0.5) {
                    LOWEST_EPOCH_BIT..LOWEST_EPOCH_BIT + 3
                } else {
                    EPOCH_BITS.end..8 * bytes.len()
                };
                let bit = 8 * bytes.start + task_rng().gen_range(bits);
                apply(world, target, &path, &Damage::FlippedAt(bit))?;
            }
        }
    }

    restart(world, &[peer, target]).await;
    Ok(())
}

/// Whether a replica has a second copy of its latest leader epochs. A full disk or an older build may have left none.
fn has_recent_epochs(machine: &Machine, partition: &TopicPartition) -> bool {
    machine.log_of(partition).is_some_and(|log| {
        !files_in(machine, &log, |name| name.starts_with("recent-epochs-")).is_empty()
    })
}

/// The base offset, the file and the bytes of the first batch with the last leader epoch in a replica's active segment.
fn last_epoch_start(
    machine: &Machine,
    partition: &TopicPartition,
) -> Option<(Offset, PathBuf, Range<usize>)> {
    let log = machine.log_of(partition)?;
    let segment = files_in(machine, &log, |name| name.ends_with(".log")).pop()?;
    let bytes = machine.disk().look_at(&segment)?;

    let (mut epoch, mut first, mut position) = (None, None, 0);
    for (header, batch) in Batches::new(&bytes).map_while(Result::ok) {
        if epoch != Some(header.partition_leader_epoch) {
            epoch = Some(header.partition_leader_epoch);
            first = Some((header.base_offset, position..position + batch.len()));
        }
        position += batch.len();
    }
    first.map(|(offset, range)| (offset, segment, range))
}

/// Kills a partition's leader, and all other replicas as soon as its successor has appended. Then flips a bit in the
/// leader epoch of one replica's last batch, which is often the only batch of that epoch.
async fn flip_new_epoch(world: &World, target: &Machine) -> Result<()> {
    let Some((partition, peers)) = pick_partition(world, target) else { return Ok(()) };
    let Some(_holds) = peers.iter().map(|peer| peer.try_reserve()).collect::<Option<Vec<_>>>()
    else {
        return Ok(());
    };
    let machines: Vec<_> = [target].into_iter().chain(peers).collect();
    let leader = || {
        let id = world.view.leader_of(&partition)?;
        machines.iter().copied().find(|machine| machine.id() == id)
    };

    let former_epoch = world.view.leader_epoch_of(&partition);
    if let Some(leader) = leader() {
        leader.kill();
    }
    let first_append = async {
        while leader().and_then(|leader| last_epoch(leader, &partition)) <= former_epoch {
            sleep(NEW_EPOCH_POLL_INTERVAL).await;
        }
    };
    // An idle partition gets the damage in its old epoch.
    let _appended = timeout(NEW_EPOCH_WAIT_MAX, first_append).await;

    // The followers may or may not fetch the batch.
    sleep(log_uniform(Duration::from_micros(100), Duration::from_millis(20))).await;
    let victim = leader().filter(|_| task_rng().gen_bool(0.7)).unwrap_or(target);
    machines.iter().for_each(|machine| machine.kill());
    sleep(TEARDOWN_DELAY).await;

    // A higher bit would exceed the partition's leader epoch, which gives the damage away.
    let bit = LOWEST_EPOCH_BIT + task_rng().gen_range(0..3);
    if world.observer.has_intact_copies_without(&[target.id(), victim.id()])
        && let Some((_, path, bytes)) = batches(victim, &partition).pop()
    {
        apply(world, victim, &path, &Damage::FlippedAt(8 * bytes.start + bit))?;
    }

    restart(world, &machines).await;
    Ok(())
}

/// The leader epoch of the last batch in a replica's active segment.
fn last_epoch(machine: &Machine, partition: &TopicPartition) -> Option<LeaderEpoch> {
    let log = machine.log_of(partition)?;
    let segment = files_in(machine, &log, |name| name.ends_with(".log")).pop()?;
    let bytes = machine.disk().look_at(&segment)?;

    let (header, _) = Batches::new(&bytes).map_while(Result::ok).last()?;
    Some(header.partition_leader_epoch)
}

/// Kills all replicas of a partition, and flips a bit in a different batch of each.
pub(crate) async fn decay_everywhere(world: &World, target: &Machine) -> Result<()> {
    let Some((partition, peers)) = pick_partition(world, target) else { return Ok(()) };
    let Some(_holds) = peers.iter().map(|it| it.try_reserve()).collect::<Option<Vec<_>>>() else {
        return Ok(());
    };
    let machines: Vec<_> = [target].into_iter().chain(peers).collect();
    machines.iter().for_each(|it| it.kill());
    sleep(TEARDOWN_DELAY).await;
    let logs: Vec<_> = machines.iter().map(|it| batches(it, &partition)).collect();
    let mut common: Vec<_> = logs[0].iter().rev().take(20).map(|it| it.0).collect();
    common.retain(|offset| logs.iter().all(|log| log.iter().any(|it| it.0 == *offset)));
    common.shuffle(&mut task_rng());
    for ((machine, log), offset) in machines.iter().zip(&logs).zip(common) {
        for (_, path, bytes) in log.iter().filter(|it| it.0 == offset) {
            apply(
                world,
                machine,
                path,
                &Damage::FlippedAt(task_rng().gen_range(8 * bytes.start..8 * bytes.end)),
            )?;
        }
    }
    restart(world, &machines).await;
    Ok(())
}

/// Restarts a broker without its last log directory, and later with it.
pub(super) async fn forget_disk(world: &World, target: &Machine) {
    if target.config().log_dirs.len() < 2 || !target.serves() {
        return;
    }
    stop_or_kill(target).await;
    sleep(TEARDOWN_DELAY).await;
    target.mark_disk_damaged();
    world.observer.set_under_repair(target.id(), true);
    target.start_without_last_log_dir();
    sleep(random_duration()).await;
    target.kill();
    wait_for_repair(world, target).await;
}

/// A replicated partition of the target, with its other replicas.
fn pick_partition<'a>(
    world: &'a World,
    target: &Machine,
) -> Option<(TopicPartition, Vec<&'a Machine>)> {
    let mut partitions = world.view.partitions();
    partitions.retain(|(_, state)| is_replicated_on(state, target));
    let (name, state) = partitions.choose(&mut task_rng())?;
    Some((
        name.clone(),
        state
            .replicas
            .iter()
            .filter(|id| **id != target.id())
            .map(|id| world.machine(*id))
            .collect(),
    ))
}

/// Whether a partition has a replica on the target and one elsewhere, and is not being reassigned.
fn is_replicated_on(state: &metadata::Partition, target: &Machine) -> bool {
    state.replicas.len() > 1 && state.replicas.contains(&target.id()) && !state.is_reassigning()
}

async fn restart(world: &World, machines: &[&Machine]) {
    for machine in machines {
        machine.start();
        sleep(log_uniform(Duration::from_millis(10), Duration::from_secs(3))).await;
    }
    join_all(machines.iter().map(|it| wait_for_repair(world, it))).await;
}

/// The base offset, the file and the bytes of each batch.
pub(crate) fn batches(
    machine: &Machine,
    partition: &TopicPartition,
) -> Vec<(Offset, PathBuf, Range<usize>)> {
    let mut all = Vec::new();
    for path in machine
        .log_of(partition)
        .iter()
        .flat_map(|log| files_in(machine, log, |it| it.ends_with(".log")))
    {
        let (bytes, mut end) = (machine.disk().look_at(&path).unwrap_or_default(), 0);
        for (header, batch) in Batches::new(&bytes).map_while(Result::ok) {
            end += batch.len();
            all.push((header.base_offset, path.clone(), end - batch.len()..end));
        }
    }
    all
}

fn read_files(machine: &Machine, log: &Path) -> Files {
    let read = |path: PathBuf| Some((path.file_name()?.into(), machine.disk().look_at(&path)?));
    files_in(machine, log, |_| true).into_iter().filter_map(read).collect()
}

/// Deletes a partition's directory, and writes these files to `to`.
fn replace(world: &World, machine: &Machine, log: &Path, to: &Path, files: &Files) -> Result<()> {
    apply(world, machine, log, &Damage::Deleted)?;
    world.trace.note(format_args!("node {}: a copy is put at {}", machine.id(), to.display()));
    let disk = machine.files();
    disk.create_dir_all(to)?;
    for (name, bytes) in files {
        disk.open(&to.join(name), Mode::Write)?.write_all_at(bytes, 0)?;
    }
    Ok(disk.sync_file_system(to)?)
}
