//! Reads the committed metadata from the store of a stopped controller, without writing to it.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use metadata::{ClusterImage, record::QuorumGeneration};
use openraft::EntryPayload;
use protocol::{BrokerId, Stored, Timestamp};
use store::{Order, Store};

use super::{
    VoterEndpoint, VoterKey, log_store,
    snapshots::{self, Snapshots},
    state_machine::unpack,
    stored::{Position, StoredPosition, StoredVote},
    type_config::{Entry, Membership},
};
use crate::{
    Error, Format, disaster_recovery::generation::guard, format, keys, published::AppliedImage,
};

/// The number of log entries that are in memory at once.
const ENTRIES_PER_SCAN_MAX: usize = 256;

/// The state that a controller would start from.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct StoredMetadata {
    /// The cluster id and this node's voter key.
    pub format: Format,
    /// The image after the last entry that this node knew to be committed.
    pub image: Arc<ClusterImage>,
    /// The index of that entry.
    pub committed_index: Option<u64>,
    /// The time of the image's last change, by the clock of the controller that decided it. Unknown
    /// if that entry is in the snapshot, or an older build wrote it.
    pub changed_at: Option<Timestamp>,
    /// The number of later entries, which may or may not have been committed.
    pub uncommitted_entries: u64,
    /// The image after those entries too.
    pub last_image: Arc<ClusterImage>,
    /// The term and index of the last entry, committed or not.
    pub last_entry: Option<(u64, u64)>,
    /// The generation that this node knew to have replaced its quorum.
    pub superseded_by: Option<QuorumGeneration>,
    /// The last index in the snapshot.
    pub snapshot_index: Option<u64>,
    /// The term of this node's last vote.
    pub term: Option<u64>,
    /// The leader of that term, if this node knew it.
    pub leader: Option<BrokerId>,
    /// The committed voters, or else the initial ones.
    pub voters: BTreeMap<VoterKey, VoterEndpoint>,
    /// Whether this node had joined with an empty disk and not caught up yet.
    pub is_catching_up: bool,
}

/// Rebuilds the committed image as a start would. `None` if the store is not formatted. Blocks.
///
/// # Errors
/// A store error, a gap in the log, or a value, entry or record that this build cannot decode.
///
/// # Panics
/// If a record is inconsistent with the image: see [`ClusterImage::replay`].
pub fn read(store: &Arc<dyn Store>) -> Result<Option<StoredMetadata>, Error> {
    let Some(formatted) = format::read(&**store)? else { return Ok(None) };
    let mut replay = Replay::default();
    if let Some(snapshot) = Snapshots::new(Arc::clone(store)).load()? {
        replay.voters = voters(snapshot.meta.last_membership.membership());
        replay.applied = snapshots::decode(snapshot)?;
    }
    let snapshot_index = replay.applied.last.map(|position| position.index);
    let committed: Option<StoredPosition> = value(&**store, keys::COMMITTED, "commit index")?;
    let committed = committed.map(|stored| stored.position.index);
    let (mut next, mut uncommitted_entries) = (snapshot_index.map_or(0, |index| index + 1), 0);
    let mut tail: Option<Replay> = None;
    loop {
        let range = keys::log_from(next);
        let found = store.scan(keys::borrowed(&range), Order::Ascending, ENTRIES_PER_SCAN_MAX)?;
        if found.is_empty() {
            break;
        }
        for (key, bytes) in found {
            if keys::log_index(&key) != next {
                return Err(Error::Hole { index: next });
            }
            if Some(next) <= committed {
                replay.apply(&log_store::decode(next, bytes)?)?;
            } else {
                uncommitted_entries += 1;
                let entry = log_store::decode(next, bytes)?;
                tail.get_or_insert_with(|| replay.clone()).apply(&entry)?;
            }
            next += 1;
        }
    }
    let vote: Option<StoredVote> = value(&**store, keys::VOTE, "vote")?;
    let ballot = vote.map(|vote| vote.ballot);
    let last = tail.as_ref().unwrap_or(&replay).applied.clone();
    let Replay { applied, voters, changed_at } = replay;
    Ok(Some(StoredMetadata {
        voters: if voters.is_empty() { formatted.format.voters.clone() } else { voters },
        format: formatted.format,
        image: applied.image,
        committed_index: applied.last.map(|position| position.index),
        changed_at,
        uncommitted_entries,
        last_image: last.image,
        last_entry: last.last.map(|position| (position.term, position.index)),
        superseded_by: guard::superseded_by(&**store)?,
        snapshot_index,
        term: ballot.map(|ballot| ballot.term),
        leader: ballot.filter(|ballot| ballot.committed).map(|ballot| ballot.voter.node_id),
        is_catching_up: store.get(keys::CATCHING_UP)?.is_some(),
    }))
}

