//! Holds one message, task, disk call or upload for longer than an election or a broker session. The node
//! keeps serving meanwhile, so its other work overtakes the held step. A hold loses no data, and needs no budget.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result};
use madsim::task::NodeId;
use protocol::BrokerId;
use tokio::{
    gate::{self, TaskNumber},
    sync::Semaphore,
    task::JoinHandle,
    time::{sleep_until, timeout},
};

use super::{event_times, log_uniform, poll_until, schedule::exponential};
use crate::{
    choices,
    cluster_spec::{BROKER_PORT, CONTROLLER_PORT, ClusterSpec},
    entity::{Rng, seq::SliceRandom, task_rng},
    hold::{Hold, Subject},
    journal::{self, Change},
    machine::Machine,
    markers,
    schedule::{CurrentPeriod, DueEvent, Event},
    world::World,
};

/// The range of a period's mean time between two holds.
const GAP_MEAN_MIN: Duration = Duration::from_millis(300);
const GAP_MEAN_MAX: Duration = Duration::from_secs(3);

/// The most holds at a time. With more, little would run that could overtake them.
const AT_ONCE_MAX: usize = 3;

/// The share of the holds that begin at a marker.
const MARKER_SHARE: f64 = 0.8;

/// How long a hold waits for its marker, and then for its subject.
const WAIT_MAX: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// The range of the time by which a hold outlasts its timeout, so that the cluster can react.
const EXCESS_MIN: Duration = Duration::from_millis(100);
const EXCESS_MAX: Duration = Duration::from_secs(1);

/// The longest hold. The product assumes that an upload lands within the orphan grace.
const HOLD_TIME_MAX: Duration = Duration::from_secs(12);

/// A kind of hold.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Message,
    Task,
    DiskCall,
    Upload,
}

impl Kind {
    const ALL: [Self; 4] = [Self::Message, Self::Task, Self::DiskCall, Self::Upload];

    /// The kind that has this name in a schedule.
    pub(crate) fn named(action: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|kind| kind.name() == action)
    }

    fn name(self) -> String {
        format!("Hold{self:?}")
    }
}

/// Draws the holds of a period, if the swarm has chosen `Holds`.
pub(super) fn draw(world: &World, duration: Duration) -> Vec<Event> {
    if !choices::has_made("Holds") {
        return Vec::new();
    }

    let mut kinds = Kind::ALL.to_vec();
    kinds.retain(|kind| *kind != Kind::Upload || world.bucket.is_some());
    let gap_mean = log_uniform(GAP_MEAN_MIN, GAP_MEAN_MAX);

    let event = |at| {
        let kind = kinds.choose(&mut task_rng())?;
        let when = task_rng().gen_bool(MARKER_SHARE).then(|| markers::ANY_RARE.to_owned());
        Some(Event { when, ..Event::new(at, kind.name()) })
    };
    event_times(duration, || exponential(gap_mean)).into_iter().filter_map(event).collect()
}

/// Starts a task for each of a period's holds. A hold ends when its task is aborted.
pub(super) fn spawn(world: &World, period: &CurrentPeriod) -> Vec<JoinHandle<Result<()>>> {
    let in_progress = Arc::new(Semaphore::new(AT_ONCE_MAX));

    let tasks = period.events(Kind::named).into_iter().map(|(kind, due)| {
        let (world, in_progress) = (world.clone(), Arc::clone(&in_progress));
        tokio::spawn(due.entity().run(async move {
            sleep_until(due.at).await;
            let Ok(_permit) = in_progress.try_acquire() else { return Ok(()) };
            inject(&world, kind, &due).await
        }))
    });
    tasks.collect()
}

/// Arms a hold, and keeps its subject if one passes in time.
async fn inject(world: &World, kind: Kind, due: &DueEvent) -> Result<()> {
    let (hold, duration) = (Hold::create(), draw_duration(world.spec()));
    let (node, marker) = arm(world, &hold, kind, &due.event).await?;

    poll_until(WAIT_MAX, POLL_INTERVAL, || hold.has_caught()).await;
    if !hold.has_caught() {
        return Ok(());
    }

    due.mark_started(Some(node));
    let (name, marker) = (kind.name(), marker.unwrap_or("no marker"));
    world.trace.note(format_args!("nemesis: {name} of node {node} for {duration:?}: {marker}"));
    journal::record(Change::FaultStarted { node, fault: name });
    let _ended = HoldEnd { node, kind };

    poll_until(duration, POLL_INTERVAL, || !hold.has_caught()).await;
    Ok(())
}

