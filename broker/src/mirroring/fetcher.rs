//! A mirror fetcher: copies partitions from one broker of the source, in one fetch session with one request in
//! flight (KIP-227).
//!
//! It fetches as a consumer with `read_uncommitted`, which needs only Read on the topics. That returns the committed
//! batches as they are stored, with their markers and leader epochs, also from tiered storage.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use base::metrics::count;
use client::{Connection, Endpoint, warnings::Warnings};
use futures_util::{StreamExt as _, stream};
use protocol::{
    ErrorCode, Message as _, Offset, TopicId, TopicName,
    api::{
        describe_mirrors::MirrorFindings,
        fetch::{FetchRequest, FetchResponse, FetchTopic, PartitionData},
    },
    limit,
    records::gap_batches,
    sometimes,
    sync::Mutex,
    variation::Limit,
};
use replica::FetchPosition;
use replica_manager::{
    FetchSessionHandler, Key, PartitionResponse,
    partition::{FollowerFetch, MirrorAppendError, MirrorLog},
};
use tokio::{
    sync::Notify,
    time::{Instant, sleep, timeout},
};
use tracing::{info, warn};

use super::{
    Mirror, Problem, Task, coordinator, key_check,
    partition_copy::{Link, PartitionCopy},
    problem,
    response::{self, Appends, Cursor},
    router::Route,
    source::{self, Bound, failed},
};

/// The first Fetch version that returns the log start offset.
pub(super) const FETCH_VERSION_MIN: i16 = 5;

/// The last Fetch version that names topics.
pub(super) const FETCH_VERSION_BY_NAME: i16 = 12;

/// A partition is left out of fetches while this much of it is not committed here. The followers then set the pace,
/// and stay in the ISR.
const UNCOMMITTED_BYTES_MAX: Limit = limit!(16 << 20, 512..=16_384);

/// How often such a partition is checked.
const HELD_CHECK_INTERVAL: Duration = Duration::from_millis(10);

/// How often the fetcher looks for partitions that the router has taken away.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

/// The partitions that may wait for the disk at once.
const DISK_WAITS_MAX: Limit = limit!(16, 1..=2);

/// A leader change in the source is no problem until this many routes have failed in a row.
const LEADER_CHANGES_MAX: u32 = 4;

/// How long the fetcher's other partitions wait while one stores a finding. Its retry sees a late success.
const FINDING_WAIT_MAX: Duration = Duration::from_secs(1);

/// The router's end of a fetcher, which stops when this is dropped.
pub(super) struct FetcherHandle {
    inbox: Arc<Inbox>,
    task: Task,
}

#[derive(Default)]
struct Inbox {
    /// The latest route of each added partition.
    routes: Mutex<BTreeMap<Key, Arc<Route>>>,
    added: Notify,
}

impl FetcherHandle {
    pub(super) fn start(mirror: &Arc<Mirror>, endpoint: Endpoint) -> Self {
        let inbox = Arc::<Inbox>::default();
        let fetcher = Fetcher {
            mirror: Arc::clone(mirror),
            endpoint,
            inbox: Arc::clone(&inbox),
            link: Arc::new(Mutex::new(Instant::now())),
            connection: None,
            session: FetchSessionHandler::default(),
            entries: BTreeMap::new(),
            topics: TopicNames::default(),
            turn: 0,
            to_check: BTreeSet::new(),
            sweep_at: Instant::now(),
            warnings: Warnings::default(),
        };
        Self { inbox, task: Task::spawn(fetcher.run()) }
    }

    pub(super) fn add(&self, route: Arc<Route>) {
        self.inbox.routes.lock().insert(route.copy.partition.key(), route);
        self.inbox.added.notify_one();
    }

    pub(super) fn has_panicked(&self) -> bool {
        self.task.0.is_finished()
    }
}

struct Fetcher {
    mirror: Arc<Mirror>,
    endpoint: Endpoint,
    inbox: Arc<Inbox>,
    link: Link,
    connection: Option<Connection>,
    session: FetchSessionHandler,
    /// By the source's topic id, or the local one if it has none. So is the session.
    entries: BTreeMap<Key, Entry>,
    topics: TopicNames,
    /// The number of requests, which decides the order of their partitions.
    turn: usize,
    /// The partitions whose next fetch may have changed.
    to_check: BTreeSet<Key>,
    sweep_at: Instant,
    warnings: Warnings,
}

