//! A leader's task: it copies segments, applies retention to both tiers, and writes the manifests that make
//! either count.
//!
//! The work runs in rounds of short steps, so that DeleteRecords does not wait for the copy of a large segment. Each
//! kind of step backs off by itself: a missing permission to delete, or a damaged local segment, stops no other.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use base::{
    remote_storage::RemoteLogReader,
    runtime::log::{debug, info, warn},
};
use client::backoff::Backoff;
use protocol::{Offset, ProducerStateEntry, Timestamp, bug, rarely, sometimes};
use replica::TierUpdate;
use tiering::{
    Manifest, Page, Retention, SweepScope, Trashing, copy_backlog, is_roll_due, local_start,
    next_to_copy, seal,
};
use tokio::time::{Instant, sleep, timeout};

use super::{
    Context, Failure, MANIFEST_REQUESTS_MAX, description::describe, loading::Loaded,
    sweeper::Sweeper, upload::Upload,
};
use crate::partition::{LocalState, copy_lag, retention};

/// How long copied segments wait for further ones, so that a backlog of small segments shares manifests.
const COMMIT_DELAY_MAX: Duration = Duration::from_secs(1);

/// The steps of a round, which index their backoffs.
#[derive(Clone, Copy, Debug)]
enum Step {
    Commit,
    AppendMarkers,
    Retain,
    LoadPage,
    Copy,
    Expire,
    FollowOtherHistories,
    RegisterOtherHistory,
    RegisterCompared,
    Sweep,
}

const STEP_COUNT: usize = Step::Sweep as usize + 1;

/// The state of a step that has failed.
#[derive(Clone, Debug)]
struct FailedStep {
    until: Instant,
    failures: u32,
    problem: Option<String>,
}

impl FailedStep {
    /// The backoff after a failure, which is logged as a warning if it is the first.
    fn after(previous: Option<Self>, failure: Failure, context: &Context) -> Self {
        let config = &context.storage().config;
        let (mut failures, known) = previous.map_or((0, None), |it| (it.failures, it.problem));
        let problem = match failure {
            Failure::Problem(problem) => problem,
            Failure::Wait(wait) => {
                return Self { until: Instant::now() + wait, failures, problem: known };
            }
        };
        if known.is_none() {
            warn!(partition = %context.partition.name(), error = problem, "remote log task failed; retrying");
        } else {
            debug!(partition = %context.partition.name(), error = problem, "remote log task failed; retrying");
        }
        let pause = Backoff { first: config.retry_backoff, max: config.retry_backoff_max }
            .next(&mut failures);
        Self { until: Instant::now() + pause, failures, problem: Some(problem) }
    }

    fn remaining(&self) -> Duration {
        self.until.saturating_duration_since(Instant::now())
    }
}

/// Runs until it is aborted.
pub(super) async fn run(context: Context) {
    let context = Arc::new(context);
    futures_util::future::join(context.lead_after_deadline(), Box::pin(lead(Arc::clone(&context))))
        .await;
}

async fn load_with_retries(context: &Context) -> Loaded {
    let mut backoff = None;
    loop {
        match Box::pin(context.load()).await {
            Ok(loaded) if context.awaits_takeover() => context.serve_until_takeover(loaded).await,
            Ok(loaded) => return loaded,
            Err(failure) => {
                let next = FailedStep::after(backoff.take(), failure, context);
                context
                    .partition
                    .update_tier(&context.term, TierUpdate::Problem(next.problem.clone()));
                if next.problem.is_some() {
                    context.end_first_look().await;
                }
                sleep(next.remaining()).await;
                backoff = Some(next);
            }
        }
    }
}

async fn lead(context: Arc<Context>) {
    let Loaded { manifest, lost_markers } = tokio::select! {
        biased;
        loaded = Box::pin(load_with_retries(&context)) => loaded,
        never = Box::pin(context.register_uncompared()) => match never {},
    };
    context.partition.update_tier(&context.term, TierUpdate::LostMarkers(!lost_markers.is_empty()));
    context.partition.update_tier(&context.term, TierUpdate::Loaded(Arc::clone(&manifest)));
    context.end_first_look().await;

    let mut leader = Leader {
        manifest: Manifest::clone(&manifest),
        commit_at: Some(Instant::now()),
        described_at: None,
        published: manifest,
        is_confirmed: false,
        expiry_at: Instant::now(),
        histories_check_at: Instant::now(),
        first_page: None,
        lost_markers,
        upload: None,
        sweeper: Sweeper::new(&context.storage().config),
        backoffs: Default::default(),
        context,
    };
    loop {
        if Box::pin(leader.round()).await {
            tokio::task::yield_now().await;
        } else {
            let _woken = timeout(leader.pause(), leader.context.signals.wake.notified()).await;
        }
    }
}

