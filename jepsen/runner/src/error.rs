//! The errors that end a run without a verdict.

use std::{io, path::PathBuf};

/// Why a run or a check could not be carried out.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An option or the history file is invalid.
    #[error("{0}")]
    Input(String),
    /// The cluster refused a request that prepares the run.
    #[error(transparent)]
    Client(#[from] client::Error),
    /// The cluster, the client program or a fault command failed.
    #[error("{0}")]
    Run(String),
    /// A file of the run's directory could not be written.
    #[error("can't write {}: {source}", .path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// The cause.
        source: io::Error,
    },
    /// A signal stopped the run before its workloads began.
    #[error("interrupted")]
    Interrupted,
}
