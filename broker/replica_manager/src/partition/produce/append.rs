//! The leader's append of one batch: it assigns the offsets, writes the batch, and starts the wait
//! for its acknowledgement.

use std::sync::Arc;

use bytes::BytesMut;
use protocol::{
    ErrorCode, LeaderEpoch, Offset, Timestamp, TransactionProtocol, bug,
    records::{BatchHeader, set_base_offset, set_partition_leader_epoch},
};
use replica::{
    Acks, Append as AppendDecision, AppendOrigin, Operation, Refusal, VerificationGuard,
};

use crate::partition::{Partition, RefusedBatch, StateGuard};
use crate::validation::SchemaCheck;
use crate::{
    log_dirs::DiskSpaceState, purgatory::ack_queue::PendingAck, validation::BatchValidator,
    validation::ProducedBatch,
};

/// The fields of a produce response for an appended batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AppendInfo {
    pub base_offset: Offset,
    pub log_append_time: Option<Timestamp>,
    pub log_start_offset: Offset,
}

/// Facts about a produced batch that come from its request and connection.
#[derive(Clone, Copy, Debug, Default)]
pub struct ProduceContext<'a> {
    /// Whether the request's version allows zstd.
    pub zstd_allowed: bool,
    /// Whether an earlier batch of the same producer was refused and has not been retried yet.
    pub follows_refused: bool,
    /// The first leader epoch after the log came back from the trash, if it did.
    pub restored_in: Option<LeaderEpoch>,
    /// The transaction protocol of the request's version.
    pub protocol: TransactionProtocol,
    /// The guard from [`Partition::start_verification`], once the coordinator has confirmed it.
    pub verification: Option<VerificationGuard>,
    /// The size of the request, whose buffer holds the batch.
    pub request_bytes: usize,
    /// The registry, for a topic that validates schemas.
    pub schemas: Option<&'a dyn SchemaCheck>,
}

/// The result of an append, with a receiver if the acknowledgement is still pending.
#[derive(Debug)]
pub struct AppendResult {
    pub appended: AppendInfo,
    pub wait: Option<PendingAck>,
}

/// The parameters of a validated batch's append.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Append {
    acks: Acks,
    origin: AppendOrigin,
    follows_refused: bool,
    restored_in: Option<LeaderEpoch>,
    now: Timestamp,
}

impl Append {
    /// The parameters for a batch that the broker writes itself.
    pub(crate) fn internal(acks: Acks, origin: AppendOrigin, now: Timestamp) -> Self {
        Self { acks, origin, follows_refused: false, restored_in: None, now }
    }
}

impl Partition {
    /// Appends a producer's batch. If the log has to roll first, it waits without holding the lock.
    pub async fn append(
        self: &Arc<Self>,
        validator: &BatchValidator,
        batch: BytesMut,
        acks: Acks,
        context: ProduceContext<'_>,
        now: Timestamp,
    ) -> Result<AppendResult, RefusedBatch> {
        // Check leadership first: whatever else fails here, the real leader may accept the batch.
        let config = {
            let mut state = self.state();
            state.replica.admit(Operation::Produce).map_err(ErrorCode::from)?;
            state.check_tiered_producers()?;
            Arc::clone(&state.config)
        };

        if self.log_dir.disk_space_state() < DiskSpaceState::Normal {
            // Reads, replication and deletion continue, so that space can be freed.
            let message = "The broker's disk is almost full: produce requests are refused until space is \
                 freed.";
            return Err(RefusedBatch::new(ErrorCode::KafkaStorageError, message));
        }

        let ProduceContext {
            zstd_allowed,
            follows_refused,
            restored_in,
            protocol,
            verification,
            request_bytes,
            schemas,
        } = context;

        // Validation may wait, so it runs without the lock. `try_append` checks the role again.
        let batch = validator.check(batch, Arc::clone(&config), zstd_allowed, now).await?;
        if let Some((ids, schemas)) = batch.schema_ids.as_ref().zip(schemas) {
            schemas.check(self.topic(), &config, ids).await?;
        }

        let origin = AppendOrigin::Client { protocol, verification };
        let append = Append { acks, origin, follows_refused, restored_in, now };
        self.append_or_roll(batch, append, Some(request_bytes)).await
    }

    /// Appends a validated batch, after a roll if the log needs one. A producer's batch comes with
    /// the size of its request, and is kept for the followers.
    pub(crate) async fn append_or_roll(
        self: &Arc<Self>,
        mut batch: ProducedBatch,
        append: Append,
        request_bytes: Option<usize>,
    ) -> Result<AppendResult, RefusedBatch> {
        // Another append may fill the new segment first, so one roll is not always enough.
        loop {
            {
                let mut state = self.state();
                if !state.queued.is_empty() {
                    // The coordinator's queued batches have the next offsets.
                    return Err(ErrorCode::RequestTimedOut.into());
                }

                let base_offset = state.log.log_end_offset();
                if let Some(result) = self.try_append(&mut state, &mut batch, append)? {
                    if let Some(request_bytes) = request_bytes {
                        self.keep_for_followers(
                            &mut state,
                            base_offset,
                            batch.bytes,
                            request_bytes,
                        );
                    }
                    return Ok(result);
                }
            }

            // Boxed, to keep the future of a produce request small.
            Box::pin(self.roll_for_leader(batch.header, append.now)).await?;
        }
    }

