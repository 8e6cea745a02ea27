//! The nodes of a run: processes of Ottla or of Apache Kafka under the fault library, of which
//! three are also controllers, or else virtual machines. A tiered run also has MinIO.

use super::cgroup::Cgroup;
use super::fault::Kind;
use super::network::{CLIENTS, Network};
use super::options::Options;
use super::plan::Plan;
use super::preload::{self, Preload};
use super::tls;
use super::volume::Volume;
use crate::cluster::FAST_GROUP_SETTINGS;
use crate::kafka::Kafka;
use crate::machines::Setup;
use crate::namespace::run;
use crate::tiered_storage::FAST_TIERING_SETTINGS;
use anyhow::{Context, Result, bail};
use serde_json::Value;
use std::fs;
use std::net::SocketAddr;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::process::{Command, ExitStatus};
use std::time::Duration;
use testkit::machine::{Disk, Image, Loss, Survival};
use testkit::object_store::Minio;
use testkit::{Cli, DIE_WITH_PARENT, Layout, Listener, Metadata, Quorum, Signal};

/// The timeout of one `ottla` command. It is short, so that a retry can reach another node.
const COMMAND_TIMEOUT_SECONDS: &str = "5";

/// The same for virtual machines, which emulation slows down.
const MACHINE_COMMAND_TIMEOUT_SECONDS: &str = "60";

/// The timeout for a virtual machine to write its page cache out, after a failed run.
const SYNC_TIMEOUT: Duration = Duration::from_secs(30);

/// The value of `ottla.log.dir.free.bytes.min`.
pub(super) const RESERVE_BYTES: u64 = 16 << 20;

/// The timeouts let ISRs shrink and leaders return within one fault. The small segments roll during
/// a run, and keep the durable image cheap: each sync compares a whole file.
const SETTINGS: [&str; 10] = [
    "auto.create.topics.enable=false",
    "replica.lag.time.max.ms=5000",
    "leader.imbalance.check.interval.seconds=5",
    "offsets.topic.num.partitions=6",
    "transaction.state.log.num.partitions=6",
    "log.segment.bytes=1048576",
    "offsets.topic.segment.bytes=1048576",
    "transaction.state.log.segment.bytes=1048576",
    "log.index.size.max.bytes=65536",
    // The default of 128 MiB is a quarter of Kafka's heap.
    "log.cleaner.dedupe.buffer.size=8388608",
];

/// With the default timeouts, a lost member would keep its partitions for longer than a fault lasts.
const SHARE_SETTINGS: [&str; 6] = [
    "share.coordinator.state.topic.num.partitions=6",
    "share.coordinator.state.topic.segment.bytes=1048576",
    "group.share.min.session.timeout.ms=6000",
    "group.share.session.timeout.ms=6000",
    "group.share.min.heartbeat.interval.ms=500",
    "group.share.heartbeat.interval.ms=500",
];

/// The workloads write little. With these sizes a segment still has several chunks, and reads miss
/// the cache.
const TIERED_SETTINGS: [&str; 2] =
    ["ottla.remote.chunk.bytes=2048", "ottla.remote.cache.bytes=65536"];

/// The limit of each node of a soak.
pub(super) const MEMORY_BYTES: u64 = 256 << 20;

/// State expires within a soak, but not within a clock jump.
pub(super) const EXPIRY_SETTINGS: [&str; 9] = [
    "producer.id.expiration.ms=2400000",
    "transactional.id.expiration.ms=2400000",
    "transaction.remove.expired.transaction.cleanup.interval.ms=60000",
    "offsets.retention.minutes=40",
    "log.cleaner.delete.retention.ms=2400000",
    "log.roll.ms=120000",
    "log.segment.delete.delay.ms=1000",
    "ottla.set.aside.retention.ms=600000",
    "ottla.deleted.topic.retention.ms=2400000",
];

/// These replace `TIERED_SETTINGS`, since a soak writes more.
const SOAK_SETTINGS: [&str; 7] = [
    "ottla.remote.chunk.bytes=65536",
    "ottla.remote.cache.bytes=4194304",
    "ottla.remote.offsets.interval.ms=10000",
    "remote.log.manager.task.interval.ms=1000",
    "ottla.log.journal.bytes=1000000",
    "ottla.scrub.interval.ms=300000",
    // The machine's volume may be fuller than the default allows.
    "ottla.trash.volume.percent.max=100",
];

/// The port of the object store in the clients' network namespace.
const STORE_PORT: u16 = 9000;

