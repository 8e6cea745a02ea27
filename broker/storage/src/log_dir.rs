//! One of a broker's `log.dirs`: its lock, checkpoints, partition directories and offline state.
//!
//! A log directory fails as a whole. After a failed sync, or an I/O error other than a lack of
//! space or file descriptors or an unreadable block,
//! it serves no more reads or writes ([`Error::LogDirOffline`]). After a
//! failed sync, the page cache may differ from what a restart finds on the device.

mod arrival_bound;
mod bad_blocks;
mod before_checksums;
mod bulk_creation;
pub(crate) mod checkpoint;
mod latency_probe;
mod moves;
mod stopped;

use std::{
    collections::BTreeSet,
    fmt,
    io::{self, ErrorKind},
    path::{Path, PathBuf},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, Ordering},
    },
};

use arrival_bound::ArrivalBound;
pub(crate) use bad_blocks::BLOCK_BYTES;
use checkpoint::Checkpoint;
pub(crate) use moves::CheckpointedOffsets;
pub use moves::{FoundLogs, MoveDir, MoveRole};
use protocol::{
    BrokerEpoch, Offset, PartitionIndex, Timestamp, TopicId, TopicName, TopicPartition, Uuid, bug,
    sync::Mutex,
};
pub use stopped::{StoppedLog, StoppedLogDir};

use crate::{
    Error, Journal, Log, LogConfig, MetaProperties, Replay, clean_shutdown,
    disk::{
        Disk, File, Inodes, Lock, Space, SyncObserver, TEMPORARY_SUFFIX,
        inode_floor::InodeFloor,
        observed::{ObservedDisk, ObserverSlot},
        read_file, replace_file,
    },
    error::{is_resource_exhausted, lacks_descriptors},
    meta_properties,
    no_wait::assert_may_wait,
    partition_metadata,
    trash::TrashIndex,
};

pub(crate) const LOCK: &str = ".lock";
pub(crate) const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";
pub(crate) const LOG_START_OFFSETS: &str = "log-start-offset-checkpoint";
pub(crate) const HIGH_WATERMARKS: &str = "replication-offset-checkpoint";
pub(crate) const CLEANER_OFFSETS: &str = "cleaner-offset-checkpoint";

/// The suffix of a partition directory that is being deleted.
pub(crate) const DELETED: &str = "-delete";
/// The maximum length of a directory name.
const NAME_LEN_MAX: usize = 255;
/// The metadata log of an Apache Kafka controller that shares the directory. It is ignored.
const CLUSTER_METADATA: &str = "__cluster_metadata";
/// The failure of a directory that has disappeared.
const VANISHED: &str = "meta.properties has disappeared; check that the disk is mounted";
/// The failure of a directory whose path leads to another one.
const REPLACED: &str = "another directory has taken its place; check which disk is mounted";

/// An open, locked log directory. It is shared by its logs, and synchronizes internally.
pub struct LogDir {
    disk: Arc<dyn Disk>,
    sync_observer: ObserverSlot,
    inode_floor: Arc<InodeFloor>,
    path: PathBuf,
    lock: Box<dyn Lock>,
    meta_properties: Option<MetaProperties>,
    previous_broker_epoch: Option<BrokerEpoch>,
    /// Whether the clean-shutdown marker exists. The mutex serializes its removal.
    marked_clean: (AtomicBool, Mutex<()>),
    recovery_points: Checkpoint,
    log_start_offsets: Checkpoint,
    high_watermarks: Checkpoint,
    cleaner_offsets: Checkpoint,
    checkpoint_errors: Vec<Error>,
    /// See [`before_checksums`].
    predates_checksums: bool,
    is_checksums_marker_current: Mutex<bool>,
    journal: Journal,
    trash: TrashIndex,
    arrival_bound: ArrivalBound,
    /// The files and block numbers at which reads have failed.
    bad_blocks: Mutex<BTreeSet<(PathBuf, u64)>>,
    failure: OnceLock<String>,
}

