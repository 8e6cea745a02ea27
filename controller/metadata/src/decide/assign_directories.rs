//! AssignReplicasToDirs: a broker reports which log directory holds each of its replicas (KIP-858).

use std::collections::BTreeMap;

use protocol::{
    BrokerEpoch, BrokerId, DirectoryId, ErrorCode, PartitionIndex, TopicId,
    api::assign_replicas_to_dirs::{
        AssignReplicasToDirsRequest, AssignReplicasToDirsResponse, AssignedDirectory,
        AssignedDirectoryResult, AssignedPartitionResult, AssignedTopic, AssignedTopicResult,
    },
};

use super::{Decision, Settings};
use crate::{
    BrokerRegistration, ClusterImage, MetadataRecord, Partition, election::ElectionTrigger,
    record::PartitionChangeRecord,
};

type Replica = (TopicId, PartitionIndex);

impl ClusterImage {
    /// Decides an AssignReplicasToDirs request with [`ClusterImage::assign_directories`]. If a
    /// replica is listed twice, the last assignment wins.
    pub fn assign_replicas_to_dirs(
        &self,
        request: &AssignReplicasToDirsRequest,
        settings: &Settings,
    ) -> Decision<AssignReplicasToDirsResponse> {
        let directories: BTreeMap<Replica, DirectoryId> =
            request.directories.iter().flat_map(replicas).collect();
        let (id, epoch) = (request.broker_id, request.broker_epoch);
        let Decision { records, response } =
            self.assign_directories(id, epoch, &directories, settings);
        let response = match response {
            Err(error_code) => AssignReplicasToDirsResponse { error_code, ..Default::default() },
            Ok(responses) => {
                let responses = directories.into_keys().zip(responses).collect();
                let directories =
                    request.directories.iter().map(|dir| directory_result(dir, &responses));
                AssignReplicasToDirsResponse {
                    directories: directories.collect(),
                    ..Default::default()
                }
            }
        };
        Decision { records, response }
    }

    /// Records the directories of a broker's replicas, so that a directory failure affects only the
    /// replicas in it. Returns one error code per replica, in map order.
    ///
    /// # Errors
    /// `STALE_BROKER_EPOCH` for the whole request if the broker is not registered with that epoch.
    pub fn assign_directories(
        &self,
        id: BrokerId,
        epoch: BrokerEpoch,
        directories: &BTreeMap<(TopicId, PartitionIndex), DirectoryId>,
        settings: &Settings,
    ) -> Decision<Result<Vec<ErrorCode>, ErrorCode>> {
        let broker = match self.check_broker_epoch(id, epoch) {
            Ok(broker) => broker,
            Err(error_code) => return Decision::unchanged(Err(error_code)),
        };
        let mut records = Vec::new();
        let mut responses = Vec::with_capacity(directories.len());
        for ((topic_id, index), directory) in directories {
            let response = match self.directory_change(broker, *topic_id, *index, *directory) {
                Ok(change) => {
                    records.extend(change.map(MetadataRecord::from));
                    ErrorCode::None
                }
                Err(error_code) => error_code,
            };
            responses.push(response);
        }
        if !records.is_empty() {
            let mut after = self.clone();
            records.iter().for_each(|record| after.replay(record));
            // A replica that moved out of an offline directory may now lead. A replica assigned to
            // a directory that has already failed goes offline.
            let offline = directories.values().filter(|dir| !broker.has_online(**dir)).copied();
            let triggers = [
                ElectionTrigger::DirectoriesLost(id, offline.collect()),
                ElectionTrigger::Reevaluate,
            ];
            records.extend(after.partition_changes_in_order(&triggers, settings));
        }
        Decision { records, response: Ok(responses) }
    }

    /// Whether another complete replica could lead, if the leader reported its directory as lost.
    #[must_use]
    pub fn has_successor(&self, partition: &Partition) -> bool {
        partition.replicas.iter().copied().any(|id| {
            partition.leader != Some(id)
                && partition.is_electable(id)
                && !partition.is_damaged(id)
                && self.may_lead(partition, id)
        })
    }

