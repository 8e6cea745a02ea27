//! Counts the faults and elections of a run, to compare them with its CPU time.

use std::{collections::BTreeMap, fmt, time::Duration};

use rustix::time::{ClockId, clock_gettime};

use crate::{journal::Change, nemesis::operations::is_operation, run::Recording};

/// The faults and elections of a run, and the CPU time of its process.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Density {
    faults: usize,
    elections: usize,
    cpu_time: Duration,
    is_dense_seed: bool,
}

impl Density {
    /// Measures the only run that this process has made.
    #[must_use]
    pub(crate) fn of(recording: &Recording) -> Self {
        let schedule = &recording.schedule;
        // rustix bypasses libc, whose clocks madsim replaces.
        let cpu_time = clock_gettime(ClockId::ProcessCPUTime);

        Self {
            faults: schedule.started().filter(|event| !is_operation(&event.action)).count(),
            elections: count_elections(recording.journal.iter().map(|entry| &entry.change)),
            cpu_time: Duration::try_from(cpu_time).unwrap_or_default(),
            is_dense_seed: schedule.choices.iter().any(|choice| choice == "Dense"),
        }
    }
}

/// The form that `cargo xtask sim` parses.
impl fmt::Display for Density {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { faults, elections, cpu_time, is_dense_seed } = self;
        let seconds = cpu_time.as_secs_f64();
        let suffix = if *is_dense_seed { ", dense" } else { "" };
        write!(f, "{faults} faults, {elections} elections, {seconds:.2} CPU s{suffix}")
    }
}

/// The changes of a partition's leader or of the active controller. A first leader does not count.
fn count_elections<'a>(changes: impl Iterator<Item = &'a Change>) -> usize {
    let (mut leaders, mut elections) = (BTreeMap::new(), 0);

    for change in changes {
        match change {
            Change::ActiveController { node, previous: Some(previous) } => {
                elections += usize::from(node != previous);
            }
            // Every replica reports the same leader, and some do so late.
            Change::Assigned { replica, leader, leader_epoch } => {
                let partition = (replica.topic, replica.partition);
                let (known_epoch, known_leader) =
                    leaders.entry(partition).or_insert((*leader_epoch, *leader));
                if *leader_epoch > *known_epoch {
                    elections += usize::from(*leader != *known_leader);
                    (*known_epoch, *known_leader) = (*leader_epoch, *leader);
                }
            }
            _ => {}
        }
    }
    elections
}

#[cfg(test)]
mod tests {
    use broker::observer::ReplicaId;
    use protocol::{BrokerId, LeaderEpoch, PartitionIndex, Uuid};

    use super::*;

    fn assigned(broker: i32, leader: i32, epoch: i32) -> Change {
        let (topic, partition) = (Uuid([1; 16]), PartitionIndex(0));
        Change::Assigned {
            replica: ReplicaId { topic, partition, broker: BrokerId(broker) },
            leader: BrokerId(leader),
            leader_epoch: LeaderEpoch(epoch),
        }
    }

    #[test]
    fn each_change_of_a_leader_counts_once() {
        let changes = [
            assigned(1, 1, 0),
            assigned(2, 2, 1),
            assigned(3, 1, 0),
            assigned(3, 2, 1),
            assigned(2, 2, 2),
            Change::ActiveController { node: BrokerId(1), previous: None },
            Change::ActiveController { node: BrokerId(1), previous: Some(BrokerId(1)) },
            Change::ActiveController { node: BrokerId(2), previous: Some(BrokerId(1)) },
        ];
        assert_eq!(count_elections(changes.iter()), 2);
    }
}
