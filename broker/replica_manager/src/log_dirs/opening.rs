//! Opening and creating logs. Each log directory has its own task, so that a stalled one holds up
//! neither the others nor the application of metadata.

use std::{
    collections::BTreeMap,
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Weak, atomic::Ordering},
};

use base::runtime::{
    blocking,
    log::{error, warn},
    observer::ReplicaId,
};
use futures_util::{StreamExt as _, stream};
use metadata::config::TopicConfig;
use protocol::{Offset, TopicId, TopicPartition, bug, limit, variation::Limit};
use replica::{ProducerStates, Replica};
use storage::{
    Log,
    trash::{Restore, TrashClass, TrashEntry},
};
use tokio::sync::Semaphore;

use super::{
    CurrentLogDir, DiskSpaceState, LogDirHandle, LogManager, OpenRequest, ProducerStateReplay,
    Retry, SYNCING_THREADS,
    identity::{self, Identity},
    locations::Locations,
};
use crate::{
    Key,
    partition::{self, Partition, PartitionState, ReplicaObserver},
};

/// The most logs that one job on the blocking pool opens.
const LOGS_PER_JOB_MAX: Limit = limit!(32, 1..=2);

/// Each thread's share of the existing logs is split into at least this many jobs.
const JOBS_PER_THREAD_MIN: usize = 8;

/// From this many new logs on, syncing the whole file system is likely to be faster than syncing each.
const BULK_CREATION_LOGS_MIN: Limit = limit!(1000, 1..=4);

/// A request to open a log, and its result.
#[derive(Debug)]
pub(crate) struct OpenAttempt {
    pub(crate) request: OpenRequest,
    pub(crate) result: Result<Arc<Partition>, Retry>,
}

/// The state of a log's directory before it is opened.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Directory {
    Existing,
    Missing,
    /// It was just created, together with many others.
    Created,
    /// It is an entry of the trash.
    Trashed(Box<TrashEntry>),
    /// It was just restored from this entry, together with others.
    Restored(Box<TrashEntry>),
}

type Placed = (OpenRequest, Directory);

impl LogManager {
    /// Opens or creates logs in parallel on the blocking pool. Failures are logged. The logs on a stalled
    /// directory are [`Retry::Pending`], until [`LogManager::finished_opens`] returns them.
    pub(crate) async fn open_all(self: &Arc<Self>, requests: Vec<OpenRequest>) -> Vec<OpenAttempt> {
        let mut opened = Vec::new();
        let mut by_dir = BTreeMap::<usize, Vec<Placed>>::new();
        for request in requests {
            match self.place(&request) {
                Ok((dir_index, directory)) => {
                    by_dir.entry(dir_index).or_default().push((request, directory));
                }
                Err(retry) => opened.push(OpenAttempt { request, result: Err(retry) }),
            }
        }

        // All tasks start before any is awaited, so that the directories work in parallel.
        let mut tasks = Vec::with_capacity(by_dir.len());
        for (dir_index, placed) in by_dir {
            let task = tokio::spawn(Arc::clone(self).open_in_dir(dir_index, placed.clone()));
            tasks.push((dir_index, placed, task));
        }

        for (dir_index, placed, task) in tasks {
            let dir = &self.dirs[dir_index];
            match dir.unless_stalled(task).await {
                Ok(results) => opened.extend(self.release(results)),
                Err(task) => {
                    warn!(path = %dir.path().display(), count = placed.len(), "log directory stalls; opening its logs in the background");

                    // The names stay busy until `finished_opens` collects the results.
                    self.pending_opens.lock().push(task);
                    opened.extend(placed.into_iter().map(|(request, _)| OpenAttempt {
                        request,
                        result: Err(Retry::Pending(dir.id())),
                    }));
                }
            }
        }
        opened
    }

    /// The results of the pending opens that have finished.
    pub(crate) async fn finished_opens(&self) -> Vec<OpenAttempt> {
        let finished: Vec<_> = {
            let mut pending = self.pending_opens.lock();
            pending.extract_if(.., |task| task.is_finished()).collect()
        };
        let mut opened = Vec::new();
        for task in finished {
            opened.extend(self.release(task.await.expect("opening logs does not panic")));
        }
        opened
    }

    fn release(&self, opened: Vec<OpenAttempt>) -> Vec<OpenAttempt> {
        let mut busy = self.busy.lock();
        for attempt in &opened {
            busy.remove(&attempt.request.name);
        }
        opened
    }