    /// The record that assigns a replica to `directory`, or `None` if it is already there.
    fn directory_change(
        &self,
        broker: &BrokerRegistration,
        topic_id: TopicId,
        index: PartitionIndex,
        directory: DirectoryId,
    ) -> Result<Option<PartitionChangeRecord>, ErrorCode> {
        let topic = self.topics().by_id(topic_id).ok_or(ErrorCode::UnknownTopicId)?;
        let partition = topic.partition(index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let current = partition.directory(broker.id).ok_or(ErrorCode::NotLeaderOrFollower)?;
        if current == directory {
            return Ok(None);
        }
        // A replica that leaves an offline directory was not moved: it restarts with an empty log.
        // A replica marked `LOST` only failed to open and may still have its log, unless its broker
        // first resets it to unassigned (zero).
        let is_lost = match current {
            DirectoryId::LOST => directory == DirectoryId::ZERO,
            _ => !broker.has_online(current),
        };
        let is_lost = is_lost && !self.awaits_log_reports(partition);
        let elr = &partition.elr;
        let empty = || [without(&partition.empty_replicas, broker.id), vec![broker.id]].concat();
        Ok(Some(PartitionChangeRecord {
            topic_id,
            partition: index,
            replicas: Some(partition.replicas.clone()),
            directories: Some(with_directory(partition, broker.id, directory)),
            elr: (is_lost && elr.contains(&broker.id)).then(|| without(elr, broker.id)),
            last_known_elr: if is_lost { successor_order(partition, broker.id) } else { None },
            empty_replicas: is_lost.then(empty),
            ..PartitionChangeRecord::default()
        }))
    }
}

/// The new `last_known_elr` after replica `lost` restarts with an empty log: the previous
/// candidates first and `lost` last, because followers would truncate to an empty leader's log.
/// Replicas that were emptied earlier come just before it. `None` if the partition has a leader.
fn successor_order(partition: &Partition, lost: BrokerId) -> Option<Vec<BrokerId>> {
    let Partition { leader, isr, elr, last_known_elr, .. } = partition;
    if leader.is_some() {
        return None;
    }
    let complete = without(&[&isr[..], elr].concat(), lost);
    let mut successors = without(last_known_elr, lost);
    let others = partition.replicas_with_empty_last().filter(|id| *id != lost);
    for next in complete.into_iter().chain(others).chain([lost]) {
        if !successors.contains(&next) {
            successors.push(next);
        }
    }
    Some(successors)
}

fn without(ids: &[BrokerId], lost: BrokerId) -> Vec<BrokerId> {
    ids.iter().copied().filter(|id| *id != lost).collect()
}

fn replicas(directory: &AssignedDirectory) -> impl Iterator<Item = (Replica, DirectoryId)> {
    directory.topics.iter().flat_map(|topic| {
        let replica = |index| ((topic.topic_id, index), directory.id);
        topic.partitions.iter().map(move |partition| replica(partition.partition_index))
    })
}

fn directory_result(
    directory: &AssignedDirectory,
    responses: &BTreeMap<Replica, ErrorCode>,
) -> AssignedDirectoryResult {
    let topic = |topic: &AssignedTopic| {
        let indexes = topic.partitions.iter().map(|partition| partition.partition_index);
        let partitions = indexes.map(|partition_index| AssignedPartitionResult {
            partition_index,
            error_code: responses[&(topic.topic_id, partition_index)],
        });
        AssignedTopicResult { topic_id: topic.topic_id, partitions: partitions.collect() }
    };
    AssignedDirectoryResult {
        id: directory.id,
        topics: directory.topics.iter().map(topic).collect(),
    }
}

/// The partition's directories, with that of broker `id` replaced.
fn with_directory(partition: &Partition, id: BrokerId, directory: DirectoryId) -> Vec<DirectoryId> {
    let pairs = partition.replicas.iter().zip(&partition.directories);
    pairs.map(|(replica, current)| if *replica == id { directory } else { *current }).collect()
}

#[cfg(test)]
mod tests;
