//! Tips for a rejected topic name, configuration key or value, such as "did you mean".
//!
//! Only the broker validates. A tip is added after its rejection, from this build's key tables, so
//! an older binary can still set the keys of a newer cluster.

use std::sync::Arc;

use client::{Admin, metadata_cache::Topic};
use metadata::{
    config::{
        ConfigDef, ConfigType, Effect, TOPIC_KEYS, Update, Valid, listener_limit_key, topic_key,
    },
    near_miss::nearest,
};
use protocol::{ErrorCode, TopicName};

use crate::Error;

/// Describes a topic. If it does not exist, the error has a tip.
pub(crate) async fn describe_topic(admin: &Admin, name: &TopicName) -> Result<Arc<Topic>, Error> {
    match admin.describe_topic(name).await {
        Ok(topic) => Ok(topic),
        Err(error) => Err(explain_unknown_topic(admin, name, error).await),
    }
}

/// Turns `UNKNOWN_TOPIC_OR_PARTITION` into a not-found error with a tip. Other errors pass through.
pub(crate) async fn explain_unknown_topic(
    admin: &Admin,
    name: &TopicName,
    error: client::Error,
) -> Error {
    if error.code() != Some(ErrorCode::UnknownTopicOrPartition) {
        return error.into();
    }
    let missing = Error::NotFound(format!("topic {name} does not exist"));
    // The tip is best effort: if listing the topics fails, the error goes without it.
    let Ok(topics) = admin.list_topics().await else { return missing };
    missing.with_tip(match nearest(name.as_str(), topics.iter().map(|topic| topic.name.as_str())) {
        Some(suggestion) => format!("did you mean {suggestion}?"),
        None if topics.is_empty() => {
            format!("there are no topics yet: `ottla topic create {name}` creates this one")
        }
        None => "`ottla topic list` lists the topics".to_owned(),
    })
}

/// Adds a tip to the errors of a cluster that does not serve share groups.
pub(crate) fn explain_share_error(error: client::Error) -> Error {
    let tip = match &error {
        client::Error::UnsupportedVersion { .. } => "this broker's release has no share groups",
        _ if error.code() == Some(ErrorCode::UnsupportedVersion) => {
            "share groups need share.version: `ottla cluster upgrade --dry-run` shows the levels"
        }
        _ => return error.into(),
    };
    Error::from(error).with_tip(tip)
}

/// The table of configuration keys to look a name up in.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Keys<'k> {
    Topic,
    Broker(&'k [&'k ConfigDef]),
    /// The keys of a group or of a client metrics subscription.
    Other(&'static [ConfigDef]),
}

impl<'k> Keys<'k> {
    fn find(self, name: &str) -> Option<&'k ConfigDef> {
        match self {
            Self::Topic => topic_key(name),
            Self::Broker(keys) => {
                let name = listener_limit_key(name).unwrap_or(name);
                keys.iter().copied().find(|def| def.name == name)
            }
            Self::Other(keys) => keys.iter().find(|def| def.name == name),
        }
    }

    /// The reason why an ottla broker ignores a key of the table, whatever its value.
    pub(crate) fn no_effect(self, name: &str) -> Option<&'static str> {
        match self.find(name)?.effect {
            Effect::Honoured => None,
            Effect::Ignored(reason) => Some(reason),
            Effect::Plugin => Some("Java classes can't be loaded"),
        }
    }

    /// A warning for each setting that the broker accepts but ignores.
    pub(crate) fn no_effect_warnings<'a>(
        self,
        settings: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
    ) -> Vec<String> {
        let warning = |(key, value): (&str, Option<&str>)| {
            let value = value?;
            let Some(def) = self.find(key) else {
                // A broker stores any key, so a misspelt one is only noticed here.
                let tip = self.unknown_key_tip(key).filter(|_| matches!(self, Self::Broker(_)))?;
                return Some(format!("{key} is stored, but ottla brokers don't use it: {tip}"));
            };
            let Effect::Ignored(reason) = def.effect else { return None };
            let is_default = def.parse(value).ok() == def.default_value();
            (!is_default).then(|| format!("{key} has no effect on an ottla broker: {reason}"))
        };
        settings.into_iter().filter_map(warning).collect()
    }

    /// A tip for an unknown key. `None` if the key is known.
    pub(crate) fn unknown_key_tip(self, name: &str) -> Option<String> {
        if self.find(name).is_some() {
            return None;
        }
        Some(match self {
            Self::Topic => match topic_key_of(name) {
                Some(suggestion) => {
                    format!("{name} is a broker key; the topic key is {suggestion}")
                }
                None => suggestion_tip(nearest(name, TOPIC_KEYS.iter().map(|def| def.name))),
            },
            Self::Other(keys) => suggestion_tip(nearest(name, keys.iter().map(|def| def.name))),
            Self::Broker(keys) => match topic_key(name).and_then(|def| def.synonyms.first()) {
                Some(suggestion) => {
                    format!("{name} is a topic key; the broker key is {}", suggestion.0)
                }
                None => suggestion_tip(nearest(name, keys.iter().map(|def| def.name))),
            },
        })
    }

    /// A tip for a rejected request, about the first setting that explains the rejection.
    pub(crate) fn rejection_tip<'a>(
        self,
        settings: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
    ) -> Option<String> {
        settings.into_iter().find_map(|(name, value)| {
            let Some(def) = self.find(name) else { return self.unknown_key_tip(name) };
            if def.parse(value?).is_err() {
                return Some(describe_valid_values(def));
            }
            match (self, def.update) {
                (Self::Topic | Self::Other(_), _) | (Self::Broker(_), Update::ClusterWide) => None,
                (Self::Broker(_), Update::ReadOnly) => Some(format!(
                    "{name} requires a restart: set it in the node's configuration file, or \
                     start the node with --set {name}=.."
                )),
                (Self::Broker(_), Update::PerBroker) => Some(format!(
                    "{name} is a per-broker key: `ottla config set broker ID {name}=..`"
                )),
            }
        })
    }
}

