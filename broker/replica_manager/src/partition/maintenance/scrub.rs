//! Checks of a partition's segments, after a failed read and for a scrub.

use std::{ops::Range, sync::Arc, time::Duration};

use base::runtime::log::warn;
use client::env::Clock;
use protocol::{ErrorCode, Offset, Timestamp};
use replica::{Operation, Refusal};
use storage::{CheckOutcome, SegmentCheck};
use tokio::time::{Instant, sleep_until};

use crate::log_dirs::ProducerStateReplay;
use crate::partition::{Partition, StateGuard, jobs::drop_on_pool};

/// A check and its replay, which move to the blocking pool together.
type Job = Box<(SegmentCheck, ProducerStateReplay)>;

impl Partition {
    /// Runs the checks that are due. Returns false if one has failed.
    pub(crate) async fn run_due_checks(self: &Arc<Self>, clock: &dyn Clock) -> bool {
        loop {
            let check = {
                let state = self.state();
                state.log.begin_due_check().filter(|_| state.replica.is_online())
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
        {
            let mut state = self.state();
            if !state.log.has_suspects() && state.replica.damage_mut().finish_checks() {
                self.report_damage();
            }
        }
        self.write_checksums().await;
        true
    }

    /// Scrubs the whole log, if a reassignment is about to make it the only copy. Returns false if that has failed.
    pub(crate) async fn verify_for_reassignment(self: &Arc<Self>, clock: &dyn Clock) -> bool {
        let (mut from, end) = (Offset(0), self.state().log.log_end_offset());
        while self.state().replica.damage().needs_verification() {
            let Some(base_offset) =
                self.segment_to_scrub(from, Timestamp(i64::MAX)).filter(|it| *it < end)
            else {
                let mut state = self.state();
                if state.replica.is_online() {
                    state.replica.damage_mut().finish_verification();
                    self.report_damage();
                }
                break;
            };
            let _permit = self.log_dir.scrub_permit().await;
            match self.scrub(base_offset, Offset(0)..Offset(0), None, clock).await {
                Ok(Some(_)) => from = base_offset.plus(1),
                Ok(None) => {}
                Err(_) => return false,
            }
        }
        true
    }

    /// The base offset of the first segment from `from` on that was not verified since `since`.
    pub(crate) fn segment_to_scrub(&self, from: Offset, since: Timestamp) -> Option<Offset> {
        let state = self.state();
        state.log.segment_to_scrub(from, since).filter(|_| state.replica.is_online())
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
            let (started_at, step) = (Instant::now(), |()| Ok((job.0.step(&mut job.1)?, job)));
            // A step only reads, and so needs no lock.
            let stepped = self
                .run_job(Operation::Maintain, |_| Ok(()), step, |state, it| state.check(it))
                .await?;
            job = stepped.1;
            let Some(bytes) = stepped.0 else { break };
            if let Some(rate) = bytes_per_second {
                let time = Duration::from_secs_f64(bytes as f64 / rate.max(1) as f64);
                sleep_until(started_at + time).await;
            }
        }
        let now = clock.now();
        let finished = self.job(
            Operation::Maintain,
            |state| Ok((state.log.resume_check(&mut job.0), job)),
            |(is_current, job)| is_current.then(|| rebuild(job)).transpose(),
            move |state, rebuilt| {
                Ok(state.check(rebuilt)?.map(|job| state.finish_check(job.0, now)))
            },
        );
        Ok(finished.await?)
    }

    /// Writes the log's checksums, if they have changed.
    pub async fn write_checksums(self: &Arc<Self>) {
        let written = self.job(
            Operation::Maintain,
            |state| state.log.begin_checksums().ok_or(Refusal::Obsolete),
            |job| (job.run(), job),
            |state, (result, job)| {
                state.log.finish_checksums(&job);
                state.check(result)
            },
        );
        let _logged = written.await;
    }
}

/// Checks the batches that were appended meanwhile, and rebuilds the derived files. Blocks.
fn rebuild(mut job: Job) -> Result<Job, storage::Error> {
    while job.0.step(&mut job.1)?.is_some() {}
    job.0.rebuild(&job.1).map(|()| job)
}

impl StateGuard<'_> {
    fn finish_check(&mut self, mut check: SegmentCheck, now: Timestamp) -> CheckOutcome {
        let known = self.holes();
        let outcome = self.log.finish_check(&mut check, now);
        drop_on_pool(check);
        self.report_holes(&known);
        self.request_start_snapshot();
        for path in &outcome.rebuilt_files {
            warn!(partition = %self.partition.name, path = %path.display(), "rebuilt a damaged file from the log");
            self.partition.metrics.rebuilt_files.increment();
            self.request_sync();
        }
        outcome
    }
}
