//! Carries out the moves between log directories. Kafka's `ReplicaAlterLogDirsManager`.
//!
//! A move copies the log into a future directory, switches to the copy, and reports the new
//! directory to the controller. The former log is removed only once the metadata shows the new
//! directory: until then it is the only sign, in the directory that the controller knows, that the
//! replica was not lost.

use std::{sync::Arc, time::Duration};

use base::{
    cluster::ClusterView,
    runtime::TokenBucket,
    runtime::{
        Shutdown, blocking,
        log::{error, info, warn},
    },
};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use protocol::{TopicPartition, limit, sync::Mutex, variation::Limit};
use storage::{LogCopy, MoveDir, MoveRole};
use tokio::{
    sync::Semaphore,
    time::{Instant, sleep, timeout},
};

use super::{
    LogManager, SYNCING_THREADS,
    copy_throttle::{self, RATE_KEY, step_bytes},
    move_requests::{MoveRefusal, check_target},
    moves::Move,
};
use crate::{
    Key, Partitions, ReplicaManager,
    directory_assignments::DirectoryAssignments,
    partition::{Partition, Switch},
};

/// The broker key that sets how many logs are copied at a time.
const THREADS_KEY: &str = "num.replica.alter.log.dirs.threads";

/// The most copied bytes that may be unsynced.
const UNSYNCED_BYTES_MAX: Limit<u64> = limit!(16 << 20, 512..=16_384);

/// How many steps in a row may find that a job has changed the log's files. More mean that a file
/// is really missing or damaged.
const STEP_CONFLICTS_MAX: u32 = 10;

/// How often a wait for the controller checks that the replica is still online.
const ONLINE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Why a move ended without its switch.
#[derive(Debug, thiserror::Error)]
enum Dropped {
    #[error("it was cancelled")]
    Interrupted,
    #[error("{}", .0.reason())]
    Refused(MoveRefusal),
    #[error(transparent)]
    Storage(#[from] storage::Error),
    #[error("the copy panicked")]
    Panicked,
}

const REPLICA_OFFLINE: Dropped = Dropped::Refused(MoveRefusal::ReplicaOffline);

pub(crate) struct LogMover {
    log_dirs: Arc<LogManager>,
    partitions: Arc<Partitions>,
    cluster: Arc<ClusterView>,
    assignments: Arc<DirectoryAssignments>,
    shutdown: Shutdown,
    /// Held from a copy's first step to its switch, so that few logs take space twice.
    copies: Semaphore,
    /// Held while a directory is created or removed, so that many requests cannot fill the pool.
    directory_jobs: Semaphore,
    throttle: Mutex<TokenBucket>,
}

impl LogMover {
    pub(crate) fn new(replicas: &ReplicaManager, shutdown: &Shutdown) -> Self {
        let threads = replicas.config.static_overrides.get(THREADS_KEY);
        let threads = threads.and_then(|threads| threads.trim().parse::<u16>().ok());
        let copies = threads.map_or_else(|| replicas.log_dirs.dirs.len(), usize::from);
        Self {
            log_dirs: Arc::clone(&replicas.log_dirs),
            partitions: Arc::clone(&replicas.partitions),
            cluster: Arc::clone(&replicas.cluster),
            assignments: Arc::clone(&replicas.directory_assignments),
            shutdown: shutdown.clone(),
            copies: Semaphore::new(copies.max(1)),
            directory_jobs: Semaphore::new(SYNCING_THREADS.get()),
            throttle: Mutex::new(TokenBucket::default()),
        }
    }

    /// Runs until the shutdown, and then until every switch has ended. The future directories stay,
    /// so that the next start resumes their moves.
    pub(crate) async fn run(self) {
        tokio::select! {
            biased;
            () = self.shutdown.requested() => return,
            () = self.cluster.metadata.wait_beyond(-1) => {}
        }
        self.resume_interrupted().await;
        let mut running = FuturesUnordered::new();
        loop {
            tokio::select! {
                biased;
                () = self.shutdown.requested() => break,
                keys = self.log_dirs.moves.take_unstarted() => {
                    running.extend(keys.into_iter().map(|key| Box::pin(self.follow_requests(key))));
                }
                Some(()) = running.next() => {}
            }
        }
        while running.next().await.is_some() {}
    }

    /// Takes over the directories that the previous process has left.
    async fn resume_interrupted(&self) {
        let (image, moves) = (self.cluster.metadata.owned_image(), &self.log_dirs.moves);
        let mut unknown = Vec::new();
        for dir in &self.log_dirs.interrupted {
            let key = dir.key();
            let Some(topic) = image.topics().by_id(key.0) else {
                unknown.push(dir.clone());
                continue;
            };
            let name = TopicPartition { topic: topic.name.clone(), partition: key.1 };
            let mut dirs = self.log_dirs.dirs.iter();
            let index = dirs.position(|handle| Arc::ptr_eq(&handle.dir, dir.log_dir()));
            if moves.get(key).is_none_or(|known| known.target.is_none()) {
                moves.set(key, &name, index.filter(|_| dir.role() == MoveRole::Future));
            }
        }
        self.remove(unknown).await;
    }

