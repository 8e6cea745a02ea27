//! Sends a backup's batches to the leaders, and waits until they are committed.
//!
//! The work goes in passes. A pass looks up the leaders, and gives each a sender, which asks for the log ends and goes on
//! from there. A partition that meets a retriable error waits for the next pass, so no state outlives a leader.

use std::{collections::BTreeMap, mem, time::Duration};

use archive::Partition;
use bytes::Bytes;
use futures_util::future::join;
use protocol::{
    BrokerId, ErrorCode, Offset, PartitionIndex, TopicId, TopicPartition,
    api::append_restored::{self, AppendRestoredRequest, RestoredBatches, RestoredPartition},
    limit,
    records::BatchHeader,
    variation::Limit,
};

use super::{
    batches::{Append, Cursor, diverged, take_spans},
    plan::TopicPlan,
    target::{Target, check, check_count, try_all},
};
use crate::{Error, Meter, Repository};

/// The most bytes that all senders hold, unless single batches are larger. Each sends one request while it reads the next.
const BUFFERED_BYTES_MAX: usize = 64 << 20;

/// The most senders at once. Each has room for two spans.
const SENDERS_MAX: usize = 32;

/// The most bytes in one request, unless one span is larger.
const REQUEST_BYTES_MAX: Limit = limit!(8 << 20, 1..=16_384);

/// The most reads that one sender has in flight, and so the most spans in one request.
const READS_MAX: Limit = limit!(16, 1..=16);

/// The most partitions in one request.
const PARTITIONS_MAX: Limit = limit!(append_restored::PARTITIONS_MAX, 1..=32);

/// The longest wait of a leader for its high watermarks. The other partitions of the request wait too.
const COMMIT_WAIT_MAX: Duration = Duration::from_secs(10);

/// The `expected_end_offset` that only asks for the state, and the `end_offset` that is unknown.
const NO_OFFSET: Offset = Offset(-1);

pub(super) struct Copier<'a> {
    pub(super) target: &'a Target,
    pub(super) repository: &'a Repository,
    pub(super) meter: &'a Meter,
    pub(super) accepts_unreadable: bool,
}

/// The state that the passes bring every partition to.
#[derive(Clone, Copy)]
enum Goal {
    /// The leader has created the log.
    Led,
    /// All batches are committed, and the log starts where the backup's does.
    Copied,
    /// The leader serves clients, and the abort markers are committed.
    Open,
}

/// One partition.
struct Job {
    /// The indexes of its topic's plan, and of the partition there.
    origin: (usize, usize),
    at: TopicPartition,
    topic_id: TopicId,
    partition: Partition,
    /// The number of transactions that the backup leaves open.
    open_transactions: u32,
    log_start: Offset,
    /// The highest log end that a leader has reported. Only a higher one counts as progress.
    highest_end: Offset,
    has_progressed: bool,
    is_done: bool,
    /// The reason why it waits for the next pass.
    problem: Option<String>,
}

/// A request's entries or results, each with the index of its job.
type Indexed<T> = Vec<(usize, T)>;

