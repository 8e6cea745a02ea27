//! The client library's features, exercised against a single node that keeps crashing.

use std::time::Duration;

use anyhow::{Result, ensure};
use client::ConsumerOptions;
use protocol::records::Compression;
use tokio::time::sleep;

use crate::{
    invariant::{self, AckGuarantee},
    nemesis::{self, SINGLE_NODE_FAULTS},
    workload::{
        Flush, StopSignal,
        consume::{ConsumerWorkload, ReadPattern, ends, read_everything},
        create_topic,
        produce::{Addressing, ProducerWorkload, Writer},
        topics::{TopicAdminWorkload, describe_all},
    },
    world::World,
};

/// How long faults are injected.
const FAULT_TIME: Duration = Duration::from_secs(40);

/// How long workloads keep running after the faults end.
const COOLDOWN_TIME: Duration = Duration::from_secs(1);

/// The longest possible outage: the whole fault phase, plus the time to restart and reconnect.
const OUTAGE_MAX: Duration = Duration::from_secs(100);

const PARTITIONS: i32 = 4;

/// Every addressing mode and codec, small and large batches, and one short delivery timeout.
const WRITERS: &[Writer] = &[
    Writer { number: 1, compression: Compression::Lz4, ..Writer::SAFE },
    Writer {
        number: 2,
        addressing: Addressing::Keyed,
        compression: Compression::Zstd,
        linger: Duration::from_millis(50),
        ..Writer::SAFE
    },
    Writer {
        number: 3,
        addressing: Addressing::Anywhere,
        compression: Compression::Snappy,
        linger: Duration::ZERO,
        ..Writer::SAFE
    },
    Writer {
        number: 4,
        addressing: Addressing::Keyed,
        compression: Compression::Gzip,
        ..Writer::SAFE.with_delivery_timeout(Duration::from_secs(2))
    },
];

/// Under any node or network fault, acknowledged records are in the log once and in order, failed
/// records at most once, no send fails before its timeout, and consumers read exactly the log.
pub(super) async fn client_survives_kills_and_power_loss(world: World) -> Result<()> {
    world.start().await?;
    let cluster = world.client().await?;
    let partitions = create_topic(&cluster, "trucks", PARTITIONS, Flush::BeforeAcknowledging);
    let partitions = partitions.await?;
    let stop = StopSignal::default();
    let producers = ProducerWorkload::start(&world, &partitions, WRITERS, &stop);
    let options = ConsumerOptions::default();
    let sequential =
        ConsumerWorkload::start(&world, &partitions, ReadPattern::Straight, options.clone(), &stop);
    // Small limits truncate Fetch responses within a partition and within a batch.
    let options = ConsumerOptions {
        max_bytes: 10_000,
        partition_max_bytes: 3_000,
        poll_records_max: 7,
        ..options
    };
    let seeking =
        ConsumerWorkload::start(&world, &partitions, ReadPattern::Wandering, options, &stop);

    let topic_admin = TopicAdminWorkload::start(&world, &stop);

    nemesis::inject_sequentially(&world, SINGLE_NODE_FAULTS, FAULT_TIME).await?;
    nemesis::heal(&world).await?;
    sleep(COOLDOWN_TIME).await;
    stop.stop();

    let sends = producers.finish().await?;
    let ends = ends(&cluster, &partitions).await?;
    let sequential_reads = sequential.finish_at(&ends).await?;
    let seeking_reads = seeking.finish().await?;
    let topic_states = topic_admin.finish().await?;
    let logs = read_everything(&world.history, &cluster, &partitions).await?;
    let topics = describe_all(&cluster).await?;
    world.single_machine().stop().await?;

    let acknowledged = sends.values().filter(|sent| sent.acknowledged.is_some()).count();
    let present: usize = logs.values().map(Vec::len).sum();
    world.trace.note(format_args!(
        "{acknowledged} of {} records acknowledged, {present} in the logs",
        sends.len()
    ));
    invariant::records::check(&sends, &logs, &AckGuarantee::Kept)?;
    invariant::records::check_retries_succeed(&sends, OUTAGE_MAX)?;
    invariant::reads::check(&sequential_reads, &logs)?;
    invariant::reads::check_complete(&sequential_reads, &logs)?;
    invariant::reads::check(&seeking_reads, &logs)?;
    invariant::topics::check(&topic_states, &topics)?;
    ensure!(acknowledged > 100, "only {acknowledged} records were acknowledged");
    Ok(())
}