/// One partition. Dropping it returns the partition to the router.
struct Entry {
    mirror: Arc<Mirror>,
    link: Link,
    route: Arc<Route>,
    cursor: Cursor,
    /// The log at the time of the fetch.
    log: MirrorLog,
    /// Whether the partition is left out of fetches.
    is_held: bool,
    /// The end offset and size of each append that may not be committed.
    uncommitted: VecDeque<(Offset, usize)>,
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.route.copy.detach(&self.link);
        self.route.end();
        self.mirror.routing_needed.notify_one();
    }
}

impl Drop for Fetcher {
    fn drop(&mut self) {
        self.inbox.routes.lock().values().for_each(|route| route.end());
    }
}

impl Fetcher {
    async fn run(mut self) {
        loop {
            self.take_added().await;
            let is_any_fetchable = self.update_session();
            if self.entries.is_empty() {
                (self.connection, self.topics) = (None, TopicNames::default());
                self.session.reset();
                self.inbox.added.notified().await;
            } else if !is_any_fetchable {
                let _added = timeout(HELD_CHECK_INTERVAL, self.inbox.added.notified()).await;
            } else if let Err(problem) = self.fetch().await {
                if self.warnings.are_due() {
                    let (mirror, cause) = (&self.mirror.record.name, &problem.cause);
                    warn!(mirror, source = %self.endpoint, cause, "mirror fetch failed; retrying");
                }
                // The broker may have restarted with another log, so each partition is verified again.
                for (key, entry) in std::mem::take(&mut self.entries) {
                    entry.failed(problem.clone(), true);
                    self.session.remove(key);
                }
                self.connection = None;
                self.session.reset();
            }
        }
    }

    async fn take_added(&mut self) {
        let added = std::mem::take(&mut *self.inbox.routes.lock());
        let entries: Vec<_> =
            added.into_values().map(|it| Entry::open(&self.mirror, &self.link, it)).collect();
        let opened: Vec<_> = stream::iter(entries).buffered(DISK_WAITS_MAX.get()).collect().await;
        for entry in opened.into_iter().flatten() {
            let key = self.topics.add(&entry.route.copy);
            self.session.add_for_response(key);
            self.entries.insert(key, entry);
            self.to_check.insert(key);
        }
    }

    /// Updates the partitions that may have changed. Returns whether the session has any.
    fn update_session(&mut self) -> bool {
        if self.sweep_at <= Instant::now() {
            self.sweep_at = Instant::now() + SWEEP_INTERVAL;
            let ended = self.entries.iter().filter(|(_, entry)| entry.route.has_ended());
            self.to_check.extend(ended.map(|(key, _)| *key));
        }
        for key in std::mem::take(&mut self.to_check) {
            let entry = self.entries.get_mut(&key).filter(|entry| !entry.route.has_ended());
            match entry.and_then(|entry| Some((entry.route.copy.log()?, entry))) {
                Some((log, entry)) => match entry.next_fetch(log) {
                    Some(fetch) => {
                        if std::mem::take(&mut entry.is_held) {
                            self.session.add_for_response(key);
                        }
                        self.session.set(key, fetch);
                    }
                    None => {
                        entry.is_held = true;
                        self.session.remove(key);
                        self.to_check.insert(key);
                    }
                },
                None => {
                    self.entries.remove(&key);
                    self.session.remove(key);
                }
            }
        }
        self.to_check.len() < self.entries.len()
    }

    async fn fetch(&mut self) -> Result<(), Problem> {
        let mirror = Arc::clone(&self.mirror);
        let connection = match &self.connection {
            Some(connection) => connection.clone(),
            None => self.connection.insert(mirror.source.connect(&self.endpoint).await?).clone(),
        };
        let leader = self.entries.values().next().map(|entry| entry.route.leader);
        let permit = match mirror.throttle.admit(leader.unwrap_or_default()) {
            Ok(permit) => permit,
            Err(pause) => {
                sleep(pause).await;
                return Ok(());
            }
        };
        let sent_at = Instant::now();
        let response =
            self.call(&connection, permit.bytes_max()).await.map_err(|it| failed(&it))?;
        let partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        let bytes = partitions.filter_map(|it| it.records.as_ref()).map(|it| it.len()).sum();
        mirror.throttle.charge(bytes, false);
        drop(permit);
        let is_throttled = response.throttle_time_ms > 0;
        if bytes == 0 {
            // A source that does not hold an empty fetch must not cause a busy loop.
            sleep(HELD_CHECK_INTERVAL.saturating_sub(sent_at.elapsed())).await;
        }
        let responses = match self.session.handle_response(response) {
            Ok(responses) => responses,
            // The source has evicted the session, and the next request creates another.
            Err(ErrorCode::FetchSessionIdNotFound) => {
                sleep(HELD_CHECK_INTERVAL).await;
                return Ok(());
            }
            Err(error) => return Err(source::refused("Fetch", error)),
        };
        self.warnings.end();
        self.process(&connection, responses, sent_at).await?;
        // A response under the source's quota is empty although there are records.
        if !is_throttled {
            *self.link.lock() = sent_at;
        }
        Ok(())
    }

