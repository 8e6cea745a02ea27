//! Elections that compare logs, when no available replica is known to be complete (KIP-966's
//! unclean recovery).
//!
//! Every replica of a partition without a leader reports the end of its log. A report counts only
//! for the leader epoch and the broker registration in which it was taken, so the log has not
//! changed since.
//!
//! | ISR and ELR | unclean election | awaited |
//! |---|---|---|
//! | empty | disabled | all replicas |
//! | not empty | disabled | a member |
//! | any | enabled | the available replicas, briefly; see [`ElectionTimers`] |
//!
//! A missing replica may have the only copy of a committed record, so no timeout ends the wait for
//! it. Only an unclean election does, which the topic allows or an operator requests.
//!
//! In a synced topic, a crash loses no acknowledged record. A replica that left the ELR only
//! because it crashed then proves that the best reported log is complete, and no other replica is
//! awaited. Its disk may have been rolled back, so the missing replica later sets aside the records
//! that it truncates; see [`Partition::early_election_epoch`].
//!
//! After an undelete, an empty log may be one that its broker has erased from the trash. It then
//! proves nothing.

mod timers;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use protocol::{
    BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicId, api::describe_replicas::EpochStart, bug,
};

pub use self::timers::ElectionTimers;
use crate::{
    ClusterImage, Decision, LeaderRecoveryState, MetadataRecord, Partition, Settings,
    config::TopicConfig,
    election::{Election, ElectionTrigger},
    generation::{
        LogPosition, LogReports, ReportedLog,
        log_choice::best_rank,
        reports::{ELECTIONS_PER_DECISION_MAX, Survey},
    },
    record::{DamageKind, LogComparison, PartitionChangeRecord},
};

/// An unclean election that waits for the report of an available replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ElectionWait {
    /// The partition's topic.
    pub topic_id: TopicId,
    /// The partition's index.
    pub partition: PartitionIndex,
    /// The leader epoch in which the partition has no leader.
    pub leader_epoch: LeaderEpoch,
}

/// One replica's report.
#[derive(Clone, Copy, Debug)]
pub struct ReplicaLog<'a> {
    /// The replica.
    pub broker: BrokerId,
    /// The end of its log.
    pub position: LogPosition,
    /// The latest epochs that have records, oldest first.
    pub epochs: &'a [EpochStart],
    /// The base offset of the last batch, if its leader epoch may be damaged.
    pub unconfirmed_from: Option<Offset>,
}

/// A log has uncommitted records of a later epoch where a former ELR member has other records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Conflict {
    Certain,
    /// The two logs may have the same batch, with a damaged leader epoch in one of them. A third
    /// log may show in which.
    InDoubt,
}

/// The replica that a comparison of the logs has chosen.
#[derive(Clone, Copy, Debug)]
struct Winner {
    leader: BrokerId,
    comparison: LogComparison,
}

impl ReplicaLog<'_> {
    /// Whether this log has all records that are committed in `other`, as far as their epochs show.
    fn has_committed_of(&self, other: &Self) -> bool {
        // Logs of equal rank have the same records.
        if self.position.rank() == other.position.rank() {
            return true;
        }

        // Otherwise both must have the last committed record, in the same leader epoch.
        let committed_end = other.position.high_watermark;
        self.position.log_end_offset >= committed_end
            && self
                .epoch_before(committed_end)
                .is_some_and(|epoch| Some(epoch) == other.epoch_before(committed_end))
    }

    /// The leader epoch of the last record before `end`, if the report reaches back that far.
    fn epoch_before(&self, end: Offset) -> Option<LeaderEpoch> {
        self.epochs.iter().rfind(|start| start.start_offset < end).map(|start| start.epoch)
    }

    /// Whether the epochs show that the two logs have different records at the same offset.
    fn diverges_from(&self, other: &Self) -> bool {
        let end = self.position.log_end_offset.min(other.position.log_end_offset);
        let epochs = self.epoch_before(end).zip(other.epoch_before(end));
        epochs.is_some_and(|(own, others)| own != others)
    }

    /// This log's first epoch after the last one of `complete`, if it is uncommitted and starts at
    /// an offset where `complete` has other records.
    ///
    /// Such an epoch may give this log the highest rank, and a stale high watermark in `complete`
    /// cannot reveal the conflict.
    fn conflicting_epoch(&self, complete: &Self) -> Option<&EpochStart> {
        let LogPosition { last_epoch, log_end_offset, .. } = complete.position;
        let later = self.epochs.iter().find(|start| start.epoch > last_epoch)?;

        // An epoch that starts below this log's high watermark is committed. In that case
        // `complete` was restored from a copy that predates it.
        let has_records = last_epoch >= LeaderEpoch(0);
        let uncommitted_overlap = self.position.high_watermark..log_end_offset;
        if has_records && uncommitted_overlap.contains(&later.start_offset) {
            Some(later)
        } else {
            None
        }
    }

    /// Whether the leader epoch of the record at `offset` is known to be undamaged.
    fn confirms_epoch_at(&self, offset: Offset) -> bool {
        self.unconfirmed_from.is_none_or(|from| offset < from) || bug!(ElectionTrustsLastBatchEpoch)
    }
}

