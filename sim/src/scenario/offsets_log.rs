//! Scenarios in which the history of a `__consumer_offsets` partition changes. Afterwards every
//! broker, as coordinator, must serve exactly the state in the log.

use std::{
    collections::{BTreeMap, BTreeSet},
    slice,
};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use client::{Admin, ConsumerRecord, admin::MemberDescription};
use protocol::{
    ErrorCode, GroupId, MemberId, Offset, PartitionIndex, TopicPartition, Versioned,
    consumer_protocol::ConsumerProtocolAssignment, group_record::CoordinatorRecord,
};
use tokio::time::timeout;

use super::{
    group_fixture::{GroupFixture, require, three_brokers_with_groups},
    group_members::{Member, REBALANCE_TIMEOUT},
    unclean::request_unclean_election,
};
use crate::{
    cluster_spec::ClusterSpec,
    entity::{Rng, task_rng},
    machine::Machine,
    property::COMMITTED_OFFSET_DURABLE,
    workload::{consume::read_without_history, members::RebalanceProtocol},
    world::World,
};

/// Groups with members: one with the consumer protocol and one with the classic protocol.
const ACTIVE_GROUPS: [(&str, RebalanceProtocol); 2] =
    [("crew", RebalanceProtocol::Assigned), ("guard", RebalanceProtocol::Eager)];

const GROUPS: [&str; 6] = ["billing", "shipping", "auditing", "packing", "cleaning", "tasting"];

/// With `min.insync.replicas=1`, any broker can be the coordinator alone.
pub(super) fn three_brokers_with_min_isr_one() -> ClusterSpec {
    three_brokers_with_groups().with("min.insync.replicas=1")
}

/// A deposed coordinator has replayed records that are later truncated.
pub(super) async fn coordinator_matches_offsets_log_after_truncation(world: World) -> Result<()> {
    expect_coordinators_match_log_after(world, truncate_tail).await
}

/// An unclean election loses many committed offsets.
pub(super) async fn coordinator_matches_offsets_log_after_unclean_election(
    world: World,
) -> Result<()> {
    expect_coordinators_match_log_after(world, elect_lagging_replica).await
}

/// The offsets topic is deleted and created again.
pub(super) async fn coordinator_matches_offsets_log_after_recreation(world: World) -> Result<()> {
    expect_coordinators_match_log_after(world, recreate_offsets_topic).await
}

/// Applies `change`, then makes each broker the coordinator and compares it with the log. A broker
/// must notice that the state it built before the change is obsolete.
async fn expect_coordinators_match_log_after(
    world: World,
    change: impl AsyncFnOnce(&GroupFixture) -> Result<()>,
) -> Result<()> {
    let fixture = GroupFixture::start(world.clone()).await?;
    let active_groups = ACTIVE_GROUPS.map(|(name, protocol)| {
        let group = fixture.for_group(name);
        [None, Some("steward")].map(|instance| Member::start(&group, instance, protocol))
    });
    let has_owner = |members: &[Member; 2]| members.iter().any(Member::owns_partition);
    world
        .wait_for("a member of each group to own the partition", || {
            active_groups.iter().all(has_owner)
        })
        .await?;
    commit_some(&fixture).await?;
    change(&fixture).await?;
    commit_some(&fixture).await?;
    for broker in world.brokers() {
        let others: Vec<_> = world.brokers().filter(|other| other.id() != broker.id()).collect();
        others.iter().for_each(|other| other.kill());
        world.wait_for_leadership(&fixture.offsets_partition, broker).await?;
        expect_offsets_match_log(&fixture, broker).await?;
        for (group, _) in ACTIVE_GROUPS {
            expect_members_match_log(&fixture, broker, &group.into()).await?;
        }
        others.iter().for_each(|other| other.start());
        world.wait_until_all_serve().await?;
        world.wait_for_isr_size(&fixture.offsets_partition, 3).await?;
    }
    Ok(())
}

/// Commits random offsets for some groups, and deletes some groups.
async fn commit_some(fixture: &GroupFixture) -> Result<()> {
    let admin = Admin::new(fixture.cluster.clone());
    for _ in 0..20 {
        let group = fixture.for_group(GROUPS[task_rng().gen_range(0..GROUPS.len())]);
        if task_rng().gen_bool(0.2) {
            // The group may not exist.
            let _deleted = admin.delete_consumer_groups(slice::from_ref(&group.group)).await;
        } else {
            group.commit(Offset(task_rng().gen_range(0..1_000))).await?;
        }
    }
    Ok(())
}

