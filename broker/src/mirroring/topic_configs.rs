//! The configs of a mirror topic, from those of its source. No I/O.

use base::config::topic_config::with_layers;
use metadata::{
    ClusterImage, ConfigResource,
    config::{
        ConfigEntry, INHERITED_KEYS, Layers, MirrorConfig, Overrides, REMOTE_STORAGE_ENABLE,
        SourceValue, TopicConfig, default_replaces, describe_topic, topic_key, translate_configs,
    },
};
use protocol::{
    TopicName,
    api::{
        describe_configs::{DescribeConfigsResourceResult, SOURCE_TOPIC},
        manage_mirror::MirrorConfigEntry,
    },
};

use super::{Mirror, Problem, problem};

/// The starts of the keys of tiered storage.
const TIERED_KEY_STARTS: [&str; 2] = ["local.retention.", "remote."];

/// For time and for size: the total retention, the local one, and the lag of the copy to the object store.
const LIMIT_KEYS: [[&str; 3]; 2] = [
    ["retention.ms", "local.retention.ms", "remote.copy.lag.ms"],
    ["retention.bytes", "local.retention.bytes", "remote.copy.lag.bytes"],
];

/// Special values of the local retention, and of the copy's lag.
const UNLIMITED: i64 = -1;
const FOLLOWS_RETENTION: &str = "-2";
const FOLLOWS_LOCAL_RETENTION: &str = "-1";

/// The changes that give a topic its source's configs.
#[derive(Default)]
pub(super) struct Changes {
    pub(super) entries: Vec<MirrorConfigEntry>,
    /// The number of the source's values that the topic then has as overrides.
    pub(super) copied: usize,
    /// The keys that are not copied, and have another value here.
    pub(super) left_out: Vec<String>,
    /// Of the values that this cluster refuses.
    pub(super) problems: Vec<Problem>,
}

pub(super) fn changes(
    mirror: &Mirror,
    image: &ClusterImage,
    topic: &TopicName,
    described: &[DescribeConfigsResourceResult],
) -> Changes {
    let current = image.configs().of(&ConfigResource::topic(topic.as_str()));
    with_layers(&mirror.context.config, image, topic.as_str(), |layers| {
        changes_from(&mirror.config, &Layers { topic: current, ..*layers }, described)
    })
}

fn changes_from(
    config: &MirrorConfig,
    layers: &Layers<'_>,
    described: &[DescribeConfigsResourceResult],
) -> Changes {
    let defaults = describe_topic(&Layers { topic: &Overrides::new(), ..*layers });
    let (mut wanted, mut result) = (Overrides::new(), Changes::default());
    let source = described.iter().map(|it| {
        (
            it.name.clone(),
            SourceValue { value: it.value.clone(), is_override: it.config_source == SOURCE_TOPIC },
        )
    });

    for (key, SourceValue { value, is_override }) in translate_configs(source.collect()) {
        let Some(text) =
            value.as_ref().filter(|_| is_override || INHERITED_KEYS.contains(&key.as_str()))
        else {
            continue;
        };
        let Some(def) = topic_key(&key)
            .filter(|_| config.copies_config(&key) && !config.overrides_config(&key))
        else {
            let local = config.topic_configs.get(&key).or_else(|| layers.topic.get(&key));
            let local = local.or_else(|| defaults.iter().find(|it| it.name == key)?.value.as_ref());
            result.left_out.extend((local != Some(text)).then_some(key));
            continue;
        };
        match def.parse(text).map(|value| value.to_string()) {
            Ok(value) => {
                let is_default = defaults
                    .iter()
                    .find(|entry| entry.name == def.name)
                    .and_then(|entry| entry.value.as_deref())
                    .is_some_and(|default| default_replaces(def.name, default, &value));
                if is_override || !is_default {
                    wanted.insert(key, value);
                }
            }
            Err(error) => {
                result.left_out.push(key);
                result.problems.push(problem(
                format!("a config of the source is not copied: {error}"),
                format!(
                    "change it in the source, or give ALL of the mirror's topics a value with `ottla mirror alter NAME --topic-config \
                     {}=VALUE`",
                    def.name
 ), ));
            }
        }
    }

    result.copied = wanted.len();
    wanted.extend(config.topic_configs.clone());
    if TopicConfig::resolve(&Layers { topic: &wanted, ..*layers }).cleanup_policy.compact {
        wanted.retain(|key, _| !is_tiered_key(key));
    }
    fit_local_limits(&mut wanted, layers.topic, &defaults);

    let normalized =
        |key: &str, text: &String| topic_key(key)?.parse(text).ok().map(|it| it.to_string());
    let differs = |key: &str, value: &String| {
        layers
            .topic
            .get(key)
            .is_none_or(|current| normalized(key, current) != normalized(key, value))
    };
    let set = wanted.iter().filter(|(key, value)| differs(key, value));
    let removed =
        layers.topic.keys().filter(|key| config.copies_config(key) && !wanted.contains_key(*key));
    let changes =
        set.map(|(key, value)| (key, Some(value.clone()))).chain(removed.map(|key| (key, None)));

    Changes {
        entries: changes
            .map(|(key, value)| MirrorConfigEntry { name: key.clone(), value })
            .collect(),
        ..result
    }
}

