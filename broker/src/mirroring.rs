//! Mirroring: copies topics from another Kafka-protocol cluster, with the same offsets.
//!
//! Each broker does three kinds of work for a mirror. It fetches the partitions that it leads from the source, and
//! copies the offsets of the groups that it coordinates. One broker is also the mirror's coordinator: it copies
//! topics, configs and ACLs, and completes a promotion. All of it follows from the metadata and the logs, so any
//! broker can take over.

mod acls;
mod comparison;
mod coordinator;
mod fetcher;
mod findings;
mod key_check;
mod login;
mod offsets;
mod partition_copy;
mod promotion;
mod response;
mod router;
mod schema_ids;
mod selection_change;
mod source;
mod source_ends;
mod status;
mod stored_differences;
mod topic_configs;
mod topics;
mod visibility;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use base::{
    cluster::{BrokerChannel, ClusterView, ReadBarrier},
    config::BrokerConfig,
    network::LargeBatchMemory,
    runtime::{Env, offload, watchdog},
};
use client::{connection::ResponseMemory, net::Net};
use metadata::{
    ClusterImage,
    config::MirrorConfig,
    record::{MirrorRecord, MirrorTopicRecord},
};
use partition_copy::PartitionCopy;
use protocol::{
    ErrorCode, TopicId, TopicName, Uuid,
    api::{
        copy_mirror_offsets::{CopyMirrorOffsetsRequest, CopyMirrorOffsetsResponse},
        describe_mirrors::{DescribedMirror, MirrorProblem},
    },
    sync::Mutex,
};
use replica_manager::{
    Key, Partitions,
    throttle::{Side, Throttle, ThrottleKind},
};
use source::Source;
use tokio::{
    sync::Notify,
    task::JoinHandle,
    time::{Instant, sleep, timeout},
};
use tracing::error;

use crate::coordinators::{group::GroupCoordinator, schemas::SchemaRegistry};

/// How soon the manager looks again at a partition that is not open yet, or could not abort a transaction, and for
/// tasks that have panicked.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// A failure, for the operator.
type Problem = MirrorProblem;

/// The wait for a source to say whether it has a topic that a client wants created.
const LOOKUP_TIME_MAX: Duration = Duration::from_secs(2);

/// The longest cause. It may quote the source.
const CAUSE_CHARS_MAX: usize = 1000;

fn problem(cause: impl Into<String>, remedy: impl Into<String>) -> Problem {
    let cause = cause.into().chars().take(CAUSE_CHARS_MAX).collect();
    Problem { topic: None, cause, remedy: remedy.into() }
}

/// The components that mirrors use.
#[derive(Debug)]
struct Context {
    config: Arc<BrokerConfig>,
    env: Env,
    cluster: Arc<ClusterView>,
    read_barrier: ReadBarrier,
    partitions: Arc<Partitions>,
    groups: Arc<GroupCoordinator>,
    schemas: Arc<SchemaRegistry>,
    channel: BrokerChannel,
    /// For the large batches that the mirrors fetch.
    fetched_memory: Arc<dyn ResponseMemory>,
    /// The internal topics that a copy of offsets lacks.
    needed_topics: Mutex<BTreeSet<&'static str>>,
    topic_needed: Notify,
    /// The mirrors that are neither paused nor stopped, by name.
    running: Mutex<BTreeMap<String, Arc<Mirror>>>,
    /// The partitions of mirror topics that this broker leads.
    copies: Mutex<BTreeMap<Key, Arc<PartitionCopy>>>,
}

/// This broker's work for one epoch of a mirror.
#[derive(Debug)]
struct Mirror {
    context: Arc<Context>,
    record: Arc<MirrorRecord>,
    config: MirrorConfig,
    source: Source,
    throttle: Throttle,
    /// Wakes the router: a partition has arrived, or a fetcher has returned one.
    routing_needed: Notify,
    offsets: offsets::OffsetCopier,
    coordination: Mutex<coordinator::Results>,
    /// The lasting failure of a comparison of keys.
    key_check_problem: Mutex<Option<Problem>>,
    /// The source's registry, as far as the comparison of schema ids has read it.
    source_schemas: Mutex<Option<schema_ids::SourceSchemas>>,
    totals: Arc<Mutex<Totals>>,
}

