//! The errors that stop a node from starting or running. Each prints as one line with the cause
//! and, if there is one, the remedy.

use std::{io, path::PathBuf};

use protocol::BrokerId;

/// Why a node failed to start, or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A listener's address can't be bound.
    #[error(
        "cannot listen on {host}:{port} for listener {listener}: {source}{}",
        listen_hint(source)
    )]
    Listen {
        /// The listener's name.
        listener: String,
        /// The configured host.
        host: String,
        /// The configured port.
        port: u16,
        /// The operating system's error.
        source: io::Error,
    },
    /// Another live process has registered with this broker's id.
    #[error(
        "another process is registered as broker {0}, so this one is stopping: if two nodes \
         have node.id={0}, give one of them a different id"
    )]
    Replaced(BrokerId),
    /// A log directory can't be used.
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// A directory was formatted for another cluster or node.
    #[error("{path}: {reason}")]
    ForeignDirectory {
        /// The directory.
        path: PathBuf,
        /// The mismatch, and the remedy.
        reason: String,
    },
    /// The node is formatted, but the controller's store is missing.
    #[error(
        "the controller's store {path} is missing although the node is formatted, so the \
         cluster metadata is unavailable: check that metadata.log.dir is mounted"
    )]
    StoreLost {
        /// The expected path of the store.
        path: PathBuf,
    },
    /// A directory is not formatted, and this node may not format it automatically.
    #[error(
        "{path} is not formatted: run `ottla format --cluster-id ID --config FILE` first. If this node \
         has lost its disks, see docs/operate/disks.md#replacing-a-disk instead"
    )]
    Unformatted {
        /// The directory.
        path: PathBuf,
    },
    /// A directory of a formatted node is empty: its disk is new, or not mounted.
    #[error(
        "{path} is empty, but node {node_id} was formatted before. Mount its disk, or if the \
         disk is new, run `{advice}`"
    )]
    EmptyDirectory {
        /// The directory.
        path: PathBuf,
        /// The node's id.
        node_id: BrokerId,
        /// The command that formats the directory for this node.
        advice: String,
    },
    /// The initial controllers do not match the configuration.
    #[error("{0}")]
    InitialControllers(String),
    /// The controller failed to start, or stopped.
    #[error(transparent)]
    Controller(#[from] controller::Error),
    /// The metadata store can't be opened.
    #[error(transparent)]
    Store(#[from] store::Error),
    /// The controller rejected this broker's registration.
    #[error("the controller refuses to register this broker: {0}")]
    Registration(String),
    /// No controller registered the broker in time.
    #[error(
        "no controller registered this broker within {within:?} \
         (initial.broker.registration.timeout.ms): {reason}"
    )]
    NotRegistered {
        /// The registration timeout.
        within: std::time::Duration,
        /// Why the last attempt failed.
        reason: String,
    },
    /// The broker registered, but was not unfenced in time.
    #[error(
        "the controller did not unfence this broker within {0:?} (server.max.startup.time.ms): \
         check the controller's log, or raise the limit if opening the logs is slow"
    )]
    NotInService(std::time::Duration),
    /// The metadata log contains a record that this version cannot decode.
    #[error(
        "this version of ottla can't read the cluster's metadata: {0}; run a version that \
         supports it"
    )]
    UnreadableMetadata(protocol::DecodeError),
    /// A critical task panicked.
    #[error("{0} panicked: this is a bug; see the panic message above")]
    Bug(&'static str),
    /// All log directories are offline.
    #[error("all log directories have failed: {0}")]
    NoLogDir(String),
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] crate::config::ConfigError),
}

fn listen_hint(source: &io::Error) -> &'static str {
    if source.kind() == io::ErrorKind::AddrInUse {
        "; another process listens there: stop it, or choose another port (listeners, \
         ottla.admin.listener, and --base-port of `ottla dev`)"
    } else {
        ""
    }
}
