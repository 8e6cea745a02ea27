//! One configuration key: its name, type, default, valid values and documentation.

use super::{ConfigValue, InvalidConfig};

/// Declares a table of configuration keys.
///
/// An entry has a doc comment, a name, a type and a default as a user would write it (`null` for no
/// value). Optional attributes follow: they are the builder methods of
/// [`ConfigDef`](crate::config::ConfigDef), without parentheses if they take no argument.
///
/// ```ignore
/// config_keys! {
///     /// Sockets and requests.
///     pub(crate) NETWORK;
///
///     /// Maximum request size. A larger request closes its connection.
///     "socket.request.max.bytes": Int = "104857600", at_least(1), high;
/// }
/// ```
#[macro_export]
macro_rules! config_keys {
    (
        $(#[$table_doc:meta])* $visibility:vis $table:ident;
        $(
            $(#[doc = $doc:literal])+
            $name:literal: $kind:ident = $default:tt
            $(, $attribute:ident $(($($argument:expr),+ $(,)?))?)*;
        )+
    ) => {
        $(#[$table_doc])*
        $visibility const $table: &[$crate::config::ConfigDef] = &[$(
            $crate::config::ConfigDef::new(
                $name,
                $crate::config::ConfigType::$kind,
                $crate::config_keys!(@default $default),
                concat!($($doc),+),
            )
            $(.$attribute($($($argument),+)?))*
        ),+];
    };
    (@default null) => { None };
    (@default $default:tt) => { Some($default) };
}

/// A configuration key.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct ConfigDef {
    /// Kafka's dotted name.
    pub name: &'static str,
    /// The value's type.
    pub kind: ConfigType,
    /// The default, as a user would write it. `None` if the key has no default.
    pub default: Option<&'static str>,
    /// The constraint on the value.
    pub valid: Valid,
    /// The key's importance, as in Kafka's documentation.
    pub importance: Importance,
    /// Whether and at which scope the key can be changed dynamically.
    pub update: Update,
    /// Whether the key has any effect.
    pub effect: Effect,
    /// Whether the key is for tests only and hidden from DescribeConfigs.
    pub internal: bool,
    /// For a topic key, the broker keys that supply its default, highest precedence first.
    pub synonyms: &'static [BrokerSynonym],
    doc: &'static str,
}

/// The type of a configuration value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ConfigType {
    /// `true` or `false`.
    Boolean,
    /// Free text.
    String,
    /// A signed 32-bit integer.
    Int,
    /// A signed 16-bit integer.
    Short,
    /// A signed 64-bit integer.
    Long,
    /// A 64-bit floating-point number.
    Double,
    /// A comma-separated list of strings.
    List,
    /// A Java class name. Ottla cannot load it.
    Class,
    /// A secret string, which is never displayed.
    Password,
    /// The type of a key that is in no table.
    Unknown,
}

/// A constraint on a configuration value.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Valid {
    /// Any value of the key's type.
    Any,
    /// A number that is at least this minimum.
    AtLeast(i64),
    /// A number in this inclusive range.
    Between(i64, i64),
    /// A duration of at least 1, or a negative value for unlimited.
    TimeOrForever,
    /// One of these strings.
    OneOf(&'static [&'static str]),
    /// One of these strings, ignoring case.
    OneOfAnyCase(&'static [&'static str]),
    /// A list whose items are all among these strings.
    SubsetOf(&'static [&'static str]),
    /// A non-empty string.
    NonEmpty,
    /// A gzip level: 1 to 9, or -1 for the codec's default.
    GzipLevel,
    /// `*`, or a list of `partition:broker` pairs.
    ThrottledReplicas,
}

/// The importance of a key, as in Kafka's documentation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Importance {
    /// Relevant to most deployments.
    High,
    /// Relevant when tuning.
    Medium,
    /// Rarely changed.
    Low,
}

/// The dynamic update mode of a broker key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Update {
    /// A change requires a restart.
    ReadOnly,
    /// Can be changed dynamically for a single broker.
    PerBroker,
    /// Can be changed dynamically for a single broker or as the cluster default.
    ClusterWide,
}

/// Whether a key has any effect.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// The key takes effect.
    Honoured,
    /// The key is accepted but ignored, for this reason.
    Ignored(&'static str),
    /// The key names a Java class, which cannot be loaded.
    Plugin,
}

/// A broker key that supplies the default of a topic key: its name, unit and default value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BrokerSynonym(pub &'static str, pub Unit, pub Option<&'static str>);

/// The unit of a broker synonym, relative to its topic key.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    /// The topic key's unit.
    Same,
    /// Milliseconds; any negative value means unlimited.
    Milliseconds,
    /// Minutes, converted to milliseconds.
    Minutes,
    /// Hours, converted to milliseconds.
    Hours,
}

