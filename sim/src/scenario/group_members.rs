//! Stories of members that were given up and don't know, and of one with nothing to do.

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

/// After so long a member's partitions go to others.
const SESSION: Duration = Duration::from_secs(2);

/// How long a group may take to share out its partitions.
pub(super) const PATIENCE: Duration = Duration::from_secs(60);

/// Offsets of groups that nobody is in are kept for a minute.
pub(super) fn with_short_memory_for_offsets() -> Shape {
    three_nodes_with_groups()
        .with("offsets.retention.minutes=1")
        .with("offsets.retention.check.interval.ms=1000")
}

/// One way for all members of a story.
fn any_sharing() -> Sharing {
    let ways = [Sharing::Eager, Sharing::Cooperative, Sharing::Assigned];
    *ways.choose(&mut thread_rng()).expect("there are some")
}

/// It's frozen, another one takes over and gets ahead, and it goes on as if nothing had happened.
pub(super) async fn expired_member_cannot_commit(world: World) -> Result<()> {
    let ledger = Ledger::begin(world).await?;
    let sharing = any_sharing();
    let zombie = Member::start(&ledger, None, sharing);
    zombie.until_it_reads().await?;
    zombie.freeze();
    let heir = Member::start(&ledger, None, sharing);
    heir.until_it_reads().await?;
    heir.commit(Offset(10)).await?.context("the new owner commits")?;
    zombie.goes_on_and_commits(Offset(5));
    let taken = zombie.answer().await?;
    demand(taken.is_err(), COMMIT_FENCING, "a member that was given up has committed an offset")?;
    ledger.expect(Offset(10)).await
}

/// It's frozen, and another process is started in its place: from then on there is one of them.
pub(super) async fn static_member_restart_fences_old_process(world: World) -> Result<()> {
    let ledger = Ledger::begin(world).await?;
    let sharing = any_sharing();
    let old = Member::start(&ledger, Some("reader-1"), sharing);
    old.until_it_reads().await?;
    old.freeze();
    let new = Member::start(&ledger, Some("reader-1"), sharing);
    new.until_it_reads().await?;
    new.commit(Offset(10)).await?.context("the new process commits")?;
    old.goes_on_and_commits(Offset(5));
    let taken = old.answer().await?;
    demand(
        taken.is_err(),
        COMMIT_FENCING,
        "a static member's old process has committed an offset",
    )?;
    let code = taken.err().and_then(|error| error.code());
    ensure!(code == Some(ErrorCode::FencedInstanceId), "the old process is told {code:?}");
    ledger.expect(Offset(10)).await
}

/// A partition in which nothing happens has nothing to commit, for longer than offsets are kept.
pub(super) async fn offsets_of_active_group_do_not_expire(world: World) -> Result<()> {
    let ledger = Ledger::begin(world).await?;
    let sharing = any_sharing();
    let member = Member::start(&ledger, None, sharing);
    member.until_it_reads().await?;
    member.commit(Offset(7)).await?.context("its only commit")?;
    for _ in 0..3 {
        sleep(Duration::from_secs(90)).await;
        // Others come and go, and at times the group is in the middle of it.
        let guest = Member::start(&ledger, None, sharing);
        sleep(Duration::from_millis(thread_rng().gen_range(0..2_000))).await;
        guest.kill();
        ledger.expect(Offset(7)).await?;
    }
    Ok(())
}

/// A consumer in a process of its own.
pub(super) struct Member {
    node: NodeHandle,
    desk: Arc<Mutex<Desk>>,
}

/// What it's told and what it tells.
#[derive(Debug, Default)]
struct Desk {
    reads: bool,
    is_to_leave: bool,
    to_commit: Option<Offset>,
    committed: Option<Result<(), Error>>,
}

impl Member {
    /// Starts one, which commits when it's told to.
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
                // It may have been told something while it was frozen.
                let to_commit = desk().to_commit.take();
                if let Some(offset) = to_commit {
                    let offsets = Offsets::from([(at.clone(), offset.into())]);
                    let committed = member.commit_offsets(&offsets).await;
                    desk().committed = Some(committed);
                }
                // What keeps it from its group is told by its commits.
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

    /// Waits until the partition is its own.
    pub(super) async fn until_it_reads(&self) -> Result<()> {
        let reading = timeout(PATIENCE, async {
            while !self.reads() {
                sleep(Duration::from_millis(20)).await;
            }
        });
        reading.await.context("a member isn't given the partition")
    }

    /// Whether the partition is its own, as far as it knows.
    pub(super) fn reads(&self) -> bool {
        self.desk().reads
    }

    /// Has it commit an offset. Returns what came of it.
    pub(super) async fn commit(&self, offset: Offset) -> Result<Result<(), Error>> {
        self.desk().to_commit = Some(offset);
        self.answer().await
    }

    /// What came of the last commit.
    async fn answer(&self) -> Result<Result<(), Error>> {
        let committing = timeout(PATIENCE, async {
            loop {
                if let Some(committed) = self.desk().committed.take() {
                    return committed;
                }
                sleep(Duration::from_millis(20)).await;
            }
        });
        committing.await.context("a commit isn't answered")
    }

    /// Has it leave its group.
    pub(super) fn leave(&self) {
        self.desk().is_to_leave = true;
    }

    pub(super) fn freeze(&self) {
        Handle::current().pause(self.node.id());
    }

    pub(super) fn go_on(&self) {
        Handle::current().resume(self.node.id());
    }

    /// Lets it go on, and it commits before it can have heard anything.
    fn goes_on_and_commits(&self, offset: Offset) {
        self.desk().to_commit = Some(offset);
        self.go_on();
    }

    fn kill(&self) {
        Handle::current().kill(self.node.id());
    }
}
