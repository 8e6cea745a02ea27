//! The client's handle to a cluster: bootstrap, metadata refresh, leader lookup and retries.

mod apart;
mod pool;

use std::{
    collections::BTreeMap,
    fmt,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};

use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, TopicId, TopicName, TopicPartition,
    api::metadata::{MetadataRequest, MetadataRequestTopic, MetadataResponse},
};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    backoff::{Backoff, Pace},
    connection::{Connection, ConnectionOptions},
    deadline::after,
    door::{Clock, Entropy, SystemClock, SystemEntropy},
    endpoint::Endpoint,
    error::Error,
    metadata_cache::{Broker, Leader, MetadataCache, Topic},
    net::{Net, Tcp},
    warnings::Warnings,
};

use apart::apart;
pub use pool::Pool;

/// Minimum time between two switches of the metadata broker. It grows with each consecutive switch
/// that brings no new metadata.
const DOUBT_INTERVALS: Backoff =
    Backoff { first: Duration::from_secs(1), max: Duration::from_secs(5) };

/// The injected I/O of a client: network, wall clock and randomness.
#[derive(Clone, Debug)]
pub struct Doors {
    /// The network.
    pub net: Arc<dyn Net>,
    /// The wall clock, for record timestamps.
    pub clock: Arc<dyn Clock>,
    /// Randomness, for jitter and for spreading load.
    pub entropy: Arc<dyn Entropy>,
}

