//! The checks of another voter's request before openraft sees it.
//!
//! openraft asserts that its input comes from a correct leader, and the state machine stops at an
//! entry or a snapshot that it cannot decode. A request that no correct voter sends is therefore
//! refused here. A sender that forges a *consistent* log is beyond Raft, and is kept out by
//! authentication.

use std::panic::{AssertUnwindSafe, catch_unwind};

use openraft::EntryPayload;
use protocol::ErrorCode;

use super::{
    snapshots,
    state_machine::unpack,
    stored::{Ballot, Position, SnapshotDescription},
    type_config::{Entry, Snapshot, VoterKey},
};

/// The limit on terms and indexes, which are incremented, and sent to brokers as signed numbers.
const NUMBER_MAX: u64 = 1 << 62;

/// The reason for refusing a request.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Refusal {
    pub error: ErrorCode,
    pub reason: String,
}

impl Refusal {
    pub(super) fn invalid(reason: impl Into<String>) -> Self {
        Self { error: ErrorCode::InvalidRequest, reason: reason.into() }
    }

    /// The bytes may be those of a newer build.
    pub(super) fn undecodable(cause: impl std::fmt::Display) -> Self {
        Self { error: ErrorCode::UnsupportedVersion, reason: cause.to_string() }
    }
}

fn require(holds: bool, otherwise: &str) -> Result<(), Refusal> {
    if holds { Ok(()) } else { Err(Refusal::invalid(otherwise)) }
}

/// The state of the voter that receives a request.
#[derive(Clone, Copy, Debug)]
pub(super) struct Receiver {
    pub key: VoterKey,
    pub term: u64,
    /// The last entry that was applied by `term`.
    pub applied: Option<Position>,
}

impl Receiver {
    pub(super) fn check_vote(&self, ballot: Ballot) -> Result<(), Refusal> {
        require(!ballot.committed, "the candidate claims to be elected")?;
        self.check_sender(ballot)
    }

    pub(super) fn check_append(
        &self,
        ballot: Ballot,
        previous: Option<Position>,
        committed: Option<Position>,
        entries: &[Entry],
    ) -> Result<(), Refusal> {
        self.check_leader(ballot)?;
        for position in previous.into_iter().chain(committed) {
            self.check_position(ballot, position)?;
        }
        require(fit(previous, committed), "the commit position contradicts the previous entry")?;
        let mut before = previous;
        for entry in entries {
            let position = Position::from(entry.log_id);
            self.check_position(ballot, position)?;
            let is_next = position.index == before.map_or(0, |before| before.index + 1);
            require(is_next && fit(before, Some(position)), "the entries are not consecutive")?;
            require(fit(Some(position), committed), "the commit position contradicts an entry")?;
            match &entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(proposal) => {
                    unpack(entry, proposal).map_err(Refusal::undecodable)?;
                }
                EntryPayload::Membership(members) => {
                    require(members.voter_ids().next().is_some(), "a membership has no voter")?;
                }
            }
            before = Some(position);
        }
        Ok(())
    }

    /// Checks each chunk, before it is buffered.
    pub(super) fn check_snapshot(
        &self,
        ballot: Ballot,
        description: &SnapshotDescription,
    ) -> Result<(), Refusal> {
        self.check_leader(ballot)?;
        let (Some(last), Some(since)) = (description.last, description.members_since) else {
            return Err(Refusal::invalid("the snapshot has no last entry, or no membership"));
        };
        self.check_position(ballot, last)?;
        self.check_position(ballot, since)?;
        let is_within = since.index <= last.index && fit(Some(since), Some(last));
        require(is_within, "the snapshot's membership is not from one of its entries")?;
        let sets = &description.members.configs;
        let has_voters = !sets.is_empty() && sets.iter().all(|set| !set.voters.is_empty());
        require(has_voters, "the snapshot's membership has no voter")
    }

    fn check_sender(&self, ballot: Ballot) -> Result<(), Refusal> {
        require(ballot.voter != self.key, "the sender claims to be this voter")?;
        require(ballot.term <= NUMBER_MAX, "the term is out of range")
    }

    fn check_leader(&self, ballot: Ballot) -> Result<(), Refusal> {
        require(ballot.committed, "the sender is not an elected leader")?;
        self.check_sender(ballot)
    }

    /// Checks a position in the leader's log.
    fn check_position(&self, ballot: Ballot, position: Position) -> Result<(), Refusal> {
        require(position.index <= NUMBER_MAX, "an index is out of range")?;
        require(position.term <= ballot.term, "an entry is from a term after the leader's")?;
        // A deposed leader's log may differ, and it must get the higher vote in response.
        let is_current = ballot.term >= self.term;
        require(
            !is_current || fit(Some(position), self.applied),
            "the leader's log contradicts a committed entry",
        )
    }
}

