//! Controller faults, which are reported to the operator. Invalid client requests get a
//! [`protocol::ErrorCode`] instead.

use std::{io, path::PathBuf, time::Duration};

use metadata::{MetadataVersion, record::QuorumGeneration};
use protocol::{BrokerId, DecodeError, DirectoryId};

use crate::upgrade::MIGRATION_ADVICE;

/// Why the controller cannot start or continue.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The store failed, and must not be used again: see [`store::Store::write`].
    #[error(transparent)]
    Store(#[from] store::Error),

    /// The store has lost synced data, and cannot be restored from the other voters.
    #[error(
        "{0}. The controller has lost acknowledged metadata and found no quorum of other voters \
         to recover it from; its files are unchanged. Start the other voters if there are any, \
         or restore the directory from a backup, or move it away and run `ottla recover`"
    )]
    StoreDamaged(#[source] store::Error),

    /// This node formatted itself, but the quorum already knows its id. It must restart as a
    /// newcomer.
    #[error(
        "this node's disk is empty, but the quorum already exists: restart the node to rejoin \
         and catch up"
    )]
    Rejoining,

    /// A disaster recovery has replaced the quorum that this controller belongs to.
    #[error(
        "this controller's quorum was replaced by a disaster recovery, which started quorum \
         generation {by}. To join the new quorum, run `ottla recover --rejoin` on this node; its \
         partition logs are kept"
    )]
    Superseded {
        /// The newer generation.
        by: QuorumGeneration,
    },

    /// A value in the store cannot be decoded.
    #[error("the {what} in the controller's store cannot be read: {}", Reason(source))]
    Value {
        /// The name of the value.
        what: &'static str,
        /// The decoding error.
        source: DecodeError,
    },

    /// An entry of the metadata log cannot be decoded.
    #[error("entry {index} of the metadata log cannot be read: {}", Reason(source))]
    Entry {
        /// The entry's index.
        index: u64,
        /// The decoding error.
        source: DecodeError,
    },

    /// The cluster's finalised `metadata.version` is not supported by this build.
    #[error(
        "the cluster's metadata.version is {level}, but this version of ottla supports at most {}",
        MetadataVersion::CURRENT
    )]
    Level {
        /// The finalised level.
        level: i16,
    },

    /// The metadata needs a migration, but a node of an older release is running.
    #[error(
        "node {node} runs an older release, and this node's metadata.version is {level}, but a \
         rolling upgrade needs {}. {MIGRATION_ADVICE}",
        MetadataVersion::PREVIOUS
    )]
    OlderNode {
        /// The node of the older release.
        node: BrokerId,
        /// The finalised level.
        level: i16,
    },

    /// The metadata log has a gap.
    #[error("entry {index} of the metadata log is missing")]
    Hole {
        /// The index of the missing entry.
        index: u64,
    },

    /// The store was never formatted.
    #[error("{} is not formatted: run `ottla format` on it first", path.display())]
    Unformatted {
        /// The store's directory.
        path: PathBuf,
    },

    /// The store is already formatted.
    #[error("{} is already formatted for cluster {cluster_id}", path.display())]
    AlreadyFormatted {
        /// The store's directory.
        path: PathBuf,
        /// The cluster id in the store.
        cluster_id: String,
    },

    /// The store belongs to another cluster.
    #[error("{} belongs to cluster {found}, not {expected}", path.display())]
    ForeignCluster {
        /// The store's directory.
        path: PathBuf,
        /// The cluster id in the store.
        found: String,
        /// The configured cluster id.
        expected: String,
    },

    /// The store belongs to another node.
    #[error("{} belongs to node {found}, not {expected}", path.display())]
    ForeignNode {
        /// The store's directory.
        path: PathBuf,
        /// The node id in the store.
        found: BrokerId,
        /// The configured node id.
        expected: BrokerId,
    },

    /// A listed controller belongs to another cluster.
    #[error(
        "controller {controller} belongs to cluster {theirs}, and this node to {own}: check \
         controller.quorum.voters, and format all nodes of a cluster with the same --cluster-id"
    )]
    MismatchedCluster {
        /// The other controller's id.
        controller: BrokerId,
        /// The other controller's cluster id.
        theirs: String,
        /// This node's cluster id.
        own: String,
    },

    /// The controller at a voter's address has another node id.
    #[error(
        "found controller {found} at the address of controller {listed} in \
         controller.quorum.voters: correct the list, or the node.id of one of them"
    )]
    MisplacedVoter {
        /// The configured node id for that address.
        listed: BrokerId,
        /// The node id in the response.
        found: BrokerId,
    },

    /// Another controller has this node's id.
    #[error(
        "found a different controller at this controller's address: two nodes have \
         node.id={id}, but each needs a unique id"
    )]
    TakenNodeId {
        /// The duplicate node id.
        id: BrokerId,
    },

    /// The quorum has another directory id for this node, so the node has lost its earlier votes.
    #[error(
        "this node's directory id does not match the quorum's: controller {reported_by} has node \
         {id} with directory id {known}, but the local one is {own}. If the disk was wiped or \
         replaced, the node cannot vote: restore the old disk, or move the new directories away \
         and format again with --no-initial-controllers --directory-id {known} to recover from \
         the other voters"
    )]
    ForgottenVoter {
        /// This node's id.
        id: BrokerId,
        /// The local directory id.
        own: DirectoryId,
        /// The directory id in the quorum's voter set.
        known: DirectoryId,
        /// The voter that reported the voter set.
        reported_by: BrokerId,
    },

    /// This node is not in the quorum's voter set.
    #[error(
        "node {id} is not a voter of the quorum: controller {reported_by} reports voters {voters}. \
         To add it, set controller.quorum.bootstrap.servers instead of controller.quorum.voters, \
         format empty directories with --no-initial-controllers, and run `ottla cluster quorum add`"
    )]
    UnknownVoter {
        /// This node's id.
        id: BrokerId,
        /// The voters' ids.
        voters: String,
        /// The voter that reported the voter set.
        reported_by: BrokerId,
    },

    /// A single-voter quorum did not elect itself in time.
    #[error("the controller did not become active within {0:?}")]
    NotActive(Duration),

    /// The quorum's settings are inconsistent.
    #[error("invalid quorum settings: {0}")]
    Settings(String),

    /// The quorum stopped, typically because its storage failed.
    #[error("the controller quorum stopped: {0}")]
    Stopped(String),

    /// A task that the quorum needs panicked. A panic caused by a log entry recurs on every node
    /// that applies it.
    #[error("internal error: panic in {place}")]
    Bug {
        /// The log entry or task in which the panic occurred.
        place: String,
    },
}

impl From<Error> for io::Error {
    fn from(error: Error) -> Self {
        Self::other(error)
    }
}

/// Formats a decoding error, with advice if a newer build wrote the data.
struct Reason<'a>(&'a DecodeError);

impl std::fmt::Display for Reason<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(f)?;
        match self.0 {
            DecodeError::UnknownType(_) | DecodeError::UnknownVersion { .. } => {
                f.write_str(" (written by a newer version of ottla: start that version)")
            }
            _ => Ok(()),
        }
    }
}
