//! CreatePartitions: increases the partition count of existing topics.

use std::collections::BTreeMap;

use protocol::{
    ErrorCode, PartitionIndex, TopicName,
    api::create_partitions::{
        CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopic,
        CreatePartitionsTopicResult,
    },
};

use super::{
    Decision, Refusal,
    new_partitions::{PARTITIONS_PER_REQUEST_MAX, reserve_partitions},
};
use crate::{
    ClusterImage, MetadataRecord, Topic, placement::ReplicaPlacer, record::PartitionRecord,
};

impl ClusterImage {
    /// Decides a CreatePartitions request. Each topic succeeds or fails on its own.
    pub fn create_partitions(
        &self,
        request: &CreatePartitionsRequest,
    ) -> Decision<CreatePartitionsResponse> {
        self.grow_topics(request, false)
    }

    /// Only its mirror or its restore may add partitions to a read-only topic.
    pub(super) fn grow_topics(
        &self,
        request: &CreatePartitionsRequest,
        is_by_mirror: bool,
    ) -> Decision<CreatePartitionsResponse> {
        let mut requested: BTreeMap<&TopicName, usize> = BTreeMap::new();
        for topic in &request.topics {
            *requested.entry(&topic.name).or_default() += 1;
        }
        let mut budget = PARTITIONS_PER_REQUEST_MAX;
        let mut placer = ReplicaPlacer::new(self);
        let mut decision = Decision::unchanged(CreatePartitionsResponse::default());
        for topic in &request.topics {
            // A duplicated topic name gets a single result.
            let created = match requested.remove(&topic.name) {
                None => continue,
                Some(1) => self.add_partitions(topic, &placer, &mut budget, is_by_mirror),
                Some(_) => Err(Refusal::new(ErrorCode::InvalidRequest, "Duplicate topic name.")),
            };
            let mut result = CreatePartitionsTopicResult {
                name: topic.name.clone(),
                ..CreatePartitionsTopicResult::default()
            };
            match created {
                Ok(_) if request.validate_only => {}
                Ok(records) => {
                    records
                        .iter()
                        .for_each(|partition| placer.record_placement(&partition.replicas));
                    decision.records.extend(records.into_iter().map(MetadataRecord::from));
                }
                Err(refusal) => {
                    result.error_code = refusal.error;
                    result.error_message = Some(refusal.message);
                }
            }
            decision.response.results.push(result);
        }
        decision
    }

    fn add_partitions(
        &self,
        request: &CreatePartitionsTopic,
        placer: &ReplicaPlacer,
        budget: &mut usize,
        is_by_mirror: bool,
    ) -> Result<Vec<PartitionRecord>, Refusal> {
        let Some(topic) = self.topics().get(request.name.as_str()) else {
            return Err(Refusal::new(
                ErrorCode::UnknownTopicOrPartition,
                "This server does not host this topic-partition.",
            ));
        };

        self.check_unused_by_registry(topic)?;
        if self.mirrors().is_restoring(topic.id) && !is_by_mirror {
            let message = format!(
                "Topic '{}' is being restored from a backup. Add the partitions afterwards.",
                topic.name
            );
            return Err(Refusal::new(ErrorCode::InvalidTopicException, message));
        }
        let mirrored = self.mirrors().topic(topic.id);
        if let Some(state) = mirrored.filter(|state| !state.is_stopped && !is_by_mirror) {
            let message = format!(
                "Topic '{}' is a read-only topic of mirror '{}'. Add the partitions in the source.",
                topic.name, state.mirror
            );
            return Err(Refusal::new(ErrorCode::InvalidTopicException, message));
        }

        let current =
            i32::try_from(topic.partition_count()).expect("the partition count fits in an i32");
        let additional = usize::try_from(i64::from(request.count) - i64::from(current));
        let Some(additional) = additional.ok().filter(|more| *more > 0) else {
            return Err(not_an_increase(topic, current, request.count));
        };
        self.check_no_kept_logs(&topic.name)?;
        reserve_partitions(budget, additional)?;

        let indexes = (current..request.count).map(PartitionIndex);
        let Some(assignments) = &request.assignments else {
            return self.place_additional(topic, placer, indexes);
        };
        if assignments.len() != additional {
            return Err(Refusal::new(
                ErrorCode::InvalidReplicaAssignment,
                format!(
                    "Attempted to add {additional} additional partition(s), but {}{} assignment(s) \
                     were specified.",
                    if assignments.len() < additional { "only " } else { "" },
                    assignments.len()
                ),
            ));
        }

        indexes
            .zip(assignments)
            .map(|(index, assignment)| {
                self.check_assignment(&assignment.broker_ids, replication_factor(topic))?;
                self.new_partition(topic.id, index, assignment.broker_ids.clone())
            })
            .collect()
    }

    /// Places the new partitions, continuing the rotation that started at the topic's partition 0.
    fn place_additional(
        &self,
        topic: &Topic,
        placer: &ReplicaPlacer,
        indexes: impl Iterator<Item = PartitionIndex>,
    ) -> Result<Vec<PartitionRecord>, Refusal> {
        let current = replication_factor(topic).expect("a topic has a partition");
        let replication_factor = match self.growth_target(topic) {
            Some(target) => current.max(target).min(self.usable_brokers()).max(1),
            None => current,
        };
        placer.check(replication_factor)?;
        let first = topic.partition(PartitionIndex(0)).map(|first| first.replicas[0]);
        let start = first.and_then(|leader| placer.position(leader));
        let start = start.unwrap_or_else(|| placer.start());
        indexes
            .map(|index| {
                let step = usize::try_from(index.0).expect("partitions are numbered from 0");
                let replicas = placer.replicas(start + step, replication_factor);
                self.new_partition(topic.id, index, replicas)
            })
            .collect()
    }
}

/// The replication factor of partition 0 or, while that is being reassigned, of its target.
fn replication_factor(topic: &Topic) -> Option<usize> {
    topic.partition(PartitionIndex(0)).map(|partition| partition.target_replicas().count())
}

fn not_an_increase(topic: &Topic, current: i32, count: i32) -> Refusal {
    let message = if count == current {
        format!("Topic already has {current} partition(s).")
    } else {
        format!(
            "The topic {} currently has {current} partition(s); {count} would not be an increase.",
            topic.name
        )
    };
    Refusal::new(ErrorCode::InvalidPartitions, message)
}

#[cfg(test)]
mod tests;
