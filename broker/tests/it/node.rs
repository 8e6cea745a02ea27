//! A real node in the test process, with its own loopback ports and temporary directory.
//!
//! As in production, the node has two runtimes, one of them reserved for the quorum and heartbeats.
//! A test imitates a crash by shutting down both without a controlled shutdown.

use std::{
    net::TcpListener,
    path::{Path, PathBuf},
    sync::{
        Arc, LazyLock,
        atomic::{AtomicU16, Ordering},
    },
    time::Duration,
};

use broker::{
    Env, Error, FormatMode, InitialControllers, Node,
    config::{BrokerConfig, Sources},
    object_store::ObjectStore,
};
use storage::disk::{Disk, OsDisk};
use tempfile::TempDir;
use tokio::{
    runtime::{Builder, Handle, Runtime},
    time::timeout,
};

use crate::{client::Client, node_log::NodeLog, tls_fixture};

/// The limit for a node's start on a busy machine.
const START_TIME_MAX: Duration = Duration::from_secs(30);

/// The limit for a killed node's tasks to finish.
const KILL_TIME_MAX: Duration = Duration::from_secs(10);

/// The limit of a controlled shutdown, which ends one that hangs.
const STOP_TIME_MAX: Duration = Duration::from_secs(120);

/// With this setting, a stop proves that the shutdown did not end by its own timeout.
pub(crate) const ENDLESS_SHUTDOWN: &str = "ottla.controlled.shutdown.max.ms=3600000";

/// Replaces part of the node's production I/O with a test's own.
type EnvOverride = Box<dyn Fn(&mut Env) + Send + Sync>;

/// A node's directory, ports and configuration, which persist across its restarts.
pub(crate) struct Host {
    directory: TempDir,
    env_overrides: Vec<EnvOverride>,
    broker_port: u16,
    controller_port: u16,
    settings: Vec<String>,
    has_config_file: bool,
    env_vars: Vec<(String, String)>,
    /// The PLAIN user as whom [`TestNode::connect`] logs in.
    login: Option<&'static str>,
    /// The TLS with which [`TestNode::connect`] connects.
    connector: Option<tls::Connector>,
    log: NodeLog,
}

impl Host {
    /// Creates a host whose `key=value` settings override the test defaults.
    pub(crate) fn new(settings: &[&str]) -> Self {
        Self {
            directory: tempfile::tempdir().unwrap(),
            env_overrides: Vec::new(),
            broker_port: free_port(),
            controller_port: free_port(),
            settings: settings.iter().map(|&setting| setting.to_owned()).collect(),
            has_config_file: false,
            env_vars: Vec::new(),
            login: None,
            connector: None,
            log: NodeLog::default(),
        }
    }

    /// Like `new`, with the partition logs on `disk`.
    pub(crate) fn with_disk(disk: Arc<dyn Disk>, settings: &[&str]) -> Self {
        let mut host = Self::new(settings);
        host.set_disk(disk);
        host
    }

    /// Passes the settings as a `server.properties` file, as in a production deployment.
    pub(crate) fn with_config_file(mut self) -> Self {
        let roles = ["process.roles=broker,controller", "node.id=1"];
        let names = "controller.listener.names=CONTROLLER";
        let quorum = format!("controller.quorum.voters=1@127.0.0.1:{}", self.controller_port);
        self.settings.extend(roles.into_iter().chain([names]).map(str::to_owned));
        self.settings.push(quorum);
        self.has_config_file = true;
        self
    }

    /// Adds a setting for the next start.
    pub(crate) fn set(&mut self, setting: &str) {
        self.settings.push(setting.to_owned());
    }

    /// Makes [`TestNode::connect`] log in as a user of the security fixture.
    pub(crate) fn set_login(&mut self, user: &'static str) {
        self.login = Some(user);
    }

    /// Makes [`TestNode::connect`] use TLS.
    pub(crate) fn set_connector(&mut self, connector: tls::Connector) {
        self.connector = Some(connector);
    }

    /// Replaces the disk for the next start.
    pub(crate) fn set_disk(&mut self, disk: Arc<dyn Disk>) {
        self.override_env(move |env| env.disk = Arc::clone(&disk));
    }

    /// Replaces the store of `ottla.remote.storage.url` for every later start.
    pub(crate) fn set_object_store(&mut self, store: Arc<dyn ObjectStore>) {
        self.override_env(move |env| env.object_store = Some(Arc::clone(&store)));
    }

    /// Adds an override of the injected I/O for every later start.
    pub(crate) fn override_env(&mut self, change: impl Fn(&mut Env) + Send + Sync + 'static) {
        self.env_overrides.push(Box::new(change));
    }

