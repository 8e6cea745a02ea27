//! Changes of the quorum's members, on the active controller (KIP-853).
//!
//! A controller that is not a voter registers itself, and then receives the log as an observer.
//! AddRaftVoter promotes an observer once it has caught up. RemoveRaftVoter turns a voter into an
//! observer, so that it learns of its removal. UnregisterController drops an observer. Each step is
//! one log entry and a valid state, so an interrupted change needs no cleanup.

pub(crate) mod configured;
pub(crate) mod registration;
mod rules;

use std::{collections::BTreeSet, io, sync::Arc, time::Duration};

use client::net::Net;
use futures_util::{StreamExt, stream::FuturesUnordered};
use metadata::Refusal;
use protocol::{BrokerId, ErrorCode, api::add_raft_voter::AddRaftVoterRequest, bug};
use tokio::{
    sync::{Mutex, MutexGuard},
    time::{Instant, sleep, timeout},
};

use self::rules::refusal;
use crate::{
    QuorumInfo, VoterEndpoint, VoterKey,
    published::Published,
    quorum_bootstrap::{REQUEST_TIMEOUT, VoterIdentityRequest, VoterIdentityResponse},
    raft::{MemberChange, Quorum, connect},
};

/// The longest wait for a new voter to catch up. A forwarding broker waits 30 s for the response.
const CATCH_UP_TIME_MAX: Duration = Duration::from_secs(20);
/// How long a change waits for a majority of the new voters, or for an earlier entry's commit.
const QUORUM_WAIT_MAX: Duration = Duration::from_secs(3);
/// An observer without a response for this long may be an earlier disk of its node.
const OBSERVER_SILENCE_MAX: Duration = Duration::from_secs(2);
/// The interval at which a waiting change checks a member again.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Checks and writes changes of the members. Every method fails with NOT_CONTROLLER unless this node
/// is the active controller; the change may then still be committed.
#[derive(Debug)]
pub(crate) struct VoterChanges {
    pub quorum: Arc<Quorum>,
    pub published: Arc<Published>,
    pub net: Arc<dyn Net>,
    pub cluster_id: Arc<str>,
    pub key: VoterKey,
    /// The address that this node advertises.
    pub endpoint: Option<VoterEndpoint>,
    /// The name of this node's controller listener.
    pub listener_name: String,
    /// Held for the whole of an AddRaftVoter or RemoveRaftVoter request, so the voters do not change
    /// under it.
    pub changing_voters: Mutex<()>,
    /// Held from the last check of a change until its entry is committed.
    pub writing: Mutex<()>,
}

impl VoterChanges {
    /// Handles AddRaftVoter.
    pub(crate) async fn add_voter(&self, request: &AddRaftVoterRequest) -> Result<(), Refusal> {
        // The rest of the client's timeout is for the commit, or for a refusal to reach it.
        let allowed = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
        let deadline = Instant::now() + CATCH_UP_TIME_MAX.min(allowed * 3 / 4);
        rules::check_cluster_id(&self.cluster_id, request.cluster_id.as_deref())?;
        let (key, endpoint) = rules::requested_voter(request, &self.listener_name)?;
        let _changing = self.changing_voters.try_lock().map_err(|_| rules::in_progress())?;
        let voters = rules::voters_with(&self.members().await?, key)?;
        self.set_endpoint(key, &endpoint).await?;
        self.wait_until_ready(key, deadline).await?;
        self.check_live_majority(&voters).await?;
        let (_writing, info) = self.begin_write().await?;
        // The observer was unregistered meanwhile, or another leader has changed the voters.
        if !info.observers.contains_key(&key) || rules::voters_with(&info, key)? != voters {
            return Err(rules::in_progress());
        }
        self.write(MemberChange::Promote(key)).await?;
        tracing::info!(voter = %key.node_id, directory = %key.directory_id, %endpoint, "voter added");
        Ok(())
    }

    /// Handles RemoveRaftVoter. A leader that removes itself leads until the entry is committed.
    pub(crate) async fn remove_voter(
        &self,
        cluster_id: Option<&str>,
        key: VoterKey,
    ) -> Result<(), Refusal> {
        rules::check_cluster_id(&self.cluster_id, cluster_id)?;
        let _changing = self.changing_voters.try_lock().map_err(|_| rules::in_progress())?;
        let voters = rules::voters_without(&self.members().await?, key)?;
        self.check_live_majority(&voters).await?;
        let (_writing, info) = self.begin_write().await?;
        if rules::voters_without(&info, key)? != voters {
            return Err(rules::in_progress());
        }
        self.write(MemberChange::Demote(key)).await?;
        tracing::info!(voter = %key.node_id, directory = %key.directory_id, "voter removed");
        Ok(())
    }

    /// Handles UnregisterController.
    pub(crate) async fn unregister(&self, id: BrokerId) -> Result<(), Refusal> {
        let (_writing, info) = self.begin_write().await?;
        self.write(MemberChange::Forget(rules::observers_to_unregister(&info, id)?)).await?;
        tracing::info!(controller = %id, "controller unregistered");
        Ok(())
    }

