//! Turns the balancer's actions into metadata records, through the same checks as an operator's
//! request.

use protocol::{
    BrokerId,
    api::alter_partition_reassignments::{
        AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
    },
};

use super::{Actions, Move};
use crate::{ClusterImage, Decision, DiskUsage, FullLogDirs, Settings};

/// The outcome of [`ClusterImage::start_moves`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Started {
    /// The number of reassignments that were started or amended.
    pub count: usize,
    /// The first refusal, if there was any.
    pub refusal: Option<String>,
}

impl ClusterImage {
    /// Starts and amends reassignments. A partition that has changed since it was planned, for
    /// example by an operator, is left alone.
    pub fn start_moves(
        &self,
        actions: &Actions,
        usage: &DiskUsage,
        full: &FullLogDirs,
        settings: &Settings,
    ) -> Decision<Started> {
        let is_current = |planned: &Move, is_reassigning: bool| {
            let topic = self.topics().get(planned.partition.topic.as_str());
            topic.and_then(|topic| topic.partition(planned.partition.partition)).is_some_and(|it| {
                it.replicas == planned.from
                    && it.is_reassigning() == is_reassigning
                    && it.leader.is_some()
            })
        };
        let amended = actions.amend.iter().filter(|planned| is_current(planned, true));
        let started = actions.start.iter().filter(|planned| is_current(planned, false));
        let topics = amended.chain(started).map(|planned| ReassignableTopic {
            name: planned.partition.topic.clone(),
            partitions: vec![ReassignablePartition {
                partition_index: planned.partition.partition,
                replicas: Some(planned.to.clone()),
            }],
        });
        let request =
            AlterPartitionReassignmentsRequest { topics: topics.collect(), ..Default::default() };
        let Decision { records, response } =
            self.reassign_partitions(&request, usage, full, settings);
        let mut started = Started { count: 0, refusal: response.error_message };
        for topic in response.responses {
            for result in topic.partitions {
                started.count += usize::from(result.error_code.is_none());
                if let (None, Some(message)) = (&started.refusal, result.error_message) {
                    started.refusal =
                        Some(format!("{}-{}: {message}", topic.name, result.partition_index));
                }
            }
        }
        Decision { records, response: started }
    }
}

/// The target of a reassignment without the adding replicas that are lost. Replicas that were to be
/// removed stay in their place. `None` if no adding replica of the target is lost.
///
/// Unlike a cancellation, this keeps the other adding replicas, which the partition may rely on.
#[must_use]
pub fn without_lost_targets(
    replicas: &[BrokerId],
    adding: &[BrokerId],
    removing: &[BrokerId],
    is_lost: impl Fn(BrokerId) -> bool,
) -> Option<Vec<BrokerId>> {
    let target = || replicas.iter().copied().filter(|id| !removing.contains(id));
    let is_dropped = |id: BrokerId| adding.contains(&id) && is_lost(id);
    let mut substitutes: Vec<_> = removing.iter().filter(|id| !adding.contains(id)).collect();
    substitutes.sort_by_key(|id| is_lost(**id));
    let mut substitutes = substitutes.into_iter().copied();
    let amended =
        target().filter_map(|id| if is_dropped(id) { substitutes.next() } else { Some(id) });
    target().any(is_dropped).then(|| amended.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::test_cluster::brokers;

    #[test]
    fn lost_target_gives_way_to_a_replica_that_was_to_be_removed() {
        let amend = |replicas: &[i32], adding: &[i32], removing: &[i32], lost: &[i32]| {
            let is_lost = |id: BrokerId| lost.contains(&id.0);
            without_lost_targets(&brokers(replicas), &brokers(adding), &brokers(removing), is_lost)
        };
        assert_eq!(amend(&[4, 2, 1], &[4], &[1], &[2]), None);
        assert_eq!(amend(&[4, 2, 1], &[4], &[1], &[4]), Some(brokers(&[1, 2])));
        assert_eq!(amend(&[4, 5, 1, 2], &[4, 5], &[1, 2], &[1, 5]), Some(brokers(&[4, 2])));
        assert_eq!(amend(&[1, 4], &[4], &[], &[4]), Some(brokers(&[1])));
    }
}
