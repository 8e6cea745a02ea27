//! Checks of a partition's segments, after a failed read and for a scrub.

use std::{ops::Range, sync::Arc, time::Duration};

use base::runtime::log::warn;
use client::env::Clock;
use protocol::{ErrorCode, Offset, Timestamp};
use storage::{CheckOutcome, SegmentCheck};
use tokio::time::{Instant, sleep_until};

use crate::log_dirs::ProducerStateReplay;
use crate::partition::Partition;

/// A check and its replay, which move to the blocking pool together.
type Job = Box<(SegmentCheck, ProducerStateReplay)>;

impl Partition {
    /// Runs the checks that are due. Returns false if one has failed.
    pub(crate) async fn run_due_checks(self: &Arc<Self>, clock: &dyn Clock) -> bool {
        loop {
            let check = {
                let state = self.state();
                state.log.begin_due_check().filter(|_| state.is_writable())
            };
            let Some(check) = check else { break };
            // A consumer waits for the search around damage, which is short.
            let log_dir = Arc::clone(&self.log_dir);
            let _permit = match check.is_whole() {
                true => Some(log_dir.check_permit().await),
                false => None,
            };
            if self.run_check(check, None, clock).await.is_err() {
                return false;
            }
        }
        self.finish_checks();
        self.write_checksums().await;
        true
    }

    /// The base offset of the first segment from `from` on that was not verified since `since`.
    pub(crate) fn segment_to_scrub(&self, from: Offset, since: Timestamp) -> Option<Offset> {
        let state = self.state();
        state.log.segment_to_scrub(from, since).filter(|_| state.is_writable())
    }

    /// Verifies the segment that contains `offset` on the device, and digests its batches in `digested`.
    /// `None` if the segment was replaced meanwhile.
    ///
    /// Errors: NOT_LEADER_OR_FOLLOWER if the log was closed, KAFKA_STORAGE_ERROR.
    pub async fn scrub(
        self: &Arc<Self>,
        offset: Offset,
        digested: Range<Offset>,
        bytes_per_second: Option<u64>,
        clock: &dyn Clock,
    ) -> Result<Option<CheckOutcome>, ErrorCode> {
        let mut check = self.state().log.begin_scrub(offset);
        check.digest(digested);
        let outcome = self.run_check(check, bytes_per_second, clock).await?;
        self.metrics.scrubbed_bytes.add(outcome.as_ref().map_or(0, |outcome| outcome.bytes));
        Ok(outcome)
    }

    /// The first offset that neither retention nor compaction has changed.
    pub fn comparable_from(&self) -> Offset {
        let state = self.state();
        state.log.log_start_offset().max(state.log.cleaned_end())
    }

    async fn run_check(
        self: &Arc<Self>,
        check: SegmentCheck,
        bytes_per_second: Option<u64>,
        clock: &dyn Clock,
    ) -> Result<Option<CheckOutcome>, ErrorCode> {
        let replay = ProducerStateReplay::new(self.state().log.config());
        let mut job: Job = Box::new((check, replay));
        loop {
            if !self.state().is_in_use() {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
            let started_at = Instant::now();
            let stepped = self.on_pool(move || (job.0.step(&mut job.1), job)).await;
            let (result, returned) = stepped.ok_or(ErrorCode::KafkaStorageError)?;
            job = returned;
            let Some(bytes) = self.ok_or_report(result).ok_or(ErrorCode::KafkaStorageError)? else {
                break;
            };
            if let Some(rate) = bytes_per_second {
                sleep_until(
                    started_at + Duration::from_secs_f64(bytes as f64 / rate.max(1) as f64),
                )
                .await;
            }
        }
        let now = clock.now();
        let finishing = self.run_to_completion(async move |partition: Arc<Self>| {
            partition.finish_check(job, now).await
        });
        finishing.await.ok_or(ErrorCode::KafkaStorageError)
    }

    /// Rebuilds the derived files, and applies the findings. `None` after a failure.
    async fn finish_check(
        self: &Arc<Self>,
        mut job: Job,
        now: Timestamp,
    ) -> Option<Option<CheckOutcome>> {
        let _maintenance = self.maintenance_lock.lock().await;
        let is_current = {
            let state = self.state();
            state.is_writable().then(|| state.log.resume_check(&mut job.0))?
        };
        if !is_current {
            return self.on_pool(move || drop(job)).await.map(|()| None);
        }
        let rebuild = |(check, replay): &mut (SegmentCheck, ProducerStateReplay)| {
            while check.step(replay)?.is_some() {}
            check.rebuild(replay)
        };
        let (result, mut job) = self.on_pool(move || (rebuild(&mut job), job)).await?;
        self.ok_or_report(result)?;
        let mut state = self.state();
        let known: Vec<_> = state.log.holes().map(|hole| hole.offsets).collect();
        let outcome = state.log.finish_check(&mut job.0, now);
        let found: Vec<_> =
            state.log.holes().filter(|hole| !known.contains(&hole.offsets)).collect();
        self.report_holes(&state, &found);
        for path in &outcome.rebuilt_files {
            warn!(partition = %self.name, path = %path.display(), "rebuilt a damaged file from the log");
            self.metrics.rebuilt_files.increment();
            self.log_dir.request_sync(Arc::clone(self));
        }
        Some(Some(outcome))
    }

    /// Writes the log's checksums, if they have changed.
    pub async fn write_checksums(self: &Arc<Self>) {
        let writing = self.run_to_completion(async |partition: Arc<Self>| {
            let _maintenance = partition.maintenance_lock.lock().await;
            let job = {
                let state = partition.state();
                state.log.begin_checksums().filter(|_| state.is_writable())?
            };
            let (result, job) = partition.on_pool(move || (job.run(), job)).await?;
            partition.state().log.finish_checksums(&job);
            partition.ok_or_report(result)
        });
        writing.await;
    }
}
