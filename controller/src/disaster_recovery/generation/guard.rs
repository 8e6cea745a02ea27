//! Stops a controller, for good, once its brokers have joined the generation of a disaster recovery.
//!
//! A newer generation shows in a Raft request, in a QuorumGeneration request, or in a response to one.
//! That alone stops nothing, since it may come from a drill: the controller then asks its own brokers.
//! Brokers leave the old controllers alone once they have found the new ones, so a controller also asks
//! its peers and the fenced brokers while it has no leader, or leads without some of its brokers.
//! The rules are in `metadata::generation`.

use std::{
    collections::{BTreeSet, VecDeque},
    fmt,
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use client::net::Net;
use futures_util::{StreamExt, stream};
use metadata::{
    BrokerRegistration, ClusterImage,
    generation::{JoinedBroker, Rivals},
    record::QuorumGeneration,
};
use protocol::{BrokerId, Stored, bug, sync::Mutex};
use store::{Batch, Durability, Store};
use tokio::{
    sync::Notify,
    time::{Instant, timeout},
};

use super::{QuorumGenerationRequest, QuorumGenerationResponse};
use crate::{
    BrokerAccess, Error, VoterEndpoint, blocking,
    failure_detection::sessions::Sessions,
    keys,
    published::Published,
    raft::{Quorum, connect},
};

/// The interval between two rounds of requests, and the timeout of each.
const ASK_INTERVAL: Duration = Duration::from_secs(3);
/// The most nodes that are asked at a time.
const ASKED_AT_ONCE_MAX: usize = 16;
/// The most other generations that are remembered as logged.
const LOGGED_MAX: usize = 16;

protocol::stored! {
    /// The generation that has superseded a store.
    type 8, versions 0..=0;
    StoredSuperseded {
        by: QuorumGeneration { 0.. },
    }
}

/// The generation that has superseded this store, if its controller has learned of one.
pub(crate) fn superseded_by(store: &dyn Store) -> Result<Option<QuorumGeneration>, Error> {
    let Some(bytes) = store.get(keys::SUPERSEDED)? else { return Ok(None) };
    let stored = StoredSuperseded::from_bytes(Bytes::from(bytes));
    stored.map(|it| Some(it.by)).map_err(|source| Error::Value { what: "generation", source })
}

/// Compares other nodes' generations with that of this controller's log.
#[derive(Debug)]
pub(crate) struct GenerationGuard {
    quorum: Arc<Quorum>,
    published: Arc<Published>,
    /// The origin of the times in `rivals`.
    started_at: Instant,
    rivals: Mutex<Rivals>,
    /// Notified when a newer generation is first announced.
    new_rival: Notify,
    superseded_by: OnceLock<QuorumGeneration>,
    superseded: Notify,
    logged: Mutex<VecDeque<QuorumGeneration>>,
}

impl GenerationGuard {
    pub(crate) fn new(quorum: Arc<Quorum>, published: Arc<Published>) -> Self {
        Self {
            quorum,
            published,
            started_at: Instant::now(),
            rivals: Mutex::default(),
            new_rival: Notify::new(),
            superseded_by: OnceLock::new(),
            superseded: Notify::new(),
            logged: Mutex::default(),
        }
    }

    /// Whether this controller may work with a node of this generation. One without a log joins any.
    pub(crate) fn admits(&self, theirs: QuorumGeneration) -> bool {
        let own = self.quorum.generation();
        own.is_none_or(|own| theirs == own && self.superseded_by.get().is_none())
    }

    /// Takes note of another node's generation, and of the brokers that it says have joined it.
    pub(crate) fn hear(
        &self,
        node: &dyn fmt::Display,
        theirs: QuorumGeneration,
        joined: &[JoinedBroker],
    ) {
        let Some(own) = self.quorum.generation() else { return };
        if theirs == own || own.supersedes(theirs) {
            return;
        }

        if bug!(ControllerYieldsToDrill) {
            self.yield_to(theirs);
        }
        if theirs.supersedes(own) {
            let image = Arc::clone(&self.published.current().image);
            self.rivals.lock().record(&image, theirs, joined, self.started_at.elapsed());
        }
        if !self.is_first_report(theirs) {
            return;
        }

        if theirs.supersedes(own) {
            self.new_rival.notify_one();
            tracing::warn!(
                %node,
                %own,
                %theirs,
                "refused a newer quorum generation, unless this quorum's brokers have joined it. If \
                 that node was recovered for a drill, stop it, and use `ottla recover --drill` next \
                 time. After a real recovery, stop this controller, and run `ottla recover --rejoin`"
            );
        } else {
            tracing::warn!(
                %node,
                %own,
                %theirs,
                "refused a node of another recovery of this cluster. If one of the two was a drill, \
                 stop its nodes. If brokers have joined both, stop the controllers of both, and run \
                 `ottla recover` once more on one of them"
            );
        }
    }

    /// Stops this controller, if `generation` is newer than its own. One of its brokers has joined it.
    pub(crate) fn yield_to(&self, generation: QuorumGeneration) {
        if self.quorum.generation().is_some_and(|own| generation.supersedes(own)) {
            self.superseded_by.get_or_init(|| generation);
            self.superseded.notify_one();
        }
    }

    fn has_rival(&self) -> bool {
        let mut rivals = self.rivals.lock();
        rivals.expire(self.started_at.elapsed());
        !rivals.is_empty()
    }

    /// Whether nothing has been logged about this generation yet. It then counts as logged.
    fn is_first_report(&self, generation: QuorumGeneration) -> bool {
        let mut logged = self.logged.lock();
        if logged.contains(&generation) {
            return false;
        }

        if logged.len() == LOGGED_MAX {
            logged.pop_front();
        }
        logged.push_back(generation);
        true
    }
}

/// The task that asks other nodes for their generation, and stops a superseded controller.
pub(crate) struct GenerationWatch {
    pub guard: Arc<GenerationGuard>,
    pub sessions: Arc<Mutex<Sessions>>,
    pub store: Arc<dyn Store>,
    pub net: Arc<dyn Net>,
    pub brokers: BrokerAccess,
    pub cluster_id: Arc<str>,
    /// The configured controllers.
    pub controllers: Vec<VoterEndpoint>,
}

/// A node to ask for its generation.
struct Target<'a> {
    net: &'a dyn Net,
    endpoint: VoterEndpoint,
    /// The broker that is registered with this endpoint. `None` for a controller.
    broker: Option<BrokerId>,
}