impl Copier<'_> {
    /// Completes the logs of the unfinished topics, and counts their open transactions.
    pub(super) async fn copy(&self, plans: &mut [TopicPlan]) -> Result<(), Error> {
        let sizes = plans.iter().filter(|plan| !plan.was_finished).map(TopicPlan::bytes);
        self.meter.set_total(sizes.fold(0, u64::saturating_add));

        let mut unfinished = jobs_of(plans);
        unfinished.retain(|job| !plans[job.origin.0].was_finished);

        // A log that is not created yet would miss the first pass, and wait for all batches of the others.
        let mut led = Box::pin(self.run(Goal::Led, unfinished)).await?;
        for job in &mut led {
            job.is_done = false;
        }

        for job in Box::pin(self.run(Goal::Copied, led)).await? {
            Box::pin(self.check_start(&job)).await?;
            let (topic, partition) = job.origin;
            plans[topic].open_transactions[partition] = job.open_transactions;
        }
        Ok(())
    }

    /// Waits until every partition has its batches, no open transaction, and a leader that serves clients.
    pub(super) async fn wait_until_open(&self, plans: &[TopicPlan]) -> Result<(), Error> {
        Box::pin(self.run(Goal::Open, jobs_of(plans))).await.map(drop)
    }

    async fn run(&self, goal: Goal, mut waiting: Vec<Job>) -> Result<Vec<Job>, Error> {
        let (mut done, mut retries) = (Vec::new(), self.target.retries());
        while !waiting.is_empty() {
            let names = waiting.iter().map(|job| job.at.topic.clone()).collect();
            let leaders = match self.target.leaders(names).await {
                Ok(leaders) => leaders,
                Err(error) => {
                    retries.wait_if_retriable(error).await?;
                    continue;
                }
            };

            let mut by_leader: BTreeMap<BrokerId, Vec<Job>> = BTreeMap::new();
            for mut job in mem::take(&mut waiting) {
                job.problem = None;
                if let Some(leader) = leaders.get(&(job.topic_id, job.at.partition)) {
                    by_leader.entry(*leader).or_default().push(job);
                } else {
                    job.defer("has no leader, or its topic was deleted");
                    waiting.push(job);
                }
            }

            for mut job in self.pass(goal, by_leader).await? {
                if mem::take(&mut job.has_progressed) || job.is_done {
                    retries.on_progress();
                }
                if job.is_done { done.push(job) } else { waiting.push(job) }
            }
            if let Some(job) = waiting.first() {
                retries.wait(job.problem.as_deref().unwrap_or_default()).await?;
            }
        }
        Ok(done)
    }

    async fn pass(
        &self,
        goal: Goal,
        mut by_leader: BTreeMap<BrokerId, Vec<Job>>,
    ) -> Result<Vec<Job>, Error> {
        let mut passed = Vec::new();
        while !by_leader.is_empty() {
            let count = by_leader.len().min(SENDERS_MAX);
            let bytes_max = REQUEST_BYTES_MAX.get().min(BUFFERED_BYTES_MAX / 2 / count);
            let leaders = (0..count).filter_map(|_| by_leader.pop_first());
            let senders =
                try_all(leaders.map(|(leader, jobs)| self.sender(goal, leader, jobs, bytes_max)));

            let results = senders.await?;
            passed.extend(results.into_iter().flatten());
        }
        Ok(passed)
    }

    /// One leader's part of a pass.
    async fn sender(
        &self,
        goal: Goal,
        leader: BrokerId,
        mut jobs: Vec<Job>,
        bytes_max: usize,
    ) -> Result<Vec<Job>, Error> {
        let result = match goal {
            Goal::Led => Box::pin(self.confirm_led(leader, &mut jobs)).await,
            Goal::Copied => Box::pin(self.send_batches(leader, &mut jobs, bytes_max)).await,
            Goal::Open => Box::pin(self.confirm_open(leader, &mut jobs)).await,
        };
        match result {
            Err(Error::Cluster(error)) if error.is_retriable() => {
                for job in &mut jobs {
                    job.defer(&format!("waits for broker {leader}: {error}"));
                }
            }
            other => other?,
        }
        Ok(jobs)
    }

    async fn confirm_led(&self, leader: BrokerId, jobs: &mut [Job]) -> Result<(), Error> {
        let probes = entries(jobs, Job::probe);
        for (id, _) in self.exchange(leader, jobs, probes).await? {
            jobs[id].is_done = true;
        }
        Ok(())
    }

    async fn send_batches(
        &self,
        leader: BrokerId,
        jobs: &mut [Job],
        bytes_max: usize,
    ) -> Result<(), Error> {
        let probes = entries(jobs, Job::probe);
        let mut cursors = Vec::new();
        for (id, state) in self.exchange(leader, jobs, probes).await? {
            let (job, end) = (&jobs[id], state.end_offset);
            if end > job.partition.end_offset {
                return Err(job.wrong_end(end));
            }
            if end < job.partition.end_offset {
                cursors.push(Cursor::new(id, job.at.clone(), job.partition.clone(), end));
            }
        }

        let mut appends: Indexed<RestoredBatches> = Vec::new();
        while !(appends.is_empty() && cursors.is_empty()) {
            let sending = Box::pin(self.exchange(leader, jobs, mem::take(&mut appends)));
            let (sent, read) = join(sending, Box::pin(self.read(&mut cursors, bytes_max))).await;
            let read = read?;
            sent?;

            cursors.retain(|cursor| jobs[cursor.id].problem.is_none());
            for Append { id, expected_end, records } in read {
                if jobs[id].problem.is_none() {
                    appends.push((id, jobs[id].append(expected_end, records)));
                }
            }
        }

        // A new leader knows the log start offset only from such a request.
        let ends = entries(jobs, Job::empty_append);
        for (id, state) in self.exchange(leader, jobs, ends).await? {
            jobs[id].on_copied(&state);
        }
        Ok(())
    }

    /// Reads the batches of the next request, and removes the cursors that have no more.
    async fn read(
        &self,
        cursors: &mut Vec<Cursor>,
        bytes_max: usize,
    ) -> Result<Vec<Append>, Error> {
        let count = cursors.len().min(READS_MAX.get());
        let active = &mut cursors[..count];
        let listing = try_all(active.iter_mut().map(|cursor| self.list(cursor)));
        listing.await?;

        let spans = take_spans(active, READS_MAX.get(), bytes_max);
        let reading = try_all(spans.iter().map(|(_, span)| self.repository.read(&span.blob)));
        let blobs = reading.await?;
        let bytes: usize = blobs.iter().map(Bytes::len).sum();
        self.meter.pass(bytes).await;

        let mut appends = Vec::new();
        for (index, cursor) in active.iter_mut().enumerate() {
            let own = spans.iter().zip(&blobs).filter(|((owner, _), _)| *owner == index);
            let own: Vec<_> = own.map(|((_, span), blob)| (span, blob)).collect();
            appends.extend(cursor.append(&own)?);
        }
        // A later cursor may have no spans, and still need its last append.
        let mut index = 0;
        cursors.retain(|cursor| {
            index += 1;
            index > count || !cursor.is_exhausted()
        });
        Ok(appends)
    }

    async fn list(&self, cursor: &mut Cursor) -> Result<(), Error> {
        if let Some(from) = cursor.unlisted() {
            let spans = self.repository.spans(&cursor.partition, from).await?;
            cursor.on_listed(spans);
        }
        Ok(())
    }

    /// A leader may start its log above the backup's start, but only by skipping a hole before the first batch.
    async fn check_start(&self, job: &Job) -> Result<(), Error> {
        if job.log_start <= job.partition.start_offset {
            return Ok(());
        }

        let mut cursors = vec![Cursor::new(0, job.at.clone(), job.partition.clone(), Offset(0))];
        let mut first = None;
        while first.is_none() && !cursors.is_empty() {
            first = self.read(&mut cursors, 0).await?.pop();
        }

        match first.and_then(|append| BatchHeader::parse(&append.records).ok()) {
            Some(header) if header.base_offset >= job.log_start => Ok(()),
            _ => Err(diverged(&job.at, &format!("lacks the records below {}", job.log_start))),
        }
    }

    async fn confirm_open(&self, leader: BrokerId, jobs: &mut [Job]) -> Result<(), Error> {
        // A leader accepts appends until it learns that the topic is open.
        let appends = entries(jobs, Job::empty_append);
        for (id, state) in self.call(leader, appends).await? {
            if state.error_code.is_none() {
                jobs[id].defer("is not open to clients yet");
            }
        }

        let probes = entries(jobs, Job::probe);
        for (id, state) in self.exchange(leader, jobs, probes).await? {
            jobs[id].on_opened(&state)?;
        }
        Ok(())
    }

    /// Returns the results without an error, and defers the jobs with a retriable one.
    async fn exchange(
        &self,
        leader: BrokerId,
        jobs: &mut [Job],
        requested: Indexed<RestoredBatches>,
    ) -> Result<Indexed<RestoredPartition>, Error> {
        let mut states = Vec::new();
        for (id, state) in self.call(leader, requested).await? {
            let job = &mut jobs[id];
            match check(state.error_code, &job.at, state.error_message.as_deref()) {
                Ok(()) => {
                    job.has_progressed |= state.end_offset > job.highest_end;
                    job.highest_end = job.highest_end.max(state.end_offset);
                    states.push((id, state));
                }
                // The log ends elsewhere after a leader change, or after a request whose response was lost.
                Err(error)
                    if error.is_retriable() || state.error_code == ErrorCode::OffsetOutOfRange =>
                {
                    job.problem = Some(error.to_string());
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(states)
    }

    async fn call(
        &self,
        leader: BrokerId,
        requested: Indexed<RestoredBatches>,
    ) -> Result<Indexed<RestoredPartition>, client::Error> {
        let Target { cluster, pool, restore_id, .. } = self.target;
        let wait = COMMIT_WAIT_MAX.min(cluster.options().connection.request_timeout / 2);
        let timeout_ms = i32::try_from(wait.as_millis()).unwrap_or(i32::MAX);

        let mut results = Vec::new();
        for part in requested.chunks(PARTITIONS_MAX.get()) {
            let (ids, partitions): (Vec<usize>, Vec<RestoredBatches>) =
                part.iter().cloned().unzip();
            let request = AppendRestoredRequest {
                restore_id: *restore_id,
                timeout_ms,
                accepts_unreadable: self.accepts_unreadable,
                partitions,
            };
            let response = pool.connection(leader).await?.call(&request).await?;

            check_count("AppendRestored", ids.len(), response.partitions.len())?;
            results.extend(ids.into_iter().zip(response.partitions));
        }
        Ok(results)
    }
}

impl Job {
    fn append(&self, expected_end_offset: Offset, records: Bytes) -> RestoredBatches {
        RestoredBatches {
            topic_id: self.topic_id,
            partition: self.at.partition,
            expected_end_offset,
            log_start_offset: self.partition.start_offset,
            records,
        }
    }

    fn probe(&self) -> RestoredBatches {
        self.append(NO_OFFSET, Bytes::new())
    }

    /// For a log that has all batches.
    fn empty_append(&self) -> RestoredBatches {
        self.append(self.partition.end_offset, Bytes::new())
    }

    fn on_copied(&mut self, state: &RestoredPartition) {
        let Partition { start_offset, end_offset, .. } = self.partition;
        if state.end_offset != end_offset || state.high_watermark != end_offset {
            let committed = state.high_watermark;
            self.defer(&format!("has committed up to offset {committed} of {end_offset}"));
        } else if state.log_start_offset < start_offset {
            self.defer(&format!("does not start at offset {start_offset} yet"));
        } else {
            self.open_transactions = u32::try_from(state.open_transactions).unwrap_or(0);
            (self.log_start, self.is_done) = (state.log_start_offset, true);
        }
    }

    fn on_opened(&mut self, state: &RestoredPartition) -> Result<(), Error> {
        let end = self.partition.end_offset;
        if ![end, NO_OFFSET].contains(&state.end_offset) {
            return Err(self.wrong_end(state.end_offset));
        }

        let markers_end = Offset(end.0.saturating_add(self.open_transactions.into()));
        if state.open_transactions > 0 || state.high_watermark < markers_end {
            self.defer("has not committed the aborts of its open transactions");
        } else {
            self.is_done = true;
        }
        Ok(())
    }

    fn defer(&mut self, problem: &str) {
        self.problem = Some(format!("{} {problem}", self.at));
    }

    fn wrong_end(&self, end: Offset) -> Error {
        let wanted = self.partition.end_offset;
        diverged(&self.at, &format!("ends at offset {end}, and the backup's at {wanted}"))
    }
}

fn jobs_of(plans: &[TopicPlan]) -> Vec<Job> {
    let mut jobs = Vec::new();
    for (topic, plan) in plans.iter().enumerate() {
        for (number, (index, partition)) in (0..).zip(plan.partitions.iter().enumerate()) {
            jobs.push(Job {
                origin: (topic, index),
                at: TopicPartition {
                    topic: plan.topic.name.clone(),
                    partition: PartitionIndex(number),
                },
                topic_id: plan.topic.topic_id,
                partition: partition.clone(),
                open_transactions: plan.open_transactions[index],
                log_start: Offset(0),
                highest_end: Offset(0),
                has_progressed: false,
                is_done: false,
                problem: None,
            });
        }
    }
    jobs
}

/// An entry for each job that does not wait for the next pass.
fn entries(jobs: &[Job], entry: fn(&Job) -> RestoredBatches) -> Indexed<RestoredBatches> {
    let current = jobs.iter().enumerate().filter(|(_, job)| job.problem.is_none());
    current.map(|(id, job)| (id, entry(job))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::restore::plan::tests::planned;

    /// For the offsets 10 to 20.
    fn job() -> Job {
        jobs_of(&[planned("a", "a")]).remove(0)
    }

    fn state(start: i64, end: i64, committed: i64, open_transactions: i32) -> RestoredPartition {
        RestoredPartition {
            log_start_offset: Offset(start),
            end_offset: Offset(end),
            high_watermark: Offset(committed),
            open_transactions,
            ..Default::default()
        }
    }

    #[test]
    fn copy_is_done_once_it_is_committed_and_the_start_has_moved() {
        for early in [state(10, 18, 18, 0), state(10, 20, -1, 0), state(0, 20, 20, 0)] {
            let mut job = job();
            job.on_copied(&early);
            assert!(!job.is_done && job.problem.is_some(), "{early:?}");
        }

        let mut job = job();
        job.on_copied(&state(10, 20, 20, 2));
        assert_eq!((job.is_done, job.open_transactions), (true, 2));
    }

    #[test]
    fn partition_is_open_once_its_abort_markers_are_committed() {
        let is_open = |state: RestoredPartition| {
            let mut job = Job { open_transactions: 2, ..job() };
            job.on_opened(&state).map(|()| job.is_done).ok()
        };
        assert_eq!(is_open(state(10, 20, 22, 1)), Some(false));
        assert_eq!(is_open(state(10, 20, 21, 0)), Some(false));
        assert_eq!(is_open(state(10, 20, 22, 0)), Some(true));
        assert_eq!(is_open(state(25, -1, 30, 0)), Some(true));
        assert_eq!(is_open(state(10, 18, 30, 0)), None);
    }
}
