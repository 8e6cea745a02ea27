//! The committed state of every transaction: the records of `__transaction_state`, and the
//! transactional batches and markers of each partition. Each batch is checked as it is committed.
//!
//! - `write-in-transaction`: a transactional batch belongs to the transaction that the coordinator
//!   has committed as ongoing. Otherwise nothing would ever end it.
//! - `markers-match-decision`: a marker ends a transaction only with the committed outcome, that
//!   outcome never changes, and the coordinator moves on only when no partition has it open.
//!
//! These hold in both protocols, even if a late EndTxn decides the outcome.

mod contents;
mod fetch;
mod mirrored;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, time::Duration};

use protocol::{
    Offset, ProducerEpoch, ProducerId, TopicPartition, TransactionalId,
    transaction_record::TransactionLogValue,
};

use self::contents::{Content, Contents};
use super::{
    coverage::{self as point, Coverage},
    log::BatchInfo,
};
use crate::property::{
    Finding, LSO_ADVANCES, MARKERS_MATCH_DECISION, TRANSACTIONS_COMPLETE, Verdict, Violation,
    WRITE_IN_TRANSACTION, demand,
};

/// The topic of the transaction coordinators.
pub(crate) const STATE_TOPIC: &str = "__transaction_state";

/// The values of `transaction_status` of an unfinished transaction.
const ONGOING: i8 = 1;
const PREPARE_COMMIT: i8 = 2;
const PREPARE_ABORT: i8 = 3;

/// The transactions of a cluster, according to its committed logs.
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    pub(crate) contents: Contents,
    /// The last committed record of each transactional id.
    states: BTreeMap<TransactionalId, TransactionLogValue>,
    partitions: BTreeMap<TopicPartition, PartitionTransactions>,
    decisions: Vec<Decision>,
    /// An election has lost committed records, after which transactions guarantee nothing.
    is_void: bool,
}

/// The transactional batches in the committed log of one partition.
#[derive(Debug, Default)]
struct PartitionTransactions {
    /// The batches of each producer's open transaction.
    open: BTreeMap<ProducerId, Vec<BatchInfo>>,
    /// The same for the transactions that a mirror has copied.
    mirrored: BTreeMap<ProducerId, Vec<BatchInfo>>,
    /// The batches of ended transactions by base offset, and whether they were committed.
    ended: BTreeMap<Offset, (BatchInfo, bool)>,
}

/// A committed PrepareCommit or PrepareAbort record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Decision {
    pub(crate) producer: (ProducerId, ProducerEpoch),
    pub(crate) committed: bool,
    /// When the coordinator appended the record.
    pub(crate) at: Duration,
}

impl Transactions {
    /// Checks and applies a batch that has just been committed.
    pub(crate) fn commit(
        &mut self,
        at: &TopicPartition,
        batch: &BatchInfo,
        coverage: &mut Coverage,
    ) -> Verdict {
        if self.is_void || self.abort_mirrored(at, batch)? {
            return Ok(());
        }
        if batch.is_transactional() && !batch.is_control() {
            return self.commit_records(at, batch);
        }
        if !contents::is_needed(at, batch) {
            return Ok(());
        }
        match self.contents.get(at, batch).cloned() {
            Some(Content::Marker { committed }) => {
                self.commit_marker(at, batch, committed, coverage)
            }
            Some(Content::States { records, appended_at }) => records
                .into_iter()
                .try_for_each(|(id, state)| self.commit_state(id, state, appended_at, coverage)),
            None => Err(Finding {
                property: MARKERS_MATCH_DECISION,
                details: format!("{batch} is committed, but no replica has a valid copy"),
            }),
        }
    }

    pub(crate) fn committed_records_lost(&mut self) {
        *self = Self { is_void: true, ..Self::default() };
    }

    /// Records a loss in one partition. It changes nothing if no transaction has ever depended on that partition.
    pub(crate) fn committed_records_lost_in(&mut self, at: &TopicPartition) {
        if self.partitions.contains_key(at) || at.topic.as_str() == STATE_TOPIC {
            self.committed_records_lost();
        }
    }

    /// Forgets a partition of a deleted topic.
    pub(crate) fn forget(&mut self, at: &TopicPartition) {
        self.partitions.remove(at);
        self.contents.forget(at);
    }

    /// The first offset of the oldest open transaction of a partition.
    pub(crate) fn first_unstable_offset(&self, at: &TopicPartition) -> Option<Offset> {
        let partition = self.partitions.get(at)?;
        let open = partition.open.values().chain(partition.mirrored.values());
        open.filter_map(|batches| batches.first()).map(|first| first.base).min()
    }

    /// Whether the record at this offset belongs to a transaction that a commit marker has ended.
    pub(crate) fn is_committed(&self, at: &TopicPartition, offset: Offset) -> bool {
        self.outcome(at, offset) == Some(true)
    }

    /// Whether the transaction of the record at this offset was committed. `None` unless it has ended.
    pub(crate) fn outcome(&self, at: &TopicPartition, offset: Offset) -> Option<bool> {
        let (_, (batch, committed)) =
            self.partitions.get(at)?.ended.range(..=offset).next_back()?;
        (offset < batch.end).then_some(*committed)
    }

    /// The outcomes that coordinators have decided, in the order of their commits.
    pub(crate) fn decisions(&self) -> &[Decision] {
        &self.decisions
    }

    /// Whether the transaction of this id is ongoing or prepared.
    pub(crate) fn is_running(&self, id: &TransactionalId) -> bool {
        self.states.get(id).is_some_and(is_unfinished)
    }

