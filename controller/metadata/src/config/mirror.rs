//! The configuration of a mirror: its keys, their validation and their effective values.

use std::{collections::BTreeSet, time::Duration};

use protocol::dead_letter_topic::spelled_source;

use super::{ConfigDef, Effect, NamePattern, Overrides, topic_key};
use crate::{generation::reports::INTERNAL_TOPICS, record::MirrorConfigEntry};

/// The key of the pattern for the topics that a mirror leaves out.
pub const TOPICS_EXCLUDE: &str = "mirror.topics.exclude";

const BOOTSTRAP_SERVERS: &str = "bootstrap.servers";
const ACLS_ENABLE: &str = "mirror.acls.enable";
const TOPIC_CONFIG_PREFIX: &str = "mirror.topic.config.";

/// The maximum number of a mirror's keys.
const MIRROR_KEYS_MAX: usize = 200;
const KEY_BYTES_MAX: usize = 200;
/// The maximum size of all keys and values. A bundle of public authorities takes half of it.
const CONFIG_BYTES_MAX: usize = 512 << 10;

crate::config_keys! {
    /// The keys of a mirror, beside the client's security keys and `mirror.topic.config.KEY`.
    pub MIRROR_KEYS;

    /// Brokers of the source, as a list of `HOST:PORT`.
    "bootstrap.servers": String = "";
    /// Whether the ACLs of the mirrored topics, of groups and of transactional ids are copied.
    "mirror.acls.enable": Boolean = "false";
    /// A regular expression for the groups whose offsets are not copied.
    "mirror.groups.exclude": String = "";
    /// A regular expression for the groups whose offsets are copied.
    "mirror.groups.include": String = ".*";
    /// The time between two searches for new topics, partitions, configs and ACLs, in milliseconds.
    "mirror.metadata.refresh.interval.ms": Int = "10000", at_least(10);
    /// The time between two copies of the groups' offsets, in milliseconds.
    "mirror.offsets.interval.ms": Int = "5000", at_least(10);
    /// How long the source must receive no record before a promotion completes, in milliseconds.
    "mirror.promote.quiet.ms": Int = "5000", at_least(0);
    /// The replication factor of new topics; -1 is this cluster's default. Unless it is set, a topic
    /// keeps the factor that it has in the source, up to the number of brokers.
    "mirror.replication.factor": Short = null, at_least(-1);
    /// The rate at which each broker may copy, in bytes per second; -1 is no limit.
    "mirror.throttle.bytes.per.second": Long = "-1", at_least(-1);
    /// A regular expression for further topic configs that are not copied.
    "mirror.topic.properties.exclude": String = "";
    /// A regular expression for the topics that are not copied. Kafka's internal topics never are.
    "mirror.topics.exclude": String = "__.*";
    /// A regular expression for the topics that are copied.
    "mirror.topics.include": String = ".*";
}

/// The prefixes of the topic keys that describe the source's brokers or storage, and not its data.
const UNCOPIED_TOPIC_KEYS: [&str; 8] = [
    // The source validates against its own registry.
    "confluent.",
    "follower.replication.throttled.",
    "leader.replication.throttled.",
    "min.insync.replicas",
    "unclean.leader.election.enable",
    "local.retention.",
    "remote.",
    "internal.",
];

/// The keys that decide which records a topic accepts and keeps. A value that the source's topic inherits from its
/// brokers becomes an override, if the cluster of its mirror or restore would supply another.
pub const INHERITED_KEYS: [&str; 11] = [
    "cleanup.policy",
    "compression.type",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "message.timestamp.type",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
];

/// Whether a key says where the source is, or how to log in there.
#[must_use]
pub fn is_mirror_connection_key(key: &str) -> bool {
    [BOOTSTRAP_SERVERS, "security.protocol"].contains(&key)
        || ["ssl.", "sasl.", "https."].iter().any(|prefix| key.starts_with(prefix))
}