    /// Registers a controller as an observer, or records a member's new endpoint.
    pub(crate) async fn register(
        &self,
        cluster_id: &str,
        key: VoterKey,
        endpoint: &VoterEndpoint,
        changes_listener: bool,
    ) -> Result<(), Refusal> {
        rules::check_cluster_id(&self.cluster_id, Some(cluster_id))?;
        rules::check_target(key, endpoint)?;
        if self.quorum.leading_term().is_none() {
            self.follow_moved_voter(key, endpoint).await;
            return Err(not_controller());
        }
        let is_reached = self.quorum.info().member(&key).is_some_and(|member| {
            member.endpoint == *endpoint
                || !changes_listener
                    && member.silent_for.is_some_and(|silence| silence < OBSERVER_SILENCE_MAX)
        });
        if is_reached { Ok(()) } else { self.move_member(key, endpoint).await }
    }

    /// Records the endpoint that a controller has announced, unless another process with its key
    /// responds at the one in the log. A copy of a member's disk has that member's key.
    async fn move_member(&self, key: VoterKey, to: &VoterEndpoint) -> Result<(), Refusal> {
        let in_log = self.quorum.info().member(&key).map(|member| member.endpoint.clone());
        if let Some(from) = in_log.filter(|from| from != to && !bug!(CloneTakesVotersAddress)) {
            let holder = self.holder_of(key, &from).await;
            rules::check_move(key, &from, to, holder.as_ref())
                .inspect_err(|_| self.quorum.forget_move(key))?;
        }

        self.set_endpoint(key, to).await
    }

    /// The identity of the controller `key`, if it responds at `at`, or is this one.
    async fn holder_of(&self, key: VoterKey, at: &VoterEndpoint) -> Option<VoterIdentityResponse> {
        // This node runs, also if its own address in the log is out of date.
        if key == self.key {
            let endpoint = self.endpoint.clone();
            return Some(VoterIdentityResponse { endpoint, ..VoterIdentityResponse::default() });
        }

        timeout(OBSERVER_SILENCE_MAX, self.identify(key, at)).await.ok()?.ok()
    }

    /// Uses a voter's new address before the log has it, because electing a leader that could
    /// record the address may need that voter.
    async fn follow_moved_voter(&self, key: VoterKey, endpoint: &VoterEndpoint) {
        let Some(voter) = self.quorum.info().voters.remove(&key) else { return };
        let current = self.quorum.endpoint_of(key, &voter.endpoint);
        if current == *endpoint || self.identify(key, endpoint).await.is_err() {
            return;
        }
        if self.holder_of(key, &current).await.is_none() {
            self.quorum.record_move(key, voter.endpoint, endpoint.clone());
        }
    }

    /// The observers that a new disk of their node seems to have replaced.
    fn superseded_observers(&self) -> BTreeSet<VoterKey> {
        let info = self.quorum.info();
        let of_node =
            |key: &VoterKey| rules::superseded_observers(&info, key.node_id, OBSERVER_SILENCE_MAX);
        info.observers.keys().flat_map(of_node).collect()
    }

    /// Drops these observers, if they are still the superseded ones.
    async fn forget_superseded(&self, keys: BTreeSet<VoterKey>) -> Result<(), Refusal> {
        let _writing = self.begin_write().await?;
        if keys != self.superseded_observers() {
            return Ok(());
        }
        self.write(MemberChange::Forget(keys)).await
    }

    /// Records the leader's own endpoint, which no other controller can do. A standalone node was
    /// often formatted with an address that its new observers cannot use, and a voter that has
    /// moved can be elected before it has registered.
    async fn update_own_endpoint(&self, endpoint: &VoterEndpoint) -> Result<(), Refusal> {
        let info = self.quorum.info();
        let own = info.voters.get(&self.key).map(|own| &own.endpoint);
        let Some(VoterEndpoint { host, port }) = own.filter(|own| *own != endpoint) else {
            return Ok(());
        };
        let is_outdated = if info.voters.len() == 1 {
            !info.observers.is_empty()
        } else {
            // The log may have an alias on purpose, so only a refusal shows that this node has moved.
            let connected = timeout(REQUEST_TIMEOUT, self.net.connect(host, *port)).await;
            matches!(connected, Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused)
        };
        if is_outdated { self.set_endpoint(self.key, endpoint).await } else { Ok(()) }
    }

    /// Checks the controller at `endpoint`, and makes it a member with that endpoint.
    async fn set_endpoint(&self, key: VoterKey, endpoint: &VoterEndpoint) -> Result<(), Refusal> {
        self.identify(key, endpoint).await?;
        let (_writing, info) = self.begin_write().await?;
        match info.member(&key) {
            Some(member) if member.endpoint == *endpoint => return Ok(()),
            Some(_) => {}
            None => rules::check_room_for_observer(&info)?,
        }
        self.write(MemberChange::SetEndpoint(key, endpoint.clone())).await?;
        tracing::info!(controller = %key.node_id, directory = %key.directory_id, %endpoint, "controller registered");
        Ok(())
    }