impl Partition {
    /// The replica with the most complete of these logs. Among equal logs, one without damage wins,
    /// and then the first in the assignment.
    #[must_use]
    pub fn most_complete(&self, logs: &[ReplicaLog<'_>]) -> Option<BrokerId> {
        self.best_logs(logs).first().copied()
    }

    /// The replicas with the most complete log, in the order of preference.
    fn best_logs(&self, logs: &[ReplicaLog<'_>]) -> Vec<BrokerId> {
        // The log with the lowest last epoch conflicts with none, so there is a candidate.
        let candidates: Vec<_> =
            logs.iter().filter(|log| self.conflicts(log, logs).next().is_none()).collect();

        let positions: Vec<_> = candidates.iter().map(|log| log.position).collect();
        let rank = best_rank(&positions, self.lossy_epoch);
        let best = candidates.iter().filter(|log| Some(log.position.rank()) == rank);

        let mut best: Vec<_> = best.map(|log| log.broker).collect();
        best.sort_by_key(|id| {
            let preference = self.replicas.iter().position(|replica| replica == id);
            (self.is_damaged(*id), preference)
        });
        best
    }

    /// The conflicts of `log` with the former ELR members among `logs`.
    ///
    /// If `log` is a former member too, either may lead, so a leader epoch that may be damaged
    /// yields to a confirmed one. A stale log has no such benefit: it may really lack a committed
    /// batch.
    fn conflicts(
        &self,
        log: &ReplicaLog<'_>,
        logs: &[ReplicaLog<'_>],
    ) -> impl Iterator<Item = Conflict> {
        let was_complete = |report: &ReplicaLog<'_>| self.former_elr.contains(&report.broker);
        // A log that has lost its end may be an older copy.
        let may_be_stale = !was_complete(log) || self.has_damage(log.broker, DamageKind::LostTail);

        logs.iter().filter(move |other| was_complete(other)).filter_map(move |complete| {
            let later = log.conflicting_epoch(complete)?;
            if complete.confirms_epoch_at(later.start_offset) || may_be_stale {
                return Some(Conflict::Certain);
            }

            // The epoch in `complete` may be damaged. The later epoch stands if this log's own
            // files or a third log confirm it.
            let is_confirmed = log.confirms_epoch_at(later.start_offset)
                || logs
                    .iter()
                    .any(|other| other.broker != log.broker && other.epochs.contains(later));
            if is_confirmed { None } else { Some(Conflict::InDoubt) }
        })
    }
}

/// The current reports of one partition's replicas.
pub(crate) struct Reports<'a> {
    /// The logs that their brokers could read.
    logs: Vec<ReplicaLog<'a>>,
    /// All reports, including those of unreadable logs.
    reported: BTreeMap<BrokerId, &'a ReportedLog>,
    /// The highest offset that any reporting replica knows to be committed.
    committed_end: Offset,
}

/// The evidence that the logs of an undeleted partition have survived the trash.
#[derive(Clone, Copy, Debug, Default)]
struct Erasures {
    /// Whether some reported log is empty.
    has_empty_log: bool,
    /// Whether a log has records although those of all former ELR members are empty.
    lacks_complete_log: bool,
}

impl<'a> Reports<'a> {
    pub(crate) fn of(
        survey: &Survey<'a>,
        key: (TopicId, PartitionIndex),
        partition: &Partition,
    ) -> Self {
        // A log may have changed since a report from an earlier leader epoch.
        let is_current = |id: &BrokerId, log: &ReportedLog| {
            partition.replicas.contains(id) && log.leader_epoch == partition.leader_epoch
        };
        let current =
            || survey.logs.get(&key).into_iter().flatten().filter(|(id, log)| is_current(id, log));

        let logs = current().filter_map(|(broker, log)| {
            let ReportedLog { position, ref epochs, unconfirmed_from, .. } = **log;
            Some(ReplicaLog { broker: *broker, position: position?, epochs, unconfirmed_from })
        });
        let committed_end = current().map(|(_, log)| log.committed_end).max().unwrap_or_default();
        Self { logs: logs.collect(), reported: current().copied().collect(), committed_end }
    }

    fn of_replica(&self, id: BrokerId) -> Option<&ReplicaLog<'a>> {
        self.logs.iter().find(|log| log.broker == id)
    }

    /// The available replica with the most complete log.
    pub(crate) fn best_available(
        &self,
        image: &ClusterImage,
        partition: &Partition,
    ) -> Option<BrokerId> {
        let available = self.logs.iter().filter(|log| image.may_lead(partition, log.broker));
        partition.most_complete(&available.copied().collect::<Vec<_>>())
    }

    /// An available replica whose log is the most complete of all reported logs. Among equals, a
    /// damaged replica comes last, and before it one that has missed a DeleteRecords.
    fn best(&self, image: &ClusterImage, partition: &Partition) -> Option<BrokerId> {
        let best =
            partition.best_logs(&self.logs).into_iter().filter(|id| image.may_lead(partition, *id));
        best.min_by_key(|id| {
            (partition.is_damaged(*id), Reverse(self.reported[id].log_start_offset))
        })
    }

    /// Whether `leader` has every record that a reporting replica knows to be committed.
    ///
    /// If not, its election is recorded as lossy. A follower that refuses to truncate committed
    /// records then gives them up.
    fn has_all_committed(&self, partition: &Partition, leader: BrokerId) -> bool {
        let Some(log) = self.of_replica(leader) else { return false };
        let mut refusing_followers = self
            .logs
            .iter()
            .filter(|other| partition.has_damage(other.broker, DamageKind::MissingOnLeader));

        log.position.log_end_offset >= self.committed_end
            && refusing_followers.all(|follower| log.has_committed_of(follower))
            && !self.reverts_lossy_election(partition, log)
    }

    /// Whether `log` has records that a lossy or an early election gave up, where the replicas that
    /// were complete since have others. Both may have been committed, so either choice is lossy.
    fn reverts_lossy_election(&self, partition: &Partition, log: &ReplicaLog<'_>) -> bool {
        let mut complete_logs = partition.formerly_complete().filter_map(|id| self.of_replica(id));

        log.position.last_epoch < partition.set_aside_before()
            && partition.formerly_complete().all(|id| id != log.broker)
            && complete_logs.any(|complete| log.diverges_from(complete))
    }

    /// Whether a replica has synced every record that it acknowledged, and knows of no loss since.
    fn is_synced(&self, partition: &Partition, id: BrokerId) -> bool {
        self.reported.get(&id).is_some_and(|report| report.is_synced && !report.is_undecided)
            && !partition.is_damaged(id)
    }

    /// A replica that must have all committed records, although another replica has not reported.
    /// The proof is a former ELR member that has synced every record that it acknowledged.
    fn best_of_synced(
        &self,
        image: &ClusterImage,
        partition: &Partition,
        config: &TopicConfig,
    ) -> Option<BrokerId> {
        let mut conflicts = self.logs.iter().flat_map(|log| partition.conflicts(log, &self.logs));

        // With fewer replicas missing than the minimum ISR, each committed record has reached a
        // replica that has reported. With none missing, `best_of_all` decides.
        let missing = partition.replicas.len() - self.logs.len();
        let is_certain = partition.is_protected()
            && (1..partition.effective_min_insync_replicas(config)).contains(&missing)
            && self.covers_available(image, partition)
            && partition.former_elr.iter().any(|id| self.is_synced(partition, *id))
            && conflicts.all(|conflict| conflict != Conflict::InDoubt);

        self.best(image, partition).filter(|id| {
            is_certain && !partition.is_electable(*id) && self.has_all_committed(partition, *id)
        })
    }

    fn erasures(&self, partition: &Partition) -> Erasures {
        let has_records = |log: &ReplicaLog<'_>| log.position.log_end_offset > Offset(0);
        let has_complete_log =
            partition.former_elr.iter().any(|id| self.of_replica(*id).is_some_and(has_records));

        Erasures {
            has_empty_log: !self.logs.iter().all(has_records),
            lacks_complete_log: !has_complete_log && self.logs.iter().any(has_records),
        }
    }

    /// Whether all available replicas have reported.
    fn covers_available(&self, image: &ClusterImage, partition: &Partition) -> bool {
        let mut available = partition.replicas.iter().filter(|id| image.may_lead(partition, **id));
        available.all(|id| self.of_replica(*id).is_some())
    }

    /// The winner, if every replica has reported and one with the most complete log is available.
    fn best_of_all(&self, image: &ClusterImage, partition: &Partition) -> Option<Winner> {
        let is_skipped = |id: BrokerId| {
            (bug!(ElectionSkipsUnregisteredBroker) && image.brokers().get(id).is_none())
                || (bug!(ElectionSkipsFencedBroker) && !image.brokers().is_active(id))
        };
        let is_awaited = |id: &BrokerId| self.of_replica(*id).is_none() && !is_skipped(*id);

        // An undecided log may still grow beyond its reported end.
        let has_undecided = self.reported.values().any(|report| report.is_undecided);
        if has_undecided || partition.replicas.iter().any(is_awaited) {
            return None;
        }

        let leader = self.best(image, partition)?;
        let is_complete = self.logs.len() == partition.replicas.len()
            && self.has_all_committed(partition, leader);
        let comparison =
            if is_complete { LogComparison::Complete } else { LogComparison::Incomplete };
        Some(Winner { leader, comparison })
    }
}

impl ClusterImage {
    pub(crate) fn may_lead(&self, partition: &Partition, id: BrokerId) -> bool {
        ElectionTrigger::Reevaluate.may_lead(self.brokers(), partition, id)
    }

