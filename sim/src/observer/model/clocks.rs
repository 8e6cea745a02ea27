//! The time by which data may expire: the true time, or that of a majority of the nodes.

use std::collections::BTreeSet;

use protocol::{BrokerId, Timestamp};

use super::Model;

impl Model {
    /// Records a node's new skew.
    pub(crate) fn clock_jumped(&mut self, node: BrokerId, skew_ms: i64) {
        let machine = self.machines.entry(node).or_default();
        machine.skew_ms_max = machine.skew_ms_max.max(skew_ms);
    }

    /// The latest time that the clocks of half of the voters and registered brokers may have shown
    /// by the true time `now`. Half suffice, because a node that stays silent loses its vote.
    pub(crate) fn majority_time(&self, now: Timestamp) -> Timestamp {
        let brokers = self.quorum.image.brokers().iter().map(|broker| broker.id);
        let nodes: BTreeSet<BrokerId> = brokers.chain(self.quorum.applied_voters()).collect();

        let skew_of =
            |node: &BrokerId| self.machines.get(node).map_or(0, |machine| machine.skew_ms_max);
        let mut skews: Vec<i64> = nodes.iter().map(skew_of).collect();
        skews.sort_unstable();
        Timestamp(now.0 + skews.get(skews.len() / 2).copied().unwrap_or(0))
    }
}
