//! The log manager: places partitions in this broker's log directories, and opens, moves, deletes
//! and closes their logs. Kafka's `LogManager`.

mod copy_throttle;
mod cordons;
mod current;
mod delayed_deletes;
mod disk_space;
mod handle;
mod keeping;
mod latency;
mod latency_probe;
mod locations;
mod move_requests;
mod mover;
mod moves;
mod removed_replicas;

use std::{
    collections::BTreeSet,
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicUsize, Ordering},
    },
};

use futures_util::{StreamExt as _, stream};
use metadata::{ClusterImage, config::TopicConfig};
use protocol::{
    BrokerEpoch, DirectoryId, Offset, ProducerStateEntry, TopicId, TopicPartition, bug,
    records::{BatchHeader, EndTransactionMarker},
};
use replica::{ProducerStates, Replica};
use storage::{AbortedTxn, FoundLogs, Log, LogDir, MoveDir, Removal, Replay};
use tokio::{sync::Semaphore, task::JoinHandle};
use tracing::{error, warn};

use crate::{
    config::BrokerConfig,
    metrics::Metrics,
    replica_manager::{
        Key,
        partition::{self, Partition, PartitionState, ReplicaObserver},
    },
    runtime::{Env, blocking, observer::ReplicaId},
};

pub(crate) use current::CurrentLogDir;
pub(crate) use disk_space::DiskSpaceState;
pub(crate) use handle::LogDirHandle;
pub(crate) use keeping::Kept;
use locations::Locations;
pub(super) use mover::LogMover;

/// The most logs that one job on the blocking pool opens.
const LOGS_PER_JOB_MAX: usize = 32;

/// Each thread's share of the existing logs is split into at least this many jobs.
const JOBS_PER_THREAD_MIN: usize = 8;

/// How many threads create, sync, delete or close logs. They mostly wait for the device, and concurrent
/// syncs share that wait.
const SYNCING_THREADS: usize = 16;

/// A request to open a partition's log, or to create it if it does not exist.
#[derive(Clone, Debug)]
pub(crate) struct OpenRequest {
    pub(crate) name: TopicPartition,
    pub(crate) topic_id: TopicId,
    pub(crate) config: Arc<TopicConfig>,
}

/// Whether a failed open is retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retry {
    /// The failure may be temporary, such as a full disk.
    Later,
    /// Not before a restart: corruption, an offline directory or a panic.
    Never,
}

/// The log directories of this broker, and the location of every log in them.
#[derive(Debug)]
pub(crate) struct LogManager {
    config: Arc<BrokerConfig>,
    env: Env,
    metrics: Arc<Metrics>,
    dirs: Vec<Arc<LogDirHandle>>,
    /// Whether any directory in `log.dirs` could not be opened at startup.
    has_unopened_dirs: bool,
    /// The current `num.recovery.threads.per.data.dir`.
    recovery_threads: AtomicUsize,
    /// The index in `dirs` of each partition's log, whether found at startup or created since.
    locations: Mutex<Locations>,
    /// Second logs of partitions that also have one in another directory. They arise when a
    /// directory was missing for a while.
    duplicates: Mutex<Vec<(TopicPartition, usize)>>,
    pub(crate) moves: moves::Moves,
    /// The directories of the moves that the previous process has left unfinished.
    interrupted: Vec<MoveDir>,
    /// The replicas whose log may have moved to a directory that could not be opened.
    in_doubt: BTreeSet<Key>,
    /// Whether a log is gone that the controller may still expect in the directory that it left.
    has_lost_moved_log: bool,
    cordon: Mutex<Option<cordons::AppliedCordon>>,
    /// The tasks that remove the files of deleted logs. `removal_lock` lets one run at a time.
    removals: Mutex<Vec<JoinHandle<()>>>,
    removal_lock: Arc<tokio::sync::Mutex<()>>,
}

impl LogManager {
    pub(crate) fn set_recovery_threads(&self, per_dir: usize) {
        self.recovery_threads.store(per_dir, Ordering::Relaxed);
    }

