//! Replication throttles: those of KIP-73, and the automatic one for reassignments. Kafka's
//! `ReplicationQuotaManager`.
//!
//! A broker has a token bucket for each kind of throttle, as a leader and as a follower. Only a
//! replica that is behind the high watermark ever waits for one, so no throttle delays a producer.

mod bucket;
mod policy;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use arc_swap::ArcSwap;
use base::{config::BrokerConfig, metrics::count, runtime::log::info};
use metadata::{ClusterImage, Delta, ResourceType};
use protocol::{BrokerId, PartitionIndex, TopicId, sync::Mutex};
use tokio::time::Instant;

use super::Key;
pub(crate) use bucket::ProduceMeter;
use bucket::{Admission, TokenBucket};
pub use policy::PartitionPolicy;

/// The end of a replication link that a throttle limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Side {
    Leader,
    Follower,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ThrottleKind {
    /// KIP-73: the replicas that a topic lists. Their traffic counts while they are in sync too.
    Replication,
    /// The replicas that a reassignment adds. Their partitions' produce rate is allowed on top.
    Reassignment,
}

impl Side {
    pub fn name(self) -> &'static str {
        match self {
            Self::Leader => "leader",
            Self::Follower => "follower",
        }
    }
}

impl ThrottleKind {
    pub fn name(self) -> &'static str {
        match self {
            Self::Replication => "replication",
            Self::Reassignment => "reassignment",
        }
    }
}

/// The policies of the hosted partitions that a throttle can apply to. Usually empty.
pub type Policies = BTreeMap<TopicId, Arc<BTreeMap<PartitionIndex, PartitionPolicy>>>;

/// The throttles of this broker.
#[derive(Debug)]
pub struct Throttles {
    config: Arc<BrokerConfig>,
    policies: ArcSwap<Policies>,
    /// In the order of [`Throttles::get`].
    throttles: [Throttle; 4],
    /// As a leader: the meter of each replica that a reassignment is adding.
    meters: Mutex<BTreeMap<(Key, BrokerId), ProduceMeter>>,
}

impl Throttles {
    pub(crate) fn new(config: Arc<BrokerConfig>) -> Self {
        let throttles = [
            (Side::Leader, ThrottleKind::Replication),
            (Side::Leader, ThrottleKind::Reassignment),
            (Side::Follower, ThrottleKind::Replication),
            (Side::Follower, ThrottleKind::Reassignment),
        ];
        let throttles = throttles.map(|(side, kind)| {
            Throttle::new(side, kind, policy::rate(&config, &ClusterImage::default(), side, kind))
        });
        Self { config, policies: ArcSwap::default(), throttles, meters: Mutex::default() }
    }

    pub fn get(&self, side: Side, kind: ThrottleKind) -> &Throttle {
        &self.throttles[side as usize * 2 + kind as usize]
    }

    pub fn all(&self) -> &[Throttle] {
        &self.throttles
    }

    pub fn policies(&self) -> Arc<Policies> {
        self.policies.load_full()
    }

    /// The throttle of a partition's replication to `follower`.
    pub fn kind_for(
        &self,
        policy: &PartitionPolicy,
        side: Side,
        follower: BrokerId,
    ) -> Option<ThrottleKind> {
        policy.throttle(side, follower, |kind| self.get(side, kind).rate().is_some())
    }

    /// The throttle of this broker's own fetches of a partition.
    pub(crate) fn follower_kind(&self, (topic, index): Key) -> Option<ThrottleKind> {
        let policies = self.policies.load();
        self.kind_for(policies.get(&topic)?.get(&index)?, Side::Follower, self.config.node_id)
    }

    /// As a leader: allows an adding replica the bytes produced since its previous fetch.
    pub fn credit_follower(&self, key: Key, follower: BrokerId, produced_total: u64) {
        let throttle = self.get(Side::Leader, ThrottleKind::Reassignment);
        throttle.credit(self.meters.lock().entry((key, follower)).or_default(), produced_total);
    }

    /// Applies new metadata. It precedes the assignments, so that no new replica starts unthrottled.
    pub(crate) fn update(&self, image: &ClusterImage, delta: &Delta) {
        let mut changed: BTreeSet<TopicId> =
            delta.topics.keys().chain(delta.removed_topics.keys()).copied().collect();
        for resource in delta.configs.keys() {
            if resource.kind == ResourceType::Topic {
                changed.extend(image.topics().get(&resource.name).map(|topic| topic.id));
            }
        }
        if !delta.configs.is_empty() {
            for throttle in &self.throttles {
                throttle.set_rate(policy::rate(&self.config, image, throttle.side, throttle.kind));
            }
        }
        if !changed.is_empty() {
            self.update_policies(image, changed);
        }
    }

