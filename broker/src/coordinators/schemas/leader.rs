//! The leader of `_schemas`: it serves the log to the other brokers, and appends the changes.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use base::runtime::blocking;
use bytes::Bytes;
use coordinator::{Now, RequestId};
use metadata::SCHEMAS_TOPIC;
use protocol::{
    ErrorCode, LeaderEpoch, Offset, PartitionIndex,
    api::{
        call_registry::CallRegistryResponse,
        read_schemas::{ReadSchemasRequest, ReadSchemasResponse},
    },
    bug, limit,
    variation::Limit,
};
use registry::{Code, Error, Request};
use replica_manager::partition::{CommitState, FetchWaiter, Partition};
use storage::FirstBatch;
use tokio::time::{Instant, timeout};

use super::{
    Caller, SchemaRegistry, Waiting, follower::POLL_WAIT_MAX, not_leader, success, unknown_outcome,
};
use crate::coordinators::runtime::{
    Effects, LogEntry, RawRecord, Shard, StateMachine, View, ViewUpdate, Work,
};

/// How much of the log a response holds.
const READ_BYTES_MAX: Limit = limit!(1 << 20, 128..=4096);

impl SchemaRegistry {
    /// Decides a change, and commits it.
    pub(super) async fn change(
        &self,
        caller: &Caller,
        request: &Request,
        waiting: &mut Waiting,
    ) -> Result<CallRegistryResponse, Error> {
        if !self.wait_for_store().await {
            return Ok(not_leader());
        }

        // One change at a time, from its decision to its commit, so that each sees the one before.
        let _changing =
            Some(self.changing.lock().await).filter(|_| !bug!(RegistryIgnoresUncommitted));
        let Some(shard) =
            self.runtime.shard(PartitionIndex(0)).filter(|shard| shard.partition().is_leader())
        else {
            return Ok(not_leader());
        };

        // The decision must see every change that has been acknowledged.
        let is_current = self.catch_up(Instant::now()).await;
        let Some(state) = self.replayed().filter(|_| is_current) else { return Ok(not_leader()) };

        // One image says whether the topic is writable, and which gap has come with that.
        let image = self.cluster.metadata.owned_image();
        let (mut records, after_skip) = self.skip_ids(&state, &image, self.unread_snapshot(&image));
        // It needs no permit: only one runs at a time, and a wait here would hold up every change.
        let work = registry::Work::default();
        let mut decision = self.compute(&after_skip, caller, request, work, None, waiting).await?;
        records.append(&mut decision.records);
        if records.is_empty() {
            return Ok(success(decision));
        }
        if let Some(defect) = image.schemas_topic_defect() {
            return Err(Code::NotPermitted.error(defect));
        }

        let before = Arc::clone(&state);
        let ending = blocking::spawn(move || before.registry.with_checkpoint(records));
        let records = ending.await.expect("replaying does not panic");

        let mut is_appended = false;
        match append(&shard, &state.position, records, &mut is_appended).await {
            Ok(()) => Ok(success(decision)),
            Err(ErrorCode::MessageTooLarge) => Err(Code::TooLarge
                .error(format!("the record exceeds max.message.bytes of {SCHEMAS_TOPIC}"))),
            // The records may still commit, so the request must not be retried as if it had failed.
            Err(_) if is_appended && !request.is_repeatable() => Err(unknown_outcome()),
            Err(_) => Ok(not_leader()),
        }
    }

    /// Serves a ReadSchemas request.
    pub(crate) async fn read_log(
        &self,
        request: &ReadSchemasRequest,
    ) -> Result<ReadSchemasResponse, ErrorCode> {
        let shard = self.runtime.shard(PartitionIndex(0)).ok_or(ErrorCode::NotCoordinator)?;
        if request.is_barrier {
            shard.confirm_leadership_since(Instant::now()).await?;
        }
        let (partition, waiter) = (shard.partition(), FetchWaiter::new(1));
        if log_after(partition, request, &waiter)?.high_watermark <= request.offset
            && request.max_wait_ms > 0
        {
            let wait =
                Duration::from_millis(request.max_wait_ms.unsigned_abs().into()).min(POLL_WAIT_MAX);
            tokio::select! {
                biased;
                () = shard.stopped() => {}
                _elapsed = timeout(wait, waiter.woken()) => {}
            }
        }
        let CommitState { log_start_offset, high_watermark, tombstones_removed_before, .. } =
            log_after(partition, request, &waiter)?;
        let from = request.offset.max(log_start_offset);
        let batches = match request.is_barrier || from >= high_watermark {
            true => Bytes::new(),
            false => {
                partition
                    .read_committed(from, high_watermark, READ_BYTES_MAX.get(), FirstBatch::Whole)
                    .await?
            }
        };
        if partition.tombstones_removed_before() != tombstones_removed_before {
            return Err(ErrorCode::CoordinatorLoadInProgress);
        }
        Ok(ReadSchemasResponse {
            error_code: ErrorCode::None,
            high_watermark,
            tombstones_removed_before,
            batches,
        })
    }
}

