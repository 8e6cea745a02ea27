//! The swarm's workloads on topics without groups or transactions.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{
    Acks, Admin, ConfigResource, Consumer, ConsumerOptions, ConsumerRecord, OffsetReset,
    OffsetSpec, admin::ConfigChange,
};
use futures_util::future::join;
use protocol::{ErrorCode, PartitionIndex, TopicPartition, records::Compression};
use tokio::time::sleep;

use super::{Feature, Part, Stage};
use crate::{
    entity::{self, Rng, task_rng},
    history::DurabilityGuarantee,
    invariant::{self, AckGuarantee},
    nemesis::{
        file_damage::{REPAIR_TIME_MAX, scrub},
        operations::Operation,
    },
    property::{
        ACKED_CHANGE_DURABLE, ACKED_RECORDS_PRESENT, DAMAGE_REPAIRED, METADATA_LINEARIZABLE,
        READS_MATCH_LOG, RECREATED_TOPIC_IS_CLEAN, RETRIES_SUCCEED, UNDELETE_RESTORES,
        UNIQUE_PRODUCER_IDS,
    },
    scenario::{
        checks::{as_violation, eventually},
        partition_fixture::by_offset,
        recovery::release_deleted_topics,
    },
    workload::{
        FEW_REPLICAS, StopSignal,
        churn::TopicChurn,
        consume::{ConsumerWorkload, ReadPattern, ends, read_everything},
        create,
        latest::{self, CompactedTopicWriter},
        produce::{Addressing, ProducerWorkload, Writer},
        producer_ids::ProducerIdWorkload,
        shared_topics::ConcurrentAdmins,
        small_topic,
        tiered_topics::{TieredTopics, tiered_if_possible, write},
        topics::{TopicAdminWorkload, describe_all},
        transactions::readers::read_from,
        unclean_topic::{self, UncleanTopicWriter},
        undeletes::Undeletes,
    },
};

/// An upper bound on any outage, including the time to converge.
const LONGEST_OUTAGE: Duration = Duration::from_secs(300);

/// The time limit for all deleted topics to be back in a healed cluster.
const UNDELETE_TIME_MAX: Duration = Duration::from_secs(90);

/// A writer whose delivery timeout outlasts any outage, so none of its sends may fail.
const LONG_TIMEOUT: Writer = Writer { delivery_timeout: Duration::from_secs(600), ..Writer::SAFE };

/// Every `acks` setting, with and without idempotence. The first always runs.
const WRITERS: [Writer; 5] = [
    LONG_TIMEOUT,
    Writer { number: 2, delivery_timeout: Duration::from_secs(2), ..Writer::SAFE },
    Writer { number: 3, is_idempotent: false, ..LONG_TIMEOUT },
    Writer { number: 4, acks: Acks::Leader, is_idempotent: false, ..Writer::SAFE },
    Writer { number: 5, acks: Acks::None, is_idempotent: false, ..Writer::SAFE },
];

/// A run with fewer acknowledged records proves nothing.
const ACKNOWLEDGED_MIN: usize = 100;

fn draw_writers(part: &Part<'_>) -> Vec<Writer> {
    let codecs = [Compression::Lz4, Compression::Zstd, Compression::Snappy, Compression::Gzip];
    let mut rng = task_rng();
    let writers = WRITERS.map(|writer| Writer {
        addressing: [Addressing::Explicit, Addressing::Keyed, Addressing::Anywhere]
            [rng.gen_range(0..3)],
        compression: codecs.get(rng.gen_range(0..12)).copied().unwrap_or(Compression::None),
        linger: Duration::from_millis([0, 5, 5, 50][rng.gen_range(0..4)]),
        ..writer
    });
    let runs = |it: &Writer| {
        it.number == 1
            || part.world.scheduler.has_client(&format!("writer {}", it.number), rng.gen_bool(0.35))
    };
    writers.into_iter().filter(runs).collect()
}

