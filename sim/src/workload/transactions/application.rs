//! Runs the instances of an application, each in its own process. An instance is restarted when it
//! exits. Until the faults end it also crashes, is paused, or is replaced while it still runs.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result};
use futures_util::future::{BoxFuture, join_all};
use madsim::runtime::{Handle, NodeHandle};
use tokio::{
    task::JoinHandle,
    time::{Instant, sleep},
};

use super::sleep_below;
use crate::{
    entity::{self, Entity, Rng, task_rng},
    workload::StopSignal,
    world::World,
};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The longest time between two disruptions of an instance.
const UPTIME_MAX: Duration = Duration::from_secs(7);

/// The longest pause and the longest downtime, which exceed the timeouts of transactions and
/// sessions.
const PAUSE_MS_MAX: u64 = 5_000;

/// How long a replaced instance runs on, unless it notices that it is fenced.
const ZOMBIE_TIME_MAX: Duration = Duration::from_secs(3);

/// The time limit for a clean exit, after which the process is killed.
const EXIT_TIME_MAX: Duration = Duration::from_secs(5);

/// The arguments of an instance's main function.
#[derive(Clone, Debug)]
pub(crate) struct Instance {
    pub(crate) world: World,
    /// The position that it fills. Its predecessors and successors have the same.
    pub(crate) slot: u32,
    /// The number of its predecessors.
    pub(crate) restarts: u32,
    /// Signalled when the faults end.
    pub(crate) healed: StopSignal,
    /// Signalled when it should exit.
    pub(crate) stop: StopSignal,
}

type Main = Arc<dyn Fn(Instance) -> BoxFuture<'static, Result<()>> + Send + Sync>;

/// A running application.
#[derive(Debug)]
pub(crate) struct Application {
    healed: StopSignal,
    stop: StopSignal,
    slots: Vec<JoinHandle<()>>,
}

impl Application {
    /// Starts `count` instances. An error of `main` is only noted: faults and zombies cause many.
    pub(crate) fn start(
        world: &World,
        count: u32,
        main: impl Fn(Instance) -> BoxFuture<'static, Result<()>> + Send + Sync + 'static,
    ) -> Self {
        let (healed, stop) = (StopSignal::default(), StopSignal::default());
        let main: Main = Arc::new(main);
        let slots = (0..count).map(|slot| {
            let (world, healed, stop) = (world.clone(), healed.clone(), stop.clone());
            entity::spawn_as(
                &format!("instance {slot}"),
                supervise(Instance { world, slot, restarts: 0, healed, stop }, Arc::clone(&main)),
            )
        });
        Self { slots: slots.collect(), healed, stop }
    }

    /// Stops disrupting the instances.
    pub(crate) fn heal(&self) {
        self.healed.stop();
    }

    /// Waits until every process has exited or was killed.
    pub(crate) async fn finish(self) -> Result<()> {
        self.healed.stop();
        self.stop.stop();
        for slot in self.slots {
            slot.await.context("an application's supervisor was cancelled")?;
        }
        Ok(())
    }
}

#[derive(Clone, Copy, Debug)]
enum Disruption {
    Crash,
    Pause,
    /// A successor starts, and the process runs on as a zombie, at once or after a pause.
    Replacement,
}

/// Fills one slot with one process after another.
async fn supervise(mut instance: Instance, main: Main) {
    let mut zombies = Vec::new();
    while !instance.stop.is_stopped() {
        let process = Process::start(&instance, &main);
        loop {
            let due = Instant::now() + task_rng().gen_range(POLL_INTERVAL..UPTIME_MAX);
            let is_due = || Instant::now() >= due && !instance.healed.is_stopped();
            process.run_until(|| is_due() || instance.stop.is_stopped()).await;
            if process.task.is_finished() || instance.stop.is_stopped() {
                process.kill_within(EXIT_TIME_MAX).await;
                break;
            }
            let all = [Disruption::Crash, Disruption::Pause, Disruption::Replacement];
            let disruption = all[task_rng().gen_range(0..all.len())];
            instance.world.trace.note(format_args!("instance {}: {disruption:?}", instance.slot));
            match disruption {
                Disruption::Crash => {
                    process.kill_within(Duration::ZERO).await;
                    sleep_below(if task_rng().gen_bool(0.3) { PAUSE_MS_MAX } else { 100 }).await;
                    break;
                }
                Disruption::Pause => process.pause().await,
                Disruption::Replacement => {
                    zombies.push(entity::spawn(process.linger()));
                    break;
                }
            }
        }
        instance.restarts += 1;
    }
    join_all(zombies).await;
}

struct Process {
    node: NodeHandle,
    task: JoinHandle<()>,
}

impl Process {
    fn start(instance: &Instance, main: &Main) -> Self {
        let name = format!("instance {}.{}", instance.slot, instance.restarts);
        let node = Handle::current().create_node().name(&name).build();
        let (trace, running) = (instance.world.trace.clone(), main(instance.clone()));
        let task = node.spawn(Entity::child().run(async move {
            if let Err(error) = running.await {
                trace.note(format_args!("{name} exits: {error:#}"));
            }
        }));
        Self { node, task }
    }

    /// Waits until the process exits or the condition holds.
    async fn run_until(&self, condition: impl Fn() -> bool) {
        while !self.task.is_finished() && !condition() {
            sleep(POLL_INTERVAL).await;
        }
    }

    async fn pause(&self) {
        Handle::current().pause(self.node.id());
        sleep_below(if task_rng().gen_bool(0.5) { PAUSE_MS_MAX } else { 500 }).await;
        Handle::current().resume(self.node.id());
    }

    async fn linger(self) {
        if task_rng().gen_bool(0.5) {
            self.pause().await;
        }
        self.kill_within(ZOMBIE_TIME_MAX).await;
    }

    /// Kills the process, with its background tasks, when it exits or after `limit`.
    async fn kill_within(self, limit: Duration) {
        let deadline = Instant::now() + limit;
        self.run_until(|| Instant::now() >= deadline).await;
        Handle::current().kill(self.node.id());
    }
}