/// Whether a key's value may be shown.
pub(crate) fn is_public_mirror_key(key: &str) -> bool {
    ["security.protocol", "sasl.mechanism", "sasl.mechanisms"].contains(&key)
        || key.starts_with(TOPIC_CONFIG_PREFIX)
        || mirror_key(key).is_some()
}

/// The alternatives of `mirror.topics.exclude`, apart from its default.
fn without_default(exclusion: &str) -> NamePattern {
    let default = mirror_key(TOPICS_EXCLUDE).and_then(|def| def.default);
    let own: Vec<_> = exclusion.split('|').filter(|part| Some(*part) != default).collect();
    NamePattern::new(&own.join("|")).unwrap_or_default()
}

fn mirror_key(name: &str) -> Option<&'static ConfigDef> {
    MIRROR_KEYS.iter().find(|def| def.name == name)
}

/// The effective configuration of a mirror.
#[derive(Clone)]
pub struct MirrorConfig {
    /// Brokers of the source, separated by commas.
    pub bootstrap_servers: String,
    /// The other connection keys. Their values are secrets.
    pub security: Vec<(String, String)>,
    /// Whether ACLs are copied.
    pub copies_acls: bool,
    /// The configs of all its topics, which win over the source's.
    pub topic_configs: Overrides,
    /// That of new topics; -1 for the cluster's default, and `None` for the source's.
    pub replication_factor: Option<i16>,
    /// The throttle of each broker.
    pub bytes_per_second_max: Option<u64>,
    /// The time between two searches for changes in the source's metadata.
    pub refresh_interval: Duration,
    /// The time between two copies of the groups' offsets.
    pub offsets_interval: Duration,
    /// How long the source's ends must stand still before a promotion.
    pub quiet_period: Duration,
    /// The included and the excluded names.
    topics: [NamePattern; 2],
    groups: [NamePattern; 2],
    /// The text of the pattern for the excluded topics.
    exclusion: String,
    /// That pattern without its default, which is not meant for dead letters.
    own_exclusion: NamePattern,
    includes_groups: bool,
    excluded_configs: NamePattern,
}

impl MirrorConfig {
    /// Validates and parses a complete configuration. An entry with a null value counts as absent.
    ///
    /// # Errors
    /// The first unknown key or invalid value. The message has no sensitive value.
    pub fn parse(entries: &[MirrorConfigEntry]) -> Result<Self, String> {
        check_mirror_entries(entries)?;
        values(entries).try_for_each(|(key, value)| check_value(key, value))?;
        let config = Self::resolve(entries);
        if config.bootstrap_servers.is_empty() {
            return Err(format!(
                "{BOOTSTRAP_SERVERS} is missing. A new mirror needs the source's address, and so \
                 does a change to a connection key, which replaces all connection keys."
            ));
        }
        Ok(config)
    }

    /// Whether a configuration, or a change to one, turns the copying of ACLs on.
    #[must_use]
    pub fn enables_acls(entries: &[MirrorConfigEntry]) -> bool {
        values(entries)
            .any(|(key, value)| key == ACLS_ENABLE && value.trim().eq_ignore_ascii_case("true"))
    }

