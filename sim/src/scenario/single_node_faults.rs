//! Directed scenarios on a single node: one storage fault, at the worst moment.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use client::{Cluster, ProducerOptions};
use protocol::{Offset, TopicPartition, records::Batches};
use simdisk::Crash;
use storage::disk::{Disk, read_file};
use tokio::time::sleep;

use super::partition_fixture::send;
use crate::{
    cluster_spec::ClusterSpec,
    entity::{Rng, task_rng},
    workload::{Flush, consume::read_log, create_topic},
    world::World,
};

/// The delivery timeout, which ends a send that the node rejects.
const DELIVERY_TIME_MAX: Duration = Duration::from_secs(5);

/// The acknowledged values of one partition, in order.
type Written = Vec<Bytes>;

/// Without a journal, each acknowledgement depends on a segment's sync.
pub(super) fn with_or_without_journal() -> ClusterSpec {
    let spec = ClusterSpec::single();
    if task_rng().gen_bool(0.5) { spec.with("ottla.log.journal.bytes=0") } else { spec }
}

/// A crash at any disk operation during recovery loses nothing.
pub(super) async fn crash_during_recovery_loses_nothing(world: World) -> Result<()> {
    world.start().await?;
    let (cluster, partition) = one_partition(&world, Flush::BeforeAcknowledging).await?;
    let mut written = write(&world, &cluster, &partition, 0..100).await?;
    for round in 0..10 {
        world.single_machine().lose_power();
        sleep(Duration::from_millis(10)).await;
        for _ in 0..4 {
            world.single_machine().start();
            let changes = task_rng().gen_range(0..30);
            let crash = if task_rng().gen_bool(0.5) { Crash::Process } else { Crash::Power };
            world.single_machine().crash_while_starting(changes, crash).await?;
            sleep(Duration::from_millis(10)).await;
        }
        world.start().await?;
        let first = 100 + 10 * round;
        written.extend(write(&world, &cluster, &partition, first..first + 10).await?);
    }
    expect_log(&world, &cluster, &partition, &written).await
}

/// A crash at any point of the first start does not prevent the next start.
pub(super) async fn crash_during_format_is_recoverable(world: World) -> Result<()> {
    for _ in 0..5 {
        world.single_machine().start();
        let changes = task_rng().gen_range(0..12);
        let crash = if task_rng().gen_bool(0.5) { Crash::Process } else { Crash::Power };
        world.single_machine().crash_while_starting(changes, crash).await?;
        sleep(Duration::from_millis(10)).await;
    }
    world.start().await?;
    let (cluster, partition) = one_partition(&world, Flush::Sometime).await?;
    let written = write(&world, &cluster, &partition, 0..10).await?;
    world.single_machine().stop().await?;
    world.start().await?;
    expect_log(&world, &cluster, &partition, &written).await
}

/// The log directory already exists, created by an operator or by a first start that was killed.
/// Its directory entry is not synced yet, and every synced file inside depends on that entry.
pub(super) async fn existing_log_dir_survives_power_loss(world: World) -> Result<()> {
    world.single_machine().files().create_dir_all(Path::new("/data"))?;
    world.start().await?;
    let (cluster, partition) = one_partition(&world, Flush::BeforeAcknowledging).await?;
    let written = write(&world, &cluster, &partition, 0..10).await?;
    world.single_machine().lose_power();
    world.start().await?;
    expect_log(&world, &cluster, &partition, &written).await
}

/// Produce works again once space is freed, and no acknowledged record is lost.
pub(super) async fn full_disk_rejects_produce_and_serves_fetch(world: World) -> Result<()> {
    world.start().await?;
    let (cluster, partition) = one_partition(&world, Flush::Sometime).await?;
    let mut written = write(&world, &cluster, &partition, 0..50).await?;

    let disk = world.single_machine().disk();
    // Free space is below the node's reserve, or so low that writes hit ENOSPC before the node's
    // next free-space check.
    disk.limit_free_space(task_rng().gen_range(0..20_000));
    world.trace.note("the disk is full");
    if task_rng().gen_bool(0.5) {
        sleep(Duration::from_secs(3)).await;
    }
    let mut accepted = 0;
    while let Ok(values) = write(&world, &cluster, &partition, 50 + accepted..51 + accepted).await {
        written.extend(values);
        accepted += 1;
        ensure!(accepted < 1_000, "a full disk never rejects a produce");
    }
    world.trace.note(format_args!("produce rejected after {accepted} more records"));
    let log = read_log(&world.history, &cluster, &partition).await?;
    ensure!(log.len() >= written.len(), "a full disk does not serve all its records");

    disk.restore_capacity();
    sleep(Duration::from_secs(3)).await;
    let after = write(&world, &cluster, &partition, 2_000..2_010)
        .await
        .context("producing after space was freed")?;
    let log = read_log(&world.history, &cluster, &partition).await?;
    let values: Vec<_> = log.into_iter().filter_map(|record| record.value).collect();
    ensure!(
        values.starts_with(&written),
        "records acknowledged before the disk filled are missing"
    );
    ensure!(values.ends_with(&after), "records acknowledged after space was freed are missing");
    Ok(())
}

