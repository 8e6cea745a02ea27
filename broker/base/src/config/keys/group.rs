//! The keys of consumer groups and committed offsets.

const GROUPS: &str = "Ottla's group coordinator has no such setting";
const WARM_UPS: &str = "no warm-up tasks are assigned";

metadata::config_keys! {
    /// Consumer groups and their offsets.
    pub(crate) GROUP;

    /// The enabled rebalance protocols. `classic` is required, `consumer` enables KIP-848, and
    /// `streams` enables Streams groups; `share` has no effect.
    "group.coordinator.rebalance.protocols": List = "classic,consumer,streams",
        subset_of(&["consumer", "classic", "share", "streams"]);
    /// The number of threads of Kafka's group coordinator.
    "group.coordinator.threads": Int = "4", at_least(1), high, ignored(GROUPS);
    /// How long the coordinator batches records before writing them, in milliseconds; -1 is
    /// adaptive.
    "group.coordinator.append.linger.ms": Int = "-1", at_least(-1), ignored(GROUPS);
    /// The minimum session timeout that a classic group member may request, in milliseconds.
    "group.min.session.timeout.ms": Int = "6000";
    /// The maximum session timeout that a classic group member may request, in milliseconds.
    "group.max.session.timeout.ms": Int = "1800000";
    /// How long a new classic group waits for more members before its first rebalance, in
    /// milliseconds.
    "group.initial.rebalance.delay.ms": Int = "3000";
    /// The maximum number of members in a classic group.
    "group.max.size": Int = "2147483647", at_least(1);
    /// The session timeout of members that use the consumer protocol (KIP-848), in milliseconds.
    "group.consumer.session.timeout.ms": Int = "45000", at_least(1);
    /// The lower bound of `group.consumer.session.timeout.ms`, and of a group's own value.
    "group.consumer.min.session.timeout.ms": Int = "45000", at_least(1);
    /// The upper bound of `group.consumer.session.timeout.ms`, and of a group's own value.
    "group.consumer.max.session.timeout.ms": Int = "60000", at_least(1);
    /// The heartbeat interval of members that use the consumer protocol, in milliseconds.
    "group.consumer.heartbeat.interval.ms": Int = "5000", at_least(1);
    /// The lower bound of `group.consumer.heartbeat.interval.ms`, and of a group's own value.
    "group.consumer.min.heartbeat.interval.ms": Int = "5000", at_least(1);
    /// The upper bound of `group.consumer.heartbeat.interval.ms`, and of a group's own value.
    "group.consumer.max.heartbeat.interval.ms": Int = "15000", at_least(1);
    /// The maximum number of members in a group that uses the consumer protocol.
    "group.consumer.max.size": Int = "2147483647", at_least(1);
    /// The server-side assignors, out of `uniform` and `range`. The first is the default.
    "group.consumer.assignors": List = "uniform,range";
    /// The directions in which a group may migrate between the classic and the consumer protocol.
    "group.consumer.migration.policy": String = "bidirectional",
        one_of_any_case(&["DISABLED", "DOWNGRADE", "UPGRADE", "BIDIRECTIONAL"]);
    /// The interval at which regex subscriptions are resolved again, in milliseconds.
    "group.consumer.regex.refresh.interval.ms": Int = "600000",
        at_least(10_000), ignored(GROUPS), internal;
    /// How long an offset commit may wait for replication, in milliseconds.
    "offsets.commit.timeout.ms": Int = "5000", at_least(1), high;
    /// The read buffer for loading offsets, in bytes.
    "offsets.load.buffer.size": Int = "5242880", at_least(1), high, ignored(GROUPS);
    /// The replication factor of `__consumer_offsets`. If it is unset, a smaller cluster puts one replica
    /// on each broker.
    "offsets.topic.replication.factor": Short = "3", at_least(1), high;
    /// The partition count of `__consumer_offsets`.
    "offsets.topic.num.partitions": Int = "50", at_least(1), high;
    /// The segment size of `__consumer_offsets`, in bytes.
    "offsets.topic.segment.bytes": Int = "104857600", at_least(1), high;
    /// The id of the compression codec of `__consumer_offsets`.
    "offsets.topic.compression.codec": Int = "0", high, ignored(GROUPS);
    /// The size limit of the metadata in an offset commit, in bytes.
    "offset.metadata.max.bytes": Int = "4096", high;
    /// How long an empty group's offsets are retained, in minutes. While this key is unset, a
    /// topic's retention extends that of its offsets, to at most a year.
    "offsets.retention.minutes": Int = "43200", at_least(1), high;
    /// The interval between checks for expired offsets, in milliseconds.
    "offsets.retention.check.interval.ms": Long = "600000", at_least(1), high;
    /// The session timeout of streams group members, in milliseconds.
    "group.streams.session.timeout.ms": Int = "45000", at_least(1);
    /// The minimum session timeout of a streams group, in milliseconds.
    "group.streams.min.session.timeout.ms": Int = "45000", at_least(1);
    /// The maximum session timeout of a streams group, in milliseconds.
    "group.streams.max.session.timeout.ms": Int = "60000", at_least(1);
    /// The heartbeat interval of streams group members, in milliseconds.
    "group.streams.heartbeat.interval.ms": Int = "5000", at_least(1);
    /// The minimum heartbeat interval of a streams group, in milliseconds.
    "group.streams.min.heartbeat.interval.ms": Int = "5000", at_least(1);
    /// The maximum heartbeat interval of a streams group, in milliseconds.
    "group.streams.max.heartbeat.interval.ms": Int = "15000", at_least(1);
    /// The maximum number of members in a streams group.
    "group.streams.max.size": Int = "2147483647", at_least(1);
    /// The number of standbys of each stateful streams task.
    "group.streams.num.standby.replicas": Int = "0", at_least(0);
    /// The maximum number of standby replicas that a streams group may set.
    "group.streams.max.standby.replicas": Int = "2", at_least(0);
    /// How long a new streams group waits for more members, in milliseconds.
    "group.streams.initial.rebalance.delay.ms": Int = "3000", at_least(0);
    /// How many threads Kafka's group coordinator has for background work.
    "group.coordinator.background.threads": Int = "2", at_least(1), high, ignored(GROUPS);
    /// The largest write buffer that Kafka's group coordinator reuses, in bytes.
    "group.coordinator.cached.buffer.max.bytes": Int = "1048588",
        at_least(524_288), cluster_wide, ignored(GROUPS);
    /// The shortest time between two target assignments of a consumer group, in milliseconds.
    /// Members that join or leave within it cause one new assignment. A large group may wait longer.
    "group.consumer.assignment.interval.ms": Int = "0", at_least(0), cluster_wide;
    /// The lower bound of a consumer group's assignment interval.
    "group.consumer.min.assignment.interval.ms": Int = "0", at_least(0);
    /// The upper bound of a consumer group's assignment interval.
    "group.consumer.max.assignment.interval.ms": Int = "15000", at_least(0);
    /// Whether Kafka computes consumer groups' assignments on a background thread.
    "group.consumer.assignor.offload.enable": Boolean = "true",
        cluster_wide, ignored(GROUPS), internal;
    /// The shortest time between two assignments of a streams group, in milliseconds.
    "group.streams.assignment.interval.ms": Int = "1000",
        at_least(0), cluster_wide;
    /// The lowest assignment interval that a group may set, in milliseconds.
    "group.streams.min.assignment.interval.ms": Int = "0", at_least(0);
    /// The highest assignment interval that a group may set, in milliseconds.
    "group.streams.max.assignment.interval.ms": Int = "15000", at_least(0);
    /// Whether Kafka computes streams groups' assignments on a background thread.
    "group.streams.assignor.offload.enable": Boolean = "true",
        cluster_wide, ignored(GROUPS), internal;
    /// The task assignors of streams groups; the first is the default.
    "group.streams.assignors": List = "sticky", ignored("streams groups use the sticky assignor");
    /// The lag up to which a member considers a warm-up task caught up, in offsets.
    "group.streams.acceptable.recovery.lag": Long = "10000",
        at_least(0), internal;
    /// How many warm-up tasks a streams group may have.
    "group.streams.num.warmup.replicas": Int = "2", at_least(0), ignored(WARM_UPS), internal;
    /// The most warm-up tasks that a group may set.
    "group.streams.max.warmup.replicas": Int = "20", at_least(0), ignored(WARM_UPS), internal;
    /// How often clients report their tasks' offsets, in milliseconds.
    "group.streams.task.offset.interval.ms": Int = "60000", at_least(1), internal;
    /// The lowest reporting interval that a group may set, in milliseconds.
    "group.streams.min.task.offset.interval.ms": Int = "15000",
        at_least(1), internal;
    /// The client tags that members should have. A missing one is reported; the assignor ignores them.
    "group.streams.rack.aware.assignment.tags": List = "", low;
    /// A Java class that stores descriptions of streams groups' topologies.
    "group.streams.topology.description.plugin.class": Class = null, plugin;
}
