//! Tests of `ottla backup` on real processes: a short round trip through a directory, and with MinIO as
//! the store, a Kafka Streams bank that loses its cluster, damaged and missing objects, and a backup of
//! Apache Kafka.

mod audit;
mod bad_objects;
mod bank;
mod bucket;
mod from_kafka;
mod lost_cluster;
mod round_trip;

use crate::clients;
use crate::step::{Outcome, StepContext};
use anyhow::{Context, Result};
use std::path::Path;
use std::time::Duration;

/// The limit of each wait. Several JVMs may start at once on two cores.
const WAIT_MAX: Duration = Duration::from_secs(240);

/// The id of a cluster that a backup is restored into.
const NEW_CLUSTER_ID: &str = "b3R0bGEtdGVzdC1raXQtMg";

/// Small internal topics start and fail over quickly. A topic exists only if the test or a restore
/// has created it.
const SETTINGS: [&str; 4] = [
    "offsets.topic.num.partitions=3",
    "transaction.state.log.num.partitions=3",
    "group.initial.rebalance.delay.ms=0",
    "auto.create.topics.enable=false",
];

pub(crate) fn round_trip(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, "backup-round-trip", round_trip::check)
}

pub(crate) fn streams_bank(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, "backup-bank", lost_cluster::check)
}

pub(crate) fn apache_kafka(context: &mut StepContext<'_>) -> Result<Outcome> {
    run(context, "backup-kafka", from_kafka::check)
}

/// Runs a check in an emptied directory. The check returns its summary.
fn run(
    context: &mut StepContext<'_>,
    name: &str,
    check: fn(&mut StepContext<'_>, &Path) -> Result<String>,
) -> Result<Outcome> {
    let directory = clients::clusters_directory(context).join(name);
    testkit::recreate_dir(&directory)?;

    let outcome = check(context, &directory).map(Outcome::Passed).or_else(Outcome::skip_if_missing);
    outcome.with_context(|| format!("data and logs are in {}", directory.display()))
}
