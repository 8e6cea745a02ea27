//! The attempts to create a group's internal topics. The caller creates them, one attempt at a time.

use std::time::Duration;

use super::StreamsGroup;
use crate::GroupConfig;

/// How long the caller may take to create a Streams group's internal topics.
pub const TOPIC_CREATION_TIME_MAX: Duration = Duration::from_secs(30);

/// The heartbeat intervals between a failure and the next attempt.
const RETRY_INTERVALS: u32 = 2;

#[derive(Clone, Debug, Default)]
pub(super) struct TopicCreation {
    retry_at: Duration,
    /// The error of the last attempt, for the status detail.
    pub(super) error: Option<String>,
}

impl StreamsGroup {
    /// Starts an attempt, unless one is running or has just failed.
    pub(crate) fn begin_topic_creation(&mut self, now: Duration) -> bool {
        let is_due = self.topic_creation.retry_at <= now;
        if is_due {
            self.topic_creation.retry_at = now + TOPIC_CREATION_TIME_MAX;
        }
        is_due
    }

    pub(crate) fn end_topic_creation(
        &mut self,
        error: Option<String>,
        now: Duration,
        config: &GroupConfig,
    ) {
        let intervals = if error.is_some() { RETRY_INTERVALS } else { 0 };
        let retry_at = now + config.streams.heartbeat_interval * intervals;
        self.topic_creation = TopicCreation { retry_at, error };
    }
}
