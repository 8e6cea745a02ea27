//! Liveness checks: the state that a cluster must reach within a time limit once faults end.
//!
//! These checks read every log, so they also verify that no replica copied a corrupt batch
//! (`no-corruption-replicated`, planted bug `FollowerSkipsCrcCheck`).

mod tiered_storage;

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result};
use bytes::Bytes;
use client::{Admin, Cluster, Isolation, OffsetSpec};
use protocol::{
    BrokerId, Offset, ProducerId, TopicId, TopicPartition,
    records::{Batch, BatchHeader, Batches, ControlRecord, Record, validate},
};
use storage::{
    disk::{Disk, Mode},
    formats,
    trash::TrashClass,
};
use tokio::time::{Instant, sleep, timeout};

pub(crate) use self::tiered_storage::wait_for_tiering;
use crate::{
    cluster_view::ClusterView,
    machine::Machine,
    observer::{transactions::Transactions, trash::EntryName},
    property::{
        CONTROLLER_ELECTED, DELETION_COMPLETES, LEADERS_ELECTED, LSO_ADVANCES,
        NO_CORRUPTION_REPLICATED, PUBLISHED_PREFIX, REPLICAS_CONVERGE, Violation,
    },
    world::World,
};

/// The time limit for elections, failure detection and catch-up together.
const TIME_MAX: Duration = Duration::from_secs(90);

/// The maximum decompressed size of a batch.
const BATCH_BYTES_MAX: usize = 1 << 20;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Waits until the cluster has converged. Producers may still be running.
///
/// Workloads check the progress of clients, and [`wait_for_quiescence`] checks high watermarks.
///
/// # Errors
/// A [`Violation`].
pub(crate) async fn wait_for_convergence(world: &World) -> Result<()> {
    wait_for(world, check_converged).await
}

/// Waits until every partition has a leader and a full ISR. It does not compare the logs, which is costly while
/// producers write.
pub(crate) async fn wait_for_replication(world: World) -> Result<()> {
    wait_for(&world, |world| check_leaders(&world.view).and_then(|()| check_full_isrs(&world.view)))
        .await
}

/// Like [`wait_for_convergence`], and also waits until every replica's high watermark has reached
/// its log end offset. Producers must have stopped.
///
/// # Errors
/// A [`Violation`].
pub(crate) async fn wait_for_quiescence(world: &World) -> Result<()> {
    wait_for(world, |world| check_converged(world).and_then(|()| check_all_committed(&world.view)))
        .await
}

/// Waits until every transaction has ended in the committed logs and the cluster is quiescent. Then
/// each leader must report its high watermark as its last stable offset. Producers must have
/// stopped; their open transactions time out.
pub(crate) async fn wait_for_transactions(world: &World, cluster: &Cluster) -> Result<()> {
    let check_all_ended =
        |world: &World| world.observer.transactions(Transactions::check_all_ended);
    wait_for(world, |world| {
        check_all_ended(world)?;
        world.observer.check_restored_transactions_ended()?;
        check_converged(world)?;
        check_all_committed(&world.view)
    })
    .await?;
    let ends = world.view.partitions().into_iter().map(|(at, _)| (at, OffsetSpec::End)).collect();
    let admin = Admin::new(cluster.clone());
    // In this order, an append between the two requests cannot cause a false alarm.
    let high_watermarks = admin.list_offsets(&ends, Isolation::ReadUncommitted).await?;
    let stable = admin.list_offsets(&ends, Isolation::ReadCommitted).await?;
    for ((at, stable), end) in stable.into_iter().zip(high_watermarks.into_values()) {
        let (stable, end) = (stable.offset, end.offset);
        if stable < end && !world.is_blind {
            let details = format!(
                "no transaction is open, but the last stable offset is {stable:?} of {end:?}"
            );
            return Err(Violation { property: LSO_ADVANCES, partition: Some(at), details }.into());
        }
    }
    Ok(())
}

async fn wait_for(
    world: &World,
    check_converged: impl Fn(&World) -> Result<(), Violation>,
) -> Result<()> {
    let deadline = Instant::now() + TIME_MAX;
    while let Err(violation) = check_converged(world) {
        if Instant::now() >= deadline {
            world.trace.note(format_args!("not converged: {violation}"));
            return if world.is_blind { Ok(()) } else { Err(violation.into()) };
        }
        sleep(POLL_INTERVAL).await;
    }
    if !world.is_blind {
        check_active_controller(world).await?;
        if let Err(error) = world.wait_for_metadata_propagation().await {
            let details = format!("a broker still serves stale metadata: {error:#}");
            return Err(Violation { property: PUBLISHED_PREFIX, partition: None, details }.into());
        }
    }
    world.trace.note("converged");
    Ok(())
}

fn check_converged(world: &World) -> Result<(), Violation> {
    check_leaders(&world.view)?;
    check_full_isrs(&world.view)?;
    // A blind run ignores the remaining checks, and reading the logs is expensive.
    if world.is_blind {
        return Ok(());
    }
    check_no_stray_logs(world)?;
    check_logs_equal(world)
}

