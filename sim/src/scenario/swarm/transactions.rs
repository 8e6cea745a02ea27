//! The swarm's transactional applications: atomic writes, also to topics with compaction or retention, and an
//! exactly-once pipeline. After healing, new transactions must commit and all earlier ones must end.

use anyhow::{Context, Result};
use client::OffsetSpec;
use futures_util::future::try_join_all;
use protocol::{Offset, TopicPartition};
use tokio::{task::JoinHandle, time::sleep};

use super::{Feature, Part, Plan, Site, Stage};
use crate::{
    entity::{Rng, task_rng},
    invariant::transactions::check_compacted,
    property::{COMPACTION_KEEPS_LATEST, GROUP_PROGRESS, TRANSACTIONS_COMPLETE},
    scenario::{
        checks::as_violation,
        transaction_fixture::{check_history, set_transaction_version},
    },
    trace::now,
    workload::{
        StopSignal, create,
        members::RebalanceProtocol,
        small_topic,
        source_changes::source_topic,
        transactions::{
            application::Application,
            atomic_writes::{AtomicWrites, SLOTS},
            pipeline::Pipeline,
            producer::Protocols,
            readers::{Readers, read_from},
        },
    },
    world::World,
};

pub(super) const COMPACTED: &str = "balances";

#[derive(Clone)]
pub(super) struct Applications {
    /// Without the feature `Transactions` it has no partitions.
    pub(super) writes: AtomicWrites,
    pub(super) pipeline: Option<Pipeline>,
}

/// The applications' processes in one cluster.
#[derive(Default)]
pub(super) struct Running {
    processes: Vec<Application>,
    input: Option<JoinHandle<Result<()>>>,
    stop_input: StopSignal,
}

pub(super) async fn run(part: &Part<'_>) -> Result<()> {
    let (world, applications) = (&part.world, part.applications.context("no applications")?);
    let writes = &applications.writes;
    let output = applications.pipeline.iter().flat_map(|it| &it.output);
    let recorded: Vec<_> = writes.plain.iter().chain(output).cloned().collect();
    let others: Vec<_> = writes.compacted.iter().chain(&writes.retained).cloned().collect();
    let readers = Readers::start(world, &part.cluster, &recorded, &others);
    if part.plan.has_mirror() {
        // They run in the source until the mirror stops, and the migration checks them.
        part.wait_for(Stage::Healed).await;
        return applications.catch_up(part, applications.start(part)).await;
    }
    let starts_at_v1 = writes.protocols == Protocols::Newest && task_rng().gen_bool(0.4);
    if starts_at_v1 {
        set_transaction_version(&part.cluster, 1).await?;
    }
    let running = applications.start(part);
    part.wait_for(Stage::Faults).await;
    if starts_at_v1 && task_rng().gen_bool(0.7) {
        sleep(part.plan.period.mul_f64(task_rng().gen_range(0.1..0.7))).await;
        set_transaction_version(&part.cluster, 2).await?;
    }
    part.wait_for(Stage::Healed).await;
    // An anomaly in the history may be the cause of a lag.
    let caught_up = applications.catch_up(part, running).await;
    drop(readers);
    part.wait_for(Stage::Quiet).await;
    applications.check_history(part).await?;
    applications.check_compacted(part, |_, _| world).await.and(caught_up)
}

