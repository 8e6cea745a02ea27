//! A node that names a ZooKeeper and no quorum becomes a cluster of one. That is right for a single
//! broker, but several would serve as separate clusters behind one bootstrap list.

use super::{Address, ConfigError, defaults, image::Image, quorum::is_loopback, sources::Settings};

pub(super) const CONNECT: &str = "zookeeper.connect";

/// The keys that show, with a value above 1, that the cluster has other brokers.
const REPLICA_COUNTS: [&str; 6] = [
    "default.replication.factor",
    "offsets.topic.replication.factor",
    "transaction.state.log.replication.factor",
    "transaction.state.log.min.isr",
    "share.coordinator.state.topic.replication.factor",
    "share.coordinator.state.topic.min.isr",
];

/// Lets at most one broker of a ZooKeeper start. It runs before the single-node defaults.
pub(super) fn check(settings: &Settings, connect: &str) -> Result<(), ConfigError> {
    if connect.trim().is_empty()
        || [defaults::VOTERS, defaults::SERVERS].iter().any(|key| !settings.list(key).is_empty())
    {
        return Ok(());
    }
    let number = |key: &str| settings.set_number(key);
    // Only one broker can have the id 1, or the host's port 9092.
    let is_first = match number("node.id").or_else(|| number("broker.id")).filter(|id| *id >= 0) {
        Some(id) => id == 1,
        None => {
            let advertised = defaults::endpoints(settings, "advertised.listeners");
            advertised
                .iter()
                .any(|(_, it)| is_loopback(&it.host) && it.port == defaults::CLIENT_PORT)
                || !settings.is_set("listeners")
                    && Address::parse(connect.trim()).is_some_and(|it| is_loopback(&it.host))
        }
    };
    if is_first && REPLICA_COUNTS.into_iter().all(|key| number(key).is_none_or(|count| count <= 1))
    {
        return Ok(());
    }
    // A node that an earlier version has started keeps serving its data.
    let overrides = settings.overrides();
    let dirs = overrides.get(settings.log_dirs_key()).map_or("data", String::as_str);
    if dirs.split(',').any(|dir| Image::REAL.is_formatted(dir.trim())) {
        return Ok(());
    }
    Err(ConfigError::Rule(format!(
        "{CONNECT} is set, but Ottla has no ZooKeeper, so each broker would form a cluster of its own. If this is \
         the only broker, remove the key (KAFKA_ZOOKEEPER_CONNECT). Otherwise give each broker its own id, the same \
         CLUSTER_ID, and KAFKA_CONTROLLER_QUORUM_VOTERS=1@HOST1:9099,2@HOST2:9099,3@HOST3:9099; \
         a broker that has already run alone needs a new volume"
    )))
}

#[cfg(test)]
mod tests {
    use crate::config::{BrokerConfig, Sources};

    #[test]
    fn only_a_broker_that_may_be_the_only_one_starts() {
        for (sets, starts) in [
            ("broker.id=1 offsets.topic.replication.factor=1", true),
            ("advertised.listeners=PLAINTEXT://localhost:9092", true),
            ("broker.id=2 controller.quorum.voters=1@a:9099,2@b:9099,3@c:9099", true),
            ("broker.id=1 offsets.topic.replication.factor=3", false),
            ("broker.id=0 advertised.listeners=PLAINTEXT://localhost:9092", false),
            ("advertised.listeners=PLAINTEXT://kafka:9092", false),
        ] {
            let sets =
                sets.split(' ').chain(["zookeeper.connect=zoo:2181"]).map(str::to_owned).collect();
            let error = BrokerConfig::load(&Sources { sets, ..Sources::default() }).err();
            assert_eq!(
                error.as_ref().map(|it| it.to_string().contains("no ZooKeeper")),
                (!starts).then_some(true),
                "{error:?}"
            );
        }
    }
}
