//! DiscardDamage (key 10042, an Ottla extension): a broker gives up the damaged records in a range of
//! its replica. It first copies all that other replicas can supply.

use crate::{ErrorCode, Offset, PartitionIndex, TopicId};

crate::api! {
    key DiscardDamage, versions 0..=0, flexible 0..;

    /// Names a range of one partition. Damage outside it stays.
    request DiscardDamageRequest {
        topic_id: TopicId { 0.. },
        partition_index: PartitionIndex { 0.. },
        start_offset: Offset { 0.. },
        /// The offset after the range.
        end_offset: Offset { 0.. },
    }

    /// Confirms that the broker has accepted the request. The metadata shows when the damage is gone.
    response DiscardDamageResponse {
        error_code: ErrorCode { 0.. },
    }
}