    /// Parses a stored configuration, which may have keys of a later build.
    pub(crate) fn resolve(entries: &[MirrorConfigEntry]) -> Self {
        let optional = |name: &str| {
            let def = mirror_key(name).expect("the key is in MIRROR_KEYS");
            let set = values(entries).filter(|(key, _)| *key == name).last();
            let parsed = set.and_then(|(_, text)| def.parse(text).ok());
            parsed.or_else(|| def.default_value())
        };
        let value = |name: &str| optional(name).expect("this key has a default");

        let pattern = |name: &str| NamePattern::new(value(name).text()).unwrap_or_default();
        let time = |name: &str| Duration::from_millis(value(name).number().unsigned_abs());
        let owned = |(key, value): (&str, &str)| (key.to_owned(), value.to_owned());
        let security = values(entries)
            .filter(|(key, _)| *key != BOOTSTRAP_SERVERS && is_mirror_connection_key(key));
        let topic_configs = values(entries)
            .filter_map(|(key, value)| Some((key.strip_prefix(TOPIC_CONFIG_PREFIX)?, value)));

        Self {
            bootstrap_servers: value(BOOTSTRAP_SERVERS).text().to_owned(),
            security: security.map(owned).collect(),
            copies_acls: value(ACLS_ENABLE).boolean(),
            topic_configs: topic_configs.map(owned).collect(),
            replication_factor: optional("mirror.replication.factor")
                .map(|factor| i16::try_from(factor.number()).expect("the key is a short")),
            bytes_per_second_max: value("mirror.throttle.bytes.per.second")
                .number()
                .try_into()
                .ok(),
            refresh_interval: time("mirror.metadata.refresh.interval.ms"),
            offsets_interval: time("mirror.offsets.interval.ms"),
            quiet_period: time("mirror.promote.quiet.ms"),
            topics: ["mirror.topics.include", TOPICS_EXCLUDE].map(pattern),
            exclusion: value(TOPICS_EXCLUDE).text().to_owned(),
            own_exclusion: without_default(value(TOPICS_EXCLUDE).text()),
            groups: ["mirror.groups.include", "mirror.groups.exclude"].map(pattern),
            includes_groups: !value("mirror.groups.include").text().is_empty(),
            excluded_configs: pattern("mirror.topic.properties.exclude"),
        }
    }

    /// Whether a topic of the source is copied, unless the mirror has stopped it. Dead letters go with
    /// the topic that they come from.
    #[must_use]
    pub fn selects_topic(&self, name: &str) -> bool {
        let included = &self.topics[0];
        let is_included = included.matches(name)
            || spelled_source(name).is_some_and(|source| included.matches(source));
        is_included && !self.excludes_topic(name) && !INTERNAL_TOPICS.contains(&name)
    }

    /// Whether the offsets of a group are copied.
    #[must_use]
    pub fn selects_group(&self, group_id: &str) -> bool {
        let [included, excluded] = &self.groups;
        included.matches(group_id) && !excluded.matches(group_id)
    }

    /// Whether `mirror.groups.exclude`, or an empty `mirror.groups.include`, leaves a group out on purpose.
    #[must_use]
    pub fn excludes_group(&self, group_id: &str) -> bool {
        !self.includes_groups || self.groups[1].matches(group_id)
    }

    /// Whether `mirror.topics.exclude` leaves a topic out.
    #[must_use]
    pub fn excludes_topic(&self, name: &str) -> bool {
        let excluded = &self.topics[1];
        match spelled_source(name) {
            Some(source) => excluded.matches(source) || self.own_exclusion.matches(name),
            None => excluded.matches(name),
        }
    }

    /// The value of `mirror.topics.exclude` that also leaves out the topics that match `pattern`.
    #[must_use]
    pub fn exclusion_with(&self, pattern: &str) -> String {
        match self.exclusion.as_str() {
            "" => pattern.to_owned(),
            exclusion => format!("{exclusion}|{pattern}"),
        }
    }

    /// Whether the mirror's settings replace the source's value of a topic key, or leave it out.
    #[must_use]
    pub fn overrides_config(&self, key: &str) -> bool {
        self.topic_configs.contains_key(key) || self.excluded_configs.matches(key)
    }

    /// Whether a topic key follows the source. Vendors' keys, throttles, and the keys of durability
    /// and of tiered storage never do.
    #[must_use]
    pub fn copies_config(&self, key: &str) -> bool {
        topic_key(key).is_some_and(|def| !matches!(def.effect, Effect::Ignored(_)))
            && !UNCOPIED_TOPIC_KEYS.iter().any(|prefix| key.starts_with(prefix))
            && !self.excluded_configs.matches(key)
    }
}

impl std::fmt::Debug for MirrorConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let mut fields = f.debug_struct("MirrorConfig");
        fields.field("bootstrap_servers", &self.bootstrap_servers).finish_non_exhaustive()
    }
}

fn values(entries: &[MirrorConfigEntry]) -> impl Iterator<Item = (&str, &str)> {
    entries.iter().filter_map(|entry| Some((entry.name.as_str(), entry.value.as_deref()?)))
}

