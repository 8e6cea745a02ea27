//! The swarm's mirror. Applications run in the source, while both clusters and the links between them have faults,
//! consumers read the mirror, and producers try to write to it. The mirror must converge. It is then promoted or
//! failed over under more faults, and the applications continue in the target.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use client::{ProducerRecord, TransactionalProducer};
use futures_util::future::{try_join, try_join3};
use protocol::{PartitionIndex, TopicPartition};
use tokio::{select, task::JoinHandle, time::sleep};

use super::{
    Feature, Plan, Site,
    presets::MIRROR_SOURCE,
    reconciliation,
    transactions::{Applications, COMPACTED, Running},
};
use crate::{
    convergence,
    entity::{self, Rng, seq::SliceRandom, task_rng},
    history::History,
    machine::Machine,
    nemesis::{self, Fault},
    net::NetworkPartition,
    scenario::{
        mirror_checks::{
            check_colliding_producers, check_no_skips, check_visible_records, source_ends,
            wait_for_mirror, wait_for_promotion, watch_offsets,
        },
        partition_fixture::sleep_up_to,
    },
    workload::{
        Flush, StopSignal,
        mirror::Mirror,
        source_changes::{BOOKMARKS, Bookmarks, JOURNAL, SCRATCH, SourceChanges},
        tiered_topics::write,
        transactions::{
            application::Application, atomic_writes::AtomicWrites, pipeline::GROUP_ID,
            producer::Protocols,
        },
        unclean_topic::UncleanTopicWriter,
    },
};

/// How long faults are injected around the stop.
const STOP_FAULT_TIME: Duration = Duration::from_secs(8);

const GROUPS: &[&str] = &[GROUP_ID, BOOKMARKS];

const UNCLEAN: &str = "lottery";

/// All clients of the source.
pub(super) struct SourceClients {
    applications: Running,
    changes: SourceChanges,
    unclean_writer: Option<UncleanTopicWriter>,
    others: JoinHandle<()>,
    stop: StopSignal,
}

impl SourceClients {
    async fn finish(self) -> Result<Bookmarks> {
        self.stop.stop();
        let ((), bookmarks) = try_join(self.applications.finish(), self.changes.finish()).await?;
        self.others.await.context("a client of the source was cancelled")?;
        if let Some(writer) = self.unclean_writer {
            writer.finish().await?;
        }
        Ok(bookmarks)
    }
}

/// The move of the applications from a second cluster to that of the swarm.
pub(super) struct Migration<'a> {
    source: Site,
    target: &'a Site,
    mirror: Mirror,
    pub(super) applications: Applications,
    /// The topics whose mirror may fail, which a promotion leaves out.
    doubtful: Vec<&'static str>,
}

impl<'a> Migration<'a> {
    pub(super) async fn start(target: &'a Site) -> Result<(Self, SourceClients)> {
        let (world, plan) = (&target.world, Plan::draw(&MIRROR_SOURCE, "source: "));
        let source = Site::start(world.neighbour(0, plan.spec())?, plan).await?;
        let (from, flush) = (&source.world, source.faults.flush);
        // A clock jump in the source expires tombstones at once, which no mirror could notice.
        let expires_tombstones = task_rng().gen_bool(0.2) && !source.plan.has(Fault::ClockJump);
        let delete_retention_ms = if expires_tombstones { "4000" } else { "86400000" };
        let applications = Applications::create(&source, &target.plan, delete_retention_ms).await?;
        let events = applications.writes.retained.as_ref().context("no topic has retention")?;
        let has_client =
            |name, chance| world.scheduler.has_client(name, task_rng().gen_bool(chance));
        let (recreates, is_unclean) =
            (has_client("recreation", 0.25), has_client("unclean writer", 0.4));
        let stop = StopSignal::default();
        let clients = SourceClients {
            others: reconciliation::start(&source, &target.plan, &stop).await?,
            applications: applications.start(&source),
            changes: SourceChanges::start(from, flush, events, recreates).await?,
            unclean_writer: match is_unclean {
                true => {
                    Some(UncleanTopicWriter::start_named(UNCLEAN, &source.cluster, &stop).await?)
                }
                false => None,
            },
            stop,
        };
        let doubtful =
            [(COMPACTED, expires_tombstones), (SCRATCH, recreates), (UNCLEAN, is_unclean)];
        let doubtful = doubtful.into_iter().filter_map(|(name, is)| is.then_some(name)).collect();

        let mut configs = reconciliation::security_configs(&source.plan, &target.plan);
        if target.faults.flush == Flush::BeforeAcknowledging {
            configs.push(("mirror.topic.config.ottla.sync.enable", "true"));
        }
        if world.bucket.is_some() {
            configs.push(("mirror.topic.config.remote.storage.enable", "true"));
            configs.push(("mirror.topic.config.local.retention.bytes", "2000"));
        }
        sleep_up_to(3_000).await;
        let mirror = Mirror::create(from, world, &configs).await?;
        Ok((Self { source, target, mirror, applications, doubtful }, clients))
    }

