//! DescribeConfigs skips the read barrier.
//!
//! A tool changes a configuration through one broker and reads it back through another, which has
//! not applied the change yet. The acknowledged change appears to be lost. Apache Kafka behaves
//! this way, and its tools wait and retry.

use protocol::Bug;

use super::{Definition, Tier};
use crate::property::{METADATA_LINEARIZABLE};

pub(super) const BUG: Definition = Definition {
    bug: Bug::DescribeConfigsSkipsReadBarrier,
    title: "DescribeConfigs skips the read barrier",
    tier: Tier::Canary,
    scenario: "config_change_is_visible_on_all_brokers",
    properties: &[METADATA_LINEARIZABLE],
};
