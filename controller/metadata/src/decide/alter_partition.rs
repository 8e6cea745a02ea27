//! AlterPartition: a partition leader proposes an ISR shrink or expansion (KIP-497).

use std::collections::BTreeSet;

use protocol::{
    BrokerId, ErrorCode, PartitionIndex,
    api::alter_partition::{
        AlterPartitionPartition, AlterPartitionPartitionResult, AlterPartitionRequest,
        AlterPartitionResponse, AlterPartitionTopicResult, BrokerState,
    },
    bug, sometimes,
};

use super::{Decision, Settings};
use crate::{
    ClusterImage, LeaderRecoveryState, MetadataRecord, Partition, Topic,
    config::TopicConfig,
    election::{Election, ElectionTrigger},
    reassignment::Reassignment,
    record::PartitionChangeRecord,
};

/// The last request version whose ISR has no broker epochs.
const LAST_VERSION_WITHOUT_EPOCHS: i16 = 2;

impl ClusterImage {
    /// Decides an AlterPartition request. The result for each partition is its new state, or an
    /// error if the proposal is stale or invalid.
    ///
    /// `version` is the request's version. Before version 3, ISR members carry no broker epoch.
    pub fn alter_partition(
        &self,
        request: &AlterPartitionRequest,
        version: i16,
        settings: &Settings,
    ) -> Decision<AlterPartitionResponse> {
        let sender = request.broker_id;
        if let Err(error_code) = self.check_broker_epoch(sender, request.broker_epoch) {
            let response =
                AlterPartitionResponse { error_code, ..AlterPartitionResponse::default() };
            return Decision::unchanged(response);
        }

        let mut decision = Decision::unchanged(AlterPartitionResponse::default());
        let mut named = BTreeSet::new();
        for requested in &request.topics {
            let id = requested.topic_id;
            let topic =
                self.topics().by_id(id).map(|topic| TopicContext::new(self, topic, settings));
            let topic = topic.ok_or(ErrorCode::UnknownTopicId);

            let mut partitions = Vec::with_capacity(requested.partitions.len());
            for partition in &requested.partitions {
                let index = partition.partition_index;
                // A second change to the same partition is based on a state that the first one
                // replaces.
                let is_first = named.insert((id, index));
                let change = IsrChange::new(partition, sender, version);
                let altered = match &topic {
                    Ok(_) if !is_first => Err(ErrorCode::InvalidUpdateVersion),
                    Ok(topic) => topic.alter(index, &change, &mut decision.records),
                    Err(error_code) => Err(*error_code),
                };

                partitions.push(match altered {
                    Ok(after) => partition_result(index, &after, sender),
                    Err(error_code) => error_result(index, error_code),
                });
            }

            let result = AlterPartitionTopicResult { topic_id: id, partitions };
            decision.response.topics.push(result);
        }
        decision
    }
}

/// A leader's proposed ISR change for one partition.
struct IsrChange<'a> {
    sender: BrokerId,
    request: &'a AlterPartitionPartition,
    /// The proposed ISR. Broker epochs are -1 if the request version has none.
    isr: Vec<BrokerState>,
}

impl<'a> IsrChange<'a> {
    fn new(request: &'a AlterPartitionPartition, sender: BrokerId, version: i16) -> Self {
        let isr = if version > LAST_VERSION_WITHOUT_EPOCHS {
            request.new_isr_with_epochs.clone()
        } else {
            let state = |id: &BrokerId| BrokerState { broker_id: *id, ..BrokerState::default() };
            request.new_isr.iter().map(state).collect()
        };
        Self { sender, request, isr }
    }

    fn ids(&self) -> Vec<BrokerId> {
        self.isr.iter().map(|state| state.broker_id).collect()
    }

    /// Checks that the sender is the current leader and has the current leader and partition
    /// epochs.
    fn check_epochs(&self, partition: &Partition) -> Result<(), ErrorCode> {
        let Self { sender, request, .. } = self;
        if request.leader_epoch > partition.leader_epoch
            || request.partition_epoch > partition.partition_epoch
        {
            // The sender has seen a newer state, so this controller is no longer the active one.
            Err(ErrorCode::NotController)
        } else if request.leader_epoch < partition.leader_epoch {
            sometimes!("AlterPartition has a stale leader epoch");
            Err(ErrorCode::FencedLeaderEpoch)
        } else if partition.leader != Some(*sender) {
            Err(ErrorCode::InvalidRequest)
        } else if request.partition_epoch < partition.partition_epoch {
            sometimes!("AlterPartition has a stale partition epoch");
            Err(ErrorCode::InvalidUpdateVersion)
        } else {
            Ok(())
        }
    }

    /// Validates the proposed ISR and returns the proposed leader recovery state (KIP-704). A
    /// recovering leader must be the only ISR member, and a recovered leader cannot go back to
    /// recovering.
    fn check_state(&self, partition: &Partition) -> Result<LeaderRecoveryState, ErrorCode> {
        let ids = self.ids();
        let distinct: BTreeSet<_> = ids.iter().collect();
        let are_replicas = ids.iter().all(|id| partition.replicas.contains(id));
        if distinct.len() != ids.len() || !are_replicas || !ids.contains(&self.sender) {
            return Err(ErrorCode::InvalidRequest);
        }

        let recovering = LeaderRecoveryState::Recovering;
        let state = LeaderRecoveryState::try_from(self.request.leader_recovery_state)
            .map_err(|_| ErrorCode::InvalidRequest)?;
        let forbids_recovering = partition.leader_recovery_state != recovering || ids.len() > 1;
        if state == recovering && forbids_recovering {
            return Err(ErrorCode::InvalidRequest);
        }
        Ok(state)
    }
}

