//! The consumer's response handlers. Offset reset and truncation are in [`super::reset`].

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, Offset, TopicName, TopicPartition, api::fetch::PartitionData,
    fetching::AbortedTransactions, records::BatchError,
};
use tokio::time::Instant;

use super::{
    Consumer,
    errors::Subject,
    fetch_session::{FetchParams, FetchResults, FetchSession},
    fetched::{CompletedFetch, FetchPosition},
    partition_state::Watermarks,
    read_ahead::Reservation,
    requests::{self, EpochEnd, PositionValidation},
};
use crate::{
    deadline::after,
    error::Error,
    offsets::{ListedOffset, OffsetSpec},
};

/// How many failures are attributed to a stale leader before an unknown epoch counts as truncation.
const STALE_LEADER_RETRIES_MAX: u32 = 6;

/// A completed request.
pub(super) enum Event {
    Fetched {
        broker: BrokerId,
        session: FetchSession,
        partitions: Vec<TopicPartition>,
        is_partial: bool,
        result: Result<FetchResults, Error>,
    },
    OffsetsListed {
        broker: BrokerId,
        lookups: BTreeMap<TopicPartition, (OffsetSpec, LeaderEpoch)>,
        result: Result<BTreeMap<TopicPartition, Result<ListedOffset, Error>>, Error>,
    },
    PositionsValidated {
        broker: BrokerId,
        validations: BTreeMap<TopicPartition, PositionValidation>,
        result: Result<BTreeMap<TopicPartition, Result<EpochEnd, Error>>, Error>,
    },
    MetadataRefreshed(Result<BTreeMap<TopicName, ErrorCode>, Error>),
}

impl Consumer {
    pub(super) fn handle_event(&mut self, event: Event) {
        self.has_changed = true;
        match event {
            Event::Fetched { broker, session, partitions, is_partial, result } => {
                let state = self.brokers.entry(broker).or_default();
                state.close_request = session.close_request();
                state.session = Some(session);
                match result {
                    Ok(results) => self.on_fetch_response(broker, results, is_partial),
                    Err(error) => self.on_broker_failed(broker, &partitions, &error),
                }
            }
            Event::OffsetsListed { broker, lookups, result } => {
                self.brokers.entry(broker).or_default().is_listing_offsets = false;
                match result {
                    Ok(mut results) => {
                        for (at, (spec, leader_epoch)) in lookups {
                            let outcome =
                                results.remove(&at).unwrap_or_else(|| missing_from_response(&at));
                            self.clear_leader_if_stale(broker, &at, outcome.as_ref().err());
                            self.on_offset_listed(&at, spec, leader_epoch, outcome);
                        }
                    }
                    Err(error) => self.on_broker_failed(broker, lookups.keys(), &error),
                }
            }
            Event::PositionsValidated { broker, validations, result } => {
                self.brokers.entry(broker).or_default().is_validating = false;
                match result {
                    Ok(mut results) => {
                        for (at, validation) in validations {
                            let outcome =
                                results.remove(&at).unwrap_or_else(|| missing_from_response(&at));
                            let outcome = outcome
                                .and_then(|end| self.reject_if_stale_leader(&at, validation, end));
                            self.clear_leader_if_stale(broker, &at, outcome.as_ref().err());
                            self.on_validated(&at, validation, outcome);
                        }
                    }
                    // The broker is too old to validate positions, so accept them as they are.
                    Err(Error::UnsupportedVersion { .. }) => {
                        for (at, validation) in validations {
                            let end = Some((validation.position.epoch, validation.position.offset));
                            self.on_validated(&at, validation, Ok(end));
                        }
                    }
                    Err(error) => self.on_broker_failed(broker, validations.keys(), &error),
                }
            }
            Event::MetadataRefreshed(result) => self.on_metadata(result),
        }
    }

