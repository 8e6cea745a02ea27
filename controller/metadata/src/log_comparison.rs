//! Elections that compare logs, when no available replica is known to be complete (KIP-966's unclean
//! recovery).
//!
//! Every replica of a partition without a leader reports the end of its log. A report counts only for
//! the leader epoch and the broker registration in which it was taken, so the log has not changed since.
//!
//! | ISR and ELR | unclean election | awaited | after the time limit |
//! |---|---|---|---|
//! | empty | disabled | all replicas | the best report wins, once the last known leader is back |
//! | any | enabled | the available replicas | the best report wins |
//! | not empty | disabled | a member | nothing |
//!
//! With `flush.messages=1`, a crash loses no acknowledged record. A replica that left the ELR only for its crash then
//! shows that the best reported log is complete, and no other replica is awaited.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use protocol::{
    BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicId, api::describe_replicas::EpochStart, bug,
};

use crate::{
    ClusterImage, Decision, LeaderRecoveryState, MetadataRecord, MetadataVersion, Partition,
    Settings,
    config::TopicConfig,
    election::{Election, ElectionTrigger},
    generation::{
        LogPosition, LogReports, ReportedLog,
        log_choice::best_rank,
        reports::{ELECTIONS_PER_DECISION_MAX, Survey},
    },
    record::{DamageKind, LogComparison, PartitionChangeRecord},
};

/// An election that could go on without the missing reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ElectionWait {
    /// The partition's topic.
    pub topic_id: TopicId,
    /// The partition's index.
    pub partition: PartitionIndex,
    /// The leader epoch in which it has no leader.
    pub leader_epoch: LeaderEpoch,
    /// Whether it is an unclean election, which waits only for available replicas.
    pub is_unclean: bool,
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
    /// The two may have the same batch, one of them with a damaged leader epoch. A third log may tell which.
    InDoubt,
}

impl ReplicaLog<'_> {
    /// Whether this log has all records that are committed in `other`, as far as their epochs show.
    fn has_committed_of(&self, other: &Self) -> bool {
        let end = other.position.high_watermark;
        let epoch =
            |log: &Self| log.epochs.iter().rfind(|it| it.start_offset < end).map(|it| it.epoch);
        self.position.rank() == other.position.rank()
            || (self.position.log_end_offset >= end
                && epoch(self).is_some_and(|it| Some(it) == epoch(other)))
    }

    /// The later epoch with which this log continues, uncommitted, where `complete` has other records.
    /// A stale high watermark cannot reveal those, and they may rank highest.
    fn conflicting_epoch(&self, complete: &Self) -> Option<&EpochStart> {
        let LogPosition { last_epoch, log_end_offset, .. } = complete.position;
        // If those records are committed, `complete` was restored from before they were written.
        self.epochs.iter().find(|it| it.epoch > last_epoch).filter(|later| {
            last_epoch >= LeaderEpoch(0)
                && (self.position.high_watermark..log_end_offset).contains(&later.start_offset)
        })
    }

    fn confirms_epoch_at(&self, offset: Offset) -> bool {
        self.unconfirmed_from.is_none_or(|from| offset < from)
    }
}

