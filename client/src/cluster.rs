//! The client's handle to a cluster: bootstrap, metadata refresh, leader lookup and retries.

mod controllers;
mod detached;
mod fence_watch;
mod missing_login;
mod pool;

use std::{
    collections::BTreeMap,
    fmt,
    sync::{
        Arc, MutexGuard,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use futures_util::future::BoxFuture;
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, TopicId, TopicName, TopicPartition,
    api::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse},
    sync::Mutex,
};
use tokio::time::{Instant, sleep};

use crate::{
    backoff::{Backoff, Throttle},
    connection::{Connection, ConnectionOptions},
    deadline::after,
    endpoint::Endpoint,
    env::{Clock, Entropy, SystemClock, SystemEntropy},
    error::Error,
    metadata_cache::{Broker, Leader, MetadataCache, Topic},
    net::{Net, Tcp},
    warnings::Warnings,
};

pub(crate) use detached::spawn_detached;
use fence_watch::FenceWatch;
pub use pool::Pool;

/// Minimum time between two switches of the metadata broker. It grows with each consecutive switch
/// that brings no new metadata.
const BROKER_SWITCH_BACKOFF: Backoff =
    Backoff { first: Duration::from_secs(1), max: Duration::from_secs(5) };

/// The injected I/O of a client: network, wall clock and randomness.
#[derive(Clone, Debug)]
pub struct Env {
    /// The network.
    pub net: Arc<dyn Net>,
    /// The wall clock, for record timestamps.
    pub clock: Arc<dyn Clock>,
    /// Randomness, for jitter and for spreading load.
    pub entropy: Arc<dyn Entropy>,
}

impl Env {
    /// The production environment: TCP, the system clock and the system's random source.
    #[must_use]
    pub fn system() -> Self {
        Self { net: Arc::new(Tcp), clock: Arc::new(SystemClock), entropy: Arc::new(SystemEntropy) }
    }
}

/// Options for bootstrap, metadata refresh and retries. The defaults are Kafka's.
#[derive(Clone, Debug)]
pub struct ClusterOptions {
    /// The options of every connection.
    pub connection: ConnectionOptions,
    /// The age at which cached metadata must be refreshed before use (`metadata.max.age.ms`).
    /// Topics in continuous use are refreshed in the background at half this age, so callers do not
    /// wait.
    pub metadata_age_max: Duration,
    /// The backoff between retries.
    pub backoff: Backoff,
    /// How long a call retries after retriable errors.
    pub retry_for: Duration,
    /// Whether a Metadata request may create a missing topic, if the brokers allow it.
    pub allow_auto_topic_creation: bool,
}

impl Default for ClusterOptions {
    fn default() -> Self {
        Self {
            connection: ConnectionOptions::default(),
            metadata_age_max: Duration::from_secs(5 * 60),
            backoff: Backoff::default(),
            retry_for: Duration::from_secs(60),
            allow_auto_topic_creation: true,
        }
    }
}

/// The shared connection for Metadata and other requests that any broker can serve.
#[derive(Default)]
struct MetadataConnection {
    connection: Option<Connection>,
    /// The time and error of the last attempt, if it failed after `connect_timeout` or longer.
    last_timeout: Option<(Instant, Error)>,
}

impl MetadataConnection {
    /// Fails a request that was queued while another one timed out. If each queued request waited
    /// for its own timeout, the queue would grow without bound.
    fn check_timeout_since(&self, requested_at: Instant) -> Result<(), Error> {
        match &self.last_timeout {
            Some((at, error)) if *at > requested_at => Err(error.clone()),
            _ => Ok(()),
        }
    }
}

/// A handle to a cluster. Clones share the metadata cache and one metadata connection; producers
/// and consumers use their own [`Pool`] for data.
#[derive(Clone)]
pub struct Cluster {
    shared: Arc<Shared>,
}

struct Shared {
    env: Env,
    options: ClusterOptions,
    bootstrap: Vec<Endpoint>,
    is_of_controllers: bool,
    cache: Mutex<MetadataCache>,
    /// Locked while connecting and during a Metadata request, so that concurrent lookups of one
    /// topic send one request. Only spawned tasks take the lock, because an application may stop
    /// polling its futures at any time.
    metadata_connection: tokio::sync::Mutex<MetadataConnection>,
    /// Also locked only by spawned tasks.
    fence_watch: tokio::sync::Mutex<FenceWatch>,
    /// Limits how often the metadata connection moves to another broker.
    switch_throttle: Mutex<Throttle>,
    /// The number of broker switches since a refresh last changed the cached topics.
    switch_count: AtomicU32,
    /// Limits background refreshes of ageing metadata.
    refresh_throttle: Mutex<Throttle>,
    /// Limits the warnings about each unreachable broker.
    warnings: Mutex<BTreeMap<BrokerId, Warnings>>,
}

