//! The Raft log and vote, persisted in the store.
//!
//! Both are synced before they are acknowledged: losing a vote could elect two leaders in one term,
//! and losing an entry could lose committed data. Writes that only save work are buffered. The
//! commit index is learned again from the next leader, and a lost purge only leaves unneeded
//! entries. The store has a single write-ahead log, so a purge is never durable before the snapshot
//! that covers it.
//!
//! Writes go through the [`Writer`], and are awaited only where openraft requires durability on
//! return. Entries that are not written yet are read from the in-memory tail.

use std::{
    collections::VecDeque,
    fmt::Debug,
    io,
    ops::{Bound, Range, RangeBounds},
    sync::Arc,
};

use bytes::Bytes;
use openraft::{
    OptionalSend, RaftLogReader,
    storage::{IOFlushed, LogState, RaftLogStorage},
};
use protocol::{BrokerId, DecodeError, Stored, bug, limit, sync::Mutex, variation::Limit};
use store::{Batch, Durability, Order, Store};
use tokio::sync::Notify;

use super::{
    fault_handler::FaultHandler,
    latency::Latencies,
    stored::{Ballot, Position, StoredPosition, StoredVote, decode_entry, encode_entry},
    type_config::{Entry, LogId, Payload, TypeConfig, Vote},
    writer::{Write, Writer},
};
use crate::{Error, HardState, Milestone, Observer, blocking, keys};

/// The limits on the number and the approximate size of entries in one message to a follower.
const ENTRIES_PER_MESSAGE_MAX: Limit<u64> = limit!(256, 1..=8);
const BYTES_PER_MESSAGE_MAX: Limit = limit!(1 << 20, 64..=2048);
/// How many written entries stay in the tail, so that replication and the state machine rarely read the store.
const WRITTEN_ENTRIES_CACHED: Limit = limit!(16, 1..=2);

/// The log as openraft sees it, which is ahead of the store by the writes in the queue.
#[derive(Debug, Default)]
struct State {
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    last: Option<LogId>,
    /// The last entries, without a gap. All earlier ones are in the store.
    tail: VecDeque<Entry>,
    /// The index after the last entry that is durable.
    durable_end: u64,
    /// Notified when `durable_end` advances.
    durable: Arc<Notify>,
    /// The last commit index reported to the observer.
    reported_committed: Option<u64>,
    truncations: u64,
}

impl State {
    /// Splits a range of indexes into those to read from the store, and the entries that follow them in the tail.
    fn split(&self, indexes: &Range<u64>) -> (Range<u64>, Vec<Entry>) {
        let start = indexes.start.max(index_after(self.purged));
        let tail_start = self.tail.front().map(|entry| entry.log_id.index);
        let stored_end = tail_start.unwrap_or_else(|| index_after(self.last));
        let cached = self.tail.iter().filter(|entry| indexes.contains(&entry.log_id.index));
        (start..indexes.end.min(stored_end), cached.cloned().collect())
    }

    fn written_up_to(&mut self, index: u64) {
        let written = self.tail.partition_point(|entry| entry.log_id.index <= index);
        self.tail.drain(..written.saturating_sub(WRITTEN_ENTRIES_CACHED.get()));
        self.durable_end = self.durable_end.max(index + 1);
        self.durable.notify_waiters();
    }

    /// Reports the last entry that is both committed and locally durable. The commit index may be
    /// ahead of this node's disk.
    fn report_committed(&mut self, observer: &dyn Observer, node: BrokerId) {
        let end = index_after(self.committed).min(self.durable_end);
        if let Some(index) = end.checked_sub(1).filter(|last| Some(*last) > self.reported_committed)
        {
            self.reported_committed = Some(index);
            observer.reached(node, Milestone::Committed, index);
        }
    }
}

fn index_after(id: Option<LogId>) -> u64 {
    id.map_or(0, |id| id.index + 1)
}

