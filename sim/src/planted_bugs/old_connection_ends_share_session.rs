//! The close of a member's old connection ends its new share session.
//!
//! A member that has reconnected loses its locks, and its acknowledgements fail (KAFKA-19950).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::ONE_RECORD_HOLDER;

pub(super) const BUG: Definition = Definition {
    bug: Bug::OldConnectionEndsShareSession,
    title: "The close of a member's old connection ends its new share session",
    tier: Tier::A,
    scenario: "share_session_outlives_its_old_connection",
    properties: &[ONE_RECORD_HOLDER],
};
