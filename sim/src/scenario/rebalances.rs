//! Scenarios of rebalances: a group in any state survives a coordinator failover, and stabilises
//! once its membership does.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{Admin, admin::GroupDescription};
use protocol::{GroupId, Offset, TopicPartition};
use tokio::time::{Instant, sleep, timeout};

use super::{
    group_fixture::GroupFixture,
    group_members::{Member, REBALANCE_TIMEOUT},
};
use crate::{
    entity::{Rng, seq::SliceRandom, task_rng},
    invariant,
    workload::{
        Flush, create,
        members::{Group, Members, RebalanceProtocol},
        small_topic,
    },
    world::World,
};

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The offset that each group commits first.
const FIRST_OFFSET: Offset = Offset(5);

/// The coordinator fails while six groups are each in a different state.
pub(super) async fn groups_in_every_state_survive_coordinator_failover(world: World) -> Result<()> {
    let fixture = GroupFixture::start(world.clone()).await?;
    let classic = [RebalanceProtocol::Eager, RebalanceProtocol::Cooperative];
    let classic = *classic.choose(&mut task_rng()).expect("the array is not empty");
    let stable = TestGroup::start(&fixture, "stable", classic).await?;
    let mut preparing = TestGroup::start(&fixture, "preparing", classic).await?;
    let mut reconciling =
        TestGroup::start(&fixture, "reconciling", RebalanceProtocol::Assigned).await?;
    let mut assigning =
        TestGroup::start(&fixture, "assigning", RebalanceProtocol::Assigned).await?;
    assigning.add_member();
    assigning.wait_for_all_members().await?;
    let empty =
        TestGroup { fixture: fixture.for_group("empty"), protocol: classic, members: Vec::new() };
    empty.fixture.commit(FIRST_OFFSET).await?;

    // The group leader is paused after JoinGroup, so it never sends SyncGroup.
    let mut completing = TestGroup {
        fixture: fixture.for_group("completing"),
        protocol: classic,
        members: Vec::new(),
    };
    completing.add_member();
    completing.wait_for_state("PreparingRebalance").await?;
    completing.members[0].pause();
    // The new member waits for a paused member, which does not notice the rebalance.
    for group in [&mut preparing, &mut reconciling] {
        group.members[0].pause();
        group.add_member();
    }
    // The assignment is recomputed only at the remaining member's next heartbeat.
    assigning.members[0].pause();
    assigning.members[1].leave();
    let mut groups = [
        (empty, "Empty"),
        (preparing, "PreparingRebalance"),
        (completing, "CompletingRebalance"),
        (reconciling, "Reconciling"),
        (assigning, "Assigning"),
        (stable, "Stable"),
    ];
    for (group, state) in &groups {
        group.wait_for_state(state).await?;
    }
    for (group, state) in &groups {
        let found = group.state().await;
        ensure!(
            found.as_deref() == Some(state),
            "group {} is in unexpected state {found:?}",
            group.fixture.group
        );
    }

    let coordinator = world.leader(&fixture.offsets_partition).await?;
    let isolation = match task_rng().gen_range(0..3) {
        0 => Some(world.isolate(&coordinator)),
        1 => {
            coordinator.lose_power();
            None
        }
        _ => {
            coordinator.kill();
            None
        }
    };
    world.wait_for_new_leader(&fixture.offsets_partition, coordinator.id()).await?;
    for (group, _) in &groups {
        group.members.iter().for_each(Member::resume);
    }
    for (group, state) in &mut groups {
        if *state != "CompletingRebalance" {
            group.fixture.expect_committed(FIRST_OFFSET).await?;
        }
        group.add_member();
        let committed = timeout(REBALANCE_TIMEOUT, group.wait_for_commit(Offset(20)));
        let committed = committed
            .await
            .with_context(|| format!("the group that was in state {state} is stuck"))?;
        committed?;
    }
    drop(isolation);
    Ok(())
}

/// A group and its members.
struct TestGroup {
    fixture: GroupFixture,
    protocol: RebalanceProtocol,
    members: Vec<Member>,
}

impl TestGroup {
    /// Starts a group with one member that owns the partition and has committed an offset.
    async fn start(
        fixture: &GroupFixture,
        name: &str,
        protocol: RebalanceProtocol,
    ) -> Result<Self> {
        let mut group = Self { fixture: fixture.for_group(name), protocol, members: Vec::new() };
        group.add_member();
        group.members[0].wait_for_assignment().await?;
        group.members[0].commit(FIRST_OFFSET).await?.context("the group's first commit failed")?;
        Ok(group)
    }

