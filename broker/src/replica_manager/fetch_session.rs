//! The fetch session cache (KIP-227). A session caches the partitions that a client fetches, so
//! that requests and responses carry only the partitions that changed.
//!
//! The cache is a state machine: it reads no clock and no partition, and fetches do not wait here.

use std::{
    collections::{BTreeMap, btree_map::Entry},
    time::Duration,
};

use protocol::{ErrorCode, LeaderEpoch, Offset, PartitionIndex, TopicId, TopicName};
use tokio::time::Instant;

use crate::security::Principal;

/// A session used within this time is not evicted, except that a follower's new session may evict a
/// consumer's. Kafka's `min.incremental.fetch.session.eviction.ms`.
const EVICTION_AGE_MIN: Duration = Duration::from_secs(120);

/// The most partitions in all sessions together. A client that would exceed it gets no session, and
/// sends full fetch requests.
const PARTITIONS_MAX: usize = 1_000_000;

/// The most partitions in one session. Every request, however small, iterates over all of them.
const SESSION_PARTITIONS_MAX: usize = 20_000;

/// The special session epochs: see [`FetchSessionCache::new_context`].
const EPOCH_FINAL: i32 = -1;
const EPOCH_INITIAL: i32 = 0;

/// A topic in a Fetch request: an id from version 13 on, a name before that.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FetchTopic {
    Id(TopicId),
    Name(TopicName),
}

pub(crate) type FetchKey = (FetchTopic, PartitionIndex);

/// The fetch parameters of one partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct FetchPartition {
    pub(crate) topic: FetchTopic,
    pub(crate) partition: PartitionIndex,
    pub(crate) fetch_offset: Offset,
    pub(crate) max_bytes: i32,
    pub(crate) current_leader_epoch: LeaderEpoch,
    pub(crate) last_fetched_epoch: LeaderEpoch,
    /// The follower's log start offset.
    pub(crate) log_start_offset: Offset,
    /// The high watermark that the client knows; a higher one is sent to it. [`ANY_HIGH_WATERMARK`]
    /// if the client does not track it.
    pub(crate) high_watermark: Offset,
}

/// The high watermark in the request of a client that does not track it.
pub(crate) const ANY_HIGH_WATERMARK: Offset = Offset(i64::MAX);

impl FetchPartition {
    pub(crate) fn key(&self) -> FetchKey {
        (self.topic.clone(), self.partition)
    }
}

/// The offsets that were last sent to the client for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CachedOffsets {
    pub(crate) high_watermark: Offset,
    pub(crate) last_stable_offset: Offset,
    pub(crate) log_start_offset: Offset,
}

/// A session's entry for one partition.
#[derive(Clone, Debug)]
struct CachedPartition {
    params: FetchPartition,
    offsets: Option<CachedOffsets>,
    /// The partition's key in `Session::read_order`.
    position: u64,
}

#[derive(Debug)]
struct Session {
    /// The epoch that the next request must have.
    next_epoch: i32,
    partitions: BTreeMap<FetchKey, CachedPartition>,
    read_order: BTreeMap<u64, FetchKey>,
    next_position: u64,
    last_used: Instant,
    uses_topic_ids: bool,
    is_follower: bool,
    principal: Principal,
}

impl Session {
    fn new(uses_topic_ids: bool, is_follower: bool, principal: Principal, now: Instant) -> Self {
        Self {
            next_epoch: 1,
            partitions: BTreeMap::new(),
            read_order: BTreeMap::new(),
            next_position: 0,
            last_used: now,
            uses_topic_ids,
            is_follower,
            principal,
        }
    }

    /// Whether a request may use or close this session. Another principal could otherwise read its
    /// topics' names, move its offsets, or keep a follower from catching up.
    fn belongs_to(&self, request: &SessionRequest) -> bool {
        self.is_follower == request.is_follower && self.principal == request.principal
    }

