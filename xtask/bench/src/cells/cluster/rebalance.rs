//! Rebalances of a large group: the time to converge, and the pause that one new member causes for
//! the others.

use super::start;
use crate::bench::{Bench, Side, TOPIC};
use crate::cell::Cell;
use crate::measure::{Aim, Quantity, median};
use anyhow::{Context, Result, ensure};
use client::assignor::{CooperativeSticky, Range};
use client::protocol::TopicPartition;
use client::{
    Cluster, ClusterOptions, Doors, Endpoint, GroupConsumer, GroupOptions, GroupProtocol,
    Rebalance, RebalanceListener, Told,
};
use std::collections::BTreeSet;
use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};
use tokio::time::sleep;

const MEMBERS: usize = 200;
const PARTITIONS: i32 = 400;

/// `group.initial.rebalance.delay.ms`: the coordinator waits this long after each early join.
const INITIAL_DELAY: Duration = Duration::from_secs(3);

/// `group.consumer.heartbeat.interval.ms`: the first member learns of its revocations at its next
/// heartbeat.
const HEARTBEAT: Duration = Duration::from_secs(5);

const PATIENCE: Duration = Duration::from_secs(60);
const LOOK_EVERY: Duration = Duration::from_millis(5);
const POLL: Duration = Duration::from_millis(100);

const QUANTITIES: [Quantity; 4] = [
    Quantity::new("all have their part, beyond the delay, after", "s").aim(Aim::AtMost(2.0)),
    Quantity::new("one more has its part after", "s"),
    Quantity::new("meanwhile a member reads nothing for", "ms"),
    Quantity::new("the same at worst", "ms"),
];

pub(super) fn cells() -> Vec<Cell> {
    type Choose = fn(&mut GroupOptions);
    let ways: [(&str, Choose, Duration); 3] = [
        ("eager", |options| options.assignors = vec![Arc::new(Range)], INITIAL_DELAY),
        (
            "cooperative",
            |options| options.assignors = vec![Arc::new(CooperativeSticky)],
            INITIAL_DELAY,
        ),
        (
            "consumer protocol",
            |options| options.protocol = GroupProtocol::Consumer { assignor: None },
            HEARTBEAT,
        ),
    ];
    let cell = |(name, choose, delay): (&str, Choose, Duration)| {
        Cell::new(format!("a group of 200 members, {name}"), move |bench| {
            bench.repeat(&QUANTITIES, bench.repeats, || rebalance(bench, choose, delay))
        })
    };
    ways.map(cell).into()
}

fn rebalance(bench: &Bench, choose: fn(&mut GroupOptions), delay: Duration) -> Result<[f64; 4]> {
    let nodes = start(bench, Side::Ottla, PARTITIONS)?;
    let bootstrap = nodes.addresses().into_iter();
    let bootstrap = bootstrap
        .map(|(_, at)| Endpoint { host: at.ip().to_string(), port: at.port() })
        .collect::<Vec<_>>();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    runtime.context("building the runtime")?.block_on(async {
        let cluster = Cluster::connect(Doors::system(), bootstrap, ClusterOptions::default());
        let cluster = cluster.await?;
        let member = || Member::start(&cluster, choose);
        let begun = Instant::now();
        let mut members: Vec<_> = (0..MEMBERS).map(|_| member()).collect();
        until_shared(&members).await?;
        let settled = begun.elapsed().saturating_sub(delay);

        members.iter().for_each(|member| member.open().pause = Duration::ZERO);
        let begun = Instant::now();
        members.push(member());
        until_shared(&members).await?;
        let grown = begun.elapsed();
        let pauses: Vec<_> =
            members.iter().map(|member| member.open().pause.as_secs_f64() * 1000.0).collect();
        let typical = median(&pauses).context("the group has no members")?;
        let worst = pauses.into_iter().fold(0.0, f64::max);
        Ok([settled.as_secs_f64(), grown.as_secs_f64(), typical, worst])
    })
}

/// Waits until every partition has one owner and every member owns a partition.
async fn until_shared(members: &[Arc<Member>]) -> Result<()> {
    let deadline = Instant::now() + PATIENCE;
    loop {
        let shares: Vec<_> = members.iter().map(|member| member.open().reads.len()).collect();
        let total = shares.iter().sum::<usize>();
        if total == usize::try_from(PARTITIONS)? && !shares.contains(&0) {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "rebalance timed out with {total} partitions assigned");
        sleep(LOOK_EVERY).await;
    }
}

/// A group member that records its rebalance callbacks.
#[derive(Debug, Default)]
struct Member(Mutex<Heard>);

#[derive(Debug, Default)]
struct Heard {
    reads: BTreeSet<TopicPartition>,
    /// The time at which the member lost its last partition.
    idle_since: Option<Instant>,
    /// The longest time that the member spent without partitions.
    pause: Duration,
}

impl Member {
    /// Spawns a consumer that joins the group and polls until the runtime stops.
    fn start(cluster: &Cluster, choose: fn(&mut GroupOptions)) -> Arc<Self> {
        let member = Arc::new(Self::default());
        let mut options =
            GroupOptions { listener: Some(member.clone()), ..GroupOptions::new("crowd") };
        choose(&mut options);
        let cluster = cluster.clone();
        tokio::spawn(async move {
            let mut consumer = GroupConsumer::new(cluster, options);
            consumer.subscribe([TOPIC]);
            // A consumer that fails stops polling, so the wait for a full assignment times out.
            while consumer.poll(POLL).await.is_ok() {}
        });
        member
    }

    fn open(&self) -> MutexGuard<'_, Heard> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn give_up(&self, partitions: &BTreeSet<TopicPartition>) {
        let mut heard = self.open();
        heard.reads.retain(|partition| !partitions.contains(partition));
        if heard.reads.is_empty() {
            heard.idle_since.get_or_insert_with(Instant::now);
        }
    }
}

impl RebalanceListener for Member {
    fn assigned<'a>(&'a self, rebalance: Rebalance<'a>) -> Told<'a> {
        let mut heard = self.open();
        heard.reads.extend(rebalance.partitions().iter().cloned());
        if !heard.reads.is_empty()
            && let Some(since) = heard.idle_since.take()
        {
            heard.pause = heard.pause.max(since.elapsed());
        }
        Box::pin(ready(Ok(())))
    }

    fn revoked<'a>(&'a self, rebalance: Rebalance<'a>) -> Told<'a> {
        self.give_up(rebalance.partitions());
        Box::pin(ready(Ok(())))
    }

    fn lost<'a>(&'a self, rebalance: Rebalance<'a>) -> Told<'a> {
        self.give_up(rebalance.partitions());
        Box::pin(ready(Ok(())))
    }
}
