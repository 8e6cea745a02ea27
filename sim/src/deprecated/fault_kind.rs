//! The released kinds of faults, which cannot grow, and the items that take them. [`Fault`] succeeds them.

#![allow(deprecated)]

use std::time::Duration;

use anyhow::Result;
use tokio::time::sleep_until;

#[allow(clippy::enum_glob_use, reason = "the lists name all variants")]
use self::FaultKind::*;
use crate::{
    entity::{Rng, task_rng},
    harness::Simulation,
    machine::Machine,
    nemesis::{Fault, Impact, event_times, schedule::FaultPlan},
    schedule::Event,
    workload::Flush,
    world::World,
};

/// The [`Fault`] of the same name. `Slowness` is `SlowLink` or `SlowDisk`, and `BitRot` may be `FileDamage`.
#[deprecated(note = "use `Fault`")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[allow(missing_docs, reason = "`Fault` describes them")]
#[rustfmt::skip]
pub enum FaultKind {
    Kill, KillWhileStarting, KillWithinChange, KillWhileJoining, PowerLoss, PowerLossWhileStarting,
    PowerLossWithinChange, PowerLossAfterVote, WidePowerLoss, Wipe, Restart, Election, Pause, Cut,
    QuorumLoss, DoubleFailover, Reset, Silence, Slowness, LateDuplicates, ClockJump, BitRot,
    IoError, FullDisk, StoreError,
}

/// The faults for a single node that lose no unsynced writes.
#[deprecated(note = "use `Fault`")]
#[rustfmt::skip]
pub const WITHOUT_POWER_LOSS: &[FaultKind] = &[
    Kill, KillWhileStarting, KillWithinChange, Restart, Cut, Reset, Silence, Slowness, ClockJump,
];

/// All faults for a single node.
#[deprecated(note = "use `Fault`")]
#[rustfmt::skip]
pub const SINGLE_NODE_FAULTS: &[FaultKind] = &[
    Kill, KillWhileStarting, KillWithinChange, PowerLoss, PowerLossWhileStarting,
    PowerLossWithinChange, Restart, Cut, Reset, Silence, Slowness, ClockJump,
];

/// All faults for a cluster of several nodes.
#[deprecated(note = "use `Fault`")]
#[rustfmt::skip]
pub const CLUSTER_FAULTS: &[FaultKind] = &[
    Kill, KillWhileStarting, KillWithinChange, KillWhileJoining, PowerLoss, PowerLossWhileStarting,
    PowerLossWithinChange, PowerLossAfterVote, WidePowerLoss, Wipe, Restart, Election, Pause, Cut,
    QuorumLoss, DoubleFailover, Reset, Silence, Slowness, LateDuplicates, ClockJump, BitRot,
    IoError, FullDisk, StoreError,
];

fn successors(kinds: &[FaultKind]) -> Vec<Fault> {
    kinds.iter().flat_map(|kind| [Some(kind.fault()), kind.second_fault()]).flatten().collect()
}

impl FaultKind {
    fn fault(self) -> Fault {
        Fault::named(&format!("{self:?}")).expect("every kind has a successor")
    }

    fn second_fault(self) -> Option<Fault> {
        match self {
            Slowness => Some(Fault::SlowDisk),
            BitRot => Some(Fault::FileDamage),
            _ => None,
        }
    }

    /// A single node has no peer to repair a file from.
    fn draw(self, target: &Machine) -> Fault {
        let is_second =
            |_: &Fault| (self != BitRot || !target.is_alone()) && task_rng().gen_bool(0.5);
        self.second_fault().filter(is_second).unwrap_or_else(|| self.fault())
    }

    /// Injects the fault into a machine, and returns when it is over.
    ///
    /// # Errors
    /// As [`Fault::inject`].
    pub async fn inject(self, world: &World, target: &Machine) -> Result<()> {
        self.draw(target).inject(world, target).await
    }

    /// Whether the fault targets a process or its disk, and so needs the machine's reservation.
    #[must_use]
    pub fn needs_the_process(self) -> bool {
        self.fault().impact() >= Impact::Process
    }

    /// Whether the fault may lose acknowledged data that was not synced.
    #[must_use]
    pub fn loses_unsynced(self) -> bool {
        self.fault().impact() == Impact::UnsyncedLoss
    }

    /// Whether the fault may cause an unclean shutdown.
    #[must_use]
    pub fn is_unclean_stop(self) -> bool {
        self.fault().impact() >= Impact::UncleanStop
    }

    /// Whether the data loss occurs at the start of the fault.
    #[must_use]
    pub fn loses_data_immediately(self) -> bool {
        self.fault().loses_data_immediately()
    }

    /// Whether the fault may lose synced data.
    #[must_use]
    pub fn loses_synced(self) -> bool {
        self.fault().impact() == Impact::SyncedLoss
    }
}

impl Simulation {
    /// Sets the faults of the cluster.
    #[deprecated(note = "use `with_faults`")]
    pub fn faults(self, faults: &[FaultKind]) -> Self {
        self.with_faults(&successors(faults))
    }
}

/// The kinds, the rate and the concurrency of the faults to inject.
#[derive(Clone, Debug)]
pub struct FaultSchedule {
    /// The enabled kinds of faults.
    pub repertoire: Vec<FaultKind>,
    /// The mean time between two faults.
    pub gap_mean: Duration,
    /// The most faults in progress at once.
    pub at_once_max: usize,
    /// The flush policy, which determines the fault budget.
    pub flush: Flush,
}

impl FaultSchedule {
    /// Chooses a schedule by the seed: a random subset of `candidates`, a single kind, or no
    /// faults.
    #[must_use]
    pub fn random(candidates: &[FaultKind], flush: Flush) -> Self {
        let mut rng = task_rng();
        let repertoire = match rng.gen_range(0..100) {
            0..8 => Vec::new(),
            8..16 => vec![candidates[rng.gen_range(0..candidates.len())]],
            _ => candidates.iter().copied().filter(|_| rng.gen_bool(0.5)).collect(),
        };
        let FaultPlan { gap_mean, at_once_max, .. } =
            FaultPlan::new(Vec::new(), Duration::from_secs(60), flush);
        Self { repertoire, gap_mean, at_once_max, flush }
    }

    /// Injects faults for `duration`, then aborts those still in progress.
    ///
    /// # Errors
    /// A fault's injection failed, or a node exited unexpectedly.
    pub async fn run(&self, world: &World, duration: Duration) -> Result<()> {
        let Self { ref repertoire, gap_mean, at_once_max, flush } = *self;
        FaultPlan { faults: successors(repertoire), gap_mean, at_once_max, flush }
            .run(world, duration)
            .await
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
        let event = |at| {
            Event::new(
                at,
                faults[task_rng().gen_range(0..faults.len())].draw(world.single_machine()).name(),
            )
        };
        times.into_iter().map(event).collect()
    });
    let machine = world.single_machine();
    for (fault, due) in period.events(Fault::named) {
        sleep_until(due.at).await;
        due.mark_started(Some(machine.id()));
        due.entity().run(fault.inject(world, machine)).await?;
    }
    sleep_until(period.end()).await;
    Ok(())
}
