//! The effective configuration of a topic: resolution, validation and DescribeConfigs output.

use std::{sync::Arc, time::Duration};

use protocol::Timestamp;

use super::{
    ConfigEntry, ConfigSource, ConfigValue, InvalidConfig, Layers, MIN_INSYNC_REPLICAS,
    RemoteConfig, SubjectStrategy, TOPIC_KEYS, remote, schemas, topic_key,
};
use crate::record::{MirrorTopicRecord, RemoteLogRecord};

/// Four weeks. A share group never expires, so one that nobody uses must not keep records for ever.
const RETENTION_HOLD_MS: i64 = 28 * 24 * 3_600_000;

/// The effective configuration of a topic.
#[derive(Debug, Clone, PartialEq)]
pub struct TopicConfig {
    /// Whether a segment's age counts from its arrival at the leader. It depends on the image, so
    /// [`TopicConfig::resolve`] leaves it to the caller.
    pub ages_from_arrival: bool,
    /// The cleanup policy for old segments.
    pub cleanup_policy: CleanupPolicy,
    /// The codec that records are stored with.
    pub compression_type: CompressionType,
    /// How long compaction retains a tombstone.
    pub delete_retention_ms: i64,
    /// Whether a replica may report that a crash has left it with all that it had acknowledged. For a
    /// topic without `flush.messages=1` that depends on the image, and is left to the caller.
    pub elections_rely_on_syncs: bool,
    /// How long the files of a deleted segment stay on disk.
    pub file_delete_delay: Duration,
    /// Sync after this many records. `None` disables count-based syncs.
    pub flush_messages: Option<u64>,
    /// Sync a record after this long. `None` disables time-based syncs.
    pub flush_interval: Option<Duration>,
    /// The number of log bytes between two offset index entries.
    pub index_interval_bytes: u32,
    /// Whether only synced records are committed.
    pub is_synced: bool,
    /// The maximum time that a record stays uncompacted.
    pub max_compaction_lag_ms: i64,
    /// The maximum decompressed size of a record in a compressed batch.
    pub max_decompressed_message_bytes: u32,
    /// The maximum size of a record batch.
    pub max_message_bytes: u32,
    /// How far a record's timestamp may be ahead of the broker's clock.
    pub message_timestamp_after_max_ms: i64,
    /// How far a record's timestamp may be behind the broker's clock.
    pub message_timestamp_before_max_ms: i64,
    /// Whether records carry the producer's timestamp or the log append time.
    pub message_timestamp_type: TimestampType,
    /// The uncompacted fraction of a log at which the cleaner compacts it.
    pub min_cleanable_dirty_ratio: f64,
    /// The minimum time that a record stays uncompacted.
    pub min_compaction_lag_ms: i64,
    /// `min.insync.replicas`; `None` if it is unset. A partition's minimum also depends on its
    /// replication factor: see [`crate::replication::min_insync_replicas`].
    pub min_insync_replicas: Option<usize>,
    /// The topic's state if a mirror has created it. The image has it, so [`TopicConfig::resolve`]
    /// leaves it to the caller.
    pub mirror: Option<Arc<MirrorTopicRecord>>,
    /// The keys of tiered storage.
    pub remote: RemoteConfig,
    /// The topic's active remote log: it is tiered exactly if it has one. The image has it, so
    /// [`TopicConfig::resolve`] leaves it to the caller.
    pub remote_log: Option<Arc<RemoteLogRecord>>,
    /// The size limit of a partition's log. `None` means unlimited.
    pub retention_bytes: Option<u64>,
    /// How long the retention waits for share groups. Only the default retention does.
    pub retention_hold_ms: i64,
    /// The age limit of records. `None` means unlimited.
    pub retention_ms: Option<i64>,
    /// For how long after a stricter setting the removed records go to the trash. It depends on the
    /// image, so [`TopicConfig::resolve`] leaves it to the caller.
    pub retention_trash_ms: i64,
    /// For the keys and for the values: how their schemas are validated, if at all.
    pub schema_validation: [Option<SubjectStrategy>; 2],
    /// The size at which a segment is rolled.
    pub segment_bytes: u32,
    /// The maximum size of a segment's offset index.
    pub segment_index_bytes: u32,
    /// The maximum random jitter subtracted from `segment_ms`.
    pub segment_jitter_ms: i64,
    /// The age at which a segment is rolled.
    pub segment_ms: i64,
    /// The `retention_bytes` of a mirror, which only its source applies. [`TopicConfig::resolve`] leaves it to the caller.
    pub source_retention_bytes: Option<u64>,
    /// The same for `retention_ms`.
    pub source_retention_ms: Option<i64>,
    /// Whether a replica that lacks acknowledged records may become leader.
    pub unclean_leader_election_enable: bool,
}

