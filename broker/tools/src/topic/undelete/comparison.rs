//! Compares the trashed logs of a deleted topic's replicas, and predicts what an undelete brings back.
//!
//! A replica that was in the ISR or the ELR at the deletion has every committed record. Brokers erase
//! their logs independently, so the best remaining log may be that of a replica that lagged. A log
//! that was not open at the deletion may have lost records in a crash, so it proves nothing on its own.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{
    BrokerId, PartitionIndex, ProducerId, TopicId,
    api::{
        describe_trash::{RECORDED, TrashedTransaction},
        manage_trash::{DeletedPartitionDescription, DeletedTopicDescription},
    },
};
use serde::Serialize;

use crate::trash::survey::{Entry, Survey};

/// The transactional ids whose current transaction includes a partition of the topic's old name.
pub(super) type RunningTransactions = BTreeMap<(PartitionIndex, ProducerId), String>;

/// The predicted result of an undelete.
#[derive(Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct Forecast {
    pub(super) partitions: Vec<PartitionForecast>,
    /// The transactions that have no marker in the best logs.
    pub(super) transactions: Vec<OpenTransaction>,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct PartitionForecast {
    pub(super) partition: i32,
    pub(super) state: Completeness,
    /// The broker with the best log.
    pub(super) broker: Option<i32>,
    pub(super) start_offset: Option<i64>,
    pub(super) end_offset: Option<i64>,
    /// The records after `end_offset` that are known to have been committed.
    pub(super) missing_records: i64,
    /// The replicas whose broker did not describe its trash, and which may have a better log.
    pub(super) unknown_replicas: Vec<i32>,
    /// The offline replicas. The election compares all logs, so it waits for them.
    pub(super) awaited_replicas: Vec<i32>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Completeness {
    /// The best log has every committed record.
    Complete,
    /// The best log is not known to have every committed record.
    Uncertain,
    /// Committed records are missing.
    Incomplete,
    /// No broker that responded has a log.
    NoLog,
}

#[derive(Debug, PartialEq, Eq, Serialize)]
pub(super) struct OpenTransaction {
    pub(super) partition: i32,
    pub(super) producer_id: i64,
    pub(super) producer_epoch: i16,
    pub(super) first_offset: i64,
    pub(super) outcome: Outcome,
    /// Known while it is running.
    pub(super) transactional_id: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Outcome {
    Committed,
    Aborted,
    /// It has not ended, and gets its marker when it does.
    Running,
    /// Its outcome is not recorded, so an undelete aborts it.
    Unknown,
}

impl Forecast {
    /// `topic` must have its details, and be described after `running` was listed: a transaction that
    /// ends between the two then has its outcome.
    pub(super) fn of(
        topic: &DeletedTopicDescription,
        survey: &Survey,
        running: &RunningTransactions,
    ) -> Self {
        let logs = logs_by_partition(topic.topic_id, survey);
        let undescribed: BTreeSet<_> = survey.gaps.iter().map(|gap| BrokerId(gap.broker)).collect();

        let mut forecast = Self::default();
        for partition in &topic.partitions {
            let logs = logs.get(&partition.partition_index).into_iter().flatten().copied();
            let logs: Vec<_> =
                logs.filter(|log| partition.replicas.contains(&log.broker)).collect();
            let best = best_log(partition, &logs);
            forecast.partitions.push(PartitionForecast::of(partition, &logs, best, &undescribed));

            let Some(best) = best else { continue };
            for open in &best.log.open_transactions {
                let mut open = OpenTransaction::of(open, partition, best, running);
                // Then the producer's running transaction may be a later one, or end unrecorded.
                if topic.lacks_outcomes && open.outcome == Outcome::Running {
                    open.outcome = Outcome::Unknown;
                }
                forecast.transactions.push(open);
            }
        }
        forecast
    }

    /// The number of partitions that would or might lack committed records.
    pub(super) fn partitions_at_risk(&self) -> usize {
        self.partitions.iter().filter(|it| it.state != Completeness::Complete).count()
    }

    /// The brokers without which a partition may stay offline.
    pub(super) fn awaited_brokers(&self) -> Vec<i32> {
        let awaited = self.partitions.iter().flat_map(|partition| &partition.awaited_replicas);
        awaited.copied().collect::<BTreeSet<_>>().into_iter().collect()
    }

    pub(super) fn unknown_outcomes(&self) -> usize {
        self.transactions.iter().filter(|open| open.outcome == Outcome::Unknown).count()
    }

    /// Whether every committed record returns, and every transaction gets its true outcome.
    pub(super) fn is_lossless(&self) -> bool {
        self.partitions_at_risk() == 0 && self.unknown_outcomes() == 0
    }
}

fn logs_by_partition(topic_id: TopicId, survey: &Survey) -> BTreeMap<PartitionIndex, Vec<&Entry>> {
    let mut logs: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for entry in &survey.entries {
        if entry.log.topic_id == topic_id && entry.is_deleted_log() {
            logs.entry(entry.log.partition_index).or_default().push(entry);
        }
    }
    logs
}

fn has_known_end(entry: &Entry) -> bool {
    entry.is_verified() && entry.log.log_end_offset.0 >= 0
}

/// Whether the replica had every committed record, and its log is readable.
fn is_eligible(partition: &DeletedPartitionDescription, entry: &Entry) -> bool {
    (partition.isr.contains(&entry.broker) || partition.elr.contains(&entry.broker))
        && has_known_end(entry)
}

/// Whether the log still has those records.
fn is_proven(partition: &DeletedPartitionDescription, entry: &Entry) -> bool {
    is_eligible(partition, entry) && entry.log.certainty == RECORDED
}

/// A proven log comes first: another one's later epoch may have only uncommitted records. Among
/// equal logs, the first replica of the assignment wins.
fn best_log<'a>(partition: &DeletedPartitionDescription, logs: &[&'a Entry]) -> Option<&'a Entry> {
    let in_reverse_assignment = (partition.replicas.iter().rev())
        .flat_map(|replica| logs.iter().copied().filter(move |entry| entry.broker == *replica));
    in_reverse_assignment.max_by_key(|entry| {
        let trust = (is_proven(partition, entry), is_eligible(partition, entry));
        (trust, entry.log.last_epoch, entry.log.log_end_offset)
    })
}

