//! A node: the single assembly of all components, for both production and simulation.

#[cfg(feature = "cli")]
pub(crate) mod advertised_check;
mod background_tasks;
pub(crate) mod identity;
mod initial_controllers;
mod lifecycle;
mod metadata_publisher;

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use client::net::Listener as Bound;
use controller::{Controller, ControllerConfig, ControllerEnv, VoterEndpoint};
use metadata::Settings;
use tokio::{
    sync::Notify,
    task::JoinHandle,
    time::{sleep, timeout},
};
use tracing::{error, info, warn};

use crate::{
    admin::AdminListener,
    api::{Broker, RequestHandler},
    cluster::{ClusterView, Forwarder, MetadataFollower, ProducerIds, ReadBarrier},
    config::{self, Address, BrokerConfig, Listener, Voter, topic_config},
    coordinators::{
        group::GroupCoordinator,
        markers::{MarkerSender, MarkerWriter},
        transaction::TransactionCoordinator,
        verification::TransactionVerifier,
    },
    error::Error,
    metrics::Metrics,
    network::{Acceptor, ListenerKind, SocketServer},
    replica_manager::{ReplicaManager, log_dirs::LogManager},
    runtime::{Env, Shutdown, ShutdownPhases, Supervisor, blocking},
    security::Authorizer,
};
use identity::Identity;
pub use identity::{DirectoryFormatted, FormatMode, format_node};
pub use initial_controllers::{InitialController, InitialControllers};
use lifecycle::{Lifecycle, RegistrationInfo};
use metadata_publisher::BrokerMetadataPublisher;

/// How often a running node checks whether all its log directories have failed.
const FAILURE_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A running node. Dropping it stops nothing: call [`Node::shutdown`].
#[derive(Debug)]
pub struct Node {
    broker: Arc<Broker>,
    addresses: Vec<(String, SocketAddr)>,
    acceptors: Acceptors,
    background_tasks: Vec<JoinHandle<()>>,
    lifecycle: Option<JoinHandle<()>>,
    controller: Option<Arc<Controller>>,
    critical_tasks: CriticalTasks,
    /// Requested when another process has registered with this broker's id.
    replaced: Shutdown,
}

/// Tasks that the node cannot run without. An error or a panic in one of them stops the process,
/// rather than leave a broker that only looks healthy.
#[derive(Clone, Debug, Default)]
struct CriticalTasks {
    failure: Arc<Mutex<Option<Error>>>,
    wake: Arc<Notify>,
}

impl CriticalTasks {
    fn spawn(
        &self,
        task: &'static str,
        future: impl Future<Output = Result<(), Error>> + Send + 'static,
    ) -> JoinHandle<()> {
        let critical_tasks = self.clone();
        let running = tokio::spawn(future);
        tokio::spawn(async move {
            if let Err(error) = running.await.unwrap_or(Err(Error::Bug(task))) {
                critical_tasks
                    .failure
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .get_or_insert(error);
                critical_tasks.wake.notify_one();
            }
        })
    }

    /// Waits for the first failure, and returns it to one caller.
    async fn failed(&self) -> Error {
        loop {
            if let Some(error) = self.failure.lock().unwrap_or_else(PoisonError::into_inner).take()
            {
                return error;
            }
            self.wake.notified().await;
        }
    }
}

impl Node {
    /// Starts a node. When this returns, the node serves clients: a broker has registered, opened
    /// its logs and been unfenced.
    ///
    /// # Errors
    /// The reason that startup failed, which prints as one line for the operator.
    pub async fn start(config: BrokerConfig, env: Env) -> Result<Self, Error> {
        match Box::pin(Self::start_once(config.clone(), env.clone())).await {
            // The store now has a new voter key, and a running Raft node cannot change its key.
            Err(Error::Controller(controller::Error::Rejoining)) => {
                info!(
                    "the quorum already has a voter with this node id; restarting the \
                     controller to rejoin it with an empty store"
                );
                Box::pin(Self::start_once(config, env)).await
            }
            started => started,
        }
    }

