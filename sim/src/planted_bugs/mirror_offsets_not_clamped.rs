//! A copied group offset may lie beyond the mirror's high watermark.
//!
//! After a failover the group is out of range, or skips the first local records.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::MIRROR_SKIPS_NO_RECORD;

pub(super) const BUG: Definition = Definition {
    bug: Bug::MirrorOffsetsNotClamped,
    title: "a copied group offset may lie beyond the mirror's high watermark",
    tier: Tier::Canary,
    scenario: "promotion_waits_for_records_and_offsets",
    properties: &[MIRROR_SKIPS_NO_RECORD],
};