    async fn open_in_dir(
        self: Arc<Self>,
        dir_index: usize,
        mut requests: Vec<Placed>,
    ) -> Vec<OpenAttempt> {
        let are_new = requests.iter().all(|(_, directory)| *directory == Directory::Missing);
        self.create_in_bulk(dir_index, &mut requests).await;
        self.restore_in_bulk(dir_index, &mut requests).await;

        // Opening a clean log is faster than dispatching a job, so each job opens several. A log
        // that needs recovery delays the rest of its job, so each thread's share is split into
        // several jobs.
        let recovery_threads = self.recovery_threads.load(Ordering::Relaxed);
        let threads = if are_new {
            SYNCING_THREADS.get()
        } else if self.dirs[dir_index].dir.journal().has_files() {
            // A replay mostly waits for the device.
            recovery_threads.max(SYNCING_THREADS.get())
        } else {
            recovery_threads
        };
        let jobs_per_thread = if are_new { 1 } else { JOBS_PER_THREAD_MIN };
        let logs_per_job =
            (requests.len() / threads / jobs_per_thread).clamp(1, LOGS_PER_JOB_MAX.get());

        let permits = Arc::new(Semaphore::new(threads));
        let mut jobs = Vec::new();
        for requests in requests.chunks(logs_per_job).map(<[Placed]>::to_vec) {
            let permit =
                Arc::clone(&permits).acquire_owned().await.expect("the semaphore is never closed");
            let log_dirs = Arc::clone(&self);
            jobs.push(blocking::spawn(move || {
                let opened = log_dirs.open_sequentially(dir_index, requests);
                drop(permit);
                opened
            }));
        }

        let mut opened: Vec<OpenAttempt> = Vec::with_capacity(requests.len());
        for job in jobs {
            opened.extend(job.await.expect("a panic while opening a log is caught in the job"));
        }

        let in_use: Vec<_> =
            opened.iter().flat_map(|attempt| &attempt.result).map(Arc::downgrade).collect();
        if !in_use.is_empty() {
            // Checkpoint the recovery points, so that this recovery is not repeated.
            self.dirs[dir_index].checkpoint_on_pool().await;
            if !are_new {
                tokio::spawn(sync_recovered(in_use));
            }
        }
        opened
    }

    /// Creates the missing directories together, if they are many.
    async fn create_in_bulk(&self, dir_index: usize, requests: &mut [Placed]) {
        let missing = requests.iter().filter(|(_, directory)| *directory == Directory::Missing);
        let logs: Vec<_> = missing.map(|(it, _)| (it.name.clone(), it.topic_id)).collect();
        if logs.len() < BULK_CREATION_LOGS_MIN.get() {
            return;
        }
        let dir = Arc::clone(&self.dirs[dir_index].dir);
        match blocking::spawn(move || dir.create_logs(&logs))
            .await
            .expect("creating logs does not panic")
        {
            Ok(created) => {
                for (_, directory) in
                    requests.iter_mut().filter(|(it, _)| created.contains(&it.name))
                {
                    *directory = Directory::Created;
                }
            }
            Err(error) => warn!(%error, "failed to create logs together; creating them one by one"),
        }
    }

    /// Restores the entries of the trash together, because each restore on its own rewrites the
    /// checkpoints. One that fails is tried again on its own, which handles the error.
    async fn restore_in_bulk(&self, dir_index: usize, requests: &mut [Placed]) {
        let (mut indexes, mut restores) = (Vec::new(), Vec::new());
        for (index, (request, directory)) in requests.iter().enumerate() {
            if let Directory::Trashed(entry) = directory {
                let (partition, topic_id) = (request.name.clone(), request.topic_id);
                restores.push(Restore { id: entry.id, partition, topic_id });
                indexes.push(index);
            }
        }
        if restores.len() < 2 {
            return;
        }

        let handle = &self.dirs[dir_index];
        let dir = Arc::clone(&handle.dir);
        let restored = blocking::spawn(move || dir.restore_all_from_trash(&restores)).await;
        let Ok(results) = restored.expect("restoring logs does not panic") else { return };

        for (index, result) in indexes.into_iter().zip(results) {
            let (request, directory) = &mut requests[index];
            if let (Ok(()), Directory::Trashed(entry)) = (result, directory.clone()) {
                self.report_restored(handle, &entry, &request.name, request.topic_id);
                *directory = Directory::Restored(entry);
            }
        }
    }