    async fn start_once(config: BrokerConfig, env: Env) -> Result<Self, Error> {
        let identity = {
            let (config, env) = (config.clone(), env.clone());
            let established = blocking::spawn(move || Identity::load_or_format(&config, &env));
            established.await.expect("opening directories doesn't panic")?
        };
        let bound = Listeners::bind(&config, &env).await?;
        let (config, metrics) = (Arc::new(config), Arc::<Metrics>::default());
        let log_dirs = {
            let (found, has_missing_dirs) = (identity.log_dirs, identity.has_failed_log_dirs);
            let (config, env, metrics) = (Arc::clone(&config), env.clone(), Arc::clone(&metrics));
            blocking::spawn(move || LogManager::new(found, has_missing_dirs, config, env, metrics))
                .await
        };
        let log_dirs = log_dirs.expect("listing directories doesn't panic")?;
        let controller = match config.roles.controller {
            true => Some(start_controller(&config, &env, &identity.cluster_id).await?),
            false => None,
        };
        let broker =
            assemble(config, env, metrics, identity.cluster_id, log_dirs, controller.clone());
        let broker = Arc::new(broker);

        let mut node = Self {
            addresses: bound.addresses(),
            acceptors: Acceptors::default(),
            background_tasks: Vec::new(),
            lifecycle: None,
            critical_tasks: CriticalTasks::default(),
            replaced: Shutdown::default(),
            broker,
            controller,
        };
        if let Some(admin) = bound.admin {
            // The admin port serves from the beginning of startup until all connections have
            // closed.
            let running = admin.run(Arc::clone(&node.broker), node.broker.shutdown.closing.clone());
            node.background_tasks.push(tokio::spawn(running));
        }
        for acceptor in bound.controllers {
            let running = serve(acceptor, &node.broker);
            node.acceptors.controller_listeners.push(node.broker.env.quorum_runtime.spawn(running));
        }
        let (controller, critical_tasks) = (node.controller.clone(), node.critical_tasks.clone());
        let starting = async {
            if node.broker.config.roles.broker {
                return Box::pin(node.start_broker(bound.brokers)).await;
            }
            if let Some(controller) = node.controller.as_ref().filter(|it| it.may_have_to_rejoin())
            {
                controller.wait_for_bootstrap().await;
            }
            Ok(())
        };
        let started = tokio::select! {
            biased;
            // The local controller may fail while startup waits for it.
            error = controller_failure(controller) => Err(error),
            error = critical_tasks.failed() => Err(error),
            started = starting => started,
        };
        if let Err(error) = started {
            node.shutdown().await;
            return Err(error);
        }
        Ok(node)
    }

    async fn start_broker(&mut self, acceptors: Vec<Acceptor>) -> Result<(), Error> {
        let broker = &self.broker;
        let incarnation_id = broker.env.entropy.uuid();
        let follower = MetadataFollower::new(
            Arc::clone(&broker.cluster),
            broker.controller.clone(),
            Arc::clone(&broker.env.clock),
            incarnation_id,
        );
        let publisher = Arc::new(BrokerMetadataPublisher::new(Arc::clone(broker)));
        let following = {
            let (publisher, shutdown) = (Arc::clone(&publisher), broker.shutdown.draining.clone());
            async move { follower.run(&*publisher, &shutdown).await }
        };
        self.background_tasks.push(self.critical_tasks.spawn("the metadata follower", following));
        let supervisor = supervisor(&broker.config, &broker.shutdown);
        self.background_tasks.extend(background_tasks::start(broker, publisher, &supervisor));

        let registration = RegistrationInfo {
            incarnation_id,
            previous_epoch: broker.replicas.log_dirs.previous_broker_epoch(),
            listeners: lifecycle::advertised(&broker.config, &self.addresses),
            log_dirs: broker.replicas.log_dirs.ids(),
        };
        let mut lifecycle = Lifecycle::new(
            Arc::clone(&broker.config),
            Arc::clone(&broker.cluster),
            Arc::clone(&broker.replicas.log_dirs),
            registration,
            broker.shutdown.controlled.clone(),
            self.replaced.clone(),
        );
        let unfenced = lifecycle.unfenced();
        if let Some(controller) = &self.controller {
            // Wait without a timeout: the other initial voters may start much later.
            controller.wait_for_bootstrap().await;
        }
        let registered = broker.env.quorum_runtime.spawn(async move {
            let registered = lifecycle.register().await;
            (lifecycle, registered)
        });
        let (lifecycle, registered) = registered.await.expect("registering doesn't panic");
        registered?;
        self.lifecycle = Some(broker.env.quorum_runtime.spawn(lifecycle.run()));

        let start_time_max = broker.config.startup_time_max;
        if timeout(start_time_max, unfenced.notified()).await.is_err() {
            return Err(Error::NotInService(start_time_max));
        }
        // The heartbeat response reported the unfencing. Wait until the local image and replicas
        // reflect it.
        let node_id = broker.id();
        broker.cluster.metadata.wait_until(|image| image.brokers().is_active(node_id)).await;
        if let Some(warning) =
            topic_config::min_isr_mismatch_warning(&broker.config, &broker.image())
        {
            warn!("{warning}");
        }
        for acceptor in acceptors {
            let running = serve(acceptor, broker);
            self.acceptors.broker_listeners.push(tokio::spawn(running));
        }
        Ok(())
    }