#[derive(Debug)]
struct Leader {
    context: Arc<Context>,
    /// The next manifest.
    manifest: Manifest,
    /// Set while `manifest` has changes that are not confirmed: the latest time to write it.
    commit_at: Option<Instant>,
    /// The index of the metadata that `manifest` describes the topic by.
    described_at: Option<i64>,
    /// The manifest that reads use: the loaded one, or the last confirmed one of this leader epoch.
    published: Arc<Manifest>,
    is_confirmed: bool,
    /// Retention rests until then, or records that expire on arrival would cause a manifest each.
    expiry_at: Instant,
    /// The time of the next look at the manifests of other histories.
    histories_check_at: Instant,
    /// The page in which retention is at work. Holding it keeps an idle partition free of requests.
    first_page: Option<Arc<Page>>,
    lost_markers: Vec<(ProducerStateEntry, bool)>,
    upload: Option<Upload>,
    sweeper: Sweeper,
    backoffs: [Option<FailedStep>; STEP_COUNT],
}

impl Leader {
    /// Returns whether it has made progress, so that another round should follow at once.
    async fn round(&mut self) -> bool {
        if self.follow_metadata() {
            self.commit_at = Some(Instant::now());
        }
        let mut has_copied = false;
        if self.is_confirmed || self.is_store_full() {
            self.attempt(Step::LoadPage, Self::load_first_page).await;
            self.attempt(Step::Retain, Self::retain).await;
            let is_commit_due = self.commit_at.is_some_and(|at| at <= Instant::now());
            has_copied = !is_commit_due && self.attempt(Step::Copy, Self::copy).await;
        }

        let must_commit = self.commit_at.is_some_and(|at| !has_copied || at <= Instant::now());
        let has_committed = must_commit && self.attempt(Step::Commit, Self::commit).await;
        if !self.is_confirmed {
            self.context.lead_on_full_store();
        }

        let has_expired =
            self.is_store_full() && self.attempt(Step::Expire, Self::expire_without_manifest).await;
        if self.is_confirmed && !self.lost_markers.is_empty() {
            self.attempt(Step::AppendMarkers, Self::append_lost_markers).await;
        }
        if self.is_confirmed && !self.manifest.other_histories.is_empty() {
            self.attempt(Step::FollowOtherHistories, Self::follow_other_histories).await;
        }
        if self.is_confirmed {
            self.attempt(Step::RegisterOtherHistory, Self::register_other_history).await;
            self.attempt(Step::RegisterCompared, Self::register_compared).await;
        }
        if self.context.has_failed_write.swap(false, Ordering::Relaxed) {
            self.sweeper.expect_orphans();
        }

        let has_swept = self.commit_at.is_none() && self.attempt(Step::Sweep, Self::sweep).await;
        self.report();
        has_copied || has_committed || has_expired || has_swept
    }

    /// Whether the next manifest cannot be written until objects are deleted, and the controller can stand in for it.
    fn is_store_full(&self) -> bool {
        self.commit_at.is_some()
            && self.context.is_store_full.load(Ordering::Relaxed)
            && self.published.stored_in() == Some(self.published.directory())
            && self.context.partition.is_leader()
    }

    /// Runs a step unless it is backing off. Returns whether it has made progress.
    async fn attempt(
        &mut self,
        step: Step,
        run: impl AsyncFnOnce(&mut Self) -> Result<bool, Failure>,
    ) -> bool {
        if self.backoffs[step as usize].as_ref().is_some_and(|it| !it.remaining().is_zero()) {
            return false;
        }
        let result = run(self).await;
        let previous = self.backoffs[step as usize].take();
        match result {
            Ok(has_progressed) => {
                if previous.is_some_and(|it| it.problem.is_some()) {
                    info!(partition = %self.context.partition.name(), ?step, "remote log task has resumed");
                }
                has_progressed
            }
            Err(failure) => {
                self.backoffs[step as usize] =
                    Some(FailedStep::after(previous, failure, &self.context));
                false
            }
        }
    }

    /// The time until the next round. A step whose backoff has ended may be waiting for another's.
    fn pause(&self) -> Duration {
        let retries =
            self.backoffs.iter().flatten().map(FailedStep::remaining).filter(|it| !it.is_zero());
        retries.fold(self.context.storage().config.task_interval, Duration::min)
    }

