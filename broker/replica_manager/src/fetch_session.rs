//! The fetch session cache (KIP-227). A session caches the partitions that a client fetches, so
//! that requests and responses carry only the partitions that changed.
//!
//! The cache reads no clock and no partition, and fetches do not wait here. An incremental request
//! costs only the partitions that it lists, however many sessions and partitions there are.

mod partitions;

use std::{
    borrow::Cow,
    collections::{BTreeMap, btree_map::Entry},
    sync::{Arc, MutexGuard},
    time::Duration,
};

use base::security::Principal;
use protocol::{
    ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName, limit, rarely, sometimes,
    sync::Mutex, variation::Limit,
};
use replica::ReadBounds;
use tokio::time::Instant;

use super::partition::FetchWaiter;
pub use partitions::{ReadScope, SessionPartitions};

/// A session used within this time is not evicted, except that a follower's new session may evict a
/// consumer's. Kafka's `min.incremental.fetch.session.eviction.ms`.
const EVICTION_AGE_MIN: Duration = Duration::from_secs(120);

/// A session unused for this long is removed even if slots are free. A client that crashes or loses its
/// connection never closes its session, which would keep its memory and its share of [`PARTITIONS_MAX`].
const ABANDONED_AFTER: Duration = Duration::from_secs(600);

/// The most partitions in all sessions together. A client that would exceed it gets no session, and
/// sends full fetch requests.
const PARTITIONS_MAX: Limit = limit!(1_000_000, 2..=64);

/// Followers may exceed the cache's limits by these. Only a session proves that a fetch is recent: without one, a
/// mirror's leader ignores a follower for two minutes after its truncation.
const FOLLOWER_SLOTS_RESERVED: usize = 256;
const FOLLOWER_PARTITIONS_RESERVED: usize = 250_000;

/// The most partitions in a consumer's session. A small request may have to read all of them. A
/// follower has no such limit: without a session, each record would cost it a fetch of all partitions.
const SESSION_PARTITIONS_MAX: Limit = limit!(20_000, 1..=16);

/// The special session epochs: see [`FetchSessionCache::new_context`].
const EPOCH_FINAL: i32 = -1;
const EPOCH_INITIAL: i32 = 0;

/// A topic in a Fetch request: an id from version 13 on, a name before that.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FetchTopic {
    Id(TopicId),
    Name(TopicName),
}

pub(crate) type FetchKey = (FetchTopic, PartitionIndex);

/// The fetch parameters of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchPartition {
    pub topic: FetchTopic,
    pub partition: PartitionIndex,
    pub fetch_offset: Offset,
    pub max_bytes: i32,
    pub current_leader_epoch: LeaderEpoch,
    pub last_fetched_epoch: LeaderEpoch,
    /// The follower's log start offset.
    pub log_start_offset: Offset,
    /// The high watermark that the client knows; a higher one is sent to it. `ANY_HIGH_WATERMARK`
    /// if the client does not track it.
    pub high_watermark: Offset,
}

/// The high watermark in the request of a client that does not track it.
pub(crate) const ANY_HIGH_WATERMARK: Offset = Offset(i64::MAX);

impl FetchPartition {
    pub fn key(&self) -> FetchKey {
        (self.topic.clone(), self.partition)
    }
}

/// The offsets that were last sent to the client for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CachedOffsets {
    pub high_watermark: Offset,
    pub last_stable_offset: Offset,
    pub log_start_offset: Offset,
}

impl CachedOffsets {
    pub(crate) fn of(bounds: &ReadBounds) -> Self {
        let ReadBounds { high_watermark, last_stable_offset, log_start_offset, .. } = *bounds;
        Self { high_watermark, last_stable_offset, log_start_offset }
    }
}

#[derive(Debug)]
struct Session {
    /// The epoch that the next request must have.
    next_epoch: i32,
    /// Shared with the session's fetch, which uses it without the cache's lock.
    partitions: Arc<Mutex<SessionPartitions>>,
    /// The number of partitions.
    size: usize,
    last_used: Instant,
    uses_topic_ids: bool,
    is_follower: bool,
    principal: Principal,
}