impl Doors {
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
struct Questions {
    connection: Option<Connection>,
    /// The time and error of the last attempt, if it failed after `connect_timeout` or longer.
    silence: Option<(Instant, Error)>,
}

impl Questions {
    /// Fails a request that was queued while another one timed out. If each queued request waited
    /// for its own timeout, the queue would grow without bound.
    fn check_silence(&self, asked_at: Instant) -> Result<(), Error> {
        match &self.silence {
            Some((at, error)) if *at > asked_at => Err(error.clone()),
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
    doors: Doors,
    options: ClusterOptions,
    bootstrap: Vec<Endpoint>,
    cache: Mutex<MetadataCache>,
    /// Locked while connecting and during a Metadata request, so that concurrent lookups of one
    /// topic send one request. Only spawned tasks take the lock, because an application may stop
    /// polling its futures at any time.
    questions: tokio::sync::Mutex<Questions>,
    /// Limits how often the metadata connection moves to another broker.
    looks_elsewhere: Mutex<Pace>,
    /// The number of broker switches since a refresh last changed the cached topics.
    doubts: AtomicU32,
    /// Limits background refreshes of ageing metadata.
    renews: Mutex<Pace>,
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
    /// The last endpoint's error, if none responds within `retry_for`.
    pub async fn connect(
        doors: Doors,
        bootstrap: Vec<Endpoint>,
        options: ClusterOptions,
    ) -> Result<Self, Error> {
        assert!(!bootstrap.is_empty(), "at least one bootstrap endpoint is required");
        let cluster = Self {
            shared: Arc::new(Shared {
                doors,
                options,
                bootstrap,
                cache: Mutex::default(),
                questions: tokio::sync::Mutex::default(),
                looks_elsewhere: Mutex::default(),
                doubts: AtomicU32::new(0),
                renews: Mutex::default(),
                warnings: Mutex::default(),
            }),
        };
        cluster.retry(|| cluster.refresh(&[])).await?;
        Ok(cluster)
    }

    /// The environment passed to [`Cluster::connect`].
    #[must_use]
    pub fn doors(&self) -> &Doors {
        &self.shared.doors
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
    pub fn known_topic(&self, name: &TopicName) -> Option<Arc<Topic>> {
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
            self.renew(now);
        }
        (age <= age_max).then_some(topic)
    }

    /// Refreshes all topics that are more than halfway to expiry.
    fn renew(&self, now: Instant) {
        if self.renews().may_begin(now) {
            let old = self.cache().old(now, self.shared.options.metadata_age_max / 2);
            let cluster = self.clone();
            tokio::spawn(async move {
                // Auto-creation is off: an unused topic that was deleted must stay deleted.
                if let Err(error) = cluster.ask(&old, false, Some(now)).await {
                    tracing::debug!(%error, "background metadata refresh failed");
                }
                let wait = cluster.options().backoff.after(1, &*cluster.doors().entropy);
                cluster.renews().end(Instant::now() + wait);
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
        self.ask_topic(name, self.shared.options.allow_auto_topic_creation).await
    }

    /// [`Cluster::topic`] with explicit control of auto-creation.
    pub(crate) async fn ask_topic(
        &self,
        name: &TopicName,
        may_create: bool,
    ) -> Result<Arc<Topic>, Error> {
        if let Some(topic) = self.known_topic(name) {
            return Ok(topic);
        }
        let errors = self.ask_topics(std::slice::from_ref(name), may_create).await?;
        if let Some(code) = errors.get(name) {
            Error::check(*code, format_args!("topic {name}"), None)?;
        }
        // The response had neither the topic nor an error for it.
        self.known_topic(name).ok_or_else(|| unavailable(format!("topic {name}")))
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
        self.ask_again(std::slice::from_ref(&of.topic)).await?;
        leader_in(&*self.topic(&of.topic).await?, of)
    }

    /// Like [`Cluster::leader`], but never auto-creates the topic.
    pub(crate) async fn leader_if_any(&self, of: &TopicPartition) -> Result<Leader, Error> {
        let refused = self.ask_topics(std::slice::from_ref(&of.topic), false).await?;
        let topic = self.known_topic(&of.topic).ok_or_else(|| {
            let code = refused.get(&of.topic).copied();
            Error::answer(code.unwrap_or(ErrorCode::UnknownTopicOrPartition), of, None)
        })?;
        let leader = leader_in(&topic, of);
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
        let (cluster, asked_at) = (self.clone(), Instant::now());
        apart(async move {
            let mut questions = cluster.shared.questions.lock().await;
            questions.check_silence(asked_at)?;
            let response = cluster.ask_metadata(&mut questions, None, false).await?;
            let names = response.topics.into_iter().filter_map(|topic| topic.name);
            Ok(names.filter_map(|name| cluster.known_topic(&name)).collect())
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
    pub fn invalidate_broker(&self, id: BrokerId) {
        self.cache().invalidate_broker(id);
    }

    /// Applies a leader hint from a response (KIP-951). Returns whether the cache changed.
    pub(crate) fn learn_leader(
        &self,
        of: &TopicPartition,
        id: BrokerId,
        epoch: LeaderEpoch,
    ) -> bool {
        id.0 >= 0 && self.cache().learn_leader(of, Leader { id, epoch })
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
        self.ask_topics(topics, self.shared.options.allow_auto_topic_creation).await
    }

    /// [`Cluster::refresh`] with explicit control of auto-creation.
    pub(crate) async fn ask_topics(
        &self,
        topics: &[TopicName],
        may_create: bool,
    ) -> Result<BTreeMap<TopicName, ErrorCode>, Error> {
        self.ask(topics, may_create, None).await
    }

    /// Refreshes topics even if they are cached, for example because a partition has no leader. The
    /// cached metadata stays in use meanwhile.
    pub(crate) async fn ask_again(
        &self,
        topics: &[TopicName],
    ) -> Result<BTreeMap<TopicName, ErrorCode>, Error> {
        let may_create = self.shared.options.allow_auto_topic_creation;
        self.ask(topics, may_create, Some(Instant::now())).await
    }

    /// Fetches the topics that are not cached, or were last updated no later than `updated_after`.
    async fn ask(
        &self,
        topics: &[TopicName],
        may_create: bool,
        known_after: Option<Instant>,
    ) -> Result<BTreeMap<TopicName, ErrorCode>, Error> {
        let (cluster, topics, asked_at) = (self.clone(), topics.to_vec(), Instant::now());
        apart(async move {
            let mut questions = cluster.shared.questions.lock().await;
            let is_known = |name: &TopicName| {
                cluster.known_topic(name).is_some()
                    && known_after.is_none_or(|at| cluster.cache().learnt_at(name) > Some(at))
            };
            let missing: Vec<_> = topics.iter().filter(|name| !is_known(name)).collect();
            if missing.is_empty() && !topics.is_empty() {
                return Ok(BTreeMap::new());
            }
            questions.check_silence(asked_at)?;
            let known = || -> Vec<_> {
                let cache = cluster.cache();
                let topics = missing.iter().filter_map(|name| cache.latest(name));
                topics.map(|topic| (topic.id, topic.leader_epochs())).collect()
            };
            let before = known();
            let response = cluster.ask_metadata(&mut questions, Some(&missing), may_create).await?;
            if before != known() {
                cluster.shared.doubts.store(0, Ordering::Relaxed);
            } else if !missing.is_empty() {
                // A refresh usually follows an error, so an unchanged response suggests that this
                // broker is partitioned from the cluster and serves stale metadata.
                cluster.doubt();
            }
            let errors = response.topics.iter().filter(|topic| !topic.error_code.is_none());
            Ok(errors.filter_map(|topic| Some((topic.name.clone()?, topic.error_code))).collect())
        })
        .await
    }

    /// Moves the metadata connection to another broker in the background, because the current one
    /// may have stale metadata. Rate-limited.
    pub(crate) fn doubt(&self) {
        if self.looks_elsewhere().may_begin(Instant::now()) {
            let cluster = self.clone();
            tokio::spawn(async move {
                cluster.ask_another().await;
                let doubts = cluster.shared.doubts.fetch_add(1, Ordering::Relaxed) + 1;
                let interval = DOUBT_INTERVALS.after(doubts, &*cluster.doors().entropy);
                cluster.looks_elsewhere().end(Instant::now() + interval);
            });
        }
    }

    async fn ask_another(&self) {
        let asked = {
            let questions = self.shared.questions.lock().await;
            questions.connection.as_ref().map(|open| open.address().to_owned())
        };
        let address = |Endpoint { host, port }: &Endpoint| format!("{host}:{port}");
        for another in self.candidates().iter().filter(|other| Some(address(other)) != asked) {
            match self.open(another).await {
                Ok(connection) => {
                    self.shared.questions.lock().await.connection = Some(connection);
                    return;
                }
                Err(error) => {
                    tracing::debug!(endpoint = %another, %error, "connection attempt failed")
                }
            }
        }
    }

    fn renews(&self) -> MutexGuard<'_, Pace> {
        self.shared.renews.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn looks_elsewhere(&self) -> MutexGuard<'_, Pace> {
        self.shared.looks_elsewhere.lock().unwrap_or_else(PoisonError::into_inner)
    }

    async fn ask_metadata(
        &self,
        questions: &mut Questions,
        topics: Option<&[&TopicName]>,
        may_create: bool,
    ) -> Result<MetadataResponse, Error> {
        let began_at = Instant::now();
        let answered = self.try_metadata(&mut questions.connection, topics, may_create).await;
        self.note(questions, began_at, answered)
    }

    /// Records a failure that took at least `connect_timeout`. A fast failure is not recorded,
    /// because the next attempt may succeed at once.
    fn note<T>(
        &self,
        questions: &mut Questions,
        began_at: Instant,
        answered: Result<T, Error>,
    ) -> Result<T, Error> {
        let was_silent = began_at.elapsed() >= self.options().connection.connect_timeout;
        let error = answered.as_ref().err().filter(|_| was_silent);
        questions.silence = error.map(|error| (Instant::now(), error.clone()));
        answered
    }

    async fn try_metadata(
        &self,
        open: &mut Option<Connection>,
        topics: Option<&[&TopicName]>,
        may_create: bool,
    ) -> Result<MetadataResponse, Error> {
        let topics = topics.map(|topics| {
            let named = |name: &&TopicName| MetadataRequestTopic {
                name: Some((*name).clone()),
                ..Default::default()
            };
            topics.iter().map(named).collect()
        });
        let request =
            MetadataRequest { topics, allow_auto_topic_creation: may_create, ..Default::default() };
        let connection = self.any_connection(open).await?;
        // Every metadata lookup waits for this request, so give up on an unresponsive broker early
        // and try another. Other requests on the connection keep their own timeouts.
        let patience = self.options().connection.connect_timeout;
        let Ok(response) = timeout(patience, connection.call(&request)).await else {
            *open = None;
            return Err(Error::answer(ErrorCode::RequestTimedOut, "Metadata", None));
        };
        let response = response?;
        Error::check(response.error_code, "Metadata", None)?;
        self.cache().update(&response, Instant::now());
        Ok(response)
    }

    /// A connection to any reachable broker, for requests that every broker can serve.
    ///
    /// # Errors
    /// The last endpoint's error, if none responds.
    pub async fn any(&self) -> Result<Connection, Error> {
        let (cluster, asked_at) = (self.clone(), Instant::now());
        apart(async move {
            let mut questions = cluster.shared.questions.lock().await;
            questions.check_silence(asked_at)?;
            let began_at = Instant::now();
            let found = cluster.any_connection(&mut questions.connection).await;
            cluster.note(&mut questions, began_at, found)
        })
        .await
    }

    async fn any_connection(&self, open: &mut Option<Connection>) -> Result<Connection, Error> {
        if let Some(connection) = open.as_ref().filter(|connection| connection.ended().is_none()) {
            return Ok(connection.clone());
        }
        let mut failure = None;
        for endpoint in self.candidates() {
            match self.open(&endpoint).await {
                Ok(connection) => return Ok(open.insert(connection).clone()),
                Err(error) => {
                    tracing::debug!(%endpoint, %error, "connection attempt failed");
                    failure = Some(error);
                }
            }
        }
        Err(failure.expect("there is at least one bootstrap endpoint"))
    }

    /// The endpoints to try, in order: the known brokers, from a random one to spread clients out,
    /// then the bootstrap endpoints in case all brokers have moved.
    fn candidates(&self) -> Vec<Endpoint> {
        let brokers = self.brokers().into_iter().map(|broker| broker.endpoint);
        let mut candidates: Vec<_> = brokers.collect();
        if let Ok(count @ 1..) = u64::try_from(candidates.len()) {
            let first = self.shared.doors.entropy.number() % count;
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
        let Shared { doors, options, .. } = &*self.shared;
        let net = &*doors.net;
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
        let mut attempts = self.attempts(self.shared.options.retry_for);
        loop {
            match attempt().await {
                Ok(value) => return Ok(value),
                Err(error) => attempts.after(error).await?,
            }
        }
    }

    /// Starts a retry loop that lasts at most `at_most`.
    pub(crate) fn attempts(&self, at_most: Duration) -> Attempts<'_> {
        Attempts { cluster: self, deadline: after(Instant::now(), at_most), failures: 0 }
    }

    fn cache(&self) -> MutexGuard<'_, MetadataCache> {
        self.shared.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The state of a retry loop with exponential backoff and a deadline.
#[derive(Debug)]
pub(crate) struct Attempts<'a> {
    cluster: &'a Cluster,
    deadline: Instant,
    failures: u32,
}

impl Attempts<'_> {
    /// Sleeps until the next attempt is due.
    ///
    /// # Errors
    /// Returns `error` if it is not retriable or the backoff would pass the deadline.
    pub(crate) async fn after(&mut self, error: Error) -> Result<(), Error> {
        if error.is_retriable() { self.again(error).await } else { Err(error) }
    }

    /// Sleeps until the next attempt is due, even if `error` is not generally retriable.
    ///
    /// # Errors
    /// Returns `error` if the backoff would pass the deadline.
    pub(crate) async fn again(&mut self, error: Error) -> Result<(), Error> {
        let Shared { doors, options, .. } = &*self.cluster.shared;
        self.failures += 1;
        let wait = options.backoff.after(self.failures, &*doors.entropy);
        if Instant::now() + wait > self.deadline {
            return Err(error);
        }
        tracing::debug!(%error, failures = self.failures, "retrying after an error");
        sleep(wait).await;
        Ok(())
    }
}

fn leader_in(topic: &Topic, of: &TopicPartition) -> Result<Leader, Error> {
    topic.leader(of.partition).ok_or_else(|| {
        let code = match topic.partitions.contains_key(&of.partition) {
            true => ErrorCode::LeaderNotAvailable,
            false => ErrorCode::UnknownTopicOrPartition,
        };
        Error::answer(code, of, None)
    })
}

/// A retriable LEADER_NOT_AVAILABLE error about `subject`.
fn unavailable(subject: String) -> Error {
    Error::answer(ErrorCode::LeaderNotAvailable, subject, None)
}

impl fmt::Debug for Cluster {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let bootstrap = &self.shared.bootstrap;
        f.debug_struct("Cluster").field("bootstrap", bootstrap).finish_non_exhaustive()
    }
}
