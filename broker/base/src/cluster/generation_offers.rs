//! Decides whether this broker joins a newer quorum generation that a controller has presented.
//!
//! The controller may come from a drill, and joining cannot be undone. This task therefore asks all
//! known controllers first whether the broker's own quorum still works: see [`judge_offer`].

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use client::{Connection, ConnectionOptions, net::Net};
use controller::{Controller, join::join_all, metadata_poll::MetadataPollRequest};
use metadata::{
    generation::{ControllerState, OfferVerdict, judge_offer},
    record::QuorumGeneration,
};
use protocol::bug;
use tokio::time::{Instant, sleep, timeout};

use super::{ClusterView, active_controller::Address, own_quorum::directories};
use crate::runtime::log::warn;

/// How long a controller may take to accept a connection and respond.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// The pause between two rounds of queries.
const QUERY_INTERVAL: Duration = Duration::from_millis(500);

/// The longest wait for an election in the broker's own quorum. Without it, a long session timeout
/// would prolong the outage after a real recovery.
const ELECTION_WAIT_MAX: Duration = Duration::from_secs(20);

#[derive(Clone, Debug)]
pub struct GenerationOffers {
    pub cluster: Arc<ClusterView>,
    /// The controller in this process, if the node has that role.
    pub controller: Option<Arc<Controller>>,
    pub net: Arc<dyn Net>,
    /// The configured controllers.
    pub controllers: Vec<Address>,
    /// `broker.session.timeout.ms`, which outlasts an election.
    pub session_timeout: Duration,
}

impl GenerationOffers {
    /// Never returns. It does nothing until a controller presents a newer generation.
    pub async fn run(self) {
        let gate = &self.cluster.generation;
        let mut last_refused = None;
        loop {
            if let Some(controller) = &self.controller {
                controller.own_broker_accepted(gate.accepted());
            }

            let offered = gate.next_offer().await;
            match self.find_working_quorum(offered).await {
                None => gate.accept(offered).await,
                Some(running) if last_refused != Some(offered) => {
                    last_refused = Some(offered);
                    warn!(
                        %offered,
                        %running,
                        "refused a newer quorum generation, because the quorum of another one is \
                         running. If the newer one was recovered for a drill, stop its node. \
                         After a real recovery, stop the former controllers"
                    );
                }
                Some(_) => {}
            }

            if gate.accepted() != offered {
                sleep(QUERY_INTERVAL).await;
            }
        }
    }

    /// The generation whose quorum rules the offer out. `None` if the broker is to join.
    async fn find_working_quorum(&self, offered: QuorumGeneration) -> Option<QuorumGeneration> {
        if bug!(BrokerJoinsDrill) {
            return None;
        }

        let active = &self.cluster.active_controller;
        let own = self.cluster.generation.accepted();
        let wait = self.session_timeout.min(ELECTION_WAIT_MAX);
        let started_at = Instant::now();
        loop {
            let has_waited = started_at.elapsed() >= wait;
            // An open connection may work although the controller accepts no new one.
            if has_waited && active.is_caught_up_within(wait) {
                return Some(own);
            }

            let mut addresses: BTreeSet<Address> = self.controllers.iter().cloned().collect();
            addresses.extend(active.voters());
            addresses.extend(active.address().0);
            let mut queries = Vec::new();
            for address in &addresses {
                queries.push(self.query(address));
            }
            let controllers = join_all(queries).await;

            match judge_offer(own, offered, &controllers, has_waited) {
                OfferVerdict::Join => return None,
                OfferVerdict::Refuse(working) => return Some(working),
                OfferVerdict::Wait => sleep(QUERY_INTERVAL).await,
            }
        }
    }

    /// `None` unless a controller of this broker's cluster and quorum responds.
    async fn query(&self, (host, port): &Address) -> Option<ControllerState> {
        // Controllers of every release serve this request, and it announces no generation to them.
        let request = MetadataPollRequest {
            cluster_id: self.cluster.cluster_id.clone(),
            max_bytes: 0,
            ..MetadataPollRequest::default()
        };
        let options = ConnectionOptions::default();
        let call = async {
            let connection = Connection::open(&*self.net, host, *port, &options).await.ok()?;
            connection.call(&request).await.ok()
        };
        let response = timeout(QUERY_TIMEOUT, call).await.ok()??;

        let generation = response.generation;
        let checked =
            self.cluster.generation.check_quorum(generation, &directories(&response.voters));
        let has_metadata = response.controller_index >= 0;
        let state = ControllerState { generation, is_active: response.is_active, has_metadata };
        (response.error_code.is_none() && checked.is_ok()).then_some(state)
    }
}
