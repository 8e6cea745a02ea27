//! One log directory: its health, its free space, and the limits on its concurrent work.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use base::{
    config::{BrokerConfig, Share},
    metrics::{Histogram, HistogramSnapshot},
    network::{LargeBatches, MemoryBudget},
    runtime::{
        Shutdown, blocking,
        log::{error, info, warn},
    },
};
use controller::cluster_clock::ClusterClock;
use protocol::{
    BrokerEpoch, DirectoryId, Offset, Timestamp, TopicPartition, limit, variation::Limit,
};
use storage::{
    DeletedFiles, LogDir,
    disk::{Space, SyncObserver},
    trash::{EntryDownload, TrashClass, TrashEntry},
};
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore, SemaphorePermit},
    time::Instant,
};

use super::{
    append_watch::{Append, Appends},
    consumer_reads::ConsumerReads,
    delayed_deletes::DelayedDeletes,
    disk_space::{DiskSpace, DiskSpaceState, Thresholds},
    inode_reserve::{self, InodeLevel},
    journal::JournalTasks,
    latency::DeviceLatency,
    sync_queue::SyncQueue,
    trash::TrashState,
};
use crate::{ReplicaSignals, sync::Mutex};

/// The most concurrent timestamp lookups. Each may hold a decompressed batch in memory.
const TIMESTAMP_LOOKUPS_MAX: Limit = limit!(4, 1..=2);

/// The most concurrent reads ahead of consumers. Each keeps a core busy, which producers may need.
const READS_AHEAD_MAX: usize = 1;

/// The memory for the uncommitted batches that this directory's leaders keep for their followers.
const UNREPLICATED_BYTES_MAX: Limit = limit!(64 << 20, 256..=16_384);

/// How many logs roll at a time, so that a stalled directory cannot fill the blocking pool.
const ROLLS_MAX: Limit = limit!(32, 1..=2);

/// The most concurrent checks of whole segments, and repairs. Each reads at the device's full speed.
const CHECKS_MAX: Limit = limit!(2, 1..=1);
const REPAIRS_MAX: Limit = limit!(4, 1..=2);

/// The most concurrent listings of the trash for clients.
const TRASH_LISTINGS_MAX: usize = 1;

/// The most concurrent scans of entries of the trash. Each reads at the device's full speed.
const TRASH_SCANS_MAX: usize = 1;

/// One log directory with its queue of partitions to sync.
#[derive(Debug)]
pub struct LogDirHandle {
    pub(super) dir: Arc<LogDir>,
    pub(super) id: DirectoryId,
    is_cordoned: AtomicBool,
    has_logged_failure: AtomicBool,
    disk_space: DiskSpace,
    space: Mutex<Option<Space>>,
    pub(super) syncs: SyncQueue,
    pub(super) journal: JournalTasks,
    timestamp_lookups: Arc<Semaphore>,
    /// All directories share these budgets.
    pub(crate) large_batches: LargeBatches,
    pub consumer_reads: ConsumerReads,
    unreplicated_memory: MemoryBudget,
    reads_ahead: Semaphore,
    rolls: Semaphore,
    checks: Semaphore,
    scrubs: Semaphore,
    repairs: Semaphore,
    pub appends: Appends,
    signals: Arc<ReplicaSignals>,
    deletes: DelayedDeletes,
    sync_times: Arc<Histogram>,
    pub(super) latency: Mutex<DeviceLatency>,
    pub trash: TrashState,
    trash_listings: Arc<Semaphore>,
    trash_scans: Arc<Semaphore>,
    /// `ottla.trash.volume.percent.max`.
    trash_percent_max: u64,
    /// Set before any log is opened.
    pub(super) clock: OnceLock<Arc<ClusterClock>>,
}

/// Records the duration of each sync.
#[derive(Debug)]
struct SyncTimer {
    times: Arc<Histogram>,
    /// Whether the records are removed when the process ends, so that a sync has no use.
    is_ephemeral: bool,
}

impl SyncObserver for SyncTimer {
    fn observe(&self, sync: &dyn Fn() -> io::Result<()>) -> io::Result<()> {
        let started = Instant::now();
        let result = if self.is_ephemeral { Ok(()) } else { sync() };
        self.times.record(started.elapsed());
        result
    }
}