impl Partition {
    /// The replica with the most complete of these logs. Among equal logs, one without damage wins, and
    /// then the first in the assignment.
    #[must_use]
    pub fn most_complete(&self, logs: &[ReplicaLog<'_>]) -> Option<BrokerId> {
        self.best_logs(logs).first().copied()
    }

    /// The replicas with the most complete log, in the order of preference.
    fn best_logs(&self, logs: &[ReplicaLog<'_>]) -> Vec<BrokerId> {
        // The log with the lowest last epoch conflicts with none, so there is a candidate.
        let candidates: Vec<_> =
            logs.iter().filter(|log| self.conflicts(log, logs).next().is_none()).collect();
        let rank = best_rank(&candidates.iter().map(|log| log.position).collect::<Vec<_>>());
        let best = candidates.iter().filter(|log| Some(log.position.rank()) == rank);
        let mut best: Vec<_> = best.map(|log| log.broker).collect();
        best.sort_by_key(|id| (self.is_damaged(*id), self.replicas.iter().position(|it| it == id)));
        best
    }

    /// The conflicts of `log` with the former ELR members among `logs`. Either of two members may lead, so an epoch
    /// that may be damaged yields to a confirmed one. A stale log may really lack a committed batch.
    fn conflicts(
        &self,
        log: &ReplicaLog<'_>,
        logs: &[ReplicaLog<'_>],
    ) -> impl Iterator<Item = Conflict> {
        let was_complete = |it: &ReplicaLog<'_>| self.former_elr.contains(&it.broker);
        // A log that has lost its end may be an older copy.
        let may_be_stale = !was_complete(log) || self.has_damage(log.broker, DamageKind::LostTail);
        logs.iter().filter(move |it| was_complete(it)).filter_map(move |complete| {
            let later = log.conflicting_epoch(complete)?;
            if complete.confirms_epoch_at(later.start_offset) || may_be_stale {
                return Some(Conflict::Certain);
            }
            let is_confirmed = log.confirms_epoch_at(later.start_offset)
                || logs.iter().any(|it| it.broker != log.broker && it.epochs.contains(later));
            (!is_confirmed).then_some(Conflict::InDoubt)
        })
    }
}

/// The current reports of one partition's replicas.
pub(crate) struct Reports<'a> {
    logs: Vec<ReplicaLog<'a>>,
    reported: BTreeMap<BrokerId, &'a ReportedLog>,
    committed_end: Offset,
}

impl<'a> Reports<'a> {
    pub(crate) fn of(
        survey: &Survey<'a>,
        key: (TopicId, PartitionIndex),
        partition: &Partition,
    ) -> Self {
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

    /// An available replica with the most complete log. One that has missed a DeleteRecords comes last.
    fn best(&self, image: &ClusterImage, partition: &Partition) -> Option<BrokerId> {
        let best =
            partition.best_logs(&self.logs).into_iter().filter(|id| image.may_lead(partition, *id));
        best.min_by_key(|id| {
            (partition.is_damaged(*id), Reverse(self.reported[id].log_start_offset))
        })
    }

    /// If not, the election is recorded as lossy, which also ends the refusal of a follower.
    fn has_all_committed(&self, partition: &Partition, leader: BrokerId) -> bool {
        let mut refusing = self
            .logs
            .iter()
            .filter(|it| partition.has_damage(it.broker, DamageKind::MissingOnLeader));
        self.of_replica(leader).is_some_and(|log| {
            log.position.log_end_offset >= self.committed_end
                && refusing.all(|it| log.has_committed_of(it))
        })
    }

    /// A replica that must have all committed records, although another has not reported.
    fn best_of_synced(
        &self,
        image: &ClusterImage,
        partition: &Partition,
        config: &TopicConfig,
    ) -> Option<BrokerId> {
        let is_complete = |id: &BrokerId| {
            self.reported.get(id).is_some_and(|it| it.is_synced && !it.is_undecided)
                && !partition.is_damaged(*id)
        };
        let mut conflicts = self.logs.iter().flat_map(|it| partition.conflicts(it, &self.logs));
        let missing = partition.replicas.len() - self.logs.len();
        let is_certain = partition.is_protected()
            && (1..partition.effective_min_insync_replicas(config)).contains(&missing)
            && self.covers_available(image, partition)
            && partition.former_elr.iter().any(is_complete)
            && conflicts.all(|it| it != Conflict::InDoubt);
        self.best(image, partition).filter(|id| {
            is_certain && !partition.is_electable(*id) && self.has_all_committed(partition, *id)
        })
    }

    /// Whether all available replicas have reported.
    fn covers_available(&self, image: &ClusterImage, partition: &Partition) -> bool {
        let mut available = partition.replicas.iter().filter(|id| image.may_lead(partition, **id));
        available.all(|id| self.of_replica(*id).is_some())
    }

    /// The winner, if every replica has reported and one with the most complete log is available. An
    /// unregistered broker will never report.
    fn best_of_all(
        &self,
        image: &ClusterImage,
        partition: &Partition,
    ) -> Option<(BrokerId, LogComparison)> {
        let mut missing = partition.replicas.iter().filter(|id| self.of_replica(**id).is_none());
        if missing.clone().any(|id| image.brokers().get(*id).is_some())
            || self.reported.values().any(|it| it.is_undecided)
        {
            return None;
        }
        let leader = self.best(image, partition)?;
        let is_complete = missing.next().is_none() && self.has_all_committed(partition, leader);
        Some((
            leader,
            if is_complete { LogComparison::Complete } else { LogComparison::Incomplete },
        ))
    }
}

impl ClusterImage {
    /// Whether `metadata.version` lets elections compare logs.
    #[must_use]
    pub fn compares_logs(&self) -> bool {
        self.metadata_version() >= MetadataVersion::REPLICA_REPAIR
    }

    fn may_lead(&self, partition: &Partition, id: BrokerId) -> bool {
        ElectionTrigger::Reevaluate.may_lead(self.brokers(), partition, id)
    }

    /// The partitions in the survey that wait for an ordinary election.
    fn leaderless<'a>(
        &'a self,
        survey: &'a Survey<'_>,
    ) -> impl Iterator<Item = ((TopicId, PartitionIndex), &'a Partition)> {
        survey.logs.keys().filter_map(|&(topic_id, index)| {
            let partition = self.topics().partition(topic_id, index)?;
            (self.compares_logs()
                && partition.leader.is_none()
                && !self.awaits_log_reports(partition))
            .then_some(((topic_id, index), partition))
        })
    }

    /// Elects the leaders that the reports determine, and those of the `overdue` elections. The
    /// response has the elections whose time limit is running.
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
            let (config, reports) =
                (self.topic_config(topic, settings), Reports::of(&survey, key, partition));
            if let Some(complete) = reports.best_of_synced(self, partition, &config) {
                if decision.records.len() < ELECTIONS_PER_DECISION_MAX {
                    let changes = self.elect_as_eligible(key, partition, &config, complete);
                    decision.records.extend(changes.into_iter().map(MetadataRecord::from));
                }
                continue;
            }
            let (is_unclean, is_open) =
                (config.unclean_leader_election_enable, partition.has_no_complete_replica());
            let last_known = partition.last_known_elr.first().copied();
            let last_known = last_known.filter(|id| is_open && self.may_lead(partition, *id));
            let wait = ElectionWait {
                topic_id,
                partition: index,
                leader_epoch: partition.leader_epoch,
                is_unclean,
            };
            let winner = match reports.best_of_all(self, partition).filter(|_| is_open) {
                Some((_, comparison)) if bug!(ElectionIgnoresLogs) => {
                    last_known.map(|id| (id, comparison))
                }
                Some(winner) => Some(winner),
                None if !is_unclean && last_known.is_none() => None,
                None if overdue.contains(&wait)
                    || (is_unclean && reports.covers_available(self, partition)) =>
                {
                    let comparison =
                        if is_unclean { LogComparison::None } else { LogComparison::Incomplete };
                    decision.response.insert(wait);
                    reports.best_available(self, partition).map(|id| (id, comparison))
                }
                None => {
                    decision.response.insert(wait);
                    None
                }
            };
            if let Some((leader, comparison)) = winner
                && decision.records.len() < ELECTIONS_PER_DECISION_MAX
                && let Some(record) =
                    self.elect_incomplete(key, partition, &config, leader, comparison)
            {
                let completion = self.completion_after(&record, settings);
                decision
                    .records
                    .extend([record].into_iter().chain(completion).map(MetadataRecord::from));
            }
        }
        decision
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
        let record = PartitionChangeRecord {
            topic_id,
            partition: index,
            elr: Some(Vec::from_iter(elr)),
            ..Default::default()
        };
        let mut after = partition.clone();
        after.change(&record);
        [
            vec![record],
            self.changes_of(topic_id, index, &after, config, &ElectionTrigger::Reevaluate),
        ]
        .concat()
    }

