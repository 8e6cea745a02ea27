//! Healthy members that join and leave a group in a healthy cluster. Their rebalance listeners
//! must show one owner per partition at a time, and no member is ever fenced.

use std::{
    collections::BTreeMap,
    sync::{Arc, MutexGuard},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use client::{GroupConsumer, GroupOptions, ListenerFuture, Rebalance, RebalanceListener};
use futures_util::future::ready;
use protocol::{ApiKey, TopicName, TopicPartition, sync::Mutex};
use tokio::time::{sleep, timeout};

use super::{group_fixture::require, three_nodes};
use crate::{
    cluster_spec::ClusterSpec,
    entity::{self, Rng, seq::SliceRandom, task_rng},
    property::{LIVE_MEMBER_NOT_FENCED, ONE_PARTITION_OWNER},
    workload::{Flush, StopSignal, create, members::RebalanceProtocol, small_topic},
    world::World,
};

/// The probability with which a ConsumerGroupHeartbeat response is lost.
const RESPONSE_LOSS: f64 = 0.3;

/// How long members keep joining and leaving.
const CHURN_TIME: Duration = Duration::from_secs(40);

/// The time limit for the last members to leave.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(30);

const POLL_TIME_MAX: Duration = Duration::from_millis(100);

/// The group whose members join and leave.
#[derive(Clone, Copy, Debug)]
struct Workload {
    protocol: RebalanceProtocol,
    partitions: i32,
    slots: u32,
    /// How long a rebalance listener may take to revoke partitions.
    revocation_time_max: Duration,
}

/// Sessions outlast any plausible run of lost responses, so a fenced member is a bug.
pub(super) fn with_long_sessions() -> ClusterSpec {
    three_nodes()
        .with("offsets.topic.replication.factor=3")
        .with("offsets.topic.num.partitions=1")
        .with("group.consumer.min.heartbeat.interval.ms=100")
        .with("group.consumer.heartbeat.interval.ms=400")
}

/// Members join and leave cleanly, like applications that start and stop.
pub(super) async fn partition_has_one_owner_across_rebalances(world: World) -> Result<()> {
    let protocols = [
        RebalanceProtocol::Eager,
        RebalanceProtocol::Cooperative,
        RebalanceProtocol::Assigned,
        RebalanceProtocol::Changing,
    ];
    let protocol = *protocols.choose(&mut task_rng()).expect("the array is not empty");
    let revocation_time_max = Duration::ZERO;
    run(&world, Workload { protocol, partitions: 6, slots: 4, revocation_time_max }).await
}

/// Slow revocations let the target assignment change at every step of a reconciliation, and the
/// response of any step may be lost.
pub(super) async fn lost_heartbeat_responses_fence_no_member(world: World) -> Result<()> {
    world.network.lose_responses(ApiKey::ConsumerGroupHeartbeat, RESPONSE_LOSS);
    let workload = Workload {
        protocol: RebalanceProtocol::Assigned,
        partitions: 24,
        slots: 6,
        revocation_time_max: Duration::from_secs(2),
    };
    run(&world, workload).await?;
    let lost = world.network.responses_lost();
    ensure!(lost > 20, "only {lost} responses were lost");
    Ok(())
}

async fn run(world: &World, workload: Workload) -> Result<()> {
    let Workload { protocol, partitions, slots, .. } = workload;
    world.start().await?;
    let cluster = world.client().await?;
    let topic = create(&cluster, small_topic("orders", partitions, Flush::Sometime)).await?;
    let topic = topic[0].topic.clone();
    let (owners, stop) = (Arc::<Owners>::default(), StopSignal::default());
    let slots = (0..slots).map(|slot| {
        let (world, topic) = (world.clone(), topic.clone());
        entity::spawn(join_and_leave(world, topic, slot, workload, owners.clone(), stop.clone()))
    });
    let slots: Vec<_> = slots.collect();
    sleep(CHURN_TIME).await;
    stop.stop();
    for slot in slots {
        timeout(LEAVE_TIMEOUT, slot)
            .await
            .context("timed out waiting for a member to leave")?
            .context("cancelled")??;
    }
    let ownership = owners.lock();
    let fenced = format!("{protocol:?}: members lost {:?}", ownership.lost);
    require(ownership.lost.is_empty(), LIVE_MEMBER_NOT_FENCED, &fenced)?;
    require(
        ownership.double_owned.is_empty(),
        ONE_PARTITION_OWNER,
        &format!("{protocol:?}: {:?}", ownership.double_owned),
    )?;
    ensure!(ownership.assignments > 20, "only {} partitions were assigned", ownership.assignments);
    Ok(())
}

async fn join_and_leave(
    world: World,
    topic: TopicName,
    slot: u32,
    Workload { protocol, revocation_time_max, .. }: Workload,
    owners: Arc<Owners>,
    stop: StopSignal,
) -> Result<()> {
    for incarnation in 0.. {
        if stop.is_stopped() {
            break;
        }
        let listener =
            Listener { member: (slot, incarnation), owners: owners.clone(), revocation_time_max };
        let options = protocol.options(GroupOptions {
            heartbeat_interval: Duration::from_millis(300),
            listener: Some(Arc::new(listener)),
            ..GroupOptions::new("owners")
        });
        let mut member = GroupConsumer::new(world.client().await?, options);
        member.subscribe([topic.clone()]);
        for _ in 0..task_rng().gen_range(10..150) {
            // The topic is empty, and membership errors are transient.
            let _records = member.poll(POLL_TIME_MAX).await;
        }
        member.close().await?;
        sleep(Duration::from_millis(task_rng().gen_range(0..2_000))).await;
    }
    Ok(())
}

/// Identifies a member by its slot and its incarnation in that slot.
type MemberName = (u32, u32);

/// Partition ownership, as reported to the rebalance listeners.
#[derive(Debug, Default)]
struct Owners(Mutex<Ownership>);

#[derive(Debug, Default)]
struct Ownership {
    owners: BTreeMap<TopicPartition, MemberName>,
    assignments: usize,
    /// Partitions that were assigned to a member while another member owned them.
    double_owned: Vec<(TopicPartition, MemberName, MemberName)>,
    /// Partitions that a member lost without a revocation. No member should be fenced here.
    lost: Vec<(TopicPartition, MemberName)>,
}

impl Owners {
    fn lock(&self) -> MutexGuard<'_, Ownership> {
        self.0.lock()
    }
}

