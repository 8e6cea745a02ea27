//! AlterPartitionReassignments and ListPartitionReassignments (KIP-455). The steps of a single
//! reassignment are in `crate::reassignment`.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    BrokerId, ErrorCode, PartitionIndex, TopicName,
    api::{
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
            ReassignablePartition, ReassignablePartitionResponse, ReassignableTopicResponse,
        },
        list_partition_reassignments::{
            ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
            OngoingPartitionReassignment, OngoingTopicReassignment,
        },
    },
};

use super::{Decision, FullLogDirs, Refusal, Settings, new_partitions::PARTITIONS_PER_REQUEST_MAX};
use crate::{
    ClusterImage, DiskUsage, MetadataRecord, Partition, Topic, config::TopicConfig,
    election::ElectionTrigger, reassignment::Reassignment, record::PartitionChangeRecord,
};

mod targets;

use targets::TargetCheck;

impl ClusterImage {
    /// Decides an AlterPartitionReassignments request. Each partition succeeds or fails on its own,
    /// unless the request is atomic. A target that needs no copying takes effect at once.
    ///
    /// A topic that the request gives fewer replicas, or fewer racks, stops growing with the cluster.
    pub fn alter_partition_reassignments(
        &self,
        request: &AlterPartitionReassignmentsRequest,
        usage: &DiskUsage,
        full: &FullLogDirs,
        settings: &Settings,
    ) -> Decision<AlterPartitionReassignmentsResponse> {
        let mut decision = self.reassign_partitions(request, usage, full, settings);

        let mut lowered = BTreeMap::new();
        for (requested, results) in request.topics.iter().zip(&decision.response.responses) {
            let Some(topic) = self.topics().get(requested.name.as_str()) else { continue };
            let mut targets = requested.partitions.iter().zip(&results.partitions);
            if targets
                .any(|(target, result)| result.error_code.is_none() && self.lowers(topic, target))
            {
                lowered.insert(topic.id, topic.name.as_str());
            }
        }

        let fixed =
            lowered.into_iter().filter_map(|(id, name)| self.growth_record(name, id, false));
        decision.records.extend(fixed.map(MetadataRecord::from));
        decision
    }

    /// Whether the target has fewer replicas or racks than the partition, or than its current target. An adding
    /// replica whose broker is down or cordoned does not count: to drop it is no choice of a factor.
    fn lowers(&self, topic: &Topic, target: &ReassignablePartition) -> bool {
        let Some(partition) = topic.partition(target.partition_index) else { return false };
        let takes_replicas =
            |id: &BrokerId| self.brokers().is_active(*id) && !self.is_cordoned(*id);
        let is_lost = |id: &BrokerId| partition.adding_replicas.contains(id) && !takes_replicas(id);

        // In a move, the replica that was to leave takes the place of the lost one.
        let remaining = partition.replicas.iter().filter(|id| !is_lost(id)).count();
        let current = remaining.min(partition.target_replicas().count());
        let Some(replicas) = &target.replicas else { return false };

        // To leave a broker that is down or cordoned is no choice of racks.
        let kept = partition.target_replicas().filter(takes_replicas);
        replicas.len() < current
            || self.racks_of(replicas.iter().copied()).len() < self.racks_of(kept).len()
    }

