//! Scenarios in which the history of a `__consumer_offsets` partition changes. Afterwards every
//! broker, as coordinator, must serve exactly the state in the log.

use std::{
    collections::{BTreeMap, BTreeSet},
    slice,
};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use client::{Admin, ConsumerRecord, admin::MemberDescription};
use madsim::rand::{Rng, thread_rng};
use protocol::{
    ErrorCode, GroupId, MemberId, Offset, PartitionIndex, TopicPartition, Versioned,
    consumer_protocol::ConsumerProtocolAssignment, group_record::GroupRecord,
};
use tokio::time::timeout;

use super::{
    group_members::{Member, PATIENCE},
    ledger::{Ledger, demand, three_brokers_with_groups},
    unclean::ask_for_an_unclean_election,
};
use crate::{
    machine::Machine,
    property::COMMITTED_OFFSET_DURABLE,
    shape::Shape,
    workload::{consume::read_unnoted, members::Sharing},
    world::World,
};

/// Groups with members: one with the consumer protocol and one with the classic protocol.
const CREWS: [(&str, Sharing); 2] = [("crew", Sharing::Assigned), ("guard", Sharing::Eager)];

const GROUPS: [&str; 6] = ["billing", "shipping", "auditing", "packing", "cleaning", "tasting"];

/// With `min.insync.replicas=1`, any broker can be the coordinator alone.
pub(super) fn three_brokers_of_which_one_is_enough() -> Shape {
    three_brokers_with_groups().with("min.insync.replicas=1")
}

/// A deposed coordinator has replayed records that are later truncated.
pub(super) async fn coordinator_matches_offsets_log_after_truncation(world: World) -> Result<()> {
    tell_what_is_there_after(world, cut_off_the_end).await
}

/// An unclean election loses many committed offsets.
pub(super) async fn coordinator_matches_offsets_log_after_unclean_election(
    world: World,
) -> Result<()> {
    tell_what_is_there_after(world, elect_who_is_behind).await
}

/// The offsets topic is deleted and created again.
pub(super) async fn coordinator_matches_offsets_log_after_recreation(world: World) -> Result<()> {
    tell_what_is_there_after(world, create_the_topic_again).await
}

/// Applies `change`, then makes each broker the coordinator and compares it with the log. A broker
/// must notice that the state it built before the change is obsolete.
async fn tell_what_is_there_after(
    world: World,
    change: impl AsyncFnOnce(&Ledger) -> Result<()>,
) -> Result<()> {
    let ledger = Ledger::begin(world.clone()).await?;
    let crews = CREWS.map(|(name, sharing)| {
        let crew = ledger.of(name);
        [None, Some("steward")].map(|instance| Member::start(&crew, instance, sharing))
    });
    let reads = |crew: &[Member; 2]| crew.iter().any(Member::reads);
    world.until("a member of each group to own the partition", || crews.iter().all(reads)).await?;
    commit_some(&ledger).await?;
    change(&ledger).await?;
    commit_some(&ledger).await?;
    for broker in world.brokers() {
        let others: Vec<_> = world.brokers().filter(|other| other.id() != broker.id()).collect();
        others.iter().for_each(|other| other.kill());
        world.until_leads(&ledger.kept_in, broker).await?;
        expect_the_log(&ledger, broker).await?;
        for (crew, _) in CREWS {
            expect_the_crew(&ledger, broker, &crew.into()).await?;
        }
        others.iter().for_each(|other| other.start());
        world.until_all_serve().await?;
        world.until_in_sync(&ledger.kept_in, 3).await?;
    }
    Ok(())
}

/// Commits random offsets for some groups, and deletes some groups.
async fn commit_some(ledger: &Ledger) -> Result<()> {
    let admin = Admin::new(ledger.cluster.clone());
    for _ in 0..20 {
        let group = ledger.of(GROUPS[thread_rng().gen_range(0..GROUPS.len())]);
        if thread_rng().gen_bool(0.2) {
            // The group may not exist.
            let _deleted = admin.delete_consumer_groups(slice::from_ref(&group.group)).await;
        } else {
            group.commit(Offset(thread_rng().gen_range(0..1_000))).await?;
        }
    }
    Ok(())
}

