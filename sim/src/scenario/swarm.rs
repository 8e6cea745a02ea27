//! Swarm tests of a single node: all workloads run under random faults, and their results are
//! checked at the end.

use std::time::Duration;

use anyhow::{Result, ensure};
use client::{Acks, ConsumerOptions};
use tokio::time::sleep;

use crate::{
    history::Pledge,
    invariant::{self, Promise},
    nemesis::{self, Chaos, EVERYTHING, WITHOUT_POWER_LOSS},
    workload::{
        Curtain, Flush,
        consume::{Consuming, Manner, read_everything},
        create_topic,
        produce::{Producing, Writer},
        producer_ids::AskingForIds,
        topics::{Administrating, look},
    },
    world::World,
};

/// How long faults are injected.
const CHAOS_TIME: Duration = Duration::from_secs(30);

/// How long workloads keep running after the faults end.
const PEACE_TIME: Duration = Duration::from_secs(2);

const WRITERS: &[Writer] = &[
    Writer { number: 1, ..Writer::SAFE },
    Writer { number: 2, ..Writer::SAFE },
    Writer { number: 3, acks: Acks::Leader, is_idempotent: false, ..Writer::SAFE },
    Writer { number: 4, acks: Acks::None, is_idempotent: false, ..Writer::SAFE },
];

/// With `flush.messages=1`, an acknowledged record is on disk.
pub(super) async fn single_node_swarm_synced(world: World) -> Result<()> {
    swarm(world, EVERYTHING, Flush::BeforeAcknowledging).await
}

/// Written data survives a process kill in the page cache, even if unsynced.
pub(super) async fn single_node_swarm_unsynced_kills(world: World) -> Result<()> {
    swarm(world, WITHOUT_POWER_LOSS, Flush::Sometime).await
}

/// Without replicas or syncs, a power loss may lose the tail of a log but leaves no gaps.
pub(super) async fn single_node_swarm_unsynced_power_loss(world: World) -> Result<()> {
    swarm(world, EVERYTHING, Flush::Sometime).await
}

async fn swarm(world: World, repertoire: &[Chaos], flush: Flush) -> Result<()> {
    world.start().await?;
    let partitions = create_topic(&world.client().await?, "orders", 3, flush).await?;
    let may_lose_power = repertoire.contains(&Chaos::PowerLoss) && flush == Flush::Sometime;
    let pledge = if may_lose_power { Pledge::Nothing } else { Pledge::OfTheLeader };
    world.history.pledge(&partitions[0].topic, pledge);
    let curtain = Curtain::default();
    let producing = Producing::start(&world, &partitions, WRITERS, &curtain);
    let options = ConsumerOptions::default();
    let consuming = Consuming::start(&world, &partitions, Manner::Wandering, options, &curtain);
    let administrating = Administrating::start(&world, &curtain);
    let asking = AskingForIds::start(&world, &curtain);

    nemesis::rampage(&world, repertoire, CHAOS_TIME).await?;
    nemesis::heal(&world).await?;
    sleep(PEACE_TIME).await;
    curtain.fall();

    let sends = producing.finish().await?;
    let reads = consuming.finish().await?;
    let fates = administrating.finish().await?;
    let ids = asking.finish().await?;
    let cluster = world.client().await?;
    let logs = read_everything(&world.history, &cluster, &partitions).await?;
    let topics = look(&cluster).await?;
    let clean_stops = world.lone().clean_stops();
    world.lone().stop().await?;

    let acknowledged = sends.values().filter(|sent| sent.acknowledged.is_some()).count();
    let there: usize = logs.values().map(Vec::len).sum();
    world.trace.note(format_args!(
        "{acknowledged} of {} records acknowledged, {there} in the logs",
        sends.len()
    ));
    if may_lose_power {
        let promise = Promise::KeptWhilePowered(clean_stops);
        invariant::records::check(&sends, &logs, &promise)?;
    } else {
        invariant::records::check(&sends, &logs, &Promise::Kept)?;
        invariant::reads::check(&reads, &logs)?;
    }
    invariant::topics::check(&fates, &topics)?;
    invariant::producer_ids::check(&ids)?;
    // A run in which the workloads made no progress proves nothing.
    ensure!(acknowledged > 100, "only {acknowledged} records were acknowledged");
    ensure!(
        !reads.records.is_empty() && !ids.is_empty() && !fates.is_empty(),
        "a workload made no progress"
    );
    Ok(())
}
