//! A transactional id in memory: its committed state, and the work in progress on it.
//!
//! An id has at most one transition in flight. Requests that arrive meanwhile wait, and are then
//! decided in order, each against the state that the previous one leaves. They share one write.

use std::time::Duration;

use protocol::{ErrorCode, Timestamp, TransactionalId, bug, limit, sometimes, variation::Limit};

use super::{
    ConnectionId, Effects, Markers, Request, Response, TransactionMetadata, TransactionRecord,
    TransactionState, Write,
    decide::{self, Context, Decision, Settings},
    effects::WriteKind,
    timeout,
};
use crate::{Now, RequestId};

/// How many requests may wait for one id.
pub(super) const WAITING_MAX: Limit = limit!(128, 1..=4);

/// The pause before the coordinator repeats a write of its own that the log refused.
pub(super) const RETRY_BACKOFF: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct Entry {
    /// `None` if the id has no record.
    committed: Option<TransactionMetadata>,
    /// Whether the log has a record of the id that may yet be committed.
    is_writing: bool,
    /// Whether that record commits a transaction.
    is_writing_commit: bool,
    /// In order of arrival, and so of their deadlines.
    waiting: Vec<Waiting>,
    markers: MarkerProgress,
    /// See [`Context::connection`]. A new coordinator does not know it.
    connection: Option<ConnectionId>,
    /// When the ongoing transaction is aborted.
    times_out_at: Duration,
    /// No timer starts a write before this time.
    retry_at: Duration,
}

#[derive(Debug)]
struct Waiting {
    request_id: RequestId,
    request: Request,
    until: Duration,
}

/// The progress of a prepared transaction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum MarkerProgress {
    #[default]
    NotSent,
    Sending,
    Written,
}

/// The next write, while it is being decided.
#[derive(Default)]
struct Draft {
    /// The end of the prepared transaction. The next transaction can begin in the same write.
    completed: Option<TransactionMetadata>,
    changed: Option<TransactionMetadata>,
    is_timeout: bool,
    responses: Vec<(RequestId, Response)>,
}

impl Entry {
    /// An entry for an id's stored state.
    pub(super) fn load(stored: Option<TransactionMetadata>, settings: &Settings, now: Now) -> Self {
        let mut entry = Self::default();
        entry.replay(stored, settings, now);
        if bug!(LoadSkipsPreparedTransactions) && entry.is_prepared() {
            entry.markers = MarkerProgress::Sending;
        }
        entry
    }

    /// An entry for an idle id whose tombstone is being written.
    pub(super) fn expiring(stored: TransactionMetadata) -> Self {
        Self { committed: Some(stored), is_writing: true, ..Self::default() }
    }

    pub(super) fn committed(&self) -> Option<&TransactionMetadata> {
        self.committed.as_ref()
    }

    pub(super) fn state(&self) -> Option<TransactionState> {
        self.committed.as_ref().map(|committed| committed.state)
    }

    /// The start of the transaction, while it is ongoing or waits for its markers.
    pub(super) fn open_since(&self) -> Option<Timestamp> {
        let committed = self.committed.as_ref()?;
        let is_open = committed.state == TransactionState::Ongoing || committed.state.is_prepared();
        is_open.then_some(committed.started_at)
    }

    fn is_prepared(&self) -> bool {
        self.state().is_some_and(TransactionState::is_prepared)
    }

    /// Whether a commit is decided, or may yet be, and some partition may lack its marker.
    pub(super) fn has_commit_in_flight(&self) -> bool {
        let is_prepared = self.state() == Some(TransactionState::PrepareCommit);
        self.is_writing_commit || (is_prepared && self.markers != MarkerProgress::Written)
    }

    /// Whether the stored record says all there is to know about the id.
    pub(super) fn is_idle(&self) -> bool {
        !self.is_writing
            && self.waiting.is_empty()
            && !self.state().is_some_and(TransactionState::is_open)
    }

    /// When [`Self::advance`] has work, unless something else happens first.
    pub(super) fn deadline(&self) -> Option<Duration> {
        let own_work = match (self.state(), self.markers) {
            _ if self.is_writing => None,
            (Some(TransactionState::Ongoing), _) => Some(self.times_out_at.max(self.retry_at)),
            (_, MarkerProgress::Sending) if self.is_prepared() => None,
            _ => Some(self.retry_at),
        };
        own_work.into_iter().chain(self.waiting.first().map(|first| first.until)).min()
    }

    pub(super) fn handle(
        &mut self,
        id: &TransactionalId,
        request_id: RequestId,
        request: Request,
        settings: &Settings,
        now: Now,
    ) -> Effects {
        if self.committed().is_some_and(|committed| decide::is_included(committed, &request)) {
            return Effects::respond(request_id, Response::INCLUDED);
        }
        let mut until = now.elapsed;
        if self.waiting.len() < WAITING_MAX.get() && decide::may_wait(&request, self.connection) {
            until += settings.config.transition_wait_max;
        }
        self.waiting.push(Waiting { request_id, request, until });
        self.advance(id, settings, now)
    }

    /// Does all the work that is possible now.
    pub(super) fn advance(
        &mut self,
        id: &TransactionalId,
        settings: &Settings,
        now: Now,
    ) -> Effects {
        let mut effects = Effects::default();
        if !self.is_writing {
            effects.markers = self.start_markers(id);
            let aborted = timeout::abort(self.committed(), self.times_out_at, settings, now);
            let mut draft = Draft {
                completed: self.decide_completion(now),
                is_timeout: aborted.is_some(),
                changed: aborted,
                responses: Vec::new(),
            };
            effects.responses = self.decide_waiting(id, &mut draft, settings, now);
            self.start_write(id, draft, &mut effects, settings, now);
        }
        let late = self.waiting.extract_if(.., |waiting| waiting.until <= now.elapsed);
        let busy = Response::Error(ErrorCode::ConcurrentTransactions);
        effects.responses.extend(late.map(|waiting| (waiting.request_id, busy.clone())));
        effects
    }

