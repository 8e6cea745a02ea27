//! A pass copies every partition to its latest bounds, or gives it up.
//!
//! It runs in rounds, in each of which one fetcher per leader has its partitions to itself. Between two rounds no batch
//! is in flight: leaders are looked up there, and checkpoints are written.

use std::{collections::BTreeMap, time::Duration};

use archive::Index;
use client::metadata_cache::Leader;
use futures_util::{StreamExt as _, stream};
use protocol::{
    BrokerId, ErrorCode, LeaderEpoch, PartitionIndex, TopicId, TopicName,
    api::metadata::{
        MetadataRequest, MetadataRequestTopic, MetadataResponse, MetadataResponseTopic,
    },
    limit,
    variation::Limit,
};
use tokio::time::Instant;

use super::{
    Fault, Run,
    fetcher::Fetcher,
    requests::refusal,
    topics::{Task, is_other_topic},
    unless_damaged,
};
use crate::{Error, Repository, cut::Source};

/// The longest round, which is how long a failed partition waits for its retry while others are copied.
const ROUND_MAX: Duration = Duration::from_secs(2);

/// The size of all responses in memory, unless a single batch exceeds a response's share.
const FETCH_MEMORY_BYTES: Limit = limit!(64 << 20, 4_096..=65_536);
const RESPONSE_BYTES_MAX: usize = 8 << 20;
const FETCHERS_MAX: Limit = limit!(32, 1..=4);

/// The roots that are read at once.
const ROOT_READS_MAX: Limit = limit!(16, 1..=2);

/// A topic counts as deleted when this many Metadata responses in a row lack it. One broker may not know it yet.
const MISSES_MAX: u32 = 4;

impl Run<'_> {
    /// Runs one pass.
    pub(super) async fn copy(&mut self) -> Result<(), Error> {
        load_roots(self.repository, self.copies.tasks_without_root()).await?;

        let (offsets_at_start, bytes_at_start) =
            (offsets_left(&self.copies.pending_tasks()), self.new_bytes);
        let mut failed_rounds = 0;
        loop {
            let mut tasks = self.copies.pending_tasks();
            if tasks.is_empty() {
                return Ok(());
            }

            let left = offsets_left(&tasks);
            let copied_bytes = u128::from((self.new_bytes - bytes_at_start).unsigned_abs());
            let estimate = (copied_bytes * left).checked_div(offsets_at_start.saturating_sub(left));
            if let Some(bytes_left) = estimate.and_then(|bytes| u64::try_from(bytes).ok()) {
                self.meter.set_total(self.meter.progress().bytes.saturating_add(bytes_left));
            }

            if tasks.iter().all(|task| task.slot.failing_since.is_some()) {
                failed_rounds += 1;
                self.source.back_off(failed_rounds).await;
            } else {
                failed_rounds = 0;
            }
            Box::pin(find_leaders(&self.source, &mut tasks)).await;

            let mut by_leader: BTreeMap<BrokerId, Vec<Task<'_>>> = BTreeMap::new();
            for task in tasks {
                if let Some(leader) = task.slot.leader {
                    by_leader.entry(leader.id).or_default().push(task);
                }
            }

            // Each fetcher stores one response while it receives the next.
            let responses_max = 2 * by_leader.len().clamp(1, FETCHERS_MAX.get());
            let mut fetchers = Vec::with_capacity(by_leader.len());
            for (leader, tasks) in by_leader {
                let fetcher = Fetcher {
                    source: &self.source,
                    repository: self.repository,
                    writer: &self.writer,
                    meter: self.meter,
                    leader,
                    response_bytes_max: (FETCH_MEMORY_BYTES.get() / responses_max)
                        .min(RESPONSE_BYTES_MAX),
                    round: ROUND_MAX.min(self.options.checkpoint_interval),
                };
                fetchers.push(Box::pin(fetcher.run(tasks)));
            }
            self.new_bytes += sum(fetchers, FETCHERS_MAX.get()).await?;

            self.checkpoint_if_due().await?;
        }
    }
}

/// Runs at most `at_once` of the futures at a time, until one fails.
async fn sum<F>(futures: Vec<F>, at_once: usize) -> Result<i64, Error>
where
    F: Future<Output = Result<i64, Error>>,
{
    let (mut results, mut total) = (stream::iter(futures).buffer_unordered(at_once), 0);
    while let Some(result) = results.next().await {
        total += result?;
    }
    Ok(total)
}

