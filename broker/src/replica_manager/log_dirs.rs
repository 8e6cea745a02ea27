//! The log manager: places partitions in this broker's log directories, and opens, deletes and
//! closes their logs. Kafka's `LogManager`.

mod delayed_deletes;
mod handle;
mod room;

use std::{
    collections::{BTreeMap, BTreeSet, btree_map::Entry},
    mem,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use futures_util::{StreamExt as _, stream};
use metadata::{ClusterImage, config::TopicConfig};
use protocol::{
    BrokerEpoch, DirectoryId, Offset, ProducerStateEntry, TopicId, TopicPartition, bug,
    records::BatchHeader,
};
use replica::{ProducerStates, Replica};
use storage::{Log, LogDir, Removal, Replay};
use tokio::{sync::Semaphore, task::JoinHandle};
use tracing::{error, warn};

use crate::{
    config::BrokerConfig,
    metrics::Metrics,
    replica_manager::partition::{self, Partition, Sight, State},
    runtime::{Doors, blocking, witness::ReplicaId},
};

pub(crate) use handle::LogDirHandle;
pub(crate) use room::RoomFor;

/// The most logs that one job on the blocking pool opens.
const OPENINGS_AT_ONCE_MAX: usize = 32;

/// Each thread's share of the existing logs is split into at least this many jobs.
const PARTS_PER_THREAD: usize = 8;

/// How many threads create, delete or close logs. They mostly wait for the device, and concurrent
/// syncs share that wait.
const SYNCING_THREADS: usize = 16;

/// A request to open a partition's log, or to create it if it does not exist.
#[derive(Clone, Debug)]
pub(crate) struct Opening {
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
pub(crate) struct LogDirs {
    config: Arc<BrokerConfig>,
    doors: Doors,
    metrics: Arc<Metrics>,
    dirs: Vec<Arc<LogDirHandle>>,
    /// Whether any directory in `log.dirs` could not be opened at startup.
    lacks_some: bool,
    /// The index in `dirs` of each partition's log, whether found at startup or created since.
    places: Mutex<BTreeMap<TopicPartition, usize>>,
    /// Second logs of partitions that also have one in another directory. They arise when a
    /// directory was missing for a while.
    twins: Mutex<Vec<(TopicPartition, usize)>>,
    /// The tasks that remove the files of deleted logs. `removal_lock` lets one run at a time.
    removals: Mutex<Vec<JoinHandle<()>>>,
    removing: Arc<tokio::sync::Mutex<()>>,
}

impl LogDirs {
    /// Takes the opened directories and lists the logs in them. Blocks.
    pub(crate) fn new(
        dirs: Vec<(Arc<LogDir>, DirectoryId)>,
        lacks_some: bool,
        config: Arc<BrokerConfig>,
        doors: Doors,
        metrics: Arc<Metrics>,
    ) -> Result<Self, storage::Error> {
        let (mut places, mut twins) = (BTreeMap::new(), Vec::new());
        let mut handles = Vec::new();
        for (place, (dir, id)) in dirs.into_iter().enumerate() {
            for damage in dir.damage() {
                warn!(error = %damage, "ignoring an unreadable checkpoint file");
            }
            for partition in dir.partitions()? {
                match places.entry(partition) {
                    Entry::Vacant(entry) => drop(entry.insert(place)),
                    Entry::Occupied(entry) => twins.push((entry.key().clone(), place)),
                }
            }
            let handle = LogDirHandle::new(dir, id, config.log_dir_free_bytes_min);
            handle.look_for_room();
            handles.push(Arc::new(handle));
        }
        Ok(Self {
            config,
            doors,
            metrics,
            dirs: handles,
            lacks_some,
            places: Mutex::new(places),
            twins: Mutex::new(twins),
            removals: Mutex::default(),
            removing: Arc::default(),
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
        let full = self.dirs.iter().filter(|dir| dir.has_room_for() < RoomFor::Everybody);
        full.map(|dir| dir.id).collect()
    }

    /// Whether a directory has failed, at startup or since. If one could not be opened, any unknown
    /// id may be that directory's, including LOST.
    pub(crate) fn has_lost(&self, id: DirectoryId) -> bool {
        match self.dirs.iter().find(|dir| dir.id == id) {
            Some(dir) => dir.is_offline(),
            None => self.lacks_some && id != DirectoryId::ZERO,
        }
    }

    /// Whether any directory has a log for the partition.
    pub(crate) fn hold(&self, partition: &TopicPartition) -> bool {
        self.places().contains_key(partition)
    }

    /// The broker epoch of the last clean shutdown, or -1 unless every directory has its marker.
    pub(crate) fn previous_broker_epoch(&self) -> BrokerEpoch {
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
        openings: Vec<Opening>,
    ) -> Vec<(Opening, Result<Arc<Partition>, Retry>)> {
        let are_new = {
            let places = self.places();
            openings.iter().all(|opening| !places.contains_key(&opening.name))
        };
        // Opening a clean log is faster than dispatching a job, so each job opens several. A log
        // that needs recovery delays the rest of its job, so each thread's share is split into
        // several jobs.
        let (threads, parts) = if are_new {
            (SYNCING_THREADS, 1)
        } else {
            let per_dir = self.config.recovery_threads_per_data_dir;
            (per_dir * self.dirs.len().max(1), PARTS_PER_THREAD)
        };
        let free = Arc::new(Semaphore::new(threads));
        let at_once = (openings.len() / threads / parts).clamp(1, OPENINGS_AT_ONCE_MAX);
        let mut jobs = Vec::new();
        for openings in openings.chunks(at_once).map(<[Opening]>::to_vec) {
            let permit =
                Arc::clone(&free).acquire_owned().await.expect("the semaphore is never closed");
            let log_dirs = Arc::clone(self);
            jobs.push(blocking::begin(move || {
                let opened = log_dirs.open_some(openings);
                drop(permit);
                opened
            }));
        }
        let mut opened = Vec::with_capacity(openings.len());
        for job in jobs {
            opened.extend(job.await.expect("a panic while opening a log is caught in the job"));
        }
        // Checkpoint the recovery points, so that this recovery is not repeated. Skip the other
        // directories, whose disks may hang.
        let in_use: Vec<_> = opened.iter().flat_map(|(_, partition)| partition).collect();
        for dir in &self.dirs {
            if in_use.iter().any(|partition| Arc::ptr_eq(partition.log_dir(), dir)) {
                dir.checkpoint_on_pool().await;
            }
        }
        opened
    }

    /// Opens or creates logs sequentially. Blocks.
    fn open_some(&self, openings: Vec<Opening>) -> Vec<(Opening, Result<Arc<Partition>, Retry>)> {
        let mut created = BTreeSet::new();
        let mut opened = Vec::with_capacity(openings.len());
        for opening in openings {
            // A log that is not yet open shares no state, so a panic affects only that log.
            let open = AssertUnwindSafe(|| self.open(&opening, &mut created));
            let partition = match catch_unwind(open) {
                Ok(Ok(partition)) => Ok(partition),
                Ok(Err(fault)) => {
                    error!(partition = %opening.name, error = %fault, "failed to open the log");
                    let may_pass = matches!(fault, storage::Error::Io { .. });
                    Err(if may_pass { Retry::Later } else { Retry::Never })
                }
                Err(_bug) => {
                    error!(partition = %opening.name, "panic while opening the log; the replica is offline until the broker \
                         restarts");
                    Err(Retry::Never)
                }
            };
            opened.push((opening, partition));
        }
        // One sync per directory makes the new logs durable, before any of them is written to.
        for place in created {
            self.dirs[place].sync_names();
        }
        opened
    }

    /// Opens a partition's log, or creates it in the directory with the fewest logs. Adds that
    /// directory to `created`, for the caller to sync.
    fn open(
        &self,
        opening: &Opening,
        created: &mut BTreeSet<usize>,
    ) -> Result<Arc<Partition>, storage::Error> {
        let now = self.doors.clock.now();
        let (place, mut exists) = self.place(&opening.name);
        let handle = &self.dirs[place];
        handle.begin_writing().inspect_err(|_| {
            // No log was created, so a retry may choose another directory.
            if !exists {
                self.places().remove(&opening.name);
            }
        })?;
        let topic_id = if exists { handle.dir.topic_id(&opening.name)? } else { None };
        let topic_id =
            if bug!(LogOpenedByTopicName) { topic_id.map(|_| opening.topic_id) } else { topic_id };
        if topic_id.is_some_and(|id| id != opening.topic_id) {
            // The log belongs to a deleted topic with the same name (KAFKA-14616).
            handle.set_aside(&opening.name, self.doors.entropy.uuid())?;
            exists = false;
        }
        let jitter_draw = self.doors.entropy.number();
        let config = partition::log_config(&opening.config, jitter_draw);
        let mut producers = Rebuilt::default();
        let log = if exists {
            let (name, replay) = (&opening.name, &mut producers);
            let mut log = handle.dir.open_log(name, topic_id, config, now, replay)?;
            log.assign_topic_id(opening.topic_id)?;
            log
        } else {
            let (name, topic_id) = (&opening.name, Some(opening.topic_id));
            let log = handle.dir.create_log_unsynced(name, topic_id, config, now);
            if log.is_ok() || matches!(handle.dir.has_log(&opening.name), Ok(true)) {
                created.insert(place);
            } else {
                // No log was created, so a retry may choose another directory.
                self.places().remove(&opening.name);
            }
            log?
        };
        let replica = self.replica(handle, opening, &log, producers.states);
        let sight = Sight::new(
            Arc::clone(&self.doors.witness),
            ReplicaId {
                topic: opening.topic_id,
                partition: opening.name.partition,
                broker: self.config.node_id,
            },
        );
        // An empty log counts as new: an earlier process may have created it and stopped before it
        // reported that to the controller.
        let is_new = !exists || log.log_end_offset() == Offset(0);
        let state = State::new(replica, log, Arc::clone(&opening.config), jitter_draw, sight);
        let metrics = Arc::clone(&self.metrics);
        let name = opening.name.clone();
        Ok(Partition::new(name, Arc::clone(handle), state, metrics, is_new))
    }

    fn replica(
        &self,
        handle: &LogDirHandle,
        opening: &Opening,
        log: &Log,
        producers: ProducerStates,
    ) -> Replica {
        let offsets = partition::log_offsets(log);
        let producers =
            if bug!(ProducerStateNotRebuilt) { ProducerStates::new() } else { producers };
        let high_watermark = handle.dir.high_watermark(&opening.name).unwrap_or(Offset(0));
        let config = partition::replica_config(&opening.config);
        Replica::open(self.config.node_id, config, offsets, high_watermark, producers)
    }

    /// Renames as stray the logs that the image does not assign to this broker, because their
    /// topics were deleted while it was down. Blocks.
    pub(crate) fn set_strays_aside(&self, image: &ClusterImage) {
        self.set_twins_aside(image);
        let belongs = |partition: &TopicPartition| {
            let topic = image.topics().get(partition.topic.as_str());
            let found = topic.and_then(|topic| topic.partition(partition.partition));
            found.is_some_and(|found| found.replicas.contains(&self.config.node_id))
        };
        let strays: Vec<_> = {
            let mut places = self.places();
            let strays = places.extract_if(.., |partition, _| !belongs(partition));
            strays.collect()
        };
        for (partition, place) in strays {
            let set_aside = self.dirs[place].set_aside(&partition, self.doors.entropy.uuid());
            if let Err(fault) = set_aside {
                error!(%partition, error = %fault, "failed to rename a stray log");
            }
        }
    }

    /// Keeps one log per partition and renames the other as stray. It prefers the log with the
    /// current topic id, then the one in the directory that the image names. Blocks.
    fn set_twins_aside(&self, image: &ClusterImage) {
        let twins = mem::take(&mut *self.twins.lock().unwrap_or_else(PoisonError::into_inner));
        for (partition, twin) in twins {
            let topic = image.topics().get(partition.topic.as_str());
            let known = topic.and_then(|topic| topic.partition(partition.partition));
            let claim = |place: usize| {
                let LogDirHandle { dir, id, .. } = &*self.dirs[place];
                let own_id = dir.topic_id(&partition).ok().flatten();
                let is_of_topic = own_id.is_some() && own_id == topic.map(|topic| topic.id);
                (
                    is_of_topic,
                    known.and_then(|known| known.directory(self.config.node_id)) == Some(*id),
                )
            };
            let mut places = self.places();
            let first = *places.get(&partition).expect("a duplicate log has a first location");
            let (kept, other) =
                if claim(twin) > claim(first) { (twin, first) } else { (first, twin) };
            places.insert(partition.clone(), kept);
            drop(places);
            if let Err(fault) = self.dirs[other].set_aside(&partition, self.doors.entropy.uuid()) {
                error!(%partition, error = %fault, "failed to rename a duplicate log as stray");
            }
        }
    }

    /// The directory index of a partition's log, and whether the log exists. Assigns a directory to
    /// a new log.
    fn place(&self, partition: &TopicPartition) -> (usize, bool) {
        let mut places = self.places();
        if let Some(place) = places.get(partition) {
            return (*place, true);
        }
        let mut counts = vec![0_usize; self.dirs.len()];
        for place in places.values() {
            counts[*place] += 1;
        }
        let online = (0..self.dirs.len()).filter(|place| !self.dirs[*place].is_offline());
        // A directory that refuses produce requests is the last choice.
        let is_full = |at: usize| self.dirs[at].has_room_for() < RoomFor::Everybody;
        let place = online.min_by_key(|at| (is_full(*at), counts[*at]));
        let place = place.unwrap_or(0);
        places.insert(partition.clone(), place);
        (place, false)
    }

    /// Deletes the logs of partitions in parallel. Their files are removed in the background.
    pub(crate) async fn delete_all(&self, partitions: Vec<Arc<Partition>>) {
        let deletions = partitions.into_iter().map(|partition| async move {
            partition.log_dir().forget(partition.name());
            let removal = partition.delete(self.doors.entropy.uuid()).await;
            (partition, removal)
        });
        let mut deletions = stream::iter(deletions).buffer_unordered(SYNCING_THREADS);
        while let Some((partition, removal)) = deletions.next().await {
            // A log that could not be deleted keeps its location, so that the next topic with that
            // name finds it there, unless the directory is offline.
            if removal.is_some() || partition.log_dir().is_offline() {
                self.places().remove(partition.name());
            }
            if let Some(removal) = removal {
                self.remove_files(removal);
            }
        }
    }

    /// Deletes the unopened logs of deleted topics. The open may have failed on a full disk, and
    /// the deletion frees space.
    pub(crate) async fn delete_unopened(&self, logs: Vec<Opening>) {
        for Opening { name, topic_id, .. } in logs {
            let Some(place) = self.places().get(&name).copied() else { continue };
            let (dir, unique) = (Arc::clone(&self.dirs[place]), self.doors.entropy.uuid());
            let of = name.clone();
            let deleted = blocking::begin(move || dir.delete_unopened(&of, topic_id, unique)).await;
            match deleted.expect("deleting a log does not panic") {
                Ok(Some(removal)) => {
                    self.places().remove(&name);
                    self.remove_files(removal);
                }
                Ok(None) => {}
                Err(fault) => {
                    error!(partition = %name, error = %fault, "failed to delete the log");
                    if self.dirs[place].is_offline() {
                        self.places().remove(&name);
                    }
                }
            }
        }
    }

    /// Removes a deleted log's files in the background, one log at a time.
    fn remove_files(&self, removal: Removal) {
        let turn = Arc::clone(&self.removing);
        let mut removals = self.removals.lock().unwrap_or_else(PoisonError::into_inner);
        removals.retain(|removal| !removal.is_finished());
        removals.push(tokio::spawn(async move {
            let _turn = turn.lock().await;
            let removed = blocking::begin(move || removal.run()).await;
            if let Err(fault) = removed.expect("removing files does not panic") {
                error!(error = %fault, "failed to remove the files of a deleted log");
            }
        }));
    }

    /// Writes the high watermark checkpoints: the current values for `hosted` partitions, and the
    /// previous values for other logs. Blocks.
    pub(crate) fn checkpoint_high_watermarks(&self, held: &[Arc<Partition>]) {
        held.iter().for_each(|partition| partition.note_high_watermark());
        self.dirs.iter().for_each(|dir| dir.checkpoint_high_watermarks());
    }

    /// Closes all logs in parallel, then writes the clean shutdown marker of each directory that
    /// needs no recovery: all its logs were opened and closed, or it was not written to since its
    /// last marker. A negative epoch writes no marker, because this process never registered as a
    /// broker.
    pub(crate) async fn close(&self, held: Vec<Arc<Partition>>, epoch: BrokerEpoch) {
        let mut open = self.places().clone();
        let closings = held.into_iter().map(|partition| async move {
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
        let closed = blocking::begin(move || {
            for (place, dir) in handles.iter().enumerate() {
                let all_closed = !open.values().any(|log| *log == place);
                if epoch < BrokerEpoch(0) || !(all_closed || dir.is_marked_clean()) {
                    warn!(path = %dir.path().display(), "clean shutdown marker not written: a log was not closed, or the broker \
                         never registered");
                    // The checkpoint still spares the closed logs a recovery.
                    dir.checkpoint();
                } else if let Err(fault) = dir.close(epoch) {
                    error!(
                        path = %dir.path().display(),
                        error = %fault,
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

    fn places(&self) -> MutexGuard<'_, BTreeMap<TopicPartition, usize>> {
        self.places.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Rebuilds the producer state from a log's snapshot and batches.
#[derive(Default)]
pub(crate) struct Rebuilt {
    pub(crate) states: ProducerStates,
}

impl Replay for Rebuilt {
    fn snapshot(&mut self, entries: Vec<ProducerStateEntry>) {
        self.states = ProducerStates::from_snapshot(entries);
    }

    fn batch(&mut self, header: &BatchHeader) {
        // Transactions are not supported yet, so no marker completes one.
        let _ended = self.states.replay(header, None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::Sources;

    fn log_dirs(lacks_some: bool) -> LogDirs {
        let config = BrokerConfig::load(&Sources::default()).unwrap().config;
        let doors = Doors::production(tokio::runtime::Handle::current());
        LogDirs::new(Vec::new(), lacks_some, Arc::new(config), doors, Arc::default()).unwrap()
    }

    #[tokio::test]
    async fn lost_replica_may_be_in_a_directory_that_failed_to_open() {
        let all = log_dirs(false);
        assert!(!all.has_lost(DirectoryId::LOST));
        let some = log_dirs(true);
        assert!(some.has_lost(DirectoryId::LOST));
        assert!(!some.has_lost(DirectoryId::ZERO), "an unassigned replica has no log to lose");
    }
}
