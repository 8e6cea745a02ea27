//! The broker's side of the trash: lists its entries with their expiry, finds the entry that a replica
//! starts from, and erases entries.
//!
//! The `storage` crate holds the entries. [`rule`] decides when they leave, and [`eviction`] drives it.

mod eviction;
mod rule;

use std::{
    collections::BTreeMap,
    io::ErrorKind,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use base::runtime::{
    blocking,
    log::{info, warn},
    observer::{EraseCause, ReplicaId, TrashEvent},
};
use metadata::ClusterImage;
use protocol::{Offset, Timestamp, TopicId, TopicPartition, Uuid, sync::Mutex};
use storage::trash::{TrashClass, TrashEntry};
use tokio::{sync::Notify, time::timeout};

use super::{LogDirHandle, LogManager, fate::Assignments};
use crate::{BucketEntry, Key, Partitions, ReplicaManager};
use rule::Policy;
pub use rule::Standing;

/// How long a client waits for the listing of one directory.
const LISTING_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a client waits for the scans of one directory. A scan that has begun goes on, and the
/// client's next request continues with the other entries.
const SCAN_WAIT_MAX: Duration = Duration::from_secs(1);

/// An entry, and when it leaves.
#[derive(Clone, Debug)]
pub struct ListedEntry {
    pub entry: TrashEntry,
    pub standing: Standing,
}

/// The entries of one class.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TrashTotal {
    pub entries: u64,
    pub bytes: u64,
}

/// A possible last copy, for DescribeLogDirs.
#[derive(Clone, Debug)]
pub struct SetAside {
    pub path: PathBuf,
    pub bytes: u64,
    pub expires_at: Option<Timestamp>,
}

/// The reason why a purge has not erased an entry.
#[derive(Debug, thiserror::Error)]
pub enum PurgeError {
    #[error("this broker has no such entry in an online log directory")]
    NotFound,
    #[error("the entry is about to become a replica's log; delete that topic first")]
    Awaited,
    #[error(
        "the partition's leader has changed, or could not write to the object store; try again"
    )]
    Bucket,
    #[error(transparent)]
    Storage(#[from] storage::Error),
}

/// One log directory's trash as of its last check, and the wakeups of the task that checks it.
#[derive(Debug, Default)]
pub struct TrashState {
    totals: Mutex<BTreeMap<TrashClass, TrashTotal>>,
    set_aside: Mutex<Vec<SetAside>>,
    /// Whether a write has failed for lack of space since the last check.
    has_failed_write: AtomicBool,
    wake: Notify,
}

impl TrashState {
    pub fn total(&self, class: TrashClass) -> TrashTotal {
        self.totals.lock().get(&class).copied().unwrap_or_default()
    }

    /// The possible last copies, newest first.
    pub fn set_aside(&self) -> Vec<SetAside> {
        self.set_aside.lock().clone()
    }

    pub(crate) fn request_check(&self) {
        self.wake.notify_one();
    }

    /// Counts a new entry at once. The next check corrects its class, if the metadata changes that.
    pub(super) fn entry_added(&self, entry: &TrashEntry) {
        self.totals.lock().entry(entry.class()).or_default().add(entry);
        self.request_check();
    }

    /// Makes the trash yield if a write has failed for lack of space.
    pub(crate) fn write_failed(&self, error: &storage::Error) {
        if let storage::Error::Io { source, .. } = error
            && matches!(source.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded)
        {
            self.has_failed_write.store(true, Ordering::Relaxed);
            self.request_check();
        }
    }

    fn record(&self, listed: &[ListedEntry]) {
        let last_copies = listed.iter().rev().filter(|ListedEntry { entry, standing }| {
            [entry.reason.class(), standing.class].contains(&TrashClass::PossibleLastCopy)
        });
        let set_aside = last_copies.map(|ListedEntry { entry, standing }| SetAside {
            path: entry.path.clone(),
            bytes: entry.bytes,
            expires_at: standing.expires_at,
        });

        *self.set_aside.lock() = set_aside.collect();
        *self.totals.lock() = TrashTotal::by_class(listed);
    }
}

impl TrashTotal {
    /// The totals of the classes that have entries.
    pub fn by_class(listed: &[ListedEntry]) -> BTreeMap<TrashClass, Self> {
        let mut totals = BTreeMap::<TrashClass, Self>::new();
        for ListedEntry { entry, standing } in listed {
            totals.entry(standing.class).or_default().add(entry);
        }
        totals
    }

