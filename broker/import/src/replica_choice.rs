//! Decides whether the replicas of a partition diverge, and which of them is imported.
//!
//! Replicas diverge if they have different batches at an offset. A replica that ends earlier, or
//! that retention or compaction has treated differently, does not diverge. The longest replica is
//! imported: it has every record that any leader can have acknowledged.

use std::cmp::Reverse;

use protocol::{LeaderEpoch, Offset, TopicPartition, records::BatchHeader};
use storage::EpochEntry;

use crate::{
    Problem,
    log_summary::{LogSummary, is_original},
    source::Replica,
};

/// Compares the batches of all replicas, which it receives in ascending order of base offset.
#[derive(Debug, Default)]
pub(crate) struct Comparison {
    /// The last batch, with the index of its replica.
    last: Option<(usize, BatchHeader)>,
}

impl Comparison {
    /// Adds a batch of a replica. Returns a replica that it contradicts.
    pub(crate) fn add(&mut self, replica: usize, header: &BatchHeader) -> Option<usize> {
        let (other, last) = self.last.replace((replica, *header))?;
        if header.base_offset >= last.next_offset() {
            let epoch = header.partition_leader_epoch;
            let goes_back = epoch >= LeaderEpoch(0) && epoch < last.partition_leader_epoch;
            return goes_back.then_some(other);
        }
        // The log cleaner keeps these fields when it rewrites a batch.
        let identity = |it: &BatchHeader| {
            let producer = (it.producer_id, it.producer_epoch, it.base_sequence);
            (it.base_offset, it.last_offset_delta, it.partition_leader_epoch, producer)
        };
        if !is_original(header) {
            self.last = Some((other, last));
        }
        let has_other_content = is_original(header) && is_original(&last) && header.crc != last.crc;
        (identity(header) != identity(&last) || has_other_content).then_some(other)
    }
}

/// The replica of a partition that is imported.
#[derive(Clone, Debug, Default)]
pub(crate) struct ChosenLog {
    pub(crate) replica: Replica,
    pub(crate) summary: LogSummary,
    pub(crate) start_offset: Offset,
    pub(crate) end_offset: Offset,
    pub(crate) epochs: Vec<EpochEntry>,
    /// The highest leader epoch that any replica knows.
    pub(crate) leader_epoch_max: LeaderEpoch,
    /// The highest offset at which a replica starts.
    pub(crate) start_offset_max: Offset,
}

pub(crate) fn diverged(
    partition: &TopicPartition,
    [first, second]: [&Replica; 2],
    offset: Offset,
) -> Problem {
    let (first, second) = (first.path.clone(), second.path.clone());
    Problem::Diverged { partition: partition.clone(), first, second, offset }
}

/// Chooses among replicas whose batches passed the [`Comparison`].
pub(crate) fn choose(
    partition: &TopicPartition,
    replicas: &[(&Replica, LogSummary)],
) -> Result<ChosenLog, Problem> {
    // Such an entry comes from a leader's log start offset, so it binds all replicas. A replica
    // that merely starts later may have applied retention first.
    let deleted_below = replicas.iter().filter_map(|(it, _)| it.checkpointed_start).max();
    let start = |log: &LogSummary| log.first_offset().max(deleted_below).unwrap_or(Offset(0));
    let end = |log: &LogSummary| log.end_offset().unwrap_or_else(|| start(log));
    let rank = |(replica, log): &&(&Replica, LogSummary)| {
        (end(log), Reverse(start(log)), log.records(), Reverse(replica.broker))
    };
    let (replica, summary) = replicas.iter().max_by_key(rank).expect("a partition has a replica");
    let epochs = summary.epoch_history(&replica.checkpointed_epochs);
    let end_offset = end(summary);

    let mut leader_epoch_max = LeaderEpoch::default();
    for (other, log) in replicas {
        // Compaction may have removed the batches that would show the divergence (KIP-279).
        if let Some(last) = log.last_epoch()
            && let Some(next) = epochs.iter().find(|entry| entry.epoch > last.epoch)
            && next.start_offset < last.end_offset
        {
            return Err(diverged(partition, [replica, other], next.start_offset));
        }
        let reached = other.checkpointed_end.max(other.checkpointed_start);
        if let Some(reached) = reached.filter(|reached| *reached > end_offset) {
            let (partition, broker) = (partition.clone(), other.broker);
            return Err(Problem::MissingRecords { partition, end: end_offset, broker, reached });
        }
        let checkpointed = other.checkpointed_epochs.iter().map(|entry| entry.epoch);
        let known = checkpointed.chain(log.last_epoch().map(|last| last.epoch));
        leader_epoch_max = known.fold(leader_epoch_max, Ord::max);
    }
    if let Some((producer, first_offset)) = summary.open_transactions.first_key_value() {
        let (partition, producer, first_offset) = (partition.clone(), *producer, *first_offset);
        return Err(Problem::OpenTransaction { partition, producer, first_offset });
    }
    let start_offset = start(summary);
    let mut summary = summary.clone();
    let producer_ids = replicas.iter().map(|(_, log)| log.producer_id_max);
    summary.producer_id_max = producer_ids.fold(summary.producer_id_max, Ord::max);
    // Segments that end at or below the log start offset await their deletion.
    let deleted = summary.segments.iter().skip(1).filter(|next| next.offsets.start <= start_offset);
    summary.segments.drain(..deleted.count());
    summary.gap = summary.gap.filter(|gap| gap.end > start_offset);
    Ok(ChosenLog {
        replica: (*replica).clone(),
        summary,
        start_offset,
        end_offset,
        epochs,
        leader_epoch_max,
        start_offset_max: replicas.iter().map(|(_, log)| start(log)).fold(start_offset, Ord::max),
    })
}

