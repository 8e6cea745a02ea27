//! Cordoned log directories, which take no new replicas (KIP-1066).

use protocol::BrokerId;

use crate::ClusterImage;

/// The broker key that lists the cordoned directories; `*` stands for all.
pub const CORDONED_LOG_DIRS: &str = "cordoned.log.dirs";

impl ClusterImage {
    /// Whether all of a broker's online log directories are cordoned. The dynamic value `*` counts
    /// before the broker has reported it, so that a broker that is down can be cordoned.
    #[must_use]
    pub fn is_cordoned(&self, id: BrokerId) -> bool {
        let dynamic = self.configs().broker_value(id, CORDONED_LOG_DIRS);
        dynamic.is_some_and(|value| value.trim() == "*")
            || self.brokers().get(id).is_some_and(|broker| {
                !broker.cordoned_log_dirs.is_empty()
                    && broker.log_dirs.iter().all(|dir| broker.cordoned_log_dirs.contains(dir))
            })
    }
}
