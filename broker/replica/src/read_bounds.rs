//! The offset bounds of a read, captured atomically.
//!
//! Reading the high watermark twice, once for the limit and once for the response, exposed aborted
//! records to consumers in Kafka (KAFKA-9807).

use protocol::{BrokerId, ErrorCode, LeaderEpoch, Offset};

/// The offset up to which a fetch may read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FetchIsolation {
    /// The log end offset, for replicas.
    LogEnd,
    /// The high watermark.
    ReadUncommitted,
    /// The last stable offset.
    ReadCommitted,
}

impl FetchIsolation {
    /// The isolation of a request. A negative replica id is a consumer; any other is a replica.
    pub fn for_request(replica: BrokerId, isolation_level: i8) -> Self {
        if replica >= BrokerId(0) {
            Self::LogEnd
        } else if isolation_level == 1 {
            Self::ReadCommitted
        } else {
            Self::ReadUncommitted
        }
    }
}

/// The replica id of tools that compare replicas, such as `kafka-replica-verification.sh`.
const DEBUGGING_REPLICA: BrokerId = BrokerId(-2);

/// The replicas that serve a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServedBy {
    Leader,
    /// Followers in the ISR too: the request is a consumer's Fetch (KIP-392).
    InSyncReplica,
    /// Followers too: the request is from the `DEBUGGING_REPLICA`.
    AnyReplica,
}

impl ServedBy {
    pub fn for_replica(replica: BrokerId) -> Self {
        if replica == DEBUGGING_REPLICA { Self::AnyReplica } else { Self::Leader }
    }
}

/// The bounds of one read, and the partition offsets that its response reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadBounds {
    /// The first offset in the log.
    pub log_start_offset: Offset,
    /// The offset after the last record in the log.
    pub log_end_offset: Offset,
    /// The offset after the last committed record.
    pub high_watermark: Offset,
    /// The first offset of an open transaction, or the high watermark.
    pub last_stable_offset: Offset,
    /// The read ends before this offset.
    pub up_to: Offset,
    /// The leader epoch in which the bounds were captured.
    pub leader_epoch: LeaderEpoch,
}

impl ReadBounds {
    /// Checks that a read may start at `offset`. A read between `up_to` and the log end offset is
    /// valid and returns no records.
    ///
    /// # Errors
    /// OFFSET_OUT_OF_RANGE.
    pub fn check(&self, offset: Offset) -> Result<(), ErrorCode> {
        if (self.log_start_offset..=self.log_end_offset).contains(&offset) {
            Ok(())
        } else {
            Err(ErrorCode::OffsetOutOfRange)
        }
    }

    /// Like [`ReadBounds::check`], for a consumer that reads from a follower (KIP-392).
    /// `leader_high_watermark` is the one in the leader's latest response.
    ///
    /// # Errors
    /// OFFSET_NOT_AVAILABLE for an offset that is committed but not replicated here yet;
    /// OFFSET_OUT_OF_RANGE for any other outside the log.
    pub fn check_on_follower(
        &self,
        offset: Offset,
        leader_high_watermark: Option<Offset>,
    ) -> Result<(), ErrorCode> {
        if offset > self.log_end_offset && Some(offset) <= leader_high_watermark {
            return Err(ErrorCode::OffsetNotAvailable);
        }
        self.check(offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follower_distinguishes_unreplicated_from_unknown_offsets() {
        let bounds = ReadBounds {
            log_start_offset: Offset(2),
            log_end_offset: Offset(5),
            high_watermark: Offset(4),
            last_stable_offset: Offset(4),
            up_to: Offset(4),
            leader_epoch: LeaderEpoch(0),
        };
        let check = |offset| bounds.check_on_follower(Offset(offset), Some(Offset(8)));
        let (out_of_range, not_available) =
            (Err(ErrorCode::OffsetOutOfRange), Err(ErrorCode::OffsetNotAvailable));
        let expected = [out_of_range, Ok(()), Ok(()), not_available, not_available, out_of_range];
        assert_eq!([1, 2, 5, 6, 8, 9].map(check), expected);
        assert_eq!(bounds.check_on_follower(Offset(6), None), out_of_range);
    }
}
