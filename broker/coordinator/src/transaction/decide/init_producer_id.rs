//! InitProducerId: fences earlier instances of a producer, or bumps its own epoch (KIP-360).

use protocol::{ErrorCode, ProducerId, TransactionProtocol, bug};

use super::{Context, Decision};
use crate::transaction::{ProducerIdAndEpoch, Response, TransactionMetadata, TransactionState};

pub(super) fn decide(
    current: Option<&TransactionMetadata>,
    timeout_ms: i32,
    expected: Option<ProducerIdAndEpoch>,
    unused_producer_id: Option<ProducerId>,
    Context { settings, now, .. }: Context<'_>,
) -> Result<Decision, ErrorCode> {
    let same_id = match current {
        // A producer whose id has expired may name any producer id.
        None => None,
        Some(current) if current.state.is_prepared() => return Ok(Decision::Wait),
        Some(current) => {
            let is_retry = expected.is_some() && expected == current.bumped_from;
            if !is_retry && expected.is_some_and(|expected| expected != current.producer) {
                return Err(ErrorCode::ProducerFenced);
            }
            if current.state == TransactionState::Ongoing {
                let aborted = match bug!(InitProducerIdKeepsEpoch) {
                    true => current.prepared(false, TransactionProtocol::V1, now),
                    false => current.fenced(settings.protocol, now),
                };
                return Ok(Decision::Fence(TransactionMetadata {
                    bumped_from: expected,
                    ..aborted
                }));
            }
            let keeps_epoch = is_retry || bug!(InitProducerIdKeepsEpoch);
            Some(if keeps_epoch { current.producer } else { current.producer.bumped() })
        }
    };
    let same_id = same_id.filter(|producer| producer.epoch <= settings.config.producer_epoch_max);
    let Some(producer) = same_id.or_else(|| unused_producer_id.map(ProducerIdAndEpoch::first))
    else {
        return Ok(Decision::Retry(Response::NeedsProducerId));
    };
    let next = TransactionMetadata::empty(producer, expected, timeout_ms, now);
    Ok(Decision::Change(next, Response::Producer(producer)))
}