    async fn call(
        &mut self,
        connection: &Connection,
        bytes_max: usize,
    ) -> Result<FetchResponse, client::Error> {
        let config = &self.mirror.context.config;
        let number = |value: usize| i32::try_from(value).unwrap_or(i32::MAX);
        let wait = if self.to_check.is_empty() { Duration::MAX } else { HELD_CHECK_INTERVAL };
        let mut request = FetchRequest {
            max_wait_ms: i32::try_from(config.replica_fetch_wait_max.min(wait).as_millis())
                .unwrap_or(i32::MAX),
            min_bytes: number(config.replica_fetch_bytes_min.max(1)),
            max_bytes: number(config.replica_fetch_response_bytes_max.min(bytes_max).max(1)),
            ..FetchRequest::default()
        };
        self.session.build_request(number(config.replica_fetch_bytes_max), &mut request);
        // A source that grants no session fills each response in the order of the request.
        self.turn = self.turn.wrapping_add(1);
        let topic_count = request.topics.len().max(1);
        request.topics.rotate_left(self.turn % topic_count);
        if let Some(FetchTopic { partitions, .. }) = request.topics.first_mut() {
            let first = self.turn / topic_count % partitions.len();
            partitions.rotate_left(first);
        }
        let topics = &self.topics;
        let latest = match topics.lacks_ids {
            true => FETCH_VERSION_BY_NAME,
            false => *FetchRequest::VERSIONS.end(),
        };
        let version = connection.version_within::<FetchRequest>(FETCH_VERSION_MIN..=latest)?;
        if version > FETCH_VERSION_BY_NAME {
            return connection.call_at(&request, version).await;
        }
        let name = |id| topics.names.get(&id).cloned().unwrap_or_default();
        request.topics.iter_mut().for_each(|it| it.topic = name(it.topic_id));
        request.forgotten_topics_data.iter_mut().for_each(|it| it.topic = name(it.topic_id));
        let mut response = connection.call_at(&request, version).await?;
        for topic in &mut response.responses {
            topic.topic_id = topics.ids.get(&topic.topic).copied().unwrap_or_default();
        }
        Ok(response)
    }

    async fn process(
        &mut self,
        connection: &Connection,
        responses: Vec<PartitionResponse>,
        sent_at: Instant,
    ) -> Result<(), Problem> {
        // The source's log start offset shows whether OFFSET_OUT_OF_RANGE is due to deleted records
        // or to a divergence.
        let is_out_of_range = |data: &PartitionData| data.error_code == ErrorCode::OffsetOutOfRange;
        let out_of_range = responses.iter().filter(|response| is_out_of_range(&response.data));
        let out_of_range = out_of_range.filter_map(|response| self.entries.get(&response.key));
        let queries = out_of_range
            .map(|entry| (entry.route.copy.partition.name().clone(), entry.route.leader_epoch));
        let starts = source::list_offsets(connection, Bound::Start, &queries.collect()).await?;
        let starts = &starts;

        // Each future owns its entry, so that several partitions can wait for the disk at once.
        let mut work = Vec::with_capacity(responses.len());
        for PartitionResponse { key, data, .. } in responses {
            let Some(mut entry) = self.entries.remove(&key) else { continue };
            self.to_check.insert(key);

            work.push(async move {
                let applied = match starts.get(entry.route.copy.partition.name()) {
                    Some(Ok(start)) => {
                        entry.cursor.on_out_of_range(&entry.log, *start).map_err(Some)
                    }
                    Some(Err(error)) => Err(entry.refused(*error)),
                    None => entry.apply(&data, sent_at).await,
                };

                // A failed entry is dropped, which returns its partition to the router. A failure
                // that is expected to pass has no problem to report.
                if let Err(Some(problem)) = &applied {
                    entry.failed(problem.clone(), false);
                }
                applied.is_ok().then_some((key, entry))
            });
        }

        let kept: Vec<_> = stream::iter(work).buffered(DISK_WAITS_MAX.get()).collect().await;
        self.entries.extend(kept.into_iter().flatten());
        Ok(())
    }
}

