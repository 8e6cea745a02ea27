//! The store's format record, written by `ottla format`: the cluster id, this node's voter key and
//! the initial voters.
//!
//! A node with an unformatted store does not start. Otherwise two nodes that lost their disks could
//! elect each other and serve an empty cluster.

use std::{collections::BTreeMap, path::Path};

use bytes::Bytes;
use metadata::{ClusterImage, MetadataRecord, MetadataVersion, RecordBatch};
use protocol::{DirectoryId, Secret, Stored};
use store::{Batch, Durability, Store, Stores};

use crate::{Error, VoterEndpoint, VoterKey, keys};

/// The identity of a node and the initial voters of its quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Format {
    /// The cluster id.
    pub cluster_id: String,
    /// This node's voter key.
    pub key: VoterKey,
    /// The initial voters, which must be the same on each of them. A single voter lists itself.
    /// Empty if they are discovered at startup: see
    /// [`VoterIdentityRequest`](crate::quorum_bootstrap::VoterIdentityRequest).
    pub voters: BTreeMap<VoterKey, VoterEndpoint>,
}

/// The contents of a store's format record.
#[derive(Clone, Debug, PartialEq)]
pub struct Formatted {
    /// The identity and the initial voters.
    pub format: Format,
    /// The records of the first entry of a new cluster's log.
    pub(crate) bootstrap: Vec<MetadataRecord>,
}

mod stored {
    //! The encoding of the format record.
    #![allow(unreachable_pub)] // The macros declare their structs `pub`.

    use bytes::Bytes;
    use protocol::Secret;

    use crate::{VoterEndpoint, VoterKey};

    protocol::stored! {
        type 1, versions 0..=0;
        StoredFormat {
            cluster_id: String { 0.. },
            key: VoterKey { 0.. },
            voters: Vec<FormatVoter> { 0.. },
            /// An encoded `RecordBatch`.
            bootstrap: Bytes { 0.. },
            /// An encoded `RecordBatch` with the SCRAM users of the first entry, or empty.
            initial_users: Secret<Bytes> { 0.., tag 10_220 },
        }
    }

    protocol::wire_struct! {
        FormatVoter {
            key: VoterKey { 0.. },
            endpoint: VoterEndpoint { 0.. },
        }
    }
}

use stored::{FormatVoter, StoredFormat};

/// Formats the store in a directory, which is created if it's missing.
///
/// # Errors
/// A store error; [`Error::AlreadyFormatted`], because a format is never overwritten; or
/// [`Error::Settings`] if voters are given and this node is not among them.
pub fn format(stores: &dyn Stores, dir: &Path, format: &Format) -> Result<(), Error> {
    write(stores, dir, format, Batch::new())
}

/// Like [`format()`], for a cluster whose log starts with `records` instead of the feature levels
/// alone. Every initial voter needs the same records.
///
/// # Errors
/// Those of [`format()`].
pub fn format_with_records(
    stores: &dyn Stores,
    dir: &Path,
    format: &Format,
    records: &[MetadataRecord],
) -> Result<(), Error> {
    write_with_records(stores, dir, format, records, Batch::new())
}

/// Formats the store of a newcomer: a node that is not an initial voter, or one that has lost its
/// disk. It does not vote until it has caught up with the committed log.
///
/// # Errors
/// Those of [`format()`].
pub fn format_newcomer(stores: &dyn Stores, dir: &Path, format: &Format) -> Result<(), Error> {
    let mut batch = Batch::new();
    batch.put(keys::CATCHING_UP, Vec::new());
    write(stores, dir, format, batch)
}

/// Marks a formatted store as formatted automatically, so its node cannot know whether the disk is
/// new or was wiped. The node bootstraps a quorum only with voters that have never joined one;
/// otherwise it becomes a newcomer.
///
/// # Errors
/// A store error.
pub fn mark_automatic(stores: &dyn Stores, dir: &Path) -> Result<(), Error> {
    let mut batch = Batch::new();
    batch.put(keys::AUTOMATIC, Vec::new());
    Ok(stores.open(dir)?.write(batch, Durability::Synced)?)
}

pub(crate) fn is_automatic(store: &dyn Store) -> Result<bool, Error> {
    Ok(store.get(keys::AUTOMATIC)?.is_some())
}

/// Converts an automatically formatted store that has never voted into a newcomer's, with the
/// directory id from the quorum's voter set.
pub(crate) fn become_newcomer(store: &dyn Store, known: DirectoryId) -> Result<(), Error> {
    let bytes = store.get(keys::FORMAT)?.unwrap_or_default();
    let stored = StoredFormat::from_bytes(Bytes::from(bytes));
    let mut stored = stored.map_err(|source| Error::Value { what: "format", source })?;
    stored.key.directory_id = known;
    let mut batch = Batch::new();
    batch.put(keys::FORMAT, stored.to_bytes()).put(keys::CATCHING_UP, Vec::new());
    batch.delete(keys::AUTOMATIC).delete(keys::INITIAL_VOTERS);
    Ok(store.write(batch, Durability::Synced)?)
}

fn write(stores: &dyn Stores, dir: &Path, format: &Format, batch: Batch) -> Result<(), Error> {
    write_with_records(stores, dir, format, &ClusterImage::bootstrap_records(), batch)
}

