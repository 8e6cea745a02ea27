//! Members may read all topics whose names match a pattern, whenever they are created. What each
//! pattern stands for is written down, so that the next coordinator assigns the same topics.

use std::{collections::BTreeMap, time::Duration};

use protocol::{
    ErrorCode, Timestamp, TopicName, group_record::ConsumerGroupRegularExpressionValue,
};
use regex::bytes::{Regex, RegexBuilder};

use super::{Rejection, member::Member};
use crate::topics::Topics;

/// How long a pattern stands for the same topics at least: many may be created one after the other.
const REFRESH_INTERVAL_MIN: Duration = Duration::from_secs(10);

/// How much memory a compiled pattern may take: a short one can ask for a lot.
const COMPILED_BYTES_MAX: usize = 1 << 20;

/// The patterns that members read by, each with the topics that it stands for.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct RegularExpressions(BTreeMap<String, ConsumerGroupRegularExpressionValue>);

impl RegularExpressions {
    /// The names of the topics that a member reads. A name may come twice.
    pub(super) fn topics_of<'a>(
        &'a self,
        member: &'a Member,
    ) -> impl Iterator<Item = &'a TopicName> {
        let pattern = member.metadata.subscribed_topic_regex.as_ref();
        let matching = pattern.and_then(|pattern| self.0.get(pattern));
        let matching = matching.into_iter().flat_map(|found| &found.topics);
        member.metadata.subscribed_topic_names.iter().chain(matching)
    }

    pub(super) fn patterns(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    pub(super) fn contains(&self, pattern: &str) -> bool {
        self.0.contains_key(pattern)
    }

    /// The patterns whose topics are to be looked up again: there may be others by now.
    pub(super) fn outdated(&self, version: i64, now: Timestamp) -> impl Iterator<Item = &String> {
        let is_outdated = move |found: &ConsumerGroupRegularExpressionValue| {
            // The clock may have been ahead.
            let age_ms = now.0.abs_diff(found.timestamp.0);
            found.version != version && u128::from(age_ms) >= REFRESH_INTERVAL_MIN.as_millis()
        };
        self.0.iter().filter(move |(_, found)| is_outdated(found)).map(|(pattern, _)| pattern)
    }

    pub(super) fn insert(&mut self, pattern: String, found: ConsumerGroupRegularExpressionValue) {
        self.0.insert(pattern, found);
    }

    pub(super) fn remove(&mut self, pattern: &str) {
        self.0.remove(pattern);
    }
}

/// Finds the topics that a pattern stands for.
pub(super) fn look_up(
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

/// A pattern that matches whole names. The notation is RE2's: its classes are those of ASCII, and it
/// takes time in proportion to the name.
fn compile(pattern: &str) -> Result<Regex, Rejection> {
    let pattern = &unquoted(pattern);
    let build = |pattern: &str| {
        RegexBuilder::new(pattern).unicode(false).size_limit(COMPILED_BYTES_MAX).build()
    };
    // By itself first: its parentheses are not to close ours.
    build(pattern).and_then(|_| build(&format!("^(?:{pattern})$"))).map_err(|error| {
        let message = format!("SubscribedTopicRegex is not valid: {error}");
        Rejection::new(ErrorCode::InvalidRegularExpression, message)
    })
}

/// Escapes what stands between `\Q` and `\E`, one by one: Java's `Pattern.quote` writes it so, and only the
/// library here doesn't know it.
fn unquoted(mut pattern: &str) -> String {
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
