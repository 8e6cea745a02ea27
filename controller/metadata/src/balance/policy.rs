//! The policy of automatic balancing: a state machine that decides when the planner's moves start.
//!
//! A repair replaces the replicas of a broker that is gone. It needs only that the outage is small.
//! Every other move needs [`BalancerMode::Full`] and a settled cluster: no broker is down, has
//! recently started or stopped, or is part of an operator's reassignment. A rolling restart
//! therefore moves nothing.
//!
//! Nothing here is persisted. A new active controller starts all timers again, and treats the moves
//! of its predecessor like an operator's, so a failover can only delay the next move.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use protocol::{BrokerId, TopicPartition, bug};

use super::{
    BalancerConfig, BalancerMode, BalancerState, BalancerStatus, Goals, Layout, Move, MoveQueue,
    MoveReason, health::Health, plan, without_lost_targets,
};
use crate::{ClusterImage, DiskUsage};

/// The shortest interval between two plans that find nothing to do, or whose moves are refused.
const PLAN_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Bytes are evened out at most once in this many settle times, because sizes keep changing.
const SETTLE_TIMES_PER_BYTES_PLAN: u32 = 60;

/// The maximum number of reassignments that one step amends.
const AMENDMENTS_PER_STEP_MAX: usize = 500;

/// The state of automatic balancing on the active controller. Times count from its creation.
#[derive(Debug, Default)]
pub struct Balancer {
    /// The last image, so that `health` is computed only for a new one.
    image: Arc<ClusterImage>,
    health: Health,
    down_since: BTreeMap<BrokerId, Duration>,
    gone: BTreeSet<BrokerId>,
    /// The last time at which the cluster was not settled, and the last of a pause.
    disturbed_at: Duration,
    paused_at: Option<Duration>,
    /// The time of the last plan that evened out bytes.
    bytes_planned_at: Duration,
    /// The time of the last plan, if that is a reason to wait with the next.
    idle_since: Option<Duration>,
    queue: MoveQueue,
    is_repairing: bool,
    /// The targets of the reassignments that this balancer has started.
    started: BTreeMap<TopicPartition, Vec<BrokerId>>,
    /// The number of replicas that the last plan could not rebuild.
    blocked_replicas: usize,
    /// Why the last plan could not be made or executed in full.
    obstacle: Option<String>,
}

/// The result of one step.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Actions {
    /// The reassignments to start.
    pub start: Vec<Move>,
    /// New targets for reassignments whose target is lost.
    pub amend: Vec<Move>,
    /// Whether to elect the preferred leaders.
    pub elects_leaders: bool,
    /// The state to show to operators.
    pub status: BalancerStatus,
}

impl Balancer {
    /// Advances to `now`. A step that plans can take seconds in a large cluster. It starts nothing,
    /// so that every move is checked against a recent image.
    pub fn step(
        &mut self,
        image: &Arc<ClusterImage>,
        usage: &DiskUsage,
        config: &BalancerConfig,
        now: Duration,
    ) -> Actions {
        self.observe(image, config, now);
        let evens_out = config.mode == BalancerMode::Full;
        let elects_leaders =
            self.forget_finished() && evens_out && self.health.has_displaced_leader;
        let mut actions = Actions { elects_leaders, ..Actions::default() };
        if let Some(reason) = self.pause(config, now) {
            self.discard_plan();
            actions.status = self.status(BalancerState::Paused, reason);
            return actions;
        }
        actions.amend = self.amendments(usage);
        if !actions.amend.is_empty() {
            self.discard_plan();
        }
        let unsettled = self.unsettled(usage, config, now);
        if (unsettled.is_some() || !evens_out) && !self.is_repairing {
            self.queue = MoveQueue::default();
        }
        let interval = config.settle_time.max(PLAN_INTERVAL_MIN);
        if !self.queue.moves().is_empty() {
            actions.start = self.next_batch(config);
        } else if self.idle_since.is_none_or(|since| now.saturating_sub(since) >= interval) {
            let is_settled = evens_out && unsettled.is_none() && self.started.is_empty();
            self.make_plan(usage, config, is_settled, now);
            actions.elects_leaders |= is_settled && self.health.has_displaced_leader;
        }
        actions.status = self.progress(unsettled, config.mode);
        actions
    }

