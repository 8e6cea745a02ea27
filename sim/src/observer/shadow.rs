//! Shadow recovery. Just before some of a broker's syncs, the observer forks its disk, cuts the fork's
//! power, opens logs on it with the broker's code, and compares them with the model.
//!
//! A real power loss tests one instant, and needs the fault budget. A fork costs the cluster nothing: it
//! has its own random stream, and reaches no marker. Forks precede syncs, because the most changes are
//! then at risk, also in the middle of a job that takes no simulated time.

mod comparison;
mod fork;

use std::{collections::BTreeMap, path::Path, time::Duration};

use broker::observer::{Event, ReplicaId};
use metadata::config::TopicConfig;
use protocol::{BrokerId, Offset, Timestamp};
use storage::{LogConfig, RecoveryConfig};

use self::fork::{Fork, Recovered};
use super::{
    Observer,
    compaction::DecodedBatch,
    model::{CheckResult, Model},
    partition::PartitionId,
};
use crate::{
    entity::{Rng, Stream, seq::SliceRandom},
    env::true_time,
    markers,
    property::{Finding, Verdict},
    trace::now,
};

/// The name under which [`Observer::reached`] counts the forks.
pub(crate) const FORKS: &str = "a forked disk is recovered";

/// The most forks of one cluster's disks.
const FORKS_MAX: u32 = 200;

/// The logs that are opened on a fork: the one that is being synced, and a random one.
const LOGS_PER_FORK: usize = 2;

/// The counts of the steps start again after this time, so that the forks spread over the run.
const WINDOW: Duration = Duration::from_secs(20);

/// The ends of the names that tell the steps of a job apart.
const FILE_TYPES: [&str; 11] = [
    ".log",
    ".swap",
    ".cleaned",
    ".deleted",
    ".snapshot",
    ".checksums",
    ".tmp",
    "index",
    "-checkpoint",
    "-source",
    "-trash",
];

const PRODUCER_ID_EXPIRATION: &str = "producer.id.expiration.ms";

/// Half of the default of `producer.id.expiration.ms`. The other half allows for skewed clocks.
const PRODUCER_KEPT_MS: i64 = 12 * 60 * 60 * 1000;

/// A change that a later sync makes durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum DiskChange {
    Rename,
    Removal,
    Truncation,
}

/// A kind of sync: the change just before it, and the types of the two files.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Step {
    change: Option<(DiskChange, &'static str)>,
    synced: &'static str,
}

/// The state of shadow recovery in one cluster.
#[derive(Debug, Default)]
pub(super) struct ShadowRecovery {
    /// `None` while it is off.
    stream: Option<Stream>,
    promises: BTreeMap<ReplicaId, Promise>,
    last_change: Option<(DiskChange, &'static str)>,
    window: u64,
    steps: BTreeMap<Step, u32>,
    forks: u32,
}

/// The durability that a replica has reported since it was opened.
#[derive(Clone, Copy, Debug)]
struct Promise {
    synced_end: Offset,
    /// The start of a truncation that has not ended.
    truncates_from: Option<Offset>,
    /// Until its first change, a log may regain records that a killed process has truncated.
    has_changed: bool,
}

impl ShadowRecovery {
    /// Counts a sync, and draws whether to fork. Rare steps are the likeliest, such as those of a swap.
    fn is_due(&mut self, synced: &Path) -> bool {
        let Some(stream) = self.stream.as_mut().filter(|_| self.forks < FORKS_MAX) else {
            return false;
        };

        let window = now().as_secs() / WINDOW.as_secs();
        if std::mem::replace(&mut self.window, window) != window {
            self.steps.clear();
        }

        let step = Step { change: self.last_change.take(), synced: file_type(synced) };
        let count = self.steps.entry(step).or_default();
        *count += 1;
        stream.gen_ratio(1, count.saturating_mul(2 * count.isqrt()))
    }
}

fn file_type(path: &Path) -> &'static str {
    let path = path.to_string_lossy();
    FILE_TYPES.into_iter().find(|end| path.ends_with(end)).unwrap_or_default()
}

