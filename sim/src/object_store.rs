//! The simulated object store: one bucket that all nodes share, with latency and faults.
//!
//! A write or a deletion lands from a task of the store's own, so it takes effect even if its sender has
//! given up or died. The observer checks the bucket after each one. A bucket of backups has no observer, and only
//! checks that no object is overwritten.

use std::{
    collections::BTreeMap,
    fmt,
    ops::{Bound, Range},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use madsim::runtime::{Handle, NodeHandle};
use protocol::{BrokerId, sometimes, sync::Mutex};
use tiering::{
    DELETE_KEYS_MAX, Kind, Listing, ObjectKey, ObjectStore, Progress, StoreError, StoreErrorKind,
    StoreFuture, StoreIdentity,
};
use tokio::{sync::mpsc, time::sleep};

use crate::{
    cluster_spec::{ClusterSpec, SHORT_ORPHAN_GRACE},
    entity::{Rng, Stream},
    hold::{self, Subject},
    observer::Observer,
    trace::now,
};

/// The latest that a change lands after its request. It is beyond the brokers' timeout.
pub(crate) const LANDING_TIME_MAX: Duration =
    SHORT_ORPHAN_GRACE.saturating_sub(Duration::from_secs(1));

/// The longest delay of [`Effect::Slow`].
const SLOWNESS_MAX: Duration = Duration::from_secs(6);

/// The number of keys in a full page of a listing.
const PAGE_KEYS: usize = 1_000;

/// A narrow link carries a packet of this size in this time.
const PACKET_BYTES: usize = 100;
const PACKET_TIME: Duration = Duration::from_millis(200);

/// An operator corrects a foreign store only after a broker has missed the store's id, or one partition's
/// manifests, this often.
const FOREIGN_CHECKS_MIN: u32 = 3;

/// The objects of others in the bucket, which sort before, directly after and far after the cluster's.
const NEIGHBOURS: [&str; 3] =
    ["!exports//report.csv", "CLUSTER0/topic/0/manifest/1", "~other/store/1"];

/// Follows the cluster id in the keys of the history that a rollback has left in the bucket.
pub(crate) const DIVERGED: &str = ".diverged.";

const STALL_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// The objects of a bucket, by key.
pub(crate) type Objects = BTreeMap<String, Bytes>;

/// A kind of request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Put,
    Get,
    List,
    Delete,
}

/// The effect of a fault on a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// 500 or 503.
    Unavailable,
    /// 403.
    Denied,
    /// The request takes seconds.
    Slow,
    /// The request, or its body, makes no progress until the fault ends.
    Stalled,
    /// A write succeeds, or a part of a deletion does, and the response is an error.
    FailsAfterLanding,
    /// A change fails or times out, and lands much later.
    LandsLate,
    /// A change succeeds, and lands again much later.
    LandsTwice,
    /// A body ends early.
    ShortBody,
    /// A body has a flipped bit.
    FlippedBit,
    /// An object is not found.
    Missing,
    /// A page of a listing has few keys.
    ShortPages,
    /// The URL leads to an empty store, or to another cluster's, and writes are lost there.
    Foreign,
    /// 403 for each change.
    ReadOnly,
    /// The bucket is over its quota.
    Full,
    /// All bodies share one slow link.
    Narrow,
}

impl Effect {
    pub(crate) fn applies_to(self, verb: Verb) -> bool {
        match self {
            Self::Unavailable | Self::Denied | Self::Slow | Self::Stalled | Self::Foreign => true,
            Self::Full => verb == Verb::Put,
            Self::Narrow => matches!(verb, Verb::Put | Verb::Get),
            Self::FailsAfterLanding | Self::LandsLate | Self::LandsTwice | Self::ReadOnly => {
                matches!(verb, Verb::Put | Verb::Delete)
            }
            Self::ShortBody | Self::FlippedBit | Self::Missing => verb == Verb::Get,
            Self::ShortPages => verb == Verb::List,
        }
    }
}

/// A fault, and the requests that it hits. `None` selects all.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Fault {
    pub(crate) effect: Effect,
    pub(crate) broker: Option<BrokerId>,
    pub(crate) verb: Option<Verb>,
    pub(crate) kind: Option<Kind>,
    pub(crate) probability: f64,
}

impl Fault {
    /// A fault that hits every request.
    pub(crate) fn new(effect: Effect) -> Self {
        Self { effect, broker: None, verb: None, kind: None, probability: 1.0 }
    }