#[cfg(test)]
mod tests {
    use protocol::{BrokerId, Timestamp};

    use super::*;
    use crate::fixture::{batch, epochs, partition, summary, transactional};

    fn diverge(logs: &[&[BatchHeader]]) -> bool {
        let numbered = logs.iter().enumerate();
        let mut all: Vec<_> =
            numbered.flat_map(|(at, log)| log.iter().map(move |it| (at, it))).collect();
        all.sort_by_key(|(_, header)| header.base_offset);
        let mut comparison = Comparison::default();
        all.into_iter().any(|(replica, header)| comparison.add(replica, header).is_some())
    }

    fn replica(broker: i32) -> Replica {
        Replica { broker: BrokerId(broker), ..Replica::default() }
    }

    #[test]
    fn shorter_trimmed_and_compacted_replicas_do_not_diverge() {
        let log = [batch(0..5, 0), batch(5..9, 1), batch(9..12, 1)];
        let cleaned = BatchHeader { record_count: 1, crc: 99, ..log[1] };
        assert!(!diverge(&[&log, &log[..1], &log[2..], &[], &[cleaned], &[log[0], log[2]]]));
    }

    #[test]
    fn other_batch_at_an_offset_diverges() {
        let log = [batch(0..5, 1), batch(5..9, 1)];
        let other_content = BatchHeader { crc: 99, ..log[1] };
        for other in
            [batch(5..9, 2), batch(5..8, 1), batch(6..9, 1), other_content, batch(9..10, 0)]
        {
            assert!(diverge(&[&log, &[other]]), "{other:?}");
        }
        let cleaned = BatchHeader { record_count: 1, crc: 5, ..log[1] };
        assert!(diverge(&[&log, &[cleaned], &[other_content]]), "a cleaned batch hides nothing");
    }

    #[test]
    fn epoch_history_reveals_divergence_in_a_compacted_range() {
        let leader = Replica { checkpointed_epochs: epochs(&[(1, 0), (2, 5)]), ..replica(1) };
        let choose = |follower_end| {
            let follower = summary(0, &[batch(0..follower_end, 1)]);
            choose(
                &partition(),
                &[(&leader, summary(0, &[batch(20..21, 2)])), (&replica(2), follower)],
            )
        };
        assert!(choose(5).is_ok());
        assert!(matches!(choose(6), Err(Problem::Diverged { offset: Offset(5), .. })));
    }

    #[test]
    fn longest_replica_with_the_most_history_is_chosen() {
        let log = [batch(0..5, 0), batch(5..9, 1)];
        let (second, third) = (replica(2), replica(3));
        let first = Replica { checkpointed_epochs: epochs(&[(6, 5)]), ..replica(1) };
        let replicas = [
            (&first, summary(0, &log[..1])),
            (&second, summary(5, &log[1..])),
            (&third, summary(0, &log)),
        ];
        let chosen = choose(&partition(), &replicas).unwrap();
        assert_eq!(chosen.replica.broker, BrokerId(3));
        assert_eq!((chosen.start_offset, chosen.end_offset), (Offset(0), Offset(9)));
        assert_eq!((chosen.leader_epoch_max, chosen.start_offset_max), (LeaderEpoch(6), Offset(5)));
    }

    #[test]
    fn records_that_were_deleted_on_any_replica_stay_deleted() {
        let mut long = summary(0, &[batch(0..5, 0)]);
        long.begin_segment(Offset(5), Timestamp(0)).unwrap();
        long.add(&batch(5..9, 0), false).unwrap();
        let trimmed = Replica { checkpointed_start: Some(Offset(7)), ..replica(2) };
        let replicas = [(&replica(1), long), (&trimmed, summary(5, &[batch(5..9, 0)]))];
        let chosen = choose(&partition(), &replicas).unwrap();
        assert_eq!((chosen.start_offset, chosen.summary.segments.len()), (Offset(7), 1));
    }

    #[test]
    fn log_that_ends_below_a_checkpoint_is_refused() {
        let replica = Replica { checkpointed_end: Some(Offset(6)), ..replica(1) };
        let chosen = choose(&partition(), &[(&replica, summary(0, &[batch(0..5, 0)]))]);
        assert!(matches!(chosen, Err(Problem::MissingRecords { reached: Offset(6), .. })));
    }

    #[test]
    fn transaction_is_open_only_if_the_longest_replica_lacks_its_marker() {
        let open = summary(0, &[transactional(0..2, 7)]);
        let mut ended = open.clone();
        ended.add(&transactional(2..3, 7), true).unwrap();
        assert!(choose(&partition(), &[(&replica(1), open.clone()), (&replica(2), ended)]).is_ok());
        let chosen = choose(&partition(), &[(&replica(1), open)]);
        assert!(matches!(chosen, Err(Problem::OpenTransaction { first_offset: Offset(0), .. })));
    }
}
