//! The loop of `ottla dev`: it starts a cluster, watches its processes, and injects faults.
//!
//! The operations here block, and hold the lock only briefly, so that each can run on its own
//! thread. The proxy and the control port run on a runtime that exists only with faults enabled.

mod actions;
mod chaos;
mod control;
mod error_responses;
mod network;
mod observer;
mod produce_order;
mod proxy;
mod request_faults;
mod socket_owner;
mod temp_dir;

use std::{
    collections::BTreeMap,
    fmt,
    process::ExitStatus,
    sync::{
        Arc, MutexGuard, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use anyhow::{Context as _, Result, bail};
use protocol::sync::Mutex;
use serde_json::{Value, json};
use system_tokio::runtime::{Builder, Handle};

pub use self::temp_dir::TempDir;
use self::{network::Network, observer::Observer, proxy::Proxy};
use crate::{Cluster, Listener, Node, Signal};

/// The highest node id.
pub const NODES_MAX: u16 = 99;

/// How often the processes are checked, until the cluster is ready and afterwards.
const STARTING_POLL_INTERVAL: Duration = Duration::from_millis(2);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The delay before a node that has exited by itself is restarted.
const RESTART_DELAY: Duration = Duration::from_secs(1);

const PROXY_THREADS: usize = 2;

pub struct Options {
    /// Whether to restart a node that exits without a request to do so.
    pub restarts_nodes: bool,
    /// Whether the cluster is for one test. It is then ready only once its coordinators are
    /// loaded, it stops when this process's parent has gone, and it stops by killing its nodes.
    pub is_ephemeral: bool,
    /// Present if the cluster's layout is proxied.
    pub faults: Option<FaultOptions>,
    /// Completes each node before its first start, including the added ones.
    pub prepare_node: Box<dyn Fn(&mut Node) + Send + Sync>,
    /// Receives the events. It must not block.
    pub report: Box<dyn Fn(Event) + Send + Sync>,
}

#[derive(Debug)]
pub struct FaultOptions {
    /// The secret first segment of the control URL's path, which keeps other local users out.
    pub token: String,
    pub chaos_seed: Option<u64>,
    /// With TLS, the brokers' own key and authority. The proxy needs them to see clients' requests.
    pub tls: Option<tls::Settings>,
    /// How the supervisor connects as a client.
    pub security: client::Security,
}

#[derive(Debug)]
pub enum Event {
    /// The cluster serves clients. The value is [`Supervisor::status`].
    Ready(Value),
    /// An exit or a fault, and the node that it concerns.
    Note(Option<u16>, String),
}

pub struct Supervisor {
    options: Options,
    state: Mutex<State>,
    is_stopping: AtomicBool,
    /// The error that is stopping the cluster.
    failure: Mutex<Option<anyhow::Error>>,
    /// Set at the start, if faults are enabled.
    faults: OnceLock<Faults>,
}

struct Faults {
    runtime: Handle,
    network: Arc<Network>,
    observer: Observer,
    url: String,
}

struct State {
    cluster: Cluster,
    /// The nodes that have a process.
    running: BTreeMap<u16, Running>,
    restarts_at: BTreeMap<u16, Instant>,
    is_ready: bool,
}

#[derive(Default)]
struct Running {
    is_paused: bool,
    /// Whether its exit was requested.
    is_stopping: bool,
    /// They close with the process, so that its ports refuse connections like a dead node's.
    _proxies: Vec<Proxy>,
}

impl Supervisor {
    pub fn new(mut cluster: Cluster, options: Options) -> Arc<Self> {
        cluster.nodes_mut().for_each(&options.prepare_node);
        let (running, restarts_at) = (BTreeMap::new(), BTreeMap::new());
        Arc::new(Self {
            options,
            state: Mutex::new(State { cluster, running, restarts_at, is_ready: false }),
            is_stopping: AtomicBool::new(false),
            failure: Mutex::default(),
            faults: OnceLock::new(),
        })
    }

    /// Formats and starts the cluster, and blocks until it has stopped.
    pub fn run(self: &Arc<Self>) -> Result<()> {
        let mut runtime = None;
        if let Some(options) = &self.options.faults {
            let mut builder = Builder::new_multi_thread();
            let built = builder.worker_threads(PROXY_THREADS).enable_all().build();
            let handle = runtime.insert(built.context("starting the proxy's threads")?).handle();
            let network = Arc::new(Network::new(options.tls.as_ref())?);
            let observer = Observer::new(handle.clone(), options.security.clone());
            let url = control::serve(handle, Arc::downgrade(self), &options.token)?;
            let _once = self.faults.set(Faults { runtime: handle.clone(), network, observer, url });
        }
        let result = self.start_and_watch();
        self.kill();
        if let Some(runtime) = runtime {
            runtime.shutdown_background();
        }
        result
    }

    fn start_and_watch(self: &Arc<Self>) -> Result<()> {
        let parent = std::os::unix::process::parent_id();
        let mut state = self.state();
        state.cluster.format()?;
        for id in state.ids() {
            self.spawn(&mut state, id)?;
        }
        drop(state);
        let mut is_serving = false;
        loop {
            if self.options.is_ephemeral && std::os::unix::process::parent_id() != parent {
                self.stop();
            }
            let mut state = self.state();
            self.poll_nodes(&mut state)?;
            if state.running.is_empty() && state.restarts_at.is_empty() {
                if self.is_stopping() {
                    return self.failure.lock().take().map_or(Ok(()), Err);
                }
                // With a control port, a request may start them again.
                if self.faults.get().is_none() {
                    bail!("all nodes have exited; see their last log lines above");
                }
            }
            if !is_serving && state.cluster.nodes().all(Node::is_serving) {
                is_serving = true;
                let supervisor = Arc::clone(self);
                thread::spawn(move || {
                    supervisor.complete_start().map_err(|it| supervisor.fail(it))
                });
            }
            drop(state);
            thread::sleep(if is_serving { POLL_INTERVAL } else { STARTING_POLL_INTERVAL });
        }
    }

    /// Reports that the cluster is ready, and then runs the chaos schedule.
    fn complete_start(&self) -> Result<()> {
        if self.options.is_ephemeral {
            let bootstrap = self.state().cluster.bootstrap();
            self.faults().observer.load_coordinators(&bootstrap)?;
            self.wait_until_healthy()?;
        }
        self.state().is_ready = true;
        (self.options.report)(Event::Ready(self.status()));
        let seed = self.options.faults.as_ref().and_then(|faults| faults.chaos_seed);
        seed.map_or(Ok(()), |seed| chaos::run(self, seed))
    }

    /// Begins to stop the cluster. [`Self::run`] returns once it has.
    pub fn stop(&self) {
        if self.options.is_ephemeral {
            return self.kill();
        }
        let mut state = self.state();
        if self.is_stopping.swap(true, Ordering::Relaxed) {
            return;
        }
        state.restarts_at.clear();
        if let Some(faults) = self.faults.get() {
            faults.network.heal();
        }
        for id in state.ids() {
            let _not_running = state.request_stop(id);
        }
    }

    /// Kills the nodes, and waits for them.
    pub fn kill(&self) {
        let mut state = self.state();
        self.is_stopping.store(true, Ordering::Relaxed);
        let ids = state.ids();
        let _best_effort = state.cluster.kill(&ids);
        state.running.clear();
        state.restarts_at.clear();
    }

    /// Stops the cluster with an error, unless that error is the result of a stop.
    fn fail(&self, error: anyhow::Error) {
        if !self.is_stopping() {
            self.failure.lock().get_or_insert(error);
            self.stop();
        }
    }

    /// The cluster's addresses, and the state of its nodes and faults.
    pub fn status(&self) -> Value {
        let (state, faults) = (self.state(), self.faults.get());
        let scheme = |node: &Node| {
            if node.properties.get("ottla.admin.security.protocol") == Some("SSL") {
                "https"
            } else {
                "http"
            }
        };
        let registry = |node: &Node| {
            Some(format!(
                "{}://{}",
                scheme(node),
                node.properties.get("ottla.registry.listener").filter(|it| !it.is_empty())?
            ))
        };
        let registries = Vec::from_iter(state.cluster.nodes().filter_map(registry)).join(",");
        let node = |node: &Node| {
            let scheme = scheme(node);
            json!({
                "id": node.id,
                "address": node.bootstrap().to_string(),
                "admin": format!("{scheme}://{}", node.address(Listener::Admin)),
                "registry": registry(node),
                "dir": node.data_dir().to_string_lossy(),
                "config": node.properties_file().to_string_lossy(),
                "pid": node.pid(),
                "state": match state.running.get(&node.id) {
                    None => "down",
                    Some(running) if running.is_paused => "paused",
                    Some(_) if node.is_serving() => "running",
                    Some(_) => "starting",
                },
                "isolated": faults.is_some_and(|faults| faults.network.is_isolated(node.id)),
            })
        };
        json!({
            "bootstrap": state.cluster.bootstrap(),
            "registry": Some(registries).filter(|it| !it.is_empty()),
            "control": faults.map(|faults| &faults.url),
            "nodes": state.cluster.nodes().map(node).collect::<Value>(),
            "request_faults": faults.map_or_else(|| json!([]), |it| it.network.requests.status()),
        })
    }

    /// Starts a node's process and its proxies, unless it runs.
    fn spawn(&self, state: &mut State, id: u16) -> Result<()> {
        state.restarts_at.remove(&id);
        if state.running.contains_key(&id) || self.is_stopping() {
            return Ok(());
        }
        let (node, mut proxies) = (state.cluster.node_mut(id), Vec::new());
        if let Some(Faults { runtime, network, .. }) = self.faults.get() {
            proxies = Proxy::open_all(runtime, network, node)?;
        }
        node.spawn()?;
        if let Some(faults) = self.faults.get() {
            faults.network.set_process(id, node.pid());
        }
        state.running.insert(id, Running { _proxies: proxies, ..Running::default() });
        Ok(())
    }

    /// Handles the nodes that have exited, and starts those whose restart is due.
    fn poll_nodes(&self, state: &mut State) -> Result<()> {
        for id in state.ids() {
            if let Some(status) = state.cluster.node_mut(id).poll_exit()? {
                self.handle_exit(state, id, status)?;
            }
            if state.restarts_at.get(&id).is_some_and(|at| Instant::now() >= *at) {
                self.spawn(state, id)?;
            }
        }
        Ok(())
    }

    fn handle_exit(&self, state: &mut State, id: u16, status: ExitStatus) -> Result<()> {
        if self.forget_process(state, id).is_some_and(|running| running.is_stopping) {
            if !status.success() {
                self.note(id, format!("did not shut down cleanly: {status}"));
            }
        } else if !state.is_ready {
            bail!("node {id} failed to start ({status}); see its last log lines above");
        } else if self.options.restarts_nodes {
            state.restarts_at.insert(id, Instant::now() + RESTART_DELAY);
            self.note(id, format!("exited: {status}; restarting it"));
        } else {
            self.note(id, format!("exited: {status}; the other nodes keep running"));
        }
        Ok(())
    }

    fn forget_process(&self, state: &mut State, id: u16) -> Option<Running> {
        if let Some(faults) = self.faults.get() {
            faults.network.set_process(id, None);
        }
        state.running.remove(&id)
    }

    fn note(&self, node: impl Into<Option<u16>>, text: String) {
        (self.options.report)(Event::Note(node.into(), text));
    }

    fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }

    fn faults(&self) -> &Faults {
        self.faults.get().expect("an ephemeral cluster, chaos and the control port imply faults")
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}

impl State {
    fn ids(&self) -> Vec<u16> {
        self.cluster.nodes().map(|node| node.id).collect()
    }

    /// Begins a controlled shutdown. A paused node is resumed for it.
    fn request_stop(&mut self, id: u16) -> Result<()> {
        let Some(running) = self.running.get_mut(&id) else { return Ok(()) };
        let node = self.cluster.node_mut(id);
        // A second signal would end the node at once.
        if !std::mem::replace(&mut running.is_stopping, true) {
            node.signal(Signal::TERM)?;
        }
        if std::mem::take(&mut running.is_paused) {
            node.signal(Signal::CONT)?;
        }
        Ok(())
    }
}

impl fmt::Debug for Supervisor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Supervisor").finish_non_exhaustive()
    }
}

impl fmt::Debug for Options {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Options").finish_non_exhaustive()
    }
}