/// Acknowledged records are in the log once and in order, and a consumer reads exactly the log.
pub(super) async fn produce_and_consume(part: &Part<'_>) -> Result<()> {
    let (world, partitions, stop) = (&part.world, &part.partitions, StopSignal::default());
    let guarantee = match part.plan.has(Feature::SingleNode) {
        true if part.plan.may_lose_tail() => DurabilityGuarantee::Nothing,
        true => DurabilityGuarantee::AcksLeader,
        false => DurabilityGuarantee::AcksAll,
    };
    world.history.set_guarantee(&partitions[0].topic, guarantee);
    let producers = ProducerWorkload::start(world, partitions, &draw_writers(part), &stop);
    let mut options = ConsumerOptions::kafka_defaults();
    if task_rng().gen_bool(0.3) {
        // These cut Fetch responses within a partition and within a batch.
        (options.max_bytes, options.partition_max_bytes, options.poll_records_max) =
            (10_000, 3_000, 7);
    }
    let is_straight = task_rng().gen_bool(0.5) && guarantee != DurabilityGuarantee::Nothing;
    let pattern = if is_straight { ReadPattern::Straight } else { ReadPattern::Wandering };
    let consumer = ConsumerWorkload::start(world, partitions, pattern, options, &stop);
    let ids = ProducerIdWorkload::start(world, &stop);

    part.wait_for(Stage::Healed).await;
    let enough = producers.acknowledged().max(ACKNOWLEDGED_MIN);
    as_violation(
        RETRIES_SUCCEED,
        world.wait_for("acknowledgements", || producers.acknowledged() > enough).await,
    )?;
    stop.stop();
    let mut sends = producers.finish().await?;
    as_violation(UNIQUE_PRODUCER_IDS, invariant::producer_ids::check(&ids.finish().await?))?;

    part.wait_for(Stage::Quiet).await;
    let mut reads = match is_straight {
        true => consumer.finish_at(&ends(&part.cluster, partitions).await?).await?,
        false => consumer.finish().await?,
    };
    let logs = read_everything(&world.history, &part.cluster, partitions).await?;
    if guarantee == DurabilityGuarantee::Nothing {
        let kept = AckGuarantee::KeptWhilePowered(world.single_machine().clean_stops());
        return as_violation(
            ACKED_RECORDS_PRESENT,
            invariant::records::check(&sends, &logs, &kept),
        );
    }
    if guarantee == DurabilityGuarantee::AcksAll {
        sends
            .values_mut()
            .filter(|it| it.writer.acks != Acks::All)
            .for_each(|it| it.acknowledged = None);
    }
    as_violation(
        ACKED_RECORDS_PRESENT,
        invariant::records::check(&sends, &logs, &AckGuarantee::Kept),
    )?;
    as_violation(
        RETRIES_SUCCEED,
        invariant::records::check_retries_succeed(&sends, LONGEST_OUTAGE),
    )?;
    if part.plan.has_any("BitRot FileDamage FileSlip DecayEverywhere") {
        // A corrupt record must not be delivered, so these errors are expected.
        reads.errors.retain(|it| {
            it.code() != Some(ErrorCode::CorruptMessage)
                && !matches!(it, client::Error::Corrupt { .. })
        });
    }
    if is_straight {
        as_violation(READS_MATCH_LOG, invariant::reads::check_complete(&reads, &logs))?;
    }
    as_violation(READS_MATCH_LOG, invariant::reads::check(&reads, &logs))
}

pub(super) async fn overwrite_keys(part: &Part<'_>) -> Result<()> {
    let writer = CompactedTopicWriter::start(&part.cluster, part.faults.flush, part.stop).await?;
    part.wait_for(Stage::Faults).await;
    if part.plan.has(Operation::Reconfigure) {
        let policy = ["delete", "compact,delete"][task_rng().gen_range(0..2)];
        for policy in [policy, "compact"] {
            sleep(part.plan.period.mul_f64(task_rng().gen_range(0.0..0.5))).await;
            let change = ConfigChange::set("cleanup.policy", policy);
            let changes = [(ConfigResource::Topic(latest::NAME.into()), vec![change])].into();
            // No check depends on the result.
            _ = Admin::new(part.cluster.clone()).incremental_alter_configs(&changes, false).await;
        }
    }
    part.wait_for(Stage::Healed).await;
    let (written, present) = writer.finish(&part.cluster).await?;
    Ok(invariant::latest_values::check(&written, &present)?)
}

pub(super) async fn delete_records(part: &Part<'_>) -> Result<()> {
    let topics = TieredTopics::start(&part.world, part.faults.flush, part.stop).await?;
    part.wait_for(Stage::Healed).await;
    topics.finish().await
}

