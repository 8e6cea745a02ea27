//! The steps that change one partition: AlterPartition, ElectLeaders and
//! AlterPartitionReassignments.

use anyhow::{Context, Result};
use metadata::BrokerRegistration;
use protocol::{
    BrokerEpoch, BrokerId,
    ErrorCode::{
        self, ElectionNotNeeded, EligibleLeadersNotAvailable, FencedLeaderEpoch, IneligibleReplica,
        InvalidReplicaAssignment, InvalidRequest, InvalidUpdateVersion, NewLeaderElected,
        NoReassignmentInProgress, NotController, PreferredLeaderNotAvailable,
    },
    api::{
        alter_partition::{
            AlterPartitionPartition, AlterPartitionRequest, AlterPartitionTopic, BrokerState,
        },
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
        },
        elect_leaders::{
            ELECTION_PREFERRED, ELECTION_UNCLEAN, ElectLeadersRequest, ElectLeadersTopic,
        },
    },
};

use super::{Key, Run, chance, model::Model};
use crate::entity::{Rng, seq::IteratorRandom, task_rng};

impl Run {
    fn any_partition(&self) -> Result<(Key, Model)> {
        let (key, model) = self.models.iter().choose(&mut task_rng()).context("no partition")?;
        Ok((key.clone(), model.clone()))
    }

    fn epoch_of(&self, id: BrokerId) -> BrokerEpoch {
        self.image.brokers().get(id).map_or(BrokerEpoch(-1), |broker| broker.epoch)
    }

    pub(super) async fn alter_partition(&mut self) -> Result<()> {
        let (key, mut model) = self.any_partition()?;
        let Some(leader) = model.state.leader else { return Ok(()) };
        let wants = |id: &BrokerId| chance(if model.available.contains(id) { 0.7 } else { 0.1 });
        let mut isr = model.state.replicas.clone();
        isr.retain(|id| *id == leader || wants(id));
        let mut proposal = AlterPartitionPartition {
            partition_index: key.1,
            leader_epoch: model.before.leader_epoch,
            partition_epoch: model.before.partition_epoch,
            leader_recovery_state: i8::from(chance(0.1)),
            ..Default::default()
        };
        let is_recovering = proposal.leader_recovery_state == 1;
        let may_recover = model.state.is_recovering && isr.len() == 1;
        let (mut sender, mut mistake) = (leader, None);
        match task_rng().gen_range(0..40) {
            0 => {
                (proposal.leader_epoch.0, mistake) =
                    (proposal.leader_epoch.0 + 1, Some(NotController))
            }
            1 => {
                (proposal.leader_epoch.0, mistake) =
                    (proposal.leader_epoch.0 - 1, Some(FencedLeaderEpoch))
            }
            2 => {
                (proposal.partition_epoch.0, mistake) =
                    (proposal.partition_epoch.0 + 1, Some(NotController))
            }
            3 => {
                (proposal.partition_epoch.0, mistake) =
                    (proposal.partition_epoch.0 - 1, Some(InvalidUpdateVersion))
            }
            4 if isr.len() > 1 => {
                sender = isr[usize::from(isr[0] == leader)];
                mistake = Some(InvalidRequest);
            }
            kind @ 5..8 => {
                match kind {
                    5 => isr.push(leader),
                    6 => isr.push(BrokerId(1)),
                    _ => isr.retain(|id| *id != leader),
                }
                mistake = Some(InvalidRequest);
            }
            _ => {}
        }
        // Before version 3 a proposal has no broker epochs (KIP-903).
        let version = task_rng().gen_range(2..=3);
        let is_stale = version == 3 && chance(0.05);
        let member = |id: &BrokerId| BrokerState {
            broker_id: *id,
            broker_epoch: BrokerEpoch(self.epoch_of(*id).0 + i64::from(is_stale)),
        };
        proposal.new_isr_with_epochs = isr.iter().map(member).collect();
        proposal.new_isr.clone_from(&isr);
        let topic_id = self.image.topics().get(key.0.as_str()).context("no topic")?.id;
        let request = AlterPartitionRequest {
            broker_id: sender,
            broker_epoch: self.epoch_of(sender),
            topics: vec![AlterPartitionTopic { topic_id, partitions: vec![proposal; 2] }],
        };
        let results = self.call(&request, version).await?.topics.remove(0).partitions;

        let code = if let Some(code) = mistake {
            code
        } else if is_recovering && !may_recover {
            InvalidRequest
        } else if is_stale || !isr.iter().all(|id| model.available.contains(id)) {
            // A late copy of the request must not succeed once a fenced member is back.
            let is_fenced =
                |id: &BrokerId| self.image.brokers().get(*id).is_some_and(|it| it.fenced);
            let image = self.controller.world.view.image();
            let epoch = image.topics().partition(topic_id, key.1).map(|it| it.partition_epoch.0);
            expect!(
                epoch,
                Some(model.before.partition_epoch.0 + i32::from(isr.iter().any(is_fenced)))
            );
            IneligibleReplica
        } else {
            model.alter_isr(isr.iter().copied().collect(), is_recovering);
            if model.state.leader == Some(leader) {
                expect!(
                    (&results[0].isr, results[0].leader_epoch),
                    (&isr, model.before.leader_epoch)
                );
                ErrorCode::None
            } else {
                NewLeaderElected
            }
        };
        expect!([results[0].error_code, results[1].error_code], [code, InvalidUpdateVersion]);
        self.models.insert(key, model);
        Ok(())
    }

