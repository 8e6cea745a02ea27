//! Parses the output of `kafka-configs.sh --describe --entity-type topics`.
//!
//! ```text
//! All configs for topic orders are:                                  with --all
//!   retention.ms=1000 sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:retention.ms=1000}
//! Dynamic configs for topic orders are:                              without it
//!   cleanup.policy=compact,delete sensitive=false synonyms={..}
//! Configs for topic 'orders' are retention.ms=1000,cleanup.policy=compact    with --zookeeper
//! ```
//!
//! A line that is not understood is an error: it may be the rest of a wrapped or truncated value.

use std::collections::BTreeMap;

pub(crate) use metadata::config::{SourceConfigs as Entries, SourceValue as Entry};
use metadata::validate_topic_name;
use protocol::TopicName;
use storage::properties::decode;

/// The longest part of a line that an error repeats.
const EXCERPT_CHARS_MAX: usize = 80;

/// The starts of comments, of log lines, and of the two lines with which Kafka 2 deprecates a flag.
const NOISE: [&str; 7] =
    ["#", "[", "SLF4J", "log4j:", "Picked up ", "Warning: --zookeeper", "Use --bootstrap-server"];

/// The configs of each described topic.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct TopicConfigs(pub(crate) BTreeMap<TopicName, Entries>);

/// A line that is not the tool's output.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} {reason}: {excerpt:?}")]
pub struct ParseError {
    line: usize,
    reason: &'static str,
    excerpt: String,
}

/// Calls `parse` with each trimmed line of a tool's output, in any encoding. Skips empty lines,
/// comments, and the tool's log lines, which a redirection of stderr adds.
pub(crate) fn parse_lines(
    bytes: &[u8],
    mut parse: impl FnMut(&str) -> Result<(), &'static str>,
) -> Result<(), ParseError> {
    let text = decode(bytes).replace("\r\n", "\n");
    for (text, line) in text.split(['\n', '\r']).zip(1..) {
        let text = text.trim_matches(|c: char| c.is_whitespace() || c == '\u{feff}');
        if !text.is_empty() && !NOISE.iter().any(|start| text.starts_with(start)) {
            let excerpt = || text.chars().take(EXCERPT_CHARS_MAX).collect();
            parse(text).map_err(|reason| ParseError { line, reason, excerpt: excerpt() })?;
        }
    }
    Ok(())
}

pub(crate) fn topic_name(name: &str) -> Result<TopicName, &'static str> {
    validate_topic_name(name).map(|()| name.into()).map_err(|_| "has an invalid topic name")
}

impl TopicConfigs {
    /// Parses the tool's output, or several outputs that were concatenated.
    ///
    /// # Errors
    /// The first line that is malformed, or contradicts an earlier one.
    pub fn parse(bytes: &[u8]) -> Result<Self, ParseError> {
        let mut configs = Self::default();
        // The topic of the last heading, and whether its entries are all overrides.
        let mut current: Option<(TopicName, bool)> = None;
        parse_lines(bytes, |line| {
            let heading = |start| line.strip_prefix(start)?.strip_suffix(" are:");
            let dynamic = heading("Dynamic configs for topic ");
            if let Some(name) = dynamic.or_else(|| heading("All configs for topic ")) {
                let topic = topic_name(name)?;
                configs.0.entry(topic.clone()).or_default();
                current = Some((topic, dynamic.is_some()));
                return Ok(());
            }
            if let Some(rest) = line.strip_prefix("Configs for topic '") {
                let (name, list) = rest.split_once("' are").ok_or(UNKNOWN_LINE)?;
                let entries = configs.0.entry(topic_name(name)?).or_default();
                current = None;
                let mut listed = parse_list(list)?.into_iter();
                return listed.try_for_each(|(key, entry)| insert(entries, key, entry));
            }
            let (topic, is_dynamic) = current.as_ref().ok_or(UNKNOWN_LINE)?;
            let (key, mut entry) = parse_entry(line)?;
            entry.is_override |= is_dynamic;
            insert(configs.0.entry(topic.clone()).or_default(), key, entry)
        })?;
        Ok(configs)
    }
}

const UNKNOWN_LINE: &str = "is not output of `kafka-configs.sh --describe --entity-type topics`";

fn is_key(key: &str) -> bool {
    !key.is_empty() && key.chars().all(|c| c.is_ascii_alphanumeric() || "._-".contains(c))
}

