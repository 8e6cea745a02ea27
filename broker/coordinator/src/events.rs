//! The changes of a group that its operator needs in the log: rebalances and removed members.

use protocol::{GroupId, MemberId};

/// The most characters of a client's own reason (KIP-800) that are kept.
const CLIENT_REASON_CHARS_MAX: usize = 255;

/// A change of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupEvent {
    /// A classic group's members must rejoin, or a consumer group has a new epoch.
    RebalanceStarted {
        /// The group's type, as ListGroups names it.
        group_type: &'static str,
        /// The group.
        group: GroupId,
        /// The generation or group epoch that ends.
        generation: i32,
        /// The reason.
        cause: Cause,
    },
    /// A classic group has begun a generation.
    GenerationStarted {
        /// The group.
        group: GroupId,
        /// The new generation.
        generation: i32,
        /// The number of members.
        members: usize,
    },
    /// A member is no longer in its group.
    MemberRemoved {
        /// The group.
        group: GroupId,
        /// The member and the reason.
        cause: Cause,
    },
}

/// The reason for a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cause {
    /// The reason as the coordinator sees it.
    pub reason: &'static str,
    /// The member that it concerns.
    pub member: Option<MemberId>,
    /// The reason that the member gave.
    pub client_reason: Option<String>,
}

impl Cause {
    pub(crate) const JOINED: &str = "a member joined";
    pub(crate) const LEFT: &str = "a member left";
    pub(crate) const SESSION_EXPIRED: &str =
        "a member sent no heartbeat within its session timeout";

    pub(crate) fn new(reason: &'static str) -> Self {
        Self { reason, member: None, client_reason: None }
    }

    pub(crate) fn of(member: &MemberId, reason: &'static str) -> Self {
        Self { member: Some(member.clone()), ..Self::new(reason) }
    }

    pub(crate) fn with_client_reason(self, text: Option<&str>) -> Self {
        let text = text.filter(|text| !text.is_empty());
        Self {
            client_reason: text.map(|it| it.chars().take(CLIENT_REASON_CHARS_MAX).collect()),
            ..self
        }
    }
}
