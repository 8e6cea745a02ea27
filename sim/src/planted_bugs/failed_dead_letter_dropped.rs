//! A record is finished although its dead-letter write has failed.
//!
//! A record that is rejected while its dead-letter topic is missing or unavailable is lost, as in
//! Kafka 4.4.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::DEAD_LETTERS_MATCH;

pub(super) const BUG: Definition = Definition {
    bug: Bug::FailedDeadLetterDropped,
    title: "A record is finished although its dead-letter write has failed",
    tier: Tier::A,
    scenario: "rejected_record_waits_for_its_dead_letter_topic",
    properties: &[DEAD_LETTERS_MATCH],
};