impl PartitionForecast {
    fn of(
        partition: &DeletedPartitionDescription,
        logs: &[&Entry],
        best: Option<&Entry>,
        undescribed: &BTreeSet<BrokerId>,
    ) -> Self {
        let known = |offset: i64| (offset >= 0).then_some(offset);
        let end_offset =
            best.filter(|entry| has_known_end(entry)).map(|entry| entry.log.log_end_offset.0);
        let committed_end = logs.iter().map(|entry| entry.log.high_watermark.0).max().unwrap_or(0);
        let missing_records = end_offset.map_or(0, |end| committed_end.saturating_sub(end).max(0));

        // Without an ISR and an ELR, the deletion has lost nothing if no log is gone.
        let has_every_log = partition.replicas.iter().all(|replica| {
            logs.iter().any(|entry| entry.broker == *replica && has_known_end(entry))
        });
        let state = match best {
            None => Completeness::NoLog,
            Some(_) if missing_records > 0 => Completeness::Incomplete,
            Some(best) if has_every_log || is_proven(partition, best) => Completeness::Complete,
            Some(_) => Completeness::Uncertain,
        };

        let is_unknown = |replica: &&BrokerId| {
            (undescribed.contains(*replica) || partition.offline_replicas.contains(*replica))
                && logs.iter().all(|entry| entry.broker != **replica)
        };

        Self {
            partition: partition.partition_index.0,
            state,
            broker: best.map(|entry| entry.broker.0),
            start_offset: best.and_then(|entry| known(entry.log.first_offset.0)),
            end_offset,
            missing_records,
            unknown_replicas: partition.replicas.iter().filter(is_unknown).map(|id| id.0).collect(),
            awaited_replicas: partition.offline_replicas.iter().map(|id| id.0).collect(),
        }
    }
}