fn write_with_records(
    stores: &dyn Stores,
    dir: &Path,
    format: &Format,
    records: &[MetadataRecord],
    mut batch: Batch,
) -> Result<(), Error> {
    if !format.voters.is_empty() && !format.voters.contains_key(&format.key) {
        return Err(Error::Settings(format!("{} is not among the voters", format.key)));
    }
    let store = stores.open(dir)?;
    if let Some(found) = read(&*store)? {
        let cluster_id = found.format.cluster_id;
        return Err(Error::AlreadyFormatted { path: dir.to_owned(), cluster_id });
    }
    batch.put(keys::FORMAT, encode(format, records));
    Ok(store.write(batch, Durability::Synced)?)
}

/// Encodes a format record.
pub(crate) fn encode(format: &Format, records: &[MetadataRecord]) -> Bytes {
    let voters = format.voters.iter();
    let voters = voters
        .map(|(key, endpoint)| FormatVoter { key: *key, endpoint: endpoint.clone() })
        .collect();
    let is_user = |record: &MetadataRecord| matches!(record, MetadataRecord::ScramCredential(_));
    let (users, others): (Vec<_>, Vec<_>) = records.iter().cloned().partition(is_user);
    let pack = |records: &[_]| RecordBatch::pack(records, MetadataVersion::CURRENT).to_bytes();
    let initial_users = Secret::new(if users.is_empty() { Bytes::new() } else { pack(&users) });
    let (cluster_id, key) = (format.cluster_id.clone(), format.key);
    StoredFormat { cluster_id, key, voters, bootstrap: pack(&others), initial_users }.to_bytes()
}

/// Reads the format of the store in a directory, or `None` if it is unformatted. Creates an empty
/// store if there is none.
///
/// # Errors
/// A store error, or a format record that cannot be decoded.
pub fn formatted(stores: &dyn Stores, dir: &Path) -> Result<Option<Formatted>, Error> {
    read(&*stores.open(dir)?)
}

/// Whether the node of a formatted store has ever voted, which means that its cluster exists.
///
/// # Errors
/// A store error.
pub fn has_voted(stores: &dyn Stores, dir: &Path) -> Result<bool, Error> {
    Ok(stores.open(dir)?.get(keys::VOTE)?.is_some())
}

pub(crate) fn read(store: &dyn Store) -> Result<Option<Formatted>, Error> {
    let Some(bytes) = store.get(keys::FORMAT)? else { return Ok(None) };
    let read = StoredFormat::from_bytes(Bytes::from(bytes)).and_then(|stored| {
        let voters = stored.voters.into_iter().map(|voter| (voter.key, voter.endpoint)).collect();
        let format = Format { cluster_id: stored.cluster_id, key: stored.key, voters };
        let mut bootstrap = RecordBatch::from_bytes(stored.bootstrap)?.unpack()?;
        if !stored.initial_users.expose().is_empty() {
            let users = RecordBatch::from_bytes(stored.initial_users.expose().clone())?;
            bootstrap.extend(users.unpack()?);
        }
        Ok(Formatted { format, bootstrap })
    });
    read.map(Some).map_err(|source| Error::Value { what: "format", source })
}

#[cfg(test)]
mod tests {
    use protocol::{BrokerId, Uuid};
    use store::MemoryStores;

    use super::*;

    fn example() -> Format {
        let key = VoterKey { node_id: BrokerId(1), directory_id: Uuid([1; 16]) };
        let endpoint = VoterEndpoint { host: "localhost".into(), port: 9093 };
        Format { cluster_id: "cluster".into(), key, voters: [(key, endpoint)].into() }
    }

    #[test]
    fn format_round_trips() {
        let stores = MemoryStores::default();
        let dir = Path::new("metadata");
        assert_eq!(formatted(&stores, dir).unwrap(), None);
        format(&stores, dir, &example()).unwrap();
        let found = formatted(&stores, dir).unwrap().unwrap();
        assert_eq!(found.format, example());
        assert_eq!(found.bootstrap, ClusterImage::bootstrap_records());
    }

    #[test]
    fn initial_users_are_stored_where_an_older_build_skips_them() {
        let (stores, dir) = (MemoryStores::default(), Path::new("metadata"));
        let user =
            metadata::record::ScramCredentialRecord { name: "a".into(), ..Default::default() };
        let records = [ClusterImage::bootstrap_records(), vec![user.into()]].concat();
        format_with_records(&stores, dir, &example(), &records).unwrap();
        assert_eq!(formatted(&stores, dir).unwrap().unwrap().bootstrap, records);
        let untagged = StoredFormat::from_bytes(encode(&example(), &records)).unwrap().bootstrap;
        let untagged = RecordBatch::from_bytes(untagged).unwrap().unpack().unwrap();
        assert_eq!(untagged, ClusterImage::bootstrap_records());
    }

    #[test]
    fn node_outside_the_initial_voters_is_not_formatted() {
        let stores = MemoryStores::default();
        let dir = Path::new("metadata");
        let key = VoterKey { node_id: BrokerId(2), ..example().key };
        let non_voter = Format { key, ..example() };
        assert!(matches!(format(&stores, dir, &non_voter), Err(Error::Settings(_))));
        assert_eq!(formatted(&stores, dir).unwrap(), None);
    }

    #[test]
    fn format_is_never_overwritten() {
        let stores = MemoryStores::default();
        let dir = Path::new("metadata");
        format(&stores, dir, &example()).unwrap();
        let other = Format { cluster_id: "other".into(), ..example() };
        let error = format(&stores, dir, &other).unwrap_err();
        assert_eq!(error.to_string(), "metadata is already formatted for cluster cluster");
        assert_eq!(formatted(&stores, dir).unwrap().unwrap().format, example());
    }
}
