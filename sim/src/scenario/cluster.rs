//! Swarm tests of a cluster. Random workloads run under random faults. Then the faults are healed,
//! and the cluster must converge in time with all its guarantees intact.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Result, ensure};
use client::{Acks, ConsumerOptions};
use protocol::ErrorCode;
use tokio::time::{Instant, sleep};

use crate::{
    convergence,
    entity::{Rng, seq::SliceRandom, task_rng},
    invariant::{self, AckGuarantee},
    nemesis::{CLUSTER_FAULTS, FaultKind, operations::Operations, schedule::FaultSchedule},
    property::{
        ACKED_CHANGE_DURABLE, ACKED_RECORDS_PRESENT, METADATA_LINEARIZABLE, READS_MATCH_LOG,
        RECREATED_TOPIC_IS_CLEAN, RETRIES_SUCCEED, UNIQUE_PRODUCER_IDS, Violation,
    },
    workload::{
        Flush, StopSignal,
        churn::TopicChurn,
        consume::{ConsumerWorkload, ReadPattern, read_everything},
        create,
        latest::CompactedTopicWriter,
        produce::{Addressing, ProducerWorkload, Sends, Sent, Writer},
        producer_ids::ProducerIdWorkload,
        shared_topics::ConcurrentAdmins,
        small_topic,
        tiered_topics::tiered_if_possible,
        topics::{TopicAdminWorkload, describe_all},
        unclean_topic::UncleanTopicWriter,
    },
    world::World,
};

/// How long faults are injected.
const FAULT_TIME: Duration = Duration::from_secs(60);

/// How long workloads keep running after the faults end.
const COOLDOWN_TIME: Duration = Duration::from_secs(2);

/// The pause between two attempts of [`eventually`].
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Every `acks` setting, with and without idempotence. Each seed picks a subset.
const WRITERS: &[Writer] = &[
    LONG_TIMEOUT,
    Writer { number: 2, addressing: Addressing::Keyed, ..LONG_TIMEOUT },
    Writer { number: 3, is_idempotent: false, ..LONG_TIMEOUT },
    Writer { number: 4, acks: Acks::Leader, is_idempotent: false, ..Writer::SAFE },
    Writer { number: 5, acks: Acks::None, is_idempotent: false, ..Writer::SAFE },
];

/// An upper bound on any outage, including the time to converge.
const LONGEST_OUTAGE: Duration = Duration::from_secs(300);

/// A writer whose delivery timeout outlasts any outage, so none of its sends may fail.
const LONG_TIMEOUT: Writer = Writer::SAFE.with_delivery_timeout(Duration::from_secs(600));

/// Committed records survive any faults that affect fewer than `min.insync.replicas` replicas.
pub(super) async fn cluster_swarm_all_faults(world: World) -> Result<()> {
    swarm_with(world, &Operations::NONE).await
}

/// Runs the swarm under random faults and these operations.
pub(super) async fn swarm_with(world: World, operations: &Operations) -> Result<()> {
    let flush = if task_rng().gen_bool(0.3) { Flush::BeforeAcknowledging } else { Flush::Sometime };
    let faults = FaultSchedule::random(CLUSTER_FAULTS, flush);
    swarm(world, &faults, operations).await
}

/// The same workloads and checks without faults.
pub(super) async fn cluster_swarm_no_faults(world: World) -> Result<()> {
    let faults = FaultSchedule::random(CLUSTER_FAULTS, Flush::Sometime);
    swarm(world, &FaultSchedule { repertoire: Vec::new(), ..faults }, &Operations::NONE).await
}

