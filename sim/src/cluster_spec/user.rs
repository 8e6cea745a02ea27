//! The nodes of a user's own cluster, and the values of its keys.

use broker::config::broker_key;

use super::{ClusterSpec, NodeSpec};
use crate::schedule::UserCluster;

/// The names of the racks, which limit their number.
pub(crate) const RACKS: [&str; 9] = ["a", "b", "c", "d", "e", "f", "g", "h", "i"];

impl UserCluster {
    /// The cluster's nodes, still without its settings. Brokers take the racks in turn, and so do
    /// dedicated controllers.
    pub(crate) fn shape(&self) -> ClusterSpec {
        let (brokers, controllers) = (i32::from(self.brokers), i32::from(self.controllers));
        let mut spec = match self.has_dedicated_controllers {
            true => ClusterSpec::separate(controllers, brokers),
            false => {
                let node = |id| NodeSpec::new(id, true, id <= controllers);
                ClusterSpec::of((1..=brokers).map(node).collect())
            }
        };

        for is_broker in [true, false] {
            let nodes = spec.nodes.iter_mut().filter(|node| node.is_broker == is_broker);
            let racks = RACKS.into_iter().take(self.racks.into()).cycle();
            for (node, rack) in nodes.zip(racks) {
                node.rack = Some(rack);
            }
        }

        spec.has_initial_controllers = !self.has_static_voters && !spec.is_single();
        spec.with_unset_replication()
    }

    /// The fixed value of a key, or else its default.
    pub(crate) fn value(&self, key: &str) -> &str {
        let fixed = self.settings.get(key).map(String::as_str);
        fixed.or_else(|| broker_key(key)?.default).unwrap_or_default()
    }

    /// Like [`Self::value`], for a key that takes a number.
    pub(crate) fn number(&self, key: &str) -> i64 {
        self.value(key).parse().unwrap_or_default()
    }

    /// The fixed value of a key that takes a count. `None` if the cluster derives it.
    pub(crate) fn fixed_count(&self, key: &str) -> Option<usize> {
        self.settings.get(key)?.parse().ok()
    }

    /// Like [`Self::value`], for a key that takes a boolean.
    pub(crate) fn is_enabled(&self, key: &str) -> bool {
        self.value(key).eq_ignore_ascii_case("true")
    }

    /// The fixed settings, as `key=value`.
    pub(crate) fn assignments(&self) -> impl Iterator<Item = String> {
        self.settings.iter().map(|(key, value)| format!("{key}={value}"))
    }
}