impl Cluster {
    /// Bootstraps: fetches the broker list from the first endpoint that responds.
    ///
    /// ```no_run
    /// use client::{Cluster, ClusterOptions, Env, Endpoint};
    ///
    /// # async fn example() -> Result<(), client::Error> {
    /// let bootstrap = Endpoint::parse_list("kafka-1:9092,kafka-2:9092").expect("endpoints");
    /// let cluster = Cluster::connect(Env::system(), bootstrap, ClusterOptions::default()).await?;
    /// for broker in cluster.brokers() {
    ///     println!("broker {} at {}", broker.id, broker.endpoint);
    /// }
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Panics
    /// If `bootstrap` is empty.
    ///
    /// # Errors
    /// The last endpoint's error, if none responds within `retry_for`. A
    /// [security failure](Error::is_security_failure) is returned without a retry.
    pub async fn connect(
        env: Env,
        bootstrap: Vec<Endpoint>,
        options: ClusterOptions,
    ) -> Result<Self, Error> {
        let cluster = Self::new(env, bootstrap, options, false);
        cluster.retry(|| cluster.refresh(&[])).await?;
        Ok(cluster)
    }

    fn new(
        env: Env,
        bootstrap: Vec<Endpoint>,
        options: ClusterOptions,
        is_of_controllers: bool,
    ) -> Self {
        assert!(!bootstrap.is_empty(), "at least one bootstrap endpoint is required");
        Self {
            shared: Arc::new(Shared {
                env,
                options,
                bootstrap,
                is_of_controllers,
                cache: Mutex::default(),
                metadata_connection: tokio::sync::Mutex::default(),
                fence_watch: tokio::sync::Mutex::default(),
                switch_throttle: Mutex::default(),
                switch_count: AtomicU32::new(0),
                refresh_throttle: Mutex::default(),
                warnings: Mutex::default(),
            }),
        }
    }

    /// The environment passed to [`Cluster::connect`].
    #[must_use]
    pub fn env(&self) -> &Env {
        &self.shared.env
    }

    /// The options passed to [`Cluster::connect`].
    #[must_use]
    pub fn options(&self) -> &ClusterOptions {
        &self.shared.options
    }

    /// The brokers in the latest Metadata response.
    #[must_use]
    pub fn brokers(&self) -> Vec<Broker> {
        self.cache().brokers().values().cloned().collect()
    }

    /// The cluster id in the latest Metadata response.
    #[must_use]
    pub fn cluster_id(&self) -> Option<String> {
        self.cache().cluster_id().map(str::to_owned)
    }

    /// A topic's cached metadata, unless it has expired or was invalidated.
    #[must_use]
    pub(crate) fn cached_topic(&self, name: &TopicName) -> Option<Arc<Topic>> {
        let age_max = self.shared.options.metadata_age_max;
        self.cache().topic(name, Instant::now(), age_max).cloned()
    }

    /// A topic's cached metadata, even if it has expired or was invalidated.
    pub(crate) fn latest_topic(&self, name: &TopicName) -> Option<Arc<Topic>> {
        self.cache().latest(name).cloned()
    }

    /// Like [`Cluster::cached_topic`], but starts a background refresh once the metadata is halfway
    /// to expiry.
    pub(crate) fn topic_in_use(&self, name: &TopicName) -> Option<Arc<Topic>> {
        let (now, age_max) = (Instant::now(), self.shared.options.metadata_age_max);
        let (topic, age) = {
            let cache = self.cache();
            let (topic, age) = cache.topic_and_age(name, now)?;
            (topic.clone(), age)
        };
        if age > age_max / 2 {
            self.refresh_in_background(now);
        }
        (age <= age_max).then_some(topic)
    }

    /// Refreshes all topics that are more than halfway to expiry.
    fn refresh_in_background(&self, now: Instant) {
        if self.refresh_throttle().try_start(now) {
            let old = self.cache().topics_older_than(now, self.shared.options.metadata_age_max / 2);
            let cluster = self.clone();
            tokio::spawn(async move {
                // Auto-creation is off: an unused topic that was deleted must stay deleted.
                if let Err(error) = cluster.refresh_missing(&old, false, Some(now)).await {
                    tracing::debug!(%error, "background metadata refresh failed");
                }
                let wait = cluster.options().backoff.after(1, &*cluster.env().entropy);
                cluster.refresh_throttle().finish(Instant::now() + wait);
            });
        }
    }