/// A failed sync is never retried: the dirty pages may be gone, and a second sync would succeed.
pub(super) async fn failed_fsync_stops_acknowledgements(world: World) -> Result<()> {
    world.start().await?;
    let (cluster, partition) = one_partition(&world, Flush::BeforeAcknowledging).await?;
    let written = write(&world, &cluster, &partition, 0..50).await?;
    world.single_machine().fail_a_sync_after(0);
    let mut exit_error = None;
    for attempt in 0..20 {
        if write(&world, &cluster, &partition, 100 + attempt..101 + attempt).await.is_ok() {
            bail!("a record was acknowledged after a failed sync");
        }
        if !world.single_machine().is_running() {
            exit_error = Some(world.single_machine().wait_for_exit_error().await?);
            break;
        }
    }
    let exit_error = exit_error.context("the node keeps running without a log directory")?;
    ensure!(
        exit_error.contains("/data"),
        "the exit error does not name the directory: {exit_error}"
    );
    world.single_machine().lose_power();
    world.start().await?;
    let log = read_log(&world.history, &cluster, &partition).await?;
    let values: Vec<_> = log.into_iter().filter_map(|record| record.value).collect();
    ensure!(
        values.starts_with(&written),
        "records acknowledged before the failed sync are missing"
    );
    Ok(())
}

/// After a failed sync the page cache still shows the data, but no later sync writes it. A process
/// restarted without a reboot must not treat that data as part of its log, or its appends would
/// follow a hole.
pub(super) async fn restart_after_failed_fsync_ignores_page_cache(world: World) -> Result<()> {
    world.start().await?;
    let (cluster, partition) = one_partition(&world, Flush::BeforeAcknowledging).await?;
    let mut written = write(&world, &cluster, &partition, 0..20).await?;
    world.single_machine().fail_a_sync_after(0);
    let result = write(&world, &cluster, &partition, 100..101).await;
    ensure!(result.is_err(), "a record was acknowledged after a failed sync");
    world.single_machine().wait_for_exit_error().await?;
    world.start().await?;
    written.extend(write(&world, &cluster, &partition, 200..203).await?);
    world.single_machine().lose_power();
    world.start().await?;
    let log = read_log(&world.history, &cluster, &partition).await?;
    let is_present = |value: &Bytes| log.iter().any(|record| record.value.as_ref() == Some(value));
    ensure!(written.iter().all(is_present), "acknowledged records are missing");
    Ok(())
}

/// After any single bit flip in a segment, every record is either correct or missing.
pub(super) async fn corrupt_batch_is_never_served(world: World) -> Result<()> {
    world.start().await?;
    let (cluster, partition) = one_partition(&world, Flush::Sometime).await?;
    let written = write(&world, &cluster, &partition, 0..100).await?;
    let log = any_segment(&world, &partition)?;
    let bits = world.single_machine().files().file_len(&log)? * 8;
    flip_bit(&world, &log, usize::try_from(task_rng().gen_range(0..bits))?)?;
    let is_recovered = task_rng().gen_bool(0.5);
    if is_recovered {
        world.single_machine().kill();
        if !try_restart(&world).await {
            return Ok(());
        }
    }
    let count = expect_no_wrong_records(&world, &cluster, &partition, &written).await?;
    // Recovery truncates an unsynced log at the corruption, which may be in the first batch.
    ensure!(is_recovered || count > 0, "one flipped bit made the whole log unreadable");
    Ok(())
}

/// The CRC does not cover a batch's base offset. A base offset that has increased looks like a gap
/// left by compaction, and opening the log derives the log end offset from it.
pub(super) async fn corrupt_base_offset_is_not_served_after_restart(world: World) -> Result<()> {
    world.start().await?;
    let (cluster, partition) = one_partition(&world, Flush::Sometime).await?;
    let written = write(&world, &cluster, &partition, 0..100).await?;
    if task_rng().gen_bool(0.5) {
        world.single_machine().kill();
    } else {
        world.single_machine().stop().await?;
    }
    let log = any_segment(&world, &partition)?;
    let bytes =
        read_file(&world.single_machine().files(), &log)?.context("the segment file is missing")?;
    let (_, last) = Batches::new(&bytes).last().context("a segment without a batch")??;
    let base_offset = (bytes.len() - last.len()) * 8;
    flip_bit(&world, &log, base_offset + task_rng().gen_range(0..64))?;
    if try_restart(&world).await {
        expect_no_wrong_records(&world, &cluster, &partition, &written).await?;
    }
    Ok(())
}

