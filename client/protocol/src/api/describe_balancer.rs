//! DescribeBalancer (key 10020, an Ottla extension): the state of automatic balancing, and the
//! brokers as the active controller would plan with them.

use crate::{BrokerId, ErrorCode};

crate::api! {
    key DescribeBalancer, versions 0..=0, flexible 0..;

    /// Requests the state.
    request DescribeBalancerRequest {
        /// Whether to list the brokers.
        include_brokers: bool { 0.. },
    }

    /// The state.
    response DescribeBalancerResponse {
        error_code: ErrorCode { 0.. },
        /// `off`, `idle`, `waiting`, `paused`, `repairing`, `balancing` or `blocked`.
        state: String { 0.. },
        /// The cause of the state, for people; empty if it needs none.
        reason: String { 0.. },
        /// The balancer's own reassignments in progress, and its planned ones that have not started.
        moves_in_progress: i32 { 0.. },
        moves_queued: i32 { 0.. },
        brokers: Vec<BalancerBroker> { 0.. },
        /// The topics that grow with the cluster, and have fewer replicas than it could hold.
        topics_to_grow: Vec<WantedFactor> { 0.., tag 0 },
    }

    struct WantedFactor {
        topic: crate::TopicName { 0.. },
        replication_factor: i16 { 0.. },
    }

    /// A registered broker.
    struct BalancerBroker {
        broker_id: BrokerId { 0.. },
        /// Whether the broker is neither fenced nor shutting down.
        is_active: bool { 0.. },
        /// Whether all its log directories are cordoned.
        is_cordoned: bool { 0.. },
        /// Whether it has a log directory that is too slow for a leader.
        is_slow: bool { 0.. },
        /// The bytes that it can store before it is full; -1 if it has not reported.
        free_bytes: i64 { 0.., default -1 },
    }
}