/// A view of the log's end that does not keep the store open.
#[derive(Debug)]
pub(crate) struct LogEnd(Arc<Mutex<State>>);

impl LogEnd {
    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.0.lock().last
    }

    /// Waits until an entry of the log is durable.
    pub(crate) async fn wait_for_durable(&self, index: u64) {
        let durable = Arc::clone(&self.0.lock().durable);
        loop {
            let moved = durable.notified();
            let State { durable_end, last, .. } = *self.0.lock();
            if !(durable_end..index_after(last)).contains(&index) {
                return;
            }
            moved.await;
        }
    }
}

/// The log and the vote. Clones share them.
#[derive(Clone, Debug)]
pub(crate) struct LogStore {
    store: Arc<dyn Store>,
    writer: Arc<Writer>,
    state: Arc<Mutex<State>>,
    node: BrokerId,
    observer: Arc<dyn Observer>,
}

impl LogStore {
    /// Loads the log state and the vote from the store. Blocks.
    ///
    /// # Errors
    /// A store error, or a vote or last entry that cannot be decoded.
    pub(crate) fn open(
        store: Arc<dyn Store>,
        node: BrokerId,
        observer: Arc<dyn Observer>,
        latencies: Arc<Mutex<Latencies>>,
        fault_handler: Arc<FaultHandler>,
    ) -> Result<Self, Error> {
        let writer = Writer::new(store.clone(), latencies, fault_handler);
        let this = Self { store, writer, state: Arc::default(), node, observer };
        let vote: Option<StoredVote> = this.value(keys::VOTE, "vote")?;
        let vote = vote.map(|stored| Vote::from(stored.ballot));
        let (committed, purged) = (this.position(keys::COMMITTED)?, this.position(keys::PURGED)?);
        let last = this.last()?.or(purged);
        *this.state.lock() = State {
            vote,
            committed,
            purged,
            last,
            durable_end: index_after(last),
            ..State::default()
        };
        let hard_states = [vote.as_ref().map(vote_state), last.map(log_end_state)];
        let hard_states: Vec<HardState> = hard_states.into_iter().flatten().collect();
        this.observer.remembered(node, &hard_states);
        Ok(this)
    }

    /// Reads the entries in this range that are in the log.
    ///
    /// # Errors
    /// A store error, an entry that cannot be decoded, or a gap in the log.
    async fn entries(&self, indexes: Range<u64>) -> Result<Vec<Entry>, Error> {
        let (stored, cached) = self.state.lock().split(&indexes);
        if stored.is_empty() {
            return Ok(cached);
        }
        let this = self.clone();
        let mut entries = blocking::run(move || this.read(&keys::log_range(stored))).await?;
        entries.extend(cached);
        Ok(entries)
    }

    /// All stored entries from an index on. Blocks.
    ///
    /// # Errors
    /// A store error, an entry that cannot be decoded, or a gap in the log.
    pub(crate) fn entries_from(&self, index: u64) -> Result<Vec<Entry>, Error> {
        self.read(&keys::log_from(index))
    }

    fn read(&self, keys: &Range<Vec<u8>>) -> Result<Vec<Entry>, Error> {
        let found = self.store.scan(keys::borrowed(keys), Order::Ascending, usize::MAX)?;
        let mut entries: Vec<Entry> = Vec::with_capacity(found.len());
        for (key, value) in found {
            let index = keys::log_index(&key);
            if let Some(before) = entries.last()
                && before.log_id.index + 1 != index
            {
                return Err(Error::Hole { index: before.log_id.index + 1 });
            }
            entries.push(decode(index, value)?);
        }
        Ok(entries)
    }

    fn last(&self) -> Result<Option<LogId>, Error> {
        let keys = keys::log_from(0);
        let found = self.store.scan(keys::borrowed(&keys), Order::Descending, 1)?;
        let Some((key, value)) = found.into_iter().next() else { return Ok(None) };
        Ok(Some(decode(keys::log_index(&key), value)?.log_id))
    }