    fn selects(&self, broker: BrokerId, verb: Verb, key: &str) -> bool {
        self.effect.applies_to(verb)
            && self.broker.is_none_or(|it| it == broker)
            && self.verb.is_none_or(|it| it == verb)
            && self.kind.is_none_or(|kind| ObjectKey::parse(key).is_some_and(|it| it.kind == kind))
    }
}

/// A fault that lasts until this is dropped.
#[must_use]
pub(crate) struct InjectedFault(SimBucket, u64);

impl Drop for InjectedFault {
    fn drop(&mut self) {
        self.0.state.lock().faults.remove(&self.1);
    }
}

/// The bucket of a cluster. Clones share it.
#[derive(Clone)]
pub(crate) struct SimBucket {
    node: NodeHandle,
    observer: Option<Observer>,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
struct State {
    objects: Objects,
    faults: BTreeMap<u64, Fault>,
    fault_count: u64,
    stream: Stream,
    /// The usual time in each direction.
    latency: Duration,
    last_request: (Duration, String),
    /// Like `last_request`, without the searches for remote logs.
    last_request_but_searches: (Duration, String),
    searches: u64,
    requests: u64,
    /// The number of writes and the bytes read, for each object.
    traffic: BTreeMap<String, (u64, u64)>,
    /// The time at which the narrow link has carried its queue.
    link_free_at: Duration,
    /// The brokers that have a foreign store, each with its progress towards the correction.
    misdirected: BTreeMap<BrokerId, Misdirection>,
    /// Gets a message when a change lands.
    watcher: Option<mpsc::Sender<()>>,
}

/// One broker's use of a foreign store, which outlasts the fault until the broker has reported it.
#[derive(Default)]
struct Misdirection {
    /// The requests for the store's id that remain.
    checks: u32,
    /// The listings of each partition's manifests since the last check, or write of a partition's object.
    listings: BTreeMap<String, u32>,
}

impl Misdirection {
    /// Counts a request, and returns whether it goes to the foreign store.
    fn takes(&mut self, verb: Verb, key: &str) -> bool {
        if self.checks == 0 {
            return false;
        }

        let is_check = StoreIdentity::parse(key).is_some_and(|identity| identity.key() == key);
        if is_check || (verb == Verb::Put && ObjectKey::parse(key).is_some()) {
            self.checks -= u32::from(is_check);
            self.listings.clear();
        } else if verb == Verb::List && key.ends_with("/manifest/") {
            // Before the store has an id, a leader can only report a missing manifest. The correction precedes
            // a retry's first listing, so that the retry sees one store.
            let listings = self.listings.entry(key.to_owned()).or_default();
            *listings += 1;
            if *listings > FOREIGN_CHECKS_MIN {
                *self = Self::default();
                return false;
            }
        }
        true
    }
}

/// A change of the bucket.
#[derive(Clone)]
enum Change {
    Put(String, Bytes),
    Delete(Vec<String>),
}

impl SimBucket {
    pub(crate) fn new(spec: &ClusterSpec, observer: &Observer) -> Self {
        let mut stream = Stream::named("bucket");
        let latency = spec.store_latency(Duration::from_micros(stream.gen_range(500..8_000)));
        let objects = NEIGHBOURS
            .map(|key| (key.replace("CLUSTER", observer.cluster_id()), Bytes::from("foreign")))
            .into();
        Self::with(Some(observer.clone()), State { objects, stream, latency, ..State::default() })
    }

    /// An empty bucket that no broker uses.
    pub(crate) fn for_backups() -> Self {
        let mut stream = Stream::named("bucket of backups");
        let latency = Duration::from_micros(stream.gen_range(500..8_000));
        Self::with(None, State { stream, latency, ..State::default() })
    }

    fn with(observer: Option<Observer>, state: State) -> Self {
        let node = Handle::current().create_node().name("object store").build();
        Self { node, observer, state: Arc::new(Mutex::new(state)) }
    }

    /// The handle for one node.
    pub(crate) fn client(&self, broker: BrokerId) -> Arc<dyn ObjectStore> {
        Arc::new(Client { bucket: self.clone(), broker, progress: Progress::default() })
    }

    pub(crate) fn inject(&self, fault: Fault) -> InjectedFault {
        let mut state = self.state.lock();
        state.fault_count += 1;
        let id = state.fault_count;
        state.faults.insert(id, fault);
        InjectedFault(self.clone(), id)
    }

    /// Ends all faults. Changes that are on their way still land.
    pub(crate) fn heal(&self) {
        self.state.lock().faults.clear();
    }