impl Entry {
    /// `None` if the replica does not lead yet or any more, or cannot be read.
    async fn open(mirror: &Arc<Mirror>, link: &Link, route: Arc<Route>) -> Option<Self> {
        let (mirror, link, copy) = (Arc::clone(mirror), Arc::clone(link), Arc::clone(&route.copy));
        let (cursor, log, uncommitted) = Default::default();
        let mut entry = Self { mirror, link, route, cursor, log, is_held: false, uncommitted };
        entry.log = copy.log()?;
        let last_batch = copy.partition.last_batch(&entry.log).await;
        let last_batch = last_batch.map_err(|_| copy.failed(storage_failure(), false)).ok()?;
        last_batch.iter().for_each(|last| copy.set_last_timestamp(last.max_timestamp));
        entry.cursor = Cursor::new(last_batch, &entry.log);
        Some(entry)
    }

    /// `None` while too much is uncommitted.
    fn next_fetch(&mut self, log: MirrorLog) -> Option<FollowerFetch> {
        if log.end_offset != self.log.end_offset {
            // The fetcher of an earlier route has appended meanwhile.
            self.route.end();
        }
        self.uncommitted.retain(|(end, _)| Some(*end) > log.high_watermark);
        let uncommitted: usize = self.uncommitted.iter().map(|(_, bytes)| bytes).sum();
        if self.route.has_ended() || uncommitted > UNCOMMITTED_BYTES_MAX.get() {
            self.route.copy.detach(&self.link);
            return None;
        }
        let (offset, last_fetched_epoch) = self.cursor.position(&log);
        self.log = log;
        let position = FetchPosition {
            leader: self.route.leader,
            leader_epoch: self.route.leader_epoch,
            offset,
            high_watermark: Offset(i64::MAX),
            truncations: 0,
        };
        Some(FollowerFetch { position, last_fetched_epoch, log_start_offset: Offset(-1) })
    }

    /// Errors: the problem, unless the failure is expected to pass.
    async fn apply(
        &mut self,
        data: &PartitionData,
        sent_at: Instant,
    ) -> Result<(), Option<Problem>> {
        if !data.error_code.is_none() {
            return Err(self.refused(data.error_code));
        }
        let copy = Arc::clone(&self.route.copy);
        let end = self.log.end_offset;
        // A new leader's high watermark lags for a moment.
        if data.high_watermark < end && self.may_be_leader_change() {
            return Err(None);
        }
        let Appends { gap, batches, headers, may_lack_tombstones } =
            self.cursor.on_response(&self.log, data)?;
        if !self.cursor.is_verified() {
            return Ok(());
        }
        // This comes first too, so that a full disk can free space.
        copy.partition.source_start_moved(self.log.leader_epoch, data.log_start_offset);
        if !gap.is_empty() {
            self.skip(gap).await?;
        }
        if let Some(last) = headers.last() {
            if may_lack_tombstones {
                Box::pin(key_check::check_markers(&self.mirror, &copy, &self.log)).await?;
                let suspect = |it: &mut _| {
                    key_check::suspect(it, &self.log, last.next_offset(), data.high_watermark)
                };
                self.change_findings(suspect).await?;
            }
            self.append(batches.clone()).await?;
            copy.set_last_timestamp(last.max_timestamp);
            let records = headers.iter().filter(|it| !it.attributes.is_control());
            let mut totals = self.mirror.totals.lock();
            totals.copied_bytes += count(batches.len());
            totals.copied_records +=
                records.map(|it| u64::from(it.record_count.unsigned_abs())).sum::<u64>();
        }
        copy.partition.source_start_moved(self.log.leader_epoch, data.log_start_offset);
        if self.route.has_ended() {
            return Err(None);
        }
        copy.responded((data, self.route.leader_epoch), self.log.end_offset, sent_at, &self.link);
        // A response with only the batch to compare does not show that the next one can be copied.
        if self.log.end_offset > end || end >= data.high_watermark {
            self.route.failures.store(0, Ordering::Relaxed);
            copy.succeeded();
        }
        Ok(())
    }

