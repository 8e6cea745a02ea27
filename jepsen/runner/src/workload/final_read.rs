//! The final read of a topic, after the faults have ended.
//!
//! It appends one more record to each partition, and reads from the beginning up to that record.
//! An end offset from ListOffsets would not do: a deposed leader may report a stale one, and a
//! record missing from the end of the log could then be late rather than lost. A `read_committed`
//! consumer reaches the last record only once every earlier transaction has ended.

use std::{collections::BTreeMap, time::Duration};

use tokio::time::Instant;

use super::{
    queue,
    topic::{Topic, Write},
    transactions::{self, End},
};
use crate::{
    names::PARTITIONS,
    options::Workload,
    session::{Assignment, Failure, Settings},
    worker::Worker,
};

pub(super) const POLL_WAIT_MS: u64 = 500;

/// An attempt ends after this long without a record: with `acks=1`, the last one can be lost too.
pub(super) const IDLE_MAX: Duration = Duration::from_secs(10);

/// Makes one attempt to read the whole topic.
pub(super) async fn attempt(topic: &Topic, worker: &mut Worker) -> Result<(), Failure> {
    let mut unread = append_last_records(topic, worker).await?;
    let read_committed = worker.workload == Workload::Transactions;
    let settings = Settings { read_committed, ..worker.settings() };
    worker.open(settings).await?;
    let from_start = |partition| Assignment { partition, offset: Some(0) };
    queue::assign(worker, (0..PARTITIONS).map(from_start).collect(), true).await?;

    let mut progress_at = Instant::now();
    while let Some((&partition, &last)) = unread.first_key_value() {
        if progress_at.elapsed() > IDLE_MAX {
            let failure = Failure::definite(format_args!(
                "partition {partition} did not return its acknowledged record at offset {last}"
            ));
            worker.report("poll", &failure);
            return Err(failure);
        }
        for record in queue::poll(topic, worker, POLL_WAIT_MS).await? {
            progress_at = Instant::now();
            unread
                .retain(|partition, last| *partition != record.partition || *last > record.offset);
        }
    }
    Ok(())
}

/// Returns the offset of the new record of each partition.
async fn append_last_records(
    topic: &Topic,
    worker: &mut Worker,
) -> Result<BTreeMap<i32, i64>, Failure> {
    let writes: Vec<Write> = (0..PARTITIONS).map(|partition| topic.write_to(partition)).collect();
    let mut offsets = Vec::new();
    if worker.workload == Workload::Transactions {
        let settings = transactions::settings(worker);
        worker.open(settings).await?;
        offsets = transactions::transact(topic, worker, false, &writes, End::Commit).await?;
    } else {
        let settings = worker.settings();
        worker.open(settings).await?;
        for write in writes {
            offsets.push(queue::send(topic, worker, write).await?);
        }
    }
    let known = (0..PARTITIONS).zip(offsets).map(|(partition, offset)| Some((partition, offset?)));
    known.collect::<Option<_>>().ok_or_else(|| Failure::definite("a send returned no offset"))
}