impl Observer {
    /// Turns shadow recovery on. No node may have started, and faults must report the disks that they damage.
    pub(crate) fn recover_forks(&self) {
        let stream = Stream::named(&format!("shadow recovery of {}", self.cluster_id()));
        self.model().shadow.stream = Some(stream);
    }

    /// Records a change of a file or directory, which has this path afterwards if it is renamed.
    pub(super) fn disk_changing(&self, change: DiskChange, path: &Path) {
        self.model().shadow.last_change = Some((change, file_type(path)));
    }

    /// May fork the disk of a broker that is about to sync `path`. The caller holds no partition lock.
    pub(super) fn syncing(&self, broker: BrokerId, path: &Path, was_full: bool) {
        self.check(|model| {
            if !model.is_disk_intact(broker) || !model.shadow.is_due(path) {
                return Ok(());
            }
            markers::muted(|| model.recover_fork(broker, path, was_full))
        });
    }
}

impl Model {
    /// Follows a replica's promise. The model has yet to apply the event.
    pub(super) fn track_promise(&mut self, id: ReplicaId, event: &Event<'_>) {
        if self.shadow.stream.is_none() {
            return;
        }

        // The model's own synced end may include records that a process has only found in the page cache.
        if matches!(event, Event::Opened { .. }) {
            let promise =
                Promise { synced_end: Offset(0), truncates_from: None, has_changed: false };
            self.shadow.promises.insert(id, promise);
        }
        let Some(promise) = self.shadow.promises.get_mut(&id) else { return };

        match *event {
            Event::Synced { synced_end } => promise.synced_end = promise.synced_end.max(synced_end),
            Event::Appended { .. } => (promise.truncates_from, promise.has_changed) = (None, true),
            Event::Truncating { from } => promise.truncates_from = Some(from),
            Event::Truncated { log_end_offset } => {
                let partition = self.partitions.get(&PartitionId::of(id));
                let replica = partition.and_then(|partition| partition.replicas.get(&id.broker));
                promise.has_changed |=
                    replica.is_some_and(|replica| log_end_offset < replica.log.end());
                promise.synced_end = promise.durable_end().min(log_end_offset);
                promise.truncates_from = None;
            }
            _ => {}
        }
    }

    fn recover_fork(&mut self, broker: BrokerId, synced: &Path, was_full: bool) -> CheckResult {
        let mut logs = self.logs_to_recover(broker, was_full);
        let Some(stream) = self.shadow.stream.as_mut().filter(|_| !logs.is_empty()) else {
            return Ok(());
        };
        logs.shuffle(stream);
        let seed = stream.gen_range(0..u64::MAX);

        logs.sort_by_cached_key(|(id, _)| {
            let directory = self.name(PartitionId::of(*id)).map(|name| name.to_string());
            !directory.is_some_and(|directory| synced.iter().any(|part| *part == *directory))
        });
        self.shadow.forks += 1;
        self.coverage.reach(FORKS);

        let explain = |Finding { property, details }: Finding| Finding {
            property,
            details: format!(
                "if broker {broker} had lost its power before the sync of {}: {details}",
                synced.display()
            ),
        };
        let Some(files) = self.last_copies.disks.get(&broker) else { return Ok(()) };
        let fork =
            Fork::open(files, seed).map_err(|finding| self.violation(explain(finding), None))?;

        for (id, config) in logs.into_iter().take(LOGS_PER_FORK) {
            self.recover_log(&fork, id, config, was_full)
                .map_err(|finding| self.violation(explain(finding), Some(PartitionId::of(id))))?;
        }
        Ok(())
    }