impl GenerationWatch {
    pub(crate) async fn run(self) {
        let asking = async {
            loop {
                self.ask_all().await;
                let _new_rival = timeout(ASK_INTERVAL, self.guard.new_rival.notified()).await;
            }
        };
        tokio::select! {
            biased;
            () = self.guard.superseded.notified() => {}
            () = asking => {}
        }

        let Some(by) = self.guard.superseded_by.get().copied() else { return };
        let (store, mut batch) = (Arc::clone(&self.store), Batch::new());
        batch.put(keys::SUPERSEDED, StoredSuperseded { by }.to_bytes());
        if let Err(error) = blocking::run(move || store.write(batch, Durability::Synced)).await {
            tracing::warn!(%error, "failed to mark the controller's store as superseded");
        }
        self.guard.quorum.fail(Error::Superseded { by });
    }

    /// One round of requests. It is empty while the quorum leads all of its brokers.
    async fn ask_all(&self) {
        let guard = &*self.guard;
        let Some(own) = guard.quorum.generation() else { return };
        let image = Arc::clone(&guard.published.current().image);
        let has_rival = guard.has_rival();

        let is_needed = has_rival
            || match guard.quorum.leading_term() {
                Some(_) => image.brokers().iter().any(|broker| broker.fenced),
                None => !guard.quorum.has_live_leader(),
            };
        if !is_needed {
            return;
        }

        let request = QuorumGenerationRequest {
            cluster_id: self.cluster_id.to_string(),
            announced: own,
            joined: image.joined_brokers(),
            ..QuorumGenerationRequest::default()
        };
        let mut requests = Vec::new();
        for target in self.targets(&image, has_rival) {
            requests.push(self.ask(target, &request, &image));
        }
        let stayed: Vec<Option<BrokerId>> =
            stream::iter(requests).buffer_unordered(ASKED_AT_ONCE_MAX).collect().await;

        // Only the active controller knows which brokers still send heartbeats.
        let mut following = BTreeSet::new();
        if guard.quorum.leading_term().is_some() {
            following = self.following_brokers(&image);
            following.extend(stayed.into_iter().flatten());
        }
        let session_timeout = self.sessions.lock().timeout();
        let now = guard.started_at.elapsed();
        let rival = guard.rivals.lock().majority_has_left(&image, &following, session_timeout, now);
        if let Some(generation) = rival {
            guard.yield_to(generation);
        }
    }

