//! min.insync.replicas is checked only on append.
//!
//! With `min.insync.replicas=2`, a batch is appended while the ISR has three members. Both
//! followers leave the ISR while the produce request waits, the high watermark passes the batch on
//! the leader alone, and the producer receives a success. One disk failure now loses the record.
//! The ISR size must be checked again before the acknowledgement.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{HIGH_WATERMARK_BOUNDS, MIN_ISR};

pub(super) const BUG: Definition = Definition {
    bug: Bug::MinIsrCheckedOnlyOnAppend,
    title: "min.insync.replicas is checked only on append",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[HIGH_WATERMARK_BOUNDS, MIN_ISR],
};