    /// Takes the opened directories and lists the logs in them. Blocks.
    pub(crate) fn new(
        dirs: Vec<(Arc<LogDir>, DirectoryId)>,
        has_unopened_dirs: bool,
        config: Arc<BrokerConfig>,
        env: Env,
        metrics: Arc<Metrics>,
    ) -> Result<Self, storage::Error> {
        let (mut locations, mut duplicates) = (Locations::default(), Vec::new());
        let opened: Vec<_> = dirs.iter().map(|(dir, _)| Arc::clone(dir)).collect();
        let found = FoundLogs::recover(&opened, !has_unopened_dirs, &|| env.entropy.uuid())?;
        for (dir_index, partition) in found.logs {
            match locations.contains_key(&partition) {
                false => locations.insert(partition, dir_index),
                true => duplicates.push((partition, dir_index)),
            }
        }
        for path in &found.orphaned {
            warn!(
                path = %path.display(),
                "a moved log is missing from its new directory; kept its former copy as stray"
            );
        }
        let mut handles = Vec::new();
        for (dir, id) in dirs {
            for error in dir.checkpoint_errors() {
                warn!(error = %error, "ignoring an unreadable checkpoint file");
            }
            let handle = LogDirHandle::new(dir, id, config.log_dir_reserve());
            handle.check_disk_space();
            handles.push(Arc::new(handle));
        }
        Ok(Self {
            recovery_threads: config.recovery_threads_per_data_dir.into(),
            config,
            env,
            metrics,
            dirs: handles,
            has_unopened_dirs,
            locations: Mutex::new(locations),
            duplicates: Mutex::new(duplicates),
            moves: moves::Moves::default(),
            interrupted: found.move_dirs,
            in_doubt: found.in_doubt,
            has_lost_moved_log: !found.orphaned.is_empty(),
            cordon: Mutex::default(),
            removals: Mutex::default(),
            removal_lock: Arc::default(),
        })
    }

    pub(crate) fn all(&self) -> &[Arc<LogDirHandle>] {
        &self.dirs
    }

    pub(crate) fn ids(&self) -> Vec<DirectoryId> {
        let mut ids: Vec<_> = self.dirs.iter().map(|dir| dir.id).collect();
        ids.sort();
        ids
    }

    /// The directories that have failed.
    pub(crate) fn offline(&self) -> Vec<DirectoryId> {
        self.dirs.iter().filter(|dir| dir.is_offline()).map(|dir| dir.id).collect()
    }

    /// The directories whose free space is too low for produce requests.
    pub(crate) fn full(&self) -> Vec<DirectoryId> {
        let full = self.dirs.iter().filter(|dir| dir.disk_space_state() < DiskSpaceState::Normal);
        full.map(|dir| dir.id).collect()
    }

    /// Whether a directory has failed, at startup or since. If one could not be opened, any unknown
    /// id may be that directory's, including LOST.
    pub(crate) fn is_failed(&self, id: DirectoryId) -> bool {
        match self.dirs.iter().find(|dir| dir.id == id) {
            Some(dir) => dir.is_offline(),
            None => self.has_unopened_dirs && id != DirectoryId::ZERO,
        }
    }

    /// Whether any directory has a log for the partition.
    pub(crate) fn has_log(&self, partition: &TopicPartition) -> bool {
        self.locations().contains_key(partition)
    }

    /// The broker epoch of the last clean shutdown, or -1 unless every directory has its marker.
    pub(crate) fn previous_broker_epoch(&self) -> BrokerEpoch {
        if self.has_lost_moved_log {
            // The replica restarts empty, and must not stay in the ELR.
            return BrokerEpoch(-1);
        }
        let epochs: Option<Vec<_>> =
            self.dirs.iter().map(|handle| handle.dir.previous_broker_epoch()).collect();
        // Markers with different epochs mean that the broker as a whole did not shut down cleanly.
        match epochs.as_deref() {
            Some([first, rest @ ..]) if rest.iter().all(|epoch| epoch == first) => *first,
            _ => BrokerEpoch(-1),
        }
    }