/// Only a controller that currently has a quorum responds to DescribeQuorum.
async fn check_active_controller(world: &World) -> Result<(), Violation> {
    let request = async { Ok(Admin::new(world.client().await?).describe_quorum().await?) };
    let result: Result<_> =
        timeout(TIME_MAX, request).await.unwrap_or_else(|elapsed| Err(elapsed.into()));
    result.map(drop).map_err(|error| {
        let details = format!("no controller is active: {error:#}");
        Violation { property: CONTROLLER_ELECTED, partition: None, details }
    })
}

fn check_leaders(view: &ClusterView) -> Result<(), Violation> {
    for (at, partition) in view.partitions() {
        if partition.leader.is_none() {
            let details = format!("no leader: {partition:?}");
            return Err(Violation { property: LEADERS_ELECTED, partition: Some(at), details });
        }
    }
    Ok(())
}

fn check_full_isrs(view: &ClusterView) -> Result<(), Violation> {
    for (at, partition) in view.partitions() {
        if partition.isr.len() != partition.replicas.len() || partition.is_reassigning() {
            let details = format!("under-replicated or still moving: {partition:?}");
            return Err(Violation { property: REPLICAS_CONVERGE, partition: Some(at), details });
        }
    }
    Ok(())
}

/// Checks that every replica's high watermark has reached its log end offset.
pub(crate) fn check_all_committed(view: &ClusterView) -> Result<(), Violation> {
    for (at, partition) in view.partitions() {
        let mut replicas = partition.replicas.iter();
        if let Some(lagging) = replicas.find(|broker| !view.is_committed_on(&at, **broker)) {
            let details =
                format!("the high watermark of node {lagging} is below its log end offset");
            return Err(Violation { property: REPLICAS_CONVERGE, partition: Some(at), details });
        }
    }
    Ok(())
}

/// Checks that the logs of deleted topics and moved replicas are out of service, also on brokers that
/// were offline at the time, and that every move between log directories has ended. No log of an
/// existing topic may wait in the trash for an operator.
fn check_no_stray_logs(world: &World) -> Result<(), Violation> {
    let (image, partitions) = (world.view.image(), world.view.partitions());
    for machine in world.brokers() {
        let assigned = partitions.iter().filter(|(_, one)| one.replicas.contains(&machine.id()));
        let assigned: BTreeSet<String> = assigned.map(|(at, _)| at.to_string()).collect();
        let is_left_over = |log: &PathBuf| {
            let name = log.file_name().unwrap_or_default().to_string_lossy();
            match name.rsplit_once('-').map_or("", |(_, suffix)| suffix) {
                "delete" | "future" | "source" => true,
                index => index.parse::<u32>().is_ok() && !assigned.contains(&*name),
            }
        };
        // The older copy on a disk that was left out does wait there.
        let is_stray = |entry: &PathBuf| {
            let awaits_command = EntryName::of(entry)
                .is_some_and(|name| name.class() == TrashClass::UntilCommand && !name.is_kept());
            awaits_command
                && !machine.has_left_out_a_log_dir()
                && topic_id(machine, entry).is_some_and(|id| image.topics().by_id(id).is_some())
        };
        let left_over = machine.logs().into_iter().find(is_left_over);
        if let Some(log) = left_over.or_else(|| machine.trash().into_iter().find(is_stray)) {
            let (id, log) = (machine.id(), log.display());
            let details = format!("node {id} still has log {log}, which is not assigned to it");
            return Err(Violation { property: DELETION_COMPLETES, partition: None, details });
        }
    }
    Ok(())
}

/// The topic id that a log's directory records.
pub(crate) fn topic_id(machine: &Machine, log: &Path) -> Option<TopicId> {
    let path = log.join(formats::PARTITION_METADATA);
    let file = machine.files().open(&path, Mode::Read).ok()?;
    let mut bytes = vec![0; usize::try_from(file.len().ok()?).ok()?];
    file.read_at(&mut bytes, 0).ok()?;
    formats::parse_topic_id(&path, &bytes).ok()
}