/// The context for altering the partitions of one topic.
struct TopicContext<'a> {
    image: &'a ClusterImage,
    topic: &'a Topic,
    config: TopicConfig,
}

impl<'a> TopicContext<'a> {
    fn new(image: &'a ClusterImage, topic: &'a Topic, settings: &Settings) -> Self {
        Self { image, topic, config: image.topic_config(topic, settings) }
    }

    /// Appends the records of the ISR change and of a reassignment that it completes. Returns the
    /// state for the response.
    fn alter(
        &self,
        index: PartitionIndex,
        change: &IsrChange<'_>,
        records: &mut Vec<MetadataRecord>,
    ) -> Result<Partition, ErrorCode> {
        let unknown = ErrorCode::UnknownTopicOrPartition;
        let partition = self.topic.partition(index).ok_or(unknown)?;
        change.check_epochs(partition)?;
        let leader_recovery_state = change.check_state(partition)?;

        if !change.isr.iter().all(|member| self.is_eligible_for_isr(partition, member)) {
            let has_fenced_member = change.isr.iter().any(|member| self.is_fenced(member));
            if has_fenced_member && !bug!(StaleAlterPartitionExpandsIsr) {
                // The leader will now commit without this replica. A delayed duplicate of the
                // request could arrive after the broker is unfenced, so bump the partition epoch to
                // make it stale.
                records.push(self.bump_partition_epoch(index).into());
            }
            sometimes!("AlterPartition names an ineligible replica");
            return Err(ErrorCode::IneligibleReplica);
        }

        // An election over the proposed ISR computes the ELR that goes with it (KIP-966).
        let may_lead =
            |id| ElectionTrigger::Reevaluate.may_lead(self.image.brokers(), partition, id);
        let mut outcome =
            Election::new(partition, &self.config, &may_lead).elect_leader(change.ids(), None);
        if outcome.leader == partition.leader {
            outcome.leader_recovery_state = leader_recovery_state;
        }

        let mut after = partition.clone();
        if let Some(record) = outcome.into_record(self.topic.id, index, partition) {
            after.change(&record);
            records.push(record.into());
        }

        // The new ISR may allow a reassignment to complete.
        let reassignment = Reassignment {
            topic_id: self.topic.id,
            index,
            partition: &after,
            config: &self.config,
            may_lead: &may_lead,
        };
        if let Some(record) = reassignment.complete() {
            // The response has no replica list. A leader that stays is given the state before the
            // completion, so that it still applies the completion from its metadata.
            if record.leader.is_some_and(|leader| leader != change.sender) {
                after.change(&record);
            }
            records.push(record.into());
        }
        Ok(after)
    }

    /// A record that only bumps the partition epoch.
    fn bump_partition_epoch(&self, partition: PartitionIndex) -> PartitionChangeRecord {
        let topic_id = self.topic.id;
        PartitionChangeRecord { topic_id, partition, ..PartitionChangeRecord::default() }
    }

    /// Whether the broker is fenced, and so can be unfenced again with the same broker epoch.
    fn is_fenced(&self, member: &BrokerState) -> bool {
        self.image.brokers().get(member.broker_id).is_some_and(|broker| broker.fenced)
    }

    /// Whether a replica may be in the ISR. Its broker must be active and have the epoch that the
    /// leader saw, because a new incarnation may have lost its log (KIP-903). Its log directory
    /// must be online, so a replica that lost its directory is ineligible until its broker assigns
    /// a new one. See also [`Partition::is_barred_from_isr`].
    fn is_eligible_for_isr(&self, partition: &Partition, member: &BrokerState) -> bool {
        let matches_epoch = |epoch| member.broker_epoch.0 == -1 || member.broker_epoch == epoch;
        let id = member.broker_id;
        let directory = partition.directory(id).unwrap_or_default();

        self.image.brokers().get(id).is_some_and(|broker| {
            broker.is_active()
                && (!partition.is_barred_from_isr(id) || partition.isr.contains(&id))
                && broker.has_online(directory)
                && (matches_epoch(broker.epoch) || bug!(StaleBrokerEpochJoinsIsr))
        })
    }
}

fn partition_result(
    partition_index: PartitionIndex,
    after: &Partition,
    sender: BrokerId,
) -> AlterPartitionPartitionResult {
    if after.leader != Some(sender) {
        // The change was applied, and it moved leadership away from the sender.
        return error_result(partition_index, ErrorCode::NewLeaderElected);
    }

    AlterPartitionPartitionResult {
        partition_index,
        error_code: ErrorCode::None,
        leader_id: sender,
        leader_epoch: after.leader_epoch,
        isr: after.isr.clone(),
        leader_recovery_state: after.leader_recovery_state.into(),
        partition_epoch: after.partition_epoch,
    }
}

fn error_result(
    partition_index: PartitionIndex,
    error_code: ErrorCode,
) -> AlterPartitionPartitionResult {
    AlterPartitionPartitionResult {
        partition_index,
        error_code,
        ..AlterPartitionPartitionResult::default()
    }
}

#[cfg(test)]
mod tests;
