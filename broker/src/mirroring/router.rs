//! Assigns each partition that this broker copies to the fetcher for its leader in the source.
//!
//! A fetcher gives a partition up after any error, and the router looks up its leader again after a backoff. It also
//! looks up all leaders periodically: a deposed one that is cut off from its controller reports no error.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU32, Ordering},
    },
    time::Duration,
};

use client::{Endpoint, backoff::Backoff, warnings::Warnings};
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, TopicId, TopicName,
    api::metadata::{MetadataResponse, MetadataResponseTopic},
};
use replica_manager::Key;
use tokio::time::{Instant, timeout};
use tracing::warn;

use super::{
    Mirror, Problem,
    fetcher::FetcherHandle,
    partition_copy::PartitionCopy,
    problem,
    response::COPY_AGAIN,
    source::{self, UNREACHABLE},
};

const BACKOFF: Backoff = Backoff { first: Duration::from_millis(50), max: Duration::from_secs(5) };

pub(super) const DELETE_OR_KEEP: &str =
    "delete it in this cluster too, or keep it with `ottla mirror failover NAME --topics TOPIC`";

/// One partition's assignment to a fetcher.
#[derive(Debug)]
pub(super) struct Route {
    pub(super) copy: Arc<PartitionCopy>,
    pub(super) leader: BrokerId,
    pub(super) leader_epoch: LeaderEpoch,
    /// The routes in a row that have ended without a successful fetch.
    pub(super) failures: AtomicU32,
    has_ended: AtomicBool,
}

impl Route {
    /// Ends the assignment. Both the router and the fetcher may.
    pub(super) fn end(&self) {
        self.has_ended.store(true, Ordering::Relaxed);
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }
}

/// A partition, from the router's point of view.
struct Entry {
    copy: Arc<PartitionCopy>,
    route: Option<Arc<Route>>,
    failures: u32,
    retry_at: Instant,
}

impl Drop for Entry {
    fn drop(&mut self) {
        self.route.iter().for_each(|route| route.end());
    }
}

struct Router {
    mirror: Arc<Mirror>,
    entries: BTreeMap<Key, Entry>,
    fetchers: BTreeMap<Endpoint, FetcherHandle>,
    refresh_at: Instant,
    warnings: Warnings,
}

/// Runs until it is aborted, which ends the fetchers too. It also ends if one of them has panicked.
pub(super) async fn run(mirror: Arc<Mirror>) {
    let (entries, fetchers, warnings) = Default::default();
    let mut router = Router { mirror, entries, fetchers, refresh_at: Instant::now(), warnings };
    while !router.fetchers.values().any(FetcherHandle::has_panicked) {
        router.update_entries();
        let unrouted = router.entries.values().filter(|entry| entry.route.is_none());
        let due = unrouted.map(|entry| entry.retry_at).fold(router.refresh_at, Instant::min);
        match due.checked_duration_since(Instant::now()).filter(|left| !left.is_zero()) {
            Some(left) => drop(timeout(left, router.mirror.routing_needed.notified()).await),
            None => router.route().await,
        }
    }
}

impl Router {
    /// Follows the local leaderships, and takes back the partitions that fetchers have given up.
    fn update_entries(&mut self) {
        let (mirror, context) = (&self.mirror, &self.mirror.context);
        let image = context.cluster.metadata.image();
        let mut previous = std::mem::take(&mut self.entries);
        for (key, copy) in context.copies.lock().iter() {
            if mirror.read_only_topic(&image, key.0).is_none() {
                continue;
            }
            let kept = previous.remove(key).filter(|entry| Arc::ptr_eq(&entry.copy, copy));
            let mut entry = kept.unwrap_or_else(|| Entry {
                copy: Arc::clone(copy),
                route: None,
                failures: 0,
                retry_at: Instant::now(),
            });
            if let Some(ended) = entry.route.take_if(|route| route.has_ended()) {
                entry.failures = ended.failures.load(Ordering::Relaxed);
                entry.back_off(mirror);
            }
            self.entries.insert(*key, entry);
        }
    }