    fn report(&self) {
        let Context { partition, term, .. } = &*self.context;
        partition.update_tier(
            term,
            TierUpdate::Problem(self.backoffs.iter().flatten().find_map(|it| it.problem.clone())),
        );
        let entries = self.published.live_entries(self.first_page.as_deref());
        let (bytes, segments) = entries.fold((0, 0), |(bytes, segments), entry| {
            (entry.size.saturating_add(bytes), entry.segment_count.saturating_add(segments))
        });
        partition.update_tier(term, TierUpdate::Size { bytes, segments });
    }

    /// Updates the manifest's description of the topic, and the objects that it owns. Returns whether a commit is due.
    fn follow_metadata(&mut self) -> bool {
        let Context { manager, partition, term, .. } = &*self.context;
        let index = manager.cluster.metadata.index();
        if self.described_at.replace(index) == Some(index) {
            return false;
        }
        let image = manager.cluster.metadata.image();
        let log = image.remote_logs().get(term.log.topic_id, term.log.generation);
        let owns_others = log.is_some_and(|log| self.manifest.set_owned(&log.owned));
        let is_described_otherwise = describe(&manager.config, &image, partition.key())
            .is_some_and(|topic| {
                std::mem::replace(&mut self.manifest.topic, topic) != self.manifest.topic
            });
        // An idle partition's manifest must name the current life too.
        let names_other_life = self.manifest.life != image.life_id();
        owns_others
            || is_described_otherwise
            || names_other_life
            || self.context.needs_registration(Offset(0))
    }

    fn reader(&self) -> RemoteLogReader {
        RemoteLogReader {
            storage: Arc::clone(self.context.storage()),
            manifest: Arc::clone(&self.published),
        }
    }

    async fn load_first_page(&mut self) -> Result<bool, Failure> {
        let reader = self.reader();
        match reader.manifest.pages.first() {
            Some(first) if self.first_page.as_ref().is_some_and(|page| page.id == first.id) => {}
            Some(first) => self.first_page = Some(reader.page(first).await?),
            None => self.first_page = None,
        }
        Ok(false)
    }

    async fn append_lost_markers(&mut self) -> Result<bool, Failure> {
        let Context { partition, term, .. } = &*self.context;
        let now = self.context.storage().clock.now();
        while let Some(&(producer, committed)) = self.lost_markers.last() {
            sometimes!("a leader appends the marker of a tiered transaction");
            partition.append_lost_marker(term, producer, committed, now).await?;
            self.lost_markers.pop();
        }
        partition.update_tier(term, TierUpdate::LostMarkers(false));
        Ok(false)
    }

    /// Notes the other histories that the operator has discarded, and releases their objects when they expire.
    async fn follow_other_histories(&mut self) -> Result<bool, Failure> {
        if Instant::now() < self.histories_check_at {
            return Ok(false);
        }
        self.histories_check_at = Instant::now() + self.context.storage().config.task_interval;

        for history in &mut self.manifest.other_histories {
            if !history.is_discarded && self.context.is_discarded(&history.manifest_key).await? {
                history.is_discarded = true;
                self.commit_at = Some(Instant::now());
            }
        }
        if self.manifest.release_other_histories() {
            self.commit_at = Some(Instant::now());
            self.sweeper.expect_orphans();
        }
        Ok(false)
    }

    async fn register_other_history(&mut self) -> Result<bool, Failure> {
        let has_other_history = self.published.reported_history().is_some();
        self.context.register_other_history(has_other_history).await?;
        Ok(false)
    }

    async fn register_compared(&mut self) -> Result<bool, Failure> {
        self.context.register_compared().await?;
        Ok(false)
    }

