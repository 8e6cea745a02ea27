//! The log manager: places partitions in this broker's log directories, and opens, moves, removes
//! and closes their logs. Kafka's `LogManager`.

mod append_watch;
mod consumer_reads;
mod copy_throttle;
mod cordons;
mod current;
mod delayed_deletes;
mod disk_space;
mod fate;
mod handle;
mod identity;
mod inode_reserve;
mod journal;
mod keeping;
mod latency;
mod latency_probe;
mod left_out;
mod locations;
mod move_requests;
mod mover;
mod moves;
mod opening;
mod removal;
mod sync_queue;
mod trash;

use std::{
    collections::BTreeSet,
    mem,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
};

use arc_swap::ArcSwapOption;
use base::{
    config::BrokerConfig,
    metrics::Metrics,
    network::LargeBatches,
    runtime::{
        Env, blocking,
        log::{error, info, warn},
    },
};
use controller::cluster_clock::ClusterClock;
use futures_util::{StreamExt as _, stream};
use metadata::{ClusterImage, config::TopicConfig};
use protocol::{
    BrokerEpoch, DirectoryId, ProducerStateEntry, TopicId, TopicPartition, limit,
    records::{BatchHeader, EndTransactionMarker},
    sync::Mutex,
    variation::Limit,
};
use replica::ProducerStates;
use storage::{AbortedTxn, FoundLogs, LogDir, MoveDir, Replay};
use tokio::task::JoinHandle;

use super::ReplicaSignals;
use crate::{
    Key,
    partition::{self, Partition},
};

pub use append_watch::AppendWatch;
pub(crate) use current::CurrentLogDir;
pub use disk_space::DiskSpaceState;
pub(crate) use fate::Assignments;
pub use handle::LogDirHandle;
pub(crate) use keeping::Kept;
use locations::Locations;
pub(crate) use mover::LogMover;
pub(crate) use opening::OpenAttempt;
pub use trash::{ListedEntry, PurgeError, SetAside, Standing, TrashState, TrashTotal};

/// How many threads create, sync, delete or close logs. They mostly wait for the device, and concurrent
/// syncs share that wait.
const SYNCING_THREADS: Limit = limit!(16, 1..=4);

/// A request to open a partition's log, or to create it if it does not exist.
#[derive(Clone, Debug)]
pub(crate) struct OpenRequest {
    pub(crate) name: TopicPartition,
    pub(crate) topic_id: TopicId,
    pub(crate) config: Arc<TopicConfig>,
    /// Whether the controller counts on this replica's records, so that a missing log is a loss.
    pub(crate) is_expected: bool,
    /// Whether the partition has other replicas.
    pub(crate) has_peers: bool,
    pub(crate) recovery: storage::RecoveryConfig,
}

/// Whether a failed open is retried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Retry {
    /// The failure may be temporary, such as a full disk.
    Later,
    /// Not before a restart: corruption, an offline directory or a panic.
    Never,
    /// The open is still running, in this directory, which has stalled.
    Pending(DirectoryId),
}

/// The log directories of this broker, and the location of every log in them.
#[derive(Debug)]
pub struct LogManager {
    config: Arc<BrokerConfig>,
    env: Env,
    /// Stamps and expires the entries of the trash.
    clock: Arc<ClusterClock>,
    /// The image that is being applied, or else the last one.
    image: ArcSwapOption<ClusterImage>,
    pub(crate) metrics: Arc<Metrics>,
    pub signals: Arc<ReplicaSignals>,
    pub large_batches: LargeBatches,
    dirs: Vec<Arc<LogDirHandle>>,
    /// Whether any directory in `log.dirs` could not be opened at startup.
    has_unopened_dirs: bool,
    /// The directories that this broker had, and that are neither open nor replaced.
    left_out: std::collections::BTreeMap<DirectoryId, std::path::PathBuf>,
    /// The current `num.recovery.threads.per.data.dir`.
    recovery_threads: AtomicUsize,
    /// The index in `dirs` of each partition's log, whether found at startup or created since.
    locations: Mutex<Locations>,
    /// Second logs of partitions that also have one in another directory. They arise when a
    /// directory was missing for a while.
    duplicates: Mutex<Vec<(TopicPartition, usize)>>,
    /// The names of the logs that are being opened or deleted. On a stalled directory, that outlasts the
    /// metadata change.
    busy: Mutex<BTreeSet<TopicPartition>>,
    pending_opens: Mutex<Vec<JoinHandle<Vec<OpenAttempt>>>>,
    pub moves: moves::Moves,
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
    pub fn set_recovery_threads(&self, per_dir: usize) {
        self.recovery_threads.store(per_dir, Ordering::Relaxed);
    }

