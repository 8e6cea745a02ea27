//! The keys of consumer groups and their offsets.

const GROUPS: &str = "groups are coordinated in another way here";
const STREAMS: &str = "streams groups come later";

metadata::config_keys! {
    /// Consumer groups and their offsets.
    pub(crate) GROUP;

    /// Which kinds of group are served.
    "group.coordinator.rebalance.protocols": List = "classic,consumer,streams",
        subset_of(&["consumer", "classic", "share", "streams"]);
    /// How many threads Kafka coordinates groups with.
    "group.coordinator.threads": Int = "4", at_least(1), high, ignored(GROUPS);
    /// How long a coordinator collects records before it writes them, in milliseconds; -1 adapts.
    "group.coordinator.append.linger.ms": Int = "-1", at_least(-1), ignored(GROUPS);
    /// The shortest session that a member may ask for, in milliseconds.
    "group.min.session.timeout.ms": Int = "6000";
    /// The longest session that a member may ask for, in milliseconds.
    "group.max.session.timeout.ms": Int = "1800000";
    /// How long a new group waits for more members before it first shares out partitions, in
    /// milliseconds.
    "group.initial.rebalance.delay.ms": Int = "3000";
    /// How many members a group may have.
    "group.max.size": Int = "2147483647", at_least(1);
    /// How long a member of a consumer group may be silent, in milliseconds.
    "group.consumer.session.timeout.ms": Int = "45000", at_least(1);
    /// The least that a group may set for it, in milliseconds.
    "group.consumer.min.session.timeout.ms": Int = "45000", at_least(1);
    /// The most that a group may set for it, in milliseconds.
    "group.consumer.max.session.timeout.ms": Int = "60000", at_least(1);
    /// How often a member of a consumer group reports, in milliseconds.
    "group.consumer.heartbeat.interval.ms": Int = "5000", at_least(1);
    /// The least that a group may set for it, in milliseconds.
    "group.consumer.min.heartbeat.interval.ms": Int = "5000", at_least(1);
    /// The most that a group may set for it, in milliseconds.
    "group.consumer.max.heartbeat.interval.ms": Int = "15000", at_least(1);
    /// How many members a consumer group may have.
    "group.consumer.max.size": Int = "2147483647", at_least(1);
    /// How partitions are shared out among members; the first is the default.
    "group.consumer.assignors": List = "uniform,range";
    /// Which way a group may change between the classic and the consumer protocol.
    "group.consumer.migration.policy": String = "bidirectional",
        one_of_any_case(&["DISABLED", "DOWNGRADE", "UPGRADE", "BIDIRECTIONAL"]);
    /// How often subscriptions by pattern are matched against the topics again, in milliseconds.
    "group.consumer.regex.refresh.interval.ms": Int = "600000",
        at_least(10_000), ignored(GROUPS), internal;
    /// How long a commit may wait for the replicas, in milliseconds.
    "offsets.commit.timeout.ms": Int = "5000", at_least(1), high;
    /// How many bytes of offsets are read at once while loading.
    "offsets.load.buffer.size": Int = "5242880", at_least(1), high, ignored(GROUPS);
    /// How many replicas the offsets topic has.
    "offsets.topic.replication.factor": Short = "3", at_least(1), high;
    /// How many partitions the offsets topic has.
    "offsets.topic.num.partitions": Int = "50", at_least(1), high;
    /// How large its segments grow, in bytes.
    "offsets.topic.segment.bytes": Int = "104857600", at_least(1), high;
    /// The codec of its records, by number.
    "offsets.topic.compression.codec": Int = "0", high, ignored(GROUPS);
    /// How much text a commit may carry, in bytes.
    "offset.metadata.max.bytes": Int = "4096", high;
    /// How long an empty group's offsets are kept, in minutes.
    "offsets.retention.minutes": Int = "10080", at_least(1), high;
    /// How often offsets are searched for expired ones, in milliseconds.
    "offsets.retention.check.interval.ms": Long = "600000", at_least(1), high;
    /// How long a member of a streams group may be silent, in milliseconds.
    "group.streams.session.timeout.ms": Int = "45000", at_least(1), ignored(STREAMS);
    /// The least that a group may set for it, in milliseconds.
    "group.streams.min.session.timeout.ms": Int = "45000", at_least(1), ignored(STREAMS);
    /// The most that a group may set for it, in milliseconds.
    "group.streams.max.session.timeout.ms": Int = "60000", at_least(1), ignored(STREAMS);
    /// How often a member of a streams group reports, in milliseconds.
    "group.streams.heartbeat.interval.ms": Int = "5000", at_least(1), ignored(STREAMS);
    /// The least that a group may set for it, in milliseconds.
    "group.streams.min.heartbeat.interval.ms": Int = "5000", at_least(1), ignored(STREAMS);
    /// The most that a group may set for it, in milliseconds.
    "group.streams.max.heartbeat.interval.ms": Int = "15000", at_least(1), ignored(STREAMS);
    /// How many members a streams group may have.
    "group.streams.max.size": Int = "2147483647", at_least(1), ignored(STREAMS);
    /// How many standby copies a task of a streams group has.
    "group.streams.num.standby.replicas": Int = "0", at_least(0), ignored(STREAMS);
    /// The most that a group may set for it.
    "group.streams.max.standby.replicas": Int = "2", at_least(0), ignored(STREAMS);
    /// How long a new streams group waits for more members, in milliseconds.
    "group.streams.initial.rebalance.delay.ms": Int = "3000", at_least(0), ignored(STREAMS);
    /// How many threads Kafka's group coordinator has for background work.
    "group.coordinator.background.threads": Int = "2", at_least(1), high, ignored(GROUPS);
    /// The largest write buffer that Kafka's group coordinator reuses, in bytes.
    "group.coordinator.cached.buffer.max.bytes": Int = "1048588",
        at_least(524_288), cluster_wide, ignored(GROUPS);
    /// The shortest time between two assignments of a consumer group, in milliseconds.
    "group.consumer.assignment.interval.ms": Int = "1000",
        at_least(0), cluster_wide, ignored(GROUPS);
    /// The lowest assignment interval that a group may set, in milliseconds.
    "group.consumer.min.assignment.interval.ms": Int = "0", at_least(0), ignored(GROUPS);
    /// The highest assignment interval that a group may set, in milliseconds.
    "group.consumer.max.assignment.interval.ms": Int = "15000", at_least(0), ignored(GROUPS);
    /// Whether Kafka computes consumer groups' assignments on a background thread.
    "group.consumer.assignor.offload.enable": Boolean = "true",
        cluster_wide, ignored(GROUPS), internal;
    /// The shortest time between two assignments of a streams group, in milliseconds.
    "group.streams.assignment.interval.ms": Int = "1000",
        at_least(0), cluster_wide, ignored(STREAMS);
    /// The lowest assignment interval that a group may set, in milliseconds.
    "group.streams.min.assignment.interval.ms": Int = "0", at_least(0), ignored(STREAMS);
    /// The highest assignment interval that a group may set, in milliseconds.
    "group.streams.max.assignment.interval.ms": Int = "15000", at_least(0), ignored(STREAMS);
    /// Whether Kafka computes streams groups' assignments on a background thread.
    "group.streams.assignor.offload.enable": Boolean = "true",
        cluster_wide, ignored(STREAMS), internal;
    /// The task assignors of streams groups; the first is the default.
    "group.streams.assignors": List = "sticky", ignored(STREAMS);
    /// How many offsets a client may lag and still get an active task.
    "group.streams.acceptable.recovery.lag": Long = "10000",
        at_least(0), ignored(STREAMS), internal;
    /// How many warm-up tasks a streams group may have.
    "group.streams.num.warmup.replicas": Int = "2", at_least(0), ignored(STREAMS), internal;
    /// The most warm-up tasks that a group may set.
    "group.streams.max.warmup.replicas": Int = "20", at_least(0), ignored(STREAMS), internal;
    /// How often clients report their tasks' offsets, in milliseconds.
    "group.streams.task.offset.interval.ms": Int = "60000", at_least(1), ignored(STREAMS), internal;
    /// The lowest reporting interval that a group may set, in milliseconds.
    "group.streams.min.task.offset.interval.ms": Int = "15000",
        at_least(1), ignored(STREAMS), internal;
    /// The client tags by which standby tasks are spread.
    "group.streams.rack.aware.assignment.tags": List = "", low, ignored(STREAMS);
    /// A Java class that stores descriptions of streams groups' topologies.
    "group.streams.topology.description.plugin.class": Class = null, plugin;
}
