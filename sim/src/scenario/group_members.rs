//! Scenarios of zombie group members, which have been removed without noticing, and of an idle
//! member.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use client::{ConsumerOptions, Error, GroupConsumer, GroupOptions, OffsetReset, Offsets};
use madsim::runtime::{Handle, NodeHandle};
use protocol::{ErrorCode, Offset, sync::Mutex};
use tokio::time::{sleep, timeout};

use super::group_fixture::{GroupFixture, require, three_nodes_with_groups};
use crate::{
    cluster_spec::ClusterSpec,
    entity::{Rng, seq::SliceRandom, task_rng},
    property::COMMIT_FENCING,
    workload::members::RebalanceProtocol,
    world::World,
};

/// The members' session timeout.
const SESSION_TIMEOUT: Duration = Duration::from_secs(2);

/// The time limit for a rebalance.
pub(super) const REBALANCE_TIMEOUT: Duration = Duration::from_secs(60);

/// Offsets of empty groups expire after one minute.
pub(super) fn with_short_offset_retention() -> ClusterSpec {
    three_nodes_with_groups()
        .with("offsets.retention.minutes=1")
        .with("offsets.retention.check.interval.ms=1000")
}

/// Picks the rebalance protocol for all members of a scenario.
fn random_protocol() -> RebalanceProtocol {
    let protocols =
        [RebalanceProtocol::Eager, RebalanceProtocol::Cooperative, RebalanceProtocol::Assigned];
    *protocols.choose(&mut task_rng()).expect("the array is not empty")
}

/// A member is paused. Another takes over its partition and commits. The first resumes and commits
/// an older offset.
pub(super) async fn expired_member_cannot_commit(world: World) -> Result<()> {
    let fixture = GroupFixture::start(world).await?;
    let protocol = random_protocol();
    let zombie = Member::start(&fixture, None, protocol);
    zombie.wait_for_assignment().await?;
    zombie.pause();
    let successor = Member::start(&fixture, None, protocol);
    successor.wait_for_assignment().await?;
    successor.commit(Offset(10)).await?.context("the new owner's commit failed")?;
    zombie.resume_and_commit(Offset(5));
    let result = zombie.commit_result().await?;
    require(result.is_err(), COMMIT_FENCING, "an expired member committed an offset")?;
    fixture.expect_committed(Offset(10)).await
}

/// A static member is paused, and a new process starts with its instance id. The old process is
/// fenced.
pub(super) async fn static_member_restart_fences_old_process(world: World) -> Result<()> {
    let fixture = GroupFixture::start(world).await?;
    let protocol = random_protocol();
    let old = Member::start(&fixture, Some("reader-1"), protocol);
    old.wait_for_assignment().await?;
    old.pause();
    let new = Member::start(&fixture, Some("reader-1"), protocol);
    new.wait_for_assignment().await?;
    new.commit(Offset(10)).await?.context("the new process's commit failed")?;
    old.resume_and_commit(Offset(5));
    let result = old.commit_result().await?;
    require(
        result.is_err(),
        COMMIT_FENCING,
        "a static member's old process has committed an offset",
    )?;
    let code = result.err().and_then(|error| error.code());
    ensure!(code == Some(ErrorCode::FencedInstanceId), "expected FENCED_INSTANCE_ID, got {code:?}");
    fixture.expect_committed(Offset(10)).await
}

/// A member of an idle partition commits nothing for longer than `offsets.retention.minutes`.
pub(super) async fn offsets_of_active_group_do_not_expire(world: World) -> Result<()> {
    let fixture = GroupFixture::start(world).await?;
    let protocol = random_protocol();
    let member = Member::start(&fixture, None, protocol);
    member.wait_for_assignment().await?;
    member.commit(Offset(7)).await?.context("the member's commit failed")?;
    for _ in 0..3 {
        sleep(Duration::from_secs(90)).await;
        // Other members join and crash, so the group is sometimes rebalancing.
        let transient = Member::start(&fixture, None, protocol);
        sleep(Duration::from_millis(task_rng().gen_range(0..2_000))).await;
        transient.kill();
        fixture.expect_committed(Offset(7)).await?;
    }
    Ok(())
}

