//! Scenarios of rebalances: a group in any state survives a coordinator failover, and stabilises
//! once its membership does.

use std::{collections::BTreeMap, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{Admin, admin::GroupDescription};
use madsim::rand::{Rng, seq::SliceRandom, thread_rng};
use protocol::{GroupId, Offset, TopicPartition};
use tokio::time::{Instant, sleep, timeout};

use super::{
    group_members::{Member, PATIENCE},
    ledger::Ledger,
};
use crate::{
    invariant,
    workload::{
        Flush, create,
        members::{Group, Members, Sharing},
        small_topic,
    },
    world::World,
};

const GLANCE: Duration = Duration::from_millis(20);

/// The offset that each group commits first.
const FIRST: Offset = Offset(5);

/// The coordinator fails while six groups are each in a different state.
pub(super) async fn groups_in_every_state_survive_coordinator_failover(world: World) -> Result<()> {
    let ledger = Ledger::begin(world.clone()).await?;
    let classic = [Sharing::Eager, Sharing::Cooperative];
    let classic = *classic.choose(&mut thread_rng()).expect("the array is not empty");
    let stable = Troupe::begin(&ledger, "stable", classic).await?;
    let mut preparing = Troupe::begin(&ledger, "preparing", classic).await?;
    let mut reconciling = Troupe::begin(&ledger, "reconciling", Sharing::Assigned).await?;
    let mut assigning = Troupe::begin(&ledger, "assigning", Sharing::Assigned).await?;
    assigning.join();
    assigning.until_all_are_in().await?;
    let empty = Troupe { group: ledger.of("empty"), sharing: classic, members: Vec::new() };
    empty.group.commit(FIRST).await?;

    // The group leader is paused after JoinGroup, so it never sends SyncGroup.
    let mut completing =
        Troupe { group: ledger.of("completing"), sharing: classic, members: Vec::new() };
    completing.join();
    completing.until_it_is("PreparingRebalance").await?;
    completing.members[0].freeze();
    // The new member waits for a paused member, which does not notice the rebalance.
    for troupe in [&mut preparing, &mut reconciling] {
        troupe.members[0].freeze();
        troupe.join();
    }
    // The assignment is recomputed only at the remaining member's next heartbeat.
    assigning.members[0].freeze();
    assigning.members[1].leave();
    let mut troupes = [
        (empty, "Empty"),
        (preparing, "PreparingRebalance"),
        (completing, "CompletingRebalance"),
        (reconciling, "Reconciling"),
        (assigning, "Assigning"),
        (stable, "Stable"),
    ];
    for (troupe, state) in &troupes {
        troupe.until_it_is(state).await?;
    }
    for (troupe, state) in &troupes {
        let found = troupe.state().await;
        ensure!(
            found.as_deref() == Some(state),
            "group {} is in unexpected state {found:?}",
            troupe.group.group
        );
    }

    let coordinator = world.leader(&ledger.kept_in).await?;
    let isolation = match thread_rng().gen_range(0..3) {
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
    world.until_led_by_another(&ledger.kept_in, coordinator.id()).await?;
    for (troupe, _) in &troupes {
        troupe.members.iter().for_each(Member::go_on);
    }
    for (troupe, state) in &mut troupes {
        if *state != "CompletingRebalance" {
            troupe.group.expect(FIRST).await?;
        }
        troupe.join();
        let worked = timeout(PATIENCE, troupe.until_somebody_commits(Offset(20)));
        let worked = worked
            .await
            .with_context(|| format!("the group that was in state {state} is stuck"))?;
        worked?;
    }
    drop(isolation);
    Ok(())
}

/// A group and its members.
struct Troupe {
    group: Ledger,
    sharing: Sharing,
    members: Vec<Member>,
}

impl Troupe {
    /// Starts a group with one member that owns the partition and has committed an offset.
    async fn begin(ledger: &Ledger, name: &str, sharing: Sharing) -> Result<Self> {
        let mut troupe = Self { group: ledger.of(name), sharing, members: Vec::new() };
        troupe.join();
        troupe.members[0].until_it_reads().await?;
        troupe.members[0].commit(FIRST).await?.context("the group's first commit failed")?;
        Ok(troupe)
    }

    /// Starts another member.
    fn join(&mut self) {
        self.members.push(Member::start(&self.group, None, self.sharing));
    }

    async fn described(&self) -> Option<GroupDescription> {
        let (admin, name) = (Admin::new(self.group.cluster.clone()), &self.group.group);
        admin.describe_consumer_groups(slice_of(name)).await.remove(name)?.ok()
    }

    async fn state(&self) -> Option<String> {
        Some(self.described().await?.state)
    }

    async fn until_all_are_in(&self) -> Result<()> {
        let waiting = timeout(PATIENCE, async {
            while self.described().await.is_none_or(|group| {
                group.state != "Stable" || group.members.len() < self.members.len()
            }) {
                sleep(GLANCE).await;
            }
        });
        waiting.await.with_context(|| {
            format!("timed out waiting for all members to join {}", self.group.group)
        })
    }

    async fn until_it_is(&self, state: &str) -> Result<()> {
        let waiting = timeout(PATIENCE, async {
            while self.state().await.as_deref() != Some(state) {
                sleep(GLANCE / 10).await;
            }
        });
        waiting
            .await
            .with_context(|| format!("group {} never reached state {state}", self.group.group))
    }

    /// Waits until a member owns the partition and commits `offset`.
    async fn until_somebody_commits(&self, offset: Offset) -> Result<()> {
        loop {
            for member in self.members.iter().filter(|member| member.reads()) {
                // The member may have lost the partition without noticing yet.
                if member.commit(offset).await?.is_ok() {
                    return self.group.expect(offset).await;
                }
            }
            sleep(GLANCE).await;
        }
    }
}

fn slice_of(group: &GroupId) -> &[GroupId] {
    std::slice::from_ref(group)
}

const SEATS: u32 = 15;

/// How long members keep joining and leaving.
const STORM_TIME: Duration = Duration::from_secs(40);

/// The time limit for replaced members to leave and for the last rebalances to finish.
const SETTLE_TIME_MAX: Duration = Duration::from_secs(60);

/// How long the group must then stay unchanged.
const CALM: Duration = Duration::from_secs(20);

/// So many members join, leave, crash and pause that each rebalance is interrupted by the next.
pub(super) async fn group_stabilizes_after_member_churn(world: World) -> Result<()> {
    world.start().await?;
    let cluster = world.client().await?;
    let partitions = create(&cluster, small_topic("orders", 6, Flush::Sometime)).await?;
    let ways = [Sharing::Eager, Sharing::Cooperative, Sharing::Assigned, Sharing::Changing];
    let sharing = *ways.choose(&mut thread_rng()).expect("the array is not empty");
    let group = Group { name: "storm", sharing, seats: SEATS };
    let members = Members::start(&world, &cluster, &partitions, &[group]).await?;
    sleep(STORM_TIME).await;
    members.settle();

    let (admin, name) = (Admin::new(cluster.clone()), GroupId::from(group.name));
    let deadline = Instant::now() + SETTLE_TIME_MAX;
    let (mut last, mut since) = (None, Instant::now());
    while since.elapsed() < CALM {
        let described = admin.describe_consumer_groups(slice_of(&name)).await.remove(&name);
        let described = described.context("no result for the group")?.ok();
        let is_at_rest = described.as_ref().is_some_and(|group| is_shared_out(group, &partitions));
        if !is_at_rest || described != last {
            since = Instant::now();
            ensure!(since < deadline, "the group does not stabilise: {described:?}");
        }
        last = described;
        sleep(GLANCE * 5).await;
    }
    for record in members.finish(&cluster).await? {
        invariant::members::check(&record)?;
    }
    Ok(())
}

/// Whether the group is stable and each partition has exactly one owner. The member count is not
/// checked, because either process of a static member may have fenced the other.
fn is_shared_out(group: &GroupDescription, partitions: &[TopicPartition]) -> bool {
    let mut owners: BTreeMap<&TopicPartition, usize> = BTreeMap::new();
    for partition in group.members.values().flat_map(|member| &member.assignment) {
        *owners.entry(partition).or_default() += 1;
    }
    group.state == "Stable" && partitions.iter().all(|partition| owners.get(partition) == Some(&1))
}
