//! The table of faults and operators' slips. A new row is drawn, budgeted, replayed and shrunk like the others.

use anyhow::Result;
use protocol::BrokerId;

use super::{
    bit_rot, broken_disk, clock, double_failover, election, file_damage, full_disk, io_error, kill,
    late_duplicate, offline_damage, partition, pause, power_loss, reset, restart, silence, slips,
    slow_disk, slow_link, store_error, wipe,
};
use crate::{
    entity::{Rng, task_rng},
    journal::{self, Change},
    machine::Machine,
    world::World,
};

/// The worst that a fault does to its target. From `Process` on it needs the machine's reservation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Impact {
    Outside,
    Process,
    UncleanStop,
    UnsyncedLoss,
    SyncedLoss,
}

macro_rules! faults {
    (|$world:ident, $target:ident| $($(#[$doc:meta])+ $name:ident: $impact:ident => $run:expr,)+) => {
        /// A kind of fault.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[non_exhaustive]
        pub enum Fault { $($(#[$doc])+ $name,)+ }

        impl Fault {
            /// All faults of this version.
            pub const ALL: &[Self] = &[$(Self::$name),+];

            pub(crate) fn impact(self) -> Impact {
                match self { $(Self::$name => Impact::$impact,)+ }
            }

            async fn run(self, $world: &World, $target: &Machine) -> Result<()> {
                match self { $(Self::$name => $run,)+ }
                Ok(())
            }
        }
    };
}

faults! { |world, target|
    /// `kill -9`.
    Kill: UncleanStop => kill::inject(target).await,
    /// Repeated `kill -9` during startup.
    KillWhileStarting: UncleanStop => kill::inject_while_starting(target).await?,
    /// The process is killed in the middle of a disk change.
    KillWithinChange: UncleanStop => kill::inject_during_disk_change(target).await,
    /// `kill -9` of a replica that is joining the ISR, while the AlterPartition request is delayed.
    KillWhileJoining: UncleanStop => kill::inject_while_joining(world, target).await,
    /// A power loss.
    PowerLoss: UnsyncedLoss => power_loss::inject(target).await,
    /// Repeated power losses during startup.
    PowerLossWhileStarting: UnsyncedLoss => power_loss::inject_while_starting(target).await?,
    /// A power loss in the middle of a disk change.
    PowerLossWithinChange: UnsyncedLoss => power_loss::inject_during_disk_change(target).await,
    /// A power loss just after a controller has voted.
    PowerLossAfterVote: UnsyncedLoss => power_loss::inject_after_vote(world, target).await,
    /// A simultaneous power loss on several or all machines.
    WidePowerLoss: UnsyncedLoss => power_loss::inject_on_many(world).await,
    /// A broker's disks are replaced with empty ones.
    Wipe: SyncedLoss => wipe::inject(target).await?,
    /// A graceful shutdown and restart.
    Restart: Process => restart::inject(target).await?,
    /// A preferred leader election.
    Election: Outside => election::inject(world).await,
    /// A process is paused for a while.
    Pause: Process => pause::inject(target).await,
    /// A network partition.
    Cut: Outside => partition::inject(world, target).await,
    /// The active controller is cut off from the other voters, but brokers still reach it.
    QuorumLoss: Outside => partition::isolate_active_controller(world).await,
    /// Two leader failovers in a row, while no follower fetches.
    DoubleFailover: Outside => double_failover::inject(world).await,
    /// Connections are reset.
    Reset: Outside => reset::inject(world, target),
    /// Connections silently stop delivering data.
    Silence: Outside => silence::inject(world, target),
    /// Some links are slow for a while.
    SlowLink: Outside => slow_link::inject(world, target).await,
    /// A disk hangs, or is slow for a while.
    SlowDisk: Outside => slow_disk::inject(target).await,
    /// The page cache is emptied, so that reads wait for the device.
    ColdCache: Outside => target.disk().evict(),
    /// Requests are delivered again, much later.
    LateDuplicates: Outside => late_duplicate::inject(world).await,
    /// A wall clock jumps.
    ClockJump: Outside => clock::inject(world, target),
    /// A bit of a log is flipped, and the disk is later replaced.
    BitRot: SyncedLoss => bit_rot::inject(target).await?,
    /// A file of a replica is deleted, cut, changed or rolled back, and the broker repairs it.
    FileDamage: SyncedLoss => file_damage::inject(world, target).await?,
    /// A disk operation fails with an I/O error.
    IoError: SyncedLoss => io_error::inject(target).await,
    /// A disk is full for a while.
    FullDisk: UncleanStop => full_disk::inject(target).await,
    /// Writes to a node's stores fail, or its controller's store is damaged.
    StoreError: UncleanStop => store_error::inject(world, target).await?,
    /// An operator restarts all nodes at once.
    StopAll: Outside => slips::stop_all(world).await?,
    /// An operator unregisters a broker that still runs, which declares its logs lost.
    UnregisterLiveBroker: SyncedLoss => slips::unregister(world, target).await,
    /// An operator sends an invalid setting or reassignment, which must be refused.
    MistypedRequest: Outside => slips::mistype(world).await?,
    /// An operator deletes, restores or moves a partition's files on one or two stopped brokers.
    FileSlip: SyncedLoss => offline_damage::slip(world, target).await?,
    /// All replicas of a partition are killed, each with a flipped bit in another batch, or one with a flipped
    /// leader epoch in its last batch. Or one is killed after a failover, with a flipped bit in each new epoch's
    /// first batch.
    DecayEverywhere: SyncedLoss => offline_damage::decay(world, target).await?,
    /// An operator leaves a disk out of `log.dirs` for one start.
    ForgottenDisk: SyncedLoss => offline_damage::forget_disk(world, target).await,
    /// A graceful shutdown, a reboot of the machine, and a start.
    Reboot: UnsyncedLoss => restart::inject_reboot(target).await?,
    /// A whole machine is suspended for a while.
    Suspend: Process => pause::inject_suspension(world, target).await,
    /// A file system turns read-only until the machine has rebooted.
    ReadOnlyDisk: SyncedLoss => broken_disk::inject_read_only(target).await,
    /// A disk disappears and leaves an empty mount point, until the machine has rebooted.
    MissingDisk: SyncedLoss => broken_disk::inject_missing(target).await,
    /// A disk has free bytes, but few or no inodes for a while.
    NoInodes: UncleanStop => full_disk::inject_without_inodes(target).await,
}

impl Fault {
    /// The faults that a run has only if it asks for them: in the swarm, with the choice `KernelFaults`.
    pub(crate) const OF_KERNEL: [Self; 5] =
        [Self::Reboot, Self::Suspend, Self::ReadOnlyDisk, Self::MissingDisk, Self::NoInodes];

    /// All faults but [`Self::OF_KERNEL`].
    pub(crate) fn common() -> impl Iterator<Item = Self> {
        Self::ALL.iter().copied().filter(|fault| !Self::OF_KERNEL.contains(fault))
    }

    /// The fault that has this name in a schedule.
    pub(crate) fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|fault| fault.name() == name)
    }

    pub(crate) fn name(self) -> String {
        format!("{self:?}")
    }

    /// Injects the fault into a machine, and returns when it is over.
    ///
    /// # Errors
    /// The node failed to start or stop, or the injection itself failed.
    pub(crate) async fn inject(self, world: &World, target: &Machine) -> Result<()> {
        world.trace.note(format_args!("nemesis: {self:?} of node {}", target.id()));
        journal::record(Change::FaultStarted { node: target.id(), fault: self.name() });
        let _ended = FaultEnd(self, target.id());
        Box::pin(self.run(world, target)).await
    }

    /// Picks a machine on which this fault is likely to matter.
    pub(super) fn pick_target(self, world: &World) -> &Machine {
        let mut voters: Vec<_> = world.controllers().collect();
        // The active controller neither requests nor grants votes.
        voters.retain(|voter| world.view.active_controller() != Some(voter.id()));
        match self {
            Self::PowerLossAfterVote if !voters.is_empty() => {
                voters[task_rng().gen_range(0..voters.len())]
            }
            _ => pick_machine(world),
        }
    }

    /// Whether the fault takes effect at once and on its target, so that it can wait for a marker.
    pub(super) fn is_immediate(self) -> bool {
        self.loses_data_immediately()
            || matches!(self, Self::Kill | Self::KillWithinChange | Self::PowerLossWithinChange)
            || matches!(self, Self::Restart | Self::Pause | Self::Cut | Self::Reset)
            || matches!(self, Self::SlowDisk | Self::FullDisk | Self::IoError | Self::StoreError)
            || Self::OF_KERNEL.contains(&self)
    }

    pub(crate) fn loses_data_immediately(self) -> bool {
        matches!(self, Self::PowerLoss | Self::Wipe)
    }
}

/// Records the end of a fault when it is dropped, also if the fault's task is aborted.
struct FaultEnd(Fault, BrokerId);

impl Drop for FaultEnd {
    fn drop(&mut self) {
        journal::record(Change::FaultEnded { node: self.1, fault: self.0.name() });
    }
}

/// Picks a machine: half of the time the active controller, a lagging replica or a leader,
/// otherwise any machine.
fn pick_machine(world: &World) -> &Machine {
    let mut rng = task_rng();
    let machines = world.machines();
    let mut roles: Vec<BrokerId> = Vec::new();
    if rng.gen_bool(0.5) {
        match (rng.gen_range(0..10), world.view.active_controller()) {
            (0..4, Some(active)) => roles.push(active),
            (4..6, _) => roles.extend(world.view.out_of_sync_replicas()),
            _ => roles.extend(world.view.leaders()),
        }
    }
    match roles.as_slice() {
        [] => &machines[rng.gen_range(0..machines.len())],
        roles => world.machine(roles[rng.gen_range(0..roles.len())]),
    }
}