    pub(crate) fn objects(&self) -> Objects {
        self.state.lock().objects.clone()
    }

    /// Adds the objects that another cluster has left.
    pub(crate) fn preload(&self, objects: &Objects) {
        self.observer.iter().for_each(|observer| observer.objects_found(objects));
        self.state.lock().objects.extend(objects.clone());
    }

    /// Replaces the bucket with an empty one at the same URL.
    pub(crate) fn lose_objects(&self) {
        self.observer.iter().for_each(Observer::bucket_lost);
        self.state.lock().objects.clear();
    }

    /// The time and a description of the latest request, other than for the store's id or heartbeat.
    pub(crate) fn last_request(&self) -> (Duration, String) {
        self.state.lock().last_request.clone()
    }

    /// Like [`Self::last_request`], without the searches for remote logs.
    pub(crate) fn last_request_but_searches(&self) -> (Duration, String) {
        self.state.lock().last_request_but_searches.clone()
    }

    /// The number of searches for remote logs that have started. They list all of the cluster's objects.
    pub(crate) fn searches(&self) -> u64 {
        self.state.lock().searches
    }

    /// Whether a search for remote logs would find one.
    pub(crate) fn has_remote_log(&self) -> bool {
        let root = self.root();
        let state = self.state.lock();
        let own = state.objects.keys().filter(|key| key.starts_with(&root));
        own.filter_map(|key| ObjectKey::parse(key)).any(|key| key.kind == Kind::Manifest)
    }

    /// The prefix of the cluster's objects.
    fn root(&self) -> String {
        self.observer
            .as_ref()
            .map_or_else(String::new, |observer| format!("{}/", observer.cluster_id()))
    }

    pub(crate) fn requests(&self) -> u64 {
        self.state.lock().requests
    }

    /// The writes below a prefix so far, and the bytes of batches that were read there.
    pub(crate) fn traffic(&self, prefix: &str) -> (u64, u64) {
        let state = self.state.lock();
        let objects = state.traffic.iter().filter(|(key, _)| key.starts_with(prefix));
        objects.fold((0, 0), |sum, (key, (writes, bytes))| {
            (sum.0 + writes, sum.1 + bytes * u64::from(key.rsplit('.').next() == Some("log")))
        })
    }

    /// Returns when `count` more changes have landed, before the last one's response arrives.
    pub(crate) async fn wait_for_changes(&self, count: usize) {
        let (sender, mut landed) = mpsc::channel(count);
        self.state.lock().watcher = Some(sender);
        for _ in 0..count {
            landed.recv().await;
        }
    }

    fn land_after(&self, delay: Duration, change: Change) {
        let bucket = self.clone();
        self.node.spawn(async move {
            sleep(delay).await;
            bucket.land(change);
        });
    }

    fn land(&self, change: Change) {
        self.state.lock().watcher.take_if(|watcher| watcher.try_send(()).is_err());
        match change {
            Change::Put(key, bytes) => {
                tracing::debug!(target: "sim::bucket", "{:.6} put {key}", now().as_secs_f64());
                match &self.observer {
                    Some(observer) => observer.object_written(&key, &bytes),
                    None => assert!(
                        self.state.lock().objects.get(&key).is_none_or(|stored| *stored == bytes),
                        "a backup overwrites {key}"
                    ),
                }
                self.state.lock().objects.insert(key, bytes);
            }
            Change::Delete(keys) => keys.iter().for_each(|key| {
                tracing::debug!(target: "sim::bucket", "{:.6} delete {key}", now().as_secs_f64());
                self.observer.iter().for_each(|observer| observer.object_deleted(key));
                self.state.lock().objects.remove(key);
            }),
        }
    }

    /// The time of a request or of its response, with a long tail.
    fn delay(&self) -> Duration {
        let State { stream, latency, .. } = &mut *self.state.lock();
        let factor_max = if stream.gen_bool(0.02) { 40.0 } else { 2.0 };
        latency.mul_f64(stream.gen_range(0.5..factor_max))
    }

    fn draw<T>(&self, draw: impl FnOnce(&mut Stream) -> T) -> T {
        draw(&mut self.state.lock().stream)
    }
}

/// One node's handle.
struct Client {
    bucket: SimBucket,
    broker: BrokerId,
    progress: Progress,
}

impl Client {
    /// Whether a request goes to a foreign store.
    fn is_misdirected(&self, verb: Verb, key: &str) -> bool {
        let State { faults, misdirected, .. } = &mut *self.bucket.state.lock();
        let is_hit = faults
            .values()
            .any(|it| it.effect == Effect::Foreign && it.broker.is_none_or(|it| it == self.broker));
        let misdirection = misdirected.entry(self.broker).or_default();
        if is_hit {
            *misdirection = Misdirection { checks: FOREIGN_CHECKS_MIN, ..Misdirection::default() };
        }
        misdirection.takes(verb, key)
    }

