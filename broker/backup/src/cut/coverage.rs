//! The rule for the brokers' responses to a hold: every transaction coordinator is held, exactly once.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    BrokerId, LeaderEpoch, PartitionIndex, TopicId, api::manage_cut::ManageCutResponse,
};

use super::layout::TRANSACTIONS_TOPIC;

/// The response of each live broker.
pub(super) type Responses = Vec<(BrokerId, ManageCutResponse)>;

/// The broker and the epoch of every transaction coordinator. It must not change during a cut.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Coverage(BTreeMap<PartitionIndex, (BrokerId, LeaderEpoch)>);

impl Coverage {
    /// The error is the reason why some coordinator may still commit.
    pub(super) fn of(responses: &[(BrokerId, ManageCutResponse)]) -> Result<Self, String> {
        let (_, first) = responses.first().ok_or("no broker is live")?;
        let count = first.coordinator_count;

        let mut held = BTreeMap::new();
        for (broker, response) in responses {
            if response.coordinator_count != count {
                return Err(format!("the brokers disagree about {TRANSACTIONS_TOPIC}"));
            }
            for coordinator in &response.coordinators {
                let index = coordinator.partition;
                if held.insert(index, (*broker, coordinator.leader_epoch)).is_some() {
                    return Err(format!("{TRANSACTIONS_TOPIC}-{index} has two coordinators"));
                }
            }
        }

        match (0..count).find(|index| !held.contains_key(&PartitionIndex(*index))) {
            Some(index) => {
                Err(format!("the coordinator of {TRANSACTIONS_TOPIC}-{index} is not held"))
            }
            None => Ok(Self(held)),
        }
    }
}

/// A broker that knows of a commit whose markers are not all below the high watermarks.
pub(super) fn unsettled(responses: &[(BrokerId, ManageCutResponse)]) -> Option<BrokerId> {
    let is_unsettled = |response: &ManageCutResponse| {
        response.awaits_markers
            || response.coordinators.iter().any(|held| held.commits_in_flight != 0)
    };
    responses.iter().find(|(_, response)| is_unsettled(response)).map(|(broker, _)| *broker)
}

/// Whether every broker is still restoring these topics. A finished one may have a part of a transaction.
pub(super) fn are_restoring(
    topics: &BTreeSet<TopicId>,
    responses: &[(BrokerId, ManageCutResponse)],
) -> bool {
    responses.iter().all(|(_, response)| {
        let restoring: BTreeSet<TopicId> = response.restoring_topics.iter().copied().collect();
        topics.is_subset(&restoring)
    })
}

#[cfg(test)]
mod tests {
    use protocol::{Uuid, api::manage_cut::HeldCoordinator};

    use super::*;

    /// A broker's response, with the partition and the epoch of each held coordinator.
    fn held(broker: i32, count: i32, held: &[(i32, i32)]) -> (BrokerId, ManageCutResponse) {
        let coordinators = held.iter().map(|&(index, epoch)| HeldCoordinator {
            partition: PartitionIndex(index),
            leader_epoch: LeaderEpoch(epoch),
            commits_in_flight: 0,
        });
        let response = ManageCutResponse {
            coordinator_count: count,
            coordinators: coordinators.collect(),
            ..Default::default()
        };
        (BrokerId(broker), response)
    }

    #[test]
    fn left_out_topic_must_be_restoring_on_every_broker() {
        let left_out = BTreeSet::from([Uuid([1; 16])]);
        let mut responses = [held(1, 0, &[]), held(2, 0, &[])];
        assert!(are_restoring(&BTreeSet::new(), &responses));

        responses[0].1.restoring_topics.push(Uuid([1; 16]));
        assert!(!are_restoring(&left_out, &responses));

        responses[1].1.restoring_topics.extend([Uuid([2; 16]), Uuid([1; 16])]);
        assert!(are_restoring(&left_out, &responses));
    }

    #[test]
    fn every_coordinator_must_be_held_exactly_once() {
        assert!(Coverage::of(&[held(1, 2, &[(1, 0)]), held(2, 2, &[(0, 0)])]).is_ok());
        assert!(Coverage::of(&[held(1, 0, &[]), held(2, 0, &[])]).is_ok());

        for (responses, reason) in [
            (vec![], "no broker"),
            (vec![held(1, 2, &[(0, 0)]), held(2, 2, &[])], "-1 is not held"),
            (vec![held(1, 1, &[(0, 0)]), held(2, 1, &[(0, 1)])], "-0 has two"),
            (vec![held(1, 0, &[]), held(2, 1, &[(0, 0)])], "disagree"),
        ] {
            let found = Coverage::of(&responses).unwrap_err();
            assert!(found.contains(reason), "{found}");
        }
    }

    #[test]
    fn another_epoch_or_a_new_topic_is_another_coverage() {
        let first = Coverage::of(&[held(1, 1, &[(0, 4)])]).unwrap();

        assert_ne!(first, Coverage::of(&[held(1, 1, &[(0, 5)])]).unwrap());
        assert_ne!(first, Coverage::of(&[held(1, 0, &[])]).unwrap());
    }

    #[test]
    fn commit_in_flight_or_a_restored_log_is_unsettled() {
        let mut responses = [held(1, 1, &[(0, 0)]), held(2, 1, &[])];
        assert_eq!(unsettled(&responses), None);

        responses[1].1.awaits_markers = true;
        assert_eq!(unsettled(&responses), Some(BrokerId(2)));

        responses[0].1.coordinators[0].commits_in_flight = 1;
        assert_eq!(unsettled(&responses), Some(BrokerId(1)));
    }
}