impl Applications {
    /// Creates the topics for the features of `plan`, with segments that many transactions span.
    pub(super) async fn create(
        site: &Site,
        plan: &Plan,
        delete_retention_ms: &str,
    ) -> Result<Self> {
        use RebalanceProtocol::{Assigned, Changing, Cooperative, Eager};
        let (cluster, flush, mut rng) = (&site.cluster, site.faults.flush, task_rng());
        let topic = |name, partitions| source_topic(&site.world, name, partitions, flush);
        let protocols = match rng.gen_range(0..10) {
            0 => Protocols::OnlyV1,
            1..3 => Protocols::Mixed,
            _ => Protocols::Newest,
        };
        let mut writes = AtomicWrites::of(Vec::new(), protocols);
        if plan.has(Feature::Transactions) {
            writes.plain = create(cluster, topic("orders", rng.gen_range(2..=3))).await?;
            if plan.has(Feature::Compaction) {
                let compacted = small_topic(COMPACTED, 1, flush)
                    .config("internal.segment.bytes", rng.gen_range(1_000..4_000).to_string())
                    .config("cleanup.policy", "compact")
                    .config("min.cleanable.dirty.ratio", "0.01")
                    .config("delete.retention.ms", delete_retention_ms);
                writes.compacted = create(cluster, compacted).await?.pop();
            }
            if plan.has(Feature::Retention) || plan.has_mirror() {
                let bytes = if site.world.bucket.is_some() { "8000" } else { "2000" };
                writes.retained =
                    create(cluster, topic("events", 1).config("retention.bytes", bytes))
                        .await?
                        .pop();
            }
        }
        let mut pipeline = None;
        if plan.has(Feature::Pipeline) {
            pipeline = Some(Pipeline {
                input: create(cluster, topic("input", rng.gen_range(2..=3))).await?,
                output: create(cluster, topic("output", 2)).await?,
                protocols,
                rebalancing: [Eager, Cooperative, Assigned, Assigned, Changing]
                    [rng.gen_range(0..5)],
                has_id_per_process: rng.gen_bool(0.3) || plan.has(Feature::ExpiringIds),
            });
        }
        Ok(Self { writes, pipeline })
    }

    pub(super) fn start(&self, Site { world, cluster, .. }: &Site) -> Running {
        let mut running = Running::default();
        running.processes.extend((!self.writes.plain.is_empty()).then(|| self.writes.start(world)));
        if let Some(pipeline) = &self.pipeline {
            running.input =
                Some(pipeline.start_input(&world.history, cluster, &running.stop_input));
            running.processes.push(pipeline.start(world));
        }
        running
    }

    /// Ends the applications, once each has made progress in a healed cluster.
    async fn catch_up(&self, site: &Site, mut running: Running) -> Result<()> {
        running.processes.iter().for_each(Application::heal);
        let mut result = Ok(());
        if !self.writes.plain.is_empty() {
            result = as_violation(
                TRANSACTIONS_COMPLETE,
                wait_for_commits_of_all_writers(&site.world).await,
            );
        }
        if let Some(pipeline) = &self.pipeline {
            running.end_input().await?;
            result = result.and(as_violation(
                GROUP_PROGRESS,
                pipeline.wait_for_consumption(&site.cluster).await,
            ));
        }
        running.finish().await.and(result)
    }

    pub(super) async fn check_history(&self, Site { world, cluster, .. }: &Site) -> Result<()> {
        let mut recorded = self.writes.plain.clone();
        if let Some(pipeline) = &self.pipeline {
            pipeline.record_final_offsets(&world.history, cluster).await?;
            recorded.extend(pipeline.input.iter().chain(&pipeline.output).cloned());
        }
        check_history(world, cluster, &recorded).await.map(drop)
    }

    /// `origin` is the cluster in which a record was first written.
    pub(super) async fn check_compacted<'a>(
        &self,
        site: &Site,
        origin: impl Fn(&TopicPartition, Offset) -> &'a World,
    ) -> Result<()> {
        let Some(at) = &self.writes.compacted else { return Ok(()) };
        let read = read_from(&site.cluster, at, OffsetSpec::Beginning).await?;
        let is_committed =
            |offset| origin(at, offset).observer.transactions(|all| all.is_committed(at, offset));
        as_violation(
            COMPACTION_KEEPS_LATEST,
            check_compacted(&self.writes.take_keyed_writes(), &read, is_committed),
        )
    }
}

impl Running {
    async fn end_input(&mut self) -> Result<()> {
        self.stop_input.stop();
        let Some(input) = self.input.take() else { return Ok(()) };
        input.await.context("the input was cancelled")?.context("writing the input")
    }

    pub(super) async fn finish(mut self) -> Result<()> {
        self.stop_input.stop();
        try_join_all(self.processes.drain(..).map(Application::finish)).await?;
        self.end_input().await
    }
}

/// Waits until each writer has committed a transaction that begins from now on.
async fn wait_for_commits_of_all_writers(world: &World) -> Result<()> {
    let since = now();
    let has_committed = |slot| {
        world.history.transactions(|log| {
            let mut recent = log.committed().take_while(|(attempt, _)| attempt.began_at >= since);
            recent.any(|(_, session)| {
                session.transactional_id == AtomicWrites::transactional_id(slot)
            })
        })
    };
    world.wait_for("a commit of every writer", || (0..SLOTS).all(has_committed)).await
}
