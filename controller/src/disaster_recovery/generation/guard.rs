//! Stops a controller, for good, once it learns that a disaster recovery has superseded its quorum.
//!
//! It learns that from a Raft request, from a broker that connects, or by asking. Brokers leave the
//! old controllers alone once they have found the new ones, so a controller asks its peers while it
//! has no leader, and the active one also asks the fenced brokers.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use client::{net::Net, warnings::Warnings};
use futures_util::{StreamExt, stream};
use metadata::record::{BrokerEndpoint, QuorumGeneration};
use protocol::Stored;
use store::{Batch, Durability, Store};
use tokio::{sync::Notify, time::sleep};

use super::QuorumGenerationRequest;
use crate::{
    BrokerAccess, Error, VoterEndpoint, blocking, keys,
    published::Published,
    raft::{Quorum, connect},
};

/// The interval between two rounds of requests, and the timeout of each.
const ASK_INTERVAL: Duration = Duration::from_secs(3);
/// The most nodes that are asked at a time.
const ASKED_AT_ONCE_MAX: usize = 16;

protocol::stored! {
    /// The generation that has superseded a store.
    type 8, versions 0..=0;
    StoredSuperseded {
        by: QuorumGeneration { 0.. },
    }
}

/// The generation that has superseded this store, if its controller has learned of one.
pub(crate) fn superseded_by(store: &dyn Store) -> Result<Option<QuorumGeneration>, Error> {
    let Some(bytes) = store.get(keys::SUPERSEDED)? else { return Ok(None) };
    let stored = StoredSuperseded::from_bytes(Bytes::from(bytes));
    stored.map(|it| Some(it.by)).map_err(|source| Error::Value { what: "generation", source })
}

/// Compares other nodes' generations with that of this controller's log.
#[derive(Debug)]
pub(crate) struct GenerationGuard {
    quorum: Arc<Quorum>,
    superseded_by: OnceLock<QuorumGeneration>,
    superseded: Notify,
    conflicts: protocol::sync::Mutex<Warnings>,
}

impl GenerationGuard {
    pub(crate) fn new(quorum: Arc<Quorum>) -> Self {
        let (superseded_by, superseded) = (OnceLock::new(), Notify::new());
        Self { quorum, superseded_by, superseded, conflicts: protocol::sync::Mutex::default() }
    }

    /// Takes note of another node's generation, and returns whether this controller may work with
    /// that node. One without a log joins any generation.
    pub(crate) fn admits(&self, theirs: QuorumGeneration) -> bool {
        let Some(own) = self.quorum.generation() else { return true };
        if theirs.supersedes(own) {
            self.superseded_by.get_or_init(|| theirs);
            self.superseded.notify_one();
        } else if theirs.number == own.number && theirs != own && self.conflicts.lock().are_due() {
            tracing::error!(
                %own,
                %theirs,
                "a node belongs to another recovery of this cluster; stop the controllers of both, \
                 and run `ottla recover` once more on one of them"
            );
        }
        theirs == own && self.superseded_by.get().is_none()
    }
}

/// The task that asks other nodes for their generation, and stops a superseded controller.
pub(crate) struct GenerationWatch {
    pub guard: Arc<GenerationGuard>,
    pub published: Arc<Published>,
    pub store: Arc<dyn Store>,
    pub net: Arc<dyn Net>,
    pub brokers: BrokerAccess,
    pub cluster_id: Arc<str>,
    /// The configured controllers.
    pub controllers: Vec<VoterEndpoint>,
}

impl GenerationWatch {
    pub(crate) async fn run(self) {
        let asking = async {
            loop {
                let mut requests = Vec::new();
                for (net, node) in self.nodes_to_ask() {
                    requests.push(self.ask(net, node));
                }
                stream::iter(requests).buffer_unordered(ASKED_AT_ONCE_MAX).count().await;
                sleep(ASK_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = self.guard.superseded.notified() => {}
            () = asking => {}
        }
        let Some(by) = self.guard.superseded_by.get().copied() else { return };
        let (store, mut batch) = (Arc::clone(&self.store), Batch::new());
        batch.put(keys::SUPERSEDED, StoredSuperseded { by }.to_bytes());
        if let Err(error) = blocking::run(move || store.write(batch, Durability::Synced)).await {
            tracing::warn!(%error, "failed to mark the controller's store as superseded");
        }
        self.guard.quorum.fail(Error::Superseded { by });
    }

    fn nodes_to_ask(&self) -> Vec<(&dyn Net, VoterEndpoint)> {
        let quorum = &self.guard.quorum;
        let image = Arc::clone(&self.published.current().image);
        let fenced = image.brokers().iter().filter(|broker| broker.fenced);
        let route = |at: &BrokerEndpoint| {
            Some((
                self.brokers.net_for(at)?,
                VoterEndpoint { host: at.host.clone(), port: at.port },
            ))
        };
        let mut nodes: Vec<_> =
            fenced.filter_map(|broker| broker.endpoints.iter().find_map(route)).collect();
        let is_needed = match quorum.leading_term() {
            Some(_) => !nodes.is_empty(),
            None => quorum.generation().is_some() && !quorum.has_live_leader(),
        };
        let voters = quorum.voter_members().into_iter().map(|voter| voter.endpoint);
        let voters = voters.filter(|at| !self.controllers.contains(at));
        nodes.extend(self.controllers.iter().cloned().chain(voters).map(|at| (&*self.net, at)));
        if is_needed { nodes } else { Vec::new() }
    }

    async fn ask(&self, net: &dyn Net, node: VoterEndpoint) {
        let generation = self.guard.quorum.generation().unwrap_or_default();
        let request =
            QuorumGenerationRequest { cluster_id: self.cluster_id.to_string(), generation };
        let Ok(connection) = connect(net, &node, ASK_INTERVAL).await else { return };
        if let Ok(response) = connection.call(&request).await
            && response.error_code.is_none()
        {
            self.guard.admits(response.generation);
        }
    }
}
