//! AddPartitionsToTxn and AddOffsetsToTxn, and the verification of partitions (KIP-890).

use std::collections::BTreeSet;

use protocol::{ErrorCode, TopicPartition, TransactionProtocol};

use super::{Context, Decision, check_producer};
use crate::transaction::{ProducerIdAndEpoch, Response, TransactionMetadata, record};

pub(super) fn add(
    current: &TransactionMetadata,
    producer: ProducerIdAndEpoch,
    partitions: &BTreeSet<TopicPartition>,
    protocol: TransactionProtocol,
    context: Context<'_>,
) -> Result<Decision, ErrorCode> {
    // This comes first, because the producer may already use the next producer id (KAFKA-18660).
    if current.state.is_prepared() {
        return Ok(Decision::Wait);
    }
    check_producer(current, producer)?;
    if current.includes(producer, partitions) {
        return Ok(Decision::Confirm(Response::INCLUDED));
    }
    let next = current.with_partitions(partitions, protocol, context.now);
    // A transaction whose Prepare record is too large for the log could never end.
    if record::batch_bytes(context.id, &next.partitions) > context.settings.batch_bytes_max {
        return Err(ErrorCode::PolicyViolation);
    }
    Ok(Decision::Change(next, Response::INCLUDED))
}

pub(super) fn verify(
    current: &TransactionMetadata,
    producer: ProducerIdAndEpoch,
    partitions: &BTreeSet<TopicPartition>,
) -> Result<Decision, ErrorCode> {
    check_producer(current, producer)?;
    if current.state.is_prepared() {
        return Ok(Decision::Wait);
    }
    Ok(Decision::Confirm(Response::MissingPartitions(partitions - &current.partitions)))
}
