//! Adds replicas and racks to the topics that grow with the cluster ([`ClusterImage::topics_to_grow`]).
//!
//! Growth only adds protection, so unlike the balancer it waits for no settled cluster. Its moves are
//! ordinary reassignments: they are throttled, and the minimum ISR rises only when one completes.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use super::{Actions, Layout, Move, MoveQueue, Started, planner::plan_growth};
use crate::{ClusterImage, Decision, DiskUsage, FullLogDirs, MetadataVersion, Settings};

/// The wait after a plan that could add no replica, or whose moves were refused.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// The state of growth on the active controller. Times count from its creation.
#[derive(Debug, Default)]
pub struct Growth {
    queue: MoveQueue,
    /// The last image, if it had no topic to grow.
    settled: Option<Arc<ClusterImage>>,
    next_plan_at: Duration,
}

impl Growth {
    /// Returns the moves to start at `now`. No broker gets to copy more than `moves_per_broker_max`
    /// partitions at a time.
    pub fn step(
        &mut self,
        image: &Arc<ClusterImage>,
        usage: &DiskUsage,
        moves_per_broker_max: usize,
        now: Duration,
    ) -> Vec<Move> {
        // Below level 8, nothing records that an operator has lowered a factor. During a disaster
        // recovery, the replica lists may be older than the logs.
        if image.metadata_version() < MetadataVersion::CURRENT || image.recovery().is_open {
            self.queue = MoveQueue::default();
            return Vec::new();
        }

        if self.queue.moves().is_empty() {
            self.plan(image, usage, now);
        }
        if self.queue.moves().is_empty() {
            return Vec::new();
        }

        // A partition without a leader copies nothing.
        let reassigning = image.reassigning_partitions().map(|(.., partition)| partition);
        let copying =
            reassigning.filter(|partition| partition.leader.is_some()).flat_map(|partition| {
                partition.adding_replicas.iter().copied().filter(|id| !partition.isr.contains(id))
            });
        self.queue.next_batch(copying, moves_per_broker_max)
    }

    /// Whether planned moves are waiting for their turn.
    #[must_use]
    pub fn is_busy(&self) -> bool {
        !self.queue.moves().is_empty()
    }

    /// Reports that a move was refused. The rest of its plan is void.
    pub fn refused(&mut self, now: Duration) {
        self.queue = MoveQueue::default();
        self.next_plan_at = now + RETRY_INTERVAL;
    }

    fn plan(&mut self, image: &Arc<ClusterImage>, usage: &DiskUsage, now: Duration) {
        let is_unchanged = self.settled.as_ref().is_some_and(|last| Arc::ptr_eq(last, image));
        if is_unchanged || now < self.next_plan_at {
            return;
        }

        self.settled = image.topics_to_grow().is_empty().then(|| Arc::clone(image));
        let mut active = image.brokers().iter().filter(|broker| broker.is_active());
        let knows_space = active.all(|broker| usage.free_bytes.contains_key(&broker.id));
        if self.settled.is_some() || !knows_space {
            return;
        }

        let moves = plan_growth(&Layout::of(image, usage, &BTreeSet::new()));
        if moves.is_empty() {
            self.next_plan_at = now + RETRY_INTERVAL;
        }
        self.queue = MoveQueue::new(moves);
    }
}

impl ClusterImage {
    /// Starts the moves of [`Growth::step`], except those of a topic whose factor was fixed since.
    pub fn start_growth(
        &self,
        mut moves: Vec<Move>,
        usage: &DiskUsage,
        full: &FullLogDirs,
        settings: &Settings,
    ) -> Decision<Started> {
        moves.retain(|planned| {
            let topic = self.topics().get(planned.partition.topic.as_str());
            let target = topic.and_then(|topic| self.growth_target(topic));
            target.is_some_and(|factor| planned.to.len() <= factor)
        });
        self.start_moves(&Actions { start: moves, ..Actions::default() }, usage, full, settings)
    }
}