#[derive(Debug)]
struct Listener {
    member: MemberName,
    owners: Arc<Owners>,
    revocation_time_max: Duration,
}

impl RebalanceListener for Listener {
    fn assigned<'a>(&'a self, rebalance: Rebalance<'a>) -> ListenerFuture<'a> {
        let mut ownership = self.owners.lock();
        for partition in rebalance.partitions() {
            ownership.assignments += 1;
            if let Some(before) = ownership.owners.insert(partition.clone(), self.member) {
                ownership.double_owned.push((partition.clone(), before, self.member));
            }
        }
        Box::pin(ready(Ok(())))
    }

    fn revoked<'a>(&'a self, rebalance: Rebalance<'a>) -> ListenerFuture<'a> {
        let time = task_rng().gen_range(Duration::ZERO..=self.revocation_time_max);
        Box::pin(async move {
            sleep(time).await;
            let mut ownership = self.owners.lock();
            for partition in rebalance.partitions() {
                if ownership.owners.get(partition) == Some(&self.member) {
                    ownership.owners.remove(partition);
                }
            }
            Ok(())
        })
    }

    fn lost<'a>(&'a self, rebalance: Rebalance<'a>) -> ListenerFuture<'a> {
        let lost = rebalance.partitions().iter().map(|partition| (partition.clone(), self.member));
        self.owners.lock().lost.extend(lost);
        self.revoked(rebalance)
    }
}