/// Whether two positions can be in one log, in which a later term has only later indexes.
pub(super) fn fit(a: Option<Position>, b: Option<Position>) -> bool {
    a.zip(b).is_none_or(|(a, b)| a.term == b.term || a.term.cmp(&b.term) == a.index.cmp(&b.index))
}

/// Checks that a complete snapshot rebuilds an image. This takes as long as installing it.
pub(super) fn check_image(snapshot: Snapshot) -> Result<(), Refusal> {
    // A replay asserts that each record fits the image.
    match catch_unwind(AssertUnwindSafe(|| snapshots::decode(snapshot))) {
        Ok(decoded) => decoded.map(drop).map_err(Refusal::undecodable),
        Err(_) => Err(Refusal::invalid("the snapshot's records contradict each other")),
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use metadata::{MetadataRecord, MetadataVersion, RecordBatch, record::RemoveTopicRecord};
    use protocol::{BrokerId, Stored as _, Uuid};

    use super::{
        super::{
            stored::SnapshotImage,
            type_config::{Payload, Proposal, SnapshotMeta, Stamp},
        },
        *,
    };

    fn key(node: i32) -> VoterKey {
        VoterKey { node_id: BrokerId(node), directory_id: Uuid([7; 16]) }
    }

    fn at((term, index): (u64, u64)) -> Position {
        Position { term, index }
    }

    fn leader(term: u64) -> Ballot {
        Ballot { term, voter: key(2), committed: true }
    }

    fn receiver() -> Receiver {
        Receiver { key: key(1), term: 3, applied: Some(at((2, 10))) }
    }

    fn append(
        ballot: Ballot,
        previous: (u64, u64),
        commit: (u64, u64),
        ids: &[(u64, u64)],
    ) -> bool {
        let blank = |id: &(u64, u64)| Entry { log_id: at(*id).into(), payload: Payload::Blank };
        let entries: Vec<_> = ids.iter().map(blank).collect();
        receiver().check_append(ballot, Some(at(previous)), Some(at(commit)), &entries).is_ok()
    }

    #[test]
    fn requests_of_current_and_deposed_leaders_pass() {
        assert!(append(leader(3), (2, 10), (3, 50), &[(2, 11), (3, 12)]));
        assert!(append(leader(3), (1, 4), (2, 10), &[(1, 5), (2, 6)]));
        assert!(append(leader(1), (1, 10), (1, 4), &[(1, 11)]));
    }

    #[test]
    fn impossible_logs_are_refused() {
        assert!(!append(leader(3), (2, 10), (2, 10), &[(2, 12)]), "a gap");
        assert!(!append(leader(3), (3, 11), (2, 10), &[(2, 12)]), "a falling term");
        assert!(!append(leader(3), (2, 10), (2, 10), &[(4, 11)]), "a future term");
        assert!(!append(leader(3), (3, 10), (1, 1), &[]), "a replaced committed entry");
        assert!(!append(leader(3), (3, 11), (2, 99), &[]), "a commit beyond its term's end");
        assert!(!append(leader(3), (3, u64::MAX), (2, 10), &[(3, 0)]), "an overflow");
    }

    #[test]
    fn impossible_ballots_are_refused() {
        let candidate = Ballot { committed: false, ..leader(4) };
        for ballot in [candidate, Ballot { voter: key(1), ..leader(4) }, leader(u64::MAX)] {
            assert!(!append(ballot, (2, 10), (2, 10), &[]), "{ballot:?}");
        }
        assert_eq!(receiver().check_vote(candidate), Ok(()));
        assert!(receiver().check_vote(leader(4)).is_err());
        assert!(receiver().check_vote(Ballot { voter: key(1), ..candidate }).is_err());
    }

    #[test]
    fn entry_with_an_unknown_record_is_refused() {
        let batch = RecordBatch { records: vec![Bytes::from_static(b"\x7f\x00")] };
        let payload = Payload::Normal(Proposal { base: None, batch, stamp: Stamp::default() });
        let entries = [Entry { log_id: at((3, 11)).into(), payload }];
        let checked = receiver().check_append(leader(3), Some(at((2, 10))), None, &entries);
        assert_eq!(checked.unwrap_err().error, ErrorCode::UnsupportedVersion);
    }

    #[test]
    fn snapshot_must_rebuild_an_image() {
        let check = |snapshot| check_image(Snapshot { meta: SnapshotMeta::default(), snapshot });
        let of = |records: &[MetadataRecord]| {
            let batch = RecordBatch::pack(records, MetadataVersion::CURRENT).to_bytes();
            SnapshotImage { batch, ..SnapshotImage::default() }.to_bytes()
        };
        assert_eq!(check(of(&[])), Ok(()));
        assert!(check(Bytes::from_static(b"no snapshot")).is_err());
        assert!(check(of(&[RemoveTopicRecord { topic_id: Uuid([9; 16]) }.into()])).is_err());
    }
}