    /// Opens or creates logs in parallel on the blocking pool. Failures are logged.
    pub(crate) async fn open_all(
        self: &Arc<Self>,
        requests: Vec<OpenRequest>,
    ) -> Vec<(OpenRequest, Result<Arc<Partition>, Retry>)> {
        let are_new = {
            let locations = self.locations();
            requests.iter().all(|request| !locations.contains_key(&request.name))
        };
        // Opening a clean log is faster than dispatching a job, so each job opens several. A log
        // that needs recovery delays the rest of its job, so each thread's share is split into
        // several jobs.
        let (threads, jobs_per_thread) = if are_new {
            (SYNCING_THREADS, 1)
        } else {
            let per_dir = self.recovery_threads.load(Ordering::Relaxed);
            (per_dir * self.dirs.len().max(1), JOBS_PER_THREAD_MIN)
        };
        let permits = Arc::new(Semaphore::new(threads));
        let logs_per_job = (requests.len() / threads / jobs_per_thread).clamp(1, LOGS_PER_JOB_MAX);
        let mut jobs = Vec::new();
        for requests in requests.chunks(logs_per_job).map(<[OpenRequest]>::to_vec) {
            let permit =
                Arc::clone(&permits).acquire_owned().await.expect("the semaphore is never closed");
            let log_dirs = Arc::clone(self);
            jobs.push(blocking::spawn(move || {
                let opened = log_dirs.open_sequentially(requests);
                drop(permit);
                opened
            }));
        }
        let mut opened = Vec::with_capacity(requests.len());
        for job in jobs {
            opened.extend(job.await.expect("a panic while opening a log is caught in the job"));
        }
        // Checkpoint the recovery points, so that this recovery is not repeated. Skip the other
        // directories, whose disks may hang.
        let in_use: Vec<_> = opened.iter().flat_map(|(_, partition)| partition).collect();
        for dir in &self.dirs {
            let in_dir = in_use.iter().filter(|partition| Arc::ptr_eq(partition.log_dir(), dir));
            let in_dir: Vec<_> = in_dir.map(|partition| Arc::downgrade(partition)).collect();
            if in_dir.is_empty() {
                continue;
            }
            dir.checkpoint_on_pool().await;
            if !are_new {
                tokio::spawn(sync_recovered(in_dir));
            }
        }
        opened
    }

    /// Opens or creates logs sequentially. Blocks.
    fn open_sequentially(
        &self,
        requests: Vec<OpenRequest>,
    ) -> Vec<(OpenRequest, Result<Arc<Partition>, Retry>)> {
        let mut created = BTreeSet::new();
        let mut opened = Vec::with_capacity(requests.len());
        for request in requests {
            // A log that is not yet open shares no state, so a panic affects only that log.
            let open = AssertUnwindSafe(|| self.open_partition(&request, &mut created));
            let partition = match catch_unwind(open) {
                Ok(Ok(partition)) => Ok(partition),
                Ok(Err(error)) => {
                    error!(partition = %request.name, error = %error, "failed to open the log");
                    let is_transient = matches!(error, storage::Error::Io { .. });
                    Err(if is_transient { Retry::Later } else { Retry::Never })
                }
                Err(_panic) => {
                    error!(
                        partition = %request.name,
                        "panic while opening the log; the replica is offline until the broker \
                         restarts"
                    );
                    Err(Retry::Never)
                }
            };
            opened.push((request, partition));
        }
        // One sync per directory makes the new logs durable, before any of them is written to.
        for dir_index in created {
            self.dirs[dir_index].sync_entries();
        }
        opened
    }

