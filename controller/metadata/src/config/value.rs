//! Configuration values: parsing, validation, and formatting as in Kafka.

use std::{fmt, str::FromStr};

use super::{ConfigDef, ConfigType, Valid};

/// A parsed configuration value.
#[derive(Debug, Clone, PartialEq)]
pub enum ConfigValue {
    /// `true` or `false`.
    Boolean(bool),
    /// A short, an int or a long.
    Number(i64),
    /// A double.
    Double(f64),
    /// A string, a class name or a password.
    Text(String),
    /// A comma-separated list.
    List(Vec<String>),
}

/// An invalid configuration. The messages are Kafka's, because users search for them.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum InvalidConfig {
    /// The value is not valid for its key.
    #[error("Invalid value {value} for configuration {name}: {reason}")]
    Value {
        /// The key.
        name: String,
        /// The value as written.
        value: String,
        /// Why the value is invalid.
        reason: String,
    },
    /// A list has an empty item.
    #[error("Configuration '{0}' values must not be empty.")]
    EmptyItem(String),
    /// The key is not a topic key.
    #[error("Unknown topic config name: {0}")]
    UnknownTopicConfig(String),
    /// The key is not a group key.
    #[error("Unknown group config name: {0}")]
    UnknownGroupConfig(String),
    /// A group's value is outside of the broker's bounds.
    #[error("{name} must be in the range {min} to {max} inclusive.")]
    OutOfBounds {
        /// The group key.
        name: &'static str,
        /// The lower bound.
        min: i64,
        /// The upper bound.
        max: i64,
    },
    /// A member's session would expire between two of its heartbeats.
    #[error("{timeout} must be greater than {interval}")]
    SessionTimeout {
        /// The key of the session timeout.
        timeout: &'static str,
        /// The key of the heartbeat interval.
        interval: &'static str,
    },
    /// An item of `match` is not a known selector with a regular expression.
    #[error("Illegal client matching pattern: {0}")]
    MatchPattern(String),
    /// The minimum compaction lag exceeds the maximum.
    #[error(
        "conflict topic config setting min.compaction.lag.ms ({min_ms}) > max.compaction.lag.ms ({max_ms})"
    )]
    CompactionLag {
        /// `min.compaction.lag.ms`.
        min_ms: i64,
        /// `max.compaction.lag.ms`.
        max_ms: i64,
    },
    /// `remote.storage.enable` is true, but `remote.log.storage.system.enable` is not.
    #[error(
        "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log storage."
    )]
    RemoteStorageSystemDisabled,
    /// `remote.storage.enable` is true, and `cleanup.policy` has `compact`.
    #[error(
        "Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty list."
    )]
    CompactedRemoteLog,
    /// `remote.log.copy.disable` is true, and the local retention is not the total one.
    #[error(
        "When `remote.log.copy.disable` is set to true, the `{local}` and `{total}` must be set to the identical value, because no more segments are copied."
    )]
    LocalRetentionWithoutCopy {
        /// The key of the local retention.
        local: &'static str,
        /// The key of the retention over both tiers.
        total: &'static str,
    },
    /// `remote.storage.enable` goes from true to false without `remote.log.delete.on.disable`.
    #[error(
        "It is invalid to disable remote storage without deleting remote data. To keep it readable and stop copying, set `remote.storage.enable=true,remote.log.copy.disable=true`. To delete it, set `remote.storage.enable=false,remote.log.delete.on.disable=true`."
    )]
    DisablingKeepsRemoteData,
}

impl ConfigValue {
    pub(super) fn parse(def: &ConfigDef, text: &str) -> Result<Self, InvalidConfig> {
        let text = text.trim();
        let invalid = |reason: &str| InvalidConfig::Value {
            name: def.name.to_owned(),
            value: text.to_owned(),
            reason: reason.to_owned(),
        };
        let value = match def.kind {
            ConfigType::Boolean => match text {
                _ if text.eq_ignore_ascii_case("true") => Self::Boolean(true),
                _ if text.eq_ignore_ascii_case("false") => Self::Boolean(false),
                _ => return Err(invalid("Expected value to be either true or false")),
            },
            ConfigType::Int => number::<i32>(text)
                .map(i64::from)
                .map(Self::Number)
                .ok_or_else(|| invalid("Not a number of type INT"))?,
            ConfigType::Short => number::<i16>(text)
                .map(i64::from)
                .map(Self::Number)
                .ok_or_else(|| invalid("Not a number of type SHORT"))?,
            ConfigType::Long => number::<i64>(text)
                .map(Self::Number)
                .ok_or_else(|| invalid("Not a number of type LONG"))?,
            ConfigType::Double => double(text)
                .map(Self::Double)
                .ok_or_else(|| invalid("Not a number of type DOUBLE"))?,
            ConfigType::String | ConfigType::Class | ConfigType::Password | ConfigType::Unknown => {
                Self::Text(text.to_owned())
            }
            ConfigType::List => Self::List(list(def, text)?),
        };
        match constraint_violation(def, &value) {
            None => Ok(value),
            Some(reason) => Err(invalid(&reason)),
        }
    }

    /// The value of a boolean key.
    ///
    /// # Panics
    /// If the key has another type.
    #[must_use]
    pub fn boolean(&self) -> bool {
        match self {
            Self::Boolean(value) => *value,
            other => panic!("expected a boolean, found {other:?}"),
        }
    }

    /// The value of a short, int or long key.
    ///
    /// # Panics
    /// If the key has another type.
    #[must_use]
    pub fn number(&self) -> i64 {
        match self {
            Self::Number(value) => *value,
            other => panic!("expected an integer, found {other:?}"),
        }
    }

