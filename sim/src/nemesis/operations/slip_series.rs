//! Slips during slips: an operator does random things to one partition and its brokers, and waits for none of them to
//! take effect. Only a run without the fault budget has them.

use std::time::Duration;

use anyhow::Result;
use metadata::Partition;
use protocol::{BrokerId, TopicPartition};
use tokio::time::sleep;

use super::{
    Operator,
    slips::{elect_uncleanly, exposed_partitions, reassign},
};
use crate::{
    entity::{Rng, seq::SliceRandom, task_rng},
    machine::{Machine, Reservation},
    nemesis::{Fault, log_uniform, restart::stop_or_kill},
};

/// The range of the number of slips in a series.
const SLIPS_MIN: usize = 3;
const SLIPS_MAX: usize = 8;

/// The range of the pause after a slip. The shortest lets a killed process end.
const PAUSE_MIN: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(3);

/// The most replicas of a move's target.
const REPLICAS_MAX: usize = 3;

#[derive(Clone, Copy, Debug)]
enum Slip {
    /// Stops or kills the leader, or another replica.
    Stop,
    /// Lets the broker start that has been stopped the longest.
    Start,
    /// Unregisters the last broker that was stopped.
    Unregister,
    /// Replaces the disks of the last broker that was stopped.
    Wipe,
    /// Moves the partition to any brokers, also fewer and stopped ones.
    Move,
    CancelMove,
    ElectUncleanly,
    /// Sets the leader's clock wrong.
    SetClock,
}

/// Each slip with its weight.
const SLIPS: [(Slip, usize); 8] = [
    (Slip::Stop, 4),
    (Slip::Start, 1),
    (Slip::Unregister, 2),
    (Slip::Wipe, 1),
    (Slip::Move, 4),
    (Slip::CancelMove, 1),
    (Slip::ElectUncleanly, 3),
    (Slip::SetClock, 2),
];

struct Series<'a> {
    operator: &'a Operator<'a>,
    at: TopicPartition,
    /// The fault schedule restarts each once it is no longer reserved.
    stopped: Vec<(&'a Machine, Reservation)>,
}

pub(super) async fn run(operator: &Operator<'_>) -> Result<()> {
    let partitions = exposed_partitions(operator.world);
    let Some((at, _)) = partitions.choose(&mut task_rng()) else { return Ok(()) };
    let mut series = Series { operator, at: at.clone(), stopped: Vec::new() };

    let slips: Vec<Slip> =
        SLIPS.into_iter().flat_map(|(slip, weight)| std::iter::repeat_n(slip, weight)).collect();
    for _ in 0..task_rng().gen_range(SLIPS_MIN..=SLIPS_MAX) {
        let slip = slips[task_rng().gen_range(0..slips.len())];
        Box::pin(series.make(slip)).await?;
        sleep(log_uniform(PAUSE_MIN, PAUSE_MAX)).await;
    }
    Ok(())
}

impl Series<'_> {
    async fn make(&mut self, slip: Slip) -> Result<()> {
        let (operator, world) = (self.operator, self.operator.world);
        let mut partitions = world.view.partitions().into_iter();
        let Some((_, state)) = partitions.find(|(at, _)| *at == self.at) else { return Ok(()) };
        let last_stopped = self.stopped.last().map(|(machine, _)| *machine);

        match (slip, last_stopped) {
            (Slip::Stop, _) | (Slip::Start | Slip::Unregister | Slip::Wipe, None) => {
                self.stop_replica(&state).await;
            }
            (Slip::Start, Some(_)) => drop(self.stopped.remove(0)),
            (Slip::Unregister, Some(broker)) => {
                let request = operator.admin.unregister_broker(broker.id());
                operator.attempt(format!("unregister {}", broker.id()), request).await;
            }
            (Slip::Wipe, Some(broker)) => broker.wipe()?,
            (Slip::Move, _) => {
                let mut target: Vec<BrokerId> = world.brokers().map(Machine::id).collect();
                target.shuffle(&mut task_rng());
                target.truncate(task_rng().gen_range(1..=REPLICAS_MAX));
                reassign(operator, &self.at, Some(target)).await;
            }
            (Slip::CancelMove, _) => reassign(operator, &self.at, None).await,
            (Slip::ElectUncleanly, _) => {
                elect_uncleanly(operator, std::slice::from_ref(&self.at)).await;
            }
            (Slip::SetClock, _) => {
                if let Some(leader) = state.leader {
                    Fault::ClockJump.inject(world, world.machine(leader)).await?;
                }
            }
        }
        Ok(())
    }

    async fn stop_replica(&mut self, state: &Partition) {
        let any = state.replicas.choose(&mut task_rng()).copied();
        let Some(id) = state.leader.filter(|_| task_rng().gen_bool(0.5)).or(any) else { return };
        let broker = self.operator.world.machine(id);
        let Some(reservation) = broker.try_reserve() else { return };

        if broker.serves() && task_rng().gen_bool(0.5) {
            stop_or_kill(broker).await;
        } else {
            broker.kill();
        }
        self.stopped.push((broker, reservation));
    }
}