    fn add(&mut self, entry: &TrashEntry) {
        self.entries += 1;
        self.bytes = self.bytes.saturating_add(entry.bytes);
    }
}

impl LogManager {
    /// Sets the image by which entries leave the trash and return from it. Call it before the image
    /// is applied, so that a new entry is never judged by an image in which its topic still exists.
    pub(crate) fn set_image(&self, image: &Arc<ClusterImage>) {
        let older = self.image.swap(Some(Arc::clone(image)));
        if older.is_none_or(|older| !Arc::ptr_eq(older.deleted_topics(), image.deleted_topics())) {
            self.dirs.iter().for_each(|dir| dir.trash.request_check());
        }
    }

    /// The entry that a replica without a log starts from, and the index of its directory.
    pub(super) fn entry_to_restore(&self, key: Key) -> Option<(usize, TrashEntry)> {
        let (image, (topic_id, index)) = (self.image.load_full()?, key);
        let assignments = Assignments { image: &image, broker: self.config.node_id };
        if !assignments.restores(key) {
            return None;
        }

        let named = image.restorations().partition(topic_id, index).map(|state| state.entry_id);
        let mut candidates = Vec::new();
        for (dir_index, handle) in self.dirs.iter().enumerate() {
            // The trash was listed at startup, so these fail only in an offline directory.
            let named = named.and_then(|id| handle.dir.trash_entry(id).ok()?);
            let mut own = handle.dir.trash_entries_of(topic_id, index).unwrap_or_default();
            own.retain(|entry| entry.class() == TrashClass::DeletedTopic);
            candidates.extend(named.into_iter().chain(own).map(|entry| (dir_index, entry)));
        }

        candidates.into_iter().max_by_key(|(_, entry)| entry.time)
    }

    /// Whether the replica must start from the trash, so that no blank directory may become its log.
    pub(super) fn has_entry_to_restore(&self, name: &TopicPartition, topic_id: TopicId) -> bool {
        self.entry_to_restore((topic_id, name.partition)).is_some()
    }

    /// Makes an entry the log of a partition. Blocks.
    pub(super) fn restore_entry(
        &self,
        handle: &LogDirHandle,
        entry: &TrashEntry,
        name: &TopicPartition,
        topic_id: TopicId,
    ) -> Result<(), storage::Error> {
        handle.dir.restore_from_trash(entry.id, name, topic_id)?;
        self.report_restored(handle, entry, name, topic_id);
        Ok(())
    }

    pub(super) fn report_restored(
        &self,
        handle: &LogDirHandle,
        entry: &TrashEntry,
        name: &TopicPartition,
        topic_id: TopicId,
    ) {
        handle.trash.request_check();

        let replica =
            ReplicaId { topic: topic_id, partition: name.partition, broker: self.config.node_id };
        self.env.observer.saw_trash(replica, &TrashEvent::Restored { path: &entry.path });
        info!(partition = %name, entry = %entry.id, "log restored from the trash");
    }

    /// Erases an entry. Returns false if it is gone, or is being restored. Blocks.
    pub(super) fn erase_entry(
        &self,
        handle: &LogDirHandle,
        entry: &TrashEntry,
        cause: EraseCause,
    ) -> Result<bool, storage::Error> {
        let replica = ReplicaId {
            topic: entry.topic_id,
            partition: entry.partition.partition,
            broker: self.config.node_id,
        };
        self.env.observer.saw_trash(replica, &TrashEvent::Erasing { path: &entry.path, cause });
        handle.dir.erase_from_trash(entry.id)
    }

    /// The rule's inputs as of now; `None` before the first image. They must be newer than the entries
    /// that they judge.
    fn policy(&self, partitions: &Partitions) -> Option<Policy> {
        let image = self.image.load_full()?;
        let hosted = partitions.hosted.load_full();
        let open = Arc::clone(&hosted);
        let is_open = move |key: Key| open.contains_key(&key);
        let deleted_before = move |key: Key| {
            hosted.get(&key).map_or(Offset(0), |partition| partition.deleted_before())
        };

        let policy = Policy::new(image, Arc::clone(&self.config), Box::new(is_open));
        Some(policy.with_deletions(Box::new(deleted_before)))
    }