/// One local retention serves all topics of a mirror, and a topic with a shorter total retention would be refused.
/// Such a topic's local limits follow its retention instead.
fn fit_local_limits(wanted: &mut Overrides, current: &Overrides, defaults: &[ConfigEntry]) {
    if !wanted.get(REMOTE_STORAGE_ENABLE).is_some_and(|it| it.trim().eq_ignore_ascii_case("true")) {
        return;
    }

    let number = |wanted: &Overrides, key: &str| -> Option<i64> {
        let own = current.get(key).filter(|_| is_tiered_key(key));
        let default = || defaults.iter().find(|entry| entry.name == key)?.value.as_ref();
        wanted.get(key).or(own).or_else(default)?.trim().parse().ok()
    };
    for [total, local, copy_lag] in LIMIT_KEYS {
        let Some(limit) = number(wanted, total).filter(|limit| *limit >= 0) else { continue };

        if number(wanted, local).is_some_and(|value| value == UNLIMITED || value > limit) {
            wanted.insert(local.to_owned(), FOLLOWS_RETENTION.to_owned());
        }
        if number(wanted, copy_lag).is_some_and(|value| value > limit) {
            wanted.insert(copy_lag.to_owned(), FOLLOWS_LOCAL_RETENTION.to_owned());
        }
    }
}

fn is_tiered_key(key: &str) -> bool {
    TIERED_KEY_STARTS.iter().any(|start| key.starts_with(start))
}

#[cfg(test)]
mod tests {
    use protocol::api::describe_configs::SOURCE_STATIC_BROKER;

    use super::*;

    /// The changes as `key=value` or `key`. A source's key that ends in `*` is inherited.
    fn changes(
        mirror: &[(&str, &str)],
        local: &[(&str, &str)],
        source: &[(&str, &str)],
    ) -> (Vec<String>, usize) {
        let entry = |(name, value): &(&str, &str)| MirrorConfigEntry {
            name: (*name).to_owned(),
            value: Some((*value).to_owned()),
        };
        let keys: Vec<_> = [("bootstrap.servers", "a:1")].iter().chain(mirror).map(entry).collect();
        let local: Overrides =
            local.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect();
        let describe = |(name, value): &(&str, &str)| DescribeConfigsResourceResult {
            name: name.trim_end_matches('*').to_owned(),
            value: Some((*value).to_owned()),
            config_source: if name.ends_with('*') { SOURCE_STATIC_BROKER } else { SOURCE_TOPIC },
            ..Default::default()
        };
        let described: Vec<_> = source.iter().map(describe).collect();
        let layers = Layers { topic: &local, ..Layers::default() };
        let Changes { entries: changes, problems, .. } =
            changes_from(&MirrorConfig::parse(&keys).unwrap(), &layers, &described);
        let text = |it: MirrorConfigEntry| {
            it.value.map_or_else(|| it.name.clone(), |value| format!("{}={value}", it.name))
        };
        (changes.into_iter().map(text).collect(), problems.len())
    }

    #[test]
    fn overrides_and_inherited_retention_are_copied_but_not_the_clusters_keys() {
        let source = [
            ("segment.ms", "60000"),
            ("retention.ms*", "-1"),
            ("retention.bytes*", "-1"),
            ("segment.bytes*", "2000000"),
            ("min.insync.replicas", "3"),
            ("remote.storage.enable", "true"),
            ("confluent.tier.enable", "true"),
            ("max.message.bytes", "many"),
        ];
        let (changes, problems) = changes(&[], &[], &source);
        assert_eq!(
            (changes, problems),
            (vec!["retention.ms=-1".into(), "segment.ms=60000".into()], 1)
        );
    }

    #[test]
    fn removed_override_follows_and_a_local_key_stays() {
        let local = [("segment.ms", "60000"), ("retention.ms", "5"), ("min.insync.replicas", "2")];
        assert_eq!(changes(&[], &local, &[("retention.ms", "5")]).0, ["segment.ms"]);
    }

    #[test]
    fn local_retention_follows_a_shorter_total_retention() {
        let tiered = ("mirror.topic.config.remote.storage.enable", "true");
        let mirror = [tiered, ("mirror.topic.config.local.retention.ms", "600")];
        let short = changes(&mirror, &[], &[("retention.ms", "100")]).0;
        assert_eq!(
            short,
            ["local.retention.ms=-2", "remote.storage.enable=true", "retention.ms=100"]
        );

        let local = [("local.retention.ms", "-2"), ("remote.storage.enable", "true")];
        let raised = changes(&mirror, &local, &[("retention.ms", "900")]).0;
        assert_eq!(raised, ["local.retention.ms=600", "retention.ms=900"]);
    }

    #[test]
    fn mirrors_own_configs_win_and_a_compacted_topic_is_not_tiered() {
        let mirror = [
            ("mirror.topic.config.remote.storage.enable", "true"),
            ("mirror.topic.config.segment.ms", "7"),
        ];
        assert_eq!(
            changes(&mirror, &[], &[("segment.ms", "9")]).0,
            ["remote.storage.enable=true", "segment.ms=7"]
        );
        assert_eq!(
            changes(&mirror, &[], &[("cleanup.policy", "compact")]).0,
            ["cleanup.policy=compact", "segment.ms=7"]
        );
    }
}
