//! The sending of one partition's batches from their file.
//!
//! A slow client can outlast the pages that were cached when its fetch was served. So each send
//! first asks the page cache. If the pages are gone, the blocking pool reads and verifies the
//! batches, and the rest is sent from memory.

use std::{
    fmt, io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use client::net::FileSender;
use storage::FileRange;

use crate::runtime::{blocking, log::error};

pub struct FileTransfer {
    range: Arc<FileRange>,
    sent: usize,
    reading: Option<blocking::Job<Result<Bytes, storage::Error>>>,
}

/// The result of one step of a transfer.
pub(super) enum Step {
    /// This many bytes were sent.
    Sent(usize),
    /// These bytes remain, and replace the transfer.
    Read(Bytes),
}

impl FileTransfer {
    pub(super) fn new(range: FileRange) -> Self {
        Self { range: Arc::new(range), sent: 0, reading: None }
    }

    pub(super) fn remaining(&self) -> usize {
        self.range.size_in_bytes() - self.sent
    }

    pub(super) fn advance(&mut self, sent: usize) {
        self.sent += sent;
    }

    /// Sends up to `bytes_max` bytes, for which the caller then calls [`FileTransfer::advance`].
    ///
    /// The response's length is already sent, so a read error must close the connection. The
    /// client discards the partial response, and its next fetch gets an error code.
    pub(super) fn poll_step(
        &mut self,
        cx: &mut Context<'_>,
        sender: Option<&dyn FileSender>,
        bytes_max: usize,
    ) -> Poll<io::Result<Step>> {
        let part = self.sent..self.sent + self.remaining().min(bytes_max);
        if let Some(sender) = sender.filter(|_| self.reading.is_none())
            && let Some((file, positions)) = self.range.sendable(part)
        {
            match ready!(sender.poll_send_file(cx, file, positions)) {
                Err(error) if error.kind() == io::ErrorKind::Unsupported => {}
                result => return Poll::Ready(result.map(Step::Sent)),
            }
        }
        let reading = self.reading.get_or_insert_with(|| {
            let range = Arc::clone(&self.range);
            blocking::spawn(move || range.read())
        });
        let read = ready!(Pin::new(reading).poll(cx));
        self.reading = None;
        let read = read.map_err(|_| io::Error::other("the read of a response was cancelled"))?;
        Poll::Ready(match read {
            Ok(bytes) => Ok(Step::Read(bytes.slice(self.sent..))),
            Err(error) => {
                error!(%error, "storage failed during a Fetch response; closing the connection");
                Err(io::Error::other(error))
            }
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
