//! DescribeTransactions and the filters of ListTransactions (KIP-664).

use std::collections::BTreeSet;

use protocol::{
    ErrorCode, ProducerId, Timestamp, TransactionalId,
    api::{
        describe_transactions::{self, TopicData},
        list_transactions::{self, ListTransactionsRequest},
    },
};
use regex::bytes::Regex;

use super::{TransactionMetadata, TransactionState, record::by_topic};
use crate::pattern;

/// Kafka's names of the states that are never stored. They are valid filters that match nothing.
const TRANSIENT_STATES: [&str; 2] = ["Dead", "PrepareEpochFence"];

/// The length limit of a pattern, which bounds the work of parsing it.
const PATTERN_BYTES_MAX: usize = 64 << 10;

impl TransactionMetadata {
    /// The id's entry in a DescribeTransactions response.
    #[must_use]
    pub fn describe(&self, id: TransactionalId) -> describe_transactions::TransactionState {
        let topics = by_topic(&self.partitions);
        describe_transactions::TransactionState {
            error_code: ErrorCode::None,
            transactional_id: id,
            transaction_state: self.state.name().to_owned(),
            transaction_timeout_ms: self.timeout_ms,
            transaction_start_time_ms: self.started_at,
            producer_id: self.producer.id,
            producer_epoch: self.producer.epoch,
            topics: topics.map(|(topic, partitions)| TopicData { topic, partitions }).collect(),
        }
    }
}

/// The filters of a ListTransactions request.
#[derive(Debug)]
pub struct TransactionFilter {
    /// `None` = all.
    states: Option<BTreeSet<TransactionState>>,
    /// Empty = all.
    producer_ids: BTreeSet<ProducerId>,
    started_before: Option<Timestamp>,
    pattern: Option<Regex>,
    /// Only a broker is sent the start times.
    is_for_broker: bool,
}

impl TransactionFilter {
    /// Returns the filter, and the state filters that name no state.
    ///
    /// # Errors
    /// INVALID_REGULAR_EXPRESSION, also for a pattern that is too large.
    pub fn new(
        request: ListTransactionsRequest,
        now: Timestamp,
    ) -> Result<(Self, Vec<String>), ErrorCode> {
        let pattern = match request.transactional_id_pattern.as_deref() {
            None | Some("") => None,
            Some(text) if text.len() > PATTERN_BYTES_MAX => {
                return Err(ErrorCode::InvalidRegularExpression);
            }
            Some(text) => {
                Some(pattern::compile(text).map_err(|_| ErrorCode::InvalidRegularExpression)?)
            }
        };
        let by_name =
            |name: &String| TransactionState::ALL.into_iter().find(|state| state.name() == name);
        let mut names = request.state_filters;
        let duration_ms = request.duration_filter;
        let filter = Self {
            states: (!names.is_empty()).then(|| names.iter().filter_map(by_name).collect()),
            producer_ids: request.producer_id_filters.into_iter().collect(),
            started_before: (duration_ms >= 0)
                .then(|| Timestamp(now.0.saturating_sub(duration_ms))),
            pattern,
            is_for_broker: !request.coordinator_partitions.is_empty(),
        };
        names.retain(|name| by_name(name).is_none() && !TRANSIENT_STATES.contains(&name.as_str()));
        Ok((filter, names))
    }

    /// Whether no idle id passes the filter.
    #[must_use]
    pub fn excludes_idle_ids(&self) -> bool {
        self.states.as_ref().is_some_and(|states| states.iter().all(|state| state.is_open()))
    }

    /// The producer ids to list; empty = all. Each belongs to at most one transactional id.
    #[must_use]
    pub fn producer_ids(&self) -> &BTreeSet<ProducerId> {
        &self.producer_ids
    }

    /// The id's entry in the response, if it passes the filter.
    #[must_use]
    pub fn apply(
        &self,
        id: &TransactionalId,
        metadata: &TransactionMetadata,
    ) -> Option<list_transactions::TransactionState> {
        let passes = self.states.as_ref().is_none_or(|states| states.contains(&metadata.state))
            && (self.producer_ids.is_empty() || self.producer_ids.contains(&metadata.producer.id))
            && self.started_before.is_none_or(|limit| metadata.started_at < limit)
            && self.pattern.as_ref().is_none_or(|pattern| pattern.is_match(id.as_str().as_bytes()));
        passes.then(|| list_transactions::TransactionState {
            transactional_id: id.clone(),
            producer_id: metadata.producer.id,
            transaction_state: metadata.state.name().to_owned(),
            started_at: if self.is_for_broker { metadata.started_at } else { Timestamp::default() },
        })
    }
}
