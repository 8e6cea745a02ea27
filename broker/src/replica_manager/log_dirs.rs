//! The log directories of this broker: where a partition goes, and how its log is opened, deleted and
//! closed.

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

/// How many logs a thread opens before the next ones are anybody's.
const OPENINGS_AT_ONCE_MAX: usize = 32;

/// In how many parts a thread's share of the logs is opened, at least.
const PARTS_PER_THREAD: usize = 8;

/// How many threads create or close logs. They do little but wait for the device, and syncs that
/// wait at the same time share the wait.
const SYNCING_THREADS: usize = 16;

/// A partition that is to be opened, or created where there is no log of it yet.
#[derive(Clone, Debug)]
pub(crate) struct Opening {
    pub(crate) name: TopicPartition,
    pub(crate) topic_id: TopicId,
    pub(crate) config: Arc<TopicConfig>,
}

/// Whether a partition that couldn't be opened may be opened later.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retry {
    /// The disk was full, say.
    Later,
    /// Not before a restart: damage, a failed directory, a bug.
    Never,
}

/// All log directories.
#[derive(Debug)]
pub(crate) struct LogDirs {
    config: Arc<BrokerConfig>,
    doors: Doors,
    metrics: Arc<Metrics>,
    dirs: Vec<Arc<LogDirHandle>>,
    /// Whether others of `log.dirs` couldn't be opened when the node started.
    lacks_some: bool,
    /// In which directory the log of each partition is: those found at the start, and since.
    places: Mutex<BTreeMap<TopicPartition, usize>>,
    /// Logs of partitions that have one in another directory too: one of these was away for a while.
    twins: Mutex<Vec<(TopicPartition, usize)>>,
    /// The removals of deleted logs' files. One at a time has its turn.
    removals: Mutex<Vec<JoinHandle<()>>>,
    removing: Arc<tokio::sync::Mutex<()>>,
}

impl LogDirs {
    /// Takes over opened directories, and looks which logs are in them. Blocks.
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
                warn!(error = %damage, "checkpoint ignored");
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

    /// The directories that have no room for producers.
    pub(crate) fn full(&self) -> Vec<DirectoryId> {
        let full = self.dirs.iter().filter(|dir| dir.has_room_for() < RoomFor::Everybody);
        full.map(|dir| dir.id).collect()
    }

    /// Whether a directory is one that has failed: since the start, or before. What is noted as lost may be
    /// in one that couldn't be opened.
    pub(crate) fn has_lost(&self, id: DirectoryId) -> bool {
        match self.dirs.iter().find(|dir| dir.id == id) {
            Some(dir) => dir.is_offline(),
            None => self.lacks_some && id != DirectoryId::ZERO,
        }
    }

    /// Whether there is a log of that name.
    pub(crate) fn hold(&self, partition: &TopicPartition) -> bool {
        self.places().contains_key(partition)
    }

    /// The epoch with which this broker last stopped, if all directories were closed then.
    pub(crate) fn previous_broker_epoch(&self) -> BrokerEpoch {
        let epochs: Option<Vec<_>> =
            self.dirs.iter().map(|handle| handle.dir.previous_broker_epoch()).collect();
        // An epoch that not all of them have was no clean stop of the broker as a whole.
        match epochs.as_deref() {
            Some([first, rest @ ..]) if rest.iter().all(|epoch| epoch == first) => *first,
            _ => BrokerEpoch(-1),
        }
    }

