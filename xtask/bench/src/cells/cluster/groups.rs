//! Consumer groups: commit throughput, coordinator failover and memory per group.

use super::start;
use crate::bench::{Bench, Side, TOPIC};
use crate::cell::Cell;
use crate::cluster::Cluster;
use crate::committers::{COMMITTERS, Committers};
use crate::connection::Connection;
use crate::load::join;
use crate::measure::{Aim, Quantity};
use crate::offsets::{
    commit, connect, coordinators, groups, groups_in_one_partition, send, send_to_any_node,
};
use anyhow::{Context, Result, ensure};
use protocol::api::consumer_group_heartbeat::ConsumerGroupHeartbeatRequest;
use protocol::{GroupId, MemberId, TopicName};
use std::thread;
use std::time::{Duration, Instant};

const PARTITIONS: i32 = 1000;

/// The number of groups in the memory cells.
const MEMORY_GROUPS: usize = 10_000;

/// The time for the nodes to go idle after the last commit.
const SETTLE_TIME: Duration = Duration::from_secs(2);

const COMMITS: [Quantity; 2] =
    [Quantity::new("commits", "1/s"), Quantity::new("p99 of a commit", "ms")];

const FAILOVER: [Quantity; 1] =
    [Quantity::new("the next commit is taken after", "s").aim(Aim::AtMost(2.0))];

const MEMORY: [Quantity; 1] = [Quantity::new("memory of the three", "KiB/group")];

pub(super) fn cells() -> Vec<Cell> {
    let commits = [1, 100, 1000].map(|count| {
        Cell::new(format!("offset commits of {count} groups"), move |bench| {
            bench.repeat(&COMMITS, bench.repeats, || commits(bench, count))
        })
    });
    let failovers =
        [("ten", 1, 10), ("a million", 1000, PARTITIONS)].map(|(name, count, partitions)| {
            Cell::new(format!("kill -9 of a coordinator with {name} offsets"), move |bench| {
                bench.repeat(&FAILOVER, bench.repeats, || failover(bench, count, partitions))
            })
        });
    let memories: [(&str, Fill); 2] =
        [("", |cluster, groups| fill(cluster, groups, 1)), (" with a member", join_each)];
    let memories = memories.map(|(suffix, fill)| {
        Cell::new(format!("memory of 10000 groups{suffix}"), move |bench| {
            bench.repeat(&MEMORY, 1, || memory(bench, fill))
        })
    });
    commits.into_iter().chain(failovers).chain(memories).collect()
}

fn commits(bench: &Bench, count: usize) -> Result<[f64; 2]> {
    let cluster = start(bench, Side::Ottla, 1)?;
    let mut committers = Committers::connect(&cluster, TOPIC.into(), count)?;
    let duration = Duration::from_secs(if bench.quick { 1 } else { 5 });
    let latencies = committers.commit_for(duration)?;
    Ok([latencies.count() as f64 / duration.as_secs_f64(), latencies.milliseconds(0.99)])
}

/// Commits offsets for `count` groups, kills their coordinator, and times the next commit.
fn failover(bench: &Bench, count: usize, partitions: i32) -> Result<[f64; 1]> {
    let mut cluster = start(bench, Side::Ottla, PARTITIONS)?;
    let groups = groups_in_one_partition(count);
    let topic = TopicName::from(TOPIC);
    fill(&cluster, &groups, partitions)?;
    thread::sleep(SETTLE_TIME);
    let (victim, _) = coordinators(&cluster, &groups[..1])?[&groups[0]];
    let started_at = Instant::now();
    cluster.node(victim)?.kill()?;
    send_to_any_node(&cluster, &commit(&groups[0], &topic, 0..1, 2))?;
    Ok([started_at.elapsed().as_secs_f64()])
}

/// Populates the coordinators with the given groups.
type Fill = fn(&Cluster, &[GroupId]) -> Result<()>;

fn memory(bench: &Bench, fill: Fill) -> Result<[f64; 1]> {
    let cluster = start(bench, Side::Ottla, 1)?;
    fill(&cluster, &groups(1))?;
    thread::sleep(SETTLE_TIME);
    let before = cluster.anonymous_memory()?;
    fill(&cluster, &groups(MEMORY_GROUPS))?;
    thread::sleep(SETTLE_TIME);
    let growth = cluster.anonymous_memory()?.saturating_sub(before);
    Ok([growth as f64 / 1024.0 / MEMORY_GROUPS as f64])
}

/// Commits offsets for `partitions` partitions in each group.
fn fill(cluster: &Cluster, groups: &[GroupId], partitions: i32) -> Result<()> {
    let topic = TopicName::from(TOPIC);
    for_each(cluster, groups, |group, coordinator| {
        send(coordinator, &commit(group, &topic, 0..partitions, 1))
    })
}

/// Joins one member to each group. Members send no further heartbeats, so they expire with their
/// session.
fn join_each(cluster: &Cluster, groups: &[GroupId]) -> Result<()> {
    for_each(cluster, groups, |group, coordinator| {
        let request = ConsumerGroupHeartbeatRequest {
            group_id: group.clone(),
            member_id: MemberId::from(group.as_str()),
            rebalance_timeout_ms: 60_000,
            subscribed_topic_names: Some(vec![TOPIC.into()]),
            topic_partitions: Some(Vec::new()),
            ..Default::default()
        };
        let code = coordinator.call(&request, 1)?.error_code;
        ensure!(code.is_none(), "ConsumerGroupHeartbeat failed: {code}");
        Ok(())
    })
}

/// Calls `action` for each group with a connection to its coordinator, on several threads.
fn for_each(
    cluster: &Cluster,
    groups: &[GroupId],
    action: impl Fn(&GroupId, &mut Connection) -> Result<()> + Sync,
) -> Result<()> {
    let action = &action;
    let share = groups.len().div_ceil(COMMITTERS);
    thread::scope(|scope| {
        let fill = |groups: &[GroupId]| -> Result<()> {
            let coordinators = coordinators(cluster, groups)?;
            let mut connections = connect(&coordinators)?;
            for group in groups {
                let connection: &mut Connection = connections
                    .get_mut(&coordinators[group].1)
                    .context("no connection to the coordinator")?;
                action(group, connection)?;
            }
            Ok(())
        };
        let fillers = groups.chunks(share).map(|groups| scope.spawn(move || fill(groups)));
        let fillers: Vec<_> = fillers.collect();
        fillers.into_iter().try_for_each(join)
    })
}