/// The disk of a node, and the state of its faults.
#[derive(Debug)]
pub(super) struct Node {
    /// The log directory, or the parent of both.
    pub(super) disk: PathBuf,
    log_dirs: Vec<PathBuf>,
    pub(super) cgroup: Option<Cgroup>,
    /// The durable image. It exists only in runs with power losses.
    pub(super) image: PathBuf,
    pub(super) preload: Preload,
    pub(super) volume: Option<Volume>,
    /// Whether the current fault may make the process exit.
    pub(super) may_exit: bool,
    /// The id under which it votes, which outlasts a wiped disk.
    pub(super) directory_id: String,
}

impl Node {
    /// The log directory with this index, modulo their number.
    pub(super) fn log_dir(&self, index: u64) -> PathBuf {
        self.log_dirs[usize::from(index.to_le_bytes()[0]) % self.log_dirs.len()].clone()
    }
}

/// The processes are killed when this is dropped.
#[derive(Debug)]
pub(super) struct Cluster {
    /// Declared first, so that the processes end before their volumes and namespaces.
    processes: testkit::Cluster,
    /// `None` without `--tiered`.
    pub(super) store: Option<Minio>,
    /// `None` on loopback.
    pub(super) network: Option<Network>,
    pub(super) ottla: PathBuf,
    nodes: Vec<Node>,
}

impl Cluster {
    /// Creates the network and formats the nodes, without starting them.
    pub(super) fn create(plan: &Plan, options: &Options) -> Result<Self> {
        let (scratch, logs) = (plan.scratch(), plan.directory.join("logs"));
        testkit::recreate_dir(&scratch)?;
        // With a copy, a concurrent build does not replace the binary between restarts.
        let ottla = scratch.join("ottla");
        fs::copy(&plan.ottla, &ottla).context("copying ottla")?;
        preload::build_library(&plan.sources, &scratch)?;
        let create = |host: &String| match plan.image {
            Some(_) => Network::for_machines(host, &plan.nft),
            None => Network::create(host, options.nodes(), &plan.nft, &plan.sources, &scratch),
        };
        let network = plan.host_namespace.as_ref().map(create).transpose()?;
        // The files in a tmpfs would count against a memory limit.
        let may_have_volumes = network.is_some() && !options.is_soak && plan.image.is_none();
        let has_volumes = may_have_volumes && options.kinds().contains(&Kind::DiskFull);
        let has_images = options.kinds().iter().any(|kind| kind.loses_power());

        let kafka = plan.kafka_class_path.clone().map(Kafka::with_class_path);
        let program = kafka.map_or_else(|| (&ottla).into(), |kafka| kafka.program("info"));
        let mut layout = Layout::new(program, &logs, options.nodes())
            .with(SETTINGS)
            .with(FAST_GROUP_SETTINGS)
            .with(SHARE_SETTINGS);
        if !layout.program.is_kafka() {
            layout.settings.set("ottla.log.dir.free.bytes.min", RESERVE_BYTES);
        }
        let start_store = |minio: &Path| match &network {
            Some(network) => {
                let address = (network.address(CLIENTS), STORE_PORT).into();
                Minio::start_at(minio, &scratch.join("minio"), address)
            }
            None => Minio::start(minio, &scratch.join("minio")),
        };
        let store = plan.minio.as_deref().map(start_store).transpose()?;
        if let Some(store) = &store {
            layout =
                layout.with(store.settings()).with(FAST_TIERING_SETTINGS).with(TIERED_SETTINGS);
        }
        if options.is_soak {
            layout = layout.with(SOAK_SETTINGS).with(EXPIRY_SETTINGS);
            (layout.has_internal_listener, layout.has_registry) = (true, true);
        }
        (layout.quorum, layout.first_port) = (Quorum::InitialControllers, plan.first_port);
        if let Some(network) = &network {
            layout.hosts.extend((1..=options.nodes()).map(|id| (id, network.address(id).into())));
        }
        let layout = layout.with(options.settings());
        let mut processes = match plan.image.clone().zip(options.machines) {
            Some(([kernel, root], file_system)) => {
                let lan = network.as_ref().and_then(|network| network.lan.as_ref());
                let lan = lan.context("virtual machines need namespaces")?;
                let hardware = Setup { file_system, ..Setup::default() }.hardware();
                lan.cluster(layout, &Image { kernel, root }, &hardware)?
            }
            None => testkit::Cluster::create(layout)?,
        };
        if options.is_soak {
            tls::secure(&mut processes, &scratch)?;
        }
        let mut nodes = Vec::new();
        for process in processes.nodes_mut() {
            let home = scratch.join(format!("node-{}", process.id));
            fs::create_dir(&home).context("creating a node's directory")?;
            let (disk, image) = (home.join("data"), home.with_extension("image"));
            let control = home.with_extension("control");
            let preload =
                Preload::create(&scratch, &control, &disk, has_images.then_some(&*image))?;
            let (mut log_dirs, mut cgroup) = (vec![disk.clone()], None);
            if options.is_soak {
                log_dirs = vec![disk.join("1"), disk.join("2")];
                cgroup = Cgroup::create(
                    &format!("ottla-soak-{}-{}", plan.seed, process.id),
                    MEMORY_BYTES,
                );
                if cgroup.is_none() {
                    process.properties.set("ottla.memory.bytes", MEMORY_BYTES);
                }
            }
            if process.machine().is_none() {
                process.properties.set("log.dirs", join(&log_dirs));
                process.wrapper = match &network {
                    Some(network) => {
                        network.namespace(process.id).context("no namespace")?.wrapper()
                    }
                    None => DIE_WITH_PARENT.map(Into::into).to_vec(),
                };
                process.wrapper.extend(cgroup.iter().flat_map(Cgroup::wrapper));
                process
                    .wrapper
                    .extend(["env".into()].into_iter().chain(preload.environment.clone()));
            }
            let volume = has_volumes.then(|| Volume::mount(&home)).transpose()?;
            nodes.push(Node {
                disk,
                log_dirs,
                cgroup,
                image,
                preload,
                volume,
                may_exit: false,
                directory_id: String::new(),
            });
        }
        processes.format()?;
        for (node, process) in nodes.iter_mut().zip(processes.nodes()) {
            node.directory_id = process.directory_id()?;
        }
        Ok(Self { processes, store, network, ottla, nodes })
    }