fn check_logs_equal(world: &World) -> Result<(), Violation> {
    for (at, partition) in world.view.partitions() {
        // Replicas compact independently, so compacted logs are compared in a normal form.
        let config = world.topic_config(&at.topic);
        let is_compacted = world.observer.was_compacted(&at);
        let read = |id: &BrokerId| {
            let log = read_log(world.machine(*id), &at);
            (*id, if is_compacted { log.and_then(|log| compacted(&log)) } else { log })
        };
        let mut logs: BTreeMap<BrokerId, Result<Vec<u8>>> =
            partition.replicas.iter().map(read).collect();
        if config.retention_bytes.is_some() {
            trim_to_common_start(&mut logs, world.observer.first_matching_offset(&at));
        }
        let mut logs = logs.into_iter();
        let Some((first, expected)) = logs.next() else { continue };
        for (other, log) in logs {
            let is_equal = matches!((&expected, &log), (Ok(expected), Ok(log)) if expected == log);
            if !is_equal {
                let size = |log: &Result<Vec<u8>>| match log {
                    Ok(log) => format!("{} bytes", log.len()),
                    Err(error) => format!("{error:#}"),
                };
                let details = format!(
                    "logs differ: node {first} has {}, node {other} has {}",
                    size(&expected),
                    size(&log)
                );
                return Err(Violation {
                    property: REPLICAS_CONVERGE,
                    partition: Some(at),
                    details,
                });
            }
        }
        // Compacted logs were already decoded record by record.
        let whole = expected.ok().filter(|_| !is_compacted);
        if let Some(details) = whole.and_then(|log| find_corruption(&log)) {
            return Err(Violation {
                property: NO_CORRUPTION_REPLICATED,
                partition: Some(at),
                details,
            });
        }
    }
    Ok(())
}

/// Trims the logs to the highest first offset, because replicas apply retention independently. Also
/// trims the batches before `deleted_end`, which no replica serves, but a segment may still hold.
fn trim_to_common_start(logs: &mut BTreeMap<BrokerId, Result<Vec<u8>>>, deleted_end: Offset) {
    let first = |log: &Vec<u8>| BatchHeader::parse(log).ok().map(|first| first.base_offset);
    let latest = logs.values().flatten().filter_map(first).max();
    for log in logs.values_mut().flatten() {
        let trimmed = Batches::new(log).map_while(Result::ok);
        let trimmed = trimmed.take_while(|(header, _)| {
            Some(header.base_offset) < latest || header.next_offset() <= deleted_end
        });
        let length = trimmed.map(|(_, batch)| batch.len()).sum::<usize>();
        log.drain(..length);
    }
}

/// The normal form of a compacted log: its end offset, the latest committed record of every key
/// unless that is a tombstone, and the records of open transactions. Compaction does not change it.
fn compacted(log: &[u8]) -> Result<Vec<u8>> {
    let (mut committed, mut end) = (Vec::new(), Offset(0));
    let mut open = BTreeMap::<ProducerId, Vec<Record>>::new();
    for batch in Batches::new(log) {
        let (header, bytes) = batch?;
        end = header.next_offset();
        let batch = Batch::decode(&Bytes::copy_from_slice(bytes), BATCH_BYTES_MAX)?;
        if header.attributes.is_control() {
            if let Some(ControlRecord::EndTransaction(marker)) = ControlRecord::from_batch(&batch)?
            {
                let ended = open.remove(&header.producer_id).filter(|_| marker.committed);
                committed.extend(ended.into_iter().flatten());
            }
            continue;
        }
        let records = match header.attributes.is_transactional() {
            true => open.entry(header.producer_id).or_default(),
            false => &mut committed,
        };
        for record in batch.owned_records() {
            records.push(record?);
        }
    }
    committed.sort_by_key(|record| record.offset);
    let latest: BTreeMap<_, _> = committed.iter().map(|record| (&record.key, record)).collect();
    let latest = latest.into_values().filter(|record| record.value.is_some());
    let mut normal_form = end.0.to_be_bytes().to_vec();
    for Record { offset, key, value, .. } in latest.chain(open.values().flatten()) {
        normal_form.extend(offset.0.to_be_bytes());
        normal_form.extend(key.iter().chain(value).flatten());
    }
    Ok(normal_form)
}

/// Describes any corruption in a log that all replicas share. Faults corrupt only one replica,
/// whose disk has been replaced by now, so remaining corruption was replicated.
fn find_corruption(log: &[u8]) -> Option<String> {
    Batches::new(log).find_map(|batch| match batch {
        Ok((header, batch)) => {
            let error = validate(batch).err()?;
            Some(format!(
                "all replicas have a corrupt batch at offset {}: {error}",
                header.base_offset
            ))
        }
        Err(error) => Some(format!("all replicas have a corrupt log: {error}")),
    })
}

/// Concatenates the segments of a replica.
fn read_log(machine: &Machine, of: &TopicPartition) -> Result<Vec<u8>> {
    let files = machine.files();
    let directory = machine.log_of(of).context("no log directory for the partition")?;
    let entries = files.list(&directory).context("listing the partition's directory")?;
    let segments = entries.into_iter().map(|entry| directory.join(entry.name));
    let is_segment = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "log");
    let mut log = Vec::new();
    for path in segments.filter(is_segment) {
        let file = files.open(&path, Mode::Read)?;
        let start = log.len();
        log.resize(start + usize::try_from(file.len()?)?, 0);
        let mut at = start;
        while at < log.len() {
            match file.read_at(&mut log[at..], u64::try_from(at - start)?)? {
                0 => break,
                count => at += count,
            }
        }
    }
    Ok(log)
}