    /// Reports that a move was refused. The rest of its plan is void, and the next plan waits.
    pub fn refused(&mut self, reason: &str, now: Duration) {
        self.queue = MoveQueue::default();
        self.obstacle = Some(format!("a move was refused: {reason}"));
        self.idle_since = Some(now);
    }

    fn discard_plan(&mut self) {
        self.queue = MoveQueue::default();
        self.idle_since = None;
    }

    /// Updates the timers. A change of the brokers voids the plan.
    fn observe(&mut self, image: &Arc<ClusterImage>, config: &BalancerConfig, now: Duration) {
        if !Arc::ptr_eq(&self.image, image) {
            let health = Health::of(image);
            if health.active != self.health.active {
                self.disturbed_at = now;
                self.discard_plan();
            }
            (self.image, self.health) = (Arc::clone(image), health);
        }
        // A broker that is gone stays so until it returns, even once its replicas are rebuilt.
        let (active, down) = (&self.health.active, &self.health.down);
        self.down_since.retain(|id, _| {
            !active.contains_key(id) && (down.contains(id) || image.brokers().get(*id).is_some())
        });
        for id in down {
            self.down_since.entry(*id).or_insert(now);
        }
        let is_gone = |id: &&BrokerId| {
            let down_for = now.saturating_sub(self.down_since[*id]);
            config.gone_after.is_some_and(|limit| down_for >= limit)
                || bug!(BalancerReactsToRestart)
        };
        let gone: BTreeSet<BrokerId> = down.iter().filter(is_gone).copied().collect();
        if !gone.is_subset(&self.gone) {
            self.discard_plan();
        }
        self.gone = gone;
    }

    /// Forgets the moves that have ended, or that an operator has changed. Returns whether any had.
    fn forget_finished(&mut self) -> bool {
        let (before, reassigning) = (self.started.len(), &self.health.reassigning);
        self.started.retain(|name, target| {
            reassigning.get(name).is_some_and(|it| it.target_replicas().eq(target.iter().copied()))
        });
        let has_finished = self.started.len() < before;
        if has_finished && self.started.is_empty() && self.obstacle.is_none() {
            self.idle_since = None;
        }
        has_finished
    }

    fn pause(&mut self, config: &BalancerConfig, now: Duration) -> Option<String> {
        if let Some(reason) = &self.health.pause
            && !bug!(BalancerIgnoresOutage)
        {
            self.paused_at = Some(now);
            return Some(reason.clone());
        }
        // The brokers of one outage do not all return in the same second.
        let is_recent = |at: Duration| now.saturating_sub(at) < config.settle_time;
        self.paused_at.is_some_and(is_recent).then(|| "a pause has just ended".to_owned())
    }

    /// Why only repairs may start, if that is so.
    fn unsettled(
        &mut self,
        usage: &DiskUsage,
        config: &BalancerConfig,
        now: Duration,
    ) -> Option<String> {
        let Health { active, down, reassigning, .. } = &self.health;
        let reason = if let Some(id) = down.difference(&self.gone).next() {
            format!("broker {id} is down, and not yet for ottla.balancer.broker.gone.ms")
        } else if config.mode != BalancerMode::Full {
            // The other conditions delay only evening out.
            return None;
        } else if reassigning.keys().any(|name| !self.started.contains_key(name)) {
            "a reassignment by an operator or an earlier controller is in progress".to_owned()
        } else if now.saturating_sub(self.disturbed_at) < config.settle_time {
            return Some("the cluster has changed within ottla.balancer.settle.ms".to_owned());
        } else {
            let id = active.keys().find(|id| !usage.free_bytes.contains_key(id))?;
            return Some(format!("broker {id} has not reported its disk usage"));
        };
        self.disturbed_at = now;
        Some(reason)
    }