    /// Sets an environment variable for the next start.
    pub(crate) fn set_env_var(&mut self, name: &str, value: &str) {
        self.env_vars.push((name.to_owned(), value.to_owned()));
    }

    pub(crate) fn log(&self) -> &NodeLog {
        &self.log
    }

    pub(crate) fn log_dir(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    pub(crate) fn metadata_dir(&self) -> PathBuf {
        self.directory.path().join("metadata")
    }

    pub(crate) fn broker_port(&self) -> u16 {
        self.broker_port
    }

    pub(crate) fn controller_port(&self) -> u16 {
        self.controller_port
    }

    fn env(&self, quorum_runtime: Handle) -> Env {
        let mut env = Env::production(quorum_runtime);
        self.env_overrides.iter().for_each(|change| change(&mut env));
        env
    }

    fn config(&self) -> BrokerConfig {
        let (broker, controller) = (self.broker_port, self.controller_port);
        let mut sets = vec![
            format!("listeners=PLAINTEXT://127.0.0.1:{broker},CONTROLLER://127.0.0.1:{controller}"),
            format!("log.dirs={}", self.log_dir().display()),
            format!("metadata.log.dir={}", self.metadata_dir().display()),
            // Tests must not depend on the machine's free disk space.
            "ottla.log.dir.free.bytes.min=0".to_owned(),
            "ottla.trash.volume.percent.max=100".to_owned(),
        ];
        sets.extend(self.settings.iter().cloned());
        let sources = match self.has_config_file {
            true => {
                let file = Some(("server.properties".into(), sets.join("\n")));
                Sources { file, ..Sources::default() }
            }
            false => Sources { sets, ..Sources::default() },
        };
        let sources = Sources { environment: self.env_vars.clone(), ..sources };
        BrokerConfig::load(&sources).unwrap().config
    }

    /// Formats the directories like `ottla format`. The error is the message shown to the operator.
    pub(crate) fn format(
        &self,
        cluster_id: &str,
        initial: &InitialControllers,
    ) -> Result<(), String> {
        self.format_as(FormatMode::All, cluster_id, initial)
    }

    /// Formats only the unformatted directories, like `ottla format --ignore-formatted`.
    pub(crate) fn format_missing(&self, cluster_id: &str) -> Result<(), String> {
        self.format_as(FormatMode::MissingOnly, cluster_id, &InitialControllers::Configured)
    }

    fn format_as(
        &self,
        mode: FormatMode,
        cluster_id: &str,
        initial: &InitialControllers,
    ) -> Result<(), String> {
        let env = self.env(Handle::current());
        let config = self.config();
        let formatted = broker::format_node(&config, &env, cluster_id, initial, mode);
        formatted.map(drop).map_err(|error| error.to_string())
    }

    /// Deletes the node's log and metadata directories.
    pub(crate) fn wipe(&self) {
        for dir in [self.log_dir(), self.metadata_dir()] {
            if dir.exists() {
                std::fs::remove_dir_all(dir).unwrap();
            }
        }
    }

    /// Starts a node on this host. On failure, returns the host with the error.
    pub(crate) async fn try_start(self) -> Result<TestNode, (Self, Error)> {
        let config = self.config();
        let runtimes = Runtimes::new(&self.log);
        let env = self.env(runtimes.quorum.handle().clone());
        let started = runtimes.main.spawn(Node::start(config, env));
        let mut starting = Starting(Some(runtimes));
        let started = timeout(START_TIME_MAX, started)
            .await
            .expect("timed out waiting for the node to start")
            .unwrap();
        match started {
            Ok(node) => {
                Ok(TestNode { node: Some(node), runtimes: starting.0.take(), host: Some(self) })
            }
            Err(error) => Err((self, error)),
        }
    }

    pub(crate) async fn start(self) -> TestNode {
        self.try_start().await.map_err(|(_, error)| error.to_string()).unwrap()
    }

    /// Expects the start to fail, and returns the error message.
    pub(crate) async fn start_error(self) -> String {
        match self.try_start().await {
            Ok(_) => panic!("the node should have refused to start"),
            Err((_, error)) => error.to_string(),
        }
    }
}

/// A running node.
pub(crate) struct TestNode {
    node: Option<Node>,
    runtimes: Option<Runtimes>,
    host: Option<Host>,
}

impl TestNode {
    pub(crate) async fn start(settings: &[&str]) -> Self {
        Host::new(settings).start().await
    }

    pub(crate) fn host(&self) -> &Host {
        self.host.as_ref().unwrap()
    }

    pub(crate) fn node(&self) -> &Node {
        self.node.as_ref().unwrap()
    }

    pub(crate) fn log(&self) -> &NodeLog {
        self.host().log()
    }