    /// A broker's open logs, each with the configuration that its next process would have.
    fn logs_to_recover(&self, broker: BrokerId, was_full: bool) -> Vec<(ReplicaId, LogConfig)> {
        let is_checked = |id: &ReplicaId, promise: &Promise| {
            let partition = self.partitions.get(&PartitionId::of(*id));
            let replica = partition.and_then(|partition| partition.replicas.get(&broker));

            // On a full disk, a truncation may move a whole segment to the trash, and fetch its start again.
            id.broker == broker
                && replica.is_some_and(|replica| replica.is_open)
                && !(was_full && promise.truncates_from.is_some())
        };

        let checked = self.shadow.promises.iter().filter(|(id, promise)| is_checked(id, promise));
        checked.filter_map(|(id, _)| Some((*id, self.log_config(PartitionId::of(*id))?))).collect()
    }

    /// `None` if the topic is deleted.
    fn log_config(&self, id: PartitionId) -> Option<LogConfig> {
        let (image, partition) = (&self.quorum.image, self.partitions.get(&id)?);
        let recovery = RecoveryConfig {
            is_protected: partition.decided.as_ref()?.is_protected(),
            leader_epoch: Some(partition.leader_epoch()),
        };

        let name = &self.topics.get(&id.topic)?.name;
        let mut config =
            TopicConfig::resolve(&image.configs().layers(name.as_str(), &self.static_config));
        config.remote_log = image.remote_logs().active(id.topic).cloned();
        config.mirror = image.mirrors().topic(id.topic).cloned();
        // Recovery may truncate at a gap that compaction has left, once the policy no longer has `compact`.
        config.cleanup_policy.compact = self.is_compacted(id);

        Some(LogConfig { recovery, ..replica_manager::partition::log_config(&config, 0) })
    }

    fn recover_log(
        &mut self,
        fork: &Fork,
        id: ReplicaId,
        config: LogConfig,
        was_full: bool,
    ) -> Verdict {
        let partition_id = PartitionId::of(id);
        let (promise, is_compacted) = (self.shadow.promises[&id], config.compact);
        let written = &self.partitions[&partition_id].replicas[&id.broker].log;
        let Some(recovered) = fork.recover(partition_id, config, written.start(), was_full)? else {
            return Ok(());
        };

        // A write that failed may have left whole batches, which no event has reported.
        let synced_end = promise.durable_end();
        let known_end =
            if promise.has_changed && !was_full { Offset(i64::MAX) } else { synced_end };
        comparison::check_synced(&recovered, written, synced_end, is_compacted)?;
        comparison::check_written(&recovered, written, known_end, is_compacted)?;
        comparison::check_epochs(&recovered)?;
        comparison::check_ages(&recovered)?;

        // A mirror keeps no producers, and a gap may hide its markers.
        if self.topics.get(&id.topic).is_some_and(|topic| topic.mirror.is_none()) {
            comparison::check_aborted(&recovered)?;
            if !is_compacted {
                comparison::check_producers(&recovered, self.producers_kept_after())?;
            }
        }
        self.check_recovered_keys(id, &recovered, known_end)
    }

    fn check_recovered_keys(
        &mut self,
        id: ReplicaId,
        recovered: &Recovered,
        known_end: Offset,
    ) -> Verdict {
        if !self.watches_compaction(PartitionId::of(id)) {
            return Ok(());
        }

        let batches = recovered.batches.iter().filter_map(|(_, bytes)| DecodedBatch::decode(bytes));
        let offsets = recovered.offsets.start..recovered.offsets.end.min(known_end);
        self.check_normal_form(id, offsets, &batches.collect::<Vec<_>>())
    }

    /// No producer has expired since it wrote a batch with a later timestamp than this.
    fn producers_kept_after(&self) -> Timestamp {
        if self.static_config.contains_key(PRODUCER_ID_EXPIRATION) {
            return Timestamp(i64::MAX);
        }
        Timestamp(self.majority_time(true_time()).0 - PRODUCER_KEPT_MS)
    }
}

impl Promise {
    /// The end of the records that a power loss must not take now.
    fn durable_end(&self) -> Offset {
        self.truncates_from.map_or(self.synced_end, |from| from.min(self.synced_end))
    }
}