    /// Carries a body over the narrow link, as long as that fault lasts.
    async fn transfer(&self, effect: Option<Effect>, bytes: usize) {
        for _ in (0..bytes).step_by(PACKET_BYTES).filter(|_| effect == Some(Effect::Narrow)) {
            let arrival = {
                let mut state = self.bucket.state.lock();
                state.link_free_at = state.link_free_at.max(now()) + PACKET_TIME;
                state.link_free_at
            };
            while now() < arrival {
                if self.bucket.state.lock().faults.values().all(|it| it.effect != Effect::Narrow) {
                    return;
                }
                sleep(STALL_POLL_INTERVAL).await;
            }
            self.progress.report();
        }
    }

    /// Applies the faults that are the same for all requests, and returns any other that hits this one.
    async fn admit(&self, verb: Verb, key: &str) -> Result<Option<Effect>, StoreError> {
        let Self { bucket, broker, .. } = self;
        let own =
            bucket.observer.as_ref().and_then(|observer| key.strip_prefix(observer.cluster_id()));
        assert!(
            bucket.observer.is_none()
                || own.is_some_and(|rest| rest.starts_with('/') || rest.starts_with(DIVERGED)),
            "{verb:?} of a neighbour's {key}"
        );

        bucket.state.lock().requests += 1;
        if self.is_misdirected(verb, key) {
            sleep(bucket.delay()).await;
            return Ok(Some(Effect::Foreign));
        }

        let hit = {
            let is_search = verb == Verb::List && own == Some("/");
            let State { faults, stream, last_request, last_request_but_searches, .. } =
                &mut *bucket.state.lock();
            if StoreIdentity::parse(key).is_none() {
                *last_request = (now(), format!("{verb:?} of {key} by node {broker}"));
                if !is_search {
                    last_request_but_searches.clone_from(last_request);
                }
            }
            let mut selected = faults.iter().filter(|(_, it)| it.selects(*broker, verb, key));
            selected
                .find(|(_, it)| stream.gen_bool(it.probability))
                .map(|(id, it)| (*id, it.effect))
        };

        let Some((id, effect)) = hit else { return Ok(None) };
        match effect {
            Effect::Unavailable if bucket.draw(|it| it.gen_bool(0.2)) => {
                return self.fail(StoreErrorKind::Throttled).await;
            }
            Effect::Unavailable => return self.fail(StoreErrorKind::Unavailable).await,
            Effect::Full => return self.fail(StoreErrorKind::Full).await,
            Effect::Denied | Effect::ReadOnly => return self.fail(StoreErrorKind::Denied).await,
            Effect::Missing => return self.fail(StoreErrorKind::NotFound).await,
            Effect::Slow => {
                sleep(bucket.draw(|it| it.gen_range(Duration::ZERO..SLOWNESS_MAX))).await
            }
            Effect::Stalled => {
                while bucket.state.lock().faults.contains_key(&id) {
                    sleep(STALL_POLL_INTERVAL).await;
                }
            }
            _ => {}
        }
        Ok(Some(effect))
    }

    async fn fail<T>(&self, kind: StoreErrorKind) -> Result<T, StoreError> {
        sleep(self.bucket.delay()).await;
        Err(StoreError::new(kind, format!("the simulated store responds with {kind:?}")))
    }

