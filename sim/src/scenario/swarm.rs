//! The swarm. A seed draws a few features, workloads, operations and faults, and runs them together. Each
//! workload brings its own checks. Afterwards the healed cluster must converge, become idle, and waste nothing.

mod backups;
mod changing_queues;
mod costs;
mod dense;
mod disasters;
mod divergence;
mod groups;
mod health;
mod invalid_requests;
mod lasting;
mod mirror;
pub(super) mod monitoring;
mod offsets_and_schemas;
pub(super) mod plan;
pub(super) mod presets;
mod reconciliation;
mod records;
mod restore;
mod schemas;
mod security;
mod site;
mod transactions;
mod trash;
mod user_cluster;

use std::{cell::Cell, ops::Deref, time::Duration};

use anyhow::Result;
use futures_util::future::{LocalBoxFuture, try_join_all};
use tokio::{
    sync::Barrier,
    time::{sleep, timeout},
};

use self::{
    mirror::Migration,
    plan::{Feature, Plan},
    site::Site,
    transactions::Applications,
};
use super::checks::probed;
use crate::{
    choices, convergence,
    entity::Entity,
    nemesis::file_damage::scrub,
    workload::{StopSignal, backups::Backups},
    world::World,
};

/// How long the workloads keep running in the healed cluster.
const COOLDOWN_TIME: Duration = Duration::from_secs(1);

const SCRUB_TIME_MAX: Duration = Duration::from_secs(120);

type Workload = for<'a> fn(&'a Part<'a>) -> LocalBoxFuture<'a, Result<()>>;

/// Each workload, which runs if any of its choices was drawn.
const WORKLOADS: &[(&str, Workload)] = &[
    ("Records", |part| Box::pin(records::produce_and_consume(part))),
    ("Compaction", |part| Box::pin(records::overwrite_keys(part))),
    ("Retention", |part| Box::pin(records::delete_records(part))),
    ("UncleanTopic", |part| Box::pin(records::write_unsafely(part))),
    ("NoBudget", |part| Box::pin(records::write_to_few_replicas(part))),
    ("OffsetsAndSchemas", |part| Box::pin(offsets_and_schemas::run(part))),
    ("TopicChurn", |part| Box::pin(records::recreate_topic(part))),
    ("Undelete", |part| Box::pin(records::undelete_topics(part))),
    ("TopicAdmin", |part| Box::pin(records::change_topics(part))),
    ("Transactions Pipeline", |part| Box::pin(transactions::run(part))),
    ("ClassicGroup ConsumerGroup", |part| Box::pin(groups::consume(part))),
    ("Offsets", |part| Box::pin(groups::commit_offsets(part))),
    ("ShareGroup", |part| Box::pin(groups::share(part))),
    ("ChangingQueues", |part| Box::pin(changing_queues::run(part))),
    ("StreamsGroup", |part| Box::pin(groups::stream(part))),
    ("Registry", |part| Box::pin(schemas::run(part))),
    ("Backup", |part| Box::pin(backups::take(part))),
    ("Security", |part| Box::pin(security::change_access(part))),
    ("Misdirect", |part| Box::pin(security::run_strangers(part))),
    ("Monitoring", |part| Box::pin(monitoring::run(part))),
    ("InvalidRequests", |part| Box::pin(invalid_requests::run(part))),
    ("HealthProbe", |part| Box::pin(health::watch(part))),
    (user_cluster::USER_CLUSTER, |part| Box::pin(user_cluster::write_with_defaults(part))),
];

/// The stages of a run. One begins when every part waits for it or for a later one.
#[derive(Clone, Copy, Debug)]
enum Stage {
    Faults = 1,
    /// Every partition has a full ISR again, and the stop is signalled.
    Healed,
    WritesEnded,
    ClientsEnded,
    /// The replicas are equal, and no transaction is open.
    Quiet,
}