impl LogDir {
    /// Opens a log directory, creating it if necessary, and locks it against other processes.
    /// Removes the leftovers of interrupted deletions.
    ///
    /// # Errors
    /// [`Error::Locked`], [`Error::Malformed`] for `meta.properties` or a journal of a later
    /// version, [`Error::Io`].
    pub fn open(disk: Arc<dyn Disk>, path: &Path) -> Result<Arc<Self>, Error> {
        let io_error = |path: &Path, source| Error::Io { path: path.to_owned(), source };
        create_dir(&*disk, path).map_err(|error| io_error(path, error))?;
        let lock = disk.lock(&path.join(LOCK)).map_err(|error| match error.kind() {
            ErrorKind::WouldBlock => Error::Locked { path: path.to_owned() },
            _ => io_error(path, error),
        })?;
        let meta_properties = MetaProperties::read(&*disk, path)?;

        let marker = path.join(clean_shutdown::FILE_NAME);
        let marker = read_file(&*disk, &marker).map_err(|error| io_error(&marker, error))?;
        let previous_broker_epoch = marker.as_deref().map(clean_shutdown::parse);

        let mut checkpoint_errors = Vec::new();
        let mut checkpoint = |name| -> Result<Checkpoint, Error> {
            // A log can confirm its start offset by its leader epochs, unless a build without copies has crashed.
            let needs_copy = name == LOG_START_OFFSETS
                && (marker.is_some() || Checkpoint::has_copy(&*disk, &path.join(HIGH_WATERMARKS)));
            let (checkpoint, damaged) = Checkpoint::open(&*disk, path.join(name), needs_copy)?;
            checkpoint_errors.extend(damaged);
            Ok(checkpoint)
        };
        let recovery_points = checkpoint(RECOVERY_POINTS)?;
        let predates_checksums = before_checksums::detect(&*disk, path, &recovery_points);

        let journal = match marker {
            Some(_) => Journal::default(),
            None => Journal::recover(&*disk, path)?,
        };
        let sync_observer = ObserverSlot::default();
        let inode_floor = Arc::new(InodeFloor::new(path));
        let dir = Self {
            recovery_points,
            log_start_offsets: checkpoint(LOG_START_OFFSETS)?,
            high_watermarks: checkpoint(HIGH_WATERMARKS)?,
            cleaner_offsets: checkpoint(CLEANER_OFFSETS)?,
            path: path.to_owned(),
            lock,
            meta_properties,
            previous_broker_epoch,
            marked_clean: (AtomicBool::new(marker.is_some()), Mutex::new(())),
            checkpoint_errors,
            predates_checksums,
            is_checksums_marker_current: Mutex::default(),
            journal,
            trash: TrashIndex::default(),
            arrival_bound: ArrivalBound::read(&*disk, path),
            bad_blocks: Mutex::default(),
            failure: OnceLock::new(),
            disk: Arc::new(ObservedDisk {
                inner: disk,
                observer: sync_observer.clone(),
                inode_floor: Arc::clone(&inode_floor),
            }),
            sync_observer,
            inode_floor,
        };
        if !dir.was_closed_cleanly() {
            // The previous process's renames may not be durable. Recovery must not act on a
            // checkpoint that a power loss could revert, and a deleted log must not reappear with
            // some of its files missing.
            dir.check_sync(path, dir.disk.sync_dir(path))?;
        }
        // An unformatted directory may hold unrelated files, so remove nothing from it.
        if dir.meta_properties.is_some() {
            dir.remove_leftovers()?;
        }
        Ok(Arc::new(dir))
    }

    /// Passes every later sync of a file or directory in this log directory through `observer`.
    /// Only the first call has an effect.
    pub fn observe_syncs(&self, observer: Box<dyn SyncObserver>) {
        self.sync_observer.set(observer);
    }

    fn remove_leftovers(&self) -> Result<(), Error> {
        for entry in self.check(&self.path, self.disk.list(&self.path))? {
            let path = self.path.join(&entry.name);
            if entry.is_dir && entry.name.ends_with(DELETED) {
                self.check(&path, self.disk.remove_dir_all(&path))?;
            } else if !entry.is_dir && entry.name.ends_with(TEMPORARY_SUFFIX) {
                self.check(&path, self.disk.remove_file(&path))?;
            }
        }
        self.remove_trash_leftovers()
    }