    pub(crate) async fn connect(&self) -> Client {
        if let Some(connector) = &self.host().connector {
            return tls_fixture::connect(connector, self.host().broker_port()).await.unwrap();
        }
        match self.host().login {
            Some(user) => self.connect_as(user).await,
            None => Client::connect(self.host().broker_port()).await,
        }
    }

    /// The directory of a partition's log.
    pub(crate) fn partition_dir(&self, topic: &str, partition: i32) -> PathBuf {
        self.host().log_dir().join(format!("{topic}-{partition}"))
    }

    /// The total size of a partition's `.log` files, in bytes.
    pub(crate) fn log_size(&self, topic: &str, partition: i32) -> u64 {
        let segments = files(&self.partition_dir(topic, partition), ".log");
        segments.iter().map(|path| path.metadata().map_or(0, |file| file.len())).sum()
    }

    /// Stops the node with a controlled shutdown.
    pub(crate) async fn stop(mut self) -> Host {
        let node = self.node.take().unwrap();
        let runtimes = self.runtimes.as_ref().unwrap();
        let shutdown = runtimes.main.spawn(Box::pin(node.shutdown()));
        timeout(STOP_TIME_MAX, shutdown).await.expect("the node stops").unwrap();
        self.end().await
    }

    /// Stops the node abruptly, as a crash would.
    pub(crate) async fn kill(mut self) -> Host {
        self.end().await
    }

    pub(crate) async fn restart(self) -> Self {
        self.stop().await.start().await
    }

    async fn end(&mut self) -> Host {
        let runtimes = self.runtimes.take().unwrap();
        tokio::task::spawn_blocking(move || runtimes.end()).await.unwrap();
        self.node = None;
        self.host.take().unwrap()
    }
}

impl Drop for TestNode {
    #[allow(clippy::print_stderr)] // The test harness captures stderr.
    fn drop(&mut self) {
        if std::thread::panicking()
            && let Some(host) = &self.host
        {
            eprintln!("{}", host.log);
        }
        if let Some(runtimes) = self.runtimes.take() {
            runtimes.end();
        }
    }
}

/// The two runtimes of a node.
struct Runtimes {
    main: Runtime,
    quorum: Runtime,
}

impl Runtimes {
    fn new(log: &NodeLog) -> Self {
        let runtime = || {
            let mut builder = Builder::new_multi_thread();
            builder.worker_threads(1).enable_all().on_thread_start(log.thread_start_hook());
            builder.build().unwrap()
        };
        Self { main: runtime(), quorum: runtime() }
    }

    /// Shuts down both runtimes and waits, because a store that is still open at exit aborts the
    /// process. The main runtime goes first, so its listeners are closed by the time that
    /// heartbeats stop.
    #[allow(clippy::disallowed_methods)] // These tests never run in the simulator.
    fn end(self) {
        let thread = std::thread::spawn(move || {
            self.main.shutdown_timeout(KILL_TIME_MAX);
            self.quorum.shutdown_timeout(KILL_TIME_MAX);
        });
        thread.join().unwrap();
    }
}

/// Ends the runtimes of a start that has failed or was abandoned.
struct Starting(Option<Runtimes>);

impl Drop for Starting {
    fn drop(&mut self) {
        if let Some(runtimes) = self.0.take() {
            runtimes.end();
        }
    }
}

/// The ports for all tests, below the ephemeral port range.
const PORTS: std::ops::Range<u16> = 10_000..32_000;

/// The size of one test process's block of ports: a test takes about three.
const PORTS_PER_PROCESS: u16 = 2000;

/// Returns an unused port that no other test gets. A test process reserves a block of ports by
/// listening on the first one.
pub(crate) fn free_port() -> u16 {
    static BLOCK: LazyLock<TcpListener> = LazyLock::new(|| {
        let mut block_starts = PORTS.step_by(PORTS_PER_PROCESS.into());
        let block = block_starts.find_map(|first| TcpListener::bind(("127.0.0.1", first)).ok());
        block.expect("every block of test ports is in use")
    });
    static NEXT: AtomicU16 = AtomicU16::new(1);
    loop {
        let offset = NEXT.fetch_add(1, Ordering::Relaxed);
        assert!(offset < PORTS_PER_PROCESS, "out of test ports: raise PORTS_PER_PROCESS");
        let port = BLOCK.local_addr().unwrap().port() + offset;
        if TcpListener::bind(("127.0.0.1", port)).is_ok() {
            return port;
        }
    }
}

/// The files in `directory` whose names end with `suffix`, sorted by name.
pub(crate) fn files(directory: &Path, suffix: &str) -> Vec<PathBuf> {
    let entries = OsDisk.list(directory).unwrap();
    let names = entries.into_iter().map(|entry| entry.name);
    names.filter(|name| name.ends_with(suffix)).map(|name| directory.join(name)).collect()
}
