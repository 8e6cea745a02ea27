//! The search for hanging transactions: those that are open in a partition, and that no coordinator
//! will ever end.
//!
//! A coordinator has a partition in a transaction from before its first record until after its
//! marker. So a transaction hangs if it is open both before and after the coordinators denied
//! having it. Its age does not matter.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, ProducerId, TopicName, TopicPartition, TransactionalId,
};

use super::{Admin, OpenTransaction, TransactionFilter, TransactionListing};
use crate::{cluster::Pool, error::Error};

/// The topic whose partition leaders are the transaction coordinators.
pub const TRANSACTION_STATE_TOPIC: &str = "__transaction_state";

/// How often the coordinators must deny a transaction. A broker that has not yet learned of its
/// election lists nothing, and reports no error.
const ROUNDS: usize = 2;

/// The result of [`Admin::find_hanging_transactions`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct TransactionSearch {
    /// The open transactions that no coordinator has.
    pub hanging: Vec<OpenTransaction>,
    /// The open transactions that a coordinator has, each with its transactional id.
    pub coordinated: Vec<(OpenTransaction, TransactionalId)>,
    /// The partitions whose producers could not be described.
    pub unchecked: BTreeMap<TopicPartition, Error>,
}

impl Admin {
    /// Finds the hanging transactions of these partitions. If none has an open transaction, it
    /// sends only DescribeProducers.
    ///
    /// # Errors
    /// If a transaction is open and some coordinator is unavailable, because that one may have it.
    pub async fn find_hanging_transactions(
        &self,
        partitions: &BTreeSet<TopicPartition>,
    ) -> Result<TransactionSearch, Error> {
        let pool = self.pool();
        let mut search = TransactionSearch::default();
        let mut suspects = self.open_transactions(partitions, &mut search).await?;
        for _ in 0..ROUNDS {
            if suspects.is_empty() {
                break;
            }
            let owners = self.owners(&pool, &suspects).await?;
            let mut denied = BTreeSet::new();
            for open in suspects {
                match owners.get(&(open.producer_id, open.partition.clone())) {
                    Some(id) => search.coordinated.push((open, id.clone())),
                    None => {
                        _ = denied.insert((open.partition, open.producer_id, open.first_offset))
                    }
                }
            }
            let partitions = denied.iter().map(|(partition, ..)| partition.clone()).collect();
            suspects = self.open_transactions(&partitions, &mut search).await?;
            // With another first offset, it is the producer's next transaction.
            suspects.retain(|open| {
                denied.contains(&(open.partition.clone(), open.producer_id, open.first_offset))
            });
        }
        search.hanging = suspects;
        Ok(search)
    }

    async fn open_transactions(
        &self,
        partitions: &BTreeSet<TopicPartition>,
        search: &mut TransactionSearch,
    ) -> Result<Vec<OpenTransaction>, Error> {
        let mut open = Vec::new();
        for (partition, result) in self.describe_producers(partitions).await? {
            match result {
                Ok(producers) => {
                    let of = |producer| OpenTransaction::of(&partition, producer);
                    open.extend(producers.iter().filter_map(of));
                }
                Err(error) => _ = search.unchecked.insert(partition, error),
            }
        }
        Ok(open)
    }

    /// The transactional id of each producer and partition that a coordinator has in a transaction,
    /// for the producers of `open`.
    async fn owners(
        &self,
        pool: &Arc<Pool>,
        open: &[OpenTransaction],
    ) -> Result<BTreeMap<(ProducerId, TopicPartition), TransactionalId>, Error> {
        let producer_ids: BTreeSet<_> = open.iter().map(|open| open.producer_id).collect();
        let filter =
            TransactionFilter { producer_ids: Vec::from_iter(producer_ids), ..Default::default() };
        let mut owners = BTreeMap::new();
        for listed in self.cluster.retry(|| self.list_on_all_coordinators(pool, &filter)).await? {
            let id = listed.transactional_id;
            let described = match self.describe_transaction(pool, &id).await {
                Err(error) if error.code() == Some(ErrorCode::TransactionalIdNotFound) => continue,
                result => result?,
            };
            for partition in described.partitions {
                owners.insert((described.producer_id, partition), id.clone());
            }
        }
        Ok(owners)
    }

    /// Lists transactional ids, and fails if a coordinator was missing or moved meanwhile. No broker
    /// would have listed its ids.
    async fn list_on_all_coordinators(
        &self,
        pool: &Pool,
        filter: &TransactionFilter,
    ) -> Result<Vec<TransactionListing>, Error> {
        let before = self.coordinators().await?;
        let listed = self.try_list_transactions(pool, filter).await?;
        let is_complete = before.iter().all(|(leader, _)| leader.is_some());
        if !is_complete || before != self.coordinators().await? {
            let message = Some("a transaction coordinator is offline or has just moved");
            let code = ErrorCode::CoordinatorNotAvailable;
            return Err(Error::from_code(code, TRANSACTION_STATE_TOPIC, message));
        }
        Ok(listed)
    }

    /// The leader and leader epoch of each partition of the transaction state topic.
    async fn coordinators(&self) -> Result<Vec<(Option<BrokerId>, LeaderEpoch)>, Error> {
        match self.describe_topic(&TopicName::from(TRANSACTION_STATE_TOPIC)).await {
            Ok(topic) => {
                Ok(topic.partitions.values().map(|at| (at.leader, at.leader_epoch)).collect())
            }
            Err(error) if error.code() == Some(ErrorCode::UnknownTopicOrPartition) => {
                Ok(Vec::new())
            }
            Err(error) => Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::{ApiKey, PartitionIndex};

    use super::*;
    use crate::fake::FakeBroker;

    fn first(topic: &str) -> TopicPartition {
        TopicPartition { topic: topic.into(), partition: PartitionIndex(0) }
    }

    /// A broker whose successive DescribeProducers responses have these first offsets.
    fn broker(first_offsets: &[i64]) -> FakeBroker {
        let broker = FakeBroker::with_topic("orders", 1);
        broker.create(&TRANSACTION_STATE_TOPIC.into(), 1);
        broker.report_open_transactions(first_offsets);
        broker
    }

    async fn hanging(broker: &FakeBroker) -> Result<Vec<i64>, Error> {
        let admin = Admin::new(broker.cluster().await);
        let search = admin.find_hanging_transactions(&[first("orders")].into()).await?;
        Ok(search.hanging.iter().map(|open| open.first_offset.0).collect())
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_transaction_that_stays_open_hangs() {
        assert_eq!(hanging(&broker(&[5, 5, 5])).await.unwrap(), [5]);
        for ended_meanwhile in [&[5, -1][..], &[5, 9], &[5, 5, -1]] {
            assert!(hanging(&broker(ended_meanwhile)).await.unwrap().is_empty());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn coordinators_are_not_asked_without_an_open_transaction() {
        let broker = broker(&[-1]);
        assert!(hanging(&broker).await.unwrap().is_empty());
        assert_eq!(broker.take_producer_requests(), [(ApiKey::DescribeProducers, 0)]);
    }

    #[tokio::test(start_paused = true)]
    async fn offline_coordinator_fails_the_search() {
        let broker = broker(&[5, 5, 5]);
        broker.set_leaderless(&first(TRANSACTION_STATE_TOPIC), true);
        let error = hanging(&broker).await.unwrap_err();
        assert_eq!(error.code(), Some(ErrorCode::CoordinatorNotAvailable));
    }
}
