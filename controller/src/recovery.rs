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
    ControllerConfig, ControllerDoors, Error, Format, Formatted, VoterKey, blocking, format,
    founding::{self, VoterIdentityResponse},
};

/// How long a damaged voter waits for a quorum of the others before it gives up.
const QUORUM_WAIT_MAX: Duration = Duration::from_mins(5);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

/// Opens this node's store. A damaged or missing store is first replaced, if the other voters can
/// restore it.
///
/// # Errors
/// The store cannot be opened, belongs to another node, or is damaged or missing with no quorum to
/// restore it from.
pub(crate) async fn open_store(
    config: &ControllerConfig,
    doors: &ControllerDoors,
) -> Result<(Arc<dyn Store>, Formatted), Error> {
    let loss = match open(config, doors).await {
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
    let Some(key) = own_key_from_quorum(config, doors).await else { return Err(loss) };
    let (stores, path) = (Arc::clone(&doors.stores), config.store_dir.clone());
    let format = Format { cluster_id: config.cluster_id.clone(), key, voters: [].into() };
    blocking::run(move || {
        stores.destroy(&path)?;
        format::format_newcomer(&*stores, &path, &format)
    })
    .await?;
    open(config, doors).await
}

async fn open(
    config: &ControllerConfig,
    doors: &ControllerDoors,
) -> Result<(Arc<dyn Store>, Formatted), Error> {
    let (stores, config) = (Arc::clone(&doors.stores), config.clone());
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
async fn own_key_from_quorum(
    config: &ControllerConfig,
    doors: &ControllerDoors,
) -> Option<VoterKey> {
    let deadline = Instant::now() + QUORUM_WAIT_MAX;
    let asking = VoterKey { node_id: config.node_id, directory_id: DirectoryId::ZERO };
    let mut census = Census::new(&config.cluster_id, config.node_id);
    while Instant::now() < deadline {
        let identify = |at| founding::identify(&*doors.net, at, &config.cluster_id, asking);
        let mut responses: FuturesUnordered<_> =
            config.other_controllers.iter().map(identify).collect();
        while let Some(response) = responses.next().await {
            match response.map(|response| census.count(&response)) {
                Ok(Finding::Refillable(key)) => return Some(key),
                Ok(Finding::NeverRefillable) => return None,
                Ok(Finding::Undecided) | Err(_) => {}
            }
        }
        sleep(RETRY_PAUSE).await;
    }
    None
}

/// Counts the other voters that have an intact log.
#[derive(Debug)]
struct Census<'a> {
    cluster_id: &'a str,
    own: BrokerId,
    whole: BTreeSet<VoterKey>,
}

#[derive(Debug, PartialEq, Eq)]
enum Finding {
    Undecided,
    Refillable(VoterKey),
    /// This node is not a voter, or the others cannot form a quorum without it.
    NeverRefillable,
}

impl<'a> Census<'a> {
    fn new(cluster_id: &'a str, own: BrokerId) -> Self {
        Self { cluster_id, own, whole: BTreeSet::new() }
    }

    fn count(&mut self, other: &VoterIdentityResponse) -> Finding {
        let is_whole = other.error_code.is_none()
            && other.cluster_id == self.cluster_id
            && other.founded
            && !other.is_newcomer
            && other.key.node_id != self.own
            && other.voters.contains(&other.key);
        if !is_whole {
            return Finding::Undecided;
        }
        self.whole.insert(other.key);
        match other.voters.iter().find(|voter| voter.node_id == self.own) {
            Some(key) if self.whole.len() > other.voters.len() / 2 => Finding::Refillable(*key),
            Some(_) if other.voters.len() >= 3 => Finding::Undecided,
            _ => Finding::NeverRefillable,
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
        let mut census = Census::new("cluster", BrokerId(1));
        let not_whole = [
            VoterIdentityResponse { is_newcomer: true, ..voter(3, 3) },
            VoterIdentityResponse { founded: false, ..voter(3, 3) },
            VoterIdentityResponse { cluster_id: "other".to_owned(), ..voter(3, 3) },
        ];
        for response in [voter(2, 3), voter(2, 3)].iter().chain(&not_whole) {
            assert_eq!(census.count(response), Finding::Undecided);
        }
        assert_eq!(census.count(&voter(3, 3)), Finding::Refillable(1.into()));
    }

    #[test]
    fn one_of_two_voters_and_a_non_voter_are_unrecoverable() {
        let finding = |own, of| Census::new("cluster", BrokerId(own)).count(&voter(2, of));
        assert_eq!(finding(1, 2), Finding::NeverRefillable);
        assert_eq!(finding(4, 3), Finding::NeverRefillable);
    }
}
