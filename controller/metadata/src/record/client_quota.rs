//! The record of client quotas.

use protocol::api::describe_client_quotas::EntityData;

protocol::stored! {
    /// Sets or removes one quota of one entity.
    type 80, versions 0..=0;
    ClientQuotaRecord {
        /// An IP address has its canonical spelling.
        entity: Vec<EntityData> { 0.. },
        /// Kafka's name of the quota, such as `producer_byte_rate`.
        key: String { 0.. },
        /// Finite and positive; 0 with `remove`.
        value: f64 { 0.. },
        remove: bool { 0.. },
    }
}
