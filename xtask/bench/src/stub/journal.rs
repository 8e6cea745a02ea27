//! The stub's durable mode: group commit of all partitions into one file.
//!
//! The file is a ring that is written once in advance, so a sync changes no file system metadata.
//! A connection keeps reading and forwarding requests while its responder waits for a sync.

use super::followers::Followers;
use crate::linux;
use anyhow::{Context, Result};
use std::fs::File;
use std::io::Write;
use std::net::{Shutdown, TcpStream};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::sync::{Arc, Condvar, Mutex};

const RING_BYTES: usize = 32 << 20;
const WRITE_BYTES_MAX: usize = 4 << 20;

/// The alignment of the memory, position and size of a direct write.
const BLOCK_BYTES: usize = 4096;

const QUEUED_RESPONSES_MAX: usize = 256;

#[derive(Debug)]
pub(super) struct Journal {
    state: Mutex<State>,
    sync_ended: Condvar,
}

#[derive(Debug, Default)]
struct State {
    pending: Vec<u8>,
    /// The sequence numbers of the last entry, and of the last durable one.
    appended: u64,
    synced: u64,
    /// `None` while a thread syncs it.
    ring: Option<Ring>,
}

#[derive(Debug)]
struct Ring {
    file: File,
    position: usize,
    /// The entries of the current sync.
    group: Vec<u8>,
    /// Contains an aligned range of `WRITE_BYTES_MAX`.
    buffer: Vec<u8>,
}

impl Ring {
    fn sync_group(&mut self) -> Result<()> {
        let padding = self.buffer.as_ptr().align_offset(BLOCK_BYTES);
        for chunk in self.group.chunks(WRITE_BYTES_MAX) {
            let blocks = &mut self.buffer[padding..][..chunk.len().next_multiple_of(BLOCK_BYTES)];
            blocks[..chunk.len()].copy_from_slice(chunk);
            if self.position + blocks.len() > RING_BYTES {
                self.position = 0;
            }
            self.file.write_all_at(blocks, self.position.try_into()?)?;
            self.position += blocks.len();
        }
        self.group.clear();
        Ok(self.file.sync_data()?)
    }
}

/// A response that waits until its request is durable.
#[derive(Debug)]
pub(super) struct DelayedResponse {
    pub(super) frame: Vec<u8>,
    /// The request's sequence number in the journal, or 0 if it wrote nothing.
    pub(super) entry: u64,
    pub(super) is_replicated: bool,
}

impl Journal {
    pub(super) fn create(directory: &Path) -> Result<Arc<Self>> {
        let file = File::create(directory.join("journal")).context("creating the journal")?;
        // A file system without direct I/O gets buffered writes.
        let _ = linux::use_direct_io(&file);
        let buffer = vec![0; WRITE_BYTES_MAX + BLOCK_BYTES];
        let mut ring = Ring { file, position: 0, group: vec![1; RING_BYTES], buffer };
        ring.sync_group().context("preallocating the journal")?;
        let state = Mutex::new(State { ring: Some(ring), ..State::default() });
        Ok(Arc::new(Self { state, sync_ended: Condvar::new() }))
    }

    /// Queues an entry for the next sync, and returns its sequence number.
    pub(super) fn append(&self, entry: &[u8]) -> u64 {
        let mut state = self.state.lock().expect("mutex poisoned");
        state.pending.extend_from_slice(entry);
        state.appended += 1;
        state.appended
    }

    /// Waits until `entry` is durable. The first waiter syncs the entries of all connections.
    fn commit(&self, entry: u64) -> Result<()> {
        let state = self.state.lock().expect("mutex poisoned");
        let must_wait = |state: &mut State| state.synced < entry && state.ring.is_none();
        let mut state = self.sync_ended.wait_while(state, must_wait).expect("mutex poisoned");
        if state.synced >= entry {
            return Ok(());
        }
        let (mut ring, last) = (state.ring.take().expect("no sync is running"), state.appended);
        std::mem::swap(&mut ring.group, &mut state.pending);
        drop(state);
        // After a failure the ring is not returned, so nothing more is acknowledged.
        ring.sync_group().context("syncing the journal")?;
        let mut state = self.state.lock().expect("mutex poisoned");
        (state.ring, state.synced) = (Some(ring), last);
        drop(state);
        self.sync_ended.notify_all();
        Ok(())
    }

    /// Starts the thread that sends one connection's responses, in order.
    pub(super) fn responder(
        self: Arc<Self>,
        mut stream: TcpStream,
        mut followers: Followers,
    ) -> SyncSender<DelayedResponse> {
        let (sender, responses) = sync_channel::<DelayedResponse>(QUEUED_RESPONSES_MAX);
        std::thread::spawn(move || {
            let result = responses.iter().try_for_each(|response| {
                self.commit(response.entry)?;
                if response.is_replicated {
                    followers.wait()?;
                }
                // The connection's reader notices a disconnect.
                let _ = stream.write_all(&response.frame);
                anyhow::Ok(())
            });
            if let Err(error) = result {
                eprintln!("stub: {error:#}");
                let _ = stream.shutdown(Shutdown::Both);
            }
        });
        sender
    }
}

#[cfg(test)]
mod tests {
    use super::Journal;

    #[test]
    fn commit_writes_every_pending_entry() {
        let directory = tempfile::tempdir().unwrap();
        let journal = Journal::create(directory.path()).unwrap();
        let (first, second) = (journal.append(b"one"), journal.append(b"two"));
        journal.commit(first).unwrap();
        assert_eq!(journal.state.lock().unwrap().synced, second);
        assert!(std::fs::read(directory.path().join("journal")).unwrap().starts_with(b"onetwo"));
    }
}
