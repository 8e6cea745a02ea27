//! `/api/transactions`: the transactional ids and their current transactions.

use std::collections::BTreeMap;

use base::security::{Operation, Resource};
use protocol::{
    BrokerId, TopicPartition,
    api::{
        describe_transactions::DescribeTransactionsRequest,
        list_transactions::ListTransactionsRequest,
    },
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{
    error::ApiError,
    listing::{Listing, Long, PartitionSet},
    query::Query,
    source::Source,
};
use crate::coordinators::internal_topics::{TRANSACTIONS_TOPIC, transaction_version};

/// The limit on the open transactions that one request describes in order to sort them by age.
const DESCRIBED_MAX: usize = 5_000;

#[derive(Serialize)]
struct TransactionRow {
    id: String,
    state: String,
    is_open: bool,
    coordinator: i32,
    producer_id: Long,
    producer_epoch: Option<i16>,
    timeout_ms: Option<i32>,
    /// The time since an open transaction began, by this node's clock.
    open_ms: Option<i64>,
    partitions: PartitionSet,
}

pub(super) async fn list(source: &Source<'_>, query: &Query) -> Result<Value, ApiError> {
    let listing = Listing::parse(query, &["open", "id", "state", "producer"])?;
    let shows_all = query.choice("show", &["all", "open"])? == "all";
    let mut requests = Vec::new();
    for coordinator in source.coordinators(TRANSACTIONS_TOPIC) {
        requests.push((coordinator, ListTransactionsRequest::default()));
    }
    // While a coordinator moves, two brokers may list an id.
    let mut by_id = BTreeMap::new();
    for (coordinator, response) in source.call_each(requests).await {
        source.is_ok(coordinator, "ListTransactions", response.error_code);
        for listed in response.transaction_states {
            let is_open = is_open(&listed.transaction_state);
            let id = listed.transactional_id.as_str();
            let may_list =
                source.viewer.may_see(Operation::Describe, Resource::TransactionalId(id));
            if may_list && (shows_all || is_open) && listing.matches(id) {
                let row = TransactionRow {
                    id: listed.transactional_id.to_string(),
                    state: listed.transaction_state,
                    is_open,
                    coordinator: coordinator.0,
                    producer_id: Long(listed.producer_id.0),
                    producer_epoch: None,
                    timeout_ms: None,
                    open_ms: None,
                    partitions: PartitionSet::default(),
                };
                by_id.insert(listed.transactional_id, row);
            }
        }
    }
    let mut rows: Vec<_> = by_id.into_values().collect();
    if listing.sort == "open" {
        let open = rows.iter_mut().filter(|row| row.is_open).take(DESCRIBED_MAX).collect();
        add_details(source, open).await;
    }
    let mut page = listing.page(rows, |a, b| match listing.sort {
        "id" => a.id.cmp(&b.id),
        "state" => a.state.cmp(&b.state),
        "producer" => a.producer_id.cmp(&b.producer_id),
        // The oldest open transaction comes first: it holds back the last stable offset.
        _ => (b.is_open, b.open_ms).cmp(&(a.is_open, a.open_ms)),
    });
    let rest = page.rows.iter_mut().filter(|row| row.producer_epoch.is_none()).collect();
    add_details(source, rest).await;
    let mut body = json!(page);
    body["is_enabled"] = json!(transaction_version(&source.image) > 0);
    Ok(body)
}

fn is_open(state: &str) -> bool {
    state == "Ongoing" || state.starts_with("Prepare")
}

async fn add_details(source: &Source<'_>, rows: Vec<&mut TransactionRow>) {
    let mut requests: BTreeMap<_, DescribeTransactionsRequest> = BTreeMap::new();
    for row in &rows {
        let request = requests.entry(BrokerId(row.coordinator)).or_default();
        request.transactional_ids.push(row.id.as_str().into());
    }
    let mut described = BTreeMap::new();
    for (_, response) in source.call_each(Vec::from_iter(requests)).await {
        for state in response.transaction_states {
            described.insert(state.transactional_id.clone(), state);
        }
    }
    let now = source.broker.env.clock.now();
    for row in rows {
        let state = described.remove(row.id.as_str());
        let Some(state) = state.filter(|state| state.error_code.is_none()) else { continue };
        let started_at = state.transaction_start_time_ms.0;
        row.is_open = is_open(&state.transaction_state);
        row.state = state.transaction_state;
        row.producer_id = Long(state.producer_id.0);
        row.producer_epoch = Some(state.producer_epoch.0);
        row.timeout_ms = Some(state.transaction_timeout_ms);
        row.open_ms = (row.is_open && started_at >= 0).then(|| (now.0 - started_at).max(0));
        let topics = state.topics.iter().filter(|data| source.viewer.sees_topic(&data.topic));
        row.partitions = PartitionSet::new(topics.flat_map(|data| {
            let at = |&partition| TopicPartition { topic: data.topic.clone(), partition };
            data.partitions.iter().map(at)
        }));
    }
}
