//! A broker's configuration as DescribeConfigs reports it.

use std::collections::BTreeSet;

use metadata::config::{
    ConfigDef, ConfigEntry, ConfigSource, ConfigType, Layers, Overrides, SynonymEntry, Update,
    listener_limit_key, listener_tls_key,
};

use super::keys;

/// The keys that Kafka describes only while they are set. Cruise Control waits for a throttle that it
/// has removed to disappear.
const WITHOUT_DESCRIBED_DEFAULT: [&str; 5] = [
    "allow.everyone.if.no.acl.found",
    "follower.replication.throttled.rate",
    "leader.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
    "super.users",
];

/// Describes every public key of one broker, sorted by name.
#[must_use]
pub fn describe_broker(layers: &Layers<'_>) -> Vec<ConfigEntry> {
    let layers = &Layers { static_broker: &with_both_ids(layers.static_broker), ..*layers };
    let mut entries: Vec<ConfigEntry> = keys::all()
        .filter(|def| !def.internal)
        .filter_map(|def| {
            let synonyms = synonyms(def, layers);
            let is_absent = synonyms.is_empty() && WITHOUT_DESCRIBED_DEFAULT.contains(&def.name);
            let own = synonyms.first().and_then(|effective| effective.value.clone());
            (!is_absent).then(|| entry(def, own, synonyms))
        })
        .collect();
    let sources = [layers.dynamic_broker, layers.dynamic_cluster, layers.static_broker];
    let set: BTreeSet<_> = sources.into_iter().flat_map(|source| source.keys()).collect();
    let unknown = set.into_iter().filter(|name| keys::key(name).is_none());
    entries.extend(unknown.map(|name| unknown_entry(name, layers)));
    entries.sort_by(|a, b| a.name.cmp(&b.name));
    entries
}

/// Describes the cluster-wide dynamic defaults, sorted by name.
#[must_use]
pub fn describe_cluster_default(layers: &Layers<'_>) -> Vec<ConfigEntry> {
    layers
        .dynamic_cluster
        .iter()
        .map(|(name, value)| {
            let Some(def) = keys::key(name) else {
                let dynamic_cluster = layers.dynamic_cluster;
                return unknown_entry(name, &Layers { dynamic_cluster, ..Layers::default() });
            };
            let mut synonyms = synonyms(def, layers);
            synonyms.retain(|synonym| synonym.source == ConfigSource::DynamicDefaultBroker);
            entry(def, (!def.is_sensitive()).then(|| value.clone()), synonyms)
        })
        .collect()
}

/// `node.id` and `broker.id` both have the node's id, whichever is set.
fn with_both_ids(settings: &Overrides) -> Overrides {
    const KEYS: [&str; 2] = ["node.id", "broker.id"];
    let id = KEYS.iter().find_map(|key| settings.get(*key));
    let ids = KEYS.iter().filter_map(|key| Some(((*key).to_owned(), id?.clone())));
    settings.clone().into_iter().chain(ids).collect()
}

/// The sources that set a key, starting at the first that uses this exact name. A synonym with
/// higher precedence is left out, because its value may be in another unit.
fn synonyms(def: &'static ConfigDef, layers: &Layers<'_>) -> Vec<SynonymEntry> {
    let default =
        |name| keys::key(name)?.default.filter(|_| !WITHOUT_DESCRIBED_DEFAULT.contains(&name));
    let names: Vec<_> =
        keys::synonyms(def.name).into_iter().map(|name| (name, default(name))).collect();
    layers.broker_synonyms(def.name, &names, def.is_sensitive())
}

fn entry(
    def: &'static ConfigDef,
    value: Option<String>,
    synonyms: Vec<SynonymEntry>,
) -> ConfigEntry {
    ConfigEntry {
        name: def.name.to_owned(),
        value: value.map(|text| def.parse(&text).map_or(text, |value| value.to_string())),
        source: synonyms.first().map_or(ConfigSource::Default, |effective| effective.source),
        is_sensitive: def.is_sensitive(),
        is_read_only: def.update == Update::ReadOnly,
        synonyms,
        kind: def.kind,
        documentation: def.doc(),
    }
}

/// A key that isn't in the tables. Unless it is a listener's connection limit or TLS key, it is
/// sensitive, as in Kafka, since it may be a password.
fn unknown_entry(name: &str, layers: &Layers<'_>) -> ConfigEntry {
    if let Some(def) =
        listener_limit_key(name).or_else(|| listener_tls_key(name)).and_then(keys::key)
    {
        let synonyms = layers.broker_synonyms(name, &[(name, None)], def.is_sensitive());
        let value = synonyms.first().and_then(|effective| effective.value.clone());
        return ConfigEntry { name: name.to_owned(), ..entry(def, value, synonyms) };
    }
    let synonyms = layers.broker_synonyms(name, &[(name, None)], true);
    ConfigEntry {
        name: name.to_owned(),
        value: None,
        source: synonyms.first().map_or(ConfigSource::Default, |effective| effective.source),
        is_sensitive: true,
        is_read_only: true,
        synonyms,
        kind: ConfigType::Unknown,
        documentation: "",
    }
}
