//! Cordoned log directories, which take no new replicas (KIP-1066).

use protocol::{BrokerId, DirectoryId};

use crate::{BrokerRegistration, ClusterImage};

/// The broker key that lists the cordoned directories; `*` stands for all.
pub const CORDONED_LOG_DIRS: &str = "cordoned.log.dirs";

/// A value of `cordoned.log.dirs`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Cordon<'a> {
    /// Every log directory, also one that is added later.
    All,
    /// The directories with these paths.
    Paths(Vec<&'a str>),
}

impl<'a> Cordon<'a> {
    /// Parses a comma-separated list.
    ///
    /// # Errors
    /// The reason, if `*` is combined with other entries.
    pub fn parse(value: &'a str) -> Result<Self, &'static str> {
        let paths: Vec<_> = value.split(',').map(str::trim).filter(|it| !it.is_empty()).collect();
        match paths[..] {
            ["*"] => Ok(Self::All),
            _ if paths.contains(&"*") => Err("* cannot be combined with other entries"),
            _ => Ok(Self::Paths(paths)),
        }
    }
}

impl ClusterImage {
    /// Whether all of a broker's online log directories are cordoned. The dynamic value `*` counts
    /// before the broker has reported it, so that a broker that is down can be cordoned.
    #[must_use]
    pub fn is_cordoned(&self, id: BrokerId) -> bool {
        let dynamic = self.configs().broker_value(id, CORDONED_LOG_DIRS);
        dynamic.is_some_and(|value| Cordon::parse(value) == Ok(Cordon::All))
            || self.brokers().get(id).is_some_and(|broker| {
                !broker.cordoned_log_dirs.is_empty()
                    && broker.log_dirs.iter().all(|dir| broker.cordoned_log_dirs.contains(dir))
            })
    }

    /// The cordoned directories to record for a broker that reports `reported`. `None` if the
    /// registration already has them.
    pub(crate) fn changed_cordon(
        &self,
        broker: &BrokerRegistration,
        reported: &[DirectoryId],
    ) -> Option<Vec<DirectoryId>> {
        let online = broker.log_dirs.iter().copied();
        let cordoned: Vec<_> = online.filter(|dir| reported.contains(dir)).collect();
        (cordoned != broker.cordoned_log_dirs).then_some(cordoned)
    }
}

#[cfg(test)]
mod tests;
