//! Swarm tests of consumer groups. Members join, leave, crash and return as zombies, and standalone
//! clients commit offsets, all under random faults. After healing, every group must consume its
//! partitions to the end.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Result, ensure};
use client::{Admin, Cluster, ConfigResource, admin::ConfigChange};
use protocol::ApiKey;
use tokio::time::sleep;

use super::cluster::as_violation;
use crate::{
    cluster_spec::ClusterSpec,
    convergence,
    entity::{Rng, seq::SliceRandom, task_rng},
    invariant::{self, AckGuarantee},
    nemesis::{CLUSTER_FAULTS, operations::Operations, schedule::FaultSchedule},
    property::GROUP_PROGRESS,
    workload::{
        Flush, StopSignal,
        consume::{ends, read_everything},
        create,
        members::{Group, Members, RebalanceProtocol},
        produce::{Addressing, ProducerWorkload, Writer},
        registers::Registers,
        small_topic,
    },
    world::World,
};

/// How long faults are injected.
const FAULT_TIME: Duration = Duration::from_secs(60);

/// How long workloads keep running after the faults end.
const COOLDOWN_TIME: Duration = Duration::from_secs(2);

/// The requests of group members, whose responses half of the seeds lose.
const MEMBER_APIS: [ApiKey; 5] = [
    ApiKey::JoinGroup,
    ApiKey::SyncGroup,
    ApiKey::Heartbeat,
    ApiKey::ConsumerGroupHeartbeat,
    ApiKey::OffsetCommit,
];

/// The probability with which each of those responses is lost.
const RESPONSE_LOSS: f64 = 0.05;

const WRITERS: &[Writer] =
    &[LONG_TIMEOUT, Writer { number: 2, addressing: Addressing::Keyed, ..LONG_TIMEOUT }];

/// A writer whose delivery timeout outlasts any outage.
const LONG_TIMEOUT: Writer = Writer::SAFE.with_delivery_timeout(Duration::from_secs(600));

/// Each seed runs two of these groups.
const GROUPS: [Group; 4] = [
    Group { name: "billing", sharing: RebalanceProtocol::Eager, seats: 3 },
    Group { name: "shipping", sharing: RebalanceProtocol::Cooperative, seats: 3 },
    Group { name: "auditing", sharing: RebalanceProtocol::Assigned, seats: 3 },
    Group { name: "packing", sharing: RebalanceProtocol::Changing, seats: 3 },
];

/// How long a deposed coordinator may serve stale offsets: the longest broker session timeout of
/// any simulated cluster.
const STALE_MAX: Duration = Duration::from_secs(9);

/// The same limit without faults. Coordinators still move, through preferred leader elections.
const STALE_MAX_WITHOUT_FAULTS: Duration = Duration::from_millis(500);

/// A cluster shape picked by the seed, with short group timeouts.
pub(super) fn with_groups() -> ClusterSpec {
    with_short_sessions(ClusterSpec::random())
}

/// Shortens the group timeouts of a shape from minutes to seconds.
pub(super) fn with_short_sessions(shape: ClusterSpec) -> ClusterSpec {
    shape
        .with("offsets.topic.replication.factor=3")
        .with("offsets.topic.num.partitions=4")
        .with("group.min.session.timeout.ms=500")
        .with("group.initial.rebalance.delay.ms=200")
        .with("group.consumer.min.session.timeout.ms=500")
        .with("group.consumer.session.timeout.ms=3000")
        .with("group.consumer.min.heartbeat.interval.ms=100")
        .with("group.consumer.heartbeat.interval.ms=500")
}

/// Committed offsets are durable, no record is skipped, and no partition has two owners at once.
pub(super) async fn group_swarm_all_faults(world: World) -> Result<()> {
    swarm_with(world, &Operations::NONE).await
}

/// Runs the swarm under random faults and these operations.
pub(super) async fn swarm_with(world: World, operations: &Operations) -> Result<()> {
    let faults = FaultSchedule::random(CLUSTER_FAULTS, Flush::Sometime);
    swarm(world, &faults, operations).await
}

/// The same workloads without cluster faults. Members still crash and pause.
pub(super) async fn group_swarm_no_faults(world: World) -> Result<()> {
    let faults = FaultSchedule::random(CLUSTER_FAULTS, Flush::Sometime);
    swarm(world, &FaultSchedule { repertoire: Vec::new(), ..faults }, &Operations::NONE).await
}

async fn swarm(world: World, faults: &FaultSchedule, operations: &Operations) -> Result<()> {
    tracing::debug!(target: "sim", "{:?}", world.spec());
    world.start().await?;
    let cluster = world.client().await?;
    let count = task_rng().gen_range(1..6);
    let partitions = create(&cluster, small_topic("orders", count, faults.flush)).await?;
    let stop = StopSignal::default();
    let producers = ProducerWorkload::start(&world, &partitions, WRITERS, &stop);
    let groups: Vec<Group> = GROUPS.choose_multiple(&mut task_rng(), 2).copied().collect();
    let members = Members::start(&world, &cluster, &partitions, &groups).await?;
    if task_rng().gen_bool(0.5) {
        compact_offsets(&cluster).await?;
    }
    let registers = Registers::start(&world, &partitions[0], &stop).await?;

    if !faults.repertoire.is_empty() && task_rng().gen_bool(0.5) {
        for api in MEMBER_APIS {
            world.network.lose_responses(api, RESPONSE_LOSS);
        }
    }
    operations.run_with_faults(&world, faults, FAULT_TIME).await?;
    members.settle();
    convergence::wait_for_convergence(&world).await?;
    sleep(COOLDOWN_TIME).await;
    stop.stop();

    let sends = producers.finish().await?;
    let attempts = registers.finish(&cluster).await?;
    let ends = ends(&cluster, &partitions).await?;
    as_violation(GROUP_PROGRESS, members.wait_for_consumption(&ends).await)?;
    let groups = members.finish(&cluster).await?;
    convergence::wait_for_quiescence(&world).await?;
    let logs = read_everything(&world.history, &cluster, &partitions).await?;

    let is_fault_free = faults.repertoire.is_empty();
    let stale_max = if is_fault_free { STALE_MAX_WITHOUT_FAULTS } else { STALE_MAX };
    invariant::committed_offsets::check_except(&attempts, stale_max, &|fetch| {
        world.cast.was_quorum_down(&(fetch.began..fetch.ended))
    })?;
    for group in &groups {
        invariant::members::check(group)?;
    }
    invariant::records::check(&sends, &logs, &AckGuarantee::Kept)?;
    let acknowledged = sends.values().filter(|sent| sent.acknowledged.is_some()).count();
    ensure!(acknowledged > 100, "only {acknowledged} records were acknowledged");
    Ok(())
}

/// Configures `__consumer_offsets` to be compacted often, as in a cluster that has run for months.
async fn compact_offsets(cluster: &Cluster) -> Result<()> {
    let topic = ConfigResource::Topic("__consumer_offsets".into());
    let changes = [
        ConfigChange::set("internal.segment.bytes", "6000"),
        ConfigChange::set("min.cleanable.dirty.ratio", "0.1"),
    ];
    let changes = BTreeMap::from([(topic, changes.into())]);
    let altered = Admin::new(cluster.clone()).incremental_alter_configs(&changes, false).await?;
    altered.into_values().collect::<Result<(), _>>()?;
    Ok(())
}
