//! The topic configuration keys of Kafka 4.4, with Kafka's defaults.

use super::{
    BrokerSynonym, ConfigDef,
    Unit::{Hours, Milliseconds, Minutes, Same},
};

const MAX: &str = "9223372036854775807";
const ONE_LZ4_LEVEL: &str = "only the fastest lz4 level is supported";

crate::config_keys! {
    /// All topic configuration keys of Kafka 4.4.
    pub TOPIC_KEYS;

    /// The cleanup policy for old segments: `delete` removes them by age and size, and `compact`
    /// keeps the last record of every key. Both can be combined. An empty list keeps all records.
    "cleanup.policy": List = "delete", subset_of(&["compact", "delete"]),
        from_broker(&[BrokerSynonym("log.cleanup.policy", Same, Some("delete"))]);
    /// The codec that records are stored with. `producer` keeps the producer's codec.
    "compression.type": String = "producer",
        one_of(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]),
        from_broker(&[BrokerSynonym("compression.type", Same, Some("producer"))]);
    /// The compression level if `compression.type` is gzip; -1 is the codec's default.
    "compression.gzip.level": Int = "-1", gzip_level,
        from_broker(&[BrokerSynonym("compression.gzip.level", Same, Some("-1"))]);
    /// The compression level if `compression.type` is lz4.
    "compression.lz4.level": Int = "9", between(1, 17), ignored(ONE_LZ4_LEVEL),
        from_broker(&[BrokerSynonym("compression.lz4.level", Same, Some("9"))]);
    /// The compression level if `compression.type` is zstd.
    "compression.zstd.level": Int = "3", between(-131_072, 22),
        from_broker(&[BrokerSynonym("compression.zstd.level", Same, Some("3"))]);
    /// How long a deleted key's tombstone stays in a compacted topic, in milliseconds. The
    /// default of 35 days outlasts a paused group's offsets. Transaction markers stay as long as
    /// tombstones, but for one day with the default.
    "delete.retention.ms": Long = "3024000000", at_least(0),
        from_broker(&[BrokerSynonym("log.cleaner.delete.retention.ms", Same, Some("3024000000"))]);
    /// Whether share groups may use this topic as their dead-letter queue.
    "errors.deadletterqueue.group.enable": Boolean = "false";
    /// How long the files of a deleted segment stay on disk so that reads can finish, in
    /// milliseconds.
    "file.delete.delay.ms": Long = "60000", at_least(0),
        from_broker(&[BrokerSynonym("log.segment.delete.delay.ms", Same, Some("60000"))]);
    /// How many records may be appended before the log is synced to disk. With 1, `acks=1` waits
    /// for the sync too. Other values matter only with `ottla.sync.enable=false`.
    "flush.messages": Long = "9223372036854775807", at_least(1),
        from_broker(&[BrokerSynonym("log.flush.interval.messages", Same, Some(MAX))]);
    /// How long a record may wait to be synced to disk, in milliseconds.
    "flush.ms": Long = "9223372036854775807", at_least(0),
        from_broker(&[
            BrokerSynonym("log.flush.interval.ms", Same, None),
            BrokerSynonym("log.flush.scheduler.interval.ms", Same, Some(MAX)),
        ]);
    /// The replicas that `follower.replication.throttled.rate` applies to, as partition:broker
    /// pairs or `*`.
    "follower.replication.throttled.replicas": List = "", throttled_replicas;
    /// The number of log bytes between two entries of the offset index.
    "index.interval.bytes": Int = "4096", at_least(0),
        from_broker(&[BrokerSynonym("log.index.interval.bytes", Same, Some("4096"))]);
    /// The replicas that `leader.replication.throttled.rate` applies to while they lead, as
    /// partition:broker pairs or `*`.
    "leader.replication.throttled.replicas": List = "", throttled_replicas;
    /// The size of a tiered partition's local log above which its copied segments leave the disk;
    /// -2 follows `retention.bytes`, which covers both tiers.
    "local.retention.bytes": Long = "-2", at_least(-2),
        from_broker(&[BrokerSynonym("log.local.retention.bytes", Same, Some("-2"))]);
    /// The age at which a tiered partition's copied segments leave the disk, in milliseconds; -2
    /// follows `retention.ms`, which covers both tiers.
    "local.retention.ms": Long = "-2", at_least(-2),
        from_broker(&[BrokerSynonym("log.local.retention.ms", Same, Some("-2"))]);
    /// The maximum time that a record stays uncompacted, in milliseconds.
    "max.compaction.lag.ms": Long = "9223372036854775807", at_least(1),
        from_broker(&[BrokerSynonym("log.cleaner.max.compaction.lag.ms", Same, Some(MAX))]);
    /// The maximum decompressed size of a record in a compressed batch, in bytes.
    "max.decompressed.message.bytes": Int = "2147483639", between(1, 2_147_483_639),
        from_broker(&[BrokerSynonym("max.decompressed.message.bytes", Same, Some("2147483639"))]);
    /// The maximum size of a record batch after compression, in bytes.
    "max.message.bytes": Int = "1048588", at_least(0),
        from_broker(&[BrokerSynonym("message.max.bytes", Same, Some("1048588"))]);
    /// How far a record's timestamp may be ahead of the broker's clock, in milliseconds.
    "message.timestamp.after.max.ms": Long = "3600000", at_least(0),
        from_broker(&[BrokerSynonym("log.message.timestamp.after.max.ms", Same, Some("3600000"))]);
    /// How far a record's timestamp may be behind the broker's clock, in milliseconds.
    "message.timestamp.before.max.ms": Long = "9223372036854775807", at_least(0),
        from_broker(&[BrokerSynonym("log.message.timestamp.before.max.ms", Same, Some(MAX))]);
    /// Whether records carry the producer's timestamp (`CreateTime`) or the leader's
    /// (`LogAppendTime`).
    "message.timestamp.type": String = "CreateTime", one_of(&["CreateTime", "LogAppendTime"]),
        from_broker(&[BrokerSynonym("log.message.timestamp.type", Same, Some("CreateTime"))]);
    /// The uncompacted fraction of a log at which the cleaner compacts it.
    "min.cleanable.dirty.ratio": Double = "0.5", between(0, 1),
        from_broker(&[BrokerSynonym("log.cleaner.min.cleanable.ratio", Same, Some("0.5"))]);
    /// The minimum time that a record stays uncompacted, in milliseconds.
    "min.compaction.lag.ms": Long = "0", at_least(0),
        from_broker(&[BrokerSynonym("log.cleaner.min.compaction.lag.ms", Same, Some("0"))]);
    /// The minimum number of in-sync replicas for a write with acks=all to be accepted. If it is
    /// unset, a partition with fewer than three replicas needs only 1.
    "min.insync.replicas": Int = "2", at_least(1),
        from_broker(&[BrokerSynonym("min.insync.replicas", Same, Some("2"))]);
    /// Whether the file of a new segment is preallocated to its full size.
    "preallocate": Boolean = "false", ignored("segment files are never preallocated"),
        from_broker(&[BrokerSynonym("log.preallocate", Same, Some("false"))]);
    /// How many newer bytes make a segment due for the remote tier, if `remote.copy.lag.ms` has not;
    /// -1 follows the local retention.
    "remote.copy.lag.bytes": Long = "-1", at_least(-1),
        from_broker(&[BrokerSynonym("log.remote.copy.lag.bytes", Same, Some("-1"))]);
    /// The age at which a closed segment is due for the remote tier, in milliseconds; -1 follows the
    /// local retention.
    "remote.copy.lag.ms": Long = "0", at_least(-1),
        from_broker(&[BrokerSynonym("log.remote.copy.lag.ms", Same, Some("0"))]);
    /// Whether a tiered topic stops copying segments to the remote tier, which stays readable.
    "remote.log.copy.disable": Boolean = "false";
    /// Whether `remote.storage.enable` may go back to false, which deletes the remote tier.
    "remote.log.delete.on.disable": Boolean = "false";
    /// Whether closed segments are copied to the object store. It needs
    /// `remote.log.storage.system.enable`, and a `cleanup.policy` without `compact`.
    "remote.storage.enable": Boolean = "false";
    /// The size of a partition's log above which its oldest segments are deleted; -1 is no limit.
    "retention.bytes": Long = "-1",
        from_broker(&[BrokerSynonym("log.retention.bytes", Same, Some("-1"))]);
    /// The age of records after which their segments are deleted, in milliseconds; -1 is no limit.
    "retention.ms": Long = "604800000", at_least(-1),
        from_broker(&[
            BrokerSynonym("log.retention.ms", Milliseconds, None),
            BrokerSynonym("log.retention.minutes", Minutes, None),
            BrokerSynonym("log.retention.hours", Hours, Some("168")),
        ]);
    /// The size at which a new segment is rolled, in bytes.
    "segment.bytes": Int = "1073741824", at_least(1_048_576),
        from_broker(&[BrokerSynonym("log.segment.bytes", Same, Some("1073741824"))]);
    /// The offset index size at which a new segment is rolled, in bytes.
    "segment.index.bytes": Int = "10485760", at_least(4),
        from_broker(&[BrokerSynonym("log.index.size.max.bytes", Same, Some("10485760"))]);
    /// The maximum random jitter subtracted from `segment.ms`, in milliseconds, so that partitions
    /// do not all roll at once.
    "segment.jitter.ms": Long = "0", at_least(0),
        from_broker(&[
            BrokerSynonym("log.roll.jitter.ms", Same, None),
            BrokerSynonym("log.roll.jitter.hours", Hours, Some("0")),
        ]);
    /// The age at which a new segment is rolled, in milliseconds, so that retention also works on
    /// partitions with little traffic.
    "segment.ms": Long = "604800000", at_least(1),
        from_broker(&[
            BrokerSynonym("log.roll.ms", Same, None),
            BrokerSynonym("log.roll.hours", Hours, Some("168")),
        ]);
    /// Whether a replica that lacks acknowledged records may become leader when no other replica
    /// can.
    "unclean.leader.election.enable": Boolean = "false",
        from_broker(&[BrokerSynonym("unclean.leader.election.enable", Same, Some("false"))]);
    /// Overrides `segment.bytes` without its lower bound, for tests.
    "internal.segment.bytes": Int = null, at_least(1), internal;
}

/// Looks up a topic key by name.
#[must_use]
pub fn topic_key(name: &str) -> Option<&'static ConfigDef> {
    TOPIC_KEYS.iter().chain(added_keys()).find(|def| def.name == name)
}

/// The topic keys that Kafka lacks.
pub(super) fn added_keys() -> impl Iterator<Item = &'static ConfigDef> {
    super::SCHEMA_KEYS.iter().chain(super::SYNC_KEYS).chain(crate::dead_letters::DEAD_LETTER_KEYS)
}