impl LogDirHandle {
    pub(super) fn new(
        dir: Arc<LogDir>,
        id: DirectoryId,
        config: &BrokerConfig,
        signals: Arc<ReplicaSignals>,
        large_batches: LargeBatches,
    ) -> Self {
        let sync_times = Arc::<Histogram>::default();
        // The journal has two buffers.
        dir.journal()
            .limit_buffer(config.memory.bytes(Share::Journal) / config.log_dirs.len().max(1) / 2);
        let timer = SyncTimer { times: Arc::clone(&sync_times), is_ephemeral: config.is_ephemeral };
        dir.observe_syncs(Box::new(timer));

        Self {
            dir,
            sync_times,
            latency: Mutex::default(),
            trash: TrashState::default(),
            trash_listings: Arc::new(Semaphore::new(TRASH_LISTINGS_MAX)),
            trash_scans: Arc::new(Semaphore::new(TRASH_SCANS_MAX)),
            trash_percent_max: config.trash_volume_percent_max,
            clock: OnceLock::new(),
            id,
            is_cordoned: AtomicBool::new(false),
            has_logged_failure: AtomicBool::new(false),
            disk_space: DiskSpace::new(config.log_dir_reserve()),
            space: Mutex::default(),
            syncs: SyncQueue::default(),
            timestamp_lookups: Arc::new(Semaphore::new(TIMESTAMP_LOOKUPS_MAX.get())),
            large_batches,
            consumer_reads: ConsumerReads::new(),
            unreplicated_memory: MemoryBudget::new(UNREPLICATED_BYTES_MAX.get().min(
                config.memory.bytes(Share::UnreplicatedBatches) / config.log_dirs.len().max(1),
            )),
            reads_ahead: Semaphore::new(READS_AHEAD_MAX),
            rolls: Semaphore::new(ROLLS_MAX.get()),
            checks: Semaphore::new(CHECKS_MAX.get()),
            scrubs: Semaphore::new(CHECKS_MAX.get()),
            repairs: Semaphore::new(REPAIRS_MAX.get()),
            appends: Appends::default(),
            signals,
            deletes: DelayedDeletes::default(),
            journal: JournalTasks::new(config.log_journal_bytes as u64),
        }
    }

    /// See [`ClusterClock::corrected`].
    pub(crate) fn cluster_time(&self, local: Timestamp) -> Timestamp {
        self.clock.get().map_or(local, |clock| clock.corrected(local))
    }

    /// See [`ClusterClock::corrected_now`].
    pub(crate) fn cluster_now(&self) -> Option<Timestamp> {
        self.clock.get()?.corrected_now()
    }

    /// See [`LogDir::begin_trash_download`].
    pub(crate) fn begin_trash_download(
        &self,
        source: TrashEntry,
    ) -> Result<Option<EntryDownload>, storage::Error> {
        self.dir.begin_trash_download(source)
    }

    pub fn id(&self) -> DirectoryId {
        self.id
    }

    pub fn path(&self) -> &Path {
        self.dir.path()
    }

    pub(super) fn log_path(&self, partition: &TopicPartition) -> PathBuf {
        self.path().join(partition.to_string())
    }

    /// The memory that this directory uses of a share.
    pub fn used_memory(&self, share: Share) -> usize {
        match share {
            Share::UnreplicatedBatches => self.unreplicated_memory.used_bytes(),
            Share::Journal => self.dir.journal().buffer_bytes(),
            _ => 0,
        }
    }

    /// The durations of all syncs of files and directories.
    pub fn sync_times(&self) -> HistogramSnapshot {
        self.sync_times.snapshot()
    }

    pub fn is_offline(&self) -> bool {
        self.dir.failure().is_some()
    }

    /// The reason why the directory is offline.
    pub fn failure(&self) -> Option<&str> {
        self.dir.failure()
    }

    /// Whether the directory takes no new replicas (`cordoned.log.dirs`).
    pub fn is_cordoned(&self) -> bool {
        self.is_cordoned.load(Ordering::Relaxed)
    }

    /// Returns the previous value.
    pub(super) fn set_cordoned(&self, is_cordoned: bool) -> bool {
        self.is_cordoned.swap(is_cordoned, Ordering::Relaxed)
    }

    /// Whether the directory would still accept produce requests with `bytes` more in it.
    pub(crate) fn has_space_for(&self, bytes: u64) -> bool {
        self.disk_space.has_space_for(bytes)
    }

    /// The state of the free space, which determines the writes that are allowed.
    pub fn disk_space_state(&self) -> DiskSpaceState {
        self.disk_space.state()
    }

    /// Subtracts an upcoming append from the free space estimate.
    pub(crate) fn consume_space(&self, bytes: usize) {
        if self.disk_space.consume(bytes) {
            self.trash.request_check();
        }
    }