fn any_segment(world: &World, partition: &TopicPartition) -> Result<PathBuf> {
    let directory = Path::new("/data").join(partition.to_string());
    let entries = world.single_machine().files().list(&directory)?;
    let mut logs: Vec<_> = entries.into_iter().map(|entry| directory.join(entry.name)).collect();
    logs.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    Ok(logs.swap_remove(task_rng().gen_range(0..logs.len())))
}

fn flip_bit(world: &World, file: &Path, bit: usize) -> Result<()> {
    world.trace.note(format_args!("bit {bit} of {} is flipped", file.display()));
    world.single_machine().mark_disk_damaged();
    // The log may open without its last batch, which no other replica has.
    world.observer.set_under_repair(world.single_machine().id(), true);
    Ok(world.single_machine().disk().flip_bit(file, bit)?)
}

/// Restarts the node and returns whether it serves. With a corrupt disk it may refuse to start.
async fn try_restart(world: &World) -> bool {
    sleep(Duration::from_millis(10)).await;
    world.single_machine().start();
    let served = world.single_machine().wait_until_serving().await;
    served.inspect_err(|error| world.trace.note(format_args!("restart failed: {error}"))).is_ok()
}

/// Checks that every readable record has the value sent for its offset. Returns the number of
/// records read.
async fn expect_no_wrong_records(
    world: &World,
    cluster: &Cluster,
    partition: &TopicPartition,
    written: &Written,
) -> Result<usize> {
    // Read from many offsets, because the index may lead past the corruption.
    let mut count = 0;
    for from in (0..written.len()).step_by(7) {
        let read = read_until_error(cluster, partition, from).await;
        count += read.len();
        for (offset, value) in read {
            let sent = usize::try_from(offset.0).ok().and_then(|index| written.get(index));
            ensure!(sent == Some(&value), "the value at offset {offset} differs from the one sent");
        }
    }
    world.trace.note(format_args!("{count} records were read"));
    Ok(count)
}

async fn one_partition(world: &World, flush: Flush) -> Result<(Cluster, TopicPartition)> {
    let cluster = world.client().await?;
    let partition = create_topic(&cluster, "story", 1, flush).await?.remove(0);
    Ok((cluster, partition))
}

/// Writes numbered records, all of which must be acknowledged.
async fn write(
    world: &World,
    cluster: &Cluster,
    partition: &TopicPartition,
    numbers: std::ops::Range<usize>,
) -> Result<Written> {
    let options = ProducerOptions {
        ack_timeout: Duration::from_secs(1),
        delivery_timeout: DELIVERY_TIME_MAX,
        block_max: DELIVERY_TIME_MAX,
        batch_bytes: 1 << 10,
        ..ProducerOptions::default()
    };
    let mut written = Written::new();
    for (value, result) in send(&world.history, cluster.clone(), partition, numbers, options).await
    {
        result?;
        written.push(value);
    }
    Ok(written)
}

/// Checks that the partition holds exactly `written`.
async fn expect_log(
    world: &World,
    cluster: &Cluster,
    partition: &TopicPartition,
    written: &Written,
) -> Result<()> {
    let log = read_log(&world.history, cluster, partition).await?;
    let values = log.iter().filter_map(|record| record.value.as_ref());
    ensure!(values.eq(written), "the log's {} records differ from those sent", log.len());
    Ok(())
}

/// Reads from an offset until the first error or empty poll.
async fn read_until_error(
    cluster: &Cluster,
    partition: &TopicPartition,
    from: usize,
) -> Vec<(Offset, Bytes)> {
    use client::{Consumer, ConsumerOptions, OffsetReset, OffsetSpec};

    let options =
        ConsumerOptions { offset_reset: OffsetReset::None, ..ConsumerOptions::kafka_defaults() };
    let mut consumer = Consumer::new(cluster.clone(), options);
    consumer.assign([partition.clone()]);
    let from = Offset(i64::try_from(from).expect("the offset fits in an i64"));
    consumer.seek(partition, OffsetSpec::At(from)).expect("the partition was assigned above");
    let mut read = Vec::new();
    while let Ok(records) = consumer.poll(Duration::from_secs(1)).await
        && !records.is_empty()
    {
        read.extend(
            records.into_iter().map(|record| (record.offset, record.value.unwrap_or_default())),
        );
    }
    read
}
