//! The balancer rebuilds the replicas of a broker as soon as it is fenced.
//!
//! Every rolling restart then copies each broker's data twice: away from it, and back. The balancer
//! must wait for `ottla.balancer.broker.gone.ms`.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::BALANCER_RESTRAINT;

pub(super) const BUG: Definition = Definition {
    bug: Bug::BalancerReactsToRestart,
    title: "The balancer rebuilds the replicas of a broker that only restarts",
    tier: Tier::Canary,
    scenario: "balancer_ignores_rolling_restart",
    properties: &[BALANCER_RESTRAINT],
};