    /// The reassignments of an operator, or of the controller itself.
    pub(crate) fn reassign_partitions(
        &self,
        request: &AlterPartitionReassignmentsRequest,
        usage: &DiskUsage,
        full: &FullLogDirs,
        settings: &Settings,
    ) -> Decision<AlterPartitionReassignmentsResponse> {
        let mut decision = Decision::unchanged(AlterPartitionReassignmentsResponse {
            allow_replication_factor_change: request.allow_replication_factor_change,
            ..AlterPartitionReassignmentsResponse::default()
        });
        if let Err(refusal) = check_size(request) {
            decision.response.error_code = refusal.error;
            decision.response.error_message = Some(refusal.message);
            return decision;
        }
        let duplicates = duplicates(request);
        let mut check = TargetCheck::new(self, request, usage, full);
        for requested in &request.topics {
            let name = &requested.name;
            let topic = self.topics().get(name.as_str());
            let topic = topic.map(|topic| (topic, self.topic_config(topic, settings)));
            let mut partitions = Vec::with_capacity(requested.partitions.len());
            for target in &requested.partitions {
                let index = target.partition_index;
                let changed = match &topic {
                    _ if duplicates.contains(&(name, index)) => Err(Refusal::new(
                        ErrorCode::InvalidRequest,
                        "The request names the partition more than once.",
                    )),
                    Some((topic, config)) => self.reassign(topic, config, target, &mut check),
                    None => Err(unknown(format!("Unable to find a topic named {name}."))),
                };
                let result = changed.map(|records| {
                    decision.records.extend(records.into_iter().map(MetadataRecord::from));
                });
                partitions.push(partition_response(index, result.err()));
            }
            let response = ReassignableTopicResponse { name: name.clone(), partitions };
            decision.response.responses.push(response);
        }
        if request.is_atomic {
            discard_if_any_is_refused(&mut decision);
        }
        decision
    }

    /// The records that start, change or cancel one partition's reassignment.
    fn reassign(
        &self,
        topic: &Topic,
        config: &TopicConfig,
        target: &ReassignablePartition,
        check: &mut TargetCheck<'_>,
    ) -> Result<Vec<PartitionChangeRecord>, Refusal> {
        let (topic_id, index) = (topic.id, target.partition_index);
        let partition = topic
            .partition(index)
            .ok_or_else(|| unknown(format!("Unable to find partition {}:{index}.", topic.name)))?;
        if self.awaits_log_reports(partition) {
            let message = "The partition has had no leader since the quorum was recovered.";
            return Err(Refusal::new(ErrorCode::LeaderNotAvailable, message));
        }
        let may_lead = |id| ElectionTrigger::Reevaluate.may_lead(self.brokers(), partition, id);
        let reassignment = Reassignment { topic_id, index, partition, config, may_lead: &may_lead };
        let Some(replicas) = &target.replicas else {
            return cancel(&reassignment).map(|record| vec![record]);
        };
        check.admit((topic_id, index), partition, replicas)?;
        let started = reassignment.start(replicas, |id| self.only_directory(id));
        let mut after = partition.clone();
        started.iter().for_each(|record| after.change(record));
        let completed = Reassignment { partition: &after, ..reassignment }.complete();
        Ok(started.into_iter().chain(completed).collect())
    }

    /// The record that completes a partition's reassignment, if `change` makes that possible.
    pub(crate) fn completion_after(
        &self,
        change: &PartitionChangeRecord,
        settings: &Settings,
    ) -> Option<PartitionChangeRecord> {
        let (topic, index) = (self.topics().by_id(change.topic_id)?, change.partition);
        let mut after = topic.partition(index).filter(|before| before.is_reassigning())?.clone();
        after.change(change);

        let config = &self.topic_config(topic, settings);
        let may_lead = &|id| ElectionTrigger::Reevaluate.may_lead(self.brokers(), &after, id);
        Reassignment { topic_id: topic.id, index, partition: &after, config, may_lead }.complete()
    }

    /// The partitions that are being reassigned, by topic name and index.
    pub fn reassigning_partitions(
        &self,
    ) -> impl Iterator<Item = (&Topic, PartitionIndex, &Partition)> {
        self.topics().iter().flat_map(|topic| {
            let moving = topic.partitions().filter(|(_, partition)| partition.is_reassigning());
            moving.map(move |(index, partition)| (topic, index, partition))
        })
    }