    /// Looks up a topic's name by id in the cache.
    #[must_use]
    pub fn topic_name(&self, id: TopicId) -> Option<TopicName> {
        self.cache().name_of(id).cloned()
    }

    /// A topic's metadata, from the cache or else from one Metadata request.
    ///
    /// # Errors
    /// If no broker responds, or the response has an error for the topic.
    pub async fn topic(&self, name: &TopicName) -> Result<Arc<Topic>, Error> {
        self.topic_with(name, self.shared.options.allow_auto_topic_creation).await
    }

    /// [`Cluster::topic`] with explicit control of auto-creation.
    pub(crate) async fn topic_with(
        &self,
        name: &TopicName,
        may_create: bool,
    ) -> Result<Arc<Topic>, Error> {
        if let Some(topic) = self.cached_topic(name) {
            return Ok(topic);
        }
        let errors = self.refresh_with(std::slice::from_ref(name), may_create).await?;
        if let Some(code) = errors.get(name) {
            Error::check(*code, format_args!("topic {name}"), None)?;
        }
        // The response had neither the topic nor an error for it.
        self.cached_topic(name).ok_or_else(|| unavailable(format!("topic {name}")))
    }

    /// [`Cluster::topic`], retrying after retriable errors.
    ///
    /// # Errors
    /// As [`Cluster::topic`], after `retry_for`.
    pub async fn wait_for_topic(&self, name: &TopicName) -> Result<Arc<Topic>, Error> {
        self.retry(|| self.topic(name)).await
    }

    /// The leader of a partition.
    ///
    /// ```no_run
    /// use client::protocol::{PartitionIndex, TopicPartition};
    ///
    /// # async fn example(cluster: client::Cluster) -> Result<(), client::Error> {
    /// let first = TopicPartition { topic: "positions".into(), partition: PartitionIndex(0) };
    /// let leader = cluster.leader(&first).await?;
    /// println!("broker {} leads {first} in epoch {}", leader.id, leader.epoch);
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// As [`Cluster::topic`], or if the partition does not exist or currently has no leader.
    pub async fn leader(&self, of: &TopicPartition) -> Result<Leader, Error> {
        if let Some(leader) = self.topic(&of.topic).await?.leader(of.partition) {
            return Ok(leader);
        }
        // The partition may have been created, or a leader elected, since the last refresh.
        self.force_refresh(std::slice::from_ref(&of.topic)).await?;
        find_leader(&*self.topic(&of.topic).await?, of)
    }

    /// Like [`Cluster::leader`], but never auto-creates the topic.
    pub(crate) async fn leader_without_creating(
        &self,
        of: &TopicPartition,
    ) -> Result<Leader, Error> {
        let errors = self.refresh_with(std::slice::from_ref(&of.topic), false).await?;
        let topic = self.cached_topic(&of.topic).ok_or_else(|| {
            let code = errors.get(&of.topic).copied();
            Error::from_code(code.unwrap_or(ErrorCode::UnknownTopicOrPartition), of, None)
        })?;
        let leader = find_leader(&topic, of);
        if leader.is_err() {
            // Force a refresh on the next call.
            self.invalidate(&of.topic);
        }
        leader
    }

    /// Fetches the metadata of all topics.
    ///
    /// # Errors
    /// If no broker responds.
    pub async fn all_topics(&self) -> Result<Vec<Arc<Topic>>, Error> {
        let (cluster, requested_at) = (self.clone(), Instant::now());
        spawn_detached(async move {
            let mut metadata_connection = cluster.shared.metadata_connection.lock().await;
            metadata_connection.check_timeout_since(requested_at)?;
            let response = cluster.fetch_metadata(&mut metadata_connection, None, false).await?;
            let names = response.topics.into_iter().filter_map(|topic| topic.name);
            Ok(names.filter_map(|name| cluster.cached_topic(&name)).collect())
        })
        .await
    }

    /// Marks a topic's cached metadata as stale, so that it is refreshed before its next use.
    pub fn invalidate(&self, topic: &TopicName) {
        self.cache().invalidate(topic);
    }