fn offsets_left(tasks: &[Task<'_>]) -> u128 {
    let left = tasks.iter().map(|task| task.slot.copy.offsets_left().unsigned_abs());
    u128::from(left.fold(0, u64::saturating_add))
}

async fn load_roots(repository: &Repository, tasks: Vec<Task<'_>>) -> Result<(), Error> {
    let mut loads = Vec::with_capacity(tasks.len());
    for task in tasks {
        loads.push(load_root(repository, task));
    }

    let mut results = stream::iter(loads).buffer_unordered(ROOT_READS_MAX.get());
    while let Some(result) = results.next().await {
        result?;
    }
    Ok(())
}

async fn load_root(repository: &Repository, task: Task<'_>) -> Result<(), Error> {
    let Some(blob) = task.slot.copy.root_to_load().cloned() else { return Ok(()) };
    // The box keeps the many futures that have not started small.
    let root = Box::pin(repository.read_record::<Index>(&blob)).await;
    task.slot.copy.on_root(unless_damaged(root)?);
    Ok(())
}

/// Gives each task without a leader either a leader or a fault.
async fn find_leaders(source: &Source, tasks: &mut [Task<'_>]) {
    let (mut names, mut is_retry) = (Vec::<TopicName>::new(), false);
    for task in tasks.iter().filter(|task| task.slot.leader.is_none()) {
        is_retry |= task.slot.failing_since.is_some();
        if names.last() != Some(&task.partition.topic) {
            names.push(task.partition.topic.clone());
        }
    }
    if names.is_empty() {
        return;
    }

    let listing = metadata(source, names, is_retry).await.map(|response| {
        let named = response.topics.into_iter().filter_map(|mut topic| {
            topic.partitions.sort_by_key(|partition| partition.partition_index);
            Some((topic.name.clone()?, topic))
        });
        named.collect::<BTreeMap<_, _>>()
    });

    for task in tasks.iter_mut().filter(|task| task.slot.leader.is_none()) {
        let found = match &listing {
            Err(fault) => Err(fault.clone()),
            Ok(topics) => {
                let topic =
                    topics.get(&task.partition.topic).filter(|topic| exists(topic, task.topic_id));
                task.slot.misses = if topic.is_some() { 0 } else { task.slot.misses + 1 };

                let deleted = || "the topic was deleted".to_owned();
                match topic {
                    Some(topic) => {
                        leader_of(topic, task.partition.partition, task.slot.copy.target_epoch())
                    }
                    None if task.slot.misses < MISSES_MAX => Err(Fault::Transient(deleted())),
                    None => Err(Fault::Changed(deleted())),
                }
            }
        };
        match found {
            Ok(leader) => task.slot.leader = Some(leader),
            Err(fault) => task.slot.on_fault(fault, Instant::now(), source.timeout()),
        }
    }
}

/// The client's own lookups are not used, because they may create a topic.
async fn metadata(
    source: &Source,
    names: Vec<TopicName>,
    is_retry: bool,
) -> Result<MetadataResponse, Fault> {
    let mut topics = Vec::with_capacity(names.len());
    for name in names {
        topics.push(MetadataRequestTopic { name: Some(name), ..Default::default() });
    }
    let request = MetadataRequest {
        topics: Some(topics),
        allow_auto_topic_creation: false,
        ..Default::default()
    };

    let connection = source.any_connection(is_retry).await?;
    let response = connection.call(&request).await?;
    match response.error_code {
        ErrorCode::None => Ok(response),
        code => Err(refusal(code)),
    }
}

fn exists(topic: &MetadataResponseTopic, topic_id: TopicId) -> bool {
    topic.error_code != ErrorCode::UnknownTopicOrPartition
        && !is_other_topic(topic_id, topic.topic_id)
}

/// The topic's partitions are sorted.
fn leader_of(
    topic: &MetadataResponseTopic,
    index: PartitionIndex,
    epoch_min: LeaderEpoch,
) -> Result<Leader, Fault> {
    if !topic.error_code.is_none() {
        return Err(refusal(topic.error_code));
    }

    let position = topic.partitions.binary_search_by_key(&index, |listed| listed.partition_index);
    let listed = position.ok().map(|position| &topic.partitions[position]);
    let leader = listed.map(|listed| Leader { id: listed.leader_id, epoch: listed.leader_epoch });
    leader
        .filter(|leader| leader.id >= BrokerId(0) && leader.epoch >= epoch_min)
        .ok_or_else(|| Fault::Transient("the partition has no leader".to_owned()))
}
