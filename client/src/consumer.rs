//! The consumer for manually assigned partitions.
//!
//! The application chooses the partitions; for group membership, see [`crate::group`]. One
//! long-polling Fetch is in flight to each broker, including while the application processes the
//! previous response.

mod errors;
mod fetch_session;
mod fetched;
mod fetched_epochs;
mod fetcher;
mod options;
mod partition_state;
mod read_ahead;
mod read_replica;
mod record;
mod requests;
mod reset;
mod responses;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    fmt,
    ops::Range,
    sync::Arc,
    time::Duration,
};

use futures_util::{future::BoxFuture, stream::FuturesUnordered};
use protocol::{BrokerId, ErrorCode, LeaderEpoch, Offset, Timestamp, TopicName, TopicPartition};
use tokio::time::{Instant, timeout};

use self::{
    errors::PendingErrors, fetched::FetchPosition, fetcher::BrokerState,
    partition_state::PartitionState, responses::Event,
};
use crate::{
    admin::Admin,
    backoff::Throttle,
    cluster::{Cluster, Pool},
    deadline::after,
    error::Error,
    offsets::{Isolation, ListedOffset, OffsetSpec},
};

pub(crate) use fetched::decode_batch;
pub use options::{ConsumerOptions, OffsetReset};
pub use record::ConsumerRecord;
pub use reset::{PositionReset, ResetCause};

/// A Kafka consumer with manual partition assignment.
///
/// It has no background task. [`Consumer::poll`] returns fetched records and starts the next
/// fetches, which proceed while the application processes those records.
/// [`ConsumerOptions::read_ahead_bytes`] bounds the prefetched data.
///
/// It detects log truncation, as after an unclean election, by validating the leader epoch of its
/// position (KIP-320). It then resumes at the divergence point or, with [`OffsetReset::None`],
/// returns an error.
///
/// ```no_run
/// use std::time::Duration;
///
/// use client::{Cluster, Consumer, ConsumerOptions, OffsetReset, protocol::TopicPartition};
///
/// async fn follow(cluster: Cluster) -> Result<(), client::Error> {
///     let topic = cluster.wait_for_topic(&"positions".into()).await?;
///     let options =
///         ConsumerOptions { offset_reset: OffsetReset::Earliest, ..Default::default() };
///     let mut consumer = Consumer::new(cluster, options);
///     let partitions = topic.partitions.keys();
///     consumer.assign(partitions.map(|&partition| TopicPartition {
///         topic: topic.name.clone(),
///         partition,
///     }));
///     loop {
///         for record in consumer.poll(Duration::from_secs(1)).await? {
///             println!("{} {}: {:?}", record.partition, record.offset, record.value);
///         }
///     }
/// }
/// ```
pub struct Consumer {
    cluster: Cluster,
    options: ConsumerOptions,
    /// Empty if the consumer reads only from leaders.
    rack: String,
    /// Fetches have their own connections, so that long polls do not delay other requests.
    fetch_pool: Arc<Pool>,
    request_pool: Arc<Pool>,
    assigned: BTreeMap<TopicPartition, PartitionState>,
    /// Partitions with buffered records, served round-robin.
    ready_queue: VecDeque<TopicPartition>,
    brokers: BTreeMap<BrokerId, BrokerState>,
    events: FuturesUnordered<BoxFuture<'static, Event>>,
    metadata_throttle: Throttle,
    /// The topics of the last metadata refresh.
    refreshed_topics: BTreeSet<TopicName>,
    /// Whether any state has changed since requests were last started.
    has_changed: bool,
    /// Counts the partition responses with records, to order partitions fairly in fetches.
    fetch_counter: u64,
    /// When to start requests even if no event occurs.
    wake_at: Option<Instant>,
    errors: PendingErrors,
    resets: Vec<PositionReset>,
}

impl Consumer {
    /// Creates a consumer with its own connections and an empty assignment.
    #[must_use]
    pub fn new(cluster: Cluster, options: ConsumerOptions) -> Self {
        Self {
            fetch_pool: Arc::new(Pool::new(cluster.clone())),
            request_pool: Arc::new(Pool::new(cluster.clone())),
            cluster,
            options,
            rack: String::new(),
            assigned: BTreeMap::new(),
            ready_queue: VecDeque::new(),
            brokers: BTreeMap::new(),
            events: FuturesUnordered::new(),
            metadata_throttle: Throttle::default(),
            refreshed_topics: BTreeSet::new(),
            has_changed: true,
            fetch_counter: 0,
            wake_at: None,
            errors: PendingErrors::default(),
            resets: Vec::new(),
        }
    }

