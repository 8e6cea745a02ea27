//! `replica.selector.class`: the built-in selectors of KIP-392, by their Java class names.

use super::sources::{PLUGINS_UNSUPPORTED, Settings};

const KEY: &str = "replica.selector.class";
const LEADER: &str = "org.apache.kafka.common.replica.LeaderSelector";
const RACK_AWARE: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// How a leader chooses the replica that a consumer reads from.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum ReplicaSelector {
    /// Always the leader.
    #[default]
    Leader,
    /// An in-sync replica in the consumer's rack, if there is one.
    RackAware,
}

impl ReplicaSelector {
    pub(super) fn from_settings(settings: &mut Settings) -> Self {
        match settings.text(KEY).as_deref() {
            None | Some(LEADER) => Self::Leader,
            Some(RACK_AWARE) => Self::RackAware,
            Some(_) => {
                let warning = format!(
                    "{PLUGINS_UNSUPPORTED}, so consumers read from leaders; the built-in selector \
                     by rack is {RACK_AWARE}"
                );
                settings.warn(KEY, &warning);
                Self::Leader
            }
        }
    }
}