/// The coordinator appends records that are never replicated, and is deposed.
async fn cut_off_the_end(ledger: &Ledger) -> Result<()> {
    let world = &ledger.world;
    let coordinator = world.leader(&ledger.kept_in).await?;
    let pool = ledger.pool(coordinator.id()).await?;
    let isolation = world.isolate_from_nodes(&coordinator);
    for group in GROUPS {
        let taken = ledger.of(group).commit_at(&pool, coordinator.id(), Offset(2_000)).await;
        ensure!(taken.is_err(), "an isolated coordinator acknowledged a commit");
    }
    world.until_led_by_another(&ledger.kept_in, coordinator.id()).await?;
    commit_some(ledger).await?;
    drop(isolation);
    world.until_in_sync(&ledger.kept_in, 3).await
}

/// Elects a replica that lacks commits that the other two have.
async fn elect_who_is_behind(ledger: &Ledger) -> Result<()> {
    let world = &ledger.world;
    let mut followers = world.followers(&ledger.kept_in).await?;
    let behind = followers.remove(thread_rng().gen_range(0..followers.len()));
    behind.kill();
    world.until_in_sync(&ledger.kept_in, 2).await?;
    commit_some(ledger).await?;
    let others = [world.leader(&ledger.kept_in).await?, followers.remove(0)];
    others.iter().for_each(Machine::kill);
    behind.start();
    behind.until_it_serves().await?;
    ask_for_an_unclean_election(world, &ledger.kept_in).await?;
    world.until_leads(&ledger.kept_in, &behind).await?;
    if thread_rng().gen_bool(0.5) {
        commit_some(ledger).await?;
    }
    others.iter().for_each(Machine::start);
    world.until_all_serve().await?;
    world.until_in_sync(&ledger.kept_in, 3).await
}

/// Recreates the offsets topic. One broker is offline during the deletion.
async fn create_the_topic_again(ledger: &Ledger) -> Result<()> {
    let world = &ledger.world;
    let away = world.followers(&ledger.kept_in).await?.remove(0);
    away.kill();
    let id = |world: &World| world.cast.image().topics().get("__consumer_offsets").map(|it| it.id);
    let before = id(world);
    let admin = Admin::new(ledger.cluster.clone());
    let deleted = admin.delete_topics(slice::from_ref(&ledger.kept_in.topic)).await?;
    ensure!(deleted.values().all(Result::is_ok), "topic deletion failed: {deleted:?}");
    world.until("the topic to be deleted", || id(world) != before).await?;
    away.start();
    world.until_all_serve().await?;
    // FindCoordinator creates the topic again.
    ledger.commit(Offset(1)).await?;
    world.until_in_sync(&ledger.kept_in, 3).await
}

/// Committed offsets by group and partition.
type Read = BTreeMap<GroupId, BTreeMap<TopicPartition, Offset>>;

/// Requires that the coordinator's offsets equal those from replaying its log.
async fn expect_the_log(ledger: &Ledger, coordinator: &Machine) -> Result<()> {
    let mut expected = Read::new();
    for record in read_unnoted(&ledger.cluster, &ledger.kept_in).await? {
        take(&mut expected, record.key.context("a record without a key")?, record.value)?;
    }
    let admin = Admin::new(ledger.cluster.clone());
    let mut told = Read::new();
    for group in GROUPS.map(GroupId::from).into_iter().chain([ledger.group.clone()]) {
        let offsets = admin.list_consumer_group_offsets(&group).await?;
        let offsets = offsets.into_iter().map(|(at, committed)| (at, committed.offset));
        told.insert(group, offsets.collect());
    }
    told.retain(|_, offsets| !offsets.is_empty());
    expected.retain(|_, offsets| !offsets.is_empty());
    let details =
        format!("node {} serves {told:?}, but its log has {expected:?}", coordinator.id());
    demand(told == expected, COMMITTED_OFFSET_DURABLE, &details)
}

