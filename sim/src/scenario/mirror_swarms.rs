//! Swarms of a mirror. Applications run in the source, while both clusters and the links between them have faults,
//! consumers read the mirror, and producers try to write to it. The mirror must converge. It is then promoted or
//! failed over under more faults, and the applications continue in the target.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{ProducerRecord, TransactionalProducer};
use futures_util::future::{try_join, try_join3};
use protocol::{PartitionIndex, TopicPartition};
use tokio::{select, task::JoinHandle, time::sleep};

use super::{
    cluster::as_violation,
    mirror_checks::{
        check_colliding_producers, check_no_skips, check_visible_records, source_ends,
        wait_for_mirror, wait_for_promotion, watch_offsets,
    },
    operations::with_spare_nodes,
    partition_fixture::sleep_up_to,
    tiered_swarms::probed,
    transaction_fixture::{check_history, create_internal_topics},
    transaction_swarms::{wait_for_commits_of_all_writers, with_transactions},
};
use crate::{
    cluster_spec::{ClusterSpec, NodeSpec},
    convergence,
    entity::{self, Rng, seq::SliceRandom, task_rng},
    history::History,
    invariant::transactions::check_compacted,
    machine::Machine,
    nemesis::{self, CLUSTER_FAULTS, FaultKind, operations::Operations, schedule::FaultSchedule},
    net::NetworkPartition,
    property::{COMPACTION_KEEPS_LATEST, GROUP_PROGRESS, TRANSACTIONS_COMPLETE},
    workload::{
        Flush, StopSignal, create,
        members::RebalanceProtocol,
        mirror::Mirror,
        small_topic,
        source_changes::{BOOKMARKS, Bookmarks, JOURNAL, SCRATCH, SourceChanges, source_topic},
        tiered_topics::write,
        transactions::{
            application::Application,
            atomic_writes::AtomicWrites,
            pipeline::{GROUP_ID, Pipeline},
            producer::Protocols,
            readers::{Readers, read_from},
        },
        unclean_topic::{self, UncleanTopicWriter},
    },
    world::World,
};

/// How long faults are injected before the stop, and around it.
const FAULT_TIME: Duration = Duration::from_secs(15);
const STOP_FAULT_TIME: Duration = Duration::from_secs(8);
const FAULT_GAP_MEAN_MAX: Duration = Duration::from_secs(2);

const GROUPS: &[&str] = &[GROUP_ID, BOOKMARKS];

const COMPACTED: &str = "prices";

/// The shape of either cluster. Some have spare nodes for an operator, and some a bucket.
pub(super) fn with_any_features() -> ClusterSpec {
    let spec = with_transactions();
    let spec = if task_rng().gen_bool(0.25) { with_spare_nodes(spec) } else { spec };
    if task_rng().gen_bool(0.2) { spec.with_tiering() } else { spec }
}

/// A promotion loses nothing. Both clusters share one history, so the pipeline's output must equal its input exactly
/// once across the move.
pub(super) async fn mirror_promotion_swarm(world: World) -> Result<()> {
    probed(&world, Swarm::run(&world, Stop::Promotion)).await
}

