//! Subscriptions by regular expression. The resolved topics are stored in the log, so that the next
//! coordinator assigns the same ones.

use std::{collections::BTreeMap, time::Duration};

use protocol::{
    ErrorCode, Timestamp, TopicName, group_record::ConsumerGroupRegularExpressionValue,
};
use regex::bytes::{Regex, RegexBuilder};

use super::{Rejection, member::Member};
use crate::topics::Topics;

/// The minimum time between two resolutions of a pattern, since topics are often created in bursts.
const REFRESH_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// The memory limit of a compiled pattern: even a short one can be very large.
const COMPILED_BYTES_MAX: usize = 1 << 20;

/// The subscribed patterns, each with its resolved topics.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct RegularExpressions(BTreeMap<String, ConsumerGroupRegularExpressionValue>);

impl RegularExpressions {
    /// The topics that a member subscribes to, by name or by pattern. May contain duplicates.
    pub(super) fn topics_of<'a>(
        &'a self,
        member: &'a Member,
    ) -> impl Iterator<Item = &'a TopicName> {
        let pattern = member.metadata.subscribed_topic_regex.as_ref();
        let matching = pattern.and_then(|pattern| self.0.get(pattern));
        let matching = matching.into_iter().flat_map(|resolved| &resolved.topics);
        member.metadata.subscribed_topic_names.iter().chain(matching)
    }

    pub(super) fn patterns(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    pub(super) fn contains(&self, pattern: &str) -> bool {
        self.0.contains_key(pattern)
    }

    /// The patterns to resolve again because the topics have changed.
    pub(super) fn outdated(&self, version: i64, now: Timestamp) -> impl Iterator<Item = &String> {
        let is_outdated = move |resolved: &ConsumerGroupRegularExpressionValue| {
            // Use the absolute difference: the writer's clock may have been ahead.
            let age_ms = now.0.abs_diff(resolved.timestamp.0);
            resolved.version != version && u128::from(age_ms) >= REFRESH_INTERVAL_MIN.as_millis()
        };
        self.0.iter().filter(move |(_, resolved)| is_outdated(resolved)).map(|(pattern, _)| pattern)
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

/// Resolves a pattern to the topics that match it.
pub(super) fn resolve(
    pattern: &str,
    topics: &dyn Topics,
    now: Timestamp,
) -> Result<ConsumerGroupRegularExpressionValue, Rejection> {
    let regex = compile(pattern)?;
    let is_match = |name: &&TopicName| regex.is_match(name.as_str().as_bytes());
    Ok(ConsumerGroupRegularExpressionValue {
        topics: topics.names().filter(is_match).cloned().collect(),
        version: topics.version(),
        timestamp: now,
    })
}

/// Compiles a pattern to match whole names. As in RE2, character classes are ASCII and matching
/// takes linear time.
fn compile(pattern: &str) -> Result<Regex, Rejection> {
    let pattern = &expand_quotes(pattern);
    let build = |pattern: &str| {
        RegexBuilder::new(pattern).unicode(false).size_limit(COMPILED_BYTES_MAX).build()
    };
    // Compile the pattern alone first, so that an unbalanced parenthesis can't close the anchoring
    // group.
    build(pattern).and_then(|_| build(&format!("^(?:{pattern})$"))).map_err(|error| {
        let message = format!("SubscribedTopicRegex is not valid: {error}");
        Rejection::new(ErrorCode::InvalidRegularExpression, message)
    })
}

/// Replaces each `\Q..\E` section with escaped characters. Java's `Pattern.quote` produces this
/// syntax, and the `regex` crate doesn't support it.
fn expand_quotes(mut pattern: &str) -> String {
    let mut escaped = String::with_capacity(pattern.len());
    while let Some(at) = pattern.find('\\') {
        let (before, rest) = pattern.split_at(at);
        escaped.push_str(before);
        pattern = match rest.strip_prefix("\\Q") {
            Some(quoted) => {
                let (quoted, rest) = quoted.split_once("\\E").unwrap_or((quoted, ""));
                escaped.push_str(&regex::escape(quoted));
                rest
            }
            None => {
                let end = rest.char_indices().nth(2).map_or(rest.len(), |(end, _)| end);
                escaped.push_str(&rest[..end]);
                &rest[end..]
            }
        };
    }
    escaped + pattern
}
