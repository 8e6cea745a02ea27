//! The cluster as a user's test sees it: clients, applications that crash, and faults.

use std::{cell::RefCell, fmt::Display, sync::Arc, time::Duration};

use anyhow::Result;
use client::{Cluster, NewTopic};
use futures_util::future::{FutureExt, try_join};
use madsim::runtime::Handle;
use protocol::TopicPartition;
use tokio::{
    select,
    sync::Notify,
    time::{Instant, sleep, sleep_until},
};

use super::TestWorld;
use crate::{
    convergence,
    entity::{self, Entity, seq::SliceRandom, task_rng},
    journal::{self, Completion},
    nemesis::{
        self, Fault, event_times,
        schedule::{FaultPlan, exponential},
    },
    schedule::{CurrentPeriod, Event},
    workload::{self, Flush},
    world::World,
};

/// The action of a schedule that crashes an application.
const CRASH: &str = "CrashApplication";

/// The mean time between two faults of the cluster, and between two crashes of applications.
const FAULT_GAP_MEAN: Duration = Duration::from_secs(3);
const CRASH_GAP_MEAN: Duration = Duration::from_secs(5);

const FAULTS_AT_ONCE_MAX: usize = 2;
const RESTART_DELAY: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// The running cluster of one seed.
#[derive(Debug)]
pub struct TestCluster {
    world: World,
    handle: TestWorld,
    faults: FaultPlan,
    /// For each application, the signal that crashes its process.
    applications: RefCell<Vec<Arc<Notify>>>,
}

impl TestCluster {
    pub(super) fn new(world: World, faults: &[Fault]) -> Self {
        let faults = FaultPlan {
            faults: faults.to_vec(),
            gap_mean: FAULT_GAP_MEAN,
            at_once_max: FAULTS_AT_ONCE_MAX,
            flush: Flush::Sometime,
        };
        let handle = TestWorld::new(world.clone());
        Self { world, handle, faults, applications: RefCell::default() }
    }

    /// The machines and the network, for faults at chosen times.
    #[must_use]
    pub fn world(&self) -> &TestWorld {
        &self.handle
    }

    /// Connects a client whose retries outlast any fault.
    ///
    /// # Errors
    /// No broker responds.
    pub async fn client(&self) -> Result<Cluster> {
        self.world.client().await
    }

    /// Creates a topic with three replicas and `min.insync.replicas=2`.
    ///
    /// # Errors
    /// The cluster refuses the topic.
    pub async fn create_topic(&self, name: &str, partitions: i32) -> Result<Vec<TopicPartition>> {
        workload::create(&self.client().await?, NewTopic::new(name).partitions(partitions)).await
    }

    /// Runs `main` in a process of its own, with a connected client. A crash ends all its tasks and
    /// connections at once. It is restarted after a crash or an error, until it returns `Ok`.
    pub fn start_application<F, E>(
        &self,
        name: &str,
        main: impl Fn(Cluster) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Result<(), E>> + Send + 'static,
        E: Display,
    {
        let (world, name, main) = (self.world.clone(), name.to_owned(), Arc::new(main));
        let crash = Arc::new(Notify::new());
        self.applications.borrow_mut().push(Arc::clone(&crash));
        entity::spawn_as(&name.clone(), async move {
            loop {
                let node = Handle::current().create_node().name(&name).build();
                let (own_world, main) = (world.clone(), Arc::clone(&main));
                let process = node.spawn(Entity::child().run(async move {
                    let client = own_world.client().await.map_err(|error| format!("{error:#}"))?;
                    main(client).await.map_err(|error| error.to_string())
                }));
                let error = select! {
                    biased;
                    () = crash.notified() => Some("crashed".to_owned()),
                    Ok(result) = process => result.err(),
                };
                Handle::current().kill(node.id());
                journal::record_completion(if error.is_some() {
                    Completion::Failed
                } else {
                    Completion::Ok
                });
                let Some(error) = error else { return };
                world.trace.note(format_args!("application {name}: {error}"));
                sleep(RESTART_DELAY).await;
            }
        });
    }

    /// Injects faults and crashes applications for a simulated time. Then heals all faults, and
    /// waits until the cluster has recovered.
    ///
    /// # Errors
    /// The cluster does not recover.
    pub async fn inject_faults(&self, duration: Duration) -> Result<()> {
        let period = self.world.scheduler.begin_period(duration, || {
            let crashes = event_times(duration, || exponential(CRASH_GAP_MEAN));
            let crashes = crashes.into_iter().map(|at| Event::new(at, CRASH));
            self.faults.draw(&self.world, duration).into_iter().chain(crashes).collect()
        });
        try_join(
            self.faults.inject(&self.world, &period),
            self.crash_applications(&period).map(Ok),
        )
        .await?;
        nemesis::heal(&self.world).await?;
        convergence::wait_for_convergence(&self.world).await
    }

    async fn crash_applications(&self, period: &CurrentPeriod) {
        for ((), due) in period.events(|action| (action == CRASH).then_some(())) {
            sleep_until(due.at).await;
            let applications = self.applications.borrow();
            if let Some(crash) = due.entity().enter(|| applications.choose(&mut task_rng())) {
                due.mark_started(None);
                crash.notify_waiters();
            }
        }
    }

    /// Waits until `check` passes, for at most `limit` of simulated time.
    ///
    /// # Errors
    /// The last error of `check`.
    pub async fn eventually(&self, limit: Duration, check: impl Fn() -> Result<()>) -> Result<()> {
        let deadline = Instant::now() + limit;
        while check().is_err() && Instant::now() < deadline {
            sleep(POLL_INTERVAL).await;
        }
        check()
    }
}
