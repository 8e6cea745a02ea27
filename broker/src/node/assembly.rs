//! Creates a node's components from its configuration.

use std::sync::Arc;

use base::{
    cluster::{ClusterView, Forwarder, PeerNets, ProducerIds, ReadBarrier},
    config::{self, Address, BrokerConfig, Voter, dynamic::DynamicConfig},
    error::Error,
    metrics::Metrics,
    network::SocketServer,
    remote_storage::RemoteStorage,
    runtime::{Env, ShutdownPhases, Supervisor},
    security::{Audit, Authenticator, NodeTls, TokenSigner, quota::QuotaManager},
};
use controller::{
    Controller, ControllerConfig, ControllerEnv, VoterEndpoint, cluster_clock::ClusterClock,
};
use metadata::Settings;
use replica_manager::{ReplicaManager, log_dirs::LogManager};
use tiering::ObjectStore;

use super::{authorizers, identity, migration_backup::BackupFile};
use crate::{
    api::Broker,
    coordinators::{
        group::GroupCoordinator,
        markers::{MarkerSender, MarkerWriter},
        schemas::SchemaRegistry,
        share::ShareCoordinator,
        transaction::TransactionCoordinator,
        verification::TransactionVerifier,
    },
    mirroring::Mirrors,
    share_partitions::SharePartitionManager,
};

/// Creates the broker's components, lowest layer first.
pub(super) fn assemble(
    config: Arc<BrokerConfig>,
    env: Env,
    metrics: Arc<Metrics>,
    cluster_id: String,
    log_dirs: LogManager,
    controller: Option<Arc<Controller>>,
    authenticator: Authenticator,
    tls: Arc<NodeTls>,
    audit: Arc<Audit>,
    peers: PeerNets,
    object_store: Option<Arc<dyn ObjectStore>>,
    #[cfg(feature = "cli")] schema_registry: Option<Arc<serdes::Registry>>,
) -> Broker {
    // For the components that connect to other brokers.
    let inter_broker_env = Env { net: Arc::clone(&peers.brokers), ..env.clone() };
    let shutdown = ShutdownPhases::default();

    let clock = match &controller {
        Some(controller) => controller.clock(),
        None => Arc::new(ClusterClock::new(Arc::clone(&env.clock))),
    };
    let cluster =
        Arc::new(ClusterView::new(&config, Arc::clone(&peers.controllers), clock, cluster_id));
    let supervisor = supervisor(&config, &shutdown);
    let producer_ids = Arc::new(ProducerIds::new(Arc::clone(&cluster)));
    let dynamic_config = Arc::new(DynamicConfig::new(&config));

    // The partitions, and their tiered storage if it is enabled.
    let remote = object_store.zip(config.remote_storage.clone()).map(|(store, remote_config)| {
        Arc::new(RemoteStorage::new(
            store,
            remote_config,
            Arc::clone(&dynamic_config),
            Arc::clone(&env.clock),
            Arc::clone(&metrics),
        ))
    });
    let replicas = ReplicaManager::new(
        Arc::clone(&config),
        &inter_broker_env,
        Arc::clone(&cluster),
        log_dirs,
        remote,
        supervisor,
    );

    let share_coordinator =
        Arc::new(ShareCoordinator::new(&config, &inter_broker_env, Arc::clone(&cluster)));
    let groups = Arc::new(GroupCoordinator::new(
        &config,
        &env,
        Arc::clone(&cluster),
        Arc::clone(&share_coordinator),
    ));

    // A transaction ends with a marker in each of its partitions. The sender passes the markers to
    // the leaders, and each leader's writer appends them.
    let marker_writer = Arc::new(MarkerWriter::new(
        Arc::clone(&cluster),
        Arc::clone(&replicas.partitions),
        Arc::clone(&groups),
        Arc::clone(&env.clock),
    ));
    let marker_sender = MarkerSender::new(
        &config,
        &inter_broker_env,
        Arc::clone(&cluster),
        Arc::clone(&marker_writer),
    );
    let transactions = Arc::new(TransactionCoordinator::new(
        &config,
        &env,
        Arc::clone(&cluster),
        Arc::clone(&producer_ids),
        Arc::new(marker_sender),
    ));

    let shares = Arc::new(SharePartitionManager::new(
        Arc::clone(&config),
        &inter_broker_env,
        Arc::clone(&cluster),
        Arc::clone(&replicas.partitions),
        Arc::clone(&share_coordinator),
        shutdown.draining.clone(),
    ));

    let (authorizer, controller_authorizer) =
        authorizers::create(&config, &audit, controller.as_ref());
    let quotas = Arc::new(QuotaManager::new(config.quotas, Arc::clone(&metrics)));

    let schemas = Arc::new(SchemaRegistry::new(
        &config,
        &inter_broker_env,
        Arc::clone(&cluster),
        Arc::clone(&authorizer),
    ));
    let mirrors = Arc::new(Mirrors::new(
        Arc::clone(&config),
        env.clone(),
        Arc::clone(&peers.brokers),
        Arc::clone(&cluster),
        Arc::clone(&replicas.partitions),
        Arc::clone(&groups),
        Arc::clone(&schemas),
        replicas.log_dirs.large_batches.mirrors.clone(),
    ));

    Broker {
        schemas,
        tls,
        authenticator,
        authorizer,
        controller_authorizer,
        acl_fence: Arc::default(),
        socket_server: SocketServer::new(
            Arc::clone(&config),
            Arc::clone(&dynamic_config),
            Arc::clone(&metrics),
            Arc::clone(&quotas),
            env.connections_max,
        ),
        forwarder: Forwarder::new(
            Arc::clone(&cluster),
            config.request_timeout,
            shutdown.draining.clone(),
        ),
        token_signer: TokenSigner::new(&config.delegation_tokens),
        read_barrier: ReadBarrier::new(Arc::clone(&cluster)),
        verifier: TransactionVerifier::new(
            &config,
            Arc::clone(&peers.brokers),
            Arc::clone(&cluster),
            Arc::clone(&transactions),
        ),
        audit,
        quotas,
        producer_ids,
        replicas,
        groups,
        transactions,
        share_coordinator,
        marker_writer,
        shares,
        mirrors,
        #[cfg(feature = "cli")]
        schema_registry,
        config,
        dynamic_config,
        env,
        shutdown,
        metrics,
        cluster,
        peers,
        controller,
    }
}

