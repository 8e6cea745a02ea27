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
pub(crate) struct IncomingSnapshot {
    transfer: Option<Transfer>,
}

struct Transfer {
    ballot: Ballot,
    description: SnapshotDescription,
    bytes: BytesMut,
}

/// Hides the bytes, which hold credentials.
impl std::fmt::Debug for Transfer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Transfer({} bytes)", self.bytes.len())
    }
}

impl IncomingSnapshot {
    /// Adds a chunk. Returns the complete snapshot after the last chunk.
    ///
    /// # Errors
    /// POSITION_OUT_OF_RANGE if the chunk does not follow the previous one or exceeds the size
    /// limit. The sender then restarts the transfer.
    pub(crate) fn add_chunk(
        &mut self,
        chunk: &RaftSnapshotRequest,
    ) -> Result<Option<Bytes>, ErrorCode> {
        if chunk.position == 0 {
            self.transfer = Some(Transfer {
                ballot: chunk.ballot,
                description: chunk.description.clone(),
                bytes: BytesMut::new(),
            });
        }
        let transfer = self.transfer.as_mut().filter(|transfer| {
            transfer.ballot == chunk.ballot
                && transfer.description == chunk.description
                && transfer.bytes.len() as u64 == chunk.position
                && transfer.bytes.len() + chunk.bytes.len() <= SNAPSHOT_BYTES_MAX
        });
        let Some(transfer) = transfer else {
            self.transfer = None;
            return Err(ErrorCode::PositionOutOfRange);
        };
        transfer.bytes.extend_from_slice(&chunk.bytes);
        if !chunk.last {
            return Ok(None);
        }
        Ok(self.transfer.take().map(|transfer| transfer.bytes.freeze()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chunk(position: u64, bytes: &'static str, last: bool) -> RaftSnapshotRequest {
        let bytes = Bytes::from_static(bytes.as_bytes());
        RaftSnapshotRequest { position, bytes, last, ..Default::default() }
    }

    #[test]
    fn chunks_in_order_form_the_snapshot() {
        let mut incoming = IncomingSnapshot::default();
        assert_eq!(incoming.add_chunk(&chunk(0, "ab", false)), Ok(None));
        assert_eq!(incoming.add_chunk(&chunk(2, "c", false)), Ok(None));
        assert_eq!(incoming.add_chunk(&chunk(3, "d", true)), Ok(Some(Bytes::from_static(b"abcd"))));
        assert!(incoming.add_chunk(&chunk(4, "e", true)).is_err());
    }

    #[test]
    fn repeated_or_skipped_chunk_is_rejected() {
        for position in [1, 4] {
            let mut incoming = IncomingSnapshot::default();
            incoming.add_chunk(&chunk(0, "ab", false)).unwrap();
            assert_eq!(
                incoming.add_chunk(&chunk(position, "x", false)),
                Err(ErrorCode::PositionOutOfRange)
            );
        }
    }

    #[test]
    fn chunk_from_another_leader_is_rejected() {
        let mut incoming = IncomingSnapshot::default();
        incoming.add_chunk(&chunk(0, "ab", false)).unwrap();
        let mut other = chunk(2, "c", true);
        other.ballot.term = 9;
        assert!(incoming.add_chunk(&other).is_err());
    }

    #[test]
    fn first_chunk_restarts_the_transfer() {
        let mut incoming = IncomingSnapshot::default();
        incoming.add_chunk(&chunk(0, "ab", false)).unwrap();
        assert_eq!(incoming.add_chunk(&chunk(0, "x", true)), Ok(Some(Bytes::from_static(b"x"))));
    }
}