    /// The leaderless partitions in the survey, except those that wait for their first leader after
    /// a disaster recovery.
    fn leaderless<'a>(
        &'a self,
        survey: &'a Survey<'_>,
    ) -> impl Iterator<Item = ((TopicId, PartitionIndex), &'a Partition)> {
        survey.logs.keys().filter_map(|&(topic_id, index)| {
            let partition = self.topics().partition(topic_id, index)?;
            let needs_election = partition.leader.is_none() && !self.awaits_log_reports(partition);
            needs_election.then_some(((topic_id, index), partition))
        })
    }

    /// Elects the leaders that the reports determine, and those of the `overdue` elections. The
    /// response has the unclean elections that still wait.
    pub fn elect_from_reports(
        &self,
        reports: &LogReports,
        overdue: &BTreeSet<ElectionWait>,
        settings: &Settings,
    ) -> Decision<BTreeSet<ElectionWait>> {
        let survey = Survey::new(self, reports);
        let mut decision = Decision::unchanged(BTreeSet::new());

        for (key @ (topic_id, index), partition) in self.leaderless(&survey) {
            let Some(topic) = self.topics().by_id(topic_id) else { continue };
            let config = self.topic_config(topic, settings);
            let reports = Reports::of(&survey, key, partition);
            let erasures = if self.awaits_restored_logs(key) {
                reports.erasures(partition)
            } else {
                Erasures::default()
            };

            // A replica that is provably complete need not wait for the missing reports.
            if !erasures.has_empty_log
                && let Some(complete) = reports.best_of_synced(self, partition, &config)
            {
                if decision.records.len() < ELECTIONS_PER_DECISION_MAX {
                    let changes = self.elect_as_eligible(key, partition, &config, complete);
                    decision.records.extend(changes.into_iter().map(MetadataRecord::from));
                }
                continue;
            }

            // A full comparison counts only if there is no ISR or ELR member to wait for.
            let best_of_all = reports
                .best_of_all(self, partition)
                .filter(|_| partition.has_no_complete_replica());
            let winner = match best_of_all {
                Some(winner) if bug!(ElectionIgnoresLogs) => {
                    let last_known = partition.last_known_elr.first().copied();
                    let available = last_known.filter(|id| self.may_lead(partition, *id));
                    available.map(|leader| Winner { leader, ..winner })
                }
                Some(winner) if erasures.lacks_complete_log => {
                    Some(Winner { comparison: LogComparison::Incomplete, ..winner })
                }
                Some(winner) => Some(winner),
                None if config.unclean_leader_election_enable => {
                    let leader_epoch = partition.leader_epoch;
                    let wait = ElectionWait { topic_id, partition: index, leader_epoch };
                    if !reports.covers_available(self, partition) && !overdue.contains(&wait) {
                        decision.response.insert(wait);
                        continue;
                    }

                    let best = reports.best_available(self, partition);
                    best.map(|leader| Winner { leader, comparison: LogComparison::None })
                }
                None => None,
            };

            if let Some(Winner { leader, comparison }) = winner
                && decision.records.len() < ELECTIONS_PER_DECISION_MAX
                && let Some(mut record) =
                    self.elect_incomplete(key, partition, &config, leader, comparison)
            {
                record.is_lossless = comparison == LogComparison::Complete
                    && self.has_intact_log(key, partition, &reports);

                // The election may allow a reassignment to complete.
                let completion = self.completion_after(&record, settings);
                decision.records.push(record.into());
                decision.records.extend(completion.map(MetadataRecord::from));
            }
        }
        decision
    }

