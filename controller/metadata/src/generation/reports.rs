//! Elects leaders from the logs that the brokers report after a recovery.
//!
//! The reports of all brokers are awaited, not only those of a partition's replicas: a reassignment
//! that the recovered metadata lacks may have moved the partition to any broker. A broker reports
//! only after it has applied an image in which the partition has no leader, so its log no longer
//! changes, except by the repair of a torn write.

use std::{collections::BTreeMap, sync::Arc};

use protocol::{
    BrokerEpoch, BrokerId, DirectoryId, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName,
    api::describe_replicas::EpochStart,
};

use super::{
    FoundRemoteLog,
    advance::sorted,
    log_choice::{LogPosition, best_rank},
};
use crate::{
    ClusterImage, Decision, LeaderRecoveryState, MetadataRecord, Partition, Settings,
    record::{LogComparison, PartitionChangeRecord, RecoveryRecord},
};

/// The limit on the elections of one decision. The next report continues with the rest.
pub(crate) const ELECTIONS_PER_DECISION_MAX: usize = 5000;

/// Kafka's internal topics. Clients cannot use their names, so their kept logs are always adopted.
pub(crate) const INTERNAL_TOPICS: [&str; 3] =
    ["__consumer_offsets", "__share_group_state", "__transaction_state"];

protocol::wire_struct! {
    /// One log of a broker.
    ReportedLog {
        topic: TopicName { 0.. },
        topic_id: TopicId { 0.. },
        partition: PartitionIndex { 0.. },
        directory: DirectoryId { 0.. },
        /// Whether the log is set aside, because the metadata does not assign it to the broker.
        is_kept: bool { 0.. },
        /// Null if the broker cannot read the log.
        position: Option<LogPosition> { 0.. },
        /// The partition's leader epoch when the position was taken; -1 for a kept log.
        leader_epoch: LeaderEpoch { 0.., tag 0 },
        /// The latest epochs that have records, oldest first.
        epochs: Vec<EpochStart> { 0.., tag 1 },
        /// The highest offset that the replica knows to be committed. It is beyond the log end
        /// offset if the replica has lost committed records.
        committed_end: Offset { 0.., tag 2 },
        /// Whether the log has batches after a torn write, which may still extend it beyond
        /// `position`.
        is_undecided: bool { 0.., tag 3 },
        /// Whether the replica has synced each record before acknowledging it, and knows of no loss
        /// since.
        is_synced: bool { 0.., tag 4 },
        log_start_offset: Offset { 0.., tag 5 },
        /// The base offset of the last batch, if its leader epoch may be damaged.
        unconfirmed_from: Option<Offset> { 0.., tag 6 },
    }
}

/// The latest report of each broker. Clones share the reports.
#[derive(Clone, Debug, Default)]
pub struct LogReports {
    logs: BTreeMap<BrokerId, (BrokerEpoch, Arc<[ReportedLog]>)>,
    remote_logs: BTreeMap<BrokerId, Arc<[FoundRemoteLog]>>,
}

impl LogReports {
    /// Replaces a broker's report, unless that is from a later registration.
    pub fn insert(&mut self, broker: BrokerId, epoch: BrokerEpoch, logs: Vec<ReportedLog>) {
        if self.logs.get(&broker).is_none_or(|(known, _)| *known <= epoch) {
            self.logs.insert(broker, (epoch, logs.into()));
        }
    }

    /// Replaces the remote logs that a broker has found in the bucket.
    pub fn insert_remote_logs(&mut self, broker: BrokerId, found: Vec<FoundRemoteLog>) {
        self.remote_logs.insert(broker, found.into());
    }

    pub(super) fn found_remote_logs(&self) -> impl Iterator<Item = FoundRemoteLog> {
        self.remote_logs.values().flat_map(|found| found.iter().copied())
    }

    /// The reports of the current registrations. A restart may have shortened a broker's logs.
    fn current<'a>(
        &'a self,
        image: &ClusterImage,
    ) -> impl Iterator<Item = (BrokerId, &'a [ReportedLog])> {
        self.logs.iter().filter_map(move |(id, (epoch, logs))| {
            let broker = image.brokers().get(*id).filter(|broker| broker.epoch == *epoch)?;
            let is_lost = !broker.is_active() && image.recovery().lost_brokers.contains(id);
            (!is_lost).then_some((*id, &**logs))
        })
    }
}

