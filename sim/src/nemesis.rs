//! Fault injection at random times, on machines chosen at random or by role. The nemesis is
//! independent of the workloads and the invariants.

pub mod bit_rot;
pub mod budget;
pub mod clock;
pub mod double_failover;
pub mod election;
pub mod full_disk;
pub mod io_error;
pub mod kill;
pub mod late_duplicate;
pub mod partition;
pub mod pause;
pub mod power_loss;
pub mod reset;
pub mod restart;
pub mod silence;
mod slow_disk;
pub mod slow_link;
pub mod store_error;
pub mod storm;
pub mod wipe;

use std::time::Duration;

use anyhow::Result;
use futures_util::future::join_all;
use madsim::rand::{Rng, thread_rng};
use protocol::BrokerId;
use tokio::time::{Instant, sleep};

use crate::{machine::Machine, world::World};

/// The delay between killing a process and restarting it, in which its tasks are dropped.
const BURIAL: Duration = Duration::from_millis(2);

/// A kind of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Chaos {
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
    /// A bit of a log is flipped, and the disk is later replaced.
    BitRot,
    /// A disk operation fails with an I/O error.
    IoError,
    /// A disk is full for a while.
    FullDisk,
    /// Writes to a node's stores fail, or its controller's store is damaged.
    StoreError,
}

/// The faults for a single node that lose no unsynced writes.
pub const WITHOUT_POWER_LOSS: &[Chaos] = &[
    Chaos::Kill,
    Chaos::KillWhileStarting,
    Chaos::KillWithinChange,
    Chaos::Restart,
    Chaos::Cut,
    Chaos::Reset,
    Chaos::Silence,
    Chaos::Slowness,
    Chaos::ClockJump,
];

/// All faults for a single node.
pub const EVERYTHING: &[Chaos] = &[
    Chaos::Kill,
    Chaos::KillWhileStarting,
    Chaos::KillWithinChange,
    Chaos::PowerLoss,
    Chaos::PowerLossWhileStarting,
    Chaos::PowerLossWithinChange,
    Chaos::Restart,
    Chaos::Cut,
    Chaos::Reset,
    Chaos::Silence,
    Chaos::Slowness,
    Chaos::ClockJump,
];

/// All faults for a cluster of several nodes.
pub const OF_A_CLUSTER: &[Chaos] = &[
    Chaos::Kill,
    Chaos::KillWhileStarting,
    Chaos::KillWithinChange,
    Chaos::KillWhileJoining,
    Chaos::PowerLoss,
    Chaos::PowerLossWhileStarting,
    Chaos::PowerLossWithinChange,
    Chaos::PowerLossAfterVote,
    Chaos::WidePowerLoss,
    Chaos::Wipe,
    Chaos::Restart,
    Chaos::Election,
    Chaos::Pause,
    Chaos::Cut,
    Chaos::QuorumLoss,
    Chaos::DoubleFailover,
    Chaos::Reset,
    Chaos::Silence,
    Chaos::Slowness,
    Chaos::LateDuplicates,
    Chaos::ClockJump,
    Chaos::BitRot,
    Chaos::IoError,
    Chaos::FullDisk,
    Chaos::StoreError,
];

impl Chaos {
    /// Injects the fault into a machine, and returns when it is over.
    ///
    /// # Errors
    /// The node failed to start or stop, or the injection itself failed.
    pub async fn strike(self, world: &World, on: &Machine) -> Result<()> {
        world.trace.note(format_args!("nemesis: {self:?} of node {}", on.id()));
        match self {
            Self::Kill => kill::strike(on).await,
            Self::KillWhileStarting => kill::strike_while_starting(on).await?,
            Self::KillWithinChange => kill::strike_within_a_change(on).await,
            Self::KillWhileJoining => kill::strike_while_joining(world, on).await,
            Self::PowerLoss => power_loss::strike(on).await,
            Self::PowerLossWhileStarting => power_loss::strike_while_starting(on).await?,
            Self::PowerLossWithinChange => power_loss::strike_within_a_change(on).await,
            Self::PowerLossAfterVote => power_loss::strike_after_a_vote(world, on).await,
            Self::WidePowerLoss => power_loss::strike_many(world).await,
            Self::Wipe => wipe::strike(on).await?,
            Self::Restart => restart::strike(on).await?,
            Self::Election => election::strike(world).await,
            Self::Pause => pause::strike(on).await,
            Self::Cut => partition::strike(world, on).await,
            Self::QuorumLoss => partition::strike_active_controller(world).await,
            Self::DoubleFailover => double_failover::strike(world).await,
            Self::Reset => reset::strike(world, on),
            Self::Silence => silence::strike(world, on),
            Self::Slowness if thread_rng().gen_bool(0.5) => slow_disk::strike(on).await,
            Self::Slowness => slow_link::strike(world, on).await,
            Self::LateDuplicates => late_duplicate::strike(world).await,
            Self::ClockJump => clock::strike(on),
            Self::BitRot => bit_rot::strike(on).await?,
            Self::IoError => io_error::strike(on).await,
            Self::FullDisk => full_disk::strike(on).await,
            Self::StoreError => store_error::strike(world, on).await?,
        }
        Ok(())
    }