    /// Keeps the batch that was just appended at `base_offset` in memory for the followers'
    /// fetches, unless it is already committed. The batch is part of a buffer of `buffer_bytes`.
    pub(crate) fn keep_for_followers(
        &self,
        state: &mut StateGuard<'_>,
        base_offset: Offset,
        batch: BytesMut,
        buffer_bytes: usize,
    ) {
        // The range is empty for a duplicate.
        let offsets = base_offset..state.log.log_end_offset();
        if !offsets.is_empty() && state.replica.high_watermark() < offsets.end {
            let budget = self.log_dir.unreplicated_memory();
            state.unreplicated.keep(offsets, batch, buffer_bytes, budget);
        }
    }

    /// Prepares the log for a leader's append of this batch.
    pub(crate) async fn roll_for_leader(
        self: &Arc<Self>,
        header: BatchHeader,
        now: Timestamp,
    ) -> Result<(), ErrorCode> {
        let rolled = self.roll(move |state| {
            // Leadership may have moved during the wait for the roll lock.
            state.replica.leader().ok()?;
            let header = BatchHeader {
                base_offset: state.log.log_end_offset(),
                partition_leader_epoch: state.replica.leader_epoch(),
                ..header
            };
            state.begin_roll_for(&[header], now)
        });
        Ok(rolled.await?)
    }

    /// Assigns offsets to a batch and writes it. `None` if the log has to roll first.
    pub(crate) fn try_append(
        self: &Arc<Self>,
        state: &mut StateGuard<'_>,
        batch: &mut ProducedBatch,
        Append { acks, origin, follows_refused, restored_in, now }: Append,
    ) -> Result<Option<AppendResult>, RefusedBatch> {
        let bytes = &mut batch.bytes;
        let mut header = batch.header;
        let log_append_time = batch.log_append_time;

        let needs_admission = match origin {
            // A queued batch has already passed its checks in this leader epoch.
            AppendOrigin::Admitted => false,
            AppendOrigin::Marker(_) => !bug!(MirrorAcceptsLocalMarkers),
            AppendOrigin::Client { .. } | AppendOrigin::Coordinator { .. } => true,
        };
        if needs_admission && let Err(refusal) = state.replica.admit(Operation::AppendLocal) {
            return Err(match (refusal, state.replica.mirror()) {
                (Refusal::ReadOnly, Some(mirror)) => RefusedBatch::read_only(mirror.record()),
                _ => ErrorCode::from(refusal).into(),
            });
        }

        let is_first_after_restoration = restored_in.is_some_and(|first_epoch| {
            let last_offset = state.replica.producers().last_offset(header.producer_id);
            let last_epoch = last_offset.and_then(|offset| state.log.epoch_for_offset(offset));
            last_epoch.is_none_or(|epoch| epoch < first_epoch)
        });
        let decision = if is_first_after_restoration && !follows_refused {
            state.replica.append_after_restoration(&header, acks, origin)?
        } else {
            state.replica.append(&header, acks, origin)?
        };

        // An unknown producer may start at any sequence, so its batch could overtake the refused
        // one.
        if follows_refused && !state.replica.producers().contains(header.producer_id) {
            return Err(ErrorCode::OutOfOrderSequenceNumber.into());
        }

        let wait = decision.wait(&header, acks);
        let mut appended = AppendInfo {
            base_offset: decision.base_offset(),
            log_append_time,
            log_start_offset: state.replica.log_start_offset(),
        };
        match decision {
            AppendDecision::New { base_offset, leader_epoch } => {
                header.base_offset = base_offset;
                header.partition_leader_epoch = leader_epoch;
                if !state.can_append(std::slice::from_ref(&header), now) {
                    return Ok(None);
                }

                // The CRC covers neither field, so the batch stays valid.
                set_base_offset(bytes, base_offset);
                set_partition_leader_epoch(bytes, leader_epoch);

                let _watched = self.log_dir.begin_append(bytes.len());
                state
                    .append_as_leader(bytes, &header, batch.marker, now)
                    .map_err(|error| state.handle_write_error(&error))?;
                state.log.record_arrival(self.log_dir.cluster_time(now));

                self.count_produced(bytes.len(), header.record_count);
                state.request_due_syncs();
            }
            AppendDecision::Duplicate { batch, .. } => {
                // A retry gets the offset and the append time of the original batch.
                appended.log_append_time = log_append_time.map(|_| batch.timestamp);
            }
        }

        // Respond now if `acks` is already satisfied. Otherwise the acknowledgement is queued.
        let wait = match (acks, state.replica.completion(&wait)) {
            (Acks::None, _) => None,
            (_, Some(Ok(()))) => {
                state.observer.emit_acknowledged(&state.replica, &wait);
                None
            }
            (_, Some(Err(error))) => return Err(error.into()),
            (_, None) => Some(state.acks.push(wait)),
        };
        Ok(Some(AppendResult { appended, wait }))
    }
}
