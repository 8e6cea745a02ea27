//! The rules for changing the quorum's members. Sans-IO.

use std::{collections::BTreeSet, time::Duration};

use metadata::Refusal;
use protocol::{BrokerId, DirectoryId, ErrorCode, api::add_raft_voter::AddRaftVoterRequest};

use crate::{
    QuorumInfo, VoterEndpoint, VoterKey,
    quorum_bootstrap::{VoterIdentityResponse, join_ids},
};

/// The most observers. The leader replicates to each of them.
const OBSERVERS_MAX: usize = 16;
/// The longest host name, as in DNS.
const HOST_BYTES_MAX: usize = 255;

pub(super) fn refusal(error: ErrorCode, message: impl Into<String>) -> Refusal {
    Refusal { error, message: message.into() }
}

pub(super) fn in_progress() -> Refusal {
    let message = "Another change of the quorum is in progress. Try again when it has ended.";
    refusal(ErrorCode::RequestTimedOut, message)
}

pub(super) fn check_cluster_id(own: &str, given: Option<&str>) -> Result<(), Refusal> {
    match given {
        Some(given) if given != own => Err(refusal(
            ErrorCode::InconsistentClusterId,
            format!("The request is for cluster {given:?}, but this is cluster {own}."),
        )),
        _ => Ok(()),
    }
}

/// Checks the key and the endpoint that a request gives for a controller.
pub(super) fn check_target(key: VoterKey, at: &VoterEndpoint) -> Result<(), Refusal> {
    let is_host = |host: &str| {
        (1..=HOST_BYTES_MAX).contains(&host.len()) && host.bytes().all(|b| b.is_ascii_graphic())
    };
    let problem = if key.node_id.0 < 0 {
        format!("The node id {} is negative.", key.node_id)
    } else if key.directory_id == DirectoryId::ZERO {
        "The directory id is missing.".to_owned()
    } else if !is_host(&at.host) || at.port == 0 {
        "The controller's endpoint needs a host and a port.".to_owned()
    } else {
        return Ok(());
    };
    Err(refusal(ErrorCode::InvalidRequest, problem))
}

/// The controller that an AddRaftVoter request names. Of several listeners, the one with the
/// leader's listener name counts.
pub(super) fn requested_voter(
    request: &AddRaftVoterRequest,
    listener_name: &str,
) -> Result<(VoterKey, VoterEndpoint), Refusal> {
    let listener = match &request.listeners[..] {
        [only] => Some(only),
        all => all.iter().find(|listener| listener.name.eq_ignore_ascii_case(listener_name)),
    };
    let listener = listener.ok_or_else(|| {
        let message = format!("The request has no endpoint for the listener {listener_name}.");
        refusal(ErrorCode::InvalidRequest, message)
    })?;
    let key = VoterKey { node_id: request.voter_id, directory_id: request.voter_directory_id };
    let endpoint = VoterEndpoint { host: listener.host.clone(), port: listener.port };
    check_target(key, &endpoint)?;
    Ok((key, endpoint))
}

/// Checks that the controller at `at` is `key`, and that its log is empty or this quorum's.
pub(super) fn check_identity(
    cluster_id: &str,
    initial_voters: &[VoterKey],
    (key, at): (VoterKey, &VoterEndpoint),
    found: &VoterIdentityResponse,
) -> Result<(), Refusal> {
    let id = key.node_id;
    // A controller without a log may have been formatted to bootstrap a quorum of its own.
    let theirs = if found.initial_voters.is_empty() && !found.founded {
        &found.voters
    } else {
        &found.initial_voters
    };
    let (error, message) = if found.cluster_id != cluster_id {
        let theirs = &found.cluster_id;
        (
            ErrorCode::InconsistentClusterId,
            format!("The controller at {at} belongs to cluster {theirs:?}, not {cluster_id}."),
        )
    } else if found.key.node_id != id {
        let theirs = found.key.node_id;
        (ErrorCode::InvalidVoterKey, format!("The controller at {at} is node {theirs}, not {id}."))
    } else if found.key != key {
        let (theirs, given) = (found.key.directory_id, key.directory_id);
        (
            ErrorCode::InvalidVoterKey,
            format!("Controller {id} at {at} has directory id {theirs}, not {given}."),
        )
    } else if !theirs.is_empty() && theirs != initial_voters {
        (
            ErrorCode::InconsistentVoterSet,
            format!(
                "Controller {id} at {at} belongs to another quorum with this cluster id. Check the \
                 address. If that quorum was started by mistake, move the node's directories away, and \
                 format it with --no-initial-controllers."
            ),
        )
    } else {
        return Ok(());
    };
    Err(refusal(error, message))
}

