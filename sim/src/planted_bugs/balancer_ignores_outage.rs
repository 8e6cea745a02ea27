//! The balancer goes on while a rack or over a third of the brokers is down.
//!
//! It then copies a large part of the cluster's data to the brokers that already carry the extra
//! load, although the outage will probably end for all brokers at once.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::BALANCER_RESTRAINT;

pub(super) const BUG: Definition = Definition {
    bug: Bug::BalancerIgnoresOutage,
    title: "The balancer rebuilds replicas while a rack is down",
    tier: Tier::Canary,
    scenario: "balancer_pauses_while_a_rack_is_down",
    properties: &[BALANCER_RESTRAINT],
};