    /// Opens a partition's log, or creates it in the directory with the fewest logs. Adds that
    /// directory to `created`, for the caller to sync.
    fn open_partition(
        &self,
        request: &OpenRequest,
        created: &mut BTreeSet<usize>,
    ) -> Result<Arc<Partition>, storage::Error> {
        let now = self.env.clock.now();
        let key = (request.topic_id, request.name.partition);
        if self.in_doubt.contains(&key) {
            let is_open =
                |path: &&std::path::PathBuf| self.dirs.iter().any(|it| it.path() == *path);
            let path = self.config.log_dirs.iter().find(|path| !is_open(path));
            let reason = "it may hold this log, which was moving between directories".to_owned();
            let path = path.cloned().unwrap_or_default();
            return Err(storage::Error::LogDirOffline { path, reason });
        }
        let (dir_index, mut exists) =
            self.locate_or_assign(&request.name, self.moves.preferred(key));
        let handle = &self.dirs[dir_index];
        handle.begin_writing().inspect_err(|_| {
            // No log was created, so a retry may choose another directory.
            if !exists {
                self.locations().remove(&request.name);
            }
        })?;
        let topic_id = if exists { handle.dir.topic_id(&request.name)? } else { None };
        let topic_id =
            if bug!(LogOpenedByTopicName) { topic_id.map(|_| request.topic_id) } else { topic_id };
        if topic_id.is_some_and(|id| id != request.topic_id) {
            // The log belongs to a deleted topic with the same name (KAFKA-14616).
            handle.mark_stray(&request.name, self.env.entropy.uuid())?;
            exists = false;
        }
        let jitter_seed = self.env.entropy.number();
        let config = partition::log_config(&request.config, jitter_seed);
        let mut producers = ProducerStateReplay::default();
        let log = if exists {
            let (name, replay) = (&request.name, &mut producers);
            // The flush settings limit the unsynced records, and the age of these is unknown.
            let TopicConfig { flush_messages, flush_interval, .. } = &*request.config;
            let mut log = match flush_messages.is_some() || flush_interval.is_some() {
                true => handle.dir.open_log(name, topic_id, config, now, replay)?,
                false => handle.dir.open_log_unsynced(name, topic_id, config, now, replay)?,
            };
            log.assign_topic_id(request.topic_id)?;
            log
        } else {
            let (name, topic_id) = (&request.name, Some(request.topic_id));
            let log = handle.dir.create_log_unsynced(name, topic_id, config, now);
            if log.is_ok() || matches!(handle.dir.has_log(&request.name), Ok(true)) {
                created.insert(dir_index);
            } else {
                // No log was created, so a retry may choose another directory.
                self.locations().remove(&request.name);
            }
            log?
        };
        let replica = self.open_replica(handle, request, &log, producers.states);
        let observer = ReplicaObserver::new(
            Arc::clone(&self.env.witness),
            ReplicaId {
                topic: request.topic_id,
                partition: request.name.partition,
                broker: self.config.node_id,
            },
        );
        // An empty log counts as new: an earlier process may have created it and stopped before it
        // reported that to the controller.
        let is_new = !exists || log.log_end_offset() == Offset(0);
        let state =
            PartitionState::new(replica, log, Arc::clone(&request.config), jitter_seed, observer);
        let metrics = Arc::clone(&self.metrics);
        let name = request.name.clone();
        self.moves.forget_preferred(key);
        Ok(Partition::new(name, CurrentLogDir::new(&self.dirs, dir_index), state, metrics, is_new))
    }

    fn open_replica(
        &self,
        handle: &LogDirHandle,
        request: &OpenRequest,
        log: &Log,
        producers: ProducerStates,
    ) -> Replica {
        let offsets = partition::log_offsets(log);
        let producers =
            if bug!(ProducerStateNotRebuilt) { ProducerStates::new() } else { producers };
        let high_watermark = handle.dir.high_watermark(&request.name).unwrap_or(Offset(0));
        let config = partition::replica_config(&request.config);
        Replica::open(self.config.node_id, config, offsets, high_watermark, producers)
    }

    /// Renames as stray the logs that the image does not assign to this broker, because their
    /// topics were deleted while it was down. Blocks.
    pub(crate) fn mark_stray_logs(&self, image: &ClusterImage) {
        self.resolve_duplicate_logs(image);
        let belongs = |partition: &TopicPartition| {
            let topic = image.topics().get(partition.topic.as_str());
            let found = topic.and_then(|topic| topic.partition(partition.partition));
            found.is_some_and(|found| found.replicas.contains(&self.config.node_id))
        };
        let strays: Vec<_> = self.locations().keys().filter(|it| !belongs(it)).cloned().collect();
        for partition in strays {
            let Some(dir_index) = self.locations().remove(&partition) else { continue };
            let renamed = self.dirs[dir_index].mark_stray(&partition, self.env.entropy.uuid());
            if let Err(error) = renamed {
                error!(%partition, error = %error, "failed to rename a stray log");
            }
        }
    }

