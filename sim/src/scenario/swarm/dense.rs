//! The cluster of a dense seed: a short run in which all timeouts are lowered together, so that brief faults
//! cause elections. The nemesis sets the rate of its faults.

use std::time::Duration;

use crate::cluster_spec::ClusterSpec;

/// The length of the period of faults. With less, the start and the clients' final reads dominate the CPU time.
pub(super) const PERIOD: Duration = Duration::from_secs(10);

/// The highest value of each timeout and interval. The session stays above the leadership lease of one second,
/// which is not configurable, and the election timeout at three times the longest latency of a healthy link.
const LIMITS: &[(&str, u64)] = &[
    ("broker.session.timeout.ms", 1_500),
    ("broker.heartbeat.interval.ms", 250),
    ("controller.quorum.election.timeout.ms", 300),
    ("replica.lag.time.max.ms", 750),
    ("replica.fetch.wait.max.ms", 250),
    ("replica.fetch.backoff.ms", 250),
    ("replica.socket.timeout.ms", 2_000),
    ("request.timeout.ms", 3_000),
    ("socket.connection.setup.timeout.ms", 1_000),
    ("ottla.controlled.shutdown.max.ms", 1_500),
    ("leader.imbalance.check.interval.seconds", 2),
    ("log.retention.check.interval.ms", 1_000),
    ("log.cleaner.backoff.ms", 500),
    ("group.consumer.session.timeout.ms", 2_000),
    ("group.share.session.timeout.ms", 2_000),
];

/// Lowers each timeout to its limit. One that the seed has drawn lower stays.
pub(super) fn with_short_timeouts(mut spec: ClusterSpec) -> ClusterSpec {
    for (key, limit) in LIMITS {
        if spec.number(key) > *limit {
            spec = spec.with(format!("{key}={limit}"));
        }
    }
    spec
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::machine::configuration;

    #[test]
    fn timeouts_are_only_lowered_and_stay_valid() {
        let drawn = ClusterSpec::combined(3)
            .with("replica.fetch.wait.max.ms=80")
            .with("group.consumer.min.session.timeout.ms=500")
            .with("group.consumer.min.heartbeat.interval.ms=100")
            .with("group.consumer.heartbeat.interval.ms=500")
            .with("group.share.min.session.timeout.ms=500")
            .with("group.share.min.heartbeat.interval.ms=100")
            .with("group.share.heartbeat.interval.ms=500");
        let spec = with_short_timeouts(drawn);

        assert_eq!(spec.number("replica.fetch.wait.max.ms"), 80);
        let config = configuration(&spec, &spec.nodes[0]).unwrap();
        assert_eq!(config.broker_session_timeout, Duration::from_millis(1_500));
    }
}
