//! The version and commit of each node, from Ottla's tagged fields in the ApiVersions response.

use std::{collections::BTreeMap, fmt, time::Duration};

use client::{
    Connection, ConnectionOptions, admin::Quorum, connection::api_versions_request, net::Net,
};
use controller::join::join_all;
use metadata::MetadataVersion;
use protocol::{
    BrokerId,
    api::{api_versions::ApiVersionsResponse, describe_cluster::DescribeClusterBroker},
};
use serde::Serialize;
use tokio::time::timeout;

/// The maximum length of a displayed version or commit.
const CHARS_MAX: usize = 64;

/// The build that a node runs. Apache Kafka reports none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub(super) struct NodeVersion {
    version: Option<String>,
    commit: Option<String>,
    #[serde(skip)]
    has_responded: bool,
    /// The highest `metadata.version` that it supports.
    #[serde(skip)]
    level_max: i16,
}

impl NodeVersion {
    /// ApiVersions needs no login, which a controller listener might refuse.
    async fn fetch(net: &dyn Net, host: &str, port: u16) -> Option<Self> {
        let options = ConnectionOptions::default();
        let connection = Connection::open_without_login(net, host, port, &options).await.ok()?;
        Some(Self::of(&connection.call(&api_versions_request()).await.ok()?))
    }

    fn of(response: &ApiVersionsResponse) -> Self {
        let printable = |text: &str| {
            let chars = text.chars().filter(char::is_ascii_graphic).take(CHARS_MAX);
            Some(chars.collect::<String>()).filter(|text| !text.is_empty())
        };
        let mut features = response.supported_features.iter();
        let levels = features.find(|feature| feature.name == MetadataVersion::FEATURE);

        Self {
            level_max: levels.map_or(0, |levels| levels.max_version),
            version: printable(&response.software_version),
            commit: printable(&response.software_commit),
            has_responded: true,
        }
    }
}

/// A table cell.
impl fmt::Display for NodeVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.version, &self.commit) {
            (Some(version), Some(commit)) => write!(f, "{version} ({commit})"),
            (Some(version), None) => f.write_str(version),
            (None, _) if self.has_responded => f.write_str("unknown"),
            (None, _) => f.write_str("-"),
        }
    }
}

/// The builds of the nodes that responded.
#[derive(Debug)]
pub(super) struct Versions(BTreeMap<BrokerId, NodeVersion>);

impl Versions {
    /// Queries each broker, and the controller listener of each other voter, for at most `limit`.
    pub(super) async fn fetch(
        net: &dyn Net,
        brokers: &[DescribeClusterBroker],
        quorum: Option<&Quorum>,
        limit: Duration,
    ) -> Self {
        let mut addresses = BTreeMap::new();
        for (id, listeners) in quorum.iter().flat_map(|quorum| &quorum.nodes) {
            addresses.extend(listeners.first().map(|first| (*id, (&first.host, first.port))));
        }
        for broker in brokers {
            if let Ok(port) = u16::try_from(broker.port) {
                addresses.insert(broker.broker_id, (&broker.host, port));
            }
        }
        let mut queries = Vec::new();
        for (id, (host, port)) in addresses {
            queries.push(async move {
                Some((id, timeout(limit, NodeVersion::fetch(net, host, port)).await.ok()??))
            });
        }
        Self(join_all(queries).await.into_iter().flatten().collect())
    }

    pub(super) fn of(&self, node: BrokerId) -> NodeVersion {
        self.0.get(&node).cloned().unwrap_or_default()
    }

    /// The Ottla nodes that run an older release than this command, if another node does not.
    pub(super) fn behind_this_release(&self) -> impl Iterator<Item = BrokerId> {
        let is_current = |node: &NodeVersion| node.level_max >= MetadataVersion::CURRENT.level();
        let has_begun = self.0.values().any(is_current);

        let is_behind = move |node: &NodeVersion| node.version.is_some() && !is_current(node);
        self.0.iter().filter(move |(_, node)| has_begun && is_behind(node)).map(|(id, _)| *id)
    }

    /// Whether two nodes differ. A node that reports no version differs from one that does.
    pub(super) fn are_mixed(&self) -> bool {
        let first = self.0.values().next();
        self.0.values().any(|version| Some(version) != first)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reported(version: &str, commit: &str) -> NodeVersion {
        NodeVersion::of(&ApiVersionsResponse {
            software_version: version.to_owned(),
            software_commit: commit.to_owned(),
            ..ApiVersionsResponse::default()
        })
    }

    #[test]
    fn cell_distinguishes_an_old_node_from_a_silent_one() {
        assert_eq!(reported("0.1.0", "abc").to_string(), "0.1.0 (abc)");
        assert_eq!(reported("", "").to_string(), "unknown");
        assert_eq!(Versions(BTreeMap::new()).of(BrokerId(1)).to_string(), "-");
    }

    #[test]
    fn reported_text_cannot_control_the_terminal() {
        assert_eq!(reported("1\x1b[2J\n", "").to_string(), "1[2J");
        assert_eq!(reported(&"9".repeat(1000), "").to_string().len(), CHARS_MAX);
    }

    #[test]
    fn another_commit_or_a_missing_version_is_mixed() {
        let are_mixed = |builds: &[(&str, &str)]| {
            let nodes = builds.iter().map(|(version, commit)| reported(version, commit));
            Versions((1..).map(BrokerId).zip(nodes).collect()).are_mixed()
        };
        assert!(!are_mixed(&[]));
        assert!(!are_mixed(&[("", ""), ("", "")]));
        assert!(!are_mixed(&[("0.1.0", "a"), ("0.1.0", "a")]));
        assert!(are_mixed(&[("0.1.0", "a"), ("0.1.0", "a"), ("0.1.0", "b")]));
        assert!(are_mixed(&[("", ""), ("0.1.0", "a")]));
    }
}
