//! Scenarios of zombie group members, which have been removed without noticing, and of an idle
//! member.

use std::{
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use client::{ConsumerOptions, Error, GroupConsumer, GroupOptions, OffsetReset, Offsets};
use madsim::{
    rand::{Rng, seq::SliceRandom, thread_rng},
    runtime::{Handle, NodeHandle},
};
use protocol::{ErrorCode, Offset};
use tokio::time::{sleep, timeout};

use super::ledger::{Ledger, demand, three_nodes_with_groups};
use crate::{property::COMMIT_FENCING, shape::Shape, workload::members::Sharing, world::World};

/// The members' session timeout.
const SESSION: Duration = Duration::from_secs(2);

/// The time limit for a rebalance.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);

/// Offsets of empty groups expire after one minute.
pub(super) fn with_short_memory_for_offsets() -> Shape {
    three_nodes_with_groups()
        .with("offsets.retention.minutes=1")
        .with("offsets.retention.check.interval.ms=1000")
}

/// Picks the rebalance protocol for all members of a scenario.
fn any_sharing() -> Sharing {
    let ways = [Sharing::Eager, Sharing::Cooperative, Sharing::Assigned];
    *ways.choose(&mut thread_rng()).expect("the array is not empty")
}

/// A member is paused. Another takes over its partition and commits. The first resumes and commits
/// an older offset.
pub(super) async fn expired_member_cannot_commit(world: World) -> Result<()> {
    let ledger = Ledger::begin(world).await?;
    let sharing = any_sharing();
    let zombie = Member::start(&ledger, None, sharing);
    zombie.until_it_reads().await?;
    zombie.freeze();
    let heir = Member::start(&ledger, None, sharing);
    heir.until_it_reads().await?;
    heir.commit(Offset(10)).await?.context("the new owner's commit failed")?;
    zombie.goes_on_and_commits(Offset(5));
    let taken = zombie.answer().await?;
    demand(taken.is_err(), COMMIT_FENCING, "an expired member committed an offset")?;
    ledger.expect(Offset(10)).await
}

/// A static member is paused, and a new process starts with its instance id. The old process is
/// fenced.
pub(super) async fn static_member_restart_fences_old_process(world: World) -> Result<()> {
    let ledger = Ledger::begin(world).await?;
    let sharing = any_sharing();
    let old = Member::start(&ledger, Some("reader-1"), sharing);
    old.until_it_reads().await?;
    old.freeze();
    let new = Member::start(&ledger, Some("reader-1"), sharing);
    new.until_it_reads().await?;
    new.commit(Offset(10)).await?.context("the new process's commit failed")?;
    old.goes_on_and_commits(Offset(5));
    let taken = old.answer().await?;
    demand(
        taken.is_err(),
        COMMIT_FENCING,
        "a static member's old process has committed an offset",
    )?;
    let code = taken.err().and_then(|error| error.code());
    ensure!(code == Some(ErrorCode::FencedInstanceId), "expected FENCED_INSTANCE_ID, got {code:?}");
    ledger.expect(Offset(10)).await
}

/// A member of an idle partition commits nothing for longer than `offsets.retention.minutes`.
pub(super) async fn offsets_of_active_group_do_not_expire(world: World) -> Result<()> {
    let ledger = Ledger::begin(world).await?;
    let sharing = any_sharing();
    let member = Member::start(&ledger, None, sharing);
    member.until_it_reads().await?;
    member.commit(Offset(7)).await?.context("the member's commit failed")?;
    for _ in 0..3 {
        sleep(Duration::from_secs(90)).await;
        // Other members join and crash, so the group is sometimes rebalancing.
        let guest = Member::start(&ledger, None, sharing);
        sleep(Duration::from_millis(thread_rng().gen_range(0..2_000))).await;
        guest.kill();
        ledger.expect(Offset(7)).await?;
    }
    Ok(())
}

/// A group consumer in its own process.
pub(super) struct Member {
    node: NodeHandle,
    desk: Arc<Mutex<Desk>>,
}

/// Commands for the member's process, and their results.
#[derive(Debug, Default)]
struct Desk {
    reads: bool,
    is_to_leave: bool,
    to_commit: Option<Offset>,
    committed: Option<Result<(), Error>>,
}

impl Member {
    /// Starts a member that commits only on command.
    pub(super) fn start(ledger: &Ledger, instance: Option<&str>, sharing: Sharing) -> Self {
        let desk = Arc::<Mutex<Desk>>::default();
        let options = sharing.options(GroupOptions {
            instance_id: instance.map(Into::into),
            session_timeout: SESSION,
            heartbeat_interval: SESSION / 5,
            max_poll_interval: PATIENCE,
            auto_commit: None,
            consumer: ConsumerOptions {
                offset_reset: OffsetReset::Earliest,
                ..ConsumerOptions::default()
            },
            ..GroupOptions::new(ledger.group.clone())
        });
        let node = Handle::current().create_node().name("member").build();
        let (world, at) = (ledger.world.clone(), ledger.partition.clone());
        let table = Arc::clone(&desk);
        node.spawn(async move {
            let desk = || table.lock().unwrap_or_else(PoisonError::into_inner);
            let Ok(cluster) = world.client().await else { return };
            let mut member = GroupConsumer::new(cluster, options);
            member.subscribe([at.topic.clone()]);
            loop {
                // A commit may have been requested while the process was paused.
                let to_commit = desk().to_commit.take();
                if let Some(offset) = to_commit {
                    let offsets = Offsets::from([(at.clone(), offset.into())]);
                    let committed = member.commit_offsets(&offsets).await;
                    desk().committed = Some(committed);
                }
                // Membership errors show up in the results of commits.
                let _records = member.poll(Duration::from_millis(50)).await;
                let reads = member.assignment().any(|assigned| *assigned == at);
                desk().reads = reads;
                let is_to_leave = desk().is_to_leave;
                if is_to_leave {
                    desk().reads = false;
                    let _left = member.close().await;
                    return;
                }
            }
        });
        Self { node, desk }
    }

    fn desk(&self) -> std::sync::MutexGuard<'_, Desk> {
        self.desk.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until the member owns the partition.
    pub(super) async fn until_it_reads(&self) -> Result<()> {
        let reading = timeout(PATIENCE, async {
            while !self.reads() {
                sleep(Duration::from_millis(20)).await;
            }
        });
        reading.await.context("timed out waiting for the member to own the partition")
    }

    /// Whether the partition is in the member's own view of its assignment.
    pub(super) fn reads(&self) -> bool {
        self.desk().reads
    }

    /// Makes the member commit an offset, and returns the result.
    pub(super) async fn commit(&self, offset: Offset) -> Result<Result<(), Error>> {
        self.desk().to_commit = Some(offset);
        self.answer().await
    }

    /// Waits for the result of the last commit.
    async fn answer(&self) -> Result<Result<(), Error>> {
        let committing = timeout(PATIENCE, async {
            loop {
                if let Some(committed) = self.desk().committed.take() {
                    return committed;
                }
                sleep(Duration::from_millis(20)).await;
            }
        });
        committing.await.context("timed out waiting for the commit's result")
    }

    /// Makes the member leave its group.
    pub(super) fn leave(&self) {
        self.desk().is_to_leave = true;
    }

    pub(super) fn freeze(&self) {
        Handle::current().pause(self.node.id());
    }

    pub(super) fn go_on(&self) {
        Handle::current().resume(self.node.id());
    }

    /// Resumes the process, which commits before it can notice that it was removed.
    fn goes_on_and_commits(&self, offset: Offset) {
        self.desk().to_commit = Some(offset);
        self.go_on();
    }

    fn kill(&self) {
        Handle::current().kill(self.node.id());
    }
}
