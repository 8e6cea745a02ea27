//! A node: the single assembly of all components, for both production and simulation.

#[cfg(feature = "cli")]
pub(crate) mod advertised_check;
mod assembly;
mod authorizers;
mod background_tasks;
mod critical_tasks;
mod deletion_markers;
mod dynamic_config;
mod group_offsets_uploader;
pub(crate) mod identity;
mod initial_controllers;
mod lifecycle;
mod listeners;
mod lost_uploads;
mod metadata_publisher;
mod migration_backup;
mod name_refresh;
pub mod recover;
mod remote_log_purger;
mod restored_transactions;
mod retention_holds;
mod schemas_uploader;
mod store_heartbeat;
mod topics_uploader;
mod uploads;
mod usage_reporter;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use base::{
    cluster::{KnownVoters, MetadataFollower, PeerNets, STALE_CONTROLLER},
    config::BrokerConfig,
    error::Error,
    metrics::Metrics,
    network::Acceptor,
    remote_storage,
    runtime::{Env, Shutdown, blocking},
    security::{Audit, Authenticator, NodeTls, acl_fence},
};
use controller::Controller;
use futures_util::future::BoxFuture;
use replica_manager::log_dirs::LogManager;
use storage::LogDir;
use tiering::ObjectStore;
use tokio::{
    sync::Notify,
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};
use tracing::{error, info};

use crate::{
    admin::{AdminPort, NodePhase, Phase},
    api::Broker,
};
use assembly::{assemble, start_controller, supervisor};
use critical_tasks::CriticalTasks;
use identity::Identity;
pub use identity::{DirectoryFormatted, FormatMode, format_node};
pub use initial_controllers::{InitialController, InitialControllers};
use lifecycle::{Lifecycle, RegistrationInfo};
use listeners::{Acceptors, Listeners, bind_http, join_acceptors, serve};
use metadata_publisher::BrokerMetadataPublisher;

/// How often a running node checks whether all its log directories have failed.
const FAILURE_CHECK_INTERVAL: Duration = Duration::from_millis(500);

const WAITING_FOR_VOTERS: Phase = Phase::Starting("waiting for the other voters of the quorum");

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
    phase: NodePhase,
    admin: Option<AdminPort>,
    /// Keeps a separate `metadata.log.dir` locked. Other nodes and `ottla recover` take a directory
    /// without a lock for that of a stopped node.
    _metadata_dir: Option<Arc<LogDir>>,
}

impl Node {
    /// Starts a node. When this returns, the node serves clients: a broker has registered, opened
    /// its logs and been unfenced.
    ///
    /// # Errors
    /// The reason that startup failed, which prints as one line for the operator.
    pub async fn start(config: BrokerConfig, env: Env) -> Result<Self, Error> {
        Self::start_boxed(config, env).await
    }