    /// Looks up the leaders of the partitions without a route, or of all if that is due.
    async fn route(&mut self) {
        let (mirror, now) = (Arc::clone(&self.mirror), Instant::now());
        let is_refresh = self.refresh_at <= now;
        if is_refresh {
            self.refresh_at = now + mirror.config.refresh_interval;
        }
        // Retries that are nearly due share the request.
        let is_due = |entry: &Entry| match entry.route {
            Some(_) => is_refresh,
            None => {
                entry.retry_at
                    <= now + BACKOFF.after(entry.failures, &*mirror.context.env.entropy) / 2
            }
        };
        let due: Vec<_> = self.entries.values_mut().filter(|entry| is_due(entry)).collect();
        let names = due.iter().map(|entry| entry.copy.partition.topic().clone());
        let names: Vec<_> = names.collect::<BTreeSet<_>>().into_iter().collect();
        if names.is_empty() {
            return;
        }
        let response = match mirror.source.metadata(Some(&names)).await {
            Ok(response) => response,
            Err(problem) => {
                if self.warnings.are_due() {
                    let (name, cause) = (&mirror.record.name, &problem.cause);
                    warn!(mirror = name, cause, "cannot get the source's metadata; retrying");
                }
                for entry in due.into_iter().filter(|entry| entry.route.is_none()) {
                    entry.copy.failed(problem.clone(), true);
                    entry.back_off(&mirror);
                }
                return;
            }
        };
        self.warnings.end();
        let leaders = Leaders::new(&response);
        for entry in due {
            let found = leaders.find(&entry.copy);
            let is_current = |route: &Arc<Route>| match &found {
                Ok((_, leader, epoch)) => {
                    *epoch < route.leader_epoch
                        || (*leader, *epoch) == (route.leader, route.leader_epoch)
                }
                Err(_) => false,
            };
            if entry.route.as_ref().is_some_and(is_current) {
                continue;
            }
            entry.route.take().iter().for_each(|route| route.end());
            match found {
                Ok((endpoint, leader, leader_epoch)) => {
                    let (copy, failures) = (Arc::clone(&entry.copy), entry.failures.into());
                    let route =
                        Route { copy, leader, leader_epoch, failures, has_ended: false.into() };
                    let fetcher = self.fetchers.entry(endpoint.clone());
                    let fetcher =
                        fetcher.or_insert_with(|| FetcherHandle::start(&mirror, endpoint));
                    fetcher.add(Arc::clone(entry.route.insert(Arc::new(route))));
                }
                Err(problem) => {
                    entry.copy.failed(problem, false);
                    entry.back_off(&mirror);
                }
            }
        }
        // A fetcher that is dropped gives up its partitions.
        self.fetchers.retain(|endpoint, _| leaders.brokers.values().any(|it| it == endpoint));
    }
}

impl Entry {
    fn back_off(&mut self, mirror: &Mirror) {
        self.failures = self.failures.saturating_add(1);
        let pause = BACKOFF.after(self.failures, &*mirror.context.env.entropy);
        self.retry_at = Instant::now() + pause.min(mirror.config.refresh_interval);
    }
}

/// A Metadata response of the source, indexed.
pub(super) struct Leaders<'a> {
    pub(super) brokers: BTreeMap<BrokerId, Endpoint>,
    topics: BTreeMap<&'a TopicName, &'a MetadataResponseTopic>,
}

impl<'a> Leaders<'a> {
    pub(super) fn new(response: &'a MetadataResponse) -> Self {
        let brokers = response.brokers.iter().map(|it| (it.node_id, source::endpoint(it)));
        let topics = response.topics.iter().filter_map(|it| Some((it.name.as_ref()?, it)));
        Self { brokers: brokers.collect(), topics: topics.collect() }
    }

    /// A topic, if it is still the one with this id. Either id is zero if the source had none.
    pub(super) fn topic(
        &self,
        name: &TopicName,
        id: TopicId,
    ) -> Result<&'a MetadataResponseTopic, Problem> {
        let topic = self.topics.get(name);
        let Some(topic) = topic.filter(|it| it.error_code != ErrorCode::UnknownTopicOrPartition)
        else {
            return Err(problem("the topic no longer exists in the source", DELETE_OR_KEEP));
        };
        if !topic.error_code.is_none() {
            return Err(source::refused(format_args!("Metadata of {name}"), topic.error_code));
        }
        match id == topic.topic_id || [id, topic.topic_id].contains(&TopicId::ZERO) {
            true => Ok(topic),
            false => {
                Err(problem("the topic was deleted and created again in the source", COPY_AGAIN))
            }
        }
    }

    pub(super) fn find(
        &self,
        copy: &PartitionCopy,
    ) -> Result<(Endpoint, BrokerId, LeaderEpoch), Problem> {
        let name = copy.partition.name();
        let partitions = &self.topic(&name.topic, copy.source_topic_id)?.partitions;
        let partition = partitions.iter().find(|it| it.partition_index == name.partition);
        let leader = partition.and_then(|it| {
            Some((self.brokers.get(&it.leader_id)?.clone(), it.leader_id, it.leader_epoch))
        });
        leader.ok_or_else(|| problem("the partition has no leader in the source", UNREACHABLE))
    }
}