    /// Moves the local start offset by the confirmed manifest, and the log start offset in the next one.
    async fn retain(&mut self) -> Result<bool, Failure> {
        let context = Arc::clone(&self.context);
        let Context { partition, term, .. } = &*context;
        let now = self.context.storage().clock.now();
        let expiry_time = self.context.manager.cluster.clock.expiry_time();

        // The manifest keeps a segment's age for good, so one from a wrong clock is corrected first.
        partition.review_retention(expiry_time);
        let LocalState { segments, last_stable_offset, requested_start, config } =
            partition.local_state(term).await?;

        let retention = match self.expiry_at <= Instant::now() {
            true => retention(&config).after_restore(config.restored_at(), expiry_time),
            false => Retention::default(),
        };
        let first_page = self.first_page.as_deref();
        let start = retention.log_start(
            &self.manifest,
            first_page,
            &segments,
            last_stable_offset,
            expiry_time,
        );
        if start > self.manifest.start_offset.max(self.manifest.end_offset) {
            self.expiry_at = Instant::now() + self.context.storage().config.task_interval;
        }

        // A mirror requests its source's log start, which retention has moved.
        let is_mirror = config.mirror.as_ref().is_some_and(|state| !state.is_stopped);
        let deleted = if is_mirror { Offset(0) } else { requested_start };
        let start = start.max(requested_start);
        self.advance_start(start, deleted, config.retention_trash_ms);
        self.release_trash(config.retention_trash_ms, expiry_time);

        let local = Retention {
            ms: config.remote.local_retention_ms,
            bytes: config.remote.local_retention_bytes,
        };
        if self.is_confirmed {
            let local_start = local_start(&self.published, &segments, local, expiry_time);
            partition.advance_local_start(term, local_start)?;
        }

        let check_interval = self.context.manager.config.log_retention_check_interval;
        let check_interval_ms = i64::try_from(check_interval.as_millis()).unwrap_or(i64::MAX);
        let active =
            segments.last().filter(|it| it.offsets.end > start && !config.remote.is_copy_disabled);
        if let Some(active) = active
            .filter(|_| is_roll_due(&segments, local, config.segment_ms, check_interval_ms, now))
        {
            partition.roll_for_copy(active.offsets.start, now).await?;
        }
        Ok(false)
    }

    /// Moves the log start offset for DeleteRecords to `requested`, and then for retention to `expired`.
    fn advance_start(&mut self, expired: Offset, requested: Offset, trash_ms: i64) {
        let Context { manager, partition, .. } = &*self.context;
        if requested > self.manifest.start_offset {
            partition.exclude_from_trash(requested);
            self.manifest.trash.clear();
            self.manifest.advance_start(requested, partition.epoch_before(requested));
            self.commit_at = Some(Instant::now());
        }
        if expired <= self.manifest.start_offset {
            return;
        }

        if partition.is_retention_lowered() {
            sometimes!("a lowered retention moves tiered records to the trash");
            // The records that were never copied go to the trash of each replica.
            partition.keep_in_trash(self.manifest.end_offset..expired);

            let clock = &manager.cluster.clock;
            let now = clock.corrected_now().unwrap_or_else(|| clock.stamp_time());
            let terms = Trashing { id: manager.registrar.entropy.uuid(), now, trash_ms };
            self.manifest.trash_before(expired, self.first_page.as_deref(), terms);
        }
        self.manifest.advance_start(expired, partition.epoch_before(expired));
        self.commit_at = Some(Instant::now());
    }

    /// Drops the ranges of the trash that have expired, were purged, or yield to a full store.
    fn release_trash(&mut self, trash_ms: i64, expiry_time: Timestamp) {
        let context = &self.context;
        let purged = std::mem::take(&mut *context.signals.purged.lock());
        let must_yield = context.must_trash_yield();

        for range in std::mem::take(&mut self.manifest.trash) {
            let is_due = purged.contains(&range.id)
                || expiry_time.0.saturating_sub(range.trashed_at.0) >= trash_ms;
            if !is_due && !must_yield {
                self.manifest.trash.push(range);
                continue;
            }

            let (partition, entry) = (context.partition.name(), range.id);
            if is_due {
                info!(%partition, %entry, "erasing an entry of the trash in the bucket");
            } else {
                context.partition.metrics.evicted_changed_retention.increment();
                warn!(%partition, %entry, bytes = range.size, "evicting an entry of the trash from the full object store");
            }
            self.commit_at = Some(Instant::now());
        }
    }

    /// Stores one part of the next segment.
    async fn copy(&mut self) -> Result<bool, Failure> {
        let (context, tiered_offset) = (&self.context, self.manifest.end_offset);
        let LocalState { segments, last_stable_offset, config, .. } =
            context.partition.local_state(&context.term).await?;
        let is_abandoned =
            |it: &mut Upload| it.start_offset() != tiered_offset || config.remote.is_copy_disabled;
        if self.upload.take_if(is_abandoned).is_some() {
            sometimes!("an upload is abandoned");
            self.sweeper.expect_orphans();
        }
        let upload = match &mut self.upload {
            Some(upload) => upload,
            idle @ None => {
                let now = context.storage().clock.now();
                let backlog = copy_backlog(
                    tiered_offset,
                    &segments,
                    last_stable_offset,
                    copy_lag(&config),
                    now,
                );
                let Some(segment) = next_to_copy(backlog) else { return Ok(false) };
                idle.insert(Upload::begin(context, segment, tiered_offset).await?)
            }
        };
        let stepped = upload.step(context, self.manifest.directory()).await?;
        if let Some((entry, upload)) = stepped.and_then(|entry| Some((entry, self.upload.take()?)))
        {
            debug!(partition = %context.partition.name(), from = %entry.start_offset, to = %entry.end_offset, "copied a segment");
            sometimes!("a copied segment waits for its manifest");
            upload.finish(entry, &mut self.manifest);
            self.commit_at.get_or_insert_with(|| Instant::now() + COMMIT_DELAY_MAX);
        }
        Ok(true)
    }