    /// Lists a directory's entries, oldest first. Blocks.
    fn list_trash(
        &self,
        handle: &LogDirHandle,
        partitions: &Partitions,
    ) -> Result<Vec<ListedEntry>, storage::Error> {
        let entries = handle.dir.list_trash()?;
        if entries.is_empty() {
            return Ok(Vec::new());
        }

        let policy = self.policy(partitions);
        let list = |entry: TrashEntry| {
            let standing = Standing::of(&entry, policy.as_ref());
            ListedEntry { entry, standing }
        };
        Ok(entries.into_iter().map(list).collect())
    }

    /// Blocks.
    fn purge_entry(
        &self,
        partitions: &Partitions,
        id: Uuid,
        validate_only: bool,
    ) -> Result<TrashEntry, PurgeError> {
        let mut dirs = self.dirs.iter();
        let found = dirs.find_map(|handle| Some((handle, handle.dir.trash_entry(id).ok()??)));
        let (handle, entry) = found.ok_or(PurgeError::NotFound)?;
        if Standing::of(&entry, self.policy(partitions).as_ref()).is_awaited {
            return Err(PurgeError::Awaited);
        }
        if validate_only {
            return Ok(entry);
        }

        let is_erased = self.erase_entry(handle, &entry, EraseCause::Command)?;
        handle.trash.request_check();
        is_erased.then_some(entry).ok_or(PurgeError::NotFound)
    }
}

impl ReplicaManager {
    /// Lists the trash of a log directory, oldest first; `None` if the directory has failed or stalls.
    pub async fn list_trash(&self, dir: &Arc<LogDirHandle>) -> Option<Vec<ListedEntry>> {
        let (log_dirs, partitions) = (Arc::clone(&self.log_dirs), Arc::clone(&self.partitions));
        let handle = Arc::clone(dir);

        let listing = async move {
            // A stalled directory then holds one thread, however many requests wait for it.
            let permit = handle.trash_listing_permit().await;
            let listed = blocking::spawn(move || {
                // For `LogDirHandle::evicts_deleted_topics`.
                handle.measure_space();
                let listed = log_dirs.list_trash(&handle, &partitions);
                drop(permit);
                listed
            });
            listed.await.expect("listing the trash does not panic")
        };

        let listed = timeout(LISTING_TIMEOUT, listing).await.ok()?;
        listed.inspect_err(|error| warn!(%error, "failed to list the trash")).ok()
    }

    /// Reads the offsets of these entries from their batches, for a limited time. Later
    /// listings have the results.
    pub async fn scan_trash_entries(&self, dir: &Arc<LogDirHandle>, ids: Vec<Uuid>) {
        let scans = async {
            for id in ids {
                let (permit, dir) = (dir.trash_scan_permit().await, Arc::clone(&dir.dir));
                let scanned = blocking::spawn(move || {
                    if let Err(error) = dir.scan_trash_entry(id) {
                        warn!(entry = %id, %error, "failed to scan an entry of the trash");
                    }
                    drop(permit);
                });
                scanned.await.expect("scanning an entry does not panic");
            }
        };
        let _unfinished = timeout(SCAN_WAIT_MAX, scans).await;
    }

    /// Erases an entry for an operator, unless `validate_only`, and returns it.
    pub async fn purge_trash_entry(
        &self,
        id: Uuid,
        validate_only: bool,
    ) -> Result<TrashEntry, PurgeError> {
        let (log_dirs, partitions) = (Arc::clone(&self.log_dirs), Arc::clone(&self.partitions));
        let purged = blocking::spawn(move || log_dirs.purge_entry(&partitions, id, validate_only));
        let local = purged.await.expect("erasing an entry does not panic");
        if !matches!(local, Ok(_) | Err(PurgeError::NotFound)) {
            return local;
        }

        // A local entry with the id of one in the bucket is its download.
        let mut in_bucket = self.trash_in_bucket().into_iter();
        let Some(found) = in_bucket.find(|found| found.entry.id == id) else { return local };
        if !validate_only {
            found.purge().await?;
        }
        Ok(found.entry)
    }

    /// Entries in the bucket, with their expiry.
    pub fn list_bucket_entries(&self, entries: &[BucketEntry]) -> Vec<ListedEntry> {
        let policy = self.log_dirs.policy(&self.partitions);
        let list = |BucketEntry { entry, .. }: &BucketEntry| ListedEntry {
            standing: Standing::of(entry, policy.as_ref()),
            entry: entry.clone(),
        };
        entries.iter().map(list).collect()
    }
}
