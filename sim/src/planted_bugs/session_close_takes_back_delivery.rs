//! The end of a share session takes back the delivery counts of its records.
//!
//! A record that crashes its consumer then never reaches the delivery limit (KAFKA-19972).

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::DELIVERY_COUNTS;

pub(super) const BUG: Definition = Definition {
    bug: Bug::SessionCloseTakesBackDelivery,
    title: "The end of a share session takes back the delivery counts of its records",
    tier: Tier::A,
    scenario: "closed_share_session_releases_its_records",
    properties: &[DELIVERY_COUNTS],
};