/// A group consumer in its own process.
pub(super) struct Member {
    node: NodeHandle,
    mailbox: Arc<Mutex<Mailbox>>,
}

/// Commands for the member's process, and their results.
#[derive(Debug, Default)]
struct Mailbox {
    owns_partition: bool,
    should_leave: bool,
    to_commit: Option<Offset>,
    committed: Option<Result<(), Error>>,
}

impl Member {
    /// Starts a member that commits only on command.
    pub(super) fn start(
        fixture: &GroupFixture,
        instance: Option<&str>,
        protocol: RebalanceProtocol,
    ) -> Self {
        let mailbox = Arc::<Mutex<Mailbox>>::default();
        let options = protocol.options(GroupOptions {
            instance_id: instance.map(Into::into),
            session_timeout: SESSION_TIMEOUT,
            heartbeat_interval: SESSION_TIMEOUT / 5,
            max_poll_interval: REBALANCE_TIMEOUT,
            auto_commit: None,
            consumer: ConsumerOptions {
                offset_reset: OffsetReset::Earliest,
                ..ConsumerOptions::kafka_defaults()
            },
            ..GroupOptions::new(fixture.group.clone())
        });
        let node = Handle::current().create_node().name("member").build();
        let (world, at) = (fixture.world.clone(), fixture.partition.clone());
        let shared = Arc::clone(&mailbox);
        node.spawn(async move {
            let mailbox = || shared.lock();
            let Ok(cluster) = world.client().await else { return };
            let mut member = GroupConsumer::new(cluster, options);
            member.subscribe([at.topic.clone()]);
            loop {
                // A commit may have been requested while the process was paused.
                let to_commit = mailbox().to_commit.take();
                if let Some(offset) = to_commit {
                    let offsets = Offsets::from([(at.clone(), offset.into())]);
                    let committed = member.commit_offsets(&offsets).await;
                    mailbox().committed = Some(committed);
                }
                // Membership errors show up in the results of commits.
                let _records = member.poll(Duration::from_millis(50)).await;
                let owns_partition = member.assignment().any(|assigned| *assigned == at);
                mailbox().owns_partition = owns_partition;
                let should_leave = mailbox().should_leave;
                if should_leave {
                    mailbox().owns_partition = false;
                    let _left = member.close().await;
                    return;
                }
            }
        });
        Self { node, mailbox }
    }

    /// Waits until the member owns the partition.
    pub(super) async fn wait_for_assignment(&self) -> Result<()> {
        let assigned = timeout(REBALANCE_TIMEOUT, async {
            while !self.owns_partition() {
                sleep(Duration::from_millis(20)).await;
            }
        });
        assigned.await.context("timed out waiting for the member to own the partition")
    }

    /// Whether the partition is in the member's own view of its assignment.
    pub(super) fn owns_partition(&self) -> bool {
        self.mailbox.lock().owns_partition
    }

    /// Makes the member commit an offset, and returns the result.
    pub(super) async fn commit(&self, offset: Offset) -> Result<Result<(), Error>> {
        self.mailbox.lock().to_commit = Some(offset);
        self.commit_result().await
    }

    /// Waits for the result of the last commit.
    async fn commit_result(&self) -> Result<Result<(), Error>> {
        let committing = timeout(REBALANCE_TIMEOUT, async {
            loop {
                if let Some(committed) = self.mailbox.lock().committed.take() {
                    return committed;
                }
                sleep(Duration::from_millis(20)).await;
            }
        });
        committing.await.context("timed out waiting for the commit's result")
    }

    /// Makes the member leave its group.
    pub(super) fn leave(&self) {
        self.mailbox.lock().should_leave = true;
    }

    pub(super) fn pause(&self) {
        Handle::current().pause(self.node.id());
    }

    pub(super) fn resume(&self) {
        Handle::current().resume(self.node.id());
    }

    /// Resumes the process, which commits before it can notice that it was removed.
    fn resume_and_commit(&self, offset: Offset) {
        self.mailbox.lock().to_commit = Some(offset);
        self.resume();
    }

    fn kill(&self) {
        Handle::current().kill(self.node.id());
    }
}
