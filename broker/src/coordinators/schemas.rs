//! The schema registry's coordinator. The rules are in the crate `registry`.
//!
//! Every broker keeps the registry in memory, and follows the committed records of `_schemas`. So each serves reads and
//! validates records by itself, and a new leader has nothing to load. A change is forwarded to the leader, which decides
//! one at a time on the blocking pool. Its shard appends the records only if the log still ends where that state does.

mod decisions;
mod follower;
mod gaps;
mod leader;
mod loading;
mod validation;

use std::{net::IpAddr, path::Path, sync::Arc, time::Duration};

use base::{
    cluster::{BrokerChannel, ClusterView, ReadBarrier},
    config::BrokerConfig,
    runtime::Env,
    security::{Authorizer, Principal},
};
use client::env::Entropy;
use metadata::{ClusterImage, SCHEMAS_TOPIC};
use protocol::{
    BrokerId, ErrorCode, PartitionIndex,
    api::call_registry::{CallRegistryRequest, CallRegistryResponse},
    bug,
};
use registry::limits::BODY_BYTES_MAX;
use registry::{Code, Decision, Error, Request};
use replica_manager::{Partitions, partition::Partition};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep, timeout},
};

use self::{
    decisions::{Permits, Waiting},
    follower::Follower,
    leader::SchemasShard,
};
pub(crate) use self::{follower::Replayed, loading::Loading};
use super::runtime::{CoordinatorRuntime, ShardContext};

/// The limit on a request, with its waits for a leader and for the commit.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(15);
const COMMIT_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// The user of a request.
#[derive(Clone, Debug)]
pub(crate) struct Caller {
    pub(crate) principal: Principal,
    pub(crate) host: IpAddr,
}

#[derive(Debug)]
pub(crate) struct SchemaRegistry {
    runtime: CoordinatorRuntime<SchemasShard>,
    cluster: Arc<ClusterView>,
    read_barrier: ReadBarrier,
    channel: BrokerChannel,
    /// Apart from `channel`, whose connections the changes may all occupy.
    read_channel: BrokerChannel,
    /// Below the channel's timeout, which would close the connection.
    poll_wait: Duration,
    authorizer: Arc<Authorizer>,
    entropy: Arc<dyn Entropy>,
    follower: Follower,
    permits: Permits,
    /// Held by the leader from a decision until its commit.
    changing: Mutex<()>,
    /// `None` without tiered storage.
    store_wait: Option<loading::StoreWait>,
}

impl SchemaRegistry {
    /// `env` has the network for connections to other brokers.
    pub(crate) fn new(
        config: &BrokerConfig,
        env: &Env,
        cluster: Arc<ClusterView>,
        authorizer: Arc<Authorizer>,
    ) -> Self {
        let context = ShardContext {
            clock: Arc::clone(&cluster.clock),
            active_controller: Arc::clone(&cluster.active_controller),
            broker_session_timeout: config.broker_session_timeout,
            serves_without_quorum: true,
            commit_timeout: COMMIT_TIMEOUT,
        };
        let channel =
            || BrokerChannel::new(config, Arc::clone(&cluster), Arc::clone(&env.net), "registry");
        Self {
            runtime: CoordinatorRuntime::new((), context, Arc::clone(&env.stores)),
            read_barrier: ReadBarrier::new(Arc::clone(&cluster)),
            channel: channel(),
            read_channel: channel(),
            poll_wait: follower::POLL_WAIT_MAX.min(config.request_timeout / 2),
            cluster,
            authorizer,
            entropy: Arc::clone(&env.entropy),
            follower: Follower::default(),
            permits: Permits::default(),
            changing: Mutex::default(),
            store_wait: config.remote_storage.is_some().then(loading::StoreWait::default),
        }
    }

    /// Serves a request of the REST API. The first change calls `create_topic`.
    pub(crate) async fn serve<F: Future<Output = Result<(), String>>>(
        &self,
        caller: &Caller,
        call: &CallRegistryRequest,
        create_topic: impl Fn() -> F,
    ) -> CallRegistryResponse {
        let mut waiting = Waiting::Leader;
        let serving = Box::pin(self.try_serve(caller, call, create_topic, &mut waiting));
        let served = timeout(REQUEST_TIMEOUT, serving).await;
        let timed_out = |_| waiting.timed_out(&self.cluster.metadata.image());
        served.map_err(timed_out).flatten().unwrap_or_else(|error| failure(&error))
    }