    /// The partitions whose throttle the configuration changes in `delta` may have changed.
    pub(crate) fn reconfigured_partitions(&self, image: &ClusterImage, delta: &Delta) -> Vec<Key> {
        let mut keys = Vec::new();
        for resource in delta.configs.keys().filter(|resource| resource.kind == ResourceType::Topic)
        {
            if let Some(topic) = image.topics().get(&resource.name) {
                keys.extend(topic.partitions().map(|(index, _)| (topic.id, index)));
            }
        }

        // A rate applies only to the partitions that have a policy.
        if delta.configs.keys().any(|resource| resource.kind == ResourceType::Broker) {
            for (topic, partitions) in self.policies().iter() {
                keys.extend(partitions.keys().map(|index| (*topic, *index)));
            }
        }
        keys
    }

    fn update_policies(&self, image: &ClusterImage, topics: BTreeSet<TopicId>) {
        let mut policies = Policies::clone(&self.policies.load());
        for id in topics {
            let topic = image.topics().by_id(id);
            let found = topic.map(|topic| policy::of_topic(image, topic, self.config.node_id));
            match found.filter(|found| !found.is_empty()) {
                Some(found) => policies.insert(id, Arc::new(found)),
                None => policies.remove(&id),
            };
        }
        self.meters.lock().retain(|((topic, index), follower), _| {
            let policy = policies.get(topic).and_then(|partitions| partitions.get(index));
            policy.is_some_and(|policy| policy.is_adding(*follower))
        });
        self.policies.store(Arc::new(policies));
    }
}

/// One throttle.
#[derive(Debug)]
pub struct Throttle {
    pub side: Side,
    pub kind: ThrottleKind,
    /// `None` while the rate is unlimited.
    bucket: Mutex<Option<TokenBucket>>,
    /// The origin of the bucket's time.
    created_at: Instant,
    charged_bytes: AtomicU64,
}

impl Throttle {
    pub fn new(side: Side, kind: ThrottleKind, rate: Option<u64>) -> Self {
        let bucket = Mutex::new(rate.map(|rate| TokenBucket::new(rate, Duration::ZERO)));
        Self { side, kind, bucket, created_at: Instant::now(), charged_bytes: AtomicU64::new(0) }
    }

    /// The rate in bytes per second, or `None` if it is unlimited.
    pub fn rate(&self) -> Option<u64> {
        self.bucket.lock().as_ref().map(TokenBucket::rate)
    }

    /// The bytes that have counted against the rate since the process started.
    pub fn charged_bytes(&self) -> u64 {
        self.charged_bytes.load(Ordering::Relaxed)
    }

    /// Admits a fetch with `peer`. Charge its bytes before dropping the permit.
    ///
    /// # Errors
    /// The time after which to try again.
    pub fn admit(&self, peer: BrokerId) -> Result<ThrottlePermit<'_>, Duration> {
        let admission = self.with_bucket(|bucket, now| bucket.admit(peer, now)).transpose()?;
        Ok(ThrottlePermit { throttle: self, admission })
    }

    /// Charges replicated bytes. Those of an in-sync replica count only as KIP-73 specifies.
    pub fn charge(&self, bytes: usize, is_in_sync: bool) {
        if bytes == 0 || (is_in_sync && self.kind == ThrottleKind::Reassignment) {
            return;
        }
        let bytes = count(bytes);
        self.charged_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.with_bucket(|bucket, now| match is_in_sync {
            true => bucket.charge_in_sync(bytes, now),
            false => bucket.charge(bytes, now),
        });
    }

    /// Allows the bytes that a partition has grown by since the meter's previous sample.
    pub(crate) fn credit(&self, meter: &mut ProduceMeter, produced_total: u64) {
        self.with_bucket(|bucket, now| bucket.credit(meter.sample(produced_total, now), now));
    }

    fn set_rate(&self, rate: Option<u64>) {
        let (mut bucket, now) = (self.bucket.lock(), self.created_at.elapsed());
        if bucket.as_ref().map(TokenBucket::rate) == rate {
            return;
        }
        match (bucket.as_mut(), rate) {
            (Some(bucket), Some(rate)) => bucket.set_rate(rate, now),
            _ => *bucket = rate.map(|rate| TokenBucket::new(rate, now)),
        }
        let (side, throttle) = (self.side.name(), self.kind.name());
        match rate {
            Some(bytes_per_second) => info!(side, throttle, bytes_per_second, "throttle rate set"),
            None => info!(side, throttle, "throttle removed"),
        }
    }

    fn with_bucket<T>(&self, call: impl FnOnce(&mut TokenBucket, Duration) -> T) -> Option<T> {
        self.bucket.lock().as_mut().map(|bucket| call(bucket, self.created_at.elapsed()))
    }
}

/// The permission for one throttled fetch. Dropping it returns its reserved tokens.
#[derive(Debug)]
pub struct ThrottlePermit<'a> {
    throttle: &'a Throttle,
    admission: Option<Admission>,
}

impl ThrottlePermit<'_> {
    /// The size limit of the fetch.
    pub fn bytes_max(&self) -> usize {
        let bytes_max = self.admission.map(|admission| usize::try_from(admission.bytes_max));
        bytes_max.and_then(Result::ok).unwrap_or(usize::MAX)
    }
}

impl Drop for ThrottlePermit<'_> {
    fn drop(&mut self) {
        if let Some(admission) = self.admission {
            self.throttle.with_bucket(|bucket, now| bucket.release(admission, now));
        }
    }
}
