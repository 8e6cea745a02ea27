//! A topic's effective configuration on this broker. Topic overrides take precedence over dynamic
//! broker defaults, and those over the static configuration.

use metadata::{
    ClusterImage, ConfigResource, MetadataVersion, Topic,
    config::{ConfigEntry, ConfigSource, Layers, TopicConfig, describe_topic},
    dead_letter_retention_ms, replication,
};

use crate::config::BrokerConfig;

const RETENTION_MS: &str = "retention.ms";

/// The topic's effective configuration. While a disaster recovery is open it deletes nothing,
/// because the recovered settings may be older than the ones that the records were kept under.
pub fn resolve(config: &BrokerConfig, image: &ClusterImage, topic: &str) -> TopicConfig {
    let mut resolved = with_layers(config, image, topic, TopicConfig::resolve);
    let topic_id = image.topics().get(topic).map(|topic| topic.id);
    resolved.remote_log = topic_id.and_then(|id| image.remote_logs().active(id)).cloned();
    // The controller refuses the combination, but cannot see this broker's static default.
    resolved.cleanup_policy.compact &= resolved.remote_log.is_none();
    if resolved.remote_log.is_some() {
        resolved.retention_hold_ms = 0;
    }
    if let Some(source) = retention_source(config, image, topic) {
        resolved.retention_ms = dead_letter_retention_ms(&source);
    }

    resolved.mirror = topic_id.and_then(|id| image.mirrors().topic(id)).cloned();
    resolved.ages_from_arrival = image.ages_from_arrival(&config.static_overrides);
    resolved.retention_trash_ms = image.retention_trash_ms(&config.static_overrides);

    // After a rollback, the last release would trust a log that it no longer syncs.
    resolved.is_synced |= image.is_always_synced(topic);
    resolved.elections_rely_on_syncs |=
        resolved.is_synced && image.metadata_version() >= MetadataVersion::CURRENT;

    // A mirror notices a lowered retention of its source by the configs that it copies.
    if resolved.mirror.as_ref().is_some_and(|state| !state.is_stopped && !state.is_restore()) {
        resolved.source_retention_ms = resolved.retention_ms;
        resolved.source_retention_bytes = resolved.retention_bytes;
    }
    // A mirror deletes records when its source does, and an unfinished restore deletes none.
    if image.recovery().is_open || resolved.mirror.as_ref().is_some_and(|it| !it.is_stopped) {
        (resolved.retention_ms, resolved.retention_bytes) = (None, None);
    }

    // `delete.retention.ms` must not pass for a tombstone before any consumer can read it.
    if resolved.mirror.as_ref().is_some_and(|state| state.is_restoring()) {
        (resolved.min_compaction_lag_ms, resolved.max_compaction_lag_ms) = (i64::MAX, i64::MAX);
    }
    if image.recovery().is_open {
        (resolved.remote.local_retention_ms, resolved.remote.local_retention_bytes) = (None, None);
        (resolved.min_compaction_lag_ms, resolved.max_compaction_lag_ms) = (i64::MAX, i64::MAX);
    }

    resolved
}

/// The topic's configuration for DescribeConfigs, sorted by key.
pub fn describe(config: &BrokerConfig, image: &ClusterImage, topic: &str) -> Vec<ConfigEntry> {
    let mut entries = with_layers(config, image, topic, describe_topic);
    let factor = image.topics().get(topic).map_or(1, Topic::replication_factor_max);
    replication::describe_defaults(&mut entries, factor);

    if let Some(source) = retention_source(config, image, topic)
        && let Some(entry) = entries.iter_mut().find(|entry| entry.name == RETENTION_MS)
    {
        entry.value = Some(dead_letter_retention_ms(&source).unwrap_or(-1).to_string());
        entry.source = ConfigSource::Default;
        entry.synonyms.clear();
    }
    entries
}

/// The configuration of the source of a dead-letter topic that sets no retention of its own.
fn retention_source(
    config: &BrokerConfig,
    image: &ClusterImage,
    topic: &str,
) -> Option<TopicConfig> {
    let source = image.dead_letter_source(topic)?;
    let is_unset = image.configs().get(&ConfigResource::topic(topic), RETENTION_MS).is_none();
    if !is_unset {
        return None;
    }

    // The source's absence is no reason to remove letters that it has kept so far.
    let mut resolved = with_layers(config, image, source, TopicConfig::resolve);
    resolved.retention_ms = resolved.retention_ms.filter(|_| image.topics().get(source).is_some());
    Some(resolved)
}

