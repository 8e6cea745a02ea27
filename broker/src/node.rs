//! A node: the single assembly of all components, for both production and simulation.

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
use controller::{Controller, ControllerConfig, ControllerDoors, VoterEndpoint};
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
    coordinators::group::GroupCoordinator,
    error::Error,
    metrics::Metrics,
    network::{Acceptor, ListenerKind, SocketServer},
    replica_manager::{ReplicaManager, log_dirs::LogDirs},
    runtime::{Doors, Shutdown, ShutdownPhases, Supervisor, blocking},
    security::Authorizer,
};
use identity::Identity;
pub use identity::{DirectoryFormatted, FormatMode, format_node};
pub use initial_controllers::{InitialController, InitialControllers};
use lifecycle::{Introduction, Lifecycle};
use metadata_publisher::BrokerMetadataPublisher;

/// How often a running node checks whether all its log directories have failed.
const FAILURE_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// A running node. Dropping it stops nothing: call [`Node::shutdown`].
#[derive(Debug)]
pub struct Node {
    broker: Arc<Broker>,
    addresses: Vec<(String, SocketAddr)>,
    acceptors: Acceptors,
    chores: Vec<JoinHandle<()>>,
    lifecycle: Option<JoinHandle<()>>,
    controller: Option<Arc<Controller>>,
    vital: Vital,
    /// Requested when another process has registered with this broker's id.
    replaced: Shutdown,
}

/// Tasks that the node cannot run without. An error or a panic in one of them stops the process,
/// rather than leave a broker that only looks healthy.
#[derive(Clone, Debug, Default)]
struct Vital {
    failure: Arc<Mutex<Option<Error>>>,
    wake: Arc<Notify>,
}

