//! The sending of one partition's batches from their file.
//!
//! A slow client can outlast the pages that were cached when its fetch was served. So each send
//! first asks the page cache. If the pages are gone, the blocking pool reads and verifies the rest
//! piece by piece, and each piece is sent from memory. A transfer therefore reserves no memory
//! beforehand, and never waits for any.

use std::{
    fmt, io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use client::net::FileSender;
use protocol::{limit, variation::Limit};
use storage::{FileRange, RangeCheck};

use super::{MemoryBudget, MemoryPermit, read_reservation::WITHOUT_TURN_BYTES};
use crate::runtime::{blocking, log::error};

/// The most that is read into memory at a time.
const PIECE_BYTES_MAX: Limit = limit!(256 << 10, 4096..=65_536);

pub struct FileTransfer {
    range: Arc<FileRange>,
    sent: usize,
    /// Present between two pieces.
    check: Option<Box<RangeCheck>>,
    reading: Option<blocking::Job<Result<Piece, storage::Error>>>,
}

/// The result of a read on the blocking pool.
struct Piece {
    bytes: Bytes,
    permit: MemoryPermit,
    check: Box<RangeCheck>,
}

/// The result of one step of a transfer.
pub(super) enum Step {
    /// This many bytes were sent.
    Sent(usize),
    /// These are the next bytes, which the caller must send.
    Read(Bytes, MemoryPermit),
}

impl FileTransfer {
    pub(super) fn new(range: FileRange) -> Self {
        Self { range: Arc::new(range), sent: 0, check: None, reading: None }
    }

    pub(super) fn remaining(&self) -> usize {
        self.range.size_in_bytes() - self.sent
    }

    pub(super) fn advance(&mut self, sent: usize) {
        self.sent += sent;
    }

    /// Sends up to `bytes_max` bytes, or reads the next piece. For either, the caller then calls
    /// [`FileTransfer::advance`].
    ///
    /// The response's length is already sent, so a read error must close the connection. The
    /// client discards the partial response, and its next fetch gets an error code.
    pub(super) fn poll_step(
        &mut self,
        cx: &mut Context<'_>,
        sender: Option<&dyn FileSender>,
        bytes_max: usize,
        memory: &MemoryBudget,
    ) -> Poll<io::Result<Step>> {
        let part = self.sent..self.sent + self.remaining().min(bytes_max);
        // Only the end of a batch shows whether its earlier pieces were intact, so the check goes on.
        let is_reading_pieces = self.check.is_some() || self.reading.is_some();
        if let Some(sender) = sender.filter(|_| !is_reading_pieces)
            && let Some((file, positions)) = self.range.sendable(part)
        {
            match ready!(sender.poll_send_file(cx, file, positions)) {
                Err(error) if error.kind() == io::ErrorKind::Unsupported => {}
                result => return Poll::Ready(result.map(Step::Sent)),
            }
        }

        if self.reading.is_none() {
            self.reading = Some(self.read_piece(memory));
        }
        let read = ready!(Pin::new(self.reading.as_mut().expect("set above")).poll(cx));
        self.reading = None;

        let read = read.map_err(|_| io::Error::other("the read of a response was cancelled"))?;
        Poll::Ready(match read {
            Ok(Piece { bytes, permit, check }) => {
                self.check = Some(check);
                Ok(Step::Read(bytes, permit))
            }
            Err(error) => {
                error!(%error, "storage failed during a Fetch response; closing the connection");
                Err(io::Error::other(error))
            }
        })
    }

    /// Starts the read of the next piece, which shrinks if little memory is free.
    fn read_piece(
        &mut self,
        memory: &MemoryBudget,
    ) -> blocking::Job<Result<Piece, storage::Error>> {
        let wanted = self.remaining().min(PIECE_BYTES_MAX.get());
        let permit = memory.acquire_up_to(wanted);
        let part = self.sent..self.sent + wanted.min(permit.bytes().max(WITHOUT_TURN_BYTES));

        let (range, mut check) = (Arc::clone(&self.range), self.check.take().unwrap_or_default());
        blocking::spawn(move || {
            let bytes = range.read_part(part, &mut check)?;
            Ok(Piece { bytes, permit, check })
        })
    }

    /// Ends the transfer. The last close of a deleted segment frees its blocks, and so belongs on the
    /// blocking pool.
    pub(super) fn close(self) {
        if self.range.is_unlinked() {
            drop(blocking::spawn(move || drop(self)));
        }
    }
}

impl fmt::Debug for FileTransfer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("FileTransfer").field(&self.range).field(&self.sent).finish()
    }
}
