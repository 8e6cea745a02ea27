//! Formats a node's directories, like `ottla format`.

use std::sync::Arc;

use anyhow::Result;
use broker::{Env, FormatMode, InitialControllers, config::BrokerConfig, format_node};
use controller::format::{format_with_records, formatted};
use metadata::{ClusterImage, MetadataRecord, MetadataVersion};
use store::MemoryStores;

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
    level: MetadataVersion,
) -> Result<()> {
    // A replaced controller receives its level from the quorum.
    if level == MetadataVersion::CURRENT || matches!(initial, InitialControllers::Replaced(_)) {
        format_node(config, env, cluster_id, initial, FormatMode::MissingOnly)?;
        return Ok(());
    }

    // `ottla format` knows only the current level. So it formats a scratch store, whose identity and
    // voters the real store takes. That is no atomic step, and leaves out initial SCRAM users.
    let scratch = Env { stores: Arc::new(MemoryStores::default()), ..env.clone() };
    format_node(config, &scratch, cluster_id, initial, FormatMode::MissingOnly)?;

    let path = config.metadata_log_dir.join("controller");
    if let Some(found) = formatted(&*scratch.stores, &path)? {
        format_with_records(&*env.stores, &path, &found.format, &bootstrap_records(level))?;
    }
    Ok(())
}

/// The first records of a cluster that starts at this level.
fn bootstrap_records(level: MetadataVersion) -> Vec<MetadataRecord> {
    let mut records = ClusterImage::bootstrap_records();
    for record in &mut records {
        if let MetadataRecord::FeatureLevel(feature) = record
            && feature.name == MetadataVersion::FEATURE
        {
            feature.level = level.level();
        }
    }
    records
}