    /// Writes the manifest, and confirms it.
    async fn commit(&mut self) -> Result<bool, Failure> {
        let context = Arc::clone(&self.context);
        if self.lost_markers.is_empty() {
            context.partition.write_boot_checkpoint().await;
        }
        let slot = context.manager.manifest_requests.acquire(MANIFEST_REQUESTS_MAX.get()).await;
        context.check_unidentified_store(&self.published).await?;
        let written = self.write_manifest().await;
        drop(slot);
        if !bug!(FailedManifestWriteIsConfirmed) {
            written?;
        }
        sometimes!("a manifest waits for its confirmation");
        if rarely!("the confirmation of a manifest fails") {
            return Err(Failure::TRANSIENT);
        }
        if !bug!(ManifestSkipsReadBarrier) {
            self.context.confirm(self.manifest.id).await?;
        }
        let confirmed = Arc::new(self.manifest.clone());
        let before = std::mem::replace(&mut self.published, Arc::clone(&confirmed));
        let was_confirmed = std::mem::replace(&mut self.is_confirmed, true);
        let start = if was_confirmed { before.start_offset } else { Offset(0) };
        let has_expired = confirmed.start_offset > start
            || confirmed.origins != before.origins
            || confirmed.trash != before.trash;
        self.sweeper.schedule(if has_expired {
            SweepScope::Expired
        } else {
            SweepScope::Manifests
        });
        self.commit_at = None;
        self.backoffs[Step::Expire as usize] = None;
        context.take_role(TierUpdate::Confirmed(confirmed));
        if !was_confirmed && self.lost_markers.is_empty() {
            context.partition.write_boot_checkpoint().await;
        }
        Ok(true)
    }

    /// Retention on a full store: the controller records the log start offset, so that the segments below it can be
    /// deleted although the highest manifest still names them.
    async fn expire_without_manifest(&mut self) -> Result<bool, Failure> {
        let (context @ Context { partition, term, .. }, start) =
            (&*self.context, self.manifest.start_offset);
        if start > Offset(0) {
            context.register(start).await?;
        }
        if context.recorded_start() < Some(start) {
            return Ok(false);
        }
        // The objects of the trash go with all others below the start.
        self.manifest.trash.clear();
        if start > self.published.start_offset || !self.published.trash.is_empty() {
            sometimes!("retention goes on in a full store");
            let published = Arc::make_mut(&mut self.published);
            published.advance_start(start, partition.epoch_before(start));
            published.trash.clear();

            partition.update_tier(term, TierUpdate::Expired(Arc::clone(&self.published)));
        }
        partition.advance_local_start(term, start)?;
        let next = RemoteLogReader { manifest: Arc::new(self.manifest.clone()), ..self.reader() };
        self.sweeper.delete_expired_segments(context, &next, self.published.id).await
    }

    async fn write_manifest(&mut self) -> Result<(), Failure> {
        let (context, manifest) = (&self.context, &mut self.manifest);
        let storage = context.storage();

        while let Some(page) = manifest.next_page(storage.config.page_segments, context.next_id()?)
        {
            let key = manifest.directory().page(page.segments[0].start_offset, page.id);
            context.in_store(context.put(&key, vec![seal(&page)])).await?;
            manifest.add_page(&page);
        }

        // It precedes the id, which shows that this broker still leads: each later leader has that metadata.
        context.stamp_metadata_position(manifest);
        (manifest.id, manifest.written_at) = (context.next_id()?, storage.clock.now());
        manifest.life = context.manager.cluster.metadata.image().life_id();
        Ok(context
            .in_store(
                context.put(&manifest.directory().manifest(manifest.id), vec![seal(manifest)]),
            )
            .await?)
    }

    async fn sweep(&mut self) -> Result<bool, Failure> {
        let confirmed = self.reader();
        self.sweeper.step(&self.context, &confirmed, self.upload.as_ref().map(Upload::id)).await
    }
}