/// Adds a tip to an `INVALID_CONFIG` or `INVALID_REQUEST` error.
pub(crate) fn explain_config_error<'a>(
    keys: Keys<'_>,
    settings: impl IntoIterator<Item = (&'a str, Option<&'a str>)>,
    error: client::Error,
) -> Error {
    let advice = match error.code() {
        Some(ErrorCode::InvalidConfig | ErrorCode::InvalidRequest) => keys.rejection_tip(settings),
        _ => None,
    };
    match advice {
        Some(tip) => Error::from(error).with_tip(tip),
        None => error.into(),
    }
}

/// The topic key that takes its default from this broker key.
fn topic_key_of(broker_key: &str) -> Option<&'static str> {
    let gives_default =
        |def: &&ConfigDef| def.synonyms.iter().any(|synonym| synonym.0 == broker_key);
    TOPIC_KEYS.iter().find(gives_default).map(|def| def.name)
}

fn suggestion_tip(nearest: Option<&str>) -> String {
    match nearest {
        Some(name) => format!("did you mean {name}?"),
        None => "`ottla config describe .. --all` lists the keys".to_owned(),
    }
}

/// Describes a key's valid values in one sentence.
fn describe_valid_values(def: &ConfigDef) -> String {
    let kind = match (def.kind, def.valid) {
        (_, Valid::AtLeast(min)) => format!("a number of at least {min}"),
        (_, Valid::Between(min, max)) => format!("a number from {min} to {max}"),
        (_, Valid::TimeOrForever) => "a number of at least 1, or -1 for no limit".to_owned(),
        (_, Valid::OneOf(words) | Valid::OneOfAnyCase(words)) => one_of(words),
        (_, Valid::SubsetOf(words)) => format!("any of {}, separated by commas", words.join(", ")),
        (_, Valid::NonEmpty) => "text".to_owned(),
        (_, Valid::GzipLevel) => "a number from 1 to 9, or -1".to_owned(),
        (_, Valid::ThrottledReplicas) => "* or partition:broker pairs".to_owned(),
        (ConfigType::Boolean, Valid::Any) => "true or false".to_owned(),
        (ConfigType::Int | ConfigType::Short | ConfigType::Long, Valid::Any) => {
            "a whole number".to_owned()
        }
        (ConfigType::Double, Valid::Any) => "a number".to_owned(),
        (ConfigType::List, Valid::Any) => "a list, separated by commas".to_owned(),
        (
            ConfigType::String | ConfigType::Class | ConfigType::Password | ConfigType::Unknown,
            Valid::Any,
        ) => "text".to_owned(),
    };
    match def.default.filter(|default| !default.is_empty()) {
        Some(default) => format!("{} takes {kind}; its default is {default}", def.name),
        None => format!("{} takes {kind}", def.name),
    }
}

fn one_of(words: &[&str]) -> String {
    match words {
        [first @ .., last] if !first.is_empty() => format!("{} or {last}", first.join(", ")),
        _ => words.concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_key_gets_a_suggestion() {
        let mut num_partitions = TOPIC_KEYS[0];
        num_partitions.name = "num.partitions";
        let broker_keys = [&num_partitions];
        let table = [
            (Keys::Topic, "retention.ms", None),
            (Keys::Topic, "retntion.ms", Some("did you mean retention.ms?")),
            (
                Keys::Topic,
                "log.retention.ms",
                Some("log.retention.ms is a broker key; the topic key is retention.ms"),
            ),
            (
                Keys::Broker(&broker_keys),
                "retention.ms",
                Some("retention.ms is a topic key; the broker key is log.retention.ms"),
            ),
            (Keys::Broker(&broker_keys), "num.partition", Some("did you mean num.partitions?")),
            (Keys::Topic, "colour", Some("`ottla config describe .. --all` lists the keys")),
        ];
        for (keys, name, advice) in table {
            assert_eq!(keys.unknown_key_tip(name).as_deref(), advice, "{name}");
        }
    }

    #[test]
    fn invalid_value_tip_lists_valid_values() {
        let advice = |name, value| Keys::Topic.rejection_tip([(name, Some(value))]);
        assert_eq!(advice("retention.ms", "60000"), None);
        let takes = advice("retention.ms", "1h").unwrap();
        assert_eq!(takes, "retention.ms takes a number of at least -1; its default is 604800000");
        let takes = advice("cleanup.policy", "burn").unwrap();
        assert!(takes.contains("any of compact, delete, separated by commas"), "{takes}");
        let takes = advice("compression.type", "rar").unwrap();
        assert!(takes.contains(" or "), "{takes}");
    }
}
