//! BrokerRegistration (key 62): a starting broker registers with the controller and receives its
//! broker epoch (KIP-631). The broker stays fenced until it has caught up with the metadata.
//!
//! | version | change |
//! |---|---|
//! | 1 | migration from ZooKeeper: always false here |
//! | 2 | log directories (KIP-858) |
//! | 3 | the previous broker epoch, after a clean shutdown (KIP-966) |
//! | 4 | a feature's minimum version may be 0 (KAFKA-17011) |

use crate::{BrokerEpoch, BrokerId, DirectoryId, ErrorCode, Uuid};

crate::api! {
    key BrokerRegistration, versions 0..=4, flexible 0..;

    /// Registers one incarnation of a broker.
    request BrokerRegistrationRequest {
        broker_id: BrokerId { 0.. },
        cluster_id: String { 0.. },
        /// A new id for each start of the process.
        incarnation_id: Uuid { 0.. },
        listeners: Vec<Listener> { 0.. },
        features: Vec<Feature> { 0.. },
        rack: Option<String> { 0.. },
        is_migrating_zk_broker: bool { 1.. },
        /// The online log directories.
        log_dirs: Vec<DirectoryId> { 2.. },
        /// -1 = the broker did not shut down cleanly.
        previous_broker_epoch: BrokerEpoch { 3.. },
    }

    struct Listener {
        name: String { 0.. },
        host: String { 0.. },
        port: u16 { 0.. },
        /// 0 PLAINTEXT, 1 SSL, 2 SASL_PLAINTEXT, 3 SASL_SSL.
        security_protocol: i16 { 0.. },
    }

    struct Feature {
        name: String { 0.. },
        min_supported_version: i16 { 0.. },
        max_supported_version: i16 { 0.. },
    }

    /// The new broker epoch, or an error.
    response BrokerRegistrationResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        broker_epoch: BrokerEpoch { 0.. },
    }
}