/// The counters of one mirror on this broker.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Totals {
    pub(crate) copied_bytes: u64,
    pub(crate) copied_records: u64,
    pub(crate) skipped_offsets: u64,
}

/// The mirrors of this cluster, as far as this broker serves them.
#[derive(Debug)]
pub(crate) struct Mirrors {
    context: Arc<Context>,
    /// By mirror id. They outlast a mirror's epochs.
    totals: Mutex<BTreeMap<Uuid, Arc<Mutex<Totals>>>>,
}

/// A task that ends when this is dropped.
#[derive(Debug)]
struct Task(JoinHandle<()>);

impl Task {
    fn spawn(task: impl Future<Output = ()> + Send + 'static) -> Self {
        let movable = offload::movable(Box::pin(task));
        Self(tokio::spawn(watchdog::watched("mirror", Box::pin(movable))))
    }
}

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The tasks of a running mirror. Dropping them also removes it from [`Context::running`].
struct Running {
    mirror: Arc<Mirror>,
    tasks: [Task; 4],
}

impl Drop for Running {
    fn drop(&mut self) {
        self.mirror.context.running.lock().remove(&self.mirror.record.name);
    }
}

impl Mirrors {
    /// `brokers` is the network to this cluster's other brokers.
    pub(crate) fn new(
        config: Arc<BrokerConfig>,
        env: Env,
        brokers: Arc<dyn Net>,
        cluster: Arc<ClusterView>,
        partitions: Arc<Partitions>,
        groups: Arc<GroupCoordinator>,
        schemas: Arc<SchemaRegistry>,
        fetched_memory: LargeBatchMemory,
    ) -> Self {
        let context = Context {
            channel: BrokerChannel::new(&config, Arc::clone(&cluster), brokers, "mirror"),
            read_barrier: ReadBarrier::new(Arc::clone(&cluster)),
            fetched_memory: Arc::new(fetched_memory),
            needed_topics: Mutex::default(),
            topic_needed: Notify::new(),
            running: Mutex::default(),
            copies: Mutex::default(),
            config,
            env,
            cluster,
            partitions,
            groups,
            schemas,
        };
        Self { context: Arc::new(context), totals: Mutex::default() }
    }

    /// Starts and stops this broker's work as the metadata changes. Never returns.
    pub(crate) async fn run(self: Arc<Self>) {
        let (metadata, mut running) = (&self.context.cluster.metadata, BTreeMap::new());
        let mut aborts = BTreeMap::new();
        loop {
            let index = metadata.index();
            let image = metadata.owned_image();
            let has_pending = self.update_copies(&image, &mut aborts);
            self.update_running(&image, &mut running);
            if has_pending || !running.is_empty() {
                let _changed = timeout(RETRY_INTERVAL, metadata.wait_beyond(index)).await;
            } else {
                metadata.wait_beyond(index).await;
            }
        }
    }

    fn update_running(&self, image: &ClusterImage, running: &mut BTreeMap<String, Running>) {
        running.retain(|name, Running { mirror, tasks }| {
            let has_panicked = tasks.iter().any(|task| task.0.is_finished());
            if has_panicked {
                error!(mirror = name, "mirror task panicked; restarting it");
            }
            let version = |record: &MirrorRecord| (record.id, record.epoch);
            let current = image.mirrors().get(name).map(|record| version(record));
            !has_panicked && current == Some(version(&mirror.record))
        });
        self.totals.lock().retain(|id, _| image.mirrors().iter().any(|record| record.id == *id));
        for record in image.mirrors().iter().filter(|it| !it.is_paused && !it.is_stopped()) {
            running.entry(record.name.clone()).or_insert_with(|| self.start(record));
        }
    }

