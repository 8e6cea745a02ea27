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
    Cluster, ClusterOptions, Env, GroupConsumer, GroupOptions, GroupProtocol, ListenerFuture,
    Rebalance, RebalanceListener,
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

const TIMEOUT: Duration = Duration::from_secs(60);
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
const POLL_TIMEOUT: Duration = Duration::from_millis(100);

const QUANTITIES: [Quantity; 4] = [
    Quantity::new("all have their part, beyond the delay, after", "s").aim(Aim::AtMost(2.0)),
    Quantity::new("one more has its part after", "s"),
    Quantity::new("meanwhile a member reads nothing for", "ms"),
    Quantity::new("the same at worst", "ms"),
];

pub(super) fn cells() -> Vec<Cell> {
    type Configure = fn(&mut GroupOptions);
    let protocols: [(&str, Configure, Duration); 3] = [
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
    let cell = |(name, configure, delay): (&str, Configure, Duration)| {
        Cell::new(format!("a group of 200 members, {name}"), move |bench| {
            bench.repeat(&QUANTITIES, bench.repeats, || rebalance(bench, configure, delay))
        })
    };
    protocols.map(cell).into()
}

fn rebalance(bench: &Bench, configure: fn(&mut GroupOptions), delay: Duration) -> Result<[f64; 4]> {
    let nodes = start(bench, Side::Ottla, PARTITIONS)?;
    let bootstrap = nodes.endpoints();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    runtime.context("building the runtime")?.block_on(async {
        let cluster = Cluster::connect(Env::system(), bootstrap, ClusterOptions::default());
        let cluster = cluster.await?;
        let member = || Member::start(&cluster, configure);
        let started_at = Instant::now();
        let mut members: Vec<_> = (0..MEMBERS).map(|_| member()).collect();
        wait_for_assignment(&members).await?;
        let settled = started_at.elapsed().saturating_sub(delay);

        members.iter().for_each(|member| member.lock().pause = Duration::ZERO);
        let started_at = Instant::now();
        members.push(member());
        wait_for_assignment(&members).await?;
        let grown = started_at.elapsed();
        let pauses: Vec<_> =
            members.iter().map(|member| member.lock().pause.as_secs_f64() * 1000.0).collect();
        let typical = median(&pauses).context("the group has no members")?;
        let worst = pauses.into_iter().fold(0.0, f64::max);
        Ok([settled.as_secs_f64(), grown.as_secs_f64(), typical, worst])
    })
}

/// Waits until every partition has one owner and every member owns a partition.
async fn wait_for_assignment(members: &[Arc<Member>]) -> Result<()> {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let shares: Vec<_> = members.iter().map(|member| member.lock().owned.len()).collect();
        let total = shares.iter().sum::<usize>();
        if total == usize::try_from(PARTITIONS)? && !shares.contains(&0) {
            return Ok(());
        }
        ensure!(Instant::now() < deadline, "rebalance timed out with {total} partitions assigned");
        sleep(CHECK_INTERVAL).await;
    }
}

/// A group member that records its rebalance callbacks.
#[derive(Debug, Default)]
struct Member(Mutex<MemberState>);

#[derive(Debug, Default)]
struct MemberState {
    owned: BTreeSet<TopicPartition>,
    /// The time at which the member lost its last partition.
    idle_since: Option<Instant>,
    /// The longest time that the member spent without partitions.
    pause: Duration,
}

impl Member {
    /// Spawns a consumer that joins the group and polls until the runtime stops.
    fn start(cluster: &Cluster, configure: fn(&mut GroupOptions)) -> Arc<Self> {
        let member = Arc::new(Self::default());
        let mut options =
            GroupOptions { listener: Some(member.clone()), ..GroupOptions::new("crowd") };
        configure(&mut options);
        let cluster = cluster.clone();
        tokio::spawn(async move {
            let mut consumer = GroupConsumer::new(cluster, options);
            consumer.subscribe([TOPIC]);
            // A consumer that fails stops polling, so the wait for a full assignment times out.
            while consumer.poll(POLL_TIMEOUT).await.is_ok() {}
        });
        member
    }

    fn lock(&self) -> MutexGuard<'_, MemberState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn revoke(&self, partitions: &BTreeSet<TopicPartition>) {
        let mut state = self.lock();
        state.owned.retain(|partition| !partitions.contains(partition));
        if state.owned.is_empty() {
            state.idle_since.get_or_insert_with(Instant::now);
        }
    }
}

impl RebalanceListener for Member {
    fn assigned<'a>(&'a self, rebalance: Rebalance<'a>) -> ListenerFuture<'a> {
        let mut state = self.lock();
        state.owned.extend(rebalance.partitions().iter().cloned());
        if !state.owned.is_empty()
            && let Some(since) = state.idle_since.take()
        {
            state.pause = state.pause.max(since.elapsed());
        }
        Box::pin(ready(Ok(())))
    }

    fn revoked<'a>(&'a self, rebalance: Rebalance<'a>) -> ListenerFuture<'a> {
        self.revoke(rebalance.partitions());
        Box::pin(ready(Ok(())))
    }

    fn lost<'a>(&'a self, rebalance: Rebalance<'a>) -> ListenerFuture<'a> {
        self.revoke(rebalance.partitions());
        Box::pin(ready(Ok(())))
    }
}