    /// Takes lost targets out of reassignments, which could otherwise never complete: brokers that
    /// are gone, and full ones if the move is the balancer's own.
    fn amendments(&self, usage: &DiskUsage) -> Vec<Move> {
        let online = self.health.reassigning.iter().filter(|(_, it)| it.leader.is_some());
        let amendments = online.filter_map(|(name, partition)| {
            let is_lost = |id: BrokerId| {
                let is_full = usage.free_bytes.get(&id) == Some(&0) && !partition.isr.contains(&id);
                self.gone.contains(&id) || (is_full && self.started.contains_key(name))
            };
            let (adding, removing) = (&partition.adding_replicas, &partition.removing_replicas);
            Some(Move {
                to: without_lost_targets(&partition.replicas, adding, removing, is_lost)?,
                partition: name.clone(),
                from: partition.replicas.clone(),
                bytes: 0,
                reason: MoveReason::Evacuation,
            })
        });
        amendments.take(AMENDMENTS_PER_STEP_MAX).collect()
    }

    /// Plans the repairs or, if there are none and the cluster is settled, everything else.
    fn make_plan(
        &mut self,
        usage: &DiskUsage,
        config: &BalancerConfig,
        is_settled: bool,
        now: Duration,
    ) {
        (self.blocked_replicas, self.obstacle, self.idle_since) = (0, None, None);
        if self.gone.is_empty() && !is_settled {
            return;
        }
        let layout = Layout::of(&self.image, usage, &self.gone);
        // Nobody has asked for these moves, so they must not fill a disk that takes writes.
        let keeps_headroom = config.mode == BalancerMode::Repair;
        let evacuation = Goals { keeps_headroom, ..Goals::EVACUATE };
        let repairs = (!self.gone.is_empty()).then(|| plan(&layout, &evacuation));
        let planned = match repairs {
            Some(repairs) if !repairs.moves.is_empty() || !is_settled => {
                self.is_repairing = true;
                repairs
            }
            _ => {
                self.is_repairing = false;
                let interval = config.settle_time.saturating_mul(SETTLE_TIMES_PER_BYTES_PLAN);
                let is_due = now.saturating_sub(self.bytes_planned_at) >= interval;
                let bytes_gap_min = Goals::REBALANCE.bytes_gap_min.filter(|_| is_due);
                plan(&layout, &Goals { bytes_gap_min, ..Goals::REBALANCE })
            }
        };
        if planned.evens_bytes {
            self.bytes_planned_at = now;
        }
        self.blocked_replicas = planned.blocked.len();
        self.obstacle = planned.blocked.first().map(ToString::to_string);
        self.idle_since = planned.moves.is_empty().then_some(now);
        self.queue = MoveQueue::new(planned.moves);
    }

    fn next_batch(&mut self, config: &BalancerConfig) -> Vec<Move> {
        // A partition without a leader copies nothing.
        let copying =
            self.health.reassigning.values().filter(|it| it.leader.is_some()).flat_map(|it| {
                it.adding_replicas.iter().copied().filter(|id| !it.isr.contains(id))
            });
        let batch = self.queue.next_batch(copying, config.moves_per_broker_max);
        self.started.extend(batch.iter().map(|it| (it.partition.clone(), it.to.clone())));
        batch
    }

    fn progress(&self, unsettled: Option<String>, mode: BalancerMode) -> BalancerStatus {
        let is_moving = !self.queue.moves().is_empty() || !self.started.is_empty();
        let (state, reason) = match (unsettled, &self.obstacle) {
            _ if is_moving && self.is_repairing && !self.gone.is_empty() => {
                let gone: Vec<_> = self.gone.iter().map(ToString::to_string).collect();
                let reason = format!("rebuilding the replicas of broker {}", gone.join(", "));
                (BalancerState::Repairing, reason)
            }
            (None, _) if is_moving => (BalancerState::Balancing, String::new()),
            (_, Some(obstacle)) => (BalancerState::Blocked, obstacle.clone()),
            (Some(reason), None) => (BalancerState::Waiting, reason),
            (None, None) if mode == BalancerMode::Repair => {
                (BalancerState::RepairOnly, String::new())
            }
            (None, None) => (BalancerState::Idle, String::new()),
        };
        self.status(state, reason)
    }

    fn status(&self, state: BalancerState, reason: String) -> BalancerStatus {
        BalancerStatus {
            state,
            reason,
            moves_in_progress: self.started.len(),
            moves_queued: self.queue.moves().len(),
            blocked_replicas: self.blocked_replicas,
        }
    }
}

#[cfg(test)]
mod tests;