/// A consumer must notice each truncation (KIP-320): its records since its last jump are those of the final log.
pub(super) async fn write_unsafely(part: &Part<'_>) -> Result<()> {
    let writer = UncleanTopicWriter::start(&part.cluster, part.stop).await?;
    let at = TopicPartition { topic: unclean_topic::NAME.into(), partition: PartitionIndex(0) };
    let options = ConsumerOptions {
        offset_reset: OffsetReset::Earliest,
        ..ConsumerOptions::kafka_defaults()
    };
    let (mut consumer, mut read) = (Consumer::new(part.world.client().await?, options), Vec::new());
    consumer.assign([at.clone()]);
    let mut poll = async |read: &mut Vec<ConsumerRecord>| {
        sleep(Duration::from_millis(50)).await;
        for record in consumer.poll(Duration::from_millis(200)).await.unwrap_or_default() {
            if read.last().is_some_and(|last| last.offset.plus(1) != record.offset) {
                read.clear();
            }
            read.push(record);
        }
    };
    part.wait_for(Stage::Faults).await;
    let polling = async {
        while !part.stop.is_stopped() {
            poll(&mut read).await;
        }
    };
    join(polling, part.wait_for(Stage::Healed)).await;
    writer.finish().await?;
    part.wait_for(Stage::Quiet).await;
    let has_final_records = async || {
        poll(&mut read).await;
        let log = by_offset(read_from(&part.cluster, &at, OffsetSpec::Beginning).await?);
        let stale =
            read.iter().find(|it| log.get(&it.offset).is_some_and(|kept| kept.value != it.value));
        ensure!(stale.is_none(), "the consumer has missed the truncation of {stale:?}");
        Ok(())
    };
    eventually(READS_MATCH_LOG, Duration::from_secs(30), has_final_records).await
}

/// Writes with acks=all to topics in which one broker often has the only copy. Any record may be lost
/// to a fault, and the observer checks that no node deletes one.
pub(super) async fn write_to_few_replicas(part: &Part<'_>) -> Result<()> {
    let mut writers = Vec::new();
    for (name, replicas) in FEW_REPLICAS {
        // Most jumps of a clock exceed the short retention. Once most clocks have jumped, the observer
        // must excuse every deletion in such a topic, so the others outlast any jump.
        let expires = entity::Stream::named(&format!("retention of {name}")).gen_bool(0.5);
        let topic = small_topic(name, 3, part.faults.flush)
            .replication_factor(replicas)
            .config("min.insync.replicas", "1")
            .config("unclean.leader.election.enable", task_rng().gen_bool(0.2).to_string())
            .config("retention.ms", if expires { "120000" } else { "86400000" })
            // With `retention.bytes` set, the checks allow replicas to start at different offsets.
            .config("retention.bytes", "1000000000");
        let partitions = create(&part.cluster, tiered_if_possible(&part.world, topic)).await?;

        let writer = write(part.cluster.clone(), move || partitions.clone(), part.stop.clone());
        writers.push(entity::spawn_as(&format!("writer of {name}"), writer));
    }

    part.wait_for(Stage::Healed).await;
    for writer in writers {
        writer.await.context("a writer was cancelled")?;
    }
    Ok(())
}

pub(super) async fn recreate_topic(part: &Part<'_>) -> Result<()> {
    let churn = TopicChurn::start(&part.world, part.stop);
    part.wait_for(Stage::Healed).await;
    as_violation(RECREATED_TOPIC_IS_CLEAN, churn.finish().await?.check())
}

/// Every topic that is not purged comes back whole.
pub(super) async fn undelete_topics(part: &Part<'_>) -> Result<()> {
    let (world, cluster) = (&part.world, &part.cluster);
    let mut workload = Undeletes::new(world, cluster, part.faults.flush);
    part.wait_for(Stage::Faults).await;
    join(Box::pin(workload.run(part.stop)), part.wait_for(Stage::Healed)).await;

    // A late request may delete a topic again, and a new leader has yet to end the restored transactions.
    let is_restored = async || -> Result<()> {
        let wanted = workload.restorable();
        Box::pin(release_deleted_topics(world, &wanted)).await?;
        workload.undelete_all().await?;
        for (id, generation) in &workload.generations {
            invariant::undeletes::check(world, cluster, *id, generation).await?;
        }
        Ok(())
    };
    eventually(UNDELETE_RESTORES, UNDELETE_TIME_MAX, is_restored).await?;

    // The scrub that ends a fault misses a damaged log that is in the trash at that time.
    for broker in world.brokers().filter(|broker| world.observer.was_disk_damaged(broker.id())) {
        eventually(DAMAGE_REPAIRED, REPAIR_TIME_MAX, async || scrub(world, broker).await).await?;
    }
    Ok(())
}

pub(super) async fn change_topics(part: &Part<'_>) -> Result<()> {
    let admin = TopicAdminWorkload::start(&part.world, part.stop);
    let concurrent = ConcurrentAdmins::start(&part.world, part.stop).await?;
    part.wait_for(Stage::Healed).await;
    as_violation(
        METADATA_LINEARIZABLE,
        invariant::shared_topics::check(&concurrent.finish().await?),
    )?;
    let expected = admin.finish().await?;
    ensure!(!expected.is_empty(), "the topic admin made no progress");
    part.wait_for(Stage::Quiet).await;
    as_violation(
        ACKED_CHANGE_DURABLE,
        invariant::topics::check(&expected, &describe_all(&part.cluster).await?),
    )
}
