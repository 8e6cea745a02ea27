//! Detects brokers that are dead, unresponsive or have a slow disk, and moves leadership off them.
//! `docs/internals/failure-detection.md` describes the mechanisms.
//!
//! | module | job |
//! |---|---|
//! | `sessions` | each broker's heartbeat session |
//! | `session_expiry` | fences a broker whose session has expired |
//! | `connection_probe` | fences a broker whose listeners refuse connections |
//! | `unresponsive` | the rules: when to probe a broker, which brokers to ask, and when to fence |
//! | `unresponsive_task` | runs the probes, and proposes the fencing |
//! | [`probe_broker`] | the ProbeBroker API |
//! | `slow_disks` | the rules: which log directories are slow, and when they have recovered |
//! | `slow_disk_task` | proposes the changes |

pub(crate) mod connection_probe;
pub mod probe_broker;
pub(crate) mod session_expiry;
pub(crate) mod sessions;
mod slow_disk_task;
mod slow_disks;
mod unresponsive;
mod unresponsive_task;

use std::time::Duration;

use metadata::{ClusterImage, config::Overrides};
use protocol::BrokerId;

pub(crate) use slow_disk_task::SlowDiskDetector;
pub(crate) use slow_disks::SlowDisks;
pub(crate) use unresponsive::Liveness;
pub(crate) use unresponsive_task::UnresponsiveBrokerDetector;

/// How long a broker may rely on a confirmation of its leaderships. The controller fences a broker
/// early only after a longer time without contact.
///
/// It is not configurable, so that no two nodes can disagree about it.
pub const LEADERSHIP_LEASE: Duration = Duration::from_secs(1);

/// A log directory counts as stalled while a small synced write has taken this long.
pub const STALLED_AFTER: Duration = Duration::from_secs(1);

/// It counts as hung from this long, and its replicas then leave their ISRs.
pub const HUNG_AFTER: Duration = Duration::from_secs(5);

/// A broker's metadata lags if it lacks a change for this long.
pub const METADATA_LAG_MAX: Duration = Duration::from_secs(3);

/// The shortest probe. The margin over the lease is for clock drift and messages in flight.
const PROBE_TIMEOUT_MIN: Duration = Duration::from_millis(1100);
const _: () = assert!(PROBE_TIMEOUT_MIN.as_millis() > LEADERSHIP_LEASE.as_millis());

/// The current settings of both mechanisms. `None` means that one is off.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct FailoverConfig {
    /// `ottla.unresponsive.broker.probe.timeout.ms`.
    pub probe_timeout: Option<Duration>,
    /// `ottla.slow.disk.latency.min.ms`.
    pub slow_latency_min: Option<Duration>,
}

impl FailoverConfig {
    /// Reads the keys of `node`: their dynamic values, or else those in `static_config`.
    #[must_use]
    pub fn resolve(image: &ClusterImage, node: BrokerId, static_config: &Overrides) -> Self {
        let value = |key: &str| {
            let dynamic = image.configs().broker_value(node, key);
            dynamic.or_else(|| static_config.get(key).map(String::as_str)).map(str::trim)
        };
        let is_on = |key: &str| value(key).is_none_or(|value| !value.eq_ignore_ascii_case("false"));
        let millis = |key: &str, default: u64| {
            Duration::from_millis(value(key).and_then(|text| text.parse().ok()).unwrap_or(default))
        };
        Self {
            probe_timeout: is_on("ottla.unresponsive.broker.detection.enable").then(|| {
                let configured = millis("ottla.unresponsive.broker.probe.timeout.ms", 1200);
                configured.clamp(PROBE_TIMEOUT_MIN, probe_broker::TIMEOUT_MAX)
            }),
            slow_latency_min: is_on("ottla.slow.disk.detection.enable")
                .then(|| millis("ottla.slow.disk.latency.min.ms", 10)),
        }
    }
}

/// How many of `brokers` each mechanism may act against at one time. More failures at once suggest a
/// common cause, which moving leaders would only make worse.
fn affected_max(brokers: usize) -> usize {
    (brokers / 3).max(1)
}

#[cfg(test)]
mod tests {
    use metadata::record::{ConfigRecord, RegisterBrokerRecord};
    use protocol::{BrokerEpoch, DirectoryId, Uuid};

    use super::*;

    pub(super) fn directory(broker: i32) -> DirectoryId {
        Uuid([u8::try_from(broker).unwrap(); 16])
    }

    /// An image at the latest level with unfenced brokers from id 1, each with one directory.
    pub(super) fn image(brokers: i32) -> ClusterImage {
        let mut image = ClusterImage::default();
        ClusterImage::bootstrap_records().iter().for_each(|record| image.replay(record));
        for id in 1..=brokers {
            let record = RegisterBrokerRecord {
                broker_id: BrokerId(id),
                broker_epoch: BrokerEpoch(id.into()),
                log_dirs: vec![directory(id)],
                ..Default::default()
            };
            image.replay(&record.into());
        }
        image
    }

    #[test]
    fn dynamic_value_overrides_the_static_one() {
        const KEY: &str = "ottla.unresponsive.broker.detection.enable";
        let mut image = image(1);
        let off = Overrides::from([(KEY.to_owned(), "FALSE".to_owned())]);
        let resolve = |image: &ClusterImage| FailoverConfig::resolve(image, BrokerId(1), &off);
        assert_eq!(resolve(&image).probe_timeout, None);
        assert_eq!(resolve(&image).slow_latency_min, Some(Duration::from_millis(10)));
        let on = ConfigRecord {
            resource_type: metadata::ResourceType::Broker.code(),
            resource_name: String::new(),
            name: KEY.to_owned(),
            value: Some("true".to_owned()),
        };
        image.replay(&on.into());
        assert_eq!(resolve(&image).probe_timeout, Some(Duration::from_millis(1200)));
    }
}
