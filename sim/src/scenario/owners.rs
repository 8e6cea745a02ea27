//! The story of members that are all well, in a cluster that is: among them a partition has one owner at a time,
//! from the moment on at which the member is told, until it's told otherwise.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use client::{GroupConsumer, GroupOptions, Rebalance, RebalanceListener, Told};
use futures_util::future::ready;
use madsim::rand::{Rng, seq::SliceRandom, thread_rng};
use protocol::{TopicName, TopicPartition};
use tokio::time::{sleep, timeout};

use super::ledger::demand;
use crate::{
    workload::{Curtain, Flush, create, members::Sharing, small_topic},
    world::World,
};

const PARTITIONS: i32 = 6;
const SEATS: u32 = 4;

/// How long members come and go.
const COMING_AND_GOING: Duration = Duration::from_secs(40);

/// How long the last of them may take to leave.
const PATIENCE: Duration = Duration::from_secs(30);

const POLL_TIME_MAX: Duration = Duration::from_millis(100);

/// They come and leave as applications do that are started and stopped.
pub(super) async fn a_partition_has_one_owner_at_a_time_among_members_that_are_well(
    world: World,
) -> Result<()> {
    world.start().await?;
    let cluster = world.client().await?;
    let topic = create(&cluster, small_topic("orders", PARTITIONS, Flush::Sometime)).await?;
    let topic = topic[0].topic.clone();
    let ways = [Sharing::Eager, Sharing::Cooperative, Sharing::Assigned, Sharing::Changing];
    let sharing = *ways.choose(&mut thread_rng()).expect("there are some");
    let (owners, curtain) = (Arc::<Owners>::default(), Curtain::default());
    let seats = (0..SEATS).map(|seat| {
        let (world, topic) = (world.clone(), topic.clone());
        tokio::spawn(come_and_go(world, topic, seat, sharing, owners.clone(), curtain.clone()))
    });
    let seats: Vec<_> = seats.collect();
    sleep(COMING_AND_GOING).await;
    curtain.fall();
    for seat in seats {
        timeout(PATIENCE, seat).await.context("a member doesn't leave")?.context("cancelled")??;
    }
    let register = owners.open();
    demand(register.twins.is_empty(), "G1", &format!("{sharing:?}: {:?}", register.twins))?;
    ensure!(register.lost.is_empty(), "{sharing:?}: members lost {:?}", register.lost);
    ensure!(register.handovers > 20, "only {} partitions were given out", register.handovers);
    Ok(())
}

async fn come_and_go(
    world: World,
    topic: TopicName,
    seat: u32,
    sharing: Sharing,
    owners: Arc<Owners>,
    curtain: Curtain,
) -> Result<()> {
    for life in 0.. {
        if curtain.has_fallen() {
            break;
        }
        let listener = Listener { member: (seat, life), owners: owners.clone() };
        let options = sharing.options(GroupOptions {
            heartbeat_interval: Duration::from_millis(300),
            listener: Some(Arc::new(listener)),
            ..GroupOptions::new("owners")
        });
        let mut member = GroupConsumer::new(world.client().await?, options);
        member.subscribe([topic.clone()]);
        for _ in 0..thread_rng().gen_range(10..150) {
            // There is nothing to read, and what keeps it from its group passes.
            let _records = member.poll(POLL_TIME_MAX).await;
        }
        member.close().await?;
        sleep(Duration::from_millis(thread_rng().gen_range(0..2_000))).await;
    }
    Ok(())
}

/// A member: its seat, and the how-manieth that has it.
type MemberName = (u32, u32);

/// Who has what, by what members were told.
#[derive(Debug, Default)]
struct Owners(Mutex<Register>);

#[derive(Debug, Default)]
struct Register {
    owners: BTreeMap<TopicPartition, MemberName>,
    handovers: usize,
    /// Partitions that were given to a member while another one had them.
    twins: Vec<(TopicPartition, MemberName, MemberName)>,
    /// Partitions that were taken from a member without a word before: nobody here is ever given up.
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
        let mut register = self.owners.open();
        for partition in rebalance.partitions() {
            if register.owners.get(partition) == Some(&self.member) {
                register.owners.remove(partition);
            }
        }
        Box::pin(ready(Ok(())))
    }

    fn lost<'a>(&'a self, rebalance: Rebalance<'a>) -> Told<'a> {
        let lost = rebalance.partitions().iter().map(|partition| (partition.clone(), self.member));
        self.owners.open().lost.extend(lost);
        self.revoked(rebalance)
    }
}
