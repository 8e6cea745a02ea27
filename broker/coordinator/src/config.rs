//! The group coordinator's configuration.

use std::{fmt, time::Duration};

use protocol::{GroupId, TopicName};

use crate::{Assignor, MigrationPolicy, TopicRetention};

/// The broker configuration that applies to groups, with Kafka's keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupConfig {
    /// `group.min.session.timeout.ms`.
    pub min_session_timeout: Duration,
    /// `group.max.session.timeout.ms`.
    pub max_session_timeout: Duration,
    /// `group.initial.rebalance.delay.ms`.
    pub initial_rebalance_delay: Duration,
    /// `group.max.size`.
    pub max_size: usize,
    /// `group.consumer.session.timeout.ms`.
    pub consumer_session_timeout: Duration,
    /// `group.consumer.heartbeat.interval.ms`.
    pub consumer_heartbeat_interval: Duration,
    /// `group.consumer.assignment.interval.ms`.
    pub consumer_assignment_interval: Duration,
    /// `group.consumer.max.size`.
    pub consumer_max_size: usize,
    /// `group.consumer.assignors`. The first is the default for groups whose members request none.
    pub consumer_assignors: &'static [Assignor],
    /// `group.consumer.migration.policy`.
    pub consumer_migration_policy: MigrationPolicy,
    /// The settings of share groups.
    pub share: ShareGroupConfig,
    /// The settings of Streams groups.
    pub streams: StreamsGroupConfig,
    /// `offset.metadata.max.bytes`.
    pub offset_metadata_max: usize,
    /// `offsets.retention.minutes`.
    pub offsets_retention: Duration,
    /// Whether that key is unset, so that a topic's retention extends that of its offsets.
    pub extends_offsets_retention: bool,
    /// `offsets.retention.check.interval.ms`.
    pub offsets_retention_check_interval: Duration,
}

/// The settings of a share group's membership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShareGroupConfig {
    /// `group.share.session.timeout.ms`.
    pub session_timeout: Duration,
    /// `group.share.heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// `group.share.assignment.interval.ms`.
    pub assignment_interval: Duration,
    /// `group.share.max.size`.
    pub max_size: usize,
}

/// The settings of a Streams group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StreamsGroupConfig {
    /// Whether `group.coordinator.rebalance.protocols` lists `streams`. The caller checks it.
    pub is_enabled: bool,
    /// `group.streams.session.timeout.ms`.
    pub session_timeout: Duration,
    /// `group.streams.heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// `group.streams.assignment.interval.ms`.
    pub assignment_interval: Duration,
    /// `group.streams.initial.rebalance.delay.ms`.
    pub initial_rebalance_delay: Duration,
    /// `group.streams.max.size`.
    pub max_size: usize,
    /// `group.streams.num.standby.replicas`.
    pub standby_replicas: usize,
    /// `group.streams.task.offset.interval.ms`, which is only passed on to the members.
    pub task_offset_interval: Duration,
    /// `group.streams.acceptable.recovery.lag`, which is only passed on to the members.
    pub acceptable_recovery_lag: i64,
}

impl Default for GroupConfig {
    /// Kafka's defaults, except that assignments are not delayed.
    fn default() -> Self {
        Self {
            min_session_timeout: Duration::from_secs(6),
            max_session_timeout: Duration::from_mins(30),
            initial_rebalance_delay: Duration::from_secs(3),
            max_size: i32::MAX as usize,
            consumer_session_timeout: Duration::from_secs(45),
            consumer_heartbeat_interval: Duration::from_secs(5),
            consumer_assignment_interval: Duration::ZERO,
            consumer_max_size: i32::MAX as usize,
            consumer_assignors: Assignor::ALL,
            consumer_migration_policy: MigrationPolicy::Bidirectional,
            share: ShareGroupConfig {
                session_timeout: Duration::from_secs(45),
                heartbeat_interval: Duration::from_secs(5),
                assignment_interval: Duration::ZERO,
                max_size: 200,
            },
            streams: StreamsGroupConfig {
                is_enabled: true,
                session_timeout: Duration::from_secs(45),
                heartbeat_interval: Duration::from_secs(5),
                assignment_interval: Duration::ZERO,
                initial_rebalance_delay: Duration::ZERO,
                max_size: i32::MAX as usize,
                standby_replicas: 0,
                task_offset_interval: Duration::from_mins(1),
                acceptable_recovery_lag: 10_000,
            },
            offset_metadata_max: 4096,
            offsets_retention: Duration::from_hours(7 * 24),
            extends_offsets_retention: false,
            offsets_retention_check_interval: Duration::from_mins(10),
        }
    }
}

/// A snapshot of the dynamic configuration. The caller implements it over its metadata image.
pub trait GroupConfigs: fmt::Debug + Send + Sync {
    /// The configuration of one group: `broker`, with the group's overrides applied.
    fn of(&self, group_id: &GroupId, broker: GroupConfig) -> GroupConfig;

    /// How long a topic keeps what a paused group has yet to read.
    fn topic_retention(&self, _topic: &TopicName) -> TopicRetention {
        TopicRetention::Records(Duration::ZERO)
    }

    /// The client tags that the members of a Streams group should have.
    fn required_client_tags(&self, _group_id: &GroupId) -> Vec<String> {
        Vec::new()
    }
}

/// The snapshot without overrides, used until the caller supplies one.
#[derive(Debug)]
pub(crate) struct NoOverrides;

impl GroupConfigs for NoOverrides {
    fn of(&self, _: &GroupId, broker: GroupConfig) -> GroupConfig {
        broker
    }
}