    /// Checks that no transaction is ongoing, prepared or open in a partition.
    pub(crate) fn check_all_ended(&self) -> Result<(), Violation> {
        if let Some((id, state)) = self.states.iter().find(|(_, state)| is_unfinished(state)) {
            let details = format!("the transaction of {id} does not complete: {state:?}");
            return Err(Violation { property: TRANSACTIONS_COMPLETE, partition: None, details });
        }
        for at in self.partitions.keys() {
            if let Some(offset) = self.first_unstable_offset(at) {
                let details = format!("a transaction stays open from offset {offset}");
                return Err(Violation {
                    property: LSO_ADVANCES,
                    partition: Some(at.clone()),
                    details,
                });
            }
        }
        Ok(())
    }

    fn commit_records(&mut self, at: &TopicPartition, batch: &BatchInfo) -> Verdict {
        let BatchInfo { producer, producer_epoch, .. } = *batch;
        let state = self.state_of(producer);
        // A batch may be on its way while its transaction ends, which may bump the epoch.
        let admits = |state: &TransactionLogValue| {
            let bump = state.producer_epoch.0 - producer_epoch.0;
            let is_current = match outcome_of(state) {
                Some(_) => bump == 0 || bump == 1,
                None => bump == 0 && state.transaction_status == ONGOING,
            };
            is_current && includes(state, at)
        };
        demand!(
            state.is_some_and(admits),
            WRITE_IN_TRANSACTION,
            "{batch} of producer {producer} with epoch {producer_epoch} is committed, but the \
             coordinator's committed state is {state:?}"
        );
        let partition = self.partitions.entry(at.clone()).or_default();
        partition.open.entry(producer).or_default().push(*batch);
        Ok(())
    }

    fn commit_marker(
        &mut self,
        at: &TopicPartition,
        marker: &BatchInfo,
        committed: bool,
        coverage: &mut Coverage,
    ) -> Verdict {
        let producer = marker.producer;
        let partition = self.partitions.entry(at.clone()).or_default();
        let Some(batches) = partition.open.remove(&producer) else {
            coverage.reach(point::MARKER_WITHOUT_RECORDS);
            return Ok(());
        };
        partition.ended.extend(batches.into_iter().map(|batch| (batch.base, (batch, committed))));
        let state = self.state_of(producer);
        demand!(
            state.and_then(outcome_of) == Some(committed),
            MARKERS_MATCH_DECISION,
            "the marker at offset {} {} the transaction of producer {producer}, but the \
             coordinator's committed state is {state:?}",
            marker.base,
            if committed { "commits" } else { "aborts" }
        );
        Ok(())
    }

    fn commit_state(
        &mut self,
        id: TransactionalId,
        state: Option<TransactionLogValue>,
        appended_at: Duration,
        coverage: &mut Coverage,
    ) -> Verdict {
        let before = self.states.remove(&id);
        if let Some(before) = &before {
            self.check_transition(&id, before, state.as_ref())?;
        }
        coverage.reach_if(state.is_none(), point::TRANSACTIONAL_ID_EXPIRED);
        let Some(state) = state else { return Ok(()) };
        let is_replaced = before.is_some_and(|before| before.producer_id != state.producer_id);
        coverage.reach_if(is_replaced, point::PRODUCER_ID_REPLACED);
        if let Some(committed) = outcome_of(&state) {
            coverage.reach(if committed {
                point::TRANSACTION_COMMITTED
            } else {
                point::TRANSACTION_ABORTED
            });
            let producer = (state.producer_id, state.producer_epoch);
            self.decisions.push(Decision { producer, committed, at: appended_at });
        }
        self.states.insert(id, state);
        Ok(())
    }

    fn check_transition(
        &self,
        id: &TransactionalId,
        before: &TransactionLogValue,
        after: Option<&TransactionLogValue>,
    ) -> Verdict {
        let goes_on = after.is_some_and(|after| {
            after.producer_id == before.producer_id
                && match outcome_of(before) {
                    Some(decided) => outcome_of(after) == Some(decided),
                    None => is_unfinished(after),
                }
        });
        if goes_on {
            return Ok(());
        }
        let mut partitions = self.partitions.iter();
        let open = partitions.find(|(_, known)| known.open.contains_key(&before.producer_id));
        if let Some((at, _)) = open {
            demand!(
                false,
                MARKERS_MATCH_DECISION,
                "the transaction of {id} is open in {at}, but its state changes from {before:?} \
                 to {after:?}"
            );
        }
        Ok(())
    }

    fn state_of(&self, producer: ProducerId) -> Option<&TransactionLogValue> {
        self.states.values().find(|state| state.producer_id == producer)
    }
}

/// Whether a prepared transaction commits. `None` in every other state.
fn outcome_of(state: &TransactionLogValue) -> Option<bool> {
    match state.transaction_status {
        PREPARE_COMMIT => Some(true),
        PREPARE_ABORT => Some(false),
        _ => None,
    }
}

fn is_unfinished(state: &TransactionLogValue) -> bool {
    matches!(state.transaction_status, ONGOING | PREPARE_COMMIT | PREPARE_ABORT)
}

fn includes(state: &TransactionLogValue, at: &TopicPartition) -> bool {
    let mut topics = state.transaction_partitions.iter().flatten();
    topics.any(|topic| topic.topic == at.topic && topic.partition_ids.contains(&at.partition))
}
