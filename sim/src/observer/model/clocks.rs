//! The time by which data may expire: the true time, or that of a majority of the nodes.

use std::collections::BTreeSet;

use protocol::{BrokerId, Timestamp};

use super::Model;
use crate::observer::Observer;

impl Model {
    /// Records a node's new skew.
    pub(crate) fn clock_jumped(&mut self, node: BrokerId, skew_ms: i64) {
        let machine = self.machines.entry(node).or_default();
        machine.skew_ms_max = machine.skew_ms_max.max(skew_ms);
    }

    /// The nodes whose clocks count: the voters and the registered brokers.
    pub(crate) fn clock_voters(&self) -> BTreeSet<BrokerId> {
        let brokers = self.quorum.image.brokers().iter().map(|broker| broker.id);
        brokers.chain(self.quorum.applied_voters()).collect()
    }

    /// The latest time that the clocks of half of the voters and registered brokers may have shown
    /// by the true time `now`. Half suffice, because a node that stays silent loses its vote.
    pub(crate) fn majority_time(&self, now: Timestamp) -> Timestamp {
        let skew_of =
            |node: &BrokerId| self.machines.get(node).map_or(0, |machine| machine.skew_ms_max);
        let mut skews: Vec<i64> = self.clock_voters().iter().map(skew_of).collect();
        skews.sort_unstable();
        Timestamp(now.0 + skews.get(skews.len() / 2).copied().unwrap_or(0))
    }
}

impl Observer {
    /// Whether a node's clock counts for the majority's time.
    pub(crate) fn is_clock_voter(&self, node: BrokerId) -> bool {
        self.model().clock_voters().contains(&node)
    }
}