    /// Clears a partition's cached leader if it is broker `id`.
    pub(crate) fn forget_leader(&self, of: &TopicPartition, id: BrokerId) {
        self.cache().forget_leader(of, id);
    }

    /// Clears the cached leader of every partition that an unreachable broker leads.
    pub(crate) fn invalidate_broker(&self, id: BrokerId) {
        self.cache().invalidate_broker(id);
    }

    /// Applies a leader hint from a response (KIP-951). Returns whether the cache changed.
    pub(crate) fn update_leader(
        &self,
        of: &TopicPartition,
        id: BrokerId,
        epoch: LeaderEpoch,
    ) -> bool {
        id.0 >= 0 && self.cache().update_leader(of, Leader { id, epoch })
    }

    /// Fetches metadata for those of `topics` that have no valid cache entry. An empty list
    /// refreshes only the brokers. Returns the error code of each topic that failed.
    ///
    /// # Errors
    /// If no broker responds.
    pub async fn refresh(
        &self,
        topics: &[TopicName],
    ) -> Result<BTreeMap<TopicName, ErrorCode>, Error> {
        self.refresh_with(topics, self.shared.options.allow_auto_topic_creation).await
    }

    /// [`Cluster::refresh`] with explicit control of auto-creation.
    pub(crate) async fn refresh_with(
        &self,
        topics: &[TopicName],
        may_create: bool,
    ) -> Result<BTreeMap<TopicName, ErrorCode>, Error> {
        self.refresh_missing(topics, may_create, None).await
    }

    /// Refreshes topics even if they are cached, for example because a partition has no leader. The
    /// cached metadata stays in use meanwhile.
    pub(crate) async fn force_refresh(
        &self,
        topics: &[TopicName],
    ) -> Result<BTreeMap<TopicName, ErrorCode>, Error> {
        let may_create = self.shared.options.allow_auto_topic_creation;
        self.refresh_missing(topics, may_create, Some(Instant::now())).await
    }

    /// Fetches the topics that are not cached, or were last updated no later than `updated_after`.
    pub(crate) async fn refresh_missing(
        &self,
        topics: &[TopicName],
        may_create: bool,
        updated_after: Option<Instant>,
    ) -> Result<BTreeMap<TopicName, ErrorCode>, Error> {
        let (cluster, topics, requested_at) = (self.clone(), topics.to_vec(), Instant::now());
        spawn_detached(async move {
            let mut metadata_connection = cluster.shared.metadata_connection.lock().await;
            let is_cached = |name: &TopicName| {
                cluster.cached_topic(name).is_some()
                    && updated_after.is_none_or(|at| cluster.cache().updated_at(name) > Some(at))
            };
            let missing: Vec<_> = topics.iter().filter(|name| !is_cached(name)).collect();
            if missing.is_empty() && !topics.is_empty() {
                return Ok(BTreeMap::new());
            }
            metadata_connection.check_timeout_since(requested_at)?;
            let leader_epochs = || -> Vec<_> {
                let cache = cluster.cache();
                let topics = missing.iter().filter_map(|name| cache.latest(name));
                topics.map(|topic| (topic.id, topic.leader_epochs())).collect()
            };
            let before = leader_epochs();
            let response = cluster
                .fetch_metadata(&mut metadata_connection, Some(&missing), may_create)
                .await?;
            if before != leader_epochs() {
                cluster.shared.switch_count.store(0, Ordering::Relaxed);
            } else if !missing.is_empty() {
                // A refresh usually follows an error, so an unchanged response suggests that this
                // broker is partitioned from the cluster and serves stale metadata.
                cluster.maybe_switch_broker();
            }
            let errors = response.topics.iter().filter(|topic| !topic.error_code.is_none());
            Ok(errors.filter_map(|topic| Some((topic.name.clone()?, topic.error_code))).collect())
        })
        .await
    }

    /// Moves the metadata connection to another broker in the background, because the current one
    /// may have stale metadata. Rate-limited.
    pub(crate) fn maybe_switch_broker(&self) {
        if self.switch_throttle().try_start(Instant::now()) {
            let cluster = self.clone();
            tokio::spawn(async move {
                cluster.switch_broker().await;
                let switch_count = cluster.shared.switch_count.fetch_add(1, Ordering::Relaxed) + 1;
                let interval = BROKER_SWITCH_BACKOFF.after(switch_count, &*cluster.env().entropy);
                cluster.switch_throttle().finish(Instant::now() + interval);
            });
        }
    }