    /// Checks that the controller at `at` is `key`, and can follow this quorum.
    async fn identify(
        &self,
        key: VoterKey,
        at: &VoterEndpoint,
    ) -> Result<VoterIdentityResponse, Refusal> {
        let id = key.node_id;
        let unreachable = |cause: &dyn std::fmt::Display| {
            let message = format!("Controller {id} is unreachable at {at}: {cause}.");
            refusal(ErrorCode::RequestTimedOut, message)
        };
        let connection =
            connect(&*self.net, at, REQUEST_TIMEOUT).await.map_err(|error| unreachable(&error))?;
        if connection.version_of::<VoterIdentityRequest>().is_err() {
            let message = format!("{at} is not the controller listener of an Ottla node.");
            return Err(refusal(ErrorCode::InvalidRequest, message));
        }
        let request =
            VoterIdentityRequest { cluster_id: self.cluster_id.to_string(), asking: self.key };
        let found = connection.call(&request).await.map_err(|error| unreachable(&error))?;
        if !found.error_code.is_none() {
            return Err(unreachable(&found.error_code));
        }
        let image = Arc::clone(&self.published.current().image);
        // No node supports the levels of old metadata, whose migration may need this voter.
        let mut levels = image.features().iter().filter(|_| !image.needs_migration());
        if let Some((name, level)) =
            levels.find(|(name, level)| *level > 0 && !connection.has_feature(name, *level))
        {
            let message = format!("Controller {id} does not support {name} {level}. Upgrade it.");
            return Err(refusal(ErrorCode::InvalidRequest, message));
        }
        rules::check_identity(&self.cluster_id, &self.quorum.initial_voters(), (key, at), &found)?;
        Ok(found)
    }

    /// Waits until a member is up, has every entry that is committed now, and is ready to vote.
    async fn wait_until_ready(&self, key: VoterKey, deadline: Instant) -> Result<(), Refusal> {
        if key == self.key {
            return Ok(());
        }
        let committed = self.quorum.info().high_watermark;
        loop {
            let info = self.members().await?;
            let member = info.member(&key).ok_or_else(rules::in_progress)?;
            let end = member.log_end.unwrap_or(0);
            let at = self.quorum.endpoint_of(key, &member.endpoint);
            if end >= committed && !self.identify(key, &at).await?.is_newcomer {
                return Ok(());
            }
            if Instant::now() >= deadline {
                let message = format!(
                    "Controller {} at {at} has not caught up: it has {end} of {committed} entries. \
                     It stays an observer; try again when its lag is 0.",
                    key.node_id
                );
                return Err(refusal(ErrorCode::RequestTimedOut, message));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Checks that a majority of `voters` could commit an entry and elect a leader now.
    async fn check_live_majority(&self, voters: &BTreeSet<VoterKey>) -> Result<(), Refusal> {
        let wait = QUORUM_WAIT_MAX + self.quorum.step_latency();
        let deadline = Instant::now() + wait;
        let check = |key: VoterKey| async move {
            let ready = timeout(wait, self.wait_until_ready(key, deadline)).await;
            matches!(ready, Ok(Ok(()))).then_some(key)
        };
        let mut checks: FuturesUnordered<_> = voters.iter().copied().map(check).collect();
        let mut ready = BTreeSet::new();
        while rules::check_majority(voters, &ready).is_err()
            && let Some(checked) = checks.next().await
        {
            ready.extend(checked);
        }
        // All checks fail if this node has lost its leadership.
        self.members().await?;
        rules::check_majority(voters, &ready)
    }

    /// The members, if this node is the active controller.
    async fn members(&self) -> Result<QuorumInfo, Refusal> {
        let info = self.quorum.info();
        self.quorum.confirm_leadership().await.ok_or_else(not_controller)?;
        Ok(info)
    }

    /// Waits until no other change is being written, and returns the committed members.
    async fn begin_write(&self) -> Result<(MutexGuard<'_, ()>, QuorumInfo), Refusal> {
        self.quorum.leading_term().ok_or_else(not_controller)?;
        let idle = async {
            let writing = self.writing.lock().await;
            // The entry of a cancelled request may still be in flight.
            while self.quorum.is_change_uncommitted() && self.quorum.leading_term().is_some() {
                sleep(POLL_INTERVAL).await;
            }
            writing
        };
        let wait = QUORUM_WAIT_MAX + self.quorum.step_latency();
        let writing = timeout(wait, idle).await.map_err(|_| rules::in_progress())?;
        Ok((writing, self.members().await?))
    }

    async fn write(&self, change: MemberChange) -> Result<(), Refusal> {
        self.quorum.change_members(change).await.map_err(|_| not_controller())
    }
}

fn not_controller() -> Refusal {
    refusal(ErrorCode::NotController, "This controller is not the active controller.")
}