    /// The id of the node's cluster.
    #[must_use]
    pub fn cluster_id(&self) -> &str {
        &self.broker.cluster.cluster_id
    }

    /// The bound address of each listener, by name, including ports that the system chose.
    #[must_use]
    pub fn addresses(&self) -> &[(String, SocketAddr)] {
        &self.addresses
    }

    /// Waits for a fatal error, such as a stopped controller or the failure of all log directories.
    /// The caller should then shut the node down, and exit with this error.
    pub async fn failed(&self) -> Error {
        let quorum = controller_failure(self.controller.clone());
        let log_dirs = async {
            loop {
                sleep(FAILURE_CHECK_INTERVAL).await;
                let dirs = self.broker.replicas.log_dirs.all();
                let failures: Vec<_> = dirs.iter().filter_map(|dir| dir.failure()).collect();
                if failures.len() == dirs.len() && self.broker.config.roles.broker {
                    return Error::NoLogDir(failures.join("; "));
                }
            }
        };
        tokio::select! {
            biased;
            error = quorum => error,
            error = self.critical_tasks.failed() => error,
            () = self.replaced.requested() => Error::Replaced(self.broker.id()),
            error = log_dirs => error,
        }
    }

    /// Stops the node: hands over its leaderships, completes the requests in progress, syncs and
    /// closes its logs, and writes the clean-shutdown markers.
    pub async fn shutdown(self) {
        self.broker.shutdown.controlled.request();
        if let Some(lifecycle) = self.lifecycle
            && lifecycle.await.is_err()
        {
            error!("the lifecycle task panicked");
        }
        self.broker.shutdown.draining.request();
        let stop_controller = async {
            join_acceptors(self.acceptors.controller_listeners).await;
            if let Some(controller) = self.controller {
                // Stop the controller without waiting for slow clients. It is unreachable now:
                // while it stays active, no other is elected, and it would fence every broker for
                // missed heartbeats.
                controller.shut_down().await;
            }
        };
        let drain_clients = async {
            // Pending JoinGroup and SyncGroup requests would keep their connections open.
            self.broker.groups.stop().await;
            self.broker.transactions.stop().await;
            join_acceptors(self.acceptors.broker_listeners).await;
        };
        tokio::join!(stop_controller, drain_clients);
        self.broker.shutdown.closing.request();
        for task in self.background_tasks {
            if task.await.is_err() {
                error!("a background task panicked");
            }
        }
        if self.broker.config.roles.broker {
            self.broker.replicas.close().await;
        }
        info!("node stopped");
    }
}

/// Creates the broker's components, lowest layer first.
fn assemble(
    config: Arc<BrokerConfig>,
    env: Env,
    metrics: Arc<Metrics>,
    cluster_id: String,
    log_dirs: LogManager,
    controller: Option<Arc<Controller>>,
) -> Broker {
    let shutdown = ShutdownPhases::default();
    let cluster = Arc::new(ClusterView::new(&config, Arc::clone(&env.net), cluster_id));
    let supervisor = supervisor(&config, &shutdown);
    let producer_ids = Arc::new(ProducerIds::new(Arc::clone(&cluster)));
    let replicas =
        ReplicaManager::new(Arc::clone(&config), &env, Arc::clone(&cluster), log_dirs, supervisor);
    let groups =
        Arc::new(GroupCoordinator::new(&config, &env, Arc::clone(&cluster.active_controller)));
    let marker_writer = Arc::new(MarkerWriter::new(
        Arc::clone(&cluster),
        Arc::clone(&replicas.partitions),
        Arc::clone(&groups),
        Arc::clone(&env.clock),
    ));
    let marker_sender =
        MarkerSender::new(&config, &env, Arc::clone(&cluster), Arc::clone(&marker_writer));
    let transactions = Arc::new(TransactionCoordinator::new(
        &config,
        &env,
        Arc::clone(&cluster),
        Arc::clone(&producer_ids),
        Arc::new(marker_sender),
    ));
    Broker {
        authorizer: Authorizer,
        socket_server: SocketServer::new(Arc::clone(&config), env.connections_max),
        forwarder: Forwarder::new(
            Arc::clone(&cluster),
            config.request_timeout,
            shutdown.draining.clone(),
        ),
        read_barrier: ReadBarrier::new(Arc::clone(&cluster)),
        verifier: TransactionVerifier::new(
            &config,
            Arc::clone(&env.net),
            Arc::clone(&cluster),
            Arc::clone(&transactions),
        ),
        producer_ids,
        replicas,
        groups,
        transactions,
        marker_writer,
        config,
        env,
        shutdown,
        metrics,
        cluster,
        controller,
    }
}

