//! The rules for batches that are copied from another cluster with their offsets, by a mirror or a backup.

use protocol::{
    LeaderEpoch, Offset,
    records::{BatchError, BatchHeader, Batches, set_partition_leader_epoch},
};

/// The most offsets that a copy skips at once. They take one segment for every 2^31.
pub const GAP_OFFSETS_MAX: i64 = 1 << 42;

/// An empty log skips a longer gap of compaction too. Its first segment would otherwise start above the log start
/// offset, as if earlier ones were lost.
pub const LEADING_GAP_OFFSETS_MAX: i64 = 1 << 30;

/// The highest offset, which leaves local producers room after a promotion or a restore.
pub const OFFSET_MAX: Offset = Offset(1 << 62);

/// The position of the magic byte, in every message format.
pub const MAGIC_POSITION: usize = 16;

/// The reason why fetched bytes cannot be copied.
#[derive(Debug)]
pub enum Unusable {
    /// The first batch is in this message format, 0 or 1.
    OldFormat(u8),
    /// An offset exceeds [`OFFSET_MAX`].
    OffsetTooHigh,
    /// The first batch's header is invalid.
    Malformed(BatchError),
}

/// The headers of the complete batches. Those before an invalid one, or one in an old format, are returned first.
///
/// # Errors
/// [`Unusable`].
pub fn parse(batches: &[u8]) -> Result<Vec<BatchHeader>, Unusable> {
    let headers = Batches::new(batches).map_while(Result::ok).map(|(header, _)| header);
    let headers: Vec<_> = headers.collect();
    if headers.iter().any(|header| header.next_offset() > OFFSET_MAX) {
        return Err(Unusable::OffsetTooHigh);
    }

    match (batches.get(MAGIC_POSITION), Batches::new(batches).next()) {
        (Some(magic @ (0 | 1)), _) => Err(Unusable::OldFormat(*magic)),
        (_, Some(Err(error))) => Err(Unusable::Malformed(error)),
        _ => Ok(headers),
    }
}

/// Whether two batches are the same, except for the records that compaction has removed from either.
#[must_use]
pub fn is_same_batch(own: &BatchHeader, theirs: &BatchHeader) -> bool {
    let identity =
        |header: &BatchHeader| (header.base_offset, header.last_offset_delta, header.producer_id);
    let is_whole = |header: &BatchHeader| {
        header.record_count > header.last_offset_delta && header.delete_horizon().is_none()
    };

    let epoch = theirs.partition_leader_epoch;
    identity(own) == identity(theirs)
        && (epoch < LeaderEpoch(0) || epoch == own.partition_leader_epoch)
        && (own.crc == theirs.crc || !is_whole(own) || !is_whole(theirs))
}

/// Whether compaction has removed any record from `start` to the end of these batches.
#[must_use]
pub fn has_compacted_offsets(start: Offset, headers: &[BatchHeader]) -> bool {
    let records: i64 = headers.iter().map(|header| i64::from(header.record_count)).sum();
    headers.last().is_some_and(|last| records < last.next_offset().0 - start.0)
}

/// Gives each batch without a leader epoch the previous one, because replicas need it. The CRC does not cover it.
/// `headers` are those at the start of `batches`. Returns the changed bytes, if any have changed.
#[must_use]
pub fn fill_in_epochs(
    batches: &[u8],
    headers: &mut [BatchHeader],
    mut previous: LeaderEpoch,
) -> Option<Vec<u8>> {
    let (mut position, mut patched) = (0, None);
    for header in headers {
        if header.partition_leader_epoch < LeaderEpoch(0) {
            let bytes: &mut Vec<u8> = patched.get_or_insert_with(|| batches.to_vec());
            set_partition_leader_epoch(&mut bytes[position..], previous);
            header.partition_leader_epoch = previous;
        }
        previous = header.partition_leader_epoch;
        position += header.size_in_bytes();
    }
    patched
}