    fn on_fetch_response(&mut self, broker: BrokerId, results: FetchResults, is_partial: bool) {
        let bytes = results.values().filter_map(|(_, data)| data.records.as_ref());
        let bytes = bytes.map(Bytes::len).sum();
        let state = self.brokers.entry(broker).or_default();
        let reservation = Arc::new(state.memory.reserve(bytes));
        let is_idle = is_partial && bytes == 0;
        state.next_partial_fetch_at = is_idle.then(|| after(Instant::now(), self.options.max_wait));
        for (at, (requested, data)) in results {
            if !self.update_read_replica(broker, &at, &requested, &data) {
                continue;
            }
            let error = Error::check(data.error_code, &at, None).err();
            self.clear_leader_if_stale(broker, &at, error.as_ref());
            self.on_fetched(&at, &requested, data, &reservation);
            self.enqueue_if_ready(&at);
        }
    }

    /// Follows a leader to its preferred read replica, or returns to the leader after a follower's
    /// error. Returns false in that case: the leader decides what the error means.
    fn update_read_replica(
        &mut self,
        broker: BrokerId,
        at: &TopicPartition,
        requested: &FetchParams,
        data: &PartitionData,
    ) -> bool {
        let (preferred, now) = (data.preferred_read_replica, Instant::now());
        let Some(assigned) = self.assigned.get_mut(at) else { return true };
        let replica = &mut assigned.read_replica;
        match (requested.is_follower, data.error_code) {
            (false, ErrorCode::None) if preferred >= BrokerId(0) && preferred != broker => {
                let lease_time = self.cluster.options().metadata_age_max;
                replica.on_redirected(preferred, requested.leader_epoch, now, lease_time);
            }
            (false, _) => {}
            (true, ErrorCode::None) => {
                replica
                    .on_served(data.records.as_ref().is_some_and(|bytes| !bytes.is_empty()), now);
            }
            (true, error) => {
                tracing::debug!(partition = %at, %broker, %error, "follower read failed; returning to the leader");
                replica.on_failed(broker, now);
                let leader = &data.current_leader;
                if !self.cluster.update_leader(at, leader.leader_id, leader.leader_epoch) {
                    self.back_off(at);
                }
                return false;
            }
        }
        true
    }

    fn on_fetched(
        &mut self,
        at: &TopicPartition,
        requested: &FetchParams,
        data: PartitionData,
        reservation: &Arc<Reservation>,
    ) {
        let Some(assigned) = self.assigned.get_mut(at) else { return };
        let from = FetchPosition { offset: requested.offset, epoch: requested.last_epoch };
        if data.error_code.is_none() {
            // The watermarks are valid even if the position has moved since the request.
            assigned.watermarks = Some(Watermarks {
                high_watermark: data.high_watermark,
                last_stable_offset: data.last_stable_offset,
            });
        }
        if !assigned.is_fetching(from) {
            return;
        }
        let has_topic = matches!(data.error_code, ErrorCode::None | ErrorCode::OffsetOutOfRange);
        if has_topic && assigned.is_other_topic(requested.topic_id) {
            assigned.clear_position();
            // Without a policy, the next poll reports that the partition has no position.
            self.reset_position(at, super::ResetCause::TopicRecreated);
            return;
        }
        if data.error_code == ErrorCode::OffsetOutOfRange {
            return self.on_out_of_range(at, from.offset);
        }
        if let Err(error) = Error::check(data.error_code, at, None) {
            if data.error_code == ErrorCode::CorruptMessage {
                // CORRUPT_MESSAGE is retriable for producers, but corruption on the leader's disk
                // persists, so report it to the application.
                self.errors.put(Subject::Partition(at.clone()), error.clone());
            }
            let leader = &data.current_leader;
            // If the response names a newer leader, fetch from it without backoff (KIP-951).
            if !self.cluster.update_leader(at, leader.leader_id, leader.leader_epoch) {
                self.on_failed(at, error);
            }
            return;
        }
        let diverging = &data.diverging_epoch;
        if let Some(end) = requests::epoch_end(diverging.epoch, diverging.end_offset) {
            return self.on_truncated(at, from, Some(end));
        }
        let Some(bytes) = data.records.filter(|bytes| !bytes.is_empty()) else {
            return assigned.on_fetched((requested.topic_id, requested.leader_epoch), None);
        };
        let is_filtered = self.options.isolation == crate::Isolation::ReadCommitted;
        let transactions = data.aborted_transactions.filter(|_| is_filtered).unwrap_or_default();
        let aborted = AbortedTransactions::new(transactions);
        match CompletedFetch::new(from, bytes, aborted, reservation.clone()) {
            Ok(fetched) => {
                self.fetch_counter += 1;
                assigned.last_fetch_number = self.fetch_counter;
                assigned.on_fetched((requested.topic_id, requested.leader_epoch), Some(fetched));
            }
            Err(source) => self.on_corrupt(at, from.offset, source),
        }
    }

