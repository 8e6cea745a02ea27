//! Conformance scenarios. They send raw requests, also those that no correct client or broker sends,
//! and compare each response with the protocol's. The swarms show that nothing bad happens; these
//! show that the exact right thing does.

/// Returns a violation of `protocol-conformance` unless the two values are equal.
macro_rules! expect {
    ($found:expr, $expected:expr $(,)?) => {
        match (&$found, &$expected) {
            (found, expected) if *found == *expected => {}
            (found, expected) => {
                let (at, text) = (concat!(file!(), ":", line!()), stringify!($found));
                return Err(crate::scenario::conformance::mismatch(at, text, &found, &expected));
            }
        }
    };
}

pub(super) mod classic_groups;
pub(super) mod consumer_groups;
pub(super) mod controller;
pub(super) mod forwarding;
mod group_clients;
pub(super) mod group_migration;
pub(super) mod group_offsets;
pub(super) mod leader;
pub(super) mod log;
pub(super) mod log_reports;
mod raw_client;
pub(super) mod repair;
pub(super) mod retention;
mod scripted_broker;
pub(super) mod share_partition;
pub(super) mod topic_settings;
pub(super) mod transaction_coordinator;
pub(super) mod waiting_requests;

use std::fmt::Debug;

use super::group_fixture::violation;
use crate::{
    cluster_spec::ClusterSpec,
    entity::{Rng, task_rng},
    property::PROTOCOL_CONFORMANCE,
};

/// Not inlined, since hundreds of copies would slow the build.
#[inline(never)]
fn mismatch(at: &str, expression: &str, found: &dyn Debug, expected: &dyn Debug) -> anyhow::Error {
    violation(PROTOCOL_CONFORMANCE, format!("{at}: {expression} is {found:?}, not {expected:?}"))
}

/// One node whose coordinators have small limits and short timeouts.
pub(super) fn single_node() -> ClusterSpec {
    [
        "offsets.topic.num.partitions=1",
        "offsets.topic.replication.factor=1",
        "offset.metadata.max.bytes=4",
        "group.initial.rebalance.delay.ms=1000",
        "group.min.session.timeout.ms=1000",
        "group.max.session.timeout.ms=600000",
        "group.max.size=3",
        "group.consumer.max.size=3",
        "group.consumer.min.session.timeout.ms=1000",
        "group.consumer.session.timeout.ms=10000",
        "group.consumer.assignment.interval.ms=0",
        "transaction.state.log.num.partitions=1",
        "transaction.state.log.replication.factor=1",
        "transaction.state.log.min.isr=1",
        "transaction.abort.timed.out.transaction.cleanup.interval.ms=100",
        "transaction.remove.expired.transaction.cleanup.interval.ms=1000",
    ]
    .into_iter()
    .fold(ClusterSpec::single(), ClusterSpec::with)
}

/// [`single_node`], on which offsets expire after a minute.
pub(super) fn with_short_lived_offsets() -> ClusterSpec {
    single_node()
        .with("offsets.retention.minutes=1")
        .with("offsets.retention.check.interval.ms=1000")
}

/// [`single_node`], on which producers and transactional ids expire after 20 s, and have few epochs.
pub(super) fn with_short_lived_producers() -> ClusterSpec {
    single_node()
        .with("transactional.id.expiration.ms=20000")
        .with("producer.id.expiration.ms=20000")
        .with("producer.id.expiration.check.interval.ms=1000")
        .with("ottla.transaction.producer.epoch.max=4")
}

/// One controller and one broker. Scripted brokers join them, and change state only by request.
pub(super) fn for_scripted_brokers() -> ClusterSpec {
    with_scripted_brokers(ClusterSpec::separate(1, 1))
}

/// [`for_scripted_brokers`], at one of the two levels of `metadata.version` that the rules know.
pub(super) fn for_scripted_brokers_at_either_level() -> ClusterSpec {
    let spec = for_scripted_brokers();
    if task_rng().gen_bool(0.5) { spec.at_previous_level() } else { spec }
}

/// [`for_scripted_brokers`], with a quorum that can lose its majority.
pub(super) fn for_recovery() -> ClusterSpec {
    with_scripted_brokers(ClusterSpec::separate(3, 1))
}

fn with_scripted_brokers(spec: ClusterSpec) -> ClusterSpec {
    spec.with("replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector")
        .with("broker.session.timeout.ms=3600000")
        .with("ottla.unresponsive.broker.detection.enable=false")
        .with("auto.leader.rebalance.enable=false")
        .with("replica.lag.time.max.ms=2000")
}
