//! The keys of the controller quorum and the metadata log.

const ELECTION_TIMEOUT: &str =
    "the quorum's timing derives from controller.quorum.election.timeout.ms";
const METADATA_STORE: &str = "the metadata log is stored in RocksDB";
const NO_SAMPLES: &str = "metrics are not sampled";
const SNAPSHOTS: &str = "snapshots are triggered by ottla.metadata.snapshot.entries";

metadata::config_keys! {
    /// The controller quorum and the metadata log.
    pub(crate) QUORUM;

    /// The names of the controller listeners; one is enough. They are not advertised to clients.
    "controller.listener.names": List = null, high;
    /// The voters of a static quorum, as `id@host:port`.
    "controller.quorum.voters": List = "", high;
    /// The controllers from which a dynamic quorum is discovered, as `host:port`.
    "controller.quorum.bootstrap.servers": List = "", high;
    /// The Raft election timeout, in milliseconds. A voter that loses contact with the leader
    /// starts an election after one to two times this long. A leader steps down when no majority
    /// has responded for this long. Kafka's default is 1000; the lower one shortens failover.
    "controller.quorum.election.timeout.ms": Int = "400", at_least(0), high;
    /// How long a leader stays leader without fetches from a majority, in milliseconds.
    "controller.quorum.fetch.timeout.ms": Int = "2000",
        at_least(0), high, ignored(ELECTION_TIMEOUT);
    /// The maximum backoff after a failed election, in milliseconds.
    "controller.quorum.election.backoff.max.ms": Int = "1000",
        at_least(0), high, ignored("randomized election timeouts replace the backoff");
    /// How long the leader batches records before writing them, in milliseconds.
    "controller.quorum.append.linger.ms": Int = "25",
        at_least(0), ignored("each Raft proposal batches all pending changes");
    /// The timeout of a request between controllers, in milliseconds.
    "controller.quorum.request.timeout.ms": Int = "2000", at_least(0), ignored(ELECTION_TIMEOUT);
    /// The backoff after a failed request between controllers, in milliseconds.
    "controller.quorum.retry.backoff.ms": Int = "20",
        at_least(0), low, ignored(ELECTION_TIMEOUT);
    /// Whether a controller that is not a voter makes itself one after it starts, replacing any
    /// voter with its node id.
    "controller.quorum.auto.join.enable": Boolean = "false", low;
    /// The SASL mechanism for connections to controllers.
    "sasl.mechanism.controller.protocol": String = "GSSAPI", high;
    /// The interval at which the slowest controller events are logged, in milliseconds.
    "controller.performance.sample.period.ms": Long = "60000",
        at_least(100), ignored(NO_SAMPLES), internal;
    /// The duration above which a controller event is always logged, in milliseconds.
    "controller.performance.always.log.threshold.ms": Long = "2000",
        at_least(0), ignored(NO_SAMPLES), internal;
    /// The directory of the metadata log. Defaults to the first log directory.
    "metadata.log.dir": String = null, high;
    /// The bytes of metadata records between two snapshots.
    "metadata.log.max.record.bytes.between.snapshots": Long = "20971520",
        at_least(1), high, ignored(SNAPSHOTS);
    /// The maximum time between two snapshots if the metadata changed, in milliseconds; 0 disables
    /// it.
    "metadata.log.max.snapshot.interval.ms": Long = "3600000",
        at_least(0), high, ignored(SNAPSHOTS);
    /// The segment size of the metadata log, in bytes.
    "metadata.log.segment.bytes": Int = "1073741824",
        at_least(8_388_608), high, ignored(METADATA_STORE);
    /// The age at which a metadata log segment is rolled, in milliseconds.
    "metadata.log.segment.ms": Long = "604800000", high, ignored(METADATA_STORE);
    /// The size limit of the metadata log and its snapshots, in bytes.
    "metadata.max.retention.bytes": Long = "104857600", high, ignored(METADATA_STORE);
    /// The retention time of metadata log segments and snapshots, in milliseconds.
    "metadata.max.retention.ms": Long = "604800000", high, ignored(METADATA_STORE);
    /// The interval at which an idle controller writes a no-op record, in milliseconds.
    "metadata.max.idle.interval.ms": Int = "500",
        at_least(0), low, ignored("Raft heartbeats make no-op records unnecessary");
    /// Overrides `metadata.log.segment.bytes`, for tests.
    "internal.metadata.log.segment.bytes": Int = null, low, ignored(METADATA_STORE), internal;
    /// The size limit of a batch of metadata records, in bytes.
    "internal.metadata.max.batch.size.in.bytes": Int = "8388608",
        low, ignored(METADATA_STORE), internal;
    /// The size limit of a fetch of metadata records, in bytes.
    "internal.metadata.max.fetch.size.in.bytes": Int = "8388608",
        low, ignored(METADATA_STORE), internal;
    /// The delay before a deleted metadata segment's files are removed, in milliseconds.
    "internal.metadata.delete.delay.millis": Long = "60000", low, ignored(METADATA_STORE), internal;
    /// The largest fetch from the metadata log, in bytes.
    "controller.quorum.fetch.max.bytes": Int = "1048576", at_least(1), low, ignored(METADATA_STORE);
    /// The largest fetch from a metadata snapshot, in bytes.
    "controller.quorum.fetch.snapshot.max.bytes": Int = "1048576",
        at_least(1), low, ignored(METADATA_STORE);
}
