//! The record of a controller's static configuration.

use protocol::BrokerId;

protocol::stored! {
    /// The part of a controller's static configuration that concerns the whole cluster. It lasts until
    /// the node registers or is unregistered as a broker: a registration carries the same values.
    #[derive(Eq)]
    type 5, versions 0..=0;
    ControllerRecord {
        node_id: BrokerId { 0.. },
        /// Whether the node has the broker role too, and has yet to register.
        is_starting_broker: bool { 0.. },
        /// Its values of the [shared keys](crate::config::SHARED_KEYS), sorted by name.
        values: Vec<StaticValue> { 0.. },
    }
}

protocol::wire_struct! {
    /// One key of a node's static configuration.
    #[derive(Eq)]
    StaticValue {
        name: String { 0.. },
        value: String { 0.. },
    }
}
