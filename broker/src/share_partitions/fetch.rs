//! The fetch of a ShareFetch: acquires records in a session's partitions, and waits if there are none.

use std::{ops::Range, pin::pin, sync::Arc};

use base::{
    network::{MemoryBudget, MemoryPermit, ReadReservation},
    runtime::YieldBudget,
};
use bytes::Bytes;
use coordinator::share::{AcquireLimits, SharePartition};
use futures_util::{FutureExt as _, future::select_all};
use protocol::{ErrorCode, Offset, api::share_fetch::AcquiredRecords, bug};
use replica::ServedBy;
use replica_manager::partition::{FetchIsolation, FetchWaiter, OwnRead, PendingRead};
use storage::FirstBatch;
use tokio::time::{Instant, timeout};
use tracing::warn;

use super::{
    Attachment, GroupSettings, PartitionKey, SharePartitionHandle, SharePartitionManager,
    ShareSession, read::LogRead,
};

/// The limits of one fetch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FetchLimits {
    pub(crate) acquire: AcquireLimits,
    pub(crate) bytes_min: usize,
    pub(crate) bytes_max: usize,
    pub(crate) received_at: Instant,
    pub(crate) deadline: Instant,
}

/// The records that a fetch has acquired in one partition.
#[derive(Debug)]
pub(crate) struct Fetched {
    pub(crate) records: Bytes,
    pub(crate) acquired: Vec<AcquiredRecords>,
    pub(crate) permit: MemoryPermit,
}

/// The partitions with records or an error.
type Results = Vec<(PartitionKey, Result<Fetched, ErrorCode>)>;

/// Whether a partition has records for a fetch.
enum Readiness {
    /// The state is being loaded, or the session's first write is under way.
    Loading,
    Empty,
    /// The offsets to read, and the end of the readable log.
    Ready(Range<Offset>, Offset),
}

struct Fetch<'a> {
    manager: &'a SharePartitionManager,
    session: &'a ShareSession,
    settings: &'a GroupSettings,
    isolation: FetchIsolation,
    memory: &'a MemoryBudget,
    /// Lowered as records are acquired.
    limits: FetchLimits,
    /// The downloads that the last pass has started. No other partition waits for them.
    downloads: Vec<PendingRead>,
}

impl SharePartitionManager {
    /// Fetches from the session's partitions `keys`, in that order.
    pub(crate) async fn fetch(
        self: &Arc<Self>,
        session: &ShareSession,
        keys: &[PartitionKey],
        limits: FetchLimits,
        settings: &GroupSettings,
        memory: &MemoryBudget,
    ) -> Results {
        let (mut results, mut attached) = (Results::new(), Vec::new());
        for key in keys {
            match session.attachment(self, *key) {
                Ok(attachment) => attached.push(attachment),
                Err(error) => results.push((*key, Err(error))),
            }
        }
        let isolation = match settings.all.is_read_committed {
            true => FetchIsolation::ReadCommitted,
            false => FetchIsolation::ReadUncommitted,
        };
        let mut fetch = Fetch {
            manager: self,
            session,
            settings,
            isolation,
            memory,
            limits,
            downloads: Vec::new(),
        };
        // An empty response tells the member that `latest` is resolved, so it waits for the load.
        let loading_deadline =
            limits.deadline.max(limits.received_at + self.config.share.write_timeout);
        loop {
            let waiter = FetchWaiter::new(1);
            let is_loading = fetch.pass(&attached, &waiter, &mut results).await;
            let deadline = if is_loading { loading_deadline } else { limits.deadline };
            let deadline = fetch
                .downloads
                .iter()
                .map(|it| limits.received_at + it.wait_max)
                .fold(deadline, Ord::max);
            let now = Instant::now();
            if !results.is_empty() || now >= deadline || session.has_ended() {
                return results;
            }
            let events = fetch
                .downloads
                .drain(..)
                .map(|it| it.loaded)
                .chain([waiter.woken().map(drop).boxed()]);
            let _elapsed = timeout(deadline - now, select_all(events)).await;
        }
    }
}

