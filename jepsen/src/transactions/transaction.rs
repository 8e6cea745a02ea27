//! One transaction of a history, and the violations that a late EndTxn explains.
//!
//! A late EndTxn splits a transaction in two. It decides the part that was sent before it arrived.
//! The coordinator takes the rest for a new transaction, which the producer's own EndTxn or the
//! timeout decides.

use std::collections::BTreeMap;

use super::history::{EventIndex, Group, Outcome, Protocol, TransactionNumber};
use crate::op::{Key, Offset, Process};

pub(super) struct Transaction<'h> {
    pub number: TransactionNumber,
    pub process: Process,
    pub transactional_id: &'h str,
    pub protocol: Protocol,
    pub begin: EventIndex,
    /// The first request to commit.
    pub commit_request: Option<EventIndex>,
    pub end: Option<(EventIndex, Outcome)>,
    /// Its sends in order, as indexes into the writes of the history.
    pub writes: Vec<usize>,
    /// The offsets that it sent, in order. A commit applies the last of each list.
    pub offsets: BTreeMap<(Group, Key), Vec<(EventIndex, Offset)>>,
    /// The first read of any of its values.
    pub first_read: Option<EventIndex>,
    pub late_commit: Option<EventIndex>,
    pub late_abort: Option<EventIndex>,
}

impl Transaction<'_> {
    pub(super) fn outcome(&self) -> Option<Outcome> {
        self.end.map(|(_, outcome)| outcome)
    }

    /// The events that began and ended it.
    pub(super) fn lifecycle(&self) -> impl Iterator<Item = EventIndex> + use<> {
        [Some(self.begin), self.commit_request, self.end.map(|(event, _)| event)]
            .into_iter()
            .flatten()
    }

    /// Whether the producer's requests allow a commit.
    pub(super) fn may_commit(&self) -> bool {
        self.commit_request.is_some() && self.outcome() != Some(Outcome::Aborted)
    }

    /// Whether it committed: the producer was told so, or a read settled its unknown outcome.
    pub(super) fn committed(&self) -> bool {
        self.outcome() == Some(Outcome::Committed)
            || (self.may_commit() && self.first_read.is_some())
    }

    /// The late EndTxn that explains why a part took effect that should not have, or alone.
    pub(super) fn excuse_for_effect(&self) -> Option<EventIndex> {
        self.late_commit.or_else(|| self.late_abort.filter(|_| self.may_commit()))
    }

    /// The late EndTxn that explains why a part did not take effect. After a late commit, that
    /// takes a second part that did not commit, so the producer cannot have seen a success.
    pub(super) fn excuse_for_loss(&self) -> Option<EventIndex> {
        let succeeded = self.outcome() == Some(Outcome::Committed);
        let late_abort = self.late_abort.filter(|_| self.may_commit());
        late_abort.or_else(|| self.late_commit.filter(|_| !succeeded))
    }

    /// Checks that an EndTxn sent for `meant_for` could have ended this transaction.
    pub(super) fn check_late_end(
        &self,
        meant_for: &Self,
        committed: bool,
    ) -> Result<(), &'static str> {
        if self.protocol != Protocol::V1 || meant_for.protocol != Protocol::V1 {
            Err("protocol 2 must fence a late EndTxn")
        } else if (self.process, self.transactional_id)
            != (meant_for.process, meant_for.transactional_id)
        {
            Err("the EndTxn of another producer must be fenced")
        } else if meant_for.begin >= self.begin {
            Err("a late EndTxn must be meant for an earlier transaction")
        } else if committed && meant_for.commit_request.is_none() {
            Err("the earlier transaction requested no commit")
        } else if !committed && meant_for.outcome() == Some(Outcome::Committed) {
            Err("the earlier transaction committed, so it requested no abort")
        } else {
            Ok(())
        }
    }
}
