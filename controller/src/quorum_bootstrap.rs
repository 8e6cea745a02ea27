//! Bootstraps a quorum from `controller.quorum.voters`, when the nodes were formatted without each
//! other's directory ids.
//!
//! A voter key is a node id plus a directory id, so the voters first exchange their keys. Two steps
//! lead to the initial membership, and each needs a response from every voter:
//!
//! 1. A voter that has the keys of all voters durably *pins* that set as the initial voters.
//! 2. Once all voters have pinned the same set, the one with the lowest id writes the membership.
//!    The others wait for its Raft requests.
//!
//! A pinned set is permanent. A node that returns with an empty disk has a new key, which is not in
//! the other voters' pinned sets, even if their logs are still empty. It is rejected, so it can
//! neither vote twice in a term nor bootstrap a new cluster with other wiped nodes. All voters must
//! be up together only once, at the cluster's first start.
//!
//! A voter that formatted itself is not rejected. It adopts the directory id from the pinned set,
//! and joins as a newcomer. If that happens before the membership is written, the other voters
//! complete the bootstrap without it, provided that they are a majority: none of them has voted, so
//! no leader was ever elected.
//!
//! If every voter has lost its disk, the brokers prevent a second bootstrap: see `broker_reports`.

mod broker_reports;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use client::net::Net;
use protocol::{BrokerId, ErrorCode, Stored, sync::Mutex};
use store::{Batch, Durability, Store};
use tokio::time::{Instant, sleep};

pub(crate) use self::broker_reports::BrokerReports;
use crate::{
    Error, Member, VoterEndpoint, VoterKey, blocking, format, keys,
    raft::{Quorum, connect},
};

/// The timeout for connecting to a controller, including name lookup, and for its response.
pub(crate) const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// The delay between two rounds of VoterIdentity requests.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The delay before the first log line about a waiting bootstrap, and the interval between later
/// ones.
const WAIT_LOG_DELAY: Duration = Duration::from_secs(1);
const WAIT_LOG_INTERVAL: Duration = Duration::from_secs(5);

protocol::api! {
    key VoterIdentity, versions 0..=0, flexible 0..;

    /// Requests a controller's voter key and the voters that it knows.
    request VoterIdentityRequest {
        /// The sender's cluster id.
        cluster_id: String { 0.. },
        /// The sender's voter key.
        asking: VoterKey { 0.. },
    }

    /// A controller's identity. It is returned even if the sender belongs to another cluster.
    response VoterIdentityResponse {
        error_code: ErrorCode { 0.. },
        cluster_id: String { 0.. },
        key: VoterKey { 0.. },
        /// The voters in the responder's log, or else its pinned or formatted initial voters. Empty
        /// if it has none.
        voters: Vec<VoterKey> { 0.. },
        /// Whether the responder's Raft state is initialized.
        founded: bool { 0.. },
        /// Whether the responder still lacks committed entries, and so does not vote.
        is_newcomer: bool { 0.., tag 0 },
        /// The initial voters of the responder's quorum, if it knows them.
        initial_voters: Vec<VoterKey> { 0.., tag 10140 },
        /// The voters and observers in the responder's log, once they have changed.
        members: Vec<Member> { 0.., tag 10141 },
        /// The address that the responder advertises, if it has one.
        endpoint: Option<VoterEndpoint> { 0.., tag 10142 },
        /// The level that the responder has applied; 0 if it has no metadata, or runs 0.4.0.
        metadata_version: i16 { 0.., tag 10143 },
        /// Whether its static configuration holds the automatic upgrade back.
        holds_upgrade: bool { 0.., tag 10144 },
        /// The part of that configuration that concerns the whole cluster.
        settings: Option<metadata::record::ControllerRecord> { 0.., tag 10145 },
    }
}

protocol::stored! {
    /// The pinned set of initial voters.
    type 2, versions 0..=0;
    StoredInitialVoters {
        voters: Vec<VoterKey> { 0.. },
    }
}

/// Reads the pinned initial voters, if there are any.
///
/// # Errors
/// A store error, or a value that cannot be decoded.
pub(crate) fn pinned_voters(store: &dyn Store) -> Result<Option<BTreeSet<VoterKey>>, Error> {
    let Some(bytes) = store.get(keys::INITIAL_VOTERS)? else { return Ok(None) };
    let stored = StoredInitialVoters::from_bytes(Bytes::from(bytes))
        .map_err(|source| Error::Value { what: "initial voter set", source })?;
    Ok(Some(stored.voters.into_iter().collect()))
}

fn pin_voters(store: &dyn Store, voters: &BTreeSet<VoterKey>) -> Result<(), Error> {
    let stored = StoredInitialVoters { voters: voters.iter().copied().collect() };
    let mut batch = Batch::new();
    batch.put(keys::INITIAL_VOTERS, stored.to_bytes());
    Ok(store.write(batch, Durability::Synced)?)
}

