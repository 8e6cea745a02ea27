//! Reassembles a snapshot from the chunks that the leader sends.

use bytes::{Bytes, BytesMut};
use protocol::ErrorCode;

use super::{
    message::snapshot::RaftSnapshotRequest,
    stored::{Ballot, SnapshotDescription},
};

/// The maximum size of a snapshot. A larger one would not fit in a controller's memory.
const SNAPSHOT_BYTES_MAX: usize = 1 << 30;

/// At most one partially received snapshot. A new transfer replaces it.
#[derive(Debug, Default)]
pub(crate) struct Incoming {
    parts: Option<Parts>,
}

#[derive(Debug)]
struct Parts {
    ballot: Ballot,
    description: SnapshotDescription,
    bytes: BytesMut,
}

impl Incoming {
    /// Adds a chunk. Returns the complete snapshot after the last chunk.
    ///
    /// # Errors
    /// POSITION_OUT_OF_RANGE if the chunk does not follow the previous one or exceeds the size
    /// limit. The sender then restarts the transfer.
    pub(crate) fn take(&mut self, part: &RaftSnapshotRequest) -> Result<Option<Bytes>, ErrorCode> {
        if part.position == 0 {
            self.parts = Some(Parts {
                ballot: part.ballot,
                description: part.description.clone(),
                bytes: BytesMut::new(),
            });
        }
        let parts = self.parts.as_mut().filter(|parts| {
            parts.ballot == part.ballot
                && parts.description == part.description
                && parts.bytes.len() as u64 == part.position
                && parts.bytes.len() + part.bytes.len() <= SNAPSHOT_BYTES_MAX
        });
        let Some(parts) = parts else {
            self.parts = None;
            return Err(ErrorCode::PositionOutOfRange);
        };
        parts.bytes.extend_from_slice(&part.bytes);
        if !part.last {
            return Ok(None);
        }
        Ok(self.parts.take().map(|parts| parts.bytes.freeze()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn part(position: u64, bytes: &'static str, last: bool) -> RaftSnapshotRequest {
        let bytes = Bytes::from_static(bytes.as_bytes());
        RaftSnapshotRequest { position, bytes, last, ..Default::default() }
    }

    #[test]
    fn chunks_in_order_form_the_snapshot() {
        let mut incoming = Incoming::default();
        assert_eq!(incoming.take(&part(0, "ab", false)), Ok(None));
        assert_eq!(incoming.take(&part(2, "c", false)), Ok(None));
        assert_eq!(incoming.take(&part(3, "d", true)), Ok(Some(Bytes::from_static(b"abcd"))));
        assert!(incoming.take(&part(4, "e", true)).is_err());
    }

    #[test]
    fn repeated_or_skipped_chunk_is_rejected() {
        for position in [1, 4] {
            let mut incoming = Incoming::default();
            incoming.take(&part(0, "ab", false)).unwrap();
            assert_eq!(
                incoming.take(&part(position, "x", false)),
                Err(ErrorCode::PositionOutOfRange)
            );
        }
    }

    #[test]
    fn chunk_from_another_leader_is_rejected() {
        let mut incoming = Incoming::default();
        incoming.take(&part(0, "ab", false)).unwrap();
        let mut other = part(2, "c", true);
        other.ballot.term = 9;
        assert!(incoming.take(&other).is_err());
    }

    #[test]
    fn first_chunk_restarts_the_transfer() {
        let mut incoming = Incoming::default();
        incoming.take(&part(0, "ab", false)).unwrap();
        assert_eq!(incoming.take(&part(0, "x", true)), Ok(Some(Bytes::from_static(b"x"))));
    }
}