/// Supervised tasks outlive the connections, whose last requests may need them.
fn supervisor(config: &BrokerConfig, shutdown: &ShutdownPhases) -> Supervisor {
    Supervisor { until: shutdown.closing.clone(), restart_backoff: config.replica_fetch_backoff }
}

/// Serves the broker's APIs on a listener until shutdown.
fn serve(acceptor: Acceptor, broker: &Arc<Broker>) -> impl Future<Output = ()> + use<> {
    let (server, shutdown) = (broker.socket_server.clone(), broker.shutdown.draining.clone());
    let broker = Arc::clone(broker);
    let new_handler = move |connection| RequestHandler::new(Arc::clone(&broker), connection);
    acceptor.run(server, new_handler, shutdown)
}

/// The tasks that accept connections.
#[derive(Debug, Default)]
struct Acceptors {
    /// The acceptors of the controller listeners.
    controller_listeners: Vec<JoinHandle<()>>,
    broker_listeners: Vec<JoinHandle<()>>,
}

/// Waits for acceptors to finish after shutdown was requested. Each limits the wait for its
/// connections.
async fn join_acceptors(acceptors: Vec<JoinHandle<()>>) {
    for acceptor in acceptors {
        if acceptor.await.is_err() {
            error!("a listener task panicked");
        }
    }
}

/// Waits until the controller in this process stops with an error. Never returns if there is none.
async fn controller_failure(controller: Option<Arc<Controller>>) -> Error {
    match controller {
        Some(controller) => Error::Controller(controller.stopped().await),
        None => std::future::pending().await,
    }
}

async fn start_controller(
    config: &BrokerConfig,
    env: &Env,
    cluster_id: &str,
) -> Result<Arc<Controller>, Error> {
    let defaults = ControllerConfig::new(config.node_id, cluster_id, identity::store_path(config));
    let listed = config.listed_voters().iter();
    let config = ControllerConfig {
        listed_voters: listed
            .map(|Voter { id, address: Address { host, port } }| {
                (*id, VoterEndpoint { host: host.clone(), port: *port })
            })
            .collect(),
        other_controllers: match config.is_quorum_of_one {
            true => Vec::new(),
            false => {
                let endpoint = |(host, port)| VoterEndpoint { host, port };
                config.controllers().into_iter().map(endpoint).collect()
            }
        },
        settings: Settings {
            num_partitions: config.num_partitions,
            default_replication_factor: config.default_replication_factor,
            delete_topic_enable: config.delete_topic_enable,
            static_config: config.static_overrides.clone(),
            broker_key: config::broker_key,
        },
        broker_heartbeat_interval: config.broker_heartbeat_interval,
        broker_session_timeout: config.broker_session_timeout,
        quorum_heartbeat_interval: config.quorum_heartbeat_interval,
        quorum_election_timeout: config.quorum_election_timeout,
        leader_balance_interval: config
            .auto_leader_rebalance_enable
            .then_some(config.leader_imbalance_check_interval),
        snapshot_entries: config.metadata_snapshot_entries,
        snapshot_entries_kept: config.metadata_log_entries_kept,
        ..defaults
    };
    let controller_env = ControllerEnv {
        stores: Arc::clone(&env.stores),
        net: Arc::clone(&env.net),
        clock: Arc::clone(&env.clock),
        entropy: Arc::clone(&env.entropy),
        observer: Arc::clone(&env.witness) as _,
    };
    let started = env.quorum_runtime.spawn(Controller::start(config, controller_env)).await;
    Ok(Arc::new(started.expect("starting the controller doesn't panic")?))
}

