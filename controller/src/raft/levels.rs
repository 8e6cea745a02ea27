//! Whether the other voters can follow the cluster to a higher level of `metadata.version`.
//!
//! Brokers say which levels they have when they register. Voters say it to nobody, so they are asked when it
//! matters: one that doesn't have the level can't apply what is written at it, and stops.

use metadata::MetadataVersion;

use super::{Quorum, connect, network::Network};
use crate::founding::REQUEST_TIMEOUT;

impl Quorum {
    /// Which voter can't follow, and why: it's too old, or doesn't say.
    pub(crate) async fn obstacle_to(&self, level: MetadataVersion) -> Option<String> {
        for (key, voter) in self.info().voters {
            if key == self.config.key {
                continue;
            }
            let Network { links, listed, .. } = &self.network;
            let (id, moved_to) = (key.node_id, listed.get(&key.node_id).cloned());
            let at = moved_to.unwrap_or(voter.endpoint);
            match connect(&*links.net, &at, REQUEST_TIMEOUT).await {
                Ok(voter) if voter.has_feature(MetadataVersion::FEATURE, level.level()) => {}
                Ok(_) => return Some(format!("Controller {id} does not support this version.")),
                Err(error) => {
                    return Some(format!("Controller {id} does not say what it supports: {error}"));
                }
            }
        }
        None
    }
}