    pub(crate) fn has_voted(&self) -> bool {
        self.state.lock().vote.is_some()
    }

    pub(crate) fn committed(&self) -> Option<LogId> {
        self.state.lock().committed
    }

    pub(crate) fn end(&self) -> LogEnd {
        LogEnd(Arc::clone(&self.state))
    }

    /// Waits for the writes in the queue.
    #[cfg(test)]
    pub(crate) async fn flush(&self) -> Result<(), Error> {
        self.writer.write(self.write(Batch::new(), Durability::Buffered, None)).await
    }

    fn position(&self, key: &[u8]) -> Result<Option<LogId>, Error> {
        let stored: Option<StoredPosition> = self.value(key, "position in the raft log")?;
        Ok(stored.map(|stored| stored.position.into()))
    }

    fn value<T: Stored>(&self, key: &[u8], what: &'static str) -> Result<Option<T>, Error> {
        let Some(bytes) = self.store.get(key)? else { return Ok(None) };
        T::from_bytes(Bytes::from(bytes)).map(Some).map_err(|source| Error::Value { what, source })
    }

    /// Builds a write that reports `hard_state` to the observer once it has succeeded.
    fn write(&self, batch: Batch, durability: Durability, hard_state: Option<HardState>) -> Write {
        let (observer, node) = (Arc::clone(&self.observer), self.node);
        let on_written = Box::new(move || {
            hard_state
                .into_iter()
                .for_each(|hard_state| observer.hard_state_synced(node, hard_state))
        });
        Write { batch, durability, on_written }
    }
}

/// The approximate size of an entry in a message.
fn size(entry: &Entry) -> usize {
    match &entry.payload {
        Payload::Normal(proposal) => proposal.batch.records.iter().map(Bytes::len).sum(),
        Payload::Blank | Payload::Membership(_) => 0,
    }
}

pub(super) fn decode(index: u64, value: Vec<u8>) -> Result<Entry, Error> {
    let entry =
        decode_entry(Bytes::from(value)).map_err(|source| Error::Entry { index, source })?;
    if entry.log_id.index != index {
        let source = DecodeError::Invalid("the entry's index does not match its key");
        return Err(Error::Entry { index, source });
    }
    Ok(entry)
}

fn vote_state(vote: &Vote) -> HardState {
    let Ballot { term, voter, committed } = vote.into();
    HardState::Vote { term, candidate: voter.node_id, is_elected: committed }
}

fn log_end_state(id: LogId) -> HardState {
    let Position { term, index } = id.into();
    HardState::LogEnd { term, end: index + 1 }
}