impl Session {
    fn new(request: &SessionRequest, now: Instant) -> Self {
        Self {
            next_epoch: 1,
            partitions: Arc::default(),
            size: 0,
            last_used: now,
            uses_topic_ids: request.uses_topic_ids,
            is_follower: request.is_follower,
            principal: request.principal.clone(),
        }
    }

    /// Whether a request may use or close this session. Another principal could otherwise read its
    /// topics' names, move its offsets, or keep a follower from catching up.
    fn belongs_to(&self, request: &SessionRequest) -> bool {
        self.is_follower == request.is_follower && self.principal == request.principal
    }

    fn begin_request(
        &mut self,
        listed: Vec<FetchPartition>,
        forgotten: &[FetchKey],
        now: Instant,
    ) -> Source {
        let mut partitions = self.partitions.lock();
        let request = partitions.begin_request(listed, forgotten, now);
        (self.size, self.last_used) = (partitions.len(), now);
        Source::Session { partitions: Arc::clone(&self.partitions), request }
    }
}

/// The session fields of a Fetch request.
#[derive(Debug)]
pub struct SessionRequest {
    pub session_id: i32,
    pub epoch: i32,
    pub uses_topic_ids: bool,
    pub is_follower: bool,
    pub principal: Principal,
    pub partitions: Vec<FetchPartition>,
    pub forgotten: Vec<FetchKey>,
}

/// The partitions that a fetch reads, and the kind of response that it gets.
#[derive(Debug)]
pub struct FetchContext {
    /// The session id for the response. 0 means no session: the client sends full requests.
    pub session_id: i32,
    /// Whether unchanged partitions may be omitted from the response.
    pub incremental: bool,
    /// Whether the fetch has no partitions, changed or not.
    pub is_empty: bool,
    /// The limit that kept a requested session from being created.
    pub session_limit: Option<SessionLimit>,
    /// When the session's previous request began. A client sends an incremental fetch only after the
    /// response to that one. `None` for a full fetch, which may have been queued for any time.
    pub sent_after: Option<Instant>,
    source: Source,
}

#[derive(Debug)]
enum Source {
    /// A fetch without a session reads all of its partitions in each pass.
    Request(Vec<FetchPartition>),
    Session {
        partitions: Arc<Mutex<SessionPartitions>>,
        request: u64,
    },
}

impl FetchContext {
    /// The partitions that the next pass reads, in order. Changes of the others count towards
    /// `waiter`.
    ///
    /// Errors: as [`FetchContext::session`].
    pub fn begin_pass(
        &self,
        scope: ReadScope,
        waiter: &Arc<FetchWaiter>,
    ) -> Result<Cow<'_, [FetchPartition]>, ErrorCode> {
        match &self.source {
            Source::Request(partitions) => Ok(Cow::Borrowed(partitions)),
            Source::Session { partitions, request } => {
                Ok(Cow::Owned(lock_for(partitions, *request)?.begin_pass(scope, waiter)))
            }
        }
    }

    /// Locks the session's partitions, if the fetch has a session.
    ///
    /// Errors: INVALID_FETCH_SESSION_EPOCH if the client has sent the next request meanwhile.
    pub fn session(&self) -> Result<Option<MutexGuard<'_, SessionPartitions>>, ErrorCode> {
        match &self.source {
            Source::Request(_) => Ok(None),
            Source::Session { partitions, request } => lock_for(partitions, *request).map(Some),
        }
    }
}

fn lock_for(
    partitions: &Mutex<SessionPartitions>,
    request: u64,
) -> Result<MutexGuard<'_, SessionPartitions>, ErrorCode> {
    let locked = Some(partitions.lock()).filter(|partitions| partitions.is_latest(request));
    locked.ok_or(ErrorCode::InvalidFetchSessionEpoch)
}