    /// Whether a former ELR member has lost none of its records: it syncs them before it acknowledges
    /// them, or it left the ELR for the topic's deletion, and not for a crash.
    fn has_intact_log(
        &self,
        key: (TopicId, PartitionIndex),
        partition: &Partition,
        reports: &Reports<'_>,
    ) -> bool {
        let is_undeleted = self.awaits_restored_logs(key);
        partition.former_elr.iter().any(|id| {
            self.has_original_log(partition, *id)
                && (is_undeleted || reports.is_synced(partition, *id))
        })
    }

    /// Whether a replica's log is neither a new, empty one, nor known to have lost its end.
    fn has_original_log(&self, partition: &Partition, id: BrokerId) -> bool {
        // A broker may report the empty log on a new disk before it assigns the replica to that
        // disk, which marks the replica as empty.
        let place = self.brokers().get(id).zip(partition.directory(id));
        place.is_some_and(|(broker, directory)| broker.has_online(directory))
            && !partition.empty_replicas.contains(&id)
            && !partition.has_damage(id, DamageKind::LostTail)
    }

    /// Returns a complete replica to the ELR, and holds an ordinary election.
    fn elect_as_eligible(
        &self,
        (topic_id, index): (TopicId, PartitionIndex),
        partition: &Partition,
        config: &TopicConfig,
        complete: BrokerId,
    ) -> Vec<PartitionChangeRecord> {
        let elr = BTreeSet::from_iter(partition.elr.iter().copied().chain([complete]));
        let next_epoch = LeaderEpoch(partition.leader_epoch.0 + 1);
        let record = PartitionChangeRecord {
            topic_id,
            partition: index,
            elr: Some(Vec::from_iter(elr)),
            early_election_epoch: Some(next_epoch),
            ..Default::default()
        };
        let mut after = partition.clone();
        after.change(&record);

        let trigger = ElectionTrigger::Reevaluate;
        let mut records = vec![record];
        records.extend(self.changes_of(topic_id, index, &after, config, &trigger));
        records
    }