pub(super) async fn swarm(
    world: World,
    faults: &FaultSchedule,
    operations: &Operations,
) -> Result<()> {
    tracing::debug!(target: "sim", "{:?}", world.spec());
    world.start().await?;
    let cluster = world.client().await?;
    let count = task_rng().gen_range(1..5);
    let topic = tiered_if_possible(&world, small_topic("orders", count, faults.flush));
    let topic = match task_rng().gen_bool(0.25) {
        true => topic.config("message.timestamp.type", "LogAppendTime"),
        false => topic,
    };
    let partitions = create(&cluster, topic).await?;
    let stop = StopSignal::default();
    let mut writers = WRITERS.to_vec();
    writers.shuffle(&mut task_rng());
    writers.truncate(task_rng().gen_range(2..=WRITERS.len()));
    if writers.iter().all(|writer| writer.acks != Acks::All) {
        writers.push(WRITERS[0]);
    }
    let has_client = |name: &str, is_drawn| world.scheduler.has_client(name, is_drawn);
    writers.retain(|writer| has_client(&format!("writer {}", writer.number), true));
    let producers = ProducerWorkload::start(&world, &partitions, &writers, &stop);
    let options = ConsumerOptions::default();
    let pattern =
        if task_rng().gen_bool(0.5) { ReadPattern::Straight } else { ReadPattern::Wandering };
    let consumer = ConsumerWorkload::start(&world, &partitions, pattern, options, &stop);
    let recreation = has_client("topic churn", task_rng().gen_bool(0.5))
        .then(|| TopicChurn::start(&world, &stop));
    let unclean_writer = if has_client("unclean writer", task_rng().gen_bool(0.5)) {
        Some(UncleanTopicWriter::start(&cluster, &stop).await?)
    } else {
        None
    };
    let compacted_writer = if has_client("compacted writer", task_rng().gen_bool(0.5)) {
        Some(CompactedTopicWriter::start(&cluster, faults.flush, &stop).await?)
    } else {
        None
    };
    let topic_admin = has_client("topic admin", task_rng().gen_bool(0.75))
        .then(|| TopicAdminWorkload::start(&world, &stop));
    let concurrent_admins = if has_client("concurrent admins", task_rng().gen_bool(0.5)) {
        Some(ConcurrentAdmins::start(&world, &stop).await?)
    } else {
        None
    };
    let id_requester = ProducerIdWorkload::start(&world, &stop);

    operations.run_with_faults(&world, faults, FAULT_TIME).await?;
    convergence::wait_for_convergence(&world).await?;
    sleep(COOLDOWN_TIME).await;
    stop.stop();

    let sends = producers.finish().await?;
    let mut reads = consumer.finish().await?;
    let ids = id_requester.finish().await?;
    if let Some(unclean_writer) = unclean_writer {
        unclean_writer.finish().await?;
    }
    if let Some(compacted_writer) = compacted_writer {
        let (written, present) = compacted_writer.finish(&cluster).await?;
        invariant::latest_values::check(&written, &present)?;
    }
    if let Some(concurrent_admins) = concurrent_admins {
        as_violation(
            METADATA_LINEARIZABLE,
            invariant::shared_topics::check(&concurrent_admins.finish().await?),
        )?;
    }
    let topic_states = match topic_admin {
        Some(topic_admin) => Some(topic_admin.finish().await?),
        None => None,
    };
    let recreated_topic = match recreation {
        Some(recreation) => Some(recreation.finish().await?),
        None => None,
    };
    convergence::wait_for_quiescence(&world).await?;
    let logs = read_everything(&world.history, &cluster, &partitions).await?;
    if let Some(topic_states) = topic_states {
        as_violation(
            ACKED_CHANGE_DURABLE,
            invariant::topics::check(&topic_states, &describe_all(&cluster).await?),
        )?;
    }

    let acknowledged = sends.values().filter(|sent| sent.acknowledged.is_some()).count();
    let present: usize = logs.values().map(Vec::len).sum();
    world.trace.note(format_args!(
        "{acknowledged} of {} records acknowledged, {present} in the logs",
        sends.len()
    ));
    if let Some(recreated_topic) = recreated_topic {
        as_violation(RECREATED_TOPIC_IS_CLEAN, recreated_topic.check())?;
    }
    let sends = keep_only_acks_all(sends);
    as_violation(
        ACKED_RECORDS_PRESENT,
        invariant::records::check(&sends, &logs, &AckGuarantee::Kept),
    )?;
    let retries = invariant::records::check_retries_succeed(&sends, LONGEST_OUTAGE);
    as_violation(RETRIES_SUCCEED, retries)?;
    if faults.repertoire.contains(&FaultKind::BitRot) {
        // A corrupt record must not be delivered, so these errors are expected.
        let is_corruption = |error: &client::Error| {
            let is_reported = error.code() == Some(ErrorCode::CorruptMessage);
            is_reported || matches!(error, client::Error::Corrupt { .. })
        };
        reads.errors.retain(|error| !is_corruption(error));
    }
    as_violation(READS_MATCH_LOG, invariant::reads::check(&reads, &logs))?;
    as_violation(UNIQUE_PRODUCER_IDS, invariant::producer_ids::check(&ids))?;
    ensure!(acknowledged > 100, "only {acknowledged} records were acknowledged");
    Ok(())
}

/// Turns the failure of a check on workload results into a violation of `property`.
pub(super) fn as_violation(property: &'static str, result: Result<()>) -> Result<()> {
    result.map_err(|error| {
        Violation { property, partition: None, details: format!("{error:#}") }.into()
    })
}

/// Repeats a check until it passes. After `time_max`, its failure is a violation of `property`.
pub(super) async fn eventually(
    property: &'static str,
    time_max: Duration,
    mut check: impl AsyncFnMut() -> Result<()>,
) -> Result<()> {
    let deadline = Instant::now() + time_max;
    loop {
        let result = Box::pin(check()).await;
        if result.is_ok() || Instant::now() >= deadline {
            return as_violation(property, result);
        }
        sleep(CHECK_INTERVAL).await;
    }
}

/// Clears the acknowledgements of writers without acks=all, which guarantee no durability.
fn keep_only_acks_all(sends: Sends) -> Sends {
    let weaken = |(id, mut sent): (_, Sent)| {
        if sent.writer.acks != Acks::All {
            sent.acknowledged = None;
        }
        (id, sent)
    };
    sends.into_iter().map(weaken).collect::<BTreeMap<_, _>>()
}
