//! The transactional ids of one `__transaction_state` partition.
//!
//! Memory holds only the ids with an open transaction, a write in flight or a waiting request. An
//! idle id is read from the stored records when a request names it.

mod expiration;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use protocol::{ErrorCode, Timestamp, TransactionProtocol, TransactionalId, sometimes};

use super::{
    Effects, Outcome, Request, Response, StoredTransactions, TransactionConfig,
    TransactionMetadata, TransactionRecord, TransactionState, Write, decide::Settings,
    effects::WriteKind, entry::Entry,
};
use crate::{Now, RequestId};
use expiration::Expiration;

/// How many ids of one partition may be in memory. Requests for further ids get
/// CONCURRENT_TRANSACTIONS until transactions end or time out.
pub(super) const ENTRIES_MAX: usize = 100_000;

/// The size limit of a write, and so of a transaction, whatever the log would accept.
const BATCH_BYTES_MAX: usize = 1 << 20;

/// The transaction coordinator of one partition, for one leader epoch.
#[derive(Debug)]
pub struct Transactions<S> {
    stored: S,
    settings: Settings,
    entries: BTreeMap<TransactionalId, Entry>,
    /// The deadline of each entry that has one.
    deadlines: BTreeSet<(Duration, TransactionalId)>,
    expiration: Expiration,
}

/// The numbers of open transactions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenCounts {
    /// Those without an outcome.
    pub ongoing: u64,
    /// Those that wait for their markers.
    pub prepared: u64,
}

impl<S: StoredTransactions> Transactions<S> {
    /// Loads the open transactions. `stored` must hold every record of earlier coordinators. The
    /// first timers send the markers of the prepared transactions again.
    ///
    /// # Errors
    /// A read failed.
    pub fn load(config: TransactionConfig, stored: S, now: Now) -> Result<Self, S::Error> {
        let open: Vec<_> = stored.open(None).collect::<Result<_, _>>()?;
        let protocol = TransactionProtocol::V1;
        let mut loaded = Self {
            stored,
            settings: Settings {
                config,
                protocol,
                batch_bytes_max: BATCH_BYTES_MAX,
                held_until: Duration::ZERO,
            },
            entries: BTreeMap::new(),
            deadlines: BTreeSet::new(),
            expiration: Expiration::new(&config, now),
        };
        for (id, metadata) in open {
            sometimes!(
                "a coordinator loads a transaction in Ongoing",
                metadata.state == TransactionState::Ongoing
            );
            sometimes!(
                "a coordinator loads a transaction in PrepareCommit",
                metadata.state == TransactionState::PrepareCommit
            );
            sometimes!(
                "a coordinator loads a transaction in PrepareAbort",
                metadata.state == TransactionState::PrepareAbort
            );
            loaded.put(id, Entry::load(Some(metadata), &loaded.settings, now));
        }
        Ok(loaded)
    }

    /// Sets the protocol of the coordinator's own aborts, which follows `transaction.version`, and
    /// the size of the largest batch that the log accepts.
    pub fn configure(&mut self, protocol: TransactionProtocol, batch_bytes_max: usize) {
        self.settings.protocol = protocol;
        self.settings.batch_bytes_max = batch_bytes_max.min(BATCH_BYTES_MAX);
    }

    /// Refuses new commits for `length`, in place of any earlier hold. Zero ends a hold.
    pub fn hold_commits(&mut self, length: Duration, now: Now) {
        self.settings.held_until = now.elapsed + length;
    }

    /// During a hold, the number of earlier commits that are still being written, or whose markers
    /// are not all acknowledged. It can only fall. `None` without a hold.
    pub fn commits_in_flight(&self, now: Now) -> Option<usize> {
        let in_flight = self.entries.values().filter(|entry| entry.has_commit_in_flight());
        self.settings.is_held(now).then(|| in_flight.count())
    }

    /// The stored records.
    pub fn stored(&self) -> &S {
        &self.stored
    }

