//! The error of a client command, with an optional tip.

use std::io;

use controller::rehearsal::GatherError;

/// Why a command failed, in one line.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The command line or the input is invalid.
    #[error("{0}")]
    Usage(String),
    /// The named topic, group, broker or key does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The cluster timed out or is degraded.
    #[error("{0}")]
    Cluster(String),
    /// The cluster is unreachable, or responded with an error.
    #[error(transparent)]
    Client(client::Error),
    /// Reading the input failed.
    #[error("can't read the input: {0}")]
    Input(io::Error),
    /// Writing the output failed.
    #[error("can't write the output: {0}")]
    Output(#[from] io::Error),
    /// A signal stopped the command before it finished.
    #[error("interrupted")]
    Interrupted,
    /// `verify` has found an anomaly, and has printed its verdict.
    #[error("the history is invalid")]
    Invalid,
    /// `verify` has found too little evidence, and has printed its verdict.
    #[error("the history is inconclusive")]
    Inconclusive,
    /// `cluster rehearse` has a finding, and has printed its report.
    #[error("the rehearsal has findings")]
    AtRisk,
    /// An error with a suggested fix.
    #[error("{error}")]
    Advised {
        /// The failure.
        error: Box<Self>,
        /// The suggested fix, in one line.
        tip: String,
    },
}

impl From<client::Error> for Error {
    fn from(error: client::Error) -> Self {
        match error {
            client::Error::InvalidOption { .. } => Self::Usage(error.to_string()),
            _ => Self::Client(error),
        }
    }
}

impl From<GatherError> for Error {
    fn from(error: GatherError) -> Self {
        let tip = error.remedy();
        let error = match error {
            GatherError::Client(error) => Self::from(error),
            other => Self::Cluster(other.to_string()),
        };
        match tip {
            Some(tip) => error.with_tip(tip),
            None => error,
        }
    }
}

impl Error {
    /// Attaches a suggested fix.
    pub(crate) fn with_tip(self, tip: impl Into<String>) -> Self {
        Self::Advised { error: Box::new(self), tip: tip.into() }
    }

    /// The suggested fix, if there is one.
    #[must_use]
    pub fn tip(&self) -> Option<&str> {
        match self {
            Self::Advised { tip, .. } => Some(tip),
            _ => None,
        }
    }
}
