//! Healthy members that join and leave a group in a healthy cluster. Their rebalance listeners
//! must show one owner per partition at a time, and no member is ever fenced.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use client::{GroupConsumer, GroupOptions, Rebalance, RebalanceListener, Told};
use futures_util::future::ready;
use madsim::rand::{Rng, seq::SliceRandom, thread_rng};
use protocol::{ApiKey, TopicName, TopicPartition};
use tokio::time::{sleep, timeout};

use super::{ledger::demand, three_nodes};
use crate::{
    property::{LIVE_MEMBER_NOT_FENCED, ONE_PARTITION_OWNER},
    shape::Shape,
    workload::{Curtain, Flush, create, members::Sharing, small_topic},
    world::World,
};

/// The probability with which a ConsumerGroupHeartbeat response is lost.
const RESPONSE_LOSS: f64 = 0.3;

/// How long members keep joining and leaving.
const COMING_AND_GOING: Duration = Duration::from_secs(40);

/// The time limit for the last members to leave.
const PATIENCE: Duration = Duration::from_secs(30);

const POLL_TIME_MAX: Duration = Duration::from_millis(100);

/// The group whose members join and leave.
#[derive(Clone, Copy, Debug)]
struct Workload {
    sharing: Sharing,
    partitions: i32,
    seats: u32,
    /// How long a rebalance listener may take to revoke partitions.
    revocation_time_max: Duration,
}

/// Sessions outlast any plausible run of lost responses, so a fenced member is a bug.
pub(super) fn with_long_sessions() -> Shape {
    three_nodes()
        .with("offsets.topic.replication.factor=3")
        .with("offsets.topic.num.partitions=1")
        .with("group.consumer.min.heartbeat.interval.ms=100")
        .with("group.consumer.heartbeat.interval.ms=400")
}

/// Members join and leave cleanly, like applications that start and stop.
pub(super) async fn partition_has_one_owner_across_rebalances(world: World) -> Result<()> {
    let ways = [Sharing::Eager, Sharing::Cooperative, Sharing::Assigned, Sharing::Changing];
    let sharing = *ways.choose(&mut thread_rng()).expect("the array is not empty");
    let revocation_time_max = Duration::ZERO;
    run(&world, Workload { sharing, partitions: 6, seats: 4, revocation_time_max }).await
}

/// Slow revocations let the target assignment change at every step of a reconciliation, and the
/// response of any step may be lost.
pub(super) async fn lost_heartbeat_responses_fence_no_member(world: World) -> Result<()> {
    world.network.lose_responses(ApiKey::ConsumerGroupHeartbeat, RESPONSE_LOSS);
    let workload = Workload {
        sharing: Sharing::Assigned,
        partitions: 24,
        seats: 6,
        revocation_time_max: Duration::from_secs(2),
    };
    run(&world, workload).await?;
    let lost = world.network.responses_lost();
    ensure!(lost > 20, "only {lost} responses were lost");
    Ok(())
}

async fn run(world: &World, workload: Workload) -> Result<()> {
    let Workload { sharing, partitions, seats, .. } = workload;
    world.start().await?;
    let cluster = world.client().await?;
    let topic = create(&cluster, small_topic("orders", partitions, Flush::Sometime)).await?;
    let topic = topic[0].topic.clone();
    let (owners, curtain) = (Arc::<Owners>::default(), Curtain::default());
    let seats = (0..seats).map(|seat| {
        let (world, topic) = (world.clone(), topic.clone());
        tokio::spawn(come_and_go(world, topic, seat, workload, owners.clone(), curtain.clone()))
    });
    let seats: Vec<_> = seats.collect();
    sleep(COMING_AND_GOING).await;
    curtain.fall();
    for seat in seats {
        timeout(PATIENCE, seat)
            .await
            .context("timed out waiting for a member to leave")?
            .context("cancelled")??;
    }
    let register = owners.open();
    let fenced = format!("{sharing:?}: members lost {:?}", register.lost);
    demand(register.lost.is_empty(), LIVE_MEMBER_NOT_FENCED, &fenced)?;
    demand(
        register.twins.is_empty(),
        ONE_PARTITION_OWNER,
        &format!("{sharing:?}: {:?}", register.twins),
    )?;
    ensure!(register.handovers > 20, "only {} partitions were assigned", register.handovers);
    Ok(())
}

async fn come_and_go(
    world: World,
    topic: TopicName,
    seat: u32,
    Workload { sharing, revocation_time_max, .. }: Workload,
    owners: Arc<Owners>,
    curtain: Curtain,
) -> Result<()> {
    for life in 0.. {
        if curtain.has_fallen() {
            break;
        }
        let listener =
            Listener { member: (seat, life), owners: owners.clone(), revocation_time_max };
        let options = sharing.options(GroupOptions {
            heartbeat_interval: Duration::from_millis(300),
            listener: Some(Arc::new(listener)),
            ..GroupOptions::new("owners")
        });
        let mut member = GroupConsumer::new(world.client().await?, options);
        member.subscribe([topic.clone()]);
        for _ in 0..thread_rng().gen_range(10..150) {
            // The topic is empty, and membership errors are transient.
            let _records = member.poll(POLL_TIME_MAX).await;
        }
        member.close().await?;
        sleep(Duration::from_millis(thread_rng().gen_range(0..2_000))).await;
    }
    Ok(())
}

/// Identifies a member by its slot and its incarnation in that slot.
type MemberName = (u32, u32);

/// Partition ownership, as reported to the rebalance listeners.
#[derive(Debug, Default)]
struct Owners(Mutex<Register>);

#[derive(Debug, Default)]
struct Register {
    owners: BTreeMap<TopicPartition, MemberName>,
    handovers: usize,
    /// Partitions that were assigned to a member while another member owned them.
    twins: Vec<(TopicPartition, MemberName, MemberName)>,
    /// Partitions that a member lost without a revocation. No member should be fenced here.
    lost: Vec<(TopicPartition, MemberName)>,
}

impl Owners {
    fn open(&self) -> MutexGuard<'_, Register> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[derive(Debug)]
struct Listener {
    member: MemberName,
    owners: Arc<Owners>,
    revocation_time_max: Duration,
}

impl RebalanceListener for Listener {
    fn assigned<'a>(&'a self, rebalance: Rebalance<'a>) -> Told<'a> {
        let mut register = self.owners.open();
        for partition in rebalance.partitions() {
            register.handovers += 1;
            if let Some(before) = register.owners.insert(partition.clone(), self.member) {
                register.twins.push((partition.clone(), before, self.member));
            }
        }
        Box::pin(ready(Ok(())))
    }

    fn revoked<'a>(&'a self, rebalance: Rebalance<'a>) -> Told<'a> {
        let time = thread_rng().gen_range(Duration::ZERO..=self.revocation_time_max);
        Box::pin(async move {
            sleep(time).await;
            let mut register = self.owners.open();
            for partition in rebalance.partitions() {
                if register.owners.get(partition) == Some(&self.member) {
                    register.owners.remove(partition);
                }
            }
            Ok(())
        })
    }

    fn lost<'a>(&'a self, rebalance: Rebalance<'a>) -> Told<'a> {
        let lost = rebalance.partitions().iter().map(|partition| (partition.clone(), self.member));
        self.owners.open().lost.extend(lost);
        self.revoked(rebalance)
    }
}
