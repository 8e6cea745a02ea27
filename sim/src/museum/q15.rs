//! A broker describes a configuration as it was before a change that is acknowledged.
//!
//! A tool changes a value through one broker, and reads it back through another one, which hasn't heard of the change
//! yet. The tool takes its change for undone. So it is in Kafka, whose tools have learnt to wait and ask again.

use protocol::Bug;

use super::{Exhibit, LATE_NEWS, Tier};

pub(super) const EXHIBIT: Exhibit = Exhibit {
    bug: Bug::DescribeConfigsSkipsReadBarrier,
    title: "A broker describes a configuration as it was",
    tier: Tier::Canary,
    hunting_ground: LATE_NEWS,
    properties: &["M1"],
};