    fn start(&self, record: &Arc<MirrorRecord>) -> Running {
        let (context, config) = (&self.context, record.config());
        let cluster_id = Some(record.source_cluster_id.clone());
        let mirror = Arc::new(Mirror {
            context: Arc::clone(context),
            record: Arc::clone(record),
            source: Source::new(context, &config, cluster_id),
            throttle: Throttle::new(
                Side::Follower,
                ThrottleKind::Replication,
                config.bytes_per_second_max,
            ),
            routing_needed: Notify::new(),
            offsets: offsets::OffsetCopier::default(),
            coordination: Mutex::default(),
            key_check_problem: Mutex::default(),
            source_schemas: Mutex::default(),
            totals: Arc::clone(self.totals.lock().entry(record.id).or_default()),
            config,
        });
        context.running.lock().insert(record.name.clone(), Arc::clone(&mirror));
        let tasks = [
            Task::spawn(router::run(Arc::clone(&mirror))),
            Task::spawn(offsets::run(Arc::clone(&mirror))),
            Task::spawn(key_check::run(Arc::clone(&mirror))),
            Task::spawn(coordinator::run(Arc::clone(&mirror))),
        ];
        Running { mirror, tasks }
    }

    /// Follows the leaderships, and has the stopped partitions abort their transactions. Returns whether one of them
    /// needs another look.
    fn update_copies(&self, image: &ClusterImage, aborts: &mut BTreeMap<Key, Task>) -> bool {
        let Context { cluster, partitions, copies, env, .. } = &*self.context;
        let (mut current, mut has_pending, mut has_new) = (BTreeMap::new(), false, false);
        let mut copies = copies.lock();
        aborts.retain(|_, task| !task.0.is_finished());
        for record in image.mirrors().topics() {
            let registrations = image.topics().by_id(record.topic_id).into_iter();
            for (index, registration) in registrations.flat_map(|topic| topic.partitions()) {
                if registration.leader != Some(cluster.node_id) {
                    continue;
                }
                let (key, epoch) = ((record.topic_id, index), registration.leader_epoch);
                let kept = copies.remove(&key).filter(|copy| copy.leader_epoch == epoch);
                let created = || {
                    has_new = true;
                    let partition = partitions.by_id(image, key.0, index).ok()?;
                    Some(Arc::new(PartitionCopy::new(partition, epoch, record)))
                };
                let Some(copy) = kept.or_else(created) else {
                    has_pending = true;
                    continue;
                };
                if record.is_stopped && copy.log().is_none_or(|log| log.open_transactions > 0) {
                    has_pending = true;
                    let abort = || Arc::clone(&copy).abort_transactions(env.clock.now());
                    aborts.entry(key).or_insert_with(|| Task::spawn(abort()));
                }
                current.insert(key, copy);
            }
        }
        if has_new || !copies.is_empty() {
            self.context.running.lock().values().for_each(|it| it.routing_needed.notify_one());
        }
        *copies = current;
        has_pending
    }

    /// Connects to the source of a mirror that is about to be created or changed. Returns its cluster id.
    pub(crate) async fn probe(&self, config: &MirrorConfig) -> Result<String, String> {
        let source = Source::new(&self.context, config, None);
        let described = |Problem { cause, remedy, .. }| format!("{cause}; {remedy}");
        let id = source.metadata(Some(&[])).await.map_err(described)?.cluster_id;
        id.ok_or_else(|| {
            "the source reports no cluster id; it needs Kafka 0.11 or later".to_owned()
        })
    }