    fn upsert(&mut self, params: FetchPartition) {
        let key = params.key();
        if let Some(cached) = self.partitions.get_mut(&key) {
            if cached.params.current_leader_epoch != params.current_leader_epoch {
                // The client may have discarded the response for the previous leader epoch.
                cached.offsets = None;
            }
            cached.params = params;
        } else {
            let position = self.push_to_read_order(key.clone());
            self.partitions.insert(key, CachedPartition { params, offsets: None, position });
        }
    }

    fn forget(&mut self, key: &FetchKey) {
        if let Some(cached) = self.partitions.remove(key) {
            self.read_order.remove(&cached.position);
        }
    }

    fn push_to_read_order(&mut self, key: FetchKey) -> u64 {
        let position = self.next_position;
        self.next_position += 1;
        self.read_order.insert(position, key);
        position
    }

    /// Moves a partition to the end of the read order, so that a busy one cannot starve the others.
    fn move_to_end(&mut self, key: &FetchKey) {
        let position = self.push_to_read_order(key.clone());
        if let Some(cached) = self.partitions.get_mut(key) {
            let before = std::mem::replace(&mut cached.position, position);
            self.read_order.remove(&before);
        }
    }

    fn in_read_order(&self) -> Vec<FetchPartition> {
        self.read_order.values().map(|key| self.partitions[key].params.clone()).collect()
    }
}

/// The session fields of a Fetch request.
#[derive(Debug)]
pub(crate) struct SessionRequest {
    pub(crate) session_id: i32,
    pub(crate) epoch: i32,
    pub(crate) uses_topic_ids: bool,
    pub(crate) is_follower: bool,
    pub(crate) principal: Principal,
    pub(crate) partitions: Vec<FetchPartition>,
    pub(crate) forgotten: Vec<FetchKey>,
}

/// The partitions that a fetch reads, and the kind of response that it gets.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct FetchContext {
    /// The session id for the response. 0 means no session: the client sends full requests.
    pub(crate) session_id: i32,
    /// Whether unchanged partitions may be omitted from the response.
    pub(crate) incremental: bool,
    /// The partitions, in read order.
    pub(crate) partitions: Vec<FetchPartition>,
    /// The limit that kept a requested session from being created.
    pub(crate) session_limit: Option<SessionLimit>,
    /// When the session's previous request began. A client sends an incremental fetch only after the
    /// response to that one. `None` for a full fetch, which may have been queued for any time.
    pub(crate) sent_after: Option<Instant>,
}

/// A limit of the fetch session cache.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum SessionLimit {
    #[error("{0} partitions exceed the limit of {SESSION_PARTITIONS_MAX} per session")]
    SessionPartitions(usize),
    #[error("{0} partitions exceed the limit of {PARTITIONS_MAX} in all sessions")]
    CachedPartitions(usize),
    #[error("all {0} slots are in use (max.incremental.fetch.session.cache.slots)")]
    Slots(usize),
}

/// The fetch sessions of one broker.
#[derive(Debug)]
pub(crate) struct FetchSessionCache {
    slots_max: usize,
    sessions: BTreeMap<i32, Session>,
}