    /// The directory's path.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The journal that the logs share.
    #[must_use]
    pub fn journal(&self) -> &Journal {
        &self.journal
    }

    pub(crate) fn trash(&self) -> &TrashIndex {
        &self.trash
    }

    /// The content of `meta.properties` when the directory was opened.
    #[must_use]
    pub fn meta_properties(&self) -> Option<&MetaProperties> {
        self.meta_properties.as_ref()
    }

    /// The broker epoch in the clean-shutdown marker; `None` after an unclean shutdown.
    #[must_use]
    pub fn previous_broker_epoch(&self) -> Option<BrokerEpoch> {
        self.previous_broker_epoch
    }

    /// The parse errors of damaged checkpoints, for the caller to log. Those checkpoints are
    /// treated as empty.
    #[must_use]
    pub fn checkpoint_errors(&self) -> &[Error] {
        &self.checkpoint_errors
    }

    /// The partitions that have a log in this directory, sorted by directory name.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn partitions(&self) -> Result<Vec<TopicPartition>, Error> {
        self.ensure_online()?;
        let entries = self.check(&self.path, self.disk.list(&self.path))?;
        let directories = entries.iter().filter(|entry| entry.is_dir);
        Ok(directories.filter_map(|entry| parse_log_name(&entry.name)).collect())
    }

    /// Whether the partition's directory exists.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn has_log(&self, partition: &TopicPartition) -> Result<bool, Error> {
        self.ensure_online()?;
        let path = self.log_path(partition);
        self.check(&path, self.disk.exists(&path))
    }

    /// Creates the directory of a new log, durably. Segment files are created with the first
    /// append.
    ///
    /// # Errors
    /// [`Error::Io`], also if the directory already exists; [`Error::LogDirOffline`].
    pub fn create_log(
        self: &Arc<Self>,
        partition: &TopicPartition,
        topic_id: Option<TopicId>,
        config: LogConfig,
        now: Timestamp,
    ) -> Result<Log, Error> {
        let log = self.create_log_unsynced(partition, topic_id, config, now)?;
        self.sync_entries()?;
        Ok(log)
    }

    /// Like [`LogDir::create_log`], so that many logs can share one [`LogDir::sync_entries`].
    /// Nothing may be appended before that call: records could be reported durable while their
    /// directory is not.
    ///
    /// # Errors
    /// As [`LogDir::create_log`].
    pub fn create_log_unsynced(
        self: &Arc<Self>,
        partition: &TopicPartition,
        topic_id: Option<TopicId>,
        config: LogConfig,
        now: Timestamp,
    ) -> Result<Log, Error> {
        self.before_write()?;
        let path = self.log_path(partition);
        self.ensure_no_log(partition)?;
        // Remove the checkpoint entries of an earlier log with the same name.
        for checkpoint in self.checkpoints() {
            self.check(checkpoint.path(), checkpoint.remove(&*self.disk, partition))?;
        }
        self.check(&path, self.disk.create_dir_all(&path))?;
        if let Some(topic_id) = topic_id
            && let Err(error) = self.write_partition_metadata(&path, topic_id)
        {
            // The disk is probably full. Remove the incomplete directory so that a retry can
            // succeed, and report the original error.
            let _ = self.disk.remove_dir_all(&path);
            return Err(error);
        }
        Ok(Log::empty(self, partition.clone(), path, topic_id, config, Offset(0), now))
    }

    /// Syncs the log directory, which makes newly created logs durable.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`]. After a failed sync the directory is offline.
    pub fn sync_entries(&self) -> Result<(), Error> {
        self.ensure_online()?;
        self.check_sync(&self.path, self.disk.sync_dir(&self.path))
    }

    /// Whether [`LogDir::sync_file_system`] reaches the device.
    #[must_use]
    pub fn can_sync_file_system(&self) -> bool {
        self.disk.can_sync_file_system(&self.path)
    }

    /// Syncs the whole file system, and advances no recovery point. Blocks.
    ///
    /// # Errors
    /// [`Error::Io`]. It may be another program's, so it does not take the directory offline. A sync of
    /// the failed file itself still reports it.
    pub fn sync_file_system(&self) -> Result<(), Error> {
        let synced = self.disk.sync_file_system(&self.path);
        synced.map_err(|source| Error::Io { path: self.path.clone(), source })
    }

    /// Opens a log, and recovers it unless the directory was shut down cleanly. The recovered log
    /// is durable. Logs are independent, so many can be opened in parallel.
    ///
    /// `topic_id` is the result of [`LogDir::topic_id`], which the caller checks before recovery
    /// modifies the log. `replay` receives the producer state: the newest snapshot, then the later
    /// batches.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`]. Damage is no error: see [`Log::holes`] and
    /// [`Log::lost_tail`].
    pub fn open_log(
        self: &Arc<Self>,
        partition: &TopicPartition,
        topic_id: Option<TopicId>,
        config: LogConfig,
        now: Timestamp,
        replay: &mut dyn Replay,
    ) -> Result<Log, Error> {
        let mut log = self.open_log_unsynced(partition, topic_id, config, now, replay)?;
        log.make_recovered_durable()?;
        Ok(log)
    }

    /// Like [`LogDir::open_log`], but an intact log is opened without a sync. It keeps its recovery
    /// point until the caller syncs it: see [`Log::needs_recovery_sync`].
    ///
    /// # Errors
    /// As [`LogDir::open_log`].
    pub fn open_log_unsynced(
        self: &Arc<Self>,
        partition: &TopicPartition,
        topic_id: Option<TopicId>,
        config: LogConfig,
        now: Timestamp,
        replay: &mut dyn Replay,
    ) -> Result<Log, Error> {
        self.ensure_online()?;
        Log::open(self, partition.clone(), topic_id, config, now, replay)
    }

    /// Renames a log's directory with the `-delete` suffix, durably. `unique` distinguishes it from
    /// other deleted logs of the partition. The log must not be written afterwards.
    ///
    /// This skips the trash, so it is only for records that are safe elsewhere, or were purged.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn delete_log(
        self: &Arc<Self>,
        partition: &TopicPartition,
        unique: Uuid,
    ) -> Result<Removal, Error> {
        let to = self.path.join(unique_name(partition, unique, DELETED));
        let from = self.log_path(partition);
        self.before_write()?;
        self.check(&from, self.disk.rename(&from, &to))?;
        self.forget_renamed_log(partition)?;
        Ok(Removal { dir: Arc::clone(self), path: to })
    }

    /// The topic id in the partition's `partition.metadata`; `None` for a log written by an older
    /// Kafka.
    ///
    /// # Errors
    /// [`Error::Malformed`], [`Error::Io`], [`Error::LogDirOffline`].
    pub fn topic_id(&self, partition: &TopicPartition) -> Result<Option<TopicId>, Error> {
        self.ensure_online()?;
        let path = self.log_path(partition).join(partition_metadata::FILE_NAME);
        let exists = self.check(&path, self.disk().exists(&path))?;
        exists.then(|| partition_metadata::parse(&path, &self.read_derived(&path)?)).transpose()
    }

    /// Rewrites a damaged `partition.metadata`, if the log's checksums show that it had `topic_id`.
    /// Returns whether they do.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn restore_topic_id(
        &self,
        partition: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<bool, Error> {
        let path = self.log_path(partition);
        if crate::checksums::Checksums::read(self, &path)?.is_none_or(|it| it.topic_id != topic_id)
        {
            return Ok(false);
        }
        self.before_write()?;
        self.write_partition_metadata(&path, topic_id).map(|()| true)
    }

    /// The end of a log that the checkpoints of a clean shutdown list, although it has no directory.
    #[must_use]
    pub fn end_of_missing_log(&self, partition: &TopicPartition) -> Option<Offset> {
        self.recovery_point(partition).filter(|end| self.was_closed_cleanly() && *end > Offset(0))
    }

    /// Makes the rename of a log's directory durable, and drops its checkpoint entries.
    pub(crate) fn forget_renamed_log(&self, partition: &TopicPartition) -> Result<(), Error> {
        self.sync_renamed_logs()?;
        // In memory only: `create_log_unsynced` rewrites the files before the name is reused.
        self.forget_log(partition);
        Ok(())
    }

    /// Makes the renames of logs' directories durable.
    pub(crate) fn sync_renamed_logs(&self) -> Result<(), Error> {
        match self.disk.sync_dir(&self.path) {
            // Skipping the sync is safe. A log that reappears after a power loss is detected as
            // stray, and creating a new log with this name syncs this rename too.
            Err(error) if lacks_descriptors(&error) => Ok(()),
            synced => self.check_sync(&self.path, synced),
        }
    }

    fn checkpoints(&self) -> [&Checkpoint; 4] {
        let Self { recovery_points, log_start_offsets, high_watermarks, cleaner_offsets, .. } =
            self;
        [recovery_points, log_start_offsets, high_watermarks, cleaner_offsets]
    }

    /// The partition's latest recorded high watermark, which may not be checkpointed yet.
    #[must_use]
    pub fn high_watermark(&self, partition: &TopicPartition) -> Option<Offset> {
        self.high_watermarks.get(partition)
    }

    /// The partition's checkpointed high watermark, which survives any crash. Blocks.
    #[must_use]
    pub fn durable_high_watermark(&self, partition: &TopicPartition) -> Option<Offset> {
        self.high_watermarks.written(partition)
    }

    /// Records a partition's high watermark for the next checkpoint. Deleting the log drops the
    /// entry.
    pub fn set_high_watermark(&self, partition: &TopicPartition, offset: Offset) {
        self.high_watermarks.set(partition, offset);
    }

    /// Lowers the checkpointed high watermark to a log's new end offset. See [`Checkpoint::lower`].
    pub(crate) fn lower_high_watermark(
        &self,
        partition: &TopicPartition,
        offset: Offset,
    ) -> Result<(), Error> {
        let checkpoint = &self.high_watermarks;
        self.check(checkpoint.path(), checkpoint.lower(&*self.disk, partition, offset))
    }

    /// Writes the high watermark checkpoint if it has changed.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn checkpoint_high_watermarks(&self) -> Result<(), Error> {
        self.ensure_present()?;
        self.update_checksums_marker()?;

        let checkpoint = &self.high_watermarks;
        self.check(checkpoint.path(), checkpoint.write(&*self.disk))
    }

    /// Writes the checkpoints of recovery points, log start offsets and cleaner offsets that have
    /// changed. Call it periodically: recovery scans everything above the checkpointed recovery
    /// point.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn checkpoint(&self) -> Result<(), Error> {
        self.ensure_present()?;
        self.update_checksums_marker()?;

        for checkpoint in [&self.recovery_points, &self.log_start_offsets, &self.cleaner_offsets] {
            self.check(checkpoint.path(), checkpoint.write(&*self.disk))?;
        }
        Ok(())
    }

    /// Removes the journal, and writes the checkpoints and the clean-shutdown marker. Call it after
    /// closing every log; nothing may be written afterwards.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn close(&self, broker_epoch: BrokerEpoch) -> Result<(), Error> {
        self.remove_drained_journal()?;
        self.checkpoint()?;
        let path = self.path.join(clean_shutdown::FILE_NAME);
        let text = clean_shutdown::format(broker_epoch);
        self.check(&path, replace_file(&*self.disk, &path, text.as_bytes()))?;
        self.marked_clean.0.store(true, Ordering::Release);
        Ok(())
    }

    /// Whether the clean-shutdown marker exists, which means that nothing was written since.
    #[must_use]
    pub fn is_marked_clean(&self) -> bool {
        self.marked_clean.0.load(Ordering::Acquire)
    }

    /// Removes the clean-shutdown marker, durably. The first write would do that too, but would
    /// then block on the device.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn begin_writing(&self) -> Result<(), Error> {
        self.update_checksums_marker()?;
        self.before_write()
    }

    /// The reason why the directory is offline; `None` while it is online.
    #[must_use]
    pub fn failure(&self) -> Option<&str> {
        self.failure.get().map(String::as_str)
    }

    /// The total and free space of the directory's file system. Takes the directory offline if it has
    /// disappeared.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn space(&self) -> Result<Space, Error> {
        self.ensure_present()?;
        self.check(&self.path, self.disk().space(&self.path))
    }

    /// The inodes of the directory's file system, if it counts them. Blocks.
    #[must_use]
    pub fn inodes(&self) -> Option<Inodes> {
        self.disk().inodes(&self.path)
    }

    /// Keeps `count` inodes free for the checkpoints and for other users of the volume. The creation of a
    /// log, or of a file in one, then fails as on a full disk. The default is 0.
    pub fn keep_inodes_free(&self, count: u64) {
        self.inode_floor.set(count);
    }

    /// The disk, for calls that may wait for the device.
    #[track_caller]
    pub(crate) fn disk(&self) -> &dyn Disk {
        assert_may_wait();
        &*self.disk
    }

    /// A file's modification time, if the disk tracks it.
    pub(crate) fn modified(&self, path: &Path) -> Result<Option<Timestamp>, Error> {
        self.check(path, self.disk().modified(path))
    }

    /// Removes a file, if it exists. Returns whether it did.
    pub(crate) fn remove_if_exists(&self, path: &Path) -> Result<bool, Error> {
        if !self.check(path, self.disk().exists(path))? {
            return Ok(false);
        }
        match self.check(path, self.disk().remove_file(path)) {
            // Another job removed it in between.
            Err(error) if error.is_not_found() => self.ensure_online().map(|()| false),
            removed => removed.map(|()| true),
        }
    }

    pub(crate) fn log_path(&self, partition: &TopicPartition) -> PathBuf {
        self.path.join(partition.to_string())
    }

    /// Whether the last shutdown was clean, so that the logs need no recovery.
    pub(crate) fn was_closed_cleanly(&self) -> bool {
        self.previous_broker_epoch.is_some()
    }

    pub(crate) fn recovery_point(&self, partition: &TopicPartition) -> Option<Offset> {
        self.recovery_points.get(partition)
    }

    /// Whether the checkpoint and its copy differed in the log's recovery point. Only the first call says so.
    pub(crate) fn take_recovery_point_doubt(&self, partition: &TopicPartition) -> bool {
        self.recovery_points.take_unconfirmed(partition).is_some()
    }

    pub(crate) fn set_recovery_point(&self, partition: &TopicPartition, offset: Offset) {
        self.recovery_points.set(partition, offset);
    }

    /// Ensures that the checkpoint has a recovery point for the log, even if it is 0. Recovery uses
    /// the entry to distinguish this broker's logs from copied ones.
    pub(crate) fn ensure_recovery_point(&self, partition: &TopicPartition) -> Result<(), Error> {
        let checkpoint = &self.recovery_points;
        self.check(checkpoint.path(), checkpoint.ensure_entry(&*self.disk, partition))
    }

    /// Lowers the recovery point before a truncation below it. See [`Checkpoint::lower`].
    pub(crate) fn lower_recovery_point(
        &self,
        partition: &TopicPartition,
        offset: Offset,
    ) -> Result<(), Error> {
        let checkpoint = &self.recovery_points;
        self.check(checkpoint.path(), checkpoint.lower(&*self.disk, partition, offset))
    }

    pub(crate) fn log_start_offset(&self, partition: &TopicPartition) -> Option<Offset> {
        self.log_start_offsets.get(partition)
    }

    pub(crate) fn take_unconfirmed_log_start_offset(
        &self,
        partition: &TopicPartition,
    ) -> Option<Offset> {
        self.log_start_offsets.take_unconfirmed(partition)
    }

    pub(crate) fn set_log_start_offset(&self, partition: &TopicPartition, offset: Offset) {
        self.log_start_offsets.set(partition, offset);
    }

    /// Lowers the log start offset before a truncation below it. See [`Checkpoint::lower`].
    pub(crate) fn lower_log_start_offset(
        &self,
        partition: &TopicPartition,
        offset: Offset,
    ) -> Result<(), Error> {
        let checkpoint = &self.log_start_offsets;
        self.check(checkpoint.path(), checkpoint.lower(&*self.disk, partition, offset))
    }

    /// The end of the log's clean section.
    pub(crate) fn cleaner_offset(&self, partition: &TopicPartition) -> Option<Offset> {
        self.cleaner_offsets.get(partition)
    }

    pub(crate) fn set_cleaner_offset(&self, partition: &TopicPartition, offset: Offset) {
        self.cleaner_offsets.set(partition, offset);
    }

    /// Lowers the cleaner offset before a truncation, since the records that replace the truncated
    /// ones are dirty. See [`Checkpoint::lower`].
    pub(crate) fn lower_cleaner_offset(
        &self,
        partition: &TopicPartition,
        offset: Offset,
    ) -> Result<(), Error> {
        let checkpoint = &self.cleaner_offsets;
        self.check(checkpoint.path(), checkpoint.lower(&*self.disk, partition, offset))
    }

    pub(crate) fn write_partition_metadata(
        &self,
        log_path: &Path,
        topic_id: TopicId,
    ) -> Result<(), Error> {
        let path = log_path.join(partition_metadata::FILE_NAME);
        let text = partition_metadata::format(topic_id);
        self.check(&path, replace_file(&*self.disk, &path, text.as_bytes()))
    }

    /// Fails if the directory is offline.
    pub(crate) fn ensure_online(&self) -> Result<(), Error> {
        match self.failure.get() {
            None => Ok(()),
            Some(reason) => {
                Err(Error::LogDirOffline { path: self.path.clone(), reason: reason.clone() })
            }
        }
    }

    /// Like [`Self::ensure_online`], but first takes the directory offline if it has disappeared. No other
    /// call need fail then: the empty mount point accepts new files, which the next mount would hide.
    /// A copy in its place has a `meta.properties` too, but appends still go to the original's open files.
    pub(crate) fn ensure_present(&self) -> Result<(), Error> {
        if self.failure().is_none() && self.has_vanished() {
            self.fail(&self.path, &VANISHED);
        }
        if self.failure().is_none() && self.lock.is_directory_replaced() {
            self.fail(&self.path, &REPLACED);
        }
        self.ensure_online()
    }

    /// Must precede every write. The first call removes the clean-shutdown marker, durably.
    pub(crate) fn before_write(&self) -> Result<(), Error> {
        self.ensure_online()?;
        let (marked, removing) = &self.marked_clean;
        if !marked.load(Ordering::Acquire) {
            return Ok(());
        }
        let _removing = removing.lock();
        if marked.load(Ordering::Acquire) {
            let path = self.path.join(clean_shutdown::FILE_NAME);
            self.check(&path, self.disk.remove_file(&path))?;
            self.check_sync(&self.path, self.disk.sync_dir(&self.path))?;
            marked.store(false, Ordering::Release);
        }
        Ok(())
    }

    /// Takes the directory offline.
    pub fn fail(&self, path: &Path, reason: &dyn fmt::Display) {
        // Keep the first failure: later ones are its consequences.
        self.failure.get_or_init(|| format!("{}: {reason}", path.display()));
    }

    /// Adds the path to an I/O error, and takes the directory offline unless the error is harmless.
    pub(crate) fn check<T>(&self, path: &Path, result: io::Result<T>) -> Result<T, Error> {
        result.map_err(|source| {
            match source.kind() {
                ErrorKind::NotFound if self.has_vanished() => self.fail(path, &VANISHED),
                ErrorKind::NotFound | ErrorKind::AlreadyExists | ErrorKind::InvalidFilename => {}
                _ if is_resource_exhausted(&source) => {}
                _ => self.fail(path, &source),
            }
            Error::Io { path: path.to_owned(), source }
        })
    }

    /// Whether the directory has disappeared, for example because its disk was unmounted. Appends
    /// to open files would then be lost.
    fn has_vanished(&self) -> bool {
        let meta_properties = self.path.join(meta_properties::FILE_NAME);
        self.meta_properties.is_some() && matches!(self.disk.exists(&meta_properties), Ok(false))
    }

    /// Like [`LogDir::check`], for a sync. Every failure takes the directory offline, except
    /// `NotFound` for a log that was deleted meanwhile.
    pub(crate) fn check_sync(&self, path: &Path, result: io::Result<()>) -> Result<(), Error> {
        assert_may_wait();
        result.map_err(|source| {
            if source.kind() != ErrorKind::NotFound || self.has_vanished() {
                self.fail(path, &format!("sync failed: {source}"));
            }
            Error::Io { path: path.to_owned(), source }
        })
    }

    /// Syncs a file's data. A failure takes the directory offline.
    pub(crate) fn sync_file(&self, path: &Path, file: &dyn File) -> Result<(), Error> {
        let synced = file.sync_data();
        if synced.as_ref().is_err_and(lacks_descriptors) {
            // The file could not be reopened, so no sync has failed.
            return self.check(path, synced);
        }
        self.check_sync(path, synced).inspect_err(|_| {
            // After a failed sync, Linux marks the unwritten pages clean and keeps serving them.
            // Evict them, or the next process would recover them, sync nothing, and append after a
            // hole. An eviction error is ignored in favour of the sync error.
            if !bug!(FailedSyncStaysInPageCache) {
                let _evicted = file.evict();
            }
        })
    }

    /// Syncs a directory. If it cannot be opened for lack of file descriptors, the log directory
    /// stays online and the caller may retry.
    pub(crate) fn sync_dir(&self, path: &Path) -> Result<(), Error> {
        match self.disk.sync_dir(path) {
            Err(source) if lacks_descriptors(&source) => {
                Err(Error::Io { path: path.to_owned(), source })
            }
            synced => self.check_sync(path, synced),
        }
    }
}

