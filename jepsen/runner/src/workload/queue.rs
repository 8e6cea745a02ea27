//! The queue workloads: single sends, and polls of assigned partitions or through a group.

use jepsen::{Action, Mop, Offset};
use rand::RngExt as _;

use super::topic::{Topic, Write};
use crate::{
    names::{self, PARTITIONS},
    options::Workload,
    session::{Assignment, Consumed, Failure, Request, Settings},
    worker::Worker,
};

/// How long a poll waits for records. The thread sends nothing meanwhile.
pub(super) const POLL_WAIT_MS: u64 = 20;

/// The partitions that `assign` polls during the run. Only the final read sees the others, because
/// Jepsen does not count a record as lost once any poll has returned it.
const POLLED_PARTITIONS: i32 = PARTITIONS / 2;

/// A new assignment starts at most this far before the last polled record. Starting at the
/// beginning would make the history quadratic in the length of the run.
const REREAD_MAX: i64 = 8;

/// The mean number of a thread's operations between two assignments, and between two crashes.
const OPERATIONS_PER_ASSIGNMENT: u32 = 64;
pub(super) const OPERATIONS_PER_CRASH: u32 = 1000;

/// Performs one random operation.
pub(super) async fn step(topic: &Topic, worker: &mut Worker) -> Result<(), Failure> {
    let is_member = worker.workload == Workload::Subscribe;
    if !worker.is_open() || worker.one_in(OPERATIONS_PER_CRASH) {
        let settings = worker.settings();
        match is_member {
            true => join_group(worker, settings).await?,
            false => worker.open(settings).await?,
        }
    }
    if !is_member && (worker.assigned.is_empty() || worker.one_in(OPERATIONS_PER_ASSIGNMENT)) {
        return reassign(topic, worker).await;
    }
    if !worker.one_in(3) {
        let write = topic.random_write(worker);
        return send(topic, worker, write).await.map(drop);
    }
    match is_member {
        true => poll_and_commit(topic, worker, POLL_WAIT_MS).await,
        false => poll(topic, worker, POLL_WAIT_MS).await.map(drop),
    }
}

/// Polls as a member of the group, and commits the positions if that returned records.
pub(super) async fn poll_and_commit(
    topic: &Topic,
    worker: &mut Worker,
    wait_ms: u64,
) -> Result<(), Failure> {
    if !poll(topic, worker, wait_ms).await?.is_empty() {
        // A rebalance may refuse the commit. The records are then polled again, which is allowed.
        let _logged = worker.call(Request::CommitPositions).await;
    }
    Ok(())
}

/// Opens a session that subscribes to the workload's topic.
pub(super) async fn join_group(worker: &mut Worker, settings: Settings) -> Result<(), Failure> {
    let group = Some(worker.context.names.of(worker.workload));
    worker.open(Settings { group, ..settings }).await?;
    let pending = worker.invoke(Action::Subscribe(names::keys(worker.workload)));
    worker.complete(pending, Ok(()))
}

/// Assigns a random set of partitions. Those that stay assigned keep their positions.
async fn reassign(topic: &Topic, worker: &mut Worker) -> Result<(), Failure> {
    let (certain, mut partitions) = (worker.random.random_range(0..POLLED_PARTITIONS), Vec::new());
    for partition in 0..POLLED_PARTITIONS {
        if partition == certain || worker.one_in(2) {
            let start = topic.polled_end(partition) - worker.random.random_range(0..=REREAD_MAX);
            let offset = (!worker.assigned.contains(&partition)).then_some(start.max(0));
            partitions.push(Assignment { partition, offset });
        }
    }
    assign(worker, partitions, false).await
}

pub(super) async fn assign(
    worker: &mut Worker,
    partitions: Vec<Assignment>,
    seek_to_beginning: bool,
) -> Result<(), Failure> {
    worker.assigned = partitions.iter().map(|assigned| assigned.partition).collect();
    let keys = worker.assigned.iter().map(|index| names::key(worker.workload, *index)).collect();
    let pending = worker.invoke(Action::Assign { keys, seek_to_beginning });
    let result = worker.call(Request::Assign { partitions }).await;
    // After any failure the positions are unknown, so the process ends.
    worker.complete(pending, result.map(drop).map_err(|failure| failure.with_doubt(true)))
}

/// Sends one record, and returns its offset if the broker reported it.
pub(super) async fn send(
    topic: &Topic,
    worker: &mut Worker,
    write: Write,
) -> Result<Option<i64>, Failure> {
    let mut pending = worker.invoke(Action::Send(vec![Mop::send(write.key, write.value)]));
    let result = produce(topic, worker, write).await;
    if let Ok(offset) = result {
        topic.on_acknowledged(write);
        if let Some(offset) = offset {
            pending.sent(0, Offset(offset));
        }
    }
    worker.complete(pending, result)
}

/// The request of a send, within an operation that the caller records.
pub(super) async fn produce(
    topic: &Topic,
    worker: &mut Worker,
    write: Write,
) -> Result<Option<i64>, Failure> {
    topic.on_send(worker.thread, write);
    let result = worker.call(write.request()).await;
    topic.on_response(worker.thread);
    Ok(result?.offset.filter(|offset| *offset >= 0))
}

pub(super) async fn poll(
    topic: &Topic,
    worker: &mut Worker,
    wait_ms: u64,
) -> Result<Vec<Consumed>, Failure> {
    let mut pending = worker.invoke(Action::Poll(vec![Mop::Poll(None)]));
    let result = worker.call(Request::Poll { wait_ms }).await.map(|reply| reply.records);
    if let Ok(records) = &result {
        pending.polled(0, topic.on_polled(records));
    }
    worker.complete(pending, result)
}