/// Removes duplicate partitions, keeping the position of the first and the parameters of the last.
fn deduplicate(partitions: Vec<FetchPartition>) -> Vec<FetchPartition> {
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
        Self { slots_max, sessions: BTreeMap::new() }
    }

    /// Resolves a request's session. Epoch -1 closes the session and fetches without one. Epoch 0
    /// is a full fetch that creates a session if the limits allow. Any other epoch is an
    /// incremental fetch. `new_id` generates a random session id.
    pub(crate) fn new_context(
        &mut self,
        request: SessionRequest,
        now: Instant,
        mut new_id: impl FnMut() -> i32,
    ) -> Result<FetchContext, ErrorCode> {
        if matches!(request.epoch, EPOCH_FINAL | EPOCH_INITIAL) {
            if self.sessions.get(&request.session_id).is_some_and(|it| it.belongs_to(&request)) {
                self.sessions.remove(&request.session_id);
            }
            let partitions = deduplicate(request.partitions);
            let wants_session = request.epoch == EPOCH_INITIAL;
            let session_limit = wants_session
                .then(|| self.reserve(partitions.len(), request.is_follower, now).err())
                .flatten();
            let mut context = FetchContext {
                session_id: 0,
                incremental: false,
                partitions,
                session_limit,
                sent_after: None,
            };
            if wants_session && context.session_limit.is_none() {
                let session_id = std::iter::repeat_with(&mut new_id)
                    .find(|id| *id > 0 && !self.sessions.contains_key(id))
                    .expect("the sequence of candidate ids is endless");
                let mut session = Session::new(
                    request.uses_topic_ids,
                    request.is_follower,
                    request.principal,
                    now,
                );
                for params in &context.partitions {
                    session.upsert(params.clone());
                }
                self.sessions.insert(session_id, session);
                context.session_id = session_id;
            }
            return Ok(context);
        }
        let session = self.sessions.get_mut(&request.session_id);
        let session = session.filter(|session| session.belongs_to(&request));
        let session = session.ok_or(ErrorCode::FetchSessionIdNotFound)?;
        if session.next_epoch != request.epoch {
            return Err(ErrorCode::InvalidFetchSessionEpoch);
        }
        if session.uses_topic_ids != request.uses_topic_ids {
            // A client that switches between topic names and ids needs a new session (KIP-516).
            return Err(ErrorCode::FetchSessionTopicIdError);
        }
        session.next_epoch = request.epoch.checked_add(1).unwrap_or(1);
        let sent_after = Some(std::mem::replace(&mut session.last_used, now));
        let may_grow = !request.partitions.is_empty();
        for params in request.partitions {
            session.upsert(params);
        }
        for key in &request.forgotten {
            session.forget(key);
        }
        let is_too_large = session.partitions.len() > SESSION_PARTITIONS_MAX;
        if may_grow && (is_too_large || self.cached_partitions() > PARTITIONS_MAX) {
            self.sessions.remove(&request.session_id);
            return Err(ErrorCode::FetchSessionIdNotFound);
        }
        let partitions = self.sessions[&request.session_id].in_read_order();
        Ok(FetchContext {
            session_id: request.session_id,
            incremental: true,
            sent_after,
            partitions,
            session_limit: None,
        })
    }

    /// Frees a slot for a new session, unless a limit forbids one.
    fn reserve(
        &mut self,
        partitions: usize,
        is_follower: bool,
        now: Instant,
    ) -> Result<(), SessionLimit> {
        let cached = self.cached_partitions() + partitions;
        if partitions > SESSION_PARTITIONS_MAX {
            Err(SessionLimit::SessionPartitions(partitions))
        } else if cached > PARTITIONS_MAX {
            Err(SessionLimit::CachedPartitions(cached))
        } else if self.try_free_slot(is_follower, now) {
            Ok(())
        } else {
            Err(SessionLimit::Slots(self.slots_max))
        }
    }

    fn cached_partitions(&self) -> usize {
        self.sessions.values().map(|session| session.partitions.len()).sum()
    }

    /// Caches the offsets that the response will carry; `offsets` is `None` for an error. Returns
    /// whether an incremental response must include the partition: it has records, an error, or
    /// offsets that are new to the client.
    pub(crate) fn update_response(
        &mut self,
        session_id: i32,
        key: &FetchKey,
        offsets: Option<CachedOffsets>,
        has_records: bool,
    ) -> bool {
        let Some(session) = self.sessions.get_mut(&session_id) else { return true };
        let Some(cached) = session.partitions.get_mut(key) else { return true };
        // An error clears the cached offsets, so the next response includes the partition.
        let has_changed = offsets.is_none_or(|offsets| {
            // A follower that had to truncate ignored the high watermark in that response.
            let known = cached.params.high_watermark;
            cached.offsets != Some(offsets)
                || known != ANY_HIGH_WATERMARK && offsets.high_watermark > known
        });
        cached.offsets = offsets;
        if let Some(offsets) = offsets
            && cached.params.high_watermark != ANY_HIGH_WATERMARK
        {
            cached.params.high_watermark = offsets.high_watermark;
        }
        if has_records {
            session.move_to_end(key);
        }
        has_changed || has_records
    }

    fn try_free_slot(&mut self, for_follower: bool, now: Instant) -> bool {
        if self.sessions.len() < self.slots_max {
            return true;
        }
        let is_evictable = |session: &Session| {
            for_follower && !session.is_follower
                || now.duration_since(session.last_used) > EVICTION_AGE_MIN
        };
        let evictable = self.sessions.iter().filter(|(_, session)| is_evictable(session));
        let oldest = evictable.min_by_key(|(_, session)| session.last_used).map(|(id, _)| *id);
        oldest.is_some_and(|id| self.sessions.remove(&id).is_some())
    }

    /// The number of sessions, and the number of partitions in each.
    #[cfg(test)]
    fn sizes(&self) -> (usize, Vec<usize>) {
        (self.sessions.len(), self.sessions.values().map(|s| s.partitions.len()).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn partition(index: i32, offset: i64) -> FetchPartition {
        FetchPartition {
            topic: FetchTopic::Name("t".into()),
            partition: PartitionIndex(index),
            fetch_offset: Offset(offset),
            max_bytes: 1 << 20,
            current_leader_epoch: LeaderEpoch(-1),
            last_fetched_epoch: LeaderEpoch(-1),
            log_start_offset: Offset(-1),
            high_watermark: ANY_HIGH_WATERMARK,
        }
    }

    fn request(session_id: i32, epoch: i32, partitions: Vec<FetchPartition>) -> SessionRequest {
        SessionRequest {
            session_id,
            epoch,
            uses_topic_ids: false,
            is_follower: false,
            principal: Principal::anonymous(),
            partitions,
            forgotten: vec![],
        }
    }

    fn offsets(high_watermark: i64) -> Option<CachedOffsets> {
        Some(CachedOffsets {
            high_watermark: Offset(high_watermark),
            last_stable_offset: Offset(high_watermark),
            log_start_offset: Offset(0),
        })
    }

    #[test]
    fn session_caches_the_partitions_of_the_full_request() {
        let now = Instant::now();
        let mut sessions = FetchSessionCache::new(10);
        let first = request(0, 0, vec![partition(0, 5), partition(1, 7)]);
        let context = sessions.new_context(first, now, || 9).unwrap();
        assert_eq!((context.session_id, context.incremental), (9, false));

        let context =
            sessions.new_context(request(9, 1, vec![partition(1, 8)]), now, || 0).unwrap();
        assert!(context.incremental);
        assert_eq!(context.partitions, [partition(0, 5), partition(1, 8)]);
    }

    #[test]
    fn session_is_neither_used_nor_closed_by_another_principal_or_role() {
        let (now, mut sessions) = (Instant::now(), FetchSessionCache::new(10));
        sessions.new_context(request(0, 0, vec![partition(0, 5)]), now, || 9).unwrap();
        for (principal, is_follower) in
            [(Principal::user("other"), false), (Principal::anonymous(), true)]
        {
            let foreign = |epoch| SessionRequest {
                principal: principal.clone(),
                is_follower,
                ..request(9, epoch, vec![partition(0, 99)])
            };
            let used = sessions.new_context(foreign(1), now, || 0);
            assert_eq!(used, Err(ErrorCode::FetchSessionIdNotFound));
            sessions.new_context(foreign(EPOCH_FINAL), now, || 0).unwrap();
        }
        let context = sessions.new_context(request(9, 1, vec![]), now, || 0).unwrap();
        assert_eq!(context.partitions, [partition(0, 5)]);
    }

    #[test]
    fn forgotten_partition_is_not_read_again() {
        let now = Instant::now();
        let mut sessions = FetchSessionCache::new(10);
        sessions
            .new_context(request(0, 0, vec![partition(0, 0), partition(1, 0)]), now, || 9)
            .unwrap();
        let mut second = request(9, 1, vec![]);
        second.forgotten = vec![partition(0, 0).key()];
        let context = sessions.new_context(second, now, || 0).unwrap();
        assert_eq!(context.partitions, [partition(1, 0)]);
        assert_eq!(sessions.sizes(), (1, vec![1]));
    }

    #[test]
    fn oversized_session_is_refused_or_closed() {
        let (now, many) = (Instant::now(), i32::try_from(SESSION_PARTITIONS_MAX).unwrap());
        let partitions =
            |indexes: std::ops::Range<i32>| indexes.map(|it| partition(it, 0)).collect();
        let mut sessions = FetchSessionCache::new(10);
        let context =
            sessions.new_context(request(0, 0, partitions(0..many + 1)), now, || 9).unwrap();
        assert_eq!((context.session_id, context.partitions.len()), (0, SESSION_PARTITIONS_MAX + 1));
        let limit = context.session_limit.unwrap().to_string();
        assert_eq!(limit, "20001 partitions exceed the limit of 20000 per session");

        sessions.new_context(request(0, 0, partitions(0..many)), now, || 9).unwrap();
        let grown = sessions.new_context(request(9, 1, partitions(many..many + 1)), now, || 0);
        assert_eq!(grown, Err(ErrorCode::FetchSessionIdNotFound));
        assert_eq!(sessions.sizes(), (0, vec![]));
    }

    #[test]
    fn wrong_epoch_and_unknown_session_are_rejected() {
        let now = Instant::now();
        let mut sessions = FetchSessionCache::new(10);
        sessions.new_context(request(0, 0, vec![partition(0, 0)]), now, || 9).unwrap();
        let wrong = sessions.new_context(request(9, 2, vec![]), now, || 0);
        assert_eq!(wrong, Err(ErrorCode::InvalidFetchSessionEpoch));
        let unknown = sessions.new_context(request(8, 1, vec![]), now, || 0);
        assert_eq!(unknown, Err(ErrorCode::FetchSessionIdNotFound));
    }

    #[test]
    fn epoch_wraps_around_to_one() {
        let now = Instant::now();
        let mut sessions = FetchSessionCache::new(10);
        sessions.new_context(request(0, 0, vec![partition(0, 0)]), now, || 9).unwrap();
        sessions.sessions.get_mut(&9).unwrap().next_epoch = i32::MAX;
        sessions.new_context(request(9, i32::MAX, vec![]), now, || 0).unwrap();
        assert!(sessions.new_context(request(9, 1, vec![]), now, || 0).is_ok());
    }

    #[test]
    fn incremental_response_omits_unchanged_partitions() {
        let now = Instant::now();
        let mut sessions = FetchSessionCache::new(10);
        sessions.new_context(request(0, 0, vec![partition(0, 0)]), now, || 9).unwrap();
        let key = partition(0, 0).key();
        assert!(
            sessions.update_response(9, &key, offsets(5), false),
            "the first response is included"
        );
        assert!(!sessions.update_response(9, &key, offsets(5), false));
        assert!(sessions.update_response(9, &key, offsets(5), true), "records are included");
        assert!(
            sessions.update_response(9, &key, offsets(6), false),
            "a new high watermark is included"
        );
        assert!(sessions.update_response(9, &key, None, false), "an error is included");
        assert!(
            sessions.update_response(9, &key, offsets(6), false),
            "the end of an error is included"
        );
    }

    #[test]
    fn session_caches_the_high_watermark_sent_to_a_follower() {
        let now = Instant::now();
        let mut sessions = FetchSessionCache::new(10);
        let first = FetchPartition { high_watermark: Offset(3), ..partition(0, 0) };
        sessions
            .new_context(request(0, 0, vec![first.clone(), partition(1, 0)]), now, || 9)
            .unwrap();
        sessions.update_response(9, &first.key(), offsets(5), false);
        sessions.update_response(9, &partition(1, 0).key(), offsets(5), false);
        let context = sessions.new_context(request(9, 1, vec![]), now, || 0).unwrap();
        let known: Vec<_> = context.partitions.iter().map(|params| params.high_watermark).collect();
        assert_eq!(known, [Offset(5), ANY_HIGH_WATERMARK]);
    }

    #[test]
    fn partition_that_returned_records_is_read_last() {
        let now = Instant::now();
        let mut sessions = FetchSessionCache::new(10);
        sessions
            .new_context(request(0, 0, vec![partition(0, 0), partition(1, 0)]), now, || 9)
            .unwrap();
        sessions.update_response(9, &partition(0, 0).key(), offsets(5), true);
        let context = sessions.new_context(request(9, 1, vec![]), now, || 0).unwrap();
        assert_eq!(context.partitions, [partition(1, 0), partition(0, 0)]);
    }

    #[test]
    fn only_an_incremental_fetch_is_known_to_follow_the_previous_request() {
        let (first, mut sessions) = (Instant::now(), FetchSessionCache::new(10));
        let later = first + Duration::from_secs(5);
        let mut sent_after = |id, epoch, now| {
            let request = request(id, epoch, vec![partition(0, 0)]);
            sessions.new_context(request, now, || 9).unwrap().sent_after
        };
        assert_eq!(sent_after(0, 0, first), None);
        assert_eq!(sent_after(9, 1, later), Some(first));
        assert_eq!(sent_after(9, 0, later), None, "it replaces a cancelled fetch");
    }

    #[test]
    fn full_cache_evicts_only_idle_sessions() {
        let now = Instant::now();
        let mut sessions = FetchSessionCache::new(1);
        sessions.new_context(request(0, 0, vec![partition(0, 0)]), now, || 9).unwrap();
        let context =
            sessions.new_context(request(0, 0, vec![partition(0, 0)]), now, || 8).unwrap();
        assert_eq!(context.session_id, 0, "the client continues without a session");
        let later = now + EVICTION_AGE_MIN + Duration::from_millis(1);
        let context =
            sessions.new_context(request(0, 0, vec![partition(0, 0)]), later, || 8).unwrap();
        assert_eq!(context.session_id, 8);
        assert_eq!(sessions.sizes().0, 1);
    }

    #[test]
    fn follower_evicts_consumer_but_not_vice_versa() {
        let now = Instant::now();
        let mut sessions = FetchSessionCache::new(1);
        let follower_request =
            || SessionRequest { is_follower: true, ..request(0, 0, vec![partition(0, 0)]) };
        sessions.new_context(request(0, 0, vec![partition(0, 0)]), now, || 9).unwrap();
        assert_eq!(sessions.new_context(follower_request(), now, || 8).unwrap().session_id, 8);
        let consumer_request = request(0, 0, vec![partition(0, 0)]);
        assert_eq!(sessions.new_context(consumer_request, now, || 7).unwrap().session_id, 0);
        assert_eq!(sessions.new_context(follower_request(), now, || 6).unwrap().session_id, 0);
    }

    #[test]
    fn final_epoch_closes_the_session() {
        let now = Instant::now();
        let mut sessions = FetchSessionCache::new(10);
        sessions.new_context(request(0, 0, vec![partition(0, 0)]), now, || 9).unwrap();
        let context =
            sessions.new_context(request(9, -1, vec![partition(0, 3)]), now, || 0).unwrap();
        assert_eq!((context.session_id, context.incremental), (0, false));
        assert_eq!(sessions.sizes().0, 0);
    }
}