fn take(read: &mut Read, key: Bytes, value: Option<Bytes>) -> Result<()> {
    if let GroupRecord::OffsetCommit(key, value) = GroupRecord::from_bytes(key, value)? {
        let at = TopicPartition { topic: key.topic, partition: key.partition };
        let group = read.entry(key.group).or_default();
        match value {
            Some(value) => group.insert(at, value.offset),
            None => group.remove(&at),
        };
    }
    Ok(())
}

/// The partitions assigned to each member.
type Crew = BTreeMap<MemberId, BTreeSet<PartitionIndex>>;

/// Requires that the coordinator's description of a group equals the state from replaying its log.
/// The members are still running, so the comparison is retried until the log is unchanged across
/// it.
async fn expect_the_crew(ledger: &Ledger, coordinator: &Machine, group: &GroupId) -> Result<()> {
    let admin = Admin::new(ledger.cluster.clone());
    let comparing = timeout(PATIENCE, async {
        loop {
            let log = read_unnoted(&ledger.cluster, &ledger.kept_in).await?;
            let described = admin.describe_consumer_groups(slice::from_ref(group)).await;
            let after = read_unnoted(&ledger.cluster, &ledger.kept_in).await?;
            if log != after {
                continue;
            }
            let told = match described.into_values().next().context("no result for the group")? {
                // A classic group's new members are persisted only with the next assignment.
                Ok(described) if described.state.ends_with("Rebalance") => continue,
                Ok(described) => described.members,
                Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => BTreeMap::new(),
                Err(error) => return Err(error.into()),
            };
            let indexes = |member: MemberDescription| {
                member.assignment.into_iter().map(|at| at.partition).collect()
            };
            let told: Crew = told.into_iter().map(|(id, member)| (id, indexes(member))).collect();
            return anyhow::Ok((told, crew_of(group, log)?));
        }
    });
    let (told, expected) =
        comparing.await.context("timed out waiting for the log to stop growing")??;
    let coordinator = coordinator.id();
    let details =
        format!("node {coordinator} describes {group} as {told:?}, but its log has {expected:?}");
    demand(told == expected, COMMITTED_OFFSET_DURABLE, &details)
}

fn crew_of(group: &GroupId, log: Vec<ConsumerRecord>) -> Result<Crew> {
    let mut crew = Crew::new();
    for record in log {
        let key = record.key.context("a record without a key")?;
        match GroupRecord::from_bytes(key, record.value)? {
            GroupRecord::GroupMetadata(key, value) if key.group == *group => {
                let members = value.map(|value| value.members).unwrap_or_default();
                let members = members.into_iter().map(|member| {
                    anyhow::Ok((member.member_id, partitions_of(member.assignment)?))
                });
                crew = members.collect::<Result<_>>()?;
            }
            GroupRecord::ConsumerGroupMemberMetadata(key, None) if key.group_id == *group => {
                crew.remove(&key.member_id);
            }
            GroupRecord::ConsumerGroupCurrentMemberAssignment(key, Some(value))
                if key.group_id == *group =>
            {
                let topics = value.assigned_partitions.into_iter();
                crew.insert(key.member_id, topics.flat_map(|topic| topic.partitions).collect());
            }
            _ => {}
        }
    }
    Ok(crew)
}

/// Decodes the assignment of a classic group's member.
fn partitions_of(assignment: Bytes) -> Result<BTreeSet<PartitionIndex>> {
    if assignment.is_empty() {
        return Ok(BTreeSet::new());
    }
    let topics = ConsumerProtocolAssignment::from_bytes(assignment)?.assigned_partitions;
    Ok(topics.into_iter().flat_map(|topic| topic.partitions).collect())
}
