//! The keys of share groups and their state.

const NO_SUCH_SETTING: &str = "Ottla's share coordinator has no such setting";
const COMPACTED: &str = "the share state topic is compacted, and snapshots are triggered by size";

metadata::config_keys! {
    /// Share groups and their state.
    pub(crate) SHARE;

    /// Whether share groups are enabled.
    "group.share.enable": Boolean = "false", ignored("share.version enables share groups"), internal;
    /// The session timeout of share group members, in milliseconds.
    "group.share.session.timeout.ms": Int = "45000", at_least(1);
    /// The minimum session timeout of a share group, in milliseconds.
    "group.share.min.session.timeout.ms": Int = "45000", at_least(1);
    /// The maximum session timeout of a share group, in milliseconds.
    "group.share.max.session.timeout.ms": Int = "60000", at_least(1);
    /// The heartbeat interval of share group members, in milliseconds.
    "group.share.heartbeat.interval.ms": Int = "5000", at_least(1);
    /// The minimum heartbeat interval of a share group, in milliseconds.
    "group.share.min.heartbeat.interval.ms": Int = "5000", at_least(1);
    /// The maximum heartbeat interval of a share group, in milliseconds.
    "group.share.max.heartbeat.interval.ms": Int = "15000", at_least(1);
    /// The maximum number of members in a share group.
    "group.share.max.size": Int = "200", between(1, 1000);
    /// The server-side assignors of share groups.
    "group.share.assignors": List = "simple", ignored("share groups use the simple assignor");
    /// The retry interval for initializing a share group's state, in milliseconds.
    "group.share.initialize.retry.interval.ms": Int = "30000",
        at_least(1), low, ignored(NO_SUCH_SETTING), internal;
    /// The maximum number of delivery attempts for a record.
    "group.share.delivery.count.limit": Int = "5", between(2, 10);
    /// The duration of a record's acquisition lock, in milliseconds.
    "group.share.record.lock.duration.ms": Int = "30000", between(1000, 3_600_000);
    /// The minimum record lock duration of a share group, in milliseconds.
    "group.share.min.record.lock.duration.ms": Int = "15000",
        between(1000, 30_000);
    /// The maximum record lock duration of a share group, in milliseconds.
    "group.share.max.record.lock.duration.ms": Int = "60000",
        between(30_000, 3_600_000);
    /// The limit on a share-partition's records that were delivered and are not finished.
    "group.share.partition.max.record.locks": Int = "2000", between(100, 10_000);
    /// The limit on share sessions for each broker.
    "group.share.max.share.sessions": Int = "2000", at_least(1);
    /// A Java class that persists share groups' state.
    "group.share.persister.class.name": String = "org.apache.kafka.server.share.persister.DefaultStatePersister",
        plugin, internal;
    /// The purge interval of Kafka's share fetch purgatory, in requests.
    "share.fetch.purgatory.purge.interval.requests": Int = "1000", ignored("Ottla has no purgatory");
    /// The partition count of the share state topic.
    "share.coordinator.state.topic.num.partitions": Int = "50", at_least(1), high;
    /// The replication factor of the share state topic. If it is unset, a smaller cluster puts one
    /// replica on each broker.
    "share.coordinator.state.topic.replication.factor": Short = "3",
        at_least(1), high;
    /// The `min.insync.replicas` of the share state topic. If it is unset, a topic that starts with fewer
    /// than three replicas has the cluster's.
    "share.coordinator.state.topic.min.isr": Short = "2", at_least(1), high;
    /// The segment size of the share state topic, in bytes.
    "share.coordinator.state.topic.segment.bytes": Int = "104857600",
        at_least(1), high;
    /// The id of the compression codec of the share state topic.
    "share.coordinator.state.topic.compression.codec": Int = "0", high, ignored(NO_SUCH_SETTING);
    /// The interval at which the share state topic is pruned, in milliseconds.
    "share.coordinator.state.topic.prune.interval.ms": Int = "300000",
        at_least(1), low, ignored(COMPACTED), internal;
    /// The number of threads of Kafka's share coordinator.
    "share.coordinator.threads": Int = "1", at_least(1), ignored(NO_SUCH_SETTING);
    /// The number of update records between two snapshots of a share partition's state.
    "share.coordinator.snapshot.update.records.per.snapshot": Int = "500",
        at_least(0), ignored(COMPACTED);
    /// The read buffer for loading share state, in bytes.
    "share.coordinator.load.buffer.size": Int = "5242880", at_least(1), high, ignored(NO_SUCH_SETTING);
    /// How long the share coordinator batches records before writing them, in milliseconds; -1 is
    /// adaptive.
    "share.coordinator.append.linger.ms": Int = "-1", at_least(-1), ignored(NO_SUCH_SETTING);
    /// How long a share state write may wait for replication, in milliseconds.
    "share.coordinator.write.timeout.ms": Int = "5000", at_least(1), high;
    /// The interval between snapshots of an idle share partition, in milliseconds.
    "share.coordinator.cold.partition.snapshot.interval.ms": Int = "300000",
        at_least(1), low, ignored(COMPACTED), internal;
    /// The shortest time between two assignments of a share group, in milliseconds.
    "group.share.assignment.interval.ms": Int = "1000", at_least(0), cluster_wide;
    /// The lowest assignment interval that a group may set, in milliseconds.
    "group.share.min.assignment.interval.ms": Int = "0", at_least(0);
    /// The highest assignment interval that a group may set, in milliseconds.
    "group.share.max.assignment.interval.ms": Int = "15000", at_least(0);
    /// Whether Kafka computes share groups' assignments on a background thread.
    "group.share.assignor.offload.enable": Boolean = "true",
        cluster_wide, ignored(NO_SUCH_SETTING), internal;
    /// The lowest delivery count limit that a group may set.
    "group.share.min.delivery.count.limit": Int = "2", between(2, 5);
    /// The highest delivery count limit that a group may set.
    "group.share.max.delivery.count.limit": Int = "10", between(5, 25);
    /// The lowest limit of record locks per partition that a group may set.
    "group.share.min.partition.max.record.locks": Int = "100", between(100, 2000);
    /// The highest limit of record locks per partition that a group may set.
    "group.share.max.partition.max.record.locks": Int = "4000",
        between(2000, 10_000);
    /// The largest write buffer that Kafka's share coordinator reuses, in bytes.
    "share.coordinator.cached.buffer.max.bytes": Int = "1048588",
        at_least(524_288), cluster_wide, ignored(NO_SUCH_SETTING);
    /// Where a share group starts in a topic that is new to it.
    "ottla.group.share.auto.offset.reset": String = "earliest",
        one_of(&["earliest", "latest"]), cluster_wide;
    /// Whether share groups get the records of open and aborted transactions.
    "ottla.group.share.isolation.level": String = "read_committed",
        one_of(&["read_committed", "read_uncommitted"]), cluster_wide;
    /// The pause before a share group's record is delivered a second time, in milliseconds.
    "ottla.group.share.redelivery.backoff.ms": Int = "1000", at_least(0), cluster_wide;
    /// Whether a share group that names no dead-letter topic gets an automatic one for each of its
    /// topics. Otherwise its rejected and exhausted records are dropped.
    "ottla.group.share.dead.letters.enable": Boolean = "true", cluster_wide;
    /// Whether a missing dead-letter topic that a group names is created (KIP-1191).
    "errors.deadletterqueue.auto.create.topics.enable": Boolean = "false",
        cluster_wide;
    /// The prefix that a dead-letter topic's name must have.
    "errors.deadletterqueue.topic.name.prefix": String = "dlq.", cluster_wide;
    /// A Java class that writes to dead-letter topics.
    "group.share.dlq.manager.class.name": String = "org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager",
        plugin, internal;
}
