//! Checks that the other voters support a higher feature level before it is finalised.
//!
//! Brokers report their supported levels when they register. Voters do not register, so they are
//! queried before an upgrade: a voter without a level of `metadata.version` would stop at the first
//! record written at it, and one without another feature could not change its level.

use super::{Quorum, connect, network::Network};
use crate::quorum_bootstrap::REQUEST_TIMEOUT;

impl Quorum {
    /// Returns an error message if a voter does not support one of the features at its new level,
    /// or cannot be reached.
    pub(crate) async fn find_upgrade_blocker(&self, levels: &[(&str, i16)]) -> Option<String> {
        for (key, voter) in self.info().voters {
            if key == self.config.key {
                continue;
            }
            let Network { links, listed, .. } = &self.network;
            let (id, configured) = (key.node_id, listed.get(&key.node_id).cloned());
            let at = configured.unwrap_or(voter.endpoint);
            match connect(&*links.net, &at, REQUEST_TIMEOUT).await {
                Ok(voter) if levels.iter().all(|(name, level)| voter.has_feature(name, *level)) => {
                }
                Ok(_) => return Some(format!("Controller {id} does not support this version.")),
                Err(error) => {
                    return Some(format!(
                        "Unable to get the supported versions of controller {id}: {error}"
                    ));
                }
            }
        }
        None
    }
}
