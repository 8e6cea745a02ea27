//! Lists and describes transactional ids on their coordinators (KIP-664), and fences producers.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures_util::future::try_join_all;
use protocol::{
    BrokerId, Message, ProducerEpoch, ProducerId, Timestamp, TopicPartition, TransactionalId,
    api::{
        describe_transactions::{DescribeTransactionsRequest, TransactionState},
        init_producer_id::InitProducerIdRequest,
        list_transactions::ListTransactionsRequest,
    },
};

use super::{Admin, missing_from_response};
use crate::{cluster::Pool, connection::Connection, coordinator::Coordinator, error::Error};

/// The first ListTransactions versions with a duration filter (KIP-994) and a pattern (KIP-1152).
const DURATION_FROM: i16 = 1;
const PATTERN_FROM: i16 = 2;

/// Selects transactional ids. An id must pass every filter; the default passes all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionFilter {
    /// State names, such as `Ongoing`. Empty for all.
    pub states: Vec<String>,
    /// Producer ids. Empty for all.
    pub producer_ids: Vec<ProducerId>,
    /// Only ids whose last transaction began longer ago than this.
    pub older_than: Option<Duration>,
    /// An RE2 pattern that the whole id must match.
    pub pattern: Option<String>,
}

/// A transactional id in a list.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionListing {
    /// The id.
    pub transactional_id: TransactionalId,
    /// Its current producer id.
    pub producer_id: ProducerId,
    /// As [`TransactionDescription::state`].
    pub state: String,
    /// The broker that coordinates it.
    pub coordinator: BrokerId,
}

/// The coordinator's state of a transactional id.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionDescription {
    /// `Ongoing` during a transaction, `PrepareCommit` or `PrepareAbort` while its markers are
    /// written, and then `CompleteCommit` or `CompleteAbort`. `Empty` after InitProducerId.
    pub state: String,
    /// The current producer id.
    pub producer_id: ProducerId,
    /// The current producer epoch.
    pub producer_epoch: ProducerEpoch,
    /// The producer's `transaction.timeout.ms`.
    pub timeout: Duration,
    /// When the last transaction began, if there was one in this epoch.
    pub started_at: Option<Timestamp>,
    /// The partitions that will get a marker.
    pub partitions: BTreeSet<TopicPartition>,
}

impl TransactionDescription {
    fn of(state: TransactionState) -> Self {
        let partitions = state.topics.iter().flat_map(|data| {
            let at = |&partition| TopicPartition { topic: data.topic.clone(), partition };
            data.partitions.iter().map(at)
        });
        Self {
            partitions: partitions.collect(),
            state: state.transaction_state,
            producer_id: state.producer_id,
            producer_epoch: state.producer_epoch,
            timeout: Duration::from_millis(state.transaction_timeout_ms.try_into().unwrap_or(0)),
            started_at: Some(state.transaction_start_time_ms).filter(|time| time.0 >= 0),
        }
    }
}

impl Admin {
    /// Lists the transactional ids that pass a filter, sorted by id.
    ///
    /// ```no_run
    /// # async fn example(admin: client::Admin) -> Result<(), client::Error> {
    /// let mut filter = client::admin::TransactionFilter::default();
    /// filter.states.push("Ongoing".to_owned());
    /// for listed in admin.list_transactions(&filter).await? {
    ///     println!("{} has an open transaction", listed.transactional_id);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// If the filter is invalid. If any broker does not respond, because the list would be
    /// incomplete.
    pub async fn list_transactions(
        &self,
        filter: &TransactionFilter,
    ) -> Result<Vec<TransactionListing>, Error> {
        let pool = self.pool();
        self.cluster.retry(|| self.try_list_transactions(&pool, filter)).await
    }

    pub(super) async fn try_list_transactions(
        &self,
        pool: &Pool,
        filter: &TransactionFilter,
    ) -> Result<Vec<TransactionListing>, Error> {
        self.cluster.refresh(&[]).await?;
        let lists = self.cluster.brokers().into_iter().map(|broker| list(pool, broker.id, filter));
        let mut listed: Vec<_> = try_join_all(lists).await?.into_iter().flatten().collect();
        listed.sort_by(|a, b| a.transactional_id.cmp(&b.transactional_id));
        // While a coordinator moves, two brokers may list an id.
        listed.dedup_by(|a, b| a.transactional_id == b.transactional_id);
        Ok(listed)
    }