/// A limit of the fetch session cache.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum SessionLimit {
    #[error("{0} partitions exceed the limit of {max} per session", max = SESSION_PARTITIONS_MAX.get())]
    SessionPartitions(usize),
    #[error("{0} partitions exceed the limit of {max} in all sessions", max = PARTITIONS_MAX.get())]
    CachedPartitions(usize),
    #[error("all {0} slots are in use (max.incremental.fetch.session.cache.slots)")]
    Slots(usize),
}

/// The fetch sessions of one broker.
#[derive(Debug)]
pub struct FetchSessionCache {
    slots_max: usize,
    sessions: BTreeMap<i32, Session>,
    /// The number of partitions in all sessions.
    cached_partitions: usize,
    /// Every session has been used since then. Each fetch of a client without a slot asks for one,
    /// and must not search all sessions.
    all_used_since: Option<Instant>,
}

/// Removes duplicate partitions, keeping the position of the first and the parameters of the last.
fn deduplicate(partitions: Vec<FetchPartition>) -> Vec<FetchPartition> {
    if partitions.len() <= 1 {
        return partitions;
    }
    let (mut indexes, mut unique) = (BTreeMap::new(), Vec::<FetchPartition>::new());
    for params in partitions {
        match indexes.entry(params.key()) {
            Entry::Vacant(entry) => {
                entry.insert(unique.len());
                unique.push(params);
            }
            Entry::Occupied(entry) => unique[*entry.get()] = params,
        }
    }
    unique
}

impl FetchSessionCache {
    /// `slots_max` is `max.incremental.fetch.session.cache.slots`.
    pub(crate) fn new(slots_max: usize) -> Self {
        Self { slots_max, sessions: BTreeMap::new(), cached_partitions: 0, all_used_since: None }
    }

