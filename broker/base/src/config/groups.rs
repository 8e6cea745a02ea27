//! The group coordinator's settings and those of the offsets topic.

use std::time::Duration;

use coordinator::{Assignor, GroupConfig, MigrationPolicy, StreamsGroupConfig};
use metadata::{ClusterImage, ConfigResource, config::Layers};

use super::{BrokerConfig, ConfigError, sources::Settings};

/// The settings with which `__consumer_offsets` is created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetsTopic {
    /// `offsets.topic.num.partitions`.
    pub partitions: i32,
    /// `offsets.topic.segment.bytes`.
    pub segment_bytes: i64,
}

impl OffsetsTopic {
    pub(super) fn from_settings(settings: &Settings) -> Self {
        Self {
            partitions: i32::try_from(settings.number("offsets.topic.num.partitions"))
                .expect("the key's type is int"),
            segment_bytes: settings.number("offsets.topic.segment.bytes"),
        }
    }
}

pub(super) fn group_config(settings: &Settings) -> Result<GroupConfig, ConfigError> {
    let retention_minutes = u64::try_from(settings.number("offsets.retention.minutes"));
    Ok(GroupConfig {
        min_session_timeout: settings.millis("group.min.session.timeout.ms")?,
        max_session_timeout: settings.millis("group.max.session.timeout.ms")?,
        initial_rebalance_delay: settings.millis("group.initial.rebalance.delay.ms")?,
        max_size: settings.count("group.max.size")?,
        offset_metadata_max: settings.count("offset.metadata.max.bytes")?,
        offsets_retention: Duration::from_mins(retention_minutes.expect("the key's minimum is 1")),
        extends_offsets_retention: !settings.is_set("offsets.retention.minutes"),
        offsets_retention_check_interval: settings.millis("offsets.retention.check.interval.ms")?,
        consumer_session_timeout: settings.millis("group.consumer.session.timeout.ms")?,
        consumer_heartbeat_interval: settings.millis("group.consumer.heartbeat.interval.ms")?,
        consumer_assignment_interval: assignment_interval(settings)?,
        consumer_max_size: settings.count("group.consumer.max.size")?,
        consumer_assignors: assignors(settings)?,
        consumer_migration_policy: migration_policy(settings),
        share: super::share::share_group_config(settings)?,
        streams: streams_group_config(settings)?,
    })
}

/// The values are not checked against their bounds: 0.1.0 ignored these keys, and started with any.
fn streams_group_config(settings: &Settings) -> Result<StreamsGroupConfig, ConfigError> {
    let protocols = settings.list("group.coordinator.rebalance.protocols");
    Ok(StreamsGroupConfig {
        is_enabled: protocols.iter().any(|protocol| protocol == "streams"),
        session_timeout: settings.millis("group.streams.session.timeout.ms")?,
        heartbeat_interval: settings.millis("group.streams.heartbeat.interval.ms")?,
        assignment_interval: settings.millis("group.streams.assignment.interval.ms")?,
        initial_rebalance_delay: settings.millis("group.streams.initial.rebalance.delay.ms")?,
        max_size: settings.count("group.streams.max.size")?,
        standby_replicas: settings.count("group.streams.num.standby.replicas")?,
        task_offset_interval: settings.millis("group.streams.task.offset.interval.ms")?,
        acceptable_recovery_lag: settings.number("group.streams.acceptable.recovery.lag"),
    })
}

/// The sources of a group's configuration on this broker.
pub fn group_layers<'a>(
    config: &'a BrokerConfig,
    image: &'a ClusterImage,
    group: &str,
) -> Layers<'a> {
    Layers {
        topic: image.configs().of(&ConfigResource::group(group)),
        dynamic_broker: image.configs().of(&ConfigResource::broker(config.node_id)),
        dynamic_cluster: image.configs().of(&ConfigResource::every_broker()),
        static_cluster: image.configs().static_cluster(),
        static_broker: &config.static_overrides,
    }
}

/// The interval, clamped to its bounds. Kafka refuses to start outside of them, but a lower bound
/// that admits Kafka's default of 1000 must not refuse Ottla's of 0.
fn assignment_interval(settings: &Settings) -> Result<Duration, ConfigError> {
    let millis = |bound| settings.millis(&format!("group.consumer.{bound}assignment.interval.ms"));
    Ok(millis("")?.max(millis("min.")?).min(millis("max.")?))
}

/// Whether this broker's configuration enables the consumer protocol (KIP-848).
pub(super) fn serves_consumer_protocol(settings: &Settings) -> Result<bool, ConfigError> {
    const KEY: &str = "group.coordinator.rebalance.protocols";
    let protocols = settings.list(KEY);
    if !protocols.iter().any(|protocol| protocol == "classic") {
        let setting = settings.describe(KEY);
        return Err(ConfigError::Rule(format!("{setting}: the list must include classic")));
    }
    Ok(protocols.iter().any(|protocol| protocol == "consumer"))
}

fn assignors(settings: &Settings) -> Result<&'static [Assignor], ConfigError> {
    const KEY: &str = "group.consumer.assignors";
    const CHOICES: [&[Assignor]; 4] = [
        &[Assignor::Uniform, Assignor::Range],
        &[Assignor::Range, Assignor::Uniform],
        &[Assignor::Uniform],
        &[Assignor::Range],
    ];
    // Kafka 4.0's documentation gives the assignors as class names.
    let name = |given: String| match given.rsplit('.').next() {
        Some("UniformAssignor") => Assignor::Uniform.name().to_owned(),
        Some("RangeAssignor") => Assignor::Range.name().to_owned(),
        _ => given,
    };
    let names: Vec<String> = settings.list(KEY).into_iter().map(name).collect();
    let is_selected =
        |choice: &&[Assignor]| choice.iter().map(|assignor| assignor.name()).eq(names.iter());
    CHOICES.into_iter().find(is_selected).ok_or_else(|| {
        let setting = settings.describe(KEY);
        ConfigError::Rule(format!(
            "{setting}: the supported assignors are uniform and range; list each at most once"
        ))
    })
}

fn migration_policy(settings: &Settings) -> MigrationPolicy {
    let name = settings.text("group.consumer.migration.policy").unwrap_or_default();
    let is_selected = |policy: &&MigrationPolicy| policy.name().eq_ignore_ascii_case(&name);
    *MigrationPolicy::ALL.iter().find(is_selected).expect("the key accepts only these policies")
}