    /// Sets the consumer's rack, Kafka's `client.rack`. Brokers with the rack-aware
    /// `replica.selector.class` then let it read from an in-sync follower in that rack (KIP-392).
    /// It reads from the leader whenever there is no such follower, or that follower fails. An
    /// empty name is no rack.
    ///
    /// ```no_run
    /// use client::{Cluster, Consumer, ConsumerOptions};
    ///
    /// fn nearby(cluster: Cluster) -> Consumer {
    ///     Consumer::new(cluster, ConsumerOptions::default()).with_rack("zone-b")
    /// }
    /// ```
    #[must_use]
    pub fn with_rack(mut self, rack: impl Into<String>) -> Self {
        self.set_rack(rack.into());
        self
    }

    pub(crate) fn set_rack(&mut self, rack: String) {
        self.rack = rack;
    }

    /// The follower that a partition is read from, or `None` for its leader. See
    /// [`Consumer::with_rack`].
    #[must_use]
    pub fn read_replica(&self, partition: &TopicPartition) -> Option<BrokerId> {
        self.assigned.get(partition)?.read_replica.current()
    }

    /// Replaces the assignment. Partitions that stay assigned keep their position and pause state.
    /// New ones start according to the reset policy, unless the application seeks.
    pub fn assign(&mut self, partitions: impl IntoIterator<Item = TopicPartition>) {
        let mut before = std::mem::take(&mut self.assigned);
        let keep = |partition: TopicPartition| {
            let assigned = before.remove(&partition).unwrap_or_default();
            (partition, assigned)
        };
        let partitions: BTreeSet<_> = partitions.into_iter().collect();
        self.assigned = partitions.into_iter().map(keep).collect();
        // Start new sessions: an incremental response would omit a partition that was removed and
        // added again, whose watermarks this consumer no longer has.
        self.brokers.values_mut().for_each(|peer| peer.needs_new_session = true);
        self.ready_queue.retain(|partition| self.assigned.contains_key(partition));
        before.keys().for_each(|partition| self.errors.forget(partition));
        self.has_changed = true;
    }

    /// The assigned partitions, including paused ones.
    pub fn assignment(&self) -> impl Iterator<Item = &TopicPartition> {
        self.assigned.keys()
    }

    /// Moves a partition's position to an offset, an end of the log or a timestamp. It takes effect
    /// in the next [`Consumer::poll`], which looks up the offset if necessary.
    ///
    /// ```no_run
    /// use client::{Consumer, OffsetSpec, protocol::{Timestamp, TopicPartition}};
    ///
    /// fn from_new_year(
    ///     consumer: &mut Consumer,
    ///     partition: &TopicPartition,
    /// ) -> Result<(), client::Error> {
    ///     consumer.seek(partition, OffsetSpec::Time(Timestamp(1_767_225_600_000)))
    /// }
    /// ```
    ///
    /// # Errors
    /// [`Error::NotAssigned`].
    pub fn seek(&mut self, partition: &TopicPartition, spec: OffsetSpec) -> Result<(), Error> {
        self.assigned_mut(partition)?.seek(spec);
        self.errors.forget(partition);
        self.has_changed = true;
        Ok(())
    }

    /// Seeks to `offset`, where `epoch` is the leader epoch of the preceding record, as in a
    /// committed offset. Truncation of that record is detected (KIP-320).
    ///
    /// # Errors
    /// [`Error::NotAssigned`].
    pub fn seek_with_epoch(
        &mut self,
        partition: &TopicPartition,
        offset: Offset,
        epoch: LeaderEpoch,
    ) -> Result<(), Error> {
        let next = FetchPosition { offset, epoch };
        self.assigned_mut(partition)?.set_position(next, LeaderEpoch::default());
        self.errors.forget(partition);
        self.has_changed = true;
        Ok(())
    }

    /// Returns to the position of the last seek or reset.
    pub(crate) fn rewind(&mut self, partition: &TopicPartition) -> Result<(), Error> {
        match self.assigned_mut(partition)?.start() {
            Some(FetchPosition { offset, epoch }) => self.seek_with_epoch(partition, offset, epoch),
            None => Ok(()),
        }
    }

