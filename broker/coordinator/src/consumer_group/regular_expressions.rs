//! Subscriptions by regular expression. The resolved topics are stored in the log, so that the next
//! coordinator assigns the same ones.

use std::{collections::BTreeMap, time::Duration};

use protocol::{
    ErrorCode, Timestamp, TopicName, dead_letter_topic,
    group_record::ConsumerGroupRegularExpressionValue,
};

use super::Rejection;
use crate::{
    pattern::compile,
    topics::{TopicAccess, Topics},
};

/// The minimum time between two resolutions of a pattern, since topics are often created in bursts.
const REFRESH_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// The subscribed patterns, each with its resolved topics.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct RegularExpressions(BTreeMap<String, ConsumerGroupRegularExpressionValue>);

impl RegularExpressions {
    /// The topics that matched a pattern when it was last resolved.
    pub(super) fn matching(&self, pattern: &str) -> &[TopicName] {
        self.0.get(pattern).map(|resolved| resolved.topics.as_slice()).unwrap_or_default()
    }

    pub(super) fn patterns(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    /// Whether a pattern is new, or is to be resolved again because the topics have changed.
    pub(super) fn is_due(&self, pattern: &str, version: i64, now: Timestamp) -> bool {
        self.0.get(pattern).is_none_or(|resolved| {
            // Use the absolute difference: the writer's clock may have been ahead.
            let age_ms = now.0.abs_diff(resolved.timestamp.0);
            resolved.version != version && u128::from(age_ms) >= REFRESH_INTERVAL_MIN.as_millis()
        })
    }

    pub(super) fn insert(
        &mut self,
        pattern: String,
        resolved: ConsumerGroupRegularExpressionValue,
    ) {
        self.0.insert(pattern, resolved);
    }

    pub(super) fn remove(&mut self, pattern: &str) {
        self.0.remove(pattern);
    }
}

/// Resolves a pattern to the topics that match it, and that `access` may describe.
pub(super) fn resolve(
    pattern: &str,
    topics: &dyn Topics,
    access: Option<&dyn TopicAccess>,
    now: Timestamp,
) -> Result<ConsumerGroupRegularExpressionValue, Rejection> {
    let regex = compile(pattern).map_err(|error| {
        let message = format!("SubscribedTopicRegex is not valid: {error}");
        Rejection::new(ErrorCode::InvalidRegularExpression, message)
    })?;

    // An application that predates a dead-letter topic would take its letters for new records.
    let wants_dead_letters = pattern.contains(dead_letter_topic::SUFFIX);
    let is_match = |name: &&TopicName| {
        regex.is_match(name.as_str().as_bytes())
            && (wants_dead_letters || dead_letter_topic::spelled_source(name.as_str()).is_none())
            && access.is_none_or(|it| it.may_describe(name))
    };
    Ok(ConsumerGroupRegularExpressionValue {
        topics: topics.names().filter(is_match).cloned().collect(),
        version: topics.version(),
        timestamp: now,
    })
}
