//! A verification from before a marker admits a batch after it.
//!
//! The coordinator confirms the partition, the transaction is aborted, and only then is the batch
//! appended (KAFKA-14884). A marker must void the verifications in progress, even if another one
//! has begun since.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::WRITE_IN_TRANSACTION;

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::VerificationSurvivesMarker,
    title: "A verification from before a marker admits a batch after it",
    tier: Tier::A,
    hunting_ground: "verification_does_not_survive_a_marker",
    properties: &[WRITE_IN_TRANSACTION],
};
