//! Collects a run's blobs into packs, and uploads them in the background within a memory limit.

use std::{collections::BTreeMap, mem, sync::Arc};

use archive::{Blob, PackId};
use base::remote_storage::Bucket;
use bytes::Bytes;
use protocol::{TopicName, Uuid, limit, sync::Mutex, variation::Limit};
use tiering::StoreError;
use tokio::{
    sync::{Notify, Semaphore},
    task::JoinHandle,
};

use crate::Error;

/// The size from which a pack is uploaded.
const PACK_BYTES: Limit = limit!(8 << 20, 512..=32_768);

/// The limit on the bytes that are not yet uploaded. Open packs take at most half, so that uploads always make room.
const HELD_BYTES_MAX: Limit = limit!(64 << 20, 2_048..=262_144);

/// The most uploads at once.
const UPLOADS_MAX: usize = 4;

/// Smaller blobs are joined, since a store may write each piece of a pack on its own.
const PIECE_BYTES_MIN: usize = 64 << 10;

/// The packs of one run. Dropping it cancels their uploads.
#[derive(Debug)]
pub(super) struct Uploads {
    shared: Arc<Shared>,
}

#[derive(Debug)]
struct Shared {
    bucket: Arc<Bucket>,
    run: Uuid,
    state: Mutex<State>,
    slots: Semaphore,
    upload_ended: Notify,
}

#[derive(Debug, Default)]
struct State {
    next_sequence: i64,
    /// By the topic of their batches. The pack of records has none.
    open: BTreeMap<Option<TopicName>, OpenPack>,
    open_bytes: usize,
    /// By sequence number.
    uploading: BTreeMap<i64, JoinHandle<()>>,
    uploading_bytes: usize,
    /// The first one. It fails the run, whose indexes refer to the lost pack.
    failure: Option<StoreError>,
}

#[derive(Debug, Default)]
struct OpenPack {
    sequence: i64,
    pieces: Vec<Bytes>,
    /// The small blobs after `pieces`.
    tail: Vec<u8>,
    length: usize,
}

impl OpenPack {
    fn append(&mut self, bytes: Bytes) {
        self.length += bytes.len();
        if bytes.len() >= PIECE_BYTES_MIN {
            self.end_piece();
            self.pieces.push(bytes);
            return;
        }

        self.tail.extend_from_slice(&bytes);
        if self.tail.len() >= PIECE_BYTES_MIN {
            self.end_piece();
        }
    }

    fn end_piece(&mut self) {
        if !self.tail.is_empty() {
            self.pieces.push(mem::take(&mut self.tail).into_boxed_slice().into());
        }
    }
}

impl Uploads {
    pub(super) fn new(bucket: Arc<Bucket>, run: Uuid) -> Self {
        let shared = Shared {
            bucket,
            run,
            state: Mutex::default(),
            slots: Semaphore::new(UPLOADS_MAX),
            upload_ended: Notify::new(),
        };
        Self { shared: Arc::new(shared) }
    }

    /// Appends bytes to the open pack of a topic, or to that of records.
    pub(super) fn add(&self, topic: Option<TopicName>, bytes: Bytes, sha256: Bytes) -> Blob {
        // A listing does not show an empty pack.
        if bytes.is_empty() {
            return Blob::default();
        }

        let (pack_bytes, open_bytes_max) = (PACK_BYTES.get(), HELD_BYTES_MAX.get() / 2);
        let mut guard = self.shared.state.lock();
        let state = &mut *guard;
        let pack = state.open.entry(topic.clone()).or_insert_with(|| {
            let sequence = state.next_sequence;
            state.next_sequence += 1;
            OpenPack { sequence, ..OpenPack::default() }
        });

        let stored = |length: usize| i64::try_from(length).expect("a length fits in 63 bits");
        let blob = Blob {
            run: self.shared.run,
            sequence: pack.sequence,
            position: stored(pack.length),
            length: stored(bytes.len()),
            sha256,
        };
        state.open_bytes += bytes.len();
        pack.append(bytes);

        if pack.length >= pack_bytes
            && let Some(full) = state.open.remove(&topic)
        {
            self.start_upload(state, full);
        }
        while state.open_bytes > open_bytes_max
            && let Some(largest) = state.remove_largest()
        {
            self.start_upload(state, largest);
        }
        blob
    }

    /// The packs so far, also the open ones.
    pub(super) fn packs(&self) -> Vec<PackId> {
        let end = self.shared.state.lock().next_sequence;
        (0..end).map(|sequence| PackId { run: self.shared.run, sequence }).collect()
    }

    /// Waits until more may be added.
    pub(super) async fn make_room(&self) -> Result<(), Error> {
        let held_bytes_max = HELD_BYTES_MAX.get();
        self.wait_until(|state| state.open_bytes + state.uploading_bytes < held_bytes_max).await
    }

    /// Uploads all that was added before the call.
    pub(super) async fn flush(&self) -> Result<(), Error> {
        let end = self.upload_open_packs();
        self.wait_until(|state| state.uploading.range(..end).next().is_none()).await
    }

    /// Returns a sequence number above those of all packs so far.
    fn upload_open_packs(&self) -> i64 {
        let mut state = self.shared.state.lock();
        for pack in mem::take(&mut state.open).into_values() {
            self.start_upload(&mut state, pack);
        }
        state.next_sequence
    }

    fn start_upload(&self, state: &mut State, pack: OpenPack) {
        state.open_bytes -= pack.length;
        state.uploading_bytes += pack.length;

        let sequence = pack.sequence;
        state.uploading.insert(sequence, tokio::spawn(upload(Arc::clone(&self.shared), pack)));
    }

    async fn wait_until(&self, is_reached: impl Fn(&State) -> bool) -> Result<(), Error> {
        loop {
            let upload_ended = self.shared.upload_ended.notified();
            {
                let state = self.shared.state.lock();
                if let Some(failure) = &state.failure {
                    return Err(Error::Store(failure.clone()));
                }
                if is_reached(&state) {
                    return Ok(());
                }
            }
            upload_ended.await;
        }
    }
}

impl Drop for Uploads {
    fn drop(&mut self) {
        let uploading = mem::take(&mut self.shared.state.lock().uploading);
        for task in uploading.into_values() {
            task.abort();
        }
    }
}

impl State {
    fn remove_largest(&mut self) -> Option<OpenPack> {
        let (topic, _) = self.open.iter().max_by_key(|(_, pack)| pack.length)?;
        let topic = topic.clone();
        self.open.remove(&topic)
    }
}

async fn upload(shared: Arc<Shared>, mut pack: OpenPack) {
    pack.end_piece();
    let OpenPack { sequence, pieces, length, .. } = pack;
    let key = PackId { run: shared.run, sequence }.key();

    let _slot = shared.slots.acquire().await.expect("the semaphore is never closed");
    let result = shared.bucket.put(&key, pieces).await;

    {
        let mut state = shared.state.lock();
        state.uploading.remove(&sequence);
        state.uploading_bytes -= length;
        if let Err(error) = result {
            state.failure.get_or_insert(error);
        }
    }
    shared.upload_ended.notify_waiters();
}
