//! The faults of a node: what stops it from starting or going on. Each prints as one line that names
//! what is wrong and, where there is a remedy, the remedy.

use std::{io, path::PathBuf};

use protocol::BrokerId;

/// Why a node can't start, or had to stop.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// A listener's address can't be bound.
    #[error("cannot listen on {host}:{port} for listener {listener}: {source}{}", hint(source))]
    Listen {
        /// The listener's name.
        listener: String,
        /// Its host.
        host: String,
        /// Its port.
        port: u16,
        /// What the system said.
        source: io::Error,
    },
    /// Another process has registered as the same broker, and lives.
    #[error(
        "another process is broker {0} by now, and this one leads nothing any more: if two nodes have \
         node.id={0}, give one of them a number of its own"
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
        /// What doesn't match, and what to do.
        reason: String,
    },
    /// A directory is formatted, and the store that was formatted before it is gone.
    #[error(
        "the controller's store {path} is gone, but the node was formatted: is metadata.log.dir \
         mounted? Without it the cluster's topics are unknown"
    )]
    StoreLost {
        /// The store.
        path: PathBuf,
    },
    /// A directory isn't formatted, and this node may not do it by itself.
    #[error("{path} is not formatted: run `ottla format --cluster-id ID --config FILE` first")]
    Unformatted {
        /// The directory.
        path: PathBuf,
    },
    /// A directory isn't formatted, and the node was: a new disk, or one that isn't mounted.
    #[error(
        "{path} is empty, and node {node_id} was formatted before. Mount its disk; if it has a new \
         one: `{advice}`"
    )]
    EmptyDirectory {
        /// The directory.
        path: PathBuf,
        /// The node.
        node_id: BrokerId,
        /// The command that makes it the node's.
        advice: String,
    },
    /// Whom the quorum is to begin with doesn't fit the configuration.
    #[error("{0}")]
    InitialControllers(String),
    /// The controller can't run.
    #[error(transparent)]
    Controller(#[from] controller::Error),
    /// The store of the metadata can't be opened.
    #[error(transparent)]
    Store(#[from] store::Error),
    /// The controller refuses this broker.
    #[error("the controller refuses to register this broker: {0}")]
    Registration(String),
    /// No controller registered the broker in time.
    #[error(
        "no controller registered this broker within {within:?} \
         (initial.broker.registration.timeout.ms): {reason}"
    )]
    NotRegistered {
        /// How long it tried.
        within: std::time::Duration,
        /// Why the last try failed.
        reason: String,
    },
    /// The broker registered and wasn't unfenced.
    #[error(
        "the controller did not take this broker into service within {0:?} \
         (server.max.startup.time.ms)"
    )]
    NotInService(std::time::Duration),
    /// A controller has told of a record that this version doesn't know.
    #[error("this version of ottla can't read the cluster's metadata: {0}; start one that can")]
    UnreadableMetadata(protocol::DecodeError),
    /// A bug has ended a task without which the node is none.
    #[error("a bug ended {0}: its report is above")]
    Bug(&'static str),
    /// No log directory is left.
    #[error("all log directories have failed: {0}")]
    NoLogDir(String),
    /// The configuration doesn't fit.
    #[error(transparent)]
    Config(#[from] crate::config::ConfigError),
}

fn hint(source: &io::Error) -> &'static str {
    if source.kind() == io::ErrorKind::AddrInUse {
        "; another process listens there: stop it, or choose another port (listeners, \
         ottla.admin.listener, and --base-port of `ottla dev`)"
    } else {
        ""
    }
}