    async fn change(&self, effect: Option<Effect>, mut change: Change) -> Result<(), StoreError> {
        if effect == Some(Effect::Foreign) {
            return Ok(());
        }
        let (bucket, delay) = (&self.bucket, self.bucket.delay());
        if let (Some(Effect::FailsAfterLanding), Change::Delete(keys)) = (effect, &mut change) {
            keys.retain(|_| bucket.draw(|it| it.gen_bool(0.5)));
        }
        if matches!(effect, Some(Effect::LandsLate | Effect::LandsTwice)) {
            sometimes!("a change of the bucket lands late");
            let late = bucket.draw(|it| it.gen_range(delay..LANDING_TIME_MAX));
            bucket.land_after(late, change.clone());
        }
        if effect == Some(Effect::LandsLate) {
            if bucket.draw(|it| it.gen_bool(0.2)) {
                sleep(LANDING_TIME_MAX).await;
            }
            return self.fail(StoreErrorKind::Unavailable).await;
        }
        bucket.land_after(delay, change);
        // The clock's resolution must not let the response overtake the change.
        sleep(delay + Duration::from_millis(1) + bucket.delay()).await;
        match effect {
            Some(Effect::FailsAfterLanding) => self.fail(StoreErrorKind::Unavailable).await,
            _ => Ok(()),
        }
    }
}

impl ObjectStore for Client {
    fn reporting_to(&self, progress: &Progress) -> Option<Box<dyn ObjectStore>> {
        Some(Box::new(Self {
            bucket: self.bucket.clone(),
            broker: self.broker,
            progress: progress.clone(),
        }))
    }

    fn put<'a>(&'a self, key: &'a str, pieces: Vec<Bytes>) -> StoreFuture<'a, ()> {
        Box::pin(async move {
            let effect = self.admit(Verb::Put, key).await?;
            if StoreIdentity::parse(key).is_none() {
                hold::pass(&[Subject::Upload(madsim::plugin::node())]).await;
            }
            self.transfer(effect, pieces.iter().map(Bytes::len).sum()).await;
            self.bucket.state.lock().traffic.entry(key.to_owned()).or_default().0 += 1;
            self.bucket.observer.iter().for_each(|observer| observer.object_sent(key));
            self.change(effect, Change::Put(key.to_owned(), pieces.concat().into())).await
        })
    }

    fn get<'a>(&'a self, key: &'a str, range: Option<Range<u64>>) -> StoreFuture<'a, Bytes> {
        Box::pin(async move {
            let (bucket, effect) = (&self.bucket, self.admit(Verb::Get, key).await?);
            sleep(bucket.delay()).await;
            let object = bucket
                .state
                .lock()
                .objects
                .get(key)
                .filter(|_| effect != Some(Effect::Foreign))
                .cloned();
            let Some(object) = object else { return self.fail(StoreErrorKind::NotFound).await };
            let at = |position| usize::try_from(position).unwrap_or(usize::MAX).min(object.len());
            let mut body =
                object[range.map_or(0..object.len(), |it| at(it.start)..at(it.end))].to_vec();
            let position = bucket.draw(|it| it.gen_range(0..body.len().max(1)));
            match (effect, body.get_mut(position)) {
                (Some(Effect::FlippedBit), Some(byte)) => *byte ^= 1 << (position % 8),
                (Some(Effect::ShortBody), _) => body.truncate(position),
                _ => {}
            }
            sleep(bucket.delay()).await;
            self.transfer(effect, body.len()).await;
            bucket.state.lock().traffic.entry(key.to_owned()).or_default().1 += body.len() as u64;
            Ok(body.into())
        })
    }

    fn list<'a>(&'a self, prefix: &'a str, after: Option<&'a str>) -> StoreFuture<'a, Listing> {
        Box::pin(async move {
            if after.is_none() && prefix == self.bucket.root() {
                self.bucket.state.lock().searches += 1;
            }

            let (bucket, effect) = (&self.bucket, self.admit(Verb::List, prefix).await?);
            sleep(bucket.delay()).await;
            let count = match effect {
                Some(Effect::Foreign) => return Ok(Listing::default()),
                Some(Effect::ShortPages) => bucket.draw(|it| it.gen_range(1..8)),
                _ => PAGE_KEYS,
            };
            let from =
                after.filter(|it| *it >= prefix).map_or(Bound::Included(prefix), Bound::Excluded);
            let keys: Vec<_> = {
                let state = bucket.state.lock();
                let keys =
                    state.objects.range::<str, _>((from, Bound::Unbounded)).map(|(key, _)| key);
                keys.take_while(|key| key.starts_with(prefix)).take(count).cloned().collect()
            };
            sleep(bucket.delay()).await;
            let is_truncated = keys.len() == count;
            Ok(Listing::new(keys, is_truncated))
        })
    }

    fn delete<'a>(&'a self, keys: &'a [String]) -> StoreFuture<'a, ()> {
        assert!((1..=DELETE_KEYS_MAX).contains(&keys.len()), "S3 refuses {} keys", keys.len());
        Box::pin(async move {
            let effect = self.admit(Verb::Delete, &keys[0]).await?;
            self.change(effect, Change::Delete(keys.to_vec())).await
        })
    }
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SimBucket({})", self.broker)
    }
}
