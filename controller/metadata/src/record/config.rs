//! The record of dynamic configuration.

protocol::stored! {
    /// One dynamic configuration value of one resource.
    type 20, versions 0..=0;
    ConfigRecord without Debug {
        /// Kafka's resource type code: 2 for a topic, 4 for a broker. From `metadata.version` 3,
        /// also 16 for a client metrics subscription and 32 for a group.
        resource_type: i8 { 0.. },
        /// The resource's name or id; empty for the cluster default.
        resource_name: String { 0.. },
        /// The key, in Kafka's dotted spelling.
        name: String { 0.. },
        /// Null deletes the override.
        value: Option<String> { 0.. },
    }
}

impl std::fmt::Debug for ConfigRecord {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ConfigRecord")
            .field("resource_type", &self.resource_type)
            .field("resource_name", &self.resource_name)
            .field("name", &self.name)
            .field("value", protocol::debug_config_value(&self.name, &self.value))
            .finish()
    }
}
