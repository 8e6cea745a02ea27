//! The fault budget: limits data loss to what replication guarantees to survive.
//!
//! After a machine loses unsynced data or its disk, it must rejoin every ISR before another machine
//! may lose data. If every write is synced before it is acknowledged, power losses are unlimited.
//!
//! The controller cannot distinguish a kill from a power loss. Both remove a replica from the ELR,
//! and if the ELR is empty, the last known leader is elected even if it lost data (KIP-966). So
//! while one machine lacks data, no other machine may shut down uncleanly, and a loss is allowed
//! only when the controller has noticed all earlier unclean shutdowns. The ISR alone does not show
//! that, since a broker that just died is still in it.
//!
//! A replica outside the ISR and the ELR may lose its data at any time, even repeatedly while it
//! catches up.

use protocol::BrokerId;

use super::FaultKind;
use crate::{
    machine::{Machine, Reservation},
    workload::Flush,
    world::World,
};

/// Whether the budget allows this fault on this machine now. If so, charges the fault to the
/// budget. `reservation` is the caller's reservation of the machine.
pub(super) fn allows(
    world: &World,
    fault: FaultKind,
    target: &Machine,
    hold: Option<&Reservation>,
    flush: Flush,
) -> bool {
    let is_wide = fault == FaultKind::WidePowerLoss;
    if !is_wide && !target.spec().is_broker {
        // A dedicated controller holds no records, but must not lose synced data.
        return !fault.loses_synced();
    }
    let is_free = flush == Flush::BeforeAcknowledging;
    let costs = fault.loses_synced() || fault.loses_unsynced() && !is_free;
    if !costs && !fault.is_unclean_stop() {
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
    if !costs {
        return loss.is_none_or(|lossy_broker: BrokerId| lossy_broker == target.id() && !is_wide);
    }
    if is_wide || loss.is_some_and(|lossy_broker| lossy_broker != target.id()) {
        return false;
    }
    let is_permitted = loss.is_none() && is_fully_replicated(world)
        || fault.loses_data_immediately() && is_dispensable(world, target);
    // A fault in progress may take effect long after it was allowed.
    if is_permitted && world.brokers().all(is_undisturbed) {
        *loss = Some(target.id());
        return true;
    }
    false
}

/// Whether the machine's data is not needed now or soon: all other brokers are serving.
fn is_dispensable(world: &World, target: &Machine) -> bool {
    let mut others = world.brokers().filter(|machine| machine.id() != target.id());
    others.all(Machine::serves) && world.cast.is_dispensable(target.id())
}

/// Whether all replicas are in the ISR and all brokers are serving. A serving broker has
/// registered, so its previous incarnation is in no ISR.
fn is_fully_replicated(world: &World) -> bool {
    world.brokers().all(Machine::serves) && world.cast.is_fully_replicated()
}

#[cfg(test)]
mod tests;