/// Commits records, if the log still ends at the `position` that they were decided on. After an error, `is_appended`
/// says whether they may still commit.
pub(super) async fn append(
    shard: &Shard<SchemasShard>,
    position: &ReadSchemasRequest,
    records: Vec<RawRecord>,
    is_appended: &mut bool,
) -> Result<(), ErrorCode> {
    let appending = shard.submit(Work::Short, |_, id, _| {
        // A change that has timed out may still be uncommitted, and so is not in the state.
        let leadership = log_after(shard.partition(), position, &FetchWaiter::new(1))
            .ok()
            .and_then(|log| log.leadership);
        *is_appended = leadership
            .is_some_and(|leadership| leadership.end_offset == position.offset)
            || bug!(RegistryIgnoresUncommitted);
        Ok(if *is_appended {
            Effects { responses: Vec::new(), write: Some((id, records)) }
        } else {
            respond(id, Err(ErrorCode::NotCoordinator))
        })
    });
    appending.await?
}

/// The leader's log, if a reader at `position` can continue in it.
fn log_after(
    partition: &Partition,
    position: &ReadSchemasRequest,
    waiter: &Arc<FetchWaiter>,
) -> Result<CommitState, ErrorCode> {
    let log = partition.commit_state(waiter, position.last_epoch, position.offset);
    let Some(leadership) = log.leadership.filter(|_| partition.key().0 == position.topic_id) else {
        return Err(ErrorCode::NotCoordinator);
    };
    let removed =
        Some(log.tombstones_removed_before).filter(|it| *it != position.tombstones_removed_before);
    let has_missed_records = (Offset(1)..log.log_start_offset.max(removed.unwrap_or_default()))
        .contains(&position.offset);
    let has_diverged =
        position.offset > leadership.end_offset || position.last_epoch.0 >= 0 && !log.is_same_log;
    if has_missed_records || has_diverged { Err(ErrorCode::OffsetOutOfRange) } else { Ok(log) }
}

/// The runtime gives it the lease, the fencing by epoch and the wait for a commit. The state is the follower's, so the
/// view stays empty.
#[derive(Debug)]
pub(super) struct SchemasShard;

fn respond(id: RequestId, result: Result<(), ErrorCode>) -> Effects<SchemasShard> {
    Effects { responses: vec![(id, result)], write: None }
}

impl StateMachine for SchemasShard {
    const TOPIC: &str = SCHEMAS_TOPIC;
    const STORE_DIRECTORY: &str = "schemas";
    const WRITES_WAIT_FOR_VIEW: bool = false;

    type Config = ();
    type Record = RawRecord;
    type Write = (RequestId, Vec<RawRecord>);
    type Response = Result<(), ErrorCode>;

    fn materialize(_: Vec<LogEntry>, _: &mut ViewUpdate<'_>) -> Result<(), store::Error> {
        Ok(())
    }

    fn load(
        (): &(),
        _: Arc<View>,
        _: LeaderEpoch,
        _: Weak<Shard<Self>>,
        _: Now,
    ) -> Result<Self, store::Error> {
        Ok(Self)
    }

    fn encode(record: &RawRecord) -> RawRecord {
        record.clone()
    }

    fn records((_, records): &Self::Write) -> &[RawRecord] {
        records
    }

    fn is_divisible(_: &Self::Write) -> bool {
        true
    }

    fn refused(&mut self, (id, _): Self::Write, error: ErrorCode, _: Now) -> Effects<Self> {
        respond(id, Err(error))
    }

    fn committed(&mut self, (id, _): Self::Write, _: Now) -> Effects<Self> {
        respond(id, Ok(()))
    }

    fn timed_out(&mut self, (id, _): Self::Write, _: Now) -> Effects<Self> {
        respond(id, Err(ErrorCode::RequestTimedOut))
    }

    fn resign(
        self,
        pending: impl Iterator<Item = Self::Write>,
    ) -> Vec<(RequestId, Self::Response)> {
        pending.map(|(id, _)| (id, Err(ErrorCode::NotCoordinator))).collect()
    }
}
