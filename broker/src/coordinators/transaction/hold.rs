//! A backup's hold on this broker's transaction coordinators, which then refuse new commits.
//!
//! A hold is set once, in the state machines that are loaded then. One that is loaded later has none.
//! So a coordinator that reports a hold has decided no commit since its start.

use std::time::Duration;

use coordinator::transaction::{HoldRefusal, HoldSchedule};
use protocol::{Uuid, api::manage_cut::HeldCoordinator};
use tokio::{sync::Mutex, time::Instant};

use super::TransactionCoordinator;
use crate::coordinators::runtime::Work;

#[derive(Debug)]
pub(super) struct Holds {
    /// Locked while the shards are visited, so that a late request of one cut cannot touch the next.
    schedule: Mutex<HoldSchedule>,
    /// The origin of the schedule's clock.
    started_at: Instant,
}

impl Holds {
    pub(super) fn new(length_max: Duration) -> Self {
        Self { schedule: Mutex::new(HoldSchedule::new(length_max)), started_at: Instant::now() }
    }

    fn now(&self) -> Duration {
        self.started_at.elapsed()
    }
}

/// The state of a cut's hold.
#[derive(Debug)]
pub(crate) struct Held {
    /// The time until it ends by itself.
    pub(crate) remaining: Duration,
    pub(crate) coordinators: Vec<HeldCoordinator>,
}

impl TransactionCoordinator {
    /// Starts a cut's hold, unless it has had one.
    pub(crate) async fn hold(&self, cut_id: Uuid) -> Result<(), HoldRefusal> {
        let mut schedule = self.holds.schedule.lock().await;
        if !schedule.start(cut_id, self.holds.now())? {
            return Ok(());
        }

        for shard in self.runtime.shards() {
            let holding = shard.serve(Work::Short, |shard, now| {
                let remaining = schedule.remaining(cut_id, self.holds.now());
                shard.hold_commits(remaining.unwrap_or_default(), now);
            });
            let _inactive = holding.await;
        }
        Ok(())
    }

    /// `None` if the cut has no hold now.
    pub(crate) async fn held(&self, cut_id: Uuid) -> Option<Held> {
        let schedule = self.holds.schedule.lock().await;
        let remaining = schedule.remaining(cut_id, self.holds.now())?;

        let mut coordinators = Vec::new();
        for shard in self.runtime.shards() {
            let held = shard.serve(Work::Short, |shard, now| shard.held(now)).await;
            coordinators.extend(held.ok().flatten());
        }
        Some(Held { remaining, coordinators })
    }

    /// Ends a cut's hold, and returns the coordinators that held until now. `None` if it has no hold.
    pub(crate) async fn release(&self, cut_id: Uuid) -> Option<Held> {
        let mut schedule = self.holds.schedule.lock().await;
        schedule.remaining(cut_id, self.holds.now())?;

        let mut coordinators = Vec::new();
        for shard in self.runtime.shards() {
            let releasing = shard.serve(Work::Short, |shard, now| {
                let held = shard.held(now);
                shard.hold_commits(Duration::ZERO, now);
                held
            });
            coordinators.extend(releasing.await.ok().flatten());
        }

        // It comes last, so that a cancelled release does not shorten the pause before the next hold.
        schedule.end(cut_id, self.holds.now());
        Some(Held { remaining: Duration::ZERO, coordinators })
    }

    /// Whether this broker still leads the coordinator's partition in its epoch. After a read barrier,
    /// that proves that no other coordinator was elected before the barrier.
    pub(crate) fn still_leads(&self, held: &HeldCoordinator) -> bool {
        let shard = self.runtime.shard(held.partition);
        shard.is_some_and(|shard| shard.partition().is_leader_in(held.leader_epoch))
    }
}