impl Fetch<'_> {
    /// Tries each partition once. Returns whether any is loading.
    async fn pass(
        &mut self,
        attached: &[Arc<Attachment>],
        waiter: &Arc<FetchWaiter>,
        results: &mut Results,
    ) -> bool {
        let (mut ready, mut is_loading, mut budget) = (Vec::new(), false, YieldBudget::start());
        for attachment in attached {
            budget.maybe_yield().await;
            attachment.handle.watch(waiter);
            match self.readiness(attachment, waiter) {
                Ok(Readiness::Loading) => is_loading = true,
                Ok(Readiness::Empty) => {}
                Ok(Readiness::Ready(wanted, end)) => ready.push((attachment, wanted, end)),
                Err(error) => results.push((attachment.handle.partition.key(), Err(error))),
            }
        }
        if self.limits.bytes_min > 1 && Instant::now() < self.limits.deadline && results.is_empty()
        {
            let mut bytes = 0;
            for (attachment, wanted, end) in &ready {
                bytes += self.bytes_towards_min(&attachment.handle, wanted.start, *end).await;
            }
            if bytes < self.limits.bytes_min {
                ready.iter().for_each(|(it, _, end)| self.watch_log(&it.handle, waiter, *end));
                return is_loading;
            }
        }
        for (attachment, ..) in ready {
            if self.limits.acquire.records_max <= 0 {
                break;
            }
            let result = self.acquire(attachment, waiter).await.transpose();
            results.extend(result.map(|result| (attachment.handle.partition.key(), result)));
        }
        is_loading
    }

    /// If the partition is empty, `waiter` is woken by the next append that could change that.
    fn readiness(
        &self,
        attachment: &Attachment,
        waiter: &Arc<FetchWaiter>,
    ) -> Result<Readiness, ErrorCode> {
        let (handle, config) = (&attachment.handle, &self.settings.delivery);
        let readable = handle.readable_offsets(self.isolation)?;
        let next_read = |it: &SharePartition| it.next_read(self.limits.acquire.records_max, config);
        let status = |it: &SharePartition| {
            (it.is_stored(attachment.version), it.start_offset(), next_read(it))
        };
        let Some((true, start_offset, mut wanted)) = handle.inspect(status)? else {
            return Ok(Readiness::Loading);
        };
        if start_offset < readable.start {
            // Only the default retention waits for the group, and not for ever.
            let skip =
                |it: &mut SharePartition, _| (it.skip_deleted(readable.start), next_read(it));
            let (count, next) = handle.update(config, skip)?.unwrap_or_default();
            wanted = next;

            if count > 0 {
                let (group, partition) = (&handle.key.group_id, handle.partition.name());
                warn!(?group, %partition, %start_offset, count, "records were deleted before a share group had finished them");
                self.manager.counters.deleted_unfinished.add(count.unsigned_abs());
            }
        }
        Ok(match wanted {
            Some(wanted) if wanted.start < readable.end => Readiness::Ready(wanted, readable.end),
            Some(_) => {
                self.watch_log(handle, waiter, readable.end);
                Readiness::Empty
            }
            None => Readiness::Empty,
        })
    }

    fn watch_log(&self, handle: &SharePartitionHandle, waiter: &Arc<FetchWaiter>, end: Offset) {
        if handle.partition.register_waiter(waiter, self.isolation, ServedBy::Leader, end, end) {
            waiter.progress(1);
        }
    }

    /// The readable bytes from `offset` to `end`, counted no further than `min_bytes`.
    async fn bytes_towards_min(
        &mut self,
        handle: &SharePartitionHandle,
        offset: Offset,
        end: Offset,
    ) -> usize {
        // Records that the memory has no space for count as enough.
        let bytes_min = self.limits.bytes_min;
        let mut reservation = ReadReservation::new(self.memory);
        let bytes_max = reservation.reserve(bytes_min);
        let Ok(OwnRead::Batches(bytes, aborted)) =
            handle.try_read(offset, bytes_max, 0, self.isolation).await
        else {
            return bytes_min;
        };

        let read = LogRead::new(bytes, aborted);
        let has_more = read.end_offset().is_some_and(|read_end| read_end < end);
        if has_more { bytes_min } else { read.bytes.len() }
    }

    async fn acquire(
        &mut self,
        attachment: &Attachment,
        waiter: &Arc<FetchWaiter>,
    ) -> Result<Option<Fetched>, ErrorCode> {
        let (handle, config) = (&attachment.handle, &self.settings.delivery);
        // With little memory, the holder of `reading` may be waiting for that of this response.
        if self.limits.acquire.has_other_records
            && (self.memory.is_low()
                || handle.inspect(|it| it.is_next_suspect(config))? == Some(true))
        {
            return Ok(None);
        }
        // A deposed leader would deliver records whose accept its successor has confirmed.
        if !bug!(DeposedLeaderDelivers) && !handle.may_deliver(self.limits.received_at).await {
            return Err(ErrorCode::NotLeaderOrFollower);
        }

        let mut record_bytes = handle.reading.lock().await;
        let Readiness::Ready(wanted, end) = self.readiness(attachment, waiter)? else {
            return Ok(None);
        };
        let offsets = wanted.start..wanted.end.min(end);
        let mut reservation = ReadReservation::new(self.memory);
        let Some(read) = self.read(handle, offsets, &mut record_bytes, &mut reservation).await?
        else {
            return Ok(None);
        };
        let permit = reservation.keep(read.bytes.len());

        let acquire = |it: &mut SharePartition, now| match self.session.has_ended() {
            true => Vec::new(),
            false => {
                let (member, limits) = (&self.session.member, self.limits.acquire);
                it.acquire(member, wanted.start, &read.batches, limits, config, now)
            }
        };
        let acquired = handle.update(config, acquire)?.unwrap_or_default();
        let Some((first, last)) = acquired.first().zip(acquired.last()) else {
            // After batches without deliverable records, the next pass reads on.
            match read.batches.is_empty() {
                true => self.watch_log(handle, waiter, end),
                false => waiter.progress(1),
            }
            return Ok(None);
        };

        let records = read.slice(first.first_offset, last.last_offset);
        if !self.limits.acquire.has_other_records {
            *self.session.cursor.lock() = Some(handle.partition.key());
        }

        let offsets = self.limits.acquire.deduct(&acquired, config);
        self.manager.counters.acquired.add(offsets.unsigned_abs());
        handle.partition.count_sent(records.len(), false);
        self.limits.bytes_max = self.limits.bytes_max.saturating_sub(records.len());
        if self.limits.bytes_max == 0 {
            self.limits.acquire.records_max = 0;
        }
        Ok(Some(Fetched { records, acquired, permit }))
    }

    /// Reads the batches of `offsets`, and few others. Only a read's size can be limited, so that is
    /// estimated from the last read's bytes per record, and raised if it falls short.
    ///
    /// `None` if the first batch does not fit the response memory, and this fetch gets no turn for it.
    async fn read(
        &mut self,
        handle: &SharePartitionHandle,
        offsets: Range<Offset>,
        record_bytes: &mut usize,
        reservation: &mut ReadReservation<'_>,
    ) -> Result<Option<LogRead>, ErrorCode> {
        let span = |from: Offset, to: Offset| usize::try_from(to.0 - from.0).unwrap_or(0).max(1);
        let bytes_max = self.limits.bytes_max.min(reservation.response_bytes_max());
        let estimate = record_bytes.saturating_mul(span(offsets.start, offsets.end));
        let mut bytes = estimate.saturating_add(estimate / 2).min(bytes_max);
        let mut read = LogRead::default();
        loop {
            let reserved = reservation.reserve_first(bytes);
            let result = {
                let limit = bytes.min(reserved);
                let reading = pin!(handle.try_read(offsets.start, limit, reserved, self.isolation));
                let reads = &handle.partition.log_dir().consumer_reads;
                reads.unless_stalled(self.memory, FirstBatch::UpTo(reserved), reading).await
            };
            read = match result.transpose()? {
                Some(OwnRead::Batches(bytes, aborted)) => LogRead::new(bytes, aborted),
                Some(OwnRead::Pending(download)) => {
                    self.downloads.push(download);
                    return Ok(Some(read));
                }
                // A response that has records holds memory, and so must not wait for more.
                Some(OwnRead::TooLarge(_)) if self.limits.acquire.has_other_records => {
                    return Ok(None);
                }
                Some(OwnRead::TooLarge(batch_bytes)) => {
                    read = LogRead::default();
                    let waited = self.limits.received_at.elapsed();
                    if reservation.take_turn(batch_bytes, waited).await {
                        continue;
                    }
                    return Ok(None);
                }
                None => return Ok(Some(read)),
            };

            let Some((first, end)) = read.batches.first().zip(read.end_offset()) else {
                return Ok(Some(read));
            };
            *record_bytes = read.bytes.len().div_ceil(span(first.offsets.start, end));
            // With no more memory or a first batch at the limit, a larger read would return the same.
            let is_at_limit = bytes.max(read.bytes.len()) >= bytes_max || reserved < bytes;
            if end >= offsets.end || is_at_limit {
                return Ok(Some(read));
            }

            let estimate = record_bytes.saturating_mul(span(first.offsets.start, offsets.end));
            bytes = estimate.max(bytes).max(read.bytes.len()).saturating_mul(4).min(bytes_max);
        }
    }
}