    /// Stops returning records of these partitions until they are resumed. They stay assigned and
    /// keep their positions. Their buffered records are kept unless other partitions need the
    /// memory.
    ///
    /// # Errors
    /// [`Error::NotAssigned`], in which case no partition is paused.
    pub fn pause<'a>(
        &mut self,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
    ) -> Result<(), Error> {
        self.set_paused(partitions, true)
    }

    /// Resumes paused partitions. Has no effect on those that are not paused.
    ///
    /// # Errors
    /// [`Error::NotAssigned`], in which case no partition is resumed.
    pub fn resume<'a>(
        &mut self,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
    ) -> Result<(), Error> {
        self.set_paused(partitions, false)
    }

    /// The assigned partitions that are paused.
    pub fn paused(&self) -> impl Iterator<Item = &TopicPartition> {
        self.assigned.iter().filter(|(_, assigned)| assigned.is_paused).map(|(at, _)| at)
    }

    fn set_paused<'a>(
        &mut self,
        partitions: impl IntoIterator<Item = &'a TopicPartition>,
        is_paused: bool,
    ) -> Result<(), Error> {
        let partitions: Vec<_> = partitions.into_iter().collect();
        for partition in &partitions {
            self.assigned_mut(partition)?;
        }
        for partition in partitions {
            self.assigned_mut(partition)?.is_paused = is_paused;
            self.enqueue_if_ready(partition);
        }
        self.has_changed = true;
        Ok(())
    }

    /// The offset from which [`Consumer::poll`] continues in a partition. The next record may have
    /// a higher offset if there is a gap. Queries the leader if the position is not yet known.
    ///
    /// # Errors
    /// [`Error::NotAssigned`], or if the lookup does not succeed within the cluster's `retry_for`.
    pub async fn position(&mut self, partition: &TopicPartition) -> Result<Offset, Error> {
        let deadline = after(Instant::now(), self.cluster.options().retry_for);
        loop {
            if let Some(next) = self.assigned_mut(partition)?.next() {
                return Ok(next.offset);
            }
            if let Some(error) = self.errors.take(|_| true) {
                return Err(error);
            }
            if Instant::now() >= deadline {
                return Err(Error::from_code(ErrorCode::RequestTimedOut, partition, None));
            }
            self.step(deadline).await;
        }
    }

    /// Each known position, with the leader epoch of the preceding record.
    pub(crate) fn positions(&self) -> impl Iterator<Item = (&TopicPartition, Offset, LeaderEpoch)> {
        self.assigned.iter().filter_map(|(at, assigned)| {
            let FetchPosition { offset, epoch } = assigned.next()?;
            Some((at, offset, epoch))
        })
    }

    /// A partition's high watermark in the latest Fetch response, or `None` before the first.
    #[must_use]
    pub fn high_watermark(&self, partition: &TopicPartition) -> Option<Offset> {
        Some(self.assigned.get(partition)?.watermarks?.high_watermark)
    }

    /// The distance from a partition's position to its high watermark, or to its last stable offset
    /// with `read_committed`. `None` before the first Fetch response.
    #[must_use]
    pub fn lag(&self, partition: &TopicPartition) -> Option<i64> {
        let assigned = self.assigned.get(partition)?;
        let (next, watermarks) = (assigned.next()?, assigned.watermarks?);
        let end = match self.options.isolation {
            Isolation::ReadCommitted if watermarks.last_stable_offset.0 >= 0 => {
                watermarks.last_stable_offset
            }
            _ => watermarks.high_watermark,
        };
        Some((end.0 - next.offset.0).max(0))
    }

    /// The partitions that are read up to an open transaction, each with the offsets that wait for
    /// its end. Empty with `read_uncommitted`.
    pub fn held_back(&self) -> impl Iterator<Item = (&TopicPartition, Range<Offset>)> {
        self.assigned.iter().filter_map(|(at, assigned)| {
            let watermarks = assigned.watermarks?;
            let is_waiting =
                self.lag(at) == Some(0) && assigned.next()?.offset < watermarks.high_watermark;
            is_waiting.then_some((at, watermarks.last_stable_offset..watermarks.high_watermark))
        })
    }

    /// Looks up the first record at or after a timestamp in each partition. The partitions need not
    /// be assigned.
    ///
    /// # Errors
    /// If a partition does not exist, or its leader does not respond within the cluster's
    /// `retry_for`.
    pub async fn offsets_for_times(
        &self,
        times: impl IntoIterator<Item = (TopicPartition, Timestamp)>,
    ) -> Result<BTreeMap<TopicPartition, ListedOffset>, Error> {
        self.list_offsets(times.into_iter().map(|(at, time)| (at, OffsetSpec::Time(time)))).await
    }

    /// The log start offset of each partition. The partitions need not be assigned.
    ///
    /// # Errors
    /// As [`Consumer::offsets_for_times`].
    pub async fn beginning_offsets(
        &self,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> Result<BTreeMap<TopicPartition, Offset>, Error> {
        self.list_log_bounds(partitions, OffsetSpec::Beginning).await
    }

    /// The end offset of each partition: the high watermark, or the last stable offset with
    /// `read_committed`. The partitions need not be assigned.
    ///
    /// ```no_run
    /// use client::{Consumer, protocol::TopicPartition};
    ///
    /// async fn is_read(consumer: &mut Consumer, at: TopicPartition) -> Result<bool, client::Error> {
    ///     let ends = consumer.end_offsets([at.clone()]).await?;
    ///     Ok(consumer.position(&at).await? >= ends[&at])
    /// }
    /// ```
    ///
    /// # Errors
    /// As [`Consumer::offsets_for_times`].
    pub async fn end_offsets(
        &self,
        partitions: impl IntoIterator<Item = TopicPartition>,
    ) -> Result<BTreeMap<TopicPartition, Offset>, Error> {
        self.list_log_bounds(partitions, OffsetSpec::End).await
    }

    async fn list_log_bounds(
        &self,
        partitions: impl IntoIterator<Item = TopicPartition>,
        spec: OffsetSpec,
    ) -> Result<BTreeMap<TopicPartition, Offset>, Error> {
        let found = self.list_offsets(partitions.into_iter().map(|at| (at, spec))).await?;
        let offset = |(at, found): (TopicPartition, ListedOffset)| match found.offset {
            Some(offset) => Ok((at, offset)),
            None => Err(Error::from_code(ErrorCode::OffsetNotAvailable, &at, None)),
        };
        found.into_iter().map(offset).collect()
    }

    async fn list_offsets(
        &self,
        specs: impl Iterator<Item = (TopicPartition, OffsetSpec)>,
    ) -> Result<BTreeMap<TopicPartition, ListedOffset>, Error> {
        let admin = Admin::new(self.cluster.clone());
        admin.list_offsets(&specs.collect(), self.options.isolation).await
    }

    /// Returns the next records, in offset order within each partition. Buffered records are
    /// returned at once; otherwise the call waits up to `at_most` and may return none. Cancel-safe.
    ///
    /// # Errors
    /// A non-retriable error, once all earlier records of its partition have been returned. The
    /// next call continues where possible.
    pub async fn poll(&mut self, at_most: Duration) -> Result<Vec<ConsumerRecord>, Error> {
        let deadline = after(Instant::now(), at_most);
        loop {
            self.handle_ready_events();
            // An error waits only for its own partition's records; busy partitions must not delay
            // it.
            let assigned = &self.assigned;
            let has_records =
                |at: &_| assigned.get(at).is_some_and(|at| at.is_ready() && !at.is_paused);
            if let Some(error) = self.errors.take(|at| !has_records(at)) {
                return Err(error);
            }
            let records = self.take_records();
            if !records.is_empty() {
                self.maybe_start_requests();
                return Ok(records);
            }
            self.step(deadline).await;
            if Instant::now() >= deadline {
                self.handle_ready_events();
                return Ok(self.take_records());
            }
        }
    }

    /// Closes the fetch sessions, waiting at most one request timeout. Sessions that are not
    /// closed, as when a consumer is dropped, stay in the broker's cache until they are evicted.
    pub async fn close(self) {
        let at_most = self.cluster.options().connection.request_timeout;
        if timeout(at_most, self.close_sessions()).await.is_err() {
            tracing::debug!("timed out closing fetch sessions");
        }
    }

    fn assigned_mut(&mut self, partition: &TopicPartition) -> Result<&mut PartitionState, Error> {
        let assigned = self.assigned.get_mut(partition);
        assigned.ok_or_else(|| Error::NotAssigned { partition: partition.clone() })
    }

    /// Adds a partition to the ready queue if it has records to return.
    fn enqueue_if_ready(&mut self, partition: &TopicPartition) {
        if let Some(assigned) = self.assigned.get_mut(partition)
            && assigned.is_ready()
            && !assigned.is_queued
        {
            assigned.is_queued = true;
            self.ready_queue.push_back(partition.clone());
        }
    }

    /// Takes buffered records from the ready partitions in turn.
    fn take_records(&mut self) -> Vec<ConsumerRecord> {
        let ConsumerOptions { poll_records_max, batch_bytes_max, .. } = self.options;
        let mut records = Vec::new();
        while records.len() < poll_records_max
            && let Some(partition) = self.ready_queue.pop_front()
        {
            let Some(assigned) = self.assigned.get_mut(&partition) else { continue };
            assigned.is_queued = false;
            if assigned.is_paused {
                continue;
            }
            if records.is_empty() {
                records.reserve(poll_records_max.min(1024));
            }
            let had_capacity = self.has_capacity(&partition);
            let assigned = self.assigned.get_mut(&partition).expect("found above");
            match assigned.take(&partition, poll_records_max, batch_bytes_max, &mut records) {
                Ok(released) => {
                    self.has_changed |= released || had_capacity != self.has_capacity(&partition);
                    self.enqueue_if_ready(&partition);
                }
                Err((offset, source)) => self.on_corrupt(&partition, offset, source),
            }
        }
        records
    }
}

impl fmt::Debug for Consumer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Consumer").field("assigned", &self.assigned).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests;