    /// The value of a double key.
    ///
    /// # Panics
    /// If the key has another type.
    #[must_use]
    pub fn double(&self) -> f64 {
        match self {
            Self::Double(value) => *value,
            other => panic!("expected a double, found {other:?}"),
        }
    }

    /// The value of a string, class or password key.
    ///
    /// # Panics
    /// If the key has another type.
    #[must_use]
    pub fn text(&self) -> &str {
        match self {
            Self::Text(value) => value,
            other => panic!("expected a string, found {other:?}"),
        }
    }

    /// The value of a list key.
    ///
    /// # Panics
    /// If the key has another type.
    #[must_use]
    pub fn list(&self) -> &[String] {
        match self {
            Self::List(value) => value,
            other => panic!("expected a list, found {other:?}"),
        }
    }
}

fn number<N: FromStr>(text: &str) -> Option<N> {
    text.parse().ok()
}

/// Java also reads a number with the suffix of its type.
fn double(text: &str) -> Option<f64> {
    number(text).or_else(|| number(text.strip_suffix(['f', 'F', 'd', 'D'])?))
}

/// Empty items are skipped. A list of nothing else is refused: it is usually made of variables that are
/// not set, and an empty list turns some checks off.
fn list(def: &ConfigDef, text: &str) -> Result<Vec<String>, InvalidConfig> {
    if text.is_empty() {
        return Ok(Vec::new());
    }
    let mut items: Vec<_> = text.split(',').map(|item| item.trim().to_owned()).collect();
    let is_refused = match def.valid {
        // Kafka keeps the empty items here, and tools compare the described value with their own.
        Valid::ThrottledReplicas => return Ok(items),
        Valid::SubsetOf(_) => items.iter().any(String::is_empty),
        _ => items.iter().all(String::is_empty),
    };
    if is_refused {
        return Err(InvalidConfig::EmptyItem(def.name.to_owned()));
    }
    items.retain(|item| !item.is_empty());
    Ok(items)
}

/// Checks a parsed value against its key's constraint, and returns the violation, if any.
fn constraint_violation(def: &ConfigDef, value: &ConfigValue) -> Option<String> {
    match (def.valid, value) {
        (Valid::AtLeast(min), ConfigValue::Number(number)) if *number < min => {
            Some(format!("Value must be at least {min}"))
        }
        (Valid::Between(min, _), ConfigValue::Number(number)) if *number < min => {
            Some(format!("Value must be at least {min}"))
        }
        (Valid::Between(_, max), ConfigValue::Number(number)) if *number > max => {
            Some(format!("Value must be no more than {max}"))
        }
        // The ranges of all double keys have integer bounds.
        (Valid::Between(min, max), ConfigValue::Double(number)) => {
            #[expect(clippy::cast_precision_loss, reason = "the bounds are small integers")]
            let (min_double, max_double) = (min as f64, max as f64);
            if number.is_nan() || *number < min_double {
                Some(format!("Value must be at least {min}"))
            } else if *number > max_double {
                Some(format!("Value must be no more than {max}"))
            } else {
                None
            }
        }
        (Valid::OneOf(words), ConfigValue::Text(text)) if !words.contains(&text.as_str()) => {
            Some(format!("String must be one of: {}", words.join(", ")))
        }
        (Valid::OneOfAnyCase(words), ConfigValue::Text(text))
            if !words.iter().any(|word| word.eq_ignore_ascii_case(text)) =>
        {
            Some(format!("String must be one of (case insensitive): {}", words.join(", ")))
        }
        (Valid::SubsetOf(words), ConfigValue::List(items))
            if !items.iter().all(|item| words.contains(&item.as_str())) =>
        {
            Some(format!("String must be one of: {}", words.join(", ")))
        }
        (Valid::NonEmpty, ConfigValue::Text(text)) if text.is_empty() => {
            Some("String must be non-empty".to_owned())
        }
        (Valid::TimeOrForever, ConfigValue::Number(0)) => {
            Some("Value must be at least 1, or unlimited (-1)".to_owned())
        }
        (Valid::GzipLevel, ConfigValue::Number(level))
            if *level != -1 && !(1..=9).contains(level) =>
        {
            Some("Value must be between 1 and 9 or equal to -1".to_owned())
        }
        (Valid::ThrottledReplicas, ConfigValue::List(items)) if !throttled_replicas(items) => {
            Some(format!(
                "{} must be the literal '*' or a list of replicas in the following format: \
                 [partitionId]:[brokerId],[partitionId]:[brokerId],...",
                def.name
            ))
        }
        _ => None,
    }
}

fn throttled_replicas(items: &[String]) -> bool {
    let is_pair = |item: &String| {
        item.split_once(':').is_some_and(|(partition, broker)| {
            partition.parse::<u32>().is_ok() && broker.parse::<u32>().is_ok()
        })
    };
    items.concat() == "*" || items.iter().all(|item| item.is_empty() || is_pair(item))
}

/// Formats a value for DescribeConfigs, in the same way as Java.
impl fmt::Display for ConfigValue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Boolean(value) => value.fmt(f),
            Self::Number(value) => value.fmt(f),
            Self::Double(value) if *value == 0.0 || (1e-3..1e7).contains(&value.abs()) => {
                write!(f, "{value:?}")
            }
            Self::Double(value) => write!(f, "{value:E}"),
            Self::Text(value) => f.write_str(value),
            Self::List(items) => f.write_str(&items.join(",")),
        }
    }
}
