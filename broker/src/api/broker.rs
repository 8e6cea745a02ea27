//! The struct that holds all components of a node. Only `api`, `admin` and `node` see it.

use std::{collections::BTreeSet, sync::Arc};

use arc_swap::Guard;
use base::{
    cluster::{ClusterView, Forwarder, PeerNets, ProducerIds, ReadBarrier},
    config::{BrokerConfig, dynamic::DynamicConfig},
    metrics::Metrics,
    network::SocketServer,
    runtime::{Env, ShutdownPhases},
    security::{Audit, Authenticator, Authorizer, TokenSigner, quota::QuotaManager},
};
use controller::Controller;
use metadata::{ClusterImage, Feature};
use protocol::{BrokerId, ErrorCode};
use replica_manager::ReplicaManager;

use crate::{
    coordinators::{
        group::GroupCoordinator, markers::MarkerWriter, schemas::SchemaRegistry,
        share::ShareCoordinator, transaction::TransactionCoordinator,
        verification::TransactionVerifier,
    },
    mirroring::Mirrors,
    share_partitions::SharePartitionManager,
};

/// The components that request handlers use, by layer.
#[derive(Debug)]
pub(crate) struct Broker {
    pub(crate) env: Env,
    pub(crate) shutdown: ShutdownPhases,
    pub(crate) config: Arc<BrokerConfig>,
    pub(crate) dynamic_config: Arc<DynamicConfig>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) audit: Arc<Audit>,
    /// The authorizer of the broker listeners and the admin port.
    pub(crate) authenticator: Authenticator,
    pub(crate) authorizer: Arc<Authorizer>,
    /// The authorizer of the controller listeners.
    pub(crate) controller_authorizer: Arc<Authorizer>,
    pub(crate) acl_fence: Arc<base::security::acl_fence::AclFence>,
    pub(crate) tls: Arc<base::security::NodeTls>,
    pub(crate) socket_server: SocketServer,
    pub(crate) quotas: Arc<QuotaManager>,
    /// Present if delegation tokens are enabled.
    pub(crate) token_signer: Option<Arc<TokenSigner>>,
    pub(crate) cluster: Arc<ClusterView>,
    /// The networks for connections to other nodes. `env.net` has no TLS and no login.
    pub(crate) peers: PeerNets,
    pub(crate) forwarder: Forwarder,
    pub(crate) read_barrier: ReadBarrier,
    pub(crate) producer_ids: Arc<ProducerIds>,
    pub(crate) replicas: ReplicaManager,
    pub(crate) groups: Arc<GroupCoordinator>,
    pub(crate) transactions: Arc<TransactionCoordinator>,
    pub(crate) share_coordinator: Arc<ShareCoordinator>,
    pub(crate) schemas: Arc<SchemaRegistry>,
    pub(crate) verifier: TransactionVerifier,
    pub(crate) marker_writer: Arc<MarkerWriter>,
    pub(crate) shares: Arc<SharePartitionManager>,
    pub(crate) mirrors: Arc<Mirrors>,
    /// The client of the console's schema registry, if one is set.
    #[cfg(feature = "cli")]
    pub(crate) schema_registry: Option<Arc<serdes::Registry>>,
    /// The controller in this process, if the node has that role.
    pub(crate) controller: Option<Arc<Controller>>,
}

impl Broker {
    pub(crate) fn id(&self) -> BrokerId {
        self.config.node_id
    }

    /// The current cluster image.
    pub(crate) fn image(&self) -> Guard<Arc<ClusterImage>> {
        self.cluster.metadata.image()
    }

    /// The hosts of the other voters and of the other unfenced brokers.
    pub(crate) fn peer_hosts(&self) -> BTreeSet<String> {
        let (image, mut hosts): (_, BTreeSet<String>) = if let Some(controller) = &self.controller {
            let voters = controller.quorum().voters.into_iter();
            let others = voters.filter(|(key, _)| key.node_id != self.id());
            (controller.image(), others.map(|(_, voter)| voter.endpoint.host).collect())
        } else {
            let voters = self.cluster.active_controller.voters().into_iter();
            (self.cluster.metadata.owned_image(), voters.map(|(host, _)| host).collect())
        };

        let brokers = image.brokers().unfenced().filter(|broker| broker.id != self.id());
        let listener = &self.config.inter_broker_listener_name;
        hosts.extend(brokers.filter_map(|broker| Some(broker.endpoint(listener)?.host.clone())));
        hosts
    }

    /// The controller in this process, whether or not it is active.
    pub(crate) fn controller(&self) -> Result<&Controller, ErrorCode> {
        self.controller.as_deref().ok_or(ErrorCode::NotController)
    }

    /// Whether both `group.version` and the configuration enable the consumer protocol (KIP-848).
    pub(super) fn serves_consumer_protocol(&self) -> bool {
        let level = self.image().features().level(Feature::GROUP_VERSION.name);
        level > 0 && self.config.serves_consumer_protocol
    }
}
