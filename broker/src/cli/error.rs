//! The error of a command, its exit code, and an optional tip.

use std::io;

use base::config;
use protocol::ErrorCode;

use super::exit::Exit;

/// Why a command failed, in one line.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The configuration is invalid.
    #[error(transparent)]
    Config(#[from] config::ConfigError),
    /// The command line or the input is invalid.
    #[error("{0}")]
    Usage(String),
    /// The named topic, group, broker or key does not exist.
    #[error("{0}")]
    NotFound(String),
    /// The node failed to start, or failed while running.
    #[error(transparent)]
    Node(#[from] base::error::Error),
    /// The cluster timed out or is degraded, or the nodes of a development cluster have exited.
    #[error("{0}")]
    Ended(String),
    /// The cluster is unreachable, or responded with an error.
    #[error(transparent)]
    Client(#[from] client::Error),
    /// A runtime, signal handler or child process could not be set up.
    #[error("can't start the process's threads: {0}")]
    Process(io::Error),
    /// Reading the input failed.
    #[error("can't read the input: {0}")]
    Input(io::Error),
    /// Writing the output failed.
    #[error("can't write the output: {0}")]
    Output(#[from] io::Error),
    /// A signal stopped the command before it finished.
    #[error("interrupted")]
    Interrupted,
    /// An error with a suggested fix.
    #[error("{error}")]
    Advised {
        /// The failure.
        error: Box<Self>,
        /// The suggested fix, in one line.
        tip: String,
    },
}

impl Error {
    /// Attaches a suggested fix.
    #[must_use]
    pub(super) fn with_tip(self, tip: impl Into<String>) -> Self {
        Self::Advised { error: Box::new(self), tip: tip.into() }
    }

    /// The suggested fix, if there is one.
    #[must_use]
    pub(super) fn tip(&self) -> Option<&str> {
        match self {
            Self::Advised { tip, .. } => Some(tip),
            _ => None,
        }
    }

    /// The process's exit code for this error.
    #[must_use]
    pub fn exit(&self) -> Exit {
        match self {
            Self::Config(_)
            | Self::Usage(_)
            | Self::Node(
                base::error::Error::Config(_) | base::error::Error::InitialControllers(_),
            ) => Exit::Usage,
            Self::NotFound(_) => Exit::NotFound,
            Self::Client(error) => error.code().map_or(Exit::Fault, exit_for_error_code),
            Self::Node(_)
            | Self::Ended(_)
            | Self::Process(_)
            | Self::Input(_)
            | Self::Output(_) => Exit::Fault,
            Self::Interrupted => Exit::Interrupted,
            Self::Advised { error, .. } => error.exit(),
        }
    }
}

impl From<tools::Error> for Error {
    fn from(error: tools::Error) -> Self {
        match error {
            tools::Error::Usage(message) => Self::Usage(message),
            tools::Error::NotFound(message) => Self::NotFound(message),
            tools::Error::Client(error) => Self::Client(error),
            tools::Error::Input(error) => Self::Input(error),
            tools::Error::Output(error) => Self::Output(error),
            tools::Error::Interrupted => Self::Interrupted,
            tools::Error::Advised { error, tip } => Self::from(*error).with_tip(tip),
            fault => Self::Ended(fault.to_string()),
        }
    }
}

/// Maps a broker's error code to an exit code.
fn exit_for_error_code(code: ErrorCode) -> Exit {
    match code {
        ErrorCode::UnknownTopicOrPartition
        | ErrorCode::UnknownTopicId
        | ErrorCode::GroupIdNotFound
        | ErrorCode::BrokerIdNotRegistered => Exit::NotFound,
        ErrorCode::InvalidConfig
        | ErrorCode::InvalidPartitions
        | ErrorCode::InvalidReplicaAssignment
        | ErrorCode::InvalidReplicationFactor
        | ErrorCode::InvalidTopicException => Exit::Usage,
        _ => Exit::Fault,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tip_does_not_change_exit_code() {
        let error = Error::NotFound("topic ordres does not exist".to_owned());
        let advised = error.with_tip("did you mean orders?");
        assert_eq!(advised.to_string(), "topic ordres does not exist");
        assert_eq!(advised.tip(), Some("did you mean orders?"));
        assert_eq!(advised.exit(), Exit::NotFound);
    }

    #[test]
    fn broker_error_codes_map_to_exit_codes() {
        let response_error = |code| {
            Error::Client(client::Error::Answer { subject: "topic t".into(), code, message: None })
        };
        assert_eq!(response_error(ErrorCode::InvalidConfig).exit(), Exit::Usage);
        assert_eq!(response_error(ErrorCode::UnknownTopicOrPartition).exit(), Exit::NotFound);
        assert_eq!(response_error(ErrorCode::NotController).exit(), Exit::Fault);
    }
}