    /// Describes transactional ids.
    ///
    /// # Errors
    /// Errors are reported per id: TRANSACTIONAL_ID_NOT_FOUND if it does not exist.
    pub async fn describe_transactions(
        &self,
        ids: &[TransactionalId],
    ) -> BTreeMap<TransactionalId, Result<TransactionDescription, Error>> {
        let (pool, mut results) = (self.pool(), BTreeMap::new());
        for id in ids {
            results.insert(id.clone(), self.describe_transaction(&pool, id).await);
        }
        results
    }

    pub(super) async fn describe_transaction(
        &self,
        pool: &Arc<Pool>,
        id: &TransactionalId,
    ) -> Result<TransactionDescription, Error> {
        let request = &DescribeTransactionsRequest { transactional_ids: vec![id.clone()] };
        let describe = |connection: Connection| async move {
            let state = connection.call(request).await?.transaction_states.pop();
            let state = state.ok_or_else(|| missing_from_response(subject(id)))?;
            Error::check(state.error_code, subject(id), None)?;
            Ok(TransactionDescription::of(state))
        };
        self.call_transaction_coordinator(pool, id, describe).await
    }

    /// Fences the producer of a transactional id, as a new instance of it would. An open
    /// transaction is aborted, unless its commit has begun.
    ///
    /// # Errors
    /// TRANSACTIONAL_ID_NOT_FOUND if the id does not exist, or if its coordinator does not respond.
    pub async fn fence_producer(&self, id: &TransactionalId) -> Result<(), Error> {
        let pool = self.pool();
        // InitProducerId would create a missing id, and it sets the timeout.
        let timeout = self.describe_transaction(&pool, id).await?.timeout;
        let request = &InitProducerIdRequest {
            transactional_id: Some(id.to_string()),
            transaction_timeout_ms: i32::try_from(timeout.as_millis()).unwrap_or(i32::MAX),
            ..Default::default()
        };
        let fence = |connection: Connection| async move {
            Error::check(connection.call(request).await?.error_code, subject(id), None)
        };
        self.call_transaction_coordinator(&pool, id, fence).await
    }

    /// Sends a request to an id's coordinator, retrying after retriable errors and while a
    /// transaction completes.
    async fn call_transaction_coordinator<T, F>(
        &self,
        pool: &Arc<Pool>,
        id: &TransactionalId,
        send: impl Fn(Connection) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let coordinator =
            Coordinator::of_transaction(self.cluster.clone(), pool.clone(), id.clone());
        let mut retries = self.cluster.retries(self.cluster.options().retry_for);
        loop {
            match coordinator.call(&send).await {
                Ok(value) => return Ok(value),
                Err(error) if error.is_concurrent_transactions() => retries.back_off(error).await?,
                Err(error) => retries.back_off_if_retriable(error).await?,
            }
        }
    }
}

/// Lists the ids that one broker coordinates.
async fn list(
    pool: &Pool,
    coordinator: BrokerId,
    filter: &TransactionFilter,
) -> Result<Vec<TransactionListing>, Error> {
    let millis = |age: Duration| i64::try_from(age.as_millis()).unwrap_or(i64::MAX);
    let request = ListTransactionsRequest {
        state_filters: filter.states.clone(),
        producer_id_filters: filter.producer_ids.clone(),
        duration_filter: filter.older_than.map_or(-1, millis),
        transactional_id_pattern: filter.pattern.clone(),
        ..ListTransactionsRequest::default()
    };

    // An older version would silently omit the filter.
    let first = match filter {
        TransactionFilter { pattern: Some(_), .. } => PATTERN_FROM,
        TransactionFilter { older_than: Some(_), .. } => DURATION_FROM,
        _ => 0,
    };
    let connection = pool.connection(coordinator).await?;
    let versions = first..=*ListTransactionsRequest::VERSIONS.end();
    let version = connection.version_within::<ListTransactionsRequest>(versions)?;

    let response = connection.call_at(&request, version).await?;
    Error::check(response.error_code, format!("ListTransactions from broker {coordinator}"), None)?;
    if let Some(state) = response.unknown_state_filters.first() {
        let reason = format!("{state} is not a transaction state");
        return Err(Error::InvalidOption { name: "states", reason });
    }

    let listed = response.transaction_states.into_iter().map(|state| TransactionListing {
        transactional_id: state.transactional_id,
        producer_id: state.producer_id,
        state: state.transaction_state,
        coordinator,
    });
    Ok(listed.collect())
}

fn subject(id: &TransactionalId) -> String {
    format!("transactional id {id}")
}