/// The `cleanup.policy` of a topic. With neither flag set, all records are kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CleanupPolicy {
    /// Delete old segments by age and size.
    pub delete: bool,
    /// Keep the last record of every key.
    pub compact: bool,
}

/// The codec that records are stored with, and its compression level.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CompressionType {
    /// Keep the producer's codec; batches are not recompressed.
    Producer,
    /// No compression.
    Uncompressed,
    /// gzip at this level; `None` selects the codec's default.
    Gzip(Option<u32>),
    /// Snappy.
    Snappy,
    /// lz4 at this level.
    Lz4(i32),
    /// zstd at this level.
    Zstd(i32),
}

/// The `message.timestamp.type` of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimestampType {
    /// The timestamp set by the producer.
    CreateTime,
    /// The leader's time at the append.
    LogAppendTime,
}

/// Validates a topic's overrides. `layers.topic` must hold the complete set after the change.
///
/// # Errors
/// The first invalid setting, with Kafka's message. Clients receive it as `INVALID_CONFIG`.
pub fn validate_topic(layers: &Layers<'_>) -> Result<(), InvalidConfig> {
    for (name, text) in layers.topic {
        let Some(def) = topic_key(name) else {
            return Err(InvalidConfig::UnknownTopicConfig(name.clone()));
        };
        def.parse(text)?;
    }
    let config = TopicConfig::resolve(layers);
    let (min_ms, max_ms) = (config.min_compaction_lag_ms, config.max_compaction_lag_ms);
    if min_ms > max_ms {
        return Err(InvalidConfig::CompactionLag { min_ms, max_ms });
    }
    remote::validate(layers, &config)
}

impl TopicConfig {
    /// The end of the restore that has created the topic. Retention counts its older records from that time.
    /// Their arrival is not enough: a restore by an earlier release has recorded none.
    #[must_use]
    pub fn restored_at(&self) -> Option<Timestamp> {
        self.mirror.as_ref().filter(|state| state.is_restore()).map(|state| state.created_at)
    }