    /// Keeps one log per partition and renames the other as stray. It prefers the log with the
    /// current topic id, then the one in the directory that the image names. Blocks.
    fn resolve_duplicate_logs(&self, image: &ClusterImage) {
        let duplicates =
            mem::take(&mut *self.duplicates.lock().unwrap_or_else(PoisonError::into_inner));
        for (partition, duplicate) in duplicates {
            let topic = image.topics().get(partition.topic.as_str());
            let known = topic.and_then(|topic| topic.partition(partition.partition));
            let rank = |dir_index: usize| {
                let LogDirHandle { dir, id, .. } = &*self.dirs[dir_index];
                let own_id = dir.topic_id(&partition).ok().flatten();
                let has_topic_id = own_id.is_some() && own_id == topic.map(|topic| topic.id);
                (
                    has_topic_id,
                    known.and_then(|known| known.directory(self.config.node_id)) == Some(*id),
                )
            };
            let mut locations = self.locations();
            let first = *locations.get(&partition).expect("a duplicate log has a first location");
            let (kept, other) =
                if rank(duplicate) > rank(first) { (duplicate, first) } else { (first, duplicate) };
            locations.insert(partition.clone(), kept);
            drop(locations);
            if let Err(error) = self.dirs[other].mark_stray(&partition, self.env.entropy.uuid()) {
                error!(%partition, error = %error, "failed to rename a duplicate log as stray");
            }
        }
    }

    /// The directory index of a partition's log, and whether the log exists. Assigns a directory to
    /// a new log: the `preferred` one of AlterReplicaLogDirs, or else that with the fewest logs.
    fn locate_or_assign(
        &self,
        partition: &TopicPartition,
        preferred: Option<usize>,
    ) -> (usize, bool) {
        let mut locations = self.locations();
        if let Some(dir_index) = locations.get(partition) {
            return (*dir_index, true);
        }
        let online = (0..self.dirs.len()).filter(|dir_index| !self.dirs[*dir_index].is_offline());
        // A directory that refuses produce requests is a late choice. A cordoned one is the last: the
        // controller may have placed the replica before it learned of the cordon.
        let is_full = |index: usize| self.dirs[index].disk_space_state() < DiskSpaceState::Normal;
        let dir_index = online.min_by_key(|&index| {
            (
                self.dirs[index].is_cordoned(),
                is_full(index),
                preferred != Some(index),
                locations.count_in(index),
            )
        });
        let dir_index = dir_index.unwrap_or(0);
        locations.insert(partition.clone(), dir_index);
        (dir_index, false)
    }

    /// Deletes the logs of partitions in parallel. Their files are removed in the background.
    pub(crate) async fn delete_all(&self, partitions: Vec<Arc<Partition>>) {
        let deletions = partitions.into_iter().map(|partition| async move {
            self.moves.redirect(partition.key(), None);
            partition.log_dir().cancel_sync(partition.name());
            let removal = partition.delete(self.env.entropy.uuid()).await;
            (partition, removal)
        });
        let mut deletions = stream::iter(deletions).buffer_unordered(SYNCING_THREADS);
        while let Some((partition, removal)) = deletions.next().await {
            // A log that could not be deleted keeps its location, so that the next topic with that
            // name finds it there, unless the directory is offline.
            if removal.is_some() || partition.log_dir().is_offline() {
                self.locations().remove(partition.name());
            }
            if let Some(removal) = removal {
                self.remove_files(removal);
            }
        }
    }

    /// Deletes the unopened logs of deleted topics. The open may have failed on a full disk, and
    /// the deletion frees space.
    pub(crate) async fn delete_unopened(&self, logs: Vec<OpenRequest>) {
        for OpenRequest { name, topic_id, .. } in logs {
            let Some(dir_index) = self.locations().get(&name).copied() else { continue };
            let (dir, suffix) = (Arc::clone(&self.dirs[dir_index]), self.env.entropy.uuid());
            let partition = name.clone();
            let deleted =
                blocking::spawn(move || dir.delete_unopened(&partition, topic_id, suffix)).await;
            match deleted.expect("deleting a log does not panic") {
                Ok(Some(removal)) => {
                    self.locations().remove(&name);
                    self.remove_files(removal);
                }
                Ok(None) => {}
                Err(error) => {
                    error!(partition = %name, error = %error, "failed to delete the log");
                    if self.dirs[dir_index].is_offline() {
                        self.locations().remove(&name);
                    }
                }
            }
        }
    }

    /// Removes a deleted log's files in the background, one log at a time.
    fn remove_files(&self, removal: Removal) {
        let lock = Arc::clone(&self.removal_lock);
        let mut removals = self.removals.lock().unwrap_or_else(PoisonError::into_inner);
        removals.retain(|removal| !removal.is_finished());
        removals.push(tokio::spawn(async move {
            let _guard = lock.lock().await;
            let removed = blocking::spawn(move || removal.run()).await;
            if let Err(error) = removed.expect("removing files does not panic") {
                error!(error = %error, "failed to remove the files of a deleted log");
            }
        }));
    }