    fn on_metadata(&mut self, result: Result<BTreeMap<TopicName, ErrorCode>, Error>) {
        let failures = self.metadata_throttle.failures();
        let wait = self.cluster.options().backoff.after(failures, &*self.cluster.env().entropy);
        self.metadata_throttle.finish(Instant::now() + wait);
        match result {
            Ok(errors) => {
                for (topic, code) in errors {
                    let error = Error::from_code(code, format_args!("topic {topic}"), None);
                    if !error.is_retriable() {
                        self.errors.put(Subject::Topic(topic), error);
                    }
                }
            }
            Err(error) if error.is_security_failure() => self.errors.put(Subject::Cluster, error),
            Err(error) => tracing::debug!(%error, "metadata refresh failed"),
        }
    }

    fn on_broker_failed<'a>(
        &mut self,
        broker: BrokerId,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
        error: &Error,
    ) {
        self.cluster.invalidate_broker(broker);
        if !error.is_retriable() {
            self.errors.put(Subject::Broker(broker), error.clone());
        }
        for partition in partitions {
            if let Some(assigned) = self.assigned.get_mut(partition) {
                assigned.read_replica.on_failed(broker, Instant::now());
            }
            self.back_off(partition);
        }
    }

    /// Turns "unknown epoch" into a retriable error if the position's epoch is newer than the
    /// leader's, which may have been deposed without noticing. If this persists, the topic was
    /// probably re-created, and the result is accepted.
    fn reject_if_stale_leader(
        &self,
        at: &TopicPartition,
        validation: PositionValidation,
        end: EpochEnd,
    ) -> Result<EpochEnd, Error> {
        let failures = self.assigned.get(at).map_or(0, |assigned| assigned.failures);
        if end.is_none()
            && validation.position.epoch > validation.leader_epoch
            && failures < STALE_LEADER_RETRIES_MAX
        {
            return Err(Error::from_code(ErrorCode::NotLeaderOrFollower, at, None));
        }
        Ok(end)
    }

    /// Clears the cached leader if the broker's error indicates stale metadata.
    fn clear_leader_if_stale(&self, broker: BrokerId, at: &TopicPartition, error: Option<&Error>) {
        if error.is_some_and(Error::indicates_stale_metadata) {
            self.cluster.forget_leader(at, broker);
        }
    }

    /// Backs off a partition after an error, and reports the error unless it is retriable.
    pub(super) fn on_failed(&mut self, at: &TopicPartition, error: Error) {
        tracing::debug!(partition = %at, %error, "partition read failed");
        if !error.is_retriable() {
            self.errors.put(Subject::Partition(at.clone()), error);
        }
        self.back_off(at);
    }

    pub(super) fn on_corrupt(&mut self, at: &TopicPartition, offset: Offset, source: BatchError) {
        if let Some(assigned) = self.assigned.get_mut(at)
            && let Some(follower) = assigned.read_replica.current()
        {
            // The leader's copy may be intact.
            tracing::warn!(partition = %at, %follower, %offset, error = %source, "corrupt batch from a follower; returning to the leader");
            assigned.read_replica.on_failed(follower, Instant::now());
            return self.back_off(at);
        }
        let source = Arc::new(source);
        self.on_failed(at, Error::Corrupt { partition: at.clone(), offset, source });
    }

    fn back_off(&mut self, at: &TopicPartition) {
        self.has_changed = true;
        let Some(assigned) = self.assigned.get_mut(at) else { return };
        assigned.failures += 1;
        let entropy = &*self.cluster.env().entropy;
        let wait = self.cluster.options().backoff.after(assigned.failures, entropy);
        assigned.retry_at = Some(Instant::now() + wait);
    }
}

fn missing_from_response<T>(at: &TopicPartition) -> Result<T, Error> {
    let message = "the partition is missing from the response";
    Err(Error::from_code(ErrorCode::UnknownServerError, at, Some(message)))
}
