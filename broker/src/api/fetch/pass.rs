//! The passes of a fetch over its partitions, the wait between two passes, and the response.
//!
//! With a session, a pass reads only the partitions that are due: see `SessionPartitions`.
//!
//! A consumer reserves memory before each read: see `ReadReservation`. A response's first batch ignores
//! the size limits, so if it exceeds the reservation, the consumer waits for that much and reads again.
//! Followers never wait: they are few, and slow consumers must not delay replication. Their responses
//! are charged when they are queued.

use std::{borrow::Cow, collections::BTreeMap, sync::Arc, time::Duration};

use base::{
    metrics::Waits,
    network::{Attachments, MemoryPermit, ReadReservation},
    runtime::YieldBudget,
};
use protocol::{
    ErrorCode,
    api::fetch::{FetchResponse, FetchableTopicResponse},
    bug,
};
use replica_manager::{
    fetch_session::{FetchPartition, FetchTopic, ReadScope, SessionPartitions},
    partition::{FetchOrigin, FetchWaiter, PendingRead, Reader},
};
use storage::FirstBatch;
use tokio::time::Instant;

use super::{
    Fetch, Fetched,
    partition_read::{PartitionResult, ReadLimits},
    throttling::{PassThrottles, Throttling},
    wait::Wakeup,
};
use crate::api::shared::current_leaders::add_to_fetch;

/// The pause between reads of a fetch that is short of `min_bytes` while appends keep arriving.
const READING_INTERVAL: Duration = Duration::from_millis(5);

/// The shortest wait, which is the resolution of the timers.
const WAIT_MIN: Duration = Duration::from_millis(1);

/// The result of one pass over the partitions of the fetch.
pub(super) struct ReadPass<'a> {
    partitions: Cow<'a, [FetchPartition]>,
    /// In the order of `partitions`.
    results: Vec<PartitionResult>,
    bytes: usize,
    /// The response memory that the records hold.
    permit: MemoryPermit,
    /// Whether a partition requires an immediate response.
    urgent: bool,
    throttles: PassThrottles<'a>,
}

impl ReadPass<'_> {
    /// Takes the downloads from the bucket that this pass has started.
    fn take_downloads(&mut self) -> Vec<PendingRead> {
        let mut downloads = Vec::new();
        for result in &mut self.results {
            if let Some(download) = result.pending.take() {
                downloads.push(download);
            }
        }
        downloads
    }
}

impl<'a> Fetch<'a> {
    /// Reads until `min_bytes` are available, an immediate response is required, or the deadline
    /// passes.
    pub(super) async fn read_until(
        &self,
        mut deadline: Instant,
        waits: &mut Waits,
    ) -> Result<ReadPass<'a>, ErrorCode> {
        // Only the first read updates the follower's position on the leader.
        let sent_after = self.session_context.sent_after;
        let mut follower_to_update =
            self.follower.map(|follower| FetchOrigin { follower, sent_after });
        let mut has_reread = false;
        let mut has_waited = false;
        let mut has_waited_for_bucket = false;

