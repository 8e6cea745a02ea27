//! Rewrites a stopped controller's store for a disaster recovery. Each rewrite is one synced batch,
//! so a crash leaves either the old content or the new.

use std::{collections::BTreeMap, sync::Arc};

use metadata::{ClusterImage, RecordBatch, record::QuorumGeneration};
use openraft_rt::WatchReceiver;
use protocol::Stored;
use store::{Batch, Durability, Order, Store};

use super::{
    Quorum, VoterEndpoint, VoterKey,
    stored::{
        Ballot, Member, Members, Position, SnapshotDescription, SnapshotImage, StoredPosition,
        StoredSnapshot, StoredVote, VoterSet,
    },
};
use crate::{Error, Format, format, keys};

/// How far the Raft term advances in each generation.
pub const TERM_MARGIN: u64 = 1_000_000;
/// How far the index of the metadata log advances in each generation.
pub const INDEX_MARGIN: u64 = 1_000_000_000;

/// The only voter of a new generation, and the snapshot that its log starts from.
#[derive(Clone, Debug)]
pub struct RebuiltQuorum {
    /// The cluster's id.
    pub cluster_id: String,
    /// The voter.
    pub key: VoterKey,
    /// The address of its controller listener.
    pub endpoint: VoterEndpoint,
    /// The term of the snapshot.
    pub term: u64,
    /// The index of the snapshot.
    pub index: u64,
    /// The first image of the generation.
    pub image: Arc<ClusterImage>,
}

/// Replaces the content of a store with a quorum of one voter. Blocks.
///
/// # Errors
/// A store error.
pub fn write_quorum(store: &dyn Store, quorum: &RebuiltQuorum) -> Result<(), Error> {
    let RebuiltQuorum { cluster_id, key, endpoint, term, index, image } = quorum.clone();
    let position = Position { term, index };
    let members = Members {
        configs: vec![VoterSet { voters: vec![key] }],
        nodes: vec![Member { key, endpoint: endpoint.clone() }],
    };
    let at = Some(position);
    let batch = RecordBatch::pack(&image.to_records(), image.metadata_version()).to_bytes();
    let snapshot = StoredSnapshot {
        description: SnapshotDescription { last: at, members_since: at, members },
        image: SnapshotImage { changed: at, batch, initial_voters: Vec::new() }.to_bytes(),
    };
    let vote = StoredVote { ballot: Ballot { term, voter: key, committed: false } };
    let mut batch = emptied(&Format { cluster_id, key, voters: [(key, endpoint)].into() });
    batch.put(keys::SNAPSHOT, snapshot.to_bytes()).put(keys::VOTE, vote.to_bytes());
    for key in [keys::COMMITTED, keys::PURGED] {
        batch.put(key, StoredPosition { position }.to_bytes());
    }
    Ok(store.write(batch, Durability::Synced)?)
}

/// Replaces the content of a store with that of a controller that has yet to join a quorum. Blocks.
///
/// # Errors
/// A store error.
pub fn write_newcomer(store: &dyn Store, cluster_id: &str, key: VoterKey) -> Result<(), Error> {
    let format = Format { cluster_id: cluster_id.to_owned(), key, voters: BTreeMap::new() };
    let mut batch = emptied(&format);
    batch.put(keys::CATCHING_UP, Vec::new());
    Ok(store.write(batch, Durability::Synced)?)
}

/// Copies the content of a store to an empty one. Blocks.
///
/// # Errors
/// A store error.
pub fn copy(from: &dyn Store, to: &dyn Store) -> Result<(), Error> {
    let mut batch = Batch::new();
    for (key, value) in from.scan(keys::ALL, Order::Ascending, usize::MAX)? {
        batch.put(key, value);
    }
    Ok(to.write(batch, Durability::Synced)?)
}

/// A batch that leaves only a format record.
fn emptied(format: &Format) -> Batch {
    let mut batch = Batch::new();
    batch.delete_range(keys::ALL.start, keys::ALL.end);
    batch.put(keys::FORMAT, format::encode(format, &ClusterImage::bootstrap_records()));
    batch
}

impl Quorum {
    /// The generation of this node's log. `None` until it has one.
    pub(crate) fn generation(&self) -> Option<QuorumGeneration> {
        let applied = self.published.current();
        // A recovered log starts with a snapshot, so it has an image before it has an entry.
        let has_entries = || self.log.last_log_id().is_some_and(|last| last.index < INDEX_MARGIN);
        (applied.last.is_some() || has_entries()).then(|| applied.image.generation())
    }

    /// Whether this follower has heard from a leader recently.
    pub(crate) fn has_live_leader(&self) -> bool {
        let has_leader = self.raft.metrics().borrow_watched().current_leader.is_some();
        has_leader && !self.timer.lock().may_vote(tokio::time::Instant::now())
    }
}
