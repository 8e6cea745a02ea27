//! Asks the other controllers which feature levels they support. Unlike brokers, they do not
//! register them.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use client::{connection::api_versions_request, net::Net};
use metadata::{MetadataVersion, record::ControllerRecord};
use protocol::{BrokerId, api::api_versions::SupportedFeatureKey};
use tokio::time::timeout;

use crate::{
    VoterEndpoint, VoterKey,
    join::join_all,
    quorum_bootstrap::{REQUEST_TIMEOUT, VoterIdentityRequest},
    raft::{Quorum, connect},
};

/// Another member of the quorum.
#[derive(Debug)]
pub(crate) struct Peer {
    pub id: BrokerId,
    pub is_voter: bool,
    /// The error is the reason why it has not responded.
    pub build: Result<PeerBuild, String>,
}

/// A controller's response to the survey.
#[derive(Debug)]
pub(crate) struct PeerBuild {
    pub supported: Vec<SupportedFeatureKey>,
    /// The `metadata.version` that it has applied; 0 if it does not say.
    pub finalized: i16,
    /// Whether its static configuration holds the automatic upgrade back.
    pub holds_upgrade: bool,
    /// The part of that configuration that concerns the whole cluster; `None` from release 0.4.0.
    pub settings: Option<ControllerRecord>,
}

impl PeerBuild {
    fn supports(&self, name: &str, level: i16) -> bool {
        self.supported.iter().any(|feature| {
            feature.name == name && (feature.min_version..=feature.max_version).contains(&level)
        })
    }

    pub(crate) fn supports_current(&self) -> bool {
        self.supports(MetadataVersion::FEATURE, MetadataVersion::CURRENT.level())
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Survey {
    pub quorum: Arc<Quorum>,
    pub net: Arc<dyn Net>,
    pub cluster_id: Arc<str>,
    /// This node.
    pub key: VoterKey,
}

impl Survey {
    /// Asks all other voters and observers, for at most `limit`.
    pub(crate) async fn peers(&self, limit: Duration) -> Vec<Peer> {
        self.peers_except(&BTreeSet::new(), limit).await
    }

    /// Like [`Self::peers`], without the nodes in `skipped`.
    pub(crate) async fn peers_except(
        &self,
        skipped: &BTreeSet<BrokerId>,
        limit: Duration,
    ) -> Vec<Peer> {
        let info = self.quorum.info();
        let mut requests = Vec::new();
        for (key, member) in info.voters.iter().chain(&info.observers) {
            if *key == self.key || skipped.contains(&key.node_id) {
                continue;
            }

            let id = key.node_id;
            let is_voter = info.voters.contains_key(key);
            let endpoint = self.quorum.endpoint_of(*key, &member.endpoint);
            requests.push(async move {
                let build = timeout(limit, self.ask(id, &endpoint)).await;
                let build = build.unwrap_or_else(|_| {
                    Err(format!("{endpoint} has not responded within {limit:?}"))
                });
                Peer { id, is_voter, build }
            });
        }
        join_all(requests).await
    }

    /// The reason why the features cannot rise to these levels, as far as controllers are concerned.
    /// One without a level would stop at the first record written at it.
    pub(crate) async fn find_blocker(&self, levels: &[(&str, i16)]) -> Option<String> {
        let peers = self.peers(REQUEST_TIMEOUT).await;
        peers.into_iter().find_map(|Peer { id, is_voter, build }| match build {
            Ok(build) if levels.iter().all(|(name, level)| build.supports(name, *level)) => None,
            Ok(_) => Some(format!("Controller {id} does not support this version.")),
            // The quorum does not depend on an observer.
            Err(_) if !is_voter => None,
            Err(error) => {
                Some(format!("Unable to get the supported versions of controller {id}: {error}"))
            }
        })
    }

    async fn ask(&self, id: BrokerId, endpoint: &VoterEndpoint) -> Result<PeerBuild, String> {
        let request =
            VoterIdentityRequest { cluster_id: self.cluster_id.to_string(), asking: self.key };
        let exchange = async {
            let connection = connect(&*self.net, endpoint, REQUEST_TIMEOUT).await?;
            let versions = connection.call(&api_versions_request()).await?;
            let identity = connection.call(&request).await?;
            Ok::<_, client::Error>((versions, identity))
        };
        let (versions, identity) = exchange.await.map_err(|error| error.to_string())?;

        if !identity.error_code.is_none() {
            return Err(identity.error_code.to_string());
        }
        // A node that has taken over the address must neither stop this one, nor vouch for the member.
        if *identity.cluster_id != *self.cluster_id || identity.key.node_id != id {
            return Err(format!("another node responds at {endpoint}"));
        }

        // Release 0.4.0 has its level only in ApiVersions, and only if it is a broker too.
        let mut finalized = versions.finalized_features.iter();
        let listed = finalized.find(|feature| feature.name == MetadataVersion::FEATURE);
        let listed = listed.map_or(0, |feature| feature.max_version_level);
        Ok(PeerBuild {
            supported: versions.supported_features,
            finalized: identity.metadata_version.max(listed),
            holds_upgrade: identity.holds_upgrade,
            settings: identity.settings,
        })
    }
}
