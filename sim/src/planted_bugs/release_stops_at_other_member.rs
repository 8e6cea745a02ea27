//! The release at the end of a share session stops at another member's record.
//!
//! The closed session's later records stay locked until their locks expire (KAFKA-19953).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::DELIVERY_COUNTS;

pub(super) const BUG: Definition = Definition {
    bug: Bug::ReleaseStopsAtOtherMember,
    title: "The release at the end of a share session stops at another member's record",
    tier: Tier::A,
    scenario: "closed_share_session_releases_its_records",
    properties: &[DELIVERY_COUNTS],
};