/// Checks that the member `key` has moved, and has not been cloned. `holder` is the identity of the
/// controller that still responds with that key at `from`.
pub(super) fn check_move(
    key: VoterKey,
    from: &VoterEndpoint,
    to: &VoterEndpoint,
    holder: Option<&VoterIdentityResponse>,
) -> Result<(), Refusal> {
    // One process responds at both addresses if the old one is an alias, or its former listener.
    let has_moved = holder.is_none_or(|holder| holder.endpoint.as_ref() == Some(to));
    if has_moved {
        return Ok(());
    }

    let message = format!(
        "Controller {} with directory id {} still runs at {from}, so the node at {to} has a copy of \
         its disk. Stop the copy. To use that machine, empty it, and give it another node.id.",
        key.node_id, key.directory_id
    );
    Err(refusal(ErrorCode::DuplicateVoter, message))
}

/// The voters after adding `key`.
pub(super) fn voters_with(info: &QuorumInfo, key: VoterKey) -> Result<BTreeSet<VoterKey>, Refusal> {
    let id = key.node_id;
    let message = match info.voter_with_id(id) {
        None => return Ok(info.voters.keys().copied().chain([key]).collect()),
        Some(voter) if voter == key => format!("Controller {id} is already a voter."),
        Some(voter) => format!(
            "Controller {id} is already a voter, with directory id {}. Remove that voter first.",
            voter.directory_id
        ),
    };
    Err(refusal(ErrorCode::DuplicateVoter, message))
}

/// The voters after removing `key`.
pub(super) fn voters_without(
    info: &QuorumInfo,
    key: VoterKey,
) -> Result<BTreeSet<VoterKey>, Refusal> {
    let id = key.node_id;
    let (error, message) = match info.voter_with_id(id) {
        None => {
            let voters = join_ids(info.voters.keys().map(|voter| voter.node_id));
            let message = format!("Controller {id} is not a voter. The voters are {voters}.");
            (ErrorCode::VoterNotFound, message)
        }
        Some(voter) if voter != key => {
            let (known, given) = (voter.directory_id, key.directory_id);
            (ErrorCode::VoterNotFound, format!("Voter {id} has directory id {known}, not {given}."))
        }
        Some(_) if info.voters.len() == 1 => (
            ErrorCode::InvalidRequest,
            format!("Controller {id} is the last voter. Add another voter first."),
        ),
        Some(_) => return Ok(info.voters.keys().copied().filter(|voter| *voter != key).collect()),
    };
    Err(refusal(error, message))
}

/// Checks that the `ready` members are a majority of `voters`. Otherwise the change could not be
/// committed, and nothing after it either.
pub(super) fn check_majority(
    voters: &BTreeSet<VoterKey>,
    ready: &BTreeSet<VoterKey>,
) -> Result<(), Refusal> {
    let count = voters.intersection(ready).count();
    if count > voters.len() / 2 {
        return Ok(());
    }
    let message = format!(
        "The change would leave no live majority: only {count} of the {} voters would be up and \
         caught up. Start or remove controller {} first.",
        voters.len(),
        join_ids(voters.difference(ready).map(|voter| voter.node_id))
    );
    Err(refusal(ErrorCode::InvalidRequest, message))
}

/// The observers that UnregisterController removes.
pub(super) fn observers_to_unregister(
    info: &QuorumInfo,
    id: BrokerId,
) -> Result<BTreeSet<VoterKey>, Refusal> {
    let keys: BTreeSet<_> = info.observers.keys().copied().filter(|it| it.node_id == id).collect();
    let (error, message) = if info.leader.is_some_and(|leader| leader.node_id == id) {
        (ErrorCode::InvalidRequest, format!("Controller {id} is the active controller."))
    } else if !keys.is_empty() {
        return Ok(keys);
    } else if info.voter_with_id(id).is_some() {
        let message = format!("Controller {id} is a voter. Remove it from the voters first.");
        (ErrorCode::InvalidRequest, message)
    } else {
        (ErrorCode::ControllerIdNotRegistered, format!("Controller {id} is not registered."))
    };
    Err(refusal(error, message))
}

/// The earlier disks of the node `id`: its silent observers, if it also has a member that responds.
pub(super) fn superseded_observers(
    info: &QuorumInfo,
    id: BrokerId,
    silence_max: Duration,
) -> BTreeSet<VoterKey> {
    let responds = |key: &VoterKey| {
        let silence = info.member(key).and_then(|member| member.silent_for);
        info.leader == Some(*key) || silence.is_some_and(|silence| silence < silence_max)
    };
    let of_node = || info.voters.keys().chain(info.observers.keys()).filter(|it| it.node_id == id);
    if !of_node().any(responds) {
        return BTreeSet::new();
    }
    of_node().filter(|key| info.observers.contains_key(key) && !responds(key)).copied().collect()
}

pub(super) fn check_room_for_observer(info: &QuorumInfo) -> Result<(), Refusal> {
    if info.observers.len() < OBSERVERS_MAX {
        return Ok(());
    }
    let message = format!(
        "The quorum has {OBSERVERS_MAX} observing controllers, which is the limit. Unregister \
         those that are gone."
    );
    Err(refusal(ErrorCode::PolicyViolation, message))
}

#[cfg(test)]
mod tests;
