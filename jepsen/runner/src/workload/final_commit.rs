//! The check that a workload's consumer group works after the last fault.
//!
//! The final read bypasses the group, and an empty poll or an ignored commit looks like a success. So
//! one member continues until the coordinator reports an offset beyond a record that was sent after
//! the faults. That takes a join, a poll with records, and a commit that had an effect.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::{
    BACKOFF, final_read, queue,
    topic::Topic,
    transactions::{self, End},
};
use crate::{
    options::Workload,
    session::{Failure, Request},
    worker::Worker,
};

/// The partition whose offset [`Request::FetchOffset`] returns.
const PARTITION: i32 = 0;

/// Returns whether the group has committed a new record within `time_max`. It abandons no
/// operation, since the final read follows on the same thread.
pub(super) async fn wait(topic: &Topic, worker: &mut Worker, time_max: Duration) -> bool {
    let started_at = Instant::now();
    let mut first_sent = None;

    while started_at.elapsed() < time_max {
        let polled_before = topic.polled();
        if let Ok(sent) = send_and_consume(topic, worker).await {
            first_sent = first_sent.or(sent);
            if let Some(offset) = first_sent
                && has_committed(worker, offset).await
            {
                return true;
            }
        }

        // Each round adds one record.
        let has_backlog = topic.polled() > polled_before + 1;
        if !has_backlog {
            sleep(BACKOFF).await;
        }
    }
    false
}

/// Sends a record, and commits the records of one poll. Returns the offset of the new record.
async fn send_and_consume(topic: &Topic, worker: &mut Worker) -> Result<Option<i64>, Failure> {
    let write = topic.write_to(PARTITION);
    if worker.workload == Workload::Transactions {
        transactions::ensure_member(worker).await?;
        let offsets = transactions::transact(topic, worker, true, &[write], End::Commit).await?;
        return Ok(offsets.first().copied().flatten());
    }

    if !worker.is_open() {
        let settings = worker.settings();
        queue::join_group(worker, settings).await?;
    }
    let sent = queue::send(topic, worker, write).await?;
    queue::poll_and_commit(topic, worker, final_read::POLL_WAIT_MS).await?;
    Ok(sent)
}

/// Whether the group's committed offset is beyond `offset`.
async fn has_committed(worker: &mut Worker, offset: i64) -> bool {
    let group = worker.context.names.of(worker.workload);
    let Ok(reply) = worker.call(Request::FetchOffset { group }).await else {
        // A session never looks its coordinator up again.
        worker.discard_session();
        return false;
    };
    reply.offset.is_some_and(|committed| committed > offset)
}
