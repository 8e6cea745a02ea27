//! Fault injection at random times, on machines chosen at random or by role. The nemesis is
//! independent of the workloads and the invariants.

pub mod bit_rot;
pub mod budget;
pub mod clock;
pub mod double_failover;
pub mod election;
pub(crate) mod file_damage;
pub mod full_disk;
pub mod io_error;
pub mod kill;
pub mod late_duplicate;
pub(crate) mod mirror;
pub(crate) mod moments;
pub(crate) mod object_store;
pub(crate) mod operations;
pub mod partition;
pub mod pause;
pub mod power_loss;
pub mod reset;
pub mod restart;
pub mod schedule;
pub mod silence;
mod slow_disk;
pub mod slow_link;
pub mod store_error;
pub mod wipe;

use std::{iter::successors, time::Duration};

use anyhow::Result;
use futures_util::future::join_all;
use protocol::BrokerId;
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    entity::{Rng, task_rng},
    journal::{self, Change},
    machine::Machine,
    object_store::SimBucket,
    schedule::Event,
    world::World,
};

#[allow(deprecated)]
pub use crate::deprecated::nemesis::*;
#[allow(deprecated)]
pub use crate::deprecated::nemesis_storm as storm;

/// The delay between killing a process and restarting it, in which its tasks are dropped.
pub(crate) const TEARDOWN_DELAY: Duration = Duration::from_millis(2);

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FaultKind {
    /// `kill -9`.
    Kill,
    /// Repeated `kill -9` during startup.
    KillWhileStarting,
    /// The process is killed in the middle of a disk change.
    KillWithinChange,
    /// `kill -9` of a replica that is joining the ISR, while the AlterPartition request is delayed.
    KillWhileJoining,
    /// A power loss.
    PowerLoss,
    /// Repeated power losses during startup.
    PowerLossWhileStarting,
    /// A power loss in the middle of a disk change.
    PowerLossWithinChange,
    /// A power loss just after a controller has voted.
    PowerLossAfterVote,
    /// A simultaneous power loss on several or all machines.
    WidePowerLoss,
    /// A broker's disks are replaced with empty ones.
    Wipe,
    /// A graceful shutdown and restart.
    Restart,
    /// A preferred leader election.
    Election,
    /// A process is paused for a while.
    Pause,
    /// A network partition.
    Cut,
    /// The active controller is cut off from the other voters, but brokers still reach it.
    QuorumLoss,
    /// Two leader failovers in a row, while no follower fetches.
    DoubleFailover,
    /// Connections are reset.
    Reset,
    /// Connections silently stop delivering data.
    Silence,
    /// Some links, or a disk, are slow for a while.
    Slowness,
    /// Requests are delivered again, much later.
    LateDuplicates,
    /// A wall clock jumps.
    ClockJump,
    /// A file of a replica is deleted, cut, changed or rolled back, and the broker repairs it. Or a bit
    /// of a log is flipped, and the disk is later replaced.
    BitRot,
    /// A disk operation fails with an I/O error.
    IoError,
    /// A disk is full for a while.
    FullDisk,
    /// Writes to a node's stores fail, or its controller's store is damaged.
    StoreError,
}

/// The faults for a single node that lose no unsynced writes.
pub const WITHOUT_POWER_LOSS: &[FaultKind] = &[
    FaultKind::Kill,
    FaultKind::KillWhileStarting,
    FaultKind::KillWithinChange,
    FaultKind::Restart,
    FaultKind::Cut,
    FaultKind::Reset,
    FaultKind::Silence,
    FaultKind::Slowness,
    FaultKind::ClockJump,
];

/// All faults for a single node.
pub const SINGLE_NODE_FAULTS: &[FaultKind] = &[
    FaultKind::Kill,
    FaultKind::KillWhileStarting,
    FaultKind::KillWithinChange,
    FaultKind::PowerLoss,
    FaultKind::PowerLossWhileStarting,
    FaultKind::PowerLossWithinChange,
    FaultKind::Restart,
    FaultKind::Cut,
    FaultKind::Reset,
    FaultKind::Silence,
    FaultKind::Slowness,
    FaultKind::ClockJump,
];

/// All faults for a cluster of several nodes.
pub const CLUSTER_FAULTS: &[FaultKind] = &[
    FaultKind::Kill,
    FaultKind::KillWhileStarting,
    FaultKind::KillWithinChange,
    FaultKind::KillWhileJoining,
    FaultKind::PowerLoss,
    FaultKind::PowerLossWhileStarting,
    FaultKind::PowerLossWithinChange,
    FaultKind::PowerLossAfterVote,
    FaultKind::WidePowerLoss,
    FaultKind::Wipe,
    FaultKind::Restart,
    FaultKind::Election,
    FaultKind::Pause,
    FaultKind::Cut,
    FaultKind::QuorumLoss,
    FaultKind::DoubleFailover,
    FaultKind::Reset,
    FaultKind::Silence,
    FaultKind::Slowness,
    FaultKind::LateDuplicates,
    FaultKind::ClockJump,
    FaultKind::BitRot,
    FaultKind::IoError,
    FaultKind::FullDisk,
    FaultKind::StoreError,
];

