//! Checks that the other controllers support a higher feature level before it is finalised.
//!
//! Brokers report their supported levels when they register. Controllers are queried before an
//! upgrade instead: a voter without a level of `metadata.version` would stop at the first record
//! written at it, and one without another feature could not change its level.

use super::{Quorum, connect};
use crate::quorum_bootstrap::REQUEST_TIMEOUT;

impl Quorum {
    /// Returns an error message if a controller does not support one of the features at its new
    /// level, or a voter cannot be reached.
    pub(crate) async fn find_upgrade_blocker(&self, levels: &[(&str, i16)]) -> Option<String> {
        let info = self.info();
        for (key, member) in info.voters.iter().chain(&info.observers) {
            if *key == self.config.key {
                continue;
            }
            let (id, at) = (key.node_id, self.endpoint_of(*key, &member.endpoint));
            match connect(&*self.network.links.net, &at, REQUEST_TIMEOUT).await {
                Ok(voter) if levels.iter().all(|(name, level)| voter.has_feature(name, *level)) => {
                }
                Ok(_) => return Some(format!("Controller {id} does not support this version.")),
                // The quorum does not depend on an observer.
                Err(_) if info.observers.contains_key(key) => {}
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
