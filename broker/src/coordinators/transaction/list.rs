//! ListTransactions. It reads the views on the blocking pool, a page at a time, without the shards'
//! locks.

use std::sync::Arc;

use base::runtime::blocking;
use coordinator::transaction::{StoredTransactions as _, TransactionFilter};
use protocol::{
    ErrorCode, PartitionIndex, TransactionalId,
    api::list_transactions::{ListTransactionsRequest, ListTransactionsResponse, TransactionState},
    limit,
    variation::Limit,
};

use super::{TransactionCoordinator, shard::TransactionShard, view::TransactionsView};
use crate::coordinators::{
    internal_topics::TRANSACTIONS_TOPIC,
    runtime::{Shard, Work},
};

/// How many requests may read the idle ids at once. Each may list millions of them.
pub(super) const FULL_SCANS_MAX: usize = 2;

/// How many ids one job of the blocking pool reads.
const PAGE_IDS_MAX: Limit = limit!(4096, 1..=4);

#[derive(Clone, Copy, Debug)]
enum Scope {
    Open,
    All,
}

/// The result of a scan, or of one page of it.
#[derive(Debug, Default)]
struct Found {
    listed: Vec<TransactionState>,
    /// How many of the filter's producer ids were seen, whether or not they were listed.
    producer_ids: usize,
}

impl TransactionCoordinator {
    pub(crate) async fn list(&self, request: ListTransactionsRequest) -> ListTransactionsResponse {
        self.try_list(request).await.unwrap_or_else(|error_code| ListTransactionsResponse {
            error_code,
            ..ListTransactionsResponse::default()
        })
    }

    async fn try_list(
        &self,
        request: ListTransactionsRequest,
    ) -> Result<ListTransactionsResponse, ErrorCode> {
        let required = request.coordinator_partitions.clone();
        let (filter, unknown_state_filters) = TransactionFilter::new(request, self.clock.now())?;

        self.check_leads(&required)?;
        let transaction_states = self.find(&Arc::new(filter)).await?;
        self.check_leads(&required)?;

        Ok(ListTransactionsResponse {
            unknown_state_filters,
            transaction_states,
            ..ListTransactionsResponse::default()
        })
    }

    fn check_leads(&self, partitions: &[PartitionIndex]) -> Result<(), ErrorCode> {
        let image = self.cluster.metadata.image();
        let topic = image.topics().get(TRANSACTIONS_TOPIC);
        let leader_of = |index| topic?.partition(index)?.leader;

        let leads = partitions.iter().all(|index| leader_of(*index) == Some(self.cluster.node_id));
        if leads { Ok(()) } else { Err(ErrorCode::NotCoordinator) }
    }

    async fn find(
        &self,
        filter: &Arc<TransactionFilter>,
    ) -> Result<Vec<TransactionState>, ErrorCode> {
        let wanted = filter.producer_ids().len();
        if filter.excludes_idle_ids() || wanted > 0 {
            let open = self.scan(filter, Scope::Open).await?;
            if filter.excludes_idle_ids() || open.producer_ids == wanted {
                return Ok(open.listed);
            }
        }
        let _permit = self.full_scans.acquire().await.expect("the semaphore is never closed");
        Ok(self.scan(filter, Scope::All).await?.listed)
    }

    async fn scan(
        &self,
        filter: &Arc<TransactionFilter>,
        scope: Scope,
    ) -> Result<Found, ErrorCode> {
        let mut found = Found::default();
        for shard in self.led_shards()? {
            let mut after = None;
            loop {
                // Asking for each page notices a resignation, after which the view may be rebuilt.
                let view = shard.serve(Work::Short, |shard, _| shard.view().clone()).await;
                let view = view.map_err(|_| ErrorCode::CoordinatorLoadInProgress)?;
                let filter = Arc::clone(filter);
                let reading = blocking::spawn(move || {
                    read_page(&view, &filter, scope, after.as_ref())
                        .map_err(|error| view.report_failure(&error))
                });
                let page;
                (page, after) = reading.await.map_err(|_| ErrorCode::CoordinatorNotAvailable)??;
                found.listed.extend(page.listed);
                found.producer_ids += page.producer_ids;
                if after.is_none() {
                    break;
                }
            }
        }
        Ok(found)
    }

    /// The shards of all partitions that this broker leads. A list without one of them would look
    /// complete to the client.
    fn led_shards(&self) -> Result<Vec<Arc<Shard<TransactionShard>>>, ErrorCode> {
        let image = self.cluster.metadata.image();
        let Some(topic) = image.topics().get(TRANSACTIONS_TOPIC) else { return Ok(Vec::new()) };
        let shards = self.runtime.shards();
        let shard_of = |index| {
            let shard = shards.iter().find(|shard| shard.partition().name().partition == index);
            shard.cloned().ok_or(ErrorCode::CoordinatorLoadInProgress)
        };
        let led =
            topic.partitions().filter(|(_, state)| state.leader == Some(self.cluster.node_id));
        led.map(|(index, _)| shard_of(index)).collect()
    }
}

/// Reads the page that follows `after`. Also returns its last id, unless it is the last page.
fn read_page(
    view: &TransactionsView,
    filter: &TransactionFilter,
    scope: Scope,
    after: Option<&TransactionalId>,
) -> Result<(Found, Option<TransactionalId>), store::Error> {
    let stored: &mut dyn Iterator<Item = _> = match scope {
        Scope::Open => &mut view.open(after),
        Scope::All => &mut view.all(after),
    };
    let mut found = Found::default();
    for (count, stored) in (1..).zip(stored) {
        let (id, metadata) = stored?;
        found.producer_ids += usize::from(filter.producer_ids().contains(&metadata.producer.id));
        found.listed.extend(filter.apply(&id, &metadata));
        if count == PAGE_IDS_MAX.get() {
            return Ok((found, Some(id)));
        }
    }
    Ok((found, None))
}