    /// Starts another member.
    fn add_member(&mut self) {
        self.members.push(Member::start(&self.fixture, None, self.protocol));
    }

    async fn describe(&self) -> Option<GroupDescription> {
        let (admin, name) = (Admin::new(self.fixture.cluster.clone()), &self.fixture.group);
        admin.describe_consumer_groups(slice_of(name)).await.remove(name)?.ok()
    }

    async fn state(&self) -> Option<String> {
        Some(self.describe().await?.state)
    }

    async fn wait_for_all_members(&self) -> Result<()> {
        let waiting = timeout(REBALANCE_TIMEOUT, async {
            while self.describe().await.is_none_or(|group| {
                group.state != "Stable" || group.members.len() < self.members.len()
            }) {
                sleep(POLL_INTERVAL).await;
            }
        });
        waiting.await.with_context(|| {
            format!("timed out waiting for all members to join {}", self.fixture.group)
        })
    }

    async fn wait_for_state(&self, state: &str) -> Result<()> {
        let waiting = timeout(REBALANCE_TIMEOUT, async {
            while self.state().await.as_deref() != Some(state) {
                sleep(POLL_INTERVAL / 10).await;
            }
        });
        waiting
            .await
            .with_context(|| format!("group {} never reached state {state}", self.fixture.group))
    }

    /// Waits until a member owns the partition and commits `offset`.
    async fn wait_for_commit(&self, offset: Offset) -> Result<()> {
        loop {
            for member in self.members.iter().filter(|member| member.owns_partition()) {
                // The member may have lost the partition without noticing yet.
                if member.commit(offset).await?.is_ok() {
                    return self.fixture.expect_committed(offset).await;
                }
            }
            sleep(POLL_INTERVAL).await;
        }
    }
}

fn slice_of(group: &GroupId) -> &[GroupId] {
    std::slice::from_ref(group)
}

const MEMBER_SLOTS: u32 = 15;

/// How long members keep joining and leaving.
const CHURN_TIME: Duration = Duration::from_secs(40);

/// The time limit for replaced members to leave and for the last rebalances to finish.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(60);

/// How long the group must then stay unchanged.
const STABLE_TIME: Duration = Duration::from_secs(20);

/// So many members join, leave, crash and pause that each rebalance is interrupted by the next.
pub(super) async fn group_stabilizes_after_member_churn(world: World) -> Result<()> {
    world.start().await?;
    let cluster = world.client().await?;
    let partitions = create(&cluster, small_topic("orders", 6, Flush::Sometime)).await?;
    let protocols = [
        RebalanceProtocol::Eager,
        RebalanceProtocol::Cooperative,
        RebalanceProtocol::Assigned,
        RebalanceProtocol::Changing,
    ];
    let protocol = *protocols.choose(&mut task_rng()).expect("the array is not empty");
    let group = Group { name: "storm", protocol, size: MEMBER_SLOTS };
    let members = Members::start(&world, &cluster, &partitions, &[group]).await?;
    sleep(CHURN_TIME).await;
    members.settle();

    let (admin, name) = (Admin::new(cluster.clone()), GroupId::from(group.name));
    let deadline = Instant::now() + SETTLE_TIME_MAX;
    let (mut last, mut since) = (None, Instant::now());
    while since.elapsed() < STABLE_TIME {
        let description = admin.describe_consumer_groups(slice_of(&name)).await.remove(&name);
        let description = description.context("no result for the group")?.ok();
        let is_stable =
            description.as_ref().is_some_and(|group| is_fully_assigned(group, &partitions));
        if !is_stable || description != last {
            since = Instant::now();
            ensure!(since < deadline, "the group does not stabilise: {description:?}");
        }
        last = description;
        sleep(POLL_INTERVAL * 5).await;
    }
    for record in members.finish(&cluster).await? {
        invariant::members::check(&record)?;
    }
    Ok(())
}

/// Whether the group is stable and each partition has exactly one owner. The member count is not
/// checked, because either process of a static member may have fenced the other.
fn is_fully_assigned(group: &GroupDescription, partitions: &[TopicPartition]) -> bool {
    let mut owners: BTreeMap<&TopicPartition, usize> = BTreeMap::new();
    for partition in group.members.values().flat_map(|member| &member.assignment) {
        *owners.entry(partition).or_default() += 1;
    }
    group.state == "Stable" && partitions.iter().all(|partition| owners.get(partition) == Some(&1))
}
