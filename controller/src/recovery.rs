//! Opening the store, and recovery from one that has lost synced data.
//!
//! Such a voter may have forgotten a vote or an acknowledged entry, so nothing that is left of its store is used. It
//! replaces the store by an empty one and joins as a newcomer, which does not vote until the leader has refilled it. The
//! damaged files are deleted only once a quorum of other voters is known to have the log: until then they may be the
//! best copy there is.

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

/// Opens this node's store, after replacing it if it is damaged and other voters can refill it.
///
/// # Errors
/// A store that can't be opened, is another node's, or is damaged or missing with nobody to refill it.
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
        "the controller's store has lost synced data; waiting for a quorum of the other voters to refill it"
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

/// Whether the store is this node's.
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

/// The key by which the quorum knows this node, once a majority of the voters is whole without it.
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

/// Counts the other voters that have the log.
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
    /// This node is no voter, or no quorum exists without it.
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
    fn a_store_is_replaced_only_when_a_majority_is_whole_without_it() {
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
    fn one_of_two_voters_and_a_stranger_are_never_refilled() {
        let finding = |own, of| Census::new("cluster", BrokerId(own)).count(&voter(2, of));
        assert_eq!(finding(1, 2), Finding::NeverRefillable);
        assert_eq!(finding(4, 3), Finding::NeverRefillable);
    }
}
