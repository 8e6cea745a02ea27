//! The cluster's client metrics subscriptions, and their union for one client.

use std::{collections::BTreeSet, time::Duration};

use metadata::{
    Configs, ResourceType,
    config::{ClientAttributes, Overrides, PUSH_INTERVAL_MS_DEFAULT, Subscription},
};
use protocol::records::crc32c;

use crate::runtime::log::warn;

/// The prefix that stands for every metric.
const ALL_METRICS: &str = "*";

/// Each subscription as stored, and parsed if this build can.
#[derive(Debug, Default)]
pub(super) struct Subscriptions(Vec<(Overrides, Option<Subscription>)>);

/// The union of the subscriptions that match one client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Matched {
    /// Every broker computes the same id, so that a client can push to any of them.
    pub id: i32,
    /// Prefixes of metric names, or only `*`.
    pub metrics: BTreeSet<String>,
    pub interval_ms: i32,
}

impl Subscriptions {
    /// The subscriptions in `configs`, if they differ from these.
    pub(super) fn updated(&self, configs: &Configs) -> Option<Self> {
        let stored = || configs.of_type(ResourceType::ClientMetrics);
        if stored().map(|(_, values)| values).eq(self.0.iter().map(|(values, _)| values)) {
            return None;
        }
        let parse = |(name, values): (&str, &Overrides)| {
            if let Some(unchanged) = self.0.iter().find(|(known, _)| known == values) {
                return unchanged.clone();
            }
            let parsed = Subscription::parse(values).inspect_err(|error| {
                warn!(subscription = ?name, %error, "ignoring a client metrics subscription");
            });
            (values.clone(), parsed.ok())
        };
        Some(Self(stored().map(parse).collect()))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn matching(&self, client: &ClientAttributes) -> Matched {
        let (mut metrics, mut interval_ms) = (BTreeSet::new(), PUSH_INTERVAL_MS_DEFAULT);
        let parsed = self.0.iter().filter_map(|(_, parsed)| parsed.as_ref());
        for subscription in parsed.filter(|subscription| subscription.matches(client)) {
            metrics.extend(subscription.metrics.iter().cloned());
            interval_ms = interval_ms.min(subscription.interval_ms);
        }
        if metrics.contains(ALL_METRICS) {
            metrics.retain(|prefix| prefix == ALL_METRICS);
        }
        let mut identity = format!("{},{interval_ms}", client.instance_id);
        identity.extend(metrics.iter().flat_map(|prefix| [",", prefix.as_str()]));
        Matched { id: crc32c(identity.as_bytes()).cast_signed(), metrics, interval_ms }
    }
}

impl Matched {
    pub(super) fn interval(&self) -> Duration {
        Duration::from_millis(self.interval_ms.unsigned_abs().into())
    }

    /// Whether the client was asked for a metric.
    pub(super) fn includes(&self, name: &str) -> bool {
        self.metrics.iter().any(|prefix| prefix == ALL_METRICS || name.starts_with(prefix.as_str()))
    }
}

#[cfg(test)]
mod tests {
    use metadata::{ClusterImage, record::ConfigRecord};

    use super::*;

    #[test]
    fn matching_subscriptions_are_merged() {
        let mut image = ClusterImage::default();
        for (subscription, name, value) in [
            ("all", "metrics", "a.,b."),
            ("all", "interval.ms", "3600000"),
            ("billing", "match", "client_id=billing.*"),
            ("billing", "metrics", "c."),
            ("billing", "interval.ms", "1000"),
            ("debug", "match", "client_id=billing-2"),
            ("debug", "metrics", "*"),
        ] {
            let (resource_name, name) = (subscription.to_owned(), name.to_owned());
            let value = Some(value.to_owned());
            image.replay(&ConfigRecord { resource_type: 16, resource_name, name, value }.into());
        }
        let subscriptions = Subscriptions::default().updated(image.configs()).unwrap();
        assert!(subscriptions.updated(image.configs()).is_none());
        let matched = ["web", "billing-1", "billing-2"].map(|id| {
            subscriptions.matching(&ClientAttributes { client_id: id.into(), ..Default::default() })
        });
        let shown = matched.each_ref().map(|it| format!("{:?} {}", it.metrics, it.interval_ms));
        assert_eq!(
            shown,
            [r#"{"a.", "b."} 300000"#, r#"{"a.", "b.", "c."} 1000"#, r#"{"*"} 1000"#]
        );
        assert_eq!(matched.each_ref().map(|it| it.includes("c.rate")), [false, true, true]);
        assert_eq!(BTreeSet::from(matched.map(|it| it.id)).len(), 3);
    }
}
