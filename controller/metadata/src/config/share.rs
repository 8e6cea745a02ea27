//! The effective settings of a share group (KIP-932) on one broker.

use std::time::Duration;

use jiff::{Span, SpanRelativeTo};

use super::{
    ConfigEntry, ConfigValue, InvalidConfig, Layers,
    group::{BoundedKey, bounded_key, group_key},
};
use crate::{ClusterImage, Feature, MetadataVersion};

const SESSION_TIMEOUT: BoundedKey = bounded_key!("share", "session.timeout.ms", 45_000, 60_000);
const HEARTBEAT_INTERVAL: BoundedKey = bounded_key!("share", "heartbeat.interval.ms", 5000, 15_000);
const ASSIGNMENT_INTERVAL: BoundedKey = bounded_key!("share", "assignment.interval.ms", 0, 15_000);
const LOCK_DURATION: BoundedKey = bounded_key!("share", "record.lock.duration.ms", 15_000, 60_000);
const DELIVERY_COUNT_LIMIT: BoundedKey = bounded_key!("share", "delivery.count.limit", 2, 10);
const RECORD_LOCKS: BoundedKey = bounded_key!("share", "partition.max.record.locks", 100, 4000);

const OFFSET_RESET: &str = "share.auto.offset.reset";
const DEAD_LETTER_TOPIC: &str = "errors.deadletterqueue.topic.name";
const COPY_RECORD: &str = "errors.deadletterqueue.copy.record.enable";

/// The broker key that, if `false`, leaves a group without dead letters unless it names a topic.
const AUTOMATIC_DEAD_LETTERS: &str = "ottla.group.share.dead.letters.enable";

/// The level of `share.version` that enables dead letters (KIP-1191).
const DEAD_LETTERS_FROM: i16 = 2;

/// Where a share group's rejected and exhausted records go.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeadLetterTopic {
    /// The topic that the brokers create for the record's topic.
    Automatic,
    /// `errors.deadletterqueue.topic.name`.
    Named(String),
}

/// `share.auto.offset.reset`: the start offset of a partition for which a group has none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShareOffsetReset {
    /// The log start offset.
    Earliest,
    /// The high watermark.
    Latest,
    /// The first record that is at most this old.
    ByDuration(Duration),
}

/// The settings of a share group's membership that differ from a broker's static configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShareOverrides {
    /// `share.session.timeout.ms` and `share.heartbeat.interval.ms`.
    pub session: (Option<Duration>, Option<Duration>),
    /// `share.assignment.interval.ms`.
    pub assignment_interval: Option<Duration>,
}

/// The settings with which a partition's leader delivers records to a share group.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShareDelivery {
    /// `share.record.lock.duration.ms`.
    pub lock_duration: Duration,
    /// `share.delivery.count.limit`.
    pub delivery_count_limit: i16,
    /// `share.partition.max.record.locks`.
    pub record_locks_max: i64,
    /// `share.auto.offset.reset`.
    pub offset_reset: ShareOffsetReset,
    /// Whether neither the group nor the broker sets that key.
    pub is_offset_reset_default: bool,
    /// Whether `share.isolation.level` is `read_committed`.
    pub is_read_committed: bool,
    /// `share.renew.acknowledge.enable`.
    pub allows_renewal: bool,
    /// `None` if rejected and exhausted records are dropped.
    pub dead_letter_topic: Option<DeadLetterTopic>,
    /// `errors.deadletterqueue.copy.record.enable`.
    pub copies_records: bool,
    /// `ottla.share.redelivery.backoff.ms`.
    pub backoff: Duration,
    /// `ottla.share.redelivery.backoff.max.ms`.
    pub backoff_max: Duration,
}

impl ShareOffsetReset {
    fn parse(text: &str) -> Option<Self> {
        match text.trim() {
            "earliest" => Some(Self::Earliest),
            "latest" => Some(Self::Latest),
            other => {
                let iso =
                    other.strip_prefix("by_duration:").filter(|it| it.starts_with(['P', 'p']))?;
                let age =
                    iso.parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours());
                age.ok()?.try_into().ok().map(Self::ByDuration)
            }
        }
    }
}

impl ShareOverrides {
    /// Resolves the overrides of the group whose own values are in `layers.topic`.
    #[must_use]
    pub fn resolve(layers: &Layers<'_>) -> Self {
        Self {
            session: BoundedKey::session_overrides(&SESSION_TIMEOUT, &HEARTBEAT_INTERVAL, layers),
            assignment_interval: ASSIGNMENT_INTERVAL.millis_override(layers),
        }
    }
}

