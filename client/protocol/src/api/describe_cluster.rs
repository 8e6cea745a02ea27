//! DescribeCluster (key 60): the cluster id, the nodes, and the client's authorized operations.
//!
//! | version | change |
//! |---|---|
//! | 1 | brokers or controllers (KIP-919) |
//! | 2 | fenced brokers (KIP-1073) |

use crate::{BrokerId, ErrorCode};

/// An `endpoint_type`: the brokers.
pub const ENDPOINT_BROKERS: i8 = 1;
/// An `endpoint_type`: the controllers.
pub const ENDPOINT_CONTROLLERS: i8 = 2;

crate::api! {
    key DescribeCluster, versions 0..=2, flexible 0..;

    /// Requests the cluster's brokers or controllers.
    request DescribeClusterRequest {
        include_cluster_authorized_operations: bool { 0.. },
        /// An `ENDPOINT_*` constant. It must match the role of the node that receives the request.
        endpoint_type: i8 { 1.., default 1 },
        include_fenced_brokers: bool { 2.. },
        /// Ottla's extension: the broker first catches up with the active controller's metadata.
        catch_up: bool { 2.., tag 10000 },
    }

    /// The cluster according to the responding node's metadata.
    response DescribeClusterResponse {
        throttle_time_ms: i32 { 0.. },
        error_code: ErrorCode { 0.. },
        error_message: Option<String> { 0.. },
        endpoint_type: i8 { 1.., default 1 },
        cluster_id: String { 0.. },
        /// In a broker's response, this is the id of one of the brokers.
        controller_id: BrokerId { 0.. },
        brokers: Vec<DescribeClusterBroker> { 0.. },
        /// A bit set of ACL operations; `i32::MIN` = not requested.
        cluster_authorized_operations: i32 { 0.., default i32::MIN },
        /// Ottla's extension: `catch_up` was requested and did not succeed in time.
        is_stale: bool { 2.., tag 10000 },
    }

    struct DescribeClusterBroker {
        broker_id: BrokerId { 0.. },
        host: String { 0.. },
        port: i32 { 0.. },
        rack: Option<String> { 0.. },
        is_fenced: bool { 2.. },
    }
}