    /// Opens or creates logs, several at a time, on the blocking pool. What can't be opened is
    /// logged.
    pub(crate) async fn open_all(
        self: &Arc<Self>,
        openings: Vec<Opening>,
    ) -> Vec<(Opening, Result<Arc<Partition>, Retry>)> {
        let are_new = {
            let places = self.places();
            openings.iter().all(|opening| !places.contains_key(&opening.name))
        };
        // To hand over to a thread takes longer than to open a log that needs no recovery. But one
        // that does holds up those behind it: so every thread gets its share in several parts.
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
            let permit = Arc::clone(&free).acquire_owned().await.expect("never closed");
            let log_dirs = Arc::clone(self);
            jobs.push(blocking::begin(move || {
                let opened = log_dirs.open_some(openings);
                drop(permit);
                opened
            }));
        }
        let mut opened = Vec::with_capacity(openings.len());
        for job in jobs {
            opened.extend(job.await.expect("a bug in a log is caught where it is opened"));
        }
        // What was recovered now need not be recovered again. Another directory's disk may hang.
        let in_use: Vec<_> = opened.iter().flat_map(|(_, partition)| partition).collect();
        for dir in &self.dirs {
            if in_use.iter().any(|partition| Arc::ptr_eq(partition.log_dir(), dir)) {
                dir.checkpoint_on_pool().await;
            }
        }
        opened
    }

    /// Opens or creates logs, one after the other. Blocks.
    fn open_some(&self, openings: Vec<Opening>) -> Vec<(Opening, Result<Arc<Partition>, Retry>)> {
        let mut created = BTreeSet::new();
        let mut opened = Vec::with_capacity(openings.len());
        for opening in openings {
            // Nothing is shared with a log that isn't open yet: its bug is its own.
            let open = AssertUnwindSafe(|| self.open(&opening, &mut created));
            let partition = match catch_unwind(open) {
                Ok(Ok(partition)) => Ok(partition),
                Ok(Err(fault)) => {
                    error!(partition = %opening.name, error = %fault, "cannot be opened");
                    let may_pass = matches!(fault, storage::Error::Io { .. });
                    Err(if may_pass { Retry::Later } else { Retry::Never })
                }
                Err(_bug) => {
                    error!(partition = %opening.name, "cannot be opened for a bug");
                    Err(Retry::Never)
                }
            };
            opened.push((opening, partition));
        }
        // All at once, and before anything is written to one of them.
        for place in created {
            self.dirs[place].sync_names();
        }
        opened
    }

    /// Opens a partition's log where it is, or creates it where the fewest logs are. The names in
    /// the directories of `created` are to be synced then.
    fn open(
        &self,
        opening: &Opening,
        created: &mut BTreeSet<usize>,
    ) -> Result<Arc<Partition>, storage::Error> {
        let now = self.doors.clock.now();
        let (place, mut exists) = self.place(&opening.name);
        let handle = &self.dirs[place];
        handle.begin_writing().inspect_err(|_| {
            // Nothing is there yet, and another directory may work.
            if !exists {
                self.places().remove(&opening.name);
            }
        })?;
        let topic_id = if exists { handle.dir.topic_id(&opening.name)? } else { None };
        let topic_id =
            if bug!(LogOpenedByTopicName) { topic_id.map(|_| opening.topic_id) } else { topic_id };
        if topic_id.is_some_and(|id| id != opening.topic_id) {
            // KAFKA-14616: a log of an earlier topic of that name is not this topic's.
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
                // The next try finds no log, and may find another directory.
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
        // An earlier process may have created it, and ended before it said so.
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

    /// Sets the logs aside that the cluster doesn't know or doesn't place here: their topics were
    /// deleted while this broker was away. Blocks.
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
                error!(%partition, error = %fault, "stray log not set aside");
            }
        }
    }

    /// Keeps one log of each partition: that of the topic, and if both are, that in the directory which the
    /// cluster knows. Blocks.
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
            let first = *places.get(&partition).expect("it was found there first");
            let (kept, other) =
                if claim(twin) > claim(first) { (twin, first) } else { (first, twin) };
            places.insert(partition.clone(), kept);
            drop(places);
            if let Err(fault) = self.dirs[other].set_aside(&partition, self.doors.entropy.uuid()) {
                error!(%partition, error = %fault, "a second log of a partition is not set aside");
            }
        }
    }

    /// Where a partition's log is, and whether it's there already.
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
        // One that takes no records is the last choice.
        let is_full = |at: usize| self.dirs[at].has_room_for() < RoomFor::Everybody;
        let place = online.min_by_key(|at| (is_full(*at), counts[*at]));
        let place = place.unwrap_or(0);
        places.insert(partition.clone(), place);
        (place, false)
    }

    /// Deletes the logs of partitions, several at a time. Their files, which may be many, are removed by and by.
    pub(crate) async fn delete_all(&self, partitions: Vec<Arc<Partition>>) {
        let deletions = partitions.into_iter().map(|partition| async move {
            partition.log_dir().forget(partition.name());
            let removal = partition.delete(self.doors.entropy.uuid()).await;
            (partition, removal)
        });
        let mut deletions = stream::iter(deletions).buffer_unordered(SYNCING_THREADS);
        while let Some((partition, removal)) = deletions.next().await {
            // One that couldn't be deleted keeps its place: the next log of that name finds it there, unless
            // nothing can be opened in that directory any more.
            if removal.is_some() || partition.log_dir().is_offline() {
                self.places().remove(partition.name());
            }
            if let Some(removal) = removal {
                self.remove_files(removal);
            }
        }
    }

    /// Deletes logs of deleted topics that couldn't be opened: the disk may be full, and this is to make room.
    pub(crate) async fn delete_unopened(&self, logs: Vec<Opening>) {
        for Opening { name, topic_id, .. } in logs {
            let Some(place) = self.places().get(&name).copied() else { continue };
            let (dir, unique) = (Arc::clone(&self.dirs[place]), self.doors.entropy.uuid());
            let of = name.clone();
            let deleted = blocking::begin(move || dir.delete_unopened(&of, topic_id, unique)).await;
            match deleted.expect("deleting a log calls the disk and nothing else") {
                Ok(Some(removal)) => {
                    self.places().remove(&name);
                    self.remove_files(removal);
                }
                Ok(None) => {}
                Err(fault) => {
                    error!(partition = %name, error = %fault, "log not deleted");
                    if self.dirs[place].is_offline() {
                        self.places().remove(&name);
                    }
                }
            }
        }
    }

    /// Removes the files of one deleted log after the other.
    fn remove_files(&self, removal: Removal) {
        let turn = Arc::clone(&self.removing);
        let mut removals = self.removals.lock().unwrap_or_else(PoisonError::into_inner);
        removals.retain(|removal| !removal.is_finished());
        removals.push(tokio::spawn(async move {
            let _turn = turn.lock().await;
            let removed = blocking::begin(move || removal.run()).await;
            if let Err(fault) = removed.expect("a removal calls the disk and nothing else") {
                error!(error = %fault, "the files of a deleted log are still there");
            }
        }));
    }

    /// Writes the high watermarks of all logs: those that are held as they are, and those that
    /// aren't as they were. Blocks.
    pub(crate) fn checkpoint_high_watermarks(&self, held: &[Arc<Partition>]) {
        held.iter().for_each(|partition| partition.note_high_watermark());
        self.dirs.iter().for_each(|dir| dir.checkpoint_high_watermarks());
    }

    /// Closes all logs, several at a time, then marks the directories that need no recovery: those
    /// where every log that is there was opened and closed, and those where nothing was written
    /// since the last mark. An epoch below 0 marks nothing: this process never was a broker.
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
                    warn!(path = %dir.path().display(), "not marked as closed cleanly");
                    // What was closed needs no recovery all the same.
                    dir.checkpoint();
                } else if let Err(fault) = dir.close(epoch) {
                    error!(path = %dir.path().display(), error = %fault, "directory not closed");
                }
            }
        });
        closed.await.expect("marking directories calls the disk and nothing else");
        // Last: they may take longer than whoever stops this process waits. What is left, the next start removes.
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

/// What a log tells of its producers, read from its snapshot and batches.
#[derive(Default)]
pub(crate) struct Rebuilt {
    pub(crate) states: ProducerStates,
}

impl Replay for Rebuilt {
    fn snapshot(&mut self, entries: Vec<ProducerStateEntry>) {
        self.states = ProducerStates::from_snapshot(entries);
    }

    fn batch(&mut self, header: &BatchHeader) {
        // Markers end transactions, and there are none yet.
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
    async fn what_is_noted_as_lost_may_be_in_a_directory_that_could_not_be_opened() {
        let all = log_dirs(false);
        assert!(!all.has_lost(DirectoryId::LOST));
        let some = log_dirs(true);
        assert!(some.has_lost(DirectoryId::LOST));
        assert!(!some.has_lost(DirectoryId::ZERO), "its log was never created");
    }
}