impl FaultKind {
    /// The kind that has this name in a schedule.
    pub(crate) fn named(name: &str) -> Option<Self> {
        CLUSTER_FAULTS.iter().copied().find(|kind| kind.name() == name)
    }

    fn name(self) -> String {
        format!("{self:?}")
    }

    /// Injects the fault into a machine, and returns when it is over.
    ///
    /// # Errors
    /// The node failed to start or stop, or the injection itself failed.
    pub async fn inject(self, world: &World, target: &Machine) -> Result<()> {
        world.trace.note(format_args!("nemesis: {self:?} of node {}", target.id()));
        journal::record(Change::FaultStarted { node: target.id(), fault: self.name() });
        let _ended = FaultEnd(self, target.id());
        match self {
            Self::Kill => kill::inject(target).await,
            Self::KillWhileStarting => kill::inject_while_starting(target).await?,
            Self::KillWithinChange => kill::inject_during_disk_change(target).await,
            Self::KillWhileJoining => kill::inject_while_joining(world, target).await,
            Self::PowerLoss => power_loss::inject(target).await,
            Self::PowerLossWhileStarting => power_loss::inject_while_starting(target).await?,
            Self::PowerLossWithinChange => power_loss::inject_during_disk_change(target).await,
            Self::PowerLossAfterVote => power_loss::inject_after_vote(world, target).await,
            Self::WidePowerLoss => power_loss::inject_on_many(world).await,
            Self::Wipe => wipe::inject(target).await?,
            Self::Restart => restart::inject(target).await?,
            Self::Election => election::inject(world).await,
            Self::Pause => pause::inject(target).await,
            Self::Cut => partition::inject(world, target).await,
            Self::QuorumLoss => partition::isolate_active_controller(world).await,
            Self::DoubleFailover => double_failover::inject(world).await,
            Self::Reset => reset::inject(world, target),
            Self::Silence => silence::inject(world, target),
            Self::Slowness if task_rng().gen_bool(0.5) => slow_disk::inject(target).await,
            Self::Slowness => slow_link::inject(world, target).await,
            Self::LateDuplicates => late_duplicate::inject(world).await,
            Self::ClockJump => clock::inject(world, target),
            Self::BitRot if !target.is_alone() && task_rng().gen_bool(0.75) => {
                file_damage::inject(world, target).await?;
            }
            Self::BitRot => bit_rot::inject(target).await?,
            Self::IoError => io_error::inject(target).await,
            Self::FullDisk => full_disk::inject(target).await,
            Self::StoreError => store_error::inject(world, target).await?,
        }
        Ok(())
    }

    /// Picks a machine on which this fault is likely to matter.
    fn pick_target(self, world: &World) -> &Machine {
        let mut voters: Vec<_> = world.controllers().collect();
        // The active controller neither requests nor grants votes.
        voters.retain(|voter| world.cast.active_controller() != Some(voter.id()));
        match self {
            Self::PowerLossAfterVote if !voters.is_empty() => {
                voters[task_rng().gen_range(0..voters.len())]
            }
            _ => pick_machine(world),
        }
    }

    /// Whether the fault targets a process or its disk, and so needs the machine's reservation.
    #[must_use]
    pub fn needs_the_process(self) -> bool {
        !matches!(
            self,
            Self::Election
                | Self::Cut
                | Self::QuorumLoss
                | Self::DoubleFailover
                | Self::Reset
                | Self::Silence
                | Self::Slowness
                | Self::LateDuplicates
                | Self::ClockJump
        )
    }

    /// Whether the fault may lose acknowledged data that was not synced.
    #[must_use]
    pub fn loses_unsynced(self) -> bool {
        matches!(
            self,
            Self::PowerLoss
                | Self::PowerLossWhileStarting
                | Self::PowerLossWithinChange
                | Self::PowerLossAfterVote
                | Self::WidePowerLoss
        )
    }

    /// Whether the fault may cause an unclean shutdown. A process with a full disk exits or is
    /// killed.
    #[must_use]
    pub fn is_unclean_stop(self) -> bool {
        let is_kill = matches!(
            self,
            Self::Kill
                | Self::KillWhileStarting
                | Self::KillWithinChange
                | Self::KillWhileJoining
                | Self::FullDisk
                | Self::StoreError
        );
        is_kill || self.loses_unsynced() || self.loses_synced()
    }