    pub(super) async fn run(&self, clients: SourceClients) -> Result<()> {
        select! {
            biased;
            violation = watch_offsets(&self.mirror, GROUPS) => return Err(violation),
            result = Box::pin(self.run_until_stopped(clients)) => result?,
        }
        // Nothing may depend on the source any more.
        self.source.world.machines().iter().for_each(Machine::kill);
        Ok(())
    }

    async fn run_until_stopped(&self, mut clients: SourceClients) -> Result<()> {
        let Self { source, target, mirror, .. } = self;
        let (intruders, stop_intruder, intruder) = self.start_intruders();
        let period = target.plan.period;
        self.maybe_abandon_transaction(period).await?;
        try_join3(
            self.disturb_mirror(period),
            source.run_period(period),
            Box::pin(target.run_main_period()),
        )
        .await?;
        clients.changes.settle().await?;
        let converge = |site: &Site| convergence::wait_for_replication(site.world.clone());
        try_join(converge(source), converge(target)).await?;
        wait_for_mirror(mirror).await?;

        let cut = self.hold_mirror_back().await?;
        let bookmarks = match target.plan.has(Feature::MirrorPromotion) {
            true => Box::pin(self.promote(clients, cut)).await?,
            false => Box::pin(self.fail_over(clients, cut)).await?,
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
        let retained = self.applications.writes.retained.iter().cloned().collect();
        let writes = AtomicWrites::of(retained, Protocols::Mixed);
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
        let writes = &self.applications.writes;
        let all: Vec<_> = writes.plain.iter().chain(&writes.retained).collect();
        let at = all.choose(&mut task_rng()).filter(|_| task_rng().gen_bool(0.5));
        let Some(at) = at else { return Ok(()) };
        let mut options = writes.protocols.options(&format!("abandoned-{timeout_max:?}"));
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
        let is_committed = || convergence::check_all_committed(&source.world.view).is_ok();
        source.world.wait_for("the source's last records to commit", is_committed).await?;
        let reset = reconciliation::reset_and_delete(mirror).await?;
        let stopped = reconciliation::maybe_write_below_min_isr(mirror).await?;
        let mut ends = source_ends(mirror);
        ends.retain(|at, _| !doubtful.contains(&at.topic.as_str()));
        let names: Vec<_> = ends.keys().map(|at| at.topic.as_str()).collect();
        let pattern = (!doubtful.is_empty()).then(|| names.join("|"));
        mirror.resume().await?;
        mirror.promote(pattern.as_deref()).await?;
        if let Some(follower) = stopped {
            sleep_up_to(10_000).await;
            follower.start();
            convergence::wait_for_replication(source.world.clone()).await?;
        }
        let links = async {
            let restoring = async move {
                sleep_up_to(3_000).await;
                drop(cut);
                Ok(())
            };
            try_join(self.disturb_mirror(STOP_FAULT_TIME), restoring).await
        };
        try_join3(links, source.run_period(STOP_FAULT_TIME), target.run_period(STOP_FAULT_TIME))
            .await?;
        select! {
            biased;
            Err(error) = Box::pin(reconciliation::copy_again_if_asked(mirror)) => return Err(error),
            result = Box::pin(wait_for_promotion(mirror, &ends, GROUPS)) => result?,
        }
        Box::pin(reconciliation::check(mirror, &reset)).await?;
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
        let in_source =
            async { if dies { Ok(()) } else { source.run_period(STOP_FAULT_TIME).await } };
        let faults = try_join3(
            self.disturb_mirror(STOP_FAULT_TIME),
            in_source,
            target.run_period(STOP_FAULT_TIME),
        );
        try_join(faults, disaster).await?;
        nemesis::heal(&source.world).await?;
        clients.finish().await
    }

    /// A failover leaves a prefix of each partition. A promotion loses nothing: both clusters share one history, so
    /// the pipeline's output must equal its input exactly once across the move.
    pub(super) async fn check(&self) -> Result<()> {
        let Self { mirror, applications, doubtful, .. } = self;
        let (Mirror { source, target, .. }, writes) = (mirror, &applications.writes);
        check_visible_records(mirror).await?;
        if self.target.plan.has(Feature::MirrorPromotion) {
            applications.check_history(self.target).await?;
            if !doubtful.contains(&COMPACTED) {
                let origin = |at: &_, offset| {
                    if offset < target.observer.mirrored_end(at) { source } else { target }
                };
                applications.check_compacted(self.target, origin).await?;
            }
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
