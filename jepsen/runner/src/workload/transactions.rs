//! The transactions workload: members of one group poll, send, and commit or abort.
//!
//! A transaction is `ok` if its commit succeeded, `info` if its commit has no known outcome, and
//! otherwise `fail`: without a request to commit it can only abort, whatever else went wrong.

use jepsen::{Action, Mop, Offset, Pending};
use rand::RngExt as _;

use super::{
    queue::{self, OPERATIONS_PER_CRASH, POLL_WAIT_MS},
    topic::{Topic, Write},
};
use crate::{
    options::Acks,
    session::{Failure, Request, Settings},
    worker::Worker,
};

const SENDS_MAX: usize = 4;

/// The mean number of transactions between two deliberate aborts.
const TRANSACTIONS_PER_ABORT: u32 = 10;

/// The intended end of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Commit,
    Abort,
    /// The producer crashes, and its successor with the same transactional id aborts.
    Crash,
}

/// The settings of a transactional producer. A thread keeps its id, so each session fences the last.
pub(super) fn settings(worker: &mut Worker) -> Settings {
    let transactional_id = Some(worker.context.names.transactional_id(worker.thread));
    Settings { transactional_id, read_committed: true, acks: Acks::All, ..worker.settings() }
}

/// Performs one random transaction. Each has a send, by which the checker can tell whether a
/// transaction with an unknown outcome committed its offsets.
pub(super) async fn step(topic: &Topic, worker: &mut Worker) -> Result<(), Failure> {
    ensure_member(worker).await?;
    let polls = !worker.one_in(3);
    let count = worker.random.random_range(1..=SENDS_MAX);
    let writes: Vec<Write> = (0..count).map(|_| topic.random_write(worker)).collect();
    let end = if worker.one_in(OPERATIONS_PER_CRASH) {
        End::Crash
    } else if worker.one_in(TRANSACTIONS_PER_ABORT) {
        End::Abort
    } else {
        End::Commit
    };
    let result = transact(topic, worker, polls, &writes, end).await;
    match end {
        End::Commit => result.map(drop),
        // Reopening aborts an open transaction, which would block the consumers until its timeout.
        End::Abort | End::Crash => ensure_member(worker).await,
    }
}

/// Joins the group with a new session, unless the worker has a usable one.
pub(super) async fn ensure_member(worker: &mut Worker) -> Result<(), Failure> {
    if worker.is_open() {
        return Ok(());
    }
    let settings = settings(worker);
    queue::join_group(worker, settings).await
}

/// Runs and records a transaction. If it commits, returns the offset of each write.
pub(super) async fn transact(
    topic: &Topic,
    worker: &mut Worker,
    polls: bool,
    writes: &[Write],
    end: End,
) -> Result<Vec<Option<i64>>, Failure> {
    let sends = writes.iter().map(|write| Mop::send(write.key, write.value));
    let mops = polls.then_some(Mop::Poll(None)).into_iter().chain(sends).collect();
    let mut pending = worker.invoke(Action::Txn(mops));
    let result = match (perform(topic, worker, polls, writes, &mut pending).await, end) {
        (Ok(offsets), End::Commit) => {
            let id = worker.context.names.transactional_id(worker.thread);
            worker.context.record(|recorder, time| recorder.request_commit(&pending, time, &id));
            worker.call(Request::Commit).await.map(|_| offsets)
        }
        (Ok(_), End::Abort) => {
            if worker.call(Request::Abort).await.is_err() {
                worker.discard_session();
            }
            Err(Failure::definite("aborted on purpose"))
        }
        (Ok(_), End::Crash) => {
            worker.discard_session();
            Err(Failure::definite("abandoned on purpose"))
        }
        (Err(failure), _) => {
            worker.discard_session();
            Err(failure.with_doubt(false))
        }
    };
    if result.is_ok() {
        writes.iter().for_each(|write| topic.on_acknowledged(*write));
    }
    worker.complete(pending, result)
}

/// The requests before the end of a transaction. The poll comes before its start, because a poll
/// may hand partitions to another member.
async fn perform(
    topic: &Topic,
    worker: &mut Worker,
    polls: bool,
    writes: &[Write],
    pending: &mut Pending,
) -> Result<Vec<Option<i64>>, Failure> {
    if polls {
        let reply = worker.call(Request::Poll { wait_ms: POLL_WAIT_MS }).await?;
        pending.polled(0, topic.on_polled(&reply.records));
    }
    worker.call(Request::Begin).await?;
    let mut offsets = Vec::new();
    for (index, write) in writes.iter().enumerate() {
        let offset = queue::produce(topic, worker, *write).await?;
        if let Some(offset) = offset {
            pending.sent(usize::from(polls) + index, Offset(offset));
        }
        offsets.push(offset);
    }
    Ok(offsets)
}
