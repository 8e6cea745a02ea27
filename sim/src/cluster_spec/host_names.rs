//! Clusters whose nodes know each other by host name, and not by address.

use std::net::IpAddr;

use protocol::BrokerId;

use super::{ClusterSpec, NodeSpec, address_of};

/// Marks such a cluster among its settings. No node receives it.
pub(super) const MARKER: &str = "simulator.host.names=true";

const PREFIX: &str = "node-";

/// RFC 2606 reserves this domain.
const SUFFIX: &str = ".test";

/// The address of the node with this host name.
pub(crate) fn address_of_name(name: &str) -> Option<IpAddr> {
    let id: u8 = name.strip_prefix(PREFIX)?.strip_suffix(SUFFIX)?.parse().ok()?;
    Some(address_of(BrokerId(id.into())))
}

impl ClusterSpec {
    /// Uses host names in all listeners and in the lists of controllers.
    pub(crate) fn with_host_names(self) -> Self {
        self.with(MARKER)
    }

    pub(crate) fn has_host_names(&self) -> bool {
        self.settings.iter().any(|setting| setting == MARKER)
    }

    /// The host that a node advertises: its name or its address.
    pub(crate) fn host_of(&self, node: &NodeSpec) -> String {
        match self.has_host_names() {
            true => format!("{PREFIX}{}{SUFFIX}", node.id),
            false => node.address().to_string(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn named_cluster_has_no_address_in_its_settings() {
        let spec = ClusterSpec::separate(3, 3).with_host_names();

        for node in &spec.nodes {
            assert_eq!(address_of_name(&spec.host_of(node)), Some(node.address()));
            let settings = spec.settings_of(node).join("\n");
            assert!(!settings.contains("10.0.0.") && !settings.contains(MARKER), "{settings}");
        }
        assert_eq!(address_of_name("node-256.test"), None);
    }
}
