//! Sets and clears Kafka's replication throttles for a plan (KIP-73).

use std::collections::{BTreeMap, BTreeSet};

use client::{
    Admin, ConfigResource,
    admin::{ConfigChange, PartitionReassignment},
};
use protocol::{BrokerId, ErrorCode, TopicName, TopicPartition};

use crate::{
    Context, Error,
    kafka::text::{join, plural},
    printable,
    topic::reassign::{Targets, file::Plan},
};

const LEADER_RATE: &str = "leader.replication.throttled.rate";
const FOLLOWER_RATE: &str = "follower.replication.throttled.rate";
const LOG_DIR_RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";
const LEADER_REPLICAS: &str = "leader.replication.throttled.replicas";
const FOLLOWER_REPLICAS: &str = "follower.replication.throttled.replicas";

type Changes = BTreeMap<ConfigResource, Vec<ConfigChange>>;

/// The brokers that a partition is copied from and to.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Move {
    sources: Vec<BrokerId>,
    destinations: Vec<BrokerId>,
}

/// The moves in progress and those of the plan. A topic's keys list both, or a second plan would
/// lift the throttle of the first.
pub(super) fn moves(
    moving: &BTreeMap<TopicPartition, PartitionReassignment>,
    current: &Targets,
    targets: &Targets,
) -> BTreeMap<TopicPartition, Move> {
    let mut moves = BTreeMap::new();
    for (at, reassignment) in moving {
        let sources = reassignment.original_replicas().collect();
        let destinations = reassignment.adding_replicas.clone();
        moves.insert(at.clone(), Move { sources, destinations });
    }

    for (at, target) in targets {
        let sources = match moves.remove(at) {
            Some(Move { sources, .. }) => sources,
            None => current.get(at).cloned().unwrap_or_default(),
        };
        let destinations = target.iter().copied().filter(|id| !sources.contains(id)).collect();
        moves.insert(at.clone(), Move { sources, destinations });
    }
    moves
}

fn replication_limits(moves: &BTreeMap<TopicPartition, Move>, rate: i64) -> Changes {
    let mut changes = Changes::new();
    let mut by_topic: BTreeMap<&TopicName, [BTreeSet<String>; 2]> = BTreeMap::new();
    for (at, Move { sources, destinations }) in moves {
        let [leaders, followers] = by_topic.entry(&at.topic).or_default();
        let replica = |broker: &BrokerId| format!("{}:{broker}", at.partition);
        leaders.extend(sources.iter().map(replica));
        followers.extend(destinations.iter().map(replica));

        for broker in sources.iter().chain(destinations) {
            let rates =
                [LEADER_RATE, FOLLOWER_RATE].map(|key| ConfigChange::set(key, rate.to_string()));
            changes.insert(ConfigResource::Broker(*broker), rates.into());
        }
    }

    for (topic, [leaders, followers]) in by_topic {
        let lists = vec![
            ConfigChange::set(LEADER_REPLICAS, join(leaders, ",")),
            ConfigChange::set(FOLLOWER_REPLICAS, join(followers, ",")),
        ];
        changes.insert(ConfigResource::Topic(topic.clone()), lists);
    }
    changes
}

pub(super) async fn limit_replication(
    admin: &Admin,
    moves: &BTreeMap<TopicPartition, Move>,
    rate: i64,
) -> Result<(), Error> {
    apply(admin, &replication_limits(moves, rate)).await
}

pub(super) async fn limit_log_dir_moves(
    admin: &Admin,
    plan: &Plan,
    rate: i64,
) -> Result<(), Error> {
    let limit = |broker: &BrokerId| {
        (ConfigResource::Broker(*broker), vec![ConfigChange::set(LOG_DIR_RATE, rate.to_string())])
    };
    apply(admin, &plan.log_dirs.keys().map(limit).collect()).await
}

/// Clears the rates of the live brokers and of the plan's, and the lists of the plan's topics.
pub(super) async fn clear(admin: &Admin, plan: &Plan, context: &mut Context) -> Result<(), Error> {
    let deletions =
        |keys: &[&str]| Vec::from_iter(keys.iter().map(|key| ConfigChange::delete(*key)));

    let live = admin.describe_cluster().await?.brokers;
    let mut brokers: BTreeSet<_> = live.iter().map(|broker| broker.broker_id).collect();
    brokers.extend(plan.targets.values().flatten().copied());
    context.line(format_args!(
        "Clearing broker-level throttles on broker{} {}",
        plural(brokers.len()),
        join(&brokers, ",")
    ))?;
    let rates = deletions(&[LEADER_RATE, FOLLOWER_RATE, LOG_DIR_RATE]);
    let changes = brokers.into_iter().map(|id| (ConfigResource::Broker(id), rates.clone()));
    apply(admin, &changes.collect()).await?;

    let topics: BTreeSet<_> = plan.targets.keys().map(|at| at.topic.clone()).collect();
    context.line(format_args!(
        "Clearing topic-level throttles on topic{} {}",
        plural(topics.len()),
        printable(&join(&topics, ","))
    ))?;
    let lists = deletions(&[LEADER_REPLICAS, FOLLOWER_REPLICAS]);
    let changes = topics.into_iter().map(|name| (ConfigResource::Topic(name), lists.clone()));
    apply(admin, &changes.collect()).await
}

/// A topic that was deleted meanwhile needs no throttle.
async fn apply(admin: &Admin, changes: &Changes) -> Result<(), Error> {
    for result in admin.incremental_alter_configs(changes, false).await?.into_values() {
        match result {
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {}
            result => result?,
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use protocol::PartitionIndex;

    use super::*;

    #[test]
    fn old_replicas_are_throttled_as_leaders_and_new_ones_as_followers() {
        let at = TopicPartition { topic: "t".into(), partition: PartitionIndex(5) };
        let replicas = |ids: [i32; 2]| Targets::from([(at.clone(), Vec::from(ids.map(BrokerId)))]);
        let moves = moves(&BTreeMap::new(), &replicas([1, 2]), &replicas([2, 3]));

        let changes = replication_limits(&moves, 100);
        assert_eq!(
            changes[&ConfigResource::Topic("t".into())],
            [
                ConfigChange::set(LEADER_REPLICAS, "5:1,5:2"),
                ConfigChange::set(FOLLOWER_REPLICAS, "5:3")
            ]
        );
        for id in [1, 2, 3] {
            let rates = &changes[&ConfigResource::Broker(BrokerId(id))];
            assert!(rates.contains(&ConfigChange::set(FOLLOWER_RATE, "100")));
        }
    }
}