    /// Takes the opened directories and lists the logs in them. Blocks.
    pub fn new(
        dirs: Vec<(Arc<LogDir>, DirectoryId)>,
        has_unopened_dirs: bool,
        config: Arc<BrokerConfig>,
        env: Env,
        metrics: Arc<Metrics>,
    ) -> Result<Self, storage::Error> {
        let (mut locations, mut duplicates) = (Locations::default(), Vec::new());
        let left_out = left_out::find(&*env.disk, &dirs, &config);
        let opened: Vec<_> = dirs.iter().map(|(dir, _)| Arc::clone(dir)).collect();
        for (dir_index, dir) in opened.iter().enumerate() {
            if identity::ignores_case(&*env.disk, dir) {
                info!(
                    path = %dir.path().display(),
                    "log directory ignores case: it cannot hold topics whose names differ only in case"
                );
                locations.set_ignores_case(dir_index);
            }
        }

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
                "a moved log is missing from its new directory; moved its former copy to the trash"
            );
        }

        let large_batches = LargeBatches::new(&config);
        let (mut handles, signals) = (Vec::new(), Arc::<ReplicaSignals>::default());
        for (dir, id) in dirs {
            for error in dir.checkpoint_errors() {
                warn!(error = %error, "ignoring an unreadable checkpoint file");
            }
            // Later lookups of an entry then need no I/O.
            dir.list_trash()?;
            let handle =
                LogDirHandle::new(dir, id, &config, Arc::clone(&signals), large_batches.clone());
            handle.check_disk_space();
            handles.push(Arc::new(handle));
        }
        Ok(Self {
            recovery_threads: config.recovery_threads_per_data_dir.into(),
            config,
            clock: Arc::new(ClusterClock::new(Arc::clone(&env.clock))),
            image: ArcSwapOption::empty(),
            env,
            metrics,
            signals,
            large_batches,
            busy: Mutex::default(),
            pending_opens: Mutex::default(),
            dirs: handles,
            left_out,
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

    /// Replaces the local clock with the node's, which follows the cluster's majority.
    pub(crate) fn with_clock(self, clock: Arc<ClusterClock>) -> Self {
        for handle in &self.dirs {
            handle.clock.get_or_init(|| Arc::clone(&clock));
        }
        Self { clock, ..self }
    }

    pub fn all(&self) -> &[Arc<LogDirHandle>] {
        &self.dirs
    }

    pub fn ids(&self) -> Vec<DirectoryId> {
        let mut ids: Vec<_> = self.dirs.iter().map(|dir| dir.id).collect();
        ids.sort();
        ids
    }

    /// The directories that have failed.
    pub fn offline(&self) -> Vec<DirectoryId> {
        self.dirs.iter().filter(|dir| dir.is_offline()).map(|dir| dir.id).collect()
    }

    /// The directories whose free space is too low for produce requests.
    pub fn full(&self) -> Vec<DirectoryId> {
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
        self.locations.lock().contains_key(partition)
    }

    /// The number of partitions with a log, whether or not it is open.
    pub(crate) fn log_count(&self) -> usize {
        self.locations.lock().len()
    }

    /// The names of all logs, whether or not they are open.
    pub(crate) fn log_names(&self) -> Vec<TopicPartition> {
        self.locations.lock().keys().cloned().collect()
    }

    fn index_of(&self, dir: &Arc<LogDirHandle>) -> usize {
        let index = self.dirs.iter().position(|own| Arc::ptr_eq(own, dir));
        index.expect("the directory is one of this broker's")
    }

    /// The broker epoch of the last clean shutdown, or -1 unless every directory has its marker.
    pub fn previous_broker_epoch(&self) -> BrokerEpoch {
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

    /// Whether the broker has got its first metadata. It writes no checkpoint before, so that a node that
    /// the cluster refuses leaves them as its former release needs them.
    #[must_use]
    pub fn has_image(&self) -> bool {
        self.image.load().is_some()
    }

    /// Closes all logs in parallel, then writes the checkpoints, and the clean shutdown marker of each directory that
    /// needs no recovery: all its logs were opened and closed, or it was not written to since its
    /// last marker. A negative epoch writes no marker, because this process never registered as a
    /// broker.
    pub(crate) async fn close(&self, hosted: Vec<Arc<Partition>>, epoch: BrokerEpoch) {
        if epoch < BrokerEpoch(0) && !self.has_image() {
            return;
        }

        let mut open = self.locations.lock().clone();
        let closings = hosted.into_iter().map(|partition| async move {
            let closed = partition.close().await;
            (partition, closed)
        });
        let mut closings = stream::iter(closings).buffer_unordered(SYNCING_THREADS.get());
        while let Some((partition, closed)) = closings.next().await {
            if closed {
                open.remove(partition.name());
            }
        }
        let handles = self.dirs.clone();
        let closed = blocking::spawn(move || {
            for (dir_index, dir) in handles.iter().enumerate() {
                dir.checkpoint_high_watermarks();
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
        let removals = mem::take(&mut *self.removals.lock());
        for removal in removals {
            let _ended = removal.await;
        }
    }
}

/// Rebuilds the producer state from a log's snapshot and batches.
pub struct ProducerStateReplay {
    pub states: ProducerStates,
    first_local_epoch: protocol::LeaderEpoch,
}

impl ProducerStateReplay {
    pub fn new(config: &storage::LogConfig) -> Self {
        let first_local_epoch = config.first_local_epoch;
        let mut replay = Self { states: ProducerStates::new(), first_local_epoch };
        replay.snapshot(&mut std::iter::empty());
        replay
    }
}

impl Replay for ProducerStateReplay {
    fn snapshot(&mut self, entries: &mut dyn Iterator<Item = ProducerStateEntry>) {
        self.states = ProducerStates::from_snapshot(entries);
        self.states.set_first_local_epoch(self.first_local_epoch);
    }

    fn batch(&mut self, header: &BatchHeader) {
        self.states.replay(header, None);
    }

    fn marker(&mut self, header: &BatchHeader, marker: EndTransactionMarker) -> Option<AbortedTxn> {
        let completed = self.states.replay(header, Some(marker))?;
        partition::index_entry(&self.states, &completed)
    }

    fn state(&self) -> Option<Box<dyn storage::ProducerState>> {
        Some(Box::new(self.states.clone()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::config::Sources;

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
