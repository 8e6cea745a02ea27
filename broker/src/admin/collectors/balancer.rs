//! The metrics of automatic balancing.

use base::metrics::count;
use controller::Controller;
use metadata::balance::BalancerState;

use crate::admin::{catalog, exposition::Exposition};

pub(super) fn write(controller: &Controller, page: &mut Exposition) {
    let status = controller.balancer_status();
    let mut family = page.family(&catalog::BALANCER_STATE);
    for state in BalancerState::ALL {
        family.sample(&[state.name()], u64::from(state == status.state));
    }
    page.family(&catalog::BALANCER_MOVES_IN_PROGRESS).value(count(status.moves_in_progress));
    page.family(&catalog::BALANCER_MOVES_QUEUED).value(count(status.moves_queued));
    page.family(&catalog::BALANCER_BLOCKED_REPLICAS).value(count(status.blocked_replicas));
    page.family(&catalog::BALANCER_MOVES_STARTED).value(controller.balancer_moves_started());
}