    /// Whether an available replica of a partition without a leader has not reported its log yet.
    #[must_use]
    pub fn lacks_reports_of_available_replicas(&self, reports: &LogReports) -> bool {
        let survey = Survey::new(self, reports);
        self.compares_logs()
            && self.topics().iter().any(|topic| {
                topic.partitions().filter(|(_, it)| it.leader.is_none()).any(
                    |(index, partition)| {
                        !Reports::of(&survey, (topic.id, index), partition)
                            .covers_available(self, partition)
                    },
                )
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
        let is_leader = |id| id == leader;
        let election =
            Election { unclean: true, ..Election::new(self, partition, config, &is_leader) };
        let mut outcome = election.elect_leader(partition.isr.clone(), None);
        let is_complete = comparison == LogComparison::Complete;
        if is_complete {
            // The bucket may have more than the best log, unless an earlier leader has compared them, and a
            // replica that was complete still has its log.
            let has_log = |id: &BrokerId| {
                !partition.empty_replicas.contains(id)
                    && !partition.has_damage(*id, DamageKind::LostTail)
            };
            outcome.leader_recovery_state = match self.remote_logs().active(topic_id) {
                Some(_) if partition.former_elr.iter().any(has_log) => {
                    partition.leader_recovery_state
                }
                Some(_) => LeaderRecoveryState::Recovering,
                None => LeaderRecoveryState::Recovered,
            };
        }
        let sets_aside =
            self.compares_logs() && !is_complete && !config.unclean_leader_election_enable;
        Some(PartitionChangeRecord {
            comparison,
            lossy_epoch: sets_aside.then_some(LeaderEpoch(partition.leader_epoch.0 + 1)),
            ..outcome.into_record(topic_id, index, partition)?
        })
    }
}

#[cfg(test)]
mod tests;
