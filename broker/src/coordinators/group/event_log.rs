//! Logs the rebalances of groups and their removed members. A removed member only sees
//! UNKNOWN_MEMBER_ID, so this log is the one place that has the reason.

use coordinator::{Cause, GroupEvent};
use protocol::MemberId;
use tracing::info;

pub(super) fn write(event: GroupEvent) {
    match event {
        GroupEvent::RebalanceStarted { group, generation, cause } => {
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