/// The supervisor of the node's background tasks. They outlive the connections, whose last requests
/// may need them.
pub(super) fn supervisor(config: &BrokerConfig, shutdown: &ShutdownPhases) -> Supervisor {
    Supervisor { until: shutdown.closing.clone(), restart_backoff: config.replica_fetch_backoff }
}

/// Starts this node's controller on the quorum's runtime.
pub(super) async fn start_controller(
    config: &BrokerConfig,
    env: &Env,
    peers: &PeerNets,
    cluster_id: &str,
) -> Result<Arc<Controller>, Error> {
    let controller_env = ControllerEnv {
        stores: Arc::clone(&env.stores),
        net: Arc::clone(&peers.controllers),
        brokers: peers.broker_access.clone(),
        clock: Arc::clone(&env.clock),
        entropy: Arc::clone(&env.entropy),
        observer: Arc::clone(&env.observer) as _,
        migration_backup: Arc::new(BackupFile {
            disk: Arc::clone(&env.disk),
            metadata_log_dir: config.metadata_log_dir.clone(),
        }),
    };
    let config = controller_config(config, cluster_id);

    let started = env.quorum_runtime.spawn(Controller::start(config, controller_env)).await;
    Ok(Arc::new(started.expect("starting the controller doesn't panic")?))
}

/// The controller's part of the node's configuration.
fn controller_config(config: &BrokerConfig, cluster_id: &str) -> ControllerConfig {
    let defaults = ControllerConfig::new(config.node_id, cluster_id, identity::store_path(config));

    let listed_voters = config
        .listed_voters()
        .iter()
        .map(|Voter { id, address: Address { host, port } }| {
            (*id, VoterEndpoint { host: host.clone(), port: *port })
        })
        .collect();
    let other_controllers = if config.is_quorum_of_one {
        Vec::new()
    } else {
        let endpoint = |(host, port)| VoterEndpoint { host, port };
        config.controllers().into_iter().map(endpoint).collect()
    };

    ControllerConfig {
        listed_voters,
        other_controllers,
        listener_name: config.controller_listener_names.first().cloned().unwrap_or_default(),
        endpoint: identity::controller_endpoint(config),
        other_listener_ports: config
            .advertised_controller_listeners
            .iter()
            .skip(1)
            .map(|listener| listener.port)
            .collect(),
        auto_join: config.quorum_auto_join,
        bootstrap_brokers: identity::bootstrap_brokers(config),
        settings: Settings {
            static_config: config.public_overrides(),
            broker_key: config::broker_key,
        },
        broker_heartbeat_interval: config.broker_heartbeat_interval,
        broker_session_timeout: config.broker_session_timeout,
        quorum_heartbeat_interval: config.quorum_heartbeat_interval,
        quorum_election_timeout: config.quorum_election_timeout,
        leader_balance_interval: config
            .auto_leader_rebalance_enable
            .then_some(config.leader_imbalance_check_interval),
        token_expiry_check_interval: config.delegation_tokens.expiry_check_interval,
        snapshot_entries: config.metadata_snapshot_entries,
        snapshot_entries_kept: config.metadata_log_entries_kept,
        ..defaults
    }
}
