//! Configuration sources and their precedence.

use std::collections::BTreeMap;

use super::{BrokerSynonym, ConfigDef, ConfigType, ConfigValue, Unit};

/// Unparsed configuration values, by key.
pub type Overrides = BTreeMap<String, String>;

/// The configuration sources of a topic on one broker, highest precedence first.
#[derive(Debug, Clone, Copy)]
pub struct Layers<'a> {
    /// The topic's own overrides, by topic key. For a group or a subscription, its own overrides.
    pub topic: &'a Overrides,
    /// This broker's dynamic configuration, by broker key.
    pub dynamic_broker: &'a Overrides,
    /// The dynamic cluster defaults, by broker key.
    pub dynamic_cluster: &'a Overrides,
    /// The cluster's values of the [shared keys](super::SHARED_KEYS), from all nodes' static
    /// configurations.
    pub static_cluster: &'a Overrides,
    /// This broker's static configuration (file, environment and command line), by broker key.
    pub static_broker: &'a Overrides,
}

/// The source of a value. The discriminants are those of DescribeConfigs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[repr(i8)]
pub enum ConfigSource {
    /// Set on the topic.
    Topic = 1,
    /// Set dynamically for one broker.
    DynamicBroker = 2,
    /// Set dynamically as the cluster default.
    DynamicDefaultBroker = 3,
    /// Set in a broker's file, environment or command line.
    StaticBroker = 4,
    /// The built-in default.
    Default = 5,
    /// Set on a client metrics subscription.
    ClientMetrics = 7,
    /// Set on the group.
    Group = 8,
}

/// One key in a DescribeConfigs response.
#[derive(Debug, Clone, PartialEq)]
pub struct ConfigEntry {
    /// The key.
    pub name: String,
    /// The effective value. `None` if it is unset or sensitive.
    pub value: Option<String>,
    /// The source of the effective value.
    pub source: ConfigSource,
    /// Whether the value is a secret.
    pub is_sensitive: bool,
    /// Whether a change requires a restart.
    pub is_read_only: bool,
    /// Every source that sets the key, highest precedence first.
    pub synonyms: Vec<SynonymEntry>,
    /// The value's type.
    pub kind: ConfigType,
    /// The key's documentation.
    pub documentation: &'static str,
}

/// A value as set by one source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SynonymEntry {
    /// The key's name in that source, which may be a synonym.
    pub name: String,
    /// The value in that source. `None` if it is sensitive.
    pub value: Option<String>,
    /// The source.
    pub source: ConfigSource,
}

impl ConfigSource {
    /// The source's id in DescribeConfigs.
    #[must_use]
    pub fn id(self) -> i8 {
        self as i8
    }
}

impl ConfigType {
    /// The type's id in DescribeConfigs.
    #[must_use]
    pub fn id(self) -> i8 {
        match self {
            Self::Unknown => 0,
            Self::Boolean => 1,
            Self::String => 2,
            Self::Int => 3,
            Self::Short => 4,
            Self::Long => 5,
            Self::Double => 6,
            Self::List => 7,
            Self::Class => 8,
            Self::Password => 9,
        }
    }
}

const EMPTY: &Overrides = &Overrides::new();

impl Default for Layers<'_> {
    /// Returns layers with no overrides.
    fn default() -> Self {
        Self {
            topic: EMPTY,
            dynamic_broker: EMPTY,
            dynamic_cluster: EMPTY,
            static_cluster: EMPTY,
            static_broker: EMPTY,
        }
    }
}