/// Arms a hold on the machine that reaches the event's marker, or else on the event's node. Returns both.
async fn arm(
    world: &World,
    hold: &Hold,
    kind: Kind,
    event: &Event,
) -> Result<(BrokerId, Option<&'static str>)> {
    let machines = world.machines().iter();
    let machines = machines.filter(|machine| kind != Kind::Upload || machine.spec().is_broker);
    let targets: Vec<_> = machines.map(|machine| Target::draw(machine, kind)).collect();
    // Always drawn, so that the event's later draws are the same when its node is stored.
    let picked = *targets.choose(&mut task_rng()).context("the cluster has no broker")?;

    if let Some(marker) = &event.when {
        let (id, candidates) = (hold.id(), targets.clone());
        // This runs within the marker, so the hold catches the very next step.
        let arm_at_marker = move |node: NodeId| {
            let Some(target) = candidates.iter().find(|target| target.node == node) else {
                return false;
            };
            id.arm(target.subject(gate::current_task()));
            true
        };

        let reached = timeout(WAIT_MAX, markers::next_where(marker, arm_at_marker)).await;
        if let Ok(Some((node, marker))) = reached
            && let Some(target) = targets.iter().find(|target| target.node == node)
        {
            return Ok((target.id, Some(marker)));
        }
    }

    let id = event.node.unwrap_or(picked.id.0);
    let target = targets.iter().find(|target| target.id.0 == id);
    let target = target.with_context(|| format!("node {id} cannot have a {}", kind.name()))?;
    hold.id().arm(target.subject(None));
    Ok((target.id, None))
}

/// A little more than the time to elect a controller, or than a broker session.
fn draw_duration(spec: &ClusterSpec) -> Duration {
    let timeout_ms = match task_rng().gen_bool(0.5) {
        // Voters refuse to vote for two timeouts, and campaign after that.
        true => 3 * spec.number("controller.quorum.election.timeout.ms"),
        false => spec.number("broker.session.timeout.ms"),
    };
    let excess = task_rng().gen_range(EXCESS_MIN..EXCESS_MAX);
    (Duration::from_millis(timeout_ms) + excess).min(HOLD_TIME_MAX)
}

/// A machine, and the subject that a hold would catch there.
#[derive(Clone, Copy)]
struct Target {
    id: BrokerId,
    node: NodeId,
    subject: Subject,
}

impl Target {
    fn draw(machine: &Machine, kind: Kind) -> Self {
        let (node, address, mut rng) = (machine.latency().node(), machine.address(), task_rng());
        let has_broker_port = machine.spec().is_broker && rng.gen_bool(0.5);
        let port = if has_broker_port { BROKER_PORT } else { CONTROLLER_PORT };

        let subject = match (kind, rng.gen_bool(0.5)) {
            (Kind::Message, true) => Subject::Sent { by: address, port },
            (Kind::Message, false) => Subject::Received { by: address, port },
            (Kind::Task, _) => Subject::Task { node, address, number: None },
            (Kind::DiskCall, true) => Subject::JobStart(node),
            (Kind::DiskCall, false) => Subject::JobResult(node),
            (Kind::Upload, _) => Subject::Upload(node),
        };
        Self { id: machine.id(), node, subject }
    }

    /// The subject. If that is a task, it is `task`.
    fn subject(&self, task: Option<TaskNumber>) -> Subject {
        match self.subject {
            Subject::Task { node, address, .. } => Subject::Task { node, address, number: task },
            other => other,
        }
    }
}

/// Records the end of a hold when it is dropped, also if the hold's task is aborted.
struct HoldEnd {
    node: BrokerId,
    kind: Kind,
}

impl Drop for HoldEnd {
    fn drop(&mut self) {
        journal::record(Change::FaultEnded { node: self.node, fault: self.kind.name() });
    }
}

#[cfg(test)]
mod tests;
