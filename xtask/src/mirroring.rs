//! Follows the procedures of `docs/operate/mirroring.md` on real processes, with that page's own
//! code blocks: the move from Apache Kafka, a move in stages, and a standby's failover with the way
//! back.

mod batches;
mod from_kafka;
mod from_kafka_3;
mod operator;
mod round_trips;
mod secured;
mod standby;
pub(crate) mod views;

pub(crate) use from_kafka::move_from_kafka;
pub(crate) use from_kafka_3::move_from_kafka_3;
pub(crate) use round_trips::round_trips;
pub(crate) use standby::standby;

use std::time::Duration;

/// The limit of each wait. Several JVMs may start at once on two cores.
const WAIT_MAX: Duration = Duration::from_secs(240);

/// Small internal topics start and fail over quickly. Retention gets its chance to delete too much.
const OTTLA_SETTINGS: [&str; 3] = [
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
    "log.retention.check.interval.ms=500",
];