    /// Like [`Self::consume_space`], and counts the append as in progress until the result is dropped.
    pub(crate) fn begin_append(&self, bytes: usize) -> Append<'_> {
        self.consume_space(bytes);
        self.appends.begin()
    }

    /// The state that the replicas of all directories share.
    pub fn signals(&self) -> &ReplicaSignals {
        &self.signals
    }

    /// Waits for a permit to check a whole segment of this directory.
    pub(crate) async fn check_permit(&self) -> SemaphorePermit<'_> {
        self.checks.acquire().await.expect("the semaphore is never closed")
    }

    /// Waits for a permit to scrub a segment of this directory for a client, at the client's rate.
    pub async fn scrub_permit(&self) -> SemaphorePermit<'_> {
        self.scrubs.acquire().await.expect("the semaphore is never closed")
    }

    /// Waits for a permit to repair a log of this directory.
    pub(crate) async fn repair_permit(&self) -> SemaphorePermit<'_> {
        self.repairs.acquire().await.expect("the semaphore is never closed")
    }

    /// Waits for a permit to look up a timestamp in a log of this directory.
    pub(crate) async fn timestamp_lookup_permit(&self) -> OwnedSemaphorePermit {
        let permit = Arc::clone(&self.timestamp_lookups).acquire_owned().await;
        permit.expect("the semaphore is never closed")
    }

    /// Waits for a permit to read ahead of a consumer, on the blocking pool.
    pub(crate) async fn read_ahead_permit(&self) -> SemaphorePermit<'_> {
        self.reads_ahead.acquire().await.expect("the semaphore is never closed")
    }

    /// The budget for the uncommitted batches that leaders keep in memory.
    pub(crate) fn unreplicated_memory(&self) -> &MemoryBudget {
        &self.unreplicated_memory
    }

    /// Waits for a permit to list the trash for a client.
    pub(super) async fn trash_listing_permit(&self) -> OwnedSemaphorePermit {
        let permit = Arc::clone(&self.trash_listings).acquire_owned().await;
        permit.expect("the semaphore is never closed")
    }

    /// Waits for a permit to scan an entry of the trash.
    pub(super) async fn trash_scan_permit(&self) -> OwnedSemaphorePermit {
        let permit = Arc::clone(&self.trash_scans).acquire_owned().await;
        permit.expect("the semaphore is never closed")
    }

    /// Waits for a permit to roll a log of this directory.
    pub(crate) async fn roll_permit(&self) -> SemaphorePermit<'_> {
        self.rolls.acquire().await.expect("the semaphore is never closed")
    }

    /// Removes the files of deleted segments after a delay.
    pub(crate) async fn delete_later(&self, files: DeletedFiles, delay: Duration) {
        self.deletes.add(files, delay).await;
    }

    /// Removes the files of deleted segments when they are due, and at once while the disk is almost full.
    pub async fn delete_loop(self: Arc<Self>, shutdown: Shutdown) {
        self.deletes.run(&shutdown, || self.disk_space.is_short()).await;
    }

    pub(super) fn has_delayed_deletes(&self) -> bool {
        !self.deletes.is_empty()
    }

    /// The free space that writes need now.
    pub(super) fn thresholds(&self) -> Thresholds {
        self.disk_space.thresholds()
    }

    /// The inodes at the last check.
    pub(super) fn inodes(&self) -> InodeLevel {
        self.disk_space.inodes()
    }

    /// Records how many bytes the trash can give up.
    pub(super) fn set_yielding_bytes(&self, bytes: u64) {
        self.disk_space.set_yielding(bytes);
    }

    /// The file system's total and free space at the last check.
    pub fn space(&self) -> Option<Space> {
        *self.space.lock()
    }

    /// The bytes that fit before produce requests are refused, as of the last check. The trash gives
    /// up its space for them.
    pub fn bytes_until_low(&self) -> Option<u64> {
        self.bytes_above_reserve(self.disk_space.yielding())
    }

    /// Like [`Self::bytes_until_low`], for a use that should evict nothing.
    pub(super) fn spare_bytes(&self) -> Option<u64> {
        self.bytes_above_reserve(0)
    }

    fn bytes_above_reserve(&self, yielding: u64) -> Option<u64> {
        let available = self.space()?.free.saturating_add(yielding);
        let is_normal = self.disk_space_state() == DiskSpaceState::Normal;
        Some(if is_normal { available.saturating_sub(self.disk_space.reserve()) } else { 0 })
    }

    /// Whether the disk has enough free space for compaction. Blocks.
    pub(crate) fn has_space_to_compact(&self) -> bool {
        self.dir
            .space()
            .is_ok_and(|space| self.disk_space.state_for(space.usable()) >= DiskSpaceState::Low)
    }

    /// Like [`Self::has_space_for`], by a new measurement. Blocks.
    pub(crate) fn has_space_to_repair(&self, bytes: u64) -> bool {
        let free = self.dir.space().ok().and_then(|space| space.usable().checked_sub(bytes));
        free.is_some_and(|free| self.disk_space.state_for(free) == DiskSpaceState::Normal)
    }

    /// Whether the volume was too full to keep deleted topics at the last check.
    pub fn evicts_deleted_topics(&self) -> bool {
        self.disk_space.is_short()
            || self.space().is_some_and(|space| space.used_percent() >= self.trash_percent_max)
    }

    /// Measures the free space, and lets the trash yield if the volume is filling up. Logs it if the
    /// directory has failed. Blocks.
    pub fn check_disk_space(&self) {
        let Some(space) = self.measure_space() else { return self.log_failure() };

        let has_deleted_topics = self.trash.total(TrashClass::DeletedTopic).entries > 0;
        let is_over_limit = has_deleted_topics && space.used_percent() >= self.trash_percent_max;
        if is_over_limit || self.disk_space.is_short() {
            self.trash.request_check();
        }
    }

    /// Logs the directory's failure once. The call that has failed may have had no one to report to,
    /// like the latency probe's.
    fn log_failure(&self) {
        let Some(cause) = self.failure() else { return };
        if !self.has_logged_failure.swap(true, Ordering::Relaxed) {
            error!(
                path = %self.path().display(),
                cause,
                "log directory failed: its replicas are offline; repair the disk, and restart the broker"
            );
        }
    }

    /// Measures the free space, and logs a change of its state. Blocks.
    pub(super) fn measure_space(&self) -> Option<Space> {
        let space = self.dir.space().ok()?;
        *self.space.lock() = Some(space).filter(|it| it.is_known());
        let free = space.free;
        let path = self.path().display();

        let inodes = self.dir.inodes();
        let reserved = inodes.filter(|_| self.disk_space.reserve() > 0);
        self.dir.keep_inodes_free(reserved.map_or(0, inode_reserve::floor));
        self.disk_space.set_inodes(inodes);

        let of_bytes = self.disk_space.state_of_bytes(space.usable());
        match self.disk_space.update(space) {
            Some(DiskSpaceState::Normal) => {
                info!(%path, free, "log directory has free space again: accepting produce requests")
            }
            Some(state) if state < of_bytes => warn!(
                %path,
                free_inodes = self.inodes().free,
                refuses_replication = state == DiskSpaceState::Full,
                "log directory is running out of inodes: refusing produce requests; \
                 remove files or enlarge the volume (see df -i)"
            ),
            Some(DiskSpaceState::Low) => warn!(
                %path,
                free,
                reserve = self.disk_space.reserve(),
                "log directory almost full: refusing produce requests \
                 (ottla.log.dir.free.bytes.min)"
            ),
            Some(DiskSpaceState::Full) => {
                warn!(%path, free, "log directory full: refusing all appends, including replication")
            }
            None => {}
        }
        self.update_journal_limit();
        Some(space)
    }

    /// Checkpoints on the blocking pool.
    pub(super) async fn checkpoint_on_pool(self: &Arc<Self>) {
        let dir = Arc::clone(self);
        let done = blocking::spawn(move || dir.checkpoint()).await;
        done.expect("a checkpoint does not panic");
    }

    /// Makes the directory entries of new logs durable. A failure takes the directory offline.
    /// Blocks.
    pub(super) fn sync_entries(&self) {
        if let Err(error) = self.dir.sync_entries() {
            error!(error = %error, "failed to sync the log directory after creating logs");
        }
    }

    /// Writes recovery points and log start offsets. Blocks.
    pub fn checkpoint(&self) {
        if let Err(error) = self.dir.checkpoint() {
            error!(
                error = %error,
                "failed to write the recovery point and log start offset checkpoints"
            );
        }
    }

    /// The checkpointed high watermark, which is the lowest that it can be after a crash. Blocks.
    pub(crate) fn durable_high_watermark(&self, partition: &TopicPartition) -> Offset {
        self.dir.durable_high_watermark(partition).unwrap_or_default()
    }

    /// Sets a partition's high watermark for the next checkpoint.
    pub(crate) fn set_high_watermark(&self, partition: &TopicPartition, offset: Offset) {
        self.dir.set_high_watermark(partition, offset);
    }

    /// Writes the high watermark checkpoint. Blocks.
    pub fn checkpoint_high_watermarks(&self) {
        if let Err(error) = self.dir.checkpoint_high_watermarks() {
            error!(error = %error, "failed to write the high watermark checkpoint");
        }
    }

    /// Whether the clean shutdown marker exists, which means that nothing was written since.
    pub(crate) fn is_marked_clean(&self) -> bool {
        self.dir.is_marked_clean()
    }

    /// Removes the clean shutdown marker, before the first write. Blocks.
    pub(super) fn begin_writing(&self) -> Result<(), storage::Error> {
        self.dir.begin_writing()
    }

    /// Writes the clean shutdown marker. All logs must be closed. Blocks.
    pub(crate) fn close(&self, epoch: BrokerEpoch) -> Result<(), storage::Error> {
        self.dir.close(epoch)
    }
}
