//! The reasons why a recovery is refused or fails.

use std::path::PathBuf;

use metadata::{generation::AdvanceError, record::QuorumGeneration};
use protocol::BrokerId;

/// Why a recovery is refused or has failed. After a refusal nothing has changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RecoverError {
    /// The node lacks the controller role.
    #[error("this node is not a controller: add controller to process.roles, or use another node")]
    NotController,
    /// A process has locked one of the node's directories.
    #[error("a running node uses {}: stop it first", .0.display())]
    Running(PathBuf),
    /// A directory, a store or a backup belongs to another cluster or node.
    #[error("{what} belongs to {found}, not {expected}")]
    Foreign {
        /// The directory, the store or the backup.
        what: String,
        /// Its cluster or node.
        found: String,
        /// The cluster or node that is recovered.
        expected: String,
    },
    /// The node is unformatted, and nothing names the cluster.
    #[error("this node is not formatted: give its cluster's id with --cluster-id")]
    UnknownCluster,
    /// The store cannot be read.
    #[error(
        "the controller's store cannot be used: {source}. To recover from another copy of the \
         metadata, move {} away first",
        path.display()
    )]
    Unreadable {
        /// The store's directory.
        path: PathBuf,
        /// The fault.
        source: controller::Error,
    },
    /// A backup is to be restored over existing metadata.
    #[error(
        "{} already has metadata, which a restore does not replace: pass the file as --survivor to \
         use the newer of the two, or move the directory away",
        .0.display()
    )]
    NotEmpty(PathBuf),
    /// A drill is to run on a node that belongs to a cluster. Holds that cluster's id.
    #[error(
        "this node is formatted for cluster {0}, and a drill replaces nothing: set log.dirs and \
         metadata.log.dir to empty directories"
    )]
    DrillOnFormattedNode(String),
    /// A drill is to run on a node with an object store.
    #[error(
        "this node has tiered storage, and a drill must not write to the original cluster's bucket: \
         set remote.log.storage.system.enable=false in the drill's configuration"
    )]
    DrillWithBucket,
    /// The quorum still works.
    #[error(
        "the quorum still has an active controller, according to {0}, so it needs no recovery: \
         change its voters instead, or stop all of its controllers first"
    )]
    QuorumIsActive(String),
    /// The quorum can elect a leader once this node runs. Holds the ids of the running voters.
    #[error(
        "this node and the running controllers {0:?} are a majority of the voters, so the quorum \
         needs no recovery: start this node, or stop those controllers first"
    )]
    MajorityIsLeft(Vec<i32>),
    /// No usable copy of the metadata was found.
    #[error(
        "no copy of the metadata was found: give a stopped controller's directory or a backup with \
         --survivor, or a running broker with --bootstrap"
    )]
    NoMetadata,
    /// A broker that was declared lost does not exist.
    #[error("broker {0} is not in the metadata, so it cannot be declared lost")]
    UnknownBroker(BrokerId),
    /// The controller is to rejoin, but no recovery has replaced its quorum.
    #[error(
        "this controller has quorum generation {0}, and no newer one is known to this node or to \
         the configured controllers: start the recovered controller first, and name it in this node's \
         controller.quorum.voters or, if that is not set, its controller.quorum.bootstrap.servers"
    )]
    NotSuperseded(QuorumGeneration),
    /// This node's certificates or login cannot be loaded.
    #[error("{0}")]
    Credentials(String),
    /// A running controller does not accept this node, so the quorum may still work.
    #[error(
        "the controller at {address} is running and may be active, but refuses this node: {reason}. \
         Correct this node's credentials, or stop that controller first"
    )]
    Refused {
        /// The controller's `host:port`.
        address: String,
        /// The refusal.
        reason: String,
    },
    /// A counter would overflow.
    #[error(transparent)]
    Advance(#[from] AdvanceError),
    /// A directory is unusable.
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// A store failed during the rewrite.
    #[error(transparent)]
    Controller(#[from] controller::Error),
}