impl Layers<'_> {
    fn broker_layers(&self) -> [(&Overrides, ConfigSource); 4] {
        [
            (self.dynamic_broker, ConfigSource::DynamicBroker),
            (self.dynamic_cluster, ConfigSource::DynamicDefaultBroker),
            (self.static_cluster, ConfigSource::StaticBroker),
            (self.static_broker, ConfigSource::StaticBroker),
        ]
    }

    /// The effective value of a topic key: the topic's override, else the broker synonym from the
    /// source with the highest precedence, else the default.
    ///
    /// Values are validated when they are set. A value that still fails to parse was written by a
    /// newer version, and is skipped in favour of the next source.
    pub(super) fn topic_value(&self, def: &ConfigDef) -> Option<ConfigValue> {
        self.set_topic_value(def).or_else(|| def.default_value())
    }

    /// Like [`Self::topic_value`], but `None` if no source sets the key.
    pub(super) fn set_topic_value(&self, def: &ConfigDef) -> Option<ConfigValue> {
        if let Some(value) = self.topic.get(def.name).and_then(|text| def.parse(text).ok()) {
            return Some(value);
        }
        for (layer, _) in self.broker_layers() {
            for synonym in def.synonyms {
                let text = layer.get(synonym.0);
                if let Some(value) = text.and_then(|text| synonym.read(def, text)) {
                    return Some(value);
                }
            }
        }
        None
    }

    /// Describes a key of a topic, a group or a subscription. `own` is the source of a value that
    /// the resource sets itself.
    fn describe_key(&self, def: &ConfigDef, own: ConfigSource) -> ConfigEntry {
        let value = self.topic_value(def).map(|value| value.to_string());
        let names: Vec<_> = def.synonyms.iter().map(|synonym| (synonym.0, synonym.2)).collect();
        let mut synonyms = match names.first() {
            Some((key, _)) => self.broker_synonyms(key, &names, false),
            None => Vec::new(),
        };
        if self.topic.contains_key(def.name) {
            let (name, value) = (def.name.to_owned(), value.clone());
            synonyms.insert(0, SynonymEntry { name, value, source: own });
        }
        ConfigEntry {
            name: def.name.to_owned(),
            value,
            source: synonyms.first().map_or(ConfigSource::Default, |first| first.source),
            is_sensitive: def.is_sensitive(),
            is_read_only: false,
            synonyms,
            kind: def.kind,
            documentation: def.doc(),
        }
    }

    /// Describes the public keys of a table, sorted by name.
    pub(super) fn describe(&self, keys: &[ConfigDef], own: ConfigSource) -> Vec<ConfigEntry> {
        let public = keys.iter().filter(|def| !def.internal);
        let mut entries: Vec<_> = public.map(|def| self.describe_key(def, own)).collect();
        entries.sort_by(|a, b| a.name.cmp(&b.name));
        entries
    }

    /// Lists every source that sets a broker key or one of its synonyms, highest precedence first.
    /// `names` has each synonym with its default, in order of precedence. As in Kafka, the list
    /// starts at the first source that sets `key` itself, and is empty if none does.
    #[must_use]
    pub fn broker_synonyms(
        &self,
        key: &str,
        names: &[(&str, Option<&str>)],
        is_sensitive: bool,
    ) -> Vec<SynonymEntry> {
        let mut found = Vec::new();
        let mut add = |name: &str, value: &str, source| {
            let value = (!is_sensitive).then(|| value.to_owned());
            found.push(SynonymEntry { name: name.to_owned(), value, source });
        };
        for (layer, source) in self.broker_layers() {
            for (name, _) in names {
                if let Some(value) = layer.get(*name) {
                    add(name, value, source);
                }
            }
        }
        for (name, default) in names {
            if let Some(value) = default {
                add(name, value, ConfigSource::Default);
            }
        }
        // The cluster's static value stands for this broker's.
        found.dedup_by(|own, shared| (&own.name, own.source) == (&shared.name, shared.source));
        found.into_iter().skip_while(|synonym| synonym.name != key).collect()
    }
}

impl BrokerSynonym {
    /// Parses the broker key's value and converts it to the topic key's unit.
    fn read(&self, def: &ConfigDef, text: &str) -> Option<ConfigValue> {
        let factor = match self.1 {
            Unit::Same => return def.parse(text).ok(),
            Unit::Milliseconds => 1,
            Unit::Minutes => 60_000,
            Unit::Hours => 3_600_000,
        };
        let count: i64 = text.trim().parse().ok()?;
        // A negative time of any unit means unlimited, which a topic writes as -1.
        let ms = if count < 0 { -1 } else { count.saturating_mul(factor) };
        def.parse(&ms.to_string()).ok()
    }
}