/// The coordinator appends records that are never replicated, and is deposed.
async fn truncate_tail(fixture: &GroupFixture) -> Result<()> {
    let world = &fixture.world;
    let coordinator = world.leader(&fixture.offsets_partition).await?;
    let pool = fixture.pool(coordinator.id()).await?;
    let isolation = world.isolate_from_nodes(&coordinator);
    for group in GROUPS {
        let result =
            fixture.for_group(group).commit_at(&pool, coordinator.id(), Offset(2_000)).await;
        ensure!(result.is_err(), "an isolated coordinator acknowledged a commit");
    }
    world.wait_for_new_leader(&fixture.offsets_partition, coordinator.id()).await?;
    commit_some(fixture).await?;
    drop(isolation);
    world.wait_for_isr_size(&fixture.offsets_partition, 3).await
}

/// Elects a replica that lacks commits that the other two have.
async fn elect_lagging_replica(fixture: &GroupFixture) -> Result<()> {
    let world = &fixture.world;
    let mut followers = world.followers(&fixture.offsets_partition).await?;
    let lagging = followers.remove(task_rng().gen_range(0..followers.len()));
    lagging.kill();
    world.wait_for_isr_size(&fixture.offsets_partition, 2).await?;
    commit_some(fixture).await?;
    let others = [world.leader(&fixture.offsets_partition).await?, followers.remove(0)];
    others.iter().for_each(Machine::kill);
    lagging.start();
    lagging.wait_until_serving().await?;
    request_unclean_election(world, &fixture.offsets_partition).await?;
    world.wait_for_leadership(&fixture.offsets_partition, &lagging).await?;
    if task_rng().gen_bool(0.5) {
        commit_some(fixture).await?;
    }
    others.iter().for_each(Machine::start);
    world.wait_until_all_serve().await?;
    world.wait_for_isr_size(&fixture.offsets_partition, 3).await
}

/// Recreates the offsets topic. One broker is offline during the deletion.
async fn recreate_offsets_topic(fixture: &GroupFixture) -> Result<()> {
    let world = &fixture.world;
    let offline = world.followers(&fixture.offsets_partition).await?.remove(0);
    offline.kill();
    let id = |world: &World| world.view.image().topics().get("__consumer_offsets").map(|it| it.id);
    let before = id(world);
    let admin = Admin::new(fixture.cluster.clone());
    let deleted = admin.delete_topics(slice::from_ref(&fixture.offsets_partition.topic)).await?;
    ensure!(deleted.values().all(Result::is_ok), "topic deletion failed: {deleted:?}");
    world.wait_for("the topic to be deleted", || id(world) != before).await?;
    offline.start();
    world.wait_until_all_serve().await?;
    // FindCoordinator creates the topic again.
    fixture.commit(Offset(1)).await?;
    world.wait_for_isr_size(&fixture.offsets_partition, 3).await
}

/// Committed offsets by group and partition.
type CommittedOffsets = BTreeMap<GroupId, BTreeMap<TopicPartition, Offset>>;

/// Requires that the coordinator's offsets equal those from replaying its log.
async fn expect_offsets_match_log(fixture: &GroupFixture, coordinator: &Machine) -> Result<()> {
    let mut expected = CommittedOffsets::new();
    for record in read_without_history(&fixture.cluster, &fixture.offsets_partition).await? {
        replay_offset_commit(
            &mut expected,
            record.key.context("a record without a key")?,
            record.value,
        )?;
    }
    let admin = Admin::new(fixture.cluster.clone());
    let mut reported = CommittedOffsets::new();
    for group in GROUPS.map(GroupId::from).into_iter().chain([fixture.group.clone()]) {
        let offsets = admin.list_consumer_group_offsets(&group).await?;
        let offsets = offsets.into_iter().map(|(at, committed)| (at, committed.offset));
        reported.insert(group, offsets.collect());
    }
    reported.retain(|_, offsets| !offsets.is_empty());
    expected.retain(|_, offsets| !offsets.is_empty());
    let details =
        format!("node {} serves {reported:?}, but its log has {expected:?}", coordinator.id());
    require(reported == expected, COMMITTED_OFFSET_DURABLE, &details)
}

