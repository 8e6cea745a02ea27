//! A verification from before a marker admits a batch after it.
//!
//! The coordinator confirms the partition, the transaction is aborted, and only then is the batch
//! appended (KAFKA-14884). A marker must void the verifications in progress, even if another one
//! has begun since.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::WRITE_IN_TRANSACTION;

pub(super) const BUG: Definition = Definition {
    bug: Bug::VerificationSurvivesMarker,
    title: "A verification from before a marker admits a batch after it",
    tier: Tier::A,
    scenario: "verification_does_not_survive_a_marker",
    properties: &[WRITE_IN_TRANSACTION],
};
