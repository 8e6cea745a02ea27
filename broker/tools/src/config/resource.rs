//! Parses the config resource from the command line.
//!
//! The native syntax is `topic orders`, `broker 1`, `broker-loggers 1`, `group billing`,
//! `client-metrics producers`, or `cluster` for all brokers. Kafka's syntax is `--entity-type topics
//! --entity-name orders`, or `--entity-type brokers --entity-default`.

use clap::Args;
use client::admin::{ResourceId, ResourceKind};
use metadata::config::{CLIENT_METRICS_KEYS, ConfigDef, GROUP_KEYS};
use protocol::BrokerId;

use crate::{Error, advice::Keys};

/// The key table that applies to a resource.
pub(super) fn keys<'k>(resource: &ResourceId, broker_keys: &'k [&'k ConfigDef]) -> Keys<'k> {
    match resource.kind {
        ResourceKind::Topic => Keys::Topic,
        ResourceKind::Group => Keys::Other(GROUP_KEYS),
        ResourceKind::ClientMetrics => Keys::Other(CLIENT_METRICS_KEYS),
        _ => Keys::Broker(broker_keys),
    }
}

/// The resource, followed by keys or settings.
#[derive(Debug, Args)]
pub(super) struct Target {
    /// `topic NAME`, `broker ID`, `broker-loggers ID`, `group ID`, `client-metrics NAME` or `cluster`
    /// (all brokers), followed by the keys.
    #[arg(value_name = "RESOURCE", required_unless_present = "entity_type", num_args = 1..)]
    words: Vec<String>,
    /// topics, brokers, broker-loggers, groups or client-metrics, as in kafka-configs.sh.
    #[arg(long, value_name = "TYPE", hide_short_help = true)]
    entity_type: Option<String>,
    /// The resource's name or id.
    #[arg(long, value_name = "NAME", requires = "entity_type", hide_short_help = true)]
    entity_name: Option<String>,
    /// The default for all brokers.
    #[arg(long, requires = "entity_type", conflicts_with = "entity_name", hide_short_help = true)]
    entity_default: bool,
}

impl Target {
    /// If the resource is a node's log levels: that node, and the remaining arguments.
    pub(super) fn loggers(&self) -> Result<Option<(BrokerId, &[String])>, Error> {
        let (kind, name, rest) = match (&self.entity_type, &self.words[..]) {
            (Some(kind), rest) => (kind, self.entity_name.as_ref(), rest),
            (None, [kind, name, rest @ ..]) => (kind, Some(name), rest),
            (None, [kind]) => (kind, None, &[][..]),
            (None, []) => return Ok(None),
        };
        match (kind.as_str(), name) {
            ("broker-loggers" | "broker-logger", Some(name)) => Ok(Some((broker_id(name)?, rest))),
            ("broker-loggers" | "broker-logger", None) => {
                Err(Error::Usage("the node id is missing".to_owned())
                    .with_tip("use `broker-loggers ID`: each node has its own log levels"))
            }
            _ => Ok(None),
        }
    }

    /// The remaining arguments, if `--pattern` takes the place of the topic's name.
    pub(super) fn after_pattern(&self) -> Result<&[String], Error> {
        let (kind, rest) = match &self.entity_type {
            Some(kind) => (kind, &self.words[..]),
            None => self.words.split_first().expect("clap requires at least one argument"),
        };
        if !matches!(kind.as_str(), "topic" | "topics") || self.entity_name.is_some() {
            return Err(Error::Usage("--pattern selects only topics".to_owned())
                .with_tip("use `topic --pattern REGEX` in the place of `topic NAME`"));
        }
        Ok(rest)
    }

    /// Returns the resource and the remaining arguments.
    pub(super) fn parse(&self) -> Result<(ResourceId, &[String]), Error> {
        if let Some(kind) = &self.entity_type {
            let name = self.entity_name.as_deref();
            return Ok((resource(kind, name, self.entity_default)?, &self.words));
        }
        let (kind, rest) = self.words.split_first().expect("clap requires at least one argument");
        match kind.as_str() {
            "cluster" => Ok((ResourceId::new(ResourceKind::Broker, ""), rest)),
            _ => match rest.split_first() {
                Some((name, rest)) => Ok((resource(kind, Some(name), false)?, rest)),
                None => Ok((resource(kind, None, false)?, rest)),
            },
        }
    }
}

fn broker_id(name: &str) -> Result<BrokerId, Error> {
    name.parse().map(BrokerId).map_err(|_| {
        Error::Usage(format!("invalid broker id {name}: expected an integer"))
            .with_tip("`ottla cluster` lists the brokers")
    })
}

fn resource(kind: &str, name: Option<&str>, is_default: bool) -> Result<ResourceId, Error> {
    match (kind, name) {
        ("topic" | "topics", Some(name)) => Ok(ResourceId::new(ResourceKind::Topic, name)),
        ("group" | "groups", Some(name)) => Ok(ResourceId::new(ResourceKind::Group, name)),
        ("client-metrics", Some(name)) => Ok(ResourceId::new(ResourceKind::ClientMetrics, name)),
        ("group" | "groups" | "client-metrics", None) => {
            Err(Error::Usage(format!("the name after {kind} is missing"))
                .with_tip(format!("`ottla config list {kind}` lists those that set a key")))
        }
        ("topic" | "topics", None) => {
            Err(Error::Usage("the topic name is missing".to_owned()).with_tip("use `topic NAME`"))
        }
        ("broker" | "brokers", Some(name)) => Ok(ResourceId::new(ResourceKind::Broker, broker_id(name)?.to_string())),
        ("broker" | "brokers", None) if is_default => Ok(ResourceId::new(ResourceKind::Broker, "")),
        ("broker" | "brokers", None) => Err(Error::Usage("the broker id is missing".to_owned())
            .with_tip("use `broker ID` for one broker, or `cluster` for all")),
        _ => Err(Error::Usage(format!("unsupported resource type {kind}")).with_tip(
            "use `topic NAME`, `broker ID`, `broker-loggers ID`, `group ID`, `client-metrics NAME`, or \
             `cluster` for all brokers",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn target(words: &[&str]) -> Target {
        Target {
            words: words.iter().map(|&word| word.to_owned()).collect(),
            entity_type: None,
            entity_name: None,
            entity_default: false,
        }
    }

    #[test]
    fn parses_positional_resource() {
        let read = |words: &[&str]| {
            let target = target(words);
            let (resource, rest) = target.parse().map_err(|error| error.to_string())?;
            Ok((resource.to_string(), rest.to_vec()))
        };
        let named = |name: &str, rest: &[&str]| {
            Ok::<_, String>((name.to_owned(), rest.iter().map(|&w| w.to_owned()).collect()))
        };
        assert_eq!(read(&["topic", "orders", "a=1"]), named("topic orders", &["a=1"]));
        assert_eq!(read(&["broker", "1"]), named("broker 1", &[]));
        assert_eq!(read(&["group", "billing"]), named("group billing", &[]));
        assert_eq!(read(&["cluster", "a", "b"]), named("every broker", &["a", "b"]));
        for words in [&["topic"][..], &["broker"], &["broker", "one"], &["user", "alice"]] {
            assert!(read(words).is_err(), "{words:?}");
        }
    }

    #[test]
    fn parses_kafka_entity_flags() {
        let mut target = target(&["a=1"]);
        target.entity_type = Some("brokers".to_owned());
        target.entity_default = true;
        let (resource, rest) = target.parse().unwrap();
        assert_eq!(
            (resource, rest),
            (ResourceId::new(ResourceKind::Broker, ""), &["a=1".to_owned()][..])
        );
    }
}