    /// A crate compiles every future that it polls, and this one reaches almost the whole broker.
    /// Behind a `dyn`, it is compiled once, here, instead of in each binary and test.
    #[inline(never)]
    fn start_boxed(config: BrokerConfig, env: Env) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(Self::start_with_admin_port(config, env))
    }

    /// Opens the admin port and starts the node. The port stays open if startup has to be repeated.
    async fn start_with_admin_port(config: BrokerConfig, env: Env) -> Result<Self, Error> {
        // Only a broker uses tiered storage.
        let remote = config.remote_storage.as_ref().filter(|_| config.roles.broker);
        let object_store = match (remote, env.object_store.clone()) {
            (None, _) => None,
            (Some(_), Some(injected)) => Some(injected),
            (Some(remote), None) => Some(remote_storage::open(remote)?),
        };

        let audit = Arc::<Audit>::default();
        let tls = NodeTls::load(&config, &audit).await?;

        // The admin port comes next, so that the probes respond during every step of startup.
        let phase = NodePhase::new(config.node_id);
        let admin = bind_http("ottla.admin.listener", config.admin_listener.as_ref(), &env).await?;
        let admin =
            admin.map(|listener| AdminPort::serve(listener, tls.admin().cloned(), phase.clone()));

        let start = || {
            Self::start_once(
                config.clone(),
                env.clone(),
                object_store.clone(),
                &tls,
                &audit,
                &phase,
                admin.as_ref(),
            )
        };
        let mut started = Box::pin(start()).await;
        if matches!(started, Err(Error::Controller(controller::Error::Rejoining))) {
            // The store now has a new voter key, and a running Raft node cannot change its key.
            info!(
                "the quorum already has a voter with this node id; restarting the controller to \
                 rejoin it with an empty store"
            );
            started = Box::pin(start()).await;
        }

        match started {
            Ok(node) => {
                phase.set(Phase::Serving);
                Ok(Self { admin, ..node })
            }
            Err(error) => {
                if let Some(admin) = admin {
                    admin.close().await;
                }
                Err(error)
            }
        }
    }

    /// One attempt to start the node: opens its directories, assembles its components, and starts
    /// its roles.
    fn start_once<'a>(
        config: BrokerConfig,
        env: Env,
        object_store: Option<Arc<dyn ObjectStore>>,
        tls: &'a Arc<NodeTls>,
        audit: &'a Arc<Audit>,
        phase: &'a NodePhase,
        admin: Option<&'a AdminPort>,
    ) -> BoxFuture<'a, Result<Self, Error>> {
        Box::pin(async move {
            // Load the credentials and key stores that the configuration names.
            let authenticator = Authenticator::load(&config).await?;
            let peers = PeerNets::load(&config, &env.for_client(), tls).await?;
            #[cfg(feature = "cli")]
            let schema_registry = {
                let console = config.console.clone();
                let opening = blocking::spawn(move || console.open_registry());
                opening.await.expect("reading stores doesn't panic")?
            };

            phase.set(Phase::Starting("opening its directories"));
            let identity = {
                let config = config.clone();
                let env = env.clone();
                let loading = blocking::spawn(move || Identity::load_or_format(&config, &env));
                loading.await.expect("opening directories doesn't panic")?
            };

            // The ports are bound now, but each is served only once its role is ready.
            let bound = Listeners::bind(&config, &env, tls).await?;
            let registry_listener =
                bind_http("ottla.registry.listener", config.registry_listener.as_ref(), &env)
                    .await?;

            let config = Arc::new(config);
            let metrics = Arc::<Metrics>::default();
            let log_dirs = {
                let found = identity.log_dirs;
                let has_missing_dirs = identity.has_failed_log_dirs;
                let config = Arc::clone(&config);
                let env = env.clone();
                let metrics = Arc::clone(&metrics);
                let listing = blocking::spawn(move || {
                    LogManager::new(found, has_missing_dirs, config, env, metrics)
                        .inspect(LogManager::make_space_for_store)
                });
                listing.await.expect("listing directories doesn't panic")?
            };

            let controller = if config.roles.controller {
                phase.set(Phase::Starting("opening or repairing the controller's store"));
                Some(start_controller(&config, &env, &peers, &identity.cluster_id).await?)
            } else {
                None
            };

            let broker = assemble(
                config,
                env,
                metrics,
                identity.cluster_id,
                log_dirs,
                controller.clone(),
                authenticator,
                Arc::clone(tls),
                Arc::clone(audit),
                peers,
                object_store,
                #[cfg(feature = "cli")]
                schema_registry,
            );
            let broker = Arc::new(broker);

            // From here on, `node` owns the tasks, so that a failed start can shut them down.
            let mut node = Self {
                addresses: bound.addresses(),
                acceptors: Acceptors::default(),
                background_tasks: Vec::new(),
                lifecycle: None,
                critical_tasks: CriticalTasks::default(),
                replaced: Shutdown::default(),
                phase: phase.clone(),
                admin: None,
                _metadata_dir: identity.metadata_dir,
                broker,
                controller,
            };

            if let Some(admin) = admin {
                node.background_tasks.push(admin.attach(Arc::clone(&node.broker)));
            }
            node.background_tasks.extend(authorizers::load_controller_acls(&node.broker));
            node.background_tasks.extend(authorizers::follow_controller(&node.broker));
            let supervisor = supervisor(&node.broker.config, &node.broker.shutdown);
            node.background_tasks.extend(node.broker.authenticator.start(&supervisor));
            node.background_tasks.extend(tls.start(&supervisor));
            node.background_tasks.extend(name_refresh::start(&node.broker, &supervisor));

            // The controller listeners come first: the quorum forms over them, and a broker cannot
            // register before it has.
            for acceptor in bound.controllers {
                let running = serve(acceptor, &node.broker);
                let task = node.broker.env.quorum_runtime.spawn(running);
                node.acceptors.controller_listeners.push(task);
            }

            // Cloned, because `starting` borrows the node.
            let controller = node.controller.clone();
            let critical_tasks = node.critical_tasks.clone();
            let starting = async {
                if let Some(controller) = &node.controller {
                    acl_fence::check_start(&node.broker.config, &controller.image())?;
                }
                if node.broker.config.roles.broker {
                    return Box::pin(node.start_broker(bound.brokers, registry_listener)).await;
                }

                // A controller that formatted itself may stop with `Rejoining` until the quorum is
                // bootstrapped. Waiting here lets the caller start it again.
                if let Some(controller) = &node.controller
                    && controller.may_have_to_rejoin()
                {
                    phase.set(WAITING_FOR_VOTERS);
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
        })
    }

    /// Starts the broker role: follows the metadata, registers, waits to be unfenced, and only then
    /// accepts clients.
    async fn start_broker(
        &mut self,
        acceptors: Vec<Acceptor>,
        registry_listener: Option<Box<dyn client::net::Listener>>,
    ) -> Result<(), Error> {
        let broker = &self.broker;
        let incarnation_id = broker.env.entropy.uuid();

        // The log directories record the metadata that this broker last applied, and its quorum.
        // With these, it can refuse metadata that is older, or comes from another quorum.
        let paths: Vec<_> =
            broker.replicas.log_dirs.all().iter().map(|dir| dir.path().to_owned()).collect();
        broker.cluster.position.load(Arc::clone(&broker.env.disk), paths.clone()).await;
        broker.cluster.generation.load(Arc::clone(&broker.env.disk), paths).await?;
        let log_dirs = broker.replicas.log_dirs.all().iter().map(|dir| dir.path());
        let mut known_voters = KnownVoters::new(&broker.config, &broker.env.disk, log_dirs);
        let quorum = &broker.cluster.generation.quorum;
        known_voters.load(quorum).await?;

        // A node that has not stored its quorum yet belongs to that of its own controller.
        if let Some(controller) = &self.controller
            && !controller.image().generation().is_recovered()
        {
            quorum.adopt(&controller.quorum_identity());
        }

        // A node that was recovered belongs to its own controller's generation, even where it can reach
        // the former quorum. As the only voter, that controller is active by now.
        if let Some(controller) = self.controller.as_ref().filter(|own| own.is_active()) {
            broker.cluster.generation.accept(controller.image().generation()).await;
        }

        let registration = RegistrationInfo {
            incarnation_id,
            previous_epoch: broker.replicas.log_dirs.previous_broker_epoch(),
            listeners: lifecycle::advertised(&broker.config, &self.addresses),
            log_dirs: broker.replicas.log_dirs.ids(),
        };
        broker.cluster.generation.describe_as(registration.joined_broker(broker.id()));

        let follower = MetadataFollower::new(
            Arc::clone(&broker.cluster),
            broker.controller.clone(),
            incarnation_id,
            known_voters,
        );
        let publisher = Arc::new(BrokerMetadataPublisher::new(Arc::clone(broker)));
        let following = {
            let publisher = Arc::clone(&publisher);
            let shutdown = broker.shutdown.draining.clone();
            async move { follower.run(&*publisher, &shutdown).await }
        };
        self.background_tasks.push(self.critical_tasks.spawn("the metadata follower", following));

        let supervisor = supervisor(&broker.config, &broker.shutdown);
        self.background_tasks.extend(background_tasks::start(broker, publisher, &supervisor));

        let mut lifecycle = Lifecycle::new(
            Arc::clone(&broker.config),
            Arc::clone(&broker.cluster),
            Arc::clone(&broker.replicas.log_dirs),
            Arc::clone(&broker.acl_fence),
            registration,
            broker.shutdown.controlled.clone(),
            self.replaced.clone(),
        );
        let unfenced = lifecycle.unfenced();

        if let Some(controller) = &self.controller {
            // Wait without a timeout: the other initial voters may start much later.
            self.phase.set(WAITING_FOR_VOTERS);
            controller.wait_for_bootstrap().await;
        }

        // Registration and heartbeats run on the quorum's runtime, so that a stalled log disk does
        // not get the broker fenced.
        self.phase.set(Phase::Starting("registering with the active controller"));
        let registering = broker.env.quorum_runtime.spawn(async move {
            let registered = lifecycle.register().await;
            (lifecycle, registered)
        });
        let (lifecycle, registered) = registering.await.expect("registering doesn't panic");
        registered?;
        self.lifecycle = Some(broker.env.quorum_runtime.spawn(lifecycle.run()));

        self.phase.set(Phase::Starting("catching up with the metadata, and recovering its logs"));
        wait_until_unfenced(broker, &self.phase, &unfenced).await?;

        // The heartbeat response reported the unfencing. Wait until the local image and replicas
        // reflect it.
        let node_id = broker.id();
        broker.cluster.metadata.wait_until(|image| image.brokers().is_active(node_id)).await;

        // No client may be served with a key store or trust store that the dynamic configuration
        // has replaced.
        broker.tls.apply_at_start().await?;

        if let Some(listener) = registry_listener {
            self.background_tasks.push(crate::admin::serve_registry(listener, broker));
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

    /// The bound address of the admin port, if `ottla.admin.listener` is set.
    #[must_use]
    pub fn admin_address(&self) -> Option<SocketAddr> {
        self.admin.as_ref().map(AdminPort::address)
    }

    /// Waits for a fatal error, such as a stopped controller or the failure of all log directories.
    /// The caller should then shut the node down, and exit with this error.
    pub async fn failed(&self) -> Error {
        let controller_failed = controller_failure(self.controller.clone());
        let all_log_dirs_failed = async {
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
            error = controller_failed => error,
            error = self.critical_tasks.failed() => error,
            () = self.replaced.requested() => Error::Replaced(self.broker.id()),
            error = all_log_dirs_failed => error,
        }
    }

    /// Stops the node: hands over its leaderships, completes the requests in progress, syncs and
    /// closes its logs, and writes the clean-shutdown markers.
    pub async fn shutdown(self) {
        self.phase.set(Phase::Stopping);

        // Controlled shutdown: the broker serves until the controller has moved its leaderships.
        self.broker.shutdown.controlled.request();
        if let Some(lifecycle) = self.lifecycle
            && lifecycle.await.is_err()
        {
            error!("the lifecycle task panicked");
        }

        // Hand over the quorum's leadership while the controller listeners are still open.
        if let Some(controller) = self.controller.clone() {
            let handing_over = async move { controller.hand_over().await };
            let _panicked = self.broker.env.quorum_runtime.spawn(handing_over).await;
        }

        // Draining: no new request is read, and those in progress finish.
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
            self.broker.share_coordinator.stop().await;
            self.broker.schemas.stop().await;
            join_acceptors(self.acceptors.broker_listeners).await;
        };
        tokio::join!(stop_controller, drain_clients);

        // Closing: the connections have ended, so no request needs the background tasks any more.
        self.broker.shutdown.closing.request();
        for task in self.background_tasks {
            if task.await.is_err() {
                error!("a background task panicked");
            }
        }

        if self.broker.config.roles.broker {
            self.broker.replicas.close().await;
        }

        // The admin port closes last, so that the probes respond during the whole shutdown.
        if let Some(admin) = self.admin {
            admin.close().await;
        }
        info!("node stopped");
    }
}

/// Waits until a heartbeat response reports that the broker is unfenced, or startup times out.
async fn wait_until_unfenced(
    broker: &Broker,
    phase: &NodePhase,
    unfenced: &Notify,
) -> Result<(), Error> {
    let start_time_max = broker.config.startup_time_max;
    let check_interval = FAILURE_CHECK_INTERVAL.min(start_time_max);
    let mut deadline = Instant::now() + start_time_max;

    while timeout(check_interval, unfenced.notified()).await.is_err() {
        acl_fence::check_start(&broker.config, &broker.image())?;

        if broker.cluster.position.is_controller_stale() {
            // Only the operator can resolve a stale controller. Restarting this broker would not
            // help, so the timeout is suspended.
            phase.set(Phase::Starting(STALE_CONTROLLER));
            deadline = Instant::now() + start_time_max;
        } else if Instant::now() >= deadline {
            return Err(Error::NotInService(start_time_max));
        }
    }
    Ok(())
}

/// Waits until the controller in this process stops with an error. Never returns if there is none.
async fn controller_failure(controller: Option<Arc<Controller>>) -> Error {
    match controller {
        Some(controller) => Error::Controller(controller.stopped().await),
        None => std::future::pending().await,
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use client::{Admin, Cluster, ClusterOptions, Endpoint, NewTopic};

    use super::*;
    use crate::coordinators::group::OFFSETS_TOPIC;
    use base::config::Sources;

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