    /// Picks a machine on which this fault is likely to matter.
    fn victim(self, world: &World) -> &Machine {
        let mut voters: Vec<_> = world.controllers().collect();
        // The active controller neither requests nor grants votes.
        voters.retain(|voter| world.cast.active_controller() != Some(voter.id()));
        match self {
            Self::PowerLossAfterVote if !voters.is_empty() => {
                voters[thread_rng().gen_range(0..voters.len())]
            }
            _ => anybody(world),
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
    pub fn strikes_at_once(self) -> bool {
        matches!(self, Self::PowerLoss | Self::Wipe)
    }

    /// Whether the fault may lose synced data.
    #[must_use]
    pub fn loses_synced(self) -> bool {
        matches!(self, Self::Wipe | Self::BitRot | Self::IoError)
    }
}

/// Injects random faults into a single node, one at a time, for at least `at_least`.
///
/// # Errors
/// A fault's injection failed; see [`FaultKind::inject`].
pub async fn rampage(world: &World, repertoire: &[Chaos], at_least: Duration) -> Result<()> {
    let end = Instant::now() + at_least;
    while Instant::now() < end {
        sleep(Duration::from_millis(thread_rng().gen_range(20..2_500))).await;
        let chaos = repertoire[thread_rng().gen_range(0..repertoire.len())];
        chaos.strike(world, world.lone()).await?;
    }
    Ok(())
}

/// Clears all faults, restarts stopped nodes, and waits until all nodes serve.
///
/// # Errors
/// A node fails to start.
pub async fn heal(world: &World) -> Result<()> {
    world.trace.note("heal");
    world.network.mend();
    for machine in world.machines() {
        machine.recover();
        if machine.needs_new_disk() {
            machine.wipe()?;
        }
    }
    sleep(BURIAL).await;
    for machine in world.machines().iter().filter(|machine| !machine.is_running()) {
        machine.start();
    }
    // The task that requested these shutdowns may have been aborted, and a controlled shutdown may
    // need the other nodes to be running.
    let stopping = world.machines().iter().filter(|machine| machine.is_stopping());
    join_all(stopping.map(restart_stopping)).await;
    world.until_all_serve().await
}

async fn restart_stopping(machine: &Machine) {
    restart::stop_or_kill(machine).await;
    sleep(BURIAL).await;
    machine.start();
}

/// Picks a machine: half of the time the active controller, a lagging replica or a leader,
/// otherwise any machine.
fn anybody(world: &World) -> &Machine {
    let mut rng = thread_rng();
    let machines = world.machines();
    let mut roles: Vec<BrokerId> = Vec::new();
    if rng.gen_bool(0.5) {
        match (rng.gen_range(0..10), world.cast.active_controller()) {
            (0..4, Some(active)) => roles.push(active),
            (4..6, _) => roles.extend(world.cast.stragglers()),
            _ => roles.extend(world.cast.leaders()),
        }
    }
    match roles.as_slice() {
        [] => &machines[rng.gen_range(0..machines.len())],
        roles => world.machine(roles[rng.gen_range(0..roles.len())]),
    }
}

/// Polls `condition` until it holds or `limit` has passed.
async fn lurk(patience: Duration, glance: Duration, has_come: impl Fn() -> bool) {
    let deadline = Instant::now() + patience;
    while !has_come() && Instant::now() < deadline {
        sleep(glance).await;
    }
}

/// A random duration: usually below 300 ms, sometimes up to 5 s.
fn a_while() -> Duration {
    let mut rng = thread_rng();
    let most = if rng.gen_bool(0.2) { 5_000 } else { 300 };
    Duration::from_millis(rng.gen_range(1..most))
}

/// A random duration with a log-uniform distribution.
fn between(least: Duration, most: Duration) -> Duration {
    let (least, most) = (least.as_secs_f64().ln(), most.as_secs_f64().ln());
    Duration::from_secs_f64(thread_rng().gen_range(least..most).exp())
}

#[cfg(test)]
mod tests;
