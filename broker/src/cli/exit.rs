//! Exit codes. Scripts depend on these numbers, so they never change.

use std::process::ExitCode;

/// The end of `ottla --help`.
pub(super) const HELP: &str = "\
Exit codes:
  0    success
  1    the cluster or the machine failed, or the cluster rejected the request
  2    the command line or a configuration is invalid
  3    the named topic, group, broker or key does not exist
  4    verify: the history is invalid
  5    verify: the history is inconclusive
  6    cluster rehearse: something would stop, or records would be lost
  130  interrupted by a signal

Environment:
  OTTLA_BOOTSTRAP  bootstrap brokers, unless --bootstrap is given
  OTTLA_PROFILE    the connection profile, unless a flag or variable names the cluster
  NO_COLOR         disables colours, even on a terminal";

/// An exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The command succeeded.
    Done,
    /// The cluster or the machine failed, or the cluster rejected the request. A retry may succeed.
    Fault,
    /// The command line or a configuration is invalid. Clap uses the same code for usage errors.
    Usage,
    /// The named topic, group, broker or key does not exist.
    NotFound,
    /// `verify` has found the history invalid.
    Invalid,
    /// `verify` could not decide on the history.
    Inconclusive,
    /// `cluster rehearse` has a finding.
    AtRisk,
    /// A signal stopped the command before it finished. Shells use the same code for SIGINT.
    Interrupted,
}

impl Exit {
    /// The numeric exit code.
    #[must_use]
    pub fn code(self) -> u8 {
        match self {
            Self::Done => 0,
            Self::Fault => 1,
            Self::Usage => 2,
            Self::NotFound => 3,
            Self::Invalid => 4,
            Self::Inconclusive => 5,
            Self::AtRisk => 6,
            Self::Interrupted => 130,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(exit.code())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_exit_code_is_in_the_help() {
        let all = [
            Exit::Done,
            Exit::Fault,
            Exit::Usage,
            Exit::NotFound,
            Exit::Invalid,
            Exit::Inconclusive,
            Exit::AtRisk,
            Exit::Interrupted,
        ];
        let documented: Vec<u8> = HELP
            .lines()
            .skip(1)
            .map_while(|line| line.split_whitespace().next()?.parse().ok())
            .collect();
        assert_eq!(documented, all.map(Exit::code));
    }
}