    async fn append(&mut self, batches: bytes::Bytes) -> Result<(), Option<Problem>> {
        let (bytes, now) = (batches.len(), self.mirror.context.env.clock.now());
        let appended = self.route.copy.partition.append_mirrored(&self.log, batches, now).await;
        self.log.end_offset = appended.map_err(|error| match error {
            MirrorAppendError::Outdated => None,
            MirrorAppendError::Invalid(detail) => Some(response::invalid(detail)),
            MirrorAppendError::DiskFull => Some(problem(
                "the disk of this cluster's leader is almost full",
                "free space, or add disks or brokers",
            )),
            MirrorAppendError::Storage => Some(storage_failure()),
        })?;
        // Tiny appends are merged, which bounds the queue.
        match self
            .uncommitted
            .back_mut()
            .filter(|(_, size)| *size < UNCOMMITTED_BYTES_MAX.get() / 64)
        {
            Some(last) => *last = (self.log.end_offset, last.1 + bytes),
            None => self.uncommitted.push_back((self.log.end_offset, bytes)),
        }
        Ok(())
    }

    /// The first copy starts at the source's log start offset, and misses nothing.
    async fn skip(&mut self, offsets: std::ops::Range<Offset>) -> Result<(), Option<Problem>> {
        let is_first = offsets.start == Offset(0) && !self.route.copy.has_had_contact();
        if !is_first {
            let add = |it: &mut MirrorFindings| {
                it.skipped_offsets += (offsets.end.0 - offsets.start.max(it.skipped_end).0).max(0);
                it.skipped_end = it.skipped_end.max(offsets.end);
            };
            self.change_findings(add).await?;
        }
        self.append(gap_batches(offsets.clone(), self.log.last_epoch)).await?;
        let (mirror, partition) = (&self.mirror.record.name, self.route.copy.partition.name());
        if is_first {
            info!(mirror, %partition, offset = %offsets.end, "the copy starts at the source's log start offset");
            return Ok(());
        }
        sometimes!("the source's retention overtakes a mirror");
        let skipped = offsets.end.0 - offsets.start.0;

        let total = &mut self.mirror.totals.lock().skipped_offsets;
        *total = total.saturating_add(skipped.unsigned_abs());
        warn!(
            mirror,
            %partition,
            from = %offsets.start,
            to = %offsets.end,
            "the source has deleted records before the mirror could copy them; continuing at its log start offset"
        );
        Ok(())
    }

    async fn change_findings(
        &self,
        change: impl FnOnce(&mut MirrorFindings),
    ) -> Result<(), Problem> {
        let stored =
            timeout(FINDING_WAIT_MAX, self.mirror.change_findings(&self.route.copy, change)).await;
        stored.unwrap_or_else(|_| Err(coordinator::not_applied("it has not responded")))
    }

    /// Reports a failure, unless the partition has another route by now, whose status it would overwrite.
    fn failed(&self, problem: Problem, is_shared: bool) {
        if !self.route.has_ended() {
            self.route.copy.failed(problem, is_shared);
        }
    }

    fn refused(&self, error: ErrorCode) -> Option<Problem> {
        use ErrorCode::{FencedLeaderEpoch, NotLeaderOrFollower, UnknownLeaderEpoch};
        let has_moved =
            matches!(error, FencedLeaderEpoch | NotLeaderOrFollower | UnknownLeaderEpoch);
        (!has_moved || !self.may_be_leader_change()).then(|| source::refused("Fetch", error))
    }

    fn may_be_leader_change(&self) -> bool {
        self.route.failures.load(Ordering::Relaxed) < LEADER_CHANGES_MAX
    }
}

pub(super) fn storage_failure() -> Problem {
    problem(
        "this cluster's leader cannot read or write the partition's log",
        "see that broker's log, and `ottla topic explain`",
    )
}

/// The topics of a fetcher's session, for a source that identifies them by name.
#[derive(Debug, Default)]
struct TopicNames {
    names: BTreeMap<TopicId, TopicName>,
    ids: BTreeMap<TopicName, TopicId>,
    lacks_ids: bool,
}

impl TopicNames {
    /// Returns the partition's key in the session.
    fn add(&mut self, copy: &PartitionCopy) -> Key {
        let ((local_id, index), name) = (copy.partition.key(), copy.partition.topic());
        let has_id = copy.source_topic_id != TopicId::ZERO;
        let id = if has_id { copy.source_topic_id } else { local_id };
        self.lacks_ids |= !has_id;
        self.names.insert(id, name.clone());
        self.ids.insert(name.clone(), id);
        (id, index)
    }
}