    /// Handles a request. It gets exactly one response, in these effects or in later ones.
    ///
    /// # Errors
    /// A read failed.
    pub fn handle(
        &mut self,
        request_id: RequestId,
        id: TransactionalId,
        request: Request,
        now: Now,
    ) -> Result<Effects, S::Error> {
        if let Err(error) = self.admit(&id, &request) {
            return Ok(Effects::respond(request_id, Response::Error(error)));
        }
        let mut entry = match self.take(&id) {
            Some(entry) => entry,
            None => Entry::load(self.stored.get(&id)?, &self.settings, now),
        };
        let effects = entry.handle(&id, request_id, request, &self.settings, now);
        self.put(id, entry);
        Ok(effects)
    }

    /// The checks that do not depend on the id's state.
    fn admit(&self, id: &TransactionalId, request: &Request) -> Result<(), ErrorCode> {
        if !TransactionRecord::is_valid_id(id) {
            return Err(ErrorCode::InvalidRequest);
        }
        if let Request::InitProducerId { timeout_ms, .. } = *request {
            let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
            if timeout.is_zero() || timeout > self.settings.config.timeout_max {
                return Err(ErrorCode::InvalidTransactionTimeout);
            }
        }
        if self.entries.len() >= ENTRIES_MAX && !self.entries.contains_key(id) {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        Ok(())
    }

    /// The committed state of a valid id.
    ///
    /// # Errors
    /// A read failed.
    pub fn get(&self, id: &TransactionalId) -> Result<Option<TransactionMetadata>, S::Error> {
        match self.entries.get(id) {
            Some(entry) => Ok(entry.committed().cloned()),
            None => self.stored.get(id),
        }
    }

    /// Counts the open transactions.
    pub fn open_counts(&self) -> OpenCounts {
        let mut counts = OpenCounts::default();
        for state in self.entries.values().filter_map(Entry::state) {
            counts.ongoing += u64::from(state == TransactionState::Ongoing);
            counts.prepared += u64::from(state.is_prepared());
        }
        counts
    }

    /// The start of the oldest open transaction.
    pub fn oldest_open(&self) -> Option<Timestamp> {
        self.entries.values().filter_map(Entry::open_since).min()
    }

    /// All partitions have acknowledged the id's markers.
    pub fn markers_written(&mut self, id: &TransactionalId, now: Now) -> Effects {
        self.update(id, |entry, settings| {
            entry.markers_written();
            entry.advance(id, settings, now)
        })
    }

    /// The write is committed, and in the stored records.
    pub fn committed(&mut self, write: Write, now: Now) -> Effects {
        let Write { kind, records, mut responses, .. } = write;
        let mut effects = Effects::default();
        match (kind, records.last()) {
            (WriteKind::Transition | WriteKind::Timeout, Some(last)) => {
                let (id, ended) = (last.id.clone(), outcome(kind, last));
                effects = self.update(&id, |entry, settings| {
                    for record in records {
                        entry.replay(record.metadata, settings, now);
                    }
                    entry.advance(&id, settings, now)
                });
                effects.ended = ended.map(|outcome| (id, outcome));
            }
            // The timers decide the requests that have waited, one id at a time.
            (WriteKind::Expiration, _) => {
                for TransactionRecord { id, metadata } in records {
                    self.update(&id, |entry, settings| entry.replay(metadata, settings, now));
                }
                self.expiration.write_committed(now);
            }
            _ => {}
        }
        responses.append(&mut effects.responses);
        Effects { responses, ..effects }
    }

    /// The log refused the write, so it has no effect.
    pub fn refused(&mut self, write: Write, error: ErrorCode, now: Now) -> Effects {
        let mut failed: Vec<_> = write.responses.into_iter().map(|(id, _)| id).collect();
        if write.kind != WriteKind::Confirmation {
            for record in &write.records {
                failed.extend(self.update(&record.id, |entry, _| entry.write_refused(now)));
            }
        }
        if write.kind == WriteKind::Expiration {
            self.expiration = Expiration::new(&self.settings.config, now);
        }
        Effects { responses: errors(failed, append_error(error)), ..Effects::default() }
    }

    /// The write was not committed in time. It may still be, so its ids stay blocked, and the write
    /// comes back without records to wait for that.
    pub fn timed_out(&mut self, mut write: Write) -> Effects {
        let failed = write.responses.drain(..).map(|(id, _)| id);
        let responses = errors(failed, ErrorCode::CoordinatorNotAvailable);
        write.is_appended = true;
        let write = (write.kind != WriteKind::Confirmation).then_some(write);
        sometimes!("a transaction coordinator's write times out");
        Effects { responses, write, ..Effects::default() }
    }

    /// When to call [`Self::fire_timer`], on the scale of [`Now::elapsed`].
    pub fn deadline(&self) -> Duration {
        let first = self.deadlines.first().map_or(Duration::MAX, |(deadline, _)| *deadline);
        first.min(self.expiration.deadline())
    }

    /// Fires one timer that is due: that of an id, or one page of the search for expired ids.
    ///
    /// # Errors
    /// A read failed.
    pub fn fire_timer(&mut self, now: Now) -> Result<Effects, S::Error> {
        match self.deadlines.first().cloned() {
            Some((deadline, id)) if deadline <= now.elapsed => {
                Ok(self.update(&id, |entry, settings| entry.advance(&id, settings, now)))
            }
            _ if self.expiration.deadline() <= now.elapsed => self.expire_page(now),
            _ => Ok(Effects::default()),
        }
    }

    /// Gives up the partition. Returns the responses for all requests that still wait.
    pub fn resign(self, pending: impl Iterator<Item = Write>) -> Vec<(RequestId, Response)> {
        let writing = pending.flat_map(|write| write.responses).map(|(id, _)| id);
        let waiting = self.entries.into_values().flat_map(|mut entry| entry.take_waiting());
        errors(writing.chain(waiting), ErrorCode::NotCoordinator)
    }

    /// Changes an entry, if the id has one.
    fn update<R: Default>(
        &mut self,
        id: &TransactionalId,
        change: impl FnOnce(&mut Entry, &Settings) -> R,
    ) -> R {
        let Some(mut entry) = self.take(id) else { return R::default() };
        let result = change(&mut entry, &self.settings);
        self.put(id.clone(), entry);
        result
    }

    fn take(&mut self, id: &TransactionalId) -> Option<Entry> {
        let (id, entry) = self.entries.remove_entry(id)?;
        if let Some(deadline) = entry.deadline() {
            self.deadlines.remove(&(deadline, id));
        }
        Some(entry)
    }

    /// Keeps an entry, unless it is idle.
    fn put(&mut self, id: TransactionalId, entry: Entry) {
        if entry.is_idle() {
            return;
        }
        if let Some(deadline) = entry.deadline() {
            self.deadlines.insert((deadline, id.clone()));
        }
        self.entries.insert(id, entry);
    }

    #[cfg(test)]
    pub(super) fn ids_in_memory(&self) -> usize {
        self.entries.len()
    }
}

/// The outcome that a write's last record gives to a transaction, if any.
fn outcome(kind: WriteKind, last: &TransactionRecord) -> Option<Outcome> {
    match last.metadata.as_ref()?.state {
        TransactionState::PrepareCommit => Some(Outcome::Committed),
        TransactionState::PrepareAbort if kind == WriteKind::Timeout => Some(Outcome::TimedOut),
        TransactionState::PrepareAbort => Some(Outcome::Aborted),
        _ => None,
    }
}

/// The client's error for an error of the log.
fn append_error(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => ErrorCode::UnknownServerError,
        _ => ErrorCode::CoordinatorNotAvailable,
    }
}

fn errors(
    requests: impl IntoIterator<Item = RequestId>,
    error: ErrorCode,
) -> Vec<(RequestId, Response)> {
    requests.into_iter().map(|request_id| (request_id, Response::Error(error))).collect()
}
