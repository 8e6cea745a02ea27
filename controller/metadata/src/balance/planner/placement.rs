//! The moves that a partition needs whatever the load: off leaving brokers, and into unused racks.

use protocol::TopicName;

use super::model::{Model, Shift};
use crate::balance::{Blocked, BrokerState, Goals, MoveReason, Obstacle};

impl Model<'_> {
    /// Moves the replicas off leaving brokers, and returns those that have to stay.
    pub(super) fn evacuate(&mut self, goals: &Goals) -> Vec<Blocked> {
        let mut leaving = Vec::new();
        for (from, broker) in self.brokers.iter().enumerate() {
            if broker.state == BrokerState::Leaving {
                leaving.extend(self.replicas.by_broker[from].iter().map(|index| (*index, from)));
            }
        }
        leaving.retain(|(index, _)| !self.partitions[*index].layout.is_reassigning);
        // The largest replicas are the hardest to fit.
        leaving.sort_by_key(|(index, _)| std::cmp::Reverse(self.partitions[*index].layout.bytes));
        let mut blocked = Vec::new();
        for (partition, from) in leaving {
            match self.replacement(partition, from, goals) {
                Ok(to) => {
                    self.move_replica(Shift { partition, from, to });
                    self.partitions[partition].reason = MoveReason::Evacuation;
                }
                Err(obstacle) => blocked.push(Blocked {
                    partition: self.name(&self.partitions[partition]),
                    broker: self.brokers[from].id,
                    obstacle,
                }),
            }
        }
        blocked
    }

    fn replacement(&self, index: usize, from: usize, goals: &Goals) -> Result<usize, Obstacle> {
        let partition = &self.partitions[index];
        if partition.layout.isr.is_empty() {
            return Err(Obstacle::Offline);
        }
        let mut targets: Vec<usize> = (0..self.brokers.len()).collect();
        targets.retain(|to| self.brokers[*to].is_open() && !partition.replicas.contains(to));
        if targets.is_empty() {
            return Err(Obstacle::TooFewBrokers { replication_factor: partition.replicas.len() });
        }
        // The rack of an unregistered broker is unknown, so there is no spread to preserve.
        let is_last_in_rack =
            self.brokers[from].rack.is_some() && self.in_rack(index, from, from) == 0;
        if is_last_in_rack && !goals.allows_fewer_racks {
            targets.retain(|to| self.in_rack(index, *to, from) == 0);
            if targets.is_empty() {
                return Err(Obstacle::TooFewRacks);
            }
        }
        let bytes = partition.layout.bytes;
        targets.retain(|to| self.brokers[*to].has_space(bytes));
        if goals.keeps_headroom {
            targets.retain(|to| self.brokers[*to].has_headroom(bytes));
        }
        let best = targets.into_iter().min_by_key(|to| self.rank(index, from, *to));
        best.ok_or(Obstacle::NoSpace { bytes })
    }

    /// Adds replicas to the topics that have too few.
    pub(super) fn grow(&mut self, layout: &crate::balance::Layout) {
        for (topic, name) in layout.topics.keys().enumerate() {
            let Some(&factor) = layout.topics_to_grow.get(name) else { continue };
            for index in self.topics[topic].partitions.clone() {
                while self.partitions[index].replicas.len() < factor
                    && let Some(to) = self.further_replica(index)
                {
                    self.add_replica(index, to);
                }
            }
        }
    }

    fn further_replica(&self, index: usize) -> Option<usize> {
        let partition = Some(&self.partitions[index]).filter(|it| it.is_healthy())?;
        let takes = |to: &usize| {
            self.brokers[*to].is_open()
                && self.brokers[*to].has_space(partition.layout.bytes)
                && !partition.replicas.contains(to)
        };
        (0..self.brokers.len()).filter(takes).min_by_key(|to| self.rank(index, *to, *to))
    }

    /// Moves replicas that share a rack to racks with fewer of them, in the topics that `is_selected` accepts.
    /// Returns whether any moved.
    pub(super) fn spread_over_racks(&mut self, is_selected: impl Fn(&TopicName) -> bool) -> bool {
        let changes = self.changes;
        let open = self.brokers.iter().enumerate().filter(|(_, broker)| broker.is_open());
        // One broker of each rack: most partitions need no look at the others.
        let mut racks: Vec<usize> = open.map(|(index, _)| index).collect();
        racks.sort_by_key(|broker| self.brokers[*broker].rack);
        racks.dedup_by_key(|broker| self.brokers[*broker].rack);

        let selected = self.topics.iter().filter(|topic| is_selected(topic.name));
        let partitions: Vec<usize> = selected.flat_map(|topic| topic.partitions.clone()).collect();
        for index in partitions {
            while self.may_work()
                && let Some(shift) = self.rack_improvement(index, &racks)
            {
                self.move_replica(shift);
                let reason = &mut self.partitions[index].reason;
                *reason = MoveReason::Racks.min(*reason);
            }
        }
        self.changes != changes
    }

    fn rack_improvement(&self, partition: usize, racks: &[usize]) -> Option<Shift> {
        let improves =
            |from, to| self.in_rack(partition, to, from) < self.in_rack(partition, from, from);
        let (topic, replicas) = {
            let partition = &self.partitions[partition];
            (partition.topic, &partition.replicas)
        };
        let crowded = replicas.iter().copied().filter(|from| {
            self.in_rack(partition, *from, *from) > 0 && racks.iter().any(|to| improves(*from, *to))
        });
        let shifts = crowded
            .flat_map(|from| (0..self.brokers.len()).map(move |to| Shift { partition, from, to }));
        shifts.filter(|shift| self.may_move(*shift) && improves(shift.from, shift.to)).min_by_key(
            |Shift { from, to, .. }| {
                let source = (
                    self.brokers[*from].added.contains(&partition),
                    self.replicas.in_topic(topic, *from),
                    self.replicas.total(*from),
                );
                (self.rank(partition, *from, *to), std::cmp::Reverse(source))
            },
        )
    }

    /// Orders the targets for a replica: the best has the lowest rank.
    fn rank(&self, partition: usize, from: usize, to: usize) -> (usize, usize, usize, u64) {
        (
            self.in_rack(partition, to, from),
            self.replicas.in_topic(self.partitions[partition].topic, to),
            self.replicas.total(to),
            self.brokers[to].bytes,
        )
    }
}