    /// Resolves a request's session. Epoch -1 closes the session and fetches without one. Epoch 0
    /// is a full fetch that creates a session if the limits allow. Any other epoch is an
    /// incremental fetch. `new_id` generates a random session id.
    pub fn new_context(
        &mut self,
        request: SessionRequest,
        now: Instant,
        new_id: impl FnMut() -> i32,
    ) -> Result<FetchContext, ErrorCode> {
        if matches!(request.epoch, EPOCH_FINAL | EPOCH_INITIAL) {
            return Ok(self.full_context(request, now, new_id));
        }
        let session = self.sessions.get_mut(&request.session_id);
        let session = session.filter(|session| session.belongs_to(&request));
        let session = session.ok_or(ErrorCode::FetchSessionIdNotFound)?;
        if session.next_epoch != request.epoch {
            sometimes!("a fetch has the wrong session epoch");
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if session.uses_topic_ids != request.uses_topic_ids {
            // A client that switches between topic names and ids needs a new session (KIP-516).
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        session.next_epoch = request.epoch.checked_add(1).unwrap_or(1);
        let (size_before, sent_after) = (session.size, Some(session.last_used));
        let source = session.begin_request(request.partitions, &request.forgotten, now);
        let size = session.size;
        self.cached_partitions = self.cached_partitions + size - size_before;
        let is_oversized = size > SESSION_PARTITIONS_MAX.get() && !request.is_follower;
        if is_oversized
            || self.cached_partitions > Self::partitions_max(request.is_follower)
            || rarely!("a fetch session is evicted")
        {
            self.remove(request.session_id);
            return Err(ErrorCode::FetchSessionIdNotFound);
        }
        Ok(FetchContext {
            session_id: request.session_id,
            incremental: true,
            is_empty: size == 0,
            session_limit: None,
            sent_after,
            source,
        })
    }

    /// Closes the request's session, and creates a new one if the request asks for it.
    fn full_context(
        &mut self,
        mut request: SessionRequest,
        now: Instant,
        new_id: impl FnMut() -> i32,
    ) -> FetchContext {
        if self.sessions.get(&request.session_id).is_some_and(|it| it.belongs_to(&request)) {
            self.remove(request.session_id);
        }
        let partitions = deduplicate(std::mem::take(&mut request.partitions));
        let is_empty = partitions.is_empty();
        let reserved = (request.epoch == EPOCH_INITIAL)
            .then(|| self.reserve(partitions.len(), request.is_follower, now));
        let (session_id, source) = if reserved == Some(Ok(())) {
            let session_id = std::iter::repeat_with(new_id)
                .find(|id| *id > 0 && !self.sessions.contains_key(id))
                .expect("the sequence of candidate ids is endless");
            let mut session = Session::new(&request, now);
            let source = session.begin_request(partitions, &[], now);
            self.cached_partitions += session.size;
            self.sessions.insert(session_id, session);
            (session_id, source)
        } else {
            (0, Source::Request(partitions))
        };
        let session_limit = reserved.and_then(Result::err);
        let (incremental, sent_after) = (false, None);
        FetchContext { session_id, incremental, is_empty, session_limit, sent_after, source }
    }

    /// Returns whether the session existed.
    fn remove(&mut self, session_id: i32) -> bool {
        let removed = self.sessions.remove(&session_id);
        removed.inspect(|session| self.cached_partitions -= session.size).is_some()
    }

    /// Frees a slot for a new session, unless a limit forbids one.
    fn reserve(
        &mut self,
        partitions: usize,
        is_follower: bool,
        now: Instant,
    ) -> Result<(), SessionLimit> {
        self.remove_abandoned(now);

        let cached = self.cached_partitions + partitions;
        if partitions > SESSION_PARTITIONS_MAX.get() && !is_follower {
            Err(SessionLimit::SessionPartitions(partitions))
        } else if cached > Self::partitions_max(is_follower) {
            Err(SessionLimit::CachedPartitions(cached))
        } else if self.try_free_slot(is_follower, now) {
            Ok(())
        } else {
            Err(SessionLimit::Slots(self.slots_max))
        }
    }

    fn remove_abandoned(&mut self, now: Instant) {
        if self.are_all_used_within(ABANDONED_AFTER, now) {
            return;
        }

        self.sessions.retain(|_, session| now.duration_since(session.last_used) <= ABANDONED_AFTER);
        self.cached_partitions = self.sessions.values().map(|session| session.size).sum();
        self.all_used_since = self.least_recent_use();
    }

    fn are_all_used_within(&self, age: Duration, now: Instant) -> bool {
        self.all_used_since.is_some_and(|since| now.duration_since(since) <= age)
    }

    fn least_recent_use(&self) -> Option<Instant> {
        self.sessions.values().map(|session| session.last_used).min()
    }

    fn partitions_max(for_follower: bool) -> usize {
        PARTITIONS_MAX.get() + if for_follower { FOLLOWER_PARTITIONS_RESERVED } else { 0 }
    }

    fn try_free_slot(&mut self, for_follower: bool, now: Instant) -> bool {
        if self.sessions.len() < self.slots_max {
            return true;
        }
        if !for_follower && self.are_all_used_within(EVICTION_AGE_MIN, now) {
            return false;
        }
        self.all_used_since = self.least_recent_use();
        let is_evictable = |session: &Session| {
            for_follower && !session.is_follower
                || now.duration_since(session.last_used) > EVICTION_AGE_MIN
        };
        let evictable = self.sessions.iter().filter(|(_, session)| is_evictable(session));
        let oldest = evictable.min_by_key(|(_, session)| session.last_used).map(|(id, _)| *id);
        oldest.is_some_and(|id| self.remove(id))
            || for_follower && self.sessions.len() < self.slots_max + FOLLOWER_SLOTS_RESERVED
    }

    /// The number of sessions, and the number of partitions in each.
    #[cfg(test)]
    fn sizes(&self) -> (usize, Vec<usize>) {
        let sizes: Vec<_> = self.sessions.values().map(|session| session.size).collect();
        assert_eq!(self.cached_partitions, sizes.iter().sum::<usize>());
        (self.sessions.len(), sizes)
    }
}

#[cfg(test)]
mod tests;
