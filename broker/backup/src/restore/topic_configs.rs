//! The configs of a restored topic, from those in the backup.

use archive::{ConfigValue, Note, NoteKind};
use client::ConfigResource;
use metadata::config::{Layers, Overrides, default_replaces, describe_topic, topic_key};
use protocol::{
    TopicName,
    api::{
        describe_configs::{
            DescribeConfigsResourceResult, SOURCE_DYNAMIC_BROKER, SOURCE_DYNAMIC_DEFAULT_BROKER,
            SOURCE_STATIC_BROKER,
        },
        manage_restore::RestorableConfig,
    },
};

use super::target::Target;
use crate::Error;

/// The prefixes of the keys that name the source's brokers, or need its tiered storage.
const SOURCE_KEYS: [&str; 4] = [
    "follower.replication.throttled.",
    "leader.replication.throttled.",
    "local.retention.",
    "remote.",
];

/// The configs under which a topic deletes no record.
const KEEP_ALL: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("retention.bytes", "-1"), ("retention.ms", "-1")];

const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

/// The values that a topic inherits in the cluster. Empty if they cannot be read: a topic then gets all of its inherited
/// values as overrides.
pub(super) async fn cluster_defaults(target: &Target) -> Result<Overrides, Error> {
    let Some(broker) = target.cluster.brokers().pop() else { return Ok(Overrides::new()) };
    match target.admin.describe_configs(&ConfigResource::Broker(broker.id)).await {
        Ok(entries) => Ok(inherited_from(&entries)),
        Err(error) if error.is_authorization_failure() || error.is_retriable() => {
            Ok(Overrides::new())
        }
        Err(error) => Err(error.into()),
    }
}

fn inherited_from(broker_configs: &[DescribeConfigsResourceResult]) -> Overrides {
    let layer = |source: i8| -> Overrides {
        let entries = broker_configs.iter().filter(|entry| entry.config_source == source);
        entries.filter_map(|entry| Some((entry.name.clone(), entry.value.clone()?))).collect()
    };
    let entries = describe_topic(&Layers {
        topic: &Overrides::new(),
        dynamic_broker: &layer(SOURCE_DYNAMIC_BROKER),
        dynamic_cluster: &layer(SOURCE_DYNAMIC_DEFAULT_BROKER),
        static_broker: &layer(SOURCE_STATIC_BROKER),
        ..Layers::default()
    });
    entries.into_iter().filter_map(|entry| Some((entry.name, entry.value?))).collect()
}

/// The overrides of a restored topic, and a note for each value that it loses.
pub(super) fn translate(
    topic: &TopicName,
    stored: &[ConfigValue],
    replication_factor: i16,
    defaults: &Overrides,
) -> (Vec<RestorableConfig>, Vec<Note>) {
    let (mut configs, mut notes) = (Vec::new(), Vec::new());

    // The backup could not read them. The cluster's default retention would empty a topic that was compacted.
    if stored.is_empty() {
        for (name, value) in KEEP_ALL {
            configs.push(RestorableConfig { name: name.to_owned(), value: value.to_owned() });
        }
        let detail = "the backup lacks its configs, so it keeps all records until you set cleanup.policy and retention.ms";
        notes.push(Note::new(NoteKind::LeftOut, topic.as_str(), detail));
    }

    for ConfigValue { name, value, is_inherited } in stored {
        let is_default = |normal: &str| {
            defaults.get(name).is_some_and(|default| default_replaces(name, default, normal))
        };
        match normalized(name, value, replication_factor) {
            Ok(normal) if *is_inherited && is_default(&normal) => {}
            Ok(_) => configs.push(RestorableConfig { name: name.clone(), value: value.clone() }),
            Err(reason) => {
                let detail = format!("{name}={value} is not restored: {reason}");
                notes.push(Note::new(NoteKind::LeftOut, topic.as_str(), detail));
            }
        }
    }
    (configs, notes)
}

/// The value as DescribeConfigs shows it, or the reason to leave it out.
fn normalized(key: &str, text: &str, replication_factor: i16) -> Result<String, String> {
    if SOURCE_KEYS.iter().any(|prefix| key.starts_with(prefix)) {
        return Err("throttles and tiered storage belong to the old cluster".to_owned());
    }
    let def = topic_key(key).ok_or_else(|| "the key is unknown".to_owned())?;
    let value = def.parse(text).map_err(|error| error.to_string())?;
    if key == MIN_INSYNC_REPLICAS && value.number() > i64::from(replication_factor) {
        return Err(format!("the replication factor is {replication_factor}"));
    }
    Ok(value.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The overrides as `key=value`, and the number of notes. A key that ends in `*` is inherited.
    fn translated(stored: &[(&str, &str)], defaults: &Overrides) -> (Vec<String>, usize) {
        let config = |(name, value): &(&str, &str)| ConfigValue {
            name: name.trim_end_matches('*').to_owned(),
            value: (*value).to_owned(),
            is_inherited: name.ends_with('*'),
        };
        let stored: Vec<_> = stored.iter().map(config).collect();
        let (configs, notes) = translate(&"t".into(), &stored, 2, defaults);
        (configs.iter().map(|set| format!("{}={}", set.name, set.value)).collect(), notes.len())
    }

    #[test]
    fn inherited_value_is_set_only_if_the_cluster_has_another() {
        let stored = [
            ("retention.ms*", "604800000"),
            ("retention.bytes*", "-1"),
            ("cleanup.policy", "delete"),
        ];
        assert_eq!(translated(&stored, &inherited_from(&[])).0, ["cleanup.policy=delete"]);

        let one_hour = inherited_from(&[DescribeConfigsResourceResult {
            name: "log.retention.hours".to_owned(),
            value: Some("1".to_owned()),
            config_source: SOURCE_STATIC_BROKER,
            ..Default::default()
        }]);
        assert_eq!(
            translated(&stored, &one_hour).0,
            ["retention.ms=604800000", "cleanup.policy=delete"]
        );
        assert_eq!(translated(&stored, &Overrides::new()).0.len(), 3);
    }

    #[test]
    fn topic_with_unknown_configs_keeps_all_records() {
        let (configs, note_count) = translated(&[], &inherited_from(&[]));
        assert_eq!(configs, ["cleanup.policy=delete", "retention.bytes=-1", "retention.ms=-1"]);
        assert_eq!(note_count, 1);
    }

    #[test]
    fn each_lost_value_has_a_note() {
        let lost = [
            ("leader.replication.throttled.replicas", "*"),
            ("remote.storage.enable", "true"),
            ("local.retention.ms", "5"),
            ("min.insync.replicas", "3"),
            ("confluent.tier.enable", "true"),
            ("max.message.bytes", "many"),
        ];
        assert_eq!(translated(&lost, &Overrides::new()), (Vec::new(), lost.len()));

        let kept = translated(&[("min.insync.replicas", "2")], &Overrides::new());
        assert_eq!(kept, (vec!["min.insync.replicas=2".to_owned()], 0));
    }
}