    /// Whether the data loss occurs at the start of the fault.
    #[must_use]
    pub fn loses_data_immediately(self) -> bool {
        matches!(self, Self::PowerLoss | Self::Wipe)
    }

    /// Whether the fault may lose synced data.
    #[must_use]
    pub fn loses_synced(self) -> bool {
        matches!(self, Self::Wipe | Self::BitRot | Self::IoError)
    }
}

/// Records the end of a fault when it is dropped, also if the fault's task is aborted.
struct FaultEnd(FaultKind, BrokerId);

impl Drop for FaultEnd {
    fn drop(&mut self) {
        journal::record(Change::FaultEnded { node: self.1, fault: self.0.name() });
    }
}

/// Injects random faults into a single node, one at a time, for at least `at_least`.
///
/// # Errors
/// A fault's injection failed; see [`FaultKind::inject`].
pub async fn inject_sequentially(
    world: &World,
    faults: &[FaultKind],
    at_least: Duration,
) -> Result<()> {
    let period = world.scheduler.begin_period(at_least, || {
        let times =
            event_times(at_least, || Duration::from_millis(task_rng().gen_range(20..3_500)));
        let event = |at| Event::new(at, faults[task_rng().gen_range(0..faults.len())].name());
        times.into_iter().map(event).collect()
    });
    let machine = world.single_machine();
    for (fault, due) in period.events(FaultKind::named) {
        sleep_until(due.at).await;
        due.mark_started(Some(machine.id()));
        due.entity().run(fault.inject(world, machine)).await?;
    }
    sleep_until(period.end()).await;
    Ok(())
}

/// Times within `duration` that are separated by the given gaps.
pub(crate) fn event_times(duration: Duration, mut gap: impl FnMut() -> Duration) -> Vec<Duration> {
    let times = successors(Some(Duration::ZERO), |at| Some(*at + gap()));
    times.skip(1).take_while(|at| *at < duration).collect()
}

/// Clears all faults, restarts stopped nodes, and waits until all nodes serve and have repaired their
/// damaged files.
///
/// # Errors
/// A node fails to start, or to repair a log.
pub async fn heal(world: &World) -> Result<()> {
    world.trace.note("heal");
    world.network.heal();
    world.bucket.iter().for_each(SimBucket::heal);
    for machine in world.machines() {
        machine.recover();
        if machine.needs_new_disk() {
            machine.wipe()?;
        }
    }
    sleep(TEARDOWN_DELAY).await;
    for machine in world.machines().iter().filter(|machine| !machine.is_running()) {
        machine.start();
    }
    // The task that requested these shutdowns may have been aborted, and a controlled shutdown may
    // need the other nodes to be running.
    let stopping = world.machines().iter().filter(|machine| machine.is_stopping());
    join_all(stopping.map(restart_stopping)).await;
    world.wait_until_all_serve().await?;
    file_damage::expect_repaired(world).await
}

async fn restart_stopping(machine: &Machine) {
    restart::stop_or_kill(machine).await;
    sleep(TEARDOWN_DELAY).await;
    machine.start();
}

/// Picks a machine: half of the time the active controller, a lagging replica or a leader,
/// otherwise any machine.
fn pick_machine(world: &World) -> &Machine {
    let mut rng = task_rng();
    let machines = world.machines();
    let mut roles: Vec<BrokerId> = Vec::new();
    if rng.gen_bool(0.5) {
        match (rng.gen_range(0..10), world.cast.active_controller()) {
            (0..4, Some(active)) => roles.push(active),
            (4..6, _) => roles.extend(world.cast.out_of_sync_replicas()),
            _ => roles.extend(world.cast.leaders()),
        }
    }
    match roles.as_slice() {
        [] => &machines[rng.gen_range(0..machines.len())],
        roles => world.machine(roles[rng.gen_range(0..roles.len())]),
    }
}

/// Polls `condition` until it holds or `limit` has passed.
async fn poll_until(limit: Duration, interval: Duration, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + limit;
    while !condition() && Instant::now() < deadline {
        sleep(interval).await;
    }
}

/// A random duration: usually below 300 ms, sometimes up to 5 s.
fn random_duration() -> Duration {
    let mut rng = task_rng();
    let most = if rng.gen_bool(0.2) { 5_000 } else { 300 };
    Duration::from_millis(rng.gen_range(1..most))
}

/// A random duration with a log-uniform distribution.
fn log_uniform(least: Duration, most: Duration) -> Duration {
    let (least, most) = (least.as_secs_f64().ln(), most.as_secs_f64().ln());
    Duration::from_secs_f64(task_rng().gen_range(least..most).exp())
}

#[cfg(test)]
mod tests;