impl ShareDelivery {
    /// Resolves the settings of the group whose own values are in `layers.topic`.
    #[must_use]
    pub fn resolve(layers: &Layers<'_>) -> Self {
        let value = |name| -> ConfigValue {
            layers.topic_value(group_key(name)).expect("the key has a default")
        };
        let millis = |ms: i64| Duration::from_millis(ms.unsigned_abs());
        let dead_letter_topic = DeadLetterTopic::resolve(layers);
        let is_automatic = dead_letter_topic == Some(DeadLetterTopic::Automatic);
        let copies_records = layers.topic_value(group_key(COPY_RECORD));

        Self {
            lock_duration: millis(LOCK_DURATION.effective(layers)),
            delivery_count_limit: DELIVERY_COUNT_LIMIT
                .effective(layers)
                .try_into()
                .unwrap_or(i16::MAX),
            record_locks_max: RECORD_LOCKS.effective(layers),
            offset_reset: ShareOffsetReset::parse(value(OFFSET_RESET).text())
                .unwrap_or(ShareOffsetReset::Earliest),
            is_offset_reset_default: layers.set_topic_value(group_key(OFFSET_RESET)).is_none(),
            is_read_committed: value("share.isolation.level").text() == "read_committed",
            allows_renewal: value("share.renew.acknowledge.enable").boolean(),
            dead_letter_topic,
            copies_records: copies_records.map_or(is_automatic, |value| value.boolean()),
            backoff: millis(value("ottla.share.redelivery.backoff.ms").number()),
            backoff_max: millis(value("ottla.share.redelivery.backoff.max.ms").number()),
        }
    }

    /// Leaves out the dead letters that the cluster's feature levels do not allow yet. A broker of the
    /// last release would authorize an automatic topic by its own name.
    #[must_use]
    pub fn within_levels(mut self, image: &ClusterImage) -> Self {
        let has_dead_letters =
            image.features().level(Feature::SHARE_VERSION.name) >= DEAD_LETTERS_FROM;
        let is_allowed = match self.dead_letter_topic {
            Some(DeadLetterTopic::Automatic) => {
                image.metadata_version() >= MetadataVersion::CURRENT
            }
            _ => true,
        };

        if !has_dead_letters || !is_allowed {
            self.dead_letter_topic = None;
        }
        self
    }
}

impl DeadLetterTopic {
    fn resolve(layers: &Layers<'_>) -> Option<Self> {
        let Some(name) = layers.topic_value(group_key(DEAD_LETTER_TOPIC)) else {
            let is_off = broker_text(layers, AUTOMATIC_DEAD_LETTERS)
                .is_some_and(|text| text.eq_ignore_ascii_case("false"));
            return (!is_off).then_some(Self::Automatic);
        };
        (!name.text().is_empty()).then(|| Self::Named(name.text().to_owned()))
    }
}

/// The value of a broker key, if any source sets it.
fn broker_text<'a>(layers: &Layers<'a>, key: &str) -> Option<&'a str> {
    let sources = [layers.dynamic_broker, layers.dynamic_cluster, layers.static_broker];
    sources.into_iter().find_map(|source| source.get(key)).map(|text| text.trim())
}

/// Gives the keys whose defaults depend on other keys their effective values.
pub(super) fn describe_derived(layers: &Layers<'_>, entries: &mut [ConfigEntry]) {
    let delivery = ShareDelivery::resolve(layers);
    for entry in entries {
        match entry.name.as_str() {
            COPY_RECORD => entry.value = Some(delivery.copies_records.to_string()),
            DEAD_LETTER_TOPIC if delivery.dead_letter_topic.is_none() => {
                entry.value = Some(String::new());
            }
            _ => {}
        }
    }
}