/// The task that discovers the other voters and initializes the quorum.
pub(crate) struct QuorumBootstrap {
    pub cluster_id: Arc<str>,
    pub key: VoterKey,
    /// All configured voters, including this one.
    pub listed: BTreeMap<BrokerId, VoterEndpoint>,
    pub broker_reports: Arc<Mutex<BrokerReports>>,
    pub quorum: Arc<Quorum>,
    pub store: Arc<dyn Store>,
    pub net: Arc<dyn Net>,
}

impl QuorumBootstrap {
    /// Runs until the quorum is initialized. A rejection permanently stops this node's quorum.
    pub(crate) async fn run(self) {
        if let Err(error) = self.bootstrap().await {
            if !matches!(error, Error::Rejoining) {
                tracing::error!("{error}");
            }
            self.quorum.fail(error);
        }
    }

    async fn bootstrap(&self) -> Result<(), Error> {
        let mut log_at = Instant::now() + WAIT_LOG_DELAY;
        while !self.quorum.is_initialized().await? {
            let pinned = pinned_voters(&*self.store)?;
            let (responses, unreachable) = self.identify_all().await;
            let step = match next_step(&self.cluster_id, self.key, pinned, &responses, unreachable)
            {
                Err(Error::ForgottenVoter { known, .. }) if format::is_automatic(&*self.store)? => {
                    let store = Arc::clone(&self.store);
                    blocking::run(move || format::become_newcomer(&*store, known)).await?;
                    return Err(Error::Rejoining);
                }
                step => step?,
            };
            let step = self.broker_reports.lock().restrict(step);
            match step {
                Step::Wait(waiting_for) if Instant::now() >= log_at => {
                    log_at = Instant::now() + WAIT_LOG_INTERVAL;
                    tracing::info!("quorum bootstrap is waiting for {waiting_for}");
                }
                Step::Refuse(reason) if Instant::now() >= log_at => {
                    log_at = Instant::now() + WAIT_LOG_INTERVAL;
                    tracing::warn!("refusing to bootstrap a new quorum: {reason}");
                }
                Step::Wait(_) | Step::Refuse(_) => {}
                Step::PinVoters(voters) => {
                    let store = Arc::clone(&self.store);
                    blocking::run(move || pin_voters(&*store, &voters)).await?;
                    continue;
                }
                Step::Initialize(voters) => return self.initialize(&voters).await,
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    async fn initialize(&self, voters: &BTreeSet<VoterKey>) -> Result<(), Error> {
        let endpoint = |key: &VoterKey| self.listed[&key.node_id].clone();
        let voters: BTreeMap<_, _> = voters.iter().map(|key| (*key, endpoint(key))).collect();
        tracing::info!(
            "bootstrapping the quorum with voters {}",
            join_ids(voters.keys().map(|key| key.node_id))
        );
        self.quorum.initialize(voters).await
    }

    /// Sends VoterIdentity to every configured voter. Returns the responses and the ids of the
    /// voters that did not respond.
    async fn identify_all(
        &self,
    ) -> (BTreeMap<BrokerId, VoterIdentityResponse>, BTreeSet<BrokerId>) {
        let (mut responses, mut unreachable) = (BTreeMap::new(), BTreeSet::new());
        let requests = self.listed.iter().map(|(id, at)| async move {
            (*id, identify(&*self.net, at, &self.cluster_id, self.key).await)
        });
        for (id, response) in futures_util::future::join_all(requests).await {
            match response {
                Ok(response) if response.error_code.is_none() => {
                    responses.insert(id, response);
                }
                Ok(response) => {
                    tracing::debug!(voter = %id, error = %response.error_code, "VoterIdentity request was rejected");
                    unreachable.insert(id);
                }
                Err(error) => {
                    tracing::debug!(voter = %id, %error, "VoterIdentity request failed");
                    unreachable.insert(id);
                }
            }
        }
        // This node has its own key, so it need not reach itself.
        unreachable.remove(&self.key.node_id);
        (responses, unreachable)
    }
}

/// Sends a VoterIdentity request to a controller.
pub(crate) async fn identify(
    net: &dyn Net,
    at: &VoterEndpoint,
    cluster_id: &str,
    asking: VoterKey,
) -> Result<VoterIdentityResponse, client::Error> {
    let request = VoterIdentityRequest { cluster_id: cluster_id.to_owned(), asking };
    connect(net, at, REQUEST_TIMEOUT).await?.call(&request).await
}

/// The next bootstrap step, given the responses so far.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// Wait; the text describes for what.
    Wait(String),
    /// Wait, because the cluster has existed before, or a voter's address leads to another node. The
    /// text gives the evidence and the remedy.
    Refuse(String),
    /// Durably pin these initial voters.
    PinVoters(BTreeSet<VoterKey>),
    /// All voters have pinned this set: write the initial membership.
    Initialize(BTreeSet<VoterKey>),
}

/// Chooses the next step. `responses` is keyed by configured voter id and may include this node's
/// own. `unreachable` has the other voters that did not respond.
fn next_step(
    cluster_id: &str,
    own: VoterKey,
    pinned: Option<BTreeSet<VoterKey>>,
    responses: &BTreeMap<BrokerId, VoterIdentityResponse>,
    unreachable: BTreeSet<BrokerId>,
) -> Result<Step, Error> {
    // The address may be stale, and the next round resolves it again.
    for (listed, response) in responses {
        if let Err(wrong_peer) = check_identity(cluster_id, own, *listed, response) {
            return Ok(Step::Refuse(wrong_peer.to_string()));
        }
    }
    responses.values().try_for_each(|response| check_voters(own, response))?;

    let others = || responses.iter().filter(|(id, _)| **id != own.node_id).map(|(_, other)| other);
    if others().any(|other| other.founded) {
        return Ok(Step::Wait("the leader of the existing quorum".to_owned()));
    }
    if !unreachable.is_empty() {
        return Ok(Step::Wait(format!("controller {}", join_ids(unreachable))));
    }

    let all: BTreeSet<_> = others().map(|other| other.key).chain([own]).collect();
    // A pinned set is permanent, so this node must not pin one that differs from another voter's.
    let pinned_by_other = others().find(|other| !other.voters.is_empty());
    let earlier =
        pinned.clone().or_else(|| Some(pinned_by_other?.voters.iter().copied().collect()));
    if let Some(other) = earlier.as_ref().and_then(|earlier| all.difference(earlier).next()) {
        return Ok(Step::Wait(format!(
            "controller {} to return with its original disk: it has lost its directory",
            other.node_id
        )));
    }

    let newcomers: BTreeSet<_> =
        others().filter(|other| other.is_newcomer).map(|other| other.key).collect();
    // A newcomer has its key from an earlier voter set, which may have elected a leader.
    if !newcomers.is_empty() && (earlier.is_none() || 2 * newcomers.len() >= all.len()) {
        return Ok(Step::Refuse(format!(
            "controller {} has replaced a voter of an earlier quorum, and no majority of those \
             voters is intact. Restore their disks, or run `ottla recover` on one controller",
            join_ids(newcomers.iter().map(|key| key.node_id))
        )));
    }

    if pinned.is_none() {
        return Ok(Step::PinVoters(all));
    }
    let has_pinned =
        |other: &VoterIdentityResponse| other.voters.iter().copied().eq(all.iter().copied());
    if let Some(other) = others().find(|other| !other.is_newcomer && !has_pinned(other)) {
        return Ok(Step::Wait(format!(
            "controller {} to discover all other voters",
            other.key.node_id
        )));
    }

    let first = *all.difference(&newcomers).next().expect("the set includes this voter");
    if first == own {
        return Ok(Step::Initialize(all));
    }
    Ok(Step::Wait(format!("controller {} to write the initial membership", first.node_id)))
}

/// Checks that a response comes from the listed voter.
fn check_identity(
    cluster_id: &str,
    own: VoterKey,
    listed: BrokerId,
    response: &VoterIdentityResponse,
) -> Result<(), Error> {
    let other = response.key.node_id;
    if response.cluster_id != cluster_id {
        return Err(Error::MismatchedCluster {
            controller: listed,
            theirs: response.cluster_id.clone(),
            own: cluster_id.to_owned(),
        });
    }
    if other != listed {
        return Err(Error::MisplacedVoter { listed, found: other });
    }
    if other == own.node_id && response.key != own {
        return Err(Error::TakenNodeId { id: other });
    }
    Ok(())
}

/// Checks that the voters that another one knows include this node.
fn check_voters(own: VoterKey, response: &VoterIdentityResponse) -> Result<(), Error> {
    let other = response.key.node_id;
    if response.voters.is_empty() || response.voters.contains(&own) {
        return Ok(());
    }
    let known = response.voters.iter().find(|voter| voter.node_id == own.node_id);
    Err(match known {
        Some(known) => Error::ForgottenVoter {
            id: own.node_id,
            own: own.directory_id,
            known: known.directory_id,
            reported_by: other,
        },
        None => Error::UnknownVoter {
            id: own.node_id,
            voters: join_ids(response.voters.iter().map(|voter| voter.node_id)),
            reported_by: other,
        },
    })
}

pub(crate) fn join_ids(ids: impl IntoIterator<Item = BrokerId>) -> String {
    let ids: Vec<_> = ids.into_iter().map(|id| id.to_string()).collect();
    ids.join(", ")
}

#[cfg(test)]
mod tests;
