//! Finds the successor of an active controller that has fallen silent.
//!
//! A metadata poll of a frozen controller times out only after seconds, while its successor may
//! already have made this broker a leader. As soon as a poll is overdue, this task therefore asks all
//! known controllers whether they are active. A node with a controller of its own learns that
//! from the quorum.

use std::{sync::Arc, time::Duration};

use client::{Connection, ConnectionOptions, net::Net};
use controller::join::join_all;
use controller::metadata_poll::MetadataPollRequest;
use tokio::time::{sleep, timeout};

use super::{ClusterView, active_controller::Address, own_quorum::directories};

/// The age of the metadata at which a poll is overdue. It counts from the start of the last completed
/// poll, and each of the two takes up to a second.
const OVERDUE_AFTER: Duration = Duration::from_millis(2200);

/// How long one search lasts. The poll has timed out by then, and tries the other controllers itself.
const SEARCH_TIME: Duration = Duration::from_secs(3);

const CHECK_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Clone, Debug)]
pub struct ControllerSearch {
    pub cluster: Arc<ClusterView>,
    pub net: Arc<dyn Net>,
    pub controllers: Vec<Address>,
}

impl ControllerSearch {
    /// Searches once each time that the metadata stops being current. Never returns.
    pub async fn run(self) {
        loop {
            while !self.is_current() {
                sleep(CHECK_INTERVAL).await;
            }
            while self.is_current() {
                sleep(CHECK_INTERVAL).await;
            }
            let voters = self.cluster.active_controller.voters();
            let others = self.controllers.iter().filter(|at| !voters.contains(at));
            let queries: Vec<_> = voters.iter().chain(others).map(|at| self.query(at)).collect();
            let _timed_out = timeout(SEARCH_TIME, join_all(queries)).await;
        }
    }

    fn is_current(&self) -> bool {
        self.cluster.active_controller.is_caught_up_within(OVERDUE_AFTER)
    }

    /// Queries one controller until it is active, it fails, or the metadata is current again.
    async fn query(&self, address: &Address) {
        let options = ConnectionOptions {
            connect_timeout: SEARCH_TIME,
            request_timeout: SEARCH_TIME,
            ..ConnectionOptions::default()
        };
        let opening = Connection::open(&*self.net, &address.0, address.1, &options);
        let Ok(connection) = opening.await else { return };

        let request = MetadataPollRequest {
            cluster_id: self.cluster.cluster_id.clone(),
            broker_id: self.cluster.node_id,
            applied_index: self.cluster.metadata.index(),
            max_bytes: 0,
            ..MetadataPollRequest::default()
        };
        let active = &self.cluster.active_controller;
        while !self.is_current()
            && let Ok(response) = connection.call(&request).await
        {
            let gate = &self.cluster.generation;
            let voters = directories(&response.voters);
            if response.generation.supersedes(gate.accepted())
                || gate.check_quorum(response.generation, &voters).is_err()
            {
                return;
            }

            if response.error_code.is_none() && response.is_active {
                if active.leader() != Some(response.active_controller) {
                    active.confirm(address);
                }
                return;
            }
            sleep(CHECK_INTERVAL).await;
        }
    }
}
