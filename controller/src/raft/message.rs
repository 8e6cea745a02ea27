//! The Raft messages between voters, which are served only on the controller listener.
//!
//! Each request names its cluster and target voter. An address can be taken over by another node,
//! and a vote counted for the wrong voter could elect two leaders.

/// RaftAppend (Ottla-specific): Raft's AppendEntries. Without entries, it is a heartbeat.
pub mod append {
    use bytes::Bytes;
    use metadata::record::QuorumGeneration;
    use protocol::{ErrorCode, Timestamp};

    use crate::raft::{
        stored::{Ballot, Position},
        type_config::VoterKey,
    };

    protocol::api! {
        key RaftAppend, versions 0..=0, flexible 0..;

        /// Appends entries after `previous`.
        request RaftAppendRequest {
            cluster_id: String { 0.. },
            target: VoterKey { 0.. },
            /// The leader's vote.
            ballot: Ballot { 0.. },
            /// The entry before the first of these.
            previous: Option<Position> { 0.. },
            /// The last entry that the leader knows to be committed.
            committed: Option<Position> { 0.. },
            /// The entries, in their stored encoding.
            entries: Vec<Bytes> { 0.. },
            /// Whether a quorum has acknowledged the leader since this voter, as a newcomer, first
            /// rejected it.
            is_followed: bool { 0.., tag 0 },
            /// Set if the leader is stopping and has given up its lease: the voter that is to campaign.
            successor: Option<VoterKey> { 0.., tag 1 },
            /// The sender's quorum generation, which must be the target's.
            generation: QuorumGeneration { 0.., tag 10150 },
            /// The time that a majority of the nodes has reached; -1 if unknown.
            majority_time: Timestamp { 0.., tag 10560 },
        }

        response RaftAppendResponse {
            error_code: ErrorCode { 0.. },
            /// One of the constants of [`Verdict`](super::Verdict).
            verdict: i8 { 0.. },
            /// The last accepted entry, if only some were accepted.
            accepted: Option<Position> { 0.. },
            /// The higher vote that caused the entries to be rejected.
            higher: Option<Ballot> { 0.. },
            /// The responder's vote on the majority's time; -1 if not provided.
            steady_time: Timestamp { 0.., tag 10560 },
        }
    }
}

/// RaftVote (Ottla-specific): Raft's RequestVote.
pub mod vote {
    use metadata::record::QuorumGeneration;
    use protocol::ErrorCode;

    use crate::raft::{
        stored::{Ballot, Position},
        type_config::VoterKey,
    };

    protocol::api! {
        key RaftVote, versions 0..=0, flexible 0..;

        request RaftVoteRequest {
            cluster_id: String { 0.. },
            target: VoterKey { 0.. },
            /// Whether this is a pre-vote, which changes no state on the voter.
            pre_vote: bool { 0.. },
            ballot: Ballot { 0.. },
            /// The candidate's last entry.
            last: Option<Position> { 0.. },
            /// Whether the leader is transferring its leadership to the candidate.
            leadership_transfer: bool { 0.. },
            /// The sender's quorum generation, which must be the target's.
            generation: QuorumGeneration { 0.., tag 10150 },
        }

        response RaftVoteResponse {
            error_code: ErrorCode { 0.. },
            granted: bool { 0.. },
            /// The voter's own vote after this request.
            ballot: Ballot { 0.. },
            /// The voter's last entry.
            last: Option<Position> { 0.. },
        }
    }
}

/// RaftSnapshot (Ottla-specific): one chunk of a snapshot, for a follower that needs purged
/// entries.
pub mod snapshot {
    use bytes::Bytes;
    use metadata::record::QuorumGeneration;
    use protocol::ErrorCode;

    use crate::raft::{
        stored::{Ballot, SnapshotDescription},
        type_config::VoterKey,
    };

    protocol::api! {
        key RaftSnapshot, versions 0..=0, flexible 0..;

        request RaftSnapshotRequest {
            cluster_id: String { 0.. },
            target: VoterKey { 0.. },
            /// The leader's vote.
            ballot: Ballot { 0.. },
            description: SnapshotDescription { 0.. },
            /// The byte offset of this chunk in the snapshot.
            position: u64 { 0.. },
            bytes: Bytes { 0.. },
            /// Whether this is the last chunk.
            last: bool { 0.. },
            /// The sender's quorum generation, which must be the target's.
            generation: QuorumGeneration { 0.., tag 10150 },
        }

        response RaftSnapshotResponse {
            error_code: ErrorCode { 0.. },
            /// The follower's own vote.
            ballot: Ballot { 0.. },
        }
    }
}

/// The result codes of RaftAppend.
pub(crate) struct Verdict;

impl Verdict {
    /// All entries were accepted.
    pub(crate) const SUCCESS: i8 = 0;
    /// The entries up to `accepted` were accepted.
    pub(crate) const PARTIAL: i8 = 1;
    /// The follower's log does not match at `previous`.
    pub(crate) const CONFLICT: i8 = 2;
    /// The follower has a higher vote, so the sender is no longer the leader.
    pub(crate) const HIGHER_VOTE: i8 = 3;
}