fn replay_offset_commit(
    offsets: &mut CommittedOffsets,
    key: Bytes,
    value: Option<Bytes>,
) -> Result<()> {
    if let CoordinatorRecord::OffsetCommit(key, value) = CoordinatorRecord::from_bytes(key, value)?
    {
        let at = TopicPartition { topic: key.topic, partition: key.partition };
        let group = offsets.entry(key.group).or_default();
        match value {
            Some(value) => group.insert(at, value.offset),
            None => group.remove(&at),
        };
    }
    Ok(())
}

/// The partitions assigned to each member.
type Assignments = BTreeMap<MemberId, BTreeSet<PartitionIndex>>;

/// Requires that the coordinator's description of a group equals the state from replaying its log.
/// The members are still running, so the comparison is retried until the log is unchanged across
/// it.
async fn expect_members_match_log(
    fixture: &GroupFixture,
    coordinator: &Machine,
    group: &GroupId,
) -> Result<()> {
    let admin = Admin::new(fixture.cluster.clone());
    let comparing = timeout(REBALANCE_TIMEOUT, async {
        loop {
            let log = read_without_history(&fixture.cluster, &fixture.offsets_partition).await?;
            let described = admin.describe_consumer_groups(slice::from_ref(group)).await;
            let after = read_without_history(&fixture.cluster, &fixture.offsets_partition).await?;
            if log != after {
                continue;
            }
            let reported =
                match described.into_values().next().context("no result for the group")? {
                    // A classic group's new members are persisted only with the next assignment.
                    Ok(described) if described.state.ends_with("Rebalance") => continue,
                    Ok(described) => described.members,
                    Err(error) if error.code() == Some(ErrorCode::GroupIdNotFound) => {
                        BTreeMap::new()
                    }
                    Err(error) => return Err(error.into()),
                };
            let indexes = |member: MemberDescription| {
                member.assignment.into_iter().map(|at| at.partition).collect()
            };
            let reported: Assignments =
                reported.into_iter().map(|(id, member)| (id, indexes(member))).collect();
            return anyhow::Ok((reported, replay_assignments(group, log)?));
        }
    });
    let (reported, expected) =
        comparing.await.context("timed out waiting for the log to stop growing")??;
    let coordinator = coordinator.id();
    let details = format!(
        "node {coordinator} describes {group} as {reported:?}, but its log has {expected:?}"
    );
    require(reported == expected, COMMITTED_OFFSET_DURABLE, &details)
}

fn replay_assignments(group: &GroupId, log: Vec<ConsumerRecord>) -> Result<Assignments> {
    let mut assignments = Assignments::new();
    for record in log {
        let key = record.key.context("a record without a key")?;
        match CoordinatorRecord::from_bytes(key, record.value)? {
            CoordinatorRecord::GroupMetadata(key, value) if key.group == *group => {
                let members = value.map(|value| value.members).unwrap_or_default();
                let members = members.into_iter().map(|member| {
                    anyhow::Ok((member.member_id, partitions_of(member.assignment)?))
                });
                assignments = members.collect::<Result<_>>()?;
            }
            CoordinatorRecord::ConsumerGroupMemberMetadata(key, None) if key.group_id == *group => {
                assignments.remove(&key.member_id);
            }
            CoordinatorRecord::ConsumerGroupCurrentMemberAssignment(key, Some(value))
                if key.group_id == *group =>
            {
                let topics = value.assigned_partitions.into_iter();
                assignments
                    .insert(key.member_id, topics.flat_map(|topic| topic.partitions).collect());
            }
            _ => {}
        }
    }
    Ok(assignments)
}

/// Decodes the assignment of a classic group's member.
fn partitions_of(assignment: Bytes) -> Result<BTreeSet<PartitionIndex>> {
    if assignment.is_empty() {
        return Ok(BTreeSet::new());
    }
    let topics = ConsumerProtocolAssignment::from_bytes(assignment)?.assigned_partitions;
    Ok(topics.into_iter().flat_map(|topic| topic.partitions).collect())
}
