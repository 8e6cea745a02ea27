//! openraft's type configuration: node ids, entry payloads and apply results.

use std::fmt;

use metadata::RecordBatch;
use openraft::{
    EntryPayload,
    alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf, VoteOf},
};
use protocol::{BrokerId, DirectoryId, Timestamp};

use super::{runtime::Runtime, stored::Position};

openraft::declare_raft_types!(
    /// The quorum's types, with standard Raft's single leader per term.
    pub(crate) TypeConfig:
        D = Proposal,
        R = Outcome,
        NodeId = VoterKey,
        Node = VoterEndpoint,
        Term = u64,
        LeaderId = openraft::impls::leader_id_std::LeaderId<Self::Term, Self::NodeId>,
        AsyncRuntime = Runtime,
);

pub(crate) type LogId = LogIdOf<TypeConfig>;
pub(crate) type Vote = VoteOf<TypeConfig>;
pub(crate) type Entry = EntryOf<TypeConfig>;
pub(crate) type Payload = EntryPayload<Proposal, VoterKey, VoterEndpoint>;
pub(crate) type Membership = openraft::Membership<VoterKey, VoterEndpoint>;
pub(crate) type StoredMembership = StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = SnapshotMetaOf<TypeConfig>;
pub(crate) type Snapshot = SnapshotOf<TypeConfig, bytes::Bytes>;

protocol::wire_struct! {
    /// A voter's identity: its node id and the id of the directory that holds its Raft log
    /// (KIP-853). A node that returns with an empty disk has a new directory id and thus a new key,
    /// because it has lost its votes and must not count as the old voter. An operator can override
    /// this by formatting it with the directory id from the list of initial controllers.
    #[derive(Copy, Eq, PartialOrd, Ord, Hash)]
    VoterKey {
        node_id: BrokerId { 0.. },
        directory_id: DirectoryId { 0.. },
    }
}

protocol::wire_struct! {
    /// The address of a voter's controller listener.
    #[derive(Eq)]
    VoterEndpoint {
        host: String { 0.. },
        port: u16 { 0.. },
    }
}

impl fmt::Display for VoterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.node_id, self.directory_id)
    }
}

impl fmt::Display for VoterEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// The payload of a log entry: the records, and the image that they were decided on.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Proposal {
    /// The last entry that had changed the image at the time of the decision; `None` for an empty
    /// image. If another entry has changed the image since, this proposal is a no-op.
    pub base: Option<Position>,
    /// The encoded records.
    pub batch: RecordBatch,
    /// When and by which controller the proposal was decided.
    pub stamp: Stamp,
}

/// The time and the controller of a decision. Informational only.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stamp {
    /// The deciding controller's wall-clock time; -1 if unknown.
    pub at: Timestamp,
    /// The deciding controller; -1 if unknown.
    pub by: BrokerId,
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} records", self.batch.records.len())
    }
}

/// The result of applying an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    /// The records were applied.
    Replayed,
    /// The image had changed since the proposal was decided, so the records were ignored.
    Stale,
    /// The entry carried no records.
    Nothing,
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}