    async fn switch_broker(&self) {
        let current = {
            let metadata_connection = self.shared.metadata_connection.lock().await;
            metadata_connection.connection.as_ref().map(|open| open.address().to_owned())
        };
        let address = |Endpoint { host, port }: &Endpoint| format!("{host}:{port}");
        for another in self.candidates().iter().filter(|other| Some(address(other)) != current) {
            match self.open(another).await {
                Ok(connection) => {
                    self.shared.metadata_connection.lock().await.connection = Some(connection);
                    return;
                }
                Err(error) => {
                    tracing::debug!(endpoint = %another, %error, "connection attempt failed")
                }
            }
        }
    }

    fn refresh_throttle(&self) -> MutexGuard<'_, Throttle> {
        self.shared.refresh_throttle.lock()
    }

    fn switch_throttle(&self) -> MutexGuard<'_, Throttle> {
        self.shared.switch_throttle.lock()
    }

    fn fetch_metadata<'a>(
        &'a self,
        metadata_connection: &'a mut MetadataConnection,
        topics: Option<&'a [&'a TopicName]>,
        may_create: bool,
    ) -> BoxFuture<'a, Result<MetadataResponse, Error>> {
        Box::pin(async move {
            let started_at = Instant::now();
            let result = self
                .send_metadata_request(&mut metadata_connection.connection, topics, may_create)
                .await;
            self.record_timeout(metadata_connection, started_at, result)
        })
    }

    /// Records a failure that took at least `connect_timeout`. A fast failure is not recorded,
    /// because the next attempt may succeed at once.
    fn record_timeout<T>(
        &self,
        metadata_connection: &mut MetadataConnection,
        started_at: Instant,
        result: Result<T, Error>,
    ) -> Result<T, Error> {
        let timed_out = started_at.elapsed() >= self.options().connection.connect_timeout;
        let error = result.as_ref().err().filter(|_| timed_out);
        metadata_connection.last_timeout = error.map(|error| (Instant::now(), error.clone()));
        result
    }

    async fn send_metadata_request(
        &self,
        open: &mut Option<Connection>,
        topics: Option<&[&TopicName]>,
        may_create: bool,
    ) -> Result<MetadataResponse, Error> {
        if self.is_of_controllers() && topics.is_some_and(<[_]>::is_empty) {
            return self.describe_controllers(open).await;
        }

        let topics = topics.map(|topics| {
            let named = |name: &&TopicName| MetadataRequestTopic {
                name: Some((*name).clone()),
                ..Default::default()
            };
            topics.iter().map(named).collect()
        });
        let request =
            MetadataRequest { topics, allow_auto_topic_creation: may_create, ..Default::default() };
        let connection = self.reuse_or_connect(open).await?;
        // Every metadata lookup waits for this request, so give up on an unresponsive broker early
        // and try another. Other requests on the connection keep their own timeouts.
        let limit = self.options().connection.connect_timeout;
        let Some(response) = connection.within(limit, connection.call(&request)).await else {
            *open = None;
            return Err(Error::from_code(ErrorCode::RequestTimedOut, "Metadata", None));
        };
        let response = match response {
            Ok(response) => response,
            Err(error) => return Err(Box::pin(self.explain_disconnect(&connection, error)).await),
        };
        Error::check(response.error_code, "Metadata", None)?;
        self.cache().update(&response, Instant::now());
        Ok(response)
    }

    /// A connection to any reachable broker, for requests that every broker can serve.
    ///
    /// # Errors
    /// The last endpoint's error, if none responds.
    pub async fn any(&self) -> Result<Connection, Error> {
        let (cluster, requested_at) = (self.clone(), Instant::now());
        spawn_detached(async move {
            let mut metadata_connection = cluster.shared.metadata_connection.lock().await;
            metadata_connection.check_timeout_since(requested_at)?;
            if cluster.is_of_controllers() {
                // Controllers forward nothing, and the active one may have changed.
                cluster.fetch_metadata(&mut metadata_connection, Some(&[]), false).await?;
            }

            let started_at = Instant::now();
            let found = cluster.reuse_or_connect(&mut metadata_connection.connection).await;
            cluster.record_timeout(&mut metadata_connection, started_at, found)
        })
        .await
    }

    fn reuse_or_connect<'a>(
        &'a self,
        open: &'a mut Option<Connection>,
    ) -> BoxFuture<'a, Result<Connection, Error>> {
        Box::pin(async move {
            if let Some(connection) =
                open.as_ref().filter(|connection| connection.ended().is_none())
            {
                return Ok(connection.clone());
            }
            let mut failure = None;
            for endpoint in self.candidates() {
                match self.open(&endpoint).await {
                    Ok(connection) => return Ok(open.insert(connection).clone()),
                    Err(error) => {
                        tracing::debug!(%endpoint, %error, "connection attempt failed");
                        // A broker that is down must not make a wrong password look retriable.
                        failure = failure.filter(Error::is_security_failure).or(Some(error));
                    }
                }
            }
            Err(failure.expect("there is at least one bootstrap endpoint"))
        })
    }

    /// The endpoints to try, in order: the known brokers, from a random one to spread clients out,
    /// then the bootstrap endpoints in case all brokers have moved.
    fn candidates(&self) -> Vec<Endpoint> {
        let brokers = self.brokers().into_iter().map(|broker| broker.endpoint);
        let mut candidates: Vec<_> = brokers.collect();
        if let Ok(count @ 1..) = u64::try_from(candidates.len()) {
            let first = self.shared.env.entropy.number() % count;
            candidates
                .rotate_left(usize::try_from(first).expect("the index is less than the length"));
        }
        for endpoint in &self.shared.bootstrap {
            if !candidates.contains(endpoint) {
                candidates.push(endpoint.clone());
            }
        }
        candidates
    }

    async fn open(&self, endpoint: &Endpoint) -> Result<Connection, Error> {
        let Shared { env, options, .. } = &*self.shared;
        let net = &*env.net;
        Connection::open(net, &endpoint.host, endpoint.port, &options.connection).await
    }

    /// Runs `attempt`, retrying after retriable errors for up to `retry_for`.
    ///
    /// # Errors
    /// The last attempt's error.
    pub(crate) async fn retry<T, F>(&self, mut attempt: impl FnMut() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let mut retries = self.retries(self.shared.options.retry_for);
        loop {
            match attempt().await {
                Ok(value) => return Ok(value),
                Err(error) => retries.back_off_if_retriable(error).await?,
            }
        }
    }

    /// Starts a retry loop that lasts at most `at_most`.
    pub(crate) fn retries(&self, at_most: Duration) -> Retries<'_> {
        Retries { cluster: self, deadline: after(Instant::now(), at_most), failures: 0 }
    }

    fn cache(&self) -> MutexGuard<'_, MetadataCache> {
        self.shared.cache.lock()
    }
}