    /// Resolves the effective values from all configuration sources.
    #[must_use]
    pub fn resolve(layers: &Layers<'_>) -> Self {
        let key = |name: &str| topic_key(name).expect("the key is in TOPIC_KEYS");
        let optional = |name: &str| layers.topic_value(key(name));
        let value = |name: &str| optional(name).expect("these keys have a default");
        let long = |name: &str| value(name).number();
        let bytes = |name: &str| to_u32(&value(name));
        let flushes_each_record = long("flush.messages") == 1;

        Self {
            ages_from_arrival: false,
            cleanup_policy: CleanupPolicy::from_value(&value("cleanup.policy")),
            compression_type: CompressionType::from_lookup(&value),
            delete_retention_ms: long("delete.retention.ms"),
            elections_rely_on_syncs: flushes_each_record,
            file_delete_delay: Duration::from_millis(to_u64(&value("file.delete.delay.ms"))),
            flush_messages: unless_max(long("flush.messages")),
            flush_interval: unless_max(long("flush.ms")).map(Duration::from_millis),
            index_interval_bytes: bytes("index.interval.bytes"),
            is_synced: flushes_each_record || value(super::SYNC_ENABLE).boolean(),
            max_compaction_lag_ms: long("max.compaction.lag.ms"),
            max_decompressed_message_bytes: bytes("max.decompressed.message.bytes"),
            max_message_bytes: bytes("max.message.bytes"),
            message_timestamp_after_max_ms: long("message.timestamp.after.max.ms"),
            message_timestamp_before_max_ms: long("message.timestamp.before.max.ms"),
            message_timestamp_type: TimestampType::from_value(&value("message.timestamp.type")),
            min_cleanable_dirty_ratio: value("min.cleanable.dirty.ratio").double(),
            min_compaction_lag_ms: long("min.compaction.lag.ms"),
            min_insync_replicas: layers
                .set_topic_value(key(MIN_INSYNC_REPLICAS))
                .map(|value| value.number().try_into().expect("the key is a positive int")),
            mirror: None,
            remote: RemoteConfig::resolve(&value),
            remote_log: None,
            retention_bytes: u64::try_from(long("retention.bytes")).ok(),
            retention_hold_ms: match layers.set_topic_value(key("retention.ms")) {
                Some(_) => 0,
                None => RETENTION_HOLD_MS,
            },
            retention_ms: Some(long("retention.ms")).filter(|ms| *ms >= 0),
            retention_trash_ms: 0,
            schema_validation: schemas::resolve(&value),
            segment_bytes: optional("internal.segment.bytes")
                .map_or_else(|| bytes("segment.bytes"), |value| to_u32(&value)),
            segment_index_bytes: bytes("segment.index.bytes"),
            segment_jitter_ms: long("segment.jitter.ms"),
            segment_ms: long("segment.ms"),
            source_retention_bytes: None,
            source_retention_ms: None,
            unclean_leader_election_enable: value("unclean.leader.election.enable").boolean(),
        }
    }
}

impl Default for TopicConfig {
    /// Returns the built-in defaults.
    fn default() -> Self {
        Self::resolve(&Layers::default())
    }
}

impl CleanupPolicy {
    fn from_value(value: &ConfigValue) -> Self {
        let has = |word: &str| value.list().iter().any(|item| item == word);
        Self { delete: has("delete"), compact: has("compact") }
    }
}

impl CompressionType {
    fn from_lookup(value: &impl Fn(&str) -> ConfigValue) -> Self {
        let level =
            |name: &str| i32::try_from(value(name).number()).expect("compression levels are ints");
        match value("compression.type").text() {
            "producer" => Self::Producer,
            "uncompressed" => Self::Uncompressed,
            "gzip" => Self::Gzip(u32::try_from(level("compression.gzip.level")).ok()),
            "snappy" => Self::Snappy,
            "lz4" => Self::Lz4(level("compression.lz4.level")),
            "zstd" => Self::Zstd(level("compression.zstd.level")),
            other => unreachable!("compression.type was validated, but is {other}"),
        }
    }
}

impl TimestampType {
    fn from_value(value: &ConfigValue) -> Self {
        match value.text() {
            "LogAppendTime" => Self::LogAppendTime,
            _ => Self::CreateTime,
        }
    }
}

fn to_u64(value: &ConfigValue) -> u64 {
    u64::try_from(value.number()).expect("the key is validated as non-negative")
}

fn to_u32(value: &ConfigValue) -> u32 {
    u32::try_from(value.number()).expect("the key is validated as a non-negative int")
}

/// Maps `i64::MAX`, Kafka's value for "never", to `None`.
fn unless_max(number: i64) -> Option<u64> {
    u64::try_from(number).ok().filter(|_| number != i64::MAX)
}

/// Describes a topic's configuration for DescribeConfigs, sorted by key.
#[must_use]
pub fn describe_topic(layers: &Layers<'_>) -> Vec<ConfigEntry> {
    let set = super::topic_keys::added_keys().filter(|def| layers.topic.contains_key(def.name));
    layers.describe(&Vec::from_iter(TOPIC_KEYS.iter().chain(set).copied()), ConfigSource::Topic)
}