/// The view of a run that one workload has, or the faults.
struct Part<'a> {
    site: &'a Site,
    applications: Option<&'a Applications>,
    backups: Option<&'a Backups>,
    stop: &'a StopSignal,
    barrier: &'a Barrier,
    stage: Cell<u8>,
}

impl Part<'_> {
    async fn wait_for(&self, stage: Stage) {
        while self.stage.get() < stage as u8 {
            self.barrier.wait().await;
            self.stage.update(|stage| stage + 1);
        }
    }
}

impl Deref for Part<'_> {
    type Target = Site;

    fn deref(&self) -> &Site {
        self.site
    }
}

async fn run(world: World, plan: Plan) -> Result<()> {
    choices::vary_product();
    let site = &Site::start(world.clone(), plan).await?;
    let backups = site.plan.has(Feature::Backup).then(|| Backups::new(&world));
    let workloads = async {
        Box::pin(run_workloads(site, backups.as_ref())).await?;
        Entity::named("trash").run(trash::wait_until_empty(&world)).await
    };
    probed(&world, workloads).await?;
    if world.is_blind {
        return Ok(());
    }

    if !site.plan.has(Feature::Dense) {
        Box::pin(run_last_stages(site)).await?;
    }
    if let Some(backups) = &backups {
        Entity::named("restore of a backup").run(backups::restore(site, backups)).await?;
    }
    Ok(())
}

/// The stages after the workloads, which a dense seed leaves out.
async fn run_last_stages(site: &Site) -> Result<()> {
    let world = &site.world;
    for broker in world.brokers() {
        // The broker logs its findings.
        let _result = timeout(SCRUB_TIME_MAX, scrub(world, broker)).await;
    }
    Entity::named("costs").run(costs::check(site)).await?;
    if site.plan.has(Feature::LastingFault) {
        Entity::named("lasting fault").run(lasting::run(site)).await?;
    }
    if site.plan.has(Feature::Restore) {
        Entity::named("restore").run(restore::run(site)).await?;
    }
    disasters::run(site).await
}

async fn run_workloads(site: &Site, backups: Option<&Backups>) -> Result<()> {
    let (mut migration, mut applications) = (None, None);
    if site.plan.has_mirror() {
        let started = Entity::named("mirror").run(Migration::start(site)).await?;
        (applications, migration) = (Some(started.0.applications.clone()), Some(started));
    } else if site.plan.has_any("Transactions Pipeline") {
        applications = Some(Applications::create(site, &site.plan, "500").await?);
    }
    let workloads: Vec<_> =
        WORKLOADS.iter().filter(|(names, _)| site.plan.has_any(names)).collect();
    let (stop, barrier) = (&StopSignal::default(), &Barrier::new(workloads.len() + 1));
    let part = || Part {
        site,
        applications: applications.as_ref(),
        backups,
        stop,
        barrier,
        stage: Cell::new(0),
    };
    let workloads = workloads.into_iter().map(|(name, workload)| {
        let part = part();
        Entity::named(name).run(async move {
            workload(&part).await?;
            part.wait_for(Stage::Quiet).await;
            Ok(())
        })
    });
    let faults = Entity::named("faults").run(async {
        let part = part();
        part.wait_for(Stage::Faults).await;
        let mut stopped = None;
        match migration {
            Some((migration, clients)) => Box::pin(stopped.insert(migration).run(clients)).await?,
            None => site.run_main_period().await?,
        }
        convergence::wait_for_replication(site.world.clone()).await?;
        sleep(COOLDOWN_TIME).await;
        stop.stop();
        part.wait_for(Stage::ClientsEnded).await;
        convergence::wait_for_transactions(&site.world, &site.world.client().await?).await?;
        part.wait_for(Stage::Quiet).await;
        anyhow::Ok(stopped)
    });
    match futures_util::future::try_join(faults, try_join_all(workloads)).await? {
        (Some(migration), _) => Box::pin(migration.check()).await,
        (None, _) => Ok(()),
    }
}
