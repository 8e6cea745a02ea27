//! The fault budget: limits data loss to what replication guarantees to survive.
//!
//! A record survives as long as one replica has an intact copy. A fault that loses data at once is
//! therefore allowed whenever other brokers have all committed records, also while a second broker
//! lacks data. One that takes effect later is allowed only in a fully replicated cluster, and its broker
//! does not count as a copy until the cluster is fully replicated again.
//!
//! Kills are unlimited, and so are power losses if every write is synced before it is acknowledged.
//! Some seeds of the swarm ignore the budget for the brokers' logs.

use protocol::BrokerId;

use super::{Fault, Impact};
use crate::{
    machine::{Machine, Reservation},
    workload::Flush,
    world::World,
};

/// Whether the budget allows this fault on this machine now. If so, charges the fault to the
/// budget. `reservation` is the caller's reservation of the machine.
pub(super) fn allows(
    world: &World,
    fault: Fault,
    target: &Machine,
    hold: Option<&Reservation>,
    flush: Flush,
) -> bool {
    let is_wide = fault == Fault::WidePowerLoss;
    if !is_wide && !target.spec().is_broker {
        // A dedicated controller holds no records, but must not lose synced data.
        return fault.impact() < Impact::SyncedLoss;
    }

    let is_free = flush == Flush::BeforeAcknowledging;
    let costs =
        fault.impact() == Impact::SyncedLoss || fault.impact() == Impact::UnsyncedLoss && !is_free;
    // A swarm gives a single node only the faults that its checks allow for.
    if !costs || target.is_alone() || world.observer.ignores_fault_budget() {
        return true;
    }
    // No other fault can target the machine that the caller has reserved.
    let is_undisturbed = |machine: &Machine| {
        hold.is_some() && machine.id() == target.id() || machine.try_reserve().is_some()
    };

    let mut loss = world.pending_loss();
    if loss.is_some_and(|lossy_broker| {
        is_undisturbed(world.machine(lossy_broker)) && is_fully_replicated(world)
    }) {
        *loss = None;
    }
    if is_wide {
        return false;
    }

    // A fault in progress may take effect long after it was allowed.
    let is_first =
        loss.is_none() && is_fully_replicated(world) && world.brokers().all(is_undisturbed);
    let lossy: Vec<BrokerId> = loss.iter().copied().chain([target.id()]).collect();
    let is_allowed = is_first
        || fault.loses_data_immediately() && world.observer.has_intact_copies_without(&lossy);
    if is_allowed {
        loss.get_or_insert(target.id());
    }
    is_allowed
}

/// Whether all replicas are in the ISR and all brokers are serving. A serving broker has
/// registered, so its previous incarnation is in no ISR.
fn is_fully_replicated(world: &World) -> bool {
    world.brokers().all(Machine::serves) && world.view.is_fully_replicated()
}

#[cfg(test)]
mod tests;