    pub(super) async fn elect_leader(&mut self) -> Result<()> {
        let (key, model) = self.any_partition()?;
        // An unclean election may lose records, which the observer allows only for that topic.
        let is_unclean = chance(0.4) && (model.min_isr != 2 || model.is_unclean_allowed);
        let is_for_all = !is_unclean && chance(0.2);
        if is_unclean {
            self.controller.world.observer.unclean_election_requested(&key.0);
        }
        let named = ElectLeadersTopic { topic: key.0.clone(), partitions: vec![key.1] };
        let request = ElectLeadersRequest {
            election_type: if is_unclean { ELECTION_UNCLEAN } else { ELECTION_PREFERRED },
            topic_partitions: (!is_for_all).then(|| vec![named]),
            timeout_ms: 10_000,
        };
        let mut found = Vec::new();
        for topic in self.call(&request, 2).await?.replica_election_results {
            expect!(topic.partition_result.is_empty(), false);
            let results = topic.partition_result.iter();
            found.extend(results.map(|it| ((topic.topic.clone(), it.partition_id), it.error_code)));
        }
        let mut expected = Vec::new();
        for (at, model) in self.models.iter_mut().filter(|(at, _)| is_for_all || **at == key) {
            let code = match (is_unclean, model.state.leader) {
                (true, Some(_)) => ElectionNotNeeded,
                (false, Some(leader)) if leader == model.state.replicas[0] => ElectionNotNeeded,
                (true, None) if !model.elect_any() => EligibleLeadersNotAvailable,
                (false, _) if !model.elect_preferred() => PreferredLeaderNotAvailable,
                _ => ErrorCode::None,
            };
            expected.extend((!is_for_all || code != ElectionNotNeeded).then(|| (at.clone(), code)));
        }
        expect!(found, expected);
        Ok(())
    }

    pub(super) async fn reassign(&mut self) -> Result<()> {
        let (key, mut model) = self.any_partition()?;
        let target = chance(0.7).then(|| self.any_brokers(task_rng().gen_range(1..=4)));
        let partitions =
            vec![ReassignablePartition { partition_index: key.1, replicas: target.clone() }];
        let request = AlterPartitionReassignmentsRequest {
            timeout_ms: 10_000,
            allow_replication_factor_change: true,
            topics: vec![ReassignableTopic { name: key.0.clone(), partitions }],
            is_atomic: false,
        };
        let code = self.call(&request, 1).await?.responses[0].partitions[0].error_code;
        match target {
            Some(target) => {
                let is_usable = |id: &BrokerId| {
                    let broker = self.image.brokers().get(*id);
                    model.state.replicas.contains(id)
                        || broker.is_some_and(BrokerRegistration::is_active)
                };
                expect!(code == ErrorCode::None, target.iter().all(is_usable));
                if code == ErrorCode::None {
                    model.reassign(&target);
                }
            }
            None if !model.is_reassigning() => expect!(code, NoReassignmentInProgress),
            None => expect!(
                code,
                if model.cancel() { ErrorCode::None } else { InvalidReplicaAssignment }
            ),
        }
        self.models.insert(key, model);
        Ok(())
    }
}