    /// Opens or creates logs sequentially. Blocks.
    fn open_sequentially(&self, dir_index: usize, requests: Vec<Placed>) -> Vec<OpenAttempt> {
        let mut has_created = false;
        let mut opened = Vec::with_capacity(requests.len());
        for (request, directory) in requests {
            // A log that is not yet open shares no state, so a panic affects only that log.
            let open = AssertUnwindSafe(|| {
                self.open_partition(&request, dir_index, &directory, &mut has_created)
            });

            let result = match catch_unwind(open) {
                Ok(Ok(partition)) => Ok(partition),
                Ok(Err(error)) => {
                    error!(partition = %request.name, error = %error, "failed to open the log");
                    self.dirs[dir_index].trash.write_failed(&error);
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
            opened.push(OpenAttempt { request, result });
        }

        // One sync makes the new logs durable, before any of them is written to.
        if has_created {
            self.dirs[dir_index].sync_entries();
        }
        opened
    }

    /// Opens a partition's log, or creates it and sets `has_created`, for the caller to sync.
    fn open_partition(
        &self,
        request: &OpenRequest,
        dir_index: usize,
        directory: &Directory,
        has_created: &mut bool,
    ) -> Result<Arc<Partition>, storage::Error> {
        let now = self.clock.stamp_time();
        let key = (request.topic_id, request.name.partition);
        let handle = &self.dirs[dir_index];
        handle.begin_writing().inspect_err(|_| {
            // No log was created, so a retry may choose another directory.
            if matches!(directory, Directory::Missing | Directory::Trashed(_)) {
                self.locations.lock().remove(&request.name);
            }
        })?;

        let exists = match directory {
            Directory::Existing | Directory::Restored(_) => true,
            Directory::Missing | Directory::Created => false,
            Directory::Trashed(entry) => self.restore_unless_erased(handle, entry, request)?,
        };
        let topic_id = if exists { self.check_identity(handle, request)? } else { None };

        let lost_end = self
            .dirs
            .iter()
            .find_map(|it| it.dir.end_of_missing_log(&request.name))
            .filter(|_| !exists);
        let lost_end = lost_end.or_else(|| (request.is_expected && !exists).then_some(Offset(0)));
        let committed_end = match exists || lost_end.is_some() {
            true => handle.dir.high_watermark(&request.name).unwrap_or_default(),
            false => Offset(0),
        };

        let seed = self.env.entropy.number();
        let config = storage::LogConfig {
            recovery: request.recovery,
            ..partition::log_config(&request.config, seed)
        };
        let mut producers = ProducerStateReplay::new(&config);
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
        } else if *directory == Directory::Created {
            handle.dir.open_created_log(&request.name, request.topic_id, config, now)
        } else {
            let (name, topic_id) = (&request.name, Some(request.topic_id));
            let log = handle.dir.create_log_unsynced(name, topic_id, config, now);
            if log.is_ok() || matches!(handle.dir.has_log(&request.name), Ok(true)) {
                *has_created = true;
            } else {
                // No log was created, so a retry may choose another directory.
                self.locations.lock().remove(&request.name);
            }
            log?
        };

        // An ELR member has had a log since its topic's undelete, so this entry is an older copy.
        let is_outdated = request.is_expected
            && request.has_peers
            && matches!(
                directory,
                Directory::Trashed(entry) | Directory::Restored(entry)
                    if entry.class() == TrashClass::DeletedTopic
            );
        let end = log.log_end_offset();
        let missing =
            lost_end.map(|end| Offset(0)..end).or_else(|| is_outdated.then_some(end..end));

        let replica = self.open_replica(handle, request, &log, producers.states);
        let observer = ReplicaObserver::new(
            Arc::clone(&self.env.observer),
            ReplicaId {
                topic: request.topic_id,
                partition: request.name.partition,
                broker: self.config.node_id,
            },
        );
        // An empty log counts as new: an earlier process may have created it and stopped before it
        // reported that to the controller.
        let is_new = !exists || log.log_end_offset() == Offset(0) || log.lost_tail().is_some();
        let state = PartitionState::new(replica, log, Arc::clone(&request.config), seed, observer);
        let metrics = Arc::clone(&self.metrics);
        let name = request.name.clone();
        self.moves.forget_preferred(key);
        let partition =
            Partition::new(name, CurrentLogDir::new(&self.dirs, dir_index), state, metrics, is_new);
        partition.report_opened(missing, committed_end, request.is_expected && request.has_peers);
        Ok(partition)
    }

    /// Makes an entry the replica's log. Returns false if the entry was erased first.
    fn restore_unless_erased(
        &self,
        handle: &LogDirHandle,
        entry: &TrashEntry,
        request: &OpenRequest,
    ) -> Result<bool, storage::Error> {
        let Err(error) = self.restore_entry(handle, entry, &request.name, request.topic_id) else {
            return Ok(true);
        };

        // A new listing also notices an entry that was removed by hand.
        let is_gone = |entries: Vec<TrashEntry>| entries.iter().all(|other| other.id != entry.id);
        if matches!(handle.dir.has_log(&request.name), Ok(false)) {
            if error.is_not_found() && handle.dir.list_trash().is_ok_and(is_gone) {
                return Ok(false);
            }
            // A retry looks for the entry again. No empty log may take its place.
            self.locations.lock().remove(&request.name);
        }
        Err(error)
    }

    /// Checks that an existing log is the requested topic's, and returns the id that it records.
    /// Another topic's log is left to [`LogManager::remove_unassigned_logs`] (KAFKA-14616).
    fn check_identity(
        &self,
        handle: &LogDirHandle,
        request: &OpenRequest,
    ) -> Result<Option<TopicId>, storage::Error> {
        let OpenRequest { name, topic_id, has_peers, .. } = request;
        match self.identify(handle, name, Some(*topic_id), std::iter::empty())? {
            Identity::Topic(id) if id == *topic_id => Ok(Some(id)),
            Identity::Blank if !self.has_entry_to_restore(name, *topic_id) => Ok(None),
            Identity::Unknown if !has_peers => {
                Err(identity::unidentified_error(&handle.log_path(name), *topic_id))
            }
            Identity::Topic(_) | Identity::Blank | Identity::Unknown => {
                let reason = "the directory has another topic's log, which is not removed yet";
                let source = io::Error::new(io::ErrorKind::AlreadyExists, reason);
                Err(storage::Error::Io { path: handle.log_path(name), source })
            }
        }
    }

    fn open_replica(
        &self,
        handle: &LogDirHandle,
        request: &OpenRequest,
        log: &Log,
        producers: ProducerStates,
    ) -> Replica {
        let offsets = replica::LogOffsets::from(log);
        let producers =
            if bug!(ProducerStateNotRebuilt) { ProducerStates::new() } else { producers };
        let high_watermark =
            handle.dir.high_watermark(&request.name).unwrap_or(Offset(0)).min(log.confirmed_end());
        let config = replica::ReplicaConfig::from(&*request.config);
        Replica::open(self.config.node_id, config, offsets, high_watermark, producers)
    }

    /// Claims the name of a log, and finds or assigns its directory.
    fn place(&self, request: &OpenRequest) -> Result<(usize, Directory), Retry> {
        let (name, key) = (&request.name, (request.topic_id, request.name.partition));
        if self.in_doubt.contains(&key) {
            error!(
                partition = %name,
                "failed to open the log: it was moving between directories, and may be in one that is offline"
            );
            return Err(Retry::Never);
        }

        // On a stalled directory, an earlier open or removal of this name may still be running.
        if !self.busy.lock().insert(name.clone()) {
            return Err(Retry::Later);
        }

        let placed = self.locate_or_assign(name, key);
        if placed.is_err() {
            self.busy.lock().remove(name);
        }
        placed
    }

    fn locate_or_assign(
        &self,
        name: &TopicPartition,
        key: Key,
    ) -> Result<(usize, Directory), Retry> {
        // The partition's log is on its way into the trash, from which it returns.
        if self.locations.lock().is_leaving(key) {
            return Err(Retry::Later);
        }
        if let Some(dir_index) = self.locations.lock().get(name) {
            return Ok((*dir_index, Directory::Existing));
        }

        let (entry, preferred) = (self.entry_to_restore(key), self.moves.preferred(key));
        let mut locations = self.locations.lock();
        let (dir_index, directory) = match entry {
            Some((dir_index, entry)) => (dir_index, Directory::Trashed(Box::new(entry))),
            None => (self.choose_dir(&locations, name, preferred), Directory::Missing),
        };

        if let Some(other) = locations.collision(name, dir_index) {
            if locations.leaving(other).is_some() {
                return Err(Retry::Later);
            }
            error!(
                partition = %name,
                %other,
                path = %self.dirs[dir_index].path().display(),
                "the replica is offline: the log directory ignores case, and has a log whose name \
                 differs only in case; delete one of the two topics, and restart the broker if this \
                 one remains"
            );
            return Err(Retry::Never);
        }

        locations.insert(name.clone(), dir_index);
        Ok((dir_index, directory))
    }

    /// The directory for a new log: the `preferred` one of AlterReplicaLogDirs, or else that with the
    /// fewest logs.
    fn choose_dir(
        &self,
        locations: &Locations,
        name: &TopicPartition,
        preferred: Option<usize>,
    ) -> usize {
        let online = (0..self.dirs.len()).filter(|dir_index| !self.dirs[*dir_index].is_offline());

        // A directory that stalls or is full is a late choice. A cordoned one is the last: the
        // controller may have placed the replica before it learned of the cordon.
        let is_full = |index: usize| self.dirs[index].disk_space_state() < DiskSpaceState::Normal;
        let dir_index = online.min_by_key(|&index| {
            (
                locations.collision(name, index).is_some(),
                self.dirs[index].is_cordoned(),
                self.dirs[index].is_stalled(),
                is_full(index),
                preferred != Some(index),
                locations.count_in(index),
            )
        });
        dir_index.unwrap_or(0)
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
    stream::iter(partitions).for_each_concurrent(SYNCING_THREADS.get(), sync).await;
}