/// The logs of one partition, each with its broker.
pub(crate) type Holders<'a> = Vec<(BrokerId, &'a ReportedLog)>;

/// The current reports, by partition.
pub(crate) struct Survey<'a> {
    pub(super) reporters: Vec<BrokerId>,
    pub(crate) logs: BTreeMap<(TopicId, PartitionIndex), Holders<'a>>,
}

impl<'a> Survey<'a> {
    pub(crate) fn new(image: &ClusterImage, reports: &'a LogReports) -> Self {
        let mut survey = Self { reporters: Vec::new(), logs: BTreeMap::new() };
        let discarded = &image.recovery().discarded_topics;

        for (broker, logs) in reports.current(image) {
            survey.reporters.push(broker);
            for log in logs {
                if log.is_kept && discarded.contains(&log.topic_id) {
                    continue;
                }

                // Only a broker's first log of a partition counts.
                let holders = survey.logs.entry((log.topic_id, log.partition)).or_default();
                if holders.last().is_none_or(|(last, _)| *last != broker) {
                    holders.push((broker, log));
                }
            }
        }
        survey
    }

    /// The name of each topic that has kept logs.
    pub(super) fn kept_topics(&self) -> BTreeMap<TopicId, &'a TopicName> {
        let kept = self.logs.values().flatten().map(|(_, log)| *log).filter(|log| log.is_kept);
        kept.map(|log| (log.topic_id, &log.topic)).collect()
    }

    /// The reported partitions of a topic, in ascending order.
    pub(super) fn partitions_of(
        &self,
        id: TopicId,
    ) -> impl DoubleEndedIterator<Item = (PartitionIndex, &Holders<'a>)> {
        let range = (id, PartitionIndex(0))..=(id, PartitionIndex(i32::MAX));
        self.logs.range(range).map(|((_, index), holders)| (*index, holders))
    }
}

/// Why a partition cannot be elected although all brokers have reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Obstacle {
    NoLog,
    Unreadable(BrokerId),
    Undecided(BrokerId),
    Inactive(BrokerId),
}

impl ClusterImage {
    /// The brokers whose reports are missing. Nothing is elected or adopted without them.
    #[must_use]
    pub fn awaited_brokers(&self, reports: &LogReports) -> Vec<BrokerId> {
        let recovery = self.recovery();
        let reporters: Vec<_> = reports.current(self).map(|(id, _)| id).collect();
        let registered = self.brokers().iter().map(|broker| broker.id);
        let all = registered.chain(recovery.expected_brokers.iter().copied());
        sorted(all.filter(|id| !reporters.contains(id) && !recovery.lost_brokers.contains(id)))
    }

    /// The record by which a recovery that still needs reports awaits that of broker `id` after its
    /// unregistration. Only the operator's decision to give up on a broker ends the wait for it.
    pub(crate) fn recovery_expecting(&self, id: BrokerId) -> Option<RecoveryRecord> {
        let recovery = self.recovery();
        let mut partitions = self.topics().iter().flat_map(|topic| topic.partitions());
        let needs_reports = recovery.is_collecting
            || partitions.any(|(_, partition)| self.awaits_log_reports(partition));
        if !needs_reports || recovery.lost_brokers.contains(&id) {
            return None;
        }

        let expected_brokers = sorted(recovery.expected_brokers.iter().copied().chain([id]));
        Some(RecoveryRecord { expected_brokers, ..recovery.clone() })
    }