    /// Responds to a ListPartitionReassignments request. As in Kafka, unknown topics and partitions
    /// are left out.
    #[must_use]
    pub fn list_partition_reassignments(
        &self,
        request: &ListPartitionReassignmentsRequest,
    ) -> ListPartitionReassignmentsResponse {
        let mut requested: BTreeMap<&TopicName, BTreeSet<PartitionIndex>> = BTreeMap::new();
        for topic in request.topics.iter().flatten() {
            requested.entry(&topic.name).or_default().extend(&topic.partition_indexes);
        }
        let mut topics: BTreeMap<&TopicName, Vec<_>> = BTreeMap::new();
        for (topic, partition_index, partition) in self.reassigning_partitions() {
            let named = requested.get(&topic.name);
            if request.topics.is_none() || named.is_some_and(|of| of.contains(&partition_index)) {
                topics.entry(&topic.name).or_default().push(OngoingPartitionReassignment {
                    partition_index,
                    replicas: partition.replicas.clone(),
                    adding_replicas: partition.adding_replicas.clone(),
                    removing_replicas: partition.removing_replicas.clone(),
                });
            }
        }
        let topics = topics
            .into_iter()
            .map(|(name, partitions)| OngoingTopicReassignment { name: name.clone(), partitions });
        ListPartitionReassignmentsResponse { topics: topics.collect(), ..Default::default() }
    }
}

fn cancel(reassignment: &Reassignment<'_>) -> Result<PartitionChangeRecord, Refusal> {
    if !reassignment.partition.is_reassigning() {
        let message = "No partition reassignment is in progress.";
        return Err(Refusal::new(ErrorCode::NoReassignmentInProgress, message));
    }
    reassignment.cancel().map_err(|needed| {
        let needed: Vec<_> = needed.iter().map(BrokerId::to_string).collect();
        Refusal::new(
            ErrorCode::InvalidReplicaAssignment,
            format!(
                "Unable to cancel the reassignment: too few of the original replicas are in sync, \
                 and the partition relies on the added replica(s) {}. Retry when the original \
                 replicas are back in the ISR, or set another target.",
                needed.join(",")
            ),
        )
    })
}

fn check_size(request: &AlterPartitionReassignmentsRequest) -> Result<(), Refusal> {
    let count: usize = request.topics.iter().map(|topic| topic.partitions.len()).sum();
    if count <= PARTITIONS_PER_REQUEST_MAX {
        return Ok(());
    }
    Err(Refusal::new(
        ErrorCode::PolicyViolation,
        format!(
            "Excessively large number of partitions per request: {count} exceeds the limit of \
             {PARTITIONS_PER_REQUEST_MAX}."
        ),
    ))
}

/// The partitions that the request names more than once.
fn duplicates(
    request: &AlterPartitionReassignmentsRequest,
) -> BTreeSet<(&TopicName, PartitionIndex)> {
    let named = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |partition| (&topic.name, partition.partition_index))
    });
    let mut seen = BTreeSet::new();
    named.filter(|partition| !seen.insert(*partition)).collect()
}

fn discard_if_any_is_refused(decision: &mut Decision<AlterPartitionReassignmentsResponse>) {
    let topics = decision.response.responses.iter_mut();
    let (accepted, refused): (Vec<_>, Vec<_>) = topics
        .flat_map(|topic| &mut topic.partitions)
        .partition(|result| result.error_code.is_none());
    if refused.is_empty() {
        return;
    }
    decision.records.clear();
    for result in accepted {
        result.error_code = ErrorCode::OperationNotAttempted;
        result.error_message = Some("Another partition of the request was refused.".to_owned());
    }
}

fn unknown(message: String) -> Refusal {
    Refusal::new(ErrorCode::UnknownTopicOrPartition, message)
}

fn partition_response(
    partition_index: PartitionIndex,
    refusal: Option<Refusal>,
) -> ReassignablePartitionResponse {
    let (error_code, error_message) = match refusal {
        None => (ErrorCode::None, None),
        Some(refusal) => (refusal.error, Some(refusal.message)),
    };
    ReassignablePartitionResponse { partition_index, error_code, error_message }
}

#[cfg(test)]
mod tests;
