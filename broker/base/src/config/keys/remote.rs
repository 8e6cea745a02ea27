//! The keys of tiered storage.

const NO_PLUGINS: &str = "tiered storage is built in, and loads no Java plugins";
const NO_METADATA_TOPIC: &str = "the metadata of remote segments is in the bucket, not in a topic";
const NO_INDEX_FILES: &str = "remote indexes are cached in memory: see ottla.remote.cache.bytes";
const NO_WINDOWS: &str = "the quotas of tiered storage use no sample windows";

metadata::config_keys! {
    /// Kafka's keys of tiered storage.
    pub(crate) REMOTE;

    /// Whether topics can be tiered. Set it on every node. A broker also needs
    /// `ottla.remote.storage.url`: without that it logs a warning, and tiered storage stays off.
    "remote.log.storage.system.enable": Boolean = "false";
    /// A Java class that stores segments remotely. Set `ottla.remote.storage.url` instead.
    "remote.log.storage.manager.class.name": String = null, non_empty, plugin;
    /// The class path of the remote storage manager.
    "remote.log.storage.manager.class.path": String = null, ignored(NO_PLUGINS);
    /// The prefix of the remote storage manager's own keys.
    "remote.log.storage.manager.impl.prefix": String = "rsm.config.",
        non_empty, ignored(NO_PLUGINS);
    /// A Java class that stores the metadata of remote segments.
    "remote.log.metadata.manager.class.name": String = "org.apache.kafka.server.log.remote.metadata.storage.TopicBasedRemoteLogMetadataManager",
        non_empty, plugin;
    /// The class path of the remote log metadata manager.
    "remote.log.metadata.manager.class.path": String = null, ignored(NO_PLUGINS);
    /// The prefix of the remote log metadata manager's own keys.
    "remote.log.metadata.manager.impl.prefix": String = "rlmm.config.",
        non_empty, ignored(NO_PLUGINS);
    /// The listener that the remote log metadata manager connects to.
    "remote.log.metadata.manager.listener.name": String = null,
        non_empty, ignored(NO_METADATA_TOPIC);
    /// The size limit of a segment's custom metadata, in bytes.
    "remote.log.metadata.custom.metadata.max.bytes": Int = "128",
        at_least(0), low, ignored(NO_PLUGINS);
    /// The disk space for cached indexes of remote segments, in bytes.
    "remote.log.index.file.cache.total.size.bytes": Long = "1073741824",
        at_least(1), low, cluster_wide, ignored(NO_INDEX_FILES);
    /// The number of remote log manager threads.
    "remote.log.manager.thread.pool.size": Int = "2",
        at_least(1), ignored("copying and expiration have limits of their own");
    /// The number of segments that a broker copies to remote storage concurrently.
    "remote.log.manager.copier.thread.pool.size": Int = "10",
        at_least(1), cluster_wide;
    /// The number of partitions whose expired objects a broker deletes concurrently.
    "remote.log.manager.expiration.thread.pool.size": Int = "10",
        at_least(1), cluster_wide;
    /// The number of threads for followers' remote log tasks.
    "remote.log.manager.follower.thread.pool.size": Int = "2",
        at_least(1), cluster_wide, ignored("followers run no remote log tasks");
    /// The interval between remote log tasks, in milliseconds.
    "remote.log.manager.task.interval.ms": Long = "30000", at_least(1), low;
    /// The initial backoff after a failed remote log task, in milliseconds.
    "remote.log.manager.task.retry.backoff.ms": Long = "500",
        at_least(1), low, internal;
    /// The maximum backoff after a failed remote log task, in milliseconds.
    "remote.log.manager.task.retry.backoff.max.ms": Long = "30000",
        at_least(1), low, internal;
    /// The jitter of the backoff after a failed remote log task.
    "remote.log.manager.task.retry.jitter": Double = "0.2",
        low, ignored("the backoff has no jitter setting"), internal;
    /// The limit on copying to remote storage, in bytes per second.
    "remote.log.manager.copy.max.bytes.per.second": Long = "9223372036854775807",
        at_least(1), cluster_wide;
    /// The number of samples retained for the remote copy quota.
    "remote.log.manager.copy.quota.window.num": Int = "11", at_least(1), ignored(NO_WINDOWS);
    /// The length of a sample for the remote copy quota, in seconds.
    "remote.log.manager.copy.quota.window.size.seconds": Int = "1",
        at_least(1), ignored(NO_WINDOWS);
    /// The limit on reading from remote storage, in bytes per second.
    "remote.log.manager.fetch.max.bytes.per.second": Long = "9223372036854775807",
        at_least(1), cluster_wide;
    /// The number of samples retained for the remote fetch quota.
    "remote.log.manager.fetch.quota.window.num": Int = "11", at_least(1), ignored(NO_WINDOWS);
    /// The length of a sample for the remote fetch quota, in seconds.
    "remote.log.manager.fetch.quota.window.size.seconds": Int = "1",
        at_least(1), ignored(NO_WINDOWS);
    /// The number of concurrent reads from remote storage.
    "remote.log.reader.threads": Int = "10", at_least(1), cluster_wide;
    /// The limit on queued remote reads.
    "remote.log.reader.max.pending.tasks": Int = "100", at_least(1);
    /// How long a fetch waits for remote storage, in milliseconds.
    "remote.fetch.max.wait.ms": Int = "500", at_least(1), cluster_wide;
    /// How long a ListOffsets request waits for remote storage, in milliseconds.
    "remote.list.offsets.request.timeout.ms": Long = "30000",
        at_least(1), cluster_wide;
    /// The default of the topic key `local.retention.ms`.
    "log.local.retention.ms": Long = "-2", at_least(-2), cluster_wide;
    /// The default of the topic key `local.retention.bytes`.
    "log.local.retention.bytes": Long = "-2", at_least(-2), cluster_wide;
    /// The default of the topic key `remote.copy.lag.ms`.
    "log.remote.copy.lag.ms": Long = "0", at_least(-1), cluster_wide;
    /// The default of the topic key `remote.copy.lag.bytes`.
    "log.remote.copy.lag.bytes": Long = "-1", at_least(-1), cluster_wide;
    /// Whether an empty follower starts fetching after the last tiered offset, instead of at the start
    /// of the leader's local log. Kafka's default is `false`.
    "follower.fetch.last.tiered.offset.enable": Boolean = "true", cluster_wide;
    /// How long an unused remote index stays cached, in milliseconds.
    "remote.log.index.file.cache.ttl.ms": Long = "900000",
        at_least(-1), low, ignored(NO_INDEX_FILES), internal;
}