/// Parses `KEY=VALUE sensitive=false synonyms={..}`. The synonyms repeat the value, which may hold
/// any character.
fn parse_entry(line: &str) -> Result<(&str, Entry), &'static str> {
    const INCOMPLETE: &str = "does not end with `sensitive=false synonyms={..}`";
    let (key, rest) = line.split_once('=').filter(|(key, _)| is_key(key)).ok_or(UNKNOWN_LINE)?;
    let split = |separator| rest.split_once(separator);
    let (value, synonyms) = match split(" sensitive=false synonyms={") {
        Some((value, synonyms)) => (Some(value).filter(|value| *value != "null"), synonyms),
        None => (None, split(" sensitive=true synonyms={").ok_or(INCOMPLETE)?.1),
    };
    if !synonyms.ends_with('}') {
        return Err(INCOMPLETE);
    }
    let is_override = synonyms.starts_with("DYNAMIC_TOPIC_CONFIG:");
    Ok((key, Entry { value: value.map(str::to_owned), is_override }))
}

/// Parses `KEY=VALUE,KEY=VALUE`. A part without a key continues the previous value.
fn parse_list(list: &str) -> Result<Vec<(&str, Entry)>, &'static str> {
    let mut pairs: Vec<(&str, String)> = Vec::new();
    for part in list.trim().split_terminator(',') {
        match part.split_once('=').filter(|(key, _)| is_key(key)) {
            Some((key, value)) => pairs.push((key, value.to_owned())),
            None => pairs.last_mut().ok_or(UNKNOWN_LINE)?.1.extend([",", part]),
        }
    }
    let entry = |(key, value)| (key, Entry { value: Some(value), is_override: true });
    Ok(pairs.into_iter().map(entry).collect())
}

fn insert(entries: &mut Entries, key: &str, entry: Entry) -> Result<(), &'static str> {
    let known = entries.entry(key.to_owned()).or_insert_with(|| entry.clone());
    known.is_override |= entry.is_override;
    if known.value == entry.value { Ok(()) } else { Err("contradicts an earlier line") }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OUTPUT: &str = "\
Dynamic configs for topic plain are:
All configs for topic orders are:
  cleanup.policy=compact,delete sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:cleanup.policy=compact,delete, DEFAULT_CONFIG:log.cleanup.policy=delete}
  retention.ms=-1 sensitive=false synonyms={STATIC_BROKER_CONFIG:log.retention.ms=-1}
  leader.replication.throttled.replicas= sensitive=false synonyms={}
  placement={\"a\": [1, 2], b=c} sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:placement={\"a\": [1, 2], b=c}}
  secret=null sensitive=true synonyms={DYNAMIC_TOPIC_CONFIG:secret=null}
";

    fn entries(text: &str, topic: &str) -> Vec<String> {
        let configs = TopicConfigs::parse(text.as_bytes()).unwrap();
        let show = |(key, entry): (&String, &Entry)| {
            let origin = if entry.is_override { "set" } else { "inherited" };
            format!("{origin} {key}={}", entry.value.as_deref().unwrap_or("<none>"))
        };
        configs.0[&TopicName::from(topic)].iter().map(show).collect()
    }

    #[test]
    fn values_keep_their_commas_spaces_and_braces() {
        assert!(entries(OUTPUT, "plain").is_empty());
        let expected = [
            "set cleanup.policy=compact,delete",
            "inherited leader.replication.throttled.replicas=",
            "set placement={\"a\": [1, 2], b=c}",
            "inherited retention.ms=-1",
            "set secret=<none>",
        ];
        assert_eq!(entries(OUTPUT, "orders"), expected);
    }

    #[test]
    fn zookeeper_form_is_understood() {
        let text = "Configs for topic 'a' are cleanup.policy=compact,delete,retention.ms=5\n\
                    Configs for topic 'b' are \n";
        assert_eq!(entries(text, "a"), ["set cleanup.policy=compact,delete", "set retention.ms=5"]);
        assert!(entries(text, "b").is_empty());
    }

    #[test]
    fn encodings_line_ends_and_log_lines_change_nothing() {
        let expected = TopicConfigs::parse(OUTPUT.as_bytes());
        for end in ["\n", "\r\n", "\r", " \n\n", "\nSLF4J: no logger\n"] {
            let text = format!("\u{feff}{}", OUTPUT.replace('\n', end));
            let little: Vec<_> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
            let big: Vec<_> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
            for bytes in [little, big, text.repeat(2).into_bytes()] {
                assert_eq!(TopicConfigs::parse(&bytes), expected, "{end:?}");
            }
        }
    }

    #[test]
    fn truncated_foreign_and_contradicting_lines_are_errors() {
        for line in [
            "retention.ms=6048",
            "retention.ms=1 sensitive=false synonyms={DYNAMIC_TOPIC",
            "retention.ms=1 sensitive=false synonyms={}",
            "Dynamic configs for broker 1 are:",
            "All configs for topic ../x are:",
        ] {
            let error = TopicConfigs::parse(format!("{OUTPUT}{line}").as_bytes()).unwrap_err();
            assert_eq!(error.line, 8, "{line}");
        }
    }
}