/// The part of [`super::validate_group`] for share groups.
pub(super) fn validate(layers: &Layers<'_>, changed: &[&str]) -> Result<(), InvalidConfig> {
    let others = [ASSIGNMENT_INTERVAL, LOCK_DURATION, DELIVERY_COUNT_LIMIT, RECORD_LOCKS];
    BoundedKey::validate(&SESSION_TIMEOUT, &HEARTBEAT_INTERVAL, &others, layers, changed)?;
    for (name, value) in changed.iter().filter_map(|name| layers.topic.get_key_value(*name)) {
        let topic = value.trim();
        let reason = match name.as_str() {
            OFFSET_RESET if ShareOffsetReset::parse(value).is_none() => {
                "The value must be earliest, latest or by_duration:PnDTnHnMn.nS".to_owned()
            }
            DEAD_LETTER_TOPIC if topic.starts_with("__") => {
                "DLQ topic name must not start with '__'".to_owned()
            }
            DEAD_LETTER_TOPIC if !topic.is_empty() => match crate::validate_topic_name(topic) {
                Ok(()) => continue,
                Err(invalid) => invalid.to_string(),
            },
            _ => continue,
        };
        return Err(InvalidConfig::Value { name: name.clone(), value: value.clone(), reason });
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        config::{Overrides, validate_group},
        test_cluster::TestCluster,
    };

    fn check(key: &str, value: &str) -> Result<ShareDelivery, String> {
        let topic = &Overrides::from([(key.to_owned(), value.to_owned())]);
        let layers = Layers { topic, ..Layers::default() };
        validate_group(&layers, &[key]).map_err(|error| error.to_string())?;
        Ok(ShareDelivery::resolve(&layers))
    }

    #[test]
    fn unset_keys_lose_no_job_and_broker_keys_restore_kafkas_defaults() {
        let safe = ShareDelivery::resolve(&Layers::default());
        assert_eq!(safe.offset_reset, ShareOffsetReset::Earliest);
        assert_eq!(safe.dead_letter_topic, Some(DeadLetterTopic::Automatic));
        assert_eq!(safe.backoff, Duration::from_secs(1));
        assert!(safe.is_read_committed && safe.copies_records && safe.is_offset_reset_default);

        let lines = [
            ("ottla.group.share.auto.offset.reset", "latest"),
            ("ottla.group.share.isolation.level", "read_uncommitted"),
            ("ottla.group.share.redelivery.backoff.ms", "0"),
            (AUTOMATIC_DEAD_LETTERS, "false"),
        ];
        let static_broker = &lines.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let kafkas = ShareDelivery::resolve(&Layers { static_broker, ..Layers::default() });
        assert_eq!(kafkas.offset_reset, ShareOffsetReset::Latest);
        assert_eq!((kafkas.dead_letter_topic, kafkas.backoff), (None, Duration::ZERO));
        assert!(!kafkas.is_read_committed && !kafkas.is_offset_reset_default);
    }

    #[test]
    fn named_topic_wins_and_gets_no_content_unasked() {
        let named = check(DEAD_LETTER_TOPIC, "dlq.jobs").unwrap();
        assert_eq!(named.dead_letter_topic, Some(DeadLetterTopic::Named("dlq.jobs".to_owned())));
        assert!(!named.copies_records);
        assert!(!check(COPY_RECORD, "false").unwrap().copies_records);
    }

    #[test]
    fn automatic_topic_waits_for_the_current_level() {
        let mut cluster = TestCluster::empty();
        let automatic = ShareDelivery::resolve(&Layers::default());
        let named = check(DEAD_LETTER_TOPIC, "dlq.jobs").unwrap();
        assert_eq!(automatic.clone().within_levels(&cluster.image), automatic);

        cluster.set_level(MetadataVersion::PREVIOUS.level());
        assert_eq!(automatic.within_levels(&cluster.image).dead_letter_topic, None);
        assert_eq!(named.clone().within_levels(&cluster.image), named);
    }

    #[test]
    fn offset_reset_takes_an_iso_8601_duration() {
        let reset = |value| check(OFFSET_RESET, value).map(|it| it.offset_reset);
        let day_and_a_half = ShareOffsetReset::ByDuration(Duration::from_hours(36));
        assert_eq!(reset("by_duration:P1DT12H"), Ok(day_and_a_half));
        assert_eq!(reset("earliest"), Ok(ShareOffsetReset::Earliest));
        for invalid in
            ["none", "by_duration", "by_duration:1h", "by_duration:-PT1H", "by_duration:P1M"]
        {
            assert!(reset(invalid).unwrap_err().contains("earliest, latest or"), "{invalid}");
        }
    }

    #[test]
    fn values_outside_of_their_bounds_and_bad_topic_names_are_refused() {
        assert_eq!(check("share.delivery.count.limit", "3").unwrap().delivery_count_limit, 3);
        assert!(check("share.delivery.count.limit", "11").unwrap_err().contains("2 to 10"));
        assert!(
            check("share.record.lock.duration.ms", "1000").unwrap_err().contains("15000 to 60000")
        );
        assert!(check(DEAD_LETTER_TOPIC, "__dlq").unwrap_err().contains("must not start with"));
        assert!(check(DEAD_LETTER_TOPIC, "dlq orders").is_err());
        assert_eq!(check(DEAD_LETTER_TOPIC, "").unwrap().dead_letter_topic, None);
    }
}