fn position(id: LogId) -> Bytes {
    StoredPosition { position: id.into() }.to_bytes()
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<R: RangeBounds<u64> + Clone + Debug + OptionalSend>(
        &mut self,
        range: R,
    ) -> Result<Vec<Entry>, io::Error> {
        let start = match range.start_bound() {
            Bound::Included(index) => *index,
            Bound::Excluded(index) => index + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(index) => index + 1,
            Bound::Excluded(index) => *index,
            Bound::Unbounded => u64::MAX,
        };
        Ok(self.entries(start..end).await?)
    }

    async fn limited_get_log_entries(
        &mut self,
        start: u64,
        end: u64,
    ) -> Result<Vec<Entry>, io::Error> {
        let truncations = self.state.lock().truncations;
        let mut entries =
            self.entries(start..end.min(start + ENTRIES_PER_MESSAGE_MAX.get())).await?;
        if self.state.lock().truncations != truncations {
            // The caller has lost leadership, and must not send the next leader's entries under its
            // own vote.
            return Ok(Vec::new());
        }
        let mut bytes = 0;
        let fitting = entries.iter().take_while(|entry| {
            bytes += size(entry);
            bytes <= BYTES_PER_MESSAGE_MAX.get()
        });
        entries.truncate(fitting.count().max(1));
        Ok(entries)
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.state.lock().vote)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = Self;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let State { purged, last, .. } = *self.state.lock();
        Ok(LogState { last_purged_log_id: purged, last_log_id: last })
    }

    async fn get_log_reader(&mut self) -> Self {
        self.clone()
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let mut batch = Batch::new();
        batch.put(keys::VOTE, StoredVote { ballot: vote.into() }.to_bytes());
        let durability =
            if bug!(VoteBeforeSync) { Durability::Buffered } else { Durability::Synced };
        self.writer.write(self.write(batch, durability, Some(vote_state(vote)))).await?;
        self.state.lock().vote = Some(*vote);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        let mut batch = Batch::new();
        match committed {
            Some(id) => batch.put(keys::COMMITTED, position(id)),
            None => batch.delete(keys::COMMITTED),
        };
        self.writer.submit(self.write(batch, Durability::Buffered, None), drop).await;
        let mut state = self.state.lock();
        state.committed = committed;
        state.report_committed(&*self.observer, self.node);
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.committed())
    }

    async fn append<I>(
        &mut self,
        entries: I,
        flushed: IOFlushed<TypeConfig>,
    ) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let (mut batch, mut last) = (Batch::new(), None);
        {
            let mut state = self.state.lock();
            for entry in entries {
                batch.put(keys::log(entry.log_id.index), encode_entry(&entry));
                last = Some(entry.log_id);
                if let Payload::Membership(membership) = &entry.payload {
                    let voters: Vec<_> = membership.voter_ids().map(|key| key.node_id).collect();
                    self.observer.voters_appended(self.node, entry.log_id.index, &voters);
                }
                state.tail.push_back(entry);
            }
            state.last = last.or(state.last);
        }
        let durability =
            if bug!(AppendAckBeforeSync) { Durability::Buffered } else { Durability::Synced };
        let (state, observer, node) = (self.state.clone(), self.observer.clone(), self.node);
        let done = move |written: Result<(), Error>| {
            if let (Ok(()), Some(last)) = (&written, last) {
                let mut state = state.lock();
                state.written_up_to(last.index);
                state.report_committed(&*observer, node);
            }
            flushed.io_completed(written.map_err(Into::into));
        };
        self.writer.submit(self.write(batch, durability, last.map(log_end_state)), done).await;
        Ok(())
    }

    /// Synced, because a truncated entry that reappeared after a crash would be mistaken for one of
    /// the current leader's.
    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let removed = keys::log_from(index_after(last));
        let mut batch = Batch::new();
        batch.delete_range(removed.start, removed.end);
        {
            let mut state = self.state.lock();
            state.tail.retain(|entry| entry.log_id.index < index_after(last));
            if index_after(last) < index_after(state.last) {
                state.last = last.max(state.purged);
            }
            state.truncations += 1;
        }
        let end = last.map_or(HardState::LogEnd { term: 0, end: 0 }, log_end_state);
        self.writer.write(self.write(batch, Durability::Synced, Some(end))).await?;
        let mut state = self.state.lock();
        state.durable_end = index_after(state.last);
        Ok(())
    }

    /// Uses one batch, so that the purge marker and the start of the log always agree.
    async fn purge(&mut self, upto: LogId) -> Result<(), io::Error> {
        let removed = keys::log_range(0..upto.index + 1);
        let mut batch = Batch::new();
        batch.put(keys::PURGED, position(upto));
        batch.delete_range(removed.start, removed.end);
        {
            let mut state = self.state.lock();
            state.tail.retain(|entry| entry.log_id.index > upto.index);
            state.purged = Some(upto);
            // The snapshot has made these entries durable.
            state.written_up_to(upto.index);
            if index_after(state.last) <= upto.index + 1 {
                state.last = Some(upto);
            }
        }
        self.writer.submit(self.write(batch, Durability::Buffered, None), drop).await;
        self.observer.reached(self.node, Milestone::Purged, upto.index);
        Ok(())
    }
}
