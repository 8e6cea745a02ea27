//! A simulated machine: its disk, stores, clock and network address, and the node process that runs
//! on it.

mod recover;
mod snapshot;

use std::{
    collections::BTreeMap,
    fmt,
    net::IpAddr,
    path::{Path, PathBuf},
    sync::{
        Arc, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use broker::{
    Env, Error, InitialControllers, Node,
    config::{BrokerConfig, Sources},
};
use client::{env::Entropy, net::Net};
use madsim::{
    rand::RngCore,
    runtime::{Handle, NodeHandle},
    task::NodeId,
};
use metadata::MetadataVersion;
use protocol::{BrokerId, Timestamp, TopicPartition, sometimes, sync::Mutex};
use simdisk::{Breakdown, Call, Crash, SimDisk};
use storage::{
    disk::{CachedDisk, Disk},
    trash,
};
use store::RocksStores;
use tokio::{
    select,
    sync::Notify,
    time::{Instant, sleep, timeout},
};

use crate::{
    cluster_spec::{ClusterSpec, NodeSpec},
    cluster_view::ClusterView,
    entity::{Rng, Stream},
    env::{SeededEntropy, SkewedClock},
    format::{OTHER_CLUSTER_ID, format},
    journal::{self, Change, ProcessState},
    latency::{Delayed, Latency},
    markers,
    net::{DELAY_MAX, Network},
    object_store::SimBucket,
    observer::{DiskFiles, ExitKind, Observer, WatchedDisk, trash::EntryName},
    store::SimStores,
    trace::{Trace, now},
};

/// The marker of a replica that a failed change has taken offline until the next start.
const OFFLINE_REPLICA: &str = "a replica is offline until its recovery";

/// The poll interval of the waits in this module.
const POLL_INTERVAL: Duration = Duration::from_millis(1);

/// The time limits for a node to start serving and to stop. Only a blocked link can delay a node
/// this long, and links are healed by then.
const START_TIME_MAX: Duration = Duration::from_secs(60);
const STOP_TIME_MAX: Duration = Duration::from_secs(60);

/// The time of the last clean shutdown in each power cycle, keyed by the number of earlier power
/// losses.
pub(crate) type CleanStops = BTreeMap<u32, Duration>;

/// A handle to a simulated machine. Clones refer to the same machine.
#[derive(Clone)]
pub struct Machine {
    shared: Arc<Shared>,
}

struct Shared {
    spec: NodeSpec,
    address: IpAddr,
    /// Whether it knows the other nodes by name.
    has_host_names: bool,
    node: NodeId,
    /// Whether it must be formatted before its first start. A single node formats itself.
    needs_format: bool,
    /// The initial controllers for the first format.
    initial: InitialControllers,
    /// The `metadata.version` with which the cluster starts.
    level: MetadataVersion,
    config: BrokerConfig,
    disk: SimDisk,
    stores: Arc<SimStores>,
    latency: Arc<Latency>,
    clock: Arc<SkewedClock>,
    entropy: Arc<dyn Entropy>,
    network: Network,
    trace: Trace,
    view: ClusterView,
    observer: Observer,
    bucket: Option<SimBucket>,
    state: Mutex<MachineState>,
    /// Shared with the current [`Reservation`], so that only one fault at a time targets the
    /// process.
    reservation: Arc<()>,
}

/// An exclusive claim on a machine's process. No other fault targets the process while it exists.
#[derive(Debug)]
pub(crate) struct Reservation(
    #[expect(dead_code, reason = "only the reference count matters")] Arc<()>,
);

/// The state of the current process, and facts about earlier ones.
#[derive(Default)]
struct MachineState {
    process: Option<Arc<Process>>,
    /// The error with which the last process exited.
    exit_error: Option<String>,
    /// The last process exited because no controller registered or unfenced it.
    found_no_controller: bool,
    /// A sync failure was injected. Cleared when the process ends.
    may_fail_to_sync: bool,
    power_losses: u32,
    power_lost_at: Option<Duration>,
    clean_stops: CleanStops,
    is_formatted: bool,
    /// The controller's disk was replaced, so the other voters know a state that it has lost.
    is_replaced: bool,
    needs_new_disk: bool,
    is_paused: bool,
    store_was_damaged: bool,
    has_left_out_a_log_dir: bool,
    stream: Stream,
}

/// A process of the node.
#[derive(Default)]
struct Process {
    serves: AtomicBool,
    /// A shutdown was requested.
    stop_requested: AtomicBool,
    stop: Notify,
    lacks_log_dir: bool,
    /// While its disk is full: the count of [`OFFLINE_REPLICA`] when that began.
    offline_before_full_disk: Mutex<Option<u64>>,
}

/// Loads a node's configuration from the settings of the spec.
///
/// # Errors
/// The settings are invalid.
pub(crate) fn configuration(spec: &ClusterSpec, node_spec: &NodeSpec) -> Result<BrokerConfig> {
    let sources = Sources {
        sets: spec.settings_of(node_spec),
        hostname: node_spec.address().to_string(),
        ..Sources::default()
    };
    Ok(BrokerConfig::load(&sources).context("loading the node's configuration")?.config)
}

impl Machine {
    /// Creates a powered machine with an empty disk and no process. Its stores live in `directory`,
    /// on the real file system.
    pub(crate) fn new(
        spec: &ClusterSpec,
        node_spec: &NodeSpec,
        network: &Network,
        trace: &Trace,
        directory: &Path,
        (view, observer, bucket): (&ClusterView, &Observer, Option<&SimBucket>),
    ) -> Result<Self> {
        let address = node_spec.address();
        let node = Handle::current().create_node().name(address.to_string()).build();
        let mut stream = Stream::named(&format!("machine {}", node_spec.id));

        let shared = Shared {
            spec: *node_spec,
            address,
            has_host_names: spec.has_host_names(),
            node: node.id(),
            needs_format: !spec.is_single(),
            initial: spec.initial_controllers(node_spec),
            level: spec.metadata_version,
            config: configuration(spec, node_spec)?,
            disk: SimDisk::new(stream.next_u64()),
            stores: SimStores::new(Arc::new(RocksStores::strict()), directory, stream.next_u64()),
            latency: Latency::of(node.id(), Stream::new(stream.next_u64())),
            clock: Arc::new(SkewedClock::new(Instant::now(), 0)),
            entropy: Arc::new(SeededEntropy::new(stream.next_u64())),
            network: network.clone(),
            trace: trace.clone(),
            view: view.clone(),
            observer: observer.clone(),
            bucket: bucket.cloned(),
            state: Mutex::new(MachineState { stream, ..MachineState::default() }),
            reservation: Arc::default(),
        };

        let files = DiskFiles::new(shared.disk.clone(), shared.config.log_dirs.clone());
        observer.disk_attached(node_spec.id, files, shared.config.set_aside_retention);
        let machine = Self { shared: Arc::new(shared) };
        tokio::spawn(machine.clone().resume_blocked_workers());
        Ok(machine)
    }

    /// Resumes the process whenever a worker has finished waiting for the device.
    async fn resume_blocked_workers(self) {
        loop {
            self.shared.latency.worker_unblocked().await;
            if !self.state().is_paused {
                Handle::current().resume(self.shared.node);
            }
        }
    }

    /// Starts the node's process, and powers the machine on if needed.
    pub fn start(&self) {
        self.start_with(self.shared.config.clone());
    }

    /// Like [`Machine::start`], with a slip in `log.dirs`.
    pub(crate) fn start_without_last_log_dir(&self) {
        let mut config = self.shared.config.clone();
        config.log_dirs.pop();
        self.state().has_left_out_a_log_dir = true;
        self.start_with(config);
    }

    pub(crate) fn has_left_out_a_log_dir(&self) -> bool {
        self.state().has_left_out_a_log_dir
    }

    fn start_with(&self, config: BrokerConfig) {
        let Shared { node, disk, network, address, .. } = &*self.shared;
        let lacks_log_dir = config.log_dirs != self.shared.config.log_dirs;
        let process = Arc::new(Process { lacks_log_dir, ..Process::default() });
        let before = self.state().process.replace(Arc::clone(&process));
        assert!(before.is_none(), "the machine already runs a process");
        self.note("start");
        self.record(ProcessState::Starting);
        {
            let mut state = self.state();
            (state.exit_error, state.found_no_controller) = (None, false);
        }
        network.power_on(*address);
        let env = self.env(disk.reopen());
        Handle::current().restart(*node);
        let running = self.clone().run(Arc::clone(&process), config, env);
        let running = self.madsim_node().spawn(running);
        let machine = self.clone();
        tokio::spawn(async move {
            // A killed process returns no result.
            if let Ok(exit_error) = running.await {
                machine.exited(&process, exit_error);
            }
        });
    }

    /// The equivalent of `main`. Returns the error message with which the process exits.
    async fn run(
        self,
        process: Arc<Process>,
        config: BrokerConfig,
        env: Env,
    ) -> Result<(), String> {
        // The observer finds a bucket's objects by the cluster id, which a single node would otherwise draw.
        if (self.shared.needs_format || self.shared.bucket.is_some()) && !self.state().is_formatted
        {
            let node_spec = &self.shared.spec;
            let replaced = InitialControllers::Replaced(node_spec.controllers_directory());
            let initial = if self.state().is_replaced { &replaced } else { &self.shared.initial };
            let cluster_id = self.shared.observer.cluster_id();
            format(&config, &env, cluster_id, initial, self.shared.level)
                .map_err(|error| error.to_string())?;
            self.state().is_formatted = true;
        }
        let object_store = self.shared.bucket.as_ref().map(|bucket| bucket.client(self.id()));
        let started = Node::start(config, Env { object_store, ..env }).await;
        let node = started.map_err(|error| {
            self.state().found_no_controller = match &error {
                Error::NotRegistered { .. } | Error::NotInService(_) => true,
                // A broker with an empty disk, whose controllers' addresses all lead to a stranger.
                Error::Registration(reason) => reason.contains(OTHER_CLUSTER_ID),
                _ => false,
            };
            error.to_string()
        })?;
        self.note("serving");
        self.record(ProcessState::Serving);
        process.serves.store(true, Ordering::SeqCst);
        if self.shared.spec.is_broker {
            self.shared.observer.process_serves(self.id());
        }
        let failure = select! {
            biased;
            () = process.stop.notified() => None,
            error = node.failed() => Some(error.to_string()),
        };
        process.serves.store(false, Ordering::SeqCst);
        node.shutdown().await;
        failure.map_or(Ok(()), Err)
    }

    fn exited(&self, process: &Arc<Process>, exit_error: Result<(), String>) {
        if !self.state().process.as_ref().is_some_and(|current| Arc::ptr_eq(current, process)) {
            return;
        }
        match &exit_error {
            Ok(()) => self.note("exited"),
            Err(message) => self.note(format_args!("exited: {message}")),
        }
        let exit_kind = if exit_error.is_ok() { ExitKind::Clean } else { ExitKind::Killed };
        self.end_process(exit_kind);
        let mut state = self.state();
        if exit_error.is_ok() {
            let power_losses = state.power_losses;
            state.clean_stops.insert(power_losses, now());
        }
        state.exit_error = exit_error.err();
    }

    /// Kills the process, like `kill -9`. Does nothing if there is none.
    pub fn kill(&self) {
        if self.is_running() {
            self.note("kill -9");
            self.end_process(ExitKind::Killed);
        }
    }

    /// Cuts the machine's power, which may lose unsynced data.
    pub fn lose_power(&self) {
        self.end_process(ExitKind::PowerLost);
        let batches = self.shared.stores.lose_power();
        self.shared.network.power_off(self.shared.address);
        {
            let mut state = self.state();
            state.power_losses += 1;
            state.power_lost_at = Some(now());
        }
        self.note(format_args!("power lost, and {batches} batches of the store"));
    }

    /// Ends the process. From this instant it has no effect, not even through its destructors.
    fn end_process(&self, exit_kind: ExitKind) {
        let Shared { node, disk, stores, network, address, observer, .. } = &*self.shared;
        // A failed sync loses its data, like a power loss.
        let may_have_lost = std::mem::take(&mut self.state().may_fail_to_sync);
        observer
            .process_ended(self.id(), if may_have_lost { ExitKind::PowerLost } else { exit_kind });
        disk.crash(match exit_kind {
            ExitKind::PowerLost => Crash::Power,
            ExitKind::Clean | ExitKind::Killed => Crash::Process,
        });
        stores.crash_process();
        self.latency().process_ended();
        network.process_ended(*address);
        Handle::current().kill(*node);
        self.record(ProcessState::Down);
        let mut state = self.state();
        state.process = None;
        state.is_paused = false;
    }

    /// Fails one sync after `syncs` successful ones. Its data is lost; the device otherwise keeps
    /// working.
    pub(crate) fn fail_a_sync_after(&self, syncs: u64) {
        self.note(format_args!("a sync is going to fail, after {syncs} more"));
        self.state().may_fail_to_sync = true;
        self.shared.disk.fail_after(Call::Sync, syncs);
    }

    /// Makes the disk fail as a whole, and with it the open stores. Its unsynced data may be lost.
    pub(crate) fn break_disk(&self, breakdown: Breakdown) {
        self.note(format_args!("its disk is {breakdown:?}"));
        self.state().may_fail_to_sync = true;
        if breakdown != Breakdown::ReadOnly {
            // The first failed read may look like a damaged file.
            self.expect_damage_reports();
        }

        self.shared.disk.break_down(breakdown);
        self.shared.stores.fail_after(0);
    }

    /// Reports an injected disk fault to the observer, which then tolerates the resulting damage.
    pub(crate) fn mark_disk_damaged(&self) {
        self.shared.observer.disk_damaged(self.id());
        self.expect_damage_reports();
    }

    /// Allows the node to report damage from now on. The observer still trusts its disk.
    pub(crate) fn expect_damage_reports(&self) {
        crate::logs::expect_damage(self.shared.node);
    }

    /// Like [`Machine::mark_disk_damaged`], for damage that lasts until the disk is replaced.
    pub(crate) fn mark_disk_for_replacement(&self) {
        self.mark_disk_damaged();
        self.state().needs_new_disk = true;
    }

    /// Whether the disk must be replaced.
    #[must_use]
    pub(crate) fn needs_new_disk(&self) -> bool {
        self.state().needs_new_disk
    }

    /// Pauses the process, like `SIGSTOP`. The machine still accepts the bytes that peers send.
    /// Does nothing if there is no process.
    pub fn pause(&self) {
        if self.is_running() {
            self.note("pause");
            self.record(ProcessState::Paused);
            Handle::current().pause(self.shared.node);
            self.state().is_paused = true;
        }
    }

    /// Resumes the process, if it was paused.
    pub fn resume(&self) {
        if std::mem::take(&mut self.state().is_paused) {
            self.note("resume");
            self.record(if self.serves() { ProcessState::Serving } else { ProcessState::Starting });
            Handle::current().resume(self.shared.node);
        }
    }

    /// Cuts the power and empties the log directories, which are formatted at the next start. The
    /// controller's data is on another disk and survives.
    ///
    /// # Errors
    /// The simulated disk failed.
    pub(crate) fn wipe(&self) -> Result<()> {
        self.lose_power();
        let files = self.files();
        for log_dir in &self.shared.config.log_dirs {
            if files.exists(log_dir)? {
                files.remove_dir_all(log_dir).context("wiping a log directory")?;
            }
        }
        files.sync_dir(Path::new("/")).context("syncing the wiped disk")?;
        self.shared.observer.wiped(self.id());
        {
            let mut state = self.state();
            (state.is_formatted, state.needs_new_disk) = (false, false);
        }
        self.note("has a new disk");
        Ok(())
    }

    /// Like [`Machine::wipe`], but also empties the controller's disk. The other voters must know
    /// the controller by its directory id.
    ///
    /// # Errors
    /// A disk or store operation failed.
    pub(crate) fn replace(&self) -> Result<()> {
        self.wipe()?;
        let (files, metadata) = (self.files(), &self.shared.config.metadata_log_dir);
        files.remove_dir_all(metadata).context("wiping the metadata directory")?;
        files.sync_dir(Path::new("/")).context("syncing the wiped disk")?;
        self.shared.stores.destroy_all().context("destroying the stores")?;
        self.shared.observer.controller_store_lost(self.id());
        self.state().is_replaced = true;
        Ok(())
    }

    /// Kills the process, and damages its controller's store so that synced data is lost.
    pub(crate) fn damage_store(&self) -> Result<()> {
        self.kill();
        self.note("its controller's store is damaged");
        self.shared.stores.damage(&self.shared.config.metadata_log_dir.join("controller"))?;
        self.shared.observer.controller_store_lost(self.id());
        self.state().store_was_damaged = true;
        Ok(())
    }

    /// Whether its controller has ever lost synced data.
    pub(crate) fn has_lost_store(&self) -> bool {
        let state = self.state();
        state.store_was_damaged || state.is_replaced
    }

    /// Reserves the process, unless it is already reserved.
    #[must_use]
    pub(crate) fn try_reserve(&self) -> Option<Reservation> {
        let reservation = &self.shared.reservation;
        (Arc::strong_count(reservation) == 1).then(|| Reservation(Arc::clone(reservation)))
    }

    /// Clears all lasting faults. Kills a process whose disk or store has failed, since it would
    /// soon exit anyway.
    pub(crate) fn recover(&self) {
        self.resume();
        self.clock().skew(0);
        self.latency().reset();
        let disk = self.disk();
        let has_failed = disk.has_failed() || self.stores().has_failed();
        disk.clear_faults();
        self.stores().cancel_failures();
        let lacks_log_dir = self.state().process.as_ref().is_some_and(|it| it.lacks_log_dir);
        let has_offline_replica = self.end_full_disk();
        if has_failed || disk.is_down() || lacks_log_dir || has_offline_replica {
            self.kill();
        }
    }

    /// Records that the running node's disk is about to be full.
    pub(crate) fn begin_full_disk(&self) {
        if let Some(process) = &self.state().process {
            *process.offline_before_full_disk.lock() = Some(markers::count(OFFLINE_REPLICA));
        }
    }

    /// Whether a replica went offline since [`Self::begin_full_disk`], so that the node needs a restart.
    pub(crate) fn end_full_disk(&self) -> bool {
        let process = self.state().process.clone();
        let before = process.and_then(|process| process.offline_before_full_disk.lock().take());
        before.is_some_and(|before| markers::count(OFFLINE_REPLICA) > before)
    }

    /// Crashes the machine in the middle of a disk change, after `changes` complete ones, or as
    /// soon as the node serves.
    ///
    /// # Errors
    /// Neither happens within the time limit.
    pub(crate) async fn crash_while_starting(&self, changes: u64, crash: Crash) -> Result<()> {
        self.shared.disk.crash_after(changes);
        let watched = async {
            while !self.shared.disk.is_down() && !self.serves() && self.is_running() {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(START_TIME_MAX, watched).await.context("the node neither crashed nor started")?;
        self.crash(crash);
        Ok(())
    }

    /// Crashes the machine in the middle of a disk change, after `changes` complete ones, or after
    /// `at_most` at the latest.
    pub(crate) async fn crash_within(&self, changes: u64, at_most: Duration, crash: Crash) {
        self.shared.disk.crash_after(changes);
        let deadline = Instant::now() + at_most;
        while !self.shared.disk.is_down() && Instant::now() < deadline && self.is_running() {
            sleep(POLL_INTERVAL).await;
        }
        self.crash(crash);
    }

    fn crash(&self, crash: Crash) {
        if self.shared.disk.is_down() {
            sometimes!("a crash interrupts a disk change during startup", !self.serves());
            self.note("in the middle of a change to the disk:");
        }
        match crash {
            Crash::Process => self.kill(),
            Crash::Power => self.lose_power(),
        }
    }

    /// Shuts the process down gracefully.
    ///
    /// # Errors
    /// The shutdown timed out or failed.
    pub async fn stop(&self) -> Result<()> {
        let Some(process) = self.state().process.clone() else { return Ok(()) };
        self.note("stop");
        process.stop_requested.store(true, Ordering::SeqCst);
        process.stop.notify_one();
        let ended = async {
            while self.is_running() {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(STOP_TIME_MAX, ended).await.context("the node did not stop in time")?;
        let exit_error = self.state().exit_error.take();
        ensure!(
            exit_error.is_none(),
            "the node stopped with an error: {}",
            exit_error.unwrap_or_default()
        );
        Ok(())
    }

    /// Waits until the node serves.
    ///
    /// # Errors
    /// The node exited or timed out.
    pub async fn wait_until_serving(&self) -> Result<()> {
        let serving = async {
            while self.is_running() && !self.serves() {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(START_TIME_MAX, serving).await.context("the node did not start in time")?;
        let exit_error = self.state().exit_error.take();
        ensure!(self.serves(), "the node exited: {}", exit_error.unwrap_or_default());
        Ok(())
    }

    /// Waits until the node exits with an error, and returns the message.
    ///
    /// # Errors
    /// The node keeps running, or exits without an error.
    pub(crate) async fn wait_for_exit_error(&self) -> Result<String> {
        let ended = async {
            while self.is_running() {
                sleep(POLL_INTERVAL).await;
            }
        };
        timeout(STOP_TIME_MAX, ended).await.context("the node did not exit in time")?;
        self.state().exit_error.take().context("the node stopped without an error")
    }

    /// The error with which the process exited, unless it only failed to find a controller.
    #[must_use]
    pub(crate) fn fatal_error(&self) -> Option<String> {
        let state = self.state();
        state.exit_error.clone().filter(|_| !state.found_no_controller)
    }

    /// Whether a process is running.
    #[must_use]
    pub fn is_running(&self) -> bool {
        self.state().process.is_some()
    }

    /// Whether the process is shutting down.
    #[must_use]
    pub(crate) fn is_stopping(&self) -> bool {
        let process = self.state().process.clone();
        process.is_some_and(|process| process.stop_requested.load(Ordering::SeqCst))
    }

    /// Whether the process serves requests.
    #[must_use]
    pub fn serves(&self) -> bool {
        let process = self.state().process.clone();
        process.is_some_and(|process| process.serves.load(Ordering::SeqCst))
    }

    /// The machine's count of power losses at the time when it sent a response that arrives now.
    /// `None` if the response may have been in flight during the last power loss.
    #[must_use]
    pub(crate) fn power_losses_of_sender(&self) -> Option<u32> {
        let state = self.state();
        let is_clear = state.power_lost_at.is_none_or(|at| now() > at + DELAY_MAX);
        is_clear.then_some(state.power_losses)
    }

    /// The times of the node's clean shutdowns.
    #[must_use]
    pub(crate) fn clean_stops(&self) -> CleanStops {
        self.state().clean_stops.clone()
    }

    /// The disk, for fault injection.
    #[must_use]
    pub(crate) fn disk(&self) -> &SimDisk {
        &self.shared.disk
    }

    /// The stores, for fault injection.
    #[must_use]
    pub(crate) fn stores(&self) -> &SimStores {
        &self.shared.stores
    }

    pub(crate) fn config(&self) -> &BrokerConfig {
        &self.shared.config
    }

    /// The latency model, for fault injection.
    pub(crate) fn latency(&self) -> &Latency {
        &self.shared.latency
    }

    /// A handle to the disk, with the same view as the process.
    #[must_use]
    pub(crate) fn files(&self) -> SimDisk {
        self.shared.disk.reopen()
    }

    /// The partition directories in all log directories, including those being deleted, but not those in
    /// the trash.
    #[must_use]
    pub(crate) fn logs(&self) -> Vec<PathBuf> {
        let log_dirs = self.shared.config.log_dirs.iter();
        let all = log_dirs.flat_map(|log_dir| self.directories_in(log_dir));
        all.filter(|path| !path.ends_with(trash::DIRECTORY) && EntryName::of(path).is_none())
            .collect()
    }

    /// The directories of the trash's entries. On a full disk, an entry stays beside the logs.
    pub(crate) fn trash(&self) -> Vec<PathBuf> {
        let log_dirs = self.shared.config.log_dirs.iter();
        let parents =
            log_dirs.flat_map(|log_dir| [log_dir.clone(), log_dir.join(trash::DIRECTORY)]);
        let all = parents.flat_map(|parent| self.directories_in(&parent));
        all.filter(|path| EntryName::of(path).is_some()).collect()
    }

    fn directories_in(&self, parent: &Path) -> Vec<PathBuf> {
        let entries = self.files().list(parent).unwrap_or_default().into_iter();
        entries.filter(|entry| entry.is_dir).map(|entry| parent.join(entry.name)).collect()
    }

    /// The directory of a partition's log.
    pub(crate) fn log_of(&self, partition: &TopicPartition) -> Option<PathBuf> {
        self.logs().into_iter().find(|log| log.ends_with(partition.to_string()))
    }

    /// The wall clock, for fault injection.
    #[must_use]
    pub(crate) fn clock(&self) -> &SkewedClock {
        &self.shared.clock
    }

    /// The current time on the machine's wall clock.
    #[must_use]
    pub(crate) fn wall_clock(&self) -> Timestamp {
        client::env::Clock::now(&*self.shared.clock)
    }

    /// The machine's IP address.
    #[must_use]
    pub fn address(&self) -> IpAddr {
        self.shared.address
    }

    /// The node id.
    #[must_use]
    pub fn id(&self) -> BrokerId {
        self.shared.spec.id
    }

    /// Whether this is the only node of its cluster.
    #[must_use]
    pub(crate) fn is_alone(&self) -> bool {
        !self.shared.needs_format
    }

    /// The node's id, roles and rack.
    #[must_use]
    pub(crate) fn spec(&self) -> &NodeSpec {
        &self.shared.spec
    }

    /// Adds a line about this machine to the trace.
    fn note(&self, line: impl fmt::Display) {
        self.shared.trace.note(format_args!("node {}: {line}", self.id()));
    }

    fn record(&self, state: ProcessState) {
        journal::record(Change::Process { node: self.id(), state });
        self.shared.view.process_changed(self.id(), state);
    }

    /// Whether the process runs on this node of madsim.
    pub(crate) fn is_node(&self, node: NodeId) -> bool {
        self.shared.node == node
    }

    fn env(&self, disk: SimDisk) -> Env {
        let Shared { network, stores, clock, entropy, address, view, observer, .. } = &*self.shared;
        let latency = &self.shared.latency;
        let files = DiskFiles::new(disk.clone(), self.shared.config.log_dirs.clone());
        let process_observer = observer.process_started(self.id(), Arc::new(files));
        clock.process_started();
        let disk = WatchedDisk::new(disk, self.id(), observer);
        let open_files_max = [1, 4, 16, usize::MAX][self.state().stream.gen_range(0..4)];
        let net: Arc<dyn Net> = Delayed::<dyn Net>::new(network.for_machine(*address), latency);
        Env {
            net: if self.shared.has_host_names { network.with_lookups(*address, net) } else { net },
            connections_max: usize::MAX,
            disk: Delayed::new(Arc::new(CachedDisk::new(Arc::new(disk), open_files_max)), latency),
            stores: Delayed::new(Arc::clone(stores), latency),
            clock: Arc::clone(clock) as _,
            entropy: Arc::clone(entropy),
            quorum_runtime: tokio::runtime::Handle::current(),
            observer: view.wrap_observer(process_observer),
            object_store: None,
        }
    }

    fn madsim_node(&self) -> NodeHandle {
        Handle::current().get_node(self.shared.node).expect("the node was created with the machine")
    }

    fn state(&self) -> MutexGuard<'_, MachineState> {
        self.shared.state.lock()
    }
}

impl fmt::Debug for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Machine")
    }
}