    async fn try_serve<F: Future<Output = Result<(), String>>>(
        &self,
        caller: &Caller,
        call: &CallRegistryRequest,
        create_topic: impl Fn() -> F,
        waiting: &mut Waiting,
    ) -> Result<CallRegistryResponse, Error> {
        if !self.cluster.metadata.image().has_registry() {
            let reason = "the registry is off: no registered broker has ottla.registry.listener";
            return Err(Code::StoreFailed.error(reason));
        }
        if call.body.len() > BODY_BYTES_MAX {
            return Err(Code::TooLarge
                .error(format!("the request body exceeds the limit of {BODY_BYTES_MAX} bytes")));
        }

        let request = &Request::new(&call.method, &call.target, call.body.clone())
            .in_cluster(&self.cluster.cluster_id);
        if call.principal.is_some() {
            // The versions remember this first decision's comparisons, so the one that holds up other changes is short.
            if let Some(state) = self.replayed().filter(|_| call.method == "POST") {
                let _repeated = self.decide(&state, caller, request, waiting).await;
            }
            return self.change(caller, request, waiting).await;
        }
        if let Some(response) = self.read(caller, request, waiting).await? {
            return Ok(response);
        }
        let forwarded = CallRegistryRequest {
            principal: Some(caller.principal.as_str().to_owned()),
            client_host: caller.host.to_string(),
            ..call.clone()
        };
        loop {
            create_topic().await.map_err(|reason| Code::StoreFailed.error(reason))?;
            let response = match self.leader() {
                Some(own) if own == self.cluster.node_id => {
                    Some(self.change(caller, request, waiting).await?)
                }
                Some(other) => match self.channel.call(other, &forwarded).await {
                    Err(_) if !request.is_repeatable() => return Err(unknown_outcome()),
                    response => response.ok(),
                },
                None => None,
            };
            match response.filter(|it| it.error_code.is_none()) {
                Some(response) => return Ok(response),
                None => sleep(RETRY_BACKOFF).await,
            }
        }
    }

    /// The response from this broker's state. `None` if the request changes something.
    ///
    /// While the leader is unreachable, the state may be old. It then still gives its successes, so that applications can
    /// start, but no refusal: clients do not retry those.
    async fn read(
        &self,
        caller: &Caller,
        request: &Request,
        waiting: &mut Waiting,
    ) -> Result<Option<CallRegistryResponse>, Error> {
        let arrived_at = Instant::now();
        if let Some(state) = self.replayed().filter(|_| request.is_timeless())
            && let Ok(decision) = self.decide(&state, caller, request, waiting).await
        {
            return Ok(Some(success(decision)));
        }
        loop {
            let is_current = bug!(RegistryServesStaleState) || self.catch_up(arrived_at).await;
            let Some(state) = self.replayed() else {
                sleep(RETRY_BACKOFF).await;
                continue;
            };
            match self.decide(&state, caller, request, waiting).await {
                Ok(decision) => return Ok(decision.records.is_empty().then(|| success(decision))),
                Err(error) if is_current => return Err(error),
                Err(_) => {}
            }
        }
    }

    fn leader(&self) -> Option<BrokerId> {
        self.cluster
            .metadata
            .image()
            .topics()
            .get(SCHEMAS_TOPIC)?
            .partition(PartitionIndex(0))?
            .leader
    }

    /// Runs a shard while the registry is on in `image`, and this broker hosts its topic.
    pub(crate) fn update_partitions(&self, image: &ClusterImage, partitions: &Partitions) {
        let hosted: Vec<Arc<Partition>> = match image.has_registry() {
            true => partitions.of_topic(image, SCHEMAS_TOPIC),
            false => Vec::new(),
        };
        self.runtime.update_partitions(&hosted);
    }

    /// See [`CoordinatorRuntime::destroy_store_if_unused`].
    pub(crate) fn destroy_store_if_unused(&self, log_dir: &Path) {
        self.runtime.destroy_store_if_unused(log_dir);
    }

    /// See [`CoordinatorRuntime::stop`].
    pub(crate) async fn stop(&self) {
        self.runtime.stop().await;
    }
}

fn success(decision: Decision) -> CallRegistryResponse {
    CallRegistryResponse { status: 200, body: decision.response.into(), ..Default::default() }
}

pub(crate) fn failure(error: &Error) -> CallRegistryResponse {
    CallRegistryResponse {
        status: error.status(),
        body: error.to_json().into(),
        ..Default::default()
    }
}

/// The response that makes a broker look for the leader again.
fn not_leader() -> CallRegistryResponse {
    CallRegistryResponse { error_code: ErrorCode::NotCoordinator, ..Default::default() }
}

fn unknown_outcome() -> Error {
    Code::Timeout.error(format!(
        "the leader of {SCHEMAS_TOPIC} has not confirmed the change, which may still take effect"
    ))
}
