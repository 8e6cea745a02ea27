//! The task that applies the trash's [rule](super::rule) to one log directory.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use base::runtime::{
    Shutdown, blocking,
    log::{error, info, warn},
    log_levels::DATA_LOSS,
    observer::EraseCause,
};
use metadata::MetadataVersion;
use protocol::{Uuid, limit, variation::Limit};
use storage::trash::{TrashClass, TrashEntry};
use tokio::time::{Instant, timeout};

use super::{
    ListedEntry, Standing,
    rule::{self, FailedWrites, Volume},
};
use crate::{
    Partitions,
    log_dirs::{LogDirHandle, LogManager},
};

/// The longest time between two checks. New logs in the trash, purges and a lack of space start one at once.
const CHECK_INTERVAL: Duration = Duration::from_secs(10);

/// The shortest pause after a check that has erased nothing.
const PAUSE_MIN: Duration = Duration::from_millis(100);

/// The pause is also this many times as long as the check, which lists the whole trash. That bounds
/// its share of the disk's time while thousands of topics are being deleted.
const PAUSE_FACTOR: u32 = 10;
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The most entries that are erased before the volume is measured again.
const ERASURES_PER_CHECK_MAX: Limit = limit!(1024, 1..=2);

/// Failed writes count as lasting after this time.
const LASTING_FAILURE: Duration = Duration::from_secs(3);

/// A failed write that follows the previous one by more than this starts a new series.
const FAILURE_GAP_MAX: Duration = Duration::from_secs(10);

/// The times of a series of writes that have failed for lack of space.
#[derive(Clone, Copy, Debug)]
struct FailureSeries {
    first: Instant,
    last: Instant,
}

/// The state that one directory's checks pass on.
#[derive(Debug)]
struct Evictor {
    manager: Arc<LogManager>,
    handle: Arc<LogDirHandle>,
    partitions: Arc<Partitions>,
    shutdown: Shutdown,
    failures: Option<FailureSeries>,
    /// The entries that could not be erased. Others go in their place until they are retried.
    stuck: BTreeSet<Uuid>,
    retry_stuck_at: Instant,
}

impl LogManager {
    /// Expires and evicts the entries of one directory's trash, until the shutdown.
    pub(crate) async fn run_trash(
        self: Arc<Self>,
        handle: Arc<LogDirHandle>,
        partitions: Arc<Partitions>,
        shutdown: Shutdown,
    ) {
        let mut evictor = Evictor {
            manager: self,
            handle: Arc::clone(&handle),
            partitions,
            shutdown: shutdown.clone(),
            failures: None,
            stuck: BTreeSet::new(),
            retry_stuck_at: Instant::now(),
        };

        while !shutdown.is_requested() {
            let started = Instant::now();
            let checked = blocking::spawn(move || (evictor.check(started), evictor)).await;
            let (has_erased, returned) = checked.expect("checking the trash does not panic");
            evictor = returned;
            if has_erased {
                continue;
            }

            let pause = (started.elapsed() * PAUSE_FACTOR).clamp(PAUSE_MIN, PAUSE_MAX);
            let _paused = timeout(pause, shutdown.requested()).await;
            tokio::select! {
                biased;
                () = shutdown.requested() => {}
                _ = timeout(CHECK_INTERVAL, handle.trash.wake.notified()) => {}
            }
        }
    }

    /// Evicts entries while a volume is too full for this node's own controller. Without that, the
    /// broker may never get the image by which entries otherwise leave. Blocks.
    pub fn make_space_for_store(&self) {
        for handle in &self.dirs {
            while self.evict_for_store(handle) {}
        }
    }

    /// One round of [`LogManager::make_space_for_store`]. Returns whether it has erased an entry.
    fn evict_for_store(&self, handle: &LogDirHandle) -> bool {
        if !self.config.roles.controller || self.image.load().is_some() {
            return false;
        }
        let entries = handle.dir.list_trash().unwrap_or_default();
        if entries.is_empty() {
            return false;
        }

        // If either has space, the store needs none, or is on another volume.
        let of_store = self.env.disk.space(&self.config.metadata_log_dir).ok();
        let Some((own, of_store)) = handle.measure_space().zip(of_store) else { return false };
        let space = if own.usable() >= of_store.usable() { own } else { of_store };
        let inodes = [handle.dir.inodes(), self.env.disk.inodes(&self.config.metadata_log_dir)];
        let [own_inodes, store_inodes] =
            inodes.map(|count| count.map_or(u64::MAX, |count| count.free));
        let free_inodes = own_inodes.max(store_inodes);

        let (reserve, cause) = (handle.thresholds().replication, EraseCause::DiskFull);
        let mut has_erased = false;
        for entry in rule::decide_for_store(entries, &self.config, space, reserve, free_inodes) {
            if self.image.load().is_some() {
                break;
            }
            match self.erase_entry(handle, &entry, cause) {
                Ok(true) => {
                    self.report_erased(&entry, entry.class(), cause);
                    has_erased = true;
                }
                Ok(false) => {}
                Err(error) => {
                    warn!(entry = %entry.id, %error, "failed to erase an entry of the trash")
                }
            }
        }
        has_erased
    }