        loop {
            let bytes_min = i64::try_from(self.limits.bytes_min).expect("a message's size");
            let waiter = FetchWaiter::new(bytes_min);
            let partitions = self.session_context.begin_pass(self.scope(), &waiter)?;
            let mut pass = self.read(partitions, follower_to_update.take(), waits).await;

            if has_waited && bug!(ParkedFetchOmitsAbortedList) {
                for result in &mut pass.results {
                    result.data.aborted_transactions = None;
                }
            }

            let has_enough = pass.bytes >= self.limits.bytes_min || self.has_unread_records(&pass);
            if has_enough || pass.urgent || self.session_context.is_empty {
                return Ok(pass);
            }

            // A download from the bucket may extend the deadline, once. Unlike in Kafka,
            // `remote.fetch.max.wait.ms` never shortens the client's wait.
            let parked_at = Instant::now();
            let downloads = pass.take_downloads();
            if !has_waited_for_bucket && let Some(first) = downloads.first() {
                has_waited_for_bucket = true;
                deadline = deadline.max(parked_at + first.wait_max);
            }

            let time_left = deadline.saturating_duration_since(parked_at);
            if time_left.is_zero() || self.broker.shutdown.draining.is_requested() {
                return Ok(pass);
            }

            // The bytes already read count towards `min_bytes`. An append since the read shows as a
            // different end offset, and triggers another read.
            waiter.progress(pass.bytes);
            let has_changed = self.register_waiter(&waiter, &pass);
            let until_admitted =
                pass.throttles.retry_after.map_or(time_left, |pause| pause.min(time_left));

            // Release the records and their memory permit while waiting; the next pass reads them
            // again.
            drop(pass);

            // The first change is read at once. After that, a fetch under constant appends reads at
            // most once per `READING_INTERVAL`.
            if has_changed && !has_reread {
                has_reread = true;
                continue;
            }
            let wait =
                if has_changed { until_admitted.min(READING_INTERVAL) } else { until_admitted };

            has_waited = true;
            let wakeup = self.wait(&waiter, downloads, parked_at + wait.max(WAIT_MIN)).await;
            if wakeup == Wakeup::HighWatermark {
                // The follower must learn the high watermark now, so the next pass does not wait.
                deadline = parked_at;
            }

            // Time past the deadline is this node's delay, and not a wait that the client requested.
            let parked = parked_at.elapsed();
            waits.remote += parked;
            waits.requested += parked.min(time_left);
        }
    }

    fn reader(&self) -> Reader {
        Reader {
            isolation: self.limits.isolation,
            served_by: self.served_by,
            follower: self.follower,
        }
    }

    fn scope(&self) -> ReadScope {
        let needs_rights = self.follower.is_none() && self.broker.authorizer.is_enabled();
        ReadScope {
            reader: self.reader(),
            // The authorizer has the ACLs of an image before its index is published.
            acls_index: needs_rights.then(|| self.broker.cluster.metadata.index()),
            may_redirect: !self.rack_brokers.is_empty(),
        }
    }

    /// Registers the waiter with each partition that `pass` has read. Stops and returns true if one
    /// of them has changed since.
    fn register_waiter(&self, waiter: &Arc<FetchWaiter>, pass: &ReadPass<'_>) -> bool {
        for (requested, result) in self.readable(pass) {
            let Some(partition) = &result.partition else { continue };
            let has_changed = partition.register_waiter(
                waiter,
                self.limits.isolation,
                self.served_by,
                result.readable_end,
                requested.high_watermark,
            );
            if has_changed {
                return true;
            }
        }
        false
    }

    /// The partitions that no throttle holds back. The others neither end nor interrupt the wait.
    fn readable<'p>(
        &'p self,
        pass: &'p ReadPass<'_>,
    ) -> impl Iterator<Item = (&'p FetchPartition, &'p PartitionResult)> {
        let pairs = pass.partitions.iter().zip(&pass.results);
        pairs.filter(|(_, result)| result.throttling != Throttling::HeldBack)
    }

    /// Whether a size limit or a segment boundary ended a read early. Waiting for more bytes would
    /// then delay records that are already available.
    fn has_unread_records(&self, pass: &ReadPass<'_>) -> bool {
        self.readable(pass).any(|(requested, result)| result.has_unread_records(requested))
    }

    /// Reads each partition once, within the fetch's limits and the free response memory.
    async fn read(
        &self,
        partitions: Cow<'a, [FetchPartition]>,
        follower_to_update: Option<FetchOrigin>,
        waits: &mut Waits,
    ) -> ReadPass<'a> {
        let started_at = Instant::now();
        let mut pass = ReadPass {
            results: Vec::with_capacity(partitions.len()),
            partitions,
            bytes: 0,
            permit: MemoryPermit::default(),
            urgent: false,
            throttles: PassThrottles::new(&self.broker.replicas.throttles, self.follower),
        };
        let mut budget = YieldBudget::start();

        let memory = &self.broker.socket_server.response_memory;
        let mut reservation = self.follower.is_none().then(|| ReadReservation::new(memory));
        let memory_share =
            reservation.as_ref().map_or(usize::MAX, ReadReservation::response_bytes_max);
        let bytes_max = self.limits.bytes_max.min(memory_share);

        let mut authorized = BTreeMap::new();
        for requested in pass.partitions.iter() {
            budget.maybe_yield().await;

            if let Err(error) = self.authorize(&requested.topic, &mut authorized) {
                pass.urgent = true;
                pass.results.push(self.error_result(requested, error));
                continue;
            }

            let bytes_left = bytes_max.saturating_sub(pass.bytes);
            let wanted = usize::try_from(requested.max_bytes).unwrap_or(0).min(bytes_left);
            let result = loop {
                let limits = reserve(reservation.as_mut(), wanted, pass.bytes == 0);
                let read = self
                    .read_partition(
                        requested,
                        limits,
                        follower_to_update,
                        &mut pass.throttles,
                        started_at,
                        waits,
                    )
                    .await;
                let result = read.unwrap_or_else(|error| {
                    pass.urgent = true;
                    self.error_result(requested, error)
                });

                let (Some(batch_bytes), Some(reservation)) =
                    (result.batches.too_large(), &mut reservation)
                else {
                    break result;
                };
                if !reservation.take_turn(batch_bytes, started_at.elapsed()).await {
                    // The wait has timed out, so the fetch responds with the other partitions.
                    pass.urgent = true;
                    break result;
                }
            };

            // The pass keeps only the memory that the records occupy.
            let bytes = result.batches.size_in_bytes();
            pass.bytes += bytes;
            if let Some(reservation) = &mut reservation {
                pass.permit.merge(reservation.keep(result.batches.bytes_in_memory()));
            }

            // Records that a throttle has admitted are sent now: another pass would have to wait for
            // the throttle again.
            let was_admitted = matches!(result.throttling, Throttling::Admitted(_)) && bytes > 0;
            pass.urgent |= was_admitted || result.redirects();
            pass.results.push(result);
        }
        pass
    }

    /// Stops reading a partition that has nothing to send, until it changes. A preferred read replica
    /// may appear without such a change, so a consumer that could use one watches no partition.
    fn watch_if_idle(
        &self,
        session: &mut SessionPartitions,
        requested: &FetchPartition,
        result: &PartitionResult,
    ) {
        if let (Some(partition), Some(offsets)) = (&result.partition, result.offsets)
            && requested.fetch_offset >= result.readable_end
            && self.rack_brokers.is_empty()
        {
            let seen = (result.readable_end, offsets);
            session.watch(&requested.key(), |watch| {
                partition.watch(watch, self.reader(), requested, seen)
            });
        }
    }

    /// Builds the response from the last pass, and records its offsets in the session.
    pub(super) fn respond(&self, pass: ReadPass<'_>) -> Result<Fetched, ErrorCode> {
        let mut attachments = Attachments::new(pass.permit);
        let mut session = self.session_context.session()?;
        let mut topics: Vec<FetchableTopicResponse> = Vec::new();
        let mut first_topic = None;
        let mut topic_indexes = BTreeMap::new();

        for (requested, result) in pass.partitions.iter().zip(pass.results) {
            let key = requested.key();
            let bytes = result.batches.size_in_bytes();
            let has_records = bytes > 0;
            let redirects = result.redirects();

            // Only now is it certain that the records are sent: those of earlier passes were dropped.
            if has_records && let Some(partition) = &result.partition {
                partition.count_sent(bytes, self.follower.is_some());
                pass.throttles.charge(result.throttling, bytes);
            }

            // An incremental response omits the partitions that have nothing new (KIP-227).
            let mut has_changed = true;
            if let Some(session) = &mut session {
                has_changed = session.update_response(&key, result.offsets, has_records);
                self.watch_if_idle(session, requested, &result);
            }
            if self.session_context.incremental && !has_changed && !redirects {
                continue;
            }

            // Group the partitions by topic. The first topic is not in `topic_indexes`, so that a
            // response with only one topic builds no map.
            let (topic, _) = key;
            let first = *first_topic.get_or_insert(&requested.topic);
            let topic_index = if *first == topic {
                0
            } else {
                *topic_indexes.entry(&requested.topic).or_insert(topics.len())
            };
            if topic_index == topics.len() {
                topics.push(empty_topic_response(topic));
            }
            topics[topic_index].partitions.push(result.into_data(&mut attachments));
        }
        drop(session);

        let mut response = FetchResponse {
            session_id: self.session_context.session_id,
            responses: topics,
            ..FetchResponse::default()
        };
        add_to_fetch(&self.broker.image(), &self.context.connection.listener, &mut response);
        Ok(Fetched { attachments, response })
    }
}

/// Reserves a consumer's memory for a read of up to `wanted` bytes, and returns the limits that it allows.
///
/// The first batch of the first non-empty partition ignores the fetch's limits, so that an oversized
/// batch cannot block the reader (KIP-74).
fn reserve(
    reservation: Option<&mut ReadReservation<'_>>,
    wanted: usize,
    is_first: bool,
) -> ReadLimits {
    let (bytes_max, first_batch) = match (reservation, is_first) {
        (None, true) => (wanted, FirstBatch::Whole),
        (None, false) => (wanted, FirstBatch::Limited),
        (Some(reservation), true) => {
            let reserved = reservation.reserve_first(wanted);
            (wanted.min(reserved), FirstBatch::UpTo(reserved))
        }
        (Some(reservation), false) => (reservation.reserve(wanted), FirstBatch::Limited),
    };
    ReadLimits { bytes_max, first_batch }
}

fn empty_topic_response(topic: FetchTopic) -> FetchableTopicResponse {
    match topic {
        FetchTopic::Id(topic_id) => FetchableTopicResponse { topic_id, ..Default::default() },
        FetchTopic::Name(topic) => FetchableTopicResponse { topic, ..Default::default() },
    }
}