#[derive(Clone, Default)]
struct Replay {
    applied: AppliedImage,
    voters: BTreeMap<VoterKey, VoterEndpoint>,
    changed_at: Option<Timestamp>,
}

impl Replay {
    fn apply(&mut self, entry: &Entry) -> Result<(), Error> {
        let position = Position::from(entry.log_id);
        match &entry.payload {
            EntryPayload::Membership(membership) => self.voters = voters(membership),
            // As in the state machine, an entry that was decided on another image has no effect.
            EntryPayload::Normal(proposal) if proposal.base == self.applied.changed => {
                let image = Arc::make_mut(&mut self.applied.image);
                unpack(entry, proposal)?.iter().for_each(|record| image.replay(record));
                self.applied.changed = Some(position);
                self.changed_at = Some(proposal.stamp.at).filter(|at| at.0 >= 0);
            }
            EntryPayload::Normal(_) | EntryPayload::Blank => {}
        }
        self.applied.last = Some(position);
        Ok(())
    }
}

fn voters(membership: &Membership) -> BTreeMap<VoterKey, VoterEndpoint> {
    membership
        .voter_ids()
        .filter_map(|key| Some((key, membership.get_node(&key)?.clone())))
        .collect()
}

fn value<T: Stored>(store: &dyn Store, key: &[u8], what: &'static str) -> Result<Option<T>, Error> {
    let Some(bytes) = store.get(key)? else { return Ok(None) };
    T::from_bytes(Bytes::from(bytes)).map(Some).map_err(|source| Error::Value { what, source })
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use metadata::{MetadataVersion, RecordBatch, record::FeatureLevelRecord};
    use protocol::Uuid;
    use store::{Batch, Durability, MemoryStores, Stores as _};

    use super::*;
    use crate::raft::{
        Proposal, Stamp,
        stored::encode_entry,
        type_config::{LogId, Payload},
    };

    /// A store whose entries are (index, index of the base, feature, level).
    fn store(entries: &[(u64, Option<u64>, &str, i16)], committed: u64) -> Arc<dyn Store> {
        let (stores, dir) = (MemoryStores::default(), Path::new("metadata"));
        let key = VoterKey { node_id: BrokerId(1), directory_id: Uuid([1; 16]) };
        let identity = Format { cluster_id: "c".into(), key, voters: BTreeMap::new() };
        format::format(&stores, dir, &identity).unwrap();
        let position = |index| Position { term: 1, index };
        let mut writes = Batch::new();
        for (index, base, name, level) in entries.iter().copied() {
            let record = FeatureLevelRecord::new(name, level);
            let batch = RecordBatch::pack(&[record.into()], MetadataVersion::CURRENT);
            let proposal = Proposal { base: base.map(position), batch, stamp: Stamp::default() };
            let log_id = LogId::from(position(index));
            let entry = Entry { log_id, payload: Payload::Normal(proposal) };
            writes.put(keys::log(index), encode_entry(&entry));
        }
        writes.put(keys::COMMITTED, StoredPosition { position: position(committed) }.to_bytes());
        let store = stores.open(dir).unwrap();
        store.write(writes, Durability::Synced).unwrap();
        store
    }

    #[test]
    fn stale_and_uncommitted_entries_are_not_applied() {
        let entries =
            [(0, None, "a", 1), (1, None, "stale", 1), (2, Some(0), "b", 1), (3, Some(2), "c", 1)];
        let found = read(&store(&entries, 2)).unwrap().unwrap();
        assert_eq!(found.image.features().iter().collect::<Vec<_>>(), [("a", 1), ("b", 1)]);
        assert_eq!((found.committed_index, found.uncommitted_entries), (Some(2), 1));
        assert_eq!((found.last_entry, found.last_image.features().level("c")), (Some((1, 3)), 1));
    }

    #[test]
    fn gap_and_newer_metadata_version_are_errors() {
        let gap = read(&store(&[(0, None, "a", 1), (2, Some(0), "b", 1)], 2));
        assert!(matches!(gap, Err(Error::Hole { index: 1 })), "{gap:?}");
        let newer = read(&store(&[(0, None, MetadataVersion::FEATURE, 999)], 0));
        assert!(matches!(newer, Err(Error::Level { level: 999 })), "{newer:?}");
    }
}
