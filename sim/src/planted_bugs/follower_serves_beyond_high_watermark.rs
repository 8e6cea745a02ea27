//! A follower serves a consumer up to its log end offset instead of its high watermark (KIP-392).
//!
//! The follower in the consumer's rack has replicated records that another ISR member still lacks.
//! The consumer reads them, although the election of that member would truncate them.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::NO_UNCOMMITTED_READ;

pub(super) const BUG: Definition = Definition {
    bug: Bug::FollowerServesBeyondHighWatermark,
    title: "A follower serves a consumer beyond its high watermark",
    tier: Tier::Canary,
    scenario: "follower_serves_only_committed_records",
    properties: &[NO_UNCOMMITTED_READ],
};
