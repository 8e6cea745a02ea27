//! Opens the controller's store, and recovers from one that has lost synced data.
//!
//! Such a voter may have lost a vote or an acknowledged entry, so none of its remaining data is
//! used. It replaces the store with an empty one and joins as a newcomer, which does not vote until
//! it has caught up. The damaged files are deleted only once a quorum of other voters is known to
//! have the log, because until then they may be the best copy.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures_util::{StreamExt, stream::FuturesUnordered};
use protocol::{BrokerId, DirectoryId};
use store::Store;
use tokio::time::{Instant, sleep};

use crate::{
    ControllerConfig, ControllerEnv, Error, Format, Formatted, VoterKey, blocking, format,
    quorum_bootstrap::{self, VoterIdentityResponse},
};

/// How long a damaged voter waits for a quorum of the others before it gives up.
const QUORUM_WAIT_MAX: Duration = Duration::from_mins(5);
const RETRY_PAUSE: Duration = Duration::from_millis(250);
/// The most controllers that a damaged voter contacts.
const TARGETS_MAX: usize = 64;

/// Opens this node's store. A damaged or missing store is first replaced, if the other voters can
/// restore it.
///
/// # Errors
/// The store cannot be opened, belongs to another node, or is damaged or missing with no quorum to
/// restore it from.
pub(crate) async fn open_store(
    config: &ControllerConfig,
    env: &ControllerEnv,
) -> Result<(Arc<dyn Store>, Formatted), Error> {
    let loss = match open(config, env).await {
        Err(Error::Store(error)) if error.is_damage() => Error::StoreDamaged(error),
        Err(missing @ Error::Unformatted { .. }) => missing,
        opened => return opened,
    };
    if config.other_controllers.is_empty() {
        return Err(loss);
    }
    tracing::warn!(
        path = %config.store_dir.display(),
        cause = %std::error::Error::source(&loss).map_or_else(|| "no store".to_owned(), ToString::to_string),
        "controller store has lost synced data; waiting for a quorum of the other voters to \
         recover from"
    );
    let Some(key) = own_key_from_quorum(config, env).await else { return Err(loss) };
    let (stores, path) = (Arc::clone(&env.stores), config.store_dir.clone());
    let format = Format { cluster_id: config.cluster_id.clone(), key, voters: [].into() };
    blocking::run(move || {
        stores.destroy(&path)?;
        format::format_newcomer(&*stores, &path, &format)
    })
    .await?;
    open(config, env).await
}

async fn open(
    config: &ControllerConfig,
    env: &ControllerEnv,
) -> Result<(Arc<dyn Store>, Formatted), Error> {
    let (stores, config) = (Arc::clone(&env.stores), config.clone());
    blocking::run(move || {
        let store = stores.open(&config.store_dir)?;
        let formatted = check_format(&*store, &config)?;
        Ok((store, formatted))
    })
    .await
}

/// Reads the store's format, and checks its cluster id and node id.
fn check_format(store: &dyn Store, config: &ControllerConfig) -> Result<Formatted, Error> {
    let path = config.store_dir.clone();
    let Some(formatted) = format::read(store)? else { return Err(Error::Unformatted { path }) };
    let found = &formatted.format;
    if found.cluster_id != config.cluster_id {
        let expected = config.cluster_id.clone();
        return Err(Error::ForeignCluster { path, found: found.cluster_id.clone(), expected });
    }
    if found.key.node_id != config.node_id {
        let (found, expected) = (found.key.node_id, config.node_id);
        return Err(Error::ForeignNode { path, found, expected });
    }
    Ok(formatted)
}

/// Waits until a majority of the voters, excluding this node, is intact, and returns this node's
/// key from their voter set.
async fn own_key_from_quorum(config: &ControllerConfig, env: &ControllerEnv) -> Option<VoterKey> {
    let deadline = Instant::now() + QUORUM_WAIT_MAX;
    let sender = VoterKey { node_id: config.node_id, directory_id: DirectoryId::ZERO };
    let mut survey = VoterSurvey::new(&config.cluster_id, config.node_id);
    let mut targets = config.other_controllers.clone();
    while Instant::now() < deadline {
        let asked = targets.clone();
        let identify = |at| quorum_bootstrap::identify(&*env.net, at, &config.cluster_id, sender);
        let mut responses: FuturesUnordered<_> = asked.iter().map(identify).collect();
        while let Some(response) = responses.next().await {
            // The configuration may lack voters that were added later.
            for member in response.iter().flat_map(|response| &response.members) {
                if targets.len() < TARGETS_MAX && !targets.contains(&member.endpoint) {
                    targets.push(member.endpoint.clone());
                }
            }
            match response.map(|response| survey.count(&response)) {
                Ok(SurveyResult::Recoverable(key)) => return Some(key),
                // Among several controllers, the one that says so may be a stranger.
                Ok(SurveyResult::Unrecoverable) if asked.len() == 1 => return None,
                Ok(SurveyResult::Unrecoverable | SurveyResult::Undecided) | Err(_) => {}
            }
        }
        sleep(RETRY_PAUSE).await;
    }
    None
}

