//! The keys of sockets, connections and requests.

const NOT_YET: &str = "not implemented yet";
const NO_PURGATORY: &str = "delayed requests need no purging";

metadata::config_keys! {
    /// Sockets, connections and requests.
    pub(crate) NETWORK;

    /// The listeners to bind, as `NAME://host:port`. An empty host means every interface.
    "listeners": List = "PLAINTEXT://:9092", high;
    /// The addresses advertised to clients and other nodes, if they differ from `listeners`.
    "advertised.listeners": List = null, high;
    /// The security protocol of each listener, as `NAME:PROTOCOL` pairs.
    "listener.security.protocol.map": String = "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT",
        low;
    /// The unsent bytes that the kernel holds for a client, unless its throughput needs more. Bytes in
    /// flight do not count. If the key is unset or -1, connections get even parts of a share of
    /// `ottla.memory.bytes`. No value exceeds that part.
    "socket.send.buffer.bytes": Int = "102400", high;
    /// The receive buffer of a client's connection, in bytes, unless its throughput needs more. If the
    /// key is unset or -1, connections get even parts of a share of `ottla.memory.bytes`. No value
    /// exceeds that part.
    "socket.receive.buffer.bytes": Int = "102400", high;
    /// The size limit of a request, in bytes. A larger request closes its connection.
    "socket.request.max.bytes": Int = "104857600", at_least(1), high;
    /// The length of a listener's accept queue.
    "socket.listen.backlog.size": Int = "50", at_least(1), ignored("the backlog is always 4096");
    /// The connection limit of each listener. Further connections wait until one closes. With the
    /// prefix `listener.name.NAME.`, a lower limit for one listener.
    "max.connections": Int = "2147483647", at_least(0), cluster_wide;
    /// The connection limit of each IP address.
    "max.connections.per.ip": Int = "2147483647", at_least(0), cluster_wide;
    /// Per-host overrides of `max.connections.per.ip`, as `host:limit` pairs. Host names are
    /// resolved once, at start or when the value changes.
    "max.connections.per.ip.overrides": String = "", cluster_wide;
    /// The limit on a broker's new connections per second. Further connections wait. If the broker
    /// has several listeners, the inter-broker listener is exempt. With the prefix
    /// `listener.name.NAME.`, a limit for one listener.
    "max.connection.creation.rate": Int = "2147483647", at_least(0), cluster_wide;
    /// The idle time after which a connection is closed, in milliseconds; -1 means never.
    "connections.max.idle.ms": Long = "600000";
    /// The delay of the response to a failed SASL login, in milliseconds.
    "connection.failed.authentication.delay.ms": Int = "100", at_least(0), low;
    /// The limit on queued requests. At the limit, the broker stops reading from connections.
    "queued.max.requests": Int = "500", at_least(1), high, ignored(NOT_YET);
    /// The memory limit for buffered requests, in bytes. At the limit, the broker stops reading
    /// from connections. -1 means a share of `ottla.memory.bytes`, up to 512 MiB.
    "queued.max.request.bytes": Long = "-1";
    /// The number of Kafka's network threads.
    "num.network.threads": Int = "3",
        at_least(1), high, cluster_wide, ignored("the runtime has one thread per core");
    /// The number of Kafka's request handler threads.
    "num.io.threads": Int = "8",
        at_least(1), high, cluster_wide, ignored("the runtime has one thread per core");
    /// The number of Kafka's background task threads.
    "background.threads": Int = "10",
        at_least(1), high, cluster_wide, ignored("the runtime has one thread per core");
    /// The timeout of a request to another node, in milliseconds.
    "request.timeout.ms": Int = "30000", high;
    /// The initial timeout for connecting to another node, in milliseconds.
    "socket.connection.setup.timeout.ms": Long = "10000";
    /// The maximum to which the connection timeout grows after failures, in milliseconds.
    "socket.connection.setup.timeout.max.ms": Long = "30000", ignored(NOT_YET);
    /// The size limit of a Fetch response, in bytes. The first batch is returned even if it is
    /// larger.
    "fetch.max.bytes": Int = "57671680", at_least(1024);
    /// The capacity of the incremental fetch session cache. Followers have 256 further slots.
    "max.incremental.fetch.session.cache.slots": Int = "1000", at_least(0);
    /// The maximum number of partitions in a DescribeTopicPartitions response.
    "max.request.partition.size.limit": Int = "2000", at_least(1);
    /// The purge interval of Kafka's fetch purgatory, in requests.
    "fetch.purgatory.purge.interval.requests": Int = "1000", ignored(NO_PURGATORY);
    /// The purge interval of Kafka's produce purgatory, in requests.
    "producer.purgatory.purge.interval.requests": Int = "1000", ignored(NO_PURGATORY);
    /// The purge interval of Kafka's DeleteRecords purgatory, in requests.
    "delete.records.purgatory.purge.interval.requests": Int = "1", ignored(NO_PURGATORY);
    /// Listeners that open before the authorizer is ready.
    "early.start.listeners": List = null, high,
        ignored("controller listeners always open early, and broker listeners never do");
}
