//! AppendRestored (an Ottla extension): appends a backup's batches to partitions that are being restored, and reports
//! their state.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use base::{
    runtime::YieldBudget,
    security::{Operation, Resource},
};
use protocol::{
    ErrorCode, Offset, Uuid,
    api::append_restored::{
        AppendRestoredRequest, AppendRestoredResponse, PARTITIONS_MAX, RestoredBatches,
        RestoredPartition,
    },
};
use replica_manager::partition::{MirrorLog, Partition, RefusedBatch, RestoredAppend};
use tokio::time::Instant;

use super::shared::topic_access;
use crate::api::{Broker, RequestContext};

/// The upper limit on a request's `timeout_ms`. The request holds its memory while it waits.
const WAIT_MAX: Duration = Duration::from_secs(30);

/// An offset that is not known. As `expected_end_offset`, it only asks for the state.
const UNKNOWN: Offset = Offset(-1);

pub(super) async fn handle(
    broker: Arc<Broker>,
    context: RequestContext,
    request: AppendRestoredRequest,
) -> AppendRestoredResponse {
    let is_allowed = context.allows(&broker, Operation::Alter, Resource::Cluster);
    let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
    let deadline = Instant::now() + timeout.min(WAIT_MAX);

    let accepts_unreadable = request.accepts_unreadable;
    let is_too_large = request.partitions.len() > PARTITIONS_MAX;
    let (mut seen, mut budget) = (BTreeSet::new(), YieldBudget::start());
    let mut partitions = Vec::with_capacity(request.partitions.len());
    for requested in request.partitions {
        budget.maybe_yield().await;
        let mut result = RestoredPartition {
            topic_id: requested.topic_id,
            partition: requested.partition,
            log_start_offset: UNKNOWN,
            end_offset: UNKNOWN,
            high_watermark: UNKNOWN,
            ..RestoredPartition::default()
        };

        let found = if !is_allowed {
            Err(ErrorCode::ClusterAuthorizationFailed.into())
        } else if is_too_large {
            Err(RefusedBatch::new(
                ErrorCode::InvalidRequest,
                "The request has too many partitions.",
            ))
        } else if !seen.insert((requested.topic_id, requested.partition)) {
            Err(RefusedBatch::new(ErrorCode::InvalidRequest, "The partition is listed twice."))
        } else {
            find(&broker, &context, request.restore_id, &requested)
        };
        let served = match found {
            Ok(target) => {
                Box::pin(serve(
                    &broker,
                    target,
                    requested,
                    accepts_unreadable,
                    deadline,
                    &mut result,
                ))
                .await
            }
            Err(refusal) => Err(refusal),
        };

        if let Err(RefusedBatch { error, message, .. }) = served {
            (result.error_code, result.error_message) = (error, message);
        }
        partitions.push(result);
    }
    AppendRestoredResponse { partitions, ..AppendRestoredResponse::default() }
}

/// A hosted partition of a restore.
struct Target {
    partition: Arc<Partition>,
    is_finished: bool,
}

fn find(
    broker: &Broker,
    context: &RequestContext,
    restore_id: Uuid,
    requested: &RestoredBatches,
) -> Result<Target, RefusedBatch> {
    let image = broker.image();
    let topic = image.topics().by_id(requested.topic_id).ok_or(ErrorCode::UnknownTopicId)?;
    // Only brokers may write dead letters, but whoever restores their source restores them too.
    let guarding = image.dead_letter_source(topic.name.as_str()).map(protocol::TopicName::from);
    topic_access::authorize(
        broker,
        context,
        Operation::Write,
        guarding.as_ref().unwrap_or(&topic.name),
    )?;

    let state = image.mirrors().topic(topic.id);
    let Some(state) = state.filter(|state| state.is_restore() && state.mirror_id == restore_id)
    else {
        let message = "This restore has not created the topic.";
        return Err(RefusedBatch::new(ErrorCode::InvalidTopicException, message));
    };

    let is_probe = requested.expected_end_offset == UNKNOWN;
    if is_probe && !requested.records.is_empty() {
        let message = "Batches need an expected end offset.";
        return Err(RefusedBatch::new(ErrorCode::InvalidRequest, message));
    }
    if !is_probe && state.is_stopped {
        let message = "The topic's restore is finished.";
        return Err(RefusedBatch::new(ErrorCode::InvalidTopicException, message));
    }

    let partition = broker.replicas.partitions.by_id(&image, topic.id, requested.partition)?;
    Ok(Target { partition, is_finished: state.is_stopped })
}

/// Fills in the partition's state, also after a refusal if this broker is the leader.
async fn serve(
    broker: &Broker,
    Target { partition, is_finished }: Target,
    requested: RestoredBatches,
    accepts_unreadable: bool,
    deadline: Instant,
    result: &mut RestoredPartition,
) -> Result<(), RefusedBatch> {
    if requested.expected_end_offset == UNKNOWN {
        let log = partition.committed_mirror_log(deadline).await?;
        describe(&log, is_finished, result);
        return Ok(());
    }

    let append = RestoredAppend {
        expected_end: requested.expected_end_offset,
        backup_start: requested.log_start_offset,
        batches: requested.records,
        accepts_unreadable,
    };
    let (validator, now) = (&broker.replicas.batch_validator, broker.env.clock.now());
    let appended = partition.append_restored(validator, append, deadline, now).await;

    // Neither a success nor OFFSET_OUT_OF_RANGE is of use without the log's end.
    let Some(log) = partition.mirror_log() else {
        return Err(match appended {
            Err(refusal) if refusal.error != ErrorCode::OffsetOutOfRange => refusal,
            _ => ErrorCode::NotLeaderOrFollower.into(),
        });
    };
    describe(&log, is_finished, result);
    appended
}

fn describe(log: &MirrorLog, is_finished: bool, result: &mut RestoredPartition) {
    result.log_start_offset = log.start_offset;
    result.end_offset =
        if is_finished { log.copied_end.unwrap_or(UNKNOWN) } else { log.end_offset };
    result.high_watermark = log.high_watermark.unwrap_or(UNKNOWN);
    result.open_transactions = i32::try_from(log.open_transactions).unwrap_or(i32::MAX);
}
