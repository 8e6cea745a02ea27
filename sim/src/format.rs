//! Formats a node's directories, like `ottla format`.

use broker::{Env, FormatMode, InitialControllers, config::BrokerConfig, format_node};

/// The id of the tested cluster.
pub(crate) const CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAAQ";

/// The id of a second cluster on the same network.
pub(crate) const OTHER_CLUSTER_ID: &str = "AAAAAAAAAAAAAAAAAAAAAg";

/// The ids of the clusters that mirrors copy from.
pub(crate) const NEIGHBOUR_CLUSTER_IDS: [&str; 2] =
    ["AAAAAAAAAAAAAAAAAAAAAw", "AAAAAAAAAAAAAAAAAAAABA"];

/// Formats the directories that are not formatted yet: on a new node, after an interrupted format,
/// or on a replaced disk.
pub(crate) fn format(
    config: &BrokerConfig,
    env: &Env,
    cluster_id: &str,
    initial: &InitialControllers,
) -> Result<(), broker::Error> {
    format_node(config, env, cluster_id, initial, FormatMode::MissingOnly).map(drop)
}