    pub(super) fn is_kafka(&self) -> bool {
        self.processes.layout().program.is_kafka()
    }

    pub(super) fn has_machines(&self) -> bool {
        self.processes.nodes().any(|node| node.machine().is_some())
    }

    pub(super) fn ids(&self) -> RangeInclusive<u16> {
        1..=self.processes.nodes().next_back().map_or(0, |node| node.id)
    }

    pub(super) fn others(&self, id: u16) -> Vec<u16> {
        self.ids().filter(|other| *other != id).collect()
    }

    pub(super) fn node(&mut self, id: u16) -> &mut Node {
        &mut self.nodes[usize::from(id - 1)]
    }

    pub(super) fn broker(&self, id: u16) -> SocketAddr {
        self.processes.node(id).bootstrap()
    }

    pub(super) fn inter_broker(&self, id: u16) -> SocketAddr {
        match self.processes.layout().has_internal_listener {
            true => self.processes.node(id).address(Listener::Internal),
            false => self.broker(id),
        }
    }

    pub(super) fn controller(&self, id: u16) -> SocketAddr {
        self.processes.node(id).address(Listener::Controller)
    }

    pub(super) fn bootstrap(&self) -> String {
        self.processes.bootstrap()
    }

    pub(super) fn tls_bootstrap(&self) -> String {
        Vec::from_iter(self.processes.nodes().map(|it| it.address(tls::CLIENTS).to_string()))
            .join(",")
    }

    pub(super) fn metadata(&self, id: u16) -> Option<Metadata> {
        Metadata::request(self.broker(id))
    }

    /// Runs an `ottla` command against the cluster, and returns its JSON output.
    pub(super) fn admin(&self, words: &[&str]) -> Result<Value> {
        let mut command = self.cli().command("");
        command.args(words);
        let seconds = match self.has_machines() {
            true => MACHINE_COMMAND_TIMEOUT_SECONDS,
            false => COMMAND_TIMEOUT_SECONDS,
        };

        let output = run(command, &format!("--timeout {seconds} --output json"))?;
        Ok(serde_json::from_str(&output).unwrap_or_default())
    }

    pub(super) fn cli(&self) -> Cli {
        Cli::new(&self.ottla, self.bootstrap())
    }

    pub(super) fn is_serving(&self, id: u16) -> bool {
        self.processes.node(id).is_serving()
    }

    /// A node's output since its first start.
    pub(super) fn log(&self, id: u16) -> String {
        self.processes.node(id).log()
    }

    /// The data disks of those of the nodes that run on virtual machines.
    pub(super) fn disks(&self, ids: &[u16]) -> Vec<&Disk> {
        let machines = ids.iter().filter_map(|id| self.processes.node(*id).machine());
        machines.map(|machine| machine.disk(0)).collect()
    }

    /// Gives a node only its first `count` log directories from its next start.
    pub(super) fn use_log_dirs(&mut self, id: u16, count: usize) {
        let dirs = join(&self.node(id).log_dirs[..count]);
        self.processes.node_mut(id).properties.set("log.dirs", dirs);
    }

    /// Formats a node's new disk, as the manual says.
    pub(super) fn format(&self, id: u16) -> Result<()> {
        self.processes.node(id).format(&self.processes.layout().cluster_id, &[])
    }

    /// Starts a node, unless it is running.
    pub(super) fn start(&mut self, id: u16) -> Result<()> {
        self.processes.node_mut(id).spawn()
    }

