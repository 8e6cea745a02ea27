//! Deleting the objects that a confirmed manifest no longer names, and the times at which that is due.

use std::time::Duration;

use base::{config::RemoteStorageConfig, remote_storage::RemoteLogReader};
use protocol::{Offset, sometimes};
use tiering::{Kind, Listing, ObjectId, ObjectKey, Sweep, SweepScope, Verdict};
use tokio::time::Instant;

use super::{Context, Failure};

#[derive(Debug)]
pub(super) struct Sweeper {
    /// The wait before a sweep, in which further manifests join it. A read of a deleted object is retried.
    delay: Duration,
    /// The time after which a failed write is taken to land no more.
    grace: Duration,
    scheduled: Option<(Instant, SweepScope)>,
    /// The search for the objects of failed writes and of earlier leaders.
    orphans: Repeated,
    /// The search for obsolete objects that a duplicate of a successful write has brought back.
    duplicates: Repeated,
    running: Option<Sweep>,
    /// The log start offset up to which [`Sweeper::delete_expired_segments`] is done.
    expired_until: Offset,
}

/// The times of a sweep for the earliest and for the latest of its causes.
#[derive(Debug, Default)]
struct Repeated(Option<(Instant, Instant)>);

impl Repeated {
    fn add(&mut self, at: Instant) {
        self.0 = Some((self.0.map_or(at, |(first, _)| first), at));
    }

    fn take_due(&mut self, now: Instant) -> bool {
        let Some((_, last)) = self.0.take_if(|(first, _)| *first <= now) else { return false };
        self.0 = (last > now).then_some((last, last));
        true
    }
}

impl Sweeper {
    /// The sweeper of a new leader, whose predecessors may have left orphans.
    pub(super) fn new(config: &RemoteStorageConfig) -> Self {
        let (delay, grace) = (config.task_interval, config.orphan_grace);
        let (orphans, duplicates) = Default::default();
        let mut sweeper = Self {
            delay,
            grace,
            scheduled: None,
            orphans,
            duplicates,
            running: None,
            expired_until: Offset(0),
        };
        sweeper.expect_orphans();
        sweeper
    }

    /// Schedules a sweep after a new manifest.
    pub(super) fn schedule(&mut self, scope: SweepScope) {
        let (_, scheduled) =
            self.scheduled.get_or_insert_with(|| (Instant::now() + self.delay, scope));
        *scheduled = scope.max(*scheduled);
        self.duplicates.add(Instant::now() + self.grace);
    }

    /// Schedules a search for the objects of a write that has failed, and may still land.
    pub(super) fn expect_orphans(&mut self) {
        self.orphans.add(Instant::now() + self.grace);
    }

    /// Handles one page of a listing, if a sweep is due. Returns whether it did. `confirmed` must be the latest
    /// manifest that this leader has begun to write.
    pub(super) async fn step(
        &mut self,
        context: &Context,
        confirmed: &RemoteLogReader,
        upload: Option<ObjectId>,
    ) -> Result<bool, Failure> {
        // The recovered metadata may be older than the bucket, so it is no evidence for a deletion.
        if context.manager.cluster.metadata.image().recovery().is_open {
            return Ok(false);
        }
        let (manifest, storage) = (&*confirmed.manifest, context.storage());
        if self.running.as_ref().is_none_or(|sweep| sweep.next_listing().is_none()) {
            self.running = self.take_due().map(|scope| Sweep::new(manifest, scope));
        }
        let Some(sweep) = &mut self.running else { return Ok(false) };
        let Some((prefix, after)) = sweep.next_listing() else { return Ok(false) };
        let _slot = context.manager.sweepers.acquire(storage.settings().expiration_threads).await;
        let Listing { keys, is_truncated, .. } = storage.bucket.list(prefix, after).await?;
        let (mut obsolete, mut after) = (Vec::new(), keys.last().filter(|_| is_truncated).cloned());
        for key in keys {
            let is_in_use = match manifest.verdict(&key) {
                Verdict::Foreign => continue,
                _ if ObjectKey::parse(&key).map(|key| key.id) == upload => continue,
                Verdict::AskPage(page) => match confirmed.page(&page).await {
                    // The segments of a lost page go when the whole page expires.
                    Err(error) if error.is_about_object() => true,
                    page => manifest.is_in_page(&*page?, &key),
                },
                verdict => verdict == Verdict::InUse,
            };
            if !is_in_use {
                obsolete.push(key);
            } else if sweep.ends_at_first_in_use() {
                after = None;
                break;
            }
        }
        sometimes!("a leader deletes objects", !obsolete.is_empty());
        storage.bucket.delete(&obsolete).await?;
        sweep.advance(after);
        Ok(true)
    }

    /// Deletes one listing's worth of the segments before the first one of `next`, whose log start offset the controller has
    /// recorded. Returns whether there were any. It spares the objects of other writers after the `stored` manifest's.
    pub(super) async fn delete_expired_segments(
        &mut self,
        context: &Context,
        next: &RemoteLogReader,
        stored: ObjectId,
    ) -> Result<bool, Failure> {
        let (start, storage, own) =
            (next.manifest.start_offset, context.storage(), context.writer()?);
        if start <= self.expired_until
            || context.manager.cluster.metadata.image().recovery().is_open
        {
            return Ok(false);
        }

        let first_kept = next.segment_from(start).await?.map_or(start, |it| it.start_offset);
        let is_expired = |key: ObjectKey<'_>| {
            key.start_offset < first_kept
                && (key.id.writer() <= stored.writer() || key.id.writer() == own)
                && !next.manifest.is_in_other_history(&key)
        };

        let _slot = context.manager.sweepers.acquire(storage.settings().expiration_threads).await;
        for prefix in
            Vec::from_iter(next.manifest.owned_directories().map(|it| it.of_kind(Kind::Data)))
        {
            let mut keys = storage.bucket.list(&prefix, None).await?.keys;
            keys.retain(|key| ObjectKey::parse(key).is_some_and(is_expired));
            if !keys.is_empty() {
                storage.bucket.delete(&keys).await?;
                return Ok(true);
            }
        }

        self.expired_until = start;
        Ok(false)
    }

    fn take_due(&mut self) -> Option<SweepScope> {
        let now = Instant::now();
        if self.orphans.take_due(now) {
            return Some(SweepScope::Orphans);
        }
        if self.duplicates.take_due(now) {
            return Some(SweepScope::Expired);
        }
        self.scheduled.take_if(|(at, _)| *at <= now).map(|(_, scope)| scope)
    }
}