    /// Whether an available replica of a partition without a leader has not reported its log yet.
    #[must_use]
    pub fn lacks_reports_of_available_replicas(&self, reports: &LogReports) -> bool {
        let survey = Survey::new(self, reports);

        self.topics().iter().any(|topic| {
            let mut leaderless =
                topic.partitions().filter(|(_, partition)| partition.leader.is_none());
            leaderless.any(|(index, partition)| {
                let reports = Reports::of(&survey, (topic.id, index), partition);
                !reports.covers_available(self, partition)
            })
        })
    }

    /// The record that makes a replica outside the ISR and the ELR the leader.
    pub(crate) fn elect_incomplete(
        &self,
        (topic_id, index): (TopicId, PartitionIndex),
        partition: &Partition,
        config: &TopicConfig,
        leader: BrokerId,
        comparison: LogComparison,
    ) -> Option<PartitionChangeRecord> {
        // An unclean election with `leader` as its only candidate yields the new ISR and ELR.
        let is_leader = |id| id == leader;
        let election = Election { unclean: true, ..Election::new(partition, config, &is_leader) };
        let mut outcome = election.elect_leader(partition.isr.clone(), None);

        let is_complete = comparison == LogComparison::Complete;
        if is_complete {
            let has_log = |id: BrokerId| self.has_original_log(partition, id);

            // Only the leader that copied a segment is sure to have synced it.
            let former_elr = &partition.former_elr;
            let has_tiered_records = !former_elr.is_empty()
                && former_elr.iter().copied().chain(partition.original_replicas()).all(has_log);

            outcome.leader_recovery_state = match self.remote_logs().active(topic_id) {
                // The leader need not compare its log with the bucket, unless an earlier leader has
                // left that undone.
                Some(_) if has_tiered_records => partition.leader_recovery_state,
                // The bucket may have more records than the best log.
                Some(_) => LeaderRecoveryState::Recovering,
                None => LeaderRecoveryState::Recovered,
            };
        }

        let mut record = outcome.into_record(topic_id, index, partition)?;
        record.comparison = comparison;
        self.mark_if_lossy(&mut record, partition);
        Some(record)
    }
}

#[cfg(test)]
mod tests;
