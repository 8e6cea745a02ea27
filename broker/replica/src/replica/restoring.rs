//! The replica of a topic that is being restored from a backup. It is a mirror topic whose batches come from a client,
//! and which consumers cannot read until it is complete.

use std::ops::Range;

use protocol::{ErrorCode, Offset, records::BatchHeader};

use super::{Replica, mirroring::MirrorLog};
use crate::copied_batches::{GAP_OFFSETS_MAX, LEADING_GAP_OFFSETS_MAX, OFFSET_MAX};

impl Replica {
    /// A consumer of an incomplete log would reset its position, or read a part of a transaction.
    ///
    /// # Errors
    /// NOT_LEADER_OR_FOLLOWER, which every client retries, while the topic is being restored.
    #[inline]
    pub fn check_open_to_consumers(&self) -> Result<(), ErrorCode> {
        match self.mirror() {
            Some(mirror) if mirror.record().is_restoring() => Err(ErrorCode::NotLeaderOrFollower),
            _ => Ok(()),
        }
    }
}

impl MirrorLog {
    /// Checks that a backup's batches continue this log. Returns the offsets to cover with gap batches first.
    ///
    /// # Errors
    /// The reason why the batches are refused.
    pub fn gap_before_restored(
        &self,
        backup_start: Offset,
        headers: &[BatchHeader],
    ) -> Result<Range<Offset>, String> {
        if !(Offset(0)..=OFFSET_MAX).contains(&backup_start) {
            return Err(format!("the log start offset {backup_start} is out of range"));
        }
        self.check_restored_order(headers)?;

        // A gap deletes everything before it. The backup's start may lie inside its first batch.
        let end = self.end_offset;
        let start = backup_start.max(end);
        let gap_end = match headers.first().map(|header| header.base_offset) {
            _ if self.has_records => end,
            Some(first) if first.0 - start.0 > LEADING_GAP_OFFSETS_MAX => first,
            Some(first) => first.min(start),
            None => start,
        };

        if gap_end.0 - end.0 > GAP_OFFSETS_MAX {
            return Err(format!(
                "offset {gap_end} is more than {GAP_OFFSETS_MAX} after the log's end, {end}"
            ));
        }
        Ok(end..gap_end)
    }

    /// Offsets rise. Leader epochs never fall, and stay below the local ones.
    fn check_restored_order(&self, headers: &[BatchHeader]) -> Result<(), String> {
        let (mut end, mut last_epoch) = (self.end_offset, self.last_epoch);
        for header in headers {
            let (offset, epoch) = (header.base_offset, header.partition_leader_epoch);
            if offset < end {
                return Err(format!("the batch at offset {offset} starts before offset {end}"));
            }
            if header.next_offset() > OFFSET_MAX {
                return Err(format!("the batch at offset {offset} ends after offset {OFFSET_MAX}"));
            }
            if !(last_epoch..self.first_local_epoch).contains(&epoch) {
                return Err(format!(
                    "the batch at offset {offset} has leader epoch {epoch}, which must be at least \
                     {last_epoch} and below {}",
                    self.first_local_epoch
                ));
            }
            (end, last_epoch) = (header.next_offset(), epoch);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use protocol::{
        LeaderEpoch, Timestamp,
        records::{BatchBuilder, BatchOptions},
    };

    use super::*;

    /// A batch of two records.
    fn header(base_offset: i64, epoch: i32) -> BatchHeader {
        let mut builder = BatchBuilder::new();
        builder.append(Timestamp(1), None, None, &[]);
        builder.append(Timestamp(1), None, None, &[]);

        let (base_offset, partition_leader_epoch) = (Offset(base_offset), LeaderEpoch(epoch));
        let options = BatchOptions { base_offset, partition_leader_epoch, ..Default::default() };
        BatchHeader::parse(&builder.finish(&options)).unwrap()
    }

    fn log(end: i64, has_records: bool) -> MirrorLog {
        MirrorLog {
            first_local_epoch: LeaderEpoch(10),
            last_epoch: LeaderEpoch(2),
            end_offset: Offset(end),
            has_records,
            ..MirrorLog::default()
        }
    }

    #[test]
    fn only_a_log_without_records_skips_offsets() {
        let far = 50 + LEADING_GAP_OFFSETS_MAX;
        for (has_records, first, expected) in [
            (false, None, 50),
            (false, Some(49), 49),
            (false, Some(far), 50),
            (false, Some(far + 1), far + 1),
            (true, None, 4),
            (true, Some(far + 1), 4),
        ] {
            let headers = Vec::from_iter(first.map(|offset| header(offset, 2)));
            let gap = log(4, has_records).gap_before_restored(Offset(50), &headers);
            assert_eq!(gap, Ok(Offset(4)..Offset(expected)), "{has_records} {first:?}");
        }

        assert_eq!(log(4, false).gap_before_restored(Offset(0), &[]), Ok(Offset(4)..Offset(4)));
        for start in [-1, GAP_OFFSETS_MAX + 1, i64::MAX] {
            assert!(log(0, false).gap_before_restored(Offset(start), &[]).is_err(), "{start}");
        }
    }

    #[test]
    fn batches_out_of_order_are_refused() {
        let check = |headers: &[BatchHeader]| log(4, true).gap_before_restored(Offset(0), headers);
        assert!(check(&[header(4, 2), header(9, 9)]).is_ok());

        for headers in [
            vec![header(3, 2)],
            vec![header(4, 2), header(5, 2)],
            vec![header(4, 1)],
            vec![header(4, 3), header(6, 2)],
            vec![header(4, 10)],
            vec![header(OFFSET_MAX.0 - 1, 2)],
        ] {
            assert!(check(&headers).is_err(), "{headers:?}");
        }
    }
}