    pub(super) fn pid(&self, id: u16) -> Option<u32> {
        self.processes.node(id).pid()
    }

    /// Sends a signal to those of the nodes whose exit has not been noticed.
    pub(super) fn signal(&self, ids: &[u16], signal: Signal) -> Result<()> {
        ids.iter().try_for_each(|id| match (self.pid(*id), &self.processes.node(*id).host) {
            (None, _) => Ok(()),
            (Some(_), Some(host)) => host.signal(signal),
            (Some(pid), None) => testkit::send_signal(pid, signal),
        })
    }

    /// Whether SIGSTOP has taken effect on a node.
    pub(super) fn is_stopped(&self, id: u16) -> bool {
        let status = match self.processes.node(id).machine() {
            Some(machine) => machine.run("cat /proc/$(pidof -s ottla)/status").ok(),
            None => {
                self.pid(id).and_then(|pid| fs::read_to_string(format!("/proc/{pid}/status")).ok())
            }
        };
        status.is_some_and(|status| status.contains("State:\tT"))
    }

    /// Cuts the power of the nodes' virtual machines at the same time.
    pub(super) fn cut_power(&mut self, ids: &[u16], survival: Survival) -> Result<Vec<Loss>> {
        self.processes.cut_power(ids, survival)
    }

    /// Kills the nodes at the same time. Returns how many of them the signal has ended.
    pub(super) fn kill(&mut self, ids: &[u16]) -> Result<usize> {
        self.processes.kill(ids)
    }

    /// The status of a node that has exited since the last call.
    pub(super) fn reap(&mut self, id: u16) -> Result<Option<ExitStatus>> {
        self.processes.node_mut(id).poll_exit()
    }

    /// Fails if a node has exited without a reason.
    pub(super) fn ensure_running(&mut self) -> Result<()> {
        for id in self.ids() {
            if !self.node(id).may_exit
                && let Some(status) = self.reap(id)?
            {
                bail!(
                    "node {id} ended by itself, with {status}: see {}",
                    self.processes.node(id).log_file().display()
                );
            }
        }
        Ok(())
    }

    /// Ends every fault, whatever state an error has left it in.
    pub(super) fn heal(&mut self) -> Result<()> {
        self.network.as_ref().map_or(Ok(()), Network::remove_all_rules)?;
        self.store.as_ref().map_or(Ok(()), |store| store.set_outage(None))?;
        for id in self.ids() {
            self.reap(id)?;
            let node = self.node(id);
            node.preload.end_faults()?;
            node.volume.as_ref().map_or(Ok(()), Volume::restore)?;
            self.signal(&[id], Signal::CONT)?;
            self.start(id)?;
        }
        Ok(())
    }

    /// The first panic in each node's log. A node survives the panic of some of its tasks.
    pub(super) fn panics(&self) -> Vec<String> {
        let first_panic = |node: &testkit::Node| {
            let text = node.log();
            let line = text.lines().find(|line| line.contains("panicked"))?;
            Some(format!("{}: {line}", node.log_file().display()))
        };
        self.processes.nodes().filter_map(first_panic).collect()
    }

    /// The number of objects and ranges that the nodes have requested. `None` without `--tiered`.
    pub(super) fn store_reads(&self) -> Option<u64> {
        self.store.as_ref().map(|store| store.requests().remove("GET").unwrap_or(0))
    }

    /// Stops the nodes and the object store, and copies their files into `directory`.
    pub(super) fn keep_data(&mut self, directory: &Path) -> Result<()> {
        let ids = Vec::from_iter(self.ids());
        if self.has_machines() {
            // A machine that does not respond still leaves its disk.
            for machine in self.processes.nodes().filter_map(testkit::Node::machine) {
                let _best_effort = machine.output("sync", b"", SYNC_TIMEOUT);
            }
            self.cut_power(&ids, Survival::All)?;
        }
        self.kill(&ids)?;

        fs::create_dir(directory).context("creating the directory for the nodes' data")?;
        for (id, node) in (1..).zip(&self.nodes) {
            let mut copy = Command::new("cp");
            let machine = self.processes.node(id).machine();
            let disk = machine.map_or(&*node.disk, |machine| machine.disk(0).file());
            copy.arg("-a").arg(disk).arg(directory.join(format!("node-{id}")));
            run(copy, "--sparse=always")?;
        }
        if self.store.take().is_some() {
            let mut copy = Command::new("cp");
            copy.arg("-a").arg(self.ottla.with_file_name("minio")).arg(directory);
            run(copy, "--sparse=always")?;
        }
        Ok(())
    }
}

fn join(dirs: &[PathBuf]) -> String {
    Vec::from_iter(dirs.iter().map(|dir| dir.to_string_lossy())).join(",")
}
