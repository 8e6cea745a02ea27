//! The keys of the node's identity, lifecycle and topic policies.

const NO_SAMPLES: &str = "metrics are not sampled";

metadata::config_keys! {
    /// The node's identity, lifecycle and topic policies.
    pub(crate) SERVER;

    /// The node's roles: `broker`, `controller` or both.
    "process.roles": List = null, subset_of(&["broker", "controller"]), high;
    /// The node's id, unique in the cluster.
    "node.id": Int = null, at_least(0), high;
    /// The older name of `node.id`.
    "broker.id": Int = "-1", high;
    /// The broker's rack or zone. It is reported to clients, and replicas are spread across racks.
    "broker.rack": String = null;
    /// Whether a Metadata request may create a missing topic.
    "auto.create.topics.enable": Boolean = "true", high;
    /// Whether topics can be deleted.
    "delete.topic.enable": Boolean = "true", high;
    /// A Java class that validates new topics. It stops the node from starting.
    "create.topic.policy.class.name": Class = null, low, plugin;
    /// A Java class that validates configuration changes. It stops the node from starting.
    "alter.config.policy.class.name": Class = null, low, plugin;
    /// Whether a broker moves its leaderships to other replicas before it stops.
    "controlled.shutdown.enable": Boolean = "true";
    /// The names of the providers that replace `${name:path:key}` in the static configuration.
    /// Values that are set on a running broker are never replaced.
    "config.providers": List = "", low, cluster_wide;
    /// Whether unstable API versions are served.
    "unstable.api.versions.enable": Boolean = "false",
        high, ignored("only stable versions are served"), internal;
    /// Whether unstable feature levels are accepted.
    "unstable.feature.versions.enable": Boolean = "false",
        high, ignored("only stable versions are served"), internal;
    /// The timeout of the first registration with the controller, in milliseconds, after which the
    /// node stops.
    "initial.broker.registration.timeout.ms": Int = "60000";
    /// The interval between a broker's heartbeats to the controller, in milliseconds.
    "broker.heartbeat.interval.ms": Int = "2000";
    /// The time without a heartbeat after which a broker is fenced, in milliseconds.
    "broker.session.timeout.ms": Int = "9000";
    /// The timeout of the whole startup, in milliseconds.
    "server.max.startup.time.ms": Long = "9223372036854775807", at_least(0), internal;
    /// Java classes that report metrics.
    "metric.reporters": List = "org.apache.kafka.common.metrics.JmxReporter",
        low, cluster_wide, plugin;
    /// Java classes that report Kafka's Yammer metrics.
    "kafka.metrics.reporters": List = "", low, plugin;
    /// The number of samples from which a metric is computed.
    "metrics.num.samples": Int = "2", at_least(1), low, ignored(NO_SAMPLES);
    /// The length of a metric sample, in milliseconds.
    "metrics.sample.window.ms": Long = "30000", at_least(1), low, ignored(NO_SAMPLES);
    /// The level of detail of metrics.
    "metrics.recording.level": String = "INFO", low, ignored(NO_SAMPLES);
    /// The polling interval of `kafka.metrics.reporters`, in seconds.
    "kafka.metrics.polling.interval.secs": Int = "10", at_least(1), low, ignored(NO_SAMPLES);
    /// The size limit of a client's telemetry push, in bytes, before and after decompression.
    "telemetry.max.bytes": Int = "1048576", at_least(1), low;
}
