//! The planner: a deterministic function from a layout to moves.
//!
//! Its goals have an order, and no step harms an earlier goal:
//!
//! 1. Leaving brokers have no replicas, and the topics to grow have enough.
//! 2. A partition's replicas are spread over the racks.
//! 3. Each topic's replicas are even, so that a new broker takes its share of a busy topic.
//! 4. The replicas of all topics together are even.
//! 5. Bytes are even, within a tolerance.
//! 6. Preferred leaders are even, in each topic and then in total.
//!
//! Every step lowers the sum of squared loads of one goal, so planning ends, and a plan for the
//! resulting layout is empty. The exception is a plan that free space has limited: the space that
//! a move frees counts only in the next plan.

mod bytes;
mod counts;
mod model;
mod placement;

use protocol::TopicName;

use self::{
    counts::{Cost, Item},
    model::Model,
};
use super::{Layout, Move, Plan};

/// The scope of a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Goals {
    /// Whether partitions without a leaving replica may move.
    pub rebalances: bool,
    /// Two brokers whose bytes differ by less than this count as even. `None` ignores bytes, except
    /// to choose among equal moves.
    pub bytes_gap_min: Option<u64>,
    /// Whether a replica may leave its broker even if the partition then spans fewer racks.
    pub allows_fewer_racks: bool,
    /// Whether a leaving broker's replicas, like those that move for balance, leave a part of each
    /// target's space free.
    pub keeps_headroom: bool,
    /// The number of candidates that each of the three stages (replicas, bytes, leaders) examines
    /// at most.
    pub work_max: u64,
}

impl Goals {
    /// Only empties the leaving brokers.
    pub const EVACUATE: Self = Self {
        rebalances: false,
        bytes_gap_min: None,
        allows_fewer_racks: false,
        keeps_headroom: false,
        work_max: 30_000_000,
    };

    /// All goals. The gap is the default segment size, by which retention makes a log shrink.
    pub const REBALANCE: Self =
        Self { rebalances: true, bytes_gap_min: Some(1 << 30), ..Self::EVACUATE };
}

/// Plans the moves that reach `goals`. Only the layout's topics to grow change their replication factor.
#[must_use]
pub fn plan(layout: &Layout, goals: &Goals) -> Plan {
    let mut model = Model::new(layout);
    let blocked = model.evacuate(goals);
    if goals.rebalances {
        model.grow(layout);
    }
    let costs: &[Cost] = if goals.rebalances { &[Cost::Free, Cost::Any] } else { &[Cost::Free] };
    let (mut replica_work, mut bytes_work) = (goals.work_max, goals.work_max);
    let mut evens_bytes = false;
    // A step for a later goal can make one for an earlier goal possible.
    loop {
        let mut has_changed = model.with_work(&mut replica_work, |model| {
            let has_spread = goals.rebalances && model.spread_over_racks(|_| true);
            model.even_out(Item::Replica, costs) | has_spread
        });
        if let Some(gap_min) = goals.bytes_gap_min.filter(|_| !has_changed && replica_work > 0) {
            has_changed = model.with_work(&mut bytes_work, |model| model.even_out_bytes(gap_min));
            evens_bytes |= has_changed;
        }
        if !has_changed {
            break;
        }
    }
    let mut leader_work = goals.work_max;
    while model.with_work(&mut leader_work, |model| model.even_out(Item::Leader, costs)) {}
    Plan {
        moves: model.moves(),
        blocked,
        loads: model.loads(),
        evens_bytes,
        is_partial: [replica_work, bytes_work, leader_work].contains(&0),
    }
}

/// Plans only the further replicas and racks of the layout's topics to grow.
pub(super) fn plan_growth(layout: &Layout) -> Vec<Move> {
    let mut model = Model::new(layout);
    model.grow(layout);

    let mut work = Goals::EVACUATE.work_max;
    let is_growing = |topic: &TopicName| layout.topics_to_grow.contains_key(topic);
    model.with_work(&mut work, |model| model.spread_over_racks(is_growing));
    model.moves()
}

#[cfg(test)]
mod properties;
#[cfg(test)]
mod tests;