    /// Follows the requests for one partition, until none is left.
    async fn follow_requests(&self, key: Key) {
        while let Some(request) = self.log_dirs.moves.get(key) {
            let futures = self.directories(key, &request, MoveRole::Future);
            let others = futures.enumerate().filter(|(index, _)| request.target != Some(*index));
            self.remove(others.map(|(_, dir)| dir).collect()).await;
            if self.unless_interrupted(&request, self.is_source_obsolete(key)).await == Some(true) {
                self.remove(self.directories(key, &request, MoveRole::Source).collect()).await;
            }
            if let Some(target) = request.target {
                self.move_and_log(key, &request, target).await;
            }
            if self.shutdown.is_requested() || self.log_dirs.moves.finish(key, &request) {
                return;
            }
        }
    }

    /// Waits until the metadata has the replica's directory, or the replica is deleted. False if the
    /// replica is offline: its former log is then kept for the next start.
    async fn is_source_obsolete(&self, key: Key) -> bool {
        let metadata = &self.cluster.metadata;
        loop {
            let index = metadata.index();
            let Some(partition) = self.hosted(key) else {
                return !self.partitions.missing().contains_key(&key);
            };
            if self.assigned_directory(key) == Some(partition.log_dir().id()) {
                return true;
            }
            if !partition.is_online() {
                return false;
            }
            let _elapsed = timeout(ONLINE_CHECK_INTERVAL, metadata.wait_beyond(index)).await;
        }
    }

    async fn move_and_log(&self, key: Key, request: &Move, target: usize) {
        let Some(partition) = self.hosted(key) else { return };
        let (from, to) = (Arc::clone(partition.log_dir()), &self.log_dirs.dirs[target]);
        if Arc::ptr_eq(&from, to) || self.is_interrupted(request) {
            return;
        }
        let (name, from, to) = (&request.name, from.path().display(), to.path().display());
        info!(partition = %name, %from, %to, "moving the log to another log directory");
        let moved = Box::pin(self.move_log(&partition, request, target)).await;
        partition.state().replica.set_moving(false);
        match moved {
            Ok(pause) => {
                let pause_ms = u64::try_from(pause.as_millis()).unwrap_or(u64::MAX);
                info!(partition = %name, %from, %to, pause_ms, "log moved");
            }
            Err(_) if self.shutdown.is_requested() => {}
            Err(_) if request.replaced.is_requested() => {
                info!(partition = %name, %from, %to, "log move cancelled");
            }
            Err(reason) => warn!(partition = %name, %from, %to, %reason, "log move dropped"),
        }
    }

    /// Copies the log and switches to the copy. Returns how long appends had to wait.
    async fn move_log(
        &self,
        partition: &Arc<Partition>,
        request: &Move,
        target: usize,
    ) -> Result<Duration, Dropped> {
        let (key, handle) = (partition.key(), &self.log_dirs.dirs[target]);
        self.check(partition, target, 0)?;
        let mut copy = {
            let _job = self.directory_jobs.acquire().await;
            let (dir, name) = (Arc::clone(&handle.dir), request.name.clone());
            on_pool(move || LogCopy::create(&dir, &name, key.0)).await??
        };
        let permit = self.unless_interrupted(request, self.copies.acquire()).await;
        let _permit = permit.ok_or(Dropped::Interrupted)?;
        partition.state().replica.set_moving(true);
        let mut conflicts = 0;
        loop {
            let bytes_max = self.wait_for_throttle(partition, request, target).await?;
            let (source, end) = partition.copy_source().ok_or(REPLICA_OFFLINE)?;
            let progress = copy.progress(&source);
            let copied_end = end.plus(-i64::try_from(progress.offset_lag).unwrap_or(end.0));
            self.log_dirs.moves.report(key, request, progress.copied_bytes, copied_end);
            // The copy gives way before the target has to refuse produce requests.
            self.check(partition, target, progress.remaining_bytes.min(bytes_max))?;
            let is_caught_up = progress.is_within(bytes_max);
            if is_caught_up && copy.unsynced_bytes() <= bytes_max {
                // Until the controller has the new directory, a failure of the old one would take
                // the replica offline. So the switch waits for a controller.
                let session = self.log_dirs.config.broker_session_timeout;
                if !self.cluster.active_controller.is_caught_up_within(session) {
                    self.unless_interrupted(request, sleep(ONLINE_CHECK_INTERVAL)).await;
                    continue;
                }
                let relocate =
                    || self.log_dirs.locations.lock().insert(request.name.clone(), target);
                match partition.switch_log_dir(copy, target, bytes_max, relocate).await {
                    Switch::Done { pause } => {
                        self.throttle.lock().spend(progress.remaining_bytes as f64);
                        self.assignments.maybe_report(partition, self.assigned_directory(key));
                        return Ok(pause);
                    }
                    Switch::Behind(behind) => copy = behind,
                    Switch::Failed(error) => return Err(error.into()),
                    Switch::Offline => return Err(REPLICA_OFFLINE),
                }
                continue;
            }
            let must_sync = is_caught_up || copy.unsynced_bytes() >= UNSYNCED_BYTES_MAX.get();
            let step = move || match must_sync {
                true => (copy.sync().map(|()| 0), copy),
                false => (copy.step(&source, bytes_max), copy),
            };
            let result;
            (result, copy) = on_pool(step).await?;
            match result {
                Ok(bytes) => {
                    conflicts = 0;
                    self.throttle.lock().spend(bytes as f64);
                    handle.consume_space(usize::try_from(bytes).unwrap_or(usize::MAX));
                }
                Err(error) if is_conflict(&error) && conflicts < STEP_CONFLICTS_MAX => {
                    conflicts += 1;
                    partition.wait_for_maintenance().await;
                }
                Err(error) => return Err(error.into()),
            }
        }
    }