impl Vital {
    fn spawn(
        &self,
        task: &'static str,
        future: impl Future<Output = Result<(), Error>> + Send + 'static,
    ) -> JoinHandle<()> {
        let vital = self.clone();
        let running = tokio::spawn(future);
        tokio::spawn(async move {
            if let Err(error) = running.await.unwrap_or(Err(Error::Bug(task))) {
                vital.failure.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert(error);
                vital.wake.notify_one();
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
    pub async fn start(config: BrokerConfig, doors: Doors) -> Result<Self, Error> {
        match Box::pin(Self::start_once(config.clone(), doors.clone())).await {
            // The store now has a new voter key, and a running Raft node cannot change its key.
            Err(Error::Controller(controller::Error::Rejoining)) => {
                info!(
                    "the quorum already has a voter with this node id; restarting the \
                     controller to rejoin it with an empty store"
                );
                Box::pin(Self::start_once(config, doors)).await
            }
            started => started,
        }
    }

    async fn start_once(config: BrokerConfig, doors: Doors) -> Result<Self, Error> {
        let identity = {
            let (config, doors) = (config.clone(), doors.clone());
            let established = blocking::begin(move || Identity::establish(&config, &doors));
            established.await.expect("opening directories doesn't panic")?
        };
        let bound = Listeners::bind(&config, &doors).await?;
        let (config, metrics) = (Arc::new(config), Arc::<Metrics>::default());
        let log_dirs = {
            let (found, lacks_some) = (identity.log_dirs, identity.lacks_log_dirs);
            let (config, doors, metrics) =
                (Arc::clone(&config), doors.clone(), Arc::clone(&metrics));
            blocking::begin(move || LogDirs::new(found, lacks_some, config, doors, metrics)).await
        };
        let log_dirs = log_dirs.expect("listing directories doesn't panic")?;
        let controller = match config.roles.controller {
            true => Some(start_controller(&config, &doors, &identity.cluster_id).await?),
            false => None,
        };
        let broker =
            assemble(config, doors, metrics, identity.cluster_id, log_dirs, controller.clone());
        let broker = Arc::new(broker);

        let mut node = Self {
            addresses: bound.addresses(),
            acceptors: Acceptors::default(),
            chores: Vec::new(),
            lifecycle: None,
            vital: Vital::default(),
            replaced: Shutdown::default(),
            broker,
            controller,
        };
        if let Some(admin) = bound.admin {
            // The admin port serves from the beginning of startup until all connections have
            // closed.
            let running = admin.run(Arc::clone(&node.broker), node.broker.shutdown.closing.clone());
            node.chores.push(tokio::spawn(running));
        }
        for acceptor in bound.controllers {
            let running = serve(acceptor, &node.broker);
            node.acceptors.for_nodes.push(node.broker.doors.quorum_runtime.spawn(running));
        }
        let (controller, vital) = (node.controller.clone(), node.vital.clone());
        let starting = async {
            if node.broker.config.roles.broker {
                return Box::pin(node.start_broker(bound.brokers)).await;
            }
            if let Some(controller) = node.controller.as_ref().filter(|it| it.may_have_to_rejoin())
            {
                controller.founded().await;
            }
            Ok(())
        };
        let started = tokio::select! {
            biased;
            // The local controller may fail while startup waits for it.
            error = refused(controller) => Err(error),
            error = vital.failed() => Err(error),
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
        let incarnation_id = broker.doors.entropy.uuid();
        let follower = MetadataFollower::new(
            Arc::clone(&broker.cluster),
            broker.controller.clone(),
            Arc::clone(&broker.doors.clock),
            incarnation_id,
        );
        let publisher = Arc::new(BrokerMetadataPublisher::new(Arc::clone(broker)));
        let following = {
            let (publisher, shutdown) = (Arc::clone(&publisher), broker.shutdown.draining.clone());
            async move { follower.run(&*publisher, &shutdown).await }
        };
        self.chores.push(self.vital.spawn("the metadata follower", following));
        let supervisor = supervisor(&broker.config, &broker.shutdown);
        self.chores.extend(background_tasks::start(broker, publisher, &supervisor));

        let introduction = Introduction {
            incarnation_id,
            previous_epoch: broker.replicas.log_dirs.previous_broker_epoch(),
            listeners: lifecycle::advertised(&broker.config, &self.addresses),
            log_dirs: broker.replicas.log_dirs.ids(),
        };
        let mut lifecycle = Lifecycle::new(
            Arc::clone(&broker.config),
            Arc::clone(&broker.cluster),
            Arc::clone(&broker.replicas.log_dirs),
            introduction,
            broker.shutdown.controlled.clone(),
            self.replaced.clone(),
        );
        let in_service = lifecycle.in_service();
        if let Some(controller) = &self.controller {
            // Wait without a timeout: the other initial voters may start much later.
            controller.founded().await;
        }
        let registered = broker.doors.quorum_runtime.spawn(async move {
            let registered = lifecycle.register().await;
            (lifecycle, registered)
        });
        let (lifecycle, registered) = registered.await.expect("registering doesn't panic");
        registered?;
        self.lifecycle = Some(broker.doors.quorum_runtime.spawn(lifecycle.run()));

        let start_time_max = broker.config.startup_time_max;
        if timeout(start_time_max, in_service.notified()).await.is_err() {
            return Err(Error::NotInService(start_time_max));
        }
        // The heartbeat response reported the unfencing. Wait until the local image and replicas
        // reflect it.
        let own = broker.id();
        broker.cluster.metadata.wait_until(|image| image.brokers().is_active(own)).await;
        if let Some(warning) = topic_config::overruled_minimum(&broker.config, &broker.image()) {
            warn!("{warning}");
        }
        for acceptor in acceptors {
            let running = serve(acceptor, broker);
            self.acceptors.for_clients.push(tokio::spawn(running));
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
        let quorum = refused(self.controller.clone());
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
            error = self.vital.failed() => error,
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
        let nobody_is_active_here = async {
            until_closed(self.acceptors.for_nodes).await;
            if let Some(controller) = self.controller {
                // Stop the controller without waiting for slow clients. It is unreachable now:
                // while it stays active, no other is elected, and it would fence every broker for
                // missed heartbeats.
                controller.shut_down().await;
            }
        };
        let clients_are_gone = async {
            // Pending JoinGroup and SyncGroup requests would keep their connections open.
            self.broker.groups.stop().await;
            until_closed(self.acceptors.for_clients).await;
        };
        tokio::join!(nobody_is_active_here, clients_are_gone);
        self.broker.shutdown.closing.request();
        for chore in self.chores {
            if chore.await.is_err() {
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
    doors: Doors,
    metrics: Arc<Metrics>,
    cluster_id: String,
    log_dirs: LogDirs,
    controller: Option<Arc<Controller>>,
) -> Broker {
    let shutdown = ShutdownPhases::default();
    let cluster = Arc::new(ClusterView::new(&config, Arc::clone(&doors.net), cluster_id));
    let supervisor = supervisor(&config, &shutdown);
    Broker {
        authorizer: Authorizer,
        socket_server: SocketServer::new(Arc::clone(&config), doors.connections_max),
        forwarder: Forwarder::new(
            Arc::clone(&cluster),
            config.request_timeout,
            shutdown.draining.clone(),
        ),
        read_barrier: ReadBarrier::new(Arc::clone(&cluster)),
        producer_ids: ProducerIds::new(Arc::clone(&cluster)),
        replicas: ReplicaManager::new(
            Arc::clone(&config),
            &doors,
            Arc::clone(&cluster),
            log_dirs,
            supervisor,
        ),
        groups: GroupCoordinator::new(&config, &doors, Arc::clone(&cluster.active_controller)),
        config,
        doors,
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
    for_nodes: Vec<JoinHandle<()>>,
    for_clients: Vec<JoinHandle<()>>,
}

/// Waits for acceptors to finish after shutdown was requested. Each limits the wait for its
/// connections.
async fn until_closed(acceptors: Vec<JoinHandle<()>>) {
    for acceptor in acceptors {
        if acceptor.await.is_err() {
            error!("a listener task panicked");
        }
    }
}

/// Waits until the controller in this process stops with an error. Never returns if there is none.
async fn refused(controller: Option<Arc<Controller>>) -> Error {
    match controller {
        Some(controller) => Error::Controller(controller.stopped().await),
        None => std::future::pending().await,
    }
}

async fn start_controller(
    config: &BrokerConfig,
    doors: &Doors,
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
    let own_doors = ControllerDoors {
        stores: Arc::clone(&doors.stores),
        net: Arc::clone(&doors.net),
        clock: Arc::clone(&doors.clock),
        entropy: Arc::clone(&doors.entropy),
        witness: Arc::clone(&doors.witness) as _,
    };
    let started = doors.quorum_runtime.spawn(Controller::start(config, own_doors)).await;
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
    async fn bind(config: &BrokerConfig, doors: &Doors) -> Result<Self, Error> {
        let mut listeners = Self { controllers: Vec::new(), brokers: Vec::new(), admin: None };
        for listener in &config.listeners {
            let name = listener.name.clone();
            if config.is_controller_listener(&listener.name) {
                let net = Arc::clone(&doors.net);
                let (host, port) = (listener.host.clone(), listener.port);
                let bound =
                    doors.quorum_runtime.spawn(async move { net.listen(&host, port).await });
                let bound = bound.await.expect("listening doesn't panic");
                let bound = explain(bound, listener)?;
                let kind = ListenerKind::Controller;
                listeners.controllers.push(Acceptor { listener: bound, name, kind });
            } else {
                let bound = doors.net.listen(&listener.host, listener.port).await;
                let bound = explain(bound, listener)?;
                let kind = ListenerKind::Broker;
                listeners.brokers.push(Acceptor { listener: bound, name, kind });
            }
        }
        if let Some(Address { host, port }) = &config.admin_listener {
            let bound = doors.net.listen(host, *port).await;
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

fn explain(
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
    pub(crate) async fn lone_node(directory: &std::path::Path) -> Node {
        let controller = std::net::TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
        let sets = vec![
            format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{controller}"),
            format!("log.dirs={}", directory.display()),
            "ottla.log.dir.free.bytes.min=0".to_owned(),
        ];
        let config = BrokerConfig::load(&Sources { sets, ..Sources::default() }).unwrap().config;
        let doors = Doors::production(tokio::runtime::Handle::current());
        Box::pin(Node::start(config, doors)).await.unwrap()
    }

    #[tokio::test]
    async fn no_group_coordinator_starts_during_shutdown() {
        let directory = tempfile::tempdir().unwrap();
        let node = Box::pin(lone_node(directory.path())).await;
        let bound = node.addresses()[0].1;
        let bootstrap = Endpoint { host: bound.ip().to_string(), port: bound.port() };
        let options = ClusterOptions::default();
        let cluster = Cluster::connect(client::Doors::system(), vec![bootstrap], options).await;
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
