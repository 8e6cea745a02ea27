//! The topic keys of tiered storage: their effective values, and Kafka's rules for combining them
//! (KIP-405, KIP-950, KIP-1241).

use super::{ConfigValue, InvalidConfig, Layers, Overrides, TopicConfig, topic_key};

/// The topic key that enables tiering.
pub const REMOTE_STORAGE_ENABLE: &str = "remote.storage.enable";

const SYSTEM_ENABLE: &str = "remote.log.storage.system.enable";

/// The value of `local.retention.*` that stands for `retention.*`.
const FOLLOWS_RETENTION: i64 = -2;

/// The value of `remote.copy.lag.*` that stands for the local retention.
const FOLLOWS_LOCAL_RETENTION: i64 = -1;

/// The effective tiering configuration of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RemoteConfig {
    /// `remote.storage.enable`.
    pub is_enabled: bool,
    /// Whether the remote log is only read and expired.
    pub is_copy_disabled: bool,
    /// Whether tiering may be disabled, which deletes the remote log.
    pub deletes_on_disable: bool,
    /// The age at which a copied segment leaves the local log. `None` means unlimited.
    pub local_retention_ms: Option<i64>,
    /// The size above which copied segments leave the local log. `None` means unlimited.
    pub local_retention_bytes: Option<u64>,
    /// The age at which a segment is copied. `None` means never by age.
    pub copy_lag_ms: Option<i64>,
    /// The size of the later segments at which a segment is copied. `None` means never by size.
    pub copy_lag_bytes: Option<u64>,
}

impl RemoteConfig {
    pub(super) fn resolve(value: &impl Fn(&str) -> ConfigValue) -> Self {
        let is_copy_disabled = value("remote.log.copy.disable").boolean();
        let [ms, bytes] = [TIME, SIZE].map(|keys| Limits::read(keys, value));
        // Without copying, the local log is the only tier of new records.
        let local = |limits: &Limits| match is_copy_disabled {
            true => limits.retention,
            false => limits.effective_local(),
        };
        Self {
            is_enabled: value(REMOTE_STORAGE_ENABLE).boolean(),
            is_copy_disabled,
            deletes_on_disable: value("remote.log.delete.on.disable").boolean(),
            local_retention_ms: Some(local(&ms)).filter(|ms| *ms >= 0),
            local_retention_bytes: u64::try_from(local(&bytes)).ok(),
            copy_lag_ms: Some(ms.effective_copy_lag()).filter(|ms| *ms >= 0),
            copy_lag_bytes: u64::try_from(bytes.effective_copy_lag()).ok(),
        }
    }
}

/// Checks the rules of a topic that enables tiering.
pub(super) fn validate(layers: &Layers<'_>, config: &TopicConfig) -> Result<(), InvalidConfig> {
    if !config.remote.is_enabled {
        return Ok(());
    }
    if !is_system_enabled(layers.static_broker) {
        return Err(InvalidConfig::RemoteStorageSystemDisabled);
    }
    if config.cleanup_policy.compact {
        return Err(InvalidConfig::CompactedRemoteLog);
    }
    validate_remote_limits(layers)?;
    match Limits::of(layers).iter().find(|it| it.effective_local() != it.retention) {
        Some(Limits { keys, .. }) if config.remote.is_copy_disabled => {
            Err(InvalidConfig::LocalRetentionWithoutCopy {
                local: keys.local,
                total: keys.retention,
            })
        }
        _ => Ok(()),
    }
}

/// Checks that the copy lag fits the local retention, and that the total one. Without tiered storage
/// these keys have no effect, and take any values.
pub(crate) fn validate_remote_limits(layers: &Layers<'_>) -> Result<(), InvalidConfig> {
    if !is_system_enabled(layers.static_broker) {
        return Ok(());
    }
    let limits = Limits::of(layers);
    limits.iter().try_for_each(Limits::check_local_retention)?;
    limits.iter().try_for_each(Limits::check_copy_lag)
}

/// Whether `is_changed` holds for a broker key that [`validate_remote_limits`] depends on.
pub(crate) fn affects_remote_limits(is_changed: impl Fn(&str) -> bool) -> bool {
    let keys =
        [TIME, SIZE].into_iter().flat_map(|keys| [keys.retention, keys.local, keys.copy_lag]);
    keys.filter_map(topic_key).flat_map(|def| def.synonyms).any(|synonym| is_changed(synonym.0))
}

fn is_system_enabled(static_config: &Overrides) -> bool {
    static_config.get(SYSTEM_ENABLE).is_some_and(|text| text.trim().eq_ignore_ascii_case("true"))
}

/// The keys of one dimension, time or size.
#[derive(Clone, Copy)]
struct Keys {
    retention: &'static str,
    local: &'static str,
    copy_lag: &'static str,
}

const TIME: Keys =
    Keys { retention: "retention.ms", local: "local.retention.ms", copy_lag: "remote.copy.lag.ms" };

const SIZE: Keys = Keys {
    retention: "retention.bytes",
    local: "local.retention.bytes",
    copy_lag: "remote.copy.lag.bytes",
};

/// The values of [`Keys`], as configured.
struct Limits {
    keys: Keys,
    retention: i64,
    local: i64,
    copy_lag: i64,
}

impl Limits {
    fn of(layers: &Layers<'_>) -> [Self; 2] {
        let value = |name: &str| {
            let def = topic_key(name).expect("the key is in TOPIC_KEYS");
            layers.topic_value(def).expect("these keys have a default")
        };
        [SIZE, TIME].map(|keys| Self::read(keys, &value))
    }

