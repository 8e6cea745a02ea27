//! The state that every client of the controller needs: this broker's registration, the metadata
//! cache, and the controller channels.

use std::sync::{
    Arc,
    atomic::{AtomicI64, Ordering},
};

use client::{Connection, ConnectionOptions, net::Net};
use controller::{cluster_clock::ClusterClock, failure_detection::probe_broker::expecting};
use futures_util::future::BoxFuture;
use protocol::{
    BrokerEpoch, BrokerId,
    api::{api_versions::ApiVersionsRequest, broker_heartbeat::PurgedRemoteLog},
    sync::Mutex,
};
use tiering::StoreIdentity;

use super::{
    ActiveController, ControllerChannel, ControllerChannels, GenerationGate, MetadataCache,
    PeerReachability, applied_position::AppliedPosition,
};
use crate::config::BrokerConfig;

/// This node's identity, and its view of the cluster.
#[derive(Debug)]
pub struct ClusterView {
    pub cluster_id: String,
    pub node_id: BrokerId,
    broker_epoch: AtomicI64,
    pub metadata: MetadataCache,
    pub active_controller: Arc<ActiveController>,
    pub generation: Arc<GenerationGate>,
    pub position: Arc<AppliedPosition>,
    /// Everything that expires by wall-clock time takes the time from here.
    pub clock: Arc<ClusterClock>,
    /// The remote logs that this broker has purged. Heartbeats report them.
    pub purged_remote_logs: Mutex<Vec<PurgedRemoteLog>>,
    /// Whether this broker can connect to the others. Heartbeats report it.
    pub reachability: PeerReachability,
    /// Opens a dedicated channel, for requests that may wait long.
    pub channels: ControllerChannels,
    /// The shared channel, for requests that get a prompt response.
    pub channel: ControllerChannel,
}

impl ClusterView {
    pub fn new(
        config: &BrokerConfig,
        net: Arc<dyn Net>,
        clock: Arc<ClusterClock>,
        cluster_id: String,
    ) -> Self {
        let active_controller = Arc::<ActiveController>::default();
        let generation = Arc::new(GenerationGate::new(cluster_id.clone()));
        let (active, gate) = (Arc::clone(&active_controller), Arc::clone(&generation));
        let channels = ControllerChannels::new(config, net, active, gate);
        Self {
            cluster_id,
            node_id: config.node_id,
            broker_epoch: AtomicI64::new(-1),
            metadata: MetadataCache::new(config.request_timeout),
            active_controller,
            generation,
            position: Arc::default(),
            clock,
            purged_remote_logs: Mutex::default(),
            reachability: PeerReachability::default(),
            channel: channels.open_shared(config.request_timeout),
            channels,
        }
    }

    /// Connects to another broker. Any other node at its address refuses the connection, so that the
    /// next attempt resolves the address again.
    pub fn connect_to_broker<'a>(
        &'a self,
        net: &'a dyn Net,
        broker: BrokerId,
        (host, port): (&'a str, u16),
        options: &'a ConnectionOptions,
    ) -> BoxFuture<'a, Result<Connection, client::Error>> {
        Box::pin(async move {
            Connection::open_expecting(net, host, port, options, &self.expecting(broker)).await
        })
    }

    /// The first request to a broker of this cluster.
    pub fn expecting(&self, broker: BrokerId) -> ApiVersionsRequest {
        expecting(&self.cluster_id, self.generation.quorum.initial_voters(), broker)
    }

    /// The object store that holds the tiered records, if the metadata records one.
    pub fn store_identity(&self) -> Option<StoreIdentity<'_>> {
        let store_id = self.metadata.image().remote_logs().store_id()?;
        Some(StoreIdentity { cluster_id: &self.cluster_id, store_id })
    }

    /// The epoch of the current registration; -1 before the first.
    pub fn broker_epoch(&self) -> BrokerEpoch {
        BrokerEpoch(self.broker_epoch.load(Ordering::SeqCst))
    }

    pub fn set_broker_epoch(&self, epoch: BrokerEpoch) {
        self.broker_epoch.store(epoch.0, Ordering::SeqCst);
    }
}
