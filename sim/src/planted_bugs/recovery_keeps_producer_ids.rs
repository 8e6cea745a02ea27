//! A recovery does not advance the producer ids.
//!
//! The blocks that the lost entries allocated are allocated again. A partition then takes the batches
//! of a new producer for duplicates of an earlier one's.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::EPOCHS_INCREASE;

pub(super) const BUG: Definition = Definition {
    bug: Bug::RecoveryKeepsProducerIds,
    title: "A recovery does not advance the producer ids",
    tier: Tier::A,
    scenario: "old_backup_is_restored_and_loses_no_log",
    properties: &[EPOCHS_INCREASE],
};