    fn read(keys: Keys, value: &impl Fn(&str) -> ConfigValue) -> Self {
        let [retention, local, copy_lag] =
            [keys.retention, keys.local, keys.copy_lag].map(|key| value(key).number());
        Self { keys, retention, local, copy_lag }
    }

    fn effective_local(&self) -> i64 {
        if self.local == FOLLOWS_RETENTION { self.retention } else { self.local }
    }

    fn effective_copy_lag(&self) -> i64 {
        match self.copy_lag {
            FOLLOWS_LOCAL_RETENTION => self.effective_local(),
            lag => lag,
        }
    }

    /// `retention.*` covers both tiers, so the local one cannot keep more.
    fn check_local_retention(&self) -> Result<(), InvalidConfig> {
        let (key, total) = (self.keys.retention, self.retention);
        let reason = match self.effective_local() {
            _ if total < 0 => return Ok(()),
            ..0 => format!("Value must not be -1 as {key} value is set as {total}."),
            local if local > total => {
                format!("Value must not be more than {key} property value: {total}")
            }
            _ => return Ok(()),
        };
        Err(invalid(self.keys.local, self.local, reason))
    }

    /// A segment has to be copied before local retention can delete it.
    fn check_copy_lag(&self) -> Result<(), InvalidConfig> {
        let (key, local) = (self.keys.local, self.effective_local());
        if local < 0 || self.copy_lag <= local {
            return Ok(());
        }
        let reason = format!("Value must not exceed {key} (effective value: {local})");
        Err(invalid(self.keys.copy_lag, self.copy_lag, reason))
    }
}

fn invalid(name: &str, value: i64, reason: String) -> InvalidConfig {
    InvalidConfig::Value { name: name.to_owned(), value: value.to_string(), reason }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::validate_topic;

    fn overrides(text: &str) -> Overrides {
        let pair = |word: &str| word.split_once('=').map(|(key, value)| (key.into(), value.into()));
        text.split_whitespace().filter_map(pair).collect()
    }

    /// The local retention and the copy lag, each by time and by size.
    fn limits(topic: &str, broker: &str) -> [(Option<i64>, Option<u64>); 2] {
        let (topic, static_broker) = (&overrides(topic), &overrides(broker));
        let it = TopicConfig::resolve(&Layers { topic, static_broker, ..Layers::default() }).remote;
        [(it.local_retention_ms, it.local_retention_bytes), (it.copy_lag_ms, it.copy_lag_bytes)]
    }

    fn validate(is_enabled: bool, topic: &str) -> Result<(), String> {
        let topic = &overrides(&format!("{REMOTE_STORAGE_ENABLE}={is_enabled} {topic}"));
        let static_broker = &overrides(&format!("{SYSTEM_ENABLE}=true"));
        let layers = Layers { topic, static_broker, ..Layers::default() };
        validate_topic(&layers).map_err(|error| error.to_string())
    }

    #[test]
    fn special_values_follow_the_enclosing_limit() {
        assert_eq!(limits("", ""), [(Some(604_800_000), None), (Some(0), None)]);
        let total = "retention.ms=9 retention.bytes=8 remote.copy.lag.ms=-1";
        assert_eq!(limits(total, ""), [(Some(9), Some(8)); 2]);
        let defaults = "log.local.retention.ms=5 log.local.retention.bytes=4";
        assert_eq!(limits(total, defaults), [(Some(5), Some(4)); 2]);
        let unlimited = "retention.ms=-1 local.retention.ms=-1 remote.copy.lag.ms=-1";
        assert_eq!(
            limits(unlimited, "log.remote.copy.lag.bytes=3"),
            [(None, None), (None, Some(3))]
        );
        let read_only = format!("{total} remote.log.copy.disable=true");
        assert_eq!(limits(&read_only, defaults)[0], (Some(9), Some(8)));
    }

    #[test]
    fn consistent_keys_are_accepted() {
        for topic in [
            "cleanup.policy=",
            "retention.ms=5 local.retention.ms=5 remote.copy.lag.ms=5",
            "retention.ms=-1 local.retention.ms=-1 remote.copy.lag.ms=99",
            "retention.bytes=-7 local.retention.bytes=99 remote.copy.lag.bytes=99",
            "retention.ms=0 retention.bytes=0",
            "remote.log.copy.disable=true retention.bytes=5 local.retention.bytes=5",
        ] {
            assert_eq!(validate(true, topic), Ok(()), "{topic}");
        }
    }

    #[test]
    fn conflicting_keys_are_refused_only_in_a_tiered_topic() {
        for (topic, part) in [
            ("cleanup.policy=compact", "only supports"),
            ("cleanup.policy=delete,compact", "only supports"),
            ("local.retention.ms=-1", "must not be -1 as retention.ms value is set as 604800000"),
            ("retention.bytes=5 local.retention.bytes=-1", "must not be -1 as retention.bytes"),
            ("retention.ms=5 local.retention.ms=6", "more than retention.ms property value: 5"),
            ("retention.bytes=5 local.retention.bytes=6", "more than retention.bytes"),
            ("retention.ms=5 remote.copy.lag.ms=6", "local.retention.ms (effective value: 5)"),
            ("local.retention.bytes=5 remote.copy.lag.bytes=6", "exceed local.retention.bytes"),
            ("remote.log.copy.disable=true local.retention.ms=5", "and `retention.ms`"),
            ("remote.log.copy.disable=true local.retention.bytes=5", "and `retention.bytes`"),
        ] {
            let message = validate(true, topic).unwrap_err();
            assert!(message.contains(part), "{topic}: {message}");
            assert_eq!(validate(false, topic), Ok(()), "{topic}");
        }
    }
}
