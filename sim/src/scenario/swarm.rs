//! Swarm tests of a single node: all workloads run under random faults, and their results are
//! checked at the end.

use std::time::Duration;

use anyhow::{Result, ensure};
use client::{Acks, ConsumerOptions};
use tokio::time::sleep;

use crate::{
    history::DurabilityGuarantee,
    invariant::{self, AckGuarantee},
    nemesis::{self, FaultKind, SINGLE_NODE_FAULTS, WITHOUT_POWER_LOSS},
    workload::{
        Flush, StopSignal,
        consume::{ConsumerWorkload, ReadPattern, read_everything},
        create_topic,
        produce::{ProducerWorkload, Writer},
        producer_ids::ProducerIdWorkload,
        topics::{TopicAdminWorkload, describe_all},
    },
    world::World,
};

/// How long faults are injected.
const FAULT_TIME: Duration = Duration::from_secs(30);

/// How long workloads keep running after the faults end.
const COOLDOWN_TIME: Duration = Duration::from_secs(2);

const WRITERS: &[Writer] = &[
    Writer { number: 1, ..Writer::SAFE },
    Writer { number: 2, ..Writer::SAFE },
    Writer { number: 3, acks: Acks::Leader, is_idempotent: false, ..Writer::SAFE },
    Writer { number: 4, acks: Acks::None, is_idempotent: false, ..Writer::SAFE },
];

/// With `flush.messages=1`, an acknowledged record is on disk.
pub(super) async fn single_node_swarm_synced(world: World) -> Result<()> {
    swarm(world, SINGLE_NODE_FAULTS, Flush::BeforeAcknowledging).await
}

/// Written data survives a process kill in the page cache, even if unsynced.
pub(super) async fn single_node_swarm_unsynced_kills(world: World) -> Result<()> {
    swarm(world, WITHOUT_POWER_LOSS, Flush::Sometime).await
}

/// Without replicas or syncs, a power loss may lose the tail of a log but leaves no gaps.
pub(super) async fn single_node_swarm_unsynced_power_loss(world: World) -> Result<()> {
    swarm(world, SINGLE_NODE_FAULTS, Flush::Sometime).await
}

async fn swarm(world: World, fault_kinds: &[FaultKind], flush: Flush) -> Result<()> {
    world.start().await?;
    let partitions = create_topic(&world.client().await?, "orders", 3, flush).await?;
    let may_lose_power = fault_kinds.contains(&FaultKind::PowerLoss) && flush == Flush::Sometime;
    let guarantee = if may_lose_power {
        DurabilityGuarantee::Nothing
    } else {
        DurabilityGuarantee::OfTheLeader
    };
    world.history.set_guarantee(&partitions[0].topic, guarantee);
    let stop = StopSignal::default();
    let producers = ProducerWorkload::start(&world, &partitions, WRITERS, &stop);
    let options = ConsumerOptions::default();
    let consumer =
        ConsumerWorkload::start(&world, &partitions, ReadPattern::Wandering, options, &stop);
    let topic_admin = TopicAdminWorkload::start(&world, &stop);
    let id_requester = ProducerIdWorkload::start(&world, &stop);

    nemesis::inject_sequentially(&world, fault_kinds, FAULT_TIME).await?;
    nemesis::heal(&world).await?;
    sleep(COOLDOWN_TIME).await;
    stop.stop();

    let sends = producers.finish().await?;
    let reads = consumer.finish().await?;
    let topic_states = topic_admin.finish().await?;
    let ids = id_requester.finish().await?;
    let cluster = world.client().await?;
    let logs = read_everything(&world.history, &cluster, &partitions).await?;
    let topics = describe_all(&cluster).await?;
    let clean_stops = world.single_machine().clean_stops();
    world.single_machine().stop().await?;

    let acknowledged = sends.values().filter(|sent| sent.acknowledged.is_some()).count();
    let present: usize = logs.values().map(Vec::len).sum();
    world.trace.note(format_args!(
        "{acknowledged} of {} records acknowledged, {present} in the logs",
        sends.len()
    ));
    if may_lose_power {
        let durability = AckGuarantee::KeptWhilePowered(clean_stops);
        invariant::records::check(&sends, &logs, &durability)?;
    } else {
        invariant::records::check(&sends, &logs, &AckGuarantee::Kept)?;
        invariant::reads::check(&reads, &logs)?;
    }
    invariant::topics::check(&topic_states, &topics)?;
    invariant::producer_ids::check(&ids)?;
    // A run in which the workloads made no progress proves nothing.
    ensure!(acknowledged > 100, "only {acknowledged} records were acknowledged");
    ensure!(
        !reads.records.is_empty() && !ids.is_empty() && !topic_states.is_empty(),
        "a workload made no progress"
    );
    Ok(())
}
