//! The share workload: single sends, and members of a share group (KIP-932) that accept, release
//! and abandon their records. A drain replaces the final read.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use jepsen::{
    Action, Value,
    share::{Acknowledgement, Delivery},
};
use protocol::sync::Mutex;
use tokio::time::Instant;

use super::{
    final_read, queue,
    topic::{Topic, Write},
};
use crate::{
    names,
    options::Workload,
    session::{Failure, Request, Settings},
    worker::Worker,
};

/// The group's `share.delivery.count.limit`: the highest within Kafka's default bounds.
pub(crate) const DELIVERY_LIMIT: u16 = 10;

/// The group's `share.record.lock.duration.ms`: the lowest within Kafka's default bounds.
pub(crate) const LOCK_DURATION: Duration = Duration::from_secs(15);

/// A member accepts every record from this delivery count on. The other attempts are left for
/// fetches whose responses are lost: a record that those take to the limit proves nothing.
const ACCEPT_FROM_COUNT: u16 = 3;

const RECORDS_PER_RELEASE: u32 = 8;

/// The mean number of polls with records between two members that close without acknowledging.
const POLLS_PER_ABANDONMENT: u32 = 50;

/// The drain waits this long for a missing record. By then every earlier lock has expired.
const QUIET_TIME: Duration = LOCK_DURATION.saturating_mul(2);

#[derive(Debug)]
pub(super) struct Share {
    pub(super) topic: Topic,
    values: Mutex<Values>,
}

/// Only the drain's length depends on these sets. The checker derives its own from the history.
#[derive(Debug, Default)]
struct Values {
    /// The values that were acknowledged to their producer, or delivered.
    written: BTreeSet<Value>,
    /// Those of them whose accept may have taken effect, or that have reached the limit.
    finished: BTreeSet<Value>,
}

/// The deliveries of one poll, by partition.
type Batch = BTreeMap<i32, Vec<Delivery>>;

impl Share {
    pub(super) fn new() -> Self {
        Self { topic: Topic::new(Workload::Share), values: Mutex::default() }
    }

    /// Performs one send, or one poll with its acknowledgements.
    pub(super) async fn step(&self, worker: &mut Worker) -> Result<(), Failure> {
        join_if_closed(worker).await?;
        if !worker.one_in(3) {
            let write = self.topic.random_write(worker);
            return self.send(worker, write).await;
        }
        let batch = self.poll(worker, queue::POLL_WAIT_MS).await?;
        let may_abandon = batch.values().flatten().all(|it| it.count < ACCEPT_FROM_COUNT);
        if !batch.is_empty() && may_abandon && worker.one_in(POLLS_PER_ABANDONMENT) {
            worker.discard_session();
            return Ok(());
        }
        self.acknowledge(worker, batch, true).await
    }

    /// Makes one attempt to accept all remaining records. If some stay away, it gives them up only
    /// once their locks have expired and every partition has delivered a newer record: a leader
    /// delivers its lowest available offset first.
    pub(super) async fn drain(&self, worker: &mut Worker) -> Result<(), Failure> {
        join_if_closed(worker).await?;
        let is_complete = |values: &Values| values.finished.len() == values.written.len();
        loop {
            self.accept_until(worker, QUIET_TIME, is_complete).await?;
            let (finished, mut last) = (self.values.lock().finished.len(), BTreeSet::new());
            for partition in 0..names::key_count(Workload::Share) {
                let write = self.topic.write_to(partition);
                self.send(worker, write).await?;
                last.insert(write.value);
            }
            let has_last = |values: &Values| last.is_subset(&values.finished);
            if !self.accept_until(worker, final_read::IDLE_MAX, has_last).await? {
                let failure = Failure::definite("a partition did not deliver its last record");
                worker.report("poll", &failure);
                return Err(failure);
            }
            let values = self.values.lock();
            if is_complete(&values) || values.finished.len() == finished + last.len() {
                return Ok(());
            }
        }
    }

    /// Accepts every record until `is_done` holds. Returns false if no further value was finished
    /// for `idle_max` before that.
    async fn accept_until(
        &self,
        worker: &mut Worker,
        idle_max: Duration,
        is_done: impl Fn(&Values) -> bool,
    ) -> Result<bool, Failure> {
        let mut progress_at = Instant::now();
        while !is_done(&self.values.lock()) {
            if progress_at.elapsed() > idle_max {
                return Ok(false);
            }
            let finished = self.values.lock().finished.len();
            let batch = self.poll(worker, final_read::POLL_WAIT_MS).await?;
            self.acknowledge(worker, batch, false).await?;
            if self.values.lock().finished.len() > finished {
                progress_at = Instant::now();
            }
        }
        Ok(true)
    }

    async fn send(&self, worker: &mut Worker, write: Write) -> Result<(), Failure> {
        queue::send(&self.topic, worker, write).await?;
        self.values.lock().written.insert(write.value);
        Ok(())
    }

    async fn poll(&self, worker: &mut Worker, wait_ms: u64) -> Result<Batch, Failure> {
        let mut pending = worker.invoke(Action::share_poll());
        let result = worker.call(Request::Poll { wait_ms }).await.map(|reply| {
            let (mut batch, mut values) = (Batch::new(), self.values.lock());
            for delivered in reply.deliveries {
                let (key, record) = self.topic.on_record(&delivered.record);
                let fetched = Some(worker.context.time_of(delivered.fetched_at));
                let delivery = Delivery::new(key, record, delivered.count, fetched);
                batch.entry(delivered.record.partition).or_default().push(delivery);
                values.written.insert(record.value);
                values.finished.extend((delivery.count >= DELIVERY_LIMIT).then_some(record.value));
            }
            batch
        });
        if let Ok(batch) = &result {
            pending.delivered(&Vec::from_iter(batch.values().flatten().copied()));
        }
        worker.complete(pending, result)
    }

    /// Each partition has its own outcome, and so its own operation.
    async fn acknowledge(
        &self,
        worker: &mut Worker,
        batch: Batch,
        may_release: bool,
    ) -> Result<(), Failure> {
        let mut outcome = Ok(());
        for (partition, deliveries) in batch {
            // Two leaders may deliver one offset to a poll. The session acknowledges the last.
            let deliveries: BTreeMap<_, _> =
                deliveries.into_iter().map(|it| (it.record.offset, it)).collect();
            let decide = |Delivery { key, record, count, .. }| {
                if may_release && count < ACCEPT_FROM_COUNT && worker.one_in(RECORDS_PER_RELEASE) {
                    Acknowledgement::release(key, record)
                } else {
                    Acknowledgement::accept(key, record)
                }
            };
            let decisions: Vec<_> = deliveries.into_values().map(decide).collect();
            let accepts = decisions.iter().map(|it| (it.record.offset.0, it.is_accept)).collect();
            let pending = worker.invoke(Action::share_acknowledge(&decisions));
            let result = worker.call(Request::Acknowledge { partition, accepts }).await;
            if result.as_ref().err().is_none_or(|failure| failure.in_doubt) {
                let accepted = decisions.iter().filter(|it| it.is_accept);
                self.values.lock().finished.extend(accepted.map(|it| it.record.value));
            }
            let completed = worker.complete(pending, result.map(drop));
            outcome = outcome.and(completed);
            if !worker.is_open() {
                break;
            }
        }
        outcome
    }
}

async fn join_if_closed(worker: &mut Worker) -> Result<(), Failure> {
    if worker.is_open() {
        return Ok(());
    }
    let share_group = Some(worker.context.names.of(Workload::Share));
    let settings = Settings { share_group, ..worker.settings() };
    worker.open(settings).await
}