/// The state of a retry loop with exponential backoff and a deadline.
#[derive(Debug)]
pub(crate) struct Retries<'a> {
    cluster: &'a Cluster,
    deadline: Instant,
    failures: u32,
}

impl Retries<'_> {
    /// The time until retries end.
    pub(crate) fn time_left(&self) -> Duration {
        self.deadline.saturating_duration_since(Instant::now())
    }

    /// Sleeps until the next attempt is due.
    ///
    /// # Errors
    /// Returns `error` if it is not retriable or the backoff would pass the deadline.
    pub(crate) async fn back_off_if_retriable(&mut self, error: Error) -> Result<(), Error> {
        if error.is_retriable() { self.back_off(error).await } else { Err(error) }
    }

    /// Sleeps until the next attempt is due, even if `error` is not generally retriable.
    ///
    /// # Errors
    /// Returns `error` if the backoff would pass the deadline.
    pub(crate) async fn back_off(&mut self, error: Error) -> Result<(), Error> {
        let Shared { env, options, .. } = &*self.cluster.shared;
        self.failures += 1;
        let wait = options.backoff.after(self.failures, &*env.entropy);
        if Instant::now() + wait > self.deadline {
            return Err(error);
        }
        tracing::debug!(%error, failures = self.failures, "retrying after an error");
        sleep(wait).await;
        Ok(())
    }
}

fn find_leader(topic: &Topic, of: &TopicPartition) -> Result<Leader, Error> {
    topic.leader(of.partition).ok_or_else(|| {
        let code = match topic.partitions.contains_key(&of.partition) {
            true => ErrorCode::LeaderNotAvailable,
            false => ErrorCode::UnknownTopicOrPartition,
        };
        Error::from_code(code, of, None)
    })
}

/// A retriable LEADER_NOT_AVAILABLE error about `subject`.
fn unavailable(subject: String) -> Error {
    Error::from_code(ErrorCode::LeaderNotAvailable, subject, None)
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bootstrap = &self.shared.bootstrap;
        f.debug_struct("Cluster").field("bootstrap", bootstrap).finish_non_exhaustive()
    }
}
