//! The keys of log storage, and the topic defaults.

const NOT_YET: &str = "not implemented yet";
const ONE_LZ4_LEVEL: &str = "only the fastest lz4 level is implemented";
const NO_BUFFER: &str = "the log cleaner allocates I/O buffers as needed";

metadata::config_keys! {
    /// Log storage and topic defaults.
    pub(crate) LOG;

    /// The directories that hold partition logs.
    "log.dirs": List = null, high;
    /// The log directory, if `log.dirs` isn't set.
    "log.dir": List = "data", high;
    /// How long a broker may fail to report a failed directory to the controller before it stops,
    /// in milliseconds.
    "log.dir.failure.timeout.ms": Long = "30000", at_least(1), low, ignored(NOT_YET);
    /// The default of the topic key `segment.bytes`.
    "log.segment.bytes": Int = "1073741824", at_least(1_048_576), high, cluster_wide;
    /// The default of the topic key `segment.ms`.
    "log.roll.ms": Long = null, at_least(1), high, cluster_wide;
    /// The default of the topic key `segment.ms`, in hours, if `log.roll.ms` isn't set.
    "log.roll.hours": Int = "168", at_least(1), high;
    /// The default of the topic key `segment.jitter.ms`.
    "log.roll.jitter.ms": Long = null, at_least(0), high, cluster_wide;
    /// The default of the topic key `segment.jitter.ms`, in hours, if `log.roll.jitter.ms` isn't set.
    "log.roll.jitter.hours": Int = "0", at_least(0), high;
    /// The default of the topic key `retention.ms`.
    "log.retention.ms": Long = null, time_or_forever, high, cluster_wide;
    /// The default of the topic key `retention.ms`, in minutes, if `log.retention.ms` isn't set.
    "log.retention.minutes": Int = null, time_or_forever, high;
    /// The default of the topic key `retention.ms`, in hours, if neither `log.retention.ms` nor
    /// `log.retention.minutes` is set.
    "log.retention.hours": Int = "168", time_or_forever, high;
    /// The default of the topic key `retention.bytes`.
    "log.retention.bytes": Long = "-1", high, cluster_wide;
    /// The interval between retention checks, in milliseconds.
    "log.retention.check.interval.ms": Long = "300000", at_least(1);
    /// The default of the topic key `cleanup.policy`.
    "log.cleanup.policy": List = "delete", subset_of(&["compact", "delete"]), cluster_wide;
    /// The default of the topic key `segment.index.bytes`.
    "log.index.size.max.bytes": Int = "10485760", at_least(4), cluster_wide;
    /// The default of the topic key `index.interval.bytes`.
    "log.index.interval.bytes": Int = "4096", at_least(0), cluster_wide;
    /// The default of the topic key `flush.messages`.
    "log.flush.interval.messages": Long = "9223372036854775807", at_least(1), high, cluster_wide;
    /// The default of the topic key `flush.ms`.
    "log.flush.interval.ms": Long = null, high, cluster_wide;
    /// The interval between checks for logs that need a flush, in milliseconds. Also the default of
    /// `log.flush.interval.ms`.
    "log.flush.scheduler.interval.ms": Long = "9223372036854775807", high;
    /// The interval between recovery point checkpoints, in milliseconds.
    "log.flush.offset.checkpoint.interval.ms": Int = "60000", at_least(0), high;
    /// The interval between log start offset checkpoints, in milliseconds.
    "log.flush.start.offset.checkpoint.interval.ms": Int = "60000",
        at_least(0), high, ignored(NOT_YET);
    /// The default of the topic key `file.delete.delay.ms`.
    "log.segment.delete.delay.ms": Long = "60000", at_least(0), high, cluster_wide;
    /// The default of the topic key `preallocate`.
    "log.preallocate": Boolean = "false", cluster_wide, ignored("segments are never preallocated");
    /// The default of the topic key `message.timestamp.type`.
    "log.message.timestamp.type": String = "CreateTime",
        one_of(&["CreateTime", "LogAppendTime"]), cluster_wide;
    /// The default of the topic key `message.timestamp.before.max.ms`.
    "log.message.timestamp.before.max.ms": Long = "9223372036854775807", at_least(0), cluster_wide;
    /// The default of the topic key `message.timestamp.after.max.ms`.
    "log.message.timestamp.after.max.ms": Long = "3600000", at_least(0), cluster_wide;
    /// The delay between startup and the first log maintenance tasks, in milliseconds.
    "log.initial.task.delay.ms": Long = "30000", at_least(0), low, internal, ignored(NOT_YET);
    /// The default of the topic key `max.message.bytes`.
    "message.max.bytes": Int = "1048588", at_least(0), high, cluster_wide;
    /// The default of the topic key `max.decompressed.message.bytes`.
    "max.decompressed.message.bytes": Int = "2147483639", between(1, 2_147_483_639), cluster_wide;
    /// The default of the topic key `compression.type`.
    "compression.type": String = "producer",
        one_of(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), high, cluster_wide;
    /// The default of the topic key `compression.gzip.level`.
    "compression.gzip.level": Int = "-1", gzip_level, cluster_wide;
    /// The default of the topic key `compression.lz4.level`.
    "compression.lz4.level": Int = "9", between(1, 17), cluster_wide, ignored(ONE_LZ4_LEVEL);
    /// The default of the topic key `compression.zstd.level`.
    "compression.zstd.level": Int = "3", between(-131_072, 22), cluster_wide;
    /// The default of the topic key `min.insync.replicas`. If it is unset, a partition with fewer than
    /// three replicas needs only 1. The highest value that any node sets applies to the whole cluster.
    "min.insync.replicas": Int = "2", at_least(1), high, cluster_wide;
    /// The default of the topic key `unclean.leader.election.enable`.
    "unclean.leader.election.enable": Boolean = "false", high, cluster_wide;
    /// The default partition count of a new topic.
    "num.partitions": Int = "1", at_least(1);
    /// The default replication factor of a new topic. If it is unset, a cluster with fewer than three
    /// brokers puts one replica on each, and the topic grows with the cluster.
    "default.replication.factor": Int = "3";
    /// The number of logs recovered concurrently in each directory. At least 16 replay a journal.
    "num.recovery.threads.per.data.dir": Int = "2", at_least(1), high, cluster_wide;
    /// Whether log compaction runs.
    "log.cleaner.enable": Boolean = "true";
    /// The number of logs compacted concurrently.
    "log.cleaner.threads": Int = "1", at_least(0), cluster_wide;
    /// The limit on all cleaners' combined I/O, in bytes per second.
    "log.cleaner.io.max.bytes.per.second": Double = "1.7976931348623157E308", cluster_wide;
    /// The total size of all cleaners' offset maps, in bytes. The default shrinks with `ottla.memory.bytes`.
    "log.cleaner.dedupe.buffer.size": Long = "134217728", cluster_wide;
    /// The total size of all cleaners' I/O buffers, in bytes.
    "log.cleaner.io.buffer.size": Int = "524288", at_least(0), cluster_wide, ignored(NO_BUFFER);
    /// The load factor of a cleaner's offset map.
    "log.cleaner.io.buffer.load.factor": Double = "0.9",
        cluster_wide, ignored("the load factor is always 0.75");
    /// How long a cleaner sleeps when no log needs compaction, in milliseconds.
    "log.cleaner.backoff.ms": Long = "15000", at_least(0), cluster_wide;
    /// The default of the topic key `min.cleanable.dirty.ratio`.
    "log.cleaner.min.cleanable.ratio": Double = "0.5",
        between(0, 1), cluster_wide;
    /// The default of the topic key `delete.retention.ms`.
    "log.cleaner.delete.retention.ms": Long = "3024000000",
        at_least(0), cluster_wide;
    /// The default of the topic key `min.compaction.lag.ms`.
    "log.cleaner.min.compaction.lag.ms": Long = "0", at_least(0), cluster_wide;
    /// The default of the topic key `max.compaction.lag.ms`.
    "log.cleaner.max.compaction.lag.ms": Long = "9223372036854775807",
        at_least(1), cluster_wide;
    /// How long an idle producer's state is kept, in milliseconds.
    "producer.id.expiration.ms": Int = "86400000", at_least(1), low, cluster_wide;
    /// The interval between checks for expired producer ids, in milliseconds.
    "producer.id.expiration.check.interval.ms": Int = "600000", at_least(1), low, internal;
    /// The log directories that get no new partitions, or `*` for all (KIP-1066).
    "cordoned.log.dirs": List = "", per_broker;
    /// The limit on the combined rate of a broker's moves between log directories, in bytes per second.
    "replica.alter.log.dirs.io.max.bytes.per.second": Long = "9223372036854775807",
        at_least(0), cluster_wide;
}