    /// The brokers that still follow this quorum, as far as this controller knows.
    fn following_brokers(&self, image: &ClusterImage) -> BTreeSet<BrokerId> {
        let quorum = &self.guard.quorum;
        if quorum.leading_term().is_some() {
            let sessions = self.sessions.lock();
            sessions.heartbeats().map(|(id, ..)| id).collect()
        } else if quorum.has_live_leader() {
            image.brokers().unfenced().map(|broker| broker.id).collect()
        } else {
            BTreeSet::new()
        }
    }

    /// The brokers that may have left, and the other controllers.
    fn targets(&self, image: &ClusterImage, has_rival: bool) -> Vec<Target<'_>> {
        let following = self.following_brokers(image);
        let may_have_left = |broker: &&BrokerRegistration| {
            (broker.fenced || has_rival) && !following.contains(&broker.id)
        };
        let mut targets = Vec::new();
        for broker in image.brokers().iter().filter(may_have_left) {
            targets.extend(broker.endpoints.iter().find_map(|at| {
                let net = self.brokers.net_for(at)?;
                let endpoint = VoterEndpoint { host: at.host.clone(), port: at.port };
                Some(Target { net, endpoint, broker: Some(broker.id) })
            }));
        }

        let voters = self.guard.quorum.voter_members().into_iter().map(|voter| voter.endpoint);
        let voters = voters.filter(|at| !self.controllers.contains(at));
        for endpoint in self.controllers.iter().cloned().chain(voters) {
            targets.push(Target { net: &*self.net, endpoint, broker: None });
        }
        targets
    }

    /// Asks one node, and yields if it is a broker that has left. Returns the id of a broker that is
    /// still in this generation.
    async fn ask(
        &self,
        target: Target<'_>,
        request: &QuorumGenerationRequest,
        image: &ClusterImage,
    ) -> Option<BrokerId> {
        let connection = connect(target.net, &target.endpoint, ASK_INTERVAL).await.ok()?;
        let response = connection.call(request).await.ok()?;
        if !response.error_code.is_none() {
            return None;
        }

        let own = request.announced;
        let theirs = response.generation;
        match target.broker {
            Some(id) if theirs == own => return Some(id),
            Some(id)
                if theirs.supersedes(own) && image.confirms_move(id, response.joined.first()) =>
            {
                self.guard.yield_to(theirs);
            }
            None if own.supersedes(theirs) => self.report_former(&target.endpoint, own, &response),
            _ => self.guard.hear(&target.endpoint, theirs, &response.joined),
        }
        None
    }

    /// Logs, once, that a controller from before this quorum's recovery is running.
    fn report_former(
        &self,
        controller: &VoterEndpoint,
        own: QuorumGeneration,
        response: &QuorumGenerationResponse,
    ) {
        let theirs = response.generation;
        let has_log = !response.initial_voters.is_empty();
        if has_log && self.guard.is_first_report(theirs) {
            tracing::warn!(
                %controller,
                %own,
                %theirs,
                "a controller of an earlier quorum generation is running, and its brokers refuse \
                 this one while that quorum is active. If this node was recovered for a drill, stop \
                 it, and use `ottla recover --drill`. After a real recovery, stop that controller, \
                 and run `ottla recover --rejoin` there"
            );
        }
    }
}
