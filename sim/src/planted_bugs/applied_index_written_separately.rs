//! A snapshot's state and applied index are not written atomically.
//!
//! A snapshot holds a later state than its index. A controller that restores or receives it applies
//! the entries in between a second time and diverges from its peers: an epoch is bumped twice, or a
//! block of producer ids is allocated twice. State and index must be written atomically.

use protocol::Bug;

use super::{CLUSTER_SWARM, Definition, Tier};
use crate::property::{EPOCHS_INCREASE, ONE_SESSION_PER_PRODUCER_ID, STATE_MACHINE_SAFETY};

pub(super) const BUG: Definition = Definition {
    bug: Bug::AppliedIndexWrittenSeparately,
    title: "A snapshot's state and applied index are not written atomically",
    tier: Tier::A,
    scenario: CLUSTER_SWARM,
    properties: &[STATE_MACHINE_SAFETY, EPOCHS_INCREASE, ONE_SESSION_PER_PRODUCER_ID],
};