    fn start_markers(&mut self, id: &TransactionalId) -> Option<Markers> {
        let prepared = self.committed.as_ref().filter(|committed| committed.state.is_prepared())?;
        if self.markers != MarkerProgress::NotSent {
            return None;
        }
        if prepared.partitions.is_empty() {
            self.markers = MarkerProgress::Written;
            return None;
        }
        self.markers = MarkerProgress::Sending;
        Some(Markers::new(id, prepared))
    }

    /// Completes the prepared transaction, once its markers are written.
    fn decide_completion(&self, now: Now) -> Option<TransactionMetadata> {
        let prepared = self.committed.as_ref().filter(|committed| committed.state.is_prepared())?;
        (self.markers == MarkerProgress::Written).then(|| prepared.completed(now.timestamp))
    }

    /// Adds the waiting requests to the draft. Returns the responses that need no write.
    fn decide_waiting(
        &mut self,
        id: &TransactionalId,
        draft: &mut Draft,
        settings: &Settings,
        now: Now,
    ) -> Vec<(RequestId, Response)> {
        let mut immediate = Vec::new();
        for waiting in std::mem::take(&mut self.waiting) {
            let current = [&draft.changed, &draft.completed, &self.committed];
            let current = current.into_iter().find_map(Option::as_ref);
            let was_open = current.is_some_and(|current| current.state.is_open());
            let context = Context {
                settings,
                id,
                connection: self.connection,
                is_held: settings.is_held(now),
                now: now.timestamp,
            };
            let response = match decide::decide(current, &waiting.request, context) {
                Decision::Retry(response) => {
                    immediate.push((waiting.request_id, response));
                    continue;
                }
                Decision::Wait => {
                    self.waiting.push(waiting);
                    continue;
                }
                Decision::Fence(aborted) => {
                    sometimes!("InitProducerId aborts an ongoing transaction");
                    draft.changed = Some(aborted);
                    self.waiting.push(waiting);
                    continue;
                }
                Decision::Confirm(response) => response,
                Decision::Change(next, response) => {
                    draft.changed = Some(next);
                    response
                }
            };
            if let Request::AddPartitions { connection, .. } = waiting.request
                && response == Response::INCLUDED
            {
                self.connection = connection.max(self.connection.filter(|_| was_open));
            }
            draft.responses.push((waiting.request_id, response));
        }
        immediate
    }

    fn start_write(
        &mut self,
        id: &TransactionalId,
        Draft { completed, changed, is_timeout, mut responses }: Draft,
        effects: &mut Effects,
        settings: &Settings,
        now: Now,
    ) {
        match &changed {
            Some(next) if next.state.is_prepared() && bug!(MarkersBeforePrepareCommitted) => {
                self.markers = MarkerProgress::Sending;
                effects.markers = Some(Markers::new(id, next));
            }
            Some(next)
                if next.state == TransactionState::Ongoing
                    && bug!(AddPartitionsAckBeforeCommit) =>
            {
                self.replay(changed.clone(), settings, now);
                effects.responses.append(&mut responses);
            }
            _ => {}
        }
        self.is_writing_commit =
            changed.as_ref().is_some_and(|next| next.state == TransactionState::PrepareCommit);

        let record = |metadata| TransactionRecord { id: id.clone(), metadata };
        let records: Vec<_> = completed.into_iter().chain(changed).map(Some).map(record).collect();
        if !records.is_empty() {
            self.is_writing = true;
            let kind = if is_timeout { WriteKind::Timeout } else { WriteKind::Transition };
            effects.write = Some(Write::new(kind, records, responses));
        } else if !responses.is_empty() {
            let records = vec![record(self.committed.clone())];
            effects.write = Some(Write::new(WriteKind::Confirmation, records, responses));
        }
    }

    /// Applies a committed record. This is the only way in which the id's state changes.
    pub(super) fn replay(
        &mut self,
        metadata: Option<TransactionMetadata>,
        settings: &Settings,
        now: Now,
    ) {
        let was_ongoing = self.state() == Some(TransactionState::Ongoing);
        self.committed = metadata;
        self.is_writing = false;
        self.is_writing_commit = false;
        self.retry_at = Duration::ZERO;
        if !self.is_prepared() {
            self.markers = MarkerProgress::NotSent;
        }
        if let Some(begun) = &self.committed
            && begun.state == TransactionState::Ongoing
            && !was_ongoing
        {
            // The start may come from another broker's clock. From here on the monotonic clock
            // counts, so a clock that is behind adds at most one more timeout.
            let age_ms = now.expiry_time.0.saturating_sub(begun.started_at.0).max(0);
            self.times_out_at = timeout::deadline(begun, age_ms, settings, now);
        }
    }

    /// The log refused the write in flight. Returns the waiting requests, which would fare no
    /// better.
    pub(super) fn write_refused(&mut self, now: Now) -> Vec<RequestId> {
        self.is_writing = false;
        self.is_writing_commit = false;
        self.retry_at = now.elapsed + RETRY_BACKOFF;
        self.take_waiting()
    }

    pub(super) fn markers_written(&mut self) {
        if self.markers == MarkerProgress::Sending {
            self.markers = MarkerProgress::Written;
        }
    }

    pub(super) fn take_waiting(&mut self) -> Vec<RequestId> {
        self.waiting.drain(..).map(|waiting| waiting.request_id).collect()
    }
}