impl fmt::Debug for LogDir {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("LogDir").field(&self.path).finish()
    }
}

/// A deleted log whose files have yet to be removed.
#[derive(Debug)]
#[must_use = "the files stay until this is run, or the log directory is opened again"]
pub struct Removal {
    dir: Arc<LogDir>,
    path: PathBuf,
}

impl Removal {
    /// Removes the files.
    ///
    /// # Errors
    /// [`Error::Io`], [`Error::LogDirOffline`].
    pub fn run(self) -> Result<(), Error> {
        self.dir.ensure_online()?;
        self.dir.check(&self.path, self.dir.disk().remove_dir_all(&self.path))
    }
}

/// Durably creates a directory and its parents. Until the directory is formatted, existing parents
/// are synced too: an operator, or a process that crashed before syncing, may have just created
/// them.
fn create_dir(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    use ErrorKind::{InvalidInput, PermissionDenied, ReadOnlyFilesystem};

    if disk.exists(&path.join(meta_properties::FILE_NAME))? {
        return Ok(());
    }
    disk.create_dir_all(path)?;
    for parent in path.ancestors().skip(1) {
        let parent = if parent.as_os_str().is_empty() { Path::new(".") } else { parent };
        match disk.sync_dir(parent) {
            // An ancestor may be traverse-only, or on a read-only file system.
            Err(error)
                if matches!(error.kind(), PermissionDenied | ReadOnlyFilesystem | InvalidInput) => {
            }
            synced => synced?,
        }
    }
    Ok(())
}