/// Checks the size and the keys of a configuration, or of a change to one.
pub(crate) fn check_mirror_entries(entries: &[MirrorConfigEntry]) -> Result<(), String> {
    let bytes: usize = values(entries).map(|(key, value)| key.len() + value.len()).sum();
    if entries.len() > MIRROR_KEYS_MAX || bytes > CONFIG_BYTES_MAX {
        return Err(format!(
            "A mirror can have at most {MIRROR_KEYS_MAX} config keys, of {CONFIG_BYTES_MAX} bytes \
             with their values."
        ));
    }
    let mut keys = BTreeSet::new();
    entries.iter().try_for_each(|MirrorConfigEntry { name, .. }| {
        check_key(name)?;
        keys.insert(name).then_some(()).ok_or_else(|| format!("Duplicate config key: {name}"))
    })
}

fn check_key(key: &str) -> Result<(), String> {
    // A malformed key is not shown: it may be a line of a file, with a password.
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    if key.is_empty() || key.len() > KEY_BYTES_MAX || !key.bytes().all(is_legal) {
        return Err(format!(
            "A mirror's config key must have 1 to {KEY_BYTES_MAX} ASCII letters, digits, '.', '_' \
             or '-'."
        ));
    }
    match key.strip_prefix(TOPIC_CONFIG_PREFIX) {
        Some(name) if topic_key(name).is_none() => {
            Err(format!("Unknown topic config name: {name}"))
        }
        Some(_) => Ok(()),
        None if is_mirror_connection_key(key) || mirror_key(key).is_some() => Ok(()),
        None => Err(format!("Unknown mirror config name: {key}")),
    }
}

fn check_value(key: &str, value: &str) -> Result<(), String> {
    let invalid = |reason: &str| Err(format!("Invalid value for configuration {key}: {reason}."));
    let def = key.strip_prefix(TOPIC_CONFIG_PREFIX).map_or_else(|| mirror_key(key), topic_key);
    let Some(def) = def else {
        return match names_file(key, value) {
            true => invalid(
                "brokers read no file for a mirror. Give certificates and keys as PEM text, and \
                 the https URL of an identity provider",
            ),
            false => Ok(()),
        };
    };
    let parsed = def.parse(value).map_err(|error| error.to_string())?;
    match key {
        BOOTSTRAP_SERVERS if !value.split(',').all(is_address) => {
            invalid("expected a list of HOST:PORT")
        }
        "mirror.replication.factor" | "mirror.throttle.bytes.per.second"
            if parsed.number() == 0 =>
        {
            invalid("expected at least 1, or -1")
        }
        _ if key.ends_with(".include") || key.ends_with(".exclude") => {
            NamePattern::new(parsed.text()).map(drop).or_else(|reason| invalid(&reason))
        }
        _ => Ok(()),
    }
}

/// The address is public, so it must not have a user and a password.
fn is_address(text: &str) -> bool {
    text.trim().rsplit_once(':').is_some_and(|(host, port)| {
        !host.is_empty() && !host.contains('@') && port.parse::<u16>().is_ok()
    })
}

/// Whether a client would read a file because of this setting. A broker's files, such as its own key
/// store, must not serve as a mirror's credentials, nor be sent to the source as a token.
#[must_use]
pub fn names_file(key: &str, value: &str) -> bool {
    let is_file_url = value.trim().get(..5).is_some_and(|it| it.eq_ignore_ascii_case("file:"));
    key.ends_with(".location")
        || key.ends_with(".url") && is_file_url
        || key == "sasl.jaas.config" && may_name_store(value)
}

/// Whether a JAAS entry may have an option like `ssl.truststore.location`, however it is escaped.
fn may_name_store(entry: &str) -> bool {
    let entry = entry.replace(r"\\", " ");
    let mut escapes = entry.split('\\').skip(1);
    let has_octal = escapes.any(|rest| rest.starts_with(|next: char| next.is_ascii_digit()));
    has_octal || entry.replace('\\', "").to_ascii_lowercase().contains("store.location")
}