impl OpenTransaction {
    fn of(
        open: &TrashedTransaction,
        partition: &DeletedPartitionDescription,
        best: &Entry,
        running: &RunningTransactions,
    ) -> Self {
        // An outcome from an earlier deletion is void once the log has been written again.
        let recorded = partition.outcomes.iter().filter(|recorded| {
            recorded.producer_id == open.producer_id && recorded.leader_epoch >= best.log.last_epoch
        });
        let recorded = recorded.min_by_key(|recorded| recorded.leader_epoch);
        let recorded = recorded.filter(|recorded| recorded.producer_epoch >= open.producer_epoch);

        // With a recorded outcome, a running transaction of this producer is a later one.
        let transactional_id = running.get(&(partition.partition_index, open.producer_id));
        let transactional_id = transactional_id.filter(|_| recorded.is_none()).cloned();

        // A transaction's own marker has its producer epoch, or the next one.
        let own_epoch_max = open.producer_epoch.0.saturating_add(1);
        let outcome = match recorded {
            Some(recorded) if recorded.producer_epoch.0 > own_epoch_max => Outcome::Unknown,
            Some(recorded) if recorded.is_committed => Outcome::Committed,
            Some(_) => Outcome::Aborted,
            None if transactional_id.is_some() => Outcome::Running,
            None => Outcome::Unknown,
        };

        Self {
            partition: partition.partition_index.0,
            producer_id: open.producer_id.0,
            producer_epoch: open.producer_epoch.0,
            first_offset: open.first_offset.0,
            outcome,
            transactional_id,
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::{
        LeaderEpoch, Offset, ProducerEpoch,
        api::{
            describe_trash::{POSSIBLE_LAST_COPY, SCANNED, TrashEntryDescription, UNVERIFIED},
            manage_trash::RecordedOutcome,
        },
    };

    use super::*;
    use crate::trash::survey::Gap;

    /// One partition on brokers 1 to 3. Broker 1 is in the ISR, 2 in the ELR, and 3 has lagged.
    fn topic(outcomes: Vec<RecordedOutcome>) -> DeletedTopicDescription {
        let partition = DeletedPartitionDescription {
            replicas: vec![BrokerId(1), BrokerId(2), BrokerId(3)],
            isr: vec![BrokerId(1)],
            elr: vec![BrokerId(2)],
            leader_epoch: LeaderEpoch(5),
            outcomes,
            ..Default::default()
        };
        DeletedTopicDescription { partitions: vec![partition], ..Default::default() }
    }

    #[test]
    fn offline_replicas_are_awaited() {
        let mut topic = topic(Vec::new());
        topic.partitions[0].offline_replicas = vec![BrokerId(2), BrokerId(3)];
        let forecast = |entries| {
            let survey = Survey { entries, ..Survey::default() };
            Forecast::of(&topic, &survey, &RunningTransactions::new())
        };

        let without_logs = forecast(Vec::new());
        assert_eq!(without_logs.awaited_brokers(), [2, 3]);
        assert_eq!(without_logs.partitions[0].unknown_replicas, [2, 3]);
        assert_eq!(forecast(vec![log(1, 5, 10, 10)]).awaited_brokers(), [2, 3]);
    }

    fn log(broker: i32, last_epoch: i32, high_watermark: i64, end: i64) -> Entry {
        let log = TrashEntryDescription {
            first_offset: Offset(0),
            last_epoch: LeaderEpoch(last_epoch),
            high_watermark: Offset(high_watermark),
            log_end_offset: Offset(end),
            ..Default::default()
        };
        Entry { broker: BrokerId(broker), log, ..Default::default() }
    }

    fn compare(entries: Vec<Entry>, down: &[i32]) -> PartitionForecast {
        let gaps = down.iter().map(|&broker| Gap { broker, cause: String::new() }).collect();
        let mut forecast = Forecast::of(
            &topic(Vec::new()),
            &Survey { entries, gaps, ..Survey::default() },
            &RunningTransactions::new(),
        );
        assert_eq!(forecast.is_lossless(), forecast.partitions[0].state == Completeness::Complete);
        forecast.partitions.remove(0)
    }

    #[test]
    fn one_log_of_the_isr_or_elr_is_enough() {
        for broker in [1, 2] {
            let found = compare(vec![log(broker, 4, 90, 100), log(3, 4, 40, 50)], &[]);

            assert_eq!(found.state, Completeness::Complete);
            assert_eq!((found.broker, found.end_offset), (Some(broker), Some(100)));
        }
    }

    #[test]
    fn later_epoch_of_a_lagging_replica_does_not_win() {
        let found = compare(vec![log(2, 4, 90, 100), log(3, 5, 40, 50)], &[]);

        assert_eq!((found.state, found.broker), (Completeness::Complete, Some(2)));
    }

    #[test]
    fn log_of_a_lagging_replica_is_uncertain() {
        let found = compare(vec![log(3, 4, 40, 50)], &[1]);

        assert_eq!((found.state, found.end_offset), (Completeness::Uncertain, Some(50)));
        assert_eq!(found.unknown_replicas, [1]);
    }

    #[test]
    fn partition_without_isr_and_elr_needs_every_log() {
        let mut topic = topic(Vec::new());
        topic.partitions[0].isr.clear();
        topic.partitions[0].elr.clear();
        let is_lossless = |brokers: i32| {
            let entries = (1..=brokers).map(|broker| log(broker, 4, 9, 9)).collect();
            let survey = Survey { entries, ..Survey::default() };
            Forecast::of(&topic, &survey, &RunningTransactions::new()).is_lossless()
        };

        assert!(is_lossless(3));
        assert!(!is_lossless(2));
    }

    #[test]
    fn higher_high_watermark_elsewhere_proves_a_loss() {
        let found = compare(vec![log(1, 4, 30, 30), log(3, 4, 40, 50)], &[]);

        assert_eq!((found.state, found.missing_records), (Completeness::Incomplete, 10));
    }

    #[test]
    fn log_without_a_description_is_uncertain() {
        let found = compare(vec![log(1, -1, -1, -1)], &[]);

        assert_eq!((found.state, found.end_offset), (Completeness::Uncertain, None));
    }

    #[test]
    fn logs_that_were_not_open_are_complete_only_together() {
        let scanned = |brokers: i32| {
            let mut entries = Vec::from_iter((1..=brokers).map(|broker| log(broker, 4, 9, 9)));
            entries.iter_mut().for_each(|entry| entry.log.certainty = SCANNED);
            compare(entries, &[]).state
        };

        assert_eq!([2, 3].map(scanned), [Completeness::Uncertain, Completeness::Complete]);
    }

    #[test]
    fn unverified_end_is_not_promised() {
        let mut entry = log(1, 4, 9, 9);
        entry.log.certainty = UNVERIFIED;
        let found = compare(vec![entry], &[]);

        assert_eq!((found.state, found.end_offset), (Completeness::Uncertain, None));
    }

    #[test]
    fn tails_other_topics_and_other_brokers_are_no_logs() {
        let mut entries = vec![log(1, 4, 9, 9); 3];
        entries[0].log.is_tail = true;
        entries[1].log.class = POSSIBLE_LAST_COPY;
        entries[2].log.topic_id = TopicId::LOST;
        entries.push(log(4, 4, 9, 9));

        assert_eq!(compare(entries, &[]).state, Completeness::NoLog);
    }

    #[test]
    fn open_transactions_get_their_recorded_outcomes() {
        let recorded = |producer, epoch, leader_epoch, is_committed| RecordedOutcome {
            producer_id: ProducerId(producer),
            producer_epoch: ProducerEpoch(epoch),
            leader_epoch: LeaderEpoch(leader_epoch),
            is_committed,
        };
        let mut topic = topic(vec![
            recorded(1, 3, 5, true),
            recorded(2, 2, 5, false),
            // Of an earlier transaction, from an earlier deletion, and of a later transaction.
            recorded(4, 1, 5, true),
            recorded(5, 2, 3, true),
            recorded(6, 4, 5, true),
        ]);
        let mut entry = log(1, 4, 10, 10);
        entry.log.open_transactions = Vec::from_iter((1..=6).map(|producer| TrashedTransaction {
            producer_id: ProducerId(producer),
            producer_epoch: ProducerEpoch(2),
            first_offset: Offset(producer),
        }));
        let running = [1, 3].map(|id| ((PartitionIndex(0), ProducerId(id)), format!("txn-{id}")));

        let running = RunningTransactions::from(running);
        let survey = Survey { entries: vec![entry], ..Survey::default() };
        let forecast = Forecast::of(&topic, &survey, &running);

        let outcomes: Vec<_> = forecast.transactions.iter().map(|open| open.outcome).collect();
        let (ended, unknown) = ([Outcome::Committed, Outcome::Aborted], [Outcome::Unknown; 3]);
        assert_eq!(outcomes, [&ended[..], &[Outcome::Running], &unknown].concat());
        assert_eq!(forecast.transactions[2].transactional_id.as_deref(), Some("txn-3"));
        assert!(!forecast.is_lossless());

        topic.lacks_outcomes = true;
        assert_eq!(Forecast::of(&topic, &survey, &running).unknown_outcomes(), 4);
    }
}
