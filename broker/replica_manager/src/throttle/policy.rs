//! Which throttles apply to a partition, and at what rates, according to the metadata. No I/O.

use std::collections::{BTreeMap, BTreeSet};

use base::config::{BrokerConfig, broker_key};
use metadata::{ClusterImage, ConfigResource, Topic};
use protocol::{BrokerId, PartitionIndex};

use super::{Side, ThrottleKind};

/// The throttles of one partition on this broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionPolicy {
    /// Whether `leader.replication.throttled.replicas` lists this broker's replica.
    is_listed_as_leader: bool,
    /// Whether `follower.replication.throttled.replicas` lists it.
    is_listed_as_follower: bool,
    /// The replicas that a reassignment is adding.
    adding: Vec<BrokerId>,
}

impl PartitionPolicy {
    pub fn is_adding(&self, follower: BrokerId) -> bool {
        self.adding.contains(&follower)
    }

    /// The throttle of the replication to `follower`, given the throttles that have a rate.
    pub(super) fn throttle(
        &self,
        side: Side,
        follower: BrokerId,
        has_rate: impl Fn(ThrottleKind) -> bool,
    ) -> Option<ThrottleKind> {
        let is_listed = match side {
            Side::Leader => self.is_listed_as_leader,
            Side::Follower => self.is_listed_as_follower,
        };
        let candidates = [
            (ThrottleKind::Replication, is_listed),
            (ThrottleKind::Reassignment, self.is_adding(follower)),
        ];
        let found = candidates.into_iter().find(|(kind, applies)| *applies && has_rate(*kind));
        found.map(|(kind, _)| kind)
    }
}

/// The policies of a topic's partitions on `local`. Partitions that no throttle can apply to are
/// left out.
pub(super) fn of_topic(
    image: &ClusterImage,
    topic: &Topic,
    local: BrokerId,
) -> BTreeMap<PartitionIndex, PartitionPolicy> {
    let overrides = image.configs().of(&ConfigResource::topic(topic.name.as_str()));
    let listed = |key: &str| Listed::parse(overrides.get(key).map_or("", String::as_str), local);
    let leaders = listed("leader.replication.throttled.replicas");
    let followers = listed("follower.replication.throttled.replicas");
    let hosted = topic.partitions().filter(|(_, partition)| partition.replicas.contains(&local));
    let policies = hosted.map(|(index, partition)| {
        let policy = PartitionPolicy {
            is_listed_as_leader: leaders.contains(index),
            is_listed_as_follower: followers.contains(index),
            adding: partition.adding_replicas.clone(),
        };
        (index, policy)
    });
    policies.filter(|(_, policy)| *policy != PartitionPolicy::default()).collect()
}

/// The rate of a throttle on this broker in bytes per second, or `None` if it is unlimited.
pub(super) fn rate(
    config: &BrokerConfig,
    image: &ClusterImage,
    side: Side,
    kind: ThrottleKind,
) -> Option<u64> {
    let key = match (kind, side) {
        (ThrottleKind::Replication, Side::Leader) => "leader.replication.throttled.rate",
        (ThrottleKind::Replication, Side::Follower) => "follower.replication.throttled.rate",
        (ThrottleKind::Reassignment, _) => "ottla.reassignment.throttle.bytes.per.second",
    };
    parse_rate([
        image.configs().broker_value(config.node_id, key),
        config.static_overrides.get(key).map(String::as_str),
        broker_key(key).and_then(|def| def.default),
    ])
}

/// The first of the values that is a number. An older release may have stored any text for these keys.
fn parse_rate(by_precedence: [Option<&str>; 3]) -> Option<u64> {
    let rate: i64 =
        by_precedence.into_iter().flatten().find_map(|text| text.trim().parse().ok())?;
    u64::try_from(rate).ok().filter(|_| rate != i64::MAX)
}

/// The partitions whose replica on one broker a `throttled.replicas` key lists.
#[derive(Debug, PartialEq, Eq)]
enum Listed {
    All,
    Partitions(BTreeSet<PartitionIndex>),
}

impl Listed {
    fn parse(text: &str, local: BrokerId) -> Self {
        if text.split(',').any(|item| item.trim() == "*") {
            return Self::All;
        }
        let own = |pair: &str| {
            let (partition, broker) = pair.trim().split_once(':')?;
            let (partition, broker) = (partition.parse().ok()?, broker.parse().ok()?);
            (BrokerId(broker) == local).then_some(PartitionIndex(partition))
        };
        Self::Partitions(text.split(',').filter_map(own).collect())
    }

    fn contains(&self, index: PartitionIndex) -> bool {
        match self {
            Self::All => true,
            Self::Partitions(partitions) => partitions.contains(&index),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn list_names_the_partitions_of_this_broker() {
        let listed = |text| {
            let listed = Listed::parse(text, BrokerId(2));
            [0, 1, 2].map(|index| listed.contains(PartitionIndex(index)))
        };
        assert_eq!(listed("0:1, 1:2,2:22,4294967295:2"), [false, true, false]);
        assert_eq!(listed(" * "), [true; 3]);
        assert_eq!(listed(""), [false; 3]);
    }

    #[test]
    fn rate_falls_back_past_a_missing_or_invalid_value() {
        assert_eq!(parse_rate([Some(" 5 "), Some("6"), Some("7")]), Some(5));
        assert_eq!(parse_rate([Some("fast"), None, Some("0")]), Some(0));
        assert_eq!(parse_rate([Some("-1"), None, Some("7")]), None);
        assert_eq!(parse_rate([None, None, Some("9223372036854775807")]), None);
    }

    #[test]
    fn replication_throttle_takes_precedence_only_if_it_has_a_rate() {
        let (adding, existing) = (BrokerId(4), BrokerId(2));
        let policy = PartitionPolicy {
            is_listed_as_leader: true,
            is_listed_as_follower: false,
            adding: vec![adding],
        };
        let (listed, automatic) = (ThrottleKind::Replication, ThrottleKind::Reassignment);
        assert_eq!(policy.throttle(Side::Leader, adding, |_| true), Some(listed));
        assert_eq!(policy.throttle(Side::Leader, existing, |_| true), Some(listed));
        assert_eq!(policy.throttle(Side::Follower, adding, |_| true), Some(automatic));
        assert_eq!(policy.throttle(Side::Follower, existing, |_| true), None);
        assert_eq!(policy.throttle(Side::Leader, adding, |kind| kind != listed), Some(automatic));
        assert_eq!(policy.throttle(Side::Leader, adding, |_| false), None);
    }
}
