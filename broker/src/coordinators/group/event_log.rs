//! Logs and counts the rebalances of groups and their removed members. A removed member only sees
//! UNKNOWN_MEMBER_ID, so this log is the one place that has the reason.

use base::metrics::Counter;
use coordinator::{Cause, GroupEvent};
use protocol::MemberId;
use tracing::info;

/// The number of rebalances for each type of group.
#[derive(Debug, Default)]
pub(crate) struct Rebalances([Counter; 4]);

impl Rebalances {
    pub(crate) fn by_type(&self) -> impl Iterator<Item = (&'static str, &Counter)> {
        ["classic", "consumer", "share", "streams"].into_iter().zip(&self.0)
    }
}

pub(super) fn write(event: GroupEvent, rebalances: &Rebalances) {
    match event {
        GroupEvent::RebalanceStarted { group_type, group, generation, cause } => {
            rebalances.by_type().filter(|it| it.0 == group_type).for_each(|it| it.1.increment());
            let Cause { reason, member, client_reason } = cause;
            let (group, member) = (group.as_str(), member.as_ref().map(MemberId::as_str));
            info!(group, generation, reason, member, client_reason, "group rebalance started");
        }
        GroupEvent::GenerationStarted { group, generation, members } => {
            info!(group = group.as_str(), generation, members, "group generation started");
        }
        GroupEvent::MemberRemoved { group, cause: Cause { reason, member, client_reason } } => {
            let (group, member) = (group.as_str(), member.as_ref().map(MemberId::as_str));
            info!(group, member, reason, client_reason, "group member removed");
        }
    }
}