/// The node's listeners. They are bound early, so that a port conflict is reported before the logs
/// and the controller start.
struct Listeners {
    controllers: Vec<Acceptor>,
    brokers: Vec<Acceptor>,
    admin: Option<AdminListener>,
}

impl Listeners {
    async fn bind(config: &BrokerConfig, env: &Env) -> Result<Self, Error> {
        let mut listeners = Self { controllers: Vec::new(), brokers: Vec::new(), admin: None };
        for listener in &config.listeners {
            let name = listener.name.clone();
            if config.is_controller_listener(&listener.name) {
                let net = Arc::clone(&env.net);
                let (host, port) = (listener.host.clone(), listener.port);
                let bound = env.quorum_runtime.spawn(async move { net.listen(&host, port).await });
                let bound = bound.await.expect("listening doesn't panic");
                let bound = with_listen_context(bound, listener)?;
                let kind = ListenerKind::Controller;
                listeners.controllers.push(Acceptor { listener: bound, name, kind });
            } else {
                let bound = env.net.listen(&listener.host, listener.port).await;
                let bound = with_listen_context(bound, listener)?;
                let kind = ListenerKind::Broker;
                listeners.brokers.push(Acceptor { listener: bound, name, kind });
            }
        }
        if let Some(Address { host, port }) = &config.admin_listener {
            let bound = env.net.listen(host, *port).await;
            let bound = bound.map_err(|source| Error::Listen {
                listener: "ottla.admin.listener".to_owned(),
                host: host.clone(),
                port: *port,
                source,
            })?;
            listeners.admin = Some(AdminListener(bound));
        }
        Ok(listeners)
    }

    fn addresses(&self) -> Vec<(String, SocketAddr)> {
        let all = self.brokers.iter().chain(&self.controllers);
        all.map(|acceptor| (acceptor.name.clone(), acceptor.listener.local_addr())).collect()
    }
}

fn with_listen_context(
    bound: std::io::Result<Box<dyn Bound>>,
    listener: &Listener,
) -> Result<Box<dyn Bound>, Error> {
    bound.map_err(|source| Error::Listen {
        listener: listener.name.clone(),
        host: listener.host.clone(),
        port: listener.port,
        source,
    })
}

#[cfg(test)]
pub(crate) mod tests {
    use client::{Admin, Cluster, ClusterOptions, Endpoint, NewTopic};

    use crate::{config::Sources, coordinators::group::OFFSETS_TOPIC};

    use super::*;

    /// Starts a single-node cluster on ephemeral ports. The first address is for clients.
    pub(crate) async fn single_node(directory: &std::path::Path) -> Node {
        let controller = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let sets = vec![
            format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}"),
            format!("log.dirs={}", directory.display()),
            "ottla.log.dir.free.bytes.min=0".to_owned(),
        ];
        let config = BrokerConfig::load(&Sources { sets, ..Sources::default() }).unwrap().config;
        let env = Env::production(tokio::runtime::Handle::current());
        Box::pin(Node::start(config, env)).await.unwrap()
    }

    #[tokio::test]
    async fn no_group_coordinator_starts_during_shutdown() {
        let directory = tempfile::tempdir().unwrap();
        let node = Box::pin(single_node(directory.path())).await;
        let bound = node.addresses()[0].1;
        let bootstrap = Endpoint { host: bound.ip().to_string(), port: bound.port() };
        let options = ClusterOptions::default();
        let cluster = Cluster::connect(client::Env::system(), vec![bootstrap], options).await;
        let topic = NewTopic::new(OFFSETS_TOPIC).partitions(3);
        let created = Admin::new(cluster.unwrap()).create_topics(&[topic], false).await.unwrap();
        assert!(created.values().all(Result::is_ok), "{created:?}");
        let broker = Arc::clone(&node.broker);
        while broker.groups.shards().len() < 3 {
            sleep(Duration::from_millis(1)).await;
        }

        broker.groups.stop().await;
        // Metadata can still arrive after the stop. A coordinator started now would never be
        // stopped.
        broker.groups.update_partitions(&broker.replicas.partitions.all());
        assert!(broker.groups.shards().is_empty());
        Box::pin(node.shutdown()).await;
    }
}