    /// Completes with the missing internal topics in which a mirror has offsets to store.
    pub(crate) async fn needed_topics(&self) -> BTreeSet<&'static str> {
        self.context.topic_needed.notified().await;
        std::mem::take(&mut self.context.needed_topics.lock())
    }

    /// Those of `names` that a mirror may be about to create. A topic that is created automatically would take the place
    /// of the copy, so a selected name is free only if the source says that it has no such topic to copy.
    pub(crate) async fn reserved(&self, names: &[TopicName]) -> BTreeSet<TopicName> {
        let (image, mut reserved) = (self.context.cluster.metadata.owned_image(), BTreeSet::new());
        for record in image.mirrors().iter().filter(|it| !it.is_stopped() && !names.is_empty()) {
            let (config, stopped, mut selected) =
                (record.config(), record.stopped_patterns(), names.to_vec());
            selected.retain(|it| {
                config.selects_topic(it.as_str())
                    && !stopped.iter().any(|of| of.matches(it.as_str()))
            });
            let running = self.context.running.lock().get(&record.name).cloned();
            let mut free = BTreeSet::new();
            if let Some(mirror) = running.filter(|_| !selected.is_empty())
                && let Ok(Ok(response)) =
                    timeout(LOOKUP_TIME_MAX, Box::pin(mirror.source.metadata(Some(&selected))))
                        .await
            {
                let absent =
                    [ErrorCode::UnknownTopicOrPartition, ErrorCode::TopicAuthorizationFailed];
                free.extend(
                    response
                        .topics
                        .into_iter()
                        .filter(|it| absent.contains(&it.error_code))
                        .filter_map(|it| it.name),
                );
            }
            reserved.extend(selected.into_iter().filter(|name| !free.contains(name)));
        }
        reserved
    }

    /// Makes every check of a promotion, and puts the results into the mirror's description.
    pub(crate) async fn dry_run(
        &self,
        described: &mut DescribedMirror,
        pattern: &str,
        accepted: &[String],
    ) {
        // The manager may not have started the mirror's latest epoch yet.
        let current = || {
            let (image, running) =
                (self.context.cluster.metadata.image(), self.context.running.lock());
            running
                .get(&described.name)
                .filter(|it| {
                    image
                        .mirrors()
                        .get(&described.name)
                        .is_some_and(|latest| latest.epoch == it.record.epoch)
                })
                .cloned()
        };
        if current().is_none() {
            sleep(RETRY_INTERVAL).await;
        }
        match current() {
            Some(mirror) => {
                let accepted = [accepted, &mirror.record.accepted].concat();
                (described.promotion_waits, described.comparison) =
                    promotion::dry_run(&mirror, pattern, &accepted).await;
            }
            None => described.promotion_waits = vec!["the mirror is not running".to_owned()],
        }
    }

    /// Handles CopyMirrorOffsets.
    pub(crate) async fn copy_offsets(
        &self,
        request: &CopyMirrorOffsetsRequest,
    ) -> CopyMirrorOffsetsResponse {
        let _stale = self.context.read_barrier.wait(Instant::now()).await;
        let mirror = self.context.running.lock().get(&request.name).cloned();
        match mirror.filter(|mirror| mirror.record.id == request.mirror_id) {
            Some(mirror) => offsets::copy_for_promotion(&mirror, request).await,
            None => CopyMirrorOffsetsResponse {
                error_code: ErrorCode::ResourceNotFound,
                ..CopyMirrorOffsetsResponse::default()
            },
        }
    }

    /// The counters of each mirror that has run on this broker, by name.
    pub(crate) fn totals(&self) -> Vec<(String, Totals)> {
        let (image, totals) = (self.context.cluster.metadata.image(), self.totals.lock());
        let of = |it: &Arc<MirrorRecord>| Some((it.name.clone(), *totals.get(&it.id)?.lock()));
        image.mirrors().iter().filter_map(of).collect()
    }
}

impl Mirror {
    /// The record of a topic that this mirror is copying.
    fn read_only_topic<'a>(
        &self,
        image: &'a ClusterImage,
        id: TopicId,
    ) -> Option<&'a Arc<MirrorTopicRecord>> {
        image.mirrors().topic(id).filter(|it| it.mirror_id == self.record.id && !it.is_stopped)
    }
}