    /// Acts on the reports once they are complete: adopts the kept logs that certainly belong to
    /// the cluster, reserves the names of the others, and elects leaders.
    pub fn apply_log_reports(&self, reports: &LogReports, settings: &Settings) -> Decision<()> {
        if !self.generation().is_recovered() || !self.awaited_brokers(reports).is_empty() {
            return Decision::unchanged(());
        }

        let survey = Survey::new(self, reports);
        let mut records = Vec::new();

        // Adoptions are replayed on a copy of the image, so that the elections include them.
        let mut image = self.clone();
        let mut reserved = self.recovery().reserved_names.clone();
        for (id, name) in survey.kept_topics() {
            let existing = image.topics().get(name.as_str()).map(|topic| topic.id);
            let is_internal = INTERNAL_TOPICS.contains(&name.as_str())
                || (name.as_str() == crate::SCHEMAS_TOPIC && image.has_registry());

            // A topic never loses partitions, so further partitions with its id were created later.
            if existing == Some(id) || (existing.is_none() && is_internal) {
                let adoption = image.adoption(&survey, id, name).unwrap_or_default();
                for record in &adoption {
                    image.replay(record);
                }
                records.extend(adoption);
            } else if existing.is_none() {
                reserved.push(name.clone());
            }

            // The lost history may have undeleted the topic. It is not purged while its name is
            // reserved.
            let deleted = self.deleted_topics().by_id(id).filter(|topic| topic.is_restorable());
            reserved.extend(deleted.map(|topic| topic.name.clone()));
        }

        records.extend(image.resume_remote_logs(reports, settings));
        records.extend(image.elections(&survey, settings));

        let recovery = RecoveryRecord {
            is_collecting: false,
            expected_brokers: Vec::new(),
            reserved_names: sorted(reserved),
            ..self.recovery().clone()
        };
        if recovery != *self.recovery() {
            records.push(recovery.into());
        }
        Decision { records, response: () }
    }

    /// The records that elect a leader for each waiting partition that can have one.
    pub(super) fn elections(
        &self,
        survey: &Survey<'_>,
        settings: &Settings,
    ) -> Vec<MetadataRecord> {
        let elections = survey.logs.iter().filter_map(|((topic_id, index), holders)| {
            let topic = self.topics().by_id(*topic_id)?;
            let partition =
                topic.partition(*index).filter(|partition| self.awaits_log_reports(partition))?;
            let best = self.best_holders(partition, holders).ok()?;
            let change = PartitionChangeRecord {
                topic_id: *topic_id,
                partition: *index,
                ..Default::default()
            };

            // The bucket may have records that no log has: an empty log may replace the one from
            // which they were copied.
            let needs_bucket = self.remote_logs().active(*topic_id).is_some()
                && (partition.leader_recovery_state == LeaderRecoveryState::Recovering
                    || holders.iter().filter_map(|(_, log)| log.position).any(is_empty));
            let mut changes =
                election(change, partition, holders, &best, &survey.reporters, needs_bucket);

            let elected = changes.iter_mut().find(|change| change.leader.is_some())?;
            self.mark_if_lossy(elected, partition);

            // The new assignment and leader together may allow a reassignment to complete.
            let leader = changes.last()?.leader;
            let combined = PartitionChangeRecord { leader, ..changes.first()?.clone() };
            changes.extend(self.completion_after(&combined, settings));
            Some(changes)
        });

        elections.take(ELECTIONS_PER_DECISION_MAX).flatten().map(MetadataRecord::from).collect()
    }

    /// The active brokers that have the most complete log.
    pub(super) fn best_holders(
        &self,
        partition: &Partition,
        holders: &Holders<'_>,
    ) -> Result<Vec<BrokerId>, Obstacle> {
        // An unreadable log may be the best one, so it blocks the election unless its broker is
        // lost.
        let mut readable = Vec::new();
        for (id, log) in holders {
            let is_online =
                self.brokers().get(*id).is_some_and(|broker| broker.has_online(log.directory));
            match log.position.filter(|_| is_online) {
                Some(position) => readable.push((*id, position)),
                None if self.recovery().lost_brokers.contains(id) => {}
                None => return Err(Obstacle::Unreadable(*id)),
            }
        }

        // An undecided log may still grow beyond its reported end. Its broker decides once all
        // replicas have answered it, or else once there is a leader, so it is awaited only if all
        // can answer. A kept log outside the replicas is not open, and is never decided.
        let can_all_answer =
            partition.replicas.iter().all(|id| readable.iter().any(|(holder, _)| holder == id));
        let undecided = holders.iter().find(|(id, log)| {
            log.is_undecided
                && partition.replicas.contains(id)
                && !self.recovery().lost_brokers.contains(id)
        });
        if can_all_answer && let Some((id, _)) = undecided {
            return Err(Obstacle::Undecided(*id));
        }

        let positions: Vec<_> = readable.iter().map(|(_, position)| *position).collect();
        let rank = best_rank(&positions, partition.lossy_epoch).ok_or(Obstacle::NoLog)?;
        let best = readable.iter().filter(|(_, position)| position.rank() == rank);

        let (active, inactive): (Vec<_>, Vec<_>) =
            best.map(|(id, _)| *id).partition(|id| self.brokers().is_active(*id));
        match inactive.first() {
            Some(id) if active.is_empty() => Err(Obstacle::Inactive(*id)),
            _ => Ok(active),
        }
    }
}

