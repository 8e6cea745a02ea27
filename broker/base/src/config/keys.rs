//! Every broker and controller key: all of Kafka 4.4's, two internal ones of 4.2, and Ottla's own.

mod group;
mod log;
mod network;
mod ottla;
mod quorum;
mod quota;
mod remote;
mod replication;
mod security;
mod server;
mod share;
mod transaction;

use metadata::config::ConfigDef;

use super::remote_storage::OPTION_PREFIX;

/// The tables of keys, each with its heading in `docs/reference/configuration.md`.
pub(super) const TABLES: [(&str, &[ConfigDef]); 14] = [
    ("Node", server::SERVER),
    ("Network", network::NETWORK),
    ("Log storage and topic defaults", log::LOG),
    ("Replication", replication::REPLICATION),
    ("Controller quorum", quorum::QUORUM),
    ("Consumer groups", group::GROUP),
    ("Transactions", transaction::TRANSACTION),
    ("Share groups", share::SHARE),
    ("Security", security::SECURITY),
    ("Quotas", quota::QUOTA),
    ("Tiered storage", remote::REMOTE),
    ("Automatic balancing", metadata::balance::BALANCER_KEYS),
    ("The trash and retention", metadata::config::TRASH_KEYS),
    ("Ottla's own keys", ottla::OTTLA),
];

/// The classification of a recognized key name.
#[derive(Debug, Clone, Copy)]
pub(crate) enum KeyKind {
    /// A key of the tables.
    Key(&'static ConfigDef),
    /// A key of the tables, prefixed for one listener: `listener.name.internal.ssl.client.auth`.
    ListenerOverride(&'static ConfigDef),
    /// The class or a parameter of a config provider.
    ProviderSetting,
    /// An option of the object store's client.
    StoreOption,
    /// A key that only a plugin would read.
    PluginSetting,
    /// A key that Kafka 4 removed, with the reason.
    Removed(&'static str),
}

/// The prefixes of keys that plugins read.
const PLUGINS: [&str; 2] = ["rlmm.config.", "rsm.config."];

/// The prefixes of keys that Kafka 4 removed, each with the reason.
pub(super) const REMOVED: [(&str, &str); 11] = [
    ("broker.id.generation.enable", "every node sets its node.id"),
    ("control.plane.listener.name", "controllers have their own listeners"),
    ("inter.broker.protocol.version", "the metadata.version feature replaces it"),
    (
        "leader.imbalance.per.broker.percentage",
        "leadership always returns to the preferred replica",
    ),
    ("log.message.downconversion.enable", "old record formats are not supported"),
    ("log.message.format.version", "old record formats are not supported"),
    (
        "log.message.timestamp.difference.max.ms",
        "log.message.timestamp.before.max.ms and log.message.timestamp.after.max.ms replace it",
    ),
    ("offsets.commit.required.acks", "commits always wait for all replicas"),
    ("password.encoder.", "passwords are no longer stored encoded"),
    ("reserved.broker.max.id", "every node sets its node.id"),
    ("zookeeper.", "the controller quorum replaces ZooKeeper"),
];

/// All keys.
pub fn all() -> impl Iterator<Item = &'static ConfigDef> {
    TABLES.into_iter().flat_map(|(_, table)| table)
}

/// Looks up a broker or controller key by name.
#[must_use]
pub fn key(name: &str) -> Option<&'static ConfigDef> {
    all().find(|def| def.name == name)
}

/// Classifies a key name. `None` if it is unknown.
pub(crate) fn lookup(name: &str) -> Option<KeyKind> {
    if let Some(def) = key(name) {
        return Some(KeyKind::Key(def));
    }
    if let Some((_, rest)) =
        name.strip_prefix("listener.name.").and_then(|rest| rest.split_once('.'))
    {
        // Between the listener's name and the key there may be a SASL mechanism.
        let def = all().find(|def| {
            rest.strip_suffix(def.name)
                .is_some_and(|front| front.is_empty() || front.ends_with('.'))
        });
        return def.map(KeyKind::ListenerOverride);
    }
    if name.starts_with("config.providers.") {
        return Some(KeyKind::ProviderSetting);
    }
    if name.starts_with(OPTION_PREFIX) {
        return Some(KeyKind::StoreOption);
    }
    if PLUGINS.iter().any(|prefix| name.starts_with(prefix)) {
        return Some(KeyKind::PluginSetting);
    }
    let removed = REMOVED.iter().find(|(prefix, _)| name.starts_with(prefix));
    removed.map(|(_, reason)| KeyKind::Removed(reason))
}

/// A key and its synonyms in other units, highest precedence first.
pub(crate) fn synonyms(name: &'static str) -> Vec<&'static str> {
    const SYNONYMS: [&[&str]; 3] = [
        &["log.roll.ms", "log.roll.hours"],
        &["log.roll.jitter.ms", "log.roll.jitter.hours"],
        &["log.retention.ms", "log.retention.minutes", "log.retention.hours"],
    ];
    // The scheduler interval is a setting of its own, and also this key's default.
    if name == "log.flush.interval.ms" {
        return vec![name, "log.flush.scheduler.interval.ms"];
    }
    SYNONYMS
        .iter()
        .find(|names| names.contains(&name))
        .map_or_else(|| vec![name], |names| names.to_vec())
}