/// A failover leaves a prefix of each partition, in which no group skips a record and no transaction stays open.
pub(super) async fn mirror_failover_swarm(world: World) -> Result<()> {
    probed(&world, Swarm::run(&world, Stop::Failover)).await
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stop {
    Promotion,
    Failover,
}

/// One of the clusters, with its faults.
struct Side {
    world: World,
    faults: FaultSchedule,
    operations: Operations,
}

impl Side {
    async fn start(world: World) -> Result<Self> {
        let flush =
            if task_rng().gen_bool(0.2) { Flush::BeforeAcknowledging } else { Flush::Sometime };
        let mut faults = FaultSchedule::random(CLUSTER_FAULTS, flush);
        faults.gap_mean = faults.gap_mean.min(FAULT_GAP_MEAN_MAX);
        let has_spares = world.spec().nodes.iter().any(NodeSpec::is_spare);
        let operations = if has_spares { Operations::random() } else { Operations::NONE };
        tracing::debug!(target: "sim", "{:?}", world.spec());
        world.start().await?;
        create_internal_topics(&world, &world.client().await?, flush).await?;
        Ok(Self { world, faults, operations })
    }

    /// Injects faults, and heals them.
    async fn run(&self, duration: Duration) -> Result<()> {
        Box::pin(self.operations.run_with_faults(&self.world, &self.faults, duration)).await
    }
}

/// The applications that move from the source to the target.
struct Applications {
    writers: Application,
    members: Application,
    input: JoinHandle<Result<()>>,
    stop_input: StopSignal,
}

impl Applications {
    async fn start(world: &World, writes: &AtomicWrites, pipeline: &Pipeline) -> Result<Self> {
        let stop_input = StopSignal::default();
        let input = pipeline.start_input(&world.history, &world.client().await?, &stop_input);
        Ok(Self { writers: writes.start(world), members: pipeline.start(world), input, stop_input })
    }

    async fn finish(self) -> Result<()> {
        self.stop_input.stop();
        try_join(self.writers.finish(), self.members.finish()).await?;
        self.input.await.context("the input was cancelled")?.context("writing the input")
    }
}

/// All clients of the source.
struct SourceClients {
    applications: Applications,
    changes: SourceChanges,
    unclean_writer: Option<UncleanTopicWriter>,
    stop: StopSignal,
}

impl SourceClients {
    async fn finish(self) -> Result<Bookmarks> {
        self.stop.stop();
        let ((), bookmarks) = try_join(self.applications.finish(), self.changes.finish()).await?;
        if let Some(writer) = self.unclean_writer {
            writer.finish().await?;
        }
        Ok(bookmarks)
    }
}

struct Swarm {
    source: Side,
    target: Side,
    mirror: Mirror,
    writes: AtomicWrites,
    pipeline: Pipeline,
    /// The topics whose mirror may fail, which a promotion leaves out.
    doubtful: Vec<&'static str>,
}

impl Swarm {
    async fn run(world: &World, stop: Stop) -> Result<()> {
        let (swarm, clients) = Box::pin(Self::start(world)).await?;
        let Self { mirror, writes, .. } = &swarm;
        let others: Vec<_> = writes.compacted.iter().chain(&writes.retained).cloned().collect();
        let readers = Readers::start(world, &mirror.target_cluster, &writes.plain, &others);
        select! {
            biased;
            violation = watch_offsets(mirror, GROUPS) => return Err(violation),
            result = Box::pin(swarm.run_until_stopped(clients, stop)) => result?,
        }
        Box::pin(swarm.continue_in_target()).await?;
        drop(readers);
        Box::pin(swarm.check(stop)).await
    }

    async fn start(world: &World) -> Result<(Self, SourceClients)> {
        let source = Side::start(world.neighbour(0, with_any_features())?);
        let (source, target) = try_join(source, Side::start(world.clone())).await?;
        let (from, flush, mut rng) = (&source.world, source.faults.flush, task_rng());
        let cluster = from.client().await?;
        let topic = |name, partitions| source_topic(from, name, partitions, flush);
        // A clock jump in the source expires tombstones at once, which no mirror could notice.
        let expires_tombstones =
            rng.gen_bool(0.2) && !source.faults.repertoire.contains(&FaultKind::ClockJump);
        let compacted = small_topic(COMPACTED, 1, flush)
            .config("internal.segment.bytes", rng.gen_range(1_000..3_000).to_string())
            .config("cleanup.policy", "compact")
            .config("min.cleanable.dirty.ratio", "0.01")
            .config("delete.retention.ms", if expires_tombstones { "4000" } else { "86400000" });
        let events = topic("events", 1).config("retention.bytes", "8000");
        let events = create(&cluster, events).await?.remove(0);
        let protocols = [Protocols::Newest, Protocols::Mixed][rng.gen_range(0..2)];
        let writes = AtomicWrites {
            plain: create(&cluster, topic("orders", 2)).await?,
            compacted: create(&cluster, compacted).await?.pop(),
            retained: Some(events.clone()),
            protocols,
            keyed_writes: Default::default(),
        };
        let pipeline = Pipeline {
            input: create(&cluster, topic("input", 2)).await?,
            output: create(&cluster, topic("output", 1)).await?,
            protocols,
            rebalancing: [RebalanceProtocol::Cooperative, RebalanceProtocol::Assigned]
                [rng.gen_range(0..2)],
            has_id_per_process: false,
        };
        let has_client =
            |name, chance| world.scheduler.has_client(name, task_rng().gen_bool(chance));
        let (recreates, is_unclean) =
            (has_client("recreation", 0.25), has_client("unclean writer", 0.4));
        let stop = StopSignal::default();
        let clients = SourceClients {
            applications: Applications::start(from, &writes, &pipeline).await?,
            changes: SourceChanges::start(from, flush, &events, recreates).await?,
            unclean_writer: match is_unclean {
                true => Some(UncleanTopicWriter::start(&cluster, &stop).await?),
                false => None,
            },
            stop,
        };
        let doubtful = [
            (COMPACTED, expires_tombstones),
            (SCRATCH, recreates),
            (unclean_topic::NAME, is_unclean),
        ];
        let doubtful = doubtful.into_iter().filter_map(|(name, is)| is.then_some(name)).collect();

        let mut configs = Vec::new();
        if target.faults.flush == Flush::BeforeAcknowledging {
            configs.push(("mirror.topic.config.flush.messages", "1"));
        }
        if world.bucket.is_some() {
            configs.push(("mirror.topic.config.remote.storage.enable", "true"));
            configs.push(("mirror.topic.config.local.retention.bytes", "2000"));
        }
        sleep_up_to(3_000).await;
        let mirror = Mirror::create(from, world, &configs).await?;
        Ok((Self { source, target, mirror, writes, pipeline, doubtful }, clients))
    }

    async fn run_until_stopped(&self, mut clients: SourceClients, stop: Stop) -> Result<()> {
        let Self { source, target, mirror, .. } = self;
        let (intruders, stop_intruder, intruder) = self.start_intruders();
        self.maybe_abandon_transaction(FAULT_TIME).await?;
        try_join3(self.disturb_mirror(FAULT_TIME), source.run(FAULT_TIME), target.run(FAULT_TIME))
            .await?;
        clients.changes.settle().await?;
        let converge = |side: &Side| convergence::wait_for_replication(side.world.clone());
        try_join(converge(source), converge(target)).await?;
        wait_for_mirror(mirror).await?;

        let cut = self.hold_mirror_back().await?;
        let bookmarks = match stop {
            Stop::Promotion => Box::pin(self.promote(clients, cut)).await?,
            Stop::Failover => Box::pin(self.fail_over(clients, cut)).await?,
        };
        check_no_skips(mirror, BOOKMARKS, Some(bookmarks)).await?;
        check_no_skips(mirror, GROUP_ID, None).await?;
        stop_intruder.stop();
        intruders.finish().await?;
        intruder.await.context("an intruder was cancelled")
    }

    /// Starts a transactional and an idempotent producer in the target. They go on after the stop, so they write only
    /// to topics that the history leaves out.
    fn start_intruders(&self) -> (Application, StopSignal, JoinHandle<()>) {
        let (mut world, stop) = (self.target.world.clone(), StopSignal::default());
        world.history = History::default();
        let writes = AtomicWrites {
            plain: self.writes.retained.iter().cloned().collect(),
            compacted: None,
            retained: None,
            protocols: Protocols::Mixed,
            keyed_writes: Default::default(),
        };
        let journal = TopicPartition { topic: JOURNAL.into(), partition: PartitionIndex(0) };
        let writer =
            write(self.mirror.target_cluster.clone(), move || vec![journal.clone()], stop.clone());
        (writes.start_slots(&world, 1), stop, entity::spawn_as("intruder", writer))
    }

    async fn disturb_mirror(&self, duration: Duration) -> Result<()> {
        nemesis::mirror::run(&self.mirror, duration).await;
        self.target.world.network.heal();
        Ok(())
    }

    /// Leaves a transaction open in the source, which its coordinator aborts within `timeout_max`.
    async fn maybe_abandon_transaction(&self, timeout_max: Duration) -> Result<()> {
        let all: Vec<_> = self.writes.plain.iter().chain(&self.writes.retained).collect();
        let at = all.choose(&mut task_rng()).filter(|_| task_rng().gen_bool(0.5));
        let Some(at) = at else { return Ok(()) };
        let mut options = self.writes.protocols.options(&format!("abandoned-{timeout_max:?}"));
        options.timeout = timeout_max.mul_f64(task_rng().gen_range(0.3..1.0));
        let cluster = self.mirror.source_cluster.clone();
        let mut producer = TransactionalProducer::init(cluster, options).await?;
        producer.begin()?;
        let record =
            ProducerRecord::new(at.topic.clone(), "abandoned").with_partition(at.partition);
        let _delivery = producer.queue(record).await?;
        producer.flush().await;
        Ok(())
    }

    /// Makes the mirror fall behind in most seeds.
    async fn hold_mirror_back(&self) -> Result<Option<NetworkPartition>> {
        let mut cut = None;
        match task_rng().gen_range(0..4) {
            0 => self.mirror.pause().await?,
            1 => self.mirror.throttle(Some(task_rng().gen_range(500..4_000))).await?,
            2 => cut = Some(self.mirror.cut()),
            _ => {}
        }
        sleep_up_to(2_000).await;
        self.maybe_abandon_transaction(STOP_FAULT_TIME).await?;
        Ok(cut)
    }

    /// Stops the source's clients and promotes the mirror under faults. The doubtful topics then fail over.
    async fn promote(
        &self,
        clients: SourceClients,
        cut: Option<NetworkPartition>,
    ) -> Result<Bookmarks> {
        let Self { source, target, mirror, doubtful, .. } = self;
        let bookmarks = clients.finish().await?;
        let is_committed = || convergence::check_all_committed(&source.world.cast).is_ok();
        source.world.wait_for("the source's last records to commit", is_committed).await?;
        let mut ends = source_ends(mirror);
        ends.retain(|at, _| !doubtful.contains(&at.topic.as_str()));
        let names: Vec<_> = ends.keys().map(|at| at.topic.as_str()).collect();
        let pattern = (!doubtful.is_empty()).then(|| names.join("|"));
        mirror.resume().await?;
        mirror.promote(pattern.as_deref()).await?;
        let links = async {
            let restoring = async move {
                sleep_up_to(3_000).await;
                drop(cut);
                Ok(())
            };
            try_join(self.disturb_mirror(STOP_FAULT_TIME), restoring).await
        };
        try_join3(links, source.run(STOP_FAULT_TIME), target.run(STOP_FAULT_TIME)).await?;
        wait_for_promotion(mirror, &ends, GROUPS).await?;
        mirror.fail_over().await?;
        Ok(bookmarks)
    }

    /// Fails over under faults. The source is dead in half of the seeds, and returns afterwards.
    async fn fail_over(
        &self,
        clients: SourceClients,
        _cut: Option<NetworkPartition>,
    ) -> Result<Bookmarks> {
        let Self { source, target, mirror, .. } = self;
        let dies = task_rng().gen_bool(0.5);
        let disaster = async {
            sleep(STOP_FAULT_TIME.mul_f64(task_rng().gen_range(0.0..0.7))).await;
            source.world.machines().iter().filter(|_| dies).for_each(Machine::kill);
            sleep_up_to(1_000).await;
            mirror.fail_over().await
        };
        let in_source = async { if dies { Ok(()) } else { source.run(STOP_FAULT_TIME).await } };
        let faults =
            try_join3(self.disturb_mirror(STOP_FAULT_TIME), in_source, target.run(STOP_FAULT_TIME));
        try_join(faults, disaster).await?;
        nemesis::heal(&source.world).await?;
        clients.finish().await
    }

    /// Runs the applications in the target, until each has made progress.
    async fn continue_in_target(&self) -> Result<()> {
        let Self {
            mirror: Mirror { source, target, target_cluster, .. }, writes, pipeline, ..
        } = self;
        // Nothing may depend on the source any more.
        source.machines().iter().for_each(Machine::kill);
        convergence::wait_for_replication(target.clone()).await?;
        let applications = Applications::start(target, writes, pipeline).await?;
        applications.writers.heal();
        applications.members.heal();
        as_violation(TRANSACTIONS_COMPLETE, wait_for_commits_of_all_writers(target).await)?;
        applications.stop_input.stop();
        target.wait_for("the input to end", || applications.input.is_finished()).await?;
        as_violation(GROUP_PROGRESS, pipeline.wait_for_consumption(target_cluster).await)?;
        applications.finish().await
    }

    async fn check(&self, stop: Stop) -> Result<()> {
        let Self { mirror, writes, pipeline, doubtful, .. } = self;
        let Mirror { source, target, target_cluster: cluster, .. } = mirror;
        check_visible_records(mirror).await?;
        if stop == Stop::Promotion {
            pipeline.record_final_offsets(&target.history, cluster).await?;
            let recorded = [&writes.plain[..], &pipeline.input, &pipeline.output].concat();
            check_history(target, cluster, &recorded).await?;
        }
        if let Some(at) = &writes.compacted
            && stop == Stop::Promotion
            && !doubtful.contains(&COMPACTED)
        {
            let read = read_from(cluster, at, client::OffsetSpec::Beginning).await?;
            let end = target.observer.mirrored_end(at);
            let is_committed = |offset| {
                let origin = if offset < end { source } else { target };
                origin.observer.transactions(|all| all.is_committed(at, offset))
            };
            let result = check_compacted(&writes.take_keyed_writes(), &read, is_committed);
            as_violation(COMPACTION_KEEPS_LATEST, result)?;
        }
        let collisions = check_colliding_producers(mirror).await?;
        let copied: i64 = writes.plain.iter().map(|at| target.observer.mirrored_end(at).0).sum();
        target.trace.note(format_args!(
            "{copied} offsets of orders copied, {collisions} producer ids reused"
        ));
        ensure!(copied > 0, "the mirror has copied nothing");
        convergence::wait_for_quiescence(target).await
    }
}