fn is_empty(log: LogPosition) -> bool {
    log.log_end_offset == Offset(0)
}

/// The changes that make one of `best` the leader. `change` only names the partition. The election
/// is clean only if all replicas are among `reporters`. With `needs_bucket`, the leader starts in
/// the recovering state all the same, and compares its log with the bucket.
fn election(
    change: PartitionChangeRecord,
    partition: &Partition,
    holders: &Holders<'_>,
    best: &[BrokerId],
    reporters: &[BrokerId],
    needs_bucket: bool,
) -> Vec<PartitionChangeRecord> {
    let log_of =
        |id: BrokerId| holders.iter().find(|(holder, _)| *holder == id).map(|(_, log)| *log);
    let replicas = with_best_holders(partition, best, |id| log_of(id)?.position);
    let isr: Vec<_> = replicas.iter().copied().filter(|id| best.contains(id)).collect();
    let leader = isr.first().copied();

    // The directory in a report is more recent than the one in the recovered metadata.
    let directory = |id: &BrokerId| match log_of(*id).filter(|log| log.position.is_some()) {
        Some(log) => log.directory,
        None => partition.directory(*id).unwrap_or_default(),
    };
    let assign = |replicas: &[BrokerId]| PartitionChangeRecord {
        replicas: Some(replicas.to_vec()),
        directories: Some(replicas.iter().map(directory).collect()),
        ..change.clone()
    };

    // As in a reassignment, a replica is removed last, under a leader and in a new leader epoch.
    let vacant = partition.replicas.iter().filter(|id| !replicas.contains(id));
    let with_vacant: Vec<_> = replicas.iter().chain(vacant).copied().collect();
    let removal = if with_vacant == replicas {
        None
    } else {
        Some(PartitionChangeRecord { leader, ..assign(&replicas) })
    };

    // If the replicas have changed, a later reassignment has replaced the one in the metadata.
    let is_replaced = replicas != partition.replicas;
    let cleared =
        |ids: &[BrokerId]| if is_replaced && !ids.is_empty() { Some(Vec::new()) } else { None };
    let assignment = PartitionChangeRecord {
        adding_replicas: cleared(&partition.adding_replicas),
        removing_replicas: cleared(&partition.removing_replicas),
        previous_replicas: cleared(&partition.previous_replicas),
        empty_replicas: cleared(&partition.empty_replicas),
        ..assign(&with_vacant)
    };

    let is_known = |id: &BrokerId| {
        reporters.contains(id)
            && log_of(*id).is_none_or(|log| log.position.is_some() && !log.is_undecided)
    };
    let has_all_logs = replicas.iter().all(is_known);
    let mut changes = if has_all_logs && !needs_bucket {
        // The ISR comes first, so that the election counts as a clean one.
        let isr = PartitionChangeRecord { isr: Some(isr), ..assignment };
        vec![isr, PartitionChangeRecord { leader, ..change }]
    } else {
        // A lost replica may have had more records, which makes this an unclean election.
        let comparison = if has_all_logs { LogComparison::Complete } else { LogComparison::None };
        vec![PartitionChangeRecord {
            comparison,
            isr: Some(leader.into_iter().collect()),
            leader,
            leader_recovery_state: Some(LeaderRecoveryState::Recovering),
            ..assignment
        }]
    };
    changes.extend(removal);
    changes
}

/// The replicas, changed so that they include one of `best`.
///
/// The recovered metadata may lack a reassignment. A broker that it added then takes the place of a
/// replica that it removed, which is recognised by its empty log.
fn with_best_holders(
    partition: &Partition,
    best: &[BrokerId],
    position_of: impl Fn(BrokerId) -> Option<LogPosition>,
) -> Vec<BrokerId> {
    let mut replicas = partition.replicas.clone();
    let is_vacant = |id: BrokerId| !best.contains(&id) && position_of(id).is_some_and(is_empty);
    for holder in best.iter().filter(|id| !partition.replicas.contains(id)) {
        if let Some(vacant) = replicas.iter_mut().find(|id| is_vacant(**id)) {
            *vacant = *holder;
        }
    }

    // If there was no place to take, the replica set grows by one.
    if !replicas.iter().any(|id| best.contains(id)) {
        replicas.extend(best.first());
    }
    replicas
}