    /// Writes the high watermark checkpoints: the current values for `hosted` partitions, and the
    /// previous values for other logs. Blocks.
    pub(crate) fn checkpoint_high_watermarks(&self, hosted: &[Arc<Partition>]) {
        hosted.iter().for_each(|partition| partition.stage_high_watermark());
        self.dirs.iter().for_each(|dir| dir.checkpoint_high_watermarks());
    }

    /// Closes all logs in parallel, then writes the clean shutdown marker of each directory that
    /// needs no recovery: all its logs were opened and closed, or it was not written to since its
    /// last marker. A negative epoch writes no marker, because this process never registered as a
    /// broker.
    pub(crate) async fn close(&self, hosted: Vec<Arc<Partition>>, epoch: BrokerEpoch) {
        let mut open = self.locations().clone();
        let closings = hosted.into_iter().map(|partition| async move {
            let closed = partition.close().await;
            (partition, closed)
        });
        let mut closings = stream::iter(closings).buffer_unordered(SYNCING_THREADS);
        while let Some((partition, closed)) = closings.next().await {
            if closed {
                open.remove(partition.name());
            }
        }
        let handles = self.dirs.clone();
        let closed = blocking::spawn(move || {
            for (dir_index, dir) in handles.iter().enumerate() {
                let all_closed = !open.values().any(|log| *log == dir_index);
                if epoch < BrokerEpoch(0) || !(all_closed || dir.is_marked_clean()) {
                    warn!(
                        path = %dir.path().display(),
                        "clean shutdown marker not written: a log was not closed, or the broker \
                         never registered"
                    );
                    // The checkpoint still spares the closed logs a recovery.
                    dir.checkpoint();
                } else if let Err(error) = dir.close(epoch) {
                    error!(
                        path = %dir.path().display(),
                        error = %error,
                        "failed to close the log directory"
                    );
                }
            }
        });
        closed.await.expect("closing log directories does not panic");
        // Wait for removals last, as they may outlast the grace period before the process is
        // killed. The next start removes any remaining files.
        let removals =
            mem::take(&mut *self.removals.lock().unwrap_or_else(PoisonError::into_inner));
        for removal in removals {
            let _ended = removal.await;
        }
    }

    fn locations(&self) -> MutexGuard<'_, Locations> {
        self.locations.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Syncs the recovered logs of one directory while the broker serves them, so that few appends have to
/// wait for that, and the next recovery does not read the same records.
async fn sync_recovered(partitions: Vec<Weak<Partition>>) {
    let sync = |partition: Weak<Partition>| async move {
        if let Some(partition) = partition.upgrade() {
            partition.sync_if_recovered().await;
        }
    };
    stream::iter(partitions).for_each_concurrent(SYNCING_THREADS, sync).await;
}

/// Rebuilds the producer state from a log's snapshot and batches.
#[derive(Default)]
pub(crate) struct ProducerStateReplay {
    pub(crate) states: ProducerStates,
}

impl Replay for ProducerStateReplay {
    fn snapshot(&mut self, entries: Vec<ProducerStateEntry>) {
        self.states = ProducerStates::from_snapshot(entries);
    }

    fn batch(&mut self, header: &BatchHeader) {
        self.states.replay(header, None);
    }

    fn marker(&mut self, header: &BatchHeader, marker: EndTransactionMarker) -> Option<AbortedTxn> {
        let completed = self.states.replay(header, Some(marker))?;
        partition::index_entry(&self.states, &completed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Sources;

    fn log_dirs(has_unopened_dirs: bool) -> LogManager {
        let config = BrokerConfig::load(&Sources::default()).unwrap().config;
        let env = Env::production(tokio::runtime::Handle::current());
        LogManager::new(Vec::new(), has_unopened_dirs, Arc::new(config), env, Arc::default())
            .unwrap()
    }

    #[tokio::test]
    async fn lost_replica_may_be_in_a_directory_that_failed_to_open() {
        let all = log_dirs(false);
        assert!(!all.is_failed(DirectoryId::LOST));
        let some = log_dirs(true);
        assert!(some.is_failed(DirectoryId::LOST));
        assert!(!some.is_failed(DirectoryId::ZERO), "an unassigned replica has no log to lose");
    }
}