impl ConfigDef {
    /// Creates a read-only key of medium importance that accepts any value of its type.
    #[must_use]
    pub const fn new(
        name: &'static str,
        kind: ConfigType,
        default: Option<&'static str>,
        doc: &'static str,
    ) -> Self {
        Self {
            name,
            kind,
            default,
            valid: Valid::Any,
            importance: Importance::Medium,
            update: Update::ReadOnly,
            effect: Effect::Honoured,
            internal: false,
            synonyms: &[],
            doc,
        }
    }

    /// The key's documentation.
    #[must_use]
    pub fn doc(&self) -> &'static str {
        self.doc.trim_start()
    }

    /// Whether its value is a secret.
    #[must_use]
    pub fn is_sensitive(&self) -> bool {
        self.kind == ConfigType::Password
    }

    /// Parses and validates a value.
    ///
    /// # Errors
    /// The value is invalid. The message is Kafka's.
    pub fn parse(&self, text: &str) -> Result<ConfigValue, InvalidConfig> {
        ConfigValue::parse(self, text)
    }

    /// The parsed default, if the key has one.
    ///
    /// # Panics
    /// If the default is invalid. A test parses every default.
    #[must_use]
    pub fn default_value(&self) -> Option<ConfigValue> {
        let text = self.default?;
        Some(self.parse(text).expect("defaults in key tables are valid"))
    }
}

/// Attributes for the entries of a key table.
impl ConfigDef {
    /// Requires a number of at least `min`.
    #[must_use]
    pub const fn at_least(mut self, min: i64) -> Self {
        self.valid = Valid::AtLeast(min);
        self
    }

    /// Requires a number from `min` to `max`, inclusive.
    #[must_use]
    pub const fn between(mut self, min: i64, max: i64) -> Self {
        self.valid = Valid::Between(min, max);
        self
    }

    /// Requires a duration of at least 1, or a negative value for unlimited.
    #[must_use]
    pub const fn time_or_forever(mut self) -> Self {
        self.valid = Valid::TimeOrForever;
        self
    }

    /// Requires one of these strings.
    #[must_use]
    pub const fn one_of(mut self, words: &'static [&'static str]) -> Self {
        self.valid = Valid::OneOf(words);
        self
    }

    /// Requires one of these strings, ignoring case.
    #[must_use]
    pub const fn one_of_any_case(mut self, words: &'static [&'static str]) -> Self {
        self.valid = Valid::OneOfAnyCase(words);
        self
    }

    /// Requires a list whose items are all among these strings.
    #[must_use]
    pub const fn subset_of(mut self, words: &'static [&'static str]) -> Self {
        self.valid = Valid::SubsetOf(words);
        self
    }

    /// Requires a non-empty string.
    #[must_use]
    pub const fn non_empty(mut self) -> Self {
        self.valid = Valid::NonEmpty;
        self
    }

    /// Requires a gzip compression level.
    #[must_use]
    pub const fn gzip_level(mut self) -> Self {
        self.valid = Valid::GzipLevel;
        self
    }

    /// Requires `*` or a list of `partition:broker` pairs.
    #[must_use]
    pub const fn throttled_replicas(mut self) -> Self {
        self.valid = Valid::ThrottledReplicas;
        self
    }

    /// Sets the importance to high.
    #[must_use]
    pub const fn high(mut self) -> Self {
        self.importance = Importance::High;
        self
    }

    /// Sets the importance to low.
    #[must_use]
    pub const fn low(mut self) -> Self {
        self.importance = Importance::Low;
        self
    }

    /// Allows dynamic updates for a single broker.
    #[must_use]
    pub const fn per_broker(mut self) -> Self {
        self.update = Update::PerBroker;
        self
    }

    /// Allows dynamic updates for a single broker or as the cluster default.
    #[must_use]
    pub const fn cluster_wide(mut self) -> Self {
        self.update = Update::ClusterWide;
        self
    }

    /// Marks the key as accepted but ignored.
    #[must_use]
    pub const fn ignored(mut self, reason: &'static str) -> Self {
        self.effect = Effect::Ignored(reason);
        self
    }

    /// Marks the key as naming a Java class.
    #[must_use]
    pub const fn plugin(mut self) -> Self {
        self.effect = Effect::Plugin;
        self
    }

    /// Marks the key as test-only, which hides it from DescribeConfigs.
    #[must_use]
    pub const fn internal(mut self) -> Self {
        self.internal = true;
        self
    }

    /// Sets the broker keys that supply the default, highest precedence first.
    #[must_use]
    pub const fn from_broker(mut self, synonyms: &'static [BrokerSynonym]) -> Self {
        self.synonyms = synonyms;
        self
    }
}