/// Counts the other voters that have an intact log.
#[derive(Debug)]
struct VoterSurvey<'a> {
    cluster_id: &'a str,
    own: BrokerId,
    intact: BTreeSet<VoterKey>,
}

#[derive(Debug, PartialEq, Eq)]
enum SurveyResult {
    Undecided,
    Recoverable(VoterKey),
    /// This node is not a member, or the others cannot form a quorum without it.
    Unrecoverable,
}

impl<'a> VoterSurvey<'a> {
    fn new(cluster_id: &'a str, own: BrokerId) -> Self {
        Self { cluster_id, own, intact: BTreeSet::new() }
    }

    fn count(&mut self, other: &VoterIdentityResponse) -> SurveyResult {
        let is_intact = other.error_code.is_none()
            && other.cluster_id == self.cluster_id
            && other.founded
            && !other.is_newcomer
            && other.key.node_id != self.own
            && other.voters.contains(&other.key);
        if !is_intact {
            return SurveyResult::Undecided;
        }
        self.intact.insert(other.key);
        // Responses from before and after a change of the voters name different sets.
        let intact = other.voters.iter().filter(|voter| self.intact.contains(voter)).count();
        let mut members = other.voters.iter().chain(other.members.iter().map(|it| &it.key));
        match members.find(|member| member.node_id == self.own) {
            Some(key) if intact > other.voters.len() / 2 => SurveyResult::Recoverable(*key),
            Some(key) if other.voters.len() >= 3 || !other.voters.contains(key) => {
                SurveyResult::Undecided
            }
            _ => SurveyResult::Unrecoverable,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn voter(number: u64, of: u64) -> VoterIdentityResponse {
        VoterIdentityResponse {
            cluster_id: "cluster".to_owned(),
            key: number.into(),
            voters: (1..=of).map(VoterKey::from).collect(),
            founded: true,
            ..VoterIdentityResponse::default()
        }
    }

    #[test]
    fn store_is_replaced_only_when_a_majority_of_others_is_intact() {
        let mut survey = VoterSurvey::new("cluster", BrokerId(1));
        let not_intact = [
            VoterIdentityResponse { is_newcomer: true, ..voter(3, 3) },
            VoterIdentityResponse { founded: false, ..voter(3, 3) },
            VoterIdentityResponse { cluster_id: "other".to_owned(), ..voter(3, 3) },
        ];
        for response in [voter(2, 3), voter(2, 3)].iter().chain(&not_intact) {
            assert_eq!(survey.count(response), SurveyResult::Undecided);
        }
        assert_eq!(survey.count(&voter(3, 3)), SurveyResult::Recoverable(1.into()));
    }

    #[test]
    fn observer_recovers_and_a_removed_voter_does_not_count() {
        let observer = crate::Member { key: 9.into(), ..Default::default() };
        let response = |number, of| VoterIdentityResponse {
            members: vec![observer.clone()],
            ..voter(number, of)
        };
        let mut survey = VoterSurvey::new("cluster", BrokerId(9));
        assert_eq!(survey.count(&response(3, 3)), SurveyResult::Undecided);
        assert_eq!(survey.count(&response(1, 2)), SurveyResult::Undecided);
        assert_eq!(survey.count(&response(2, 2)), SurveyResult::Recoverable(9.into()));
    }

    #[test]
    fn one_of_two_voters_and_a_non_voter_are_unrecoverable() {
        let result = |own, of| VoterSurvey::new("cluster", BrokerId(own)).count(&voter(2, of));
        assert_eq!(result(1, 2), SurveyResult::Unrecoverable);
        assert_eq!(result(4, 3), SurveyResult::Unrecoverable);
    }
}
