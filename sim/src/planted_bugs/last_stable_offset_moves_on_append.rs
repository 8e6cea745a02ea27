//! The last stable offset passes an uncommitted marker.
//!
//! A marker above the high watermark may still be truncated. Until it is committed its transaction
//! is unstable, and the next leader may know nothing of its outcome.

use protocol::Bug;

use super::{TRANSACTION_SWARM, Definition, Tier};
use crate::property::READ_COMMITTED;

pub(super) const BUG: Definition = Definition {
    bug: Bug::LastStableOffsetMovesOnAppend,
    title: "The last stable offset passes an uncommitted marker",
    tier: Tier::A,
    scenario: TRANSACTION_SWARM,
    properties: &[READ_COMMITTED],
};
