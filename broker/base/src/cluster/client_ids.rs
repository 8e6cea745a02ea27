//! The client ids by which a broker recognises the connections of other nodes.
//!
//! Any client can send one of them, so an id counts only together with `ClusterAction`.

use protocol::BrokerId;

/// The purpose of a follower's connection to its leader.
pub const FETCHER: &str = "fetcher";

/// The purpose of a transaction coordinator's connections to the leaders of partitions.
pub const MARKER_SENDER: &str = "txn-marker-sender";

/// The client id of a broker's connection to another broker.
pub fn of_broker(broker: BrokerId, purpose: &str) -> String {
    format!("broker-{broker}-{purpose}")
}

/// Whether nodes use this client id on their connections to brokers.
pub fn is_of_node(client_id: &str) -> bool {
    purpose(client_id).is_some() || matches!(client_id, "ottla-probe" | "ottla-controller")
}

/// Whether it is the id of a follower or of a sender of markers. A broker's other connections carry
/// work that clients ask for, which could otherwise delay these two.
pub fn is_of_replication(client_id: &str) -> bool {
    matches!(purpose(client_id), Some(FETCHER | MARKER_SENDER))
}

fn purpose(client_id: &str) -> Option<&str> {
    let (broker, purpose) = client_id.strip_prefix("broker-")?.split_once('-')?;
    broker.parse::<i32>().is_ok().then_some(purpose)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_client_ids_of_nodes_are_recognised() {
        for id in ["broker-1-fetcher", "broker-12-txn-markers", "ottla-probe"] {
            assert!(is_of_node(id), "{id}");
        }
        for id in ["", "ottla", "broker-1", "broker-monitor-1", "my-broker-1-fetcher"] {
            assert!(!is_of_node(id), "{id}");
        }
    }

    #[test]
    fn work_for_clients_is_not_replication() {
        let id = |purpose| of_broker(BrokerId(12), purpose);

        assert!(is_of_replication(&id(FETCHER)));
        assert!(is_of_replication(&id(MARKER_SENDER)));
        assert!(!is_of_replication(&id("registry")));
        assert!(!is_of_replication(FETCHER));
    }
}