/// Parses a partition directory name.
pub(crate) fn parse_log_name(name: &str) -> Option<TopicPartition> {
    let (topic, partition) = name.rsplit_once('-')?;
    let well_formed = !topic.is_empty() && partition.bytes().all(|byte| byte.is_ascii_digit());
    if !well_formed || topic == CLUSTER_METADATA {
        return None;
    }
    // Reject non-canonical numbers: `orders-00` is a manual copy, not a partition.
    let index: i32 = partition.parse().ok().filter(|index: &i32| index.to_string() == partition)?;
    Some(TopicPartition { topic: TopicName::from(topic), partition: PartitionIndex(index) })
}

/// Kafka's name for the directory of a deleted or stray log.
pub(crate) fn unique_name(partition: &TopicPartition, unique: Uuid, ending: &str) -> String {
    let hex: String = unique.0.iter().map(|byte| format!("{byte:02x}")).collect();
    let suffix = format!("-{}.{hex}{ending}", partition.partition);
    let topic = partition.topic.as_str();
    let len = topic.len().min(NAME_LEN_MAX - suffix.len());
    let len = (0..=len).rev().find(|len| topic.is_char_boundary(*len)).unwrap_or(0);
    let topic = &topic[..len];
    format!("{topic}{suffix}")
}

#[cfg(test)]
mod tests;