/// Calls `call` with the topic's configuration layers on this broker.
pub fn with_layers<T>(
    config: &BrokerConfig,
    image: &ClusterImage,
    topic: &str,
    call: impl FnOnce(&Layers<'_>) -> T,
) -> T {
    call(&Layers {
        topic: image.configs().of(&ConfigResource::topic(topic)),
        dynamic_broker: image.configs().of(&ConfigResource::broker(config.node_id)),
        dynamic_cluster: image.configs().of(&ConfigResource::every_broker()),
        static_cluster: image.configs().static_cluster(),
        static_broker: &config.static_overrides,
    })
}

#[cfg(test)]
mod tests {
    use metadata::record::{
        ConfigRecord, FeatureLevelRecord, MirrorTopicRecord, RecoveryRecord, RemoteLogRecord,
        TopicRecord,
    };
    use protocol::Uuid;

    use super::*;
    use crate::config::Sources;

    #[test]
    fn tiered_topic_is_never_compacted_and_keeps_its_local_log_during_a_recovery() {
        let mut config = BrokerConfig::load(&Sources::default()).unwrap().config;
        config.static_overrides.insert("log.cleanup.policy".into(), "delete,compact".into());
        let (mut image, topic_id) = (ClusterImage::default(), Uuid([1; 16]));
        image.replay(&TopicRecord { name: "t".into(), topic_id }.into());
        let untiered = resolve(&config, &image, "t");
        assert!(untiered.remote_log.is_none() && untiered.cleanup_policy.compact);

        image.replay(&RemoteLogRecord { topic_id, ..RemoteLogRecord::default() }.into());
        let tiered = resolve(&config, &image, "t");
        assert!(tiered.remote_log.is_some() && !tiered.cleanup_policy.compact);
        assert!(tiered.remote.local_retention_ms.is_some());

        image.replay(&RecoveryRecord { is_open: true, ..RecoveryRecord::default() }.into());
        assert_eq!(resolve(&config, &image, "t").remote.local_retention_ms, None);
    }

    #[test]
    fn dead_letters_stay_as_long_as_their_source_does_now() {
        const LETTERS: &str = "__jobs.dead-letters";
        const ORPHAN: &str = "__gone.dead-letters";
        let config = BrokerConfig::load(&Sources::default()).unwrap().config;
        let mut image = ClusterImage::default();
        image.replay(&TopicRecord { name: "jobs".into(), topic_id: Uuid([1; 16]) }.into());
        let mut retention_after = |topic: &str, name: &str, value: &str| {
            let record = ConfigRecord {
                resource_type: ConfigResource::topic(topic).kind.code(),
                resource_name: topic.to_owned(),
                name: name.to_owned(),
                value: Some(value.to_owned()),
            };
            image.replay(&record.into());

            let resolved = resolve(&config, &image, LETTERS).retention_ms.unwrap_or(-1);
            let mut described = describe(&config, &image, LETTERS).into_iter();
            let entry = described.find(|entry| entry.name == RETENTION_MS).unwrap();
            assert_eq!(entry.value, Some(resolved.to_string()));
            resolved
        };

        assert_eq!(retention_after(LETTERS, "ottla.dead.letter.source", "jobs"), 2_592_000_000);
        assert_eq!(retention_after("jobs", RETENTION_MS, "9000000000"), 9_000_000_000);
        assert_eq!(retention_after("jobs", RETENTION_MS, "-1"), -1);
        assert_eq!(retention_after(LETTERS, RETENTION_MS, "5"), 5);

        retention_after(ORPHAN, "ottla.dead.letter.source", "gone");
        assert_eq!(resolve(&config, &image, ORPHAN).retention_ms, None);
    }

    #[test]
    fn only_our_own_key_opts_out_of_syncing_and_never_for_an_internal_topic() {
        let synced_with = |key: &str, value: &str| {
            let mut config = BrokerConfig::load(&Sources::default()).unwrap().config;
            config.static_overrides.insert(key.to_owned(), value.to_owned());
            ["t", "__consumer_offsets", "_schemas"]
                .map(|topic| resolve(&config, &ClusterImage::default(), topic).is_synced)
        };

        assert_eq!(synced_with("log.flush.interval.messages", "10000"), [true; 3]);
        assert_eq!(synced_with("ottla.log.sync.enable", "false"), [false, true, true]);
    }

    #[test]
    fn elections_rely_on_default_syncs_only_from_the_current_level() {
        let config = BrokerConfig::load(&Sources::default()).unwrap().config;
        let relies_at = |level: MetadataVersion| {
            let mut image = ClusterImage::default();
            image.replay(&FeatureLevelRecord::new(MetadataVersion::FEATURE, level.level()).into());
            resolve(&config, &image, "t").elections_rely_on_syncs
        };

        assert!(!relies_at(MetadataVersion::PREVIOUS) && relies_at(MetadataVersion::CURRENT));
    }

    #[test]
    fn restored_topic_is_compacted_only_once_it_is_open() {
        let config = BrokerConfig::load(&Sources::default()).unwrap().config;
        let (mut image, topic_id) = (ClusterImage::default(), Uuid([1; 16]));
        image.replay(&TopicRecord { name: "t".into(), topic_id }.into());

        for (is_stopped, lag_ms) in [(false, i64::MAX), (true, 0)] {
            let mirror = format!("{}t", MirrorTopicRecord::RESTORE_PREFIX);
            image.replay(
                &MirrorTopicRecord { topic_id, mirror, is_stopped, ..Default::default() }.into(),
            );
            assert_eq!(resolve(&config, &image, "t").min_compaction_lag_ms, lag_ms);
        }
    }
}
