//! DescribeConfigs skips the read barrier.
//!
//! A tool changes a configuration through one broker and reads it back through another, which has
//! not applied the change yet. The acknowledged change appears to be lost. Apache Kafka behaves
//! this way, and its tools wait and retry.

use protocol::Bug;

use super::{PlantedBug, Tier};
use crate::property::{METADATA_LINEARIZABLE};

pub(super) const BUG: PlantedBug = PlantedBug {
    bug: Bug::DescribeConfigsSkipsReadBarrier,
    title: "DescribeConfigs skips the read barrier",
    tier: Tier::Canary,
    hunting_ground: "config_change_is_visible_on_all_brokers",
    properties: &[METADATA_LINEARIZABLE],
};
