//! The keys of replication between brokers.

const REQUEST_TIMEOUT: &str = "request.timeout.ms applies instead";

metadata::config_keys! {
    /// Replication between brokers.
    pub(crate) REPLICATION;

    /// The listener for traffic between brokers.
    "inter.broker.listener.name": String = null;
    /// The security protocol between brokers, if `inter.broker.listener.name` isn't set.
    "security.inter.broker.protocol": String = "PLAINTEXT",
        one_of(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]);
    /// How long a follower may lag before it is removed from the ISR, in milliseconds.
    "replica.lag.time.max.ms": Long = "30000", high;
    /// The timeout of a follower's Fetch request, in milliseconds.
    "replica.socket.timeout.ms": Int = "30000", high;
    /// The receive buffer of a follower's socket, in bytes.
    "replica.socket.receive.buffer.bytes": Int = "65536",
        high, ignored("the operating system sizes this buffer, which holds one response at most");
    /// The per-partition size limit of a follower's fetch, in bytes. The first batch is returned
    /// even if it is larger.
    "replica.fetch.max.bytes": Int = "1048576", at_least(0);
    /// How long the leader may delay a follower's fetch while waiting for records, in milliseconds.
    "replica.fetch.wait.max.ms": Int = "500", high;
    /// A follower's backoff after a failed fetch, in milliseconds.
    "replica.fetch.backoff.ms": Int = "1000", at_least(0);
    /// The bytes that a follower's fetch waits for, up to `replica.fetch.wait.max.ms`.
    "replica.fetch.min.bytes": Int = "1", high;
    /// The total size limit of a follower's fetch, in bytes. The first batch is returned even if it
    /// is larger. The default is lower on a node with little memory.
    "replica.fetch.response.max.bytes": Int = "10485760", at_least(0);
    /// The number of fetcher threads for each leader.
    "num.replica.fetchers": Int = "1",
        at_least(1), high, cluster_wide, ignored("a broker uses one fetch session for each leader");
    /// The number of replicas that move between log directories at a time. Unset: one per directory.
    "num.replica.alter.log.dirs.threads": Int = null, high;
    /// The interval between high watermark checkpoints, in milliseconds.
    "replica.high.watermark.checkpoint.interval.ms": Long = "5000", high;
    /// The choice of the replica that a consumer reads from: the leader by default, or one in the
    /// consumer's rack with `org.apache.kafka.common.replica.RackAwareReplicaSelector`.
    "replica.selector.class": String = null;
    /// The limit on the bytes per second that a broker sends for the replicas in
    /// `leader.replication.throttled.replicas`. In-sync followers count, but are never delayed.
    "leader.replication.throttled.rate": Long = "9223372036854775807", at_least(0), cluster_wide;
    /// The limit on the bytes per second that a broker fetches for the replicas in
    /// `follower.replication.throttled.replicas`. In-sync replicas count, but are never delayed.
    "follower.replication.throttled.rate": Long = "9223372036854775807", at_least(0), cluster_wide;
    /// Whether the controller moves leadership back to preferred replicas.
    "auto.leader.rebalance.enable": Boolean = "true", high;
    /// The interval between checks for preferred leader elections, in seconds.
    "leader.imbalance.check.interval.seconds": Long = "300", at_least(1), high;
    /// The interval between checks for partitions that need an unclean election, in milliseconds.
    "unclean.leader.election.interval.ms": Long = "300000",
        at_least(1), internal, ignored("where unclean elections are enabled, they happen immediately");
    /// The timeout of a request to the controller, in milliseconds.
    "controller.socket.timeout.ms": Int = "30000", ignored(REQUEST_TIMEOUT);
}
