//! The settings of share groups that are the same for all groups of a broker.

use std::time::Duration;

use coordinator::ShareGroupConfig;

use super::{ConfigError, sources::Settings};

/// The settings of share sessions, the share coordinator and dead-letter topics.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShareSettings {
    /// `group.share.max.share.sessions`.
    pub sessions_max: usize,
    /// `share.coordinator.write.timeout.ms`.
    pub write_timeout: Duration,
    /// `share.coordinator.state.topic.num.partitions`.
    pub topic_partitions: i32,
    /// `share.coordinator.state.topic.min.isr`, if it is set.
    pub topic_min_insync_replicas: Option<i64>,
    /// `share.coordinator.state.topic.segment.bytes`.
    pub topic_segment_bytes: i64,
    /// The static value of `errors.deadletterqueue.topic.name.prefix`.
    pub dead_letter_prefix: String,
    /// The static value of `errors.deadletterqueue.auto.create.topics.enable`.
    pub creates_dead_letter_topics: bool,
}

impl ShareSettings {
    pub(super) fn from_settings(settings: &Settings) -> Result<Self, ConfigError> {
        let topic = |key: &str| settings.number(&format!("share.coordinator.state.topic.{key}"));
        Ok(Self {
            sessions_max: settings.count("group.share.max.share.sessions")?,
            write_timeout: settings.millis("share.coordinator.write.timeout.ms")?,
            topic_partitions: topic("num.partitions").try_into().expect("the key's type is int"),
            topic_min_insync_replicas: settings.set_number("share.coordinator.state.topic.min.isr"),
            topic_segment_bytes: topic("segment.bytes"),
            dead_letter_prefix: settings
                .text("errors.deadletterqueue.topic.name.prefix")
                .unwrap_or_default(),
            creates_dead_letter_topics: settings
                .boolean("errors.deadletterqueue.auto.create.topics.enable"),
        })
    }
}

pub(super) fn share_group_config(settings: &Settings) -> Result<ShareGroupConfig, ConfigError> {
    Ok(ShareGroupConfig {
        session_timeout: settings.millis("group.share.session.timeout.ms")?,
        heartbeat_interval: settings.millis("group.share.heartbeat.interval.ms")?,
        assignment_interval: settings.millis("group.share.assignment.interval.ms")?,
        max_size: settings.count("group.share.max.size")?,
    })
}