    fn report_erased(&self, entry: &TrashEntry, class: TrashClass, cause: EraseCause) {
        let TrashEntry { id, partition, reason, bytes, .. } = entry;
        let metrics = &self.metrics;

        if matches!(cause, EraseCause::Expired | EraseCause::TopicPurged | EraseCause::Command) {
            info!(%partition, entry = %id, %reason, ?cause, "erased an entry of the trash");
        } else if class == TrashClass::DeletedTopic {
            metrics.evicted_deleted_logs.increment();
            warn!(
                %partition, entry = %id, bytes, ?cause,
                "evicted a deleted topic's log from the trash (ottla.trash.volume.percent.max)"
            );
        } else if class == TrashClass::ChangedRetention {
            metrics.evicted_changed_retention.increment();
            warn!(
                %partition, entry = %id, %reason, bytes, ?cause,
                "evicted the records that a changed retention or cleanup policy has removed from the trash"
            );
        } else {
            metrics.evicted_last_copies.increment();
            error!(
                name: DATA_LOSS,
                %partition, entry = %id, %reason, bytes, ?cause,
                "evicted a possible last copy from the trash, to keep accepting writes"
            );
        }
    }
}

impl Evictor {
    /// Lists the trash, and erases the entries that must leave. Returns whether it tried to erase any.
    /// Blocks.
    fn check(&mut self, now: Instant) -> bool {
        if self.manager.evict_for_store(&self.handle) {
            return true;
        }

        self.renew_arrival_bound();

        let failed_writes = self.take_failed_writes(now);
        if now >= self.retry_stuck_at {
            self.stuck.clear();
            self.retry_stuck_at = now + CHECK_INTERVAL;
        }

        let Ok(mut listed) = self.manager.list_trash(&self.handle, &self.partitions) else {
            // An offline directory is reported elsewhere, and any other failure passes.
            return false;
        };
        self.handle.trash.record(&listed);
        listed.retain(|one| !self.stuck.contains(&one.entry.id));

        let yielding = listed.iter().filter(|one| one.standing.can_yield());
        self.handle.set_yielding_bytes(yielding.map(|one| one.entry.bytes).sum());
        if listed.is_empty() {
            return false;
        }

        let Some(space) = self.handle.measure_space() else { return false };
        let volume = Volume {
            space,
            percent_max: self.manager.config.trash_volume_percent_max,
            thresholds: self.handle.thresholds(),
            inodes: self.handle.inodes(),
            failed_writes,
            has_pending_removals: self.handle.has_delayed_deletes()
                || self.manager.removal_lock.try_lock().is_err(),
        };
        let leaving = rule::decide(&listed, self.manager.clock.expiry_time(), &volume);
        for (one, cause) in leaving.iter().take(ERASURES_PER_CHECK_MAX.get()) {
            if self.shutdown.is_requested() {
                break;
            }
            self.erase(one, *cause);
        }

        if !leaving.is_empty() {
            self.handle.measure_space();
        }
        !leaving.is_empty()
    }

    /// This task does it because it runs for each directory, and more often than the bound needs. Blocks.
    fn renew_arrival_bound(&self) {
        let image = self.manager.image.load_full();
        if image.is_some_and(|image| image.metadata_version() >= MetadataVersion::CURRENT) {
            let now = self.handle.cluster_time(self.manager.env.clock.now());
            // A full or offline directory is reported elsewhere.
            let _retried = self.handle.dir.renew_arrival_bound(now);
        }
    }

    fn take_failed_writes(&mut self, now: Instant) -> FailedWrites {
        if !self.handle.trash.has_failed_write.swap(false, Ordering::Relaxed) {
            return FailedWrites::None;
        }

        let series = self.failures.filter(|series| now - series.last <= FAILURE_GAP_MAX);
        let first = series.map_or(now, |series| series.first);
        self.failures = Some(FailureSeries { first, last: now });
        if now - first >= LASTING_FAILURE { FailedWrites::Lasting } else { FailedWrites::Recent }
    }

    fn erase(&mut self, ListedEntry { entry, standing }: &ListedEntry, cause: EraseCause) {
        // An undelete may have arrived since the decision.
        let policy = self.manager.policy(&self.partitions);
        if Standing::of(entry, policy.as_ref()) != *standing {
            return;
        }

        match self.manager.erase_entry(&self.handle, entry, cause) {
            Ok(true) => self.manager.report_erased(entry, standing.class, cause),
            Ok(false) => _ = self.stuck.insert(entry.id),
            Err(error) => {
                warn!(entry = %entry.id, %error, "failed to erase an entry of the trash");
                self.stuck.insert(entry.id);
            }
        }
    }
}