    /// Waits until the next step may run, and returns its size.
    async fn wait_for_throttle(
        &self,
        partition: &Partition,
        request: &Move,
        target: usize,
    ) -> Result<u64, Dropped> {
        loop {
            if self.is_interrupted(request) {
                return Err(Dropped::Interrupted);
            }
            self.check(partition, target, 0)?;
            let rate = self.rate();
            let delay = copy_throttle::delay(&mut self.throttle.lock(), rate, Instant::now());
            let Some(delay) = delay else { return Ok(step_bytes(rate)) };
            self.unless_interrupted(request, sleep(delay)).await;
        }
    }

    /// Checks that a move may go on, and write `bytes` more.
    fn check(&self, partition: &Partition, target: usize, bytes: u64) -> Result<(), Dropped> {
        if !partition.is_online() {
            return Err(REPLICA_OFFLINE);
        }
        check_target(&self.log_dirs.dirs[target], bytes).map_err(Dropped::Refused)
    }

    /// The dynamic rate, or else the static one.
    fn rate(&self) -> u64 {
        let (image, config) = (self.cluster.metadata.image(), &self.log_dirs.config);
        let dynamic = image.configs().broker_value(config.node_id, RATE_KEY);
        let value = dynamic.or_else(|| config.static_overrides.get(RATE_KEY).map(String::as_str));
        value.and_then(|value| value.trim().parse().ok()).unwrap_or(u64::MAX)
    }

    /// The directory of that role that the partition would have in each log directory.
    fn directories(
        &self,
        key: Key,
        request: &Move,
        role: MoveRole,
    ) -> impl Iterator<Item = MoveDir> + use<> {
        let dirs = self.log_dirs.dirs.iter();
        let dirs = dirs.map(|handle| MoveDir::new(&handle.dir, role, &request.name, key.0));
        dirs.collect::<Vec<_>>().into_iter()
    }

    /// Removes those of the directories that exist. The next start finds any that remain.
    async fn remove(&self, dirs: Vec<MoveDir>) {
        for dir in dirs.into_iter().filter(|dir| dir.log_dir().failure().is_none()) {
            let _job = self.directory_jobs.acquire().await;
            if self.shutdown.is_requested() {
                return;
            }
            if let Ok(Err(error)) = on_pool(move || dir.remove()).await {
                error!(%error, "failed to remove a directory that a log move has left");
            }
        }
    }

    fn is_interrupted(&self, request: &Move) -> bool {
        self.shutdown.is_requested() || request.replaced.is_requested()
    }

    async fn unless_interrupted<T>(
        &self,
        request: &Move,
        wait: impl Future<Output = T>,
    ) -> Option<T> {
        tokio::select! {
            biased;
            () = self.shutdown.requested() => None,
            () = request.replaced.requested() => None,
            value = wait => Some(value),
        }
    }

    fn hosted(&self, key: Key) -> Option<Arc<Partition>> {
        self.partitions.hosted.load().get(&key).cloned()
    }

    fn assigned_directory(&self, (topic_id, index): Key) -> Option<protocol::DirectoryId> {
        let image = self.cluster.metadata.image();
        image.topics().by_id(topic_id)?.partition(index)?.directory(self.cluster.node_id)
    }
}

/// Whether a step may have failed only because a job of the log changed a file meanwhile.
fn is_conflict(error: &storage::Error) -> bool {
    error.is_not_found() || matches!(error, storage::Error::Corrupt { .. })
}

async fn on_pool<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Dropped> {
    blocking::spawn(work).await.map_err(|_| Dropped::Panicked)
}
